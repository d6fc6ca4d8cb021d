//! Renders a merchant's statement as a table, JSON or CSV.
//!
//! `wmall settlement verify` renders an export again to compare it, so the JSON and the CSV are part of the proof's
//! format: changing them needs a new version of the proof file.

use wmall_chain_runtime::currencies::Currency;
use wmall_chain_runtime::settlement::{Liability, LineKind, Period, Statement};
use wmall_till::{inert, spreadsheet};

use super::merchant::{format_point_amount, parse_point_amount};
use crate::cmd::chain::prelude::*;

/// One line of a merchant's settlement statement: the number and total amount of one kind of credit
/// or debit during the period.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ShownSettlementLine")]
struct ShownSettlementLine {
    kind: LineKind,
    count: u64,
    /// The line's total in POINT, as a decimal string. Negative for a debit.
    amount: String,
}

/// A merchant's settlement statement for one period. Amounts are decimal strings in the currency
/// POINT.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ShownSettlement")]
pub(crate) struct ShownSettlement {
    merchant: AccountId,
    name: String,
    period: u32,
    /// `open`, `closed`, `disputed` or `paid`.
    state: &'static str,
    from_ms: u64,
    until_ms: u64,
    opening: String,
    lines: Vec<ShownSettlementLine>,
    closing: String,
    /// Points bought, less points sold and the fee.
    net: String,
    /// The hash of the closed statement. Null while its period is still open.
    hash: Option<Hex>,
    /// When an unpaid statement will be paid. A closed statement can be disputed until then.
    pay_at_ms: Option<u64>,
    /// What was paid out to the merchant's account.
    paid: Option<String>,
    dispute: Option<String>,
    ruling: Option<String>,
    refund: Option<String>,
    /// The points that the merchant owes its customers, and how they changed during the period.
    /// Absent in lists of statements, and before protocol 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    liability: Option<Liability>,
}

impl From<&Period> for ShownSettlement {
    fn from(period: &Period) -> Self {
        let lines = period.lines.iter().map(|line| ShownSettlementLine {
            kind: line.kind,
            count: line.count,
            amount: format_point_amount(line.signed()),
        });

        Self {
            merchant: period.merchant,
            name: period.name.clone(),
            period: period.number,
            state: "open",
            from_ms: period.from_ms,
            until_ms: period.until_ms,
            opening: format_point_amount(period.opening),
            lines: lines.collect(),
            closing: format_point_amount(period.closing),
            net: format_point_amount(period.net()),
            hash: None,
            pay_at_ms: None,
            paid: None,
            dispute: None,
            ruling: None,
            refund: None,
            liability: None,
        }
    }
}

impl From<&Statement> for ShownSettlement {
    fn from(
        Statement {
            period,
            hash,
            pay_at_ms,
            dispute,
            ruling,
            paid,
        }: &Statement,
    ) -> Self {
        Self {
            state: if paid.is_some() {
                "paid"
            } else if dispute.is_some() {
                "disputed"
            } else {
                "closed"
            },
            hash: Some(Hex(*hash)),
            pay_at_ms: paid.is_none().then_some(*pay_at_ms),
            paid: paid.map(format_point_amount),
            dispute: dispute.clone(),
            ruling: ruling.as_ref().map(|ruling| ruling.reason.clone()),
            refund: ruling
                .as_ref()
                .map(|ruling| format_point_amount(ruling.refund)),
            ..period.into()
        }
    }
}

/// Rewrites an amount of the export format, such as `-2.5000`, with a currency's symbol and decimals.
fn with_symbol(amount: &str, currency: Option<&Currency>) -> String {
    let digits = amount.trim_start_matches('-');
    let sign = &amount[..amount.len() - digits.len()];

    match currency.zip(parse_point_amount(digits).ok()) {
        Some((currency, units)) => format!("{sign}{}", currency.show(units)),
        None => amount.into(),
    }
}

impl ShownSettlement {
    pub(crate) const TABLE_COLUMNS: &[&str] = &[
        "merchant", "period", "from", "until", "net", "state", "dispute",
    ];

    pub(crate) fn table_row(&self, currency: Option<&Currency>) -> Vec<String> {
        let [name, dispute] =
            [&self.name, self.dispute.as_deref().unwrap_or_default()].map(sanitize_for_terminal);
        vec![
            name,
            self.period.to_string(),
            format_timestamp(self.from_ms),
            format_timestamp(self.until_ms),
            with_symbol(&self.net, currency),
            self.state.into(),
            dispute,
        ]
    }

    /// Returns the statement's table rows, each as a label, a count and an amount. They are the
    /// opening balance, the statement's lines, the totals, and the points owed to customers.
    fn amount_rows(&self) -> impl Iterator<Item = Vec<String>> {
        let total = |item: &str, amount: &String| vec![item.into(), String::new(), amount.clone()];
        let lines = self.lines.iter().map(|line| {
            vec![
                variant_name(line.kind),
                line.count.to_string(),
                line.amount.clone(),
            ]
        });
        let outcome = [("refunded", &self.refund), ("paid", &self.paid)]
            .map(|(item, amount)| Some(total(item, amount.as_ref()?)));
        let totals = [total("closing", &self.closing), total("net", &self.net)]
            .into_iter()
            .chain(outcome.into_iter().flatten());

        [total("opening", &self.opening)]
            .into_iter()
            .chain(lines)
            .chain(totals)
            .chain(self.points_liability_rows())
    }

    fn status_fields(&self) -> impl Iterator<Item = (&'static str, String)> {
        let all = [
            ("state", Some(self.state.into())),
            ("due", self.pay_at_ms.map(format_timestamp)),
            ("hash", self.hash.map(|hash| hash.to_string())),
            ("dispute", self.dispute.clone()),
            ("ruling", self.ruling.clone()),
        ];
        all.into_iter()
            .filter_map(|(name, text)| Some((name, text?)))
    }

    pub(crate) fn describe(&self, currency: Option<&Currency>) -> String {
        let head = [
            (
                "merchant",
                format!("{}, {}", self.name, self.merchant.address()),
            ),
            (
                "period",
                format!(
                    "{}, from {} until {}",
                    self.period,
                    format_timestamp(self.from_ms),
                    format_timestamp(self.until_ms)
                ),
            ),
        ];

        let rows = self.amount_rows().map(|mut row| {
            row[2] = with_symbol(&row[2], currency);
            row
        });
        let unit = currency.map_or("point", |_| "amount");

        format_fields(head.into_iter().chain(self.status_fields()))
            + "\n"
            + &format_table(&["item", "count", unit], rows)
    }

    pub(crate) fn to_csv(&self) -> std::io::Result<Vec<u8>> {
        let mut out = spreadsheet();
        out.write_record([
            "merchant", "name", "period", "from", "until", "item", "count", "amount", "text",
        ])?;

        let common_cells = [
            self.merchant.address(),
            inert(&self.name),
            self.period.to_string(),
            format_timestamp(self.from_ms),
            format_timestamp(self.until_ms),
        ];
        let figures = self
            .amount_rows()
            .map(|row| [row, vec![String::new()]].concat());
        for row in figures.chain(
            self.status_fields()
                .map(|(item, text)| vec![item.into(), String::new(), String::new(), inert(&text)]),
        ) {
            out.write_record(common_cells.iter().chain(&row))?;
        }

        out.into_inner().map_err(csv::IntoInnerError::into_error)
    }

    pub(crate) fn with_points_liability(self, liability: Option<Liability>) -> Self {
        Self { liability, ..self }
    }

    /// Returns the statement's rows about the points that the merchant owes its customers.
    ///
    /// There is one row per kind of movement, with the points in base units in the `count` column.
    /// Two rows in POINT follow: the value of the outstanding points (`liability`), and the deposit
    /// needed to back them (`cover`).
    fn points_liability_rows(&self) -> Vec<Vec<String>> {
        let Some(owed) = self.liability else {
            return Vec::new();
        };

        let units = owed
            .movements()
            .map(|(item, units)| vec![format!("units_{item}"), units.to_string(), String::new()]);
        let values = [("liability", owed.value), ("cover", owed.cover)]
            .map(|(item, units)| vec![item.into(), String::new(), format_point_amount(units)]);
        units.into_iter().chain(values).collect()
    }
}

//! A shop's sales by day and product, summed from its closed orders.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::show_amount;
use wmall_chain_runtime::mall::OrderDetails;
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_client::{ChainClient, ChainError};
use wmall_ledger::AccountId;
use wmall_ledger::json::Decimal;

use crate::formula::{inert, spreadsheet};

const DAY_MS: u64 = 86_400_000;
const MAX_ORDERS: u64 = 1_000_000;
const MAX_ROWS: usize = 1_000_000;

/// A day in UTC, counted from the Unix epoch and written as `2026-01-31`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Day(u64);

impl Day {
    /// Returns the UTC day that contains a timestamp in milliseconds since the Unix epoch.
    pub fn of(ms: u64) -> Self {
        Self(ms / DAY_MS)
    }

    /// Returns the start of the day, in milliseconds since the Unix epoch.
    pub(crate) fn start_ms(self) -> u64 {
        self.0 * DAY_MS
    }

    /// Returns the days from `first` to `last`. `last` defaults to the day of `now_ms`, and `first`
    /// to 29 days before `last`.
    pub fn range(first: Option<Self>, last: Option<Self>, now_ms: u64) -> RangeInclusive<Self> {
        let last = last.unwrap_or(Self::of(now_ms));
        first.unwrap_or(Self(last.0.saturating_sub(29)))..=last
    }
}

impl FromStr for Day {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let start = humantime::parse_rfc3339(&format!("{}T00:00:00Z", text.trim())).ok();
        let since = start.and_then(|start| start.duration_since(std::time::UNIX_EPOCH).ok());
        since
            .map(|since| Self::of(since.as_millis() as u64))
            .ok_or("write a day such as 2026-01-31")
    }
}

impl std::fmt::Display for Day {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // `humantime` cannot format years after 9999.
        let start =
            std::time::UNIX_EPOCH + std::time::Duration::from_secs(self.0.min(2_932_896) * 86_400);
        write!(f, "{:.10}", humantime::format_rfc3339(start).to_string())
    }
}

/// How a sales report groups its figures into rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    /// A day.
    Day,
    /// A variant of a product.
    Product,
    /// A variant on a day.
    Both,
}

impl FromStr for Grouping {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let all = [
            ("day", Self::Day),
            ("product", Self::Product),
            ("both", Self::Both),
        ];
        all.into_iter()
            .find(|(name, _)| *name == text)
            .map(|(_, found)| found)
            .ok_or("write day, product or both")
    }
}

/// One row of a report. Amounts are in units of POINT.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct SalesRow {
    /// The day on which the orders closed. Empty in a report by product.
    pub day: String,
    /// The variant. Empty in a report by day, for delivery fees, and for refunds that belong to no variant.
    pub sku: String,
    /// The current name of the variant's product.
    pub name: String,
    /// The units ordered.
    pub quantity: u64,
    /// The units returned.
    pub returned: u64,
    /// What buyers paid, after coupons.
    #[serde(with = "Decimal")]
    pub sales: u64,
    /// The amount refunded to buyers.
    #[serde(with = "Decimal")]
    pub refunds: u64,
}

impl SalesRow {
    /// Returns the sales less the refunds.
    pub fn net(&self) -> i128 {
        i128::from(self.sales) - i128::from(self.refunds)
    }
}

/// A summary of a shop's orders that closed in a range of days. The amounts match the lines that
/// these orders add to the shop's statements.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct SalesReport {
    /// Number of orders.
    pub orders: u64,
    /// What buyers paid, in units of POINT.
    #[serde(with = "Decimal")]
    pub sales: u64,
    /// The amount refunded to buyers.
    #[serde(with = "Decimal")]
    pub refunds: u64,
    /// The platform's fee.
    #[serde(with = "Decimal")]
    pub fee: u64,
    /// The referrers' commissions.
    #[serde(with = "Decimal")]
    pub commissions: u64,
    /// What the merchant received.
    #[serde(with = "Decimal")]
    pub proceeds: u64,
    /// The rows, by day and SKU.
    pub rows: Vec<SalesRow>,
}

fn add_to_sums<const N: usize>(sums: [&mut u64; N], amounts: [u64; N]) {
    sums.into_iter()
        .zip(amounts)
        .for_each(|(sum, amount)| *sum = sum.saturating_add(amount));
}

/// A report's rows, keyed by day, SKU and label. Only a row without a SKU has a label.
type ReportRows = BTreeMap<(String, String, &'static str), SalesRow>;

/// Splits an order into report rows, as
/// `(SKU, label, product name, [quantity, returned, sales, refunds])`.
fn split_order_into_rows<'a>(
    sale: &'a OrderDetails,
    names: &'a BTreeMap<u32, String>,
) -> Vec<(&'a str, &'static str, Option<&'a String>, [u64; 4])> {
    let charges = sale.charges();
    let paid = charges.shares(&sale.lines, |line| line.quantity);

    // The amount refunded can be lower than the price of the returned goods. Allocate it to the
    // order's lines in turn, until it runs out.
    let mut rest = sale.order.refunded;
    let mut take = |price: u64| {
        let share = price.min(rest);
        rest -= share;
        share
    };
    let refunded = Vec::from_iter(
        charges
            .shares(&sale.lines, |line| line.returned)
            .into_iter()
            .map(&mut take),
    );

    let is_all_returned = sale.lines.iter().all(|line| line.kept() == 0);
    let delivery_refund = take(if is_all_returned {
        charges.delivery_fee
    } else {
        0
    });

    let was_disputed = sale
        .order
        .entered_ms(wmall_chain_runtime::mall::OrderState::Disputed)
        .is_some();
    let other_refunds_label = if was_disputed {
        "Refunds by arbiters"
    } else {
        "Other refunds"
    };

    let lines = sale
        .lines
        .iter()
        .zip(paid)
        .zip(refunded)
        .map(|((line, paid), refunded)| {
            (
                line.sku.as_str(),
                "",
                names.get(&line.product),
                [line.quantity.into(), line.returned.into(), paid, refunded],
            )
        });
    let others = [
        (
            "",
            "Delivery fees",
            None,
            [0, 0, charges.delivery_fee, delivery_refund],
        ),
        ("", other_refunds_label, None, [0, 0, 0, rest]),
    ];

    lines
        .chain(others)
        .filter(|(.., amounts)| *amounts != [0; 4])
        .collect()
}

impl SalesReport {
    /// Reads a report from the validators, unverified.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the report would have more than a million orders or rows.
    pub async fn read(
        chain: &ChainClient,
        merchant: AccountId,
        days: RangeInclusive<Day>,
        by: Grouping,
    ) -> Result<Self, ChainError> {
        let products = if by == Grouping::Day {
            Vec::new()
        } else {
            chain.catalogue(merchant).await?
        };
        let names = BTreeMap::from_iter(
            products
                .into_iter()
                .map(|offer| (offer.product.id, offer.product.details.name)),
        );

        let mut report = Self::default();
        let mut rows = ReportRows::new();
        let mut fits = true;
        let range_ms = days.start().start_ms()..days.end().start_ms() + DAY_MS;
        let visit = |closed_ms, sale: OrderDetails| {
            let day = if by == Grouping::Product {
                String::new()
            } else {
                Day::of(closed_ms).to_string()
            };

            let order = &sale.order;
            let [fee, commission, proceeds] = order
                .payout
                .map_or([0; 3], |paid| [paid.fee, paid.commission, paid.proceeds]);
            let Self {
                orders,
                sales,
                refunds,
                fee: fees,
                commissions,
                proceeds: paid,
                ..
            } = &mut report;
            add_to_sums(
                [orders, sales, refunds, fees, commissions, paid],
                [1, order.total, order.refunded, fee, commission, proceeds],
            );

            for (sku, label, name, amounts) in split_order_into_rows(&sale, &names) {
                let (sku, label) = if by == Grouping::Day {
                    ("", "")
                } else {
                    (sku, label)
                };
                let row = rows.entry((day.clone(), sku.into(), label)).or_default();
                row.name = name.map_or(label, String::as_str).into();
                add_to_sums(
                    [
                        &mut row.quantity,
                        &mut row.returned,
                        &mut row.sales,
                        &mut row.refunds,
                    ],
                    amounts,
                );
            }

            fits = report.orders <= MAX_ORDERS && rows.len() <= MAX_ROWS;
            fits
        };
        chain.each_sale(merchant, range_ms, 0, visit).await?;

        report.rows = rows
            .into_iter()
            .map(|((day, sku, _), row)| SalesRow { day, sku, ..row })
            .collect();
        fits.then_some(report).ok_or_else(|| {
            ChainError::Refused(
                "a report has at most a million orders and rows; choose fewer days".into(),
            )
        })
    }

    /// Returns the rows as a CSV file for spreadsheets, with amounts in POINT.
    ///
    /// # Errors
    ///
    /// Only if memory is exhausted.
    pub fn csv(&self) -> std::io::Result<Vec<u8>> {
        let mut out = spreadsheet();
        out.write_record([
            "day", "sku", "name", "quantity", "returned", "sales", "refunds",
        ])?;

        for SalesRow {
            day,
            sku,
            name,
            quantity,
            returned,
            sales,
            refunds,
        } in &self.rows
        {
            let [sales, refunds] =
                [sales, refunds].map(|units| show_amount(*units, POINT_DECIMALS));
            out.write_record([
                day.clone(),
                inert(sku),
                inert(name),
                quantity.to_string(),
                returned.to_string(),
                sales,
                refunds,
            ])?;
        }

        out.into_inner().map_err(csv::IntoInnerError::into_error)
    }
}

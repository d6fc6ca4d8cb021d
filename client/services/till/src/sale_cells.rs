//! The cells of an export's row, without the notations of particular payment providers.

use crate::amount::{format_amount, parse_plain_number};
use crate::rows::ROLE_COUNT;
use crate::sale::is_flag_set;
use crate::webhook::values_at_json_path;

const INCOMING_DIRECTIONS: [&str; 5] = ["收入", "收", "income", "in", "credit"];
const OUTGOING_DIRECTIONS: [&str; 6] = ["支出", "支", "不计收支", "expense", "out", "debit"];

pub(crate) struct SaleCells {
    pub(crate) receipt: String,
    pub(crate) member: String,
    pub(crate) amount: String,
    pub(crate) status: String,
    pub(crate) kind: String,
    pub(crate) refunded: String,
    pub(crate) sale: String,
    refund_id: String,
    /// False for the shop's own spending, and for moves between its accounts.
    pub(crate) is_incoming: bool,
    /// True for a bill's row that pays someone else.
    pub(crate) is_spending: bool,
    pub(crate) is_cancelled: bool,
}

/// Sums a JSON list of refunds, as WooCommerce's command line writes it.
fn sum_of_refund_list(cell: &str) -> Option<String> {
    let list: Vec<serde_json::Value> = serde_json::from_str(cell).ok()?;
    let totals = values_at_json_path(&serde_json::json!({ "list": list }), "list[].total").ok()?;

    totals
        .iter()
        .map(|total| parse_plain_number(total))
        .sum::<Option<i128>>()
        .map(format_amount)
}

fn is_nonzero(amount: &str) -> bool {
    amount.contains(|digit: char| digit.is_numeric() && !"0０".contains(digit))
}

impl SaleCells {
    /// `is_bill` says that the file is a payment provider's bill, and not a till's list of sales.
    pub(crate) fn new(fields: [String; ROLE_COUNT], has_direction: bool, is_bill: bool) -> Self {
        // WeChat Pay puts a backtick before each value, so that spreadsheets keep long numbers.
        let has_backticks = fields[2].starts_with('`');
        let [
            receipt,
            member,
            amount,
            mut status,
            kind,
            mut refunded,
            sale,
            refund_id,
            direction,
            cancelled,
        ] = fields.map(|cell| {
            if has_backticks {
                cell.trim_start_matches('`').into()
            } else {
                cell
            }
        });

        // The WeChat app writes the refunded amount into the status: `已退款(￥5.00)`.
        if has_direction && let Some((word, total)) = status.split_once(['￥', '¥']) {
            refunded = total.trim_end_matches([')', '）']).into();
            status = word.trim_end_matches(['(', '（']).into();
        }

        // In a till's list, a row is a sale unless it says otherwise, and a negative row is a refund.
        let is_among = |words: &[&str]| {
            words
                .iter()
                .any(|word| word.eq_ignore_ascii_case(&direction))
        };
        let is_incoming = if is_bill && has_direction {
            is_among(&INCOMING_DIRECTIONS)
        } else {
            !is_among(&OUTGOING_DIRECTIONS) || amount.contains(['-', '−', '－', '(', '（'])
        };

        Self {
            receipt,
            member,
            amount,
            status,
            kind,
            sale,
            refund_id,
            refunded: sum_of_refund_list(&refunded).unwrap_or(refunded),
            is_incoming,
            is_spending: is_bill && direction == "支出",
            is_cancelled: is_flag_set(&cancelled),
        }
    }

    pub(crate) fn names_another_sale(&self) -> bool {
        !["", "-", &self.receipt].contains(&self.sale.as_str())
    }

    /// Moves a refund's id, its sale and its amount to `receipt`, `sale` and `amount`.
    pub(crate) fn arrange_refund(&mut self, is_bill: bool) {
        let has_id = is_flag_set(&self.refund_id);
        if is_nonzero(&self.refunded) && (has_id || !is_nonzero(&self.amount)) {
            self.amount = std::mem::take(&mut self.refunded);
        }

        if has_id {
            // Alipay requires a refund's id to be unique only within its sale.
            let reference = format!("{}/{}", self.receipt, self.refund_id);
            self.sale = std::mem::replace(&mut self.receipt, reference);
        } else if is_bill && !self.is_incoming && self.sale.is_empty() {
            // Alipay's statement extends the sale's number. The row may also refund one of the shop's
            // own purchases, so it must not take points from its counterparty.
            self.sale = self
                .receipt
                .split(['_', '*'])
                .next()
                .unwrap_or_default()
                .into();
            self.member.clear();
        }
    }
}

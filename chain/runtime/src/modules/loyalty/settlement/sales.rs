//! The statement lines of a shop's closed orders.
//!
//! The mall pays an order out of its own escrow, so these lines sum to zero. An open statement is public, and would
//! reveal the shop's revenue. The lines therefore wait in their own table, and join the statement when it closes.

use super::state::{Line, LineKind};
use crate::modules::prelude::*;

/// The lines of each merchant's current period, by member id.
pub(super) const SALES_LINES: Table<Position, Vec<Line>> = Table::new(SETTLEMENT_MODULE, "sales");

/// How the payment of an order was divided. The last four amounts sum to `total`.
#[derive(Encode, Decode)]
pub(crate) struct Sale {
    pub(crate) merchant: AccountId,
    pub(crate) total: u64,
    pub(crate) refunded: u64,
    pub(crate) fee: u64,
    pub(crate) commission: u64,
    pub(crate) proceeds: u64,
}

/// Adds a closed order to the sales lines of the member's current period.
pub(super) fn record_closed_order(context: &mut Context<'_, '_>, member: u32, sale: &Sale) {
    use LineKind::{Commissions, MallFee, Proceeds, Returns, Sales};
    let mut lines = context
        .get(&SALES_LINES, &Position(member.into()))
        .unwrap_or_default();

    let amounts = [
        sale.total,
        sale.refunded,
        sale.fee,
        sale.commission,
        sale.proceeds,
    ];
    for (kind, units) in [Sales, Returns, MallFee, Commissions, Proceeds]
        .into_iter()
        .zip(amounts)
    {
        match lines.iter_mut().find(|line| line.kind == kind) {
            _ if units == 0 => {}
            Some(line) => {
                line.count = line.count.saturating_add(1);
                line.units = line.units.saturating_add(units);
            }
            None => lines.push(Line {
                kind,
                count: 1,
                units,
            }),
        }
    }

    lines.sort_by_key(|line| line.kind as u8);
    context.put(&SALES_LINES, &Position(member.into()), &lines);
}

/// Removes and returns the lines of the period that ends.
pub(super) fn take_sales_lines(context: &mut Context<'_, '_>, member: u32) -> Vec<Line> {
    let at = Position(member.into());
    let lines = if context.is_rule_active(Rule::SalesLines) {
        context.get(&SALES_LINES, &at)
    } else {
        None
    };
    lines
        .inspect(|_| context.delete(&SALES_LINES, &at))
        .unwrap_or_default()
}

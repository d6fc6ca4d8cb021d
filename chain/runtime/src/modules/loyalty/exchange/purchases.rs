//! The daily limit on purchases of points that have a foreign rate. Needs protocol 6.

use super::error::Error;
use super::market::PointsMarket;
use super::parameters::DAILY_PURCHASES;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::settlement::unreserved_deposit;

/// The last UTC day on which a merchant's points were bought at a foreign rate, and the POINT paid
/// on that day.
const PURCHASES: Table<AccountId, (u64, u64)> = Table::new(EXCHANGE_MODULE, "purchases");

/// Counts a purchase for `value` units of POINT against the merchant's daily limit.
///
/// The reporters' source is public before they post, so a buyer can know the next exchange rate.
/// The limit bounds what that costs the deposit.
pub(super) fn count_daily_purchase(
    context: &mut Context<'_, '_>,
    market: &PointsMarket,
    value: u64,
) -> Outcome {
    let merchant = market.program.merchant;
    let free_deposit = unreserved_deposit(context, market, context.time.0)?;
    let limit = share_by_parameter(context, free_deposit, &DAILY_PURCHASES);

    let (mut day, mut paid) = context.get(&PURCHASES, &merchant).unwrap_or_default();
    let fits = try_add_to_daily_total(&mut day, &mut paid, context.time.0, value, limit);
    let left = describe_point_amount(&limit.saturating_sub(paid));
    ensure(fits, Error::DailyPurchases { left })?;

    context.put(&PURCHASES, &merchant, &(day, paid));
    Ok(())
}

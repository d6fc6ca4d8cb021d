//! Splits the network's income between dividends, buyback and the treasury, and pays the dividends.

use super::error::Error;
use super::parameters::{BUYBACK_SHARE, DIVIDEND, PERIOD};
use crate::modules::prelude::*;
use crate::point::{POINT, point_asset_id};
use crate::wmall::{
    BUYBACK_ACCOUNT, DIVIDENDS_ACCOUNT, INCOME_ACCOUNT, Request, listed_wmall, treasury,
};

/// The running totals of the income splits.
pub const INCOME_TOTALS: Table<(), Income> = Table::new(EQUITY_MODULE, "income");

/// How much of the network's income has gone to dividends, the WMALL buyback and the treasury so
/// far, in units of POINT.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Income {
    /// The total allocated to dividends.
    #[serde(with = "Decimal")]
    pub dividends: u64,
    /// The total allocated to the buyback.
    #[serde(with = "Decimal")]
    pub buyback: u64,
    /// The total paid to the treasury.
    #[serde(with = "Decimal")]
    pub treasury: u64,
    /// The dividends that holders have claimed.
    #[serde(with = "Decimal")]
    pub claimed: u64,
}

/// Returns the parts of `units` of income that go to the dividends, the buyback and the treasury.
pub(crate) fn income_shares(context: &Context<'_, '_>, units: u64) -> [u64; 3] {
    let dividends = share_by_parameter(context, units, &DIVIDEND);
    let rest = units.saturating_sub(dividends);
    let buyback = share_by_parameter(context, units, &BUYBACK_SHARE).min(rest);
    [dividends, buyback, rest.saturating_sub(buyback)]
}

/// Divides the income collected in the period that just ended between dividends, the buyback and
/// the treasury. The dividends are released to holders evenly over the next period.
pub(super) fn split_income(context: &mut Context<'_, '_>) -> Outcome {
    let (Some(point), income) = (context.get(&POINT, &()), context.pot(INCOME_ACCOUNT)) else {
        return Ok(());
    };

    let [dividends, buyback, rest] =
        income_shares(context, context.holding(&income, point).balance);
    let buyback_account = pot(MARKET_MODULE, BUYBACK_ACCOUNT);
    for (to, units) in [
        (pot(EQUITY_MODULE, DIVIDENDS_ACCOUNT), dividends),
        (buyback_account, buyback),
        (treasury(), rest),
    ] {
        transfer_if_nonzero(context, &income, &to, point, units)?;
    }
    context.fund_stream(dividends, Time(deadline_after(context, &PERIOD)))?;

    let mut totals = context.get(&INCOME_TOTALS, &()).unwrap_or_default();
    totals.dividends = totals.dividends.saturating_add(dividends);
    totals.buyback = totals.buyback.saturating_add(buyback);
    totals.treasury = totals.treasury.saturating_add(rest);
    context.put(&INCOME_TOTALS, &(), &totals);

    if context.holding(&buyback_account, point).balance == 0 {
        return Ok(());
    }
    Request::BuyBack.send(context, MARKET_MODULE)
}

pub(super) fn claim_dividends(context: &mut Context<'_, '_>) -> Outcome {
    listed_wmall(context)?;
    let holder = context.sender;
    let dividends = context.pot(DIVIDENDS_ACCOUNT);
    let units = context.take_accrued(&holder)?;
    ensure(units != 0, Error::NoDividend)?;

    let totals = context.get(&INCOME_TOTALS, &()).unwrap_or_default();
    context.put(
        &INCOME_TOTALS,
        &(),
        &Income {
            claimed: totals.claimed.saturating_add(units),
            ..totals
        },
    );

    transfer_if_nonzero(
        context,
        &dividends,
        &holder,
        point_asset_id(context)?,
        units,
    )
}

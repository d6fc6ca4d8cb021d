//! Executes the actions of the rewards module.

use super::action::Due;
use super::error::Error;
use super::parameters::{COMMUNITY, MAX_REBATE, PERIOD};
use super::state::{self, BUDGET, Earnings, OPEN_PERIOD, PERIODS, Period};
use crate::members::{self, Role};
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::wmall::REWARDS_ACCOUNT;

pub(super) fn begin_reward_period(context: &mut Context<'_, '_>, number: u32) {
    let from_ms = context.time.0;
    let until_ms = deadline_after(context, &PERIOD);
    context.put(
        &OPEN_PERIOD,
        &(),
        &Period {
            number,
            from_ms,
            until_ms,
            ..Period::default()
        },
    );
    context.schedule_system(Time(until_ms), encode(&Due::Close));
}

pub(super) fn close_reward_period(context: &mut Context<'_, '_>) -> Outcome {
    let mut period = context
        .get(&OPEN_PERIOD, &())
        .ok_or(crate::equity::Error::NotListed)?;
    let budget = context.get(&BUDGET, &()).unwrap_or_default();
    (period.until_ms, period.trade_reward) = (
        context.time.0,
        state::draw_from_treasury(context, period.trade_reward.min(budget.trade))?,
    );
    context.put(&PERIODS, &Position(period.number.into()), &period);
    begin_reward_period(context, period.number.saturating_add(1));

    // Pay the data nodes' storage rewards in a separate scheduled action, which has its own work
    // limit. If that payment fails, the next reward period still begins.
    if let Some(period @ 1..) = period.number.checked_sub(1) {
        context.schedule_system(context.time, encode(&Due::PayStorage { period }));
    }
    Ok(())
}

/// Counts a fee towards the rewards of a merchant and its community. The rewards stay below the
/// treasury's share of the fee. A merchant therefore cannot profit from fake trades, even if it
/// holds all WMALL and receives the dividends too.
pub(super) fn count_fee_towards_rewards(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    let mut period = context
        .get(&OPEN_PERIOD, &())
        .ok_or(crate::equity::Error::NotListed)?;
    let community_share = share_by_parameter(context, units, &COMMUNITY);
    let number = period.number;

    let mut count = |context: &mut Context<'_, '_>, account: &AccountId, units: u64| {
        let [.., treasury_share] = crate::equity::income_shares(context, units);
        period.fees = period.fees.saturating_add(units);
        // The treasury's share is computed here for one fee, but is paid on a whole period's
        // income. Rounding can overstate it here by up to two units, so subtract those.
        let cap = share_by_parameter(context, treasury_share.saturating_sub(2), &MAX_REBATE);
        period.trade_reward = period.trade_reward.saturating_add(cap);
        Earnings::update(context, account, |own| {
            own.fees = own.fees.saturating_add(units);
            own.period = number;
            own.community
        })
    };

    if let Some(community) = count(context, merchant, units.saturating_sub(community_share)) {
        count(context, &community, community_share);
    }
    context.put(&OPEN_PERIOD, &(), &period);
    Ok(())
}

pub(super) fn set_merchant_community(
    context: &mut Context<'_, '_>,
    community: Option<AccountId>,
) -> Outcome {
    let merchant =
        members::require_active_member(context, &context.sender, Role::Merchant)?.account;
    if let Some(Err(failure)) =
        community.map(|account| members::require_active_member(context, &account, Role::Community))
    {
        return Err(context.reject(
            failure,
            "the community must be an active member with the role `community`",
        ));
    }
    require(
        context,
        community != Some(merchant),
        "a merchant cannot be its own community",
    )?;

    Earnings::update(context, &merchant, |own| own.community = community);
    Ok(())
}

pub(super) fn claim_rewards(context: &mut Context<'_, '_>) -> Outcome {
    let account = context.sender;
    let rewards = context.pot(REWARDS_ACCOUNT);
    match Earnings::update(context, &account, |own| std::mem::take(&mut own.claimable)) {
        0 => Err(Error::NoReward.into()),
        units => transfer_if_nonzero(context, &rewards, &account, point_asset_id(context)?, units),
    }
}

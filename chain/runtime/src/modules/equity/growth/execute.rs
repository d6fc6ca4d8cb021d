//! Executes the actions of the growth module, and the requests of the modules that take fees.

use wmall_ledger::council;

use super::error::Error;
use super::state::{
    Campaign, Fund, LATEST_REWARD_CAMPAIGN, POOL_FUNDS, Pool, REFERRERS, TOTAL_UNCLAIMED_REWARDS,
};
use super::statements::{AccountBooks, Heading};
use crate::equity::{self, GRANTS};
use crate::exchange::{PRICES, Price};
use crate::modules::prelude::*;
use crate::rewards::{EARNINGS, MAX_REBATE};
use crate::wmall::{WMALL_DECIMALS, listed_wmall};

/// The name of the module account that holds the WMALL of the reward pools, and all unclaimed
/// rewards.
pub(super) const GROWTH_REWARDS_ACCOUNT: &str = "rewards";

/// Returns the price at which WMALL is valued: the campaign's, or the market's if that is higher.
pub(super) fn wmall_price_for_rewards(
    state: &impl StateSource,
    campaign: &Campaign,
    at_ms: u64,
) -> StateReadResult<u64> {
    Ok(crate::market::reference_price(state, at_ms)?
        .map_or(0, |mean| mean.price)
        .max(campaign.price))
}

/// Credits the rewards for a fee to the seller, its community, the customer and the customer's
/// referrer.
///
/// Together these rewards are worth less than what the treasury keeps of the fee after paying the
/// maximum rebate of the `rewards` module. Trading with oneself therefore loses money, even for a
/// party that is all four recipients and receives all dividends.
pub(super) fn credit_rewards_for_fee(
    context: &mut Context<'_, '_>,
    seller: AccountId,
    customer: Option<AccountId>,
    fee: u64,
) -> Outcome {
    let Some((campaign, since_ms)) = context.get(&LATEST_REWARD_CAMPAIGN, &()) else {
        return Ok(());
    };

    let now_ms = context.time.0;
    let [.., treasury_share] = equity::income_shares(context, fee);
    // The treasury's share is computed here for one fee, but is paid on a whole period's income.
    // Rounding can overstate it here by up to two units, so subtract those.
    let kept = mul_div_floor(
        treasury_share.saturating_sub(2),
        BPS.saturating_sub(context.parameter(&MAX_REBATE)),
        BPS,
    );

    let price = wmall_price_for_rewards(context, &campaign, now_ms)?;
    // Rewards are converted to WMALL at this price, so a lower price pays more WMALL. Only ever
    // raise it, so that neither a thin market nor wash trades can inflate the rewards.
    if price > campaign.price {
        context.put(
            &LATEST_REWARD_CAMPAIGN,
            &(),
            &(Campaign { price, ..campaign }, since_ms),
        );
    }

    let worth = Price::new(price, WMALL_DECIMALS, BPS).affordable(kept);
    let total = mul_div_floor(
        worth.unwrap_or(u64::MAX),
        campaign.rate_after(now_ms.saturating_sub(since_ms)).into(),
        BPS,
    );

    let shares = [
        (Some(seller), 35, Pool::Community),
        (customer, 35, Pool::Community),
        (
            context
                .get(&EARNINGS, &seller)
                .and_then(|own| own.community),
            10,
            Pool::Community,
        ),
        (
            customer.and_then(|customer| context.get(&REFERRERS, &customer)),
            20,
            Pool::Marketing,
        ),
    ];

    for (account, percent, pool) in shares {
        let mut fund = context.get(&POOL_FUNDS, &pool).unwrap_or_default();
        let units = mul_div_floor(total, percent, 100).min(fund.available());
        let Some(account) = account.filter(|_| units > 0) else {
            continue;
        };

        fund.balance = fund.balance.saturating_sub(units);
        fund.spent = fund.spent.saturating_add(units);
        context.put(&POOL_FUNDS, &pool, &fund);
        context.put(
            &TOTAL_UNCLAIMED_REWARDS,
            &(),
            &context
                .get(&TOTAL_UNCLAIMED_REWARDS, &())
                .unwrap_or(0)
                .saturating_add(units),
        );

        AccountBooks::update(context, &account, |books| {
            books.claimable = books.claimable.saturating_add(units);
            books.add_to_statement(
                if pool == Pool::Community {
                    Heading::ActivityRewards
                } else {
                    Heading::InvitationRewards
                },
                units,
            );
        });
    }
    Ok(())
}

pub(super) fn start_campaign(context: &mut Context<'_, '_>, campaign: Campaign) -> Outcome {
    ensure(context.sender == council(), Code::NotCouncil)?;
    listed_wmall(context)?;
    require(
        context,
        campaign.rate_bps <= 9000,
        "the rate is at most 90%",
    )?;
    let is_valid_half_life = (10_000..=1830 * DAY_MS).contains(&campaign.half_life_ms);
    require(
        context,
        is_valid_half_life,
        "the half-life is between ten seconds and five years",
    )?;
    require(
        context,
        PRICES.contains(&campaign.price),
        "the price is between 0.000001 and 1000000 POINT",
    )?;

    for (pool, budget) in [
        (Pool::Community, campaign.community),
        (Pool::Marketing, campaign.marketing),
    ] {
        require(
            context,
            budget <= pool.wmall_allocation().total(),
            "a budget is at most its allocation",
        )?;
        context.put(
            &POOL_FUNDS,
            &pool,
            &Fund {
                budget,
                spent: 0,
                ..context.get(&POOL_FUNDS, &pool).unwrap_or_default()
            },
        );
    }

    let now_ms = context.time.0;
    context.put(&LATEST_REWARD_CAMPAIGN, &(), &(campaign, now_ms));
    Ok(())
}

/// Loads a reward pool's balance and budget. Fails unless the sender is the beneficiary of the
/// WMALL allocation that funds the pool.
fn load_fund_as_beneficiary(context: &Context<'_, '_>, pool: Pool) -> Outcome<Fund> {
    let grants = context.get(&GRANTS, &()).unwrap_or_default();
    let is_own = grants.iter().any(|grant| {
        grant.allocation == pool.wmall_allocation() && grant.beneficiary == context.sender
    });
    ensure(is_own, Error::NotBeneficiary)
        .map(|()| context.get(&POOL_FUNDS, &pool).unwrap_or_default())
}

pub(super) fn fund_pool(context: &mut Context<'_, '_>, pool: Pool, units: u64) -> Outcome {
    let asset = listed_wmall(context)?;
    let fund = load_fund_as_beneficiary(context, pool)?;
    let beneficiary = context.sender;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;

    context.put(
        &POOL_FUNDS,
        &pool,
        &Fund {
            balance: add_checked(fund.balance, units)?,
            ..fund
        },
    );

    let rewards = context.payable_module_account(GROWTH_MODULE, GROWTH_REWARDS_ACCOUNT);
    transfer_if_nonzero(context, &beneficiary, &rewards, asset, units)
}

fn pay_wmall_to_sender(context: &mut Context<'_, '_>, units: u64) -> Outcome {
    ensure(units > 0, Error::NothingToPay)?;
    let sender = context.sender;
    let pot = context.pot(GROWTH_REWARDS_ACCOUNT);
    transfer_if_nonzero(context, &pot, &sender, listed_wmall(context)?, units)
}

pub(super) fn reclaim_pool_excess(context: &mut Context<'_, '_>, pool: Pool) -> Outcome {
    let fund = load_fund_as_beneficiary(context, pool)?;
    context.put(
        &POOL_FUNDS,
        &pool,
        &Fund {
            balance: fund.available(),
            ..fund
        },
    );
    pay_wmall_to_sender(context, fund.balance.saturating_sub(fund.available()))
}

pub(super) fn claim_rewards(context: &mut Context<'_, '_>) -> Outcome {
    let sender = context.sender;
    let units = AccountBooks::update(context, &sender, |books| {
        books.add_to_statement(Heading::RewardsClaimed, books.claimable);
        std::mem::take(&mut books.claimable)
    });

    context.put(
        &TOTAL_UNCLAIMED_REWARDS,
        &(),
        &context
            .get(&TOTAL_UNCLAIMED_REWARDS, &())
            .unwrap_or(0)
            .saturating_sub(units),
    );
    pay_wmall_to_sender(context, units)
}

/// Records the sender's referrer. Accepting the same invitation again has no effect.
pub(super) fn accept_invitation(context: &mut Context<'_, '_>, referrer: AccountId) -> Outcome {
    let sender = context.sender;
    if let Some(known) = context.get(&REFERRERS, &sender) {
        return ensure(known == referrer, Error::HasReferrer);
    }

    context.check_account(&referrer)?;
    ensure(
        referrer != sender && context.get(&REFERRERS, &referrer) != Some(sender),
        Error::OwnInvitation,
    )?;

    context.put(&REFERRERS, &sender, &referrer);
    AccountBooks::update(context, &referrer, |books| {
        books.invited = books.invited.saturating_add(1)
    });
    Ok(())
}

//! POINT that is backed by a basket of merchants' points.

use super::error::Error;
use super::money;
use super::parameters::MIN_RATING;
use super::state::{BASKET, BASKET_ACCOUNT, Listing};
use crate::exchange::PointsMarket;
use crate::mall::CreditRating;
use crate::members::{self, MEMBERS};
use crate::modules::prelude::*;
use crate::point::{pay_fee, point_asset_id};
use crate::points;
use crate::settlement::{self, DEPOSITS};

/// Maximum number of merchants whose points are in the basket.
pub const MAX_LISTINGS: usize = 64;
/// For each points asset: the points that liquidations have sold so far, and the POINT that they
/// took from the merchant's deposit. This keeps a repeated liquidation from taking the basket's
/// share of the deposit twice.
const LIQUIDATION_TOTALS: Table<AssetId, (u64, u64)> = Table::new(RESERVE_MODULE, "liquidated");

/// A listing with the value of its points.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BasketHolding")]
pub struct Valued {
    /// The listing.
    pub listing: Listing,
    /// The value of the deposited points at the merchant's rate, in units of POINT.
    #[serde(with = "Decimal")]
    pub value: u64,
}

fn listing_value_at_posted_rate(market: &PointsMarket, listing: &Listing) -> u64 {
    market
        .scaled_price(BPS)
        .proceeds(listing.points)
        .unwrap_or(u64::MAX)
}

/// Returns the cost in POINT of taking points out of the basket: their value, but at least their
/// share of the minted POINT. Redeeming the last point therefore burns all POINT that is still
/// minted against the listing.
pub(super) fn redemption_cost(market: &PointsMarket, listing: &Listing, units: u64) -> Option<u64> {
    let share = u128::from(listing.minted)
        .saturating_mul(units.into())
        .div_ceil(listing.points.max(1).into());
    Some(
        market
            .scaled_purchase_price(BPS)
            .cost(units)?
            .max(share.try_into().ok()?),
    )
}

/// Returns the whole basket, valued at the prices of `now_ms`.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn basket(state: Reader<'_>, now_ms: u64) -> Result<Vec<Valued>, StateError> {
    let valued = |listing: Listing| {
        let market = PointsMarket::read(&state, &listing.merchant, now_ms)?;
        Ok(Valued {
            listing,
            value: market.map_or(Ok(0), |market| {
                value_backed_by_deposit(&state, &market, &listing, now_ms)
            })?,
        })
    };
    read_all_values(state, &BASKET)?
        .into_iter()
        .map(valued)
        .collect()
}

/// Lists a merchant's points, or changes their terms. An empty listing with a ceiling of 0 is removed.
pub(super) fn set_listing(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    ceiling: u64,
    haircut_bps: u16,
) -> Outcome {
    require(
        context,
        u64::from(haircut_bps) < BPS,
        "a haircut is below 100%",
    )?;

    let asset = points::load_program(context, &merchant)?.asset;
    let at = Position(asset.0.into());
    let existing = context.get(&BASKET, &at);
    let (points, minted) = existing.map_or((0, 0), |known| (known.points, known.minted));
    if [ceiling, points, minted] == [0; 3] {
        context.delete(&BASKET, &at);
        return Ok(());
    }

    let fits = existing.is_some()
        || context
            .scan(&BASKET, 0..=u32::MAX.into(), MAX_LISTINGS)
            .len()
            < MAX_LISTINGS;
    require(
        context,
        fits,
        "the basket has at most 64 listings; a ceiling of 0 removes an empty one",
    )?;

    context.put(
        &BASKET,
        &at,
        &Listing {
            merchant,
            asset,
            ceiling,
            haircut_bps,
            points,
            minted,
        },
    );
    Ok(())
}

fn load_listing(
    context: &Context<'_, '_>,
    merchant: &AccountId,
    needs_standing: bool,
) -> Outcome<(PointsMarket, Listing)> {
    let market = PointsMarket::load_for_trade(context, merchant, needs_standing)?;
    let listing = context
        .get(&BASKET, &Position(market.program.asset.0.into()))
        .ok_or(Error::NotInBasket)?;
    Ok((market, listing))
}

fn check_credit_rating(context: &Context<'_, '_>, merchant: &AccountId) -> Outcome {
    if !context.is_rule_active(Rule::RatedBasket) {
        return Ok(());
    }

    let score = CreditRating::of_shop(context, merchant)?.score;
    ensure(score >= context.parameter(&MIN_RATING), Error::RatingTooLow)
}

/// Deposits the sender's points, and returns the POINT minted.
pub(super) fn mint_against_deposited_points(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome<u64> {
    let (market, mut listing) = load_listing(context, merchant, true)?;
    check_credit_rating(context, merchant)?;
    ensure(
        listing_value_at_posted_rate(&market, &listing) >= listing.minted,
        Error::Underbacked,
    )?;

    let minted = market
        .scaled_price(BPS.saturating_sub(listing.haircut_bps.into()))
        .proceeds(units)
        .ok_or(Code::Overflow)?;
    if minted == 0 {
        return Err(crate::exchange::Error::TradeTooSmall.into());
    }

    listing.minted = add_checked(listing.minted, minted)
        .ok()
        .filter(|sum| *sum <= listing.ceiling)
        .ok_or(Error::AboveCeiling)?;
    listing.points = add_checked(listing.points, units)?;
    settlement::release_deposit_cover(context, merchant, units)?;
    if context.is_rule_active(Rule::Liquidations) {
        context.delete(&LIQUIDATION_TOTALS, &listing.asset);
    }

    if context.is_rule_active(Rule::Cover)
        && value_backed_by_deposit(context, &market, &listing, context.time.0)? < listing.minted
    {
        return Err(Error::Underbacked.into());
    }

    let sender = context.sender;
    let pot = context.pot(BASKET_ACCOUNT);
    context.transfer((&sender, &pot), listing.asset, units)?;
    context.put(&BASKET, &Position(listing.asset.0.into()), &listing);
    money::mint_point(context, &sender, minted).map(|()| minted)
}

/// Pays points out to the sender, and returns their cost.
pub(super) fn redeem_points_from_basket(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome<u64> {
    let (market, mut listing) = load_listing(context, merchant, false)?;
    let cost = redemption_cost(&market, &listing, units).ok_or(Code::Overflow)?;
    listing.points = listing
        .points
        .checked_sub(units)
        .ok_or(Error::TooFewInBasket)?;

    // Burn at most the POINT that was minted against this listing, and pay the rest as a fee.
    // Burning more would make the supply of POINT smaller than its recorded backing.
    let burnt = cost.min(listing.minted);
    listing.minted = listing.minted.saturating_sub(burnt);

    let sender = context.sender;
    let pot = context.pot(BASKET_ACCOUNT);
    if burnt > 0 {
        context.burn(&sender, point_asset_id(context)?, burnt)?;
    }
    pay_fee(context, &sender, cost.saturating_sub(burnt))?;
    context.transfer((&pot, &sender), listing.asset, units)?;
    context.put(&BASKET, &Position(listing.asset.0.into()), &listing);
    settlement::add_deposit_cover(context, *merchant, units, burnt).map(|()| cost)
}

/// Returns how much POINT the merchant's deposit can pay for the basket's holding of its points, up
/// to their value at the posted rate.
///
/// If the merchant is not in good standing, all holders of its points are expected to sell. Until
/// the period for their claims ends, the basket then counts only its pro rata share of the deposit.
fn value_backed_by_deposit(
    state: &impl StateSource,
    market: &PointsMarket,
    listing: &Listing,
    now_ms: u64,
) -> StateReadResult<u64> {
    let Some(member) = state.entry(&MEMBERS, &listing.merchant)? else {
        return Ok(0);
    };

    let deposit = state.entry(&DEPOSITS, &Position(member.id.into()))?;
    let mut funds = settlement::unreserved_deposit(state, market, now_ms)?;
    if settlement::obstacle(&member, deposit.as_ref(), now_ms).is_some()
        && !settlement::has_claim_period_ended(state, &member.account, now_ms)?
    {
        let (sold, received) = state
            .entry(&LIQUIDATION_TOTALS, &listing.asset)?
            .unwrap_or_default();
        let [own, all] = [listing.points, state.supply(listing.asset)?]
            .map(|points| points.saturating_add(sold));
        funds = mul_div_floor(funds.saturating_add(received), own, all).saturating_sub(received);
    }
    Ok(listing_value_at_posted_rate(market, listing).min(funds))
}

fn load_defaulted_listing(
    context: &Context<'_, '_>,
    merchant: &AccountId,
) -> Outcome<(PointsMarket, Listing)> {
    if settlement::check_good_standing(context, &members::require_member(context, merchant)?)
        .is_ok()
    {
        return Err(Error::NotInDefault.into());
    }
    load_listing(context, merchant, false)
}

/// Burns up to `units` of the payer's POINT, and deducts them from the POINT minted against a
/// basket listing. If none remains, deletes the listing and burns its deposited points.
fn burn_point_minted_for_listing(
    context: &mut Context<'_, '_>,
    mut listing: Listing,
    payer: &AccountId,
    units: u64,
) -> Outcome {
    let at = Position(listing.asset.0.into());
    context.burn(payer, point_asset_id(context)?, units.min(listing.minted))?;
    listing.minted = listing.minted.saturating_sub(units);
    if listing.minted > 0 {
        context.put(&BASKET, &at, &listing);
        return Ok(());
    }

    let pot = context.pot(BASKET_ACCOUNT);
    context.delete(&BASKET, &at);
    context.delete(&LIQUIDATION_TOTALS, &listing.asset);
    Ok(context.burn(&pot, listing.asset, listing.points)?)
}

pub(super) fn liquidate_defaulted_listing(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
) -> Outcome {
    let (market, mut listing) = load_defaulted_listing(context, merchant)?;
    let funds = value_backed_by_deposit(context, &market, &listing, context.time.0)?;
    let needed = market
        .bid_price()
        .affordable(listing.minted)
        .map_or(u64::MAX, |units| units.saturating_add(1));
    let units = market
        .price_with_merchant_fee()
        .affordable(funds)
        .unwrap_or(u64::MAX)
        .min(needed)
        .min(listing.points);

    // A sale takes the points from the sender, so make the basket's account the sender.
    let pot = context.pot(BASKET_ACCOUNT);
    context.sender = pot;
    let proceeds = market.sell_without_event(context, units)?.point;

    let (sold, received) = context
        .get(&LIQUIDATION_TOTALS, &listing.asset)
        .unwrap_or_default();
    context.put(
        &LIQUIDATION_TOTALS,
        &listing.asset,
        &(
            add_checked(sold, units)?,
            add_checked(
                received,
                market
                    .price_with_merchant_fee()
                    .cost(units)
                    .ok_or(Code::Overflow)?,
            )?,
        ),
    );

    listing.points = listing.points.saturating_sub(units);
    pay_fee(context, &pot, proceeds.saturating_sub(listing.minted))?;
    burn_point_minted_for_listing(context, listing, &pot, proceeds)
}

pub(super) fn write_off_defaulted_listing(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    let payer = context.sender;
    burn_point_minted_for_listing(
        context,
        load_defaulted_listing(context, merchant)?.1,
        &payer,
        units,
    )
}

//! POINT that is backed by a basket of merchants' points.

use super::error::Error;
use super::money;
use crate::exchange::Market;
use crate::modules::prelude::*;
use crate::point::{pay_fee, point};
use crate::points;

/// Maximum number of merchants whose points are in the basket.
pub const MAX_LISTINGS: usize = 64;
/// The points in the basket, by asset id.
pub const BASKET: Table<Position, Listing> = Table::new(RESERVE_MODULE, "basket");
/// The account that has the deposited points.
pub(super) const POT: &str = "basket";

/// One merchant's points in the basket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BasketListing")]
pub struct Listing {
    /// The merchant's account.
    pub merchant: AccountId,
    /// Its points.
    pub asset: AssetId,
    /// The most units of POINT that can be outstanding against them.
    #[serde(with = "Decimal")]
    pub ceiling: u64,
    /// The share of their value that a deposit does not mint, in basis points.
    pub haircut_bps: u16,
    /// The units of points that are deposited.
    #[serde(with = "Decimal")]
    pub points: u64,
    /// The units of POINT that are outstanding against them.
    #[serde(with = "Decimal")]
    pub minted: u64,
}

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

fn value(market: &Market, listing: &Listing) -> u64 {
    market.price(BPS).proceeds(listing.points).unwrap_or(u64::MAX)
}

/// Returns the POINT that taking points out costs: their value, and at least their share of what was minted. The last
/// point therefore takes the last of that POINT with it.
pub(super) fn redemption_cost(market: &Market, listing: &Listing, units: u64) -> Option<u64> {
    let share =
        u128::from(listing.minted).saturating_mul(units.into()).div_ceil(listing.points.max(1).into());
    Some(market.purchase_price(BPS).cost(units)?.max(share.try_into().ok()?))
}

/// Returns the whole basket, valued at the prices of a time.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn basket(state: Reader<'_>, now_ms: u64) -> Result<Vec<Valued>, StateError> {
    let valued = |listing: Listing| {
        let market = Market::read(state, &listing.merchant, now_ms)?;
        Ok(Valued { listing, value: market.map_or(0, |market| value(&market, &listing)) })
    };
    all(state, &BASKET)?.into_iter().map(valued).collect()
}

/// Lists a merchant's points, or changes their terms. An empty listing with a ceiling of 0 is removed.
pub(super) fn list(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    ceiling: u64,
    haircut_bps: u16,
) -> Outcome {
    require(context, u64::from(haircut_bps) < BPS, "a haircut is below 100%")?;
    let asset = points::program(context, &merchant)?.asset;
    let at = Position(asset.0.into());
    let known = context.get(&BASKET, &at);
    let (points, minted) = known.map_or((0, 0), |known| (known.points, known.minted));
    if [ceiling, points, minted] == [0; 3] {
        context.delete(&BASKET, &at);
        return Ok(());
    }
    let fits =
        known.is_some() || context.scan(&BASKET, 0..=u32::MAX.into(), MAX_LISTINGS).len() < MAX_LISTINGS;
    require(context, fits, "the basket has at most 64 listings; a ceiling of 0 removes an empty one")?;
    context.put(&BASKET, &at, &Listing { merchant, asset, ceiling, haircut_bps, points, minted });
    Ok(())
}

fn open(context: &Context<'_, '_>, merchant: &AccountId, needs_standing: bool) -> Outcome<(Market, Listing)> {
    let market = Market::open(context, merchant, needs_standing)?;
    let listing = context.get(&BASKET, &Position(market.program.asset.0.into())).ok_or(Error::NotInBasket)?;
    Ok((market, listing))
}

/// Deposits the sender's points, and returns the POINT minted.
pub(super) fn mint(context: &mut Context<'_, '_>, merchant: &AccountId, units: u64) -> Outcome<u64> {
    let (market, mut listing) = open(context, merchant, true)?;
    if value(&market, &listing) < listing.minted {
        return Err(Error::Underbacked.into());
    }
    let minted =
        market.price(BPS.saturating_sub(listing.haircut_bps.into())).proceeds(units).ok_or(Code::Overflow)?;
    if minted == 0 {
        return Err(crate::exchange::Error::TradeTooSmall.into());
    }
    listing.minted =
        add(listing.minted, minted).ok().filter(|sum| *sum <= listing.ceiling).ok_or(Error::AboveCeiling)?;
    listing.points = add(listing.points, units)?;
    let sender = context.sender;
    let pot = context.pot(POT);
    context.transfer((&sender, &pot), listing.asset, units)?;
    context.put(&BASKET, &Position(listing.asset.0.into()), &listing);
    money::mint(context, &sender, minted).map(|()| minted)
}

/// Pays points out to the sender, and returns their cost.
pub(super) fn redeem(context: &mut Context<'_, '_>, merchant: &AccountId, units: u64) -> Outcome<u64> {
    let (market, mut listing) = open(context, merchant, false)?;
    let cost = redemption_cost(&market, &listing, units).ok_or(Code::Overflow)?;
    listing.points = listing.points.checked_sub(units).ok_or(Error::TooFewInBasket)?;
    // Burning more than was minted here would leave attested money without its POINT.
    let burnt = cost.min(listing.minted);
    listing.minted = listing.minted.saturating_sub(burnt);
    let sender = context.sender;
    let pot = context.pot(POT);
    if burnt > 0 {
        context.burn(&sender, point(context)?, burnt)?;
    }
    pay_fee(context, &sender, cost.saturating_sub(burnt))?;
    context.transfer((&pot, &sender), listing.asset, units)?;
    context.put(&BASKET, &Position(listing.asset.0.into()), &listing);
    Ok(cost)
}

//! The prices of past auctions, and what follows from them: the buyback's bid, and the treasury's offer.

use std::ops::RangeInclusive;

use super::book::{Pair, Side};
use super::error::Error;
use super::parameters::{MARGIN, MIN_VOLUME};
use crate::exchange::{Price, within_limit};
use crate::modules::prelude::*;
use crate::point::point;
use crate::wmall::{Request, WMALL_DECIMALS, listed, treasury};

/// The last 1,024 auctions of each asset that have traded, by asset and number.
pub const AUCTIONS: Table<Position, Auction> = Table::new(MARKET_MODULE, "auctions");
/// The treasury's offer, if it has made one.
pub const OFFER: Table<(), Offer> = Table::new(MARKET_MODULE, "offer");
/// For each side of the offer, the day of its last use and the units traded on that day.
pub(super) const USED: Table<Side, (u64, u64)> = Table::new(MARKET_MODULE, "offer-used");

/// The number of auctions whose prices count as recent.
pub(super) const RECENT: u64 = 8;

/// An auction that has traded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Auction {
    /// Its time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The price of one whole unit, in 0.00000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The units traded.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// The terms on which the treasury sells and buys WMALL. Prices are in 0.00000001 POINT per WMALL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TreasuryOffer")]
pub struct Offer {
    /// The units of WMALL that it sells per UTC day.
    #[serde(with = "Decimal")]
    pub subscription_limit: u64,
    /// The units of WMALL that it buys per UTC day.
    #[serde(with = "Decimal")]
    pub redemption_limit: u64,
    /// It never sells for less.
    #[serde(with = "Decimal")]
    pub floor: u64,
    /// It never pays more, and neither does the buyback.
    #[serde(with = "Decimal")]
    pub ceiling: u64,
}

/// Returns the positions of the last `count` auctions.
pub(super) fn last(asset: AssetId, pair: &Pair, count: u64) -> RangeInclusive<u128> {
    position(asset.0, pair.auctions.saturating_sub(count).into()).0
        ..=position(asset.0, pair.auctions.into()).0
}

/// Returns the number of auctions that [`references`] needs.
pub(super) fn window(protocol: u16) -> u64 {
    if protocol >= 4 { 256 } else { RECENT }
}

/// Returns the prices that the treasury and the buyback follow. From protocol 4 on, that is the mean of the last day
/// weighted by volume, if the volume is large enough.
pub(super) fn references(
    state: &impl Source,
    protocol: u16,
    mut auctions: Vec<Auction>,
    now_ms: u64,
) -> Read<Vec<Auction>> {
    if protocol < 4 {
        return Ok(auctions);
    }
    auctions.retain(|auction| now_ms.saturating_sub(auction.time_ms) <= DAY_MS);
    let volume = sum(auctions.iter().map(|auction| auction.units));
    let value = auctions
        .iter()
        .map(|auction| u128::from(auction.price).saturating_mul(auction.units.into()))
        .fold(0, u128::saturating_add);
    let mean = Auction {
        time_ms: now_ms,
        price: value.checked_div(volume).unwrap_or(0) as u64,
        units: volume as u64,
    };
    Ok(Vec::from_iter((volume >= state.value(&MIN_VOLUME)?.into()).then_some(mean)))
}

fn recent(context: &Context<'_, '_>, asset: AssetId, pair: &Pair) -> Vec<Auction> {
    let count = window(context.protocol());
    let found =
        context.scan(&AUCTIONS, last(asset, pair, count), count as usize).into_iter().map(|(_, found)| found);
    references(context, context.protocol(), found.collect(), context.time.0).unwrap_or_default()
}

fn raised(price: u64, bps: u64) -> u64 {
    price.saturating_add(portion(price, bps, BPS))
}

impl Offer {
    /// Returns the price at which a holder can buy from the treasury or sell to it. It takes the recent price that is
    /// worst for the holder, so that a single manipulated auction gains nothing. There is none after a day without
    /// a trade.
    pub(super) fn price(&self, side: Side, recent: &[Auction], now_ms: u64, margin_bps: u64) -> Option<u64> {
        recent.last().filter(|last| now_ms.saturating_sub(last.time_ms) <= DAY_MS)?;
        let prices = recent.iter().map(|auction| auction.price);
        Some(match side {
            Side::Buy => raised(prices.max()?, margin_bps).max(self.floor),
            Side::Sell => portion(prices.min()?, BPS.saturating_sub(margin_bps), BPS).min(self.ceiling),
        })
    }

    pub(super) fn limit(&self, side: Side) -> u64 {
        if side == Side::Buy { self.subscription_limit } else { self.redemption_limit }
    }
}

/// Returns the buyback's limit price. There is none before the first trade.
pub(super) fn buyback_price(context: &Context<'_, '_>, asset: AssetId, pair: &Pair) -> Option<u64> {
    let lowest = recent(context, asset, pair).iter().map(|auction| auction.price).min()?;
    let price = raised(lowest, context.parameter(&MARGIN));
    match context.get(&OFFER, &()) {
        Some(offer) => Some(price.min(offer.ceiling)),
        None => (context.protocol() < 4).then_some(price),
    }
}

/// The sender buys `units` of WMALL from the treasury or sells them to it, within `limit` units of POINT.
pub(super) fn trade(context: &mut Context<'_, '_>, side: Side, units: u64, limit: u64) -> Outcome {
    let wmall = listed(context)?;
    let point = point(context)?;
    let holder = context.sender;
    let offer = context.get(&OFFER, &()).ok_or(Error::NoOffer)?;
    let recent = recent(context, wmall, &Pair::load(context, wmall)?);
    let price =
        offer.price(side, &recent, context.time.0, context.parameter(&MARGIN)).ok_or(Error::NoOffer)?;
    let (mut day, mut used) = context.get(&USED, &side).unwrap_or_default();
    if !count_today(&mut day, &mut used, context.time.0, units, offer.limit(side)) {
        return Err(Error::OfferExhausted.into());
    }
    context.put(&USED, &side, &(day, used));
    let price = Price::new(price, WMALL_DECIMALS, BPS);
    let value =
        if side == Side::Buy { price.cost(units) } else { price.proceeds(units) }.ok_or(Code::Overflow)?;
    within_limit(if side == Side::Buy { value <= limit } else { value >= limit })?;
    let ((given, paid), (asset, units)) = match side {
        _ if value == 0 => return Err(crate::exchange::Error::TradeTooSmall.into()),
        Side::Buy => ((point, value), (wmall, units)),
        Side::Sell => ((wmall, units), (point, value)),
    };
    if context.holding(&treasury(), asset).balance < units {
        return Err(
            context.reject(Error::OfferExhausted.into(), "the treasury does not have enough for this trade")
        );
    }
    pay(context, &holder, &treasury(), given, paid)?;
    Request::Draw { to: holder, asset, units }.send(context, EQUITY_MODULE)
}

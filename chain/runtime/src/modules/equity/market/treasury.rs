//! The prices of past auctions, from which the buyback's bid and the treasury's offer are derived.

use std::ops::RangeInclusive;

use super::book::{Pair, Side};
use super::error::Error;
use super::parameters::{MARGIN, MIN_VOLUME};
use crate::exchange::{Price, ensure_within_slippage_limit};
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::wmall::{Request, WMALL_DECIMALS, listed_wmall, treasury};

/// The last 1,024 auctions of each asset that have traded, by asset and number.
pub const AUCTIONS: Table<Position, Auction> = Table::new(MARKET_MODULE, "auctions");
/// The treasury's offer, if it has made one.
pub const OFFER: Table<(), Offer> = Table::new(MARKET_MODULE, "offer");
/// For purchases from the treasury and for sales to it: the last UTC day with such a trade, and the
/// units of WMALL traded on that day. This enforces the daily limits.
pub(super) const DAILY_OFFER_USAGE: Table<Side, (u64, u64)> =
    Table::new(MARKET_MODULE, "offer-used");
/// The value (price times units) and the volume of the WMALL traded in each recent hour. Needs
/// protocol 4.
const HOURLY_TRADES: Table<(), std::collections::BTreeMap<u64, (u128, u64)>> =
    Table::new(MARKET_MODULE, "hours");
const HOUR_MS: u64 = 3_600_000;

/// Before protocol 4, the treasury and the buyback base their prices on this many of the latest
/// auctions.
pub(super) const RECENT_AUCTION_COUNT: u64 = 8;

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
    /// The lowest price at which the treasury sells.
    #[serde(with = "Decimal")]
    pub floor: u64,
    /// The highest price that the treasury or the buyback pays.
    #[serde(with = "Decimal")]
    pub ceiling: u64,
}

/// Returns the range of keys in `AUCTIONS` that holds an asset's last `count` auctions.
pub(super) fn last_auctions_range(asset: AssetId, pair: &Pair, count: u64) -> RangeInclusive<u128> {
    position_in_group(asset.0, pair.auctions.saturating_sub(count).into()).0
        ..=position_in_group(asset.0, pair.auctions.into()).0
}

/// Adds an auction of WMALL to the hourly totals, and prunes the hours older than a day.
pub(super) fn add_to_hourly_totals(context: &mut Context<'_, '_>, auction: &Auction) {
    let mut hours = context.get(&HOURLY_TRADES, &()).unwrap_or_default();
    let (value, units) = hours.entry(auction.time_ms / HOUR_MS).or_default();
    *value = value.saturating_add(u128::from(auction.price).saturating_mul(auction.units.into()));
    *units = units.saturating_add(auction.units);
    context.put(
        &HOURLY_TRADES,
        &(),
        &hours.split_off(&(auction.time_ms.saturating_sub(DAY_MS) / HOUR_MS)),
    );
}

/// Returns the volume-weighted mean price of WMALL over the last day, if the volume is large
/// enough. From protocol 4 on, it is used in place of the recent auctions.
pub(crate) fn reference_price(
    state: &impl StateSource,
    now_ms: u64,
) -> StateReadResult<Option<Auction>> {
    let hours = state
        .entry(&HOURLY_TRADES, &())?
        .unwrap_or_default()
        .split_off(&(now_ms.saturating_sub(DAY_MS) / HOUR_MS));
    let units = hours
        .values()
        .map(|(_, units)| *units)
        .fold(0, u64::saturating_add);
    let value = hours
        .values()
        .map(|(value, _)| *value)
        .fold(0, u128::saturating_add);

    let mean = Auction {
        time_ms: now_ms,
        price: value.checked_div(units.into()).unwrap_or(0) as u64,
        units,
    };
    Ok((units >= state.value(&MIN_VOLUME)?).then_some(mean))
}

fn recent_prices(context: &Context<'_, '_>, asset: AssetId, pair: &Pair) -> Vec<Auction> {
    if context.is_rule_active(Rule::ReferencePrice) {
        return Vec::from_iter(reference_price(context, context.time.0).ok().flatten());
    }

    context
        .scan(
            &AUCTIONS,
            last_auctions_range(asset, pair, RECENT_AUCTION_COUNT),
            RECENT_AUCTION_COUNT as usize,
        )
        .into_iter()
        .map(|(_, found)| found)
        .collect()
}

fn price_plus_margin(price: u64, bps: u64) -> u64 {
    price.saturating_add(mul_div_floor(price, bps, BPS))
}

impl Offer {
    /// Returns the price at which a holder can buy from the treasury or sell to it, or `None` after
    /// a day without a trade. A purchase is priced from the highest recent price, and a sale from
    /// the lowest, so that manipulating a single auction gains nothing.
    pub(super) fn price(
        &self,
        side: Side,
        recent: &[Auction],
        now_ms: u64,
        margin_bps: u64,
    ) -> Option<u64> {
        recent
            .last()
            .filter(|last| now_ms.saturating_sub(last.time_ms) <= DAY_MS)?;

        let prices = recent.iter().map(|auction| auction.price);
        Some(match side {
            Side::Buy => price_plus_margin(prices.max()?, margin_bps).max(self.floor),
            Side::Sell => {
                mul_div_floor(prices.min()?, BPS.saturating_sub(margin_bps), BPS).min(self.ceiling)
            }
        })
    }

    pub(super) fn daily_limit(&self, side: Side) -> u64 {
        if side == Side::Buy {
            self.subscription_limit
        } else {
            self.redemption_limit
        }
    }
}

/// Returns the buyback's limit price, or `None` without a recent price. Under
/// `Rule::BuybackNeedsOffer`, the treasury must also have made an offer.
pub(super) fn buyback_price(context: &Context<'_, '_>, asset: AssetId, pair: &Pair) -> Option<u64> {
    let lowest = recent_prices(context, asset, pair)
        .iter()
        .map(|auction| auction.price)
        .min()?;
    let price = price_plus_margin(lowest, context.parameter(&MARGIN));
    match context.get(&OFFER, &()) {
        Some(offer) => Some(price.min(offer.ceiling)),
        None => (!context.is_rule_active(Rule::BuybackNeedsOffer)).then_some(price),
    }
}

/// Lets the sender buy `units` of WMALL from the treasury, or sell them to it. `limit` is the most
/// POINT that a buyer pays, or the least that a seller accepts.
pub(super) fn trade_with_treasury(
    context: &mut Context<'_, '_>,
    side: Side,
    units: u64,
    limit: u64,
) -> Outcome {
    let wmall = listed_wmall(context)?;
    let point = point_asset_id(context)?;
    let holder = context.sender;

    let offer = context.get(&OFFER, &()).ok_or(Error::NoOffer)?;
    let recent = recent_prices(context, wmall, &Pair::load(context, wmall)?);
    let price = offer
        .price(side, &recent, context.time.0, context.parameter(&MARGIN))
        .ok_or(Error::NoOffer)?;

    let (mut day, mut used) = context.get(&DAILY_OFFER_USAGE, &side).unwrap_or_default();
    if !try_add_to_daily_total(
        &mut day,
        &mut used,
        context.time.0,
        units,
        offer.daily_limit(side),
    ) {
        return Err(Error::OfferExhausted.into());
    }
    context.put(&DAILY_OFFER_USAGE, &side, &(day, used));

    let price = Price::new(price, WMALL_DECIMALS, BPS);
    let value = if side == Side::Buy {
        price.cost(units)
    } else {
        price.proceeds(units)
    }
    .ok_or(Code::Overflow)?;
    ensure_within_slippage_limit(if side == Side::Buy {
        value <= limit
    } else {
        value >= limit
    })?;

    let ((given, paid), (asset, units)) = match side {
        _ if value == 0 => return Err(crate::exchange::Error::TradeTooSmall.into()),
        Side::Buy => ((point, value), (wmall, units)),
        Side::Sell => ((wmall, units), (point, value)),
    };
    if context.holding(&treasury(), asset).balance < units {
        return Err(context.reject(
            Error::OfferExhausted.into(),
            "the treasury does not have enough for this trade",
        ));
    }

    transfer_if_nonzero(context, &holder, &treasury(), given, paid)?;
    Request::Draw {
        to: holder,
        asset,
        units,
    }
    .send(context, EQUITY_MODULE)
}

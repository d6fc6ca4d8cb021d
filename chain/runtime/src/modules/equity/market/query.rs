//! Queries of the market module.

use std::collections::BTreeMap;

use super::book::{
    MAX_ORDERS, MAX_SIDE, ORDERS, ORDERS_BY_OWNER, Order, PAIRS, Side, book_side_key_range,
    owner_index_range,
};
use super::parameters::MARGIN;
use super::treasury::{self, AUCTIONS, Auction, DAILY_OFFER_USAGE, OFFER};
use crate::exchange::Price;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{WMALL, WMALL_DECIMALS};

/// The orders at one price.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PriceLevel")]
pub struct Level {
    /// The price of one whole unit, in 0.00000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The units of all these orders.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// One asset's market.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Book {
    /// The bids, highest first.
    pub bids: Vec<Level>,
    /// The asks, lowest first.
    pub asks: Vec<Level>,
    /// The time of the next auction, if one is scheduled.
    pub auction_ms: Option<u64>,
    /// The last 256 auctions that have traded, oldest first.
    pub auctions: Vec<Auction>,
}

/// The treasury's quote for one side at a given time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TreasuryQuote {
    /// The price of one WMALL, in 0.00000001 POINT. Null if there is no offer, or no recent trade.
    #[serde(with = "MaybeDecimal")]
    pub price: Option<u64>,
    /// How many units of WMALL the treasury can still trade today: the rest of its daily limit, or
    /// less if it lacks the funds.
    #[serde(with = "Decimal")]
    pub left_today: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "MarketQuery")]
pub(crate) enum Query {
    /// The market of an asset.
    Book(AssetId),
    /// The open orders of an account.
    Orders(AccountId),
    /// The treasury's quote for buying or selling at `at_ms`.
    Treasury { side: Side, at_ms: u64 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "MarketResponse")]
pub(crate) enum Response {
    Book(Book),
    Orders(Vec<Order>),
    Treasury(TreasuryQuote),
}

pub(super) fn order_book_summary(state: Reader<'_>, asset: AssetId) -> Result<Book, StateError> {
    let levels = |side| {
        let mut all = BTreeMap::<u64, u64>::new();
        for Order { terms, .. } in
            read_page(state, &ORDERS, book_side_key_range(asset, side), MAX_SIDE)?
        {
            all.entry(terms.price)
                .and_modify(|sum| *sum = sum.saturating_add(terms.units))
                .or_insert(terms.units);
        }
        Ok::<_, StateError>(all.into_iter().map(|(price, units)| Level { price, units }))
    };

    let pair = state.get(&PAIRS, &asset)?.unwrap_or_default();
    Ok(Book {
        bids: levels(Side::Buy)?.rev().collect(),
        asks: levels(Side::Sell)?.collect(),
        auction_ms: pair.auction_ms,
        auctions: read_page(
            state,
            &AUCTIONS,
            treasury::last_auctions_range(asset, &pair, MAX_ITEMS_PER_QUERY_PAGE as u64),
            MAX_ITEMS_PER_QUERY_PAGE,
        )?,
    })
}

fn treasury_quote(state: Reader<'_>, side: Side, at_ms: u64) -> Result<TreasuryQuote, StateError> {
    let Some((asset, offer)) = state.get(&WMALL, &())?.zip(state.get(&OFFER, &())?) else {
        return Ok(TreasuryQuote {
            price: None,
            left_today: 0,
        });
    };

    let pair = state.get(&PAIRS, &asset)?.unwrap_or_default();
    let recent = match state.is_active(Rule::ReferencePrice)? {
        true => Vec::from_iter(treasury::reference_price(&state, at_ms)?),
        false => read_page(
            state,
            &AUCTIONS,
            treasury::last_auctions_range(asset, &pair, treasury::RECENT_AUCTION_COUNT),
            MAX_ITEMS_PER_QUERY_PAGE,
        )?,
    };

    let used = state
        .get(&DAILY_OFFER_USAGE, &side)?
        .filter(|(day, _)| *day == at_ms / DAY_MS)
        .map_or(0, |(_, used)| used);
    let price = offer.price(side, &recent, at_ms, state.module_parameter(&MARGIN)?.0);

    let given = if side == Side::Buy {
        Some(asset)
    } else {
        state.get(&POINT, &())?
    };
    let funds = given.map_or(Ok(0), |given| {
        balance(state, &crate::wmall::treasury(), given)
    })? as u64;
    let covered = match price.filter(|_| side == Side::Sell) {
        Some(price) => Price::new(price, WMALL_DECIMALS, BPS)
            .affordable(funds)
            .unwrap_or(u64::MAX),
        None => funds,
    };

    Ok(TreasuryQuote {
        price,
        left_today: offer.daily_limit(side).saturating_sub(used).min(covered),
    })
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Book(_) | Self::Treasury { .. } => Audience::Everyone,
            Self::Orders(account) => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Book(asset) => Response::Book(order_book_summary(state, asset)?),
            Self::Orders(account) => {
                let own = read_page(
                    state,
                    &ORDERS_BY_OWNER,
                    owner_index_range(&account),
                    MAX_ORDERS.1,
                )?;
                let orders = own
                    .into_iter()
                    .filter_map(|at| state.get(&ORDERS, &Position(at)).transpose());
                Response::Orders(orders.collect::<Result<_, _>>()?)
            }
            Self::Treasury { side, at_ms } => {
                Response::Treasury(treasury_quote(state, side, at_ms)?)
            }
        })
    }
}

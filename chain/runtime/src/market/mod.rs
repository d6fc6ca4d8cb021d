//! The market module: limit orders that clear in call auctions, swaps, the buyback, and the treasury's offer.

mod auction;
mod book;
pub(crate) mod clearing;
mod treasury;

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, MaybeDecimal};
use wmall_ledger::{
    AccountId, AssetId, Body, Context, Fault, HOLDS, ModuleParameter, Position, Reader, StateError, Unsigned,
    council,
};

use self::book::{
    BOOK_FULL, Due, IS_FIRM, MANY_ORDERS, NO_PAIR, OWN_ORDERS, UNKNOWN_ORDER, orders_of, own_place, side_of,
};
pub use self::book::{Commission, MAX_ORDERS, MAX_SIDE, ORDERS, Order, PAIRS, Pair, Side, Terms};
pub use self::treasury::{AUCTIONS, Auction, OFFER, Offer};
use self::treasury::{MARGIN, NO_OFFER, OFFER_USED, RECENT, USED};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::exchange::{PRICE_DECIMALS, PRICES, Price};
use crate::module::{Module, NoSection, all, body, decoded, page, require};
use crate::payments::once;
use crate::point::{AMOUNT_RULE, BPS, DAY_MS, PAGE, POINT, balance, shown};
use crate::wmall::{
    EQUITY_MODULE, Electorate, MARKET_MODULE, ONE_WMALL, Request, WMALL, WMALL_DECIMALS, listed,
};

const NOT_SIGNED: Failure = Failure(1506);

/// A quantity of an asset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Quantity {
    /// The asset.
    pub asset: AssetId,
    /// Its units.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// An action of the market module. References are optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MarketAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Places a limit order, and holds its funds. The hold's id is the order's.
    Place { terms: Terms, valid_for_ms: u64, reference: String },
    /// Cancels what is left of one of the sender's orders.
    Cancel {
        #[serde(with = "Decimal")]
        order: u64,
    },
    /// The sender gives one quantity to `with`, who must sign too, and takes another in return.
    Swap { with: AccountId, give: Quantity, take: Quantity, reference: String },
    /// Buys `units` of WMALL from the treasury for at most `limit` units of POINT, or sells them for at least that.
    TradeWithTreasury {
        side: Side,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// The council sets the treasury's offer.
    SetOffer(Offer),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Market>(self)
    }
}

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

/// What the treasury offers on one side at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TreasuryQuote {
    /// The price of one WMALL, in 0.00000001 POINT. Null if there is no offer, or no recent trade.
    #[serde(with = "MaybeDecimal")]
    pub price: Option<u64>,
    /// The units of WMALL that are left of the day's limit, as far as the treasury's funds cover them.
    #[serde(with = "Decimal")]
    pub left_today: u64,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "MarketQuery")]
pub(crate) enum Query {
    /// The market of an asset.
    Book(AssetId),
    /// The open orders of an account.
    Orders(AccountId),
    /// What a holder can buy from the treasury or sell to it at a time.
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

fn book(state: Reader<'_>, asset: AssetId) -> Result<Book, StateError> {
    let levels = |side| {
        let mut all = BTreeMap::<u64, u64>::new();
        for Order { terms, .. } in page(state, &ORDERS, side_of(asset, side), MAX_SIDE)? {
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
        auctions: page(state, &AUCTIONS, treasury::last(asset, &pair, PAGE as u64), PAGE)?,
    })
}

fn treasury_quote(state: Reader<'_>, side: Side, at_ms: u64) -> Result<TreasuryQuote, StateError> {
    let Some((asset, offer)) = state.get(&WMALL, &())?.zip(state.get(&OFFER, &())?) else {
        return Ok(TreasuryQuote { price: None, left_today: 0 });
    };
    let pair = state.get(&PAIRS, &asset)?.unwrap_or_default();
    let recent = page(state, &AUCTIONS, treasury::last(asset, &pair, RECENT), PAGE)?;
    let used = state.get(&USED, &side)?.filter(|(day, _)| *day == at_ms / DAY_MS).map_or(0, |(_, used)| used);
    let price = offer.price(side, &recent, (at_ms, state.module_parameter(&MARGIN)?.0));
    let given = if side == Side::Buy { Some(asset) } else { state.get(&POINT, &())? };
    let funds = given.map_or(Ok(0), |given| balance(state, &crate::wmall::treasury(), given))? as u64;
    let covered = match price.filter(|_| side == Side::Sell) {
        Some(price) => Price::new(price, WMALL_DECIMALS, BPS).affordable(funds).unwrap_or(u64::MAX),
        None => funds,
    };
    Ok(TreasuryQuote { price, left_today: offer.limit(side).saturating_sub(used).min(covered) })
}

fn swap(
    context: &mut Context<'_, '_>,
    with: AccountId,
    give: Quantity,
    take: Quantity,
) -> Result<(), Failure> {
    let sender = context.sender;
    require(context, give.units > 0 && take.units > 0, AMOUNT_RULE)?;
    require(context, with != sender && give.asset != take.asset, "a swap needs two accounts and two assets")?;
    // A sponsor may not have read the action, and its key may also sign for other accounts.
    if context.fee_payer().is_some_and(|payer| payer != sender) || !context.acts_for(&with) {
        return Err(NOT_SIGNED);
    }
    context.transfer((&sender, &with), give.asset, give.units)?;
    Ok(context.transfer((&with, &sender), take.asset, take.units)?)
}

pub(crate) struct Market;

impl Module for Market {
    const NUMBER: u16 = MARKET_MODULE;
    const NAME: &'static str = "market";
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] =
        &[book::INTERVAL, book::MAX_LIFE, book::MIN_VALUE, book::MAX_COMMISSION, MARGIN];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_PAIR.0, "only WMALL and merchants' points are traded on the market"),
        (MANY_ORDERS.0, "an account has at most 16 open orders, and a market maker 128; cancel one first"),
        (
            BOOK_FULL.0,
            "this side of the book is full; an order must be better and as large as one in it, and outlast the next auction",
        ),
        (UNKNOWN_ORDER.0, "the sender has no such open order; it may have traded, expired or been displaced"),
        (NO_OFFER.0, "the treasury has made no offer, or WMALL has not traded for a day"),
        (OFFER_USED.0, "this exceeds the treasury's daily limit or its funds"),
        (NOT_SIGNED.0, "the other party must sign a swap, and it cannot have a sponsor"),
        (IS_FIRM.0, "the order has displaced another one, so it cannot be cancelled before the next auction"),
    ];
    type Act = Act;
    type Due = Due;
    type Event = ();
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(mut act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        // A retry gets a new quote, so the limit is not part of what the reference stands for.
        let limit =
            if let Act::TradeWithTreasury { limit, .. } = &mut act { std::mem::take(limit) } else { 0 };
        let body = act.body();
        match act {
            Act::Place { terms, valid_for_ms, reference } => {
                once(context, (&reference, &body), |context| book::place(context, terms, valid_for_ms))
            }
            Act::Cancel { order } => book::cancel(context, order),
            Act::Swap { with, give, take, reference } => {
                once(context, (&reference, &body), |context| swap(context, with, give, take))
            }
            Act::TradeWithTreasury { side, units, reference, .. } => {
                once(context, (&reference, &body), |context| treasury::trade(context, side, units, limit))
            }
            Act::SetOffer(_) if context.sender != council() => Err(Code::NotCouncil.into()),
            Act::SetOffer(offer) => {
                let is_valid = PRICES.contains(&offer.floor) && PRICES.contains(&offer.ceiling);
                require(
                    context,
                    is_valid,
                    "the floor and the ceiling are between 0.000001 and 1000000 POINT",
                )?;
                context.put(&OFFER, &(), &offer);
                Ok(())
            }
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match due {
            Due::Auction(asset) => auction::run(context, asset),
            Due::Expire(at) => book::withdraw_at(context, at),
        }
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let (EQUITY_MODULE, Request::BuyBack) = (caller, decoded(request)?) else {
            return Err(Fault::Forbidden.into());
        };
        let asset = listed(context)?;
        let mut pair = Pair::load(context, asset)?;
        if pair.asks > 0 {
            pair.call_auction(context, asset);
            context.put(&PAIRS, &asset, &pair);
        }
        Ok(())
    }

    fn describe(act: &Act) -> String {
        let price = |price: u64| shown(price, PRICE_DECIMALS);
        let verb = |side: Side| if side == Side::Buy { "buy" } else { "sell" };
        match act {
            Act::Place { terms: Terms { asset, side, units, price: limit, .. }, .. } => {
                format!("an order to {} {units} units of asset {asset} at {}", verb(*side), price(*limit))
            }
            Act::Cancel { order } => format!("order {order} cancelled"),
            Act::Swap { with, give, take, .. } => format!(
                "a swap that gives {} units of asset {} to {with}, and takes {} units of asset {} from that account",
                give.units, give.asset, take.units, take.asset
            ),
            Act::TradeWithTreasury { side, .. } => {
                format!("a trade with the treasury, to {} WMALL", verb(*side))
            }
            Act::SetOffer(offer) => format!(
                "an offer of the treasury to sell {} WMALL a day for at least {}, and to buy {} for at most {}",
                offer.subscription_limit / ONE_WMALL,
                price(offer.floor),
                offer.redemption_limit / ONE_WMALL,
                price(offer.ceiling)
            ),
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Book(_) | Query::Treasury { .. } => Audience::Everyone,
            Query::Orders(account) => Audience::Account(account),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Book(asset) => Response::Book(book(state, asset)?),
            Query::Orders(account) => {
                let own = page(state, &OWN_ORDERS, orders_of(&account), MAX_ORDERS.1)?;
                let orders = own.into_iter().filter_map(|at| state.get(&ORDERS, &Position(at)).transpose());
                Response::Orders(orders.collect::<Result<_, _>>()?)
            }
            Query::Treasury { side, at_ms } => Response::Treasury(treasury_quote(state, side, at_ms)?),
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let mut counts = BTreeMap::<AssetId, (u16, u16)>::new();
        for order @ Order { id, terms, .. } in all(state, &ORDERS)? {
            let pair = state.get(&PAIRS, &terms.asset)?.unwrap_or_default();
            let (bids, asks) = counts.entry(terms.asset).or_insert((pair.bids, pair.asks));
            let (count, needed) = match terms.side {
                Side::Buy => (bids, terms.funds(pair.decimals)),
                Side::Sell => (asks, Some(terms.units)),
            };
            *count = count.wrapping_sub(1);
            // The ledger releases the hold of an expired order just before the order is removed.
            let is_funded =
                state.get(&HOLDS, &Position(id.into()))?.is_none_or(|hold| Some(hold.terms.units) >= needed);
            if !is_funded || state.get(&OWN_ORDERS, &own_place(&order.owner, id))? != Some(order.position().0)
            {
                return Ok(Some(format!("order {id} is not funded, or not listed for its owner")));
            }
        }
        Ok(counts.values().any(|left| *left != (0, 0)).then(|| "a book's count of orders is wrong".into()))
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Place { terms, .. } => {
                terms.commission.map(|commission| commission.broker).into_iter().collect()
            }
            Act::Swap { with, .. } => vec![with],
            _ => Vec::new(),
        }
    }

    /// A bid does not name the asset that it pays with, nor the decimals that its cost depends on, so it is not counted.
    fn outgoing(act: &Act, of: AssetId) -> u64 {
        match *act {
            Act::Place { terms: Terms { asset, side: Side::Sell, units, .. }, .. }
            | Act::Swap { give: Quantity { asset, units }, .. }
                if asset == of =>
            {
                units
            }
            Act::TradeWithTreasury { side: Side::Buy, limit: units, .. }
            | Act::TradeWithTreasury { units, .. } => units,
            _ => 0,
        }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::SetOffer(_)).then_some(Electorate::Weight)
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.sender == council()
    }
}

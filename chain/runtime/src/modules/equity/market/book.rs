//! The order books as they are stored, and the placing and removal of orders.

use std::ops::RangeInclusive;

use wmall_ledger::HoldTerms;

use super::error::Error;
use super::parameters::{INTERVAL, MAX_COMMISSION, MAX_LIFE, MIN_VALUE};
use crate::exchange::{PRICES, Price};
use crate::members::{self, Role};
use crate::modules::prelude::*;
use crate::point::{describe_point_amount, point_asset_id};
use crate::points::MERCHANTS;
use crate::wmall::{CLEARING_ACCOUNT, WMALL};

/// Maximum number of orders on each side of a book.
pub const MAX_SIDE: usize = 256;
/// Maximum number of open orders of an account, and of a market maker.
pub const MAX_ORDERS: (usize, usize) = (16, 128);

/// The summary of each traded asset's market: its order counts and auction schedule. The orders
/// themselves are in `ORDERS`.
pub const PAIRS: Table<AssetId, Pair> = Table::new(MARKET_MODULE, "pairs");
/// The open orders, by asset, side and id.
pub const ORDERS: Table<Position, Order> = Table::new(MARKET_MODULE, "orders");
/// An index from an open order's owner and id to its key in `ORDERS`; see [`owner_index_key`].
pub(super) const ORDERS_BY_OWNER: Table<Position, u128> = Table::new(MARKET_MODULE, "own-orders");

/// Whether an order buys or sells its asset for POINT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// A bid.
    Buy,
    /// An ask.
    Sell,
}

/// A broker's share of what an order trades.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Commission {
    /// A member with the role `broker`.
    pub broker: AccountId,
    /// The commission, in basis points of the trade's value in POINT. A buyer pays it on top of the
    /// price.
    pub bps: u16,
}

/// What an order asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OrderTerms")]
pub struct Terms {
    /// WMALL, or a merchant's points.
    pub asset: AssetId,
    /// Whether to buy or to sell.
    pub side: Side,
    /// The units of the asset. In an open order, those that are left.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The worst acceptable price of one whole unit, in 0.00000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The broker, if any.
    pub commission: Option<Commission>,
}

/// An open order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MarketOrder")]
pub struct Order {
    /// The id of the order, and of the hold that funds it.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// The account that placed it.
    pub owner: AccountId,
    /// The order's terms, with the quantity reduced to the part that has not traded yet.
    pub terms: Terms,
    /// When it expires, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// The time before which the order cannot be cancelled, if it has displaced another order.
    /// Otherwise 0.
    pub firm_ms: u64,
    /// The block that placed it.
    pub height: u64,
    /// The transaction that placed it.
    pub transaction: TransactionId,
}

/// The state of one asset's market.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Pair {
    /// The asset's decimals.
    pub decimals: u8,
    /// The number of bids.
    pub bids: u16,
    /// The number of asks.
    pub asks: u16,
    /// The time of the next auction, if one is scheduled.
    pub auction_ms: Option<u64>,
    /// The number of auctions that have traded.
    pub auctions: u64,
}

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    Auction(AssetId),
    Expire(u128),
    /// Adds an auction's commissions to their brokers' statements.
    Brokerage(Vec<(AccountId, u64)>),
}

fn order_book_key(asset: AssetId, side: Side, id: u64) -> Position {
    Position(u128::from(asset.0) << 96 | (side as u128) << 64 | u128::from(id))
}

/// Returns an order's key in `ORDERS_BY_OWNER`: 80 bits of the owner's account, then 48 bits of the
/// order's id.
pub(super) fn owner_index_key(owner: &AccountId, id: u64) -> Position {
    Position(u128::from_be_bytes(owner.prefix()) >> 48 << 48 | u128::from(id << 16 >> 16))
}

pub(super) fn owner_index_range(owner: &AccountId) -> RangeInclusive<u128> {
    owner_index_key(owner, 0).0..=owner_index_key(owner, u64::MAX).0
}

/// Returns the range of keys in `ORDERS` that holds an asset's buy orders or its sell orders.
pub(super) fn book_side_key_range(asset: AssetId, side: Side) -> RangeInclusive<u128> {
    order_book_key(asset, side, 0).0..=order_book_key(asset, side, u64::MAX).0
}

impl Terms {
    /// Returns the broker's part of `point` units of POINT.
    pub(super) fn commission_on(&self, point: u64) -> u64 {
        self.commission.map_or(0, |commission| {
            mul_div_floor(point, commission.bps.into(), BPS)
        })
    }

    /// Returns the POINT that a buy order must reserve: its cost at the limit price plus the
    /// broker's commission. Returns `None` on overflow.
    pub(super) fn required_bid_funds(&self, decimals: u8) -> Option<u64> {
        let cost = Price::new(self.price, decimals, BPS).cost(self.units)?;
        cost.checked_add(self.commission_on(cost))
    }
}

impl Order {
    pub(super) fn book_key(&self) -> Position {
        order_book_key(self.terms.asset, self.terms.side, self.id)
    }

    /// Returns the key that breaks ties between orders of the same price: the block height, then
    /// the transaction id.
    pub(super) fn tiebreaker(&self) -> (u64, [u8; 32]) {
        (self.height, self.transaction.0)
    }

    /// Returns a sort key that is highest for the order to evict first from a full book: the lowest
    /// bid or highest ask and, at equal prices, the order from the latest block.
    fn eviction_rank(&self) -> impl Ord + use<> {
        (
            if self.terms.side == Side::Buy {
                !self.terms.price
            } else {
                self.terms.price
            },
            self.tiebreaker(),
        )
    }
}

impl Pair {
    /// Returns the market of WMALL or of a merchant's points.
    pub(super) fn load(context: &Context<'_, '_>, asset: AssetId) -> Outcome<Self> {
        if let Some(pair) = context.get(&PAIRS, &asset) {
            return Ok(pair);
        }

        let is_traded = context.get(&WMALL, &()) == Some(asset)
            || context.get(&MERCHANTS, &Position(asset.0.into())).is_some();
        Ok(Self {
            decimals: context
                .asset(asset)
                .filter(|_| is_traded)
                .ok_or(Error::NotTraded)?
                .decimals,
            ..Self::default()
        })
    }

    fn order_count_mut(&mut self, side: Side) -> &mut u16 {
        if side == Side::Buy {
            &mut self.bids
        } else {
            &mut self.asks
        }
    }

    /// Schedules the next auction, unless one is scheduled. It runs at the next multiple of the
    /// auction interval, so its time does not depend on the order of a block's transactions.
    pub(super) fn schedule_auction(&mut self, context: &mut Context<'_, '_>, asset: AssetId) {
        if self.auction_ms.is_none_or(|at_ms| at_ms <= context.time.0) {
            let interval = context.parameter(&INTERVAL).saturating_mul(1000);
            let at_ms = context
                .time
                .plus(1)
                .0
                .checked_next_multiple_of(interval)
                .unwrap_or(u64::MAX);
            context.schedule_system(Time(at_ms), encode(&Due::Auction(asset)));
            self.auction_ms = Some(at_ms);
        }
    }

    /// Takes an order out of the book. The caller closes its hold.
    pub(super) fn remove_order(&mut self, context: &mut Context<'_, '_>, order: &Order) {
        context.delete(&ORDERS_BY_OWNER, &owner_index_key(&order.owner, order.id));
        context.delete(&ORDERS, &order.book_key());
        context.cancel_named(Priority::User, Time(order.until_ms), &order.id);
        *self.order_count_mut(order.terms.side) =
            self.order_count_mut(order.terms.side).saturating_sub(1);
    }

    /// Removes an order and voids its hold. If the order has expired, the ledger releases the hold
    /// instead.
    fn remove_and_refund_order(&mut self, context: &mut Context<'_, '_>, order: &Order) -> Outcome {
        self.remove_order(context, order);
        if context.time.0 < order.until_ms {
            Ok(context.void(order.id)?)
        } else {
            Ok(())
        }
    }
}

fn check_terms(
    context: &mut Context<'_, '_>,
    terms: &Terms,
    decimals: u8,
    valid_for_ms: u64,
) -> Outcome {
    require(
        context,
        PRICES.contains(&terms.price),
        "a price is between 0.000001 and 1000000 POINT",
    )?;

    let [max_s, min, max_bps] =
        [MAX_LIFE, MIN_VALUE, MAX_COMMISSION].map(|limit| context.parameter(&limit));
    let rule = format!("an order is valid for 1 ms to {max_s} s (market.max_order_s)");
    require(
        context,
        (1..=max_s.saturating_mul(1000)).contains(&valid_for_ms),
        &rule,
    )?;

    let value = Price::new(terms.price, decimals, BPS)
        .proceeds(terms.units)
        .ok_or(Code::Overflow)?;
    let rule = format!(
        "an order must be worth at least {} (market.min_order)",
        describe_point_amount(&min)
    );
    require(context, value >= min, &rule)?;

    let Some(Commission { broker, bps }) = terms.commission else {
        return Ok(());
    };
    if let Err(failure) = members::require_active_member(context, &broker, Role::Broker) {
        return Err(context.reject(
            failure,
            "the broker must be an active member with the role `broker`",
        ));
    }
    let rule =
        format!("a commission is at most {max_bps} basis points (market.max_commission_bps)");
    require(context, u64::from(bps) <= max_bps, &rule)
}

/// Makes room on a full side of the book by evicting its lowest bid or highest ask, so that
/// worthless orders cannot block the book. The new order must outrank the evicted order. It also
/// cannot be cancelled before the next auction, so that nobody can empty the book for free.
fn evict_worst_priced_order(
    context: &mut Context<'_, '_>,
    pair: &mut Pair,
    order: &mut Order,
) -> Outcome {
    order.firm_ms = pair
        .auction_ms
        .filter(|at_ms| *at_ms < order.until_ms)
        .ok_or(Error::BookFull)?;

    let held = |terms: &Terms| {
        if terms.side == Side::Buy {
            terms.required_bid_funds(pair.decimals)
        } else {
            Some(terms.units)
        }
    };
    let all = context.scan(
        &ORDERS,
        book_side_key_range(order.terms.asset, order.terms.side),
        MAX_SIDE,
    );
    let evictable = all.into_iter().map(|(_, other)| other).filter(|other| {
        context.is_rule_active(Rule::EvictOrdersOfAnySize)
            || held(&other.terms) <= held(&order.terms)
    });

    let worst = evictable
        .max_by_key(Order::eviction_rank)
        .filter(|worst| worst.eviction_rank() > order.eviction_rank())
        .ok_or(Error::BookFull)?;
    pair.remove_and_refund_order(context, &worst)
}

pub(super) fn place_order(
    context: &mut Context<'_, '_>,
    terms: Terms,
    valid_for_ms: u64,
) -> Outcome {
    let mut pair = Pair::load(context, terms.asset)?;
    let owner = context.sender;
    check_terms(context, &terms, pair.decimals, valid_for_ms)?;

    let is_maker = members::require_active_member(context, &owner, Role::MarketMaker).is_ok();
    let max = if is_maker { MAX_ORDERS.1 } else { MAX_ORDERS.0 };
    ensure(
        context
            .scan(&ORDERS_BY_OWNER, owner_index_range(&owner), max)
            .len()
            != max,
        Error::TooManyOrders,
    )?;

    let point = point_asset_id(context)?;
    let until_ms = add_checked(context.time.0, valid_for_ms)?;
    let (asset, units) = match terms.side {
        Side::Buy => (
            point,
            terms
                .required_bid_funds(pair.decimals)
                .ok_or(Code::Overflow)?,
        ),
        Side::Sell => (terms.asset, terms.units),
    };
    let payee = context.pot(CLEARING_ACCOUNT);
    let id = context.place_hold(HoldTerms {
        payer: owner,
        payee,
        asset,
        units,
        until_ms,
    })?;

    let height = context.sequence.0;
    let transaction = context.id;
    let mut order = Order {
        id,
        owner,
        terms,
        until_ms,
        firm_ms: 0,
        height,
        transaction,
    };

    pair.schedule_auction(context, terms.asset);
    if usize::from(*pair.order_count_mut(terms.side)) >= MAX_SIDE {
        evict_worst_priced_order(context, &mut pair, &mut order)?;
    }

    context.put(
        &ORDERS_BY_OWNER,
        &owner_index_key(&owner, id),
        &order.book_key().0,
    );
    context.put(&ORDERS, &order.book_key(), &order);
    context.schedule_named(
        Priority::User,
        Time(until_ms),
        &id,
        encode(&Due::Expire(order.book_key().0)),
    );
    *pair.order_count_mut(terms.side) = pair.order_count_mut(terms.side).saturating_add(1);
    context.put(&PAIRS, &terms.asset, &pair);
    Ok(())
}

/// Removes and refunds the order stored under the key `at`. Does nothing if the order is no longer
/// open.
pub(super) fn withdraw_order_at(context: &mut Context<'_, '_>, at: u128) -> Outcome {
    let Some(order) = context.get(&ORDERS, &Position(at)) else {
        return Ok(());
    };

    let mut pair = Pair::load(context, order.terms.asset)?;
    pair.remove_and_refund_order(context, &order)?;
    context.put(&PAIRS, &order.terms.asset, &pair);
    Ok(())
}

pub(super) fn cancel_order(context: &mut Context<'_, '_>, id: u64) -> Outcome {
    let at = context
        .get(&ORDERS_BY_OWNER, &owner_index_key(&context.sender, id))
        .filter(|at| *at as u64 == id);
    let order = at
        .and_then(|at| context.get(&ORDERS, &Position(at)))
        .ok_or(Error::UnknownMarketOrder)?;

    if context.time.0 < order.firm_ms {
        Err(Error::OrderIsFirm.into())
    } else {
        withdraw_order_at(context, order.book_key().0)
    }
}

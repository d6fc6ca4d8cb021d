//! Runs an auction: collects the orders and the buyback's bid, and settles the trades through the clearing account.

use std::collections::BTreeMap;

use super::book::{Due, MAX_SIDE, ORDERS, Order, PAIRS, Pair, Side, book_side_key_range};
use super::clearing::{AuctionOrder, clear_auction};
use super::treasury::{AUCTIONS, Auction, buyback_price};
use crate::exchange::Price;
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::wmall::{BUYBACK_ACCOUNT, CLEARING_ACCOUNT, INCOME_ACCOUNT, WMALL};

/// The number of auctions that are kept for each asset.
const MAX_STORED_AUCTIONS_PER_ASSET: u64 = 1024;

/// Returns the bid with which the network buys back WMALL, using all the POINT in the buyback
/// account. Returns `None` if `asset` is not WMALL, or there is no price or no funds.
fn buyback_bid(context: &mut Context<'_, '_>, asset: AssetId, pair: &Pair) -> Option<AuctionOrder> {
    context.get(&WMALL, &()).filter(|wmall| *wmall == asset)?;
    let price = buyback_price(context, asset, pair)?;
    let account = context.pot(BUYBACK_ACCOUNT);
    let funds = context
        .holding(&account, point_asset_id(context).ok()?)
        .balance;
    let units = Price::new(price, pair.decimals, BPS)
        .affordable(funds)
        .unwrap_or(u64::MAX);
    (units > 0).then_some(AuctionOrder {
        is_bid: true,
        price,
        units,
        tiebreaker: (u64::MAX, [0; 32]),
    })
}

/// Records that `units` of an order have traded. Takes `given`, the amount that the owner pays for
/// them, from the order's reserved funds, and then updates or removes the order.
fn fill_order(
    context: &mut Context<'_, '_>,
    pair: &mut Pair,
    mut order: Order,
    units: u64,
    given: u64,
) -> Outcome {
    let terms = &mut order.terms;
    terms.units = terms.units.saturating_sub(units);

    // Each trade rounds a buyer's cost up, so the funds still reserved may not pay for the rest of
    // the order. Shrink the order to what they can buy.
    let left = context.hold(order.id)?.units.saturating_sub(given);
    if terms.side == Side::Buy
        && terms
            .required_bid_funds(pair.decimals)
            .is_none_or(|funds| funds > left)
    {
        let bps = terms
            .commission
            .map_or(0, |commission| commission.bps.into());
        let budget = mul_div_floor(left, BPS, BPS.saturating_add(bps));
        terms.units = Price::new(terms.price, pair.decimals, BPS)
            .affordable(budget)
            .unwrap_or(0)
            .min(terms.units);
    }

    if terms.units == 0 {
        pair.remove_order(context, &order);
        return Ok(context.capture(order.id, given)?);
    }

    context.put(&ORDERS, &order.book_key(), &order);
    Ok(context.capture_part(order.id, given)?)
}

/// Makes the payments for an auction's trades. `bought_back` is the amount of WMALL that the
/// network itself has bought in the auction, which is burnt.
fn settle_trades(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    pair: &mut Pair,
    price: Price,
    trades: Vec<(Order, u64)>,
    bought_back: u64,
) -> Outcome {
    let point = point_asset_id(context)?;
    let clearing = context.pot(CLEARING_ACCOUNT);
    let buyback = context.pot(BUYBACK_ACCOUNT);
    transfer_if_nonzero(
        context,
        &buyback,
        &clearing,
        point,
        price.cost(bought_back).ok_or(Code::Overflow)?,
    )?;

    let mut payments = Vec::new();
    let mut brokerage = BTreeMap::<AccountId, u64>::new();
    for (order, units) in trades {
        let is_bid = order.terms.side == Side::Buy;
        let value = if is_bid {
            price.cost(units)
        } else {
            price.proceeds(units)
        }
        .ok_or(Code::Overflow)?;
        let commission = order.terms.commission_on(value);

        fill_order(
            context,
            pair,
            order,
            units,
            if is_bid {
                add_checked(value, commission)?
            } else {
                units
            },
        )?;

        payments.push(if is_bid {
            (order.owner, asset, units)
        } else {
            (order.owner, point, value.saturating_sub(commission))
        });
        payments.extend(
            order
                .terms
                .commission
                .map(|terms| (terms.broker, point, commission)),
        );
        if let Some(terms) = order.terms.commission {
            let sum = brokerage.entry(terms.broker).or_default();
            *sum = sum.saturating_add(commission);
        }
    }

    payments.into_iter().try_for_each(|(to, asset, units)| {
        transfer_if_nonzero(context, &clearing, &to, asset, units)
    })?;

    // An auction with full order books uses nearly all of its work limit, so a separate scheduled
    // action adds the commissions to the brokers' monthly statements.
    if context.is_rule_active(Rule::Growth) && !brokerage.is_empty() {
        context.schedule(
            context.time,
            encode(&Due::Brokerage(brokerage.into_iter().collect())),
        );
    }

    if bought_back > 0 {
        context.burn(&clearing, asset, bought_back)?;
    }

    // Buyers' costs round up and sellers' proceeds round down, which leaves less than one unit of
    // POINT per order in the clearing account. That remainder becomes network income.
    transfer_if_nonzero(
        context,
        &clearing,
        &pot(EQUITY_MODULE, INCOME_ACCOUNT),
        point,
        context.holding(&clearing, point).balance,
    )
}

pub(super) fn run_auction(context: &mut Context<'_, '_>, asset: AssetId) -> Outcome {
    let mut pair = Pair {
        auction_ms: None,
        ..Pair::load(context, asset)?
    };
    if context.is_rule_active(Rule::Freezes)
        && context.check_not_frozen(&pot(MARKET_MODULE, CLEARING_ACCOUNT), asset)
            == Err(Fault::Suspended)
    {
        // The asset is frozen, so skip this auction. Schedule another, so that the orders can trade
        // once the freeze has ended.
        if pair.bids > 0 && pair.asks > 0 {
            pair.schedule_auction(context, asset);
        }
        context.put(&PAIRS, &asset, &pair);
        return Ok(());
    }

    let sides = [Side::Buy, Side::Sell]
        .map(|side| context.scan(&ORDERS, book_side_key_range(asset, side), MAX_SIDE));
    let open = sides
        .into_iter()
        .flatten()
        .map(|(_, order)| order)
        .filter(|order| {
            context.time.0 < order.until_ms && !crate::members::is_frozen(context, &order.owner)
        });
    let orders = Vec::from_iter(open);

    let quote = |order: &Order| {
        let terms = order.terms;
        AuctionOrder {
            is_bid: terms.side == Side::Buy,
            price: terms.price,
            units: terms.units,
            tiebreaker: order.tiebreaker(),
        }
    };
    let quotes = Vec::from_iter(
        orders
            .iter()
            .map(quote)
            .chain(buyback_bid(context, asset, &pair)),
    );

    if let Some((price, fills)) = clear_auction(&quotes, context.protocol()) {
        let bought_back = fills.get(orders.len()).copied().unwrap_or(0);
        let trades = Vec::from_iter(
            orders
                .into_iter()
                .zip(fills)
                .filter(|(_, units)| *units > 0),
        );
        let sales = trades
            .iter()
            .filter(|(order, _)| order.terms.side == Side::Sell);
        let units = sales.map(|(_, units)| *units).fold(0, u64::saturating_add);
        let unit_price = Price::new(price, pair.decimals, BPS);
        settle_trades(context, asset, &mut pair, unit_price, trades, bought_back)?;

        let auction = Auction {
            time_ms: context.time.0,
            price,
            units,
        };
        if context.is_rule_active(Rule::ReferencePrice) && context.get(&WMALL, &()) == Some(asset) {
            super::treasury::add_to_hourly_totals(context, &auction);
        }

        context.put(
            &AUCTIONS,
            &position_in_group(asset.0, pair.auctions.into()),
            &auction,
        );
        if let Some(old) = pair.auctions.checked_sub(MAX_STORED_AUCTIONS_PER_ASSET) {
            context.delete(&AUCTIONS, &position_in_group(asset.0, old.into()));
        }
        pair.auctions = pair.auctions.saturating_add(1);
    }

    context.put(&PAIRS, &asset, &pair);
    Ok(())
}

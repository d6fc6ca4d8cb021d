//! The market module: limit orders that clear in call auctions, swaps, the buyback, and the treasury's offer.

mod action;
mod auction;
mod book;
pub(crate) mod clearing;
mod error;
mod execute;
mod parameters;
mod positions;
mod query;
mod treasury;

use std::collections::BTreeMap;

use wmall_ledger::{HOLDS, council};

pub use self::action::{Act, Quantity};
pub use self::book::{Commission, MAX_ORDERS, MAX_SIDE, ORDERS, Order, PAIRS, Pair, Side, Terms};
use self::book::{Due, ORDERS_BY_OWNER, owner_index_key};
use self::error::Error;
use self::execute::swap_assets;
use self::query::Query;
pub use self::query::{Book, Level, TreasuryQuote};
pub(crate) use self::treasury::reference_price;
pub use self::treasury::{AUCTIONS, Auction, OFFER, Offer};
use crate::exchange::PRICES;
use crate::growth::{self, Heading};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;
use crate::wmall::{Request, listed_wmall};

pub(crate) struct Market;

impl Module for Market {
    const NUMBER: u16 = MARKET_MODULE;
    const NAME: &'static str = "market";
    const SINCE: u16 = 3;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&AUCTIONS];
    type Act = Act;
    type Due = Due;
    type Event = ();
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(mut act: Act, context: &mut Context<'_, '_>) -> Outcome {
        // A client that retries a treasury trade fetches a new quote, and may send another price
        // limit. Clear the limit before hashing the action, so that the retry is still recognised
        // as a duplicate.
        let limit = if let Act::TradeWithTreasury { limit, .. } = &mut act {
            std::mem::take(limit)
        } else {
            0
        };

        let body = act.body();
        match act {
            Act::Place {
                terms,
                valid_for_ms,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                book::place_order(context, terms, valid_for_ms)
            }),
            Act::Cancel { order } => book::cancel_order(context, order),
            Act::Swap {
                with,
                give,
                take,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                swap_assets(context, with, give, take)
            }),
            Act::TradeWithTreasury {
                side,
                units,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                treasury::trade_with_treasury(context, side, units, limit)
            }),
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

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        match due {
            Due::Auction(asset) => auction::run_auction(context, asset),
            Due::Expire(at) => book::withdraw_order_at(context, at),
            Due::Brokerage(all) => growth::add_to_monthly_statements(
                context,
                all.into_iter()
                    .map(|(broker, units)| (broker, Heading::Brokerage, units)),
            ),
        }
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        let (EQUITY_MODULE, Request::BuyBack) = (caller, decode_payload(request)?) else {
            return Err(Fault::Forbidden.into());
        };

        let asset = listed_wmall(context)?;
        let mut pair = Pair::load(context, asset)?;
        if pair.asks > 0 {
            pair.schedule_auction(context, asset);
            context.put(&PAIRS, &asset, &pair);
        }
        Ok(())
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let mut counts = BTreeMap::<AssetId, (u16, u16)>::new();
        for order @ Order { id, terms, .. } in read_all_values(state, &ORDERS)? {
            let pair = state.get(&PAIRS, &terms.asset)?.unwrap_or_default();
            let (bids, asks) = counts.entry(terms.asset).or_insert((pair.bids, pair.asks));
            let (count, needed) = match terms.side {
                Side::Buy => (bids, terms.required_bid_funds(pair.decimals)),
                Side::Sell => (asks, Some(terms.units)),
            };
            *count = count.wrapping_sub(1);

            // The ledger releases the hold of an expired order just before the order is removed.
            let is_funded = state
                .get(&HOLDS, &Position(id.into()))?
                .is_none_or(|hold| Some(hold.terms.units) >= needed);
            if !is_funded
                || state.get(&ORDERS_BY_OWNER, &owner_index_key(&order.owner, id))?
                    != Some(order.book_key().0)
            {
                return Ok(Some(format!(
                    "order {id} is not funded, or not listed for its owner"
                )));
            }
        }

        Ok(counts
            .values()
            .any(|left| *left != (0, 0))
            .then(|| "a book's count of orders is wrong".into()))
    }
}

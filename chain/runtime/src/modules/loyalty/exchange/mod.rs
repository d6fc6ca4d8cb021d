//! The exchange module: consumers sell, buy and convert points at the rates that their merchants post.

mod action;
mod error;
mod execute;
mod foreign;
mod market;
mod parameters;
mod positions;
mod purchases;
mod query;
mod rate;

use self::action::MODULE_NAME;
pub use self::action::{Act, Event};
pub(crate) use self::error::Error;
pub(crate) use self::execute::ensure_within_slippage_limit;
use self::execute::{change_rate, convert_points, post_price_in};
use self::foreign::reprice_foreign_rates;
pub use self::foreign::{FOREIGN_RATES, ForeignRate};
pub(crate) use self::market::PointsMarket;
use self::query::Query;
pub(crate) use self::rate::describe_price;
pub use self::rate::{FeeMode, PRICE_DECIMALS, PRICES, Posted, Price, RATES, Rate};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;
use crate::point::describe_point_amount;

pub(crate) struct Exchange;

impl Module for Exchange {
    const NUMBER: u16 = EXCHANGE_MODULE;
    const NAME: &'static str = MODULE_NAME;
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&RATES, &FOREIGN_RATES];

    type Act = Act;
    type Due = u128;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(mut act: Act, context: &mut Context<'_, '_>) -> Outcome {
        // Clear the price limit before encoding the body that duplicates are compared by. A client
        // that retries gets a new quote, so its limit may differ.
        let limit = match &mut act {
            Act::Sell { limit, .. } | Act::Buy { limit, .. } | Act::Convert { limit, .. } => {
                std::mem::take(limit)
            }
            Act::SetRate { .. } | Act::SetForeignRate { .. } | Act::SetMode { .. } => 0,
        };

        let body = act.body();
        match act {
            Act::SetRate {
                merchant,
                price,
                valid_for_ms,
            } => post_price_in(context, &merchant, None, price, valid_for_ms),
            Act::SetForeignRate {
                merchant,
                currency,
                price,
                valid_for_ms,
            } => post_price_in(context, &merchant, Some(currency), price, valid_for_ms),
            Act::SetMode { merchant, mode } => change_rate(context, &merchant, |_, stated| {
                let mut stated = stated.ok_or(Error::NoRate)?;
                stated.rate.mode = mode;
                Ok(stated)
            }),
            Act::Sell {
                merchant,
                units,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                let proceeds = PointsMarket::load_for_trade(context, &merchant, false)?
                    .sell(context, units)?;
                proceeds.check_slippage(context, proceeds.point >= limit)
            }),
            Act::Buy {
                merchant,
                units,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                ensure_within_slippage_limit(
                    PointsMarket::load_for_trade(context, &merchant, true)?.buy(context, units)?
                        <= limit,
                )
            }),
            Act::Convert {
                from,
                to,
                units,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                convert_points(context, &from, &to, units, limit)
            }),
        }
    }

    fn run_due(from: u128, context: &mut Context<'_, '_>) -> Outcome {
        reprice_foreign_rates(context, from)
    }

    /// Serves the notice that exchange rates have changed.
    fn serve(caller: u16, _: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        ensure(caller == CURRENCIES_MODULE, Fault::Forbidden)?;
        reprice_foreign_rates(context, 0)
    }

    fn describe_event(event: Event) -> Option<Message> {
        Some(match event {
            Event::Sold {
                asset,
                units,
                point,
            } => message!(
                "{amount} sold for {price}",
                amount = describe_amount(&asset, &units),
                price = describe_point_amount(&point)
            ),
            Event::Bought {
                asset,
                units,
                point,
            } => message!(
                "{amount} bought for {price}",
                amount = describe_amount(&asset, &units),
                price = describe_point_amount(&point)
            ),
            Event::Rate {
                asset,
                current,
                next,
                ..
            } => {
                let Posted { price, from_ms, .. } = next.unwrap_or(current);
                message!(
                    "1 {asset} is {price} from {time}",
                    asset,
                    price = describe_price(&price),
                    time = Time(from_ms)
                )
            }
        })
    }
}

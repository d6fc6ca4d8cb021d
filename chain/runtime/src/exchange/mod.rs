//! The exchange module: consumers sell, buy and convert points at the rates that their merchants post.

mod rate;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, MaybeDecimal};
use wmall_ledger::{
    AccountId, AssetId, Body, Context, ModuleParameter, Reader, Receipt, StateError, decode, encode,
};

pub use self::rate::{FeeMode, PRICE_DECIMALS, PRICES, Posted, Price, RATES, Rate};
use self::rate::{MANY_CHANGES, STEEP_CHANGE};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::members::{self, Right};
use crate::module::{Module, NoDue, NoSection, emit, require};
use crate::payments::once;
use crate::point::{BPS, DAY_S, EXCHANGE_MODULE, after, parameter, shown};
use crate::points::{self, PROGRAMS, Program};
use crate::settlement::{self, LineKind, Posting, check_standing};
use crate::wmall::pay_income;

const NO_RATE: Failure = Failure(1100);
const STALE_RATE: Failure = Failure(1101);
pub(crate) const SLIPPAGE: Failure = Failure(1104);
pub(crate) const TOO_SMALL: Failure = Failure(1105);

const DELAY: ModuleParameter = parameter(
    "exchange.rate_delay_s",
    "Time until a changed rate takes effect, in seconds",
    3600,
    (0, 7 * DAY_S),
);
const MAX_CHANGE: ModuleParameter = parameter(
    "exchange.max_change_bps",
    "Largest change of a rate within a day, in basis points",
    2000,
    (1, BPS),
);
const MAX_VALIDITY: ModuleParameter = parameter(
    "exchange.max_validity_s",
    "Longest validity of a rate, in seconds",
    90 * DAY_S,
    (60, 366 * DAY_S),
);
const FEE: ModuleParameter = parameter(
    "exchange.fee_bps",
    "A merchant's fee on its volume in the mode `settled`, in basis points",
    30,
    (0, 1000),
);
const SPREAD: ModuleParameter = parameter(
    "exchange.spread_bps",
    "Distance of bid and ask from the rate in the mode `spread`, in basis points",
    50,
    (0, 1000),
);

/// An action of the exchange module. A trade's reference is optional, and a retry may have another limit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExchangeAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Posts the price of one whole point, in units of 0.00000001 POINT.
    SetRate {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        price: u64,
        valid_for_ms: u64,
    },
    /// Chooses who pays for trades.
    SetMode { merchant: AccountId, mode: FeeMode },
    /// Sells `units` of points for at least `limit` units of POINT.
    Sell {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Buys `units` of points for at most `limit` units of POINT.
    Buy {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Sells `units` of one merchant's points, and buys at least `limit` units of another's with the proceeds. The
    /// change stays with the sender in POINT.
    Convert {
        from: AccountId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        Body { module: EXCHANGE_MODULE, payload: encode(self) }
    }
}

/// An event of the exchange module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExchangeEvent")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Event {
    /// The rate of these points from now on.
    Rate { asset: AssetId, mode: FeeMode, current: Posted, next: Option<Posted> },
    /// The sender sold `units` of points, and received `point` units of POINT.
    Sold {
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        point: u64,
    },
    /// The sender bought `units` of points, and paid `point` units of POINT.
    Bought {
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        point: u64,
    },
}

impl Event {
    /// Returns the events of this module in a receipt.
    pub fn of(receipt: &Receipt) -> impl Iterator<Item = Self> {
        let own = receipt.events.iter().filter(|event| event.module == EXCHANGE_MODULE);
        own.filter_map(|event| decode(&event.data).ok())
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ExchangeQuery")]
pub(crate) enum Query {
    /// The rate of a merchant.
    Rate(AccountId),
    /// The result of a trade of `units` at the prices of a time, even if they are stale. With only `from`, it is the
    /// POINT received; with only `to`, the POINT paid; with both, the points received.
    Quote {
        from: Option<AccountId>,
        to: Option<AccountId>,
        #[serde(with = "Decimal")]
        units: u64,
        at_ms: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ExchangeResponse")]
pub(crate) enum Response {
    Rate(Option<Rate>),
    Quote(#[serde(with = "MaybeDecimal")] Option<u64>),
}

/// A merchant's points with the price in force.
pub(crate) struct Market {
    pub(crate) program: Program,
    price: u64,
    /// The higher of that and a pending price. Otherwise anyone could buy before a rise, and sell after it.
    purchase_price: u64,
    /// The merchant's fee and the consumer's spread. At least one of them is 0.
    fee_bps: u64,
    spread_bps: u64,
}

impl Market {
    fn new(program: Program, rate: &Rate, now_ms: u64, (fee_bps, spread_bps): (u64, u64)) -> Self {
        let (fee_bps, spread_bps) =
            if rate.mode == FeeMode::Settled { (fee_bps, 0) } else { (0, spread_bps) };
        let price = rate.at(now_ms).price;
        Self { program, price, purchase_price: rate.at(u64::MAX).price.max(price), fee_bps, spread_bps }
    }

    /// Returns the market of a merchant's points. New exposure to the merchant `needs_standing`. A merchant that
    /// has lost its standing cannot post rates, so its last one does not go stale.
    pub(crate) fn open(
        context: &Context<'_, '_>,
        merchant: &AccountId,
        needs_standing: bool,
    ) -> Result<Self, Failure> {
        let (program, now_ms) = (points::program(context, merchant)?, context.time.0);
        let rate = context.get(&RATES, merchant).ok_or(NO_RATE)?;
        let is_stale = rate.at(now_ms).until_ms <= now_ms;
        if needs_standing || is_stale {
            match check_standing(context, &members::member(context, merchant)?) {
                Err(failure) if needs_standing => return Err(failure),
                Ok(()) if is_stale => return Err(STALE_RATE),
                _ => {}
            }
        }
        Ok(Self::new(program, &rate, now_ms, (context.parameter(&FEE), context.parameter(&SPREAD))))
    }

    /// Returns the market at a time, even if its rate is stale.
    pub(crate) fn read(
        state: Reader<'_>,
        merchant: &AccountId,
        now_ms: u64,
    ) -> Result<Option<Self>, StateError> {
        let fees = (state.module_parameter(&FEE)?.0, state.module_parameter(&SPREAD)?.0);
        let found = state.get(&PROGRAMS, merchant)?.zip(state.get(&RATES, merchant)?);
        Ok(found.map(|(program, rate)| Self::new(program, &rate, now_ms, fees)))
    }

    /// Returns `bps` ten-thousandths of the price.
    pub(crate) fn price(&self, bps: u64) -> Price {
        Price::new(self.price, self.program.decimals, bps)
    }

    /// Like [`Self::price`], for whoever pays POINT for points.
    pub(crate) fn purchase_price(&self, bps: u64) -> Price {
        Price::new(self.purchase_price, self.program.decimals, bps)
    }

    fn bid(&self) -> Price {
        self.price(BPS.saturating_sub(self.spread_bps))
    }

    fn ask(&self) -> Price {
        self.purchase_price(BPS.saturating_add(self.spread_bps))
    }

    fn post(&self, context: &mut Context<'_, '_>, kind: LineKind, units: u64) -> Result<(), Failure> {
        settlement::post(
            context,
            Posting { merchant: self.program.merchant, kind, units, fee_bps: self.fee_bps },
        )
    }

    /// Sells the sender's points, and returns the proceeds. It emits no event, so that the mall can use it.
    pub(crate) fn take(&self, context: &mut Context<'_, '_>, units: u64) -> Result<u64, Failure> {
        let (value, point) =
            self.price(BPS).proceeds(units).zip(self.bid().proceeds(units)).ok_or(Code::Overflow)?;
        if point == 0 {
            return Err(TOO_SMALL);
        }
        let seller = context.sender;
        context.burn(&seller, self.program.asset, units)?;
        self.post(context, LineKind::PointsSold, value)?;
        pay_income(context, (&seller, Some(self.program.merchant)), value.saturating_sub(point))?;
        Ok(point)
    }

    fn sell(&self, context: &mut Context<'_, '_>, units: u64) -> Result<u64, Failure> {
        let point = self.take(context, units)?;
        emit::<Exchange>(context, &Event::Sold { asset: self.program.asset, units, point });
        Ok(point)
    }

    /// Buys points for the sender, and returns their cost.
    fn buy(&self, context: &mut Context<'_, '_>, units: u64) -> Result<u64, Failure> {
        let (value, point) =
            self.purchase_price(BPS).cost(units).zip(self.ask().cost(units)).ok_or(Code::Overflow)?;
        if units == 0 {
            return Err(TOO_SMALL);
        }
        let buyer = context.sender;
        self.post(context, LineKind::PointsBought, value)?;
        pay_income(context, (&buyer, Some(self.program.merchant)), point.saturating_sub(value))?;
        points::issue_bought(context, &self.program.merchant, units)?;
        emit::<Exchange>(context, &Event::Bought { asset: self.program.asset, units, point });
        Ok(point)
    }
}

/// Fails with [`SLIPPAGE`] unless the limit of a trade `holds`.
pub(crate) fn within_limit(holds: bool) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(SLIPPAGE) }
}

fn change_rate(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    change: impl FnOnce(&mut Context<'_, '_>, Option<Rate>) -> Result<Rate, Failure>,
) -> Result<(), Failure> {
    check_standing(context, &members::authorize(context, merchant, Right::Finance)?)?;
    let (asset, before) = (points::program(context, merchant)?.asset, context.get(&RATES, merchant));
    let rate = change(context, before)?;
    context.put(&RATES, merchant, &rate);
    emit::<Exchange>(
        context,
        &Event::Rate { asset, mode: rate.mode, current: rate.current, next: rate.next },
    );
    Ok(())
}

fn post_price(
    context: &mut Context<'_, '_>,
    rate: Option<Rate>,
    price: u64,
    valid_for_ms: u64,
) -> Result<Rate, Failure> {
    require(context, PRICES.contains(&price), "a rate is between 0.000001 and 1000000 POINT per point")?;
    let (now_ms, max_s) = (context.time.0, context.parameter(&MAX_VALIDITY));
    let rule = format!("a rate is valid for 1 ms to {max_s} s (exchange.max_validity_s)");
    require(context, (1..=max_s.saturating_mul(1000)).contains(&valid_for_ms), &rule)?;
    let from = |from_ms: u64| Posted { price, from_ms, until_ms: from_ms.saturating_add(valid_for_ms) };
    let Some(mut rate) = rate else {
        return Ok(Rate { mode: FeeMode::Settled, current: from(now_ms), next: None, recent: Vec::new() });
    };
    rate.post(from(after(context, &DELAY)), now_ms, context.parameter(&MAX_CHANGE))?;
    Ok(rate)
}

fn convert(
    context: &mut Context<'_, '_>,
    (from, to): (&AccountId, &AccountId),
    units: u64,
) -> Result<u64, Failure> {
    require(context, from != to, "a conversion needs two different merchants")?;
    let (from, to) = (Market::open(context, from, false)?, Market::open(context, to, true)?);
    let bought = to.ask().affordable(from.sell(context, units)?).ok_or(Code::Overflow)?;
    to.buy(context, bought).map(|_| bought)
}

pub(crate) struct Exchange;

impl Module for Exchange {
    const NUMBER: u16 = EXCHANGE_MODULE;
    const NAME: &'static str = "exchange";
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] = &[DELAY, MAX_CHANGE, MAX_VALIDITY, FEE, SPREAD];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_RATE.0, "the merchant has not posted a rate (`wmall exchange rate`)"),
        (STALE_RATE.0, "the merchant's rate has expired; the merchant must post it again"),
        (
            STEEP_CHANGE.0,
            "the rate would change too much within a day (exchange.max_change_bps, by default 20%)",
        ),
        (MANY_CHANGES.0, "the rate has changed 48 times within a day; try later"),
        (SLIPPAGE.0, "the result would be worse than the trade's limit; get a new quote"),
        (TOO_SMALL.0, "the trade is too small to yield anything"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(mut act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        // A retry gets a new quote, so the limit is not part of what the reference stands for.
        let limit = match &mut act {
            Act::Sell { limit, .. } | Act::Buy { limit, .. } | Act::Convert { limit, .. } => {
                std::mem::take(limit)
            }
            Act::SetRate { .. } | Act::SetMode { .. } => 0,
        };
        let body = act.body();
        match act {
            Act::SetRate { merchant, price, valid_for_ms } => {
                change_rate(context, &merchant, |context, rate| {
                    post_price(context, rate, price, valid_for_ms)
                })
            }
            Act::SetMode { merchant, mode } => {
                change_rate(context, &merchant, |_, rate| Ok(Rate { mode, ..rate.ok_or(NO_RATE)? }))
            }
            Act::Sell { merchant, units, reference, .. } => once(context, (&reference, &body), |context| {
                within_limit(Market::open(context, &merchant, false)?.sell(context, units)? >= limit)
            }),
            Act::Buy { merchant, units, reference, .. } => once(context, (&reference, &body), |context| {
                within_limit(Market::open(context, &merchant, true)?.buy(context, units)? <= limit)
            }),
            Act::Convert { from, to, units, reference, .. } => {
                once(context, (&reference, &body), |context| {
                    within_limit(convert(context, (&from, &to), units)? >= limit)
                })
            }
        }
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::SetRate { merchant, price, .. } => {
                format!("a rate of {} per point of {merchant}", shown(*price, PRICE_DECIMALS))
            }
            Act::SetMode { merchant, mode } => format!("the fee mode {mode:?} for {merchant}").to_lowercase(),
            Act::Sell { merchant, .. } => format!("a sale of points of {merchant}"),
            Act::Buy { merchant, .. } => format!("a purchase of points of {merchant}"),
            Act::Convert { from, to, .. } => format!("a conversion of points of {from} to points of {to}"),
        }
    }

    fn audience(query: &Query) -> Audience {
        match query {
            Query::Rate(_) | Query::Quote { .. } => Audience::Everyone,
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Rate(merchant) => Response::Rate(state.get(&RATES, &merchant)?),
            Query::Quote { from, to, units, at_ms } => {
                let read = |merchant: Option<AccountId>| {
                    merchant.map(|id| Market::read(state, &id, at_ms)).transpose()
                };
                Response::Quote(match (read(from)?, read(to)?) {
                    (Some(Some(from)), None) => from.bid().proceeds(units),
                    (None, Some(Some(to))) => to.ask().cost(units),
                    (Some(Some(from)), Some(Some(to))) => {
                        from.bid().proceeds(units).and_then(|point| to.ask().affordable(point))
                    }
                    _ => None,
                })
            }
        })
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::SetRate { merchant, .. }
            | Act::SetMode { merchant, .. }
            | Act::Sell { merchant, .. }
            | Act::Buy { merchant, .. } => vec![merchant],
            Act::Convert { from, to, .. } => vec![from, to],
        }
    }

    /// The actions do not name their assets, so this counts them for any.
    fn outgoing(act: &Act, _: AssetId) -> u64 {
        match *act {
            Act::Sell { units, .. } | Act::Convert { units, .. } | Act::Buy { limit: units, .. } => units,
            Act::SetRate { .. } | Act::SetMode { .. } => 0,
        }
    }
}

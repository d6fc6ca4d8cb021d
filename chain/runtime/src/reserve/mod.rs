//! The reserve module: creates POINT, and mints it against attested money and a basket of points.

mod basket;
mod money;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, MaybeDecimal};
use wmall_ledger::{
    AccountId, AssetId, AssetTerms, Body, Context, ModuleParameter, Position, Reader, StateError, Unsigned,
    council, encode, pot,
};

use self::basket::{ABOVE_CEILING, NOT_LISTED, TOO_FEW, UNDERBACKED};
pub use self::basket::{BASKET, Listing, MAX_LISTINGS, Valued, basket};
use self::money::{ABOVE_LIMIT, ISSUER, NOT_ATTESTED, UNKNOWN_WITHDRAWAL, WITHDRAWALS};
pub use self::money::{GATEWAYS, Gateway, Withdrawal};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::exchange::{Market, within_limit};
use crate::members::MEMBERS;
use crate::module::{Module, NoSection, all, page, require};
use crate::payments::{REFERENCE_RULE, once};
use crate::point::{
    AMOUNT_RULE, BPS, NO_POINT, PAGE, POINT, POINT_DECIMALS, RESERVE_MODULE, balance, point, positions, sum,
};
use crate::wmall::Electorate;

const HAS_POINT: Failure = Failure(1001);

/// An action of the reserve module. `Attest` and `Withdraw` need a reference; for the basket it is optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ReserveAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council creates POINT, under this symbol.
    Open { symbol: String },
    /// The council lists a merchant's points in the basket, or changes their terms.
    List {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        ceiling: u64,
        haircut_bps: u16,
    },
    /// A gateway has received money, and mints `units` of POINT for it.
    Attest {
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Asks a gateway to pay out `units` of POINT as money. The amount and a fee are held until it does.
    Withdraw {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// The gateway pays a withdrawal, which burns its amount.
    Pay {
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// The gateway declines a withdrawal, which returns its amount and fee.
    Decline {
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// Deposits `units` of points in the basket, for at least `limit` units of new POINT.
    Mint {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        #[serde(with = "Decimal")]
        limit: u64,
        reference: String,
    },
    /// Takes `units` of points out of the basket, for at most `limit` units of POINT.
    Redeem {
        merchant: AccountId,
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
        Body { module: RESERVE_MODULE, payload: encode(self) }
    }
}

/// Returns the account that has the points in the basket.
pub fn basket_account() -> AccountId {
    pot(RESERVE_MODULE, basket::POT)
}

/// Returns the account that issues POINT, and through which paid withdrawals pass.
pub fn withdrawals_account() -> AccountId {
    pot(RESERVE_MODULE, ISSUER)
}

/// What stands behind POINT.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backing {
    /// The id of POINT.
    pub asset: AssetId,
    /// Its supply in units: `money` plus `minted`.
    #[serde(with = "Decimal")]
    pub supply: u64,
    /// The units that gateways have attested.
    #[serde(with = "Decimal")]
    pub money: u64,
    /// The units that are outstanding against the basket.
    #[serde(with = "Decimal")]
    pub minted: u64,
    /// The first 256 gateways.
    pub gateways: Vec<Gateway>,
    /// The whole basket.
    pub basket: Vec<Valued>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ReserveQuery")]
pub(crate) enum Query {
    /// The backing of POINT, at the prices of a time.
    Backing { at_ms: u64 },
    /// Up to 256 open withdrawals of a gateway, starting at an id.
    Withdrawals {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        from: u64,
    },
    /// The POINT that depositing `units` of points would mint, or that redeeming them would cost, at a time.
    Quote {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        redeem: bool,
        at_ms: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ReserveResponse")]
pub(crate) enum Response {
    Backing(Option<Backing>),
    Withdrawals(Vec<Withdrawal>),
    Quote(#[serde(with = "MaybeDecimal")] Option<u64>),
}

fn backing(state: Reader<'_>, at_ms: u64) -> Result<Option<Backing>, StateError> {
    let Some(asset) = state.get(&POINT, &())? else { return Ok(None) };
    let (supply, basket) = (state.asset(asset)?.map_or(0, |asset| asset.supply), basket(state, at_ms)?);
    let minted = basket.iter().map(|valued| valued.listing.minted).fold(0, u64::saturating_add);
    let gateways = page(state, &GATEWAYS, 0..=u32::MAX.into(), PAGE)?;
    Ok(Some(Backing { asset, supply, money: supply.saturating_sub(minted), minted, gateways, basket }))
}

fn open(context: &mut Context<'_, '_>, symbol: String) -> Result<(), Failure> {
    if point(context).is_ok() {
        return Err(HAS_POINT);
    }
    let issuer = context.pot(ISSUER);
    let asset = context.create_asset("POINT".into(), POINT_DECIMALS, issuer).ok_or(Code::Overflow)?;
    context.set_terms(asset, &AssetTerms { symbol, cap: None, freezable: false })?;
    context.put(&POINT, &(), &asset);
    Ok(())
}

pub(crate) struct Reserve;

impl Module for Reserve {
    const NUMBER: u16 = RESERVE_MODULE;
    const NAME: &'static str = "reserve";
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] =
        &[money::MAX_DEPOSIT, money::DAILY_LIMIT, money::FEE, money::DEADLINE];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_POINT.0, "the council has not created POINT yet (`wmall reserve open`)"),
        (HAS_POINT.0, "POINT already exists"),
        (
            ABOVE_LIMIT.0,
            "this exceeds the gateway's limit per deposit or per day (reserve.max_deposit, reserve.daily_limit)",
        ),
        (
            NOT_ATTESTED.0,
            "the gateway has not attested that much money; withdraw less, or choose another gateway",
        ),
        (
            UNKNOWN_WITHDRAWAL.0,
            "the gateway has no such open withdrawal; it may have been decided, or have expired",
        ),
        (NOT_LISTED.0, "the council has not listed these points in the basket"),
        (ABOVE_CEILING.0, "this would mint more POINT against these points than their ceiling allows"),
        (UNDERBACKED.0, "these points in the basket are worth less than the POINT minted against them"),
        (TOO_FEW.0, "the basket has too few of these points"),
    ];

    type Act = Act;
    type Due = (u32, u64);
    type Event = ();
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(mut act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        // A retry gets a new quote, so the limit is not part of what the reference stands for.
        let limit = match &mut act {
            Act::Mint { limit, .. } | Act::Redeem { limit, .. } => std::mem::take(limit),
            _ => 0,
        };
        let body = act.body();
        match act {
            Act::Open { .. } | Act::List { .. } if context.sender != council() => {
                Err(Code::NotCouncil.into())
            }
            Act::Attest { units: 0, .. } | Act::Withdraw { units: 0, .. } | Act::Redeem { units: 0, .. } => {
                require(context, false, AMOUNT_RULE)
            }
            Act::Attest { reference, .. } | Act::Withdraw { reference, .. } if reference.is_empty() => {
                require(context, false, REFERENCE_RULE)
            }
            Act::Open { symbol } => open(context, symbol),
            Act::List { merchant, ceiling, haircut_bps } => {
                basket::list(context, merchant, ceiling, haircut_bps)
            }
            Act::Attest { to, units, reference } => {
                once(context, (&reference, &body), |context| money::attest(context, &to, units))
            }
            Act::Withdraw { gateway, units, reference } => once(context, (&reference, &body), |context| {
                money::withdraw(context, gateway, units, &reference)
            }),
            Act::Pay { withdrawal } => money::decide(context, withdrawal, true),
            Act::Decline { withdrawal } => money::decide(context, withdrawal, false),
            Act::Mint { merchant, units, reference, .. } => once(context, (&reference, &body), |context| {
                within_limit(basket::mint(context, &merchant, units)? >= limit)
            }),
            Act::Redeem { merchant, units, reference, .. } => once(context, (&reference, &body), |context| {
                within_limit(basket::redeem(context, &merchant, units)? <= limit)
            }),
        }
    }

    /// Forgets a withdrawal at its deadline, unless it was decided. The ledger returns its hold.
    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        money::remove(context, due, false);
        Ok(())
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Open { symbol } => format!("the creation of POINT, with the symbol {symbol:?}"),
            Act::List { merchant, .. } => format!("a listing of the points of {merchant} in the basket"),
            Act::Attest { to, reference, .. } => {
                format!("a deposit of money for {to}, reference {reference:?}")
            }
            Act::Withdraw { gateway, reference, .. } => {
                format!("a withdrawal through {gateway}, reference {reference:?}")
            }
            Act::Pay { withdrawal } => format!("withdrawal {withdrawal} paid"),
            Act::Decline { withdrawal } => format!("withdrawal {withdrawal} declined"),
            Act::Mint { merchant, .. } => format!("points of {merchant} deposited in the basket"),
            Act::Redeem { merchant, .. } => format!("points of {merchant} redeemed from the basket"),
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Backing { .. } | Query::Quote { .. } => Audience::Everyone,
            Query::Withdrawals { gateway, .. } => Audience::Account(gateway),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Backing { at_ms } => Response::Backing(backing(state, at_ms)?),
            Query::Withdrawals { gateway, from } => {
                Response::Withdrawals(match state.get(&MEMBERS, &gateway)? {
                    Some(gateway) => page(state, &WITHDRAWALS, positions(gateway.id, from), PAGE)?,
                    None => Vec::new(),
                })
            }
            Query::Quote { merchant, units, redeem, at_ms } => {
                let Some(market) = Market::read(state, &merchant, at_ms)? else {
                    return Ok(Response::Quote(None));
                };
                let listing = state.get(&BASKET, &Position(market.program.asset.0.into()))?;
                Response::Quote(listing.and_then(|listing| match redeem {
                    true => basket::redemption_cost(&market, &listing, units),
                    false => market.price(BPS.saturating_sub(listing.haircut_bps.into())).proceeds(units),
                }))
            }
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let Some(point) = state.get(&POINT, &())? else { return Ok(None) };
        let (gateways, listings) = (all(state, &GATEWAYS)?, all(state, &BASKET)?);
        let backing = gateways
            .iter()
            .map(|gateway| gateway.attested)
            .chain(listings.iter().map(|listing| listing.minted));
        if state.asset(point)?.map(|asset| asset.supply.into()) != Some(sum(backing)) {
            return Ok(Some("the supply of POINT differs from attested money plus basket mints".into()));
        }
        for Gateway { id, attested, pending, .. } in gateways {
            let open = page(state, &WITHDRAWALS, positions(id, 0), usize::MAX)?;
            if pending > attested || sum(open.iter().map(|withdrawal| withdrawal.units)) != pending.into() {
                return Ok(Some(format!("the withdrawals of member {id} do not add up, or are not covered")));
            }
        }
        for Listing { asset, points, .. } in listings {
            if balance(state, &basket_account(), asset)? < points.into() {
                return Ok(Some(format!("the basket's points of asset {asset} are not covered")));
            }
        }
        Ok(None)
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::List { merchant: account, .. }
            | Act::Attest { to: account, .. }
            | Act::Withdraw { gateway: account, .. }
            | Act::Mint { merchant: account, .. }
            | Act::Redeem { merchant: account, .. } => vec![account],
            Act::Open { .. } | Act::Pay { .. } | Act::Decline { .. } => Vec::new(),
        }
    }

    /// The actions do not name their assets, so this counts them for any. A withdrawal's fee is at most a tenth.
    fn outgoing(act: &Act, _: AssetId) -> u64 {
        match *act {
            Act::Withdraw { units, .. } => units.saturating_add(units.div_ceil(10)),
            Act::Mint { units, .. } | Act::Redeem { limit: units, .. } => units,
            _ => 0,
        }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::Open { .. } | Act::List { .. }).then_some(Electorate::Seats)
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.sender == council()
    }
}

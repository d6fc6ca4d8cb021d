//! The equity module: creates WMALL, releases its allocations, pays dividends, and keeps the treasury.

mod income;
mod vesting;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, HexadecimalList};
use wmall_ledger::{
    AccountId, AssetId, AssetTerms, Body, Context, Fault, ModuleParameter, Reader, STREAM, StateError, Table,
    Unsigned, council, encode, fee_pot, held, pot,
};
use wmall_rbft::{PublicKey, Time};

pub(crate) use self::income::parts;
pub use self::income::{INCOME_TOTALS, Income};
pub use self::vesting::{Allocation, LAST_MONTH, months_after};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoSection, body, decoded, require};
use crate::point::{AMOUNT_RULE, POINT, after, balance, sum};
use crate::wmall::{
    BUYBACK, DIVIDENDS, EQUITY_MODULE, Electorate, FOUNDATION, GOV_MODULE, INCOME, LISTED, MARKET_MODULE,
    NO_WMALL, NOT_LISTED, REWARDS_MODULE, Request, TREASURY, UNRELEASED, VALIDATORS, WMALL, WMALL_DECIMALS,
    WMALL_SUPPLY, foundation, module_accounts, pay, treasury,
};

/// The allocations that have one beneficiary, which are all but the validators'.
pub const GRANTS: Table<(), Vec<Grant>> = Table::new(EQUITY_MODULE, "grants");

const HAS_WMALL: Failure = Failure(1301);
const IS_LISTED: Failure = Failure(1303);

/// The accounts that receive the allocations. The foundation has [an account of its own](foundation).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[expect(missing_docs, reason = "the fields are named after the allocations")]
pub struct Beneficiaries {
    pub financing: AccountId,
    pub community: AccountId,
    pub research: AccountId,
    pub business: AccountId,
    pub marketing: AccountId,
    pub team: AccountId,
}

/// The keys that sign for the foundation.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Committee {
    /// 1 to 16 keys, in strictly ascending order.
    #[serde(with = "HexadecimalList")]
    pub keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    pub threshold: u8,
}

/// An allocation with its progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The allocation.
    pub allocation: Allocation,
    /// The account that receives it.
    pub beneficiary: AccountId,
    /// The units that have been released.
    #[serde(with = "Decimal")]
    pub released: u64,
}

/// An action of the equity module. All but `Claim` are decisions of the council.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EquityAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Creates all WMALL, under this symbol. Nothing is released yet.
    Create { symbol: String, beneficiaries: Box<Beneficiaries>, committee: Committee },
    /// Declares the listing, which starts the releases, the split of the income, and the rewards.
    List,
    /// Pays the sender's accrued dividends.
    Claim,
    /// Pays from the treasury.
    Spend {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Replaces the foundation's committee.
    SetCommittee(Committee),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Equity>(self)
    }
}

/// The supply of WMALL, and the income. Amounts of WMALL and of POINT are in their units.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EquityOverview")]
pub struct Overview {
    /// The id of WMALL.
    pub asset: AssetId,
    /// The time of the listing, in milliseconds since the Unix epoch.
    pub listed_ms: Option<u64>,
    /// One billion WMALL, less what was burnt.
    #[serde(with = "Decimal")]
    pub supply: u64,
    /// The WMALL that earns dividends.
    #[serde(with = "Decimal")]
    pub earning: u64,
    /// All allocations. The beneficiary of the validators' allocation is the account that has its unreleased part.
    pub grants: Vec<Grant>,
    /// The totals of all splits of the income.
    pub income: Income,
    /// The POINT that waits for the next split.
    #[serde(with = "Decimal")]
    pub unsplit: u64,
    /// The POINT that the buyback has not spent yet.
    #[serde(with = "Decimal")]
    pub buyback_funds: u64,
    /// The treasury's POINT.
    #[serde(with = "Decimal")]
    pub treasury_point: u64,
    /// The treasury's WMALL.
    #[serde(with = "Decimal")]
    pub treasury_wmall: u64,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "EquityQuery")]
pub(crate) enum Query {
    /// The supply and the income.
    Overview,
    /// The units of POINT that an account could claim at a time.
    Dividends { account: AccountId, at_ms: u64 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "EquityResponse")]
pub(crate) enum Response {
    Overview(Option<Overview>),
    Dividends(#[serde(with = "Decimal")] u64),
}

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    Release { month: u32 },
    Split,
}

fn overview(state: Reader<'_>) -> Result<Option<Overview>, StateError> {
    let Some(asset) = state.get(&WMALL, &())? else { return Ok(None) };
    let point = state.get(&POINT, &())?;
    let held = |account: AccountId, asset: Option<AssetId>| {
        asset.map_or(Ok(0), |asset| balance(state, &account, asset)).map(|units| units as u64)
    };
    let (allocation, beneficiary) = (Allocation::Validators, pot(REWARDS_MODULE, VALIDATORS));
    let mut grants = state.get(&GRANTS, &())?.unwrap_or_default();
    let released = allocation.total().saturating_sub(held(beneficiary, Some(asset))?);
    grants.push(Grant { allocation, beneficiary, released });
    Ok(Some(Overview {
        asset,
        listed_ms: state.get(&LISTED, &())?,
        supply: state.asset(asset)?.map_or(0, |asset| asset.supply),
        earning: state.get(&STREAM, &())?.map_or(0, |stream| stream.earning),
        grants,
        income: state.get(&INCOME_TOTALS, &())?.unwrap_or_default(),
        unsplit: held(pot(EQUITY_MODULE, INCOME), point)?,
        buyback_funds: held(pot(MARKET_MODULE, BUYBACK), point)?,
        treasury_point: held(treasury(), point)?,
        treasury_wmall: held(treasury(), Some(asset))?,
    }))
}

fn set_committee(
    context: &mut Context<'_, '_>,
    Committee { keys, threshold }: Committee,
) -> Result<(), Failure> {
    context.set_keys_of_pot(FOUNDATION, keys, threshold).map_err(|_| Code::BadKeys.into())
}

fn create(context: &mut Context<'_, '_>, symbol: String, to: &Beneficiaries) -> Result<(), Failure> {
    if context.get(&WMALL, &()).is_some() {
        return Err(HAS_WMALL);
    }
    let unreleased = context.pot(UNRELEASED);
    let asset = context.create_asset("WMALL".into(), WMALL_DECIMALS, unreleased).ok_or(Code::Overflow)?;
    context.set_terms(asset, &AssetTerms { symbol, cap: Some(WMALL_SUPPLY), freezable: false })?;
    let of_ledger = [fee_pot(), held(), crate::assets::scheduled()];
    context.open_stream(asset, &[&module_accounts().map(|(account, _)| account)[..], &of_ledger].concat())?;
    context.issue(&unreleased, asset, WMALL_SUPPLY)?;
    pay(context, (&unreleased, &pot(REWARDS_MODULE, VALIDATORS)), asset, Allocation::Validators.total())?;
    let accounts =
        [to.financing, to.community, to.research, to.business, foundation(), to.marketing, to.team];
    accounts.iter().try_for_each(|account| context.check_account(account))?;
    let grant = |(allocation, beneficiary)| Grant { allocation, beneficiary, released: 0 };
    context.put(&GRANTS, &(), &Allocation::ALL.into_iter().zip(accounts).map(grant).collect());
    context.put(&WMALL, &(), &asset);
    Ok(())
}

/// Releases all that is due, and schedules the next quarter's release.
fn release(context: &mut Context<'_, '_>, month: u32) -> Result<(), Failure> {
    let (asset, listed_ms) = context.get(&WMALL, &()).zip(context.get(&LISTED, &())).ok_or(NO_WMALL)?;
    let (mut grants, unreleased) = (context.get(&GRANTS, &()).unwrap_or_default(), context.pot(UNRELEASED));
    for grant in &mut grants {
        let due = grant.allocation.due(listed_ms, context.time.0);
        pay(context, (&unreleased, &grant.beneficiary), asset, due.saturating_sub(grant.released))?;
        grant.released = due;
    }
    context.put(&GRANTS, &(), &grants);
    if month < LAST_MONTH {
        let month = month.saturating_add(3);
        context.schedule(Time(months_after(listed_ms, month)), encode(&Due::Release { month }));
    }
    Ok(())
}

fn schedule_split(context: &mut Context<'_, '_>) {
    context.schedule(Time(after(context, &income::PERIOD)), encode(&Due::Split));
}

fn list(context: &mut Context<'_, '_>) -> Result<(), Failure> {
    if context.get(&LISTED, &()).is_some() {
        return Err(IS_LISTED);
    }
    let now_ms = context.time.0;
    context.put(&LISTED, &(), &now_ms);
    release(context, 0)?;
    schedule_split(context);
    [REWARDS_MODULE, GOV_MODULE].into_iter().try_for_each(|module| Request::Start.send(context, module))
}

fn spend(context: &mut Context<'_, '_>, to: &AccountId, asset: AssetId, units: u64) -> Result<(), Failure> {
    let treasury = context.pot(TREASURY);
    pay(context, (&treasury, to), asset, units)
}

pub(crate) struct Equity;

impl Module for Equity {
    const NUMBER: u16 = EQUITY_MODULE;
    const NAME: &'static str = "equity";
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] = &[income::PERIOD, income::DIVIDEND, income::BUYBACK_SHARE];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_WMALL.0, "the council has not created WMALL yet (`wmall equity create`)"),
        (HAS_WMALL.0, "WMALL already exists"),
        (NOT_LISTED.0, "the council has not declared the listing of WMALL yet (`wmall equity list`)"),
        (IS_LISTED.0, "WMALL is already listed"),
        (income::NO_DIVIDEND.0, "no dividends have accrued to this account since its last claim"),
    ];
    type Act = Act;
    type Due = Due;
    type Event = ();
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Claim => income::claim(context),
            _ if context.sender != council() => Err(Code::NotCouncil.into()),
            Act::Create { symbol, beneficiaries, committee } => {
                create(context, symbol, &beneficiaries).and_then(|()| set_committee(context, committee))
            }
            _ if context.get(&WMALL, &()).is_none() => Err(NO_WMALL),
            Act::List => list(context),
            Act::Spend { units: 0, .. } => require(context, false, AMOUNT_RULE),
            Act::Spend { asset, to, units } => spend(context, &to, asset, units),
            Act::SetCommittee(committee) => set_committee(context, committee),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match due {
            Due::Release { month } => release(context, month),
            Due::Split => income::split(context).map(|()| schedule_split(context)),
        }
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match (caller, decoded(request)?) {
            (REWARDS_MODULE | MARKET_MODULE, Request::Draw { to, asset, units }) => {
                spend(context, &to, asset, units)
            }
            _ => Err(Fault::Forbidden.into()),
        }
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Create { symbol, .. } => format!("the creation of WMALL, with the symbol {symbol:?}"),
            Act::List => "the listing of WMALL".into(),
            Act::Claim => "a claim of dividends".into(),
            Act::Spend { asset, to, units } => {
                format!("{units} units of asset {asset} from the treasury to {to}")
            }
            Act::SetCommittee(Committee { keys, threshold }) => {
                format!("a foundation committee of {} keys, of which {threshold} must sign", keys.len())
            }
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Overview => Audience::Everyone,
            Query::Dividends { account, .. } => Audience::Account(account),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Overview => Response::Overview(overview(state)?),
            Query::Dividends { account, at_ms } => Response::Dividends(state.accrued(&account, Time(at_ms))?),
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let Some(Overview { asset, income, .. }) = overview(state)? else { return Ok(None) };
        let grants = state.get(&GRANTS, &())?.unwrap_or_default();
        let unreleased =
            sum(grants.iter().map(|grant| grant.allocation.total().saturating_sub(grant.released)));
        if balance(state, &pot(EQUITY_MODULE, UNRELEASED), asset)? < unreleased {
            return Ok(Some("the unreleased allocations are not covered".into()));
        }
        let point = state.get(&POINT, &())?;
        let funds = point.map_or(Ok(0), |point| balance(state, &pot(EQUITY_MODULE, DIVIDENDS), point))?;
        let is_covered =
            income.dividends.checked_sub(income.claimed).is_some_and(|open| funds >= open.into());
        Ok((!is_covered).then(|| "the dividends exceed their share of the income".into()))
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Create { beneficiaries: to, .. } => {
                vec![to.financing, to.community, to.research, to.business, to.marketing, to.team]
            }
            Act::Spend { to, .. } => vec![to],
            Act::List | Act::Claim | Act::SetCommittee(_) => Vec::new(),
        }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::Spend { .. } | Act::SetCommittee(_)).then_some(Electorate::Weight)
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.sender == council()
    }
}

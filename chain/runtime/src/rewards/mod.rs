//! The rewards module: pays validators from their allocation, and merchants, communities and data nodes from budgets.

mod state;
mod storage;
mod validators;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::Hexadecimal;
use wmall_ledger::{
    AccountId, Body, Context, Fault, ModuleParameter, Position, Reader, StateError, Unsigned, council, encode,
};
use wmall_rbft::{PublicKey, Time};

pub use self::state::{BUDGET, Budget, EARNINGS, Earnings, OPEN_PERIOD, PERIODS, Period};
pub use self::storage::{
    ATTESTORS, Attestors, MAX_ATTESTORS, MAX_NODES, NODE_REWARDS, NodeFigures, NodeReward, PAYOUTS,
    Registration,
};
use self::storage::{BAD_REGISTRATION, NOT_ATTESTOR, REPORTS, WEIGHTS, WRONG_PERIOD};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::members::{self, Role};
use crate::module::{Module, NoSection, body, decoded, page, require};
use crate::point::{
    BPS, DAY_MS, DAY_S, EXCHANGE_MODULE, MALL_MODULE, SETTLEMENT_MODULE, after, point, positions,
};
use crate::wmall::{
    EQUITY_MODULE, Electorate, NOT_LISTED, REWARDS, REWARDS_MODULE, Request, parameter, pay, share,
};

const NO_REWARD: Failure = Failure(1400);

const PERIOD: ModuleParameter =
    parameter("rewards.period_s", "Length of a period of rewards, in seconds", 30 * DAY_S, (10, 366 * DAY_S));
const MAX_REBATE: ModuleParameter = parameter(
    "rewards.max_rebate_bps",
    "Largest reward for trade, in basis points of the treasury's share of its fees",
    5000,
    (0, 9000),
);
const COMMUNITY: ModuleParameter = parameter(
    "rewards.community_bps",
    "The share of a merchant's fees that counts for its community, in basis points",
    2000,
    (0, BPS),
);

/// An action of the rewards module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RewardsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council sets the budgets of every period that ends from now on.
    SetBudget(Budget),
    /// The council replaces the attestors.
    SetAttestors(Attestors),
    /// A merchant names its community, or none.
    Join { community: Option<AccountId> },
    /// Sets the payout account of a data node's disks. Anyone can send it.
    Register(Vec<Registration>),
    /// An attestor reports on the period that ended last. The nodes are in order of their names.
    Report { period: u32, nodes: Vec<NodeFigures> },
    /// Pays the sender's rewards.
    Claim,
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Rewards>(self)
    }
}

/// The budgets and the recent periods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RewardsOverview")]
pub struct Overview {
    /// The budgets per period.
    pub budget: Budget,
    /// The accounts that report on the store.
    pub attestors: Attestors,
    /// The current period and up to twelve before it, newest first. Empty before the listing.
    pub periods: Vec<Period>,
    /// The attestors that have reported on the period that ended last.
    pub reported: Vec<AccountId>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "RewardsQuery")]
pub(crate) enum Query {
    /// The budgets and the recent periods.
    Overview,
    /// What an account has earned.
    Earnings(AccountId),
    /// The data nodes' rewards in one of the last twelve periods that were paid.
    Nodes { period: u32 },
    /// The payout account of a disk's key.
    Payout(#[serde(with = "Hexadecimal")] PublicKey),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "RewardsResponse")]
pub(crate) enum Response {
    Overview(Overview),
    Earnings(Earnings),
    Nodes(Vec<NodeReward>),
    Payout(Option<AccountId>),
}

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    Day,
    Close,
    PayStorage { period: u32 },
}

/// Whether the last storage budget that was due has not been paid, because too few attestors reported.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn is_unattested(state: Reader<'_>) -> Result<bool, StateError> {
    let Some(number) = state.get(&OPEN_PERIOD, &())?.and_then(|open| open.number.checked_sub(2)) else {
        return Ok(false);
    };
    Ok(state.get(&PERIODS, &Position(number.into()))?.is_some_and(|period| period.is_unattested))
}

fn overview(state: Reader<'_>) -> Result<Overview, StateError> {
    let open = state.get(&OPEN_PERIOD, &())?;
    let last = open.map_or(0, |open| open.number.saturating_sub(1));
    let ended = page(state, &PERIODS, last.saturating_sub(11).into()..=last.into(), 12)?;
    let reports = page(state, &REPORTS, positions(last, 0), MAX_ATTESTORS)?;
    Ok(Overview {
        budget: state.get(&BUDGET, &())?.unwrap_or_default(),
        attestors: state.get(&ATTESTORS, &())?.unwrap_or_default(),
        periods: open.into_iter().chain(ended.into_iter().rev()).collect(),
        reported: reports.into_iter().map(|(attestor, _)| attestor).collect(),
    })
}

fn begin(context: &mut Context<'_, '_>, number: u32) {
    let (from_ms, until_ms) = (context.time.0, after(context, &PERIOD));
    context.put(&OPEN_PERIOD, &(), &Period { number, from_ms, until_ms, ..Period::default() });
    context.schedule(Time(until_ms), encode(&Due::Close));
}

fn close(context: &mut Context<'_, '_>) -> Result<(), Failure> {
    let mut period = context.get(&OPEN_PERIOD, &()).ok_or(NOT_LISTED)?;
    let budget = context.get(&BUDGET, &()).unwrap_or_default();
    (period.until_ms, period.trade_reward) =
        (context.time.0, state::draw(context, period.trade_reward.min(budget.trade))?);
    context.put(&PERIODS, &Position(period.number.into()), &period);
    begin(context, period.number.saturating_add(1));
    // The payment has its own limit of work, and cannot stop the periods.
    if let Some(period @ 1..) = period.number.checked_sub(1) {
        context.schedule(context.time, encode(&Due::PayStorage { period }));
    }
    Ok(())
}

/// Counts a fee for a merchant and its community. Their reward stays below what the treasury gets of the fee, so no
/// trade pays for itself, whoever holds the WMALL.
fn count_fees(context: &mut Context<'_, '_>, merchant: &AccountId, units: u64) -> Result<(), Failure> {
    let mut period = context.get(&OPEN_PERIOD, &()).ok_or(NOT_LISTED)?;
    let (of_community, number) = (share(context, units, &COMMUNITY), period.number);
    let mut count = |context: &mut Context<'_, '_>, account: &AccountId, units: u64| {
        let [.., of_treasury] = crate::equity::parts(context, units);
        period.fees = period.fees.saturating_add(units);
        // Rounding can give the treasury up to two units more here than the split of a whole period does.
        let cap = share(context, of_treasury.saturating_sub(2), &MAX_REBATE);
        period.trade_reward = period.trade_reward.saturating_add(cap);
        Earnings::update(context, account, |own| {
            (own.fees, own.period) = (own.fees.saturating_add(units), number);
            own.community
        })
    };
    if let Some(community) = count(context, merchant, units.saturating_sub(of_community)) {
        count(context, &community, of_community);
    }
    context.put(&OPEN_PERIOD, &(), &period);
    Ok(())
}

fn join(context: &mut Context<'_, '_>, community: Option<AccountId>) -> Result<(), Failure> {
    let merchant = members::active(context, &context.sender, Role::Merchant)?.account;
    if let Some(Err(failure)) = community.map(|account| members::active(context, &account, Role::Community)) {
        return Err(
            context.reject(failure, "the community must be an active member with the role `community`")
        );
    }
    require(context, community != Some(merchant), "a merchant cannot be its own community")?;
    Earnings::update(context, &merchant, |own| own.community = community);
    Ok(())
}

fn claim(context: &mut Context<'_, '_>) -> Result<(), Failure> {
    let (account, rewards) = (context.sender, context.pot(REWARDS));
    match Earnings::update(context, &account, |own| std::mem::take(&mut own.claimable)) {
        0 => Err(NO_REWARD),
        units => pay(context, (&rewards, &account), point(context)?, units),
    }
}

pub(crate) struct Rewards;

impl Module for Rewards {
    const NUMBER: u16 = REWARDS_MODULE;
    const NAME: &'static str = "rewards";
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] =
        &[PERIOD, MAX_REBATE, COMMUNITY, WEIGHTS[0], WEIGHTS[1], WEIGHTS[2]];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (
            NO_REWARD.0,
            "this account has no rewards to claim; they become claimable when their period is paid",
        ),
        (NOT_ATTESTOR.0, "only an attestor may report on the store (`wmall equity attestors`)"),
        (WRONG_PERIOD.0, "a report must be on the period that ended last"),
        (
            BAD_REGISTRATION.0,
            "a disk's signature is invalid, dated in the future, or older than its last registration",
        ),
    ];
    type Act = Act;
    type Due = Due;
    type Event = ();
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::SetBudget(_) | Act::SetAttestors(_) if context.sender != council() => {
                Err(Code::NotCouncil.into())
            }
            Act::SetBudget(budget) => {
                context.put(&BUDGET, &(), &budget);
                Ok(())
            }
            Act::SetAttestors(attestors) => storage::set_attestors(context, &attestors),
            Act::Join { community } => join(context, community),
            Act::Register(all) => storage::register(context, &all),
            Act::Report { period, nodes } => storage::report(context, period, nodes),
            Act::Claim => claim(context),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match due {
            Due::Day => {
                if let Some(next_ms) = validators::pay_day(context)? {
                    context.schedule(Time(next_ms), encode(&Due::Day));
                }
            }
            Due::Close => close(context)?,
            Due::PayStorage { period } => {
                let (at, budget) = (Position(period.into()), context.get(&BUDGET, &()).unwrap_or_default());
                let mut period = context.get(&PERIODS, &at).ok_or(NOT_LISTED)?;
                storage::pay_period(context, &mut period, budget.storage)?;
                context.put(&PERIODS, &at, &period);
            }
        }
        Ok(())
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match (caller, decoded(request)?) {
            (EQUITY_MODULE, Request::Start) => {
                begin(context, 1);
                context.schedule(context.time.plus(DAY_MS), encode(&Due::Day));
                Ok(())
            }
            (EXCHANGE_MODULE | SETTLEMENT_MODULE | MALL_MODULE, Request::CountFees { merchant, units }) => {
                count_fees(context, &merchant, units)
            }
            _ => Err(Fault::Forbidden.into()),
        }
    }

    fn describe(act: &Act) -> String {
        let point = |units| crate::point::shown(units, crate::point::POINT_DECIMALS);
        match act {
            Act::SetBudget(Budget { trade, storage }) => {
                format!(
                    "rewards per period of {} for trade and {} for storage",
                    point(*trade),
                    point(*storage)
                )
            }
            Act::SetAttestors(Attestors { accounts, threshold }) => {
                let all = Vec::from_iter(accounts.iter().map(AccountId::address)).join(", ");
                format!("the attestors {all}, of which {threshold} must agree")
            }
            Act::Join { community: Some(community) } => format!("{community} as the merchant's community"),
            Act::Join { .. } => "no community for the merchant".into(),
            Act::Register(all) => format!("a payout account for {} disks", all.len()),
            Act::Report { period, nodes } => {
                format!("a report on {} data nodes in period {period}", nodes.len())
            }
            Act::Claim => "a claim of rewards".into(),
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Overview | Query::Nodes { .. } | Query::Payout(_) => Audience::Everyone,
            Query::Earnings(account) => Audience::Account(account),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Overview => Response::Overview(overview(state)?),
            Query::Earnings(account) => {
                let stored = state.get(&EARNINGS, &account)?.unwrap_or_default();
                Response::Earnings(stored.settled(state.get(&PERIODS, &Position(stored.period.into()))?))
            }
            Query::Nodes { period } => {
                Response::Nodes(state.get(&NODE_REWARDS, &Position(period.into()))?.unwrap_or_default())
            }
            Query::Payout(disk) => Response::Payout(state.get(&PAYOUTS, &disk)?.map(|(account, _)| account)),
        })
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Join { community } => community.into_iter().collect(),
            Act::Register(all) => all.into_iter().map(|registration| registration.account).collect(),
            _ => Vec::new(),
        }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        match act {
            Act::SetBudget(_) => Some(Electorate::Weight),
            Act::SetAttestors(_) => Some(Electorate::Seats),
            _ => None,
        }
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.sender == council()
    }
}

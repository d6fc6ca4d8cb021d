//! The governance module: locked WMALL, the association's elections, and proposals.

mod candidates;
mod due;
mod elections;
mod locks;
mod proposals;
mod roll_call;
pub(crate) mod rotation;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, Hexadecimal, HexadecimalList};
use wmall_ledger::{
    AccountId, Body, Context, Fault, ModuleParameter, Reader, Receipt, StateError, Unsigned, council, decode,
};
use wmall_rbft::PublicKey;

pub use self::candidates::{
    CANDIDATES, Candidate, MAX_CANDIDATES, NODES, Node, NodeOwner, OFFENDERS, may_follow,
};
use self::due::Due;
pub use self::elections::{ELECTION, Election, RANKING};
pub use self::locks::{LOCKED, Lock, VOTERS, Voter};
pub use self::proposals::{
    MAX_MEASURES, MAX_TEXT, MAX_TITLE, Measure, Motion, PROPOSALS, Proposal, SeatVote, Stage,
};
pub(crate) use self::roll_call::ATTENDANCE;
pub use self::roll_call::{PRESENCE, Presence, ROLL_CALL, RollCall, unanswered};
pub use self::rotation::{MAX_SEATS, MIN_SEATS};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoSection, body, decoded, emit, page, require};
use crate::wmall::{
    EQUITY_MODULE, Electorate, GOV_MODULE, HANDED_OVER, NEEDS_PROPOSAL, ONE_WMALL, REWARDS_MODULE, Request,
    is_handed_over, listed,
};

/// Maximum number of proposals in the response to a query.
pub const PROPOSAL_PAGE: usize = 25;
/// The number of the module `duties`.
const DUTIES_MODULE: u16 = 5;

const NO_ASSOCIATION: Failure = Failure(1601);

/// An action of the governance module. All but `Lock`, `SetGroup` and `Answer` need the association.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GovAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council hands its powers to the association for good, which opens the first election.
    HandOver,
    /// A member locks or unlocks WMALL, so that `units` are locked.
    Lock {
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// The council puts a member into a controlling group, or with an empty name into none.
    SetGroup { member: AccountId, group: String },
    /// A member stands for election with this validator, and locks its stake.
    Stand(Node),
    /// A candidate withdraws, and gives up its seat.
    Retire,
    /// A merchant registers a follower, in place of its earlier one.
    Follow(Node),
    /// A member approves these candidates in the open election.
    Elect { candidates: Vec<AccountId> },
    /// A member or a validator opens a vote. The event `proposed` has its id.
    Propose(Motion),
    /// Votes on a proposal.
    Vote { proposal: u64, approves: bool },
    /// A validator answers a roll call with the validators and candidates that it is connected to.
    Answer {
        roll_call: u64,
        #[serde(with = "HexadecimalList")]
        connected: Vec<PublicKey>,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Gov>(self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "GovEvent")]
pub(crate) enum Event {
    /// A proposal got this id.
    Proposed { proposal: u64 },
}

/// Returns the id of the proposal that a transaction has opened.
pub fn proposed_in(receipt: &Receipt) -> Option<u64> {
    let event = receipt.events.iter().find(|event| event.module == GOV_MODULE)?;
    decode(&event.data).ok().map(|Event::Proposed { proposal }| proposal)
}

/// A validator, a candidate, or both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Contender {
    /// The node's key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// Its candidacy. A validator from before the association may have none.
    pub candidate: Option<Candidate>,
    /// Whether it is a validator now.
    pub has_seat: bool,
    /// Whether it was present at the last roll call. Null if it has not been in one yet.
    pub is_running: Option<bool>,
    /// Whether it has equivocated.
    pub is_offender: bool,
    /// Its votes in the open or last election.
    pub votes: u64,
    /// Its place in the result that is in force, from 1.
    pub rank: Option<u32>,
}

/// The association.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Association {
    /// When the council handed over its powers. Null while it has them.
    pub since_ms: Option<u64>,
    /// The election that is open, or else the last one.
    pub election: Option<Election>,
    /// The validators, and then the other candidates.
    pub contenders: Vec<Contender>,
    /// The weight of all voters.
    pub total_weight: u64,
    /// The number of proposals so far.
    pub proposals: u64,
}

/// A member's locked WMALL, and the weight of the member or its group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VotingPower {
    /// The member's own WMALL.
    pub lock: Lock,
    /// The weight with which it votes.
    pub weight: u64,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "GovQuery")]
pub(crate) enum Query {
    /// The seats, the candidates and the election.
    Association,
    /// A member's locked WMALL and weight.
    Power(AccountId),
    /// Up to 25 proposals, starting at an id.
    Proposals { from: u64 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "GovResponse")]
pub(crate) enum Response {
    Association(Association),
    Power(VotingPower),
    Proposals(Vec<Proposal>),
}

/// Returns the seats, the candidates and the election.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn association(state: Reader<'_>) -> Result<Association, StateError> {
    let (seats, all) = (state.seats()?.keys, state.get(&CANDIDATES, &())?.unwrap_or_default());
    let (election, presence) = (state.get(&ELECTION, &())?, state.get(&PRESENCE, &())?.unwrap_or_default());
    let ranking = state.get(&RANKING, &())?.unwrap_or_default();
    let contender = |key: PublicKey| {
        let candidate = all.iter().find(|known| known.key == key);
        let is_own = |member: &AccountId| candidate.is_some_and(|known| known.member == *member);
        let votes = election.iter().flat_map(|election| &election.votes).find(|(member, _)| is_own(member));
        Ok(Contender {
            key,
            candidate: candidate.cloned(),
            has_seat: seats.contains(&key),
            is_running: presence.iter().find(|known| known.key == key).map(|known| known.misses == 0),
            is_offender: state.get(&OFFENDERS, &key)?.is_some(),
            votes: votes.map_or(0, |(_, votes)| *votes),
            rank: ranking.iter().position(is_own).map(|index| (index as u32).saturating_add(1)),
        })
    };
    Ok(Association {
        since_ms: state.get(&HANDED_OVER, &())?,
        contenders: roll_call::listed(&seats, &all)
            .into_iter()
            .map(contender)
            .collect::<Result<_, StateError>>()?,
        election,
        total_weight: state.get(&locks::TOTAL_WEIGHT, &())?.unwrap_or(0),
        proposals: state.get(&proposals::LAST_ID, &())?.unwrap_or(0),
    })
}

fn hand_over(context: &mut Context<'_, '_>) -> Result<(), Failure> {
    listed(context)?;
    let has_powers = !is_handed_over(context);
    require(context, has_powers, "the council has already handed over its powers")?;
    let now_ms = context.time.0;
    context.put(&HANDED_OVER, &(), &now_ms);
    elections::open(context);
    Ok(())
}

fn lock(context: &mut Context<'_, '_>, units: u64) -> Result<(), Failure> {
    let is_bound = |candidate: &Candidate| candidate.member == context.sender && units < candidate.stake;
    if candidates::candidates(context).iter().any(is_bound) {
        Err(locks::STAKED)
    } else {
        locks::set(context, units)
    }
}

pub(crate) struct Gov;

impl Module for Gov {
    const NUMBER: u16 = GOV_MODULE;
    const NAME: &'static str = "gov";
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] = &[
        roll_call::SEATS,
        elections::TERM,
        elections::BALLOT,
        roll_call::INTERVAL,
        candidates::STAKE,
        candidates::PENALTY,
        locks::MAX_WEIGHT,
        locks::UNLOCK,
        proposals::DEPOSIT,
        proposals::VOTING,
        proposals::DELAY,
        proposals::QUORUM,
    ];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NEEDS_PROPOSAL, "the council has handed its powers to the association; use `wmall gov propose`"),
        (
            NO_ASSOCIATION.0,
            "the council has not handed its powers to the association (`wmall gov hand-over`)",
        ),
        (
            locks::NO_WEIGHT.0,
            "the member has no weight in this vote: it must lock WMALL (`wmall gov lock`), or its group changed during \
             the vote",
        ),
        (locks::STAKED.0, "a candidate's stake stays locked until it has retired and its seat has ended"),
        (
            candidates::BAD_NODE.0,
            "the node's statement is for another member or chain, or its key belongs to another member or has \
             equivocated",
        ),
        (
            candidates::IS_CANDIDATE.0,
            "the member has a validator; it must retire, and its seat must end first",
        ),
        (candidates::NOT_CANDIDATE.0, "the member is not a candidate (`wmall gov show`)"),
        (candidates::MANY_CANDIDATES.0, "there are already 100 candidates"),
        (elections::NO_ELECTION.0, "no election is open; `wmall gov show` has the date of the next one"),
        (roll_call::ANSWERED.0, "the roll call has ended, or the validator has answered it"),
        (
            proposals::MANY_PROPOSALS.0,
            "too many proposals are in their vote: 4 of this proposer, or 64 in all",
        ),
        (proposals::NOT_OPEN.0, "there is no such proposal, or its vote has ended"),
        (
            proposals::NO_SEAT.0,
            "only the seats vote on a protocol matter, with the member's or the validator's key",
        ),
    ];
    type Act = Act;
    type Due = Due;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let sender = context.sender;
        match act {
            Act::HandOver | Act::SetGroup { .. } if sender != council() => Err(Code::NotCouncil.into()),
            Act::HandOver => hand_over(context),
            Act::SetGroup { member, group } => locks::set_group(context, &member, group),
            Act::Lock { units } => lock(context, units),
            Act::Answer { roll_call, connected } => roll_call::answer(context, roll_call, &connected),
            _ if !is_handed_over(context) => Err(NO_ASSOCIATION),
            Act::Stand(node) => candidates::stand(context, node),
            Act::Retire => candidates::retire(context, |candidate| candidate.member == sender),
            Act::Follow(node) => candidates::follow(context, &node),
            Act::Elect { candidates } => elections::vote(context, candidates),
            Act::Propose(motion) => proposals::propose(context, motion)
                .map(|proposal| emit::<Self>(context, &Event::Proposed { proposal })),
            Act::Vote { proposal, approves } => proposals::vote(context, proposal, approves),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match due {
            Due::Unlock(member) => locks::release(context, &member)?,
            Due::OpenRollCall(number) => roll_call::open(context, number),
            Due::CloseRollCall => roll_call::close(context),
            Due::Rotate(seats) => roll_call::rotate(context, seats),
            Due::OpenElection => elections::open(context),
            Due::CloseElection => elections::close(context),
            Due::Tally(id) => proposals::tally(context, id)?,
            Due::Enact(id) => proposals::enact(context, id)?,
            Due::Review { proposal, due_ms } => proposals::review(context, proposal, due_ms)?,
        }
        Ok(())
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match (caller, decoded(request)?) {
            (EQUITY_MODULE, Request::Start) => roll_call::open(context, 1),
            (REWARDS_MODULE, Request::ClearAttendance) => context.delete(&ATTENDANCE, &()),
            (DUTIES_MODULE, Request::Punish(key)) => {
                if let Some(member) = candidates::punish(context, &key)? {
                    elections::disqualify(context, &member);
                }
            }
            _ => return Err(Fault::Forbidden.into()),
        }
        Ok(())
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::HandOver => {
                "the handover of the council's powers to the association, which cannot be undone".into()
            }
            Act::Lock { units } => format!("a lock of {} WMALL in total", units / ONE_WMALL),
            Act::SetGroup { member, group } if group.is_empty() => {
                format!("no controlling group for {member}")
            }
            Act::SetGroup { member, group } => format!("the controlling group {group:?} for {member}"),
            Act::Stand(node) => format!("a candidacy with the validator at {:?}", node.address),
            Act::Retire => "the end of a candidacy".into(),
            Act::Follow(node) => format!("a follower at {:?}", node.address),
            Act::Elect { candidates } => format!("a ballot for {} candidates", candidates.len()),
            Act::Propose(motion) => format!("the proposal {:?}", motion.title),
            Act::Vote { proposal, approves } => {
                format!("a vote {} proposal {proposal}", if *approves { "for" } else { "against" })
            }
            Act::Answer { roll_call, .. } => format!("an answer to roll call {roll_call}"),
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Association | Query::Proposals { .. } => Audience::Everyone,
            Query::Power(account) => Audience::Account(account),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Association => Response::Association(association(state)?),
            Query::Power(member) => {
                let lock = state.get(&LOCKED, &member)?.unwrap_or_default();
                let weight = state.get(&VOTERS, &lock.voter(&member))?.map_or(0, |voter| voter.weight);
                Response::Power(VotingPower { lock, weight })
            }
            Query::Proposals { from } => {
                Response::Proposals(page(state, &PROPOSALS, from.into()..=u64::MAX.into(), PROPOSAL_PAGE)?)
            }
        })
    }

    fn named(act: Act) -> Vec<AccountId> {
        if let Act::SetGroup { member, .. } = act { vec![member] } else { Vec::new() }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::SetGroup { .. }).then_some(Electorate::Seats)
    }

    /// No fee can keep a validator from answering, proposing and voting.
    fn is_duty(_: &Unsigned) -> bool {
        true
    }
}

//! Queries of the gov module.

use super::action::PROPOSAL_PAGE;
use super::candidates::{CANDIDATES, Candidate, OFFENDERS};
use super::classes::{CLASS_TERMS, CLASSES, ClassTerms, MemberClass};
use super::consumers::{VOTER_ISSUER, certified_person};
use super::elections::{ELECTION, Election, RANKING};
use super::locks::{self, LOCKED, Lock, VOTERS};
use super::polls::{POLLS, Poll};
use super::proposals::{self, PROPOSALS, Proposal};
use super::roll_call::{self, PRESENCE};
use crate::modules::prelude::*;
use crate::wmall::HANDED_OVER;

/// A validator, a candidate, or both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Contender {
    /// The node's key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// The node's registration as an election candidate. A node that became a validator before the
    /// association took over from the council may have none.
    pub candidate: Option<Candidate>,
    /// Whether it is a validator now.
    pub has_seat: bool,
    /// Whether it was present at the last roll call. Null if it has not been in one yet.
    pub is_running: Option<bool>,
    /// Whether it has equivocated.
    pub is_offender: bool,
    /// Its votes in the open or last election.
    pub votes: u64,
    /// Its rank in the current election result, from 1.
    pub rank: Option<u32>,
}

/// The state of the association: its validators, candidates and election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Association {
    /// When the council handed over its powers. Null while it has them.
    pub since_ms: Option<u64>,
    /// The election that is open, or else the last one.
    pub election: Option<Election>,
    /// The validators, and then the other candidates.
    pub contenders: Vec<Contender>,
    /// The weight of all members.
    pub total_weight: u64,
    /// The number of proposals so far.
    pub proposals: u64,
}

/// A member's locked WMALL, and the weight of the member or its group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VotingPower {
    /// The member's own WMALL.
    pub lock: Lock,
    /// The voting weight of the member, or of its controlling group if it has one.
    pub weight: u64,
}

/// Who votes besides the members, and how the classes of members stand for election.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Franchise {
    /// The issuer whose certificates let consumers vote, if any.
    pub voter_issuer: Option<AccountId>,
    /// The terms of the classes that have any.
    pub classes: Vec<ClassTerms>,
    /// The class of each candidate that is not an enterprise.
    pub candidates: Vec<(AccountId, MemberClass)>,
}

fn read_franchise(state: Reader<'_>) -> StateReadResult<Franchise> {
    let mut candidates = Vec::new();
    for Candidate { member, .. } in state.get(&CANDIDATES, &())?.unwrap_or_default() {
        candidates.extend(state.get(&CLASSES, &member)?.map(|class| (member, class)));
    }

    Ok(Franchise {
        voter_issuer: state.get(&VOTER_ISSUER, &())?.map(|(issuer, _)| issuer),
        classes: state.get(&CLASS_TERMS, &())?.unwrap_or_default(),
        candidates,
    })
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "GovQuery")]
pub(crate) enum Query {
    /// The seats, the candidates and the election.
    Association,
    /// A member's locked WMALL and weight.
    Power(AccountId),
    /// Up to 25 proposals, starting at an id.
    Proposals { from: u64 },
    /// The result code of a proposal that passed but was not executed.
    Failure(u64),
    /// Up to 25 polls with their proposals' ids, starting at an id.
    Polls { from: u64 },
    /// The consumers' issuer, and the classes of members.
    Franchise,
    /// Whether an account is a consumer that may lock WMALL and vote at a time.
    IsCertified { account: AccountId, at_ms: u64 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "GovResponse")]
pub(crate) enum Response {
    Association(Association),
    Power(VotingPower),
    Proposals(Vec<Proposal>),
    Failure(Option<u16>),
    Polls(Vec<(u64, Poll)>),
    Franchise(Franchise),
    IsCertified(bool),
}

/// Returns the seats, the candidates and the election.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn association(state: Reader<'_>) -> Result<Association, StateError> {
    let seats = state.seats()?.keys;
    let all = state.get(&CANDIDATES, &())?.unwrap_or_default();
    let election = state.get(&ELECTION, &())?;
    let presence = state.get(&PRESENCE, &())?.unwrap_or_default();
    let ranking = state.get(&RANKING, &())?.unwrap_or_default();

    let contender = |key: PublicKey| {
        let candidate = all.iter().find(|known| known.key == key);
        let is_own = |member: &AccountId| candidate.is_some_and(|known| known.member == *member);
        let votes = election
            .iter()
            .flat_map(|election| &election.votes)
            .find(|(member, _)| is_own(member));
        Ok(Contender {
            key,
            candidate: candidate.cloned(),
            has_seat: seats.contains(&key),
            is_running: presence
                .iter()
                .find(|known| known.key == key)
                .map(|known| known.misses == 0),
            is_offender: state.get(&OFFENDERS, &key)?.is_some(),
            votes: votes.map_or(0, |(_, votes)| *votes),
            rank: ranking
                .iter()
                .position(is_own)
                .map(|index| (index as u32).saturating_add(1)),
        })
    };

    Ok(Association {
        since_ms: state.get(&HANDED_OVER, &())?,
        contenders: roll_call::validator_and_candidate_keys(&seats, &all)
            .into_iter()
            .map(contender)
            .collect::<Result<_, StateError>>()?,
        election,
        total_weight: state.get(&locks::TOTAL_VOTING_WEIGHT, &())?.unwrap_or(0),
        proposals: state.get(&proposals::LAST_PROPOSAL_ID, &())?.unwrap_or(0),
    })
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Association
            | Self::Franchise
            | Self::Failure(_)
            | Self::Polls { .. }
            | Self::Proposals { .. } => Audience::Everyone,
            Self::Power(account) | Self::IsCertified { account, .. } => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Association => Response::Association(association(state)?),
            Self::Franchise => Response::Franchise(read_franchise(state)?),
            Self::IsCertified { account, at_ms } => {
                Response::IsCertified(certified_person(&state, account, at_ms)?.is_some())
            }
            Self::Failure(id) => {
                Response::Failure(state.get(&proposals::PROPOSAL_FAILURES, &Position(id.into()))?)
            }
            Self::Polls { from } => {
                let polls = state.scan(&POLLS, from.into()..=u64::MAX.into(), PROPOSAL_PAGE)?;
                Response::Polls(
                    polls
                        .into_iter()
                        .map(|(id, poll)| (id.0 as u64, poll))
                        .collect(),
                )
            }
            Self::Power(member) => {
                let lock = state.get(&LOCKED, &member)?.unwrap_or_default();
                let weight = state
                    .get(&VOTERS, &lock.voter(&member))?
                    .map_or(0, |voter| voter.weight);
                Response::Power(VotingPower { lock, weight })
            }
            Self::Proposals { from } => Response::Proposals(read_page(
                state,
                &PROPOSALS,
                from.into()..=u64::MAX.into(),
                PROPOSAL_PAGE,
            )?),
        })
    }
}

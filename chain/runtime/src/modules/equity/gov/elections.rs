//! Elections: each voter approves up to 21 candidates, and each of them gets the voter's whole weight.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::candidates::candidates;
use super::due::Due;
use super::error::Error;
use super::locks::{self, Lock};
use super::parameters::{BALLOT, TERM};
use super::rotation::MAX_SEATS;
use crate::modules::prelude::*;

/// The election that is open, or else the last one.
pub const ELECTION: Table<(), Election> = Table::new(GOV_MODULE, "election");
/// The candidates that got votes in the last election that had any, best first, and one per group.
pub const RANKING: Table<(), Vec<AccountId>> = Table::new(GOV_MODULE, "ranking");
/// Each voter's last ballot: the election's number, the weight, and the candidates.
const BALLOTS: Table<AccountId, (u32, u64, Vec<AccountId>)> = Table::new(GOV_MODULE, "election-ballots");

/// An election.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Election {
    /// Its number, from 1.
    pub number: u32,
    /// When voting starts, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// When it ends.
    pub until_ms: u64,
    /// When the next election starts.
    pub next_ms: u64,
    /// The weight that approves each candidate.
    pub votes: Vec<(AccountId, u64)>,
}

pub(super) fn open(context: &mut Context<'_, '_>) {
    let number = context.get(&ELECTION, &()).map_or(0, |last| last.number).saturating_add(1);
    let from_ms = context.time.0;
    let until_ms = after(context, &BALLOT);
    let next_ms = after(context, &TERM).max(until_ms);
    context.put(&ELECTION, &(), &Election { number, from_ms, until_ms, next_ms, votes: Vec::new() });
    locks::keep_until(context, until_ms);
    context.schedule(Time(until_ms), encode(&Due::CloseElection));
    context.schedule(Time(next_ms), encode(&Due::OpenElection));
}

/// Replaces the ballot of the sender's voter.
pub(super) fn vote(context: &mut Context<'_, '_>, chosen: Vec<AccountId>) -> Outcome {
    let mut election =
        context.get(&ELECTION, &()).filter(|open| context.time.0 < open.until_ms).ok_or(Error::NoElection)?;
    let is_valid = chosen.len() <= MAX_SEATS && BTreeSet::from_iter(&chosen).len() == chosen.len();
    require(context, is_valid, "a ballot names up to 21 different candidates")?;
    let standing = candidates(context).into_iter().filter(|candidate| !candidate.is_retiring);
    let mut votes = BTreeMap::from_iter(standing.map(|candidate| (candidate.member, 0u64)));
    let (voter, weight) = locks::weigh(context, election.from_ms)?;
    let earlier = context.get(&BALLOTS, &voter).filter(|(number, ..)| *number == election.number);
    let (_, earlier_weight, earlier) = earlier.unwrap_or_default();
    // The votes for a candidate that has withdrawn are kept, in case it stands again.
    for member in &chosen {
        *votes.get_mut(member).ok_or(Error::NotCandidate)? = weight;
    }
    for (member, sum) in election.votes {
        let others = sum.saturating_sub(if earlier.contains(&member) { earlier_weight } else { 0 });
        votes.entry(member).and_modify(|own| *own = own.saturating_add(others)).or_insert(others);
    }
    election.votes = votes.into_iter().filter(|(_, sum)| *sum > 0).collect();
    context.put(&BALLOTS, &voter, &(election.number, weight, chosen));
    context.put(&ELECTION, &(), &election);
    Ok(())
}

/// Ranks the candidates. A tie goes to the one that stood first.
pub(super) fn close(context: &mut Context<'_, '_>) {
    let votes = BTreeMap::from_iter(context.get(&ELECTION, &()).unwrap_or_default().votes);
    let standing = candidates(context).into_iter().filter(|candidate| !candidate.is_retiring);
    let mut ranking =
        Vec::from_iter(standing.map(|candidate| candidate.member).filter(|id| votes.contains_key(id)));
    ranking.sort_by_key(|member| Reverse(votes.get(member)));
    let mut groups = BTreeSet::new();
    ranking.retain(|member| groups.insert(Lock::of(context, member).voter(member)));
    if !ranking.is_empty() {
        context.put(&RANKING, &(), &ranking);
    }
}

/// Takes a member out of the result in force, so that it cannot return with another key before the next election.
pub(super) fn disqualify(context: &mut Context<'_, '_>, member: &AccountId) {
    if let Some(mut ranking) = context.get(&RANKING, &()) {
        ranking.retain(|ranked| ranked != member);
        context.put(&RANKING, &(), &ranking);
    }
}

//! Elections of validators by approval voting. Each voter names up to 21 candidates, and every
//! named candidate receives the voter's full voting weight.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::ballot_log::{Vote, log_ballot};
use super::candidates::load_candidates;
use super::classes::with_reserved_seats_first;
use super::consumers::require_voter;
use super::due::Due;
use super::error::Error;
use super::locks::{self, BallotOwner, Lock};
use super::parameters::{BALLOT, MIN_SUPPORT, TERM, TURNOUT};
use super::rotation::MAX_SEATS;
use crate::modules::prelude::*;

/// The election that is open, or else the last one.
pub const ELECTION: Table<(), Election> = Table::new(GOV_MODULE, "election");
/// The result of the last election that had votes: the candidates that received votes, most votes
/// first. Of several members under common control (a controlling group), at most one is listed.
pub const RANKING: Table<(), Vec<AccountId>> = Table::new(GOV_MODULE, "ranking");
/// Each voter's last ballot: the election's number, the weight, and the candidates.
const LAST_BALLOT_BY_VOTER: Table<AccountId, (u32, u64, Vec<AccountId>)> =
    Table::new(GOV_MODULE, "election-ballots");
/// The total voting weight of all ballots cast in the open election. Like the tables below, it
/// needs protocol 4.
const ELECTION_TURNOUT_WEIGHT: Table<(), u64> = Table::new(GOV_MODULE, "election-turnout");
/// The number of seats that the open election fills, if it is a by-election.
const BY_ELECTION_SEAT_COUNT: Table<(), u8> = Table::new(GOV_MODULE, "vacancies");
/// The number of validator seats until the next regular election, including vacant seats.
pub(super) const TERM_SEAT_COUNT: Table<(), u8> = Table::new(GOV_MODULE, "size");

/// The consumers' part of the open election. Needs protocol 5.
const CONSUMER_VOTES: Table<(), ConsumerVotes> = Table::new(GOV_MODULE, "election-consumers");

#[derive(Default, Encode, Decode)]
struct ConsumerVotes {
    election: u32,
    turnout: u64,
    votes: Vec<(AccountId, u64)>,
}

/// An election.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Election {
    /// Its number, from 1.
    pub number: u32,
    /// When voting starts, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// When it ends.
    pub until_ms: u64,
    /// When the next election starts.
    pub next_ms: u64,
    /// For each candidate, the total voting weight of the ballots that name it.
    pub votes: Vec<(AccountId, u64)>,
}

pub(super) fn open_election(context: &mut Context<'_, '_>) {
    let number = context
        .get(&ELECTION, &())
        .map_or(0, |last| last.number)
        .saturating_add(1);
    let from_ms = context.time.0;
    let until_ms = deadline_after(context, &BALLOT);
    let next_ms = deadline_after(context, &TERM).max(until_ms);

    context.put(
        &ELECTION,
        &(),
        &Election {
            number,
            from_ms,
            until_ms,
            next_ms,
            votes: Vec::new(),
        },
    );

    locks::record_vote_opening(context, until_ms);
    context.schedule_system(Time(until_ms), encode(&Due::CloseElection));
    context.schedule_system(Time(next_ms), encode(&Due::OpenElection));
}

/// Casts or replaces the ballot of the sender, or of its controlling group.
pub(super) fn cast_election_ballot(
    context: &mut Context<'_, '_>,
    chosen: Vec<AccountId>,
) -> Outcome {
    if context.is_rule_active(Rule::ActiveElectorate) {
        require_voter(context)?;
    }

    let mut election = context
        .get(&ELECTION, &())
        .filter(|open| context.time.0 < open.until_ms)
        .ok_or(Error::NoElection)?;

    let is_valid = chosen.len() <= MAX_SEATS && BTreeSet::from_iter(&chosen).len() == chosen.len();
    require(
        context,
        is_valid,
        "a ballot names up to 21 different candidates",
    )?;

    let standing = load_candidates(context)
        .into_iter()
        .filter(|candidate| !candidate.is_retiring);
    let mut votes = BTreeMap::from_iter(standing.map(|candidate| (candidate.member, 0u64)));
    let owner = locks::ballot_owner(context, election.from_ms)?;
    let BallotOwner {
        voter,
        weight,
        is_consumer,
    } = owner;
    log_ballot(context, Vote::Election, election.until_ms, &owner);

    let earlier = context
        .get(&LAST_BALLOT_BY_VOTER, &voter)
        .filter(|(number, ..)| *number == election.number);
    let (_, earlier_weight, earlier) = earlier.unwrap_or_default();

    // The votes for a candidate that has withdrawn are kept, in case it stands again.
    for member in &chosen {
        *votes.get_mut(member).ok_or(Error::NotCandidate)? = weight;
    }
    for (member, sum) in election.votes {
        let others = sum.saturating_sub(if earlier.contains(&member) {
            earlier_weight
        } else {
            0
        });
        votes
            .entry(member)
            .and_modify(|own| *own = own.saturating_add(others))
            .or_insert(others);
    }
    election.votes = votes.into_iter().filter(|(_, sum)| *sum > 0).collect();

    if context.is_rule_active(Rule::Turnout) {
        context.put(
            &ELECTION_TURNOUT_WEIGHT,
            &(),
            &context
                .get(&ELECTION_TURNOUT_WEIGHT, &())
                .unwrap_or(0)
                .saturating_sub(earlier_weight)
                .saturating_add(weight),
        );
    }

    if is_consumer {
        let ballots = [(earlier_weight, &earlier[..]), (weight, &chosen[..])];
        replace_consumer_ballot(context, election.number, ballots);
    }

    context.put(
        &LAST_BALLOT_BY_VOTER,
        &voter,
        &(election.number, weight, chosen),
    );
    context.put(&ELECTION, &(), &election);
    Ok(())
}

fn load_consumer_votes(context: &Context<'_, '_>, election: u32) -> ConsumerVotes {
    let stored = context.get(&CONSUMER_VOTES, &());
    stored
        .filter(|part| part.election == election)
        .unwrap_or_default()
}

/// Replaces a ballot in the consumers' part. Each ballot is a weight with its candidates.
fn replace_consumer_ballot(
    context: &mut Context<'_, '_>,
    election: u32,
    [(old_weight, old), (weight, chosen)]: [(u64, &[AccountId]); 2],
) {
    let part = load_consumer_votes(context, election);
    let mut votes = BTreeMap::from_iter(part.votes);
    for member in old {
        votes
            .entry(*member)
            .and_modify(|sum| *sum = sum.saturating_sub(old_weight));
    }
    for member in chosen {
        let sum = votes.entry(*member).or_default();
        *sum = sum.saturating_add(weight);
    }

    let part = ConsumerVotes {
        election,
        turnout: part
            .turnout
            .saturating_sub(old_weight)
            .saturating_add(weight),
        votes: votes.into_iter().filter(|(_, sum)| *sum > 0).collect(),
    };
    context.put(&CONSUMER_VOTES, &(), &part);
}

/// Takes one consumer's ballot out of the open election.
pub(super) fn remove_consumer_ballot(context: &mut Context<'_, '_>, voter: &AccountId) {
    let mut election = context.get(&ELECTION, &()).unwrap_or_default();
    let ballot = context.get(&LAST_BALLOT_BY_VOTER, voter);
    let Some((_, weight, chosen)) = ballot.filter(|(number, ..)| *number == election.number) else {
        return;
    };

    for (member, sum) in &mut election.votes {
        if chosen.contains(member) {
            *sum = sum.saturating_sub(weight);
        }
    }
    election.votes.retain(|(_, sum)| *sum > 0);
    context.put(&ELECTION, &(), &election);

    let turnout = context.get(&ELECTION_TURNOUT_WEIGHT, &()).unwrap_or(0);
    context.put(
        &ELECTION_TURNOUT_WEIGHT,
        &(),
        &turnout.saturating_sub(weight),
    );

    replace_consumer_ballot(context, election.number, [(weight, &chosen), (0, &[])]);
    context.delete(&LAST_BALLOT_BY_VOTER, voter);
}

/// Takes the consumers' ballots out of the open election. Unlike a proposal, an election cannot be
/// cancelled, so an issuer that has invented persons would otherwise choose the validators.
pub(super) fn drop_consumers_ballots(context: &mut Context<'_, '_>) {
    let election = context.get(&ELECTION, &());
    let Some((mut election, turnout)) = election.zip(context.get(&ELECTION_TURNOUT_WEIGHT, &()))
    else {
        return;
    };

    let part = load_consumer_votes(context, election.number);
    let dropped = BTreeMap::from_iter(part.votes);
    for (member, sum) in &mut election.votes {
        *sum = sum.saturating_sub(dropped.get(member).copied().unwrap_or(0));
    }
    election.votes.retain(|(_, sum)| *sum > 0);

    context.put(&ELECTION, &(), &election);
    context.put(
        &ELECTION_TURNOUT_WEIGHT,
        &(),
        &turnout.saturating_sub(part.turnout),
    );
    context.delete(&CONSUMER_VOTES, &());
}

/// Closes the election and ranks the candidates. A tie goes to the candidate that stood first.
pub(super) fn close_election(context: &mut Context<'_, '_>) {
    let election = context.get(&ELECTION, &()).unwrap_or_default();
    let mut votes = BTreeMap::from_iter(election.votes);
    let mut vacancies = None;

    if context.is_rule_active(Rule::Turnout) {
        // Determine the turnout. `ELECTION_TURNOUT_WEIGHT` exists only from protocol 4 on, so it misses the
        // earlier ballots of an election that was open during that upgrade. The leading candidate's
        // total is then a lower bound on the turnout.
        let cast = votes
            .values()
            .copied()
            .chain(context.get(&ELECTION_TURNOUT_WEIGHT, &()))
            .max()
            .unwrap_or(0);
        // Reading a parameter is charged as work, which affects a block's result. To replay
        // protocol 4 blocks exactly, do not change when or how often these parameters are read.
        let rules = locks::VoteRules::for_vote_opened_at(context, election.from_ms);
        let rules = rules.as_ref();
        let turnout_bps =
            || rules.map_or_else(|| context.parameter(&TURNOUT), |rules| rules.turnout_bps);
        let support_bps = || {
            rules.map_or_else(
                || context.parameter(&MIN_SUPPORT),
                |rules| rules.min_support_bps,
            )
        };

        let has_turnout = cast
            >= mul_div_floor(
                locks::voting_weight_of_active_members(context),
                turnout_bps(),
                BPS,
            );
        votes.retain(|_, own| has_turnout && *own >= mul_div_floor(cast, support_bps(), BPS));

        vacancies = context.get(&BY_ELECTION_SEAT_COUNT, &());
        context.delete(&ELECTION_TURNOUT_WEIGHT, &());
        context.delete(&BY_ELECTION_SEAT_COUNT, &());
    }

    let standing = Vec::from_iter(
        load_candidates(context)
            .into_iter()
            .filter(|candidate| !candidate.is_retiring),
    );
    let mut ranking = Vec::from_iter(
        standing
            .iter()
            .map(|candidate| candidate.member)
            .filter(|id| votes.contains_key(id)),
    );
    ranking.sort_by_key(|member| Reverse(votes.get(member)));

    let mut groups = BTreeSet::new();
    let elected = vacancies
        .and_then(|_| context.get(&RANKING, &()))
        .unwrap_or_default();
    // A by-election fills vacant seats, so exclude candidates that are already elected or seated,
    // and the other members of their controlling groups.
    let seats = vacancies.map(|_| context.seats().keys).unwrap_or_default();
    let seated = standing
        .iter()
        .filter(|candidate| seats.contains(&candidate.key))
        .map(|candidate| &candidate.member);
    groups.extend(
        elected
            .iter()
            .chain(seated)
            .map(|member| Lock::load(context, member).voter(member)),
    );
    ranking.retain(|member| groups.insert(Lock::load(context, member).voter(member)));

    if let Some(count) = vacancies {
        // The vacant seat may be a reserved one.
        let holders = standing
            .iter()
            .filter(|one| seats.contains(&one.key) || elected.contains(&one.member))
            .map(|one| one.member);
        let all = holders
            .chain(ranking.clone())
            .map(|member| (member, member));
        let mut ordered = with_reserved_seats_first(context, all, MAX_SEATS);
        ordered.retain(|member| ranking.contains(member));

        ranking = ordered;
        ranking.truncate(count.into());
        ranking = [elected, ranking].concat();
    } else if context.is_rule_active(Rule::ByElections) && !ranking.is_empty() {
        context.put(
            &TERM_SEAT_COUNT,
            &(),
            &(ranking.len().max(context.seats().keys.len()) as u8),
        );
    }

    if !ranking.is_empty() {
        context.put(&RANKING, &(), &ranking);
    }
}

/// Removes a member from the ranked result of the last election, so that it cannot become a
/// validator again under another key before the next election.
pub(super) fn disqualify_candidate(context: &mut Context<'_, '_>, member: &AccountId) {
    if let Some(mut ranking) = context.get(&RANKING, &()) {
        ranking.retain(|ranked| ranked != member);
        context.put(&RANKING, &(), &ranking);
    }
}

/// Opens an election for vacant seats, unless it would overlap with another one.
pub(super) fn open_election_for_vacant_seats(context: &mut Context<'_, '_>, vacancies: usize) {
    let from_ms = context.time.0;
    let until_ms = deadline_after(context, &BALLOT);
    let is_over = |last: &Election| {
        last.until_ms < from_ms
            && context.get(&ELECTION_TURNOUT_WEIGHT, &()).is_none()
            && context.get(&BY_ELECTION_SEAT_COUNT, &()).is_none()
    };
    let Some(last) = context
        .get(&ELECTION, &())
        .filter(|last| is_over(last) && until_ms < last.next_ms)
    else {
        return;
    };

    context.put(
        &ELECTION,
        &(),
        &Election {
            number: last.number.saturating_add(1),
            from_ms,
            until_ms,
            votes: Vec::new(),
            ..last
        },
    );
    context.put(&BY_ELECTION_SEAT_COUNT, &(), &(vacancies as u8));

    locks::record_vote_opening(context, until_ms);
    context.schedule_system(Time(until_ms), encode(&Due::CloseElection));
}

/// Appends a member to the ranked result of the last election, unless it is already there. This
/// lets a validator that was never elected keep its seat when it changes its node key.
pub(super) fn add_to_ranking(context: &mut Context<'_, '_>, member: AccountId) {
    let mut ranking = context.get(&RANKING, &()).unwrap_or_default();
    if !ranking.contains(&member) {
        ranking.push(member);
        context.put(&RANKING, &(), &ranking);
    }
}

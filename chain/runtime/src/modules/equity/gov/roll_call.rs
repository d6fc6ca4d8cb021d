//! Roll calls: each validator reports the nodes that it is connected to. The answers decide who earns validator rewards,
//! and which candidates are running. The end of each roll call moves the validator set towards the election's result.

use wmall_rbft::MAX_VALIDATORS;

use super::candidates::{
    CANDIDATES, Candidate, MAX_CANDIDATES, NODES, OFFENDERS, load_candidates,
    owner_of_replaced_key, prune_and_save_candidates,
};
use super::classes::with_reserved_seats_first;
use super::due::Due;
use super::elections::{self, RANKING, TERM_SEAT_COUNT};
use super::error::Error;
use super::locks::Lock;
use super::parameters::{INTERVAL, SEATS};
use super::rotation::{
    Incumbent, KeySuccession, MIN_SEATS, next_validator_set_with_one_key_per_member,
};
use crate::members::{MEMBERS, Status};
use crate::modules::prelude::*;
use crate::wmall::{faulty, has_council_handed_over};

/// The roll call that is open, if any.
pub const ROLL_CALL: Table<(), RollCall> = Table::new(GOV_MODULE, "roll-call");
/// For each validator and candidate, how many roll calls in a row it has missed. Updated when a
/// roll call ends.
pub const PRESENCE: Table<(), Vec<Presence>> = Table::new(GOV_MODULE, "presence");
/// The number of roll calls that each validator's account has attended since the last daily reward.
pub(crate) const ROLL_CALL_ATTENDANCE: Table<(), Vec<(AccountId, u64)>> =
    Table::new(GOV_MODULE, "attendance");

/// The number of roll calls in a row that a validator must miss to lose its seat.
const MISSED_ROLL_CALLS_TO_LOSE_SEAT: u32 = 3;
/// How long validators have to answer a roll call. It is short, so that the validator set does not
/// change because of outdated answers.
const ANSWER_WINDOW_MS: u64 = 60_000;

/// A periodic check of which nodes are online, in which each validator reports the nodes that it is
/// connected to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RollCall {
    /// Its number, from 1.
    pub number: u64,
    /// The validators that have answered.
    pub answered: Vec<PublicKey>,
    /// For each validator and candidate, the number of answers that name it.
    pub seen: Vec<(PublicKey, u16)>,
}

/// Whether a node is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Presence {
    /// The node's key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// The number of roll calls in a row in which it was missing.
    pub misses: u32,
}

/// Returns the number of the open roll call and the keys to report on, unless this validator has
/// already answered.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn unanswered(
    state: Reader<'_>,
    key: &PublicKey,
) -> Result<Option<(u64, Vec<PublicKey>)>, StateError> {
    let Some(call) = state
        .get(&ROLL_CALL, &())?
        .filter(|call| !call.answered.contains(key))
    else {
        return Ok(None);
    };

    Ok(Some((
        call.number,
        validator_and_candidate_keys(
            &state.seats()?.keys,
            &state.get(&CANDIDATES, &())?.unwrap_or_default(),
        ),
    )))
}

/// Returns the validators' keys, followed by the keys of the candidates that are not validators.
pub(super) fn validator_and_candidate_keys(
    seats: &[PublicKey],
    candidates: &[Candidate],
) -> Vec<PublicKey> {
    let others = candidates
        .iter()
        .map(|candidate| candidate.key)
        .filter(|key| !seats.contains(key));
    seats.iter().copied().chain(others).collect()
}

pub(super) fn open_roll_call(context: &mut Context<'_, '_>, number: u64) {
    context.put(
        &ROLL_CALL,
        &(),
        &RollCall {
            number,
            ..RollCall::default()
        },
    );

    let next = Time(deadline_after(context, &INTERVAL));
    context.schedule_system(
        context.time.plus(ANSWER_WINDOW_MS).min(next),
        encode(&Due::CloseRollCall),
    );
    context.schedule_system(next, encode(&Due::OpenRollCall(number.saturating_add(1))));
}

pub(super) fn record_roll_call_answer(
    context: &mut Context<'_, '_>,
    number: u64,
    connected: &[PublicKey],
) -> Outcome {
    let seats = context.seats();
    let sender_key = *seats.key_of(&context.sender).ok_or(Code::NotValidator)?;
    let call = context
        .get(&ROLL_CALL, &())
        .filter(|call| call.number == number && !call.answered.contains(&sender_key));
    let mut call = call.ok_or(Error::RollCallAnswered)?;
    ensure(
        connected.len() <= MAX_VALIDATORS + MAX_CANDIDATES,
        Code::OutOfBounds,
    )?;

    let count = |key: PublicKey| {
        let before = call
            .seen
            .iter()
            .find(|(known, _)| *known == key)
            .map_or(0, |(_, count)| *count);
        (
            key,
            before.saturating_add((key == sender_key || connected.contains(&key)).into()),
        )
    };
    call.seen = validator_and_candidate_keys(&seats.keys, &load_candidates(context))
        .into_iter()
        .map(count)
        .collect();

    call.answered.push(sender_key);
    context.put(&ROLL_CALL, &(), &call);
    Ok(())
}

/// Returns a node's count of consecutive missed roll calls after `call`. A node is present if F + 1
/// validators have seen it, so that at least one correct validator has. A node that is a validator
/// must also have answered.
fn presence_after_roll_call(
    call: &RollCall,
    seats: &[PublicKey],
    before: &[Presence],
    key: PublicKey,
) -> Presence {
    let seen = call
        .seen
        .iter()
        .find(|(known, _)| *known == key)
        .map_or(0, |(_, count)| usize::from(*count));
    let is_present =
        seen > faulty(seats.len()) && (call.answered.contains(&key) || !seats.contains(&key));

    let misses = before
        .iter()
        .find(|known| known.key == key)
        .map_or(0, |known| known.misses);
    Presence {
        key,
        misses: if is_present {
            0
        } else {
            misses.saturating_add(1)
        },
    }
}

fn record_attendance(context: &mut Context<'_, '_>, present: impl Iterator<Item = PublicKey>) {
    let mut all = context.get(&ROLL_CALL_ATTENDANCE, &()).unwrap_or_default();
    for key in present.filter(|key| context.get(&OFFENDERS, key).is_none()) {
        let account = context
            .get(&NODES, &key)
            .map_or(AccountId::of(&key), |owner| owner.member);
        match all.iter_mut().find(|(known, _)| *known == account) {
            Some((_, calls)) => *calls = calls.saturating_add(1),
            None => all.push((account, 1)),
        }
    }
    context.put(&ROLL_CALL_ATTENDANCE, &(), &all);
}

/// Marks a current validator for removal if it is not an election winner, but another member of its
/// controlling group is. A group may hold only one seat.
fn mark_unfit_if_group_has_winner(
    context: &Context<'_, '_>,
    all: &[Candidate],
    winners: &[PublicKey],
    current: &mut [Incumbent],
) {
    let group = |key: &PublicKey| {
        let member = all.iter().find(|known| known.key == *key)?.member;
        Some(Lock::load(context, &member).voter(&member))
    };
    let taken = Vec::from_iter(winners.iter().filter_map(group));
    for seat in current
        .iter_mut()
        .filter(|seat| !winners.contains(&seat.key))
    {
        seat.is_unfit |= group(&seat.key).is_some_and(|group| taken.contains(&group));
    }
}

/// Moves the validator set one step towards the election's result. Does nothing unless `seats` is
/// still the current set.
pub(super) fn rotate_validator_set(context: &mut Context<'_, '_>, seats: Vec<PublicKey>) {
    if context.seats().keys != seats {
        return;
    }

    // If another validator set change is pending, retry in two seconds. A rejoin request is such a
    // change, so waiting for the next roll call would let a validator keep its seat by rejoining
    // just before each one.
    if context.seats().next.is_some() {
        context.schedule_system(context.time.plus(2000), encode(&Due::Rotate(seats)));
        return;
    }

    let all = load_candidates(context);
    let presence = context.get(&PRESENCE, &()).unwrap_or_default();
    let misses = |key: &PublicKey| {
        presence
            .iter()
            .find(|known| known.key == *key)
            .map_or(0, |known| known.misses)
    };
    let is_eligible = |candidate: &Candidate| {
        !candidate.is_retiring
            && context
                .get(&MEMBERS, &candidate.member)
                .is_some_and(|member| member.status == Status::Active)
    };

    let incumbent = |key: &PublicKey| {
        let has_left = all
            .iter()
            .any(|candidate| candidate.key == *key && !is_eligible(candidate));
        let is_unfit = has_left
            || owner_of_replaced_key(context, key).is_some()
            || misses(key) >= MISSED_ROLL_CALLS_TO_LOSE_SEAT
            || context.get(&OFFENDERS, key).is_some();
        Incumbent {
            key: *key,
            is_present: misses(key) == 0,
            is_unfit,
        }
    };
    let mut current = Vec::from_iter(seats.iter().map(incumbent));

    let ranking = context.get(&RANKING, &());
    let is_running = |key: &PublicKey| {
        misses(key)
            < if seats.contains(key) {
                MISSED_ROLL_CALLS_TO_LOSE_SEAT
            } else {
                1
            }
    };
    let ranked = ranking
        .iter()
        .flatten()
        .filter_map(|member| all.iter().find(|known| known.member == *member));
    let ranked =
        Vec::from_iter(ranked.filter(|known| is_eligible(known) && is_running(&known.key)));
    let winners = Vec::from_iter(ranked.iter().map(|known| known.key));

    let size = if context.is_rule_active(Rule::ByElections) {
        mark_unfit_if_group_has_winner(context, &all, &winners, &mut current);
        let ranking = ranking.unwrap_or_default();
        let size = context
            .get(&TERM_SEAT_COUNT, &())
            .map_or(ranking.len().max(seats.len()), usize::from);
        let has_challenger = all.iter().any(|known| {
            !ranking.contains(&known.member)
                && !seats.contains(&known.key)
                && is_running(&known.key)
                && is_eligible(known)
        });
        context.put(&TERM_SEAT_COUNT, &(), &(size as u8));
        let size = size.min(context.parameter(&SEATS) as usize);

        let keeping = current
            .iter()
            .filter(|seat| !seat.is_unfit && !winners.contains(&seat.key))
            .count();
        let vacancies = size.saturating_sub(keeping).saturating_sub(winners.len());
        if vacancies > 0 && has_challenger {
            elections::open_election_for_vacant_seats(context, vacancies);
        }
        size
    } else {
        ranking.map_or(seats.len(), |ranking| {
            ranking.len().min(context.parameter(&SEATS) as usize)
        })
    };

    let size = size.max(MIN_SEATS);
    let ranked = ranked.iter().map(|known| (known.member, known.key));
    let winners = with_reserved_seats_first(context, ranked, size);

    let successions = Vec::from_iter(seats.iter().filter_map(|old| {
        let member = owner_of_replaced_key(context, old)?;
        Some(KeySuccession {
            old: *old,
            new: all.iter().find(|known| known.member == member)?.key,
        })
    }));
    let Some(keys) =
        next_validator_set_with_one_key_per_member(&current, &winners, size, &successions)
    else {
        return;
    };

    for newcomer in all
        .iter()
        .filter(|known| keys.contains(&known.key) && !seats.contains(&known.key))
    {
        context.set_address(&newcomer.key, &newcomer.address);
    }
    // This cannot fail: no change is pending, and the set is valid.
    let _ = context.change_seats(keys);
}

pub(super) fn close_roll_call(context: &mut Context<'_, '_>) {
    let call = context.get(&ROLL_CALL, &()).unwrap_or_default();
    let seats = context.seats();
    let all = load_candidates(context);
    let before = context.get(&PRESENCE, &()).unwrap_or_default();
    context.delete(&ROLL_CALL, &());

    // Ignore the roll call unless more validators answered than may be faulty (F). So few answers
    // do not prove that the others are offline, because the chain may have been halted.
    if call.answered.len() <= faulty(seats.keys.len()) {
        return;
    }

    let now = validator_and_candidate_keys(&seats.keys, &all)
        .into_iter()
        .map(|key| presence_after_roll_call(&call, &seats.keys, &before, key));
    let now = Vec::from_iter(now);
    context.put(&PRESENCE, &(), &now);
    record_attendance(
        context,
        now.iter()
            .take(seats.keys.len())
            .filter(|seat| seat.misses == 0)
            .map(|seat| seat.key),
    );

    if has_council_handed_over(context) {
        prune_and_save_candidates(context, &seats, all);
        rotate_validator_set(context, seats.keys);
    }
}

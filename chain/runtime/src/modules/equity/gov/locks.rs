//! Locked WMALL, controlling groups, and the voting weight that follows from them.
//!
//! A ballot counts with the voter's weight at the time it is cast. Unlocked WMALL is not paid back
//! before every open vote has ended, so the same WMALL cannot be moved to another account and vote
//! again.

use super::consumers::{
    MAX_GROUP_NAME_BYTES, Person, are_of_different_issuers, is_group_of_person, require_voter,
};
use super::due::Due;
use super::error::Error;
use super::parameters::{MAX_WEIGHT, MIN_SUPPORT, TURNOUT, UNLOCK};
use crate::members;
use crate::modules::prelude::*;
use crate::wmall::{LOCKS_ACCOUNT, ONE_WMALL, listed_wmall};

/// The members that first locked WMALL as consumers. Needs protocol 5.
const FORMER_CONSUMERS: Table<AccountId, ()> = Table::new(GOV_MODULE, "former-consumers");
/// The locked WMALL of each member and consumer.
pub const LOCKED: Table<AccountId, Lock> = Table::new(GOV_MODULE, "locks");
/// The voters: controlling groups, and members without a group; see [`Lock::voter`].
pub const VOTERS: Table<AccountId, Voter> = Table::new(GOV_MODULE, "voters");
/// The sum of the members' weights, of which a vote's turnout is a share. It leaves consumers out, or
/// those who have lost interest or their certificates would put every turnout out of reach.
pub(super) const TOTAL_VOTING_WEIGHT: Table<(), u64> = Table::new(GOV_MODULE, "total-weight");
/// The time by which every weighted vote and election opened so far has ended. WMALL that a member
/// unlocks is not paid back before this time.
const LATEST_VOTE_END_MS: Table<(), u64> = Table::new(GOV_MODULE, "votes-until");
/// Each member's pending requests to unlock WMALL: the time at which each is paid back, and its
/// amount. Needs protocol 4.
const PENDING_UNLOCKS: Table<AccountId, Vec<(u64, u64)>> = Table::new(GOV_MODULE, "unlocks");
const MAX_PENDING_UNLOCKS_PER_MEMBER: usize = 64;
/// The voting parameters that were in force when a vote opened, keyed by its opening time. Needs
/// protocol 5.
const VOTE_RULES: Table<u64, VoteRules> = Table::new(GOV_MODULE, "vote-rules");

/// The parameters that decide a vote.
#[derive(Clone, Copy, Encode, Decode)]
pub(super) struct VoteRules {
    max_weight: u64,
    pub(super) turnout_bps: u64,
    pub(super) min_support_bps: u64,
}

impl VoteRules {
    fn current(context: &Context<'_, '_>) -> Self {
        Self {
            max_weight: context.parameter(&MAX_WEIGHT),
            turnout_bps: context.parameter(&TURNOUT),
            min_support_bps: context.parameter(&MIN_SUPPORT),
        }
    }

    /// Returns the voting parameters that were recorded for the vote that opened at `opened_ms`.
    /// Returns `None` if the vote opened before protocol 5, which introduced these records.
    pub(super) fn for_vote_opened_at(context: &Context<'_, '_>, opened_ms: u64) -> Option<Self> {
        context
            .is_rule_active(Rule::FixedVoteRules)
            .then(|| context.get(&VOTE_RULES, &opened_ms))?
    }
}

/// A member's WMALL in the module's account. All of it earns dividends.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Lock {
    /// The amount of locked WMALL, which gives voting weight. If the member is a validator
    /// candidate, this includes its stake.
    #[serde(with = "Decimal")]
    pub locked: u64,
    /// The amount of WMALL that the member has asked to unlock, and that is paid back by
    /// `unlock_ms`.
    #[serde(with = "Decimal")]
    pub unlocking: u64,
    /// The time by which the `unlocking` amount is paid back, in milliseconds since the Unix epoch.
    pub unlock_ms: u64,
    /// The member's controlling group, or an empty text.
    pub group: String,
}

/// The holder of one vote: a controlling group, or a member without a group.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Voter {
    /// The total amount of WMALL locked by the members that share this vote.
    #[serde(with = "Decimal")]
    pub locked: u64,
    /// The voting weight: the square root of the number of whole WMALL in `locked`, limited to the
    /// maximum weight. It is recomputed only when the voter changes or casts a vote.
    pub weight: u64,
    /// When a member with locked WMALL last joined this voter. The voter has no weight in votes
    /// that were open at that time.
    pub regrouped_ms: u64,
}

fn voting_weight(context: &Context<'_, '_>, locked: u64) -> u64 {
    capped_voting_weight(locked, context.parameter(&MAX_WEIGHT))
}

fn capped_voting_weight(locked: u64, max_weight: u64) -> u64 {
    (locked / ONE_WMALL).isqrt().min(max_weight)
}

/// Returns how much of the total voting weight comes from WMALL locked by suspended or revoked
/// members, who cannot vote.
fn voting_weight_of_inactive_members(context: &Context<'_, '_>) -> u64 {
    let mut voters = std::collections::BTreeMap::new();
    for member in members::inactive_members(context) {
        let lock = Lock::load(context, &member);
        if lock.locked > 0 && !lock.is_of_consumer() {
            let voter = voters
                .entry(lock.voter(&member))
                .or_insert_with_key(|id| context.get(&VOTERS, id).unwrap_or_default());
            voter.locked = voter.locked.saturating_sub(lock.locked);
        }
    }

    voters
        .values()
        .map(|voter| {
            voter
                .weight
                .saturating_sub(voting_weight(context, voter.locked))
        })
        .fold(0, u64::saturating_add)
}

/// Changes the voter of an account with this lock, and computes its weight again.
fn update_voter(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    lock: &Lock,
    change: impl FnOnce(&mut Voter),
) -> Voter {
    let id = &lock.voter(account);
    let mut voter = context.get(&VOTERS, id).unwrap_or_default();
    let before = voter.weight;

    change(&mut voter);
    voter.weight = voting_weight(context, voter.locked);

    if !lock.is_of_consumer() {
        let total = context.get(&TOTAL_VOTING_WEIGHT, &()).unwrap_or(0);
        let total = total.saturating_sub(before).saturating_add(voter.weight);
        context.put(&TOTAL_VOTING_WEIGHT, &(), &total);
    }
    context.put(&VOTERS, id, &voter);
    voter
}

impl Lock {
    /// Returns the key in [`VOTERS`] of the member that has this lock.
    pub fn voter(&self, member: &AccountId) -> AccountId {
        if self.group.is_empty() {
            *member
        } else {
            pot(GOV_MODULE, &format!("group {}", self.group))
        }
    }

    /// Whether the account last locked or voted as a consumer, and not as a member.
    pub(super) fn is_of_consumer(&self) -> bool {
        is_group_of_person(&self.group)
    }

    pub(super) fn load(context: &Context<'_, '_>, member: &AccountId) -> Self {
        context.get(&LOCKED, member).unwrap_or_default()
    }

    /// Moves the lock into the group of this person or, for a member, out of any person's group.
    /// Returns whether the group has changed.
    fn join_group_of(&mut self, person: Option<&Person>) -> bool {
        let group = match person {
            Some(person) => person.group.clone(),
            None if self.is_of_consumer() => String::new(),
            None => return false,
        };
        std::mem::replace(&mut self.group, group) != self.group
    }

    /// Stores the lock, and updates the member's voting weight and the locked amount on which it
    /// earns dividends. The caller moves the funds.
    fn save(&self, context: &mut Context<'_, '_>, member: &AccountId) -> Outcome {
        let before = Self::load(context, member);
        let pot = context.pot(LOCKS_ACCOUNT);
        update_voter(context, member, &before, |voter| {
            voter.locked = voter.locked.saturating_sub(before.locked)
        });

        if before.is_of_consumer() && !self.is_of_consumer() {
            context.put(&FORMER_CONSUMERS, member, &());
        }

        // WMALL that a consumer locks for the first time, or that was certified by an earlier issuer,
        // has not voted in any vote in which the consumer has weight.
        let is_new_consumer = self.is_of_consumer() && before.locked == 0
            || are_of_different_issuers(&before.group, &self.group);
        let regrouped_ms = if before.group != self.group && self.locked > 0 && !is_new_consumer {
            context.time.0
        } else {
            0
        };
        update_voter(context, member, self, |voter| {
            voter.locked = voter.locked.saturating_add(self.locked);
            voter.regrouped_ms = voter.regrouped_ms.max(regrouped_ms);
        });

        context.put(&LOCKED, member, self);
        Ok(context.set_deposited(&pot, member, add_checked(self.locked, self.unlocking)?)?)
    }
}

/// Whether an account has locked WMALL as a consumer. Its later locks are then no consent to a
/// membership, of which it may not know.
pub(crate) fn has_been_consumer(
    context: &Context<'_, '_>,
    account: &AccountId,
    lock: &Lock,
) -> bool {
    lock.is_of_consumer()
        || context.is_rule_active(Rule::ConsumerVotes)
            && context.get(&FORMER_CONSUMERS, account).is_some()
}

/// The voter for which the sender casts a ballot.
#[derive(Clone, Copy)]
pub(super) struct BallotOwner {
    /// The id of the sender's controlling group, or else its own.
    pub(super) voter: AccountId,
    pub(super) weight: u64,
    pub(super) is_consumer: bool,
}

/// Returns the sender's voter, with its weight in a vote that was opened at `opened_ms`.
pub(super) fn ballot_owner(context: &mut Context<'_, '_>, opened_ms: u64) -> Outcome<BallotOwner> {
    let person = require_voter(context)?;
    let account = context.sender;
    let mut lock = Lock::load(context, &account);
    if lock.join_group_of(person.as_ref()) {
        lock.save(context, &account)?;
    }

    let voter = update_voter(context, &account, &lock, |_| {});
    let weight = VoteRules::for_vote_opened_at(context, opened_ms).map_or(voter.weight, |rules| {
        capped_voting_weight(voter.locked, rules.max_weight)
    });

    let since_ms = person.as_ref().map_or(0, |person| person.since_ms);
    ensure(
        weight > 0 && voter.regrouped_ms.max(since_ms) < opened_ms,
        Error::NoWeight,
    )?;
    Ok(BallotOwner {
        voter: lock.voter(&account),
        weight,
        is_consumer: person.is_some(),
    })
}

/// Records that a weighted vote opens now, with the voting parameters that apply to it.
///
/// WMALL that members unlock from now on is not paid back before `until_ms`, so it cannot move to
/// another account and vote twice.
pub(super) fn record_vote_opening(context: &mut Context<'_, '_>, until_ms: u64) {
    if context.is_rule_active(Rule::FixedVoteRules) {
        context.put(
            &VOTE_RULES,
            &{ context.time.0 },
            &VoteRules::current(context),
        );
    }

    let until_ms = context
        .get(&LATEST_VOTE_END_MS, &())
        .unwrap_or(0)
        .max(until_ms);
    context.put(&LATEST_VOTE_END_MS, &(), &until_ms);
}

/// Locks or unlocks the sender's WMALL, so that `units` are locked.
pub(super) fn set_locked_wmall(context: &mut Context<'_, '_>, units: u64) -> Outcome {
    let asset = listed_wmall(context)?;
    let member = context.sender;
    let pot = context.pot(LOCKS_ACCOUNT);
    let mut lock = Lock::load(context, &member);

    if let Some(less @ 1..) = lock.locked.checked_sub(units) {
        let mut at_ms = deadline_after(context, &UNLOCK)
            .max(context.get(&LATEST_VOTE_END_MS, &()).unwrap_or(0));
        if context.is_rule_active(Rule::SeparateUnlocks) {
            let mut all = pending_unlocks(context, &member, &lock);
            require(
                context,
                all.len() < MAX_PENDING_UNLOCKS_PER_MEMBER,
                "a member has at most 64 unlocks; wait until one has returned",
            )?;
            all.push((at_ms, less));
            context.put(&PENDING_UNLOCKS, &member, &all);
        } else {
            at_ms = at_ms.max(lock.unlock_ms);
        }

        lock.unlocking = add_checked(lock.unlocking, less)?;
        lock.unlock_ms = at_ms.max(lock.unlock_ms);
        context.schedule(Time(at_ms), encode(&Due::Unlock(member)));
    } else {
        lock.join_group_of(require_voter(context)?.as_ref());
        transfer_if_nonzero(
            context,
            &member,
            &pot,
            asset,
            units.saturating_sub(lock.locked),
        )?;
    }

    Lock {
        locked: units,
        ..lock
    }
    .save(context, &member)
}

/// Pays back the WMALL that a member has unlocked and whose waiting time has ended. Before protocol
/// 4, each new unlock request delays the earlier requests until its own date.
pub(super) fn pay_back_unlocked_wmall(
    context: &mut Context<'_, '_>,
    member: &AccountId,
) -> Outcome {
    let lock = Lock::load(context, member);
    let pot = context.pot(LOCKS_ACCOUNT);
    let mut unlocking = 0;

    if context.is_rule_active(Rule::SeparateUnlocks) {
        let later = pending_unlocks(context, member, &lock);
        unlocking =
            sum_as_u128(later.iter().map(|(_, units)| *units)).min(lock.unlocking.into()) as u64;
        if later.is_empty() {
            context.delete(&PENDING_UNLOCKS, member)
        } else {
            context.put(&PENDING_UNLOCKS, member, &later)
        }
    } else if context.time.0 < lock.unlock_ms {
        return Ok(());
    }

    transfer_if_nonzero(
        context,
        &pot,
        member,
        listed_wmall(context)?,
        lock.unlocking.saturating_sub(unlocking),
    )?;
    Lock { unlocking, ..lock }.save(context, member)
}

/// Burns up to `units` of a member's locked and unlocking WMALL.
pub(super) fn slash_locked_wmall(
    context: &mut Context<'_, '_>,
    member: &AccountId,
    units: u64,
) -> Outcome {
    let lock = Lock::load(context, member);
    let pot = context.pot(LOCKS_ACCOUNT);
    let from_locked = units.min(lock.locked);
    let from_unlocking = units.saturating_sub(from_locked).min(lock.unlocking);
    context.burn(
        &pot,
        listed_wmall(context)?,
        add_checked(from_locked, from_unlocking)?,
    )?;

    let locked = lock.locked.saturating_sub(from_locked);
    let unlocking = lock.unlocking.saturating_sub(from_unlocking);
    Lock {
        locked,
        unlocking,
        ..lock
    }
    .save(context, member)
}

pub(super) fn set_controlling_group(
    context: &mut Context<'_, '_>,
    member: &AccountId,
    group: String,
) -> Outcome {
    listed_wmall(context)?;
    members::require_member(context, member)?;
    require(
        context,
        group.is_empty() || is_valid_text(&group, MAX_GROUP_NAME_BYTES),
        "a group's name has at most 64 bytes",
    )?;

    // The council can admit a consumer without consent, and must not make its lock a member's too.
    let lock = Lock::load(context, member);
    require(
        context,
        !lock.is_of_consumer(),
        "the account must first lock WMALL as a member",
    )?;

    Lock { group, ..lock }.save(context, member)
}

/// Returns the total voting weight, excluding that of suspended and revoked members.
pub(super) fn voting_weight_of_active_members(context: &Context<'_, '_>) -> u64 {
    context
        .get(&TOTAL_VOTING_WEIGHT, &())
        .unwrap_or(0)
        .saturating_sub(voting_weight_of_inactive_members(context))
}

/// Returns a member's requests to unlock WMALL that are still waiting, as `(payback time, amount)`.
/// All requests made before protocol 4 are combined into one entry.
fn pending_unlocks(context: &Context<'_, '_>, member: &AccountId, lock: &Lock) -> Vec<(u64, u64)> {
    let mut all = context
        .get(&PENDING_UNLOCKS, member)
        .unwrap_or(vec![(lock.unlock_ms, lock.unlocking)]);
    all.retain(|(at_ms, _)| context.time.0 < *at_ms);
    all
}

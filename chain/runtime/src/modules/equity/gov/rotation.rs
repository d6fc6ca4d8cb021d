//! Chooses the next validator set. Each step replaces only as many current validators as is safe
//! with election winners whose nodes are online.

use crate::modules::prelude::*;
use crate::wmall::faulty;

/// The smallest number of seats.
pub const MIN_SEATS: usize = 4;
/// The largest number of seats.
pub const MAX_SEATS: usize = 21;

/// A current validator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Incumbent {
    pub(crate) key: PublicKey,
    /// Whether it has answered the last roll call.
    pub(crate) is_present: bool,
    /// Whether it must leave: it has equivocated, has withdrawn, or has been absent for too long.
    pub(crate) is_unfit: bool,
}

/// Returns the next validator set, or `None` if the set does not change.
///
/// `winners` are the eligible candidates whose nodes are online, highest ranked first. If they fill
/// fewer than `size` seats, current validators keep the remaining seats.
///
/// A step changes at most F seats. A newcomer may not have caught up, so a step must also leave a quorum of validators
/// that have answered the last roll call.
pub(crate) fn next_validator_set(
    current: &[Incumbent],
    winners: &[PublicKey],
    size: usize,
) -> Option<Vec<PublicKey>> {
    let mut target = Vec::from_iter(winners.iter().copied().take(size));
    let mut others = Vec::from_iter(current.iter().filter(|seat| !target.contains(&seat.key)));
    others.sort_by_key(|seat| (seat.is_unfit, !seat.is_present));

    let mut leaving = Vec::new();
    for seat in others {
        if target.len() < if seat.is_unfit { MIN_SEATS } else { size } {
            target.push(seat.key);
        } else {
            leaving.push(seat);
        }
    }
    leaving.sort_by_key(|seat| (seat.is_present, !seat.is_unfit));

    let joining = Vec::from_iter(
        target
            .into_iter()
            .filter(|key| current.iter().all(|seat| seat.key != *key)),
    );

    let step = |count: usize| {
        let kept = current
            .iter()
            .filter(|seat| !leaving.iter().take(count).any(|gone| gone.key == seat.key));
        let keys = Vec::from_iter(
            kept.clone()
                .map(|seat| seat.key)
                .chain(joining.iter().take(count).copied()),
        );

        let unconfirmed = keys
            .len()
            .saturating_sub(kept.filter(|seat| seat.is_present).count());
        let is_change = keys.iter().ne(current.iter().map(|seat| &seat.key));
        let sizes = MIN_SEATS..=MAX_SEATS.max(current.len());
        (is_change && sizes.contains(&keys.len()) && unconfirmed <= faulty(keys.len()))
            .then_some(keys)
    };

    (1..=faulty(current.len())).rev().find_map(step)
}

/// A member's change of validator key: the `old` key that is still in the validator set, and the
/// `new` key that replaces it.
pub(super) struct KeySuccession {
    pub(super) old: PublicKey,
    pub(super) new: PublicKey,
}

/// Like [`next_validator_set`], but never seats both the old and the new key of a member. Other changes
/// take priority over swapping a member's keys, so that repeated key replacements cannot delay
/// them.
pub(super) fn next_validator_set_with_one_key_per_member(
    current: &[Incumbent],
    winners: &[PublicKey],
    size: usize,
    successions: &[KeySuccession],
) -> Option<Vec<PublicKey>> {
    let has_both = |keys: &[PublicKey]| {
        successions
            .iter()
            .any(|pair| keys.contains(&pair.old) && keys.contains(&pair.new))
    };
    let others = Vec::from_iter(
        winners
            .iter()
            .copied()
            .filter(|key| successions.iter().all(|pair| pair.new != *key)),
    );

    let exchange = |pair: &KeySuccession| {
        let keys = Vec::from_iter(current.iter().map(|seat| {
            if seat.key == pair.old {
                pair.new
            } else {
                seat.key
            }
        }));
        next_validator_set(current, &keys, keys.len())
    };

    next_validator_set(current, winners, size)
        .filter(|keys| !has_both(keys))
        .or_else(|| next_validator_set(current, &others, size))
        .or_else(|| {
            successions
                .iter()
                .filter(|pair| winners.contains(&pair.new))
                .find_map(exchange)
        })
}

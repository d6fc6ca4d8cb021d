//! Corrects the random imbalance of rendezvous hashing in a new pool.

use std::collections::BTreeMap;

use wmall_proto::DiskId;

use crate::shares::{FairShares, Load};
use crate::zone_rule::{Candidate, ZoneRule};

/// Moves slots one at a time from the most overloaded disks to the most underloaded eligible ones, for as
/// long as that improves the balance. The load stays uneven where the zone rule forces it.
pub(crate) fn balance_replica_sets<'a>(
    rows: &mut [Vec<&'a Candidate>],
    usable: &[&'a Candidate],
    rule: &ZoneRule,
) {
    let shares = FairShares(Load {
        slots: rows.iter().map(|row| row.len() as u64).sum(),
        weight: usable.iter().map(|c| u64::from(c.weight)).sum(),
    });
    let mut places: BTreeMap<DiskId, Vec<usize>> =
        usable.iter().map(|c| (c.disk, Vec::new())).collect();
    for (number, row) in rows.iter().enumerate() {
        for candidate in row {
            places.entry(candidate.disk).or_default().push(number);
        }
    }

    // Each pass gives every disk the chance to move slots, until no disk has any to move.
    let mut has_moved = true;
    while std::mem::take(&mut has_moved) {
        for from in by_load(usable, &places, 0).into_iter().rev() {
            let load = |c: &Candidate| load_of(c, &places, 0);
            let destinations = by_load(usable, &places, 1);
            let found = destinations
                .into_iter()
                .filter(|to| shares.is_improved_by_move(load(from), load(to)))
                .find_map(|to| {
                    Some((
                        to,
                        find_movable_slot(rows, &places[&from.disk], from, to, rule)?,
                    ))
                });

            if let Some((to, (row, slot))) = found {
                rows[row][slot] = to;
                places
                    .entry(from.disk)
                    .or_default()
                    .retain(|other| *other != row);
                places.entry(to.disk).or_default().push(row);
                has_moved = true;
            }
        }
    }
}

fn load_of(disk: &Candidate, places: &BTreeMap<DiskId, Vec<usize>>, more: u64) -> Load {
    Load {
        slots: places[&disk.disk].len() as u64 + more,
        weight: disk.weight.into(),
    }
}

/// Sorts disks by the slots per unit of weight that they would have with `more` slots, lowest first.
fn by_load<'a>(
    disks: &[&'a Candidate],
    places: &BTreeMap<DiskId, Vec<usize>>,
    more: u64,
) -> Vec<&'a Candidate> {
    let mut sorted = Vec::from_iter(disks.iter().map(|c| (load_of(c, places, more), *c)));
    sorted.sort_by(|(a, _), (b, _)| (a.slots * b.weight).cmp(&(b.slots * a.weight)));
    sorted.into_iter().map(|(_, disk)| disk).collect()
}

/// Finds a slot of `from` that the zone rule allows on `to`. `places` has the numbers of the replica sets that
/// include `from`. Returns the indexes of the replica set and the slot.
fn find_movable_slot(
    rows: &[Vec<&Candidate>],
    places: &[usize],
    from: &Candidate,
    to: &Candidate,
    rule: &ZoneRule,
) -> Option<(usize, usize)> {
    places.iter().find_map(|&number| {
        let mut rest = rows[number].clone();
        let slot = rest.iter().position(|c| c.disk == from.disk)?;
        rest.remove(slot);
        rule.allows(&rest, to).then_some((number, slot))
    })
}

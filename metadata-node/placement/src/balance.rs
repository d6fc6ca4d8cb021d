//! Corrects the random imbalance of rendezvous hashing, so that each disk is within 5% or one slot of its
//! fair share.

use std::collections::BTreeMap;

use wmall_proto::DiskId;

use crate::zone_rule::{Candidate, ZoneRule};

/// Allowed deviation of a disk from its fair share, as a fraction of that share.
const FAIR_SHARE_TOLERANCE: f64 = 0.05;

/// Moves slots one at a time from the most overloaded disks to the most underloaded eligible ones, for as
/// long as that improves the balance. The load stays uneven where the zone rule forces it.
pub(crate) fn balance_replica_sets<'a>(
    rows: &mut [Vec<&'a Candidate>],
    usable: &[&'a Candidate],
    rule: &ZoneRule,
) {
    let total: f64 = usable.iter().map(|c| f64::from(c.weight)).sum();
    let slots: usize = rows.iter().map(Vec::len).sum();
    let share = |c: &Candidate| slots as f64 * f64::from(c.weight) / total.max(1.0);
    let mut load: BTreeMap<DiskId, i64> = usable.iter().map(|c| (c.disk, 0)).collect();
    for candidate in rows.iter().flatten() {
        *load.entry(candidate.disk).or_default() += 1;
    }

    // Each move lowers the sum of squared deviations, so the loop always ends. The bound only makes that
    // obvious.
    for _ in 0..slots {
        let excess = |c: &Candidate| load[&c.disk] as f64 - share(c);
        let mut order: Vec<&Candidate> = usable.to_vec();
        order.sort_by(|a, b| excess(b).total_cmp(&excess(a)).then(a.disk.cmp(&b.disk)));
        let Some((from, to, at)) = find_move(rows, &order, &excess, &share, rule) else {
            return;
        };

        rows[at.0][at.1] = to;
        *load.entry(from.disk).or_default() -= 1;
        *load.entry(to.disk).or_default() += 1;
    }
}

/// The source disk, the target disk, and the indexes of the replica set and the slot.
type SlotMove<'a> = (&'a Candidate, &'a Candidate, (usize, usize));

/// Finds the first slot of the most overloaded disk that a less loaded disk may take. `order` is sorted from
/// most to least loaded.
fn find_move<'a>(
    rows: &[Vec<&'a Candidate>],
    order: &[&'a Candidate],
    excess: &dyn Fn(&Candidate) -> f64,
    share: &dyn Fn(&Candidate) -> f64,
    rule: &ZoneRule,
) -> Option<SlotMove<'a>> {
    for from in order {
        for to in order.iter().rev() {
            let gain = excess(from) - excess(to);
            let exceeds_tolerance = excess(from) > (share(from) * FAIR_SHARE_TOLERANCE).max(1.0)
                || -excess(to) > (share(to) * FAIR_SHARE_TOLERANCE).max(1.0);
            if gain <= 1.0 || !exceeds_tolerance {
                break;
            }

            if let Some(at) = find_movable_slot(rows, from, to, rule) {
                return Some((from, to, at));
            }
        }
    }
    None
}

/// Finds a slot of `from` that the zone rule allows on `to`. Returns the indexes of the replica set
/// and the slot.
fn find_movable_slot(
    rows: &[Vec<&Candidate>],
    from: &Candidate,
    to: &Candidate,
    rule: &ZoneRule,
) -> Option<(usize, usize)> {
    rows.iter().enumerate().find_map(|(r, row)| {
        let slot = row.iter().position(|c| c.disk == from.disk)?;
        let rest: Vec<&Candidate> = row
            .iter()
            .enumerate()
            .filter(|&(i, _)| i != slot)
            .map(|(_, c)| *c)
            .collect();
        rule.allows(&rest, to).then_some((r, slot))
    })
}

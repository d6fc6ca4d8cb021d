//! Halts repairs after a mass failure. If many disks disappear together, a network outage is more likely than
//! disk failure, and re-replicating everything would needlessly fill the remaining disks. Ceph's
//! `mon_osd_down_out_subtree_limit` follows the same rule.

use std::collections::BTreeSet;

use wmall_proto::DiskId;

use crate::snapshot::{DiskFact, DiskState, Snapshot};

/// A mass failure that halts repairs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Halt {
    /// The disks that went down together.
    pub disks: Vec<DiskId>,
    /// Number of zones that those disks are in.
    pub zones: usize,
    /// Total number of disks that hold slots.
    pub of: usize,
}

/// Detects a mass failure: more than one entire zone, or more than a quarter of the disks, marked down within
/// `together_ms`, and not before `given_up_before_ms`. A single node never counts, or small clusters could never
/// repair.
pub(crate) fn detect_mass_failure(
    snapshot: &Snapshot,
    together_ms: u64,
    given_up_before_ms: u64,
) -> Option<Halt> {
    let in_use: BTreeSet<DiskId> = snapshot
        .groups
        .iter()
        .flat_map(|g| &g.slots)
        .map(|s| s.disk)
        .collect();
    // Ignore disks without slots, which need no repair.
    let disks = || {
        snapshot
            .disks
            .values()
            .filter(|f| in_use.contains(&f.candidate.disk))
    };

    let mut down: Vec<(u64, DiskId)> = disks()
        .filter(|f| f.state == DiskState::Down)
        .map(|f| (f.down_since_ms.unwrap_or(snapshot.now_ms), f.candidate.disk))
        .filter(|(since_ms, _)| *since_ms >= given_up_before_ms)
        .collect();
    down.sort_unstable();
    let of = disks().count();

    for (i, &(first, _)) in down.iter().enumerate() {
        let together = down[i..]
            .iter()
            .take_while(|(at, _)| *at <= first.saturating_add(together_ms));
        let together: BTreeSet<DiskId> = together.map(|&(_, disk)| disk).collect();
        let facts = || disks().filter(|f| together.contains(&f.candidate.disk));
        let nodes = facts()
            .map(|f| &f.candidate.node)
            .collect::<BTreeSet<_>>()
            .len();
        let zones: BTreeSet<_> = facts().map(|f| &f.candidate.zone).collect();
        let whole = |zone: &&&wmall_proto::ZoneName| {
            disks()
                .filter(|f| f.candidate.zone == ***zone)
                .all(|f| together.contains(&f.candidate.disk))
        };

        let whole_zones = zones.iter().filter(whole).count();
        if nodes > 1 && (whole_zones > 1 || together.len() * 4 > of) {
            return Some(Halt {
                disks: together.into_iter().collect(),
                zones: zones.len(),
                of,
            });
        }
    }
    None
}

/// Returns whether a disk was marked down less than `together_ms` ago. Other disks may still follow, which
/// would indicate a network outage rather than a loss.
pub(crate) fn is_newly_down(fact: &DiskFact, now_ms: u64, together_ms: u64) -> bool {
    let since = fact.down_since_ms.unwrap_or(now_ms);
    // A future timestamp, written by a leader whose clock was ahead, counts as old.
    fact.state == DiskState::Down && since <= now_ms && now_ms < since.saturating_add(together_ms)
}

/// Returns whether so many disks are unresponsive that none should be replaced before its grace period ends.
/// Newly down disks count too, because disks that disappear together are marked down at slightly different
/// times.
pub(crate) fn is_mass_failure_suspected(snapshot: &Snapshot, together_ms: u64) -> bool {
    let in_use: BTreeSet<DiskId> = snapshot
        .groups
        .iter()
        .flat_map(|g| &g.slots)
        .map(|s| s.disk)
        .collect();
    let disks = || {
        snapshot
            .disks
            .values()
            .filter(|f| in_use.contains(&f.candidate.disk))
    };

    let is_new = |fact: &&DiskFact| is_newly_down(fact, snapshot.now_ms, together_ms);
    let suspect = || disks().filter(|f| f.state == DiskState::Suspect || is_new(f));
    let nodes = suspect()
        .map(|f| &f.candidate.node)
        .collect::<BTreeSet<_>>()
        .len();
    nodes > 1 && suspect().count() * 4 > disks().count()
}

/// Returns whether the backfill of so many disks is stalled that the network is the likely cause. Replacing those
/// disks would only stall others.
pub(crate) fn is_mass_stall(snapshot: &Snapshot, stalled: &BTreeSet<DiskId>) -> bool {
    let facts = stalled.iter().filter_map(|disk| snapshot.disks.get(disk));
    let nodes = BTreeSet::from_iter(facts.map(|fact| &fact.candidate.node));
    nodes.len() > 1 && stalled.len() * 4 > snapshot.disks.len()
}

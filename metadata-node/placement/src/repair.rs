//! Plans the next slot moves: replacing lost disks, draining, fixing zone rule violations, and rebalancing.
//!
//! [`plan_repairs`] is a stateless function of the snapshot. A slot that is already moving appears in the
//! snapshot, is not planned again, and counts against the budget. Moves are ordered by lost slots first, then
//! margin, expected time to data loss, reason and size. A placement group that one more failure would lose
//! therefore goes first, and never after a drain.
//!
//! The planner does not track progress or retry, because each disk fetches its own missing pieces.
//! `metadata-node/src/leader/liveness.rs` decides when a disk is down.

mod even;
mod hand_off;
mod writes;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use wmall_proto::DiskId;
use wmall_proto::chunk::PieceState;
use wmall_proto::pg::{MAX_SOURCES, PgKey};

use crate::budget::{Budget, BudgetShare, fits_in_budget};
use crate::conditions::Conditions;
use crate::halt::{detect_mass_failure, is_mass_failure_suspected, is_mass_stall, is_newly_down};
use crate::loads::DiskLoads;
use crate::plan::{PlannedMove, Reason, RepairPlan};
use crate::snapshot::{DiskFact, DiskState, GroupFact, SlotFact, Snapshot};
use crate::zone_rule::{Candidate, ZoneRule};

/// Repair settings that the operator controls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// Disks that are marked down within this many milliseconds of each other count as one failure event.
    pub together_ms: u64,
    /// Replace lost disks even after a mass failure.
    pub override_halt: bool,
}

/// A slot that needs to move.
struct NeededMove<'a> {
    /// Sort key that puts the most urgent move first. It compares, in order:
    ///
    /// - whether the slot is not lost, so that lost slots come first
    /// - how many more pieces the placement group can lose
    /// - the number of combinations of failures that would lose data, highest first
    /// - the reason for the move
    /// - the slot's size, largest first
    rank: (bool, usize, Reverse<u128>, Reason, Reverse<u64>),
    group: &'a GroupFact,
    slot: usize,
}

/// Returns the next moves. Idempotent: once the moves are applied to the replica sets, the same cluster state
/// yields no further moves for those slots.
pub fn plan_repairs(snapshot: &Snapshot, policy: &Policy, budget: &Budget) -> RepairPlan {
    plan_moves(snapshot, &Conditions::default(), policy, budget)
}

/// Like [`plan_repairs`], and also moves the slots that keep a group from accepting writes, that a disk fails to
/// backfill, or whose disk is nearly full. Internal and unstable.
pub fn plan_moves(
    snapshot: &Snapshot,
    conditions: &Conditions,
    policy: &Policy,
    budget: &Budget,
) -> RepairPlan {
    let suspects_mass_failure =
        !policy.override_halt && is_mass_failure_suspected(snapshot, policy.together_ms);
    let stalled = BTreeSet::from_iter(conditions.stalled.keys().copied());
    let mut planner = Planner {
        snapshot,
        conditions,
        policy,
        budget,
        suspects_mass_failure,
        replaces_stalled_disks: !is_mass_stall(snapshot, &stalled),
        loads: DiskLoads::of(snapshot, budget),
    };

    let halted = detect_mass_failure(snapshot, policy.together_ms, conditions.given_up_before_ms);
    let mut plan = RepairPlan {
        moves: planner.restore_write_quorums(),
        halted: halted.filter(|_| !policy.override_halt),
        ..RepairPlan::default()
    };
    if plan.halted.is_some() {
        return plan;
    }

    let mut needed_moves: Vec<NeededMove<'_>> = snapshot
        .groups
        .iter()
        .flat_map(|g| planner.needed_moves(g))
        .collect();
    needed_moves.sort_by_key(|w| (w.rank, w.group.key, w.slot));

    // Move only one slot per replica set, even if several are lost. A second move would have to be planned
    // against the next version of the set.
    let mut touched: BTreeSet<PgKey> = plan.moves.iter().map(|one| one.group).collect();
    let moved = BTreeSet::from_iter(
        plan.moves
            .iter()
            .map(|one| (one.group, usize::from(one.slot))),
    );
    needed_moves.retain(|needed| !moved.contains(&(needed.group.key, needed.slot)));
    for needed in needed_moves {
        let reason = needed.rank.3;
        if touched.contains(&needed.group.key) {
            *plan.waiting.entry(reason).or_default() += 1;
            continue;
        }

        match planner.destination_of(&needed) {
            Destination::On(to) => {
                touched.insert(needed.group.key);
                plan.moves
                    .push(planner.record_planned_move(needed.group, needed.slot, to, reason));
            }
            Destination::Later => *plan.waiting.entry(reason).or_default() += 1,
            Destination::Nowhere => {
                *plan.stuck.entry(reason).or_default() += 1;
                *plan
                    .stuck_on
                    .entry(needed.group.slots[needed.slot].disk)
                    .or_default() += 1;
            }
        }
    }

    planner.hand_off(&conditions.usable, &mut plan.moves);

    // Rebalance only when no other move is planned or waiting, and not right after a disk went
    // down, because its slots are about to move. There is one exception: if slots are waiting
    // although no move is in progress, they may wait forever, and must not block rebalancing.
    let unsettled = |f: &DiskFact| f.state == DiskState::Down && planner.awaits_more_failures(f);
    let is_quiet = plan.is_at_rest() || (plan.moves.is_empty() && !snapshot.is_anything_arriving());
    if is_quiet && !snapshot.disks.values().any(unsettled) {
        planner.balance(&mut plan.moves);
    }
    plan
}

/// The result of choosing a destination for a slot.
enum Destination {
    On(DiskId),
    /// A destination exists, but the move must wait for other moves to finish.
    Later,
    /// No disk is eligible, so the slot is stuck.
    Nowhere,
}

struct Planner<'a> {
    snapshot: &'a Snapshot,
    conditions: &'a Conditions,
    policy: &'a Policy,
    budget: &'a Budget,
    /// Whether so many disks are suspect that none may be replaced before its grace period ends.
    suspects_mass_failure: bool,
    replaces_stalled_disks: bool,
    loads: DiskLoads,
}

impl<'a> Planner<'a> {
    fn disk(&self, disk: DiskId) -> Option<&'a DiskFact> {
        self.snapshot.disks.get(&disk)
    }

    /// Returns the placement groups that a disk fails to backfill, if the disk is to be replaced for that.
    fn stalled_groups(&self, disk: DiskId) -> Option<&'a BTreeSet<PgKey>> {
        let groups = self.conditions.stalled.get(&disk);
        groups.filter(|_| self.replaces_stalled_disks)
    }

    fn may_receive_slots(&self, fact: &DiskFact) -> bool {
        fact.accepts_slots() && self.stalled_groups(fact.candidate.disk).is_none()
    }

    /// Returns the slots of a placement group that need to move.
    fn needed_moves(&self, group: &'a GroupFact) -> Vec<NeededMove<'a>> {
        let live = group.live_pieces();
        // A placement group with too few readable pieces cannot be rebuilt. An empty one needs no source.
        if self.count_readable_slots(group) < group.needed && group.slot_bytes > 0 {
            return Vec::new();
        }

        let margin = if group.slot_bytes > 0 {
            live.saturating_sub(group.needed)
        } else {
            group.slots.len()
        };
        let breach = self.zone_rule_violation(group);

        let reason = |slot: usize| {
            let fact = self.disk(group.slots[slot].disk);
            let state = fact.map_or(DiskState::Down, |f| f.state);
            let stalled = self.stalled_groups(group.slots[slot].disk);
            match state {
                DiskState::Up if stalled.is_some_and(|groups| groups.contains(&group.key)) => {
                    Some(Reason::Lost)
                }
                DiskState::Down if fact.is_some_and(|f| self.awaits_more_failures(f)) => None,
                DiskState::Down => Some(Reason::Lost),
                // Skip the grace period if one more failure would lose data, unless the slot is still moving
                // to this disk: that move would only start over.
                DiskState::Suspect
                    if margin == 0
                        && !self.suspects_mass_failure
                        && group.slots[slot].sources.is_empty() =>
                {
                    Some(Reason::Lost)
                }
                // The slot has to leave anyway, so there is no reason to wait for its disk.
                DiskState::Suspect
                    if fact.is_some_and(DiskFact::should_be_emptied)
                        && !self.suspects_mass_failure =>
                {
                    Some(Reason::Drain)
                }
                DiskState::Up if !group.slots[slot].sources.is_empty() => {
                    // A full disk cannot finish receiving the slot.
                    let full =
                        fact.is_some_and(|f| f.free_bytes == 0) && group.slots[slot].arriving;
                    full.then_some(Reason::Drain)
                }
                DiskState::Up if fact.is_some_and(DiskFact::should_be_emptied) => {
                    Some(Reason::Drain)
                }
                DiskState::Up if breach == Some(slot) => Some(Reason::ZoneRule),
                _ => None,
            }
        };

        let want = |slot: usize| {
            let reason = reason(slot)?;
            let hazard = Reverse(binomial(live, margin + 1));
            let rank = (
                reason != Reason::Lost,
                margin,
                hazard,
                reason,
                Reverse(group.slot_bytes),
            );
            Some(NeededMove { rank, group, slot })
        };
        (0..group.slots.len()).filter_map(want).collect()
    }

    /// Counts the slots that are readable from their own disk or from a source disk. A slot whose destination
    /// died during a move is still readable at its source.
    fn count_readable_slots(&self, group: &GroupFact) -> usize {
        let is_up = |disk: &DiskId| self.disk(*disk).is_some_and(|f| f.state == DiskState::Up);
        let is_readable =
            |s: &&SlotFact| s.piece == PieceState::Live || s.sources.iter().any(is_up);
        group.slots.iter().filter(is_readable).count()
    }

    /// Returns whether the disk went down so recently that repair should wait to see if others follow.
    fn awaits_more_failures(&self, fact: &DiskFact) -> bool {
        !self.policy.override_halt
            && is_newly_down(fact, self.snapshot.now_ms, self.policy.together_ms)
    }

    /// Returns a slot that violates the zone rule within its replica set, if any.
    fn zone_rule_violation(&self, group: &GroupFact) -> Option<usize> {
        let rule = ZoneRule::new(group.slots.len(), self.snapshot.zones);
        let row: Vec<&Candidate> = group
            .slots
            .iter()
            .filter_map(|s| self.disk(s.disk))
            .map(|f| &f.candidate)
            .collect();
        if row.len() < group.slots.len() || rule.keeps(&row) {
            return None;
        }
        (0..row.len())
            .rev()
            .find(|&slot| !rule.allows(&without_slot(&row, slot), row[slot]))
    }

    /// Chooses the destination for a slot, within the budget that its urgency allows.
    fn destination_of(&self, needed: &NeededMove<'a>) -> Destination {
        let group = needed.group;
        let reason = needed.rank.3;
        let from = group.slots[needed.slot].disk;
        let is_source_up = self.disk(from).is_some_and(|f| f.state == DiskState::Up);
        if is_source_up && !self.has_outbound_budget(from, group.slot_bytes) {
            return Destination::Later;
        }

        // If the group has fewer live pieces than a read needs, the disks that its slots are moving
        // from may lack the pieces too, and this move may take long. Give it only the budget of a
        // non-urgent move.
        let part = if group.live_pieces() < group.needed {
            BudgetShare::Half
        } else {
            BudgetShare::of(reason, needed.rank.1)
        };

        let has_budget = |to: &DiskFact| self.has_inbound_budget(to, group.slot_bytes, part);
        self.choose_destination(group, needed.slot, reason, has_budget)
    }

    /// Chooses the least loaded disk relative to its weight, under the zone rule whenever possible.
    fn choose_destination(
        &self,
        group: &GroupFact,
        moving: usize,
        reason: Reason,
        has_budget: impl Fn(&DiskFact) -> bool,
    ) -> Destination {
        let from = group.slots[moving].disk;
        let others: Vec<&Candidate> = (0..group.slots.len())
            .filter(|&slot| slot != moving)
            .filter_map(|slot| self.disk(group.slots[slot].disk).map(|f| &f.candidate))
            .collect();
        // Collect the nodes that this group's other slots are moving away from. Those nodes still
        // hold pieces of the same chunks.
        let others_sources: BTreeSet<_> = (0..group.slots.len())
            .filter(|&slot| slot != moving)
            .flat_map(|slot| &group.slots[slot].sources)
            .filter_map(|source| self.disk(*source).map(|f| &f.candidate.node))
            .collect();

        let strict = ZoneRule::new(group.slots.len(), self.snapshot.zones);
        // A slot that already has the maximum number of sources can only move back to one of them.
        let sources = &group.slots[moving].sources;
        let full = sources.len() >= MAX_SOURCES;
        let is_eligible = |f: &DiskFact, rule: &ZoneRule| {
            self.may_receive_slots(f)
                && f.candidate.disk != from
                && (!full || sources.contains(&f.candidate.disk))
                && self.loads.free_bytes_for(f.candidate.disk, reason) >= group.slot_bytes
                && rule.allows(&others, &f.candidate)
        };
        let is_source = |f: &DiskFact| others_sources.contains(&f.candidate.node);

        // The slots of a replaced disk go to its successor, and elsewhere only if the successor is not
        // eligible.
        let successor = self
            .disk(from)
            .and_then(|f| f.successor)
            .and_then(|disk| self.disk(disk));
        if let Some(successor) = successor.filter(|f| is_eligible(f, &strict)) {
            let disk = successor.candidate.disk;
            let can_start = has_budget(successor) && !is_source(successor);
            return if can_start {
                Destination::On(disk)
            } else {
                Destination::Later
            };
        }

        // Only a lost slot may be placed in violation of the zone rule.
        let rules = [
            strict,
            ZoneRule {
                per_zone: usize::MAX,
            },
        ];
        let tries = if reason == Reason::Lost { 2 } else { 1 };
        for rule in &rules[..tries] {
            let fits = |f: &&DiskFact| is_eligible(f, rule) && !is_source(f);
            let fitting: Vec<&DiskFact> = self.snapshot.disks.values().filter(fits).collect();

            // Prefer a disk below its fair share, where the slot can stay. Consider only disks with budget
            // left, so that the slot never waits for a disk that may be stalled.
            let has_fair_share = |f: &DiskFact| !self.loads.is_below_share(group.key.0, f);
            let best = fitting.iter().filter(|f| has_budget(f)).min_by(|a, b| {
                has_fair_share(a)
                    .cmp(&has_fair_share(b))
                    .then_with(|| self.loads.compare_load(group.key, a, b))
            });
            match best {
                Some(best) => return Destination::On(best.candidate.disk),
                None if !fitting.is_empty() => return Destination::Later,
                None => {}
            }
        }

        // If the only eligible disks are on nodes that other slots are moving from, wait until they have
        // released their pieces.
        let rule = &rules[tries - 1];
        if self.snapshot.disks.values().any(|f| is_eligible(f, rule)) {
            Destination::Later
        } else {
            Destination::Nowhere
        }
    }

    /// Returns whether the inbound budgets of the disk and its node allow another slot of `bytes`.
    fn has_inbound_budget(&self, to: &DiskFact, bytes: u64, part: BudgetShare) -> bool {
        let Candidate { disk, node, .. } = &to.candidate;
        let has_room =
            |under_way: u64, all: u64| fits_in_budget(under_way, bytes, part.portion_of(all), all);
        let bytes_fit = || {
            has_room(self.loads.bytes_to(*disk), self.budget.disk_bytes)
                && has_room(self.loads.bytes_to_node(node), self.budget.link_bytes)
        };

        let slots_fit =
            (self.loads.moves_to(*disk) as u64) < part.portion_of(self.budget.to_disk as u64);
        slots_fit && (part != BudgetShare::Half || bytes_fit())
    }

    /// Returns whether the outbound budgets of the disk and its node allow another slot of `bytes`.
    fn has_outbound_budget(&self, from: DiskId, bytes: u64) -> bool {
        let has_room = |under_way: u64, all: u64| fits_in_budget(under_way, bytes, all, all);
        let link = self
            .disk(from)
            .map_or(0, |f| self.loads.bytes_from_node(&f.candidate.node));
        self.loads.moves_from(from) < self.budget.from_disk
            && has_room(self.loads.bytes_from(from), self.budget.disk_bytes)
            && has_room(link, self.budget.link_bytes)
    }

    /// Charges a move to the loads of both disks, and returns the move.
    fn record_planned_move(
        &mut self,
        group: &GroupFact,
        slot: usize,
        to: DiskId,
        reason: Reason,
    ) -> PlannedMove {
        let from = group.slots[slot].disk;
        let is_source_up = self.disk(from).is_some_and(|f| f.state == DiskState::Up);
        let node = |disk: DiskId| self.disk(disk).map(|f| f.candidate.node.clone());
        self.loads.record_move(
            group,
            from,
            is_source_up.then(|| node(from)).flatten(),
            to,
            node(to),
        );

        let key = group.key;
        let row_version = group.row_version;
        PlannedMove {
            group: key,
            slot: slot as u8,
            from,
            to,
            row_version,
            reason,
        }
    }
}

/// Returns the binomial coefficient. The planner uses it to count the combinations of failures that lose
/// data, as a proxy for the expected time to loss at equal margin: a wide erasure code with one spare shard
/// is at more risk than two copies.
fn binomial(n: usize, k: usize) -> u128 {
    (0..k).fold(1, |ways, i| {
        ways * n.saturating_sub(i) as u128 / (i as u128 + 1)
    })
}

fn without_slot<'c>(row: &[&'c Candidate], slot: usize) -> Vec<&'c Candidate> {
    row.iter()
        .enumerate()
        .filter(|&(i, _)| i != slot)
        .map(|(_, c)| *c)
        .collect()
}

#[cfg(test)]
pub(crate) mod tests;

//! Rebalancing: moves slots from disks above their fair share to disks below it, when no other moves are
//! pending.

use std::collections::BTreeMap;

use wmall_proto::PoolId;

use super::{PlannedMove, Planner, Reason, without_slot};
use crate::budget::BudgetShare;
use crate::loads::DiskLoads;
use crate::snapshot::DiskFact;
use crate::zone_rule::{Candidate, ZoneRule};

impl Planner<'_> {
    /// Moves slots of fully redundant placement groups from disks above their fair share to disks below it.
    /// Such moves never have to be redone.
    ///
    /// Only if no such move is possible, now or later, does a slot move to a disk that is merely less loaded.
    /// That changes the replica sets and may unblock direct moves.
    pub(super) fn balance(&mut self, moves: &mut Vec<PlannedMove>) {
        if !self.loads.is_uneven(self.snapshot.disks.values()) {
            return;
        }

        let has_direct_move = self.plan_balancing_moves(moves, DiskLoads::move_improves_both_disks);
        if moves.is_empty() && !has_direct_move {
            self.plan_balancing_moves(moves, DiskLoads::move_improves_balance);
        }
    }

    /// Plans at most one move per placement group, between pairs of disks that the predicate
    /// accepts. Returns whether any eligible move exists, including moves that must wait.
    fn plan_balancing_moves(
        &mut self,
        moves: &mut Vec<PlannedMove>,
        is_improvement: fn(&DiskLoads, PoolId, &DiskFact, &DiskFact) -> bool,
    ) -> bool {
        let snapshot = self.snapshot;
        let mut has_eligible_move = false;
        // Caches the accepted destinations by pool and source disk. Planning a move changes the
        // loads, and clears the cache.
        let mut accepted = BTreeMap::new();
        for group in &snapshot.groups {
            let is_moving = group.is_moving();
            if !is_moving && group.live_pieces() < group.slots.len() {
                continue;
            }

            let row: Vec<&DiskFact> = group
                .slots
                .iter()
                .filter_map(|s| self.disk(s.disk))
                .collect();
            if row.len() < group.slots.len() {
                continue;
            }

            let rule = ZoneRule::new(row.len(), snapshot.zones);
            let candidates: Vec<&Candidate> = row.iter().map(|f| &f.candidate).collect();
            let better = (0..row.len()).find_map(|slot| {
                let from = row[slot];
                // Rebalancing must not continue a paused drain.
                if from.draining {
                    return None;
                }

                let pool = group.key.0;
                let destinations =
                    accepted
                        .entry((pool, from.candidate.disk))
                        .or_insert_with(|| {
                            let all = snapshot.disks.values();
                            Vec::from_iter(all.filter(|to| {
                                self.may_receive_slots(to)
                                    && is_improvement(&self.loads, pool, from, to)
                            }))
                        });

                let others = without_slot(&candidates, slot);
                let fits = |to: &&DiskFact| {
                    self.loads
                        .free_bytes_for(to.candidate.disk, Reason::Balance)
                        >= group.slot_bytes
                        && rule.allows(&others, &to.candidate)
                };
                let fitting: Vec<&DiskFact> = destinations.iter().copied().filter(fits).collect();

                // A placement group that is already moving may allow a move later. Its move in flight is
                // already counted in the destination's load.
                has_eligible_move |= !fitting.is_empty();
                if is_moving || !self.has_outbound_budget(from.candidate.disk, group.slot_bytes) {
                    return None;
                }

                let has_budget = |to: &&&DiskFact| {
                    self.has_inbound_budget(to, group.slot_bytes, BudgetShare::Half)
                };
                let best = fitting.iter().filter(has_budget);
                let best = best.min_by(|a, b| self.loads.compare_load(group.key, a, b))?;
                Some((slot, best.candidate.disk))
            });

            if let Some((slot, to)) = better {
                moves.push(self.record_planned_move(group, slot, to, Reason::Balance));
                accepted.clear();
            }
        }
        has_eligible_move
    }
}

//! Moves slots off disks that are nearly full to disks with room, whatever their weights.

use std::collections::BTreeMap;

use wmall_proto::DiskId;

use super::{PlannedMove, Planner, Reason, without_slot};
use crate::budget::BudgetShare;
use crate::snapshot::{DiskFact, DiskState, GroupFact};
use crate::zone_rule::ZoneRule;

impl<'a> Planner<'a> {
    /// Returns the bytes by which the slots of each nearly full disk exceed what rebalancing would put there.
    ///
    /// The slots' sizes decide, and not the disk's report. A disk stays full for some minutes after a slot
    /// has left, and must not give away all its slots meanwhile.
    fn excess_bytes(&self, usable: &BTreeMap<DiskId, u64>) -> BTreeMap<DiskId, u64> {
        let is_full =
            |fact: &DiskFact| fact.state == DiskState::Up && !fact.draining && fact.free_bytes == 0;

        let mut assigned = BTreeMap::new();
        for group in &self.snapshot.groups {
            for slot in &group.slots {
                if self.disk(slot.disk).is_some_and(is_full) {
                    *assigned.entry(slot.disk).or_insert(0u64) += group.slot_bytes;
                }
            }
        }

        let excess = |(disk, bytes): (DiskId, u64)| {
            let [limit, _] = DiskFact::headroom(*usable.get(&disk)?, 0);
            Some((disk, bytes.checked_sub(limit)?))
        };
        assigned.into_iter().filter_map(excess).collect()
    }

    /// Plans moves until the slots of each disk fit in it. `usable` has the usable capacity of each disk. A
    /// slot that no other disk can take stays, and is not counted as stuck.
    pub(super) fn hand_off(
        &mut self,
        usable: &BTreeMap<DiskId, u64>,
        moves: &mut Vec<PlannedMove>,
    ) {
        let mut excess = self.excess_bytes(usable);
        if excess.is_empty() {
            return;
        }

        for group in &self.snapshot.groups {
            let is_busy = group.is_moving() || moves.iter().any(|one| one.group == group.key);
            if is_busy || group.slot_bytes == 0 || group.live_pieces() < group.needed {
                continue;
            }

            let planned = group.slots.iter().enumerate().find_map(|(slot, fact)| {
                excess.get(&fact.disk).filter(|bytes| **bytes > 0)?;
                Some((slot, fact.disk, self.disk_with_room(group, slot)?))
            });
            if let Some((slot, from, to)) = planned {
                excess
                    .entry(from)
                    .and_modify(|bytes| *bytes = bytes.saturating_sub(group.slot_bytes));
                moves.push(self.record_planned_move(group, slot, to, Reason::Drain));
            }
        }
    }

    /// Returns the disk with the most room that can take the slot now.
    fn disk_with_room(&self, group: &'a GroupFact, slot: usize) -> Option<DiskId> {
        let from = group.slots[slot].disk;
        if !self.has_outbound_budget(from, group.slot_bytes) {
            return None;
        }

        let candidate = |disk| self.disk(disk).map(|fact| &fact.candidate);
        let row: Option<Vec<_>> = group.slots.iter().map(|s| candidate(s.disk)).collect();
        let others = without_slot(&row?, slot);
        let rule = ZoneRule::new(group.slots.len(), self.snapshot.zones);

        let room = |to: &DiskFact| self.loads.free_bytes_for(to.candidate.disk, Reason::Drain);
        let can_take = |to: &&DiskFact| {
            self.may_receive_slots(to)
                && room(to) >= group.slot_bytes
                && rule.allows(&others, &to.candidate)
                && self.has_inbound_budget(to, group.slot_bytes, BudgetShare::Half)
        };
        let eligible = self.snapshot.disks.values().filter(can_take);
        Some(eligible.max_by_key(|to| room(to))?.candidate.disk)
    }
}

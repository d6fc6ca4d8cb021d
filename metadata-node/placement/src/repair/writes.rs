//! Gives the placement groups that reject writes a write quorum again.
//!
//! A new disk accepts writes as soon as it has the slot, so these moves wait for nothing: not for the budget, not for
//! an operator after a mass failure, and not for the group's old chunks to be readable. The previous disk stays the
//! slot's source.

use std::collections::BTreeSet;

use super::{Destination, Planner};
use crate::plan::{PlannedMove, Reason};
use crate::snapshot::{DiskState, GroupFact};

impl Planner<'_> {
    /// Moves one slot of each unwritable group off a disk that is down.
    pub(super) fn restore_write_quorums(&mut self) -> Vec<PlannedMove> {
        let snapshot = self.snapshot;
        let receivers = snapshot
            .disks
            .values()
            .filter(|fact| self.may_receive_slots(fact));
        let nodes = BTreeSet::from_iter(receivers.map(|fact| &fact.candidate.node)).len();

        let mut moves = Vec::new();
        for group in &snapshot.groups {
            // A leader that is cut off from most nodes cannot gain a quorum by moving slots.
            let quorum = group.slots.len().min(group.needed + 1);
            if self.conditions.unwritable.contains(&group.key) && nodes >= quorum {
                moves.extend(self.move_one_down_slot(group));
            }
        }
        moves
    }

    fn move_one_down_slot(&mut self, group: &GroupFact) -> Option<PlannedMove> {
        let is_down = |slot: &usize| {
            let fact = self.disk(group.slots[*slot].disk);
            fact.is_none_or(|fact| fact.state == DiskState::Down)
        };
        let with_destination =
            |slot| match self.choose_destination(group, slot, Reason::Lost, |_| true) {
                Destination::On(to) => Some((slot, to)),
                Destination::Later | Destination::Nowhere => None,
            };

        let (slot, to) = (0..group.slots.len())
            .filter(is_down)
            .find_map(with_destination)?;
        Some(self.record_planned_move(group, slot, to, Reason::Lost))
    }
}

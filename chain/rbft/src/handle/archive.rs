//! Tracks the height up to which each validator has seen the chain archived. These reports are not
//! signed, so a validator may report only its own height, and cannot relay another's.

use crate::durable::Record;
use crate::ids::{Epoch, Sequence};
use crate::signature::PublicKey;
use crate::state::archive::ArchivedHeights;
use crate::state::member::ReplicaContext;

/// Records the archived heights of this replica and its peers.
pub(crate) struct ArchiveHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) archive: &'a mut ArchivedHeights,
}

impl ArchiveHandler<'_> {
    /// Raises and persists this replica's archived height. Returns false if the height did not increase.
    pub(crate) fn raise_own_archived_height(&mut self, sequence: Sequence) -> bool {
        let is_raised = self.archive.raise_own_height(sequence);
        if is_raised {
            self.member.persist(Record::Archived(sequence));
            self.record_own_height();
        }
        is_raised
    }

    /// Adds this replica's own archived height, which survives restarts, to the validators'
    /// reports. The height that F + 1 of those reports reach is the agreed archived height.
    pub(crate) fn record_own_height(&mut self) {
        if let Some(seat) = self.member.own_validator_index() {
            self.archive.record_height(
                seat,
                self.archive.own_height(),
                &self.member.durable_state().set,
            );
        }
    }

    /// Records the archived height that a validator of the current epoch reports.
    pub(crate) fn record_peer_height(
        &mut self,
        from: &PublicKey,
        epoch: Epoch,
        persisted: Sequence,
    ) {
        let set = &self.member.durable_state().set;
        if let Some(seat) = set.seat_of(from).filter(|_| epoch == set.epoch()) {
            self.archive.record_height(seat, persisted, set);
        }
    }
}

//! Indexing of compaction copies, which is only needed during journal replay.

use wmall_journal::Position;
use wmall_kv::StoreError;

use super::{Index, IndexBatch, IndexEntry, PieceLocation, PieceState};
use crate::disk::piece::PieceHeader;

impl Index {
    /// Indexes a compaction copy during replay. The original record may be gone.
    ///
    /// The piece's retention timestamp is raised to at least that of the copy. A shard takes its slot from
    /// the copy, since an older record for another slot may still be in the journal without its tombstone.
    pub(super) fn replay_copy(
        &mut self,
        batch: &mut IndexBatch,
        header: &PieceHeader,
        position: Position,
        length: u32,
    ) -> Result<(), StoreError> {
        let held = self.entry(batch, &header.key())?;
        let held = held.map(|held| held.held_for(header.upload, self.tracks_leases));

        match held {
            Some(held)
                if held.location.position >= position || held.location.supersedes(header) =>
            {
                self.put_entry(batch, &header.key(), held);
                Ok(())
            }
            Some(held) if header.shard.is_some() => {
                self.replace_with_copied_shard(batch, header, held, position, length)
            }
            Some(held) => self.relocate(batch, &header.key(), held, position),
            // The original's segment was deleted, so take the retention timestamp from the copy's upload.
            None => self.insert(batch, header, position, length).map(drop),
        }
    }

    /// Replaces an entry's location and shard details with those of a copied shard, keeping its state and
    /// retention timestamp.
    fn replace_with_copied_shard(
        &mut self,
        batch: &mut IndexBatch,
        header: &PieceHeader,
        mut held: IndexEntry,
        position: Position,
        length: u32,
    ) -> Result<(), StoreError> {
        let trash = held.location.state == PieceState::Trash;
        if !trash {
            self.subtract_from_counts(&held.location);
        }

        let PieceHeader {
            slot,
            shard,
            row_version,
            ..
        } = *header;
        held.location = PieceLocation {
            position,
            length,
            slot,
            shard,
            row_version,
            state: held.location.state,
        };

        if !trash {
            self.add_to_counts(&held.location);
        }
        self.put_entry(batch, &header.key(), held);
        Ok(())
    }
}

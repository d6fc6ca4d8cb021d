//! Tracks which peers report having which batches on disk, including batches that this replica has not
//! received.
//!
//! Only a bounded number of each peer's most recent reports is kept.

use std::collections::BTreeMap;

use crate::ids::{Digest, Seat};

/// Peers' reports of stored batches, indexed by batch and by peer.
#[derive(Debug, Default)]
pub(crate) struct StoredBatchReports {
    /// For each batch, the peers that reported it, with each report's serial number.
    by_batch: BTreeMap<Digest, BTreeMap<Seat, u64>>,
    /// For each peer, the batches that it reported, by serial number.
    by_seat: BTreeMap<Seat, BTreeMap<u64, Digest>>,
    /// Serial number of the latest report.
    last_serial: u64,
}

impl StoredBatchReports {
    /// Records that a peer has a batch. A repeated report becomes the most recent one. Returns how many peers
    /// have the batch.
    pub(crate) fn add(&mut self, seat: Seat, digest: Digest) -> usize {
        self.last_serial += 1;
        let own = self.by_seat.entry(seat).or_default();
        let seats = self.by_batch.entry(digest).or_default();
        if let Some(before) = seats.insert(seat, self.last_serial) {
            own.remove(&before);
        }

        own.insert(self.last_serial, digest);
        seats.len()
    }

    /// Evicts a peer's oldest reports until `limit` remain. Returns the batches whose reports were evicted.
    pub(crate) fn evict_oldest_reports(&mut self, seat: Seat, limit: usize) -> Vec<Digest> {
        let Some(own) = self.by_seat.get_mut(&seat) else {
            return Vec::new();
        };
        let excess = own.len().saturating_sub(limit);
        let oldest = std::iter::from_fn(|| own.pop_first());
        let oldest: Vec<Digest> = oldest.take(excess).map(|(_, digest)| digest).collect();

        for digest in &oldest {
            if let Some(seats) = self.by_batch.get_mut(digest) {
                seats.remove(&seat);
                if seats.is_empty() {
                    self.by_batch.remove(digest);
                }
            }
        }

        oldest
    }

    /// Removes all reports of a batch.
    pub(crate) fn remove_reports_of_batch(&mut self, digest: &Digest) {
        for (seat, order) in self.by_batch.remove(digest).unwrap_or_default() {
            if let Some(own) = self.by_seat.get_mut(&seat) {
                own.remove(&order);
            }
        }
    }

    /// Returns how many peers have reported the batch.
    pub(crate) fn count_peers_with_batch(&self, digest: &Digest) -> usize {
        self.by_batch.get(digest).map_or(0, BTreeMap::len)
    }

    /// Returns the peers that have reported the batch.
    pub(crate) fn peers_with_batch(&self, digest: &Digest) -> impl Iterator<Item = Seat> + '_ {
        self.by_batch
            .get(digest)
            .into_iter()
            .flat_map(BTreeMap::keys)
            .copied()
    }

    /// Removes all reports.
    pub(crate) fn clear(&mut self) {
        self.by_batch.clear();
        self.by_seat.clear();
    }

    /// Returns the number of entries, to check the memory bound.
    pub(crate) fn size(&self) -> usize {
        let all: usize = self.by_seat.values().map(BTreeMap::len).sum();
        all.max(self.by_batch.len())
    }

    /// Returns the number of reports kept for a peer.
    #[cfg(feature = "testing")]
    pub(crate) fn count_reports_from_peer(&self, seat: Seat) -> usize {
        self.by_seat.get(&seat).map_or(0, BTreeMap::len)
    }

    /// Checks that the two indexes agree.
    #[cfg(feature = "testing")]
    pub(crate) fn check_indexes(&self) -> Result<(), String> {
        let by_batch = self.by_batch.iter().flat_map(|(digest, seats)| {
            seats
                .iter()
                .map(move |(seat, order)| (*seat, *order, *digest))
        });
        let by_seat = self.by_seat.iter().flat_map(|(seat, own)| {
            own.iter()
                .map(move |(order, digest)| (*seat, *order, *digest))
        });

        let mut by_batch: Vec<_> = by_batch.collect();
        by_batch.sort_unstable();
        if by_batch.iter().copied().eq(by_seat) {
            Ok(())
        } else {
            Err(format!("the indexes of batch reports disagree: {self:?}"))
        }
    }
}

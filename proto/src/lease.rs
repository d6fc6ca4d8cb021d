//! Upload leases, which let disks delete the pieces of a finished or abandoned upload within minutes
//! (docs/design/storage.md). Internal and unstable.
//!
//! A client marks its upload id as *leased*. Such an upload may commit only until the **lease fence** passes its start
//! time, unless the client has extended the lease. A short upload therefore needs no request and no record.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};

use crate::UploadId;

/// Age of an upload at which its client first extends the lease, in milliseconds.
pub const EXTEND_AFTER_MS: u64 = 5_000;
/// Longest interval at which a client extends a lease again, in milliseconds.
pub const EXTEND_EVERY_MS: u64 = 60_000;
/// How long an extension lasts, in milliseconds.
pub const EXTENSION_MS: u64 = 600_000;
/// The longest time for which an upload that makes progress holds the upload fence back, in milliseconds.
pub const MAX_UPLOAD_MS: u64 = 90 * 86_400_000;

/// The bytes after the start time that mark an upload id as leased.
const LEASE_MARK: [u8; 4] = *b"leas";

impl UploadId {
    /// Creates the id of a leased upload that starts at `now_ms`.
    #[doc(hidden)]
    pub fn leased(now_ms: u64, random: [u8; 6]) -> Self {
        let mut tail = [0; 10];
        tail[..4].copy_from_slice(&LEASE_MARK);
        tail[4..].copy_from_slice(&random);
        Self::new(now_ms, tail)
    }

    /// Returns whether the upload's client extends its lease when it needs more time.
    #[doc(hidden)]
    pub fn is_leased(&self) -> bool {
        self.0[6..10] == LEASE_MARK
    }
}

/// A client's change to the lease of its upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum LeaseChange {
    /// Lets the upload commit for another [`EXTENSION_MS`].
    Extend,
    /// Keeps the pieces until the upload fence, so that another process can resume the upload.
    KeepForResuming,
    /// Ends an extension, because the upload was rejected or aborted.
    End,
    /// Like `Extend`, and says that the upload has advanced. The upload fence then waits for another grace period.
    RecordProgress,
}

/// The start times of the leased uploads that may still commit.
///
/// A copy never becomes unsafe: an upload that it excludes cannot be extended later.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct OpenLeases {
    /// When the cluster reached the feature level of leases. Only the upload fence expires earlier uploads.
    pub enabled_ms: u64,
    /// The lease fence.
    pub fence_ms: u64,
    /// Start times of the uploads whose leases are extended, in ascending order.
    pub extended_ms: Vec<u64>,
}

impl OpenLeases {
    /// Returns whether a leased upload that started within `starts` may still commit.
    pub fn may_commit(&self, starts: RangeInclusive<u64>) -> bool {
        let first = self.extended_ms.partition_point(|ms| ms < starts.start());
        let is_extended = self
            .extended_ms
            .get(first)
            .is_some_and(|ms| starts.contains(ms));

        *starts.start() < self.enabled_ms || *starts.end() >= self.fence_ms || is_extended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leased_id_keeps_its_start_time() {
        let leased = UploadId::leased(1_700_000_000_123, [7; 6]);

        assert!(leased.is_leased());
        assert_eq!(leased.started_ms(), 1_700_000_000_123);
        assert!(!UploadId::new(1_700_000_000_123, [7; 10]).is_leased());
    }

    #[test]
    fn only_young_extended_and_earlier_uploads_may_commit() {
        let leases = OpenLeases {
            enabled_ms: 10,
            fence_ms: 100,
            extended_ms: vec![30, 60],
        };

        for open in [9..=9, 9..=20, 30..=30, 20..=40, 60..=99, 70..=100] {
            assert!(leases.may_commit(open.clone()), "{open:?}");
        }
        for closed in [10..=29, 31..=59, 61..=99] {
            assert!(!leases.may_commit(closed.clone()), "{closed:?}");
        }
    }
}

//! The metadata backups that data nodes keep: their names, their messages and their retention. Internal and unstable.
//!
//! A backup is one encrypted file, which holds a Raft snapshot and the log after it. The leader keeps appending to it,
//! and starts another after each snapshot.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};

use crate::MetadataAddress;

/// The code of the health finding about these backups.
pub const NO_BACKUP: &str = "NO_BACKUP";
/// The most bytes that one request appends or reads.
pub const BACKUP_PART_BYTES: usize = 1 << 20;
/// The most complete backups that a data node keeps.
const MAX_BACKUPS_KEPT: usize = 8;
/// A data node's complete backups together take at most this multiple of the newest, or `MIN_BYTES_KEPT`.
const SIZE_MULTIPLE_KEPT: u64 = 4;
const MIN_BYTES_KEPT: u64 = 256 << 20;

/// Identifies a backup. Later backups compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct BackupName {
    /// The first replica set version of the metadata's incarnation, which grows with each restore.
    pub incarnation: u64,
    /// The log index of the snapshot, or 0 if the backup has the whole log instead.
    pub base: u64,
    /// The earliest time to which the backup can restore.
    pub from_ms: u64,
    pub nonce: u64,
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            incarnation,
            base,
            from_ms,
            nonce,
        } = self;
        write!(f, "{incarnation}-{base}-{from_ms}-{nonce}.backup")
    }
}

impl FromStr for BackupName {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let fields = text.strip_suffix(".backup").ok_or(())?.split('-');
        let numbers: Result<Vec<u64>, _> = fields.map(str::parse).collect();
        match numbers.map_err(drop)?[..] {
            [incarnation, base, from_ms, nonce] => Ok(Self {
                incarnation,
                base,
                from_ms,
                nonce,
            }),
            _ => Err(()),
        }
    }
}

/// A backup as a data node lists it. Only the name is authenticated, by the backup's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BackupFile {
    pub name: BackupName,
    pub bytes: u64,
    /// The index of its last log entry.
    pub last_index: u64,
    /// Whether it has its whole snapshot, and has once caught up with the log.
    pub is_complete: bool,
}

/// A request to a data node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum BackupRequest {
    /// Makes these bytes the end of a backup, which is then as described. Safe to repeat.
    Append(BackupFile, Vec<u8>),
    /// Tells a node without a leader where the metadata nodes are. A node with a leader responds `AlreadyExists`.
    Announce(Vec<MetadataAddress>),
    List,
    /// Reads a part of a backup from this offset.
    Read(BackupName, u64),
}

/// Returns the backups that a data node deletes, when the leader has begun or completed `current`.
pub fn backups_to_prune(stored: &[BackupFile], current: &BackupFile) -> Vec<BackupName> {
    let mut others = Vec::from_iter(stored.iter().filter(|one| one.name != current.name));
    others.sort_by_key(|one| {
        std::cmp::Reverse((one.name.incarnation, one.name.base, one.last_index))
    });

    let mut kept = Vec::from_iter(current.is_complete.then_some(current));
    // An incomplete backup may hold the only copy of some entries, until a later one is complete.
    let mut keeps_incomplete = !current.is_complete;
    let mut pruned = Vec::new();
    for one in others {
        let is_contained = kept.iter().any(|other| {
            (other.name.incarnation, other.name.base) == (one.name.incarnation, one.name.base)
                && other.last_index >= one.last_index
        });
        let has_room = kept.first().is_none_or(|newest| {
            let total = kept.iter().map(|other| other.bytes).sum::<u64>() + one.bytes;
            kept.len() < MAX_BACKUPS_KEPT
                && total <= MIN_BYTES_KEPT.max(SIZE_MULTIPLE_KEPT * newest.bytes)
        });

        if one.is_complete && has_room && !is_contained {
            kept.push(one);
        } else if one.is_complete || !std::mem::take(&mut keeps_incomplete) {
            pruned.push(one.name);
        }
    }
    pruned
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Each step is a leader that may see a new snapshot, and may fail before its backup is complete.
        #[test]
        fn pruning_bounds_the_space_and_keeps_the_newest_complete_backup(
            steps in prop::collection::vec((0..2u64, 1..200u64 << 20, any::<bool>()), 1..40),
        ) {
            let mut stored: Vec<BackupFile> = Vec::new();
            let mut base = 0;
            let mut newest = None;

            for (nonce, (advance, bytes, completes)) in (0..).zip(steps) {
                base += advance;
                let name = BackupName { incarnation: 0, base, from_ms: 0, nonce };
                prop_assert_eq!(name.to_string().parse(), Ok(name));

                for is_complete in [false, completes] {
                    let current = BackupFile { name, bytes, last_index: nonce, is_complete };
                    let pruned = backups_to_prune(&stored, &current);
                    stored.retain(|one| one.name != name && !pruned.contains(&one.name));
                    stored.push(current);
                    newest = is_complete.then_some(current).or(newest);

                    prop_assert!(newest.is_none_or(|newest| stored.contains(&newest)));
                    prop_assert!(stored.len() <= MAX_BACKUPS_KEPT + 2);
                    let complete: u64 = stored.iter().filter(|one| one.is_complete).map(|one| one.bytes).sum();
                    prop_assert!(complete <= MIN_BYTES_KEPT.max(4 * newest.map_or(0, |one| one.bytes)));
                }
            }
        }
    }
}

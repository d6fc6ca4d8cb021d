//! The identity record of a metadata node's data directory: its Raft id and incarnation.
//!
//! The record is written last during initialisation, so a directory that has one is complete. It is never
//! rewritten.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use wmall_proto::{Incarnation, Role};
use wmall_runtime::folder::write_durably;

/// Name of the identity record's file in the data directory.
const IDENTITY_RECORD_FILE: &str = "born.json";
const IDENTITY_RECORD_VERSION: u32 = 2;

/// Identifies the member that a data directory belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MemberIdentity {
    /// Raft id.
    pub(crate) id: u64,
    /// Incarnation assigned when the data directory was created.
    pub(crate) incarnation: Incarnation,
}

/// The contents of `born.json`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct IdentityRecord {
    version: u32,
    role: Role,
    id: u64,
    incarnation: Incarnation,
}

/// Whether the first release created this data directory.
pub fn is_format_1(data_dir: &Path) -> bool {
    let record = fs::read(data_dir.join(IDENTITY_RECORD_FILE))
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok());
    record.is_some_and(|record: serde_json::Value| {
        record["version"] == 1 && record["role"] == "metadata"
    })
}

impl MemberIdentity {
    /// Creates an identity with a new random incarnation.
    pub(crate) fn new(id: u64) -> Self {
        Self {
            id,
            incarnation: Incarnation(wmall_runtime::random::bytes()),
        }
    }

    /// Derives the identity of a member of a restored cluster.
    ///
    /// Every member must know the others' incarnations before any of them runs. Each incarnation is therefore
    /// derived from the member's id and from `life`, the cluster incarnation that the first member generated.
    pub(crate) fn for_restored_cluster(id: u64, life: Incarnation) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("wmall.member.restored.v1");
        hasher.update(&life.0);
        hasher.update(&id.to_le_bytes());
        let mut incarnation = [0; 16];
        hasher.finalize_xof().fill(&mut incarnation);

        Self {
            id,
            incarnation: Incarnation(incarnation),
        }
    }

    /// Loads the identity record of a data directory. Returns `None` if the directory has none.
    pub(crate) fn load(data_dir: &Path) -> io::Result<Option<Self>> {
        let bytes = match fs::read(data_dir.join(IDENTITY_RECORD_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read?,
        };

        let record: IdentityRecord = serde_json::from_slice(&bytes)?;
        if record.version != IDENTITY_RECORD_VERSION || record.role != Role::Metadata {
            let found = format!(
                "{IDENTITY_RECORD_FILE} has unsupported version {} or role {}",
                record.version, record.role
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, found));
        }

        Ok(Some(Self {
            id: record.id,
            incarnation: record.incarnation,
        }))
    }

    /// Writes the record durably.
    pub(crate) fn save(&self, data_dir: &Path) -> io::Result<()> {
        let Self { id, incarnation } = *self;
        let record = IdentityRecord {
            version: IDENTITY_RECORD_VERSION,
            role: Role::Metadata,
            id,
            incarnation,
        };
        let mut text = serde_json::to_vec(&record)?;
        text.push(b'\n');
        write_durably(data_dir, IDENTITY_RECORD_FILE, &text, 0o644)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_round_trips_and_rejects_other_versions() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(MemberIdentity::load(folder.path()).unwrap(), None);

        let born = MemberIdentity::new(7);
        born.save(folder.path()).unwrap();
        assert_eq!(MemberIdentity::load(folder.path()).unwrap(), Some(born));

        let path = folder.path().join(IDENTITY_RECORD_FILE);
        let text = fs::read_to_string(&path)
            .unwrap()
            .replace("\"version\":2", "\"version\":1");
        fs::write(&path, text).unwrap();
        assert!(MemberIdentity::load(folder.path()).is_err());

        let of = |id, life: u8| {
            MemberIdentity::for_restored_cluster(id, Incarnation([life; 16])).incarnation
        };
        assert_eq!(of(1, 7), of(1, 7));
        assert!(of(1, 7) != of(2, 7) && of(1, 7) != of(1, 8));
    }
}

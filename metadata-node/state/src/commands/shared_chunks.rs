//! Finds the bytes that a replaced version shares with its successor, so that a growing file is charged once.
//!
//! The successor is charged for the shared bytes, because it expires later than the version that it
//! replaced. Only the bucket's administrator can change that order, and the administrator could
//! also raise the quota.

use wmall_kv::StoreError;
use wmall_proto::ChunkId;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::file::ObjectRecord;
use wmall_proto::release::SHARED_VERSIONS;
use wmall_proto::versions::Versioning;

use crate::command::FileCommit;
use crate::context::{CommandError, Context};
use crate::keys;

/// Maximum number of chunk lists that one commit compares.
const MAX_CHUNK_LISTS_COMPARED: usize = 64;

impl Context<'_> {
    /// Returns the size of the full chunks that a file has at the same positions as the object that it replaces. The
    /// file consists of the chunk lists `parts`, followed by `rest`.
    pub(crate) fn bytes_shared_with_replaced_object(
        &self,
        file: &FileCommit,
        parts: &[u64],
        rest: &[ChunkId],
    ) -> Result<u64, CommandError> {
        let place = file
            .object
            .as_ref()
            .filter(|_| self.derived.counters.feature_level >= SHARED_VERSIONS);
        let Some((bucket, name)) = place else {
            return Ok(0);
        };

        let old = self
            .txn
            .get::<ObjectRecord>(&keys::object_key(bucket, name))?;
        let Some(old) = old.filter(|old| old.file != file.id) else {
            return Ok(0);
        };

        let (stored, _) = self.file_record_and_key(&old.file)?;
        // Shared bytes are charged only to the newer version. With versioning, any writer could
        // delete that version first and leave the bytes uncharged, so no bytes count as shared.
        if stored.record.chunk_size != file.chunk_size
            || self.txn.versioning(bucket)? != Versioning::Off
        {
            return Ok(0);
        }

        let list = |number: &u64| {
            self.txn
                .get::<Vec<ChunkId>>(&keys::chunk_list_key(*number))
                .map(Option::unwrap_or_default)
        };
        let full = (old.size.min(file.size) / u64::from(file.chunk_size)) as usize;
        let mut shared = 0;
        for (at, number) in stored.lists.iter().enumerate().take(
            full.div_ceil(MAX_CHUNKS_PER_COMMIT)
                .min(MAX_CHUNK_LISTS_COMPARED),
        ) {
            let new = parts.get(at).map_or_else(|| Ok(rest.to_vec()), list)?;
            let count = MAX_CHUNKS_PER_COMMIT.min(full - at * MAX_CHUNKS_PER_COMMIT);
            shared += list(number)?
                .into_iter()
                .zip(new)
                .take(count)
                .filter(|(old, new)| old == new)
                .count() as u64;
        }
        Ok(shared * u64::from(file.chunk_size))
    }

    /// Returns how many bytes of the noncurrent version under `key` are exempt from the bucket's
    /// quota, because it shares them with the object that replaced it.
    pub(crate) fn bytes_shared_with_successor(&self, key: &[u8]) -> Result<u64, StoreError> {
        Ok(self.txn.get(&keys::shared_bytes_key(key))?.unwrap_or(0))
    }
}

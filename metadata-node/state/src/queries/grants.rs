//! Answers whether read grants are enforced, who may read a file, and which chunks a grant covers.

use wmall_kv::StoreError;
use wmall_proto::grant::{Enforcement, GRANT_CHUNKS, GrantKey};
use wmall_proto::identity::Scope;
use wmall_proto::{ChunkId, FileId};

use super::QueryError;
use crate::commands::grants::Policy;
use crate::lists::StoredFile;
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of a file's buckets that are searched for a public one.
const MAX_BUCKETS: usize = 256;

impl State {
    fn grant_policy(&self) -> Result<Option<Policy>, StoreError> {
        Ok(self
            .store
            .get(keys::GRANTS)?
            .as_deref()
            .map(decode::<Policy>)
            .transpose()?
            .filter(|policy| policy.is_wanted))
    }

    /// Returns the current key, if grants are enforced. Read it before the scopes that a grant depends on, so that a
    /// grant based on earlier scopes has an earlier key.
    pub fn grant_key(&self) -> Result<Option<GrantKey>, StoreError> {
        let ready = self.grant_policy()?.filter(|policy| policy.cursor.is_none());
        Ok(ready.and_then(|policy| Some(GrantKey::derive(&policy.secret?, policy.epoch))))
    }

    /// Returns whether grants are enforced.
    pub fn enforcement(&self) -> Result<Enforcement, StoreError> {
        Ok(match self.grant_policy()? {
            None => Enforcement::Off,
            Some(Policy { cursor: Some(_), .. }) => Enforcement::Indexing,
            Some(_) => Enforcement::On,
        })
    }

    /// Returns whether one of the scopes covers a bucket that refers to the file. A file without a name needs a scope
    /// on all buckets.
    pub fn is_readable(&self, file: &FileId, scopes: &[Scope]) -> Result<bool, StoreError> {
        for scope in scopes {
            let Some(bucket) = &scope.bucket else { return Ok(true) };
            if !self.store.scan(&keys::references_in(file, bucket), None, 1)?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a public bucket refers to the file; with `as_object`, only a current object counts.
    pub fn is_published(&self, file: &FileId, as_object: bool) -> Result<bool, StoreError> {
        let (prefix, mut after) = (keys::references(file), None::<Vec<u8>>);
        for _ in 0..MAX_BUCKETS {
            let next = self.store.scan(&prefix, after.as_deref(), 1)?.pop();
            let Some(bucket) = next.and_then(|(key, _)| keys::bucket_in(&key[prefix.len() - 1..])) else {
                break;
            };
            let objects = [&keys::references_in(file, &bucket)[..], b"o"].concat();
            if self.store.get(&keys::public(&bucket))?.is_some()
                && !(as_object && self.store.scan(&objects, None, 1)?.is_empty())
            {
                return Ok(true);
            }
            after = Some([&prefix, bucket.as_str().as_bytes(), &[1]].concat());
        }
        Ok(false)
    }

    /// Returns the chunks of one grant, starting at the number `first`. The manifest blocks follow the last chunk.
    pub fn chunks_to_grant(&self, file: &FileId, first: u64) -> Result<Vec<ChunkId>, QueryError> {
        let (StoredFile { record, lists }, wanted) = (self.stored_file(file)?, GRANT_CHUNKS as usize);
        let mut chunks = self.file_page(file, first)?.chunks;
        chunks.truncate(wanted);
        let Some(skipped) = (first + chunks.len() as u64).checked_sub(record.chunk_count()) else {
            return Ok(chunks);
        };
        if wmall_manifest::has_blocks(record.size, record.chunk_size) {
            for list in lists.iter().skip(skipped as usize).take(wanted - chunks.len()) {
                let ids =
                    self.store.get(&keys::list(*list))?.as_deref().map(decode::<Vec<ChunkId>>).transpose()?;
                chunks.extend(ids.and_then(|mut ids| ids.pop()));
            }
        }
        Ok(chunks)
    }

    /// Returns whether deletion is held after a restore, and the metadata has no record of any of the chunks.
    pub fn are_lost(&self, chunks: &[ChunkId]) -> Result<bool, StoreError> {
        for pool in self.topology().pools.keys() {
            for chunk in chunks {
                if self.store.get(&keys::chunk(*pool, chunk))?.is_some() {
                    return Ok(false);
                }
            }
        }
        Ok(self.read().counters.deletion_held)
    }
}

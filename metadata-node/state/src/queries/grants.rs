//! Answers whether read grants are enforced, who may read a file, and which chunks a grant covers.

use wmall_kv::StoreError;
use wmall_proto::chunk::ChunkRecord;
use wmall_proto::file::{FilePage, Pin};
use wmall_proto::grant::{Enforcement, GRANT_CHUNKS, GrantKey};
use wmall_proto::identity::Scope;
use wmall_proto::{BucketName, ChunkId, FileId, NodeName};

use super::QueryError;
use crate::commands::grants::GrantPolicy;
use crate::lists::StoredFile;
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of a file's buckets that are searched.
const MAX_BUCKETS_SEARCHED: usize = 256;

impl State {
    fn grant_policy(&self) -> Result<Option<GrantPolicy>, StoreError> {
        Ok(self
            .store
            .get(keys::GRANT_POLICY_KEY)?
            .as_deref()
            .map(decode::<GrantPolicy>)
            .transpose()?
            .filter(|policy| policy.is_wanted))
    }

    /// Returns the key for issuing read grants, if grants are enforced.
    ///
    /// Call this before reading the user's scopes. Changing scopes also changes the key, so a grant
    /// that is based on outdated scopes then has an outdated key too.
    pub fn grant_key(&self) -> Result<Option<GrantKey>, StoreError> {
        let ready = self
            .grant_policy()?
            .filter(|policy| policy.cursor.is_none());
        Ok(ready.and_then(|policy| Some(GrantKey::derive(&policy.secret?, policy.epoch))))
    }

    /// Returns whether the index of references is being built.
    pub fn is_indexing(&self) -> Result<bool, StoreError> {
        Ok(self
            .store
            .get(keys::GRANT_POLICY_KEY)?
            .as_deref()
            .map(decode::<GrantPolicy>)
            .transpose()?
            .is_some_and(|policy| policy.cursor.is_some()))
    }

    /// Returns whether grants are enforced.
    pub fn enforcement(&self) -> Result<Enforcement, StoreError> {
        Ok(match self.grant_policy()? {
            None => Enforcement::Off,
            Some(GrantPolicy {
                cursor: Some(_), ..
            }) => Enforcement::Indexing,
            Some(_) => Enforcement::On,
        })
    }

    /// Returns whether one of the scopes covers a bucket that refers to the file. A file without a name needs a scope
    /// on all buckets.
    pub fn is_readable(&self, file: &FileId, scopes: &[Scope]) -> Result<bool, StoreError> {
        for scope in scopes {
            let Some(bucket) = &scope.bucket else {
                return Ok(true);
            };
            if self.refers_to_file(bucket, "", file)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a public bucket refers to the file; with `as_object`, only a current object counts.
    pub fn is_published(&self, file: &FileId, as_object: bool) -> Result<bool, StoreError> {
        let kind = if as_object { "o" } else { "" };
        let publishes = |bucket: &BucketName| {
            Ok(self.is_public_and_not_blocked(bucket)?
                && self.refers_to_file(bucket, kind, file)?)
        };
        Ok(!self.is_access_held()? && self.any_referring_bucket(file, publishes)?)
    }

    /// Returns whether a gateway's caller has [rights](Self::rights) in a bucket that refers to the file.
    pub fn is_shared(&self, file: &FileId, user: Option<&NodeName>) -> Result<bool, StoreError> {
        self.any_referring_bucket(file, |bucket| Ok(!self.rights(bucket, user)?.is_empty()))
    }

    /// Like [`Self::is_readable`], but removed versions and removed files do not count.
    pub fn is_current(&self, file: &FilePage, scopes: &[Scope]) -> Result<bool, StoreError> {
        let has = |bucket: &BucketName| {
            Ok(self.refers_to_file(bucket, "o", &file.id)?
                || self.refers_to_file(bucket, "P", &file.id)?)
        };

        for scope in scopes {
            let is_current = match (&scope.bucket, file.record.pin, file.record.references) {
                (Some(bucket), ..) => has(bucket)?,
                // A file that a rebuild derived from a chunk has neither a pin nor a name.
                (None, Pin::Held, _) | (None, Pin::None, 0) => true,
                (None, ..) => self.any_referring_bucket(&file.id, has)?,
            };
            if is_current {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the bucket has a record that refers to the file. `kind` is the first letter
    /// of the record's key (`o` for objects, `P` for multipart parts), or empty for any record.
    fn refers_to_file(
        &self,
        bucket: &BucketName,
        kind: &str,
        file: &FileId,
    ) -> Result<bool, StoreError> {
        let prefix = [
            &keys::file_references_in_bucket_prefix(file, bucket),
            kind.as_bytes(),
        ]
        .concat();
        Ok(!self.store.scan(&prefix, None, 1)?.is_empty())
    }

    /// Returns whether one of the buckets that refer to the file meets a condition.
    fn any_referring_bucket(
        &self,
        file: &FileId,
        condition: impl Fn(&BucketName) -> Result<bool, StoreError>,
    ) -> Result<bool, StoreError> {
        let prefix = keys::file_references_prefix(file);
        let mut after = None::<Vec<u8>>;

        for _ in 0..MAX_BUCKETS_SEARCHED {
            let next = self.store.scan(&prefix, after.as_deref(), 1)?.pop();
            let Some(bucket) =
                next.and_then(|(key, _)| keys::parse_bucket_name(&key[prefix.len() - 1..]))
            else {
                break;
            };
            if condition(&bucket)? {
                return Ok(true);
            }
            // Seek past this bucket's references, whose keys have a zero byte after the name.
            after = Some([&prefix, bucket.as_str().as_bytes(), &[1]].concat());
        }
        Ok(false)
    }

    /// Returns the ids of the chunks that one read grant covers: up to `GRANT_CHUNKS` of the file's
    /// chunks, starting at index `first`. The file's manifest blocks are numbered after its last
    /// data chunk.
    pub fn chunks_to_grant(&self, file: &FileId, first: u64) -> Result<Vec<ChunkId>, QueryError> {
        let StoredFile { record, lists } = self.stored_file(file)?;
        let wanted = GRANT_CHUNKS as usize;
        let mut chunks = self.file_page(file, first)?.chunks;
        chunks.truncate(wanted);

        let Some(skipped) = (first + chunks.len() as u64).checked_sub(record.chunk_count()) else {
            return Ok(chunks);
        };
        if wmall_manifest::has_blocks(record.size, record.chunk_size) {
            for list in lists
                .iter()
                .skip(skipped as usize)
                .take(wanted - chunks.len())
            {
                let ids = self
                    .store
                    .get(&keys::chunk_list_key(*list))?
                    .as_deref()
                    .map(decode::<Vec<ChunkId>>)
                    .transpose()?;
                chunks.extend(ids.and_then(|mut ids| ids.pop()));
            }
        }
        Ok(chunks)
    }

    /// Returns whether a metadata restore has lost the records of all these chunks. That is the
    /// case if deletion is still on hold, and each chunk is either unknown or was added by a
    /// rebuild.
    pub fn are_lost(&self, chunks: &[ChunkId]) -> Result<bool, StoreError> {
        let rebuilt_at = self
            .store
            .get(keys::REBUILD_INDEX_KEY)?
            .as_deref()
            .map(decode::<u64>)
            .transpose()?;

        for pool in self.topology().pools.keys() {
            for chunk in chunks {
                let record = self
                    .store
                    .get(&keys::chunk_key(*pool, chunk))?
                    .as_deref()
                    .map(decode::<ChunkRecord>)
                    .transpose()?;
                if record.is_some_and(|record| Some(record.committed_at) != rebuilt_at) {
                    return Ok(false);
                }
            }
        }
        Ok(self.read().counters.deletion_held)
    }
}

//! The policy for read grants, and the index that finds the buckets which refer to a file.
//!
//! The index has one entry per object, noncurrent version and multipart part. It is kept from the moment the policy
//! exists. Writing an entry is idempotent, so the scan of older records can run between other commands.

use bincode::{Decode, Encode};
use wmall_kv::StoreError;
use wmall_proto::access_key::Secret;
use wmall_proto::attributes::Part;
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::rpc::Response;
use wmall_proto::{BucketName, FileId};

use super::multipart::StoredMultipart;
use crate::context::{CommandResult, Context};
use crate::keys;

/// Key prefixes of the records that refer to a file, in scan order: parts, objects and noncurrent
/// versions.
const FILE_REFERRER_KEY_PREFIXES: [u8; 3] = *b"Pox";
/// Maximum number of records indexed per step.
const RECORDS_PER_INDEXING_STEP: usize = 1000;

/// The stored settings for read grants, and the progress of building the reference index.
#[derive(Encode, Decode)]
pub(crate) struct GrantPolicy {
    /// Whether read grants should be enforced.
    pub(crate) is_wanted: bool,
    /// The secret for grant keys. `None` until the leader has proposed it.
    pub(crate) secret: Option<[u8; 32]>,
    /// Incremented to invalidate all grants issued so far.
    pub(crate) epoch: u64,
    /// The key after which the scan continues, or `None` once the index is complete.
    pub(crate) cursor: Option<Vec<u8>>,
}

impl Context<'_> {
    fn grant_policy(&self) -> Result<Option<GrantPolicy>, StoreError> {
        self.txn.get(keys::GRANT_POLICY_KEY)
    }

    pub(crate) fn set_grant_enforcement(&mut self, is_wanted: bool) -> CommandResult {
        if is_wanted {
            self.start_reference_index()?;
        }

        if let Some(policy) = self.grant_policy()? {
            self.txn.put(
                keys::GRANT_POLICY_KEY.to_vec(),
                &GrantPolicy {
                    is_wanted,
                    epoch: policy.epoch + 1,
                    ..policy
                },
            );
        }
        Ok(Response::Done)
    }

    /// Starts maintaining the reference index. Both read grants and moves between pools need it.
    pub(crate) fn start_reference_index(&mut self) -> Result<(), StoreError> {
        if self.grant_policy()?.is_none() {
            self.txn.put(
                keys::GRANT_POLICY_KEY.to_vec(),
                &GrantPolicy {
                    is_wanted: false,
                    secret: None,
                    epoch: 0,
                    cursor: Some(FILE_REFERRER_KEY_PREFIXES[..1].to_vec()),
                },
            );
        }
        Ok(())
    }

    pub(crate) fn is_reference_index_complete(&self) -> Result<bool, StoreError> {
        Ok(self
            .grant_policy()?
            .is_some_and(|policy| policy.cursor.is_none()))
    }

    /// Invalidates all read grants issued so far, by advancing the epoch from which the grant key
    /// is derived.
    pub(crate) fn invalidate_read_grants(&mut self) -> Result<(), StoreError> {
        if let Some(policy) = self.grant_policy()? {
            self.txn.put(
                keys::GRANT_POLICY_KEY.to_vec(),
                &GrantPolicy {
                    epoch: policy.epoch + 1,
                    ..policy
                },
            );
        }
        Ok(())
    }

    /// Updates the index of references to `file`, if that index is maintained. `owner` is the
    /// database key of the referring object, version or part. The reference is added if `exists` is
    /// true, and removed otherwise.
    pub(crate) fn update_file_reference_index(
        &mut self,
        bucket: &BucketName,
        owner: &[u8],
        file: &FileId,
        exists: bool,
    ) -> Result<(), StoreError> {
        match self
            .grant_policy()?
            .map(|_| keys::file_reference_key(file, bucket, owner))
        {
            Some(key) if exists => self.txn.put(key, &()),
            Some(key) => self.txn.remove(key),
            None => {}
        }
        Ok(())
    }

    /// Returns the bucket and the file of the object, noncurrent version or part stored under
    /// `key`.
    fn bucket_and_file_of_record(
        &self,
        key: &[u8],
    ) -> Result<Option<(BucketName, FileId)>, StoreError> {
        Ok(match key.first() {
            Some(b'o') => keys::parse_bucket_name(key)
                .zip(self.txn.get::<ObjectRecord>(key)?.map(|object| object.file)),
            Some(b'x') => keys::parse_bucket_name(key)
                .zip(self.txn.get::<TrashRecord>(key)?.map(|old| old.object.file)),
            _ => {
                let upload = keys::upload_id_from_part_key(key)
                    .map(|id| self.txn.get::<StoredMultipart>(&keys::multipart_key(&id)));
                let bucket = upload.transpose()?.flatten().map(|upload| upload.place.0);
                bucket.zip(self.txn.get::<Part>(key)?.map(|part| part.file))
            }
        })
    }

    /// Sets the secret for read grants if there is none. Then adds the next batch of objects,
    /// versions and parts to the index of file references, which lacks those stored before indexing
    /// began.
    pub(crate) fn prepare_grants(&mut self, random: &Secret) -> CommandResult {
        let Some(mut policy) = self.grant_policy()? else {
            return Ok(Response::Done);
        };
        policy.secret.get_or_insert(blake3::hash(&random.0).into());

        let mut left = RECORDS_PER_INDEXING_STEP;
        while let Some(after) = policy.cursor.clone().filter(|_| left > 0) {
            let mut owners = self
                .txn
                .keys_with_prefix_after(&after[..1], Some(&after), left)?;
            for owner in &owners {
                if let Some((bucket, file)) = self.bucket_and_file_of_record(owner)? {
                    self.update_file_reference_index(&bucket, owner, &file, true)?;
                }
            }

            left -= owners.len();
            let next_kind = FILE_REFERRER_KEY_PREFIXES
                .into_iter()
                .find(|kind| *kind > after[0])
                .map(|kind| vec![kind]);
            policy.cursor = if left == 0 { owners.pop() } else { next_kind };
        }

        self.txn.put(keys::GRANT_POLICY_KEY.to_vec(), &policy);
        Ok(Response::Done)
    }
}

//! Creates, changes and removes buckets, and enforces their quotas.

use wmall_proto::marks::Mark;
use wmall_proto::pool::{Bucket, BucketChange, BucketRules};
use wmall_proto::rpc::Response;
use wmall_proto::{BucketName, ErrorCode, PoolId, PoolName, RpcError};

use crate::command::Due;
use crate::context::{CommandError, CommandResult, Context, already_exists_error};
use crate::keys;

/// Maximum number of noncurrent versions deleted per step of a bucket removal. Each may release a whole file.
const VERSIONS_PER_REMOVAL_STEP: usize = 256;
/// Upper bound on how long clients cache a bucket's pool, in milliseconds.
const MAX_CLIENT_POOL_CACHE_MS: u64 = 60_000;

impl Context<'_> {
    pub(crate) fn create_bucket(
        &mut self,
        name: BucketName,
        pool: &PoolName,
        rules: BucketRules,
    ) -> CommandResult {
        let pool = self.derived.topology.pool_named(pool).ok_or_else(|| {
            RpcError::not_found(format!("pool named {pool}"))
                .hint("`wmall pool ls` lists the pools")
        })?;

        let created_ms = self.new_record_timestamp_ms();
        let bucket = Bucket {
            name,
            pool: pool.id,
            objects: 0,
            bytes: 0,
            created_ms,
            rules,
            trash: 0,
            trash_bytes: 0,
            staged_bytes: 0,
            made_at: (self.index << 16) | self.step,
            removing: false,
        };

        let key = keys::bucket_key(&bucket.name);
        match self.txn.get::<Bucket>(&key)? {
            Some(existing) if existing.removing => {
                let name = &bucket.name;
                let left = existing.trash;
                let reason = format!(
                    "bucket {name} is still being removed: {left} removed objects remain to be purged"
                );
                return Err(RpcError::new(ErrorCode::Busy, reason)
                    .hint("try again")
                    .into());
            }
            Some(_) => {
                return Err(already_exists_error(format!("a bucket named {}", bucket.name)).into());
            }
            None => {}
        }

        self.txn.put(key, &bucket);
        Ok(Response::Done)
    }

    pub(crate) fn require_bucket(&self, name: &BucketName) -> Result<Bucket, CommandError> {
        let missing = || {
            RpcError::new(
                ErrorCode::NotFound,
                format!("{} named {name}", Mark::NO_BUCKET),
            )
            .hint(format!("create it with `wmall bucket create {name}`"))
        };
        let bucket: Option<Bucket> = self.txn.get(&keys::bucket_key(name))?;
        Ok(bucket.filter(|b| !b.removing).ok_or_else(missing)?)
    }

    /// Returns the bucket, or an error if it does not belong to `pool`.
    pub(crate) fn require_bucket_in_pool(
        &self,
        name: &BucketName,
        pool: PoolId,
    ) -> Result<Bucket, CommandError> {
        let bucket = self.require_bucket(name)?;

        // Also accept the bucket's previous pool for a while, so that an upload that began before
        // the bucket moved to another pool can still commit.
        let is_previous = |(previous, left_ms): (PoolId, u64)| {
            previous == pool
                && left_ms + MAX_CLIENT_POOL_CACHE_MS >= self.derived.counters.fenced_before_ms
        };
        if bucket.pool == pool
            || self
                .txn
                .get(&keys::previous_pool_key(name))?
                .is_some_and(is_previous)
        {
            return Ok(bucket);
        }

        let reason = format!("bucket {name} belongs to another pool");
        Err(RpcError::new(ErrorCode::BadRequest, reason).into())
    }

    /// Changes a bucket's rules. Others rely on the retention period, so it can only be extended.
    pub(crate) fn change_bucket_rules(
        &mut self,
        name: &BucketName,
        change: &BucketChange,
    ) -> CommandResult {
        let mut bucket = self.require_bucket(name)?;
        let rules = &mut bucket.rules;
        if change
            .retention_ms
            .is_some_and(|ms| ms < rules.retention_ms)
        {
            let reason =
                format!("the retention period of bucket {name} can be extended but not shortened");
            return Err(RpcError::new(ErrorCode::Locked, reason).into());
        }

        rules.retention_ms = change.retention_ms.unwrap_or(rules.retention_ms);
        rules.undelete_ms = change.undelete_ms.unwrap_or(rules.undelete_ms);
        rules.max_objects = change.max_objects.unwrap_or(rules.max_objects);
        rules.max_bytes = change.max_bytes.unwrap_or(rules.max_bytes);
        self.txn.put(keys::bucket_key(name), &bucket);
        Ok(Response::Done)
    }

    pub(crate) fn set_bucket_public(&mut self, name: &BucketName, public: bool) -> CommandResult {
        self.require_bucket(name)?;
        if public
            && self
                .sharing_settings(name)?
                .block
                .is_some_and(|block| block.rejects_public)
        {
            return Err(super::settings::public_access_blocked_error(name));
        }

        if public {
            self.txn.put(keys::public_bucket_key(name), &())
        } else {
            self.txn.remove(keys::public_bucket_key(name))
        }
        Ok(Response::Done)
    }

    /// Stores a bucket's keyring if the current keyring has the hash `replaces`. With `None`, the
    /// bucket must be empty and have no keyring.
    pub(crate) fn set_keyring(
        &mut self,
        name: &BucketName,
        replaces: Option<[u8; 32]>,
        keyring: &[u8],
    ) -> CommandResult {
        let bucket = self.require_bucket(name)?;
        let current = self.txn.get::<Vec<u8>>(&keys::keyring_key(name))?;
        if current.map(|bytes| blake3::hash(&bytes).into()) != replaces {
            let reason = format!("the keyring of bucket {name} has changed meanwhile");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("try again")
                .into());
        }

        if replaces.is_none() && (bucket.objects > 0 || bucket.trash > 0) {
            let reason = format!("bucket {name} contains objects that are not encrypted");
            return Err(RpcError::new(ErrorCode::NotEmpty, reason)
                .hint("create a bucket with `wmall bucket create --sealed`, and copy the objects into it")
                .into());
        }

        self.txn.put(keys::keyring_key(name), &keyring.to_vec());
        Ok(Response::Done)
    }

    /// Removes a bucket that has no current objects. With `purge`, also deletes its noncurrent versions: the
    /// bucket is hidden immediately, and the versions are deleted in bounded steps.
    pub(crate) fn remove_bucket(&mut self, name: &BucketName, purge: bool) -> CommandResult {
        let bucket = self.require_bucket(name)?;
        if bucket.objects > 0 {
            let reason = format!("bucket {name} still contains {} objects", bucket.objects);
            return Err(RpcError::new(ErrorCode::NotEmpty, reason)
                .hint("list them with `wmall ls` and remove them with `wmall rm` first")
                .into());
        }

        let versions = self.txn.bucket_history(name)?.versions;
        if versions > 0 {
            let reason = format!("bucket {name} still contains {versions} noncurrent versions");
            return Err(RpcError::new(ErrorCode::NotEmpty, reason)
                .hint(format!(
                    "review them with `wmall rm -r --removed {name}/ --dry-run`; without the last flag, that deletes them permanently"
                ))
                .into());
        }

        if bucket.trash > 0 && !purge {
            let reason = format!(
                "bucket {name} still contains {} removed objects that can be restored",
                bucket.trash
            );
            return Err(RpcError::new(ErrorCode::NotEmpty, reason)
                .hint(format!(
                    "review them with `wmall ls --removed {name}`; adding --purge here deletes them permanently"
                ))
                .into());
        }

        self.txn.remove(keys::public_bucket_key(name));
        self.remove_settings(name)?;
        self.stop_rules_mirrors_and_moves(name)?;
        self.txn.remove(keys::keyring_key(name));

        self.txn.put(
            keys::expiry_queue_key(self.now_ms, &Due::Bucket(name.clone())),
            &(),
        );
        self.txn.put(
            keys::bucket_key(name),
            &Bucket {
                removing: true,
                ..bucket
            },
        );

        self.continue_bucket_removal(self.now_ms, name)?;
        Ok(Response::Done)
    }

    /// Runs one step of a bucket removal: deletes a batch of noncurrent versions, and the bucket once none
    /// are left.
    pub(crate) fn continue_bucket_removal(
        &mut self,
        at_ms: u64,
        name: &BucketName,
    ) -> Result<(), CommandError> {
        let versions = self.txn.keys_with_prefix(
            &keys::bucket_noncurrent_versions_prefix(name),
            VERSIONS_PER_REMOVAL_STEP,
        )?;
        for (bucket, name, version) in versions
            .iter()
            .filter_map(|key| keys::parse_noncurrent_version_key(key))
        {
            self.drop_version(&bucket, &name, version)?;
        }

        let markers = self.txn.keys_with_prefix(
            &keys::bucket_histories_prefix(name),
            VERSIONS_PER_REMOVAL_STEP,
        )?;
        for key in &markers {
            if let Some(((_, object, _), entry)) =
                keys::parse_noncurrent_version_key(key).zip(self.txn.get(key)?)
            {
                self.add_or_remove_history_entry(name, &object, entry, false)?;
                self.txn
                    .remove(keys::null_version_number_key(name, &object));
            }
        }

        if versions.len().max(markers.len()) < VERSIONS_PER_REMOVAL_STEP {
            self.txn.remove(keys::versioning_key(name));
            self.txn.remove(keys::bucket_key(name));
            self.txn
                .remove(keys::expiry_queue_key(at_ms, &Due::Bucket(name.clone())));
        }
        Ok(())
    }
}

/// Returns `QuotaExceeded` if `wanted` is above `quota`. `what` names the unit: "objects" or "bytes".
pub(crate) fn check_quota(
    bucket: &BucketName,
    what: &str,
    wanted: u64,
    quota: Option<u64>,
) -> Result<(), RpcError> {
    match quota {
        Some(quota) if wanted > quota => {
            let reason = format!(
                "bucket {bucket} would hold {wanted} {what}, counting removed objects and unfinished \
                 uploads; its quota is {quota}"
            );
            Err(RpcError::new(ErrorCode::QuotaExceeded, reason).hint(
                format!("raise the quota with `wmall bucket set {bucket} --max-{what} {wanted}` or more; `wmall ls --removed {bucket}` lists the removed objects"),
            ))
        }
        _ => Ok(()),
    }
}

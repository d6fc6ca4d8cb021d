//! Stores a mirror's copies of versions and delete markers. A copy's *origin* is a version number
//! that encodes when the original was written. It determines the copy's position among the versions
//! of its name.
//!
//! A copy's modification time is the time of copying, as for any write. A writer therefore cannot
//! shorten a retention period by claiming an early origin.

use wmall_proto::attributes::Attributes;
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::versions::{KEPT_MS, VersionId, VersionOutcome};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError};

use super::buckets::check_quota;
use super::names::ObjectDisposition;
use crate::command::FileCommit;
use crate::context::{CommandError, Context, already_exists_error};
use crate::history::{HistoryEntry, check_retention, highest_plausible_version_number};
use crate::keys;

impl Context<'_> {
    /// Returns the lowest origin (the original's time-based version number) that would make a
    /// mirror's copy the latest version of this name.
    fn min_version_number_to_become_latest(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<u64, CommandError> {
        let key = keys::object_key(bucket, name);
        let latest = match self.txn.get::<ObjectRecord>(&key)? {
            Some(current) => self.txn.unused_version_number_above_history(
                bucket,
                name,
                self.txn.original_version_number(&key, &current)?,
            )?,
            None => self
                .txn
                .newest_history_entries(bucket, name, 1)?
                .pop()
                .map_or(0, |entry| entry.number),
        };
        Ok(latest + 1)
    }

    /// Checks that a mirror's copy may use `origin` as its version number, and returns whether the
    /// copy would become the latest version. No other version of the name may have that number,
    /// except a deleted version of the same `file`.
    pub(super) fn check_copy_version_number(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        origin: u64,
        file: Option<FileId>,
    ) -> Result<bool, CommandError> {
        if !(1..=highest_plausible_version_number(self.new_record_timestamp_ms())).contains(&origin)
        {
            let error = RpcError::new(
                ErrorCode::OutOfBounds,
                "the original is dated in the future",
            );
            return Err(error.hint("check the clocks on both sides").into());
        }
        if !self.txn.versioning(bucket)?.is_enabled() {
            return Ok(true);
        }

        let least = self.min_version_number_to_become_latest(bucket, name)?;
        if least > highest_plausible_version_number(self.new_record_timestamp_ms()) {
            let reason = format!(
                "the version ids of {bucket}/{name} do not follow the clock, so a copy has no place among them"
            );
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("copy it under another prefix")
                .into());
        }

        let deleted = self
            .txn
            .get::<TrashRecord>(&keys::noncurrent_version_key(bucket, name, origin))?;
        if origin + 1 == least
            || self
                .txn
                .history_entry(bucket, name, VersionId::Number(origin))?
                .is_some()
            || deleted.is_some_and(|deleted| Some(deleted.object.file) != file)
        {
            return Err(
                already_exists_error(format!("version {origin} of {bucket}/{name}")).into(),
            );
        }

        Ok(origin >= least)
    }

    /// Checks that the bucket's object quota has room for one more version or delete marker, and
    /// that its byte quota has room for `bytes`.
    pub(super) fn check_history_quota(
        &self,
        bucket: &BucketName,
        bytes: u64,
    ) -> Result<(), CommandError> {
        let record = self.require_bucket(bucket)?;
        let entries = record.objects + record.trash + self.txn.bucket_history(bucket)?.markers;
        check_quota(bucket, "objects", entries + 1, record.rules.max_objects)?;

        let max_bytes = record.rules.max_bytes.filter(|_| bytes > 0);
        Ok(check_quota(
            bucket,
            "bytes",
            record.all_bytes().saturating_add(bytes),
            max_bytes,
        )?)
    }

    /// Stores a copy that [`Self::check_copy_version_number`] has accepted.
    pub(super) fn store_mirrored_version(
        &mut self,
        place: &(BucketName, ObjectName),
        file: &FileCommit,
        origin: u64,
        attributes: Option<Attributes>,
        shared: u64,
    ) -> Result<(), CommandError> {
        let (bucket, name) = place;
        let key = if self.txn.versioning(bucket)?.is_enabled() {
            self.insert_version(bucket, name, file, origin)?
        } else {
            let key = keys::object_key(bucket, name);
            self.set_name_target(place, file.id, file.size, shared)?;
            self.txn
                .put(keys::original_version_number_key(&key), &origin);
            key
        };

        if let Some(attributes) = attributes {
            self.txn.put(keys::attributes_key(&key), &attributes);
        }
        Ok(())
    }

    /// Inserts a copy into a name's history as version `origin`, and returns its key.
    fn insert_version(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        file: &FileCommit,
        origin: u64,
    ) -> Result<Vec<u8>, CommandError> {
        let is_latest = origin >= self.min_version_number_to_become_latest(bucket, name)?;
        if is_latest {
            self.make_noncurrent(bucket, name)?;
        }

        // Add the new reference first, so that dropping a deleted version of the same file does not
        // release the file.
        self.adjust_file_reference_count(&file.id, 1)?;
        self.drop_version(bucket, name, origin)?;

        let id = VersionId::Number(origin);
        let object = ObjectRecord {
            file: file.id,
            size: file.size,
            modified_ms: self.new_record_timestamp_ms(),
        };
        let kept = TrashRecord {
            object,
            removed_ms: self.new_record_timestamp_ms(),
            due_ms: KEPT_MS,
        };
        let mut record = self.require_bucket(bucket)?;
        let key =
            self.add_removed_version(&mut record, name, id, &kept, ObjectDisposition::Kept)?;
        self.txn.put(keys::bucket_key(bucket), &record);
        self.assign_id_and_retention_to_version(bucket, &key, id)?;

        if !is_latest {
            return Ok(key);
        }
        self.make_newest_version_current(bucket, name)?;
        Ok(keys::object_key(bucket, name))
    }

    fn make_noncurrent(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), CommandError> {
        match self.txn.get(&keys::object_key(bucket, name))? {
            Some(current) => {
                self.remove_current_object(bucket, name, current, ObjectDisposition::Kept)
            }
            None => Ok(()),
        }
    }

    /// Inserts a mirror's copy of a delete marker as version `origin`.
    pub(super) fn store_mirrored_delete_marker(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        origin: u64,
    ) -> Result<VersionOutcome, CommandError> {
        let record = self.require_bucket(bucket)?;
        if !self.txn.versioning(bucket)?.is_enabled() {
            let reason = format!("bucket {bucket} does not have versioning enabled");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason).into());
        }
        let is_latest = self.check_copy_version_number(bucket, name, origin, None)?;

        match self
            .txn
            .get::<ObjectRecord>(&keys::object_key(bucket, name))?
        {
            Some(current) if is_latest => {
                check_retention(&record, name, &current, self.now_ms)?;
                self.make_noncurrent(bucket, name)?;
            }
            _ => self.check_history_quota(bucket, 0)?,
        }

        let id = VersionId::Number(origin);
        let entry = HistoryEntry {
            number: origin,
            id,
            marker_ms: Some(self.new_record_timestamp_ms()),
        };
        self.add_or_remove_history_entry(bucket, name, entry, true)?;
        Ok(VersionOutcome {
            id: Some(id),
            is_marker: true,
            expiry: None,
        })
    }
}

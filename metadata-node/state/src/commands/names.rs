//! Sets and removes object names. A name's previous target becomes a removed version, which keeps
//! its file alive until the bucket's undelete period expires. In a bucket with versioning, the
//! version does not expire.

use wmall_proto::attributes::Attributes;
use wmall_proto::exact::lower;
use wmall_proto::file::{FileRecord, ObjectRecord, Pin, TrashRecord};
use wmall_proto::pool::{Bucket, DEFAULT_UNDELETE_MS};
use wmall_proto::release::COPY_ORIGINS_LEVEL;
use wmall_proto::rpc::{Condition, NameCommand, Response};
use wmall_proto::versions::{
    DefaultRetention, KEPT_MS, Retention, VersionChange, VersionId, VersionOutcome, VersionRef,
    Versioning,
};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError};

use super::buckets::check_quota;
use crate::command::Due;
use crate::context::{CommandError, CommandResult, Context};
use crate::history::{HistoryEntry, VersionLabels, check_retention};
use crate::keys;
use crate::lists::StoredFile;

/// Maximum number of versions that one command may purge.
const MAX_VERSIONS_PER_PURGE: usize = 1000;

/// What becomes of an object that is no longer current.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ObjectDisposition {
    /// The object becomes a noncurrent version in its name's history.
    Kept,
    /// The object can be restored during the undelete period. `shared` bytes of it are not charged
    /// to the quota.
    Removed { shared: u64 },
    /// The object is deleted permanently.
    Purged,
}

impl Context<'_> {
    pub(crate) fn apply_name_command(&mut self, command: NameCommand) -> CommandResult {
        match command {
            NameCommand::Remove {
                bucket,
                name,
                condition,
                purge,
            } => self
                .remove_name(&bucket, &name, condition, purge)
                .map(|_| Response::Done),
            NameCommand::RemoveGuarded {
                bucket,
                names,
                guards,
                purge,
            } => self.remove_guarded(&bucket, &names, &guards, purge),
            NameCommand::RenewRetention(bucket, names) => self.renew_retention(&bucket, &names),
            NameCommand::Restore {
                bucket,
                name,
                version,
            } => self.restore_removed_object(&bucket, &name, version),
            NameCommand::Unpin { file, purge } => self.unpin_file(&file, purge),
            NameCommand::Version(version, change) => Ok(Response::Version(
                None,
                self.change_version(&version, change)?,
            )),
            NameCommand::Repin(file) => self.restore_file_pin(&file),
            NameCommand::Purge { bucket, versions } => self.purge_versions(&bucket, &versions),
            NameCommand::Import { file, reference } => self.import(file, reference),
            NameCommand::BeginMultipart(bucket, name, id, attributes) => {
                self.begin_multipart((bucket, name), &id, attributes)
            }
            NameCommand::AbortMultipart(bucket, name, id) => {
                self.require_unfinished_multipart(&(bucket, name), &id)?;
                self.end_multipart(&id).map(|()| Response::Done)
            }
        }
    }

    fn remove_guarded(
        &mut self,
        bucket: &BucketName,
        names: &[ObjectName],
        guards: &[(ObjectName, Condition)],
        purge: bool,
    ) -> CommandResult {
        wmall_proto::rpc::batch::check_limit("names", names.len(), MAX_VERSIONS_PER_PURGE)?;
        self.require_bucket(bucket)?;
        for (name, condition) in guards {
            let current: Option<ObjectRecord> = self.txn.get(&keys::object_key(bucket, name))?;
            check_condition(bucket, name, current.as_ref(), *condition)?;
        }

        for name in names {
            match self.remove_without_keeping(bucket, name, purge) {
                // These are reported before anything has changed.
                Err(CommandError::Answer(error))
                    if matches!(error.code, ErrorCode::NotFound | ErrorCode::Locked) => {}
                removed => drop(removed?),
            }
        }
        Ok(Response::Done)
    }

    /// Removes an object so that its space is freed. In a bucket with versioning, it would otherwise stay for ever as a
    /// noncurrent version.
    fn remove_without_keeping(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        purge: bool,
    ) -> Result<VersionOutcome, CommandError> {
        if purge || self.txn.versioning(bucket)? == Versioning::Off {
            return self.remove_name(bucket, name, Condition::None, purge);
        }

        let mut current = VersionRef::latest(bucket, name);
        current.version = Some(self.require_version(&current)?.labels.id);
        let delete = VersionChange::Delete {
            condition: Condition::None,
            bypass: false,
        };
        self.change_version(&current, delete)
    }

    /// Renews the bucket's retention, which counts from an object's time, and its default Object Lock.
    fn renew_retention(&mut self, bucket: &BucketName, names: &[ObjectName]) -> CommandResult {
        wmall_proto::rpc::batch::check_limit("names", names.len(), MAX_VERSIONS_PER_PURGE)?;
        let has_retention = self.require_bucket(bucket)?.rules.retention_ms != 0;
        let versioning = self.txn.versioning(bucket)?;

        for name in names {
            let key = keys::object_key(bucket, name);
            let Some(object) = self.txn.get::<ObjectRecord>(&key)? else {
                continue;
            };

            if let Versioning::Locking(Some(default)) = versioning {
                self.renew_object_lock(&key, default)?;
            }
            if has_retention {
                self.renew_object_time(key, object)?;
            }
        }
        Ok(Response::Done)
    }

    fn renew_object_time(
        &mut self,
        key: Vec<u8>,
        mut object: ObjectRecord,
    ) -> Result<(), CommandError> {
        // Mirrors identify a version by its origin, which for a version without a number defaults to its time.
        if self.txn.version_labels(&key)?.id == VersionId::Null {
            let origin = self.txn.original_version_number(&key, &object)?;
            self.txn
                .put(keys::original_version_number_key(&key), &origin);
        }

        object.modified_ms = object.modified_ms.max(self.new_record_timestamp_ms());
        self.txn.put(key, &object);
        Ok(())
    }

    fn renew_object_lock(
        &mut self,
        key: &[u8],
        default: DefaultRetention,
    ) -> Result<(), CommandError> {
        let mut labels = self.txn.version_labels(key)?;
        let binding = labels
            .lock
            .retention
            .filter(|old| old.binds(self.now_ms, false));
        let until_ms = self.period_end_ms(default.period_ms).min(KEPT_MS);

        labels.lock.retention = Some(Retention {
            mode: binding.map_or(default.mode, |old| old.mode),
            until_ms: binding.map_or(until_ms, |old| old.until_ms.max(until_ms)),
        });
        self.txn
            .put_or_remove_default(keys::version_labels_key(key), &labels)?;
        Ok(())
    }

    /// Checks the precondition, retention and quotas for pointing a name at a file. Changes nothing.
    /// `counted_objects` and `counted_bytes` are the part of the file that is already charged to the quota.
    pub(crate) fn check_set_name(
        &self,
        (bucket, name): &(BucketName, ObjectName),
        condition: Condition,
        file: &FileId,
        size: u64,
        (counted_objects, counted_bytes): (u64, u64),
    ) -> Result<(), CommandError> {
        let record = self.require_bucket(bucket)?;
        let before: Option<ObjectRecord> = self.txn.get(&keys::object_key(bucket, name))?;
        check_condition(bucket, name, before.as_ref(), condition)?;
        if let Some(old) = before.as_ref().filter(|o| o.file != *file) {
            check_retention(&record, name, old, self.now_ms)?;
        }
        self.check_replaced_version_not_retained(bucket, name)?;

        // The name's current target stays in the bucket as a noncurrent version, unless it is the same file.
        let is_unversioned = self.txn.versioning(bucket)? == Versioning::Off;
        let same = before.filter(|o| is_unversioned && o.file == *file);
        let (same_objects, same_bytes) = same.map_or((0, 0), |o| (1, o.size));
        let objects =
            (record.objects + record.trash + 1).saturating_sub(same_objects + counted_objects);
        let bytes = record
            .all_bytes()
            .saturating_add(size)
            .saturating_sub(same_bytes + counted_bytes);

        check_quota(bucket, "objects", objects, record.rules.max_objects)?;
        Ok(check_quota(bucket, "bytes", bytes, record.rules.max_bytes)?)
    }

    /// Rejects a change to the attributes of an object that retention protects.
    pub(crate) fn check_attributes(
        &self,
        (bucket, name): &(BucketName, ObjectName),
        attributes: &Attributes,
    ) -> Result<(), CommandError> {
        let key = keys::object_key(bucket, name);
        let Some(object) = self.txn.get::<ObjectRecord>(&key)? else {
            return Ok(());
        };

        if self
            .txn
            .get::<Attributes>(&keys::attributes_key(&key))?
            .as_ref()
            != Some(attributes)
        {
            check_retention(&self.require_bucket(bucket)?, name, &object, self.now_ms)?;
        }
        Ok(())
    }

    /// Moves the attributes, labels, origin and parts of the object or version at key `from` to key
    /// `to`. Deletes them if `to` is `None`.
    pub(crate) fn move_attributes(
        &mut self,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> Result<(), CommandError> {
        self.txn
            .rename::<Attributes>(keys::attributes_key(from), to.map(keys::attributes_key))?;
        self.txn.rename::<VersionLabels>(
            keys::version_labels_key(from),
            to.map(keys::version_labels_key),
        )?;
        self.txn.rename::<u64>(
            keys::original_version_number_key(from),
            to.map(keys::original_version_number_key),
        )?;
        Ok(self
            .txn
            .rename::<Vec<u8>>(keys::part_layout_key(from), to.map(keys::part_layout_key))?)
    }

    /// Gives the object under `to` the attributes, tags and parts of the version under `from`.
    pub(super) fn copy_attributes(&mut self, from: &[u8], to: &[u8]) -> Result<(), CommandError> {
        if let Some(attributes) = self.txn.get::<Attributes>(&keys::attributes_key(from))? {
            self.txn.put(keys::attributes_key(to), &attributes);
        }

        let labels = VersionLabels {
            tags: self.txn.version_labels(from)?.tags,
            ..self.txn.version_labels(to)?
        };
        self.txn
            .put_or_remove_default(keys::version_labels_key(to), &labels)?;

        let parts: Vec<u8> = self
            .txn
            .get(&keys::part_layout_key(from))?
            .unwrap_or_default();
        Ok(self
            .txn
            .put_or_remove_default(keys::part_layout_key(to), &parts)?)
    }

    /// Points a name at a file. The caller must have called [`Context::check_set_name`] first. The replaced
    /// version is not charged for `shared` of its bytes.
    pub(crate) fn set_name_target(
        &mut self,
        (bucket, name): &(BucketName, ObjectName),
        file: FileId,
        size: u64,
        shared: u64,
    ) -> Result<(), CommandError> {
        let key = keys::object_key(bucket, name);
        let object = ObjectRecord {
            file,
            size,
            modified_ms: self.new_record_timestamp_ms(),
        };

        let mut is_same = false;
        if let Some(old) = self.txn.get::<ObjectRecord>(&key)? {
            let fate = self.disposition_of_replaced_object(bucket, name, shared)?;
            is_same = old.file == file;
            if is_same && fate != ObjectDisposition::Kept {
                self.txn
                    .rename::<u64>(keys::original_version_number_key(&key), None)?;
                self.txn.put(key, &object);
                return Ok(());
            }
            self.remove_current_object(bucket, name, old, fate)?;
        }

        self.insert_current_object(bucket, name, &object)?;
        self.assign_id_and_retention_to_new_object(bucket, name)?;
        // Rewriting the same content keeps the attributes, as it does without versioning, unless
        // the write supplies new ones.
        if is_same && let Some(previous) = self.txn.newest_history_entries(bucket, name, 1)?.pop() {
            self.copy_attributes(
                &keys::noncurrent_version_key(bucket, name, previous.number),
                &key,
            )?;
        }
        Ok(())
    }

    fn disposition_of_replaced_object(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        shared: u64,
    ) -> Result<ObjectDisposition, CommandError> {
        let is_kept = self.txn.versioning(bucket)?.is_enabled()
            || self.txn.version_labels(&keys::object_key(bucket, name))?.id != VersionId::Null;
        Ok(if is_kept {
            ObjectDisposition::Kept
        } else {
            ObjectDisposition::Removed { shared }
        })
    }

    /// Stores `object` as the current object under `name`, which must not have a current object
    /// yet. Also updates the bucket's totals and the file's reference count.
    pub(crate) fn insert_current_object(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        object: &ObjectRecord,
    ) -> Result<(), CommandError> {
        let key = keys::object_key(bucket, name);
        let mut record = self.require_bucket(bucket)?;
        record.objects += 1;
        record.bytes += object.size;
        self.derived.counters.objects += 1;

        self.adjust_file_reference_count(&object.file, 1)?;
        self.update_file_reference_index(bucket, &key, &object.file, true)?;
        self.txn.put(keys::bucket_key(bucket), &record);
        self.txn.put(key, object);
        Ok(())
    }

    /// Removes a name's current object. Unless the object is purged, a noncurrent version takes
    /// over its reference to the file.
    pub(crate) fn remove_current_object(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        object: ObjectRecord,
        fate: ObjectDisposition,
    ) -> Result<(), CommandError> {
        let key = keys::object_key(bucket, name);
        let mut record = self.require_bucket(bucket)?;

        self.update_file_reference_index(bucket, &key, &object.file, false)?;
        self.txn.remove(key.clone());
        lower(&mut record.objects, 1);
        lower(&mut record.bytes, object.size);
        lower(&mut self.derived.counters.objects, 1);

        let mut version_key = None;
        if fate == ObjectDisposition::Purged {
            self.adjust_file_reference_count(&object.file, -1)?;
        } else {
            let due_ms = if fate == ObjectDisposition::Kept {
                KEPT_MS
            } else {
                self.period_end_ms(record.rules.undelete_ms)
            };
            let removed = TrashRecord {
                object,
                removed_ms: self.new_record_timestamp_ms(),
                due_ms,
            };
            version_key = Some(self.add_removed_version(
                &mut record,
                name,
                self.txn.version_labels(&key)?.id,
                &removed,
                fate,
            )?);
        }

        self.txn.put(keys::bucket_key(bucket), &record);
        self.move_attributes(&key, version_key.as_deref())
    }

    pub(crate) fn remove_name(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        condition: Condition,
        purge: bool,
    ) -> Result<VersionOutcome, CommandError> {
        let record = self.require_bucket(bucket)?;
        let current = self.require_version(&VersionRef::latest(bucket, name))?;
        check_condition(bucket, name, Some(&current.record), condition)?;
        self.check_replaced_version_not_retained(bucket, name)?;

        let fate = if purge {
            ObjectDisposition::Purged
        } else {
            self.disposition_of_replaced_object(bucket, name, 0)?
        };
        match fate {
            ObjectDisposition::Kept => {
                check_retention(&record, name, &current.record, self.now_ms)?
            }
            _ => current.check_unlocked(&record, name, self.now_ms, false)?,
        }

        self.remove_current_object(bucket, name, current.record, fate)?;
        if purge && self.txn.newest_history_entries(bucket, name, 1)?.is_empty() {
            self.remove_stale_null_version_number(bucket, name)?;
            return Ok(VersionOutcome::default());
        }
        self.add_delete_marker(bucket, name)
    }

    /// Stores a removed version of a name, and returns its key. The caller accounts for its reference to the file.
    pub(crate) fn add_removed_version(
        &mut self,
        bucket: &mut Bucket,
        name: &ObjectName,
        id: VersionId,
        record: &TrashRecord,
        fate: ObjectDisposition,
    ) -> Result<Vec<u8>, CommandError> {
        let mut number = match id {
            VersionId::Number(number) => number,
            VersionId::Null if self.txn.versioning(&bucket.name)? == Versioning::Off => {
                self.index << 16
            }
            // Number the version by when it was first written (its origin), not by the current
            // time. A mirror's copy of a later version can then still sort after it.
            VersionId::Null
                if fate == ObjectDisposition::Kept
                    && self.has_feature_level(COPY_ORIGINS_LEVEL) =>
            {
                let origin = self.txn.original_version_number(
                    &keys::object_key(&bucket.name, name),
                    &record.object,
                )?;
                self.txn
                    .unused_version_number_above_history(&bucket.name, name, origin)?
            }
            VersionId::Null => self.allocate_version_number()?,
        };

        // One entry may remove several versions of the same name, and each needs its own number.
        while self
            .txn
            .get::<TrashRecord>(&keys::noncurrent_version_key(&bucket.name, name, number))?
            .is_some()
        {
            number += 1;
        }

        let key = keys::noncurrent_version_key(&bucket.name, name, number);
        self.update_file_reference_index(&bucket.name, &key, &record.object.file, true)?;
        self.txn.put(key.clone(), record);
        bucket.trash += 1;
        bucket.trash_bytes = bucket.trash_bytes.saturating_add(record.object.size);
        self.derived.counters.trash += 1;

        if let ObjectDisposition::Removed { shared } = fate {
            lower(&mut bucket.trash_bytes, shared);
            self.txn
                .put_or_remove_default(keys::shared_bytes_key(&key), &shared)?;
            self.txn.put(
                keys::expiry_queue_key(
                    record.due_ms,
                    &Due::Trash(bucket.name.clone(), name.clone(), number),
                ),
                &(),
            );
        } else {
            self.add_or_remove_history_entry(
                &bucket.name,
                name,
                HistoryEntry {
                    number,
                    id,
                    marker_ms: None,
                },
                true,
            )?;
        }
        Ok(key)
    }

    fn purge_versions(
        &mut self,
        bucket: &BucketName,
        versions: &[(ObjectName, u64)],
    ) -> CommandResult {
        if versions.len() > MAX_VERSIONS_PER_PURGE {
            let reason = format!(
                "{} versions exceed the limit of {MAX_VERSIONS_PER_PURGE}",
                versions.len()
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }

        self.require_bucket(bucket)?;
        for (name, version) in versions {
            if let Some(entry) =
                self.txn
                    .history_entry(bucket, name, VersionId::Number(*version))?
            {
                self.check_entry_unlocked(bucket, name, entry)?;
            }
        }

        for (name, version) in versions {
            self.drop_version(bucket, name, *version)?;
        }
        Ok(Response::Done)
    }

    /// Deletes a noncurrent version, if it exists, and drops its reference to the file.
    pub(crate) fn drop_version(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        version: u64,
    ) -> Result<(), CommandError> {
        let key = keys::noncurrent_version_key(bucket, name, version);
        let Some(trash) = self.txn.get::<TrashRecord>(&key)? else {
            return Ok(());
        };

        if let Some(entry) = self
            .txn
            .history_entry(bucket, name, VersionId::Number(version))?
        {
            self.add_or_remove_history_entry(bucket, name, entry, false)?;
        }

        self.move_attributes(&key, None)?;
        let shared = self.bytes_shared_with_successor(&key)?;
        if shared > 0 {
            self.txn.remove(keys::shared_bytes_key(&key));
        }

        self.update_file_reference_index(bucket, &key, &trash.object.file, false)?;
        self.txn.remove(key);
        self.txn.remove(keys::expiry_queue_key(
            trash.due_ms,
            &Due::Trash(bucket.clone(), name.clone(), version),
        ));

        if let Some(mut record) = self.txn.get::<Bucket>(&keys::bucket_key(bucket))? {
            lower(&mut record.trash, 1);
            lower(&mut record.trash_bytes, trash.object.size - shared);
            self.txn.put(keys::bucket_key(bucket), &record);
        }
        lower(&mut self.derived.counters.trash, 1);
        Ok(self.adjust_file_reference_count(&trash.object.file, -1)?)
    }

    pub(crate) fn unpin_file(&mut self, id: &FileId, purge: bool) -> CommandResult {
        let (mut stored, key) = self.file_record_and_key(id)?;
        let file = &mut stored.record;
        match file.pin {
            Pin::Held => {}
            Pin::Until(_) if purge => {}
            Pin::None | Pin::Until(_) => {
                let reason = format!(
                    "file {id} cannot be removed by ID because it is not pinned; {} names refer to it",
                    file.references
                );
                return Err(RpcError::new(ErrorCode::NotFound, reason)
                    .hint("remove the names that point to it")
                    .into());
            }
        }

        self.cancel_pin_expiry(id, file);
        if purge {
            file.pin = Pin::None;
        } else {
            let due_ms = self.period_end_ms(DEFAULT_UNDELETE_MS);
            file.pin = Pin::Until(due_ms);
            self.txn
                .put(keys::expiry_queue_key(due_ms, &Due::Pin(*id)), &());
        }

        self.txn.put(key, &stored);
        self.release_file_if_unused(id)?;
        Ok(Response::Done)
    }

    fn restore_file_pin(&mut self, id: &FileId) -> CommandResult {
        let (mut stored, key) = self.file_record_and_key(id)?;
        if !matches!(stored.record.pin, Pin::Until(_)) {
            return Err(RpcError::not_found(format!("removed file {id}")).into());
        }

        self.cancel_pin_expiry(id, &stored.record);
        stored.record.pin = Pin::Held;
        self.txn.put(key, &stored);
        Ok(Response::Done)
    }

    /// Cancels the scheduled expiry of a file's pin, if there is one.
    pub(crate) fn cancel_pin_expiry(&mut self, id: &FileId, file: &FileRecord) {
        if let Pin::Until(due_ms) = file.pin {
            self.txn
                .remove(keys::expiry_queue_key(due_ms, &Due::Pin(*id)));
        }
    }

    /// Returns a file's record and its database key, or `NotFound`.
    pub(crate) fn file_record_and_key(
        &self,
        id: &FileId,
    ) -> Result<(StoredFile, Vec<u8>), CommandError> {
        let key = keys::file_key(id);
        let stored: Option<StoredFile> = self.txn.get(&key)?;
        Ok((
            stored.ok_or_else(|| RpcError::not_found(format!("file {id}")))?,
            key,
        ))
    }
}

pub(super) fn check_condition(
    bucket: &BucketName,
    name: &ObjectName,
    current: Option<&ObjectRecord>,
    condition: Condition,
) -> Result<(), RpcError> {
    let holds = match condition {
        Condition::None => true,
        Condition::Absent => current.is_none(),
        Condition::Match(file) => current.is_some_and(|o| o.file == file),
    };
    if holds {
        return Ok(());
    }

    let reason = match current {
        Some(object) => format!("{bucket}/{name} currently points to file {}", object.file),
        None => format!("{bucket}/{name} does not exist"),
    };
    Err(RpcError::new(ErrorCode::PreconditionFailed, reason))
}

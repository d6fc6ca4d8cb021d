//! Sets and removes object names. A name's previous target becomes a removed version, which keeps
//! its file alive until the bucket's undelete period expires. In a bucket with versioning, the
//! version does not expire.

use wmall_proto::attributes::Attributes;
use wmall_proto::exact::lower;
use wmall_proto::file::{FileRecord, ObjectRecord, Pin, TrashRecord};
use wmall_proto::pool::{Bucket, DEFAULT_UNDELETE_MS};
use wmall_proto::release::WHOLE_COPIES;
use wmall_proto::rpc::{Condition, NameCommand, Response};
use wmall_proto::versions::{KEPT_MS, VersionId, VersionOutcome, VersionRef, Versioning};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError};

use super::buckets::check_quota;
use crate::command::Due;
use crate::context::{Context, Outcome, Refusal};
use crate::history::{HistoryEntry, VersionLabels, check_retention};
use crate::keys;
use crate::lists::StoredFile;

/// Maximum number of versions that one command may purge.
const MAX_PURGE: usize = 1000;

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
    pub(crate) fn change_name(&mut self, command: NameCommand) -> Outcome {
        match command {
            NameCommand::Remove {
                bucket,
                name,
                condition,
                purge,
            } => self
                .remove_name(&bucket, &name, condition, purge)
                .map(|_| Response::Done),
            NameCommand::Restore {
                bucket,
                name,
                version,
            } => self.restore_name(&bucket, &name, version),
            NameCommand::Unpin { file, purge } => self.unpin(&file, purge),
            NameCommand::Version(version, change) => Ok(Response::Version(
                None,
                self.change_version(&version, change)?,
            )),
            NameCommand::Repin(file) => self.repin(&file),
            NameCommand::Purge { bucket, versions } => self.purge(&bucket, &versions),
            NameCommand::Import { file, reference } => self.import(file, reference),
            NameCommand::BeginMultipart(bucket, name, id, attributes) => {
                self.begin_multipart((bucket, name), &id, attributes)
            }
            NameCommand::AbortMultipart(bucket, name, id) => {
                self.open_multipart(&(bucket, name), &id)?;
                self.end_multipart(&id).map(|()| Response::Done)
            }
        }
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
    ) -> Result<(), Refusal> {
        let record = self.bucket(bucket)?;
        let before: Option<ObjectRecord> = self.txn.get(&keys::object(bucket, name))?;
        check_condition(bucket, name, before.as_ref(), condition)?;
        if let Some(old) = before.as_ref().filter(|o| o.file != *file) {
            check_retention(&record, name, old, self.now_ms)?;
        }
        self.check_replaced_entry(bucket, name)?;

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
    ) -> Result<(), Refusal> {
        let key = keys::object(bucket, name);
        let Some(object) = self.txn.get::<ObjectRecord>(&key)? else {
            return Ok(());
        };

        if self
            .txn
            .get::<Attributes>(&keys::attributes(&key))?
            .as_ref()
            != Some(attributes)
        {
            check_retention(&self.bucket(bucket)?, name, &object, self.now_ms)?;
        }
        Ok(())
    }

    /// Moves the attributes, labels, origin and parts of the object or version at key `from` to key
    /// `to`. Deletes them if `to` is `None`.
    pub(crate) fn move_attributes(
        &mut self,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> Result<(), Refusal> {
        self.txn
            .rename::<Attributes>(keys::attributes(from), to.map(keys::attributes))?;
        self.txn
            .rename::<VersionLabels>(keys::labels(from), to.map(keys::labels))?;
        self.txn
            .rename::<u64>(keys::origin(from), to.map(keys::origin))?;
        Ok(self
            .txn
            .rename::<Vec<u8>>(keys::layout(from), to.map(keys::layout))?)
    }

    /// Gives the object under `to` the attributes, tags and parts of the version under `from`.
    pub(super) fn copy_attributes(&mut self, from: &[u8], to: &[u8]) -> Result<(), Refusal> {
        if let Some(attributes) = self.txn.get::<Attributes>(&keys::attributes(from))? {
            self.txn.put(keys::attributes(to), &attributes);
        }

        let labels = VersionLabels {
            tags: self.txn.labels(from)?.tags,
            ..self.txn.labels(to)?
        };
        self.txn.set(keys::labels(to), &labels)?;

        let parts: Vec<u8> = self.txn.get(&keys::layout(from))?.unwrap_or_default();
        Ok(self.txn.set(keys::layout(to), &parts)?)
    }

    /// Points a name at a file. The caller must have called [`Context::check_set_name`] first. The replaced
    /// version is not charged for `shared` of its bytes.
    pub(crate) fn set_name_target(
        &mut self,
        (bucket, name): &(BucketName, ObjectName),
        file: FileId,
        size: u64,
        shared: u64,
    ) -> Result<(), Refusal> {
        let key = keys::object(bucket, name);
        let object = ObjectRecord {
            file,
            size,
            modified_ms: self.date_ms(),
        };

        let mut is_same = false;
        if let Some(old) = self.txn.get::<ObjectRecord>(&key)? {
            let fate = self.disposition_of_replaced(bucket, name, shared)?;
            is_same = old.file == file;
            if is_same && fate != ObjectDisposition::Kept {
                self.txn.rename::<u64>(keys::origin(&key), None)?;
                self.txn.put(key, &object);
                return Ok(());
            }
            self.unlink(bucket, name, old, fate)?;
        }

        self.link(bucket, name, &object)?;
        self.label_new_object(bucket, name)?;
        // Rewriting the same content keeps the attributes, as it does without versioning, unless
        // the write supplies new ones.
        if is_same && let Some(previous) = self.txn.history(bucket, name, 1)?.pop() {
            self.copy_attributes(&keys::trash(bucket, name, previous.number), &key)?;
        }
        Ok(())
    }

    fn disposition_of_replaced(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        shared: u64,
    ) -> Result<ObjectDisposition, Refusal> {
        let is_kept = self.txn.versioning(bucket)?.is_enabled()
            || self.txn.labels(&keys::object(bucket, name))?.id != VersionId::Null;
        Ok(if is_kept {
            ObjectDisposition::Kept
        } else {
            ObjectDisposition::Removed { shared }
        })
    }

    /// Stores the current object of a name that has none.
    pub(crate) fn link(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        object: &ObjectRecord,
    ) -> Result<(), Refusal> {
        let key = keys::object(bucket, name);
        let mut record = self.bucket(bucket)?;
        record.objects += 1;
        record.bytes += object.size;
        self.derived.counters.objects += 1;

        self.change_references(&object.file, 1)?;
        self.index_reference(bucket, &key, &object.file, true)?;
        self.txn.put(keys::bucket(bucket), &record);
        self.txn.put(key, object);
        Ok(())
    }

    /// Removes a name's current object. Unless the object is purged, a noncurrent version takes
    /// over its reference to the file.
    pub(crate) fn unlink(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        object: ObjectRecord,
        fate: ObjectDisposition,
    ) -> Result<(), Refusal> {
        let key = keys::object(bucket, name);
        let mut record = self.bucket(bucket)?;

        self.index_reference(bucket, &key, &object.file, false)?;
        self.txn.remove(key.clone());
        lower(&mut record.objects, 1);
        lower(&mut record.bytes, object.size);
        lower(&mut self.derived.counters.objects, 1);

        let mut version_key = None;
        if fate == ObjectDisposition::Purged {
            self.change_references(&object.file, -1)?;
        } else {
            let due_ms = if fate == ObjectDisposition::Kept {
                KEPT_MS
            } else {
                self.end_of(record.rules.undelete_ms)
            };
            let removed = TrashRecord {
                object,
                removed_ms: self.date_ms(),
                due_ms,
            };
            version_key = Some(self.add_version(
                &mut record,
                name,
                self.txn.labels(&key)?.id,
                &removed,
                fate,
            )?);
        }

        self.txn.put(keys::bucket(bucket), &record);
        self.move_attributes(&key, version_key.as_deref())
    }

    pub(crate) fn remove_name(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        condition: Condition,
        purge: bool,
    ) -> Result<VersionOutcome, Refusal> {
        let record = self.bucket(bucket)?;
        let current = self.version(&VersionRef::latest(bucket, name))?;
        check_condition(bucket, name, Some(&current.record), condition)?;
        self.check_replaced_entry(bucket, name)?;

        let fate = if purge {
            ObjectDisposition::Purged
        } else {
            self.disposition_of_replaced(bucket, name, 0)?
        };
        match fate {
            ObjectDisposition::Kept => {
                check_retention(&record, name, &current.record, self.now_ms)?
            }
            _ => current.check_unlocked(&record, name, self.now_ms, false)?,
        }

        self.unlink(bucket, name, current.record, fate)?;
        if purge && self.txn.history(bucket, name, 1)?.is_empty() {
            self.forget_null_entry(bucket, name)?;
            return Ok(VersionOutcome::default());
        }
        self.add_marker(bucket, name)
    }

    /// Stores a removed version of a name, and returns its key. The caller accounts for its reference to the file.
    pub(crate) fn add_version(
        &mut self,
        bucket: &mut Bucket,
        name: &ObjectName,
        id: VersionId,
        record: &TrashRecord,
        fate: ObjectDisposition,
    ) -> Result<Vec<u8>, Refusal> {
        let mut number = match id {
            VersionId::Number(number) => number,
            VersionId::Null if self.txn.versioning(&bucket.name)? == Versioning::Off => {
                self.index << 16
            }
            // Number the version by when it was first written (its origin), not by the current
            // time. A mirror's copy of a later version can then still sort after it.
            VersionId::Null if fate == ObjectDisposition::Kept && self.has_level(WHOLE_COPIES) => {
                let origin = self
                    .txn
                    .origin(&keys::object(&bucket.name, name), &record.object)?;
                self.txn.number_above_history(&bucket.name, name, origin)?
            }
            VersionId::Null => self.next_version()?,
        };

        // One entry may remove several versions of the same name, and each needs its own number.
        while self
            .txn
            .get::<TrashRecord>(&keys::trash(&bucket.name, name, number))?
            .is_some()
        {
            number += 1;
        }

        let key = keys::trash(&bucket.name, name, number);
        self.index_reference(&bucket.name, &key, &record.object.file, true)?;
        self.txn.put(key.clone(), record);
        bucket.trash += 1;
        bucket.trash_bytes = bucket.trash_bytes.saturating_add(record.object.size);
        self.derived.counters.trash += 1;

        if let ObjectDisposition::Removed { shared } = fate {
            lower(&mut bucket.trash_bytes, shared);
            self.txn.set(keys::shared_bytes(&key), &shared)?;
            self.txn.put(
                keys::due(
                    record.due_ms,
                    &Due::Trash(bucket.name.clone(), name.clone(), number),
                ),
                &(),
            );
        } else {
            self.set_entry_listed(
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

    fn purge(&mut self, bucket: &BucketName, versions: &[(ObjectName, u64)]) -> Outcome {
        if versions.len() > MAX_PURGE {
            let reason = format!(
                "{} versions exceed the limit of {MAX_PURGE}",
                versions.len()
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }

        self.bucket(bucket)?;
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
    ) -> Result<(), Refusal> {
        let key = keys::trash(bucket, name, version);
        let Some(trash) = self.txn.get::<TrashRecord>(&key)? else {
            return Ok(());
        };

        if let Some(entry) = self
            .txn
            .history_entry(bucket, name, VersionId::Number(version))?
        {
            self.set_entry_listed(bucket, name, entry, false)?;
        }

        self.move_attributes(&key, None)?;
        let shared = self.shared_bytes(&key)?;
        if shared > 0 {
            self.txn.remove(keys::shared_bytes(&key));
        }

        self.index_reference(bucket, &key, &trash.object.file, false)?;
        self.txn.remove(key);
        self.txn.remove(keys::due(
            trash.due_ms,
            &Due::Trash(bucket.clone(), name.clone(), version),
        ));

        if let Some(mut record) = self.txn.get::<Bucket>(&keys::bucket(bucket))? {
            lower(&mut record.trash, 1);
            lower(&mut record.trash_bytes, trash.object.size - shared);
            self.txn.put(keys::bucket(bucket), &record);
        }
        lower(&mut self.derived.counters.trash, 1);
        Ok(self.change_references(&trash.object.file, -1)?)
    }

    fn unpin(&mut self, id: &FileId, purge: bool) -> Outcome {
        let (mut stored, key) = self.file(id)?;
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
            let due_ms = self.end_of(DEFAULT_UNDELETE_MS);
            file.pin = Pin::Until(due_ms);
            self.txn.put(keys::due(due_ms, &Due::Pin(*id)), &());
        }

        self.txn.put(key, &stored);
        self.release_if_unused(id)?;
        Ok(Response::Done)
    }

    fn repin(&mut self, id: &FileId) -> Outcome {
        let (mut stored, key) = self.file(id)?;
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
            self.txn.remove(keys::due(due_ms, &Due::Pin(*id)));
        }
    }

    /// Returns a file's record and its database key, or `NotFound`.
    pub(crate) fn file(&self, id: &FileId) -> Result<(StoredFile, Vec<u8>), Refusal> {
        let key = keys::file(id);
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

//! Sets, removes and restores object names. A name's previous target becomes a noncurrent version, which
//! keeps its file alive until the bucket's undelete period expires.

use wmall_proto::attributes::Attributes;
use wmall_proto::exact::lower;
use wmall_proto::file::{FileRecord, ObjectRecord, Pin, TrashRecord};
use wmall_proto::pool::{Bucket, DEFAULT_UNDELETE_MS};
use wmall_proto::rpc::{Condition, NameCommand, Response};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError};

use super::buckets::check_quota;
use crate::command::Due;
use crate::context::{Context, Outcome, Refusal};
use crate::keys;
use crate::lists::StoredFile;

/// Maximum number of versions that one command may purge.
const MAX_PURGE: usize = 1000;

impl Context<'_> {
    pub(crate) fn change_name(&mut self, command: NameCommand) -> Outcome {
        match command {
            NameCommand::Remove { bucket, name, condition, purge } => {
                self.remove_name(&bucket, &name, condition, purge)
            }
            NameCommand::Restore { bucket, name, version } => self.restore_name(&bucket, &name, version),
            NameCommand::Unpin { file, purge } => self.unpin(&file, purge),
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
        (file, size): (&FileId, u64),
        (counted_objects, counted_bytes): (u64, u64),
    ) -> Result<(), Refusal> {
        let record = self.bucket(bucket)?;
        let before: Option<ObjectRecord> = self.txn.get(&keys::object(bucket, name))?;
        check_condition(bucket, name, before.as_ref(), condition)?;
        if let Some(old) = before.as_ref().filter(|o| o.file != *file) {
            check_retention(&record, name, old, self.now_ms)?;
        }
        // The name's current target stays in the bucket as a noncurrent version, unless it is the same file.
        let same = before.filter(|o| o.file == *file);
        let (same_objects, same_bytes) = same.map_or((0, 0), |o| (1, o.size));
        let objects = (record.objects + record.trash + 1).saturating_sub(same_objects + counted_objects);
        let bytes = record.all_bytes().saturating_add(size).saturating_sub(same_bytes + counted_bytes);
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
        let Some(object) = self.txn.get::<ObjectRecord>(&key)? else { return Ok(()) };
        if self.txn.get::<Attributes>(&keys::attributes(&key))?.as_ref() != Some(attributes) {
            check_retention(&self.bucket(bucket)?, name, &object, self.now_ms)?;
        }
        Ok(())
    }

    /// Moves the attributes of the object or version under the key `from`, if it has any, or deletes them.
    fn move_attributes(&mut self, from: &[u8], to: Option<&[u8]>) -> Result<(), Refusal> {
        if let Some(attributes) = self.txn.get::<Attributes>(&keys::attributes(from))? {
            self.txn.remove(keys::attributes(from));
            to.into_iter().for_each(|to| self.txn.put(keys::attributes(to), &attributes));
        }
        Ok(())
    }

    /// Points a name at a file. The caller must have called [`Context::check_set_name`] first. The replaced
    /// version is not charged for `shared` of its bytes.
    pub(crate) fn point(
        &mut self,
        (bucket, name): &(BucketName, ObjectName),
        file: FileId,
        size: u64,
        shared: u64,
    ) -> Result<(), Refusal> {
        let key = keys::object(bucket, name);
        let before: Option<ObjectRecord> = self.txn.get(&key)?;
        let mut record = self.bucket(bucket)?;
        match &before {
            Some(old) => lower(&mut record.bytes, old.size),
            None => {
                record.objects += 1;
                self.derived.counters.objects += 1;
            }
        }
        record.bytes += size;
        if before.as_ref().map(|o| o.file) != Some(file) {
            self.change_references(&file, 1)?;
            self.index_reference((bucket, &key), &file, true)?;
            if let Some(old) = before {
                self.index_reference((bucket, &key), &old.file, false)?;
                self.keep_version(&mut record, name, old, shared)?;
            }
        }
        self.txn.put(keys::bucket(bucket), &record);
        self.txn.put(key, &ObjectRecord { file, size, modified_ms: self.now_ms });
        Ok(())
    }

    pub(crate) fn remove_name(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        condition: Condition,
        purge: bool,
    ) -> Outcome {
        let mut record = self.bucket(bucket)?;
        let key = keys::object(bucket, name);
        let object: Option<ObjectRecord> = self.txn.get(&key)?;
        let missing = || RpcError::not_found(format!("object {bucket}/{name}"));
        let object = object.ok_or_else(missing)?;
        check_condition(bucket, name, Some(&object), condition)?;
        check_retention(&record, name, &object, self.now_ms)?;
        self.index_reference((bucket, &key), &object.file, false)?;
        self.txn.remove(key);
        lower(&mut record.objects, 1);
        lower(&mut record.bytes, object.size);
        lower(&mut self.derived.counters.objects, 1);
        if purge {
            self.move_attributes(&keys::object(bucket, name), None)?;
            self.change_references(&object.file, -1)?;
        } else {
            self.keep_version(&mut record, name, object, 0)?;
        }
        self.txn.put(keys::bucket(bucket), &record);
        Ok(Response::Done)
    }

    /// Keeps `object` as a noncurrent version, which takes over its reference to the file.
    fn keep_version(
        &mut self,
        bucket: &mut Bucket,
        name: &ObjectName,
        object: ObjectRecord,
        shared: u64,
    ) -> Result<(), Refusal> {
        let due_ms = self.now_ms.saturating_add(bucket.rules.undelete_ms);
        let version =
            self.add_version(bucket, name, &TrashRecord { object, removed_ms: self.now_ms, due_ms })?;
        let key = keys::trash(&bucket.name, name, version);
        if shared > 0 {
            lower(&mut bucket.trash_bytes, shared);
            self.txn.put(keys::shared_bytes(&key), &shared);
        }
        self.move_attributes(&keys::object(&bucket.name, name), Some(&key))
    }

    /// Stores the newest removed version of a name, and returns its number. The caller accounts for its reference to
    /// the file.
    pub(crate) fn add_version(
        &mut self,
        bucket: &mut Bucket,
        name: &ObjectName,
        record: &TrashRecord,
    ) -> Result<u64, Refusal> {
        // One entry may remove several versions of the same name, and each needs its own number.
        let mut version = self.index << 16;
        while self.txn.get::<TrashRecord>(&keys::trash(&bucket.name, name, version))?.is_some() {
            version += 1;
        }
        let key = keys::trash(&bucket.name, name, version);
        self.index_reference((&bucket.name, &key), &record.object.file, true)?;
        self.txn.put(key, record);
        self.txn.put(keys::due(record.due_ms, &Due::Trash(bucket.name.clone(), name.clone(), version)), &());
        bucket.trash += 1;
        bucket.trash_bytes = bucket.trash_bytes.saturating_add(record.object.size);
        self.derived.counters.trash += 1;
        Ok(version)
    }

    fn restore_name(&mut self, bucket: &BucketName, name: &ObjectName, version: Option<u64>) -> Outcome {
        self.bucket(bucket)?;
        if self.txn.get::<ObjectRecord>(&keys::object(bucket, name))?.is_some() {
            let reason = format!("object {bucket}/{name} already exists; remove it first");
            return Err(RpcError::new(ErrorCode::AlreadyExists, reason).into());
        }
        let missing = || {
            RpcError::not_found(format!("removed object {bucket}/{name}"))
                .hint("`wmall ls --removed` lists the objects that can be restored")
        };
        let version = match version {
            Some(version) => version,
            None => self.newest_version(bucket, name)?.ok_or_else(missing)?,
        };
        let trash: Option<TrashRecord> = self.txn.get(&keys::trash(bucket, name, version))?;
        let trash = trash.ok_or_else(missing)?;
        let place = (bucket.clone(), name.clone());
        let file = (&trash.object.file, trash.object.size);
        let charged = trash.object.size - self.shared_bytes(&keys::trash(bucket, name, version))?;
        self.check_set_name(&place, Condition::Absent, file, (1, charged))?;
        // Add the new reference before dropping the old one, so that the file is not released in between.
        self.point(&place, trash.object.file, trash.object.size, 0)?;
        self.move_attributes(&keys::trash(bucket, name, version), Some(&keys::object(bucket, name)))?;
        self.drop_version(bucket, name, version)?;
        Ok(Response::Done)
    }

    fn newest_version(&self, bucket: &BucketName, name: &ObjectName) -> Result<Option<u64>, Refusal> {
        let mut prefix = keys::trash(bucket, name, 0);
        prefix.truncate(prefix.len() - 8);
        let newest = self.txn.last_under(&prefix)?;
        Ok(newest.and_then(|key| keys::parse_trash(&key)).map(|(_, _, version)| version))
    }

    fn purge(&mut self, bucket: &BucketName, versions: &[(ObjectName, u64)]) -> Outcome {
        if versions.len() > MAX_PURGE {
            let reason = format!("{} versions exceed the limit of {MAX_PURGE}", versions.len());
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }
        self.bucket(bucket)?;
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
        let Some(trash) = self.txn.get::<TrashRecord>(&key)? else { return Ok(()) };
        self.move_attributes(&key, None)?;
        let shared = self.shared_bytes(&key)?;
        if shared > 0 {
            self.txn.remove(keys::shared_bytes(&key));
        }
        self.index_reference((bucket, &key), &trash.object.file, false)?;
        self.txn.remove(key);
        self.txn.remove(keys::due(trash.due_ms, &Due::Trash(bucket.clone(), name.clone(), version)));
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
            let due_ms = self.now_ms.saturating_add(DEFAULT_UNDELETE_MS);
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

    pub(crate) fn file(&self, id: &FileId) -> Result<(StoredFile, Vec<u8>), Refusal> {
        let key = keys::file(id);
        let stored: Option<StoredFile> = self.txn.get(&key)?;
        Ok((stored.ok_or_else(|| RpcError::not_found(format!("file {id}")))?, key))
    }
}

fn check_condition(
    bucket: &BucketName,
    name: &ObjectName,
    now: Option<&ObjectRecord>,
    condition: Condition,
) -> Result<(), RpcError> {
    let holds = match condition {
        Condition::None => true,
        Condition::Absent => now.is_none(),
        Condition::Match(file) => now.is_some_and(|o| o.file == file),
    };
    if holds {
        return Ok(());
    }
    let reason = match now {
        Some(object) => format!("{bucket}/{name} currently points to file {}", object.file),
        None => format!("{bucket}/{name} does not exist"),
    };
    Err(RpcError::new(ErrorCode::PreconditionFailed, reason))
}

fn check_retention(
    bucket: &Bucket,
    name: &ObjectName,
    object: &ObjectRecord,
    now_ms: u64,
) -> Result<(), RpcError> {
    let until = object.modified_ms.saturating_add(bucket.rules.retention_ms);
    if bucket.rules.retention_ms == 0 || now_ms >= until {
        return Ok(());
    }
    if bucket.rules.retention_ms == wmall_proto::pool::RETAIN_FOREVER_MS {
        let reason = format!("{}/{name} is locked forever by the bucket's retention rule", bucket.name);
        return Err(RpcError::new(ErrorCode::Locked, reason));
    }
    let left = std::time::Duration::from_millis(until - now_ms);
    let reason = format!(
        "{}/{name} is locked by the bucket's retention rule for another {} s",
        bucket.name,
        left.as_secs().max(1)
    );
    Err(RpcError::new(ErrorCode::Locked, reason))
}

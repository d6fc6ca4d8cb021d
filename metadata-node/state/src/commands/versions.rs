//! Keeps the histories of names in buckets with versioning, and deletes, tags and locks versions.

use wmall_kv::StoreError;
use wmall_proto::exact::lower;
use wmall_proto::file::TrashRecord;
use wmall_proto::release::COPY_ORIGINS_LEVEL;
use wmall_proto::rpc::{Condition, Response};
use wmall_proto::versions::{
    KEPT_MS, ObjectLock, Properties, Retention, VersionChange, VersionId, VersionOutcome,
    VersionRef, Versioning,
};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use super::names::{ObjectDisposition, check_condition};
use crate::command::Due;
use crate::context::{CommandError, CommandResult, Context};
use crate::history::{
    BucketHistory, HistoryEntry, StoredVersion, VersionLabels, VersionOrMarker,
    highest_plausible_version_number,
};
use crate::keys;

impl Context<'_> {
    pub(crate) fn set_versioning(
        &mut self,
        bucket: &BucketName,
        wanted: Versioning,
    ) -> CommandResult {
        let history = self.txn.bucket_history(bucket)?;
        let why = match (history.versioning, wanted) {
            (Versioning::Locking(_), Versioning::Enabled) => return Ok(Response::Done),
            (_, Versioning::Off) => "versioning can be suspended, but not turned off",
            (Versioning::Locking(_), Versioning::Suspended) => {
                "a bucket with Object Lock cannot suspend versioning"
            }
            (Versioning::Off | Versioning::Suspended, Versioning::Locking(_)) => {
                "Object Lock needs versioning; enable that first"
            }
            _ => {
                self.txn.put(
                    keys::versioning_key(bucket),
                    &BucketHistory {
                        versioning: wanted,
                        ..history
                    },
                );
                return Ok(Response::Done);
            }
        };
        Err(RpcError::new(ErrorCode::PreconditionFailed, why).into())
    }

    /// Issues the next object version number. It is based on the time in microseconds, so that no
    /// number is reused after a restore from a backup. It stays below 2⁵³, so that JSON can
    /// represent it exactly.
    pub(crate) fn allocate_version_number(&mut self) -> Result<u64, StoreError> {
        let number = (self.txn.get::<u64>(keys::LAST_VERSION_KEY)?.unwrap_or(0) + 1)
            .max(self.new_record_timestamp_ms().saturating_mul(1000))
            .max((self.index + 1) << 16);
        let is_runaway = number > highest_plausible_version_number(self.new_record_timestamp_ms())
            && self.has_feature_level(COPY_ORIGINS_LEVEL);
        let number = if is_runaway {
            self.new_record_timestamp_ms() * 1000
        } else {
            number
        };

        self.txn.put(keys::LAST_VERSION_KEY.to_vec(), &number);
        Ok(number)
    }

    /// Adds an entry to a name's history if `is_listed` is true, and removes it otherwise.
    pub(crate) fn add_or_remove_history_entry(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        entry: HistoryEntry,
        is_listed: bool,
    ) -> Result<(), StoreError> {
        let mut history = self.txn.bucket_history(bucket)?;
        let count = if entry.marker_ms.is_some() {
            &mut history.markers
        } else {
            &mut history.versions
        };
        let key = keys::history_entry_key(bucket, name, entry.number);
        if is_listed {
            *count += 1;
            self.txn.put(key, &entry);
        } else {
            lower(count, 1);
            self.txn.remove(key);
        }

        if is_listed && entry.id == VersionId::Null {
            self.txn
                .put(keys::null_version_number_key(bucket, name), &entry.number);
        }
        self.txn.put(keys::versioning_key(bucket), &history);
        Ok(())
    }

    /// Removes the stored history position of the version `null` once the name no longer exists.
    ///
    /// Until then the position is kept, even if that version is deleted or becomes current again,
    /// so that a listing can continue from it.
    pub(crate) fn remove_stale_null_version_number(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), StoreError> {
        let key = keys::null_version_number_key(bucket, name);
        if self.txn.get::<u64>(&key)?.is_some()
            && self
                .txn
                .find_version_or_marker(&VersionRef::latest(bucket, name))?
                .is_none()
        {
            self.txn.remove(key);
        }
        Ok(())
    }

    /// Returns the history entry that the next write of a name would replace. That happens only
    /// while versioning is suspended, and only to the version with the id `null`.
    fn entry_replaced_by_next_write(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<Option<HistoryEntry>, StoreError> {
        match self.txn.versioning(bucket)? {
            Versioning::Suspended => self.txn.history_entry(bucket, name, VersionId::Null),
            _ => Ok(None),
        }
    }

    /// Fails if the next write of a name would replace a noncurrent version that is retained.
    pub(crate) fn check_replaced_version_not_retained(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), CommandError> {
        self.entry_replaced_by_next_write(bucket, name)?
            .map_or(Ok(()), |entry| {
                self.check_entry_unlocked(bucket, name, entry)
            })
    }

    pub(crate) fn check_entry_unlocked(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        entry: HistoryEntry,
    ) -> Result<(), CommandError> {
        let VersionOrMarker::Version(version) =
            self.txn.locate_history_entry(bucket, name, entry)?
        else {
            return Ok(());
        };
        Ok(version.check_unlocked(&self.require_bucket(bucket)?, name, self.now_ms, false)?)
    }

    /// Returns the number and the id of a name's next version. The previous version must already be
    /// noncurrent.
    fn allocate_version_number_and_id(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(u64, VersionId), CommandError> {
        if let Some(entry) = self.entry_replaced_by_next_write(bucket, name)? {
            self.remove_history_entry(bucket, name, entry)?;
        }

        let mut number = self.allocate_version_number()?;
        if self.has_feature_level(COPY_ORIGINS_LEVEL) {
            // The history may contain a mirror's copy from a cluster whose clock is ahead. The new
            // version must still get the highest number.
            number = self
                .txn
                .unused_version_number_above_history(bucket, name, number)?;
        }

        Ok((
            number,
            if self.txn.versioning(bucket)?.is_enabled() {
                VersionId::Number(number)
            } else {
                VersionId::Null
            },
        ))
    }

    /// Assigns a version id and the bucket's default retention to a newly written object. Does
    /// nothing if the bucket's versioning is off.
    pub(crate) fn assign_id_and_retention_to_new_object(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), CommandError> {
        if self.txn.versioning(bucket)? == Versioning::Off {
            return Ok(());
        }

        let key = keys::object_key(bucket, name);
        let (number, id) = self.allocate_version_number_and_id(bucket, name)?;
        self.assign_id_and_retention_to_version(bucket, &key, id)?;

        if id == VersionId::Null {
            self.txn.remove(keys::null_version_number_key(bucket, name));
            if self.has_feature_level(COPY_ORIGINS_LEVEL) {
                self.txn
                    .put(keys::original_version_number_key(&key), &number);
            }
        }
        Ok(())
    }

    /// Gives the new version under `key` an id, and the bucket's default retention.
    pub(super) fn assign_id_and_retention_to_version(
        &mut self,
        bucket: &BucketName,
        key: &[u8],
        id: VersionId,
    ) -> Result<(), StoreError> {
        let mut labels = VersionLabels {
            id,
            ..VersionLabels::default()
        };
        if let Versioning::Locking(Some(default)) = self.txn.versioning(bucket)? {
            labels.lock.retention = Some(Retention {
                mode: default.mode,
                until_ms: self.period_end_ms(default.period_ms).min(KEPT_MS),
            });
        }
        self.txn
            .put_or_remove_default(keys::version_labels_key(key), &labels)
    }

    /// Adds a delete marker to a name's history. Does nothing if versioning is off.
    pub(crate) fn add_delete_marker(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<VersionOutcome, CommandError> {
        if self.txn.versioning(bucket)? == Versioning::Off {
            return Ok(VersionOutcome::default());
        }

        let (number, id) = self.allocate_version_number_and_id(bucket, name)?;
        self.add_or_remove_history_entry(
            bucket,
            name,
            HistoryEntry {
                number,
                id,
                marker_ms: Some(self.new_record_timestamp_ms()),
            },
            true,
        )?;
        Ok(VersionOutcome {
            id: Some(id),
            is_marker: true,
            expiry: None,
        })
    }

    /// Removes an entry from a name's history. A removed version can be restored during the
    /// bucket's undelete period.
    pub(crate) fn remove_history_entry(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        entry: HistoryEntry,
    ) -> Result<(), CommandError> {
        if let VersionOrMarker::Version(version) =
            self.txn.locate_history_entry(bucket, name, entry)?
        {
            let due_ms = self.period_end_ms(self.require_bucket(bucket)?.rules.undelete_ms);
            self.txn.put(
                version.key,
                &TrashRecord {
                    object: version.record,
                    removed_ms: self.new_record_timestamp_ms(),
                    due_ms,
                },
            );
            self.txn.put(
                keys::expiry_queue_key(
                    due_ms,
                    &Due::Trash(bucket.clone(), name.clone(), entry.number),
                ),
                &(),
            );
        }
        Ok(self.add_or_remove_history_entry(bucket, name, entry, false)?)
    }

    /// Fails unless the bucket can lock a version, and the retention ends in the future.
    pub(crate) fn check_lockable(
        &self,
        bucket: &BucketName,
        retention: Option<Retention>,
    ) -> Result<(), CommandError> {
        if !matches!(self.txn.versioning(bucket)?, Versioning::Locking(_)) {
            return Err(RpcError::new(
                ErrorCode::BadRequest,
                format!("bucket {bucket} does not have Object Lock enabled"),
            )
            .into());
        }

        if retention
            .is_some_and(|retention| !(self.now_ms + 1..=KEPT_MS).contains(&retention.until_ms))
        {
            return Err(RpcError::new(
                ErrorCode::OutOfBounds,
                "a retention must end in the future, and before the year 10000",
            )
            .into());
        }
        Ok(())
    }

    /// Stores the properties of an object that this command has written.
    pub(crate) fn set_properties(
        &mut self,
        written: &VersionRef,
        properties: Properties,
    ) -> Result<VersionOutcome, CommandError> {
        let VersionRef { bucket, name, .. } = written;
        let mut version = self.require_version(written)?;
        let Properties { tags, lock, parts } = properties;
        version.labels.tags = tags;
        version.labels.lock = ObjectLock {
            retention: lock.retention.or(version.labels.lock.retention),
            ..lock
        };
        self.txn
            .put_or_remove_default(keys::version_labels_key(&version.key), &version.labels)?;
        self.txn
            .put_or_remove_default(keys::part_layout_key(&version.key), &parts)?;

        let expiry =
            self.txn
                .current_object_expiry(&self.require_bucket(bucket)?, name, &version)?;
        Ok(VersionOutcome {
            id: self.txn.reported_version_id(bucket, version.labels.id)?,
            is_marker: false,
            expiry,
        })
    }

    pub(crate) fn require_version(
        &self,
        wanted: &VersionRef,
    ) -> Result<StoredVersion, CommandError> {
        self.require_bucket(&wanted.bucket)?;
        match self.txn.find_version_or_marker(wanted)? {
            Some(VersionOrMarker::Version(version)) => Ok(version),
            _ => Err(RpcError::not_found(format!("object {wanted}")).into()),
        }
    }

    pub(crate) fn change_version(
        &mut self,
        wanted: &VersionRef,
        change: VersionChange,
    ) -> Result<VersionOutcome, CommandError> {
        let bucket = &wanted.bucket;
        let found = self.require_version(wanted);
        let version = match change {
            VersionChange::Delete { condition, bypass } => {
                return self.delete_version(wanted, condition, bypass);
            }
            VersionChange::CopyMarker(origin) => {
                return self.store_mirrored_delete_marker(bucket, &wanted.name, origin);
            }
            VersionChange::Tags(tags) => {
                let mut version = found?;
                version.labels.tags = tags;
                version
            }
            VersionChange::Hold(is_held) => {
                let mut version = found?;
                self.check_lockable(bucket, None)?;
                version.labels.lock.legal_hold = is_held;
                version
            }
            VersionChange::Retain { retention, bypass } => {
                let mut version = found?;
                self.check_lockable(bucket, retention)?;
                let old = std::mem::replace(&mut version.labels.lock.retention, retention);

                let extends = |old: Retention| {
                    retention
                        .is_some_and(|new| new.mode == old.mode && new.until_ms >= old.until_ms)
                };
                if old.is_some_and(|old| old.binds(self.now_ms, bypass) && !extends(old)) {
                    let reason =
                        format!("the retention of {wanted} can only be extended, in the same mode");
                    return Err(RpcError::new(ErrorCode::Locked, reason).into());
                }
                version
            }
        };

        self.txn
            .put_or_remove_default(keys::version_labels_key(&version.key), &version.labels)?;
        Ok(VersionOutcome {
            id: self.txn.reported_version_id(bucket, version.labels.id)?,
            ..VersionOutcome::default()
        })
    }

    /// Makes the newest entry of a history the current object, unless it is a delete marker.
    pub(super) fn make_newest_version_current(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), CommandError> {
        if let Some(VersionOrMarker::Version(StoredVersion {
            key,
            record,
            entry: Some(entry),
            ..
        })) = self
            .txn
            .find_version_or_marker(&VersionRef::latest(bucket, name))?
        {
            self.insert_current_object(bucket, name, &record)?;
            self.move_attributes(&key, Some(&keys::object_key(bucket, name)))?;
            self.drop_version(bucket, name, entry.number)?;
        }
        Ok(())
    }

    fn delete_version(
        &mut self,
        wanted: &VersionRef,
        condition: Condition,
        bypass: bool,
    ) -> Result<VersionOutcome, CommandError> {
        let VersionRef { bucket, name, .. } = wanted;
        let record = self.require_bucket(bucket)?;
        let history = self.txn.bucket_history(bucket)?;
        let found = self.txn.find_version_or_marker(wanted)?;
        let is_marker = matches!(found, Some(VersionOrMarker::Marker(_)));

        match (found, wanted.version) {
            (Some(VersionOrMarker::Version(_)), None) => {
                return self.remove_name(bucket, name, condition, false);
            }
            (_, None) if history.versioning != Versioning::Off => {
                check_condition(bucket, name, None, condition)?;
                self.check_replaced_version_not_retained(bucket, name)?;
                self.check_history_quota(bucket, 0)?;
                return self.add_delete_marker(bucket, name);
            }
            (None, _) => return Err(RpcError::not_found(format!("object {wanted}")).into()),
            (Some(VersionOrMarker::Marker(entry)), _) => {
                check_condition(bucket, name, None, condition)?;
                self.remove_history_entry(bucket, name, entry)?;
            }
            (Some(VersionOrMarker::Version(version)), _) => {
                check_condition(bucket, name, Some(&version.record), condition)?;
                version.check_unlocked(&record, name, self.now_ms, bypass)?;
                match version.entry {
                    Some(entry) => self.remove_history_entry(bucket, name, entry)?,
                    None => self.remove_current_object(
                        bucket,
                        name,
                        version.record,
                        ObjectDisposition::Removed { shared: 0 },
                    )?,
                }
            }
        }

        self.make_newest_version_current(bucket, name)?;
        self.remove_stale_null_version_number(bucket, name)?;
        Ok(VersionOutcome {
            id: wanted
                .version
                .filter(|_| history.versioning != Versioning::Off),
            is_marker,
            expiry: None,
        })
    }
}

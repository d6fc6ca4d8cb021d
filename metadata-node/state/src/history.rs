//! The records of versioning, and the lookups that commands and queries share.
//!
//! A name's history lists its noncurrent versions and delete markers. The content of a noncurrent
//! version is stored as a `TrashRecord` with the same number. If a name has a history and no
//! current object, its newest entry is a delete marker.

use bincode::{Decode, Encode};
use wmall_kv::StoreError;
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::pool::{Bucket, RETAIN_FOREVER_MS};
use wmall_proto::versions::{ObjectLock, Tags, VersionId, VersionRef, Versioning};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::keys;
use crate::txn::Txn;

/// Returns the highest plausible origin of a version written at `written_ms`, allowing for clock
/// skew. An origin is a version number that encodes the time of the original write in microseconds.
///
/// Release 0.3.0 issued higher version numbers after some rebuilds.
pub(crate) fn highest_plausible_version_number(written_ms: u64) -> u64 {
    const MAX_SKEW_MS: u64 = 900_000;
    written_ms.saturating_add(MAX_SKEW_MS).saturating_mul(1000)
}

/// A bucket's versioning, and the number of its history entries of each kind.
#[derive(Default, Encode, Decode)]
pub(crate) struct BucketHistory {
    pub(crate) versioning: Versioning,
    pub(crate) versions: u64,
    pub(crate) markers: u64,
}

/// The version id, tags and lock of an object or a removed version. Not stored if all have their
/// default values.
#[derive(Default, PartialEq, Encode, Decode)]
pub(crate) struct VersionLabels {
    pub(crate) id: VersionId,
    pub(crate) tags: Tags,
    pub(crate) lock: ObjectLock,
}

/// A noncurrent version or a delete marker in a name's history.
#[derive(Clone, Copy, Encode, Decode)]
pub(crate) struct HistoryEntry {
    pub(crate) number: u64,
    pub(crate) id: VersionId,
    /// When the delete marker was created, or `None` if the entry is a version.
    pub(crate) marker_ms: Option<u64>,
}

/// A current or noncurrent version of an object, as opposed to a delete marker.
pub(crate) struct StoredVersion {
    /// The key of the object or the removed version.
    pub(crate) key: Vec<u8>,
    pub(crate) record: ObjectRecord,
    pub(crate) labels: VersionLabels,
    /// The version's entry in the object's history. `None` if the version is the current object.
    pub(crate) entry: Option<HistoryEntry>,
}

/// The result of looking up a version: a version with content, or a delete marker.
pub(crate) enum VersionOrMarker {
    Version(StoredVersion),
    Marker(HistoryEntry),
}

impl Txn<'_> {
    pub(crate) fn bucket_history(&self, bucket: &BucketName) -> Result<BucketHistory, StoreError> {
        Ok(self.get(&keys::versioning_key(bucket))?.unwrap_or_default())
    }

    pub(crate) fn versioning(&self, bucket: &BucketName) -> Result<Versioning, StoreError> {
        Ok(self.bucket_history(bucket)?.versioning)
    }

    /// Returns the version id to report to callers, or `None` if the bucket's versioning is off.
    pub(crate) fn reported_version_id(
        &self,
        bucket: &BucketName,
        id: VersionId,
    ) -> Result<Option<VersionId>, StoreError> {
        Ok((self.versioning(bucket)? != Versioning::Off).then_some(id))
    }

    pub(crate) fn version_labels(&self, owner: &[u8]) -> Result<VersionLabels, StoreError> {
        Ok(self
            .get(&keys::version_labels_key(owner))?
            .unwrap_or_default())
    }

    /// Returns the origin of the version stored under the database key `owner`: the version number
    /// that encodes when its original was written. See `wmall_proto::copies`.
    pub(crate) fn original_version_number(
        &self,
        owner: &[u8],
        object: &ObjectRecord,
    ) -> Result<u64, StoreError> {
        Ok(match self.version_labels(owner)?.id {
            VersionId::Number(number) => number,
            VersionId::Null => self
                .get(&keys::original_version_number_key(owner))?
                .unwrap_or(object.modified_ms.saturating_mul(1000)),
        })
    }

    /// Returns the lowest unused version number that is at least `least` and above a name's whole
    /// history.
    pub(crate) fn unused_version_number_above_history(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        least: u64,
    ) -> Result<u64, StoreError> {
        let newest = self.newest_history_entries(bucket, name, 1)?.pop();
        let mut number = least.max(newest.map_or(1, |entry| entry.number + 1));

        while self
            .get::<TrashRecord>(&keys::noncurrent_version_key(bucket, name, number))?
            .is_some()
        {
            number += 1;
        }
        Ok(number)
    }

    /// Returns up to `limit` history entries of a name, newest first.
    pub(crate) fn newest_history_entries(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        limit: usize,
    ) -> Result<Vec<HistoryEntry>, StoreError> {
        self.keys_with_prefix(&keys::object_history_prefix(bucket, name), limit)?
            .iter()
            .filter_map(|key| self.get(key).transpose())
            .collect()
    }

    pub(crate) fn history_entry(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        id: VersionId,
    ) -> Result<Option<HistoryEntry>, StoreError> {
        let number = match id {
            VersionId::Null => self.get(&keys::null_version_number_key(bucket, name))?,
            VersionId::Number(number) => Some(number),
        };
        number.map_or(Ok(None), |number| {
            self.get(&keys::history_entry_key(bucket, name, number))
        })
    }

    pub(crate) fn locate_history_entry(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        entry: HistoryEntry,
    ) -> Result<VersionOrMarker, StoreError> {
        if entry.marker_ms.is_some() {
            return Ok(VersionOrMarker::Marker(entry));
        }

        let key = keys::noncurrent_version_key(bucket, name, entry.number);
        let missing = || {
            StoreError(format!(
                "version {} of {bucket}/{name} has no record",
                entry.number
            ))
        };
        let record = self.get::<TrashRecord>(&key)?.ok_or_else(missing)?.object;
        Ok(VersionOrMarker::Version(StoredVersion {
            labels: self.version_labels(&key)?,
            key,
            record,
            entry: Some(entry),
        }))
    }

    /// Looks up a version or delete marker by id. Without an id, returns the current object, or
    /// else the newest history entry.
    pub(crate) fn find_version_or_marker(
        &self,
        VersionRef {
            bucket,
            name,
            version,
        }: &VersionRef,
    ) -> Result<Option<VersionOrMarker>, StoreError> {
        let key = keys::object_key(bucket, name);
        if let Some(record) = self.get(&key)? {
            let labels = self.version_labels(&key)?;
            if version.is_none_or(|id| id == labels.id) {
                return Ok(Some(VersionOrMarker::Version(StoredVersion {
                    key,
                    record,
                    labels,
                    entry: None,
                })));
            }
        }

        let entry = match version {
            _ if self.versioning(bucket)? == Versioning::Off => None,
            Some(id) => self.history_entry(bucket, name, *id)?,
            None => self.newest_history_entries(bucket, name, 1)?.pop(),
        };
        entry
            .map(|entry| self.locate_history_entry(bucket, name, entry))
            .transpose()
    }
}

impl StoredVersion {
    /// Fails with `Locked` if the bucket's retention or the version's own lock forbids its deletion.
    pub(crate) fn check_unlocked(
        &self,
        bucket: &Bucket,
        name: &ObjectName,
        now_ms: u64,
        bypass: bool,
    ) -> Result<(), RpcError> {
        check_retention(bucket, name, &self.record, now_ms)?;

        let why = match self
            .labels
            .lock
            .retention
            .filter(|retention| retention.binds(now_ms, bypass))
        {
            _ if self.labels.lock.legal_hold => "under a legal hold".into(),
            Some(retention) => {
                format!(
                    "retained for another {} s",
                    (retention.until_ms - now_ms).div_ceil(1000)
                )
            }
            None => return Ok(()),
        };

        let reason = format!(
            "version {} of {}/{name} is {why}",
            self.labels.id, bucket.name
        );
        Err(RpcError::new(ErrorCode::Locked, reason).hint("`wmall ls --versions` shows the locks"))
    }
}

/// Fails with `Locked` if the bucket's retention rule still protects the object.
pub(crate) fn check_retention(
    bucket: &Bucket,
    name: &ObjectName,
    object: &ObjectRecord,
    now_ms: u64,
) -> Result<(), RpcError> {
    let until = object.modified_ms.saturating_add(bucket.rules.retention_ms);
    if bucket.rules.retention_ms == 0 || now_ms >= until {
        return Ok(());
    }

    if bucket.rules.retention_ms == RETAIN_FOREVER_MS {
        let reason = format!(
            "{}/{name} is locked forever by the bucket's retention rule",
            bucket.name
        );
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

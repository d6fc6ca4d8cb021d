//! Turns stored objects, versions, delete markers and uploads into candidates for the lifecycle
//! rules.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_proto::copies::MirrorPassStartTimes;
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::health::MirrorStatus;
use wmall_proto::lifecycle::{self, Candidate, LifecycleRule, RuleVersions, Standing};
use wmall_proto::pool::Bucket;
use wmall_proto::release::MIRROR_AWARE_EXPIRY_LEVEL;
use wmall_proto::versions::{Expiry, Tags, VersionId};
use wmall_proto::{BucketName, ObjectName};

use crate::command::Item;
use crate::history::{StoredVersion, VersionOrMarker};
use crate::keys;
use crate::txn::Txn;

/// Returns whether an item is exempt from expiry because it belongs to a published snapshot. A block is written once
/// and used by later snapshots, so its age says nothing about whether it is needed.
pub(crate) fn is_part_of_snapshot(name: &ObjectName, item: Item) -> bool {
    item == Item::Current && wmall_snapshot::layout::classify(name.as_str()).is_some()
}

/// Maximum number of noncurrent versions that a rule can exempt with `keep`.
pub(crate) const MAX_KEPT_VERSIONS: u32 = 100;

/// The monitored mirror of a bucket whose last complete pass is the oldest.
pub(crate) struct SlowestMirror {
    pub(crate) name: String,
    complete_ms: u64,
}

impl SlowestMirror {
    /// Returns whether the mirror may not have copied the candidate yet, because its content was
    /// written at or after the start of the mirror's last complete pass.
    pub(crate) fn may_not_have_copied(&self, candidate: &Candidate<'_>) -> bool {
        candidate.size.is_some() && candidate.written_ms >= self.complete_ms
    }
}

impl Txn<'_> {
    pub(crate) fn mirror_pass_start_times(
        &self,
        bucket: &BucketName,
    ) -> Result<BTreeMap<String, MirrorPassStartTimes>, StoreError> {
        Ok(self
            .get(&keys::mirror_passes_key(bucket))?
            .unwrap_or_default())
    }

    /// Returns the mirror that must copy a bucket's objects before they can expire. Returns `None`
    /// below the feature level `MIRROR_AWARE_EXPIRY_LEVEL`.
    pub(crate) fn slowest_mirror(
        &self,
        bucket: &BucketName,
        level: u32,
    ) -> Result<Option<SlowestMirror>, StoreError> {
        if level < MIRROR_AWARE_EXPIRY_LEVEL {
            return Ok(None);
        }

        let passes = self.mirror_pass_start_times(bucket)?;
        let monitored: Vec<MirrorStatus> =
            self.get(&keys::mirrors_key(bucket))?.unwrap_or_default();
        let mirrors = monitored
            .into_iter()
            .map(|MirrorStatus { name, .. }| SlowestMirror {
                complete_ms: passes.get(&name).map_or(0, |times| times.complete_ms),
                name,
            });
        Ok(mirrors.min_by_key(|mirror| mirror.complete_ms))
    }

    pub(crate) fn lifecycle_rules(
        &self,
        bucket: &BucketName,
    ) -> Result<Vec<LifecycleRule>, StoreError> {
        Ok(self.get(&keys::lifecycle_key(bucket))?.unwrap_or_default())
    }

    /// Returns when a current object expires.
    pub(crate) fn current_object_expiry(
        &self,
        bucket: &Bucket,
        name: &ObjectName,
        version: &StoredVersion,
    ) -> Result<Option<Expiry>, StoreError> {
        let rules = self.lifecycle_rules(&bucket.name)?;
        if rules.is_empty() || version.entry.is_some() || is_part_of_snapshot(name, Item::Current) {
            return Ok(None);
        }

        let candidate = self.lifecycle_candidate(&bucket.name, &rules, name, Item::Current)?;
        Ok(candidate.and_then(|candidate| lifecycle::expiry(&rules, &bucket.rules, &candidate)))
    }

    /// Describes an item for evaluation against `rules`. Returns `None` if the item no longer
    /// exists, or is a delete marker that hides versions.
    pub(crate) fn lifecycle_candidate<'n>(
        &self,
        bucket: &BucketName,
        rules: &[LifecycleRule],
        name: &'n ObjectName,
        item: Item,
    ) -> Result<Option<Candidate<'n>>, StoreError> {
        let bare = |written_ms, standing| Candidate {
            name: name.as_str(),
            size: None,
            written_ms,
            tags: Tags::new(),
            standing,
        };
        let with_content = |key: &[u8], object: ObjectRecord, standing| {
            Ok(Some(Candidate {
                size: Some(object.size),
                tags: self.version_labels(key)?.tags,
                ..bare(object.modified_ms, standing)
            }))
        };

        let current = keys::object_key(bucket, name);
        let number = match item {
            Item::Upload(id) => return Ok(Some(bare(id.started_ms(), Standing::Upload))),
            Item::Current => {
                return self.get(&current)?.map_or(Ok(None), |object| {
                    with_content(&current, object, Standing::Current)
                });
            }
            Item::Numbered(number) => number,
        };

        let entry = self.history_entry(bucket, name, VersionId::Number(number))?;
        let noncurrent = |since_ms| {
            self.count_newer_versions(bucket, rules, name, number)
                .map(|newer| Standing::Noncurrent { since_ms, newer })
        };
        if let Some(at_ms) = entry.and_then(|entry| entry.marker_ms) {
            let newest = self.newest_history_entries(bucket, name, 2)?;
            if self.get::<ObjectRecord>(&current)?.is_some()
                || newest.first().is_some_and(|first| first.number != number)
            {
                return Ok(Some(bare(at_ms, noncurrent(at_ms)?)));
            }
            return Ok((newest.len() == 1).then(|| bare(at_ms, Standing::LoneMarker)));
        }

        let key = keys::noncurrent_version_key(bucket, name, number);
        let Some(removed) = self.get::<TrashRecord>(&key)? else {
            return Ok(None);
        };
        with_content(
            &key,
            removed.object,
            if entry.is_some() {
                noncurrent(removed.removed_ms)?
            } else {
                Standing::Removed
            },
        )
    }

    /// Counts the noncurrent versions that are newer than `number`, reading only as much history as
    /// the rules need. If the history has very many delete markers, the count may be too low, which
    /// errs towards keeping a version.
    fn count_newer_versions(
        &self,
        bucket: &BucketName,
        rules: &[LifecycleRule],
        name: &ObjectName,
        number: u64,
    ) -> Result<u32, StoreError> {
        let keep = |rule: &LifecycleRule| {
            if let RuleVersions::Noncurrent { keep } = rule.filter.versions {
                keep
            } else {
                0
            }
        };
        let needed = rules.iter().map(keep).max().unwrap_or(0) as usize;

        let mut newest = self.newest_history_entries(bucket, name, needed)?;
        if newest.iter().any(|entry| entry.marker_ms.is_some()) {
            newest = self.newest_history_entries(bucket, name, 2 * needed + 16)?;
        }
        Ok(newest
            .iter()
            .filter(|entry| entry.number > number && entry.marker_ms.is_none())
            .count() as u32)
    }

    /// Returns whether an item is part of a snapshot, or is a noncurrent version that cannot be deleted at `now_ms`.
    pub(crate) fn is_spared_from_expiry(
        &self,
        bucket: &Bucket,
        name: &ObjectName,
        item: Item,
        now_ms: u64,
    ) -> Result<bool, StoreError> {
        let Item::Numbered(number) = item else {
            return Ok(is_part_of_snapshot(name, item));
        };
        let Some(entry) = self.history_entry(&bucket.name, name, VersionId::Number(number))? else {
            return Ok(false);
        };
        let VersionOrMarker::Version(version) =
            self.locate_history_entry(&bucket.name, name, entry)?
        else {
            return Ok(false);
        };
        Ok(version.check_unlocked(bucket, name, now_ms, false).is_err())
    }
}

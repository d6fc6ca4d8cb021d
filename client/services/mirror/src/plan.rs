//! Decides how a name's history in the destination must change. Does no I/O.

use std::collections::HashMap;

use wmall_proto::rpc::Condition;
use wmall_proto::versions::{LockMode, ObjectLock, Properties};

use crate::object::{DestinationChange, MAX_COMPARED_VERSIONS, SideStatus, Version};
use crate::summary::Omissions;

/// A retention that ends sooner than this is not copied, because it could expire during the copy.
const MIN_REMAINING_RETENTION_MS: u64 = 10_000;

/// What a mirror does where the destination has newer data than the source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum IfNewer {
    /// Keeps the data, and counts the object as failed.
    #[default]
    Fail,
    /// Keeps the data.
    Keep,
    /// Replaces the data with the source's.
    Replace,
}

/// The options and the state of both sides, from which a pass plans its changes.
#[derive(Debug, Default)]
pub(crate) struct PassRules {
    pub(crate) source: SideStatus,
    pub(crate) destination: SideStatus,
    /// Whether the destination enforces locks, so that they can only become stronger.
    pub(crate) enforces_locks: bool,
    pub(crate) deletes: bool,
    /// Whether the mirror also deletes versions by their ids. Otherwise it only hides them.
    pub(crate) deletes_versions: bool,
    /// Whether the source can report that its metadata was restored from a backup. Only a cluster
    /// can.
    pub(crate) knows_restores: bool,
    pub(crate) if_newer: IfNewer,
    /// A metadata restore may have made the source lose ("forget") writes from before this time.
    pub(crate) unreconciled_before_ms: u64,
    /// The destination's delete markers from before this time are suspect: restoring its metadata
    /// from a backup may have brought back markers that had been removed.
    pub(crate) revived_before_ms: u64,
    /// Whether the pass reads every copy, because the destination may not know yet which ones it has lost.
    pub(crate) reads_copies: bool,
}

/// Why the destination keeps something that differs from the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Conflict {
    /// The source may have had this data, and lost it in a metadata restore.
    Forgotten,
    /// Like `Forgotten`, and the source has given the name to other data since.
    Reused,
    /// The destination's data was written later than the source's. Only the operator knows which is
    /// correct.
    Newer,
}

/// The planned changes to one name in the destination.
#[derive(Debug, Default)]
pub(crate) struct NamePlan {
    /// The changes that apply at once. They are ordered newest first, so that readers of the
    /// destination never see an outdated version.
    pub(crate) changes: Vec<DestinationChange>,
    /// The changes that delete or hide content. They wait until everything has been copied.
    pub(crate) removals: Vec<DestinationChange>,
    /// Pairs of a version in the source and its existing copy in the destination.
    pub(crate) matches: Vec<(Version, Version)>,
    pub(crate) conflict: Option<Conflict>,
    /// Whether only the destination has the object, and a write to the name could replace forgotten data.
    pub(crate) is_unreconciled: bool,
    pub(crate) omitted: Omissions,
}

fn current_object_version(history: &[Version]) -> Option<&Version> {
    history.first().filter(|latest| latest.object.is_some())
}

/// Extends the lock `held` by the protection of `other`. An active retention keeps its mode.
fn extend_lock(held: ObjectLock, other: ObjectLock, now_ms: u64) -> ObjectLock {
    let retention = match (held.retention, other.retention) {
        (Some(mut held), Some(other)) if held.binds(now_ms, false) => {
            // Do not extend a compliance retention to the end of a governance retention. That would
            // make the extra time irrevocable.
            if held.mode == other.mode || held.mode == LockMode::Governance {
                held.until_ms = held.until_ms.max(other.until_ms);
            }
            Some(held)
        }
        (held, other) => other.or(held),
    };
    ObjectLock {
        retention,
        legal_hold: held.legal_hold || other.legal_hold,
    }
}

/// Plans the changes that bring one object in the destination up to date. `originals` are its
/// versions in the source and `copies` its versions in the destination, both newest first.
pub(crate) fn plan(
    rules: &PassRules,
    originals: &[Version],
    copies: &[Version],
    now_ms: u64,
) -> NamePlan {
    let mut planner = Planner {
        rules,
        now_ms,
        plan: NamePlan::default(),
    };
    if rules.source.has_history && rules.destination.has_history {
        planner.plan_all_versions(originals, copies);
    } else {
        planner.plan_current_version(originals, copies);
    }
    planner.plan
}

struct Planner<'a> {
    rules: &'a PassRules,
    now_ms: u64,
    plan: NamePlan,
}

impl Planner<'_> {
    fn may_be_lost_in_source_restore(&self, copy: &Version) -> bool {
        copy.written_ms() < self.rules.unreconciled_before_ms
            && self.rules.if_newer != IfNewer::Replace
    }

    /// Records why the destination keeps `copy` although the source differs: either the source may
    /// have lost it in a metadata restore, or it is newer.
    fn record_conflict(&mut self, copy: &Version) {
        let conflict = if self.may_be_lost_in_source_restore(copy) {
            Conflict::Forgotten
        } else {
            Conflict::Newer
        };
        self.plan.conflict = self.plan.conflict.max(Some(conflict));
    }

    /// Returns whether the source's current object should replace `copy`, although `copy` has the
    /// later write time.
    fn may_replace_newer_copy(&self, copy: &Version) -> bool {
        let rules = self.rules;
        let was_deleted = rules.deletes && rules.source.has_history;
        match rules.if_newer {
            IfNewer::Replace => true,
            IfNewer::Keep => false,
            IfNewer::Fail => {
                rules.knows_restores
                    && !self.may_be_lost_in_source_restore(copy)
                    && (copy.is_undated || was_deleted)
            }
        }
    }

    /// Plans the changes to an object's current version only. Used when the source or the
    /// destination does not keep older versions.
    fn plan_current_version(&mut self, originals: &[Version], copies: &[Version]) {
        let noncurrent = originals
            .iter()
            .skip(1)
            .filter(|version| version.object.is_some());
        self.plan.omitted.versions += noncurrent.count() as u64;

        match (
            current_object_version(originals),
            current_object_version(copies),
        ) {
            (Some(original), Some(copy)) if copy.has_content_of(original) => {
                self.keep_copy_and_update_properties(original, copy)
            }
            (Some(original), Some(copy))
                if copy.written_ms() > original.written_ms()
                    && !self.may_replace_newer_copy(copy) =>
            {
                self.record_conflict(copy)
            }
            (Some(original), Some(copy))
                if original.written_ms() >= self.rules.unreconciled_before_ms
                    && self.may_be_only_copy(copy, originals) =>
            {
                self.plan.conflict = Some(Conflict::Reused)
            }
            (Some(original), _) => self.add_as_latest_version(original, copies),
            (None, Some(copy)) if self.rules.deletes => {
                self.plan_removal(copy, DestinationChange::Remove)
            }
            (None, Some(copy)) => {
                self.plan.is_unreconciled = self.may_be_only_copy(copy, originals)
            }
            (None, None) => {}
        }
    }

    /// Returns whether replacing `copy` could destroy data that the source has forgotten.
    fn may_be_only_copy(&self, copy: &Version, originals: &[Version]) -> bool {
        !self.rules.destination.has_history
            && self.may_be_lost_in_source_restore(copy)
            && !originals
                .iter()
                .any(|original| copy.has_content_of(original))
    }

    fn plan_all_versions(&mut self, originals: &[Version], copies: &[Version]) {
        let mut surplus = HashMap::<_, _>::from_iter(copies.iter().map(|copy| (copy.origin, copy)));
        let (originals, beyond_limit) =
            originals.split_at(originals.len().min(MAX_COMPARED_VERSIONS));
        self.plan.omitted.versions += beyond_limit.len() as u64;

        // Versions are normally matched by their write time, `origin`. A copy made before
        // versioning was enabled, or by an earlier release, has a different time than its original.
        // It may still match the latest original by content.
        let stand_in = current_object_version(copies).filter(|copy| {
            originals
                .iter()
                .all(|original| original.origin != copy.origin)
        });
        let markers_on_top = originals
            .iter()
            .take_while(|original| original.object.is_none())
            .count();

        for (position, original) in originals.iter().enumerate() {
            let stand_in = stand_in.filter(|copy| position == 0 && copy.origin > original.origin);
            let copy = surplus.get(&original.origin).copied().or(stand_in);
            let hides = position < markers_on_top
                && current_object_version(copies).is_some_and(|copy| copy.origin < original.origin);

            match copy.filter(|copy| copy.has_content_of(original)) {
                Some(copy) => {
                    surplus.remove(&copy.origin);
                    self.keep_copy_and_update_properties(original, copy);
                }
                // This delete marker would hide the destination's current object, but the source
                // was restored from a backup. A user may have undeleted the object after that
                // backup, so report a conflict.
                None if hides
                    && self.rules.deletes
                    && self.may_be_lost_in_source_restore(original) =>
                {
                    self.record_conflict(original)
                }
                None if hides && self.rules.deletes => self
                    .plan
                    .removals
                    .push(DestinationChange::Add(original.clone(), Condition::None)),
                // With `Keep` the later write wins, even if it is a delete marker.
                None if hides && self.rules.if_newer != IfNewer::Keep => {}
                None => {
                    surplus.remove(&original.origin);
                    self.plan_added_version(original.clone(), Condition::None);
                }
            }
        }

        let oldest = beyond_limit.first().map_or(0, |version| version.origin + 1);
        for copy in copies
            .iter()
            .filter(|copy| copy.origin >= oldest && surplus.contains_key(&copy.origin))
        {
            self.plan_destination_only_version(copy, originals);
        }

        if !self.rules.deletes_versions {
            self.hide_destination_only_object(originals, copies);
        }
    }

    /// Handles a current object in the destination that is newer than every version in the source,
    /// which has deleted it or lost it in a restore. If the rules allow, turns it into a noncurrent
    /// version.
    fn hide_destination_only_object(&mut self, originals: &[Version], copies: &[Version]) {
        let is_surplus = |copy: &&Version| {
            originals
                .first()
                .is_none_or(|latest| latest.origin < copy.origin)
        };
        let Some(copy) = current_object_version(copies).filter(is_surplus) else {
            return;
        };

        match current_object_version(originals) {
            Some(original) if copy.has_content_of(original) => {}
            Some(original) if self.may_replace_newer_copy(copy) => {
                self.add_as_latest_version(original, copies)
            }
            Some(_) if !self.rules.deletes => self.plan.omitted.removals += 1,
            Some(_) => self.record_conflict(copy),
            None if !self.rules.deletes => {}
            None if self.is_protected_as_newer(copy, originals) => self.record_conflict(copy),
            None => self.plan_removal(copy, DestinationChange::Remove),
        }
    }

    fn is_protected_as_newer(&self, copy: &Version, originals: &[Version]) -> bool {
        let is_newer = |latest: &Version| latest.origin < copy.origin;
        originals.first().is_some_and(is_newer) && !self.may_replace_newer_copy(copy)
    }

    /// Decides whether to delete a version that only the destination has.
    fn plan_destination_only_version(&mut self, copy: &Version, originals: &[Version]) {
        let lock = copy.properties.lock;
        let is_locked = lock.legal_hold
            || lock
                .retention
                .is_some_and(|retention| retention.binds(self.now_ms, false));
        let may_uncover = self.rules.if_newer != IfNewer::Keep
            || copy.written_ms() < self.rules.revived_before_ms;
        let is_undeleted = may_uncover
            && current_object_version(originals)
                .is_some_and(|original| original.origin < copy.origin);

        match copy.object {
            None if is_undeleted && self.may_be_lost_in_source_restore(copy) => {
                self.record_conflict(copy)
            }
            None if is_undeleted => self
                .plan
                .changes
                .push(DestinationChange::Delete(copy.clone())),
            _ if !self.rules.deletes_versions => {}

            Some(_) if is_locked && self.rules.enforces_locks => self.plan.omitted.removals += 1,
            _ if self.is_protected_as_newer(copy, originals) => self.record_conflict(copy),
            _ => self.plan_removal(copy, DestinationChange::Delete),
        }
    }

    fn plan_removal(&mut self, copy: &Version, change: fn(Version) -> DestinationChange) {
        if self.may_be_lost_in_source_restore(copy) {
            self.record_conflict(copy);
        } else {
            self.plan.removals.push(change(copy.clone()));
        }
    }

    /// Plans to add `original` as the destination's latest version. If an existing copy has a later
    /// write time, the new version gets a time just after it.
    fn add_as_latest_version(&mut self, original: &Version, copies: &[Version]) {
        let latest = copies
            .first()
            .filter(|_| self.rules.destination.has_history);
        let origin = original
            .origin
            .max(latest.map_or(0, |copy| copy.origin + 1));
        let condition = copies
            .first()
            .map_or(Condition::Absent, Version::unchanged_condition);

        self.plan_added_version(
            Version {
                origin,
                ..original.clone()
            },
            condition,
        );
    }

    fn plan_added_version(&mut self, mut original: Version, condition: Condition) {
        original.properties = self.storable_properties(&original);
        self.plan
            .changes
            .push(DestinationChange::Add(original, condition));
    }

    fn without_expiring_retention(&self, mut lock: ObjectLock) -> ObjectLock {
        lock.retention
            .take_if(|retention| !retention.binds(self.now_ms + MIN_REMAINING_RETENTION_MS, false));
        lock
    }

    /// Returns the properties that the destination can store, and counts the others as omitted.
    fn storable_properties(&mut self, original: &Version) -> Properties {
        let mut properties = original.properties.clone();
        properties.lock = self.without_expiring_retention(properties.lock);

        if properties.lock != ObjectLock::default() && !self.rules.destination.stores_locks {
            properties.lock = ObjectLock::default();
            self.plan.omitted.locks += 1;
        }
        self.plan.omitted.tags += u64::from(original.lacks_tags);
        properties
    }

    /// Records that `copy` has the content of `original`, and plans any update of its tags and
    /// lock.
    fn keep_copy_and_update_properties(&mut self, original: &Version, copy: &Version) {
        let held = &copy.properties;
        let mut wanted = Properties {
            parts: held.parts.clone(),
            ..self.storable_properties(original)
        };

        if self.rules.enforces_locks || self.may_be_lost_in_source_restore(copy) {
            let lock = extend_lock(held.lock, wanted.lock, self.now_ms);
            let mode = |lock: ObjectLock| lock.retention.map(|retention| retention.mode);
            let is_weaker = mode(wanted.lock) == Some(LockMode::Compliance)
                && mode(lock) == Some(LockMode::Governance);
            self.plan.omitted.locks += u64::from(is_weaker);
            if !self.rules.enforces_locks && self.without_expiring_retention(lock) != wanted.lock {
                self.record_conflict(copy);
            }
            wanted.lock = lock;
        }

        // Tags have no timestamp. If they differ after the source's metadata was restored, the
        // copy's tags may be the newer ones, so keep them.
        if wanted.tags != held.tags && !held.tags.is_empty() {
            let may_be_forgotten = self.may_be_lost_in_source_restore(copy);
            if may_be_forgotten {
                self.record_conflict(copy);
            }
            if may_be_forgotten
                || original.lacks_tags
                || wanted.tags.is_empty() && self.rules.if_newer == IfNewer::Keep
            {
                wanted.tags.clone_from(&held.tags);
            }
        }

        if wanted != *held || copy.is_misplaced {
            self.plan
                .changes
                .push(DestinationChange::Relabel(copy.clone(), wanted));
        }
        self.plan.matches.push((original.clone(), copy.clone()));
    }
}

#[cfg(test)]
mod tests;

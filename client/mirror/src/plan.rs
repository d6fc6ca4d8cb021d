//! Decides how a name's history in the destination must change. Does no I/O.

use std::collections::HashMap;

use wmall_proto::rpc::Condition;
use wmall_proto::versions::{LockMode, ObjectLock, Properties};

use crate::object::{Change, MAX_VERSIONS, Status, Version};
use crate::summary::Omissions;

/// A retention that ends sooner than this is not copied, because it could end on its way.
const MIN_RETENTION_MS: u64 = 10_000;

/// What a mirror does where the destination has newer data than the source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum IfNewer {
    /// Keeps the data, and counts the object as failed.
    #[default]
    Fail,
    /// Keeps the data.
    Keep,
    /// Follows the source.
    Replace,
}

/// What the decisions of one pass depend on.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    pub(crate) source: Status,
    pub(crate) destination: Status,
    /// Whether the destination enforces locks, so that they can only become stronger.
    pub(crate) enforces_locks: bool,
    pub(crate) deletes: bool,
    /// Whether the source is a cluster, which knows when it was restored.
    pub(crate) knows_restores: bool,
    pub(crate) if_newer: IfNewer,
    /// The source may have forgotten what was written before this time.
    pub(crate) unreconciled_before_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// Newest first, so that readers of the destination never see an outdated version.
    pub(crate) changes: Vec<Change>,
    /// The changes that delete or hide content. They wait until everything has been copied.
    pub(crate) removals: Vec<Change>,
    /// Each original that has a copy, with that copy.
    pub(crate) matches: Vec<(Version, Version)>,
    /// Whether the destination keeps something that the source may have forgotten.
    pub(crate) is_newer: bool,
    pub(crate) omitted: Omissions,
}

fn current(history: &[Version]) -> Option<&Version> {
    history.first().filter(|latest| latest.object.is_some())
}

/// Returns the protection of both locks, as far as `held` can be extended.
fn stronger(held: ObjectLock, other: ObjectLock, now_ms: u64) -> ObjectLock {
    let retention = match (held.retention, other.retention) {
        (Some(mut held), Some(other)) if held.binds(now_ms, false) => {
            // A longer retention in governance mode must not become irrevocable.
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

pub(crate) fn plan(rules: &Rules, originals: &[Version], copies: &[Version], now_ms: u64) -> Plan {
    let mut planner = Planner {
        rules,
        now_ms,
        plan: Plan::default(),
    };
    if rules.source.has_history && rules.destination.has_history {
        planner.follow_history(originals, copies);
    } else {
        planner.follow_current(originals, copies);
    }
    planner.plan
}

struct Planner<'a> {
    rules: &'a Rules,
    now_ms: u64,
    plan: Plan,
}

impl Planner<'_> {
    fn may_be_forgotten(&self, copy: &Version) -> bool {
        copy.written_ms() < self.rules.unreconciled_before_ms
            && self.rules.if_newer != IfNewer::Replace
    }

    /// Returns whether the source's current object replaces a copy that has a later origin.
    fn overrides(&self, copy: &Version) -> bool {
        let rules = self.rules;
        let was_deleted = rules.deletes && rules.source.has_history;
        match rules.if_newer {
            IfNewer::Replace => true,
            IfNewer::Keep => false,
            IfNewer::Fail => {
                rules.knows_restores
                    && !self.may_be_forgotten(copy)
                    && (copy.is_undated || was_deleted)
            }
        }
    }

    fn follow_current(&mut self, originals: &[Version], copies: &[Version]) {
        let noncurrent = originals
            .iter()
            .skip(1)
            .filter(|version| version.object.is_some());
        self.plan.omitted.versions += noncurrent.count() as u64;

        match (current(originals), current(copies)) {
            (Some(original), Some(copy)) if copy.has_content_of(original) => {
                self.keep(original, copy)
            }
            (Some(original), Some(copy))
                if copy.written_ms() > original.written_ms() && !self.overrides(copy) =>
            {
                self.plan.is_newer = true
            }
            (Some(original), _) => self.add_on_top(original, copies),
            (None, Some(copy)) if self.rules.deletes => self.remove(copy, Change::Remove),
            (None, _) => {}
        }
    }

    fn follow_history(&mut self, originals: &[Version], copies: &[Version]) {
        let mut surplus = HashMap::<_, _>::from_iter(copies.iter().map(|copy| (copy.origin, copy)));
        let (originals, beyond_limit) = originals.split_at(originals.len().min(MAX_VERSIONS));
        self.plan.omitted.versions += beyond_limit.len() as u64;

        // A copy from before versioning, or by an earlier release, has another origin.
        let stand_in = current(copies).filter(|copy| {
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
                && current(copies).is_some_and(|copy| copy.origin < original.origin);

            match copy.filter(|copy| copy.has_content_of(original)) {
                Some(copy) => {
                    surplus.remove(&copy.origin);
                    self.keep(original, copy);
                }
                None if hides && self.rules.deletes => self
                    .plan
                    .removals
                    .push(Change::Add(original.clone(), Condition::None)),
                // With `Keep` the later write wins, even if it is a delete marker.
                None if hides && self.rules.if_newer != IfNewer::Keep => {}
                None => {
                    surplus.remove(&original.origin);
                    self.add(original.clone(), Condition::None);
                }
            }
        }

        let oldest = beyond_limit.first().map_or(0, |version| version.origin + 1);
        for copy in copies
            .iter()
            .filter(|copy| copy.origin >= oldest && surplus.contains_key(&copy.origin))
        {
            self.drop_surplus(copy, current(originals));
        }

        // The source has deleted its latest version, or has forgotten it.
        if let Some((original, copy)) = current(originals).zip(current(copies))
            && copy.origin > original.origin
            && !copy.has_content_of(original)
            && !self.rules.deletes
        {
            if self.overrides(copy) {
                self.add_on_top(original, copies);
            } else {
                self.plan.omitted.removals += 1;
            }
        }
    }

    fn drop_surplus(&mut self, copy: &Version, current_original: Option<&Version>) {
        let lock = copy.properties.lock;
        let is_locked = lock.legal_hold
            || lock
                .retention
                .is_some_and(|retention| retention.binds(self.now_ms, false));
        let is_undeleted = current_original.is_some_and(|original| original.origin < copy.origin)
            && self.rules.if_newer != IfNewer::Keep;

        match copy.object {
            None if is_undeleted && self.may_be_forgotten(copy) => self.plan.is_newer = true,
            None if is_undeleted => self.plan.changes.push(Change::Delete(copy.clone())),
            _ if !self.rules.deletes => {}

            Some(_) if is_locked && self.rules.enforces_locks => self.plan.omitted.removals += 1,
            _ => self.remove(copy, Change::Delete),
        }
    }

    fn remove(&mut self, copy: &Version, change: fn(Version) -> Change) {
        if self.may_be_forgotten(copy) {
            self.plan.is_newer = true;
        } else {
            self.plan.removals.push(change(copy.clone()));
        }
    }

    fn add_on_top(&mut self, original: &Version, copies: &[Version]) {
        let latest = copies
            .first()
            .filter(|_| self.rules.destination.has_history);
        let origin = original
            .origin
            .max(latest.map_or(0, |copy| copy.origin + 1));
        let condition = copies.first().map_or(Condition::Absent, Version::condition);
        self.add(
            Version {
                origin,
                ..original.clone()
            },
            condition,
        );
    }

    fn add(&mut self, mut original: Version, condition: Condition) {
        original.properties = self.carried(&original);
        self.plan.changes.push(Change::Add(original, condition));
    }

    fn lasting(&self, mut lock: ObjectLock) -> ObjectLock {
        lock.retention
            .take_if(|retention| !retention.binds(self.now_ms + MIN_RETENTION_MS, false));
        lock
    }

    /// Returns the properties that the destination can store, and counts the others.
    fn carried(&mut self, original: &Version) -> Properties {
        let mut properties = original.properties.clone();
        properties.lock = self.lasting(properties.lock);

        if properties.lock != ObjectLock::default() && !self.rules.destination.stores_locks {
            properties.lock = ObjectLock::default();
            self.plan.omitted.locks += 1;
        }
        self.plan.omitted.tags += u64::from(original.lacks_tags);
        properties
    }

    fn keep(&mut self, original: &Version, copy: &Version) {
        let held = &copy.properties;
        let mut wanted = Properties {
            parts: held.parts.clone(),
            ..self.carried(original)
        };

        if self.rules.enforces_locks || self.may_be_forgotten(copy) {
            let lock = stronger(held.lock, wanted.lock, self.now_ms);
            let mode = |lock: ObjectLock| lock.retention.map(|retention| retention.mode);
            let is_weaker = mode(wanted.lock) == Some(LockMode::Compliance)
                && mode(lock) == Some(LockMode::Governance);
            self.plan.omitted.locks += u64::from(is_weaker);
            self.plan.is_newer |= !self.rules.enforces_locks && self.lasting(lock) != wanted.lock;
            wanted.lock = lock;
        }

        // Tags have no time, so any difference after a restore may be a forgotten change.
        if wanted.tags != held.tags && !held.tags.is_empty() {
            let may_be_forgotten = self.may_be_forgotten(copy);
            self.plan.is_newer |= may_be_forgotten;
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
                .push(Change::Relabel(copy.clone(), wanted));
        }
        self.plan.matches.push((original.clone(), copy.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Object;

    /// The versions that were written at the milliseconds of the set bits. Every third is a marker.
    fn history(bits: u32) -> Vec<Version> {
        let version = |ms: u64| Version {
            origin: ms * 1000,
            object: (!ms.is_multiple_of(3)).then_some(Object {
                size: ms,
                cid: None,
                chunk_size: 0,
                attributes: None,
                s3_etag: None,
                s3_path: None,
            }),
            ..Version::default()
        };
        (1..=6)
            .rev()
            .filter(|ms| bits & (1 << (ms - 1)) != 0)
            .map(version)
            .collect()
    }

    fn after_pass(rules: &Rules, originals: &[Version], mut copies: Vec<Version>) -> Vec<Version> {
        let Plan {
            changes, removals, ..
        } = plan(rules, originals, &copies, 0);
        for change in changes.into_iter().chain(removals) {
            match change {
                Change::Add(version, _) if rules.destination.has_history => copies.push(version),
                Change::Add(version, _) => copies = vec![version],
                Change::Delete(version) | Change::Remove(version) => {
                    copies.retain(|copy| *copy != version)
                }
                Change::Relabel(..) => {}
            }
        }
        copies.sort_by_key(|copy| std::cmp::Reverse(copy.origin));
        copies
    }

    fn rules(has_history: bool, deletes: bool, unreconciled_before_ms: u64) -> Rules {
        let side = Status {
            has_history,
            ..Status::default()
        };
        Rules {
            source: side.clone(),
            destination: side,
            deletes,
            unreconciled_before_ms,
            ..Rules::default()
        }
    }

    fn all_pairs() -> impl Iterator<Item = (Vec<Version>, Vec<Version>)> {
        (0..1 << 12).map(|bits| (history(bits), history(bits >> 6)))
    }

    #[test]
    fn one_deleting_pass_makes_histories_equal() {
        for (originals, copies) in all_pairs() {
            assert_eq!(
                after_pass(&rules(true, true, 0), &originals, copies),
                originals
            );
        }
    }

    #[test]
    fn no_content_is_lost_without_delete_or_after_a_restore() {
        for (originals, copies) in all_pairs() {
            for rules in [rules(true, false, 0), rules(true, true, 7)] {
                let after = after_pass(&rules, &originals, copies.clone());
                assert!(
                    originals
                        .iter()
                        .chain(&copies)
                        .all(|version| version.object.is_none() || after.contains(version))
                );
            }
        }
    }

    #[test]
    fn restored_source_keeps_later_delete_markers() {
        for deletes in [false, true] {
            assert_eq!(
                after_pass(&rules(true, deletes, 7), &history(0b001), history(0b101)),
                history(0b101)
            );
        }
    }

    #[test]
    fn undated_copy_is_newer_only_after_a_restore() {
        let copies = [Version {
            is_undated: true,
            ..history(2).remove(0)
        }];
        for restored_ms in [0, 7] {
            let rules = Rules {
                knows_restores: true,
                ..rules(false, false, restored_ms)
            };
            assert_eq!(
                plan(&rules, &history(1), &copies, 0).is_newer,
                restored_ms > 0
            );
        }
    }

    #[test]
    fn older_object_replaces_newer_one_only_on_request() {
        let older = history(1);
        let newer = history(2);
        let mut rules = rules(false, true, 0);
        assert!(plan(&rules, &older, &newer, 0).is_newer);
        assert_eq!(after_pass(&rules, &older, newer.clone()), newer);

        rules.if_newer = IfNewer::Replace;
        assert_eq!(after_pass(&rules, &older, newer), older);
    }
}

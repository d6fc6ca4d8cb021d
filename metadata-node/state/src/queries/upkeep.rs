//! Finds the objects that a job or a lifecycle rule must move or expire.
//!
//! A scan does not hold the state's lock, so the commands that act on its results check each object
//! again.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_placement::Savings;
use wmall_proto::attributes::Multipart;
use wmall_proto::capacity::UsageSample;
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::health::MirrorStatus;
use wmall_proto::lifecycle::{
    Cursor, Destination, LifecycleRule, MoveJob, MovePlan, MoveRequest, RulePlan, Selection,
    Standing, deciding_rule,
};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::QueryReply;
use wmall_proto::{BucketName, FileId, ObjectName, PoolId};

use super::{MAX_ITEMS_PER_PAGE, QueryError, object_entry};
use crate::command::{Due, Item};
use crate::expiry::is_part_of_snapshot;
use crate::file_pools::{
    check_move_destination, disk_bytes_in_pools, load_pool_by_bucket, unneeded_pools,
};
use crate::history::HistoryEntry;
use crate::lists::StoredFile;
use crate::txn::{Txn, decode};
use crate::{State, keys};

/// A file that a job or a lifecycle rule must now move to another pool.
pub struct DueMove {
    /// The name of one object that refers to the file.
    pub name: ObjectName,
    pub to: Destination,
    pub plan: MovePlan,
}

/// The moves and expiries that are due in one page of a bucket's objects.
#[derive(Default)]
pub struct DuePage {
    /// Identifies the scanned bucket by its `made_at` value, which differs between buckets that
    /// reuse a name.
    pub bucket: u64,
    pub moves: BTreeMap<FileId, DueMove>,
    pub expired: Vec<(ObjectName, Item)>,
    /// The disk space that the rules will free later.
    pub savings: Savings,
    /// The cursor of the next page. `None` at the end of the bucket.
    pub next: Option<Cursor>,
}

/// Selects whether a scan returns the work of move rules or of expiry rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleKind {
    Move,
    Expire,
}

impl RuleKind {
    /// Returns the kind of a rule.
    pub fn of(rule: &LifecycleRule) -> Self {
        if rule.destination().is_some() {
            Self::Move
        } else {
            Self::Expire
        }
    }
}

/// An upload, delete marker, object or removed version that a scan has found.
struct ScannedItem {
    name: ObjectName,
    item: Item,
    /// `None` for a delete marker or an upload.
    record: Option<ObjectRecord>,
}

/// Returns the longest name prefix that all rules have in common.
fn shared_prefix(rules: &[LifecycleRule]) -> &str {
    let first = rules.first().map_or("", |rule| &rule.objects.prefix);
    let mut candidates = (0..=first.len()).rev().filter_map(|end| first.get(..end));
    candidates
        .find(|prefix| {
            rules
                .iter()
                .all(|rule| rule.objects.prefix.starts_with(prefix))
        })
        .unwrap_or_default()
}

impl State {
    /// Returns the jobs that move objects, oldest first.
    pub fn move_jobs(&self) -> Result<Vec<MoveJob>, StoreError> {
        Txn::new(&*self.store).values_with_prefix(keys::MOVE_JOBS_PREFIX)
    }

    /// Returns the mirrors that have reported.
    pub fn mirrors(&self) -> Result<Vec<MirrorStatus>, StoreError> {
        Ok(Txn::new(&*self.store)
            .values_with_prefix::<Vec<_>>(keys::MIRRORS_PREFIX)?
            .concat())
    }

    /// Returns the lifecycle rules of all buckets.
    pub fn lifecycles(&self) -> Result<Vec<(BucketName, Vec<LifecycleRule>)>, StoreError> {
        let pairs = self
            .store
            .scan(keys::LIFECYCLE_RULES_PREFIX, None, usize::MAX)?;
        pairs
            .iter()
            .filter_map(|(key, value)| {
                keys::parse_bucket_name(&key[1..]).map(|bucket| Ok((bucket, decode(value)?)))
            })
            .collect()
    }

    pub(super) fn lifecycle_rules(
        &self,
        bucket: &BucketName,
    ) -> Result<Vec<LifecycleRule>, QueryError> {
        self.bucket(bucket)?;
        Ok(Txn::new(&*self.store).lifecycle_rules(bucket)?)
    }

    /// Returns the usage samples with the space that moves and expiries have freed added back, so
    /// that they show the underlying growth.
    pub fn gross_samples(&self) -> Result<Vec<UsageSample>, StoreError> {
        let freed = BTreeMap::from_iter(self.store.scan(
            keys::FREED_BYTES_PREFIX,
            None,
            usize::MAX,
        )?);
        let mut samples = self.samples();
        let mut sum = 0;
        for sample in &mut samples {
            sample.needed_bytes = sample.needed_bytes.saturating_add_signed(sum);
            sum += freed
                .get(&keys::freed_bytes_key(sample.at_ms))
                .map_or(Ok(0), |value| decode::<i64>(value))?;
        }
        Ok(samples)
    }

    /// Returns the next items with a prefix: uploads, delete markers, objects and removed versions, in the order of their keys.
    fn scan_items(
        &self,
        bucket: &Bucket,
        prefix: &str,
        cursor: &Cursor,
    ) -> Result<(Vec<ScannedItem>, Option<Cursor>), StoreError> {
        let name = &bucket.name;
        let mut pairs = Vec::new();
        for base in [
            keys::bucket_multiparts_prefix(bucket.made_at),
            keys::bucket_histories_prefix(name),
            keys::bucket_objects_prefix(name),
            keys::bucket_noncurrent_versions_prefix(name),
        ] {
            let room = MAX_ITEMS_PER_PAGE as usize - pairs.len();
            if room > 0 && base.first() >= cursor.0.first() {
                let after = Some(&cursor.0[..]).filter(|after| after.starts_with(&base));
                pairs.extend(
                    self.store
                        .scan(&[&base, prefix.as_bytes()].concat(), after, room)?,
                );
            }
        }

        let mut versions = Vec::with_capacity(pairs.len());
        for pair @ (key, value) in &pairs {
            if key.starts_with(&keys::bucket_objects_prefix(name)) {
                let entry = object_entry(&keys::bucket_objects_prefix(name), pair)?;
                versions.push(ScannedItem {
                    name: entry.name,
                    item: Item::Current,
                    record: Some(entry.record),
                });
            } else if key.starts_with(&keys::bucket_multiparts_prefix(bucket.made_at)) {
                let Multipart { name, id } = decode(value)?;
                versions.push(ScannedItem {
                    name,
                    item: Item::Upload(id),
                    record: None,
                });
            } else if let Some((_, object, number)) = keys::parse_noncurrent_version_key(key) {
                if key.starts_with(&keys::bucket_noncurrent_versions_prefix(name)) {
                    versions.push(ScannedItem {
                        name: object,
                        item: Item::Numbered(number),
                        record: Some(decode::<TrashRecord>(value)?.object),
                    });
                } else if let HistoryEntry {
                    number,
                    marker_ms: Some(_),
                    ..
                } = decode(value)?
                {
                    versions.push(ScannedItem {
                        name: object,
                        item: Item::Numbered(number),
                        record: None,
                    });
                }
            }
        }

        Ok((
            versions,
            pairs
                .into_iter()
                .nth(MAX_ITEMS_PER_PAGE as usize - 1)
                .map(|(key, _)| Cursor(key)),
        ))
    }

    /// Plans the move of a version's file, or returns `None` if nothing would change.
    ///
    /// `later` lists the destination pools of the rules whose minimum age is at least the current
    /// rule's. If a file with several names is already in another of those pools, this also returns
    /// `None`, so that two rules do not move the file back and forth.
    fn plan_file_move(
        &self,
        bucket: &Bucket,
        version: ScannedItem,
        to: &Destination,
        later: &[PoolId],
    ) -> Result<Option<(FileId, DueMove)>, QueryError> {
        let topology = self.topology();
        let pool = check_move_destination(&topology, bucket, to)?;

        let txn = Txn::new(&*self.store);
        let Some(ObjectRecord { file: id, .. }) = version.record else {
            return Ok(None);
        };
        let Some(StoredFile { mut record, .. }) = txn
            .get::<StoredFile>(&keys::file_key(&id))?
            .filter(|file| file.record.pools != [pool])
        else {
            return Ok(None);
        };

        let mut placed = load_pool_by_bucket(&txn, &id)?;
        let before = placed.insert(bucket.made_at, pool);
        let added = Vec::from_iter(Some(pool).filter(|pool| !record.pools.contains(pool)));
        record.pools.extend(&added);
        let released = match (record.references, record.pin) {
            // A single reference needs no index of references, so this case also works in a dry run
            // before that index is built.
            (1, wmall_proto::file::Pin::None) => record
                .pools
                .iter()
                .copied()
                .filter(|other| *other != pool)
                .collect(),
            _ if before.is_some_and(|before| before != pool && later.contains(&before)) => {
                return Ok(None);
            }
            _ => unneeded_pools(&txn, &id, &record, &placed)?,
        };

        let is_settled =
            added.is_empty() && released.is_empty() && before.unwrap_or(bucket.pool) == pool;
        let plan = MovePlan {
            objects: 1,
            bytes: record.size,
            needed_bytes: disk_bytes_in_pools(&topology, &added, record.size),
            released_bytes: disk_bytes_in_pools(&topology, &released, record.size),
        };
        Ok((!is_settled).then(|| {
            (
                id,
                DueMove {
                    name: version.name,
                    to: to.clone(),
                    plan,
                },
            )
        }))
    }

    /// Scans one page of the bucket from `cursor`, and returns the files that `request` must move
    /// to another pool. `at_ms` is the time at which the move was requested.
    pub fn due_by_request(
        &self,
        request: &MoveRequest,
        at_ms: u64,
        cursor: &Cursor,
    ) -> Result<DuePage, QueryError> {
        let bucket = self.bucket(&request.bucket)?;
        check_move_destination(&self.topology(), &bucket, &request.to)?;

        let (versions, next) = self.scan_items(&bucket, &request.objects.prefix, cursor)?;
        let is_whole = request.objects == Selection::default();
        let mut page = DuePage {
            bucket: bucket.made_at,
            next,
            ..DuePage::default()
        };

        for version in versions {
            if is_whole
                || version.record.as_ref().is_some_and(|record| {
                    record
                        .modified_ms
                        .saturating_add(request.objects.older_than_ms)
                        <= at_ms
                })
            {
                page.moves
                    .extend(self.plan_file_move(&bucket, version, &request.to, &[])?);
            }
        }
        Ok(page)
    }

    pub(super) fn plan_move(
        &self,
        request: &MoveRequest,
        cursor: &Cursor,
    ) -> Result<QueryReply, QueryError> {
        // While the cluster clock lags, objects have timestamps ahead of it. A request without a
        // minimum age must still include them.
        let at_ms = if request.objects.older_than_ms == 0 {
            u64::MAX
        } else {
            self.clock().now_ms
        };
        let page = self.due_by_request(request, at_ms, cursor)?;

        let mut plan = MovePlan::default();
        page.moves.values().for_each(|due| plan += due.plan);
        Ok(QueryReply::MovePlan(plan, page.next))
    }

    pub(super) fn plan_rule(
        &self,
        name: &BucketName,
        rule: &LifecycleRule,
        cursor: &Cursor,
    ) -> Result<QueryReply, QueryError> {
        let bucket = self.bucket(name)?;
        let txn = Txn::new(&*self.store);
        let now_ms = self.clock().now_ms;
        let (versions, next) = self.scan_items(&bucket, &rule.objects.prefix, cursor)?;

        let mut plan = RulePlan::default();
        for version in versions {
            let Some(candidate) = txn.lifecycle_candidate(
                name,
                std::slice::from_ref(rule),
                &version.name,
                version.item,
            )?
            else {
                continue;
            };
            let is_spared = rule.destination().is_none()
                && txn.is_spared_from_expiry(&bucket, &version.name, version.item, now_ms)?;
            match rule.due_ms(&bucket.rules, &candidate) {
                Some(due_ms) if due_ms <= now_ms && !is_spared => {
                    plan.objects += 1;
                    plan.bytes += candidate.size.unwrap_or(0);
                }
                Some(due_ms) if due_ms < u64::MAX => plan.later += 1,
                _ => {}
            }
        }
        Ok(QueryReply::RulePlan(plan, next))
    }

    pub(super) fn removed_files(&self, cursor: &Cursor) -> Result<QueryReply, QueryError> {
        let (pairs, next) = self.table_page_at_cursor(keys::EXPIRY_QUEUE_PREFIX, cursor)?;

        let mut files = Vec::new();
        for (key, _) in &pairs {
            if let Some((due_ms, Due::Pin(file))) = keys::parse_expiry_queue_key(key) {
                files.push((file, due_ms));
            }
        }

        Ok(QueryReply::RemovedFiles(files, next))
    }

    /// Returns the name of a monitored mirror that may lack one of these items, which therefore
    /// cannot expire yet.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn mirror_blocking_expiry(
        &self,
        bucket: &BucketName,
        items: &[(ObjectName, Item)],
    ) -> Result<Option<String>, StoreError> {
        let txn = Txn::new(&*self.store);
        let Some(mirror) = txn.slowest_mirror(bucket, self.feature_level())? else {
            return Ok(None);
        };

        for (name, item) in items {
            if txn
                .lifecycle_candidate(bucket, &[], name, *item)?
                .is_some_and(|candidate| mirror.may_not_have_copied(&candidate))
            {
                return Ok(Some(mirror.name));
            }
        }
        Ok(None)
    }

    /// Returns the next page of objects that are due at `now_ms` to move or to expire, as `kind` selects.
    /// The page's savings count the rules of both kinds.
    pub fn due_by_rules(
        &self,
        name: &BucketName,
        kind: RuleKind,
        now_ms: u64,
        cursor: &Cursor,
    ) -> Result<DuePage, QueryError> {
        let bucket = self.bucket(name)?;
        let topology = self.topology();
        let mut rules = self.lifecycle_rules(name)?;
        rules.sort_by_key(|rule| (rule.age_ms(&bucket.rules), rule.objects.prefix.len()));
        let pool_of =
            |rule: &LifecycleRule| Some(topology.pool_named(&rule.destination()?.pool)?.id);

        let (versions, next) = self.scan_items(&bucket, shared_prefix(&rules), cursor)?;
        let mut page = DuePage {
            bucket: bucket.made_at,
            next,
            ..DuePage::default()
        };

        let txn = Txn::new(&*self.store);
        let moves = Vec::from_iter(
            rules
                .iter()
                .filter(|rule| rule.destination().is_some())
                .cloned(),
        );
        let keeps_expired = txn.versioning(name)?.is_enabled();

        for version in versions {
            let Some(candidate) =
                txn.lifecycle_candidate(name, &rules, &version.name, version.item)?
            else {
                continue;
            };

            let size = candidate
                .size
                .filter(|_| candidate.standing != Standing::Removed)
                .unwrap_or(0);
            let mut space = disk_bytes_in_pools(&topology, &[bucket.pool], size);
            let stays = (keeps_expired && version.item == Item::Current)
                || is_part_of_snapshot(&version.name, version.item);
            let frees = |rule: &&LifecycleRule| rule.destination().is_some() || !stays;
            for rule in rules.iter().filter(frees) {
                let Some(due_ms) = rule.due_ms(&bucket.rules, &candidate).filter(|_| space > 0)
                else {
                    continue;
                };
                let after = disk_bytes_in_pools(&topology, pool_of(rule).as_slice(), size);
                let delay_ms = if after == 0 {
                    bucket.rules.undelete_ms
                } else {
                    0
                };
                page.savings.add(
                    now_ms.saturating_sub(candidate.written_ms),
                    (due_ms - candidate.written_ms).saturating_add(delay_ms),
                    space as i64 - after as i64,
                );
                space = after;
            }

            let is_spared =
                txn.is_spared_from_expiry(&bucket, &version.name, version.item, now_ms)?;
            let deciding = deciding_rule(
                if is_spared { &moves } else { &rules },
                &bucket.rules,
                &candidate,
                now_ms,
            );
            let Some(rule) = deciding.filter(|rule| RuleKind::of(rule) == kind) else {
                continue;
            };
            let Some(to) = rule.destination() else {
                page.expired.push((version.name, version.item));
                continue;
            };

            let later = Vec::from_iter(
                rules
                    .iter()
                    .filter(|other| other.objects.older_than_ms >= rule.objects.older_than_ms)
                    .filter_map(pool_of),
            );
            page.moves
                .extend(self.plan_file_move(&bucket, version, to, &later)?);
        }
        Ok(page)
    }
}

//! Finds the objects that a job or a lifecycle rule must move or expire.
//!
//! A scan does not hold the state's lock. The commands that follow it check each object again.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_placement::Savings;
use wmall_proto::capacity::UsageSample;
use wmall_proto::file::{ObjectRecord, TrashRecord};
use wmall_proto::health::MirrorStatus;
use wmall_proto::lifecycle::{
    Cursor, Destination, LifecycleRule, MoveJob, MovePlan, MoveRequest, Selection, deciding_rule,
};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::QueryReply;
use wmall_proto::{BucketName, FileId, ObjectName, PoolId};

use super::{MAX_LISTING, QueryError, object_entry};
use crate::file_pools::{check_destination, placement, space_in, unneeded_pools};
use crate::lists::StoredFile;
use crate::txn::{Txn, decode};
use crate::{State, keys};

/// A file that must move.
pub struct DueMove {
    /// One of its names.
    pub name: ObjectName,
    pub to: Destination,
    pub plan: MovePlan,
}

/// The work that is due among the next objects of a bucket.
#[derive(Default)]
pub struct DuePage {
    /// The bucket's `made_at`.
    pub bucket: u64,
    pub moves: BTreeMap<FileId, DueMove>,
    pub expired: Vec<ObjectName>,
    /// What the rules will free later.
    pub savings: Savings,
    /// `None` at the end of the bucket.
    pub next: Option<Cursor>,
}

/// The lifecycle rules whose work a scan returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleKind {
    Move,
    Expire,
}

impl RuleKind {
    /// Returns the kind of a rule.
    pub fn of(rule: &LifecycleRule) -> Self {
        if rule.destination().is_some() { Self::Move } else { Self::Expire }
    }
}

struct Version {
    name: ObjectName,
    record: ObjectRecord,
    is_current: bool,
}

fn shared_prefix(rules: &[LifecycleRule]) -> &str {
    let first = rules.first().map_or("", |rule| &rule.objects.prefix);
    let mut candidates = (0..=first.len()).rev().filter_map(|end| first.get(..end));
    candidates
        .find(|prefix| rules.iter().all(|rule| rule.objects.prefix.starts_with(prefix)))
        .unwrap_or_default()
}

impl State {
    /// Returns the jobs that move objects, oldest first.
    pub fn move_jobs(&self) -> Result<Vec<MoveJob>, StoreError> {
        Txn::new(&*self.store).values(keys::MOVES)
    }

    /// Returns the mirrors that have reported.
    pub fn mirrors(&self) -> Result<Vec<MirrorStatus>, StoreError> {
        Ok(Txn::new(&*self.store).values::<Vec<_>>(keys::MIRRORS)?.concat())
    }

    /// Returns the lifecycle rules of all buckets.
    pub fn lifecycles(&self) -> Result<Vec<(BucketName, Vec<LifecycleRule>)>, StoreError> {
        let pairs = self.store.scan(keys::LIFECYCLES, None, usize::MAX)?;
        pairs
            .iter()
            .filter_map(|(key, value)| keys::bucket_in(&key[1..]).map(|bucket| Ok((bucket, decode(value)?))))
            .collect()
    }

    pub(super) fn lifecycle(&self, bucket: &BucketName) -> Result<Vec<LifecycleRule>, QueryError> {
        self.bucket(bucket)?;
        Ok(Txn::new(&*self.store).get(&keys::lifecycle(bucket))?.unwrap_or_default())
    }

    /// Returns the usage samples as they would be without moves and expiries.
    pub fn gross_samples(&self) -> Result<Vec<UsageSample>, StoreError> {
        let freed = BTreeMap::from_iter(self.store.scan(keys::FREED, None, usize::MAX)?);
        let mut samples = self.samples();
        let mut sum = 0;
        for sample in &mut samples {
            sample.needed_bytes = sample.needed_bytes.saturating_add_signed(sum);
            sum += freed.get(&keys::freed(sample.at_ms)).map_or(Ok(0), |value| decode::<i64>(value))?;
        }
        Ok(samples)
    }

    /// Returns the next objects with a prefix, and after those the removed versions.
    fn versions(
        &self,
        bucket: &BucketName,
        prefix: &str,
        cursor: &Cursor,
    ) -> Result<(Vec<Version>, Option<Cursor>), StoreError> {
        let trash = keys::trash_of(bucket);
        let is_current = !cursor.0.starts_with(&trash);
        let base = if is_current { keys::objects(bucket) } else { trash.clone() };
        let (mut pairs, more) =
            self.page(&[&base, prefix.as_bytes()].concat(), Some(&cursor.0), MAX_LISTING)?;
        let mut versions = Vec::with_capacity(pairs.len());
        for pair in &pairs {
            if is_current {
                let entry = object_entry(&base, pair)?;
                versions.push(Version { name: entry.name, record: entry.record, is_current });
            } else if let Some((_, name, _)) = keys::parse_trash(&pair.0) {
                versions.push(Version { name, record: decode::<TrashRecord>(&pair.1)?.object, is_current });
            }
        }
        let next = if more { pairs.pop().map(|(key, _)| key) } else { is_current.then_some(trash) };
        Ok((versions, next.map(Cursor)))
    }

    /// Returns the move of a version's file, unless nothing would change. A file with several names also stays if the
    /// bucket has moved it to one of the pools `later`, so that two rules do not move it back and forth.
    fn due_move(
        &self,
        bucket: &Bucket,
        version: Version,
        to: &Destination,
        later: &[PoolId],
    ) -> Result<Option<(FileId, DueMove)>, QueryError> {
        let topology = self.topology();
        let pool = check_destination(&topology, bucket, to)?;
        let txn = Txn::new(&*self.store);
        let id = version.record.file;
        let Some(StoredFile { mut record, .. }) =
            txn.get::<StoredFile>(&keys::file(&id))?.filter(|file| file.record.pools != [pool])
        else {
            return Ok(None);
        };
        let mut placed = placement(&txn, &id)?;
        let before = placed.insert(bucket.made_at, pool);
        let added = Vec::from_iter(Some(pool).filter(|pool| !record.pools.contains(pool)));
        record.pools.extend(&added);
        let left = match (record.references, record.pin) {
            // This needs no index, so it is also right in a dry run on a cluster that has none yet.
            (1, wmall_proto::file::Pin::None) => {
                record.pools.iter().copied().filter(|other| *other != pool).collect()
            }
            _ if before.is_some_and(|before| before != pool && later.contains(&before)) => return Ok(None),
            _ => unneeded_pools(&txn, &id, &record, &placed)?,
        };
        let is_settled = added.is_empty() && left.is_empty() && before.unwrap_or(bucket.pool) == pool;
        let plan = MovePlan {
            objects: 1,
            bytes: record.size,
            needed_bytes: space_in(&topology, &added, record.size),
            released_bytes: space_in(&topology, &left, record.size),
        };
        Ok((!is_settled).then(|| (id, DueMove { name: version.name, to: to.clone(), plan })))
    }

    /// Returns the next files of a move that was requested at `at_ms`.
    pub fn due_by_request(
        &self,
        request: &MoveRequest,
        at_ms: u64,
        cursor: &Cursor,
    ) -> Result<DuePage, QueryError> {
        let bucket = self.bucket(&request.bucket)?;
        check_destination(&self.topology(), &bucket, &request.to)?;
        let (versions, next) = self.versions(&bucket.name, &request.objects.prefix, cursor)?;
        let is_whole = request.objects == Selection::default();
        let mut page = DuePage { bucket: bucket.made_at, next, ..DuePage::default() };
        for version in versions {
            if is_whole || version.record.modified_ms.saturating_add(request.objects.older_than_ms) <= at_ms {
                page.moves.extend(self.due_move(&bucket, version, &request.to, &[])?);
            }
        }
        Ok(page)
    }

    pub(super) fn plan_move(&self, request: &MoveRequest, cursor: &Cursor) -> Result<QueryReply, QueryError> {
        let page = self.due_by_request(request, self.clock().now_ms, cursor)?;
        let mut plan = MovePlan::default();
        page.moves.values().for_each(|due| plan += due.plan);
        Ok(QueryReply::MovePlan(plan, page.next))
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
        let mut rules = self.lifecycle(name)?;
        rules.sort_by_key(|rule| (rule.age_ms(&bucket.rules), rule.objects.prefix.len()));
        let pool_of = |rule: &LifecycleRule| Some(topology.pool_named(&rule.destination()?.pool)?.id);
        let (versions, next) = self.versions(name, shared_prefix(&rules), cursor)?;
        let mut page = DuePage { bucket: bucket.made_at, next, ..DuePage::default() };
        for version in versions {
            let age_ms = now_ms.saturating_sub(version.record.modified_ms);
            let mut space = space_in(&topology, &[bucket.pool], version.record.size);
            for rule in rules
                .iter()
                .filter(|rule| version.is_current && version.name.as_str().starts_with(&rule.objects.prefix))
            {
                let after = if space == 0 {
                    0
                } else {
                    space_in(&topology, pool_of(rule).as_slice(), version.record.size)
                };
                let delay_ms = if after == 0 { bucket.rules.undelete_ms } else { 0 };
                page.savings.add(
                    age_ms,
                    rule.age_ms(&bucket.rules).saturating_add(delay_ms),
                    space as i64 - after as i64,
                );
                space = after;
            }
            let deciding = deciding_rule(&rules, &bucket.rules, version.name.as_str(), age_ms);
            let Some(rule) = deciding.filter(|rule| RuleKind::of(rule) == kind) else {
                continue;
            };
            let Some(to) = rule.destination() else {
                page.expired.extend(version.is_current.then_some(version.name));
                continue;
            };
            let later = Vec::from_iter(
                rules
                    .iter()
                    .filter(|other| other.objects.older_than_ms >= rule.objects.older_than_ms)
                    .filter_map(pool_of),
            );
            page.moves.extend(self.due_move(&bucket, version, to, &later)?);
        }
        Ok(page)
    }
}

//! Read-only queries. Each holds the read lock throughout, so it sees exactly one applied index. Grade
//! queries are the exception: they take the lock only to copy their input.

pub(crate) mod challenge_targets;
mod copies;
mod delimited;
mod endangered;
mod gateway;
pub(crate) mod grades;
mod grants;
mod kept;
pub(crate) mod missing;
pub(crate) mod places;
mod quota;
pub(crate) mod ranges;
mod upkeep;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use wmall_kv::{Pair, StoreError};
use wmall_placement::{GroupFact, PieceFact, SlotFact, grade};
use wmall_proto::capacity::UsageSample;
use wmall_proto::chunk::{ChunkView, MAX_CHUNKS_PER_COMMIT, PieceState, PieceView};
use wmall_proto::event::{Event, EventKind};
use wmall_proto::file::{FilePage, ObjectEntry, ObjectRecord, TrashEntry};
use wmall_proto::job::Job;
use wmall_proto::layout::LayoutDraft;
use wmall_proto::lifecycle::Cursor;
use wmall_proto::marks::Mark;
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::status::Mute;
use wmall_proto::{
    BucketName, ChunkId, DiskId, ErrorCode, FileId, ObjectName, PgId, PoolId, Role, RpcError,
    Topology,
};

use crate::derived::{Counters, Derived};
use crate::lists::StoredFile;
use crate::queries::places::DiskLocations;
use crate::txn::decode;
use crate::{State, keys};
pub use challenge_targets::Expected;
pub use grades::Margins;
pub use missing::Listing;
pub use upkeep::{DueMove, DuePage, RuleKind};

/// Maximum number of items in one page of a listing.
const MAX_ITEMS_PER_PAGE: u32 = 1000;

/// Error returned by a query.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// Reading the state database failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The query was rejected, for example because the item does not exist.
    #[error(transparent)]
    Answer(#[from] RpcError),
}

/// Disks whose pieces currently do not count, because the disk has failed or its node is unresponsive. The
/// leader tracks this set and passes it to queries.
pub type UnavailableDisks = BTreeSet<DiskId>;

/// Estimates the size in bytes of `pieces` pieces of a pool. Uses the pool's average piece size, since chunks
/// are spread evenly by hash.
pub(crate) fn estimate_piece_bytes(derived: &Derived, pool: PoolId, pieces: u64) -> u64 {
    let Some(table) = derived.topology.pools.get(&pool) else {
        return 0;
    };

    let scheme = table.pool.scheme;
    let counters = derived
        .counters
        .pools
        .get(&pool)
        .copied()
        .unwrap_or_default();
    let bytes = u128::from(scheme.stored_bytes(counters.bytes)) * u128::from(pieces);
    let all = u128::from(counters.chunks.max(1)) * scheme.width() as u128;

    // A non-zero number of pieces must not round down to zero bytes.
    u64::try_from(bytes / all)
        .unwrap_or(u64::MAX)
        .max(u64::from(pieces > 0))
}

/// Decodes a stored object. `base` is the key prefix of its bucket's objects.
fn object_entry(base: &[u8], (key, value): &Pair) -> Result<ObjectEntry, StoreError> {
    let name = ObjectName::new(String::from_utf8_lossy(&key[base.len()..]));
    Ok(ObjectEntry {
        name: name.map_err(|e| StoreError(e.to_string()))?,
        record: decode(value)?,
    })
}

fn list_join_tokens(derived: &Derived, of_gateways: bool) -> QueryReply {
    let tokens = derived
        .join_tokens
        .values()
        .filter(|token| (token.role == Role::Gateway) == of_gateways);
    QueryReply::Tokens(tokens.cloned().collect())
}

impl State {
    /// Runs a query, treating the given disks as unavailable.
    pub fn query(
        &self,
        query: &Query,
        unavailable: &UnavailableDisks,
    ) -> Result<QueryReply, QueryError> {
        let answer = match query {
            Query::MovePlan(request, cursor) => self.plan_move(request, cursor),
            Query::RulePlan(bucket, rule, cursor) => self.plan_rule(bucket, rule, cursor),
            Query::Groups { pool, first } => self.grades_of_groups(*pool, *first, unavailable),
            Query::Grades(of) => self.grades_of(of, unavailable).map(QueryReply::Grades),
            Query::PageRoots(file) => self.page_roots(file).map(QueryReply::PageRoots),
            _ => self.answer_under_read_lock(query, unavailable),
        };

        if let Err(QueryError::Store(error)) = &answer {
            self.mark_corrupt(error);
        }
        answer
    }

    fn answer_under_read_lock(
        &self,
        query: &Query,
        unavailable: &UnavailableDisks,
    ) -> Result<QueryReply, QueryError> {
        let derived = self.read();
        match query {
            Query::File { id, first } => Ok(QueryReply::File(match self.file_page(id, *first) {
                Err(QueryError::Answer(_)) => self.derived_file(id, *first)?,
                page => page?,
            })),
            Query::Object { bucket, name } => self.look_up_object(bucket, name),
            Query::Objects {
                bucket,
                prefix,
                after,
                limit,
            } => self.objects(bucket, prefix, after.as_ref(), *limit),
            Query::Delimited {
                bucket,
                prefix,
                delimiter,
                after,
                limit,
            } => self.list_delimited(bucket, prefix, delimiter, after.as_ref(), *limit),
            Query::Described(bucket, name) => self.object_with_attributes(bucket, name),
            Query::Tagged {
                bucket,
                prefix,
                delimiter,
                after,
                limit,
            } => {
                let listing = match delimiter.as_str() {
                    "" => self.objects(bucket, prefix, after.as_ref(), *limit),
                    _ => self.list_delimited(bucket, prefix, delimiter, after.as_ref(), *limit),
                };
                self.add_etags(bucket, listing?)
            }
            Query::Public(bucket) => self.is_public(bucket).map(QueryReply::Public),
            Query::Keys(after) => self.access_keys(after.as_ref()),
            Query::Multiparts {
                bucket,
                prefix,
                after,
            } => self.list_multipart_uploads(bucket, prefix, after.as_ref()),
            Query::Parts {
                bucket,
                upload,
                after,
                limit,
            } => self.multipart_parts(bucket, upload, *after, *limit),
            Query::Buckets { after, limit } => self.list_bucket_page(after.as_ref(), *limit),
            // Clients without encryption support send this query before they upload. Rejecting it
            // for a sealed bucket keeps them from storing unencrypted data there.
            Query::Bucket(name) if self.store.get(&keys::keyring_key(name))?.is_some() => {
                let reason = format!("bucket {name} is sealed, which this client does not support");
                Err(RpcError::new(wmall_proto::ErrorCode::Unsupported, reason)
                    .hint("upgrade the client")
                    .into())
            }
            Query::Bucket(name) => Ok(QueryReply::Bucket(self.bucket(name)?)),
            Query::Keyring(name) => {
                let keyring = self
                    .store
                    .get(&keys::keyring_key(name))?
                    .as_deref()
                    .map(decode)
                    .transpose()?;
                Ok(QueryReply::Keyring(self.bucket(name)?, keyring))
            }
            Query::Chunk(id) => self.chunk_views(&derived, id, unavailable),
            Query::Trash {
                bucket,
                prefix,
                after,
                limit,
            } => self.list_noncurrent_versions(bucket, prefix, after.as_ref(), *limit),
            Query::Tokens => Ok(list_join_tokens(&derived, false)),
            Query::GatewayTokens => Ok(list_join_tokens(&derived, true)),
            Query::Versions(listing) => self.list_versions(&derived.topology, listing),
            Query::Versioning(bucket) => self.versioning(bucket),
            Query::Sharing(bucket) => self
                .bucket(bucket)
                .and(Ok(QueryReply::Sharing(self.sharing_settings(bucket)?))),
            Query::Document(bucket, kind) => self.bucket_document(bucket, *kind),
            Query::Quota(check) => self.check_upload_quota(check).map(QueryReply::Quota),
            Query::Permits(bucket, ..) => self.bucket(bucket).map(|_| QueryReply::WouldSucceed),
            Query::PartFile(bucket, upload, number) => {
                self.file_of_multipart_part(bucket, upload, *number)
            }
            Query::Users { after, limit } => {
                let after = after.as_ref().map(keys::user_key);
                let (pairs, more) = self.scan_page(keys::USERS_PREFIX, after.as_deref(), *limit)?;
                let users = pairs
                    .iter()
                    .map(|(_, value)| decode(value))
                    .collect::<Result<_, _>>()?;
                Ok(QueryReply::Users { users, more })
            }
            Query::Audit { first, limit } => {
                let after = first.checked_sub(1).map(keys::audit_record_key);
                let (pairs, more) =
                    self.scan_page(keys::AUDIT_RECORDS_PREFIX, after.as_deref(), *limit)?;
                let lines = pairs
                    .iter()
                    .map(|(_, value)| decode(value))
                    .collect::<Result<_, _>>()?;
                Ok(QueryReply::Audit { lines, more })
            }
            // Clients of release 0.3.0 cannot decode the event kinds that were added later.
            Query::Events { first, limit } => self.events(*first, *limit, |kind| {
                !matches!(kind, EventKind::ObjectsExpired { .. })
            }),
            Query::AllEvents { first, limit } => self.events(*first, *limit, |_| true),
            Query::VersionRecords(listing) => self.version_records(&derived.topology, listing),
            Query::MirrorCoverage(bucket) => self.mirror_coverage(&derived.counters, bucket),
            Query::RemovedFiles(cursor) => self.removed_files(cursor),
            Query::Lifecycle(bucket) => self.lifecycle_rules(bucket).map(QueryReply::Lifecycle),
            Query::ImportedKeys(after) => self.imported_keys(after.as_ref()),
            Query::AccessHeld => Ok(QueryReply::AccessHeld(self.is_access_held()?)),
            Query::Enforcement => Ok(QueryReply::Enforcement(self.enforcement()?)),
            Query::Grant { .. } | Query::Salvage { .. } | Query::Inspect { .. } => {
                Err(RpcError::internal("the result depends on its caller").into())
            }
            // Only the leader knows which nodes are responsive.
            Query::Drain(_)
            | Query::DryRun(_)
            | Query::Stop(_)
            | Query::CapacityPlan(_)
            | Query::Jobs
            | Query::Holdings
            | Query::Upkeep
            | Query::Traffic
            | Query::Insight(_)
            | Query::Examine(_)
            | Query::FittedLayout { .. }
            | Query::MovePlan(..)
            | Query::RulePlan(..)
            | Query::PageRoots(_)
            | Query::Layout
            | Query::Grades(_)
            | Query::Groups { .. } => Err(RpcError::new(
                wmall_proto::ErrorCode::NotLeader,
                "only the leader can answer this query",
            )
            .into()),
            Query::Known { pool, chunk } => {
                let record = self.chunk_record(*pool, chunk)?;
                Ok(QueryReply::Known(
                    record.is_some_and(|r| r.condemned.is_none()),
                ))
            }
        }
    }

    /// Returns a page of events, which is empty only at the end of the log.
    fn events(
        &self,
        first: u64,
        limit: u32,
        is_wanted: fn(&EventKind) -> bool,
    ) -> Result<QueryReply, QueryError> {
        let mut after = first.checked_sub(1).map(keys::event_key);
        loop {
            let (mut pairs, more) = self.scan_page(keys::EVENTS_PREFIX, after.as_deref(), limit)?;
            let mut events: Vec<Event> = pairs
                .iter()
                .map(|(_, value)| decode(value))
                .collect::<Result<_, _>>()?;
            events.retain(|event| is_wanted(&event.what));

            if !more || !events.is_empty() {
                return Ok(QueryReply::Events { events, more });
            }
            after = pairs.pop().map(|(key, _)| key);
        }
    }

    fn stored_file(&self, id: &FileId) -> Result<StoredFile, QueryError> {
        let stored = self.store.get(&keys::file_key(id))?;
        let bytes = stored.ok_or_else(|| RpcError::not_found(format!("file {id}")))?;
        Ok(decode(&bytes)?)
    }

    /// Returns a file's record, and its chunk IDs from index `first` to the end of that chunk list.
    pub fn file_page(&self, id: &FileId, first: u64) -> Result<FilePage, QueryError> {
        const CHUNKS_PER_LIST: u64 = MAX_CHUNKS_PER_COMMIT as u64;

        let StoredFile { record, lists } = self.stored_file(id)?;
        let list = usize::try_from(first / CHUNKS_PER_LIST)
            .ok()
            .and_then(|page| lists.get(page));
        let stored = list
            .map(|list| self.store.get(&keys::chunk_list_key(*list)))
            .transpose()?
            .flatten();
        let mut chunks: Vec<ChunkId> = stored.map(|b| decode(&b)).transpose()?.unwrap_or_default();

        // The stored list ends with a manifest block, which is not one of the file's chunks.
        let in_list = record
            .chunk_count()
            .saturating_sub(first / CHUNKS_PER_LIST * CHUNKS_PER_LIST)
            .min(CHUNKS_PER_LIST);
        chunks.truncate(in_list as usize);
        chunks.drain(..((first % CHUNKS_PER_LIST) as usize).min(chunks.len()));

        Ok(FilePage {
            id: *id,
            record,
            first,
            chunks,
        })
    }

    /// Hashes each page of a file's chunk list. Entries are applied between the pages.
    fn page_roots(&self, id: &FileId) -> Result<Vec<[u8; 32]>, QueryError> {
        let mut roots = Vec::new();
        loop {
            let first = (roots.len() * MAX_CHUNKS_PER_COMMIT) as u64;
            let read_guard = self.read();
            let page = self.file_page(id, first)?;
            drop(read_guard);

            if page.chunks.is_empty() {
                return Ok(roots);
            }
            roots.push(wmall_manifest::merkle_root(&page.chunks));
        }
    }

    fn look_up_object(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<QueryReply, QueryError> {
        let settings = self.bucket(bucket)?;
        let stored = self.store.get(&keys::object_key(bucket, name))?;
        let missing = || RpcError::not_found(format!("object {bucket}/{name}"));
        let record: ObjectRecord = decode(&stored.ok_or_else(missing)?)?;

        let file = self.file_page(&record.file, 0)?;
        let pool =
            crate::file_pools::pool_to_read(&crate::txn::Txn::new(&*self.store), &file, &settings)?;
        Ok(QueryReply::Object { record, pool, file })
    }

    fn bucket(&self, name: &BucketName) -> Result<Bucket, QueryError> {
        let stored = self.store.get(&keys::bucket_key(name))?;
        let missing = || {
            RpcError::new(
                ErrorCode::NotFound,
                format!("{} named {name}", Mark::NO_BUCKET),
            )
        };
        let bucket: Bucket = decode(&stored.ok_or_else(missing)?)?;
        if bucket.removing {
            Err(missing().into())
        } else {
            Ok(bucket)
        }
    }

    /// Returns a page of buckets, skipping those that are being removed. The page is always full if more
    /// follow, because the caller resumes from its last bucket.
    fn list_bucket_page(
        &self,
        after: Option<&BucketName>,
        limit: u32,
    ) -> Result<QueryReply, QueryError> {
        let mut buckets = Vec::<Bucket>::new();
        let mut after = after.map(keys::bucket_key);
        let wanted = limit.clamp(1, MAX_ITEMS_PER_PAGE) as usize;
        loop {
            let (pairs, mut more) =
                self.scan_page(keys::BUCKETS_PREFIX, after.as_deref(), limit)?;
            for (_, value) in &pairs {
                let bucket: Bucket = decode(value)?;
                buckets.extend(Some(bucket).filter(|b| !b.removing));
            }

            if !more || buckets.len() >= wanted {
                more |= buckets.len() > wanted;
                buckets.truncate(wanted);
                return Ok(QueryReply::Buckets { buckets, more });
            }
            after = pairs.into_iter().next_back().map(|(key, _)| key);
        }
    }

    /// Returns up to `limit` pairs whose keys have the prefix `start` and sort after `after`, and whether
    /// more follow.
    fn scan_page(
        &self,
        start: &[u8],
        after: Option<&[u8]>,
        limit: u32,
    ) -> Result<(Vec<Pair>, bool), StoreError> {
        let limit = limit.clamp(1, MAX_ITEMS_PER_PAGE) as usize;
        let mut pairs = self.store.scan(start, after, limit + 1)?;
        let more = pairs.len() > limit;
        pairs.truncate(limit);
        Ok((pairs, more))
    }

    /// Returns the page of a table that starts at `cursor`, and the cursor of the next page.
    fn table_page_at_cursor(
        &self,
        table: &[u8],
        cursor: &Cursor,
    ) -> Result<(Vec<Pair>, Option<Cursor>), StoreError> {
        let after = Some(&cursor.0[..]).filter(|after| !after.is_empty());
        let (pairs, more) = self.scan_page(table, after, MAX_ITEMS_PER_PAGE)?;

        let last = pairs.last().filter(|_| more);
        let next = last.map(|(key, _)| Cursor(key.clone()));
        Ok((pairs, next))
    }

    fn objects(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<&ObjectName>,
        limit: u32,
    ) -> Result<QueryReply, QueryError> {
        self.bucket(bucket)?;
        let base = keys::bucket_objects_prefix(bucket);
        let mut start = base.clone();
        start.extend_from_slice(prefix.as_bytes());
        let after = after.map(|name| keys::object_key(bucket, name));

        let (pairs, more) = self.scan_page(&start, after.as_deref(), limit)?;
        let entries = pairs
            .iter()
            .map(|pair| object_entry(&base, pair))
            .collect::<Result<_, _>>()?;
        Ok(QueryReply::Objects { entries, more })
    }

    fn list_noncurrent_versions(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<&(ObjectName, u64)>,
        limit: u32,
    ) -> Result<QueryReply, QueryError> {
        self.bucket(bucket)?;
        let mut start = keys::bucket_noncurrent_versions_prefix(bucket);
        start.extend_from_slice(prefix.as_bytes());
        let after =
            after.map(|(name, version)| keys::noncurrent_version_key(bucket, name, *version));

        let (pairs, more) = self.scan_page(&start, after.as_deref(), limit)?;
        let mut entries = Vec::with_capacity(pairs.len());
        for (key, value) in pairs {
            let damaged = || StoreError("the key of a noncurrent version is corrupt".into());
            let (_, name, version) =
                keys::parse_noncurrent_version_key(&key).ok_or_else(damaged)?;
            entries.push(TrashEntry {
                name,
                version,
                record: decode(&value)?,
            });
        }
        Ok(QueryReply::Trash { entries, more })
    }

    fn chunk_views(
        &self,
        derived: &Derived,
        id: &ChunkId,
        unavailable: &UnavailableDisks,
    ) -> Result<QueryReply, QueryError> {
        let mut views = Vec::new();
        for &pool in derived.topology.pools.keys() {
            if let Some(record) = self.chunk_record(pool, id)? {
                views.extend(self.chunk_view(derived, pool, id, record, unavailable)?);
            }
        }

        if views.is_empty() {
            return Err(RpcError::not_found(format!("chunk {id}")).into());
        }
        Ok(QueryReply::Chunk(views))
    }

    fn chunk_view(
        &self,
        derived: &Derived,
        pool: PoolId,
        id: &ChunkId,
        record: wmall_proto::chunk::ChunkRecord,
        unavailable: &UnavailableDisks,
    ) -> Result<Option<ChunkView>, StoreError> {
        let topology = &derived.topology;
        let Some((_, row)) = topology.row_of(pool, id) else {
            return Ok(None);
        };

        let places = DiskLocations::new(topology, unavailable);
        let mut facts = places.piece_states(row);
        let mut pieces = Vec::new();
        for (slot, fact) in facts.iter_mut().enumerate() {
            // While a slot moves, the source counts for chunks committed before the move, and the new disk
            // for later ones.
            let dirty = row.dirty_at[slot].is_some();
            let source = row.vouching_source(slot).filter(|_| dirty);
            let counted_source = source
                .filter(|s| record.committed_at <= s.since)
                .map(|s| s.disk);
            let own = row.slots[slot];
            for disk in [Some(own), source.map(|s| s.disk)].into_iter().flatten() {
                if self.store.get(&keys::ticket_key(disk, pool, id))?.is_some() {
                    fact.state = PieceState::Missing;
                }
            }

            let disk_states = match counted_source {
                Some(disk) => vec![(disk, fact.state), (own, PieceState::Missing)],
                None => vec![(own, fact.state)],
            };
            for (disk, state) in disk_states {
                let Some(info) = topology.disks.get(&disk) else {
                    continue;
                };
                let node = info.node.clone();
                let incarnation = info.incarnation;
                pieces.push(PieceView {
                    slot: slot as u8,
                    disk,
                    node,
                    incarnation,
                    state,
                });
            }
        }

        let scheme = topology.pools[&pool].pool.scheme;
        let grade = grade(scheme, places.satisfies_zone_rule(row), &facts);
        let digests = self.digests(pool, id)?;
        Ok(Some(ChunkView {
            pool,
            id: *id,
            record,
            row_version: row.version,
            digests,
            pieces,
            grade,
        }))
    }

    /// Returns the state of every placement group, as input for the repair planner.
    pub fn group_facts(&self, unavailable: &UnavailableDisks) -> Vec<GroupFact> {
        let derived = self.read();
        let topology = &derived.topology;
        let mut groups = Vec::new();
        let places = DiskLocations::new(topology, unavailable);

        for (&pool, table) in &topology.pools {
            let scheme = table.pool.scheme;
            for (number, row) in table.rows.iter().enumerate() {
                let key = (pool, PgId(number as u32));
                let facts = places.piece_states(row);
                let slot = |(slot, fact): (usize, &PieceFact)| SlotFact {
                    disk: row.slots[slot],
                    sources: row.sources[slot].iter().map(|s| s.disk).collect(),
                    arriving: row.dirty_at[slot].is_some(),
                    piece: fact.state,
                };

                groups.push(GroupFact {
                    key,
                    row_version: row.version,
                    needed: scheme.needed(),
                    slot_bytes: estimate_piece_bytes(
                        &derived,
                        pool,
                        derived.groups.get(&key).copied().unwrap_or(0),
                    ),
                    slots: facts.iter().enumerate().map(slot).collect(),
                });
            }
        }
        groups
    }

    /// Returns each disk's bytes by redundancy class; see [`wmall_proto::holdings::DiskHolding::bytes`].
    pub fn held_bytes(&self) -> BTreeMap<DiskId, [u64; 3]> {
        let derived = self.read();
        let mut all = BTreeMap::<DiskId, [u64; 3]>::new();
        for (&group, chunks) in &derived.groups {
            let (pool, _) = group;
            let Some((row, table)) = derived
                .topology
                .row(group)
                .zip(derived.topology.pools.get(&pool))
            else {
                continue;
            };

            let class = (table.pool.scheme.width() - table.pool.scheme.needed()).min(2);
            for (disk, _) in row
                .slots
                .iter()
                .zip(&row.dirty_at)
                .filter(|(_, dirty)| dirty.is_none())
            {
                let missing = derived.tickets.get(&(*disk, group)).copied().unwrap_or(0);
                all.entry(*disk).or_default()[class] +=
                    estimate_piece_bytes(&derived, pool, chunks.saturating_sub(missing.into()));
            }
        }
        all
    }

    /// Returns the cluster map.
    pub fn topology(&self) -> Arc<Topology> {
        self.read().topology.clone()
    }

    /// Returns all stored jobs, ordered by number.
    pub fn jobs(&self) -> Vec<Job> {
        self.read().jobs.values().cloned().collect()
    }

    /// Returns the layout draft: the staged weights and zones.
    pub fn draft(&self) -> LayoutDraft {
        self.read().draft.clone()
    }

    /// Returns the health mutes that are in effect at `now_ms`.
    pub fn mutes(&self, now_ms: u64) -> Vec<Mute> {
        self.read()
            .mutes
            .values()
            .filter(|m| m.until_ms > now_ms)
            .cloned()
            .collect()
    }

    /// Returns the usage samples for the capacity forecast, oldest first.
    pub fn samples(&self) -> Vec<UsageSample> {
        self.read().samples.iter().copied().collect()
    }

    /// Returns the last applied Raft index and the counters as of that index.
    pub fn counters(&self) -> (u64, Counters) {
        let derived = self.read();
        (derived.last_applied_index(), derived.counters.clone())
    }
}

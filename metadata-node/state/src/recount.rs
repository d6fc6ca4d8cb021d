//! An offline consistency check: recounts every record in the database and compares the result with the
//! stored counters and reference counts. It depends only on the key layout, not on the commands that wrote
//! the data.

mod references;
mod tally;

use schemars::JsonSchema;
use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_proto::attributes::Part;
use wmall_proto::chunk::{ChunkRecord, MAX_PIECES_PER_COMMIT, PieceDigest};
use wmall_proto::file::{ObjectRecord, Pin, TrashRecord};
use wmall_proto::identity::AuditRecord;
use wmall_proto::pool::{Bucket, Pool};
use wmall_proto::{ChunkId, DiskId, FileId, PoolId};

use self::references::ReferenceRecount;
use crate::commands::grants::GrantPolicy;
use crate::commands::multipart::StoredMultipart;
use crate::derived::{Counters, PoolCounters};
use crate::keys;
use crate::lists::{QueuedRelease, StoredFile, chunk_list_lengths};
use crate::staged::StagedPart;
use crate::txn::decode;

/// Maximum number of inconsistencies reported.
const MAX_INCONSISTENCIES: usize = 100;

/// Result of a consistency check of the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, JsonSchema)]
pub struct Audit {
    /// Number of files.
    pub files: u64,
    /// Number of objects.
    pub objects: u64,
    /// Number of chunks in all pools.
    pub chunks: u64,
    /// Number of buckets.
    pub buckets: u64,
    /// The inconsistencies found, at most 100. Empty if the metadata is consistent.
    pub troubles: Vec<String>,
}

/// Recounted totals of one bucket.
#[derive(Clone, Copy, Default)]
struct BucketTotals {
    objects: u64,
    bytes: u64,
    /// Number of noncurrent versions. `trash_bytes` is their total size.
    trash: u64,
    trash_bytes: u64,
    /// The part of `trash_bytes` that is exempt from the bucket's quota, because newer objects
    /// share those bytes.
    shared_bytes: u64,
}

/// Checks the consistency of a state database. Pass it every key-value pair, in any order, then call
/// [`Self::finish`]. In key order, it needs about two bytes of memory per file.
#[derive(Default)]
pub struct Auditor {
    counters: Counters,
    files: u64,
    /// Files with neither a reference nor a pin.
    unused_files: u64,
    references: ReferenceRecount,
    parts: Vec<StagedPart>,
    pools: BTreeMap<PoolId, PoolCounters>,
    marked: PoolCounters,
    /// Number of chunks that are marked for deletion although referenced, or unmarked although
    /// unreferenced.
    wrongly_marked: u64,
    /// Number of stored shard digests, by pool. `striped` holds the expected number per chunk.
    digests: BTreeMap<PoolId, u64>,
    striped: BTreeMap<PoolId, u64>,
    /// The bytes that multipart uploads hold in each bucket. The key is the bucket's `made_at`
    /// value.
    multipart_bytes: BTreeMap<u64, u64>,
    /// Whether the index of references is complete.
    is_indexed: bool,
    buckets: BTreeMap<String, Bucket>,
    contents: BTreeMap<String, BucketTotals>,
    tickets: BTreeMap<DiskId, u64>,
    condemned: u64,
    groups: u64,
    events: u64,
    /// Maps the number of each audit record to two hashes: the record's own hash, and the hash that
    /// the record stores for its predecessor.
    audit_hashes: BTreeMap<u64, ([u8; 32], [u8; 32])>,
}

impl Auditor {
    /// Adds one key-value pair to the recount.
    pub fn take(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let bad = || StoreError("a key in the state database is corrupt".into());
        let digest = |at: usize| {
            key.get(at..at + 32)
                .and_then(|d| d.try_into().ok())
                .ok_or_else(bad)
        };
        let number = |at: usize| {
            key.get(at..)
                .and_then(|n| n.try_into().ok())
                .map(u64::from_be_bytes)
                .ok_or_else(bad)
        };

        match key.first() {
            Some(b'k') => self.counters = decode(value)?,
            Some(b'f') => self.count_file(FileId(digest(1)?), &decode(value)?),
            Some(b'l') => self.references.add_list(number(1)?, decode(value)?),
            Some(b'R') => {
                let QueuedRelease { pools, chunks } = decode(value)?;
                self.references.add_list_owner(number(1)?, chunks, &pools);
            }
            Some(b'u') => {
                let (_, pool, _) = keys::parse_upload_part_key(key).ok_or_else(bad)?;
                let part: StagedPart = decode(value)?;
                self.references
                    .add_list_owner(part.list, MAX_PIECES_PER_COMMIT as u64, &[pool]);
                self.parts.push(part);
            }
            Some(b'c') => {
                let pool = key
                    .get(1..3)
                    .and_then(|p| p.try_into().ok())
                    .map(u16::from_be_bytes);
                self.count_chunk(
                    PoolId(pool.ok_or_else(bad)?),
                    ChunkId(digest(3)?),
                    &decode(value)?,
                );
            }
            Some(b's') => {
                let pool = key
                    .get(1..3)
                    .and_then(|p| p.try_into().ok())
                    .map(u16::from_be_bytes);
                let digests: Vec<PieceDigest> = decode(value)?;
                *self
                    .digests
                    .entry(PoolId(pool.ok_or_else(bad)?))
                    .or_default() += digests.len() as u64;
            }
            Some(b'p') => {
                let pool: Pool = decode(value)?;
                if pool.scheme.is_striped() {
                    self.striped.insert(pool.id, pool.scheme.width() as u64);
                }
            }
            Some(b'o') => {
                let bucket = key[1..]
                    .split(|&b| b == 0)
                    .next()
                    .and_then(|b| std::str::from_utf8(b).ok());
                let object: ObjectRecord = decode(value)?;
                let content = self
                    .contents
                    .entry(bucket.ok_or_else(bad)?.to_string())
                    .or_default();
                content.objects += 1;
                content.bytes += object.size;
                self.references.names.add_observed(object.file);
            }
            Some(b'x') => {
                let (bucket, ..) = keys::parse_noncurrent_version_key(key).ok_or_else(bad)?;
                let trash: TrashRecord = decode(value)?;
                let content = self.contents.entry(bucket.to_string()).or_default();
                content.trash += 1;
                content.trash_bytes += trash.object.size;
                self.references.names.add_observed(trash.object.file);
            }
            Some(b'C') => {
                let (bucket, ..) = keys::parse_noncurrent_version_key(&key[1..]).ok_or_else(bad)?;
                self.contents
                    .entry(bucket.to_string())
                    .or_default()
                    .shared_bytes += decode::<u64>(value)?;
            }
            Some(b'b') => {
                let bucket: Bucket = decode(value)?;
                self.buckets.insert(bucket.name.to_string(), bucket);
            }
            Some(b't') => {
                let (disk, ..) = keys::parse_ticket_key(key).ok_or_else(bad)?;
                *self.tickets.entry(disk).or_default() += 1;
            }
            Some(b'z') => {
                let line: AuditRecord = decode(value)?;
                self.audit_hashes
                    .insert(line.number, (line.hash(), line.before));
            }
            Some(b'P') => self
                .references
                .names
                .add_observed(decode::<Part>(value)?.file),
            Some(b'm') => {
                let upload: StoredMultipart = decode(value)?;
                *self.multipart_bytes.entry(upload.made_at).or_default() += upload.bytes;
            }
            Some(b'F') => self.references.indexed.add_observed(FileId(digest(1)?)),
            Some(b'D') => self.is_indexed = decode::<GrantPolicy>(value)?.cursor.is_none(),
            Some(b'h') => self.events += 1,
            Some(b'w') => self.condemned += 1,
            Some(b'g') => self.groups += decode::<u64>(value)?,
            _ => {}
        }
        Ok(())
    }

    fn count_file(&mut self, id: FileId, StoredFile { record, lists }: &StoredFile) {
        self.files += 1;
        self.unused_files += u64::from(record.references == 0 && record.pin == Pin::None);
        self.references.names.add_expected(id, record.references);
        self.references.indexed.add_expected(id, record.references);

        for (at, length) in chunk_list_lengths(record).enumerate() {
            // If the file has too few chunk lists, expect list 0 instead. No list has that number,
            // so the check reports it as missing.
            self.references.add_list_owner(
                lists.get(at).copied().unwrap_or(0),
                length,
                &record.pools,
            );
        }
    }

    fn count_chunk(&mut self, pool: PoolId, id: ChunkId, record: &ChunkRecord) {
        let is_marked = record.condemned.is_some();
        for sum in [self.pools.entry(pool).or_default()]
            .into_iter()
            .chain(is_marked.then_some(&mut self.marked))
        {
            sum.chunks += 1;
            sum.bytes += u64::from(record.length);
        }

        self.wrongly_marked += u64::from(is_marked != (record.references == 0));
        self.references
            .chunks
            .add_expected((pool, id), record.references);
    }

    /// Runs all checks on the pairs added so far and returns the result.
    pub fn finish(self) -> Audit {
        let mut troubles = Vec::new();
        let mut check = |what: &str, says: u64, counted: u64| {
            if says != counted && troubles.len() < MAX_INCONSISTENCIES {
                troubles.push(format!("{what}: expected {says}, but counted {counted}"));
            }
        };

        let c = &self.counters;
        let chunks = self.pools.values().map(|pool| pool.chunks).sum();
        check("files", c.files, self.files);
        check(
            "objects",
            c.objects,
            self.contents.values().map(|c| c.objects).sum(),
        );
        check(
            "noncurrent versions",
            c.trash,
            self.contents.values().map(|c| c.trash).sum(),
        );
        check(
            "chunks queued for deletion",
            c.condemned.chunks,
            self.condemned,
        );
        check("chunks in all placement groups", self.groups, chunks);

        for (disk, count) in &c.tickets {
            check(
                &format!("repair tickets of {disk}"),
                *count,
                self.tickets.get(disk).copied().unwrap_or(0),
            );
        }

        check(
            "event log records",
            c.events.min(wmall_proto::event::MAX_EVENTS),
            self.events,
        );
        check("audit log records", c.acts, self.audit_hashes.len() as u64);
        let mut last = [0; 32];
        let broken = self
            .audit_hashes
            .values()
            .filter(|(hash, before)| std::mem::replace(&mut last, *hash) != *before);
        check(
            "audit log records that break the hash chain",
            0,
            broken.count() as u64,
        );
        check(
            "last audit record matches the stored hash (1 = yes)",
            1,
            u64::from(last == c.last_act),
        );

        self.check_pools(&mut check);
        check(
            "files that are neither referenced nor pinned",
            0,
            self.unused_files,
        );
        check(
            "chunks whose deletion mark contradicts their references",
            0,
            self.wrongly_marked,
        );

        let unknown = |name: &&String| !self.buckets.contains_key(*name);
        check(
            "nonexistent buckets that contain objects",
            0,
            self.contents.keys().filter(unknown).count() as u64,
        );
        for (name, bucket) in &self.buckets {
            let counted = self.contents.get(name).copied().unwrap_or_default();
            check(
                &format!("objects in bucket {name}"),
                bucket.objects,
                counted.objects,
            );
            check(
                &format!("bytes in bucket {name}"),
                bucket.bytes,
                counted.bytes,
            );
            check(
                &format!("noncurrent versions in bucket {name}"),
                bucket.trash,
                counted.trash,
            );
            check(
                &format!("noncurrent bytes in bucket {name}"),
                bucket.trash_bytes + counted.shared_bytes,
                counted.trash_bytes,
            );

            let is_in_bucket = |part: &StagedPart| {
                part.bucket
                    .as_ref()
                    .is_some_and(|(b, made)| b.as_str() == name && *made == bucket.made_at)
            };
            let staged = self
                .parts
                .iter()
                .filter(|part| is_in_bucket(part))
                .map(|part| part.total_chunk_bytes());
            let staged = staged.chain(self.multipart_bytes.get(&bucket.made_at).copied());
            check(
                &format!("staged upload bytes in bucket {name}"),
                bucket.staged_bytes,
                staged.sum(),
            );
        }

        troubles.extend(self.references.differences(self.is_indexed));
        troubles.truncate(MAX_INCONSISTENCIES);
        Audit {
            files: self.files,
            objects: self.contents.values().map(|c| c.objects).sum(),
            chunks,
            buckets: self.buckets.len() as u64,
            troubles,
        }
    }

    fn check_pools(&self, check: &mut impl FnMut(&str, u64, u64)) {
        for (pool, expected) in &self.counters.pools {
            let counted = self.pools.get(pool).copied().unwrap_or_default();
            check(
                &format!("chunks in pool {}", pool.0),
                expected.chunks,
                counted.chunks,
            );
            check(
                &format!("bytes in pool {}", pool.0),
                expected.bytes,
                counted.bytes,
            );

            let digests = expected.chunks * self.striped.get(pool).copied().unwrap_or(0);
            let counted_digests = self.digests.get(pool).copied().unwrap_or(0);
            check(
                &format!("shard digests in pool {}", pool.0),
                digests,
                counted_digests,
            );
        }

        check(
            "chunks marked for deletion",
            self.counters.condemned.chunks,
            self.marked.chunks,
        );
        check(
            "bytes of chunks marked for deletion",
            self.counters.condemned.bytes,
            self.marked.bytes,
        );
    }
}

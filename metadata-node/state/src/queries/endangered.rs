//! Finds the objects that have a chunk graded `Danger` or worse. The scan visits every object, and
//! holds no lock.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_manifest::has_blocks;
use wmall_placement::grade;
use wmall_proto::attributes::Part;
use wmall_proto::chunk::PieceState;
use wmall_proto::damage::{EndangeredObject, FileUse, LossTarget};
use wmall_proto::feed::PoolChunk;
use wmall_proto::file::{FilePage, FileRecord, Pin, TrashRecord};
use wmall_proto::grade::Grade;
use wmall_proto::lifecycle::Cursor;
use wmall_proto::pool::Bucket;
use wmall_proto::{BucketName, ChunkId, FileId, ObjectName, PoolId};

use super::places::DiskLocations;
use super::{UnavailableDisks, object_entry};
use crate::commands::multipart::StoredMultipart;
use crate::file_pools::pool_to_read;
use crate::lists::StoredFile;
use crate::txn::{Txn, decode};
use crate::{State, keys};

/// The records that keep files, in the order of the scan.
const FILE_USES: [(&[u8], FileUse); 4] = [
    (keys::OBJECTS_PREFIX, FileUse::Object),
    (keys::NONCURRENT_VERSIONS_PREFIX, FileUse::Version),
    (keys::MULTIPART_PARTS_PREFIX, FileUse::Part),
    (keys::FILES_PREFIX, FileUse::File),
];
/// A page ends after this many results, or after this many records and chunks were visited.
const MAX_RESULTS_PER_PAGE: usize = 250;
const MAX_VISITS_PER_PAGE: usize = 100_000;
const RECORDS_PER_READ: usize = 1024;

type FileInPool = (FileId, PoolId);
type NamedFile = (Option<(BucketName, ObjectName)>, FileId);

/// Returns the file that a record keeps, and the name under which it does.
fn file_of_record(
    txn: &Txn<'_>,
    kind: FileUse,
    key: &[u8],
    value: &[u8],
) -> Result<Option<NamedFile>, StoreError> {
    Ok(match kind {
        FileUse::Object => {
            let Some(bucket) = keys::parse_bucket_name(key) else {
                return Ok(None);
            };
            let prefix = keys::bucket_objects_prefix(&bucket);
            let entry = object_entry(&prefix, &(key.into(), value.into()))?;
            Some((Some((bucket, entry.name)), entry.record.file))
        }
        FileUse::Version => {
            let name = keys::parse_noncurrent_version_key(key);
            let name = name.map(|(bucket, name, _)| (bucket, name));
            Some((name, decode::<TrashRecord>(value)?.object.file))
        }
        FileUse::Part => {
            let Some(id) = keys::upload_id_from_part_key(key) else {
                return Ok(None);
            };
            let file = decode::<Part>(value)?.file;
            let upload = txn.get::<StoredMultipart>(&keys::multipart_key(&id))?;
            upload.map(|upload| (Some(upload.place), file))
        }
        FileUse::File => {
            let is_pinned = decode::<StoredFile>(value)?.record.pin != Pin::None;
            let id = key.last_chunk().filter(|_| is_pinned);
            id.map(|id| (None, FileId(*id)))
        }
    })
}

fn chunks_of_list(txn: &Txn<'_>, list: u64) -> Result<Vec<ChunkId>, StoreError> {
    Ok(txn.get(&keys::chunk_list_key(list))?.unwrap_or_default())
}

/// Returns the chunks of a list that hold the file's content, and the manifest block that follows them.
fn content_and_block(
    txn: &Txn<'_>,
    file: &FileRecord,
    list: u64,
) -> Result<(Vec<ChunkId>, Option<ChunkId>), StoreError> {
    let mut content = chunks_of_list(txn, list)?;
    let block = content.pop_if(|_| has_blocks(file.size, file.chunk_size));
    Ok((content, block))
}

/// Returns the pools whose copies of a file count for `bucket`. Damage to a copy in another pool does not endanger the
/// bucket's object.
fn pools_to_grade(
    txn: &Txn<'_>,
    id: FileId,
    file: &StoredFile,
    bucket: Option<&BucketName>,
) -> Result<Vec<PoolId>, StoreError> {
    if let Some(bucket) = bucket.filter(|_| file.record.pools.len() > 1)
        && let Some(bucket) = txn.get::<Bucket>(&keys::bucket_key(bucket))?
    {
        let page = FilePage {
            id,
            record: file.record.clone(),
            first: 0,
            chunks: Vec::new(),
        };
        return Ok(vec![pool_to_read(txn, &page, &bucket)?]);
    }
    Ok(file.record.pools.clone())
}

impl State {
    /// Returns a function that grades chunks as they are now.
    fn chunk_grader(
        &self,
        unavailable: &UnavailableDisks,
    ) -> Result<impl FnMut(PoolId, &ChunkId) -> Option<Grade> + use<>, StoreError> {
        let derived = self.read();
        let ticketed = self.slots_with_repair_tickets(&derived)?;
        let topology = derived.topology.clone();
        let places = DiskLocations::new(&topology, unavailable);
        let mut rows = BTreeMap::new();

        Ok(move |pool: PoolId, chunk: &ChunkId| {
            let (group, row) = topology.row_of(pool, chunk)?;
            let mut pieces = rows
                .entry(group)
                .or_insert_with(|| places.piece_states(row))
                .clone();
            let missing = ticketed.get(&group).and_then(|chunks| chunks.get(chunk));
            for slot in missing.into_iter().flatten() {
                pieces.get_mut(usize::from(*slot))?.state = PieceState::Missing;
            }

            Some(grade(topology.pools.get(&pool)?.pool.scheme, true, &pieces))
        })
    }

    /// Calls `found` for each endangered object after `cursor`. It is told how many records and chunks the scan has
    /// visited, also when there is no object, and returns whether to go on. Returns the cursor for the rest.
    fn scan_endangered(
        &self,
        unavailable: &UnavailableDisks,
        cursor: &Cursor,
        mut found: impl FnMut(Option<EndangeredObject>, usize) -> bool,
    ) -> Result<Option<Cursor>, StoreError> {
        let txn = Txn::new(&*self.store);
        let mut grade_of = self.chunk_grader(unavailable)?;
        let mut visits = 0;
        let mut visit = |kind, key: &[u8], value: &[u8]| -> Result<bool, StoreError> {
            visits += 1;
            let Some((name, id)) = file_of_record(&txn, kind, key, value)? else {
                return Ok(found(None, visits));
            };
            let Some(file) = txn.get::<StoredFile>(&keys::file_key(&id))? else {
                return Ok(found(None, visits));
            };

            let (bucket, name) = name.unzip();
            let pools = pools_to_grade(&txn, id, &file, bucket.as_ref())?;
            let mut worst = None;
            for list in &file.lists {
                for chunk in chunks_of_list(&txn, *list)? {
                    visits += 1;
                    worst = worst.max(
                        pools
                            .iter()
                            .filter_map(|pool| grade_of(*pool, &chunk))
                            .max(),
                    );
                }
            }

            let worst = worst.filter(|worst| *worst >= Grade::Danger);
            let object = worst.map(|grade| EndangeredObject {
                grade,
                kind,
                bucket,
                name,
                file: id,
                size: file.record.size,
            });
            Ok(found(object, visits))
        };

        let is_resumed = |(prefix, _): &(&[u8], FileUse)| cursor.0.starts_with(prefix);
        let first = FILE_USES.iter().position(is_resumed);
        let mut after = first.map(|_| cursor.0.clone());
        for (prefix, kind) in &FILE_USES[first.unwrap_or(0)..] {
            loop {
                let page = self
                    .store
                    .scan(prefix, after.as_deref(), RECORDS_PER_READ)?;
                for (key, value) in &page {
                    if !visit(*kind, key, value)? {
                        return Ok(Some(Cursor(key.clone())));
                    }
                }

                after = page.last().map(|(key, _)| key.clone());
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(None)
    }

    /// Calls `found` with the name, the size and the worst grade of each object, version, part or pinned file that has
    /// a chunk in danger, or worse.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn for_each_endangered_object(
        &self,
        unavailable: &UnavailableDisks,
        mut found: impl FnMut(Option<(BucketName, ObjectName)>, u64, Grade),
    ) -> Result<(), StoreError> {
        let visit = |object: Option<EndangeredObject>, _| {
            if let Some(object) = object {
                found(object.bucket.zip(object.name), object.size, object.grade);
            }
            true
        };
        self.scan_endangered(unavailable, &Cursor::default(), visit)
            .map(drop)
    }

    /// Returns a page of the objects whose worst grade is `grade`, and the cursor for the next page. A page may be
    /// empty before the end. Internal and unstable.
    #[doc(hidden)]
    pub fn endangered_objects(
        &self,
        unavailable: &UnavailableDisks,
        grade: Grade,
        cursor: &Cursor,
    ) -> Result<(Vec<EndangeredObject>, Option<Cursor>), StoreError> {
        let mut page = Vec::new();
        let next = self.scan_endangered(unavailable, cursor, |object, visits| {
            page.extend(object.filter(|object| object.grade == grade));
            page.len() < MAX_RESULTS_PER_PAGE && visits < MAX_VISITS_PER_PAGE
        })?;
        Ok((page, next))
    }

    /// Scans a page of files. Returns those that have lost a manifest block in a pool whose copy of their content is
    /// readable, and the next cursor. Internal and unstable.
    #[doc(hidden)]
    pub fn files_with_lost_blocks(
        &self,
        unavailable: &UnavailableDisks,
        cursor: &Cursor,
    ) -> Result<(Vec<FileInPool>, Option<Cursor>), StoreError> {
        let txn = Txn::new(&*self.store);
        let mut grade_of = self.chunk_grader(unavailable)?;
        let (pairs, next) = self.table_page_at_cursor(keys::FILES_PREFIX, cursor)?;

        let mut found = Vec::new();
        for (key, value) in &pairs {
            let StoredFile { record, lists } = decode(value)?;
            let Some(id) = key
                .last_chunk()
                .filter(|_| has_blocks(record.size, record.chunk_size))
            else {
                continue;
            };

            for &pool in &record.pools {
                let mut has_lost_block = false;
                let mut is_readable = true;
                for &list in &lists {
                    let (content, block) = content_and_block(&txn, &record, list)?;
                    has_lost_block |=
                        block.and_then(|block| grade_of(pool, &block)) == Some(Grade::Lost);
                    is_readable &= content
                        .iter()
                        .all(|chunk| grade_of(pool, chunk) < Some(Grade::Unavailable));
                }
                found.extend((has_lost_block && is_readable).then_some((FileId(*id), pool)));
            }
        }
        Ok((found, next))
    }

    /// Returns each file that `target` keeps, with up to `limit` of its chunks that every pool grades `Unavailable` or
    /// `Lost`. Each such chunk is listed for all those pools. Manifest blocks are left out, because a read does not
    /// need them. Internal and unstable.
    #[doc(hidden)]
    pub fn unreadable_chunks(
        &self,
        unavailable: &UnavailableDisks,
        target: &LossTarget,
        limit: usize,
    ) -> Result<BTreeMap<FileId, Vec<Vec<PoolChunk>>>, StoreError> {
        let txn = Txn::new(&*self.store);
        let mut grade_of = self.chunk_grader(unavailable)?;
        let files = match target {
            LossTarget::Object(bucket, name) => Vec::from_iter(
                txn.files_of_name(bucket, name)?
                    .into_iter()
                    .map(|(_, id)| id),
            ),
            LossTarget::File(id) => vec![*id],
        };

        let mut all = BTreeMap::new();
        for id in files {
            let Some(StoredFile { record, lists }) = txn.get(&keys::file_key(&id))? else {
                continue;
            };

            let mut unreadable = Vec::new();
            for list in lists {
                for chunk in content_and_block(&txn, &record, list)?.0 {
                    let grades = record
                        .pools
                        .iter()
                        .filter_map(|pool| grade_of(*pool, &chunk));
                    let best = grades.min().filter(|best| *best >= Grade::Unavailable);
                    unreadable.extend(best.map(|best| (std::cmp::Reverse(best), chunk)));
                }
                unreadable.sort_unstable();
                unreadable.truncate(limit);
            }

            let in_each_pool = |(_, chunk)| {
                Vec::from_iter(record.pools.iter().map(|&pool| PoolChunk { pool, chunk }))
            };
            all.insert(id, unreadable.into_iter().map(in_each_pool).collect());
        }
        Ok(all)
    }
}

//! Finds the objects that have a chunk graded `Danger` or worse. The scan visits every object, and
//! holds no lock.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_placement::grade;
use wmall_proto::chunk::PieceState;
use wmall_proto::file::{FilePage, Pin, TrashRecord};
use wmall_proto::grade::Grade;
use wmall_proto::pool::Bucket;
use wmall_proto::{BucketName, ChunkId, FileId, ObjectName, PoolId};

use super::places::DiskLocations;
use super::{UnavailableDisks, object_entry};
use crate::file_pools::pool_to_read;
use crate::lists::StoredFile;
use crate::txn::{Txn, decode, for_each_pair};
use crate::{State, keys};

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

    /// Calls `found` with the name, the size and the worst grade of each object, version or pinned file that has a
    /// chunk in danger, or worse.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn for_each_endangered_object(
        &self,
        unavailable: &UnavailableDisks,
        mut found: impl FnMut(Option<(BucketName, ObjectName)>, u64, Grade),
    ) -> Result<(), StoreError> {
        let store = &*self.store;
        let txn = Txn::new(store);
        let mut grade_of = self.chunk_grader(unavailable)?;
        let mut visit = |name: Option<(BucketName, ObjectName)>, id: FileId| {
            let Some(StoredFile { mut record, lists }) = txn.get(&keys::file_key(&id))? else {
                return Ok(());
            };

            // If the file is stored in several pools, grade only the copy that this bucket reads.
            // Damage to a copy in another pool does not endanger this object.
            if let Some((bucket, _)) = name.as_ref().filter(|_| record.pools.len() > 1)
                && let Some(bucket) = txn.get::<Bucket>(&keys::bucket_key(bucket))?
            {
                let page = FilePage {
                    id,
                    record: record.clone(),
                    first: 0,
                    chunks: Vec::new(),
                };
                record.pools = vec![pool_to_read(&txn, &page, &bucket)?];
            }

            let mut worst = None;
            for list in lists {
                for id in txn
                    .get::<Vec<ChunkId>>(&keys::chunk_list_key(list))?
                    .unwrap_or_default()
                {
                    let grades = record.pools.iter().filter_map(|pool| grade_of(*pool, &id));
                    worst = worst.max(grades.max());
                }
            }

            if let Some(worst) = worst.filter(|worst| *worst >= Grade::Danger) {
                found(name, record.size, worst);
            }
            Ok(())
        };

        for_each_pair(store, keys::OBJECTS_PREFIX, |key, value| {
            let Some(bucket) = keys::parse_bucket_name(key) else {
                return Ok(());
            };
            let entry = object_entry(
                &keys::bucket_objects_prefix(&bucket),
                &(key.into(), value.into()),
            )?;
            visit(Some((bucket, entry.name)), entry.record.file)
        })?;

        for_each_pair(store, keys::NONCURRENT_VERSIONS_PREFIX, |key, value| {
            let name =
                keys::parse_noncurrent_version_key(key).map(|(bucket, name, _)| (bucket, name));
            visit(name, decode::<TrashRecord>(value)?.object.file)
        })?;

        for_each_pair(store, keys::FILES_PREFIX, |key, value| {
            match key.last_chunk() {
                Some(id) if decode::<StoredFile>(value)?.record.pin != Pin::None => {
                    visit(None, FileId(*id))
                }
                _ => Ok(()),
            }
        })
    }
}

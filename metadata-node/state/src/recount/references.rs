//! Recounts the references to files, chunk lists and chunks.
//!
//! The scan runs in key order, so it reads each file before the file's chunk lists. Until it reaches
//! a list, it remembers only the file's pools, which takes two bytes per list.

use std::collections::BTreeMap;

use wmall_proto::{ChunkId, FileId, PoolId};

use super::tally::CountComparison;

const LISTS_PER_PAGE: u64 = 64;

#[derive(Default)]
pub(super) struct ReferenceRecount {
    /// Compares each file's reference count with the objects, noncurrent versions and multipart
    /// parts that refer to it.
    pub(super) names: CountComparison<FileId>,
    /// Compares each file's reference count with its entries in the index of references.
    pub(super) indexed: CountComparison<FileId>,
    pub(super) chunks: CountComparison<(PoolId, ChunkId)>,
    /// Compares the number and length of each stored chunk list with those expected by the file,
    /// staged part or queued release that owns the list.
    lists: CountComparison<(u64, u64)>,
    /// Each distinct set of pools in which the chunks of some chunk list are stored.
    pool_sets: Vec<Vec<PoolId>>,
    /// For each list, the index of its owner's set in `pool_sets` plus one, or 0 if the owner has
    /// not been seen. Stored in pages of consecutive list numbers.
    pools_of_lists: BTreeMap<u64, Box<[u16; LISTS_PER_PAGE as usize]>>,
    /// Chunk lists that were read before the file, staged part or queued release that owns them.
    /// Their chunks are counted once the owner shows which pools they are in.
    unowned: BTreeMap<u64, Vec<ChunkId>>,
}

impl ReferenceRecount {
    /// Records that a file, a staged part or a queued release expects chunk list number `list` to
    /// exist, with `length` chunks that are stored in `pools`.
    pub(super) fn add_list_owner(&mut self, list: u64, length: u64, pools: &[PoolId]) {
        self.lists.add_expected((list, length), 1);

        let known = self.pool_sets.iter().position(|set| set == pools);
        let set = known.unwrap_or(self.pool_sets.len());
        self.pool_sets
            .extend(known.is_none().then(|| pools.to_vec()));

        let page = self
            .pools_of_lists
            .entry(list / LISTS_PER_PAGE)
            .or_insert_with(|| Box::new([0; LISTS_PER_PAGE as usize]));
        page[(list % LISTS_PER_PAGE) as usize] = (set + 1) as u16;

        if let Some(ids) = self.unowned.remove(&list) {
            self.count_chunks(set, &ids);
        }
    }

    pub(super) fn add_list(&mut self, list: u64, ids: Vec<ChunkId>) {
        self.lists.add_observed((list, ids.len() as u64));
        match self
            .pools_of_lists
            .get(&(list / LISTS_PER_PAGE))
            .and_then(|page| page[(list % LISTS_PER_PAGE) as usize].checked_sub(1))
        {
            Some(set) => self.count_chunks(set.into(), &ids),
            None => drop(self.unowned.insert(list, ids)),
        }
    }

    fn count_chunks(&mut self, set: usize, ids: &[ChunkId]) {
        for pool in &self.pool_sets[set] {
            ids.iter()
                .for_each(|id| self.chunks.add_observed((*pool, *id)));
        }
    }

    pub(super) fn differences(&self, is_indexed: bool) -> Vec<String> {
        let mut all = self
            .names
            .differences("names that point to file", FileId::to_string);
        if is_indexed {
            all.extend(
                self.indexed
                    .differences("index entries of file", FileId::to_string),
            );
        }
        all.extend(
            self.lists
                .differences("records of chunk list", |(list, length)| {
                    format!("{list} with {length} chunks")
                }),
        );
        all.extend(
            self.chunks
                .differences("references to chunk", |(_, id)| id.to_string()),
        );
        all
    }
}

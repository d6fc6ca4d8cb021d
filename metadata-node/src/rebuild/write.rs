//! Writes the files that a rebuild recovers into a state, in batches, and adds a line for each to the file
//! list.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use wmall_kv::StoreError;
use wmall_manifest::{Block, Manifest};
use wmall_proto::chunk::{DEFAULT_CHUNK_SIZE, MAX_CHUNK_SIZE};
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, FileId, PoolId, Topology};
use wmall_state::{FoundFile, Holders, Shards, State};

use super::found::{
    CHUNKS_PER_WRITE_BATCH, MAX_INCOMPLETE_MANIFESTS_REPORTED, RebuildError, Rebuilt,
};
use super::inventory::{FoundChunk, PieceInventory};

/// A write error, before the output path is attached.
pub(super) enum WriteError {
    Store(StoreError),
    List(std::io::Error),
}

impl WriteError {
    pub(super) fn with_path(self, out: &Path) -> RebuildError {
        match self {
            Self::Store(error) => error.into(),
            Self::List(source) => RebuildError::Folder {
                path: out.display().to_string(),
                source,
            },
        }
    }
}

impl From<StoreError> for WriteError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<std::io::Error> for WriteError {
    fn from(error: std::io::Error) -> Self {
        Self::List(error)
    }
}

/// Writes recovered files to the state in batches, and one line per file to the file list.
pub(super) struct RecoveredFileWriter<'a> {
    pub(super) state: &'a State,
    pub(super) found: &'a PieceInventory,
    pub(super) map: &'a Topology,
    pub(super) files: Vec<FoundFile>,
    /// The pieces of the chunks of `files`.
    pub(super) holders: Holders,
    pub(super) shards: Shards,
    /// Files that the backup records only as removed. They may have been restored after the backup
    /// was taken.
    pub(super) expiring: BTreeSet<FileId>,
    pub(super) list: BufWriter<File>,
}

impl RecoveredFileWriter<'_> {
    /// Adds a recovered file to the state. `how` is the recovery method, for the file list.
    fn add(
        &mut self,
        pool: PoolId,
        manifest: Manifest,
        chunks: &[FoundChunk],
        how: &str,
    ) -> Result<(), WriteError> {
        let id = manifest.id();
        let has_moved = self.is_only_in_other_pools(pool, &id)?;
        if has_moved && !chunks.iter().all(|found| found.is_readable(self.map)) {
            return Ok(());
        }

        for found in chunks {
            self.holders
                .insert((pool, found.key.chunk), found.holders(self.map));
            self.shards.insert((pool, found.key.chunk), found.digests());
        }

        let pins = !has_moved || self.expiring.contains(&id);
        if pins {
            let name = self
                .map
                .pools
                .get(&pool)
                .map_or("-", |t| t.pool.name.as_str());
            writeln!(self.list, "{id} {name} {} {how}", manifest.size())?;
        }

        let file = FoundFile { pool, manifest };
        if has_moved {
            self.state.adopt_moved(
                file,
                &self.pools_no_longer_holding_file(&id, chunks)?,
                pins,
                self.map,
                &self.holders,
                &self.shards,
            )?;
        } else {
            self.files.push(file);
        }

        if self.holders.len() >= CHUNKS_PER_WRITE_BATCH {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Returns the pools that list the file but no longer hold all of its chunks.
    fn pools_no_longer_holding_file(
        &self,
        file: &FileId,
        chunks: &[FoundChunk],
    ) -> Result<Vec<PoolId>, StoreError> {
        let mut left = Vec::new();
        for pool in self.state.pools_of(file)? {
            for found in chunks {
                if !self
                    .found
                    .chunk(PoolChunk { pool, ..found.key })?
                    .is_readable(self.map)
                {
                    left.push(pool);
                    break;
                }
            }
        }

        Ok(left)
    }

    fn is_only_in_other_pools(&self, pool: PoolId, file: &FileId) -> Result<bool, StoreError> {
        self.state
            .pools_of(file)
            .map(|pools| !pools.is_empty() && !pools.contains(&pool))
    }

    pub(super) fn flush(&mut self) -> Result<(), WriteError> {
        self.state.adopt_files(
            &std::mem::take(&mut self.files),
            self.map,
            &self.holders,
            &self.shards,
        )?;
        self.holders.clear();
        self.shards.clear();
        Ok(())
    }

    /// Recovers files from their manifests' root blocks.
    pub(super) fn add_manifests(&mut self, report: &mut Rebuilt) -> Result<(), WriteError> {
        for root in self.found.manifest_blocks()? {
            self.add_manifest(root?, report)?;
            report
                .incomplete
                .truncate(MAX_INCOMPLETE_MANIFESTS_REPORTED);
        }
        Ok(())
    }

    fn add_manifest(&mut self, root: PoolChunk, report: &mut Rebuilt) -> Result<(), WriteError> {
        let pool = root.pool;
        let key = |chunk: &ChunkId| PoolChunk {
            pool,
            chunk: *chunk,
        };

        let decoded = match self.found.manifest_block(root)? {
            Some(Block::Part(_)) => return Ok(()),
            block => block.map(|block| {
                Manifest::from_root(&block, |id| self.found.manifest_block(key(id)).ok()?)
            }),
        };
        let manifest = match decoded {
            // Skip the chunk: it is user data that merely resembles the root block of a manifest.
            Some(Err(_)) => return Ok(()),
            Some(Ok(Some(manifest))) if manifest.block_ids().last() == Some(&root.chunk) => {
                manifest
            }
            Some(Ok(_)) | None => {
                report.incomplete.push(root.chunk);
                return Ok(());
            }
        };

        if self.state.has_file(pool, &manifest.id())? && !self.expiring.contains(&manifest.id()) {
            return Ok(());
        }

        let chunks = manifest
            .chunks()
            .iter()
            .chain(&manifest.block_ids())
            .map(|id| self.found.chunk(key(id)))
            .collect::<Result<Vec<_>, _>>()?;
        let mut readable = chunks
            .iter()
            .take(manifest.chunks().len())
            .enumerate()
            .filter(|(_, found)| found.is_readable(self.map));
        let missing = (manifest.chunks().len() - readable.clone().count()) as u64;

        // A real manifest always agrees with the lengths of its chunks. If a length differs, the
        // block is user data that only looks like a manifest.
        if readable.any(|(number, found)| found.length() != Some(manifest.chunk_length(number))) {
            return Ok(());
        }
        if missing > 0 && !chunks.last().is_some_and(FoundChunk::is_committed) {
            report.incomplete.push(root.chunk);
            return Ok(());
        }

        report.chunks_without_piece += missing;
        report.files_by_manifest += 1;
        chunks
            .iter()
            .try_for_each(|found| self.found.mark_referenced(found.key))?;
        self.add(pool, manifest, &chunks, "manifest")
    }

    /// Recovers the chunks that belong to no recovered manifest, each as a single-chunk file. The
    /// file gets the default chunk size, or the maximum chunk size if the chunk is larger than the
    /// default.
    pub(super) fn add_single_chunk_files(
        &mut self,
        report: &mut Rebuilt,
    ) -> Result<(), WriteError> {
        let mut derived = Vec::new();
        for found in self.found.chunks()? {
            let found = found?;
            let PoolChunk { pool, chunk } = found.key;
            let length = found.length().unwrap_or(0);
            if !self.map.pools.contains_key(&pool) {
                report.unknown_pool += 1;
                continue;
            }

            let size = if length <= DEFAULT_CHUNK_SIZE {
                DEFAULT_CHUNK_SIZE
            } else {
                MAX_CHUNK_SIZE
            };
            let Ok(manifest) = Manifest::new(u64::from(length), size, vec![chunk]) else {
                continue;
            };

            if self.is_only_in_other_pools(pool, &manifest.id())? {
                self.add(pool, manifest, &[found], "chunk")?;
                continue;
            }

            if self.found.is_referenced(found.key)? {
                if (1..=DEFAULT_CHUNK_SIZE).contains(&length) {
                    derived.push((pool, chunk, length));
                    report.derived += 1;
                }
                if derived.len() >= CHUNKS_PER_WRITE_BATCH {
                    self.state.adopt_derived(&std::mem::take(&mut derived))?;
                }
                continue;
            }

            if self.state.is_referenced(pool, &chunk)? && !self.expiring.contains(&manifest.id()) {
                continue;
            }

            report.files_by_chunk += 1;
            let certain = found.is_committed();
            report.uncertain += u64::from(!certain);
            self.add(
                pool,
                manifest,
                &[found],
                if certain { "chunk" } else { "uncertain" },
            )?;
        }

        Ok(self.state.adopt_derived(&derived)?)
    }
}

//! The sealed segments that this validator has seen in the store, each with its manifest.
//!
//! After a metadata restore the store has forgotten its newest files, but their chunks are still on the data
//! nodes. A manifest lists the chunks, so the validator can read the segment back even if it has pruned the
//! blocks. Each entry is a small durable file that is named like its segment.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_archive::{ArchiveName, CHUNK_SIZE, Kind};
use wmall_ledger::{decode, encode};
use wmall_manifest::Manifest;
use wmall_proto::{ChunkId, FileId};
use wmall_rbft::Sequence;
use wmall_runtime::folder::write_durably;

/// A validator's durable list of sealed segments and their manifests.
pub(crate) struct SegmentCatalog {
    directory: PathBuf,
    /// Sorted by last block.
    names: Mutex<BTreeSet<ArchiveName>>,
}

fn file_name(name: &ArchiveName) -> String {
    name.to_string().split_off(Kind::Segment.prefix().len())
}

/// Returns a range bound that sorts before every segment that ends at `last`.
fn lower_bound_for_last_block(last: Sequence) -> ArchiveName {
    ArchiveName {
        kind: Kind::Segment,
        last,
        first: Sequence(0),
        file: FileId([0; 32]),
    }
}

impl SegmentCatalog {
    /// Opens or creates the catalog in a validator's data directory.
    pub(crate) fn open(data_dir: &Path) -> Result<Self> {
        let directory = data_dir.join("catalog");
        fs::create_dir_all(&directory)?;

        let mut names = BTreeSet::new();
        for entry in fs::read_dir(&directory)? {
            let name = format!(
                "{}{}",
                Kind::Segment.prefix(),
                entry?.file_name().to_string_lossy()
            );
            names.extend(name.parse::<ArchiveName>().ok());
        }

        Ok(Self {
            directory,
            names: Mutex::new(names),
        })
    }

    fn names(&self) -> MutexGuard<'_, BTreeSet<ArchiveName>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Durably adds a segment.
    pub(super) fn add(&self, name: &ArchiveName, manifest: &Manifest) -> Result<()> {
        let chunks: Vec<[u8; 32]> = manifest.chunks().iter().map(|chunk| chunk.0).collect();
        write_durably(
            &self.directory,
            &file_name(name),
            &encode(&(manifest.size(), chunks)),
            0o644,
        )?;
        self.names().insert(*name);
        Ok(())
    }

    /// Removes a segment that another one has replaced.
    pub(super) fn remove(&self, name: &ArchiveName) -> Result<()> {
        self.names().remove(name);
        fs::remove_file(self.directory.join(file_name(name)))
    }

    pub(super) fn contains(&self, name: &ArchiveName) -> bool {
        self.names().contains(name)
    }

    /// Reads a segment's manifest and verifies it against the segment's CID.
    pub(super) fn manifest(&self, name: &ArchiveName) -> Result<Manifest> {
        let bytes = fs::read(self.directory.join(file_name(name)))?;
        let (size, chunks): (u64, Vec<[u8; 32]>) = decode(&bytes).map_err(Error::other)?;
        let chunks = chunks.into_iter().map(ChunkId).collect();
        Manifest::verified(name.file, size, CHUNK_SIZE, chunks).map_err(Error::other)
    }

    /// Returns the first segment that ends at or after `height`.
    pub(super) fn first_segment_ending_at_or_after(&self, height: Sequence) -> Option<ArchiveName> {
        self.names()
            .range(lower_bound_for_last_block(height)..)
            .next()
            .copied()
    }

    /// Returns the segment that contains the block at `height`.
    pub(super) fn segment_containing(&self, height: Sequence) -> Option<ArchiveName> {
        // Segments can overlap, because a hostile validator can split valid blocks at different
        // boundaries.
        self.names()
            .range(lower_bound_for_last_block(height)..)
            .find(|name| name.first <= height)
            .copied()
    }

    /// Returns the first block of the second newest segment.
    pub(super) fn second_newest_segment_start(&self) -> Option<Sequence> {
        self.names().iter().nth_back(1).map(|name| name.first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_and_manifests_survive_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let segment = |first: u64, last: u64| {
            let manifest =
                Manifest::new(last, CHUNK_SIZE, vec![ChunkId([last as u8; 32])]).unwrap();
            let first = Sequence(first);
            let last = Sequence(last);
            (
                ArchiveName {
                    kind: Kind::Segment,
                    last,
                    first,
                    file: manifest.id(),
                },
                manifest,
            )
        };

        let known = [segment(1, 20), segment(41, 300)];
        let catalog = SegmentCatalog::open(directory.path()).unwrap();
        known
            .iter()
            .for_each(|(name, manifest)| catalog.add(name, manifest).unwrap());

        let catalog = SegmentCatalog::open(directory.path()).unwrap();
        let found = |height| catalog.segment_containing(Sequence(height));
        assert_eq!(
            [1, 20, 41, 300].map(found),
            [0, 0, 1, 1].map(|n: usize| Some(known[n].0))
        );
        assert_eq!([21, 40, 301].map(found), [None; 3]);
        assert_eq!(catalog.manifest(&known[1].0).unwrap(), known[1].1);

        let (overlapping, manifest) = segment(21, 310);
        catalog.add(&overlapping, &manifest).unwrap();
        assert_eq!(found(21), Some(overlapping));
    }
}

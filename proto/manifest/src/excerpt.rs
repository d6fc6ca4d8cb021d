//! The part of a manifest that a byte range needs. Internal and unstable.
//!
//! A *page* is an aligned run of [`MAX_CHUNKS_PER_COMMIT`] chunk ids. The tree over all chunks equals the tree over the
//! roots of the pages (see `outline.rs`), so those roots verify any one page against the file's id.

use std::ops::Range;
use std::sync::Arc;

use rs_merkle::MerkleTree;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::{ChunkId, FileId};

use crate::error::ManifestError;
use crate::file_id::{check_chunk_size, chunk_length, file_id};
use crate::manifest::Manifest;
use crate::merkle::{NodeHasher, empty_root, merkle_root};

/// A chunk with its place in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkOfFile {
    /// The file.
    pub file: FileId,
    /// The chunk's number in the file.
    pub number: usize,
    /// The chunk's id.
    pub id: ChunkId,
    /// The chunk's length in bytes.
    pub length: u32,
}

#[derive(Debug, Clone)]
enum Chunks {
    All(Arc<Manifest>),
    Pages { first: usize, ids: Arc<[ChunkId]> },
}

/// Verified, consecutive chunk ids of a file. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Excerpt {
    id: FileId,
    size: u64,
    chunk_size: u32,
    chunks: Chunks,
}

impl From<Arc<Manifest>> for Excerpt {
    fn from(manifest: Arc<Manifest>) -> Self {
        Self {
            id: manifest.id(),
            size: manifest.size(),
            chunk_size: manifest.chunk_size(),
            chunks: Chunks::All(manifest),
        }
    }
}

impl Excerpt {
    /// Returns the pages that list the chunks of a byte range.
    pub fn pages_of(chunk_size: u32, range: &Range<u64>) -> Range<usize> {
        let page_bytes = u64::from(chunk_size.max(1)) * MAX_CHUNKS_PER_COMMIT as u64;
        (range.start / page_bytes) as usize..range.end.div_ceil(page_bytes) as usize
    }

    /// Verifies that `ids` are the whole `pages` of the file `id`. `roots` has the root of every page of the file.
    ///
    /// # Errors
    ///
    /// Fails if the chunk size is out of bounds, if a count does not match `size`, or if the id does not match.
    pub fn verified(
        id: FileId,
        size: u64,
        chunk_size: u32,
        mut roots: Vec<[u8; 32]>,
        pages: Range<usize>,
        ids: Vec<ChunkId>,
    ) -> Result<Self, ManifestError> {
        check_chunk_size(chunk_size)?;
        let count = size.div_ceil(chunk_size.into()) as usize;
        let page_count = count.div_ceil(MAX_CHUNKS_PER_COMMIT);
        let first = pages.start * MAX_CHUNKS_PER_COMMIT;
        let expected = (first..count.min(pages.end * MAX_CHUNKS_PER_COMMIT)).len();
        if roots.len() != page_count || ids.len() != expected {
            return Err(ManifestError::ChunkCount {
                size,
                chunk_size,
                expected: expected as u64,
                found: ids.len() as u64,
            });
        }

        let own_roots = ids.chunks(MAX_CHUNKS_PER_COMMIT).map(merkle_root);
        for (root, own) in roots.iter_mut().skip(pages.start).zip(own_roots) {
            *root = own;
        }
        let root = MerkleTree::<NodeHasher>::from_leaves(&roots).root();
        let found = file_id(size, chunk_size, &root.unwrap_or_else(empty_root));
        if found != id {
            return Err(ManifestError::WrongFile {
                expected: id,
                found,
            });
        }

        let ids = ids.into();
        Ok(Self {
            id,
            size,
            chunk_size,
            chunks: Chunks::Pages { first, ids },
        })
    }

    /// Returns the file's id.
    pub fn id(&self) -> FileId {
        self.id
    }

    /// Returns the size of the whole file in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the size in bytes of every chunk except the file's last.
    pub fn chunk_size(&self) -> u32 {
        self.chunk_size
    }

    /// Returns the length in bytes of a chunk, or 0 past the end of the file.
    pub fn chunk_length(&self, number: usize) -> u32 {
        chunk_length(self.size, self.chunk_size, number as u64)
    }

    /// Returns the manifest, if the excerpt was made from a whole one.
    pub fn manifest(&self) -> Option<&Arc<Manifest>> {
        match &self.chunks {
            Chunks::All(manifest) => Some(manifest),
            Chunks::Pages { .. } => None,
        }
    }

    /// Returns the number of the first chunk in the excerpt, and the ids from there on.
    pub fn ids(&self) -> (usize, &[ChunkId]) {
        match &self.chunks {
            Chunks::All(manifest) => (0, manifest.chunks()),
            Chunks::Pages { first, ids } => (*first, ids),
        }
    }

    /// Returns a chunk, or `None` if it is outside the excerpt.
    pub fn chunk(&self, number: usize) -> Option<ChunkOfFile> {
        let (first, ids) = self.ids();
        Some(ChunkOfFile {
            file: self.id,
            number,
            id: *ids.get(number.checked_sub(first)?)?,
            length: self.chunk_length(number),
        })
    }
}

impl Manifest {
    /// Returns a chunk, or `None` past the end. Internal and unstable.
    #[doc(hidden)]
    pub fn chunk(&self, number: usize) -> Option<ChunkOfFile> {
        Some(ChunkOfFile {
            file: self.id(),
            number,
            id: *self.chunks().get(number)?,
            length: self.chunk_length(number),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: usize = MAX_CHUNKS_PER_COMMIT;
    const CHUNK_SIZE: u32 = 1 << 16;

    #[test]
    fn only_the_right_pages_verify() {
        for count in [1, PAGE, PAGE + 1, 3 * PAGE - 1] {
            let ids = Vec::from_iter((0..count).map(|n| ChunkId::of(&n.to_le_bytes())));
            let size = count as u64 * u64::from(CHUNK_SIZE) - 7;
            let manifest = Manifest::new(size, CHUNK_SIZE, ids.clone()).unwrap();
            let roots = Vec::from_iter(ids.chunks(PAGE).map(merkle_root));
            let verify = |roots: &[[u8; 32]], pages: Range<usize>, ids: &[ChunkId]| {
                Excerpt::verified(
                    manifest.id(),
                    size,
                    CHUNK_SIZE,
                    roots.into(),
                    pages,
                    ids.into(),
                )
            };

            for (page, listed) in ids.chunks(PAGE).enumerate() {
                let number = page * PAGE + listed.len() - 1;
                let start = number as u64 * u64::from(CHUNK_SIZE);
                let pages = Excerpt::pages_of(CHUNK_SIZE, &(start..start + 1));
                let excerpt = verify(&roots, pages.clone(), listed).unwrap();
                assert_eq!(excerpt.chunk(number), manifest.chunk(number));
                assert_eq!(excerpt.chunk(number + 1), None);

                let mut altered = listed.to_vec();
                altered[0].0[0] ^= 1;
                assert!(verify(&roots, pages.clone(), &altered).is_err());
                assert!(verify(&roots, pages.clone(), &listed[1..]).is_err());
                assert!(verify(&roots, page + 1..page + 2, listed).is_err());
                assert!(verify(&roots[1..], pages, listed).is_err());
            }
        }
    }
}

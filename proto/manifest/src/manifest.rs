//! A file's manifest: its size, its chunk size and the ids of its chunks, in order.

use wmall_proto::{ChunkId, FileId};

use crate::error::ManifestError;
use crate::file_id::{check_chunk_size, chunk_length, file_id};
use crate::merkle::{build_tree, merkle_root};
use crate::proof::InclusionProof;

/// The size, chunk size and chunk ids from which a file's id is computed. The chunk count always matches the
/// size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    size: u64,
    chunk_size: u32,
    chunks: Vec<ChunkId>,
    root: [u8; 32],
}

impl Manifest {
    /// Creates a manifest and computes its Merkle root.
    ///
    /// # Errors
    ///
    /// Fails if the chunk size is out of bounds, or the number of chunks does not match `size`.
    pub fn new(size: u64, chunk_size: u32, chunks: Vec<ChunkId>) -> Result<Self, ManifestError> {
        check_chunk_size(chunk_size)?;
        let expected = size.div_ceil(u64::from(chunk_size));
        if expected != chunks.len() as u64 {
            let found = chunks.len() as u64;
            return Err(ManifestError::ChunkCount {
                size,
                chunk_size,
                expected,
                found,
            });
        }

        let root = merkle_root(&chunks);
        Ok(Self {
            size,
            chunk_size,
            chunks,
            root,
        })
    }

    /// Creates a manifest and verifies that it hashes to `id`.
    ///
    /// # Errors
    ///
    /// Fails like [`Manifest::new`], and with [`ManifestError::WrongFile`] if the id does not match.
    pub fn verified(
        id: FileId,
        size: u64,
        chunk_size: u32,
        chunks: Vec<ChunkId>,
    ) -> Result<Self, ManifestError> {
        let manifest = Self::new(size, chunk_size, chunks)?;
        match manifest.id() {
            found if found == id => Ok(manifest),
            found => Err(ManifestError::WrongFile {
                expected: id,
                found,
            }),
        }
    }

    /// Computes the file's id.
    pub fn id(&self) -> FileId {
        file_id(self.size, self.chunk_size, &self.root)
    }

    /// Returns the size of the file in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the size in bytes of every chunk except the last.
    pub fn chunk_size(&self) -> u32 {
        self.chunk_size
    }

    /// Returns the chunk ids, in order.
    pub fn chunks(&self) -> &[ChunkId] {
        &self.chunks
    }

    /// Returns the Merkle root over the chunk ids.
    pub fn root(&self) -> &[u8; 32] {
        &self.root
    }

    /// Returns the length in bytes of chunk `index`, or 0 past the end.
    pub fn chunk_length(&self, index: usize) -> u32 {
        chunk_length(self.size, self.chunk_size, index as u64)
    }

    /// Returns an inclusion proof for chunk `index`, or `None` past the end.
    pub fn prove(&self, index: usize) -> Option<InclusionProof> {
        let chunk = *self.chunks.get(index)?;
        let path = build_tree(&self.chunks)
            .proof(&[index])
            .proof_hashes()
            .to_vec();
        Some(InclusionProof::new(
            self.size,
            self.chunk_size,
            index as u64,
            chunk,
            path,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;

    #[test]
    fn ids_are_pinned() {
        let empty = Manifest::new(0, DEFAULT_CHUNK_SIZE, vec![]).unwrap();
        let one = Manifest::new(5, DEFAULT_CHUNK_SIZE, vec![ChunkId::of(b"hello")]).unwrap();
        let chunks = vec![
            ChunkId::of(&[1; 65536]),
            ChunkId::of(&[2; 65536]),
            ChunkId::of(&[3; 10]),
        ];
        let three = Manifest::new(131_082, 65_536, chunks).unwrap();

        let ids = [empty.id(), one.id(), three.id()].map(|id| id.to_string());
        // Computed by an independent implementation, as described in proto/FORMAT.md.
        assert_eq!(
            ids,
            [
                "bagaybqabdyqmrxctvc6vikxrealnpiazzhmuav5hab7ytq43n26efqeiekzqkpy",
                "bagaybqabdyqkxw4awugc4exe65bqg7p522eptegl5bb53k4dieltqbsp6zimiba",
                "bagaybqabdyqigx3so2lli2m6wtm7thoufbz6552w4bygjn7tw2xngwnhpccheqq"
            ]
        );
    }

    #[test]
    fn chunk_count_and_size_are_validated() {
        assert_eq!(
            Manifest::new(0, 1, vec![]),
            Err(ManifestError::ChunkSize(1))
        );
        assert_eq!(
            check_chunk_size((16 << 20) + 1),
            Err(ManifestError::ChunkSize((16 << 20) + 1))
        );
        assert!(matches!(
            Manifest::new(65_537, 65_536, vec![ChunkId([0; 32])]),
            Err(ManifestError::ChunkCount {
                expected: 2,
                found: 1,
                ..
            })
        ));
    }

    #[test]
    fn file_id_covers_size_and_chunk_size() {
        let chunks = vec![ChunkId::of(b"x")];
        let a = Manifest::new(1, 65_536, chunks.clone()).unwrap();
        let b = Manifest::new(1, 131_072, chunks.clone()).unwrap();
        let c = Manifest::new(2, 65_536, chunks).unwrap();
        assert!(a.id() != b.id() && a.id() != c.id());

        assert_eq!(
            Manifest::verified(b.id(), 1, 65_536, a.chunks().to_vec()),
            Err(ManifestError::WrongFile {
                expected: b.id(),
                found: a.id()
            })
        );
    }
}

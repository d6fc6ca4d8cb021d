//! Signs a small batch of receipts with one signature, over the root of a Merkle tree whose leaves are the
//! receipts.
//!
//! Each receipt carries its own Merkle path, so it can be verified alone. Leaves and inner nodes are hashed
//! with different prefixes, as in RFC 9162 section 2.1, and a node without a sibling is promoted unchanged.
//! The root therefore determines which bytes are leaves, and neither a leaf's index nor the number of leaves
//! has to be signed.

use bincode::{Decode, Encode};
use ed25519_zebra::{Signature, SigningKey, VerificationKey};

use crate::ids::{ClusterId, DiskId, Incarnation};

/// Maximum number of leaves under one signature.
pub const MAX_BATCH: usize = 1 << MAX_MERKLE_DEPTH;
/// Maximum number of hashes on the path from a leaf to the root.
const MAX_MERKLE_DEPTH: usize = 3;
/// Domain separator and version of the signed bytes.
const SIGNING_DOMAIN: &[u8; 16] = b"wmall.receipt.v2";
/// Length of the signed statement in bytes.
const STATEMENT_BYTES: usize = 84;

type Hash = [u8; 32];

/// A sibling node on the Merkle path from a leaf to the root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Sibling {
    /// Whether the sibling is the left node of the pair.
    pub is_left: bool,
    /// Hash of the sibling.
    pub hash: Hash,
}

/// A disk's signature over a batch, with the Merkle path from one leaf to the signed root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BatchSignature {
    /// Siblings from the leaf upwards. Unused entries at the end are `None`.
    pub path: [Option<Sibling>; MAX_MERKLE_DEPTH],
    /// Ed25519 signature over the cluster id, the disk id, the disk's incarnation and the root.
    pub signature: [u8; 64],
}

/// Identifies the signing disk. Each incarnation of a disk has its own key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signer {
    /// Cluster that the disk belongs to.
    pub cluster: ClusterId,
    /// Disk that signs.
    pub disk: DiskId,
    /// Incarnation of the disk.
    pub incarnation: Incarnation,
}

impl Signer {
    /// Returns the canonical bytes to sign. The layout is in `proto/FORMAT.md`.
    fn signing_bytes(&self, root: &Hash) -> [u8; STATEMENT_BYTES] {
        let mut out = [0; STATEMENT_BYTES];
        let disk = self.disk.0.to_le_bytes();
        let fields: [&[u8]; 5] = [
            SIGNING_DOMAIN,
            &self.cluster.0,
            &disk,
            &self.incarnation.0,
            root,
        ];

        let mut at = 0;
        for field in fields {
            out[at..at + field.len()].copy_from_slice(field);
            at += field.len();
        }
        out
    }

    /// Signs up to [`MAX_BATCH`] leaves with one signature. Returns one proof per leaf, in order.
    pub(crate) fn sign(&self, leaves: &[Vec<u8>], key: &SigningKey) -> Vec<BatchSignature> {
        debug_assert!(leaves.len() <= MAX_BATCH);
        let (root, paths) = root_and_paths(leaves.iter().map(|bytes| leaf_hash(bytes)).collect());
        let signature = key.sign(&self.signing_bytes(&root)).to_bytes();
        paths
            .into_iter()
            .map(|path| BatchSignature { path, signature })
            .collect()
    }

    /// Signs one leaf.
    pub(crate) fn sign_one(&self, bytes: &[u8], key: &SigningKey) -> BatchSignature {
        let signature = key.sign(&self.signing_bytes(&leaf_hash(bytes))).to_bytes();
        BatchSignature {
            path: [None; MAX_MERKLE_DEPTH],
            signature,
        }
    }
}

impl BatchSignature {
    /// Computes the root from a leaf and its Merkle path.
    pub(crate) fn signed_root(&self, signer: &Signer, bytes: &[u8]) -> SignedRoot {
        let root =
            self.path
                .iter()
                .flatten()
                .fold(leaf_hash(bytes), |below, sibling| match sibling.is_left {
                    true => node_hash(&sibling.hash, &below),
                    false => node_hash(&below, &sibling.hash),
                });
        SignedRoot {
            statement: signer.signing_bytes(&root),
            signature: self.signature,
        }
    }

    /// Returns true if the signature covers only one receipt.
    pub fn is_single(&self) -> bool {
        self.path == [None; MAX_MERKLE_DEPTH]
    }
}

/// A Merkle root with its claimed signer and signature, not yet verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SignedRoot {
    statement: [u8; STATEMENT_BYTES],
    signature: [u8; 64],
}

impl SignedRoot {
    /// Returns true if the signature is valid for `key`.
    pub fn verify(&self, key: &VerificationKey) -> bool {
        key.verify(&Signature::from_bytes(&self.signature), &self.statement)
            .is_ok()
    }
}

fn leaf_hash(bytes: &[u8]) -> Hash {
    *blake3::Hasher::new()
        .update(&[0])
        .update(bytes)
        .finalize()
        .as_bytes()
}

fn node_hash(left: &Hash, right: &Hash) -> Hash {
    *blake3::Hasher::new()
        .update(&[1])
        .update(left)
        .update(right)
        .finalize()
        .as_bytes()
}

/// Returns the Merkle root of these leaves and the path of each leaf.
fn root_and_paths(mut level: Vec<Hash>) -> (Hash, Vec<[Option<Sibling>; MAX_MERKLE_DEPTH]>) {
    let mut paths = vec![[None; MAX_MERKLE_DEPTH]; level.len()];
    for depth in 0..MAX_MERKLE_DEPTH {
        for (number, path) in paths.iter_mut().enumerate() {
            let position = number >> depth;
            let Some(hash) = level.get(position ^ 1) else {
                continue;
            };
            if let Some(free) = path.iter_mut().find(|sibling| sibling.is_none()) {
                *free = Some(Sibling {
                    is_left: position % 2 == 1,
                    hash: *hash,
                });
            }
        }

        let parent = |pair: &[Hash]| {
            if let [left, right] = pair {
                node_hash(left, right)
            } else {
                pair[0]
            }
        };
        level = level.chunks(2).map(parent).collect();
    }

    (level.first().copied().unwrap_or_default(), paths)
}

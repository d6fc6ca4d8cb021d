//! Receipts: a disk's signed promise that it holds a piece.
//!
//! The piece is held until the fence passes the start of the upload that the receipt is for, whatever becomes
//! of the chunk meanwhile, and the receipt is good exactly as long. It names the disk's incarnation, so a
//! wiped disk's receipts prove nothing. A disk signs several at once ([`crate::batch_signature`]).

use bincode::{Decode, Encode};
use ed25519_zebra::{SigningKey, VerificationKey};

pub use crate::attestation::{Attestation, SignedAttestation};
pub use crate::batch_signature::MAX_BATCH;
use crate::batch_signature::{BatchSignature, SignedRoot, Signer};
use crate::ids::{ChunkId, ClusterId, DiskId, Incarnation, PoolId, UploadId};

/// Everything a receipt promises, before the signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Receipt {
    /// The disk that promises.
    pub disk: DiskId,
    /// Its present life.
    pub incarnation: Incarnation,
    /// The upload the piece came with.
    pub upload: UploadId,
    /// The chunk's pool.
    pub pool: PoolId,
    /// The row version the piece was taken under.
    pub row_version: u64,
    /// The chunk.
    pub chunk: ChunkId,
    /// The slot of the row.
    pub slot: u8,
    /// BLAKE3 of the piece: the chunk id itself for a copy.
    pub digest: [u8; 32],
    /// Bytes of the chunk; of a copy they are the piece's.
    pub length: u32,
}

/// The part of a receipt that a commit carries; the rest is in the commit itself.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReceiptProof {
    /// The disk that promises.
    pub disk: DiskId,
    /// Its present life.
    pub incarnation: Incarnation,
    /// The slot of the row.
    pub slot: u8,
    /// The disk's signature over it, and over others with it.
    pub signature: BatchSignature,
}

/// A receipt with its signature, as a data node hands it out.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SignedReceipt {
    /// The promised piece.
    pub receipt: Receipt,
    /// The disk's signature over it, and over others with it.
    pub signature: BatchSignature,
}

/// The signature is not this disk's over these bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the receipt's signature is invalid")]
pub struct BadReceipt;

impl Receipt {
    /// The canonical bytes of it: a leaf of the tree that is signed. The layout is in `docs/formats.md`.
    fn leaf_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(95);
        out.extend_from_slice(&self.upload.0);
        out.extend_from_slice(&self.pool.0.to_le_bytes());
        out.extend_from_slice(&self.row_version.to_le_bytes());
        out.extend_from_slice(&self.chunk.0);
        out.push(self.slot);
        out.extend_from_slice(&self.digest);
        out.extend_from_slice(&self.length.to_le_bytes());
        out
    }

    fn signer(&self, cluster: &ClusterId) -> Signer {
        Signer { cluster: *cluster, disk: self.disk, incarnation: self.incarnation }
    }

    /// Signs it alone with the disk's key.
    pub fn sign(self, cluster: &ClusterId, key: &SigningKey) -> SignedReceipt {
        let signature = self.signer(cluster).sign_one(&self.leaf_bytes(), key);
        SignedReceipt { receipt: self, signature }
    }
}

/// Signs receipts of one disk in one incarnation, [`MAX_BATCH`] at most, with one signature.
pub fn sign_together(receipts: &[Receipt], cluster: &ClusterId, key: &SigningKey) -> Vec<SignedReceipt> {
    let Some(first) = receipts.first() else { return Vec::new() };
    let leaves: Vec<Vec<u8>> = receipts.iter().map(Receipt::leaf_bytes).collect();
    let signatures = first.signer(cluster).sign(&leaves, key);
    let signed = |(receipt, signature): (&Receipt, _)| SignedReceipt { receipt: *receipt, signature };
    receipts.iter().zip(signatures).map(signed).collect()
}

impl SignedReceipt {
    /// Checks the signature against the disk's public key.
    pub fn verify(&self, cluster: &ClusterId, key: &VerificationKey) -> Result<(), BadReceipt> {
        if self.signed_root(cluster).verify(key) { Ok(()) } else { Err(BadReceipt) }
    }

    /// The value that must be signed. It is one for all receipts that were signed together, so a verifier may
    /// remember it.
    pub fn signed_root(&self, cluster: &ClusterId) -> SignedRoot {
        self.signature.signed_root(&self.receipt.signer(cluster), &self.receipt.leaf_bytes())
    }

    /// The part that a commit carries.
    pub fn into_proof(self) -> ReceiptProof {
        let Receipt { disk, incarnation, slot, .. } = self.receipt;
        ReceiptProof { disk, incarnation, slot, signature: self.signature }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunk::{ChunkCommit, MAX_PIECES_PER_COMMIT};
    use crate::codec;
    use crate::scheme::{MAX_COPIES, MAX_WIDTH};

    fn sample() -> (ClusterId, Receipt) {
        let receipt = Receipt {
            disk: DiskId(3),
            incarnation: Incarnation([1; 16]),
            upload: UploadId([2; 16]),
            pool: PoolId(4),
            row_version: 5,
            chunk: ChunkId([6; 32]),
            slot: 2,
            digest: [6; 32],
            length: 4096,
        };
        (ClusterId([9; 16]), receipt)
    }

    fn key() -> SigningKey {
        SigningKey::from([7u8; 32])
    }

    /// Made by `tests/vectors/receipts.py`, which follows `docs/formats.md`.
    #[test]
    fn bytes_and_signatures_are_pinned() {
        let (cluster, receipt) = sample();
        let hash = |bytes: &[u8]| crate::ids::to_hex(blake3::hash(bytes).as_bytes());
        assert_eq!(hash(&receipt.leaf_bytes()), LEAF);
        let batch: Vec<Receipt> = (0..5).map(|slot| Receipt { slot, ..receipt }).collect();
        let signed = sign_together(&batch, &cluster, &key());
        assert_eq!(crate::ids::to_hex(&signed[0].signature.signature), SIGNATURE);
        let bytes: Vec<u8> = signed.iter().flat_map(|s| codec::encode(&s.signature)).collect();
        assert_eq!(hash(&bytes), SIGNATURES);
    }

    const LEAF: &str = "1331b6cb6f81dea03ebde0caea96417dde64dcc928187e973392c9a7ea77a4ea";
    const SIGNATURE: &str = "2b3a5857269d53f1a5320eb83239b959722d6e1d99016f107224824c96c142b9\
                             aee7a7415fb13bf0cbeb4d245fd5abcf5f48bcfdca973d3c1af3e67e551d2504";
    const SIGNATURES: &str = "8d6adbd59787513cce5322ac3baac0a0dfe313f3ac0a2b6f90a408a7f490f241";

    #[test]
    fn every_field_is_under_the_signature() {
        let (cluster, receipt) = sample();
        let public = VerificationKey::from(&key());
        let changes: [fn(&mut Receipt); 9] = [
            |r| r.disk.0 += 1,
            |r| r.incarnation.0[0] += 1,
            |r| r.upload.0[0] += 1,
            |r| r.pool.0 += 1,
            |r| r.row_version += 1,
            |r| r.chunk.0[0] += 1,
            |r| r.slot += 1,
            |r| r.digest[0] += 1,
            |r| r.length += 1,
        ];
        for count in 1..=MAX_BATCH {
            let batch: Vec<Receipt> = (0..count as u32).map(|length| Receipt { length, ..receipt }).collect();
            let signed = sign_together(&batch, &cluster, &key());
            for (one, receipt) in signed.iter().zip(&batch) {
                assert_eq!(
                    (one.receipt, one.verify(&cluster, &public)),
                    (*receipt, Ok(())),
                    "{count} together"
                );
                assert_eq!(one.signed_root(&cluster), signed[0].signed_root(&cluster));
                assert_eq!(one.verify(&ClusterId([8; 16]), &public), Err(BadReceipt));
                for change in changes {
                    let mut forged = one.clone();
                    change(&mut forged.receipt);
                    assert_eq!(forged.verify(&cluster, &public), Err(BadReceipt));
                }
            }
        }
        assert_eq!(receipt.sign(&cluster, &key()), sign_together(&[receipt], &cluster, &key())[0]);
    }

    #[test]
    fn a_forged_path_leads_nowhere() {
        let (cluster, receipt) = sample();
        let public = VerificationKey::from(&key());
        let batch: Vec<Receipt> = (0..6).map(|slot| Receipt { slot, ..receipt }).collect();
        let signed = sign_together(&batch, &cluster, &key());
        for (number, one) in signed.iter().enumerate() {
            for depth in 0..one.signature.path.len() {
                let mut forged = one.clone();
                match &mut forged.signature.path[depth] {
                    Some(sibling) => sibling.is_left = !sibling.is_left,
                    none => *none = signed[0].signature.path[0],
                }
                assert_eq!(forged.verify(&cluster, &public), Err(BadReceipt), "{number}, {depth}");
                if one.signature.path[depth].is_some() {
                    forged.signature.path[depth] = None;
                    assert_eq!(forged.verify(&cluster, &public), Err(BadReceipt), "{number}, {depth}");
                }
            }
            let mut of_another = one.clone();
            of_another.signature = signed[(number + 1) % signed.len()].signature;
            assert_eq!(of_another.verify(&cluster, &public), Err(BadReceipt));
        }
    }

    /// A node of the tree is no leaf: its bytes can't be passed off as a receipt of their own.
    #[test]
    fn what_one_disk_signed_is_no_promise_of_another() {
        let (cluster, receipt) = sample();
        let public = VerificationKey::from(&key());
        let batch: Vec<Receipt> = (0..2).map(|slot| Receipt { slot, ..receipt }).collect();
        let own = sign_together(&batch, &cluster, &key());
        // The key is the same, as that of a disk whose identity was copied.
        for other in [
            Receipt { disk: DiskId(4), ..batch[0] },
            Receipt { incarnation: Incarnation([2; 16]), ..batch[0] },
        ] {
            let forged = SignedReceipt { receipt: other, signature: own[0].signature };
            assert_eq!(forged.verify(&cluster, &public), Err(BadReceipt));
        }
    }

    /// As many chunks as a commit may have, each with all pieces that its pool may have.
    #[test]
    fn the_largest_commit_fits_in_a_message() {
        let (cluster, receipt) = sample();
        let alone = receipt.sign(&cluster, &key()).into_proof();
        let together = sign_together(&[receipt; MAX_BATCH], &cluster, &key())[0].clone().into_proof();
        for (width, digests, proof) in [(MAX_WIDTH, MAX_WIDTH, alone), (MAX_COPIES, 0, together)] {
            let receipts = vec![proof; usize::from(width)];
            let digests = vec![[1; 32]; usize::from(digests)];
            let chunk = ChunkCommit { id: receipt.chunk, length: 1, row_version: 1, digests, receipts };
            let bytes = codec::encode(&chunk).len() * MAX_PIECES_PER_COMMIT;
            assert!(bytes + 4096 < codec::MAX_MESSAGE, "{bytes} bytes with {width} pieces");
        }
    }
}

//! Receipts: a disk's signed commitment to store a piece.
//!
//! The disk keeps the piece until the upload fence passes the start of the receipt's upload, even if the
//! chunk is deleted meanwhile. The receipt is valid for exactly that long. It includes the disk's
//! incarnation, so wiping a disk invalidates its receipts. A disk signs several receipts together
//! ([`crate::batch_signature`]).

use bincode::{Decode, Encode};
use ed25519_zebra::{SigningKey, VerificationKey};

pub use crate::attestation::{Attestation, SignedAttestation};
pub use crate::batch_signature::MAX_BATCH;
use crate::batch_signature::{BatchSignature, SignedRoot, Signer};
use crate::ids::{ChunkId, ClusterId, DiskId, Incarnation, PoolId, UploadId};

/// Contents of a receipt, without the signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Receipt {
    /// Disk that issues the receipt.
    pub disk: DiskId,
    /// Current incarnation of the disk.
    pub incarnation: Incarnation,
    /// Upload that the piece belongs to.
    pub upload: UploadId,
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Version of the replica set under which the piece was accepted.
    pub row_version: u64,
    /// Chunk that the piece belongs to.
    pub chunk: ChunkId,
    /// Slot in the replica set.
    pub slot: u8,
    /// BLAKE3 digest of the piece. For a replica, this is the chunk id.
    pub digest: [u8; 32],
    /// Length of the whole chunk in bytes. For a replica, this is also the length of the piece.
    pub length: u32,
}

/// Compact form of a receipt in a commit. The other fields come from the commit itself.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReceiptProof {
    /// Disk that issued the receipt.
    pub disk: DiskId,
    /// Incarnation of the disk.
    pub incarnation: Incarnation,
    /// Slot in the replica set.
    pub slot: u8,
    /// The disk's signature over the batch that contains the receipt.
    pub signature: BatchSignature,
}

/// A receipt with its signature, as a data node returns it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SignedReceipt {
    /// Contents of the receipt.
    pub receipt: Receipt,
    /// The disk's signature over the batch that contains the receipt.
    pub signature: BatchSignature,
}

/// Error returned when a receipt's signature does not verify against the disk's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the receipt's signature is invalid")]
pub struct BadReceipt;

impl Receipt {
    /// Returns the receipt's canonical bytes, which form a leaf of the signed tree. The layout is in
    /// `proto/FORMAT.md`.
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
        Signer {
            cluster: *cluster,
            disk: self.disk,
            incarnation: self.incarnation,
        }
    }

    /// Signs this receipt alone with the disk's key.
    pub fn sign(self, cluster: &ClusterId, key: &SigningKey) -> SignedReceipt {
        let signature = self.signer(cluster).sign_one(&self.leaf_bytes(), key);
        SignedReceipt {
            receipt: self,
            signature,
        }
    }
}

/// Signs up to [`MAX_BATCH`] receipts with one signature. All must be from the same disk and incarnation.
pub fn sign_together(
    receipts: &[Receipt],
    cluster: &ClusterId,
    key: &SigningKey,
) -> Vec<SignedReceipt> {
    let Some(first) = receipts.first() else {
        return Vec::new();
    };

    let leaves: Vec<Vec<u8>> = receipts.iter().map(Receipt::leaf_bytes).collect();
    let signatures = first.signer(cluster).sign(&leaves, key);
    let signed = |(receipt, signature): (&Receipt, _)| SignedReceipt {
        receipt: *receipt,
        signature,
    };
    receipts.iter().zip(signatures).map(signed).collect()
}

impl SignedReceipt {
    /// Verifies the signature against the disk's public key.
    ///
    /// # Errors
    ///
    /// Fails with [`BadReceipt`] if the signature does not match.
    pub fn verify(&self, cluster: &ClusterId, key: &VerificationKey) -> Result<(), BadReceipt> {
        if self.signed_root(cluster).verify(key) {
            Ok(())
        } else {
            Err(BadReceipt)
        }
    }

    /// Returns the batch's root and signature. These are equal for all receipts of a batch, so a verifier can
    /// cache the result.
    pub fn signed_root(&self, cluster: &ClusterId) -> SignedRoot {
        self.signature
            .signed_root(&self.receipt.signer(cluster), &self.receipt.leaf_bytes())
    }

    /// Converts the receipt to the compact form that a commit carries.
    pub fn into_proof(self) -> ReceiptProof {
        let Receipt {
            disk,
            incarnation,
            slot,
            ..
        } = self.receipt;
        ReceiptProof {
            disk,
            incarnation,
            slot,
            signature: self.signature,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunk::{ChunkCommit, MAX_PIECES_PER_COMMIT};
    use crate::codec;
    use crate::scheme::{MAX_COPIES, MAX_WIDTH};

    fn sample_cluster_and_receipt() -> (ClusterId, Receipt) {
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

    fn test_signing_key() -> SigningKey {
        SigningKey::from([7u8; 32])
    }

    /// The expected values come from `tests/vectors/receipts.py`, which follows `proto/FORMAT.md`.
    #[test]
    fn bytes_and_signatures_are_pinned() {
        let (cluster, receipt) = sample_cluster_and_receipt();
        let hash = |bytes: &[u8]| crate::ids::to_hex(blake3::hash(bytes).as_bytes());
        assert_eq!(hash(&receipt.leaf_bytes()), EXPECTED_LEAF_HASH);

        let batch: Vec<Receipt> = (0..5).map(|slot| Receipt { slot, ..receipt }).collect();
        let signed = sign_together(&batch, &cluster, &test_signing_key());
        assert_eq!(
            crate::ids::to_hex(&signed[0].signature.signature),
            EXPECTED_RECEIPT_SIGNATURE
        );

        let bytes: Vec<u8> = signed
            .iter()
            .flat_map(|s| codec::encode(&s.signature))
            .collect();
        assert_eq!(hash(&bytes), EXPECTED_SIGNATURES_HASH);
    }

    const EXPECTED_LEAF_HASH: &str =
        "1331b6cb6f81dea03ebde0caea96417dde64dcc928187e973392c9a7ea77a4ea";
    const EXPECTED_RECEIPT_SIGNATURE: &str = "2b3a5857269d53f1a5320eb83239b959722d6e1d99016f107224824c96c142b9\
                             aee7a7415fb13bf0cbeb4d245fd5abcf5f48bcfdca973d3c1af3e67e551d2504";
    const EXPECTED_SIGNATURES_HASH: &str =
        "8d6adbd59787513cce5322ac3baac0a0dfe313f3ac0a2b6f90a408a7f490f241";

    #[test]
    fn signature_covers_every_field() {
        let (cluster, receipt) = sample_cluster_and_receipt();
        let public = VerificationKey::from(&test_signing_key());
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
            let batch: Vec<Receipt> = (0..count as u32)
                .map(|length| Receipt { length, ..receipt })
                .collect();
            let signed = sign_together(&batch, &cluster, &test_signing_key());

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

        assert_eq!(
            receipt.sign(&cluster, &test_signing_key()),
            sign_together(&[receipt], &cluster, &test_signing_key())[0]
        );
    }

    #[test]
    fn forged_merkle_path_is_rejected() {
        let (cluster, receipt) = sample_cluster_and_receipt();
        let public = VerificationKey::from(&test_signing_key());
        let batch: Vec<Receipt> = (0..6).map(|slot| Receipt { slot, ..receipt }).collect();
        let signed = sign_together(&batch, &cluster, &test_signing_key());

        for (number, one) in signed.iter().enumerate() {
            for depth in 0..one.signature.path.len() {
                let mut forged = one.clone();
                match &mut forged.signature.path[depth] {
                    Some(sibling) => sibling.is_left = !sibling.is_left,
                    none => *none = signed[0].signature.path[0],
                }
                assert_eq!(
                    forged.verify(&cluster, &public),
                    Err(BadReceipt),
                    "{number}, {depth}"
                );

                if one.signature.path[depth].is_some() {
                    forged.signature.path[depth] = None;
                    assert_eq!(
                        forged.verify(&cluster, &public),
                        Err(BadReceipt),
                        "{number}, {depth}"
                    );
                }
            }

            let mut with_wrong_path = one.clone();
            with_wrong_path.signature = signed[(number + 1) % signed.len()].signature;
            assert_eq!(with_wrong_path.verify(&cluster, &public), Err(BadReceipt));
        }
    }

    /// A signature is bound to the disk's id and incarnation.
    #[test]
    fn signature_is_bound_to_disk_and_incarnation() {
        let (cluster, receipt) = sample_cluster_and_receipt();
        let public = VerificationKey::from(&test_signing_key());
        let batch: Vec<Receipt> = (0..2).map(|slot| Receipt { slot, ..receipt }).collect();
        let own = sign_together(&batch, &cluster, &test_signing_key());

        // A receipt that names another disk or incarnation must be rejected even if that disk has
        // the same signing key, as it would if its identity were copied.
        for other in [
            Receipt {
                disk: DiskId(4),
                ..batch[0]
            },
            Receipt {
                incarnation: Incarnation([2; 16]),
                ..batch[0]
            },
        ] {
            let forged = SignedReceipt {
                receipt: other,
                signature: own[0].signature,
            };
            assert_eq!(forged.verify(&cluster, &public), Err(BadReceipt));
        }
    }

    /// Uses the maximum number of chunks per commit, each with the maximum number of pieces.
    #[test]
    fn largest_commit_fits_in_a_message() {
        let (cluster, receipt) = sample_cluster_and_receipt();
        let alone = receipt.sign(&cluster, &test_signing_key()).into_proof();
        let together = sign_together(&[receipt; MAX_BATCH], &cluster, &test_signing_key())[0]
            .clone()
            .into_proof();

        for (width, digests, proof) in [(MAX_WIDTH, MAX_WIDTH, alone), (MAX_COPIES, 0, together)] {
            let receipts = vec![proof; usize::from(width)];
            let digests = vec![[1; 32]; usize::from(digests)];
            let chunk = ChunkCommit {
                id: receipt.chunk,
                length: 1,
                row_version: 1,
                digests,
                receipts,
            };

            let bytes = codec::encode(&chunk).len() * MAX_PIECES_PER_COMMIT;
            assert!(
                bytes + 4096 < codec::MAX_MESSAGE,
                "{bytes} bytes with {width} pieces"
            );
        }
    }
}

//! Attestations: a disk's signed statement that it currently holds a piece.
//!
//! Unlike a receipt, an attestation does not oblige the disk to keep the piece, and commits do not accept it.

use bincode::{Decode, Encode};
use ed25519_zebra::{Signature, SigningKey, VerificationKey};

use crate::ids::{ChunkId, ClusterId, DiskId, Incarnation, PoolId};

/// Domain separator and version of the signed bytes.
const SIGNING_DOMAIN: &[u8; 16] = b"wmall.attest..v1";

/// A disk's statement to one caller that it currently holds a piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Attestation {
    /// Disk that holds the piece.
    pub disk: DiskId,
    /// Current incarnation of the disk.
    pub incarnation: Incarnation,
    /// Random value chosen by the caller, so that an old attestation cannot be replayed.
    pub nonce: [u8; 16],
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Chunk that the piece belongs to.
    pub chunk: ChunkId,
    /// Slot that the piece was written for.
    pub slot: u8,
    /// Length of the piece in bytes.
    pub length: u32,
}

/// An attestation with its signature.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SignedAttestation {
    /// The statement that was signed.
    pub attestation: Attestation,
    /// Ed25519 signature over [`Attestation::signing_bytes`].
    pub signature: [u8; 64],
}

/// Error returned when an attestation's signature does not verify against the disk's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the attestation's signature is invalid")]
pub struct BadAttestation;

impl Attestation {
    /// Returns the canonical bytes to sign. The layout is in `proto/FORMAT.md`.
    pub fn signing_bytes(&self, cluster: &ClusterId) -> Vec<u8> {
        let mut out = Vec::with_capacity(107);
        out.extend_from_slice(SIGNING_DOMAIN);
        out.extend_from_slice(&cluster.0);
        out.extend_from_slice(&self.disk.0.to_le_bytes());
        out.extend_from_slice(&self.incarnation.0);
        out.extend_from_slice(&self.nonce);
        out.extend_from_slice(&self.pool.0.to_le_bytes());
        out.extend_from_slice(&self.chunk.0);
        out.push(self.slot);
        out.extend_from_slice(&self.length.to_le_bytes());
        out
    }

    /// Signs the attestation with the disk's key.
    pub fn sign(self, cluster: &ClusterId, key: &SigningKey) -> SignedAttestation {
        let signature = key.sign(&self.signing_bytes(cluster)).to_bytes();
        SignedAttestation {
            attestation: self,
            signature,
        }
    }
}

impl SignedAttestation {
    /// Verifies the signature against the disk's public key from the cluster map.
    ///
    /// # Errors
    ///
    /// Fails with [`BadAttestation`] if `key` is malformed or the signature does not match.
    pub fn verify(&self, cluster: &ClusterId, key: &[u8; 32]) -> Result<(), BadAttestation> {
        let key = VerificationKey::try_from(*key).map_err(|_| BadAttestation)?;
        let signature = Signature::from_bytes(&self.signature);
        key.verify(&signature, &self.attestation.signing_bytes(cluster))
            .map_err(|_| BadAttestation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_covers_every_field() {
        let cluster = ClusterId([9; 16]);
        let key = SigningKey::from([7u8; 32]);
        let public: [u8; 32] = VerificationKey::from(&key).into();
        let attestation = Attestation {
            disk: DiskId(3),
            incarnation: Incarnation([1; 16]),
            nonce: [5; 16],
            pool: PoolId(4),
            chunk: ChunkId([6; 32]),
            slot: 2,
            length: 4096,
        };

        assert_eq!(
            crate::ids::to_hex(blake3::hash(&attestation.signing_bytes(&cluster)).as_bytes()),
            "d7ae406ef6c10163347fa5037adf7df259fcb4ae76fdee75068b41fba3bc2648"
        );

        let signed = attestation.sign(&cluster, &key);
        assert_eq!(signed.verify(&cluster, &public), Ok(()));

        let changes: [fn(&mut Attestation); 7] = [
            |a| a.disk.0 += 1,
            |a| a.incarnation.0[0] += 1,
            |a| a.nonce[0] += 1,
            |a| a.pool.0 += 1,
            |a| a.chunk.0[0] += 1,
            |a| a.slot += 1,
            |a| a.length += 1,
        ];
        for change in changes {
            let mut forged = signed.clone();
            change(&mut forged.attestation);
            assert_eq!(forged.verify(&cluster, &public), Err(BadAttestation));
        }

        assert_eq!(
            signed.verify(&ClusterId([8; 16]), &public),
            Err(BadAttestation)
        );
    }
}

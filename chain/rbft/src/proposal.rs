//! Batches, and proposals that list them.

use bincode::{Decode, Encode};

use crate::ids::{ChainId, Digest, Epoch, Sequence};
use crate::signature::{PublicKey, Signature, Signer};

/// Maximum size of a batch's payload in bytes.
pub const MAX_BATCH_BYTES: usize = 4 << 20;

/// Client requests collected by one validator. Consensus treats them as opaque; the ledger interprets them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Batch {
    /// Key of the validator that created the batch.
    pub origin: PublicKey,
    /// The encoded requests.
    pub payload: Vec<u8>,
    /// The origin's signature over [`Batch::signing_bytes`], so that one peer cannot use up another's quota.
    pub signature: Signature,
}

impl Batch {
    /// Creates and signs a batch.
    pub fn sign(chain: &ChainId, origin: PublicKey, payload: Vec<u8>, signer: &dyn Signer) -> Self {
        let mut batch = Self {
            origin,
            payload,
            signature: [0; 64],
        };
        batch.signature = signer.sign(&Self::signing_bytes(chain, &batch.digest()));
        batch
    }

    /// Returns the bytes to sign: `wmall.rbftbatsg1`, chain (32 bytes), digest (32).
    pub fn signing_bytes(chain: &ChainId, digest: &Digest) -> [u8; 80] {
        let mut bytes = [0u8; 80];
        bytes[..16].copy_from_slice(b"wmall.rbftbatsg1");
        bytes[16..48].copy_from_slice(&chain.0.0);
        bytes[48..].copy_from_slice(&digest.0);
        bytes
    }

    /// Returns the digest that identifies the batch. It does not cover the signature.
    pub fn digest(&self) -> Digest {
        Self::digest_of(&self.origin, &self.payload)
    }

    /// Computes a batch digest: BLAKE3 over `wmall.rbftbatch1`, origin and payload.
    pub fn digest_of(origin: &PublicKey, payload: &[u8]) -> Digest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"wmall.rbftbatch1");
        hasher.update(origin);
        hasher.update(payload);
        Digest(*hasher.finalize().as_bytes())
    }
}

/// A block before execution. It contains neither view nor proposer, so it keeps its digest when a later view
/// proposes it again.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Proposal {
    /// Epoch of the block.
    pub epoch: Epoch,
    /// Height of the block.
    pub sequence: Sequence,
    /// The primary's clock in milliseconds since the Unix epoch, or 0 in a null proposal.
    pub time_ms: u64,
    /// Digests of the block's batches, in execution order.
    pub batches: Vec<Digest>,
}

impl Proposal {
    /// Returns PBFT's null request, which fills a gap found during a view change.
    pub fn null(epoch: Epoch, sequence: Sequence) -> Self {
        Self {
            epoch,
            sequence,
            time_ms: 0,
            batches: Vec::new(),
        }
    }

    /// Returns the digest: BLAKE3 over `wmall.rbftpropo1`, chain, epoch (u64), sequence (u64), time (u64),
    /// batch count (u32) and batch digests.
    pub fn digest(&self, chain: &ChainId) -> Digest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"wmall.rbftpropo1");
        hasher.update(&chain.0.0);
        hasher.update(&self.epoch.0.to_le_bytes());
        hasher.update(&self.sequence.0.to_le_bytes());
        hasher.update(&self.time_ms.to_le_bytes());
        hasher.update(&(self.batches.len() as u32).to_le_bytes());
        self.batches.iter().for_each(|digest| {
            hasher.update(&digest.0);
        });
        Digest(*hasher.finalize().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposal_digest_covers_every_field() {
        let chain = ChainId(Digest([9; 32]));
        let proposal = Proposal {
            epoch: Epoch(3),
            sequence: Sequence(70),
            time_ms: 1234,
            batches: vec![Digest([1; 32]), Digest([2; 32])],
        };
        let digest = proposal.digest(&chain);

        let changes: [fn(&mut Proposal); 5] = [
            |p| p.epoch.0 += 1,
            |p| p.sequence.0 += 1,
            |p| p.time_ms += 1,
            |p| p.batches.swap(0, 1),
            |p| p.batches.truncate(1),
        ];
        for change in changes {
            let mut other = proposal.clone();
            change(&mut other);
            assert_ne!(other.digest(&chain), digest);
        }
        assert_ne!(proposal.digest(&ChainId(Digest([8; 32]))), digest);
    }
}

//! Caches verified disk signatures. The receipts in one batch from a disk share a signature but arrive in the
//! commits of several clients, so the cache lets each signature be verified only once.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use ed25519_zebra::VerificationKey;
use wmall_proto::batch_signature::SignedRoot;
use wmall_proto::ids::ClusterId;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::{ErrorCode, RpcError};

/// Number of signatures to cache. The receipts of one batch arrive within about a second.
const MAX_CACHED_SIGNATURES: usize = 2048;

/// A disk's public key, as stored in the cluster map.
type PublicKey = [u8; 32];

/// Verifies receipts, caching valid signatures and decompressed public keys.
#[derive(Default)]
pub(crate) struct SignatureCache(Mutex<CacheEntries>);

#[derive(Default)]
struct CacheEntries {
    /// Decompressed public keys. Bounded by the number of registered disks.
    keys: HashMap<PublicKey, VerificationKey>,
    verified: HashSet<(PublicKey, SignedRoot)>,
    /// The entries of `verified`, oldest first, for eviction.
    order: VecDeque<(PublicKey, SignedRoot)>,
}

impl CacheEntries {
    fn cached_verification_key(
        &mut self,
        public_key: PublicKey,
    ) -> Result<VerificationKey, RpcError> {
        if let Some(key) = self.keys.get(&public_key) {
            return Ok(*key);
        }

        let bad = |_| RpcError::new(ErrorCode::BadReceipt, "the disk's public key is malformed");
        let key = VerificationKey::try_from(public_key).map_err(bad)?;
        self.keys.insert(public_key, key);
        Ok(key)
    }

    fn insert_verified_signature(&mut self, signed: (PublicKey, SignedRoot)) {
        if self.verified.insert(signed) {
            self.order.push_back(signed);
        }
        if self.order.len() > MAX_CACHED_SIGNATURES
            && let Some(oldest) = self.order.pop_front()
        {
            self.verified.remove(&oldest);
        }
    }
}

impl SignatureCache {
    fn lock(&self) -> MutexGuard<'_, CacheEntries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that a receipt is signed with `public_key`. The lock is not held during verification.
    pub(crate) fn verify(
        &self,
        cluster: &ClusterId,
        receipt: &SignedReceipt,
        public_key: PublicKey,
    ) -> Result<(), RpcError> {
        let signed = (public_key, receipt.signed_root(cluster));
        let key = {
            let mut memory = self.lock();
            if memory.verified.contains(&signed) {
                return Ok(());
            }
            memory.cached_verification_key(public_key)?
        };

        if !signed.1.verify(&key) {
            let reason = format!(
                "{}: the receipt's signature is invalid",
                receipt.receipt.disk
            );
            return Err(RpcError::new(ErrorCode::BadReceipt, reason));
        }

        self.lock().insert_verified_signature(signed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ed25519_zebra::SigningKey;
    use wmall_proto::receipt::sign_together;
    use wmall_proto::{ChunkId, DiskId, Incarnation, PoolId, Receipt, UploadId};

    use super::*;

    const TEST_CLUSTER_ID: ClusterId = ClusterId([1; 16]);

    fn receipt_with_length(n: u32) -> Receipt {
        Receipt {
            disk: DiskId(3),
            incarnation: Incarnation([1; 16]),
            upload: UploadId([2; 16]),
            pool: PoolId(1),
            row_version: 1,
            chunk: ChunkId([6; 32]),
            slot: 0,
            digest: [6; 32],
            length: n,
        }
    }

    #[test]
    fn cached_signature_does_not_validate_other_receipts() {
        let key = SigningKey::from([7; 32]);
        let other = SigningKey::from([8; 32]);
        let public: PublicKey = VerificationKey::from(&key).into();
        let cache = SignatureCache::default();

        let batch = sign_together(
            &[receipt_with_length(1), receipt_with_length(2)],
            &TEST_CLUSTER_ID,
            &key,
        );
        for signed in &batch {
            cache.verify(&TEST_CLUSTER_ID, signed, public).unwrap();
        }
        assert_eq!(cache.lock().verified.len(), 1, "one signature for both");

        let refused = |signed: &SignedReceipt, cluster, key| {
            let verdict = cache.verify(&cluster, signed, key).map_err(|e| e.code);
            assert_eq!(verdict, Err(ErrorCode::BadReceipt));
        };
        refused(
            &batch[0],
            TEST_CLUSTER_ID,
            VerificationKey::from(&other).into(),
        );
        refused(&batch[0], ClusterId([2; 16]), public);
        refused(
            &SignedReceipt {
                receipt: receipt_with_length(3),
                ..batch[0].clone()
            },
            TEST_CLUSTER_ID,
            public,
        );

        let of_another = Receipt {
            disk: DiskId(4),
            ..receipt_with_length(1)
        };
        refused(
            &SignedReceipt {
                receipt: of_another,
                ..batch[0].clone()
            },
            TEST_CLUSTER_ID,
            public,
        );

        let mut signature = batch[0].clone();
        signature.signature.signature[40] ^= 1;
        refused(&signature, TEST_CLUSTER_ID, public);
    }

    #[test]
    fn cache_is_bounded() {
        let key = SigningKey::from([7; 32]);
        let public: PublicKey = VerificationKey::from(&key).into();
        let mut memory = CacheEntries::default();

        for n in 0..MAX_CACHED_SIGNATURES as u32 + 10 {
            let signed = receipt_with_length(n)
                .sign(&TEST_CLUSTER_ID, &key)
                .signed_root(&TEST_CLUSTER_ID);
            memory.insert_verified_signature((public, signed));
            memory.insert_verified_signature((public, signed));
        }

        assert_eq!(
            (memory.verified.len(), memory.order.len()),
            (MAX_CACHED_SIGNATURES, MAX_CACHED_SIGNATURES)
        );
    }
}

//! Speeds up signature verification. Transaction signatures are batch-verified, which takes about half the
//! time of verifying them one by one. Validators' signatures are cached, so each is verified only once.
//!
//! Under the ZIP-215 rules, batch and single verification always agree, so validators may use either.

use std::sync::{Mutex, PoisonError};

use ed25519_zebra::{Signature, VerificationKeyBytes, batch};
use quick_cache::sync::Cache;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use wmall_ledger::{Rejected, Transaction, TransactionId};
use wmall_rbft::{ChainId, Checker, PublicKey, Zip215};

/// Capacity of the signature cache. It is enough for the votes on a full consensus window of
/// blocks, even with more than the maximum number of validators.
const SIGNATURE_CACHE_SIZE: usize = 1 << 16;

/// A cache of valid signatures. A `ViewChange` carries hundreds of votes, most of them seen before, and every
/// validator retransmits its own. Without the cache, a view change would overload all validators with
/// verification.
pub(crate) struct VerifiedSignatureCache(Cache<[u8; 32], ()>);

impl Default for VerifiedSignatureCache {
    fn default() -> Self {
        Self(Cache::new(SIGNATURE_CACHE_SIZE))
    }
}

impl Checker for VerifiedSignatureCache {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &wmall_rbft::Signature) -> bool {
        let mut hasher = blake3::Hasher::new();
        hasher.update(key).update(signature).update(bytes);
        let cache_key = *hasher.finalize().as_bytes();

        let is_good = self.0.get(&cache_key).is_some() || Zip215.check(key, bytes, signature);
        if is_good {
            self.0.insert(cache_key, ());
        }
        is_good
    }
}

/// A `Checker` that provisionally accepts every signature, and queues it for one batch verification.
#[derive(Default)]
struct BatchSignatureChecker(Mutex<batch::Verifier>);

impl Checker for BatchSignatureChecker {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &wmall_rbft::Signature) -> bool {
        let item = (
            VerificationKeyBytes::from(*key),
            Signature::from_bytes(signature),
            bytes,
        );
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .queue(item);
        true
    }
}

impl BatchSignatureChecker {
    fn verify_all(self) -> bool {
        // Batch verification needs random numbers for each signature. Seed a generator once,
        // because asking the kernel each time would cost a system call per signature.
        let random = ChaCha20Rng::from_seed(wmall_runtime::random::bytes());
        self.0
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
            .verify(random)
            .is_ok()
    }
}

/// A decoded transaction with its id.
pub(crate) type TransactionWithId = (Transaction, TransactionId);

/// Decodes transactions, and runs all checks that do not need the state. Returns a result for each.
pub(crate) fn decode_and_verify_transactions<B: AsRef<[u8]>>(
    chain: &ChainId,
    all: &[B],
) -> Vec<Result<TransactionWithId, Rejected>> {
    let batch_checker = BatchSignatureChecker::default();
    let check = |checker: &dyn Checker| -> Vec<_> {
        all.iter()
            .map(|bytes| Transaction::check_with_id(bytes.as_ref(), chain, checker))
            .collect()
    };
    let checked = check(&batch_checker);

    // If batch verification fails, verify one by one to find the bad signatures.
    if batch_checker.verify_all() {
        checked
    } else {
        check(&Zip215)
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_ledger::{Body, Unsigned, encode};
    use wmall_rbft::Digest;

    use super::*;

    #[test]
    fn cached_signature_is_bound_to_key_and_message() {
        let known = VerifiedSignatureCache::default();
        let key = KeyFile::generate().unwrap();
        let signature = wmall_rbft::Signer::sign(&key.signer(), b"vote");

        for _ in 0..2 {
            assert!(known.check(&key.public(), b"vote", &signature));
            assert!(!known.check(&key.public(), b"vota", &signature));
            assert!(!known.check(&KeyFile::generate().unwrap().public(), b"vote", &signature));
        }
        assert_eq!(known.0.len(), 1);
    }

    /// Batch and single verification must agree, or validators would disagree about a batch. The test uses a
    /// key of small order, which has a signature that is valid for every message.
    #[test]
    fn batch_and_single_verification_both_follow_zip_215() {
        let chain = ChainId(Digest([7; 32]));
        let key = KeyFile::generate().unwrap();
        let body = Body {
            module: 2,
            payload: vec![1],
        };
        let sign = |nonce| {
            key.sign(Unsigned::new(
                &chain,
                key.account(),
                nonce,
                1000,
                body.clone(),
            ))
        };
        let mut all = [sign(0), sign(1), sign(2)];

        let identity = std::array::from_fn(|at| u8::from(at == 0));
        all[1].unsigned.sender = wmall_ledger::AccountId::of(&identity);
        all[1].signatures[0].key = identity;
        all[1].signatures[0].signature = std::array::from_fn(|at| u8::from(at == 0));

        let good = |all: &[Transaction]| -> Vec<bool> {
            let bytes: Vec<_> = all.iter().map(encode).collect();
            decode_and_verify_transactions(&chain, &bytes)
                .iter()
                .map(Result::is_ok)
                .collect()
        };
        assert_eq!(good(&all), [true, true, true], "together");

        all[2].signatures[0].signature[40] ^= 1;
        assert_eq!(good(&all), [true, true, false], "one by one");
    }

    #[test]
    fn bad_signature_is_found_among_good_ones() {
        let chain = ChainId(Digest([7; 32]));
        let key = KeyFile::generate().unwrap();
        let body = Body {
            module: 2,
            payload: vec![1],
        };
        let sign = |nonce| {
            key.sign(Unsigned::new(
                &chain,
                key.account(),
                nonce,
                1000,
                body.clone(),
            ))
        };

        let mut all: Vec<Transaction> = (0..5).map(sign).collect();
        let bytes = |all: &[Transaction]| all.iter().map(encode).collect::<Vec<_>>();
        assert!(
            decode_and_verify_transactions(&chain, &bytes(&all))
                .iter()
                .all(Result::is_ok)
        );

        all[3].signatures[0].signature[40] ^= 1;
        let checked = decode_and_verify_transactions(&chain, &bytes(&all));
        assert_eq!(checked.iter().filter(|found| found.is_ok()).count(), 4);
        assert_eq!(checked[3], Err(Rejected::Signature(0)));
    }
}

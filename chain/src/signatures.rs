//! Checking signatures: those of many transactions together, in about half the time of one by one; and those
//! of other validators once, however often they come.
//!
//! By the rules of ZIP-215 all ways agree, so it does not matter to the chain which validator checked how.

use std::sync::{Mutex, PoisonError};

use ed25519_zebra::{Signature, VerificationKeyBytes, batch};
use quick_cache::sync::Cache;
use rand_core::OsRng;
use wmall_ledger::{Rejected, Transaction};
use wmall_rbft::{ChainId, Checker, PublicKey, Zip215};

/// Signatures that are remembered: those of a window of blocks, of more validators than there may be.
const REMEMBERED: usize = 1 << 16;

/// Remembers which signatures were good. A view change proves what it has seen prepared by hundreds of votes,
/// comes from each validator again and again, and most of these votes have come before: where all change
/// views at once, there would be no end of checking.
pub(crate) struct KnownSignatures(Cache<[u8; 32], ()>);

impl Default for KnownSignatures {
    fn default() -> Self {
        Self(Cache::new(REMEMBERED))
    }
}

impl Checker for KnownSignatures {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &wmall_rbft::Signature) -> bool {
        let mut hasher = blake3::Hasher::new();
        hasher.update(key).update(signature).update(bytes);
        let name = *hasher.finalize().as_bytes();
        let is_good = self.0.get(&name).is_some() || Zip215.check(key, bytes, signature);
        if is_good {
            self.0.insert(name, ());
        }
        is_good
    }
}

/// Takes every signature for good, and remembers it for one check of all.
#[derive(Default)]
struct Together(Mutex<batch::Verifier>);

impl Checker for Together {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &wmall_rbft::Signature) -> bool {
        let item = (VerificationKeyBytes::from(*key), Signature::from_bytes(signature), bytes);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).queue(item);
        true
    }
}

impl Together {
    fn are_good(self) -> bool {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner).verify(OsRng).is_ok()
    }
}

/// Reads transactions, and checks all that can be checked of them without the state.
pub(crate) fn check_each<B: AsRef<[u8]>>(chain: &ChainId, all: &[B]) -> Vec<Result<Transaction, Rejected>> {
    let together = Together::default();
    let check = |checker: &dyn Checker| -> Vec<_> {
        all.iter().map(|bytes| Transaction::check(bytes.as_ref(), chain, checker)).collect()
    };
    let checked = check(&together);
    // Only one by one does it show which of them is bad.
    if together.are_good() { checked } else { check(&Zip215) }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_ledger::{Body, Unsigned, encode};
    use wmall_rbft::Digest;

    use super::*;

    #[test]
    fn a_signature_that_is_known_vouches_for_nothing_else() {
        let (known, key) = (KnownSignatures::default(), KeyFile::generate().unwrap());
        let signature = wmall_rbft::Signer::sign(&key.signer(), b"vote");
        for _ in 0..2 {
            assert!(known.check(&key.public(), b"vote", &signature));
            assert!(!known.check(&key.public(), b"vota", &signature));
            assert!(!known.check(&KeyFile::generate().unwrap().public(), b"vote", &signature));
        }
        assert_eq!(known.0.len(), 1);
    }

    /// Found together or one by one, the answer is the same: else validators would disagree about a batch. A
    /// key of small order has a signature that is good for everything.
    #[test]
    fn both_ways_take_what_only_zip_215_takes() {
        let (chain, key) = (ChainId(Digest([7; 32])), KeyFile::generate().unwrap());
        let body = Body { module: 2, payload: vec![1] };
        let sign = |nonce| key.sign(Unsigned::new(&chain, key.account(), nonce, 1000, body.clone()));
        let mut all = [sign(0), sign(1), sign(2)];
        let identity = std::array::from_fn(|at| u8::from(at == 0));
        all[1].unsigned.sender = wmall_ledger::AccountId::of(&identity);
        all[1].signatures[0].key = identity;
        all[1].signatures[0].signature = std::array::from_fn(|at| u8::from(at == 0));
        let good = |all: &[Transaction]| -> Vec<bool> {
            let bytes: Vec<_> = all.iter().map(encode).collect();
            check_each(&chain, &bytes).iter().map(Result::is_ok).collect()
        };
        assert_eq!(good(&all), [true, true, true], "together");
        all[2].signatures[0].signature[40] ^= 1;
        assert_eq!(good(&all), [true, true, false], "one by one");
    }

    #[test]
    fn a_bad_signature_is_found_among_good_ones() {
        let (chain, key) = (ChainId(Digest([7; 32])), KeyFile::generate().unwrap());
        let body = Body { module: 2, payload: vec![1] };
        let sign = |nonce| key.sign(Unsigned::new(&chain, key.account(), nonce, 1000, body.clone()));
        let mut all: Vec<Transaction> = (0..5).map(sign).collect();
        let bytes = |all: &[Transaction]| all.iter().map(encode).collect::<Vec<_>>();
        assert!(check_each(&chain, &bytes(&all)).iter().all(Result::is_ok));
        all[3].signatures[0].signature[40] ^= 1;
        let checked = check_each(&chain, &bytes(&all));
        assert_eq!(checked.iter().filter(|found| found.is_ok()).count(), 4);
        assert_eq!(checked[3], Err(Rejected::Signature(0)));
    }
}

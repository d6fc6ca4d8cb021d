//! Fake signatures for simulations. They are very cheap, and cannot be forged there because each node has
//! only its own signer.

use wmall_rbft::{Checker, PublicKey, Signature, Signer};

/// Produces fake signatures for this key.
pub struct StubSigner(pub PublicKey);

/// Verifies the signatures of a [`StubSigner`].
pub struct StubChecker;

fn keyed_hash(key: &PublicKey, bytes: &[u8]) -> u64 {
    let mut state = 0xcbf2_9ce4_8422_2325u64;
    let mut absorb = |part: &[u8]| {
        for word in part.chunks(8) {
            let mut padded = [0u8; 8];
            padded[..word.len()].copy_from_slice(word);
            state = (state ^ u64::from_le_bytes(padded)).wrapping_mul(0x0100_0000_01b3_9e37);
            state ^= state >> 29;
        }
    };

    absorb(key);
    absorb(bytes);
    state
}

impl Signer for StubSigner {
    fn sign(&self, bytes: &[u8]) -> Signature {
        let mut signature = [0u8; 64];
        signature[..8].copy_from_slice(&keyed_hash(&self.0, bytes).to_le_bytes());
        signature
    }
}

impl Checker for StubChecker {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &Signature) -> bool {
        signature[..8] == keyed_hash(key, bytes).to_le_bytes() && signature[8..] == [0; 56]
    }
}

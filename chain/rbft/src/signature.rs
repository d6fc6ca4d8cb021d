//! Signing and signature verification: ed25519 under the ZIP-215 rules, by which single and batch
//! verification always agree. Two small traits let the simulator substitute cheap fake signatures.

use ed25519_zebra::{SigningKey, VerificationKey};

/// An ed25519 signature.
pub type Signature = [u8; 64];
/// An ed25519 public key.
pub type PublicKey = [u8; 32];

/// Signs messages with one validator's key.
pub trait Signer: Send {
    /// Signs `bytes`. Must be deterministic.
    fn sign(&self, bytes: &[u8]) -> Signature;
}

/// Signs with a key that can be slow or absent, such as one in a hardware token. Internal and unstable.
///
/// The replica never waits. It postpones a vote whose signature is not ready, and decides on it again when the host
/// calls [`crate::Rbft::on_signature`]. A signature stays in the signer until then, so it commits the validator to nothing.
#[doc(hidden)]
pub trait BackgroundSigner: Send {
    /// Returns the signature of `bytes` if it is ready. Otherwise starts to sign, if it can.
    fn try_sign(&self, bytes: &[u8]) -> Option<Signature>;

    /// Announces that the signature of `bytes` will probably be needed.
    fn prefetch(&self, _bytes: &[u8]) {}
}

impl BackgroundSigner for Box<dyn Signer> {
    fn try_sign(&self, bytes: &[u8]) -> Option<Signature> {
        Some(self.sign(bytes))
    }
}

/// Verifies signatures.
pub trait Checker: Send + Sync {
    /// Whether `signature` is a valid signature of `bytes` by `key`.
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &Signature) -> bool;
}

/// Signs with an ed25519 key.
pub struct Ed25519Signer(pub SigningKey);

impl Signer for Ed25519Signer {
    fn sign(&self, bytes: &[u8]) -> Signature {
        self.0.sign(bytes).to_bytes()
    }
}

/// Verifies ed25519 signatures under the ZIP-215 rules.
pub struct Zip215;

impl Checker for Zip215 {
    fn check(&self, key: &PublicKey, bytes: &[u8], signature: &Signature) -> bool {
        let signature = ed25519_zebra::Signature::from_bytes(signature);
        VerificationKey::try_from(*key).is_ok_and(|key| key.verify(&signature, bytes).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses a small-order point as the key, with a signature that only ZIP-215 accepts. Every implementation
    /// must give the same result (ZIP-215, "Test vectors").
    #[test]
    fn verification_follows_zip_215() {
        let mut identity = [0u8; 32];
        identity[0] = 1;
        let mut signature = [0u8; 64];
        signature[0] = 1;
        assert!(Zip215.check(&identity, b"Zcash", &signature));

        signature[32] = 1;
        assert!(!Zip215.check(&identity, b"Zcash", &signature));
    }
}

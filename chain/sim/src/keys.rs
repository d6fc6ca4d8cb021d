//! Signature schemes for a world. Most worlds use cheap stubs that the simulated adversaries cannot forge.
//! Some use ed25519, so that no result depends on the stubs.

use ed25519_zebra::{SigningKey, VerificationKey};
use wmall_rbft::{Checker, Ed25519Signer, PublicKey, Signer, Zip215};

use crate::stub::{StubChecker, StubSigner};

/// The signature scheme of a world.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureScheme {
    /// Fast fake signatures.
    Stub,
    /// Real ed25519 signatures.
    Real,
}

fn signing_key_of_node(n: usize) -> SigningKey {
    let mut seed = [7u8; 32];
    seed[..8].copy_from_slice(&(n as u64).to_le_bytes());
    SigningKey::from(seed)
}

impl SignatureScheme {
    /// Returns the public key of node `n`.
    pub fn public_key_of_node(self, n: usize) -> PublicKey {
        match self {
            Self::Stub => {
                let mut key = [0u8; 32];
                key[..8].copy_from_slice(&(n as u64 + 1).to_le_bytes());
                key[31] = 7;
                key
            }
            Self::Real => VerificationKey::from(&signing_key_of_node(n)).into(),
        }
    }

    /// Returns the signer of node `n`.
    pub fn signer(self, n: usize) -> Box<dyn Signer> {
        match self {
            Self::Stub => Box::new(StubSigner(self.public_key_of_node(n))),
            Self::Real => Box::new(Ed25519Signer(signing_key_of_node(n))),
        }
    }

    /// Returns the signature verifier.
    pub fn checker(self) -> &'static dyn Checker {
        match self {
            Self::Stub => &StubChecker,
            Self::Real => &Zip215,
        }
    }
}

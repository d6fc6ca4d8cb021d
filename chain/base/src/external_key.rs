//! Lets a `KeyFile` stand for a key whose secret is elsewhere, such as in a token. Internal and unstable.

use std::cell::RefCell;
use std::panic::RefUnwindSafe;

use wmall_rbft::{PublicKey, Signature, Signer};

/// Why an external key has not signed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SigningError(pub String);

/// A key that signs without revealing its secret.
pub trait ExternalKey: Send + Sync + RefUnwindSafe {
    /// Returns the public key, without using the device.
    fn public(&self) -> PublicKey;

    /// Blocks while the key's device works.
    fn sign(&self, bytes: &[u8]) -> Result<Signature, SigningError>;
}

struct RecordingSigner<'a, E> {
    sign: &'a (dyn Fn(&[u8]) -> Result<Signature, E> + Sync),
    failure: RefCell<Option<E>>,
}

impl<E: Send> Signer for RecordingSigner<'_, E> {
    fn sign(&self, bytes: &[u8]) -> Signature {
        (self.sign)(bytes).unwrap_or_else(|error| {
            self.failure.replace(Some(error));
            [0; 64]
        })
    }
}

/// Calls `build` with a signer that cannot fail, and discards the result if `sign` has failed.
pub fn with_fallible_signer<T, E: Send>(
    sign: &(dyn Fn(&[u8]) -> Result<Signature, E> + Sync),
    build: impl FnOnce(&dyn Signer) -> T,
) -> Result<T, E> {
    let signer = RecordingSigner {
        sign,
        failure: RefCell::default(),
    };
    let built = build(&signer);
    signer.failure.into_inner().map_or(Ok(built), Err)
}

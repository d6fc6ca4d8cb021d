//! The signer of the engine, which waits for a token that is slow or absent.
//!
//! The engine does nothing while it waits, so to its peers the validator is merely down. The state
//! machine has decided on the vote before it asks for the signature, and logs the vote before it sends
//! it, so waiting cannot lead to a second vote.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use wmall_keys::SigningKey;
use wmall_ledger::AccountId;
use wmall_rbft::{PublicKey, Signature, Signer};
use wmall_runtime::Shutdown;

#[derive(Clone)]
pub(crate) struct EngineSigner {
    key: SigningKey,
    shutdown: Shutdown,
    has_given_up: Arc<AtomicBool>,
}

impl EngineSigner {
    pub(crate) fn new(key: SigningKey, shutdown: Shutdown) -> Self {
        Self {
            key,
            shutdown,
            has_given_up: Arc::default(),
        }
    }

    pub(crate) fn public(&self) -> PublicKey {
        self.key.public()
    }

    pub(super) fn account(&self) -> AccountId {
        self.key.account()
    }

    /// Whether a shutdown has ended the wait for a signature. The engine has then been given an
    /// invalid signature, and must not log or send anything more.
    pub(super) fn has_given_up(&self) -> bool {
        self.has_given_up.load(Ordering::Relaxed)
    }
}

impl Signer for EngineSigner {
    fn sign(&self, bytes: &[u8]) -> Signature {
        let keep_waiting = || {
            // A restart would not bring the token back.
            wmall_runtime::supervisor::alive();
            !self.shutdown.is_requested()
        };

        self.key
            .sign_patiently(bytes, keep_waiting)
            .unwrap_or_else(|| {
                self.has_given_up.store(true, Ordering::Relaxed);
                [0; 64]
            })
    }
}

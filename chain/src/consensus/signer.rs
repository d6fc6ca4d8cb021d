//! Signs for the engine, which never waits for a token.
//!
//! A token signs in the background. Its signatures collect here until consensus asks for them again, and
//! `LocalEvent::Signed` tells the engine when to ask.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc::UnboundedSender;
use wmall_keys::{MAX_CONCURRENT_SIGNATURES, SigningKey};
use wmall_rbft::{BackgroundSigner, PublicKey, Signature};

use super::event::LocalEvent;

/// Signatures are kept after their use, because consensus resends checkpoint votes and view changes.
const MAX_KEPT_SIGNATURES: usize = 1024;

#[derive(Default)]
struct Signatures {
    pending: HashSet<blake3::Hash>,
    ready: HashMap<blake3::Hash, Signature>,
    /// The keys of `ready`, oldest first.
    order: VecDeque<blake3::Hash>,
}

impl Signatures {
    fn insert(&mut self, message: blake3::Hash, signature: Signature) {
        self.ready.insert(message, signature);
        self.order.push_back(message);
        if self.order.len() > MAX_KEPT_SIGNATURES
            && let Some(oldest) = self.order.pop_front()
        {
            self.ready.remove(&oldest);
        }
    }
}

fn lock(signatures: &Mutex<Signatures>) -> MutexGuard<'_, Signatures> {
    signatures.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Clone)]
pub(crate) struct EngineSigner {
    pub(super) key: SigningKey,
    signatures: Arc<Mutex<Signatures>>,
    /// False until the vote log has been checked (`first_vote.rs`). Without a signature, consensus casts no vote.
    may_vote: Arc<AtomicBool>,
    events: UnboundedSender<LocalEvent>,
}

impl EngineSigner {
    pub(crate) fn new(key: SigningKey, events: UnboundedSender<LocalEvent>) -> Self {
        Self {
            key,
            signatures: Arc::default(),
            may_vote: Arc::default(),
            events,
        }
    }

    pub(crate) fn public(&self) -> PublicKey {
        self.key.public()
    }

    pub(super) fn allow_votes(&self) {
        self.may_vote.store(true, Ordering::Relaxed);
    }

    /// Returns the signature of a batch if it is ready. The engine bounds the number of its batches.
    pub(super) fn try_sign_batch(&self, bytes: &[u8]) -> Option<Signature> {
        self.signature_or_request(bytes, usize::MAX)
    }

    /// Returns the signature if it is ready. Otherwise requests it, unless `max_pending` requests are running.
    fn signature_or_request(&self, bytes: &[u8], max_pending: usize) -> Option<Signature> {
        if self.key.token().is_none() {
            return self.key.sign(bytes).ok();
        }

        let message = blake3::hash(bytes);
        let mut known = lock(&self.signatures);
        if let Some(signature) = known.ready.get(&message) {
            return Some(*signature);
        }
        if known.pending.len() >= max_pending || !known.pending.insert(message) {
            return None;
        }
        drop(known);

        let signatures = self.signatures.clone();
        let events = self.events.clone();
        self.key.sign_in_background(bytes, move |signed| {
            let mut signatures = lock(&signatures);
            signatures.pending.remove(&message);

            // A failure sends no event, or the engine would retry without a pause.
            if let Ok(signature) = signed {
                signatures.insert(message, signature);
                let _ = events.send(LocalEvent::Signed);
            }
        });
        None
    }
}

impl BackgroundSigner for EngineSigner {
    fn try_sign(&self, bytes: &[u8]) -> Option<Signature> {
        // Votes do not queue. When the others are faster than this token, most would be obsolete before their turn.
        let may_vote = self.may_vote.load(Ordering::Relaxed);
        may_vote.then(|| self.signature_or_request(bytes, MAX_CONCURRENT_SIGNATURES))?
    }

    fn prefetch(&self, bytes: &[u8]) {
        self.try_sign(bytes);
    }
}

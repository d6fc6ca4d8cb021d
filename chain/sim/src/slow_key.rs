//! A key that signs in the background, like a hardware token. The world decides when each signature is ready.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use wmall_rbft::{BackgroundSigner, Signature, Signer};

use crate::streams::RngStreamId;
use crate::world::{Event, World};

/// One in this many signing requests fails, until the simulation stops injecting faults.
const FAILURE_ODDS: u64 = 16;
const MAX_SIGNING_MS: u64 = 150;

#[derive(Default)]
struct Requests {
    /// The messages for which the world has not scheduled an event yet.
    new: Vec<Vec<u8>>,
    pending: BTreeSet<Vec<u8>>,
    signed: BTreeSet<Vec<u8>>,
}

/// The requests of one incarnation of a node.
#[derive(Clone, Default)]
pub struct SlowKey(Arc<Mutex<Requests>>);

impl SlowKey {
    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct SlowSigner {
    pub(super) key: SlowKey,
    pub(super) signer: Box<dyn Signer>,
}

impl BackgroundSigner for SlowSigner {
    fn try_sign(&self, bytes: &[u8]) -> Option<Signature> {
        self.prefetch(bytes);
        let is_ready = self.key.requests().signed.contains(bytes);
        is_ready.then(|| self.signer.sign(bytes))
    }

    fn prefetch(&self, bytes: &[u8]) {
        let mut requests = self.key.requests();
        if !requests.signed.contains(bytes) && requests.pending.insert(bytes.to_vec()) {
            requests.new.push(bytes.to_vec());
        }
    }
}

impl World {
    /// Schedules the end of each signature that a node has requested.
    pub(super) fn schedule_signatures(&mut self, node: usize) {
        let Some(key) = self.nodes[node].slow_key.clone() else {
            return;
        };

        let life = self.nodes[node].incarnation;
        let requested = std::mem::take(&mut key.requests().new);
        for bytes in requested {
            let rng = self.streams.rng_of(RngStreamId::Key(node));
            let ms = rng.random_below(MAX_SIGNING_MS);
            self.schedule_after(ms, Event::Signed { node, life, bytes });
        }
    }

    pub(super) fn finish_signature(&mut self, index: usize, bytes: Vec<u8>) {
        let rng = self.streams.rng_of(RngStreamId::Key(index));
        let has_failed = rng.one_in(FAILURE_ODDS) && !self.healed;
        let now = self.node_clock_time(index);
        let node = &mut self.nodes[index];
        let Some((key, replica)) = node.slow_key.as_ref().zip(node.replica.as_mut()) else {
            return;
        };

        key.requests().pending.remove(&bytes);
        if !has_failed {
            key.requests().signed.insert(bytes);
            let outputs = replica.on_signature(now);
            self.perform_outputs(index, outputs);
            self.after_step(index);
        }
    }
}

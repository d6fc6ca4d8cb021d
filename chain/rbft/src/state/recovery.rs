//! State of an ongoing recovery. `handle/recovery.rs` implements the steps.

use std::collections::{BTreeMap, BTreeSet};

use crate::certificate::Certificate;
use crate::ids::{Nonce, Seat, Sequence};
use crate::message::NewView;
use crate::signature::PublicKey;

/// A step of recovery.
#[derive(Debug)]
pub(crate) enum RecoveryStep {
    /// Asking the peers for the current view.
    Negotiating {
        nonce: Nonce,
        answers: BTreeMap<PublicKey, Option<NewView>>,
    },
    /// Asking the peers for their stable checkpoints, at startup (`first`) or after a period without
    /// progress.
    Locating {
        first: bool,
        nonce: Nonce,
        answers: BTreeMap<PublicKey, Option<Certificate>>,
    },
    /// Waiting for the state transfer of a checkpoint.
    Updating { sequence: Sequence },
}

/// A replica's recovery state.
#[derive(Debug, Default)]
pub(crate) struct RecoveryState {
    step: Option<RecoveryStep>,
    /// Seed for nonces. It is never sent.
    secret: Nonce,
    nonce_counter: u64,
    /// Validators that have sent a message from a later epoch.
    later_epoch_seats: BTreeSet<Seat>,
    /// Whether, since the last executed block, this replica has asked its peers about a block that
    /// is missing before later committed blocks.
    has_queried_gap: bool,
}

impl RecoveryState {
    /// Sets the secret random seed for nonces.
    pub(crate) fn set_nonce_seed(&mut self, secret: Nonce) {
        self.secret = secret;
    }

    /// Returns a new nonce that peers cannot predict.
    pub(crate) fn next_nonce(&mut self) -> Nonce {
        self.nonce_counter += 1;

        let mut hasher = blake3::Hasher::new();
        hasher.update(b"wmall.rbftnonce1");
        hasher.update(&self.secret.0.to_le_bytes());
        hasher.update(&self.nonce_counter.to_le_bytes());
        let hash = hasher.finalize();
        Nonce(
            hash.as_bytes()
                .first_chunk()
                .map_or(0, |bytes| u64::from_le_bytes(*bytes)),
        )
    }

    /// Returns the current step, if recovery is in progress.
    pub(crate) fn step(&self) -> Option<&RecoveryStep> {
        self.step.as_ref()
    }

    pub(crate) fn step_mut(&mut self) -> Option<&mut RecoveryStep> {
        self.step.as_mut()
    }

    pub(crate) fn set_step(&mut self, step: RecoveryStep) {
        self.step = Some(step);
    }

    pub(crate) fn end(&mut self) {
        self.step = None;
    }

    /// Whether the replica has just started, and is still asking its peers for their view and
    /// checkpoints. It does not vote until a quorum has answered.
    pub(crate) fn is_starting_up(&self) -> bool {
        matches!(
            self.step,
            Some(RecoveryStep::Negotiating { .. } | RecoveryStep::Locating { first: true, .. })
        )
    }

    /// Whether the replica is waiting for recovery responses.
    pub(crate) fn is_awaiting_responses(&self) -> bool {
        matches!(
            self.step,
            Some(RecoveryStep::Negotiating { .. } | RecoveryStep::Locating { .. })
        )
    }

    /// Whether the replica is waiting for a state transfer to `sequence` or later.
    pub(crate) fn awaits_state_transfer_to(&self, sequence: Sequence) -> bool {
        matches!(&self.step, Some(RecoveryStep::Updating { sequence: wanted }) if *wanted >= sequence)
    }

    /// Ends the wait for a state transfer if `sequence` has reached its target.
    pub(crate) fn end_transfer_if_reached(&mut self, sequence: Sequence) {
        if matches!(&self.step, Some(RecoveryStep::Updating { sequence: wanted }) if *wanted <= sequence)
        {
            self.step = None;
        }
    }

    /// Records that a validator sent a message from a later epoch. Returns true, and resets the
    /// count, if more than `faulty` validators have done so and no recovery request is pending.
    pub(crate) fn record_later_epoch_and_check_lag(&mut self, seat: Seat, faulty: usize) -> bool {
        self.later_epoch_seats.insert(seat);
        let is_behind = !self.is_awaiting_responses() && self.later_epoch_seats.len() > faulty;
        if is_behind {
            self.later_epoch_seats.clear();
        }
        is_behind
    }

    /// Records that the replica is asking its peers about a block that it lacks although later
    /// blocks are committed. Returns false if it has already asked since it last executed a block.
    pub(crate) fn try_start_missing_block_query(&mut self) -> bool {
        !std::mem::replace(&mut self.has_queried_gap, true)
    }

    /// Called after a block is executed. Allows the replica to ask its peers about a missing block
    /// again.
    pub(crate) fn on_progress(&mut self) {
        self.has_queried_gap = false;
    }
}

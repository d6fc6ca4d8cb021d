//! The state of consensus as the other components see it. Only the consensus driver writes it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bincode::{Decode, Encode};
use wmall_rbft::{PublicKey, Sequence, SignedVote, ViewChange};

use crate::freshness::{Freshness, MAX_AGE};
use crate::storage::ledger::Ledger;

/// The state of consensus after its last step.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ConsensusReport {
    pub(crate) view: u64,
    pub(crate) epoch: u64,
    /// This validator's index in the validator set, or `None` for a follower.
    pub(crate) seat: Option<u16>,
    /// The number of validators.
    pub(crate) validator_count: usize,
    /// The height up to which consensus regards the chain as archived.
    pub(crate) persisted: u64,
    /// The `state` that the status reports, such as `active`.
    pub(crate) state: &'static str,
    /// Whether the validator has lost its vote log and has not rejoined yet.
    pub(crate) has_lost_votes: bool,
    /// Whether the vote log is a copy, and nobody has confirmed yet that it is current.
    pub(crate) is_log_unverified: bool,
    /// Number of this validator's batches that are not in an executed block yet.
    pub(crate) open_batches: usize,
    /// Milliseconds by which this validator's clock was ahead of the primary's in recent proposals. Negative
    /// if it was behind.
    pub(crate) ahead_ms: i64,
}

/// The furthest vote and the last view change that one validator has sent to this process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LastVotes {
    pub(crate) vote: Option<SignedVote>,
    pub(crate) view_change: Option<ViewChange>,
}

#[derive(Default)]
pub(crate) struct ConsensusStatus {
    freshness: Mutex<Freshness>,
    /// Shows a validator that was restored from a backup what it has forgotten.
    last_votes: Mutex<BTreeMap<PublicKey, LastVotes>>,
    report: Mutex<ConsensusReport>,
    /// The height to reach before voting, or 0.
    adopting: AtomicU64,
}

impl ConsensusStatus {
    pub(crate) fn latest_report(&self) -> ConsensusReport {
        self.report
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(crate) fn publish(&self, report: ConsensusReport) {
        *self.report.lock().unwrap_or_else(PoisonError::into_inner) = report;
    }

    pub(crate) fn freshness(&self) -> MutexGuard<'_, Freshness> {
        self.freshness
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn last_votes(&self) -> MutexGuard<'_, BTreeMap<PublicKey, LastVotes>> {
        self.last_votes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this node is known to be close to the chain's head.
    pub(crate) fn is_current(&self) -> bool {
        let age = self.freshness().age(Instant::now());
        age.is_some_and(|age| age <= MAX_AGE)
    }

    /// Returns the `state` of the node's status. Time counts here, so that a stuck engine cannot look healthy.
    pub(crate) fn state(&self, has_key: bool) -> &'static str {
        match self.latest_report().state {
            state @ ("forked" | "diverged") => state,
            _ if !has_key => "keyless",
            "active" | "changing" | "waiting" | "watching" if !self.is_current() => {
                match self.freshness().unreached_height() {
                    Some(_) => "updating",
                    None => "negotiating",
                }
            }
            state => state,
        }
    }

    /// Whether this validator is in the validator set, so that its batches are proposed.
    pub(crate) fn is_in_validator_set(&self) -> bool {
        self.latest_report().seat.is_some()
    }

    /// Whether this validator is still waiting for responses from a quorum of peers.
    pub(crate) fn is_isolated(&self) -> bool {
        matches!(self.latest_report().state, "" | "negotiating" | "locating")
    }

    /// Whether a quorum has certified a state or a history that differs from the ledger's.
    pub(crate) fn is_diverged(&self, ledger: &Ledger) -> bool {
        ledger.fork_description().is_some() || self.latest_report().state == "diverged"
    }

    /// Returns the height up to which consensus regards the chain as archived.
    pub(crate) fn archived_height(&self) -> Sequence {
        Sequence(self.latest_report().persisted)
    }

    /// Returns the height that the validator must reach before it votes.
    pub(crate) fn height_required_to_vote(&self) -> Option<u64> {
        Some(self.adopting.load(Ordering::Relaxed)).filter(|height| *height > 0)
    }

    /// Sets or clears the height that the validator must reach before it votes.
    pub(crate) fn set_height_required_to_vote(&self, height: Option<Sequence>) {
        self.adopting
            .store(height.map_or(0, |height| height.0), Ordering::Relaxed);
    }
}

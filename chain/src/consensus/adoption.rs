//! Adopts the archive's history when it is newer than this validator's.
//!
//! A data directory that was restored from a backup looks like any other. If a quorum is restored, no peer
//! knows that the chain went further, but the archive does. A validator therefore sends no vote until it has
//! reached the newest certificate that it found in the archive at start. If a certificate carries a signature
//! that the vote log cannot account for, the log is out of date and is treated as lost.

use std::time::Duration;

use wmall_ledger::CertifiedCheckpoint;
use wmall_rbft::{Epoch, Input, Message, Nonce, Record, ValidatorSet};
use wmall_runtime::Shutdown;
use wmall_tasks::SpawnBoxed;

use super::event::LocalEvent;
use super::guard::proves_log_stale;
use super::{Engine, EngineParts, EventChannels};
use crate::error::RunError;
use crate::storage::state::LedgerState;
use crate::storage::vote_log::VoteLog;

/// Interval between searches of the archive by a validator that is new, isolated or behind the archive.
const ARCHIVE_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between keep-alives to the supervisor while consensus does not run.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Sends keep-alives to the supervisor and never returns.
async fn send_supervisor_keep_alives() {
    loop {
        wmall_runtime::supervisor::alive();
        tokio::time::sleep(KEEP_ALIVE_INTERVAL).await;
    }
}

impl Engine {
    /// Waits for the first comparison with the archive, and returns the certificates above the local
    /// checkpoint. Returns `None` on shutdown.
    pub(super) async fn await_archive_comparison(
        &mut self,
        events: &mut EventChannels,
        shutdown: &Shutdown,
    ) -> Result<Option<Vec<CertifiedCheckpoint>>, RunError> {
        self.update_validator_links()?;
        self.publish_status();

        let newer = tokio::select! {
            newer = &mut events.newer_certificates => Some(newer.unwrap_or_default()),
            () = shutdown.requested() => None,
            () = send_supervisor_keep_alives() => None,
        };
        self.is_starting = false;
        Ok(newer)
    }

    /// Stops this validator from sending votes until it has caught up to the highest checkpoint in
    /// `newer`, the certificates found in the archive.
    pub(super) fn adopt_archive_certificates(&mut self, newer: &[CertifiedCheckpoint]) {
        let Some(height) = newer
            .iter()
            .map(|certified| certified.checkpoint.sequence)
            .max()
        else {
            return;
        };

        tracing::info!(%height, "the archive has a newer certified checkpoint; catching up before voting");
        self.parts.status.set_height_required_to_vote(Some(height));
        // Treat the votes as lost even if the log already says that they are. A log restored from a
        // backup may hold a rejoin nonce that was used before, and `forget_votes` draws a new one.
        if self.is_log_stale(newer) {
            self.forget_votes("this validator signed a checkpoint in the archive");
        }
    }

    /// Handles certificates that were found after consensus started, for example after a store outage.
    pub(super) fn adopt_late_certificates(&mut self, newer: &[CertifiedCheckpoint]) {
        if self.parts.votes.logged_state().amnesia.is_none() && self.is_log_stale(newer) {
            self.adopt_archive_certificates(newer);
        }
    }

    fn is_log_stale(&self, newer: &[CertifiedCheckpoint]) -> bool {
        let durable = self.parts.votes.logged_state();
        let key = self.parts.key.public();
        newer
            .iter()
            .any(|certified| proves_log_stale(durable, &key, certified))
    }

    /// Treats the vote log as lost. `proof` says what the validator has signed after the log's end.
    pub(super) fn forget_votes(&mut self, proof: &str) {
        tracing::warn!(
            proof,
            "the vote log is out of date; it is treated as lost, and the validator does not vote until it has rejoined"
        );
        self.step(Input::VotesLost(Nonce(u64::from_le_bytes(
            wmall_runtime::random::bytes(),
        ))));
        self.append_records();
    }

    /// Allows votes again once the archive's checkpoint is reached.
    pub(super) fn resume_voting_if_caught_up(&self) {
        let status = &self.parts.status;
        if status
            .height_required_to_vote()
            .is_some_and(|height| height <= self.replica.executed().0)
        {
            status.set_height_required_to_vote(None);
        }
    }

    /// Whether `message` must be dropped because it can carry a vote, and this validator is still
    /// catching up to the archive. Dropping is safe, because consensus tolerates lost messages.
    pub(super) fn must_withhold_message(&self, message: &Message) -> bool {
        use Message::{Checkpoint, Commit, NewView, Pqc, PrePrepare, Prepare, ViewChange};
        matches!(
            message,
            PrePrepare { .. }
                | Prepare(_)
                | Commit(_)
                | Checkpoint { .. }
                | ViewChange(_)
                | NewView(_)
                | Pqc(_)
        ) && self.parts.status.height_required_to_vote().is_some()
    }

    /// Stops consensus until shutdown. The process keeps running so that its status reports the fork.
    pub(super) async fn halt_for_fork(&mut self, shutdown: &Shutdown) {
        let fork = self.parts.ledger.fork_description();
        tracing::error!(
            fork,
            "the chain has forked; this validator has stopped (docs/runbook.md, CHAIN_FORKED)"
        );

        self.tasks.abort_all();
        self.publish_status();
        tokio::select! {
            () = shutdown.requested() => {}
            () = send_supervisor_keep_alives() => {}
        }
    }

    /// Starts a task for each upstream, which finds the checkpoints to catch up to.
    pub(super) fn spawn_upstream_pollers(&mut self) {
        let EngineParts { peers, ledger, .. } = &self.parts;
        for node in &peers.upstreams.nodes {
            let own = self.parts.local_events.clone();
            let found = move |certificate| drop(own.send(LocalEvent::Found(Box::new(certificate))));

            let polling =
                crate::sync::poll_upstream(node.key.0, peers.clone(), ledger.clone(), found);
            self.tasks.spawn_boxed(polling);
        }
    }

    /// Starts the task that follows the archive while peers cannot be relied on: when this validator has no
    /// blocks, has no quorum of peers, or is behind a certificate in the archive.
    ///
    /// A new validator starts from the newest snapshot, since the validators of the genesis may have left.
    pub(super) fn spawn_archive_follower(&mut self) {
        let EngineParts {
            syncer,
            archive,
            local_events: own,
            recovery,
            ..
        } = &self.parts;
        let Some(recovery) = recovery.clone() else {
            return;
        };

        let syncer = syncer.clone();
        let archive = archive.clone();
        let own = own.clone();
        self.tasks.spawn_boxed(async move {
            let ledger = &syncer.ledger;
            let status = &syncer.consensus;
            let is_new = || ledger.state().head().sequence.0 == 0;
            let mut heights = ledger.subscribe_to_heights();
            let mut is_due = is_new() || status.height_required_to_vote().is_some();

            loop {
                if is_due && is_new() {
                    match recovery.bootstrap_from_snapshot(&syncer).await {
                        Ok(true) => drop(own.send(LocalEvent::Restored)),
                        // A new chain has no snapshot yet.
                        Ok(false) => {}
                        Err(error) => {
                            tracing::debug!(%error, "failed to look for a snapshot in the archive")
                        }
                    }
                }

                let stable = heights.borrow().stable;
                if is_due {
                    match recovery.newest_checkpoint(ledger).await {
                        Ok(Some(certificate)) => {
                            drop(own.send(LocalEvent::Found(Box::new(certificate))))
                        }
                        Ok(None) => {}
                        Err(error) => {
                            tracing::debug!(%error, "failed to look for blocks in the archive")
                        }
                    }
                }

                // One search of the archive finds checkpoints of only one epoch. While catching up
                // to the archive, search again as soon as the stable checkpoint advances.
                let reached = heights.wait_for(|now| {
                    now.stable > stable && status.height_required_to_vote().is_some()
                });
                let _ = tokio::time::timeout(ARCHIVE_POLL_INTERVAL, reached).await;
                let is_behind = archive.is_archive_ahead_of(heights.borrow().stable);
                is_due = is_new() || is_behind || status.is_isolated();
            }
        });
    }
}

/// Advances the vote log to the state's stable checkpoint if the state is ahead, which happens after a state
/// transfer or the loss of the vote log. Every skipped epoch is recorded, which voids this validator's
/// earlier votes.
pub(crate) fn adopt_stable_checkpoint(
    votes: &mut VoteLog,
    state: &LedgerState,
) -> Result<(), RunError> {
    let Some(stable) = state
        .stable_checkpoint()
        .filter(|s| s.checkpoint.sequence > votes.logged_state().low())
    else {
        return Ok(());
    };

    let mut records = Vec::new();
    let mut last = votes.logged_state().set.epoch();
    for end in state.epoch_end_checkpoints()? {
        let Some((base, keys)) = end.checkpoint.next else {
            continue;
        };
        let next = end.checkpoint.epoch.0 + 1;
        if next != last.0 + 1 || next > stable.checkpoint.epoch.0 {
            continue;
        }

        let set = ValidatorSet::new(Epoch(next), keys).map_err(wmall_ledger::BadGenesis::from);
        let set = set.map_err(wmall_chain_api::GenesisError::from)?;
        last = Epoch(next);
        records.push(Record::Epoch {
            set,
            base,
            ended: Some(end.certificate),
            rejoins: false,
        });
    }

    if last != stable.checkpoint.epoch {
        let why = "the state lacks the last checkpoint of an epoch; run `wmall validator init --rejoin` to \
             recover";
        return Err(RunError::Folders(why.into()));
    }

    records.push(Record::Stable(stable.certificate.clone()));
    votes.append_and_wait(&records)
}

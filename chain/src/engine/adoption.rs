//! Adopts the archive's history when it is newer than this validator's.
//!
//! A data directory that was restored from a backup looks like any other. If a quorum is restored, no peer
//! knows that the chain went further, but the archive does. A validator therefore sends no vote until it has
//! reached the newest certificate that it found in the archive at start. If a certificate carries a signature
//! that the vote log cannot account for, the log is out of date and is treated as lost.

use std::time::Duration;

use wmall_ledger::CertifiedCheckpoint;
use wmall_rbft::{Input, Message, Nonce};
use wmall_runtime::Shutdown;

use super::{Engine, EngineParts, Events};
use crate::error::RunError;
use crate::event::Own;
use crate::guard::proves_log_stale;

/// The interval between searches of the archive by a validator that is new, isolated or behind the archive.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
/// The interval between keep-alives to the supervisor while consensus does not run.
const KEEP_ALIVE: Duration = Duration::from_secs(1);

/// Sends keep-alives to the supervisor and never returns.
async fn keep_alive() {
    loop {
        wmall_runtime::supervisor::alive();
        tokio::time::sleep(KEEP_ALIVE).await;
    }
}

impl Engine {
    /// Waits for the first comparison with the archive, and returns the certificates above the local
    /// checkpoint. Returns `None` on shutdown.
    pub(super) async fn await_comparison(
        &mut self,
        events: &mut Events,
        shutdown: &Shutdown,
    ) -> Result<Option<Vec<CertifiedCheckpoint>>, RunError> {
        self.keep_links()?;
        self.show();
        let newer = tokio::select! {
            newer = &mut events.newer_certificates => Some(newer.unwrap_or_default()),
            () = shutdown.requested() => None,
            () = keep_alive() => None,
        };
        self.is_starting = false;
        Ok(newer)
    }

    /// Withholds votes until the newest of these certificates is reached.
    pub(super) fn adopt_at_start(&mut self, newer: &[CertifiedCheckpoint]) {
        let Some(height) = newer.iter().map(|certified| certified.checkpoint.sequence).max() else { return };
        tracing::info!(%height, "the archive has a newer certified checkpoint; catching up before voting");
        self.parts.shared.conditions.set_adopting(Some(height));
        // A restored log may hold a nonce that has already been used to rejoin, so it gets a new one.
        if self.is_log_stale(newer) {
            self.forget_votes();
        }
    }

    /// Handles certificates that were found after consensus started, for example after a store outage.
    pub(super) fn adopt_late(&mut self, newer: &[CertifiedCheckpoint]) {
        if self.parts.votes.durable().amnesia.is_none() && self.is_log_stale(newer) {
            self.adopt_at_start(newer);
        }
    }

    fn is_log_stale(&self, newer: &[CertifiedCheckpoint]) -> bool {
        let (durable, key) = (self.parts.votes.durable(), self.parts.key.public());
        newer.iter().any(|certified| proves_log_stale(durable, &key, certified))
    }

    fn forget_votes(&mut self) {
        tracing::warn!(
            "the archive has a checkpoint that this validator signed after its vote log ends; the log is treated \
             as lost, and the validator does not vote until it has rejoined"
        );
        self.step(Input::VotesLost(Nonce(u64::from_le_bytes(wmall_runtime::random::bytes()))));
        self.append();
    }

    /// Allows votes again once the archive's checkpoint is reached.
    pub(super) fn end_adoption(&self) {
        let conditions = &self.parts.shared.conditions;
        if conditions.adopting().is_some_and(|height| height <= self.replica.executed().0) {
            conditions.set_adopting(None);
        }
    }

    /// Whether a message must not be sent yet because it can carry a vote. Consensus tolerates lost messages.
    pub(super) fn withholds(&self, message: &Message) -> bool {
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
        ) && self.parts.shared.conditions.adopting().is_some()
    }

    /// Stops consensus until shutdown. The process keeps running so that its status reports the fork.
    pub(super) async fn halt_for_fork(&mut self, shutdown: &Shutdown) {
        let fork = self.parts.shared.conditions.fork();
        tracing::error!(
            fork,
            "the chain has forked; this validator has stopped (docs/runbook.md, CHAIN_FORKED)"
        );
        self.tasks.abort_all();
        self.show();
        tokio::select! {
            () = shutdown.requested() => {}
            () = keep_alive() => {}
        }
    }

    /// Starts the task that follows the archive while peers cannot be relied on: when this validator has no
    /// blocks, has no quorum of peers, or is behind a certificate in the archive.
    ///
    /// A new validator starts from the newest snapshot, since the validators of the genesis may have left.
    pub(super) fn go_on_by_the_archive(&mut self) {
        let EngineParts { shared, executor, own, recovery, .. } = &self.parts;
        let Some(recovery) = recovery.clone() else { return };
        let (shared, executor, own) = (shared.clone(), executor.clone(), own.clone());
        self.tasks.spawn(async move {
            let is_new = || shared.state().head().sequence.0 == 0;
            let mut heights = shared.heights.subscribe();
            let mut is_due = is_new() || shared.conditions.adopting().is_some();
            loop {
                if is_due && is_new() {
                    match recovery.begin(&shared, &executor).await {
                        Ok(true) => drop(own.send(Own::Restored)),
                        // A young chain has no snapshot.
                        Ok(false) => {}
                        Err(error) => tracing::debug!(%error, "failed to look for a snapshot in the archive"),
                    }
                }
                let stable = heights.borrow().stable;
                if is_due {
                    match recovery.newest_checkpoint(&shared).await {
                        Ok(Some(certificate)) => drop(own.send(Own::Found(Box::new(certificate)))),
                        Ok(None) => {}
                        Err(error) => tracing::debug!(%error, "failed to look for blocks in the archive"),
                    }
                }
                // One search covers one epoch, so adoption continues as soon as a checkpoint is reached.
                let reached =
                    heights.wait_for(|now| now.stable > stable && shared.conditions.adopting().is_some());
                let _ = tokio::time::timeout(LOOK_AGAIN, reached).await;
                let is_behind = shared.conditions.is_archive_ahead_of(heights.borrow().stable);
                is_due = is_new() || is_behind || shared.is_lost();
            }
        });
    }
}

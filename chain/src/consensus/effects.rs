//! Carries out the outputs of consensus: sending messages, storing batches, executing blocks, catching up,
//! and submitting this validator's system transactions (duties).

mod system_transactions;

use std::time::Instant;

use tracing::Instrument;
use wmall_chain_api::FileError;
use wmall_chain_runtime::duties;
use wmall_ledger::Reader;
use wmall_rbft::{Batch, Certificate, Committed, Digest, Message, Outbox, Output, Rbft, To};
use wmall_tasks::SpawnBoxed;

use super::adoption::adopt_stable_checkpoint;
use super::batch_bounds::BatchBounds;
use super::event::LocalEvent;
use super::first_vote::FirstVoteCheck;
use super::{Engine, EngineParts};
use crate::error::RunError;
use crate::network::OutgoingMessage;
use crate::status::ConsensusReport;
use crate::sync::MinimumLagToUseArchive;

impl Engine {
    pub(super) fn perform_output(&mut self, output: Output) -> Result<(), RunError> {
        match output {
            Output::Persist(_) => {}
            Output::Send { message, .. } if self.must_withhold_message(&message) => {}
            Output::Send { to, message } => self.send(to, &message),
            Output::SendBatch { to, digest } => self.send_batch(to, digest),
            Output::StoreBatch(digest, batch) => self.store_batch(digest, batch),
            Output::Busy(digest) => self.withdraw_batch(digest),
            Output::DropBatch(digest) => {
                self.pending.remove_batch(&digest);
                self.in_flight.remove(&digest);
                self.parts.batches.remove(&[digest]);
            }
            Output::Execute(committed) => self.execute(committed),
            Output::SyncState(certificate) => {
                self.start_catch_up(certificate, MinimumLagToUseArchive::Far)
            }
            // While catching up, the state is stale and the rejoin transaction would get the wrong nonce.
            Output::Rejoin(_) if self.parts.status.height_required_to_vote().is_some() => {}
            Output::Rejoin(nonce) => {
                self.submit_system_transaction(duties::Act::Rejoin { nonce }.body())?
            }
            Output::Evidence(evidence) => {
                self.evidence.push(*evidence);
                self.submit_evidence()?;
            }
            Output::Diverged {
                sequence,
                ours,
                theirs,
            } => {
                tracing::error!(
                    name: "a_quorum_has_another_state_this_validator_votes_no_more",
                    %sequence, %ours, %theirs,
                    "the local state differs from a quorum's; this validator has stopped voting"
                );
            }
            Output::Epoch(set) => {
                tracing::info!(
                    name: "an_epoch_has_begun",
                    epoch = %set.epoch(), validators = set.size(),
                    "started a new epoch"
                );

                self.parts.metrics.register_validator_counters(set.size());
                let mut last_votes = self.parts.status.last_votes();
                last_votes.retain(|key, _| set.seat_of(key).is_some());
                drop(last_votes);

                let mut sets = (*self.parts.peers.message_rules().validator_sets()).clone();
                sets.insert(set);
                self.parts.peers.message_rules().set_validator_sets(sets);
                self.update_validator_links()?;
                self.requeue_own_batches();
            }
        }
        Ok(())
    }

    fn send(&self, to: To, message: &Message) {
        let outgoing = OutgoingMessage::from(message);
        self.parts.peers.send(to, &outgoing);
        #[cfg(feature = "testing")]
        if let Some(second) = super::equivocation::conflicting_vote(
            message,
            &self.parts.ledger.chain,
            &self.parts.key.key,
        ) {
            self.parts.peers.send(to, &OutgoingMessage::from(&second));
        }

        // Followers learn the height of the chain from checkpoint messages.
        if matches!((to, message), (To::All, Message::Checkpoint { .. })) {
            self.parts.peers.send_to_followers(&outgoing);
        }
    }

    /// Sends a stored batch. A send to a single peer is subject to that peer's quota.
    fn send_batch(&mut self, to: To, digest: Digest) {
        let EngineParts { peers, batches, .. } = &self.parts;
        let To::One(key) = to else {
            peers.send_batch(to, digest);
            return;
        };

        let seat = self.replica.set().seat_of(&key);
        let now = Instant::now();
        if self.quotas.may_send_batch(seat, now) {
            let bytes =
                peers.send_batch(to, digest) * batches.batch_size_on_disk(&digest).unwrap_or(0);
            self.quotas.charge(seat, bytes, now);
        }
    }

    fn store_batch(&mut self, digest: Digest, batch: Batch) {
        let bytes = batch.payload.len();
        let own = self.parts.local_events.clone();
        self.storing_bytes += bytes;
        self.parts.batches.store(digest, batch, move |written| {
            let _ = own.send(LocalEvent::BatchStored(digest, bytes, written));
        });
    }

    fn execute(&mut self, committed: Committed) {
        let proposal = &committed.proposal;
        let own = proposal
            .batches
            .iter()
            .filter_map(|batch| self.in_flight.get(batch).copied());
        self.parts.metrics.record_committed(proposal.sequence, own);
        self.parts.executor.execute(committed);
    }

    /// Starts catching up to a checkpoint by fetching blocks from peers. The archive is used too if
    /// this validator lags the checkpoint by `least` or more. If a catch-up is already running, the
    /// checkpoint is queued.
    pub(super) fn start_catch_up(
        &mut self,
        certificate: Certificate,
        least: MinimumLagToUseArchive,
    ) {
        let wanted = certificate.vote.sequence;
        if self.syncing.is_some() {
            self.next_sync_target = Some(certificate);
            return;
        }

        self.syncing = Some(wanted);
        let least = if self.has_catch_up_failed {
            MinimumLagToUseArchive::Any
        } else {
            least
        };
        tracing::info!(checkpoint = %wanted, "fetching blocks");

        let EngineParts {
            syncer,
            local_events: own,
            recovery,
            ..
        } = &self.parts;
        let syncer = syncer.clone();
        let own = own.clone();
        let recovery = recovery.clone();
        let fetching = async move {
            let outcome = syncer
                .catch_up(&certificate, recovery.as_deref(), least)
                .await;
            let _ = own.send(LocalEvent::Synced(Box::new(certificate), outcome));
        };
        self.tasks
            .spawn_boxed(fetching.instrument(wmall_traces::task("recovery", None, None)));
    }

    /// Restarts consensus from a fetched state, if the state is ahead of the replica. The state may
    /// be from a later epoch, whose validators this replica does not know yet.
    pub(super) fn restart_from_fetched_state(&mut self) -> Result<(), RunError> {
        let EngineParts {
            ledger,
            peers,
            key,
            votes,
            ..
        } = &mut self.parts;
        if ledger.restored_snapshot_height() <= self.replica.executed()
            || !ledger.state().is_at_certified_checkpoint()
        {
            return Ok(());
        }

        let (parameters, epoch) = {
            let state = ledger.state();
            adopt_stable_checkpoint(votes, &state)?;
            (Reader(&*state).parameters()?, state.head().epoch)
        };

        let durable = votes.logged_state().clone();
        peers
            .message_rules()
            .set_validator_sets(durable.sets.clone());
        self.bounds = BatchBounds::new(
            parameters.max_batches as usize,
            ledger.config.window(),
            &durable,
        );
        self.replica = Rbft::with_background_signer(
            ledger.chain,
            parameters.config(),
            key.public(),
            Box::new(key.clone()),
            durable,
        )?;
        tracing::info!(
            name: "consensus_goes_on_from_a_state_that_was_fetched",
            height = %self.replica.executed(), %epoch,
            "restarted consensus from a fetched state"
        );

        self.outbox = Outbox::default();
        self.replica_started_at = Instant::now();
        self.parameters_epoch = epoch;
        self.written_records = 0;
        self.synced_records = 0;
        self.syncing = None;
        self.next_sync_target = None;
        self.records.clear();
        self.unsynced_checkpoints.clear();
        self.deferred_blocks.clear();
        self.fetched.clear();

        // The new replica does not know the batches that are still being written, so requeue their
        // transactions.
        self.parts
            .mempool
            .requeue_transactions(std::mem::take(&mut self.submitted).into_values().flatten());

        self.forget_nonces();
        self.apply_batch_limits()?;
        self.start()?;
        self.requeue_own_batches();
        self.parts.mempool.wake_batch_builder();
        Ok(())
    }

    /// Updates the links to the validators of the current epoch. Each is dialled at its address in the state,
    /// then at any address that `moved` in the configuration gives for it. A follower with upstreams dials
    /// only those.
    pub(super) fn update_validator_links(&self) -> Result<(), RunError> {
        let upstreams = &self.parts.peers.upstreams.nodes;
        if !upstreams.is_empty() {
            if self
                .replica
                .set()
                .seat_of(&self.parts.key.public())
                .is_some()
            {
                return Err(RunError::File(FileError::Malformed {
                    path: "the configuration".into(),
                    why:
                        "this node has a seat, so it must reach every validator; remove `upstream`"
                            .into(),
                }));
            }

            let links = upstreams
                .iter()
                .map(|node| (node.key.0, vec![node.address.to_string()]));
            self.parts.peers.set_validators(&Vec::from_iter(links));
            return Ok(());
        }

        let state = self.parts.ledger.state();
        let mut members = Vec::new();
        for key in self.replica.set().keys() {
            let mut addresses: Vec<String> = Reader(&*state).address(key)?.into_iter().collect();
            let moved = self.parts.moved.iter().filter(|moved| moved.key.0 == *key);
            addresses.extend(moved.map(|moved| moved.address.to_string()));
            addresses.dedup();
            members.push((*key, addresses));
        }

        self.parts.peers.set_validators(&members);
        Ok(())
    }

    pub(super) fn publish_status(&self) {
        let replica = &self.replica;
        let set = self.replica.set();
        let is_log_unverified = self
            .first_vote
            .as_ref()
            .is_some_and(FirstVoteCheck::is_copy);
        let doing = match replica.doing() {
            _ if self.parts.ledger.fork_description().is_some() => "forked",
            _ if self.is_starting => "negotiating",
            "active" | "changing" | "locating" if is_log_unverified => "unverified",
            "active" | "changing" if self.first_vote.is_some() => "negotiating",
            // Without a quorum of upstreams, the replica never completes its recovery.
            "negotiating" | "locating" if self.parts.peers.upstreams.reach().is_some() => {
                "watching"
            }
            "active" | "changing" | "locating"
                if self.parts.status.height_required_to_vote().is_some() =>
            {
                "updating"
            }
            "active" if replica.is_waiting_for_the_archive() => "waiting",
            doing => doing,
        };

        let upstreams = &self.parts.peers.upstreams;
        let head = match upstreams.nodes.is_empty() {
            true => replica.known_head().filter(|_| !self.is_starting),
            false => upstreams.head(replica.epoch()),
        };
        let mut freshness = self.parts.status.freshness();
        freshness.observe(Instant::now(), replica.epoch(), replica.executed(), head);
        drop(freshness);

        self.parts.status.publish(ConsensusReport {
            is_log_unverified,
            view: replica.view().0,
            epoch: replica.epoch().0,
            seat: set.seat_of(&self.parts.key.public()).map(|seat| seat.0),
            validator_count: set.size(),
            persisted: replica.agreed_archived().0,
            state: doing,
            has_lost_votes: self.parts.votes.logged_state().amnesia.is_some(),
            open_batches: self.in_flight.len(),
            ahead_ms: self.drift.ahead_ms(),
        });
    }
}

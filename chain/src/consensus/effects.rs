//! Carries out the outputs of consensus: sending messages, storing batches, executing blocks, catching up,
//! and submitting this validator's system transactions (duties).

use std::time::Instant;

use tracing::Instrument;
use wmall_chain_runtime::{Modules, duties, gov};
use wmall_ledger::{Body, REMEMBERED, Reader, Unsigned, estimate};
use wmall_rbft::{
    Batch, Certificate, Committed, Digest, Evidence, Message, Outbox, Output, Rbft, Time, To,
};
use wmall_tasks::SpawnBoxed;

use super::adoption::adopt_stable_checkpoint;
use super::batch_bounds::BatchBounds;
use super::event::LocalEvent;
use super::{BUSY_BACKOFF, Engine, EngineParts};
use crate::error::RunError;
use crate::network::Outgoing;
use crate::status::ConsensusReport;
use crate::storage::view::NextRules;
use crate::sync::MinimumLag;

/// Validity period of this validator's system transactions, in milliseconds.
const DUTY_VALIDITY_MS: u64 = 60_000;
/// Interval between checks for an open roll call, in milliseconds.
const ROLL_CALL_POLL_MS: u64 = 1000;
/// Interval between attempts to answer a roll call, in milliseconds.
const ROLL_CALL_RETRY_MS: u64 = 4000;
/// Nonce lane of this validator's system transactions.
const DUTY_LANE: u8 = 15;

impl Engine {
    pub(super) fn perform(&mut self, output: Output) -> Result<(), RunError> {
        match output {
            Output::Persist(_) => {}
            Output::Send { message, .. } if self.withholds(&message) => {}
            Output::Send { to, message } => self.send(to, &message),
            Output::SendBatch { to, digest } => self.send_batch(to, digest),
            Output::StoreBatch(digest, batch) => self.store_batch(digest, batch),
            Output::Busy(digest) => {
                self.next_batch_at = Instant::now() + BUSY_BACKOFF;
                self.in_flight.remove(&digest);
                self.parts
                    .mempool
                    .put_back(self.submitted.remove(&digest).into_iter().flatten());
                self.parts.mempool.wake();
            }
            Output::DropBatch(digest) => {
                self.pending.remove(&digest);
                self.in_flight.remove(&digest);
                self.parts.batches.remove(&[digest]);
            }
            Output::Execute(committed) => self.execute(committed),
            Output::SyncState(certificate) => self.start_catch_up(certificate, MinimumLag::Far),
            // While catching up, the state is stale and the rejoin transaction would get the wrong nonce.
            Output::Rejoin(_) if self.parts.status.adopting().is_some() => {}
            Output::Rejoin(nonce) => self.submit_duty(duties::Act::Rejoin { nonce }.body())?,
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

                self.parts.metrics.register_seats(set.size());
                let mut sets = (*self.parts.peers.rules().sets()).clone();
                sets.insert(set);
                self.parts.peers.rules().set_sets(sets);
                self.update_links()?;
                self.requeue_own_batches();
            }
        }
        Ok(())
    }

    fn send(&self, to: To, message: &Message) {
        let outgoing = Outgoing::from(message);
        self.parts.peers.send(to, &outgoing);
        #[cfg(feature = "testing")]
        if let Some(second) = super::equivocation::conflicting(
            message,
            &self.parts.ledger.chain,
            &self.parts.key.signer(),
        ) {
            self.parts.peers.send(to, &Outgoing::from(&second));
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
        if self.quotas.allows(seat, now) {
            let bytes = peers.send_batch(to, digest) * batches.length(&digest).unwrap_or(0);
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

    /// Starts catching up to a checkpoint, from peers and also from the archive if the checkpoint is at least
    /// `least` ahead. If a catch-up is already running, the checkpoint is queued.
    pub(super) fn start_catch_up(&mut self, certificate: Certificate, least: MinimumLag) {
        let wanted = certificate.vote.sequence;
        if self.syncing.is_some() {
            self.next_sync_target = Some(certificate);
            return;
        }

        self.syncing = Some(wanted);
        let least = if self.has_catch_up_failed {
            MinimumLag::Any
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
        if ledger.restored() <= self.replica.executed() || !ledger.state().is_certified() {
            return Ok(());
        }

        let (parameters, epoch) = {
            let state = ledger.state();
            adopt_stable_checkpoint(votes, &state)?;
            (Reader(&*state).parameters()?, state.head().epoch)
        };

        let durable = votes.durable().clone();
        peers.rules().set_sets(durable.sets.clone());
        self.bounds = BatchBounds::new(
            parameters.max_batches as usize,
            ledger.config.window(),
            &durable,
        );
        let signer = (key.public(), Box::new(key.signer()) as Box<_>);
        self.replica = Rbft::new(ledger.chain, parameters.config(), signer, durable)?;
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
            .put_back(std::mem::take(&mut self.submitted).into_values().flatten());

        self.forget_nonces();
        self.apply_batch_limits()?;
        self.start()?;
        self.requeue_own_batches();
        self.parts.mempool.wake();
        Ok(())
    }

    /// Signs a system transaction and adds it to the mempool, unless a simulation shows that it would fail.
    fn submit_duty(&self, body: Body) -> Result<(), RunError> {
        let EngineParts {
            ledger,
            clock,
            mempool,
            key,
            ..
        } = &self.parts;

        let lane = (key.account(), DUTY_LANE);
        let next = ledger.next_nonce(&lane)?;
        // Use the later time: the chain's time lags while it is idle, and is ahead after clocks were set
        // back.
        let now = clock.now().max(ledger.state().head().time.plus(1));
        let until = now.0 + DUTY_VALIDITY_MS;
        let unsigned = Unsigned::new(&ledger.chain, lane.0, next, until, body);
        let transaction = key.sign(Unsigned {
            lane: DUTY_LANE,
            ..unsigned
        });

        let expected = {
            let state = ledger.state();
            let place = (state.head().sequence.next(), now);
            state.with_next_rules(|state| estimate(&Modules, state, &transaction, place))?
        };
        // A failed transaction would still count against the allowance of free transactions.
        if !expected.is_ok_and(|receipt| receipt.code == 0) {
            return Ok(());
        }

        mempool.add_duty(transaction, next);
        Ok(())
    }

    /// Submits all evidence of double voting that the chain has not recorded yet. Called repeatedly, because
    /// a transaction may expire while the chain is stalled, and only one at a time can take the lane's next
    /// nonce.
    pub(super) fn submit_evidence(&mut self) -> Result<(), RunError> {
        let state = self.parts.ledger.state();
        let epoch = self.replica.epoch();
        let is_old = |evidence: &Evidence| evidence.first.vote.epoch.0 + REMEMBERED < epoch.0;

        let mut open = Vec::new();
        for evidence in std::mem::take(&mut self.evidence) {
            if !is_old(&evidence) && !duties::is_noted(&*state, &evidence)? {
                open.push(evidence);
            }
        }
        drop(state);
        self.evidence = open;

        self.evidence
            .iter()
            .try_for_each(|e| self.submit_duty(duties::Act::Evidence(e.encode()).body()))
    }

    /// Answers the open roll call, and schedules a retry in case the chain does not record the
    /// answer.
    pub(super) fn answer_roll_call(&mut self, now: Time) -> Result<(), RunError> {
        self.roll_call_at = now.plus(ROLL_CALL_POLL_MS);

        let EngineParts {
            ledger,
            status,
            key,
            peers,
            ..
        } = &self.parts;
        let open = gov::unanswered(Reader(&*ledger.state()), &key.public())?;
        let Some((roll_call, mut connected)) =
            open.filter(|_| status.has_seat() && self.syncing.is_none())
        else {
            return Ok(());
        };

        let links = [peers.connected(), peers.connected_followers()].concat();
        connected.retain(|key| links.contains(key));
        self.roll_call_at = now.plus(ROLL_CALL_RETRY_MS);
        self.submit_duty(
            gov::Act::Answer {
                roll_call,
                connected,
            }
            .body(),
        )
    }

    /// Publishes this validator's advertised address on the chain if the state has a different one.
    pub(super) fn publish_address(&self) -> Result<(), RunError> {
        let EngineParts {
            ledger,
            status,
            key,
            advertise,
            ..
        } = &self.parts;

        let known = Reader(&*ledger.state()).address(&key.public())?;
        match advertise {
            Some(address) if status.has_seat() && known.as_ref() != Some(address) => {
                self.submit_duty(duties::Act::Address(address.clone()).body())
            }
            _ => Ok(()),
        }
    }

    /// Updates the links to the validators of the current epoch. Each is dialled at its address in the state,
    /// then at any address that `moved` in the configuration gives for it.
    pub(super) fn update_links(&self) -> Result<(), RunError> {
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
        let doing = match replica.doing() {
            _ if self.parts.ledger.fork().is_some() => "forked",
            _ if self.is_starting => "negotiating",
            "active" | "changing" | "locating" if self.parts.status.adopting().is_some() => {
                "updating"
            }
            "active" if replica.is_waiting_for_the_archive() => "waiting",
            doing => doing,
        };

        self.parts.status.publish(ConsensusReport {
            view: replica.view().0,
            epoch: replica.epoch().0,
            seat: set.seat_of(&self.parts.key.public()).map(|seat| seat.0),
            validator_count: set.size(),
            persisted: replica.agreed_archived().0,
            state: doing,
            has_lost_votes: self.parts.votes.durable().amnesia.is_some(),
            open_batches: self.in_flight.len(),
            ahead_ms: self.drift.ahead_ms(),
        });
    }
}

//! Carrying out what consensus asks for: sending, storing, executing, fetching, and acts of this validator.

use std::time::Instant;

use tracing::Instrument;
use wmall_chain_runtime::{Modules, duties};
use wmall_ledger::{REMEMBERED, Reader, Unsigned, estimate};
use wmall_rbft::{Batch, Certificate, Committed, Digest, Evidence, Message, Outbox, Output, Rbft, To};

use super::batch_bounds::BatchBounds;
use super::{BUSY_FOR, Engine, EngineParts};
use crate::archive::Distance;
use crate::error::RunError;
use crate::event::Own;
use crate::execution::{Task, replay};
use crate::peers::Outgoing;
use crate::start::adopt;
use crate::sync::sync_to;

/// How long a duty of this validator stays valid.
const DUTY_MS: u64 = 60_000;
/// The lane of its duties.
const DUTIES: u8 = 15;

impl Engine {
    pub(super) fn perform(&mut self, output: Output) -> Result<(), RunError> {
        match output {
            Output::Persist(_) => {}
            Output::Send { message, .. } if self.withholds(&message) => {}
            Output::Send { to, message } => self.send(to, &message),
            Output::SendBatch { to, digest } => self.send_batch(to, digest),
            Output::StoreBatch(digest, batch) => self.store(digest, batch),
            Output::Busy(digest) => {
                self.gather_from = Instant::now() + BUSY_FOR;
                self.under_way.remove(&digest);
                let mut pool = self.parts.shared.pool();
                self.submitted.remove(&digest).into_iter().flatten().for_each(|t| pool.put_back(t));
                self.parts.shared.ready.notify_one();
            }
            Output::DropBatch(digest) => {
                self.pending.remove(&digest);
                self.under_way.remove(&digest);
                self.parts.shared.batches.remove(&[digest]);
            }
            Output::Execute(committed) => self.execute(committed),
            Output::SyncState(certificate) => self.sync(certificate, Distance::Far),
            // An old state would give the request the wrong nonce.
            Output::Rejoin(_) if self.parts.shared.conditions.adopting().is_some() => {}
            Output::Rejoin(nonce) => self.do_duty(&duties::Act::Rejoin { nonce })?,
            Output::Evidence(evidence) => {
                self.evidence.push(*evidence);
                self.tell_evidence()?;
            }
            Output::Diverged { sequence, ours, theirs } => {
                tracing::error!(%sequence, %ours, %theirs, "a quorum has another state; this validator votes no more");
            }
            Output::Epoch(set) => {
                tracing::info!(epoch = %set.epoch(), validators = set.size(), "an epoch has begun");
                self.parts.metrics.seats(set.size());
                let mut sets = (*self.parts.shared.sets()).clone();
                sets.insert(set);
                self.parts.shared.set_sets(sets);
                self.keep_links()?;
                self.take_back_batches();
            }
        }
        Ok(())
    }

    fn send(&self, to: To, message: &Message) {
        let outgoing = Outgoing::from(message);
        self.parts.peers.send(to, &outgoing);
        // By these a follower learns how far the chain is.
        if matches!((to, message), (To::All, Message::Checkpoint { .. })) {
            self.parts.peers.send_to_followers(&outgoing);
        }
    }

    fn send_batch(&mut self, to: To, digest: Digest) {
        let EngineParts { peers, shared, .. } = &self.parts;
        let To::One(key) = to else {
            peers.send_batch(to, digest);
            return;
        };
        let (seat, now) = (self.replica.set().seat_of(&key), Instant::now());
        if self.quotas.allows(seat, now) {
            let bytes = peers.send_batch(to, digest) * shared.batches.length(&digest).unwrap_or(0);
            self.quotas.charge(seat, bytes, now);
        }
    }

    fn store(&mut self, digest: Digest, batch: Batch) {
        let (bytes, own) = (batch.payload.len(), self.parts.own.clone());
        self.storing += bytes;
        self.parts.shared.batches.store(digest, batch, move |written| {
            let _ = own.send(Own::BatchStored(digest, bytes, written));
        });
    }

    fn execute(&mut self, committed: Committed) {
        let proposal = &committed.proposal;
        let own = proposal.batches.iter().filter_map(|batch| self.under_way.get(batch).copied());
        self.parts.metrics.commit(proposal.sequence, own);
        // An executor that is gone has reported why.
        let _ = self.parts.executor.send(Task::Execute(committed));
    }

    /// Brings the state to a checkpoint: by the archive, if that is worth the while, and by the others.
    pub(super) fn sync(&mut self, certificate: Certificate, least: Distance) {
        let wanted = certificate.vote.sequence;
        if self.syncing.is_some() {
            self.to_sync = Some(certificate);
            return;
        }
        self.syncing = Some(wanted);
        let least = if self.is_left_alone { Distance::Any } else { least };
        tracing::info!(checkpoint = %wanted, "fetching blocks");
        let EngineParts { shared, peers, executor, own, recovery, .. } = &self.parts;
        let (shared, peers, executor, own) = (shared.clone(), peers.clone(), executor.clone(), own.clone());
        let recovery = recovery.clone();
        let fetching = async move {
            if let Some(recovery) = recovery
                && let Err(error) = recovery.advance((wanted, least), &shared, &executor).await
            {
                tracing::warn!(%error, "the archive is of no help; the other validators are asked for all blocks");
            }
            let fetched = sync_to(&certificate, &shared, &peers, &executor).await;
            // Consensus may forget its votes for these blocks: the last of them have to be durable first.
            let outcome = match fetched {
                Ok(()) => replay(&executor, Vec::new()).await,
                failed => failed,
            };
            let _ = own.send(Own::Synced(Box::new(certificate), outcome));
        };
        self.tasks.spawn(fetching.instrument(wmall_traces::task("recovery", None, None)));
    }

    /// Restarts consensus from a fetched state, if that is ahead of it. The state may be of a later epoch,
    /// whose validators this replica does not know yet.
    pub(super) fn go_on_from_the_state(&mut self) -> Result<(), RunError> {
        let EngineParts { shared, key, votes, .. } = &mut self.parts;
        if shared.restored() <= self.replica.executed() || !shared.state().is_certified() {
            return Ok(());
        }
        let (parameters, epoch) = {
            let state = shared.state();
            adopt(votes, &state)?;
            (Reader(&*state).parameters()?, state.head().epoch)
        };
        let durable = votes.durable().clone();
        shared.set_sets(durable.sets.clone());
        self.bounds = BatchBounds::new(parameters.max_batches as usize, shared.config.window(), &durable);
        let signer = (key.public(), Box::new(key.signer()) as Box<_>);
        self.replica = Rbft::new(shared.chain, parameters.config(), signer, durable)?;
        tracing::info!(height = %self.replica.executed(), %epoch, "consensus goes on from a state that was fetched");
        (self.outbox, self.begun, self.parameters_of) = (Outbox::default(), Instant::now(), epoch);
        (self.written, self.durable, self.syncing, self.to_sync) = (0, 0, None, None);
        self.records.clear();
        self.stable.clear();
        self.early.clear();
        self.fetched.clear();
        // The new replica knows of no batch that is on its way to the disk: their transactions wait again.
        let submitted = std::mem::take(&mut self.submitted);
        submitted
            .into_values()
            .flatten()
            .for_each(|transaction| self.parts.shared.pool().put_back(transaction));
        self.forget_nonces();
        self.allow_batches()?;
        self.start()?;
        self.take_back_batches();
        self.parts.shared.ready.notify_one();
        Ok(())
    }

    /// Sends an act that the chain needs of this validator.
    fn do_duty(&self, act: &duties::Act) -> Result<(), RunError> {
        let EngineParts { shared, key, .. } = &self.parts;
        let lane = (key.account(), DUTIES);
        let next = shared.next_nonce(&lane)?;
        // An idle chain's time lags behind the clock. After the clocks were set back, it is ahead.
        let now = shared.clock.now().max(shared.state().head().time.plus(1));
        let until = now.0 + DUTY_MS;
        let unsigned = Unsigned::new(&shared.chain, lane.0, next, until, act.body());
        let transaction = key.sign(Unsigned { lane: DUTIES, ..unsigned });
        let expected = {
            let state = shared.state();
            let place = (state.head().sequence.next(), now);
            state.with_next_rules(|state| estimate(&Modules, state, &transaction, place))?
        };
        // A refused act would cost one of those that are free.
        if !expected.is_ok_and(|receipt| receipt.code == 0) {
            return Ok(());
        }
        shared.pool().add_duty(transaction, next);
        shared.ready.notify_one();
        Ok(())
    }

    /// Tells the chain of those who have voted for two things, again and again until it has noted them: a
    /// transaction may end while the chain stands still, and one of two waits for the other's nonce.
    pub(super) fn tell_evidence(&mut self) -> Result<(), RunError> {
        let (state, epoch) = (self.parts.shared.state(), self.replica.epoch());
        let is_old = |evidence: &Evidence| evidence.first.vote.epoch.0 + REMEMBERED < epoch.0;
        let mut open = Vec::new();
        for evidence in std::mem::take(&mut self.evidence) {
            if !is_old(&evidence) && !duties::is_noted(&*state, &evidence)? {
                open.push(evidence);
            }
        }
        drop(state);
        self.evidence = open;
        self.evidence.iter().try_for_each(|e| self.do_duty(&duties::Act::Evidence(e.encode())))
    }

    /// Tells the others where this validator is, if the state has another address.
    pub(super) fn tell_address(&self) -> Result<(), RunError> {
        let EngineParts { shared, key, advertise, .. } = &self.parts;
        let known = Reader(&*shared.state()).address(&key.public())?;
        match advertise {
            Some(address) if shared.has_seat() && known.as_ref() != Some(address) => {
                self.do_duty(&duties::Act::Address(address.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Keeps links to the validators of the present epoch: at the addresses in the state, and where the
    /// configuration knows another one, there.
    pub(super) fn keep_links(&self) -> Result<(), RunError> {
        let state = self.parts.shared.state();
        let mut members = Vec::new();
        for key in self.replica.set().keys() {
            let mut addresses: Vec<String> = Reader(&*state).address(key)?.into_iter().collect();
            let moved = self.parts.moved.iter().filter(|moved| moved.key.0 == *key);
            addresses.extend(moved.map(|moved| moved.address.to_string()));
            addresses.dedup();
            members.push((*key, addresses));
        }
        self.parts.peers.keep(&members);
        Ok(())
    }

    pub(super) fn show(&self) {
        let (replica, set) = (&self.replica, self.replica.set());
        let mut shown = self.parts.shared.consensus.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        shown.view = replica.view().0;
        shown.epoch = replica.epoch().0;
        shown.seat = set.seat_of(&self.parts.key.public()).map(|seat| seat.0);
        shown.size = set.size();
        shown.persisted = replica.agreed_archived().0;
        shown.doing = match replica.doing() {
            _ if self.parts.shared.conditions.fork().is_some() => "forked",
            _ if self.is_starting => "negotiating",
            "active" | "changing" | "locating" if self.parts.shared.conditions.adopting().is_some() => {
                "updating"
            }
            "active" if replica.is_waiting_for_the_archive() => "waiting",
            doing => doing,
        };
        shown.takes_part = replica.takes_part();
        shown.has_lost_votes = self.parts.votes.durable().amnesia.is_some();
        shown.open_batches = self.under_way.len();
        shown.ahead_ms = self.drift.ahead_ms();
    }
}

//! The consensus driver (the engine): the single task that owns the RBFT state machine. It feeds every event
//! to the state machine, and passes each output to the component that carries it out.
//!
//! A vote is durable before it is sent:
//!
//! 1. The state machine's records are appended to the vote log.
//! 2. The log is synced with one `fdatasync` for all events that have arrived in the meantime.
//! 3. Only then are the outputs that follow those records carried out (`wmall_rbft::Outbox`).
//!
//! A write error on the vote log stops the process.

mod adoption;
mod batch_bounds;
mod drift;
mod effects;
#[cfg(feature = "testing")]
pub(crate) mod equivocation;
mod event;
mod first_vote;
mod guard;
mod messages;
mod metrics;
mod peer_evidence;
mod pending;
mod quotas;
mod relay;
mod signer;
mod state;
mod transactions;

pub(crate) use self::adoption::adopt_stable_checkpoint;
pub(crate) use self::event::LocalEvent;
pub(crate) use self::metrics::EngineMetrics;
pub(crate) use self::signer::EngineSigner;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{Receiver, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use wmall_ledger::{CertifiedCheckpoint, Transaction};
use wmall_proto::exact::lower;
use wmall_rbft::{
    Batch, Certificate, Digest, Epoch, Evidence, Input, KnownBatch, Nonce, Outbox, Output,
    PublicKey, Rbft, Record, Sequence, Time, Vote,
};
use wmall_runtime::Shutdown;
use wmall_traces::Frame;

use crate::archive::{ArchiveEvent, ArchiveStatus};
use crate::clock::Clock;
use crate::config::MovedValidator;
use crate::error::RunError;
use crate::execution::{ExecutedBlock, Executor};
use crate::mempool::Mempool;
use crate::network::{InboxQueues, PeerEventWithPermit, Peers};
use crate::status::ConsensusStatus;
use crate::storage::batch_log::{BatchLog, LoadedBatch};
use crate::storage::ledger::{Ledger, NonceLane};
use crate::storage::vote_log::VoteLog;
use crate::sync::{ArchiveRecovery, MinimumLagToUseArchive, Syncer};
use batch_bounds::BatchBounds;
use drift::ClockDrift;
use first_vote::FirstVoteCheck;
use pending::PendingTransactions;
use quotas::SendQuotas;

/// Maximum number of queued events that are handled together, so that one sync of the vote log covers them.
const MAX_EVENTS_PER_SYNC: usize = 512;
/// Limit on the bytes of batches that are being written to disk. At the limit, batches from peers stay
/// queued.
const MAX_UNSYNCED_BATCH_BYTES: usize = 16 << 20;
/// Interval between sweeps for expired transactions, in milliseconds.
const EXPIRY_SWEEP_INTERVAL_MS: u64 = 10_000;
/// Maximum number of this validator's batches that are not in an executed block yet. Under load, further
/// transactions wait in the mempool, which can tell clients that it is full, and then form larger batches.
const MAX_BATCHES_IN_FLIGHT: usize = 8;
/// How long a transaction may wait for more transactions to join its batch.
const BATCH_DELAY: Duration = Duration::from_millis(5);
/// Delay before the next batch, after consensus or a relay target was too busy to accept one.
const BUSY_BACKOFF: Duration = Duration::from_millis(100);

/// The channels that deliver events to the engine.
pub(crate) struct EventChannels {
    pub(crate) local: UnboundedReceiver<LocalEvent>,
    pub(crate) inbound: InboxQueues<Receiver<PeerEventWithPermit>>,
    /// Delivers the archive's certificates above the local checkpoint, once, at start. It is closed instead if
    /// the chain has no archive or the store is unreachable.
    pub(crate) newer_certificates: oneshot::Receiver<Vec<CertifiedCheckpoint>>,
}

/// The components that the engine drives.
pub(crate) struct EngineParts {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) batches: Arc<BatchLog>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) clock: Arc<Clock>,
    /// Where the engine publishes its state.
    pub(crate) status: Arc<ConsensusStatus>,
    pub(crate) archive: Arc<ArchiveStatus>,
    pub(crate) syncer: Arc<Syncer>,
    pub(crate) key: EngineSigner,
    pub(crate) votes: VoteLog,
    /// Whether the data directory was copied or restored since the validator last voted from it.
    pub(crate) is_copy: bool,
    pub(crate) executor: Executor,
    pub(crate) peers: Arc<Peers>,
    /// Handle for catching up from the archive. `None` if the chain has no archive; stable blocks then count
    /// as archived.
    pub(crate) recovery: Option<Arc<ArchiveRecovery>>,
    /// Channel on which local threads and tasks report back to the engine.
    pub(crate) local_events: UnboundedSender<LocalEvent>,
    /// Address that this validator publishes on the chain. `None` leaves the address in the state unchanged.
    pub(crate) advertise: Option<String>,
    /// Addresses from the configuration for other validators that have moved.
    pub(crate) moved: Vec<MovedValidator>,
    pub(crate) metrics: EngineMetrics,
}

/// The consensus driver: runs the RBFT replica and carries out its outputs.
pub(crate) struct Engine {
    parts: EngineParts,
    replica: Rbft,
    outbox: Outbox,
    /// True until the archive has been consulted and consensus has started.
    is_starting: bool,
    /// `None` once the validator may vote.
    first_vote: Option<FirstVoteCheck>,
    /// When the replica was created, at startup or after a state transfer. Also tags its writes to the vote
    /// log.
    replica_started_at: Instant,
    /// Records that have not been appended to the vote log yet.
    records: Vec<Record>,
    /// Number of records appended to the vote log since the replica was created.
    written_records: u64,
    /// Number of those records that are synced.
    synced_records: u64,
    /// Stable checkpoints whose vote log record is not synced yet. Each is paired with the value
    /// that `synced_records` must reach for that record to be durable.
    unsynced_checkpoints: VecDeque<(u64, Certificate)>,
    pending: PendingTransactions,
    /// Batches of this validator that wait for their signatures, in the order in which they were built.
    unsigned: VecDeque<(Digest, Batch)>,
    /// Batches of this validator that consensus has not stored yet.
    submitted: BTreeMap<Digest, Vec<Transaction>>,
    /// This validator's batches that are not in an executed block yet, with the time each was submitted.
    in_flight: BTreeMap<Digest, Instant>,
    /// Earliest time at which the next batch may be built.
    next_batch_at: Instant,
    /// Selects the peer to which a follower first offers its transactions. It changes when that peer
    /// loses them.
    relay_turn: usize,
    /// Target checkpoint of the running catch-up, if any.
    syncing: Option<Sequence>,
    /// Checkpoint that was requested during the running catch-up, and is the next target.
    next_sync_target: Option<Certificate>,
    /// Whether the last catch-up failed. The next one then uses the archive even if few blocks are missing.
    has_catch_up_failed: bool,
    /// Peers that report another process with this validator's key, with the times of their first and latest
    /// reports.
    twin_reports: BTreeMap<PublicKey, (Instant, Instant)>,
    /// The epoch whose chain parameters consensus currently uses.
    parameters_epoch: Epoch,
    bounds: BatchBounds,
    /// Evidence of double voting that the chain has not recorded yet.
    evidence: Vec<Evidence>,
    /// Locally stored batches that are in the blocks fetched by the running catch-up. When the
    /// catch-up ends, consensus is told that they no longer need to be proposed.
    fetched: BTreeSet<Digest>,
    /// Executed blocks that are not reported to consensus yet, because a catch-up to an earlier block must be
    /// reported first.
    deferred_blocks: BTreeMap<Sequence, ExecutedBlock>,
    /// Bytes of batches that are being written and are not durable yet.
    storing_bytes: usize,
    /// Time of the next periodic maintenance: expiring transactions, resubmitting evidence and refreshing
    /// addresses.
    maintenance_at: Time,
    /// Time of the next check for an open roll call.
    roll_call_at: Time,
    drift: ClockDrift,
    quotas: SendQuotas,
    /// Background tasks, which are aborted when the engine is dropped.
    tasks: JoinSet<()>,
}

impl Engine {
    pub(crate) fn new(parts: EngineParts, replica: Rbft) -> Self {
        let parameters_of = parts.ledger.state().head().epoch;
        let window = parts.ledger.config.window();
        let bounds = BatchBounds::new(
            parts.peers.message_rules().max_batches(),
            window,
            parts.votes.logged_state(),
        );
        Self {
            first_vote: Some(FirstVoteCheck::new(parts.is_copy)),
            parameters_epoch: parameters_of,
            bounds,
            evidence: Vec::new(),
            fetched: BTreeSet::new(),
            deferred_blocks: BTreeMap::new(),
            storing_bytes: 0,
            maintenance_at: Time(0),
            roll_call_at: Time(0),
            drift: ClockDrift::default(),
            quotas: SendQuotas::default(),
            tasks: JoinSet::new(),
            parts,
            replica,
            outbox: Outbox::default(),
            is_starting: true,
            replica_started_at: Instant::now(),
            records: Vec::new(),
            written_records: 0,
            synced_records: 0,
            unsynced_checkpoints: VecDeque::new(),
            pending: PendingTransactions::default(),
            unsigned: VecDeque::new(),
            submitted: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            next_batch_at: Instant::now(),
            relay_turn: 0,
            syncing: None,
            next_sync_target: None,
            has_catch_up_failed: false,
            twin_reports: BTreeMap::new(),
        }
    }

    /// Runs until shutdown is requested or a fatal error occurs.
    pub(crate) async fn run(
        mut self,
        mut events: EventChannels,
        shutdown: Shutdown,
    ) -> Result<(), RunError> {
        let _frame = Frame::enter("consensus");
        let Some(newer) = self
            .await_archive_comparison(&mut events, &shutdown)
            .await?
        else {
            return Ok(());
        };

        if self.parts.ledger.fork_description().is_none() {
            self.start()?;
            self.adopt_archive_certificates(&newer);
            self.spawn_archive_follower();
            self.spawn_upstream_pollers();
            self.start_first_vote_check();
        }

        loop {
            wmall_runtime::supervisor::alive();
            if self.parts.ledger.fork_description().is_some() {
                self.halt_for_fork(&shutdown).await;
                return Ok(());
            }

            self.resume_voting_if_caught_up();
            self.allow_votes_if_checked()?;
            while self.tasks.try_join_next().is_some() {}
            self.submit_signed_batches();
            self.flush()?;
            self.publish_status();

            let mempool = self.parts.mempool.clone();
            let wait = self.time_until_next_tick();
            let gather_from = self.next_batch_at;
            let has_ready = mempool.has_ready_transactions();
            let is_full = self.in_flight.len() >= MAX_BATCHES_IN_FLIGHT;
            let gather = async {
                if is_full {
                    std::future::pending().await
                } else if has_ready {
                    tokio::time::sleep_until(gather_from.into()).await;
                } else {
                    mempool.wait_for_ready_transactions().await;
                }
            };

            tokio::select! {
                biased;
                () = shutdown.requested() => return Ok(()),
                Some(event) = events.local.recv() => self.handle_local_event(event)?,
                Some(event) = events.inbound.votes.recv() => self.handle_peer_event(event)?,
                () = tokio::time::sleep(wait) => self.step(Input::Tick),
                () = gather => match has_ready {
                    true => self.submit_batch(),
                    // Give more transactions time to join the first one.
                    false => self.next_batch_at = gather_from.max(Instant::now() + BATCH_DELAY),
                },
                Some(event) = events.inbound.batches.recv(), if self.storing_bytes < MAX_UNSYNCED_BATCH_BYTES => self.handle_peer_event(event)?,
                Some(event) = events.inbound.followers.recv() => self.handle_peer_event(event)?,
                else => return Err(RunError::Ended("a component of the validator")),
            }

            // Handle the queued events too, so that one sync of the vote log covers them all.
            for _ in 0..MAX_EVENTS_PER_SYNC {
                if let Ok(event) = events.local.try_recv() {
                    self.handle_local_event(event)?;
                } else if let Ok(event) = events.inbound.votes.try_recv() {
                    self.handle_peer_event(event)?;
                } else {
                    break;
                }
            }
            self.handle_low_priority_events(&mut events)?;
        }
    }

    /// Services timers, incoming and own batches, and followers, so that a flood of votes cannot starve them.
    fn handle_low_priority_events(&mut self, events: &mut EventChannels) -> Result<(), RunError> {
        let now = self.parts.clock.now();
        if self.replica.next_deadline().is_some_and(|at| at <= now) {
            self.step(Input::Tick);
        }

        if self.storing_bytes < MAX_UNSYNCED_BATCH_BYTES
            && let Ok(event) = events.inbound.batches.try_recv()
        {
            self.handle_peer_event(event)?;
        }
        if let Ok(event) = events.inbound.followers.try_recv() {
            self.handle_peer_event(event)?;
        }

        let may_gather = self.in_flight.len() < MAX_BATCHES_IN_FLIGHT
            && self.parts.mempool.has_ready_transactions();
        if may_gather && Instant::now() >= self.next_batch_at + BATCH_DELAY {
            self.submit_batch();
        }

        if now >= self.maintenance_at {
            self.maintenance_at = now.plus(EXPIRY_SWEEP_INTERVAL_MS);
            if self.parts.mempool.requeue_overdue_relayed_transactions() {
                self.relay_turn += 1;
            }
            // Leave a margin, because a block's time may lag slightly behind the local clock.
            self.parts.mempool.drop_expired_transactions(
                Time(now.0.saturating_sub(EXPIRY_SWEEP_INTERVAL_MS)),
                now,
            );
            self.submit_evidence()?;
            // Validators may have changed their addresses.
            self.update_validator_links()?;
            self.publish_address()?;
        }

        if now >= self.roll_call_at {
            self.answer_roll_call(now)?;
        }
        Ok(())
    }

    /// Starts the replica with the batches in the batch log and any pending validator set change.
    fn start(&mut self) -> Result<(), RunError> {
        let (now, change) = self.read_pending_change()?;
        let mut batches = Vec::new();
        let log = self.parts.batches.clone();
        for digest in log.all_digests() {
            // Keep the supervisor informed: there may be many gigabytes of batches to read.
            wmall_runtime::supervisor::alive();
            // Drop an unreadable batch. It will be fetched from peers again.
            let Some(held) = log.get(&digest) else {
                log.remove(&[digest]);
                continue;
            };

            let done = self.track_batch(digest, &held, now);
            batches.push(KnownBatch {
                digest,
                origin: held.batch.origin,
                done,
            });
            if !done {
                log.mark_open_and_cache(&digest, held);
            }
        }

        self.update_validator_links()?;
        self.parts
            .metrics
            .register_validator_counters(self.replica.set().size());
        let secret = Nonce(u64::from_le_bytes(wmall_runtime::random::bytes()));
        self.step(Input::Start {
            secret,
            change,
            batches,
        });
        Ok(())
    }

    /// Starts tracking the transactions of a stored batch. Returns true if none of them can execute any more.
    fn track_batch(&mut self, digest: Digest, held: &LoadedBatch, now: Time) -> bool {
        let Self { parts, pending, .. } = self;
        // If the nonce cannot be read, assume that none is used. The error needs no handling here,
        // because an unreadable state also stops the executor.
        let next = |lane: &NonceLane| parts.ledger.next_nonce(lane).unwrap_or(0);
        let transactions = held.transactions.iter().map(|(transaction, _)| transaction);
        pending.insert(digest, transactions, now, next)
    }

    fn time_until_next_tick(&self) -> Duration {
        const MAX_WAIT: Duration = Duration::from_secs(1);
        let now = self.parts.clock.now();
        let wait = self
            .replica
            .next_deadline()
            .map(|at| Duration::from_millis(at.0.saturating_sub(now.0)));
        wait.unwrap_or(MAX_WAIT).min(MAX_WAIT)
    }

    fn step(&mut self, input: Input) {
        self.advance_replica(|replica, now| replica.step(now, input));
    }

    /// Calls the replica, and queues its outputs.
    fn advance_replica(&mut self, call: impl FnOnce(&mut Rbft, Time) -> Vec<Output>) {
        let before = (self.replica.epoch(), self.replica.view());
        let outputs = call(&mut self.replica, self.parts.clock.now());
        if before != (self.replica.epoch(), self.replica.view()) {
            // Reset the estimate of clock drift, because it was measured against the previous
            // primary's clock.
            self.drift = ClockDrift::default();
        }

        self.records.extend(self.outbox.take(outputs));
        self.parts
            .metrics
            .count_view_change(self.replica.last_turn());
    }

    /// Appends new records to the vote log, and carries out the outputs that no longer wait for a sync.
    fn flush(&mut self) -> Result<(), RunError> {
        loop {
            self.append_records();
            let Some(output) = self.outbox.pop() else {
                return Ok(());
            };
            self.perform_output(output)?;
        }
    }

    /// Starts writing the new records to the vote log. `LocalEvent::VotesSynced` reports the
    /// result.
    fn append_records(&mut self) {
        if self.records.is_empty() {
            return;
        }

        let records = std::mem::take(&mut self.records);
        for record in &records {
            self.written_records += 1;
            if let Record::Stable(certificate) = record {
                self.unsynced_checkpoints
                    .push_back((self.written_records, certificate.clone()));
            }
        }

        let count = records.len() as u64;
        let begun = self.replica_started_at;
        let own = self.parts.local_events.clone();
        self.parts.votes.append(&records, move |written| {
            let _ = own.send(LocalEvent::VotesSynced(begun, count, written.map(|_| ())));
        });
    }

    fn handle_local_event(&mut self, event: LocalEvent) -> Result<(), RunError> {
        match event {
            // These records belong to a replica that has been replaced, so nothing waits for them.
            LocalEvent::VotesSynced(begun, _, Ok(())) if begun != self.replica_started_at => {}
            LocalEvent::VotesSynced(_, count, Ok(())) => {
                self.synced_records += count;
                self.outbox.synced(count);
                self.apply_durable_checkpoints()?;
            }
            LocalEvent::VotesSynced(_, _, Err(error)) => {
                return Err(RunError::Write {
                    log: "votes",
                    why: error.to_string(),
                });
            }
            LocalEvent::BatchStored(digest, bytes, Ok(())) => {
                lower(&mut self.storing_bytes, bytes);
                self.on_batch_stored(digest);
            }
            LocalEvent::BatchStored(_, _, Err(error)) => {
                return Err(RunError::Write {
                    log: "batches",
                    why: error.to_string(),
                });
            }
            LocalEvent::Evidence(evidence) => self.on_peer_evidence(evidence),
            LocalEvent::Signed => self.advance_replica(Rbft::on_signature),
            LocalEvent::Executed(block) => self.on_executed(block?)?,
            LocalEvent::Archive(ArchiveEvent::Archived(sequence)) => {
                self.step(Input::Archived(sequence))
            }
            LocalEvent::Found(certificate) => {
                let Vote {
                    epoch, sequence, ..
                } = certificate.vote;
                if epoch == self.replica.epoch() && sequence > self.replica.executed() {
                    self.start_catch_up(*certificate, MinimumLagToUseArchive::Any);
                }
            }
            LocalEvent::Archive(ArchiveEvent::NewerCertificates(newer)) => {
                self.adopt_late_certificates(&newer)
            }
            LocalEvent::Synced(certificate, outcome) => {
                self.on_catch_up_finished(*certificate, outcome)?
            }
            // When the running catch-up ends, it decides where consensus resumes.
            LocalEvent::Restored if self.syncing.is_some() => {}
            LocalEvent::Restored => self.restart_from_fetched_state()?,
            LocalEvent::Relayed(back) => {
                self.next_batch_at = Instant::now()
                    + if back.is_empty() {
                        BATCH_DELAY
                    } else {
                        BUSY_BACKOFF
                    };
                self.relay_turn += usize::from(!back.is_empty());
                self.parts.mempool.requeue_transactions(back);
            }
        }
        Ok(())
    }

    fn on_batch_stored(&mut self, digest: Digest) {
        let Some(held) = self.parts.batches.get(&digest) else {
            return;
        };
        if self.submitted.remove(&digest).is_some() {
            self.parts.mempool.record_batch_stored(&held.transactions);
        }

        let now = self.parts.ledger.state().head().time;
        let done = self.track_batch(digest, &held, now);
        if done {
            self.unload_done_batches(&[digest]);
        } else {
            self.parts.batches.mark_open_and_cache(&digest, held);
        }

        self.step(Input::BatchStored { digest, done });
    }
}

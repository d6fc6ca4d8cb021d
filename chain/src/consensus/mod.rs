//! The one task that owns consensus. It hands every event to the core, has the core's promises made durable
//! before anything behind them is done, and gives each effect to the part that carries it out.
//!
//! The order of a promise: (1) the core's records are appended to the vote log; (2) the log is fdatasync'ed,
//! once for all events that have come meanwhile; (3) only then the messages behind them are sent
//! (`wmall_rbft::Outbox`). An error of the log stops the process.

mod adoption;
mod batch_bounds;
mod drift;
mod effects;
mod event;
mod guard;
mod messages;
mod metrics;
mod pending;
mod quotas;
mod relay;
mod state;
mod transactions;

pub(crate) use self::adoption::adopt;
pub(crate) use self::event::LocalEvent;
pub(crate) use self::metrics::EngineMetrics;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{Receiver, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use wmall_chain_api::KeyFile;
use wmall_ledger::{CertifiedCheckpoint, Transaction};
use wmall_proto::exact::lower;
use wmall_rbft::{
    Certificate, Digest, Epoch, Evidence, Input, KnownBatch, Nonce, Outbox, PublicKey, Rbft, Record,
    Sequence, Time, Vote,
};
use wmall_runtime::Shutdown;
use wmall_traces::Frame;

use crate::archive::{ArchiveEvent, ArchiveStatus};
use crate::clock::Clock;
use crate::config::MovedValidator;
use crate::error::RunError;
use crate::execution::{ExecutedBlock, Executor};
use crate::mempool::Mempool;
use crate::network::{Inbound, Peers, Queues};
use crate::status::ConsensusStatus;
use crate::storage::batch_log::{BatchLog, HeldBatch};
use crate::storage::ledger::{Lane, Ledger};
use crate::storage::vote_log::VoteLog;
use crate::sync::{Distance, Recovery, Syncer};
use batch_bounds::BatchBounds;
use drift::Drift;
use pending::Pending;
use quotas::Quotas;

/// Events that one sync of the vote log may cover.
const AT_ONCE: usize = 512;
/// Bytes of batches that may be on their way to the disk. Beyond that peers wait with theirs.
const MOST_STORING: usize = 16 << 20;
/// Between looks for transactions that are over, in milliseconds.
const EXPIRE_EVERY_MS: u64 = 10_000;
/// Batches of this validator that may be in no block yet. Under load its users' transactions wait in the
/// pool, which can say that it is full, and travel in larger batches.
const MOST_UNDER_WAY: usize = 8;
/// How long a user's transactions may wait for others to fill a batch with them.
const GATHER: Duration = Duration::from_millis(5);
/// After a batch was not taken for want of room, the next one waits so long.
const BUSY_FOR: Duration = Duration::from_millis(100);

/// Channels into the engine.
pub(crate) struct Events {
    pub(crate) own: UnboundedReceiver<LocalEvent>,
    pub(crate) heard: Queues<Receiver<Inbound>>,
    /// Delivers the archive's certificates above the local checkpoint, once, at start. It is closed instead if
    /// the chain has no archive or the store is unreachable.
    pub(crate) newer_certificates: oneshot::Receiver<Vec<CertifiedCheckpoint>>,
}

/// Parts that the engine drives.
pub(crate) struct EngineParts {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) batches: Arc<BatchLog>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) clock: Arc<Clock>,
    /// Where the engine publishes its state.
    pub(crate) status: Arc<ConsensusStatus>,
    pub(crate) archive: Arc<ArchiveStatus>,
    pub(crate) syncer: Arc<Syncer>,
    pub(crate) key: KeyFile,
    pub(crate) votes: VoteLog,
    pub(crate) executor: Executor,
    pub(crate) peers: Arc<Peers>,
    /// The archive in a store. Without one, what is stable counts as archived.
    pub(crate) recovery: Option<Arc<Recovery>>,
    /// Where answers of threads and tasks go.
    pub(crate) own: UnboundedSender<LocalEvent>,
    /// Where the others are to reach this validator; none if that is for the state alone to say.
    pub(crate) advertise: Option<String>,
    /// Other validators that may have moved.
    pub(crate) moved: Vec<MovedValidator>,
    pub(crate) metrics: EngineMetrics,
}

/// The engine.
pub(crate) struct Engine {
    parts: EngineParts,
    replica: Rbft,
    outbox: Outbox,
    /// True until the archive has been consulted and consensus has started.
    is_starting: bool,
    /// When consensus began, with the present start or with a state that was fetched.
    begun: Instant,
    /// Records that are not appended yet.
    records: Vec<Record>,
    /// Records appended so far, and those of them that are durable.
    written: u64,
    durable: u64,
    /// Stable checkpoints, each with the number of records up to it.
    stable: VecDeque<(u64, Certificate)>,
    pending: Pending,
    /// Batches of this validator that consensus has not stored yet.
    submitted: BTreeMap<Digest, Vec<Transaction>>,
    /// Batches of this validator that are in no executed block yet, and when consensus was given each.
    under_way: BTreeMap<Digest, Instant>,
    /// No batch is gathered before.
    gather_from: Instant,
    /// The checkpoint that the state is being brought to.
    syncing: Option<Sequence>,
    /// A later one, that comes next.
    to_sync: Option<Certificate>,
    /// The others could not bring the state forward the last time: the archive is asked then, however few
    /// blocks are missing.
    is_left_alone: bool,
    /// Peers that name another process with this key, and since when and until when they did.
    twins: BTreeMap<PublicKey, (Instant, Instant)>,
    /// The epoch whose parameters consensus goes by.
    parameters_of: Epoch,
    bounds: BatchBounds,
    /// Validators that have voted for two things, until the state has noted them.
    evidence: Vec<Evidence>,
    /// Batches of fetched blocks that are on disk here: consensus hears of them with the state at their end.
    fetched: BTreeSet<Digest>,
    /// Executed blocks that consensus is not told of yet, since a fetched state is to come before them.
    early: BTreeMap<Sequence, ExecutedBlock>,
    /// Bytes of batches that are not durable yet.
    storing: usize,
    /// When the pool is next relieved of what is over, and the others' addresses are looked at.
    expire_at: Time,
    drift: Drift,
    quotas: Quotas,
    /// Work beside the engine, which ends with it.
    tasks: JoinSet<()>,
}

impl Engine {
    pub(crate) fn new(parts: EngineParts, replica: Rbft) -> Self {
        let parameters_of = parts.ledger.state().head().epoch;
        let window = parts.ledger.config.window();
        let bounds = BatchBounds::new(parts.peers.rules().max_batches(), window, parts.votes.durable());
        Self {
            parameters_of,
            bounds,
            evidence: Vec::new(),
            fetched: BTreeSet::new(),
            early: BTreeMap::new(),
            storing: 0,
            expire_at: Time(0),
            drift: Drift::default(),
            quotas: Quotas::default(),
            tasks: JoinSet::new(),
            parts,
            replica,
            outbox: Outbox::default(),
            is_starting: true,
            begun: Instant::now(),
            records: Vec::new(),
            written: 0,
            durable: 0,
            stable: VecDeque::new(),
            pending: Pending::default(),
            submitted: BTreeMap::new(),
            under_way: BTreeMap::new(),
            gather_from: Instant::now(),
            syncing: None,
            to_sync: None,
            is_left_alone: false,
            twins: BTreeMap::new(),
        }
    }

    /// Runs until a stop is asked for, or the validator must not go on.
    pub(crate) async fn run(mut self, mut events: Events, shutdown: Shutdown) -> Result<(), RunError> {
        let _frame = Frame::enter("consensus");
        let Some(newer) = self.await_comparison(&mut events, &shutdown).await? else { return Ok(()) };
        if self.parts.ledger.fork().is_none() {
            self.start()?;
            self.adopt_at_start(&newer);
            self.go_on_by_the_archive();
        }
        loop {
            wmall_runtime::supervisor::alive();
            if self.parts.ledger.fork().is_some() {
                self.halt_for_fork(&shutdown).await;
                return Ok(());
            }
            self.end_adoption();
            while self.tasks.try_join_next().is_some() {}
            self.flush()?;
            self.show();
            let (mempool, wait, gather_from) =
                (self.parts.mempool.clone(), self.until_tick(), self.gather_from);
            let (has_ready, is_full) = (mempool.has_ready(), self.under_way.len() >= MOST_UNDER_WAY);
            let gather = async {
                if is_full {
                    std::future::pending().await
                } else if has_ready {
                    tokio::time::sleep_until(gather_from.into()).await;
                } else {
                    mempool.ready().await;
                }
            };
            tokio::select! {
                biased;
                () = shutdown.requested() => return Ok(()),
                Some(event) = events.own.recv() => self.own(event)?,
                Some(event) = events.heard.votes.recv() => self.heard(event)?,
                () = tokio::time::sleep(wait) => self.step(Input::Tick),
                () = gather => match has_ready {
                    true => self.submit(),
                    // Others may join the first one.
                    false => self.gather_from = gather_from.max(Instant::now() + GATHER),
                },
                Some(event) = events.heard.batches.recv(), if self.storing < MOST_STORING => self.heard(event)?,
                Some(event) = events.heard.followers.recv() => self.heard(event)?,
                else => return Err(RunError::Ended("a component of the validator")),
            }
            // One sync covers all that has come meanwhile.
            for _ in 0..AT_ONCE {
                if let Ok(event) = events.own.try_recv() {
                    self.own(event)?;
                } else if let Ok(event) = events.heard.votes.try_recv() {
                    self.heard(event)?;
                } else {
                    break;
                }
            }
            self.take_turns(&mut events)?;
        }
    }

    /// However many votes come, time goes on, and a batch of each kind and a follower get their turns.
    fn take_turns(&mut self, events: &mut Events) -> Result<(), RunError> {
        let now = self.parts.clock.now();
        if self.replica.next_deadline().is_some_and(|at| at <= now) {
            self.step(Input::Tick);
        }
        if self.storing < MOST_STORING
            && let Ok(event) = events.heard.batches.try_recv()
        {
            self.heard(event)?;
        }
        if let Ok(event) = events.heard.followers.try_recv() {
            self.heard(event)?;
        }
        let may_gather = self.under_way.len() < MOST_UNDER_WAY && self.parts.mempool.has_ready();
        if may_gather && Instant::now() >= self.gather_from + GATHER {
            self.submit();
        }
        if now >= self.expire_at {
            self.expire_at = now.plus(EXPIRE_EVERY_MS);
            // A block may be a little behind the clock.
            self.parts.mempool.expire(Time(now.0.saturating_sub(EXPIRE_EVERY_MS)), now);
            self.tell_evidence()?;
            // Some may have moved.
            self.keep_links()?;
            self.tell_address()?;
        }
        Ok(())
    }

    fn start(&mut self) -> Result<(), RunError> {
        let (now, change) = self.take_change()?;
        let mut batches = Vec::new();
        let log = self.parts.batches.clone();
        for digest in log.all() {
            // There may be many gigabytes of them.
            wmall_runtime::supervisor::alive();
            // One that can't be read any more comes from the others again.
            let Some(held) = log.get(&digest) else {
                log.remove(&[digest]);
                continue;
            };
            let done = self.enter(digest, &held, now);
            batches.push(KnownBatch { digest, origin: held.batch.origin, done });
            if !done {
                log.load(&digest, held);
            }
        }
        self.keep_links()?;
        self.parts.metrics.seats(self.replica.set().size());
        let secret = Nonce(u64::from_le_bytes(wmall_runtime::random::bytes()));
        self.step(Input::Start { secret, change, batches });
        Ok(())
    }

    /// Notes the transactions of a batch on disk. Returns true if none of them can take effect any more.
    fn enter(&mut self, digest: Digest, held: &HeldBatch, now: Time) -> bool {
        let Self { parts, pending, .. } = self;
        // A state that can't be read stops the executor; until then nothing counts as done.
        let next = |lane: &Lane| parts.ledger.next_nonce(lane).unwrap_or(0);
        pending.insert(digest, &held.transactions, now, next)
    }

    fn until_tick(&self) -> Duration {
        const LONGEST: Duration = Duration::from_secs(1);
        let now = self.parts.clock.now();
        let wait = self.replica.next_deadline().map(|at| Duration::from_millis(at.0.saturating_sub(now.0)));
        wait.unwrap_or(LONGEST).min(LONGEST)
    }

    fn step(&mut self, input: Input) {
        let before = (self.replica.epoch(), self.replica.view());
        let outputs = self.replica.step(self.parts.clock.now(), input);
        if before != (self.replica.epoch(), self.replica.view()) {
            // The next primary has another clock.
            self.drift = Drift::default();
        }
        self.records.extend(self.outbox.take(outputs));
        self.parts.metrics.look_at_turns(self.replica.last_turn());
    }

    /// Has new records made durable, and carries out what need not wait any more.
    fn flush(&mut self) -> Result<(), RunError> {
        loop {
            self.append();
            let Some(output) = self.outbox.pop() else { return Ok(()) };
            self.perform(output)?;
        }
    }

    fn append(&mut self) {
        if self.records.is_empty() {
            return;
        }
        let records = std::mem::take(&mut self.records);
        for record in &records {
            self.written += 1;
            if let Record::Stable(certificate) = record {
                self.stable.push_back((self.written, certificate.clone()));
            }
        }
        let (count, begun, own) = (records.len() as u64, self.begun, self.parts.own.clone());
        self.parts.votes.append(&records, move |written| {
            let _ = own.send(LocalEvent::VotesSynced(begun, count, written.map(|_| ())));
        });
    }

    fn own(&mut self, event: LocalEvent) -> Result<(), RunError> {
        match event {
            // Nothing waits for those any more.
            LocalEvent::VotesSynced(begun, _, Ok(())) if begun != self.begun => {}
            LocalEvent::VotesSynced(_, count, Ok(())) => {
                self.durable += count;
                self.outbox.synced(count);
                self.settle()?;
            }
            LocalEvent::VotesSynced(_, _, Err(error)) => {
                return Err(RunError::Write { log: "votes", why: error.to_string() });
            }
            LocalEvent::BatchStored(digest, bytes, Ok(())) => {
                lower(&mut self.storing, bytes);
                self.stored(digest);
            }
            LocalEvent::BatchStored(_, _, Err(error)) => {
                return Err(RunError::Write { log: "batches", why: error.to_string() });
            }
            LocalEvent::Executed(block) => self.executed(block?)?,
            LocalEvent::Archive(ArchiveEvent::Archived(sequence)) => self.step(Input::Archived(sequence)),
            LocalEvent::Found(certificate) => {
                let Vote { epoch, sequence, .. } = certificate.vote;
                if epoch == self.replica.epoch() && sequence > self.replica.executed() {
                    self.sync(*certificate, Distance::Any);
                }
            }
            LocalEvent::Archive(ArchiveEvent::NewerCertificates(newer)) => self.adopt_late(&newer),
            LocalEvent::Synced(certificate, outcome) => self.synced(*certificate, outcome)?,
            // The end of what is under way says where consensus goes on.
            LocalEvent::Restored if self.syncing.is_some() => {}
            LocalEvent::Restored => self.go_on_from_the_state()?,
            LocalEvent::Relayed(back) => {
                self.gather_from = Instant::now() + if back.is_empty() { GATHER } else { BUSY_FOR };
                self.parts.mempool.put_back(back);
            }
        }
        Ok(())
    }

    fn stored(&mut self, digest: Digest) {
        let Some(held) = self.parts.batches.get(&digest) else { return };
        if self.submitted.remove(&digest).is_some() {
            self.parts.mempool.record_stored(&held.transactions);
        }
        let now = self.parts.ledger.state().head().time;
        let done = self.enter(digest, &held, now);
        if done {
            self.let_go(&[digest]);
        } else {
            self.parts.batches.load(&digest, held);
        }
        self.step(Input::BatchStored { digest, done });
    }
}

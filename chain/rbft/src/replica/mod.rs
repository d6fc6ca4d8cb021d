//! The replica, and the dispatch of its inputs. `state/` defines its parts, and `handle/` what each input
//! does to them. The other files in this directory implement transitions that affect all parts.
//!
//! A replica is deterministic: the same inputs produce identical outputs. It uses no I/O, clock, randomness
//! or hash-order iteration.

mod begin;
mod change;
mod handlers;
mod postponed;
mod progress;
mod tick;

use std::collections::BTreeMap;

use crate::config::{Config, ConfigError};
use crate::durable::{Durable, Record};
use crate::handle::vote::VoteContext;
use crate::ids::{ChainId, Digest, Epoch, Sequence, Time, View};
use crate::io::{Input, Output, ViewCause};
use crate::message::Message;
use crate::signature::{BackgroundSigner, PublicKey, Signer};
use crate::state::agenda::EmptyBlockSchedule;
use crate::state::archive::ArchivedHeights;
use crate::state::batches::BatchTracker;
use crate::state::checkpoints::PendingCheckpoints;
use crate::state::execution::ExecutionProgress;
use crate::state::log::ConsensusMessageLog;
use crate::state::member::{ReplicaContext, injected};
use crate::state::proposer::Proposer;
use crate::state::recovery::{RecoveryState, RecoveryStep};
use crate::state::timers::Timers;
use crate::state::view::{CurrentView, ViewPhase};
use crate::validators::ValidatorSet;

/// The consensus state machine of one replica.
pub struct Rbft {
    pub(crate) member: ReplicaContext,
    pub(crate) present: CurrentView,
    pub(crate) log: ConsensusMessageLog,
    /// The `VoteContext` from the last time that the replica scanned its whole log for votes to
    /// cast. When the current context differs from this one, the whole log is scanned again.
    last_scan_context: Option<VoteContext>,
    pub(crate) batches: BatchTracker,
    pub(crate) proposer: Proposer,
    pub(crate) execution: ExecutionProgress,
    archive: ArchivedHeights,
    pub(crate) checkpoints: PendingCheckpoints,
    agenda: EmptyBlockSchedule,
    pub(crate) recovery: RecoveryState,
    timers: Timers,
    /// Number of view changes requested since startup, and the cause of the last one.
    last_view_change: Option<(u64, ViewCause)>,
}

impl Rbft {
    /// Creates a replica from its durable state, with execution at the stable checkpoint. Pass
    /// [`Input::Start`] to start it. Fails if `config` is invalid.
    pub fn new(
        chain: ChainId,
        config: Config,
        own: (PublicKey, Box<dyn Signer>),
        durable: Durable,
    ) -> Result<Self, ConfigError> {
        let (key, signer) = own;
        Self::with_background_signer(chain, config, key, Box::new(signer), durable)
    }

    /// Like [`Self::new`], for a key that can be slow or absent. Internal and unstable.
    #[doc(hidden)]
    pub fn with_background_signer(
        chain: ChainId,
        config: Config,
        key: PublicKey,
        signer: Box<dyn BackgroundSigner>,
        durable: Durable,
    ) -> Result<Self, ConfigError> {
        config.check()?;
        let executed = durable.low();
        Ok(Self {
            present: CurrentView::new(durable.view, durable.is_active(), durable.base),
            log: ConsensusMessageLog::default(),
            last_scan_context: None,
            batches: BatchTracker::new(durable.set.faulty() + 1),
            proposer: Proposer::new(executed.next()),
            execution: ExecutionProgress::new(executed),
            archive: ArchivedHeights::new(durable.archived),
            checkpoints: PendingCheckpoints::default(),
            agenda: EmptyBlockSchedule::default(),
            recovery: RecoveryState::default(),
            timers: Timers::new(),
            last_view_change: None,
            member: ReplicaContext::new(chain, config, key, signer, durable),
        })
    }

    /// Injects a bug, to test that the simulator detects it.
    #[cfg(feature = "testing")]
    pub fn plant(&mut self, bug: Option<crate::bug::InjectableBug>) {
        self.member.inject_bug(bug);
    }

    /// Processes one input at time `now`, and returns the actions to perform. Time never goes backwards: an
    /// earlier `now` is treated as the latest one seen.
    pub fn step(&mut self, now: Time, input: Input) -> Vec<Output> {
        self.member.advance_clock_to(now);
        match input {
            Input::Start {
                secret,
                change,
                batches,
            } => self.start(secret, change, batches),
            Input::Tick => self.tick(),
            Input::Message(verified) => {
                let (from, message, digest) = verified.into_parts();
                self.receive(from, message, digest);
            }
            Input::FutureEpoch(from) => {
                if let Some(seat) = self.set().seat_of(&from) {
                    self.recovery_handler().record_later_epoch(seat);
                }
            }
            Input::Submit(batch) => self.batch_handler().submit_own_batch(batch),
            Input::BatchStored { digest, done } => {
                if self.batch_handler().on_batch_stored(digest, done) {
                    self.tally_view_changes();
                }
            }
            Input::Executed {
                sequence,
                state,
                change,
                done,
            } => {
                done.iter()
                    .for_each(|batch| self.batches.mark_executed(batch, sequence));
                self.on_executed(sequence, state, change);
            }
            Input::Archived(sequence) => self.on_archived(sequence),
            Input::VotesLost(nonce) => self.member.persist(Record::Amnesia(nonce)),
            Input::StateSynced {
                certificate,
                change,
                done,
            } => self.on_state_synced(certificate, change, &done),
        }

        self.make_progress();
        self.member.take_outputs()
    }

    fn receive(&mut self, from: PublicKey, message: Message, digest: Option<Digest>) {
        match message {
            Message::Batch(batch) => {
                let digest = digest.unwrap_or_else(|| batch.digest());
                self.batch_handler().on_batch(from, digest, batch);
            }
            Message::Stored(digests) => self
                .batch_handler()
                .record_peer_stored_batches(&from, &digests),
            Message::FetchBatches(digests) => {
                self.peer_request_handler(from).on_fetch_batches(digests)
            }
            Message::PrePrepare { proposal, vote } => {
                self.propose_handler().on_pre_prepare(proposal, vote)
            }
            Message::Prepare(vote) | Message::Commit(vote) => self.vote_handler().on_vote(vote),
            Message::Checkpoint { vote, persisted } => self.on_checkpoint(&from, vote, persisted),
            Message::Archived { epoch, persisted } => self
                .archive_handler()
                .record_peer_height(&from, epoch, persisted),
            Message::ViewChange(change) => self.on_view_change(&from, change),
            Message::NewView(new_view) => self.on_new_view(new_view),
            Message::Negotiate { nonce, epoch, view } => self
                .peer_request_handler(from)
                .on_negotiate(nonce, epoch, view),
            Message::Negotiated {
                nonce,
                epoch,
                new_view,
            } => {
                if let Some(newest) = self
                    .recovery_handler()
                    .on_current_view_response(from, nonce, epoch, new_view)
                {
                    self.on_new_view(newest);
                }
            }
            Message::RecoveryInit { nonce, epoch } => self
                .peer_request_handler(from)
                .on_recovery_init(nonce, epoch),
            Message::Recovery {
                nonce,
                stable,
                executed: _,
            } => self.on_recovery_response(from, nonce, stable),
            Message::FetchPqc { from: first, to } => {
                self.peer_request_handler(from).on_fetch_pqc(first, to)
            }
            Message::Pqc(entries) => entries
                .into_iter()
                .for_each(|entry| self.apply_fetched_proposal_and_votes(entry)),
        }
    }

    /// Casts the votes, dispatches the blocks and sends the proposals that the last input made possible.
    fn make_progress(&mut self) {
        let context = self.vote_context();
        if self.last_scan_context.replace(context) != Some(context) {
            self.log.mark_all_sequences_changed();
        }

        let touched = self.log.take_changed_sequences();
        let mut votes = self.vote_handler();
        touched
            .into_iter()
            .for_each(|sequence| votes.advance_voting_at(sequence));
        votes.dispatch_committed_blocks();

        self.propose_handler().propose();
    }

    pub(crate) fn vote_context(&self) -> VoteContext {
        VoteContext {
            epoch: self.epoch(),
            view: self.view(),
            active: self.present.is_active(),
            may_vote: self.takes_part(),
            floor: self.last_sequence_closed_to_voting(),
            high: self.highest_votable_sequence(),
        }
    }

    /// Returns the time by which the next `Input::Tick` is needed.
    pub fn next_deadline(&self) -> Option<Time> {
        let changing = match self.present.phase() {
            ViewPhase::Changing { deadline } if self.takes_part() => deadline,
            _ => None,
        };

        // Batch timeouts are suspended while the chain waits for the archive, since the primary is not at
        // fault.
        let overdue = || {
            self.batches
                .earliest_deadline()
                .map(|at| at.max(self.timers.forward.deadline().unwrap_or_default()))
        };
        let batches = if self.is_waiting_for_the_archive() {
            None
        } else {
            overdue()
        };

        let timers = [
            self.timers.resend.deadline(),
            self.timers.progress.deadline(),
            self.empty_block_deadline(),
        ];
        timers
            .into_iter()
            .chain([changing, batches])
            .flatten()
            .min()
    }

    /// Returns when an idle primary should propose an empty block, or `None` if none is needed or it is
    /// already due.
    fn empty_block_deadline(&self) -> Option<Time> {
        let member = &self.member;
        let executed = self.execution.last_executed_sequence();
        let proposes = self.present.is_active() && member.is_primary() && self.takes_part();
        let short = self.agenda.needs_blocks_for_checkpoint_or_epoch_end(
            member,
            executed,
            self.archive.own_height(),
        );
        let wanted = if short {
            Some(member.now())
        } else {
            self.agenda.scheduled_block_time()
        };

        let at = wanted?.max(self.proposer.earliest_empty_block_time(member.config()));
        (proposes && at > member.now() && self.proposer.are_all_proposals_executed(executed))
            .then_some(at)
    }

    /// Returns the time that the current view has to make progress, in milliseconds.
    fn view_timeout_ms(&self) -> u64 {
        self.present.timeout(self.member.config())
    }

    /// Applies the chain parameters of a new epoch. `checkpoint_interval` never changes.
    pub fn set_parameters(&mut self, max_batches: usize, archive_bound: u64) {
        let config = self.member.config_mut();
        config.max_batches = max_batches;
        config.archive_bound = archive_bound;
    }

    /// Requests a checkpoint at a block whose height is not a multiple of `checkpoint_interval`, so
    /// that an idle chain needs no empty blocks to reach the next multiple. Call this before the
    /// block's [`Input::Executed`]. All replicas must choose the same blocks.
    pub fn request_checkpoint(&mut self, sequence: Sequence) {
        self.checkpoints.request(sequence);
    }

    /// Sets the time at which a block is needed even without batches, as of the last executed block. `None`
    /// clears it.
    pub fn set_wake_at(&mut self, at: Option<Time>) {
        self.agenda.set_scheduled_block_time(at);
    }

    /// Returns the current epoch.
    pub fn epoch(&self) -> Epoch {
        self.member.epoch()
    }

    /// Returns the current view. During a view change, this is the requested view.
    pub fn view(&self) -> View {
        self.member.view()
    }

    /// Returns the last executed sequence.
    pub fn executed(&self) -> Sequence {
        self.execution.last_executed_sequence()
    }

    /// Returns the highest sequence that is known to be executed or final, or `None` while the replica waits for a
    /// quorum to report it. Internal and unstable.
    #[doc(hidden)]
    pub fn known_head(&self) -> Option<Sequence> {
        let ahead = self.checkpoints.certificate_ahead_of_execution();
        let head = ahead.map_or(self.executed(), |certificate| certificate.vote.sequence);
        (!self.recovery.is_awaiting_responses()).then_some(head)
    }

    /// Returns the sequence of the stable checkpoint.
    pub fn stable(&self) -> Sequence {
        self.member.stable_sequence()
    }

    /// Returns the validator set of the current epoch.
    pub fn set(&self) -> &ValidatorSet {
        &self.member.durable_state().set
    }

    /// Returns the number of view changes requested since startup and the cause of the last one, if there
    /// were any.
    pub fn last_turn(&self) -> Option<(u64, ViewCause)> {
        self.last_view_change
    }

    /// Whether the replica may vote: it is in the validator set, has its vote log, has learned a
    /// quorum's latest checkpoints since startup, and has not diverged.
    pub fn takes_part(&self) -> bool {
        let has_lost_votes =
            self.member.durable_state().amnesia.is_some() && !injected!(self.member, AmnesiacVotes);
        self.member.own_validator_index().is_some()
            && !has_lost_votes
            && !self.checkpoints.has_diverged()
            && !self.recovery.is_starting_up()
    }

    /// Returns the replica's status as one word, for operators, logs and metrics.
    pub fn doing(&self) -> &'static str {
        match (self.recovery.step(), self.present.phase()) {
            _ if self.checkpoints.has_diverged() => "diverged",
            // The replica's state may be stale until a quorum has reported its checkpoints after
            // startup.
            _ if self.recovery.is_starting_up() => "negotiating",
            (Some(RecoveryStep::Updating { .. }), _) => "updating",
            (Some(_), _) => "locating",
            _ if self.member.durable_state().amnesia.is_some() => "rejoining",
            _ if self.member.own_validator_index().is_none() => "watching",
            (None, ViewPhase::Changing { .. }) => "changing",
            (None, ViewPhase::Active) => "active",
        }
    }

    /// Returns the number of sequences for which votes are held. It is bounded by twice the window, plus one
    /// checkpoint per validator beyond the window.
    pub fn log_size(&self) -> usize {
        self.log.len() + self.checkpoints.votes().count()
    }

    /// Returns the total number of entries in all tables, to check the memory bound.
    pub fn size(&self) -> usize {
        let votes: usize = self
            .log
            .slots()
            .map(|s| s.prepares.len() + s.commits.len() + 1)
            .sum();
        let checkpoints: usize = self.checkpoints.votes().map(BTreeMap::len).sum();
        votes
            + checkpoints
            + self.present.latest_view_changes().len()
            + self.batches.total_entry_count()
            + self.member.durable_state().committed.len()
    }

    /// Returns the archived height that F + 1 validators, and so at least one correct validator, have
    /// reported.
    pub fn agreed_archived(&self) -> Sequence {
        self.archive.agreed_height()
    }

    /// Whether the chain is paused because the archive lags by `archive_bound` blocks. It waits rather than
    /// risk losing a block.
    pub fn is_waiting_for_the_archive(&self) -> bool {
        self.execution.last_executed_sequence().next()
            > self
                .archive
                .agreed_height()
                .plus(self.member.config().archive_bound)
    }

    /// Returns the last sequence of this epoch, if a validator set change is pending.
    pub fn epoch_end(&self) -> Option<Sequence> {
        self.agenda.epoch_end()
    }

    /// Returns the sequence at or below which the replica does not vote: its low water mark, or a later
    /// certified checkpoint whose state it does not have yet (PBFT section 4.4: min-s becomes h). Those
    /// sequences are decided, so a new vote could only help a conflicting proposal.
    fn last_sequence_closed_to_voting(&self) -> Sequence {
        let ahead = self
            .checkpoints
            .certificate_ahead_of_execution()
            .map_or(Sequence(0), |c| c.vote.sequence);
        self.member.durable_state().low().max(ahead)
    }

    /// Returns the highest sequence at which the replica may vote: the high water mark, limited by the end of
    /// the epoch and by the archive bound.
    pub(crate) fn highest_votable_sequence(&self) -> Sequence {
        let window = self.member.high_water_mark();
        let end = self.epoch_end().unwrap_or(Sequence(u64::MAX));
        let archive = self
            .archive
            .agreed_height()
            .plus(self.member.config().archive_bound);
        // `u64::MAX` has no successor, so a primary that proposed up to it would loop forever.
        let last = Sequence(u64::MAX - 1);

        let enforced = !injected!(self.member, WindowNotEnforced);
        if enforced {
            window.min(end).min(archive).min(last)
        } else {
            last
        }
    }
}

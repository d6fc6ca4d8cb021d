//! The replica: its parts, and the way of an input through them. `state/` has the parts, `handle/` what each
//! input does to those that it concerns; the other files here have what concerns all.
//!
//! Deliberately absent: I/O, a clock, randomness, any order that depends on memory. The same inputs lead to
//! the same outputs, bit by bit.

mod begin;
mod change;
mod handlers;
mod progress;
mod tick;

use std::collections::BTreeMap;

use crate::config::{Config, ConfigError};
use crate::durable::{Durable, Record};
use crate::handle::vote::VoteContext;
use crate::ids::{ChainId, Digest, Epoch, Sequence, Time, View};
use crate::io::{Input, Output, ViewCause};
use crate::message::Message;
use crate::signature::{PublicKey, Signer};
use crate::state::agenda::Agenda;
use crate::state::archive::Archive;
use crate::state::batches::Batches;
use crate::state::checkpoints::Checkpoints;
use crate::state::execution::Execution;
use crate::state::log::Log;
use crate::state::member::{Member, injected};
use crate::state::proposer::Proposer;
use crate::state::recovery::{Recovery, Step};
use crate::state::timers::Timers;
use crate::state::view::{Phase, PresentView};
use crate::validators::ValidatorSet;

/// A replica of one chain.
pub struct Rbft {
    pub(crate) member: Member,
    pub(crate) present: PresentView,
    pub(crate) log: Log,
    /// The conditions under which all of the log was looked at last.
    looked_at: Option<VoteContext>,
    pub(crate) batches: Batches,
    pub(crate) proposer: Proposer,
    pub(crate) execution: Execution,
    archive: Archive,
    pub(crate) checkpoints: Checkpoints,
    agenda: Agenda,
    pub(crate) recovery: Recovery,
    timers: Timers,
    /// How many views it has asked for since it began, and why the last one.
    last_turn: Option<(u64, ViewCause)>,
}

impl Rbft {
    /// A replica with this memory, which has executed up to its stable checkpoint. [`Input::Start`] begins
    /// it. Refused if nothing can run by the parameters.
    pub fn new(
        chain: ChainId,
        config: Config,
        own: (PublicKey, Box<dyn Signer>),
        durable: Durable,
    ) -> Result<Self, ConfigError> {
        config.check()?;
        let executed = durable.low();
        Ok(Self {
            present: PresentView::new(durable.view, durable.is_active(), durable.base),
            log: Log::default(),
            looked_at: None,
            batches: Batches::new(durable.set.faulty() + 1),
            proposer: Proposer::new(executed.next()),
            execution: Execution::new(executed),
            archive: Archive::new(durable.archived),
            checkpoints: Checkpoints::default(),
            agenda: Agenda::default(),
            recovery: Recovery::default(),
            timers: Timers::new(),
            last_turn: None,
            member: Member::new(chain, config, own, durable),
        })
    }

    /// Plants a bug, for tests of those who look for bugs.
    #[cfg(feature = "testing")]
    pub fn plant(&mut self, bug: Option<crate::bug::Bug>) {
        self.member.plant(bug);
    }

    /// Takes an input at a time, and returns the tasks that follow. Time never goes back: an earlier one
    /// counts as the last.
    pub fn step(&mut self, now: Time, input: Input) -> Vec<Output> {
        self.member.advance_to(now);
        match input {
            Input::Start { secret, change, batches } => self.start(secret, change, batches),
            Input::Tick => self.tick(),
            Input::Message(verified) => {
                let (from, message, digest) = verified.into_parts();
                self.receive(from, message, digest);
            }
            Input::FutureEpoch(from) => {
                if let Some(seat) = self.set().seat_of(&from) {
                    self.recovery_handler().hear_of_later(seat);
                }
            }
            Input::Submit(batch) => self.batch_handler().submit(batch),
            Input::BatchStored { digest, done } => {
                if self.batch_handler().store(digest, done) {
                    self.count_changes();
                }
            }
            Input::Executed { sequence, state, change, done } => {
                done.iter().for_each(|batch| self.batches.is_in_the_state(batch, sequence));
                self.has_executed(sequence, state, change);
            }
            Input::Archived(sequence) => self.has_archived(sequence),
            Input::VotesLost(nonce) => self.member.persist(Record::Amnesia(nonce)),
            Input::StateSynced { certificate, change, done } => self.has_updated(certificate, change, &done),
        }
        self.make_progress();
        self.member.take_outputs()
    }

    fn receive(&mut self, from: PublicKey, message: Message, digest: Option<Digest>) {
        match message {
            Message::Batch(batch) => {
                let digest = digest.unwrap_or_else(|| batch.digest());
                self.batch_handler().take(from, digest, batch);
            }
            Message::Stored(digests) => self.batch_handler().hear_stored(&from, &digests),
            Message::FetchBatches(digests) => self.answer_handler(from).batches(digests),
            Message::PrePrepare { proposal, vote } => self.propose_handler().take(proposal, vote),
            Message::Prepare(vote) | Message::Commit(vote) => self.vote_handler().take(vote),
            Message::Checkpoint { vote, persisted } => self.take_checkpoint(&from, vote, persisted),
            Message::Archived { epoch, persisted } => self.archive_handler().hear(&from, epoch, persisted),
            Message::ViewChange(change) => self.take_view_change(&from, change),
            Message::NewView(new_view) => self.take_new_view(new_view),
            Message::Negotiate { nonce, epoch, view } => self.answer_handler(from).view(nonce, epoch, view),
            Message::Negotiated { nonce, epoch, new_view } => {
                if let Some(newest) = self.recovery_handler().negotiated(from, nonce, epoch, new_view) {
                    self.take_new_view(newest);
                }
            }
            Message::RecoveryInit { nonce, epoch } => self.answer_handler(from).place(nonce, epoch),
            Message::Recovery { nonce, stable, executed: _ } => self.located(from, nonce, stable),
            Message::FetchPqc { from: first, to } => self.answer_handler(from).pqc(first, to),
            Message::Pqc(entries) => entries.into_iter().for_each(|entry| self.take_pqc(entry)),
        }
    }

    /// Does everything that the last input may have made possible.
    fn make_progress(&mut self) {
        let context = self.vote_context();
        if self.looked_at.replace(context) != Some(context) {
            self.log.touch_all();
        }
        let touched = self.log.touched();
        let mut votes = self.vote_handler();
        touched.into_iter().for_each(|sequence| votes.advance(sequence));
        votes.execute();
        self.propose_handler().propose();
    }

    pub(crate) fn vote_context(&self) -> VoteContext {
        VoteContext {
            epoch: self.epoch(),
            view: self.view(),
            active: self.present.is_active(),
            may_vote: self.takes_part(),
            floor: self.voting_floor(),
            high: self.high(),
        }
    }

    /// By when it wants to be ticked.
    pub fn next_deadline(&self) -> Option<Time> {
        let changing = match self.present.phase() {
            Phase::Changing { deadline } if self.takes_part() => deadline,
            _ => None,
        };
        // The primary is not to blame while the chain waits for its archive.
        let overdue =
            || self.batches.deadline().map(|at| at.max(self.timers.forward.at().unwrap_or_default()));
        let batches = if self.is_waiting_for_the_archive() { None } else { overdue() };
        let timers = [self.timers.resend.at(), self.timers.progress.at(), self.idle_deadline()];
        timers.into_iter().chain([changing, batches]).flatten().min()
    }

    /// When an idle primary proposes nothing; none if that is not to come, or is due already.
    fn idle_deadline(&self) -> Option<Time> {
        let (member, executed) = (&self.member, self.execution.executed());
        let proposes = self.present.is_active() && member.is_primary() && self.takes_part();
        let short = self.agenda.is_short_of_a_boundary(member, executed, self.archive.own());
        let wanted = if short { Some(member.now()) } else { self.agenda.wake_at() };
        let at = wanted?.max(self.proposer.idle_until(member.config()));
        (proposes && at > member.now() && self.proposer.has_all_executed(executed)).then_some(at)
    }

    /// How long a view has to bring something.
    fn timeout(&self) -> u64 {
        self.present.timeout(self.member.config())
    }

    /// Goes on by the chain parameters of a new epoch. `checkpoint_interval` is the same for good.
    pub fn set_parameters(&mut self, max_batches: usize, archive_bound: u64) {
        let config = self.member.config_mut();
        (config.max_batches, config.archive_bound) = (max_batches, archive_bound);
    }

    /// By the state of the last executed block a block is needed at this time, though there may be no
    /// batches; none if that is not so.
    pub fn set_wake_at(&mut self, at: Option<Time>) {
        self.agenda.set_wake_at(at);
    }

    /// The present epoch.
    pub fn epoch(&self) -> Epoch {
        self.member.epoch()
    }

    /// The present view: the one that it is in, or wishes for.
    pub fn view(&self) -> View {
        self.member.view()
    }

    /// The last sequence that was executed.
    pub fn executed(&self) -> Sequence {
        self.execution.executed()
    }

    /// Its stable checkpoint.
    pub fn stable(&self) -> Sequence {
        self.member.stable()
    }

    /// The validators of the present epoch.
    pub fn set(&self) -> &ValidatorSet {
        &self.member.durable().set
    }

    /// How many views it has asked for since it began, and why the last one.
    pub fn last_turn(&self) -> Option<(u64, ViewCause)> {
        self.last_turn
    }

    /// Whether it takes part, and may promise anything: it has a seat, remembers its promises, knows where
    /// the others are, and is not at odds with a quorum.
    pub fn takes_part(&self) -> bool {
        let silent = self.member.durable().amnesia.is_some() && !injected!(self.member, AmnesiacVotes);
        self.member.seat().is_some()
            && !silent
            && !self.checkpoints.has_diverged()
            && !self.recovery.is_lost()
    }

    /// Its occupation in a word, for people, logs and metrics.
    pub fn doing(&self) -> &'static str {
        match (self.recovery.step(), self.present.phase()) {
            _ if self.checkpoints.has_diverged() => "diverged",
            // Until it first knows where the others are, its state may be an old one.
            _ if self.recovery.is_lost() => "negotiating",
            (Some(Step::Updating { .. }), _) => "updating",
            (Some(_), _) => "locating",
            _ if self.member.durable().amnesia.is_some() => "rejoining",
            _ if self.member.seat().is_none() => "watching",
            (None, Phase::Changing { .. }) => "changing",
            (None, Phase::Active) => "active",
        }
    }

    /// Sequences that there are votes of. Never more than the window and what each seat may hold up beyond
    /// it.
    pub fn log_size(&self) -> usize {
        self.log.len() + self.checkpoints.votes().count()
    }

    /// Entries of all tables, for the bound on memory.
    pub fn size(&self) -> usize {
        let votes: usize = self.log.slots().map(|s| s.prepares.len() + s.commits.len() + 1).sum();
        let checkpoints: usize = self.checkpoints.votes().map(BTreeMap::len).sum();
        votes
            + checkpoints
            + self.present.changes().len()
            + self.batches.size()
            + self.member.durable().committed.len()
    }

    /// Up to where the chain is archived, by the word of one correct validator at least.
    pub fn agreed_archived(&self) -> Sequence {
        self.archive.agreed()
    }

    /// Whether the chain waits rather than lose a block.
    pub fn is_waiting_for_the_archive(&self) -> bool {
        self.execution.executed().next() > self.archive.agreed().plus(self.member.config().archive_bound)
    }

    /// The last sequence of this epoch, if a change of validators is due.
    pub fn epoch_end(&self) -> Option<Sequence> {
        self.agenda.epoch_end()
    }

    /// Up to where it votes for nothing (PBFT section 4.4: min-s is the new h): its own checkpoint, and a
    /// later one that it has the proof of, though not the state yet. Sequences below that are decided, and a
    /// vote for one could only be for something else.
    fn voting_floor(&self) -> Sequence {
        let ahead = self.checkpoints.ahead().map_or(Sequence(0), |c| c.vote.sequence);
        self.member.durable().low().max(ahead)
    }

    /// The last sequence that it votes for.
    pub(crate) fn high(&self) -> Sequence {
        let window = self.member.window_end();
        let end = self.epoch_end().unwrap_or(Sequence(u64::MAX));
        let archive = self.archive.agreed().plus(self.member.config().archive_bound);
        // The last number of all has none after it: who proposed up to it would never be done.
        let last = Sequence(u64::MAX - 1);
        let enforced = !injected!(self.member, WindowNotEnforced);
        if enforced { window.min(end).min(archive).min(last) } else { last }
    }
}

//! Batches: taken in, stored, told of, forwarded, asked for, and dropped (the white paper; PBFT section 4.1
//! for what waits too long).

use std::collections::{BTreeMap, BTreeSet};

use crate::durable::Durable;
use crate::ids::{Digest, Seat, Sequence, Time};
use crate::io::{Output, To};
use crate::message::{MAX_DIGESTS, Message};
use crate::proposal::{Batch, Proposal};
use crate::signature::PublicKey;
use crate::state::archive::Archive;
use crate::state::batch_entry::Account;
use crate::state::batches::{Batches, Offered};
use crate::state::execution::Execution;
use crate::state::log::Log;
use crate::state::member::{Member, injected};
use crate::state::timers::Timers;
use crate::state::view::PresentView;

/// Batches that are forwarded in one go; after so many there is a pause.
const FORWARDED_AT_ONCE: usize = 64;

/// The outcome of a look at what has waited too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Overdue {
    /// Nothing has.
    Nothing,
    /// Something was forwarded. It may be committed, and this replica behind the others.
    Forwarded,
    /// The primary has passed something over.
    PassedOver,
}

/// Does all that concerns batches.
pub(crate) struct BatchHandler<'a> {
    pub(crate) member: &'a mut Member,
    pub(crate) present: &'a PresentView,
    pub(crate) log: &'a mut Log,
    pub(crate) batches: &'a mut Batches,
    pub(crate) timers: &'a mut Timers,
    pub(crate) execution: &'a Execution,
    pub(crate) archive: &'a Archive,
}

impl BatchHandler<'_> {
    /// A validator has sent one.
    pub(crate) fn take(&mut self, from: PublicKey, digest: Digest, batch: Batch) {
        let account = if from == batch.origin { Account::Made(from) } else { Account::Forwarded(from) };
        // A sender without a seat has no account.
        let member = self.member.durable().set.seat_of(&from).is_some();
        let room = if member { self.member.config().batches_per_seat } else { 0 };
        match self.batches.offer(digest, account, room) {
            Offered::New => {}
            Offered::Full if self.is_wanted(&digest) => self.batches.lend(digest),
            Offered::Full | Offered::Known => return,
        }
        // A replica that is behind always lacks some. It would else have each of them from all holders.
        if self.is_wanted(&digest) {
            self.batches.reset_tries();
        }
        self.member.push(Output::StoreBatch(digest, batch));
    }

    /// Whether somebody has proposed it, or it is committed.
    fn is_wanted(&self, batch: &Digest) -> bool {
        self.log.lists(batch) || self.member.durable().committed.lists(batch) || self.may_bring(batch)
    }

    /// Clients of this replica have handed one in.
    pub(crate) fn submit(&mut self, batch: Batch) {
        let digest = batch.digest();
        let account = Account::Made(self.member.key());
        match self.batches.offer(digest, account, self.member.config().batches_per_seat) {
            Offered::New => self.member.push(Output::StoreBatch(digest, batch)),
            // One that is known may be over already: only what is handed in again later gets a place of its
            // own.
            Offered::Full | Offered::Known => self.member.push(Output::Busy(digest)),
        }
    }

    /// Handles a batch that is on disk now: reports it to the others, and sends them the batch if it is this
    /// replica's own. Drops a batch that the state has executed and no proposal lists. Returns true if a new
    /// view may have waited for it.
    pub(crate) fn store(&mut self, digest: Digest, done: bool) -> bool {
        let now = self.member.now();
        let deadline = now.plus(self.present.timeout(self.member.config()));
        let Some(account) = self.batches.stored(&digest, now, deadline) else {
            self.member.push(Output::DropBatch(digest));
            return false;
        };
        if done && !self.is_listed(&digest) && !self.may_bring(&digest) {
            // Without an owner it would stay until the chain goes on, however many there are of them.
            self.batches.remove(&digest);
            self.member.push(Output::DropBatch(digest));
            return false;
        }
        if done {
            self.batches.is_in_the_state(&digest, self.execution.executed());
        }
        if account == Account::Made(self.member.key()) {
            self.member.push(Output::SendBatch { to: To::All, digest });
        }
        self.log.is_stored(&digest);
        self.batches.refresh_ready(&digest, self.log);
        self.member.send(To::All, Message::Stored(vec![digest]));
        self.may_bring(&digest)
    }

    /// Another seat says that it has these.
    pub(crate) fn hear_stored(&mut self, from: &PublicKey, digests: &[Digest]) {
        let Some(seat) = self.member.durable().set.seat_of(from) else { return };
        let enough = self.batches.report(seat, digests, self.member.config().reports_per_seat());
        enough.iter().for_each(|digest| self.batches.refresh_ready(digest, self.log));
    }

    /// Reports the batches on disk that are not committed, for a primary that may not have heard.
    pub(crate) fn repeat_stored(&mut self) {
        let waiting: Vec<Digest> = self.batches.waiting().copied().collect();
        for some in waiting.chunks(MAX_DIGESTS) {
            self.member.send(To::All, Message::Stored(some.to_vec()));
        }
    }

    /// Forwards batches that have waited too long to everybody, also while this replica wishes for another
    /// view alone. A batch that was the first of its account then, and is still the second time, is the
    /// primary's fault, if a quorum says that it has it: fewer may be adversaries and one that they have told
    /// of it. Each waits until `next` then.
    pub(crate) fn forward_overdue(&mut self, next: Time) -> Overdue {
        let now = self.member.now();
        if !self.timers.forward.is_due(now) {
            return Overdue::Nothing;
        }
        let overdue = self.batches.overdue(now, next, FORWARDED_AT_ONCE);
        if overdue.len() == FORWARDED_AT_ONCE {
            self.timers.forward.set(now.plus(self.member.config().resend_ms));
        }
        let (enough, active) = (self.member.quorum(), self.present.is_active());
        let is_blamed = |(digest, passed_over): &(Digest, bool)| {
            *passed_over && active && self.batches.reports(digest) >= enough
        };
        let (blamed, forwarded): (Vec<_>, Vec<_>) = overdue.into_iter().partition(is_blamed);
        let forwarded: Vec<Digest> = forwarded.into_iter().map(|(digest, _)| digest).collect();
        forwarded.iter().for_each(|digest| self.forward(*digest));
        let outcome = match (blamed.is_empty(), forwarded.is_empty()) {
            (false, _) => Overdue::PassedOver,
            (true, false) => Overdue::Forwarded,
            (true, true) => Overdue::Nothing,
        };
        if !forwarded.is_empty() {
            self.member.send(To::All, Message::Stored(forwarded));
        }
        outcome
    }

    /// A batch goes to everybody who has not said that it is there.
    fn forward(&mut self, digest: Digest) {
        let has: BTreeSet<Seat> = self.batches.reporters(&digest).chain(self.member.seat()).collect();
        let set = &self.member.durable().set;
        let lack = set.seats().filter(|seat| !has.contains(seat));
        let keys: Vec<PublicKey> = lack.filter_map(|seat| set.key(seat).copied()).collect();
        for key in keys {
            self.member.push(Output::SendBatch { to: To::One(key), digest });
        }
    }

    /// Asks for batches that are not here: of what is proposed or committed, or of what a view may begin
    /// with. Now and then: each answer is a body.
    pub(crate) fn fetch(&mut self) {
        if !self.timers.fetch.is_due(self.member.now()) {
            return;
        }
        let missing = self.missing();
        if missing.is_empty() {
            return self.batches.reset_tries();
        }
        self.timers.fetch.set(self.member.now().plus(self.member.config().resend_ms));
        let (tries, round) = self.batches.lack_again();
        // Asks for all of them: one that cannot be had must not delay the others.
        let mut asked: BTreeMap<Option<Seat>, Vec<Digest>> = BTreeMap::new();
        for digest in missing {
            let known: Vec<Seat> = self.batches.reporters(&digest).collect();
            if known.is_empty() {
                asked.entry(None).or_default().push(digest);
            }
            // One of those that have it, by their word; twice as many each time that they do not answer.
            let count = 1usize.checked_shl(tries).unwrap_or(usize::MAX).min(known.len());
            let from = usize::from(digest.0[0]).wrapping_add(round);
            let first = from.checked_rem(known.len()).unwrap_or(0);
            for seat in known.iter().cycle().skip(first).take(count) {
                asked.entry(Some(*seat)).or_default().push(digest);
            }
        }
        for (seat, digests) in asked {
            let key = seat.and_then(|seat| self.member.durable().set.key(seat)).copied();
            let to = key.map_or(To::All, To::One);
            for some in digests.chunks(MAX_DIGESTS) {
                self.member.send(to, Message::FetchBatches(some.to_vec()));
            }
        }
    }

    /// Batches that are needed and were never seen.
    fn missing(&self) -> BTreeSet<Digest> {
        let next = self.execution.handed_out().next();
        let committed = self.member.durable().committed.range(next..).map(|(_, c)| &c.proposal);
        let needed = self.log.proposals().chain(committed).chain(self.may_begin_with());
        needed.flat_map(|p| &p.batches).filter(|d| !self.batches.knows(d)).copied().collect()
    }

    /// A batch is needed until its block is stable, executed and archived.
    pub(crate) fn forget(&mut self) {
        let early = injected!(self.member, EarlyBatchDrop);
        // A replica that can't look at the archive goes by the others' word.
        let archived = self.archive.own().max(self.archive.agreed());
        let up_to = if early {
            self.execution.handed_out()
        } else {
            self.member.stable().min(self.execution.executed()).min(archived)
        };
        for digest in self.batches.over(up_to) {
            if early || !(self.is_listed(&digest) || self.may_bring(&digest)) {
                self.batches.remove(&digest);
                self.member.push(Output::DropBatch(digest));
            }
        }
    }

    /// Batches that were taken for the sake of a proposal go, if that is gone.
    pub(crate) fn give_back(&mut self) {
        for digest in self.batches.lent() {
            if !self.is_listed(&digest) {
                self.batches.give_back(&digest);
                self.member.push(Output::DropBatch(digest));
            }
        }
    }

    /// The present view's log goes, up to a sequence. A proposal from there may be proposed again, unless it
    /// is committed.
    pub(crate) fn forget_log(&mut self, up_to: Sequence) {
        for digest in self.log.forget(up_to) {
            self.batches.refresh_ready(&digest, self.log);
        }
    }

    /// Whether a batch is one of what it voted for last, at any sequence above the stable checkpoint, or may
    /// vote for now. Somebody may propose again what was committed long ago.
    pub(crate) fn is_listed(&self, digest: &Digest) -> bool {
        let Durable { accepted, prepared, committed, .. } = self.member.durable();
        self.log.lists(digest) || accepted.lists(digest) || prepared.lists(digest) || committed.lists(digest)
    }

    /// Whether it is to begin the view that it waits for.
    fn is_to_begin(&self) -> bool {
        !self.present.is_active() && self.member.is_primary()
    }

    /// Proposals that the next view may begin with: others have seen them prepared.
    fn may_begin_with(&self) -> impl Iterator<Item = &Proposal> {
        let (begins, view, low) = (self.is_to_begin(), self.member.view(), self.member.stable());
        let wishes = self.present.changes().values().filter(move |c| begins && c.view == view);
        let proposals = wishes.flat_map(|c| &c.prepared).map(|p| &p.proposal);
        proposals.filter(move |p| p.sequence > low)
    }

    /// Whether the view that it is to begin may bring a batch.
    fn may_bring(&self, batch: &Digest) -> bool {
        self.is_to_begin() && self.present.changes().bring(batch)
    }
}

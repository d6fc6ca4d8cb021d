//! Receives, stores, announces, forwards, fetches and prunes batches. Follows the white paper, and PBFT
//! section 4.1 for requests that time out.

use std::collections::{BTreeMap, BTreeSet};

use crate::durable::Durable;
use crate::ids::{Digest, Seat, Sequence, Time};
use crate::io::{Output, To};
use crate::message::{MAX_DIGESTS, Message};
use crate::proposal::{Batch, Proposal};
use crate::signature::PublicKey;
use crate::state::archive::ArchivedHeights;
use crate::state::batch_entry::BatchQuotaSource;
use crate::state::batches::{BatchAdmissionOutcome, BatchTracker};
use crate::state::execution::ExecutionProgress;
use crate::state::log::ConsensusMessageLog;
use crate::state::member::{ReplicaContext, injected};
use crate::state::timers::Timers;
use crate::state::view::CurrentView;

/// Maximum number of overdue batches that a replica forwards to its peers at once. After forwarding
/// this many, it waits `resend_ms` before forwarding more.
const MAX_BATCHES_FORWARDED_PER_ROUND: usize = 64;

/// Result of checking for overdue batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OverdueBatchOutcome {
    /// No batch is overdue.
    Nothing,
    /// Batches were forwarded. They may already be committed, if this replica is lagging.
    Forwarded,
    /// The primary skipped a batch that it should have proposed.
    PassedOver,
}

/// Handles all inputs and messages that concern batches.
pub(crate) struct BatchHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) present: &'a CurrentView,
    pub(crate) log: &'a mut ConsensusMessageLog,
    pub(crate) batches: &'a mut BatchTracker,
    pub(crate) timers: &'a mut Timers,
    pub(crate) execution: &'a ExecutionProgress,
    pub(crate) archive: &'a ArchivedHeights,
}

impl BatchHandler<'_> {
    /// Handles a batch received from a peer. Asks the engine to store the batch if it is within the
    /// sender's quota or a proposal needs it.
    pub(crate) fn on_batch(&mut self, from: PublicKey, digest: Digest, batch: Batch) {
        let account = if from == batch.origin {
            BatchQuotaSource::Made(from)
        } else {
            BatchQuotaSource::Forwarded(from)
        };
        // A peer that is not a validator of the current epoch gets a batch quota of zero.
        let is_validator = self.member.durable_state().set.seat_of(&from).is_some();
        let quota = if is_validator {
            self.member.config().batches_per_seat
        } else {
            0
        };

        match self.batches.accept_within_quota(digest, account, quota) {
            BatchAdmissionOutcome::New => {}
            BatchAdmissionOutcome::Full if self.is_needed_by_a_proposal(&digest) => {
                self.batches.accept_over_quota(digest)
            }
            BatchAdmissionOutcome::Full | BatchAdmissionOutcome::Known => return,
        }

        // Each fetch round that yields nothing doubles the number of peers asked for a batch. A
        // missing batch has now arrived, so go back to asking one peer. Without this reset, a
        // lagging replica, which always lacks some batches, would end up fetching each batch from
        // every peer that has it.
        if self.is_needed_by_a_proposal(&digest) {
            self.batches.reset_failed_fetch_rounds();
        }
        self.member.push_output(Output::StoreBatch(digest, batch));
    }

    /// Whether a proposal, a committed block or a pending new view lists the batch.
    fn is_needed_by_a_proposal(&self, batch: &Digest) -> bool {
        self.log.lists_batch(batch)
            || self.member.durable_state().committed.lists(batch)
            || self.may_repropose(batch)
    }

    /// Handles a batch of requests from this replica's own clients.
    pub(crate) fn submit_own_batch(&mut self, batch: Batch) {
        let digest = batch.digest();
        let account = BatchQuotaSource::Made(self.member.key());
        match self.batches.accept_within_quota(
            digest,
            account,
            self.member.config().batches_per_seat,
        ) {
            BatchAdmissionOutcome::New => {
                self.member.push_output(Output::StoreBatch(digest, batch))
            }
            // Also reject a batch that this replica already holds, because it may have been
            // committed. Its requests are ordered again only if they are resubmitted later.
            BatchAdmissionOutcome::Full | BatchAdmissionOutcome::Known => {
                self.member.push_output(Output::Busy(digest))
            }
        }
    }

    /// Handles a batch that has reached the disk: announces it to the peers, and sends them its body if this
    /// replica created it. Drops it instead if it is already executed and no proposal lists it.
    ///
    /// Returns true if a pending `NewView` may have been waiting for the batch.
    pub(crate) fn on_batch_stored(&mut self, digest: Digest, is_executed: bool) -> bool {
        let now = self.member.now();
        let deadline = now.plus(self.present.timeout(self.member.config()));
        let Some(account) = self.batches.mark_stored(&digest, now, deadline) else {
            self.member.push_output(Output::DropBatch(digest));
            return false;
        };

        if is_executed && !self.is_listed_in_a_proposal(&digest) && !self.may_repropose(&digest) {
            // Drop the batch now. An executed batch counts against no peer's quota, so any number
            // of them could otherwise pile up until the chain advances.
            self.batches.remove(&digest);
            self.member.push_output(Output::DropBatch(digest));
            return false;
        }

        if is_executed {
            self.batches
                .mark_executed(&digest, self.execution.last_executed_sequence());
        }
        if account == BatchQuotaSource::Made(self.member.key()) {
            self.member.push_output(Output::SendBatch {
                to: To::All,
                digest,
            });
        }

        self.log.on_batch_stored(&digest);
        self.batches.refresh_proposable(&digest, self.log);
        self.member.send(To::All, Message::Stored(vec![digest]));
        self.may_repropose(&digest)
    }

    /// Handles `Stored`: records that the sender has these batches on disk.
    pub(crate) fn record_peer_stored_batches(&mut self, from: &PublicKey, digests: &[Digest]) {
        let Some(seat) = self.member.durable_state().set.seat_of(from) else {
            return;
        };
        let enough = self.batches.record_stored_by_peer(
            seat,
            digests,
            self.member.config().reports_per_seat(),
        );
        enough
            .iter()
            .for_each(|digest| self.batches.refresh_proposable(digest, self.log));
    }

    /// Announces all stored, uncommitted batches again, in case the primary missed the first announcement.
    pub(crate) fn reannounce_stored_batches(&mut self) {
        let waiting: Vec<Digest> = self.batches.batches_awaiting_commit().copied().collect();
        for chunk in waiting.chunks(MAX_DIGESTS) {
            self.member.send(To::All, Message::Stored(chunk.to_vec()));
        }
    }

    /// Forwards overdue batches to the peers that lack them, even during a view change, and moves their
    /// deadline to `next`.
    ///
    /// Returns `OverdueBatchOutcome::PassedOver`, which blames the primary, if a batch was the oldest in its
    /// sender's queue at two timeouts in a row and a quorum reports having it. That batch is not
    /// forwarded. Less than a quorum proves nothing: the reports could come from F faulty replicas
    /// and the one correct replica that they sent the batch to.
    pub(crate) fn forward_overdue_batches(&mut self, next: Time) -> OverdueBatchOutcome {
        let now = self.member.now();
        if !self.timers.forward.is_due(now) {
            return OverdueBatchOutcome::Nothing;
        }

        let overdue = self.batches.collect_overdue_and_reset_deadlines(
            now,
            next,
            MAX_BATCHES_FORWARDED_PER_ROUND,
        );
        if overdue.len() == MAX_BATCHES_FORWARDED_PER_ROUND {
            self.timers
                .forward
                .set(now.plus(self.member.config().resend_ms));
        }

        let quorum = self.member.quorum();
        let active = self.present.is_active();
        let is_blamed = |(digest, passed_over): &(Digest, bool)| {
            *passed_over && active && self.batches.count_validators_with_batch(digest) >= quorum
        };
        let (blamed, forwarded): (Vec<_>, Vec<_>) = overdue.into_iter().partition(is_blamed);
        let forwarded: Vec<Digest> = forwarded.into_iter().map(|(digest, _)| digest).collect();
        forwarded
            .iter()
            .for_each(|digest| self.forward_batch(*digest));

        let outcome = match (blamed.is_empty(), forwarded.is_empty()) {
            (false, _) => OverdueBatchOutcome::PassedOver,
            (true, false) => OverdueBatchOutcome::Forwarded,
            (true, true) => OverdueBatchOutcome::Nothing,
        };
        if !forwarded.is_empty() {
            self.member.send(To::All, Message::Stored(forwarded));
        }
        outcome
    }

    /// Sends a batch to every validator that has not reported having it.
    fn forward_batch(&mut self, digest: Digest) {
        let holders: BTreeSet<Seat> = self
            .batches
            .peers_with_batch(&digest)
            .chain(self.member.own_validator_index())
            .collect();
        let set = &self.member.durable_state().set;
        let lack = set.seats().filter(|seat| !holders.contains(seat));
        let keys: Vec<PublicKey> = lack.filter_map(|seat| set.key(seat).copied()).collect();

        for key in keys {
            self.member.push_output(Output::SendBatch {
                to: To::One(key),
                digest,
            });
        }
    }

    /// Requests the missing batches of proposals, committed blocks and a pending new view. Runs at most once
    /// per `resend_ms`, because each response is a whole batch.
    pub(crate) fn fetch_missing_batches(&mut self) {
        if !self.timers.fetch.is_due(self.member.now()) {
            return;
        }

        let missing = self.missing_batches();
        if missing.is_empty() {
            return self.batches.reset_failed_fetch_rounds();
        }

        self.timers
            .fetch
            .set(self.member.now().plus(self.member.config().resend_ms));
        let (tries, round) = self.batches.next_fetch_round();

        // Request all missing batches at once, so that an unavailable batch does not delay the
        // others.
        let mut requests: BTreeMap<Option<Seat>, Vec<Digest>> = BTreeMap::new();
        for digest in missing {
            let holders: Vec<Seat> = self.batches.peers_with_batch(&digest).collect();
            if holders.is_empty() {
                requests.entry(None).or_default().push(digest);
            }

            // Ask one peer that reported the batch, and twice as many after each round without a response.
            let count = 1usize
                .checked_shl(tries)
                .unwrap_or(usize::MAX)
                .min(holders.len());
            let from = usize::from(digest.0[0]).wrapping_add(round);
            let first = from.checked_rem(holders.len()).unwrap_or(0);
            for seat in holders.iter().cycle().skip(first).take(count) {
                requests.entry(Some(*seat)).or_default().push(digest);
            }
        }

        for (seat, digests) in requests {
            let key = seat
                .and_then(|seat| self.member.durable_state().set.key(seat))
                .copied();
            let to = key.map_or(To::All, To::One);
            for chunk in digests.chunks(MAX_DIGESTS) {
                self.member.send(to, Message::FetchBatches(chunk.to_vec()));
            }
        }
    }

    /// Returns the batches that are needed but have not been received.
    fn missing_batches(&self) -> BTreeSet<Digest> {
        let next = self.execution.last_dispatched_sequence().next();
        let committed = self
            .member
            .durable_state()
            .committed
            .range(next..)
            .map(|(_, c)| &c.proposal);
        let needed = self
            .log
            .proposals()
            .chain(committed)
            .chain(self.reproposal_candidates());

        needed
            .flat_map(|p| &p.batches)
            .filter(|d| !self.batches.has_received(d))
            .copied()
            .collect()
    }

    /// Drops batches whose blocks are covered by the stable checkpoint, executed and archived.
    pub(crate) fn prune_archived_batches(&mut self) {
        let early = injected!(self.member, EarlyBatchDrop);
        // If this replica cannot reach the archive, its own archived height lags. It then relies on
        // the height that F + 1 validators have reported.
        let archived = self.archive.own_height().max(self.archive.agreed_height());
        let up_to = if early {
            self.execution.last_dispatched_sequence()
        } else {
            self.member
                .stable_sequence()
                .min(self.execution.last_executed_sequence())
                .min(archived)
        };

        for digest in self.batches.batches_committed_up_to(up_to) {
            if early || !(self.is_listed_in_a_proposal(&digest) || self.may_repropose(&digest)) {
                self.batches.remove(&digest);
                self.member.push_output(Output::DropBatch(digest));
            }
        }
    }

    /// Drops the batches that exceeded their sender's quota and were accepted only because a
    /// proposal needed them, if no proposal lists them any more.
    pub(crate) fn drop_unneeded_over_quota_batches(&mut self) {
        for digest in self.batches.over_quota_batches() {
            if !self.is_listed_in_a_proposal(&digest) {
                self.batches.evict(&digest);
                self.member.push_output(Output::DropBatch(digest));
            }
        }
    }

    /// Truncates the current view's log up to and including `up_to`. Its uncommitted batches can then be
    /// proposed again.
    pub(crate) fn truncate_log(&mut self, up_to: Sequence) {
        for digest in self.log.prune(up_to) {
            self.batches.refresh_proposable(&digest, self.log);
        }
    }

    /// Whether the current view's log, or an accepted, prepared or committed proposal above the stable
    /// checkpoint, lists the batch. A primary may list a batch again that was committed long ago.
    pub(crate) fn is_listed_in_a_proposal(&self, digest: &Digest) -> bool {
        let Durable {
            accepted,
            prepared,
            committed,
            ..
        } = self.member.durable_state();
        self.log.lists_batch(digest)
            || accepted.lists(digest)
            || prepared.lists(digest)
            || committed.lists(digest)
    }

    /// Whether a view change is in progress and this replica is the new primary.
    fn is_primary_of_pending_view(&self) -> bool {
        !self.present.is_active() && self.member.is_primary()
    }

    /// On the new primary, returns the prepared proposals in the `ViewChange` messages for its view. The new
    /// view may have to propose them again.
    fn reproposal_candidates(&self) -> impl Iterator<Item = &Proposal> {
        let is_new_primary = self.is_primary_of_pending_view();
        let view = self.member.view();
        let low = self.member.stable_sequence();
        let view_changes = self
            .present
            .latest_view_changes()
            .values()
            .filter(move |c| is_new_primary && c.view == view);
        let proposals = view_changes.flat_map(|c| &c.prepared).map(|p| &p.proposal);
        proposals.filter(move |p| p.sequence > low)
    }

    /// Whether this replica is the new primary and its view may have to propose the batch again.
    fn may_repropose(&self, batch: &Digest) -> bool {
        self.is_primary_of_pending_view() && self.present.latest_view_changes().lists_batch(batch)
    }
}

//! View changes, based on signed `ViewChange` and `NewView` messages (PBFT section 4.4).

use crate::durable::Record;
use crate::ids::{Epoch, Seat, Sequence, View};
use crate::io::To;
use crate::message::{Message, NewView, Prepared, ViewChange};
use crate::outcome::NewViewPlan;
use crate::signature::PublicKey;
use crate::state::archive::ArchivedHeights;
use crate::state::batches::BatchTracker;
use crate::state::member::{PostponedStep, ReplicaContext, injected};
use crate::state::view::{CurrentView, ViewPhase};

/// Sends this replica's `ViewChange` and tallies those of all validators.
pub(crate) struct ViewHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) present: &'a mut CurrentView,
    pub(crate) batches: &'a BatchTracker,
    pub(crate) archive: &'a ArchivedHeights,
    pub(crate) may_vote: bool,
}

/// Result of tallying `ViewChange` messages.
pub(crate) enum ViewChangeTally {
    /// This replica has nothing to do yet.
    Waits,
    /// This replica is the new primary, but has no quorum of `ViewChange` messages whose batches are all
    /// stored locally.
    Lacks,
    /// This replica is the new primary, and starts the view with this message.
    Begins(NewView),
}

impl ViewHandler<'_> {
    /// Moves to a later view and persists that, so that the replica never returns to an earlier view, even
    /// after a restart. Returns false if `view` is not later or the replica may not vote.
    pub(crate) fn advance_view(&mut self, view: View) -> bool {
        if view <= self.member.view() || !self.may_vote {
            return false;
        }

        let epoch = self.member.epoch();
        if injected!(self.member, ViewGoesBack) {
            self.member
                .apply_without_persisting(&Record::View { epoch, view });
        } else {
            self.member.persist(Record::View { epoch, view });
        }
        self.present.start_view_change(view);
        true
    }

    /// Signs and broadcasts a `ViewChange` for the current view. Returns false if the replica may not vote, or the
    /// signature is not ready.
    pub(crate) fn broadcast_view_change(&mut self) -> bool {
        let Some(seat) = self.member.own_validator_index().filter(|_| self.may_vote) else {
            return false;
        };

        let epoch = self.member.epoch();
        let view = self.member.view();
        let durable = self.member.durable_state();
        let above = durable
            .prepared
            .range(self.member.stable_sequence().next()..);
        let own = above
            .map(|(_, (prepared, _))| prepared)
            .filter(|p| p.certificate.vote.epoch == epoch);
        let mut prepared: Vec<Prepared> = own.cloned().collect();
        if injected!(self.member, ForgottenPrepared) {
            prepared.pop();
        }

        let stable = durable.stable.clone();
        let mut change = ViewChange {
            epoch,
            view,
            stable,
            prepared,
            seat,
            signature: [0; 64],
        };
        let bytes = change.signing_bytes(self.member.chain());
        let Some(signature) = self.member.sign(&bytes, PostponedStep::ViewChange) else {
            return false;
        };
        change.signature = signature;

        self.present.record_view_change(change.clone());
        self.member.send(To::All, Message::ViewChange(change));
        true
    }

    /// Handles a `ViewChange`. Returns false if it is stale or does not fit the current epoch.
    pub(crate) fn on_view_change(&mut self, from: &PublicKey, change: ViewChange) -> bool {
        if change.epoch < self.member.epoch() {
            self.send_current_epoch(change.epoch, change.seat);
            return false;
        }
        if !self.is_consistent_with_epoch(&change) {
            return false;
        }

        let begun = self.present.is_active() && change.view <= self.member.view();
        if begun || change.view < self.member.view() {
            // The sender missed the `NewView`, so resend it.
            let durable = self.member.durable_state();
            if let Some(new_view) = durable.new_view.clone().filter(|_| begun)
                // Resend the `NewView` only if the `ViewChange` came directly from its signer.
                // Otherwise every copy that another peer relays would trigger another response.
                && durable.set.key(change.seat) == Some(from)
            {
                self.member.send(To::One(*from), Message::NewView(new_view));
            }
            return false;
        }

        self.present
            .start_minority_view_change_timer(self.member.now());
        // Return true for a duplicate too: the first copy had no effect if it arrived during recovery.
        if self
            .present
            .latest_view_changes()
            .get(change.seat)
            .is_none_or(|known| known.view < change.view)
        {
            self.present.record_view_change(change);
        }
        true
    }

    /// Reports the current epoch to a validator that sent a `ViewChange` for a past one.
    fn send_current_epoch(&mut self, theirs: Epoch, seat: Seat) {
        if let Some(key) = self
            .member
            .durable_state()
            .sets
            .get(theirs)
            .and_then(|set| set.key(seat))
            .copied()
        {
            self.member.send(
                To::One(key),
                self.archive.own_height_message(self.member.epoch()),
            );
        }
    }

    /// Whether a `ViewChange` is consistent with the current epoch. Its checkpoint must lie in this
    /// epoch or be the last block before it, and all its prepared proposals must lie within the
    /// window of sequences above that checkpoint.
    fn is_consistent_with_epoch(&self, change: &ViewChange) -> bool {
        let base = self.member.durable_state().base;
        let stable = change
            .stable
            .as_ref()
            .map_or(Sequence(0), |c| c.vote.sequence);
        let low = stable.max(base);
        let high = low.plus(self.member.config().window());
        let within = |p: &Prepared| low < p.proposal.sequence && p.proposal.sequence <= high;

        let is_current_epoch = change
            .stable
            .as_ref()
            .is_none_or(|c| c.vote.epoch == self.member.epoch());
        let fits = if is_current_epoch {
            stable >= base
        } else {
            stable == base
        };
        fits && change.prepared.iter().all(within)
    }

    /// Returns the smallest later view requested, once F + 1 validators request later views (PBFT section
    /// 4.5.2). At least one of them is correct.
    pub(crate) fn view_to_join(&self) -> Option<View> {
        let own = self.member.view();
        let later = || {
            self.present
                .latest_view_changes()
                .values()
                .map(|c| c.view)
                .filter(|view| *view > own)
        };
        later()
            .min()
            .filter(|_| later().count() > self.member.durable_state().set.faulty())
    }

    /// Decides whether to join a view change that fewer than F + 1 validators have been requesting
    /// for a long time. Each join lengthens the wait before the next.
    pub(crate) fn decide_to_join_minority_view_change(&mut self) -> bool {
        let config = self.member.config();
        let now = self.member.now();
        let follows = self.may_vote && self.present.should_join_minority_view_change(config, now);
        if follows {
            self.present.record_joined_minority_view_change(config, now);
        }
        follows
    }

    /// Tallies the `ViewChange` messages received so far.
    ///
    /// Starts the view-change timer once a quorum has asked for this view or a later one. On the new primary,
    /// returns a signed `NewView` as soon as a quorum for this view can be chosen whose batches are all
    /// stored locally.
    pub(crate) fn tally_view_changes(&mut self) -> ViewChangeTally {
        let ViewPhase::Changing { deadline } = self.present.phase() else {
            return ViewChangeTally::Waits;
        };

        let view = self.member.view();
        // Count requests for later views too. Their senders have abandoned this view, and without them the
        // timer might never start.
        let request_count = self
            .present
            .latest_view_changes()
            .values()
            .filter(|c| c.view >= view)
            .count();
        if request_count >= self.member.quorum() && deadline.is_none() {
            let timeout = self.present.timeout(self.member.config());
            self.present
                .set_new_view_deadline(self.member.now().plus(timeout));
        }

        if !self.member.is_primary() || !self.may_vote {
            return ViewChangeTally::Waits;
        }
        let Some(changes) = self.choose_view_changes() else {
            return ViewChangeTally::Lacks;
        };

        let mut new_view = NewView {
            epoch: self.member.epoch(),
            view,
            changes,
            signature: [0; 64],
        };
        let bytes = new_view.signing_bytes(self.member.chain());
        let Some(signature) = self.member.sign(&bytes, PostponedStep::NewView) else {
            return ViewChangeTally::Waits;
        };
        new_view.signature = signature;
        ViewChangeTally::Begins(new_view)
    }

    /// Chooses a quorum of `ViewChange` messages (the set V) whose resulting proposals have all their batches
    /// stored locally. Returns `None` if too few messages remain.
    ///
    /// The choice is safe, because every quorum of messages includes every committed proposal. The
    /// choice is needed, because a faulty replica may prove a prepared proposal whose batches no
    /// correct replica has, and a view that started with that proposal would stall.
    fn choose_view_changes(&self) -> Option<Vec<ViewChange>> {
        let view = self.member.view();
        let quorum = self.member.quorum();
        let mut candidates: Vec<&ViewChange> = self
            .present
            .latest_view_changes()
            .values()
            .filter(|c| c.view == view)
            .collect();
        let stable = |c: &ViewChange| c.stable.as_ref().map(|c| c.vote.sequence);
        // Prefer the latest checkpoints, which leave the fewest proposals to repeat.
        candidates.sort_by_key(|c| (std::cmp::Reverse(stable(c)), c.seat));

        while candidates.len() >= quorum {
            let mut chosen: Vec<ViewChange> = candidates
                .iter()
                .take(quorum)
                .map(|c| (*c).clone())
                .collect();
            chosen.sort_by_key(|c| c.seat);

            let plan = NewViewPlan::of(
                self.member.epoch(),
                self.member.durable_state().base,
                &chosen,
            );
            let mut proposals = plan.proposals.into_values();
            let low = self.member.stable_sequence();
            let lacking =
                proposals.find(|p| p.sequence > low && !self.batches.has_all_batches_stored(p));
            let Some(lacking) = lacking else {
                return Some(chosen);
            };
            candidates.retain(|c| c.prepared.iter().all(|p| p.proposal != lacking));
        }
        None
    }

    /// Whether this replica should accept a `NewView` and enter its view.
    pub(crate) fn may_enter_view(&self, new_view: &NewView) -> bool {
        let known = self.present.is_active() && new_view.view == self.member.view();
        let fits = || {
            new_view
                .changes
                .iter()
                .all(|change| self.is_consistent_with_epoch(change))
        };
        new_view.epoch == self.member.epoch()
            && new_view.view >= self.member.view()
            && !known
            && fits()
    }
}

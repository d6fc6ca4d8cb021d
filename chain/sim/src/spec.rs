//! An independent specification of the protocol, written as predicates over the message history (PBFT section
//! 4; the core's README.md lists the deviations). It shares no code with the core's rules. It records what
//! each correct validator has received, persisted and sent, and checks each message that it sends against
//! that history.
//!
//! It checks safety only. The world checks liveness, by requiring that every request is executed in the end.

use std::collections::{BTreeMap, BTreeSet};

use wmall_rbft::{
    Certificate, ChainId, Checker, Committed, Digest, Message, NewView, PqcEntry, Proposal,
    PublicKey, Record, Seat, Sequence, SignedVote, ValidatorSet, View, ViewChange, Vote, VoteKind,
};

/// Returns the primary of a view: validators take turns in index order.
fn primary_of_view(set: &ValidatorSet, view: View) -> Seat {
    Seat((view.0 % set.size() as u64) as u16)
}

/// What a new view starts with, derived from its `ViewChange` messages: the highest prepared
/// sequence (max-s in the PBFT paper), and the proposals carried over from earlier views (the set
/// O).
struct ViewStart {
    max_sequence: u64,
    reproposed: BTreeMap<u64, Digest>,
}

/// The history of one validator: messages received, records persisted and messages sent.
#[derive(Default)]
struct ValidatorHistory {
    /// For each vote, a bitmap of the validators known to have cast it.
    votes: BTreeMap<Vote, u64>,
    /// Prepare votes of primaries that arrived with their proposals, that is, pre-prepares.
    proposed: BTreeSet<Vote>,
    /// The known starts of each epoch and view. There may be several if a primary equivocates.
    view_starts: BTreeMap<(u64, u64), Vec<ViewStart>>,
    /// Blocks whose commit certificate the validator has received.
    proven: BTreeSet<(Sequence, Digest)>,
    /// Votes that the validator has cast.
    own_votes: BTreeSet<Vote>,
    /// Highest view that the validator has requested in each epoch.
    requested_views: BTreeMap<u64, u64>,
    /// Every batch that the validator has ever stored.
    stored: BTreeSet<Digest>,
    executed: Sequence,
}

/// Checks the actions of correct validators against the specification.
pub struct ProtocolSpecChecker {
    chain: ChainId,
    checker: &'static dyn Checker,
    interval: u64,
    /// The sequences at which the ledger has requested a checkpoint outside the regular interval.
    extra_checkpoints: BTreeSet<Sequence>,
    sets: BTreeMap<u64, ValidatorSet>,
    /// Last sequence before each epoch.
    bases: BTreeMap<u64, u64>,
    proposals: BTreeMap<Digest, Proposal>,
    stable: BTreeMap<Sequence, Digest>,
    /// Node index of each correct validator, by key.
    correct: BTreeMap<PublicKey, usize>,
    histories: BTreeMap<usize, ValidatorHistory>,
    /// The first violation, if any.
    pub violation: Option<String>,
    /// Number of actions checked.
    pub checked_actions: u64,
}

impl ProtocolSpecChecker {
    /// Creates a checker for a chain with this genesis set. `correct` maps the keys of the correct validators
    /// to node indexes.
    pub fn new(
        chain: ChainId,
        checker: &'static dyn Checker,
        interval: u64,
        set: ValidatorSet,
        correct: BTreeMap<PublicKey, usize>,
    ) -> Self {
        let epoch = set.epoch().0;
        Self {
            chain,
            checker,
            interval,
            extra_checkpoints: BTreeSet::new(),
            sets: BTreeMap::from([(epoch, set)]),
            bases: BTreeMap::from([(epoch, 0)]),
            proposals: BTreeMap::new(),
            stable: BTreeMap::new(),
            correct,
            histories: BTreeMap::new(),
            violation: None,
            checked_actions: 0,
        }
    }

    fn record_violation(&mut self, node: usize, what: impl std::fmt::Display) {
        if self.violation.is_none() {
            self.violation = Some(format!("specification violated by node {node}: {what}"));
        }
    }

    fn history_mut(&mut self, node: usize) -> &mut ValidatorHistory {
        self.histories.entry(node).or_default()
    }

    fn quorum(&self, epoch: u64) -> usize {
        // More than (n + f) / 2 with f = (n - 1) / 3, so that any two quorums share a correct validator.
        self.sets.get(&epoch).map_or(usize::MAX, |set| {
            (set.size() + (set.size() - 1) / 3) / 2 + 1
        })
    }

    // The `learn_*` methods below add the contents of a message to a validator's history.

    fn learn_vote(&mut self, node: usize, vote: &SignedVote) {
        *self.history_mut(node).votes.entry(vote.vote).or_default() |= 1 << vote.seat.0.min(63);
    }

    fn learn_proposal(&mut self, proposal: &Proposal) {
        let digest = proposal.digest(&self.chain);
        self.proposals
            .entry(digest)
            .or_insert_with(|| proposal.clone());
    }

    fn learn_new_view(&mut self, node: usize, new_view: &NewView) {
        new_view
            .changes
            .iter()
            .for_each(|change| self.learn_view_change(change));
        if let Some(beginning) = self.compute_view_start(new_view) {
            let place = (new_view.epoch.0, new_view.view.0);
            self.history_mut(node)
                .view_starts
                .entry(place)
                .or_default()
                .push(beginning);
        }
    }

    fn learn_view_change(&mut self, change: &ViewChange) {
        change
            .prepared
            .iter()
            .for_each(|prepared| self.learn_proposal(&prepared.proposal));
    }

    fn learn_pqc_entry(&mut self, node: usize, entry: &PqcEntry) {
        self.learn_proposal(&entry.proposal);
        if let Some(vote) = &entry.proposed {
            self.history_mut(node).proposed.insert(vote.vote);
            self.learn_vote(node, vote);
        }

        entry
            .votes
            .iter()
            .for_each(|vote| self.learn_vote(node, vote));

        if let Some(certificate) = &entry.committed {
            let block = (entry.proposal.sequence, entry.proposal.digest(&self.chain));
            self.history_mut(node).proven.insert(block);
            self.check_certificate(node, certificate);
        }
    }

    fn learn_message(&mut self, node: usize, message: &Message) {
        match message {
            Message::PrePrepare { proposal, vote } => {
                self.learn_proposal(proposal);
                self.history_mut(node).proposed.insert(vote.vote);
                self.learn_vote(node, vote);
            }
            Message::Prepare(vote) | Message::Commit(vote) | Message::Checkpoint { vote, .. } => {
                self.learn_vote(node, vote);
            }
            Message::ViewChange(change) => self.learn_view_change(change),
            Message::NewView(new_view)
            | Message::Negotiated {
                new_view: Some(new_view),
                ..
            } => {
                self.learn_new_view(node, new_view);
            }
            Message::Pqc(entries) => entries
                .iter()
                .for_each(|entry| self.learn_pqc_entry(node, entry)),
            _ => {}
        }
    }

    /// PBFT section 4.4: min-s is the highest stable checkpoint, and max-s the highest prepared sequence.
    /// Each sequence between them gets the proposal prepared in the highest view, or a null proposal.
    fn compute_view_start(&self, new_view: &NewView) -> Option<ViewStart> {
        let epoch = new_view.epoch.0;
        let base = *self.bases.get(&epoch)?;
        let stable = new_view
            .changes
            .iter()
            .filter_map(|c| Some(c.stable.as_ref()?.vote.sequence.0))
            .max();
        let low = base.max(stable.unwrap_or(0));

        let prepared = || new_view.changes.iter().flat_map(|c| &c.prepared);
        let high = prepared()
            .map(|p| p.proposal.sequence.0)
            .max()
            .unwrap_or(low)
            .max(low);

        let digest_at = |n: u64| {
            let here = prepared().filter(|p| p.proposal.sequence.0 == n);
            match here.max_by_key(|p| p.certificate.vote.view) {
                Some(best) => best.proposal.digest(&self.chain),
                None => Proposal::null(new_view.epoch, Sequence(n)).digest(&self.chain),
            }
        };
        Some(ViewStart {
            max_sequence: high,
            reproposed: (low + 1..=high).map(|n| (n, digest_at(n))).collect(),
        })
    }

    /// Checks that a certificate has a quorum of valid signatures, and that each correct signer really cast
    /// the vote.
    fn check_certificate(&mut self, node: usize, certificate: &Certificate) {
        let Some(set) = self.sets.get(&certificate.vote.epoch.0).cloned() else {
            return;
        };

        let signing_bytes = certificate.vote.signing_bytes(&self.chain);
        let seats = certificate.seats();
        let signed: BTreeSet<Seat> = seats
            .zip(&certificate.signatures)
            .filter(|(seat, s)| {
                set.key(*seat)
                    .is_some_and(|key| self.checker.check(key, &signing_bytes, s))
            })
            .map(|(seat, _)| seat)
            .collect();
        if signed.len() < self.quorum(certificate.vote.epoch.0) {
            self.record_violation(
                node,
                format_args!(
                    "accepted a certificate with only {} valid signatures",
                    signed.len()
                ),
            );
        }

        for seat in certificate.seats() {
            let Some(who) = set.key(seat).and_then(|key| self.correct.get(key)).copied() else {
                continue;
            };
            if !self
                .histories
                .get(&who)
                .is_some_and(|h| h.own_votes.contains(&certificate.vote))
            {
                self.record_violation(
                    node,
                    format_args!(
                        "accepted a certificate signed by node {who}, which never cast {:?}",
                        certificate.vote
                    ),
                );
            }
        }
    }

    // The simulator calls the methods below to report what each node does.

    /// Records a verified message that a correct validator received.
    pub fn on_received(&mut self, node: usize, message: &Message) {
        self.learn_message(node, message);
    }

    /// Records that a node stored a batch.
    pub fn on_batch_stored(&mut self, node: usize, batch: Digest) {
        self.history_mut(node).stored.insert(batch);
    }

    /// Records that a node completed a state transfer to `sequence`.
    pub fn on_state_transfer(&mut self, node: usize, sequence: Sequence) {
        let executed = &mut self.history_mut(node).executed;
        *executed = sequence.max(*executed);
    }

    /// Records that a node restarted from the state at `sequence`.
    pub fn on_restart(&mut self, node: usize, sequence: Sequence) {
        self.history_mut(node).executed = sequence;
    }

    /// Checks and records a log record that a node has persisted, before the messages that depend on it are
    /// sent.
    pub fn on_persisted(&mut self, node: usize, record: &Record) {
        match record {
            Record::Accepted { proposal, vote } => {
                self.learn_proposal(proposal);
                let set = self.sets.get(&vote.vote.epoch.0);
                if set.is_some_and(|set| primary_of_view(set, vote.vote.view) == vote.seat) {
                    // This is the primary's own pre-prepare, which it sends once it is on disk.
                    self.history_mut(node).proposed.insert(vote.vote);
                }
                self.check_vote(node, vote);
            }
            Record::Entered(new_view) => self.learn_new_view(node, new_view),
            Record::Prepared { prepared, vote } => {
                self.check_certificate(node, &prepared.certificate);
                self.check_vote(node, vote);
            }
            Record::Stable(certificate) => {
                // The node may have crashed between casting its checkpoint vote and sending it.
                if self
                    .histories
                    .get(&node)
                    .is_some_and(|h| h.executed >= certificate.vote.sequence)
                {
                    self.history_mut(node).own_votes.insert(certificate.vote);
                }

                self.check_certificate(node, certificate);
                let Vote {
                    sequence, digest, ..
                } = certificate.vote;
                if *self.stable.entry(sequence).or_insert(digest) != digest {
                    self.record_violation(
                        node,
                        format_args!("a conflicting stable checkpoint at sequence {sequence}"),
                    );
                }
            }
            Record::Epoch { set, base, .. } => self.check_epoch_start(node, set, base.0),
            _ => {}
        }
    }

    /// Checks that the nodes agree on where an epoch starts, and that no vote of an earlier epoch
    /// is above `base`.
    fn check_epoch_start(&mut self, node: usize, set: &ValidatorSet, base: u64) {
        let epoch = set.epoch().0;
        if *self.bases.entry(epoch).or_insert(base) != base {
            self.record_violation(
                node,
                format_args!("started epoch {epoch} at a different sequence than other nodes"),
            );
        }
        self.sets.entry(epoch).or_insert_with(|| set.clone());

        let late = |vote: &&Vote| vote.epoch.0 < epoch && vote.sequence.0 > base;
        let late: Option<(usize, Vote)> = self
            .histories
            .iter()
            .find_map(|(who, h)| Some((*who, *h.own_votes.iter().find(late)?)));
        if let Some((who, vote)) = late {
            self.record_violation(
                who,
                format_args!("cast {vote:?} after the end of its epoch at sequence {base}"),
            );
        }
    }

    /// Records that the ledger takes a checkpoint at `sequence`.
    pub fn allow_checkpoint(&mut self, sequence: Sequence) {
        self.extra_checkpoints.insert(sequence);
    }

    /// Checks that a node executes a block only after seeing a quorum of commits for it.
    pub fn on_executed(&mut self, node: usize, block: &Committed) {
        self.checked_actions += 1;
        let sequence = block.proposal.sequence;
        let digest = block.proposal.digest(&self.chain);
        self.check_certificate(node, &block.certificate);

        let quorum = self.quorum(block.proposal.epoch.0);
        let history = self.history_mut(node);
        history.executed = sequence;
        let seen = |(vote, seats): (&Vote, &u64)| {
            let about =
                (vote.kind, vote.sequence, vote.digest) == (VoteKind::Commit, sequence, digest);
            about && seats.count_ones() as usize >= quorum
        };
        let committed =
            history.votes.iter().any(seen) || history.proven.contains(&(sequence, digest));

        if !committed {
            self.record_violation(
                node,
                format_args!("executed block {sequence} without a quorum of commits"),
            );
        }
    }

    /// Checks a message that a correct validator sends.
    pub fn on_sent(&mut self, node: usize, message: &Message) {
        self.checked_actions += 1;
        match message {
            Message::PrePrepare { proposal, vote } => {
                self.learn_message(node, message);
                self.check_proposal(node, proposal, vote);
                self.check_vote(node, vote);
            }
            Message::Prepare(vote) | Message::Commit(vote) | Message::Checkpoint { vote, .. } => {
                self.check_vote(node, vote);
            }
            Message::ViewChange(change) => self.check_view_change(node, change),
            Message::NewView(new_view) => self.check_new_view(node, new_view),
            _ => {}
        }
    }

    // Rules for outgoing messages.

    fn check_proposal(&mut self, node: usize, proposal: &Proposal, vote: &SignedVote) {
        let Vote {
            epoch,
            view,
            sequence,
            ..
        } = vote.vote;
        let set = self.sets.get(&epoch.0);
        if set.is_none_or(|set| primary_of_view(set, view) != vote.seat) {
            self.record_violation(
                node,
                format_args!(
                    "proposed sequence {sequence} in view {view} without being its primary"
                ),
            );
        }

        let history = self.history_mut(node);
        if let Some(missing) = proposal
            .batches
            .iter()
            .find(|b| !history.stored.contains(b))
        {
            let missing = *missing;
            self.record_violation(
                node,
                format_args!("proposed sequence {sequence} without storing batch {missing}"),
            );
        }
    }

    fn check_vote(&mut self, node: usize, vote: &SignedVote) {
        let v = vote.vote;
        let known = self.history_mut(node).own_votes.contains(&v);
        self.learn_vote(node, vote);
        if known {
            return;
        }

        self.checked_actions += 1;
        match v.kind {
            VoteKind::Prepare => self.check_prepare(node, &v),
            VoteKind::Commit => {
                let quorum = self.quorum(v.epoch.0);
                let prepare = Vote {
                    kind: VoteKind::Prepare,
                    ..v
                };
                let seats = self
                    .history_mut(node)
                    .votes
                    .get(&prepare)
                    .map_or(0, |s| s.count_ones() as usize);
                if seats < quorum {
                    self.record_violation(
                        node,
                        format_args!("cast {v:?} with only {seats} prepares"),
                    );
                }
            }
            VoteKind::Checkpoint => {
                let executed = self.history_mut(node).executed;
                if v.sequence > executed
                    || !(v.sequence.0.is_multiple_of(self.interval)
                        || self.extra_checkpoints.contains(&v.sequence))
                {
                    self.record_violation(
                        node,
                        format_args!(
                            "voted for an invalid checkpoint at {}, having executed up to {executed}",
                            v.sequence
                        ),
                    );
                }
            }
        }

        let history = self.history_mut(node);
        let asked = history
            .requested_views
            .get(&v.epoch.0)
            .copied()
            .unwrap_or(0);
        history.own_votes.insert(v);
        if v.kind != VoteKind::Checkpoint && v.view.0 < asked {
            self.record_violation(
                node,
                format_args!("cast {v:?} after requesting view {asked}"),
            );
        }

        let end = self.bases.get(&(v.epoch.0 + 1)).copied();
        if end.is_some_and(|end| v.sequence.0 > end) {
            self.record_violation(node, format_args!("cast {v:?} after the end of its epoch"));
        }
    }

    /// Checks a prepare vote. It must be for a pre-prepare in a view that has started, or for a proposal from
    /// the `NewView`, and all its batches must be stored.
    fn check_prepare(&mut self, node: usize, vote: &Vote) {
        let Vote {
            epoch,
            view,
            sequence,
            digest,
            ..
        } = *vote;

        let null = Proposal::null(epoch, sequence).digest(&self.chain) == digest;
        let proposal = self.proposals.get(&digest).cloned();
        let history = self.history_mut(node);
        let missing = proposal
            .iter()
            .flat_map(|p| &p.batches)
            .find(|b| !history.stored.contains(b))
            .copied();

        let begun = history
            .view_starts
            .get(&(epoch.0, view.0))
            .map(Vec::as_slice)
            .unwrap_or_default();
        let is_reproposed = begun
            .iter()
            .any(|b| b.reproposed.get(&sequence.0) == Some(&digest));
        let fresh = history.proposed.contains(vote)
            && (view.0 == 0 || begun.iter().any(|b| sequence.0 > b.max_sequence));

        if proposal.is_none() && !null {
            self.record_violation(node, format_args!("cast {vote:?} for an unknown proposal"));
        }
        if let Some(missing) = missing {
            self.record_violation(
                node,
                format_args!("cast {vote:?} without storing batch {missing}"),
            );
        }
        if !is_reproposed && !fresh {
            self.record_violation(
                node,
                format_args!("cast {vote:?} without a pre-prepare for it in that view"),
            );
        }
    }

    /// Checks that a `ViewChange` has a prepared certificate for each of the sender's commit votes above its
    /// checkpoint (PBFT section 4.4: the set P).
    fn check_view_change(&mut self, node: usize, change: &ViewChange) {
        let epoch = change.epoch.0;
        let view = change.view.0;
        let stable = change.stable.as_ref().map_or(0, |c| c.vote.sequence.0);
        let low = stable.max(self.bases.get(&epoch).copied().unwrap_or(0));
        for prepared in &change.prepared {
            self.check_certificate(node, &prepared.certificate);
        }

        let history = self.history_mut(node);
        let asked = history.requested_views.entry(epoch).or_default();
        *asked = view.max(*asked);

        let has_certificate = |vote: &Vote| {
            let mut here = change
                .prepared
                .iter()
                .filter(|p| p.proposal.sequence == vote.sequence);
            here.any(|p| p.certificate.vote.view >= vote.view)
        };
        // Only earlier views count: votes in the requested view may already be on disk when this message is
        // sent.
        let earlier =
            |v: &&Vote| v.kind == VoteKind::Commit && v.epoch.0 == epoch && v.view.0 < view;
        let mut earlier_commits = history.own_votes.iter().filter(earlier);
        let hidden = earlier_commits
            .find(|v| v.sequence.0 > low && !has_certificate(v))
            .copied();
        if let Some(vote) = hidden {
            self.record_violation(
                node,
                format_args!(
                    "requested view {view} without a prepared certificate for its {vote:?}"
                ),
            );
        }
    }

    /// Checks that a `NewView` has a quorum of `ViewChange` messages for its view. A backup may only relay
    /// one that it received.
    fn check_new_view(&mut self, node: usize, new_view: &NewView) {
        let Some(set) = self.sets.get(&new_view.epoch.0).cloned() else {
            return;
        };

        let seats: BTreeSet<_> = new_view.changes.iter().map(|c| c.seat).collect();
        let all_for_it = new_view
            .changes
            .iter()
            .all(|c| (c.epoch, c.view) == (new_view.epoch, new_view.view));
        if seats.len() < set.quorum() || !all_for_it {
            self.record_violation(
                node,
                format_args!("started view {} without a quorum", new_view.view),
            );
        }

        let primary = set
            .key(primary_of_view(&set, new_view.view))
            .and_then(|key| self.correct.get(key));
        let place = (new_view.epoch.0, new_view.view.0);
        if primary != Some(&node) && !self.history_mut(node).view_starts.contains_key(&place) {
            self.record_violation(
                node,
                format_args!(
                    "relayed a NewView for view {} that it never received",
                    new_view.view
                ),
            );
        }

        self.learn_new_view(node, new_view);
    }
}

//! State that every handler needs: the replica's identity, configuration, durable state and pending outputs.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::Config;
use crate::durable::{Durable, Record};
use crate::evidence::Evidence;
use crate::ids::{ChainId, Digest, Epoch, Seat, Sequence, Time, View};
use crate::io::{Output, To};
use crate::message::Message;
use crate::proposal::Proposal;
use crate::signature::{BackgroundSigner, PublicKey, Signature};
use crate::vote::{SignedVote, Vote, VoteKind};

/// Whether the given bug is injected. Always false without the `testing` feature.
macro_rules! injected {
    ($member:expr, $bug:ident) => {{
        #[cfg(feature = "testing")]
        {
            $member.has(crate::bug::InjectableBug::$bug)
        }
        #[cfg(not(feature = "testing"))]
        {
            let _ = &$member;
            false
        }
    }};
}
pub(crate) use injected;

/// A step that waits for a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PostponedStep {
    ViewChange,
    NewView,
    Checkpoint(Sequence),
    /// The prepare or the commit vote at this sequence.
    Vote(Sequence),
}

/// The replica's identity, configuration, durable state and pending outputs.
pub(crate) struct ReplicaContext {
    chain: ChainId,
    config: Config,
    key: PublicKey,
    signer: Box<dyn BackgroundSigner>,
    postponed: BTreeSet<PostponedStep>,
    /// The result of applying all persisted records.
    durable: Durable,
    /// This replica's validator index, or `None` if it is not in the current validator set.
    seat: Option<Seat>,
    now: Time,
    /// Validators caught equivocating. Each is reported once per epoch.
    equivocators: BTreeMap<Seat, Evidence>,
    /// Outputs of the current step, in order.
    out: Vec<Output>,
    #[cfg(feature = "testing")]
    bug: Option<crate::bug::InjectableBug>,
}

impl ReplicaContext {
    /// Creates the context from the replica's configuration, signing key and persisted state.
    pub(crate) fn new(
        chain: ChainId,
        config: Config,
        key: PublicKey,
        signer: Box<dyn BackgroundSigner>,
        durable: Durable,
    ) -> Self {
        Self {
            chain,
            config,
            key,
            signer,
            postponed: BTreeSet::new(),
            seat: durable.set.seat_of(&key),
            durable,
            now: Time(0),
            equivocators: BTreeMap::new(),
            out: Vec::new(),
            #[cfg(feature = "testing")]
            bug: None,
        }
    }

    pub(crate) fn chain(&self) -> &ChainId {
        &self.chain
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn config_mut(&mut self) -> &mut Config {
        &mut self.config
    }

    pub(crate) fn key(&self) -> PublicKey {
        self.key
    }

    /// Returns the result of applying all persisted records.
    pub(crate) fn durable_state(&self) -> &Durable {
        &self.durable
    }

    /// Returns this replica's validator index, or `None` if it is not in the current validator set.
    pub(crate) fn own_validator_index(&self) -> Option<Seat> {
        self.seat
    }

    pub(crate) fn now(&self) -> Time {
        self.now
    }

    /// Advances the clock. An earlier time is ignored.
    pub(crate) fn advance_clock_to(&mut self, now: Time) {
        self.now = self.now.max(now);
    }

    /// Appends an output to the current step.
    pub(crate) fn push_output(&mut self, output: Output) {
        self.out.push(output);
    }

    /// Removes and returns the outputs at the end of a step.
    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.out)
    }

    #[cfg(test)]
    pub(crate) fn outputs(&mut self) -> &mut Vec<Output> {
        &mut self.out
    }

    #[cfg(feature = "testing")]
    pub(crate) fn inject_bug(&mut self, bug: Option<crate::bug::InjectableBug>) {
        self.bug = bug;
    }

    #[cfg(feature = "testing")]
    pub(crate) fn has(&self, bug: crate::bug::InjectableBug) -> bool {
        self.bug == Some(bug)
    }

    /// Applies a record without persisting it. Used only by an injected bug.
    pub(crate) fn apply_without_persisting(&mut self, record: &Record) {
        self.durable.apply(record);
    }

    /// Applies a record, and emits the output that persists it.
    pub(crate) fn persist(&mut self, record: Record) {
        self.durable.apply(&record);
        self.out.push(Output::Persist(record));
    }

    pub(crate) fn send(&mut self, to: To, message: Message) {
        self.out.push(Output::Send { to, message });
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.durable.set.epoch()
    }

    /// Returns the current view. During a view change, this is the requested view.
    pub(crate) fn view(&self) -> View {
        self.durable.view
    }

    pub(crate) fn stable_sequence(&self) -> Sequence {
        self.durable.stable_sequence()
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.seat == Some(self.durable.set.primary(self.durable.view))
    }

    /// Returns the quorum size.
    pub(crate) fn quorum(&self) -> usize {
        let set = &self.durable.set;
        if injected!(self, SmallQuorum) {
            2 * set.faulty()
        } else {
            set.quorum()
        }
    }

    /// Returns the high water mark (H in PBFT section 4.3). Prepare and commit votes above it are discarded.
    pub(crate) fn high_water_mark(&self) -> Sequence {
        self.durable.low().plus(self.config.window())
    }

    fn vote(&self, kind: VoteKind, view: View, sequence: Sequence, digest: Digest) -> Vote {
        Vote {
            epoch: self.epoch(),
            kind,
            view,
            sequence,
            digest,
        }
    }

    /// Signs a vote. Returns `None` if this replica is not in the validator set, or the signature is not ready.
    pub(crate) fn sign_vote(
        &mut self,
        kind: VoteKind,
        view: View,
        sequence: Sequence,
        digest: Digest,
    ) -> Option<SignedVote> {
        let seat = self.seat?;
        let vote = self.vote(kind, view, sequence, digest);
        let step = match kind {
            VoteKind::Checkpoint => PostponedStep::Checkpoint(sequence),
            VoteKind::Prepare | VoteKind::Commit => PostponedStep::Vote(sequence),
        };

        let signature = self.sign(&vote.signing_bytes(&self.chain), step);
        if kind == VoteKind::Prepare && signature.is_none() {
            // The commit vote follows within a round trip, so a slow key signs both at once.
            let commit = self.vote(VoteKind::Commit, view, sequence, digest);
            self.signer.prefetch(&commit.signing_bytes(&self.chain));
        }
        signature.map(|signature| SignedVote {
            vote,
            seat,
            signature,
        })
    }

    /// Returns the signature of `bytes` if it is ready, and otherwise remembers to repeat `step`.
    pub(crate) fn sign(&mut self, bytes: &[u8], step: PostponedStep) -> Option<Signature> {
        let signature = self.signer.try_sign(bytes);
        if signature.is_none() {
            self.postponed.insert(step);
        }
        signature
    }

    #[cfg(feature = "testing")]
    pub(crate) fn is_vote_postponed(&self, sequence: Sequence) -> bool {
        self.postponed.contains(&PostponedStep::Vote(sequence))
    }

    pub(crate) fn take_postponed_steps(&mut self) -> BTreeSet<PostponedStep> {
        std::mem::take(&mut self.postponed)
    }

    /// Returns the proposal and prepare vote persisted for `sequence` in the current view, even from before a
    /// restart.
    pub(crate) fn persisted_prepare_vote(
        &self,
        sequence: Sequence,
    ) -> Option<&(Proposal, SignedVote)> {
        self.durable
            .accepted
            .get(&sequence)
            .filter(|(_, vote)| vote.vote.view == self.view())
    }

    /// Compares two votes of the same kind, view and sequence from one validator, and emits evidence if they
    /// conflict. Reports each validator once per epoch.
    pub(crate) fn check_equivocation(&mut self, first: SignedVote, second: SignedVote) {
        let seat = first.seat;
        if first.vote != second.vote && !self.equivocators.contains_key(&seat) {
            let evidence = Evidence {
                seat,
                first,
                second,
            };
            self.equivocators.insert(seat, evidence);
            self.out.push(Output::Evidence(Box::new(evidence)));
        }
    }

    /// Looks up this replica's index in the new epoch's validator set, and clears the known equivocators.
    pub(crate) fn refresh_own_validator_index(&mut self) {
        self.seat = self.durable.set.seat_of(&self.key);
        self.equivocators.clear();
    }
}

//! Byzantine behaviour: an adversary drops its validator's messages, equivocates, mutates and re-signs
//! fields, replays old messages, and lies to recovering peers. `compose.rs` builds entirely new messages.

use wmall_rbft::{
    Digest, Epoch, Message, Nonce, PqcEntry, Proposal, PublicKey, Sequence, SignedVote, Signer,
    ValidatorSet, View, ViewChange, VoteKind,
};

use crate::compose::ByzantineMessageComposer;
use crate::report::Count;
use crate::rng::Rng;

/// Number of messages kept for replay.
const MAX_RECORDED_MESSAGES: usize = 64;

/// One adversary's behaviour settings and recorded messages.
pub struct Adversary {
    chain: wmall_rbft::ChainId,
    signer: Box<dyn Signer>,
    recorded: Vec<Message>,
    composer: ByzantineMessageComposer,
    /// This field and the next four: each misbehaviour happens with probability 1 in n, or never if n is 0.
    omits: u64,
    equivocates: u64,
    mutates: u64,
    replays: u64,
    composes: u64,
    /// Whether the adversary hides prepared certificates: it withholds the prepare votes that its
    /// peers need to form a certificate, and reveals the certificate in a later view.
    hides: bool,
}

/// The messages that an adversary sends in place of one correct message.
#[derive(Default)]
pub struct AdversaryOutput {
    /// The messages to send.
    pub messages: Vec<Message>,
    /// The misbehaviours applied. Empty if the adversary sends only the correct message.
    pub misbehaviours: Vec<Count>,
}

/// Current position of the validator that an adversary controls.
pub struct ValidatorPosition<'a> {
    /// Validator set of its epoch.
    pub set: &'a ValidatorSet,
    /// The validator's public key.
    pub key: PublicKey,
    /// The validator's current view.
    pub view: View,
    /// Sequence of the validator's stable checkpoint.
    pub stable: Sequence,
    /// Window size in sequences.
    pub window: u64,
}

impl Adversary {
    /// Creates an adversary with random behaviour settings.
    pub fn new(chain: wmall_rbft::ChainId, signer: Box<dyn Signer>, rng: &mut Rng) -> Self {
        let mut draw_odds = |most: u64| {
            if rng.one_in(3) {
                0
            } else {
                2 + rng.random_below(most)
            }
        };
        let omits = draw_odds(6);
        let equivocates = draw_odds(4);
        let mutates = draw_odds(10);
        let replays = draw_odds(20);
        let composes = draw_odds(30);
        let composer = ByzantineMessageComposer::default();
        let heard = Vec::new();
        let hides = rng.one_in(3);

        Self {
            chain,
            signer,
            recorded: heard,
            composer,
            omits,
            equivocates,
            mutates,
            replays,
            composes,
            hides,
        }
    }

    /// Records a message for later replay or reuse.
    pub fn record_message(&mut self, message: &Message, rng: &mut Rng) {
        self.composer.record_message_parts(message);
        if self.recorded.len() < MAX_RECORDED_MESSAGES {
            self.recorded.push(message.clone());
        } else if rng.one_in(4) {
            let at = rng.random_below(MAX_RECORDED_MESSAGES as u64) as usize;
            self.recorded[at] = message.clone();
        }
    }

    /// Returns the messages to send to peer `to` in place of `message`.
    pub fn intercept(
        &mut self,
        message: Message,
        to: usize,
        at: &ValidatorPosition<'_>,
        rng: &mut Rng,
    ) -> AdversaryOutput {
        let mut output = AdversaryOutput::default();
        if rng.one_in(self.replays) && !self.recorded.is_empty() {
            let old = self.recorded[rng.random_below(self.recorded.len() as u64) as usize].clone();
            output.misbehaviours.push(Count::Replayed);
            if epoch_and_view(&old).is_some_and(|then| then < (at.set.epoch(), at.view)) {
                output.misbehaviours.push(Count::ReplayedLater);
            }
            output.messages.push(match old {
                // Replay another validator's genuine vote with a false archived height.
                Message::Checkpoint { vote, .. } if rng.one_in(2) => Message::Checkpoint {
                    vote,
                    persisted: Sequence(u64::MAX),
                },
                old => old,
            });
        }

        if rng.one_in(self.composes)
            && let Some(composed) =
                self.composer
                    .compose_random_message(&self.chain, &*self.signer, at, rng)
        {
            output.misbehaviours.push(Count::Composed);
            output.messages.push(composed);
        }

        let hides = self.hides && rng.one_in(2);
        if hides && matches!(message, Message::Prepare(_)) {
            output.misbehaviours.push(Count::Omitted);
            return output;
        }
        if hides && let Message::ViewChange(view_change) = &message {
            output.misbehaviours.push(Count::Composed);
            output.messages.push(self.composer.reveal_or_hide_prepared(
                &self.chain,
                &*self.signer,
                at,
                view_change,
                rng,
            ));
            return output;
        }

        if rng.one_in(self.omits) {
            let batch = matches!(message, Message::Batch(_));
            output.misbehaviours.push(if batch {
                Count::Withheld
            } else {
                Count::Omitted
            });
            return output;
        }

        let (message, act) = if to.is_multiple_of(2) && rng.one_in(self.equivocates) {
            self.equivocate(message)
        } else if rng.one_in(self.mutates) {
            self.mutate_message(message, rng)
        } else {
            (message, None)
        };
        output.misbehaviours.extend(act);
        output.messages.push(message);
        output
    }

    fn sign(&self, vote: &mut SignedVote) {
        vote.signature = self.signer.sign(&vote.vote.signing_bytes(&self.chain));
    }

    fn signed_pre_prepare(&self, proposal: Proposal, mut vote: SignedVote) -> Message {
        vote.vote.digest = proposal.digest(&self.chain);
        self.sign(&mut vote);
        Message::PrePrepare { proposal, vote }
    }

    fn vote_message(&self, mut vote: SignedVote, sign_again: bool) -> Message {
        if sign_again {
            self.sign(&mut vote);
        }
        if vote.vote.kind == VoteKind::Commit {
            Message::Commit(vote)
        } else {
            Message::Prepare(vote)
        }
    }

    /// Equivocates: returns a conflicting version of the message with a valid signature.
    fn equivocate(&self, message: Message) -> (Message, Option<Count>) {
        match message {
            Message::PrePrepare { mut proposal, vote } => {
                proposal.time_ms ^= 1;
                (
                    self.signed_pre_prepare(proposal, vote),
                    Some(Count::TwoProposals),
                )
            }
            Message::Prepare(mut vote) | Message::Commit(mut vote) => {
                vote.vote.digest.0[0] ^= 1;
                (self.vote_message(vote, true), Some(Count::Equivocated))
            }
            Message::Checkpoint {
                mut vote,
                persisted,
            } => {
                vote.vote.digest.0[0] ^= 1;
                self.sign(&mut vote);
                let persisted = Sequence(persisted.0 + 1_000_000);
                (
                    Message::Checkpoint { vote, persisted },
                    Some(Count::Equivocated),
                )
            }
            other => (other, None),
        }
    }

    /// Corrupts randomly chosen fields of the message. Also returns the kind of misbehaviour, or
    /// `None` for a message type that is left unchanged.
    fn mutate_message(&self, message: Message, rng: &mut Rng) -> (Message, Option<Count>) {
        let random = rng.next_u64();
        let (message, act) = match message {
            Message::PrePrepare {
                mut proposal,
                mut vote,
            } => {
                match random % 5 {
                    4 => {
                        proposal.epoch = Epoch(proposal.epoch.0.saturating_sub(1 + random % 2));
                        vote.vote.epoch = proposal.epoch;
                    }
                    0 => proposal.sequence.0 += random % 100,
                    1 => proposal.batches.reverse(),
                    2 => proposal.batches.push(Digest([random as u8; 32])),
                    _ => proposal.time_ms = u64::MAX,
                }

                vote.vote.sequence = proposal.sequence;
                (self.signed_pre_prepare(proposal, vote), Count::Changed)
            }
            Message::Prepare(mut vote) | Message::Commit(mut vote) => {
                match random % 5 {
                    0 => vote.vote.sequence.0 = random >> 8,
                    1 => vote.vote.view = View(vote.vote.view.0 + random % 3),
                    2 => vote.vote.epoch = Epoch(random % 4),
                    3 => vote.seat.0 ^= 1,
                    _ => vote.vote.digest = Digest([random as u8; 32]),
                }
                (
                    self.vote_message(vote, !random.is_multiple_of(7)),
                    Count::Changed,
                )
            }
            Message::Checkpoint { mut vote, .. } => {
                vote.vote.sequence.0 += random % 1000;
                vote.vote.digest = Digest([random as u8; 32]);
                self.sign(&mut vote);
                (
                    Message::Checkpoint {
                        vote,
                        persisted: Sequence(u64::MAX),
                    },
                    Count::Changed,
                )
            }
            Message::ViewChange(change) => {
                let (change, act) = self.mutate_view_change(change, random);
                (Message::ViewChange(change), act)
            }
            Message::NewView(mut new_view) => {
                let nested = random % 4 == 3;
                match random % 4 {
                    0 => drop(new_view.changes.pop()),
                    1 => new_view.changes.reverse(),
                    2 => new_view.view.0 += 1,
                    _ => new_view.changes.iter_mut().for_each(corrupt_certificate),
                }

                new_view.signature = self.signer.sign(&new_view.signing_bytes(&self.chain));
                let act = if nested {
                    Count::NestedCertificate
                } else {
                    Count::Changed
                };
                (Message::NewView(new_view), act)
            }
            Message::Negotiated { nonce, epoch, .. } => {
                let nonce = if random.is_multiple_of(2) {
                    nonce
                } else {
                    Nonce(random)
                };
                let epoch = Epoch(epoch.0 + random % 3);
                (
                    Message::Negotiated {
                        nonce,
                        epoch,
                        new_view: None,
                    },
                    Count::LiedToRecovering,
                )
            }
            Message::Recovery {
                nonce,
                stable,
                executed,
            } => {
                let mut stable = stable.filter(|_| !random.is_multiple_of(3));
                if let Some(certificate) = &mut stable
                    && random.is_multiple_of(4)
                {
                    certificate.vote.sequence.0 += 1000;
                }
                let executed = Sequence(executed.0 ^ random);
                (
                    Message::Recovery {
                        nonce,
                        stable,
                        executed,
                    },
                    Count::LiedToRecovering,
                )
            }
            Message::Pqc(mut entries) => {
                entries
                    .iter_mut()
                    .for_each(|entry| corrupt_pqc_entry(entry, random));
                (Message::Pqc(entries), Count::ForgedPqc)
            }
            Message::Stored(mut digests) => {
                digests.push(Digest([random as u8; 32]));
                (Message::Stored(digests), Count::Changed)
            }
            other => return (other, None),
        };
        (message, Some(act))
    }

    /// Mutates a `ViewChange` and signs it again.
    fn mutate_view_change(&self, mut change: ViewChange, random: u64) -> (ViewChange, Count) {
        match random % 6 {
            0 => change.view = View(u64::MAX),
            1 => change.view.0 += 1 + random % 50,
            2 => change.prepared.clear(),
            3 => change.stable = None,
            4 => corrupt_certificate(&mut change),
            _ => {
                if let Some(prepared) = change.prepared.last_mut() {
                    prepared.proposal.time_ms ^= 1;
                }
            }
        }

        let act = match random % 6 {
            0 => Count::HugeView,
            1..=3 => Count::Changed,
            _ => Count::NestedCertificate,
        };

        change.signature = self.signer.sign(&change.signing_bytes(&self.chain));
        (change, act)
    }
}

/// Returns the epoch and view of a message, if it has them.
fn epoch_and_view(message: &Message) -> Option<(Epoch, View)> {
    match message {
        Message::PrePrepare { vote, .. } | Message::Prepare(vote) | Message::Commit(vote) => {
            Some((vote.vote.epoch, vote.vote.view))
        }
        Message::ViewChange(change) => Some((change.epoch, change.view)),
        Message::NewView(new_view) => Some((new_view.epoch, new_view.view)),
        _ => None,
    }
}

/// Invalidates a `ViewChange`: removes a signer from a prepared certificate, or alters the checkpoint so that
/// its signatures no longer match.
fn corrupt_certificate(change: &mut ViewChange) {
    if let Some(prepared) = change.prepared.first_mut() {
        prepared.certificate.signatures.pop();
        if let Some(byte) = prepared
            .certificate
            .signers
            .iter_mut()
            .find(|byte| **byte != 0)
        {
            *byte &= *byte - 1;
        }
    } else if let Some(stable) = &mut change.stable {
        stable.vote.sequence.0 += 10;
    }
}

/// Tampers with a PQC entry so that its votes no longer support it.
fn corrupt_pqc_entry(entry: &mut PqcEntry, random: u64) {
    match random % 3 {
        0 => entry.proposal.time_ms ^= 1,
        1 => entry.committed = None,
        _ => {
            if let Some(certificate) = &mut entry.committed {
                certificate.signatures.truncate(1);
                certificate.signers.iter_mut().for_each(|b| *b &= 1);
            }
        }
    }
}

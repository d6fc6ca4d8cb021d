//! Byzantine behaviour: an adversary drops its validator's messages, equivocates, mutates and re-signs
//! fields, replays old messages, and lies to recovering peers. `compose.rs` builds entirely new messages.

use wmall_rbft::{
    Digest, Epoch, Message, Nonce, PqcEntry, Proposal, PublicKey, Sequence, SignedVote, Signer,
    ValidatorSet, View, ViewChange, VoteKind,
};

use crate::compose::Composer;
use crate::report::Count;
use crate::rng::Rng;

/// Number of messages kept for replay.
const REMEMBERED: usize = 64;

/// One adversary's behaviour settings and recorded messages.
pub struct Adversary {
    chain: wmall_rbft::ChainId,
    signer: Box<dyn Signer>,
    heard: Vec<Message>,
    composer: Composer,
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
pub struct Said {
    /// The messages to send.
    pub messages: Vec<Message>,
    /// The misbehaviours applied. Empty if the adversary sends only the correct message.
    pub acts: Vec<Count>,
}

/// Current position of the validator that an adversary controls.
pub struct Standpoint<'a> {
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
        let mut often = |most: u64| if rng.one_in(3) { 0 } else { 2 + rng.roll(most) };
        let omits = often(6);
        let equivocates = often(4);
        let mutates = often(10);
        let replays = often(20);
        let composes = often(30);
        let composer = Composer::default();
        let heard = Vec::new();
        let hides = rng.one_in(3);

        Self {
            chain,
            signer,
            heard,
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
    pub fn hears(&mut self, message: &Message, rng: &mut Rng) {
        self.composer.hears(message);
        if self.heard.len() < REMEMBERED {
            self.heard.push(message.clone());
        } else if rng.one_in(4) {
            let at = rng.roll(REMEMBERED as u64) as usize;
            self.heard[at] = message.clone();
        }
    }

    /// Returns the messages to send to peer `to` in place of `message`.
    pub fn says(
        &mut self,
        message: Message,
        to: usize,
        at: &Standpoint<'_>,
        rng: &mut Rng,
    ) -> Said {
        let mut said = Said::default();
        if rng.one_in(self.replays) && !self.heard.is_empty() {
            let old = self.heard[rng.roll(self.heard.len() as u64) as usize].clone();
            said.acts.push(Count::Replayed);
            if place(&old).is_some_and(|then| then < (at.set.epoch(), at.view)) {
                said.acts.push(Count::ReplayedLater);
            }
            said.messages.push(match old {
                // Replay another validator's genuine vote with a false archived height.
                Message::Checkpoint { vote, .. } if rng.one_in(2) => Message::Checkpoint {
                    vote,
                    persisted: Sequence(u64::MAX),
                },
                old => old,
            });
        }

        if rng.one_in(self.composes)
            && let Some(composed) = self.composer.compose(&self.chain, &*self.signer, at, rng)
        {
            said.acts.push(Count::Composed);
            said.messages.push(composed);
        }

        let hides = self.hides && rng.one_in(2);
        if hides && matches!(message, Message::Prepare(_)) {
            said.acts.push(Count::Omitted);
            return said;
        }
        if hides && let Message::ViewChange(wish) = &message {
            said.acts.push(Count::Composed);
            said.messages.push(self.composer.reveal_or_hide_prepared(
                &self.chain,
                &*self.signer,
                at,
                wish,
                rng,
            ));
            return said;
        }

        if rng.one_in(self.omits) {
            let batch = matches!(message, Message::Batch(_));
            said.acts.push(if batch {
                Count::Withheld
            } else {
                Count::Omitted
            });
            return said;
        }

        let (message, act) = if to.is_multiple_of(2) && rng.one_in(self.equivocates) {
            self.otherwise(message)
        } else if rng.one_in(self.mutates) {
            self.mutated(message, rng)
        } else {
            (message, None)
        };
        said.acts.extend(act);
        said.messages.push(message);
        said
    }

    fn sign(&self, vote: &mut SignedVote) {
        vote.signature = self.signer.sign(&vote.vote.signing_bytes(&self.chain));
    }

    fn proposes(&self, proposal: Proposal, mut vote: SignedVote) -> Message {
        vote.vote.digest = proposal.digest(&self.chain);
        self.sign(&mut vote);
        Message::PrePrepare { proposal, vote }
    }

    fn votes(&self, mut vote: SignedVote, signs: bool) -> Message {
        if signs {
            self.sign(&mut vote);
        }
        if vote.vote.kind == VoteKind::Commit {
            Message::Commit(vote)
        } else {
            Message::Prepare(vote)
        }
    }

    /// Equivocates: returns a conflicting version of the message with a valid signature.
    fn otherwise(&self, message: Message) -> (Message, Option<Count>) {
        match message {
            Message::PrePrepare { mut proposal, vote } => {
                proposal.time_ms ^= 1;
                (self.proposes(proposal, vote), Some(Count::TwoProposals))
            }
            Message::Prepare(mut vote) | Message::Commit(mut vote) => {
                vote.vote.digest.0[0] ^= 1;
                (self.votes(vote, true), Some(Count::Equivocated))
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
    fn mutated(&self, message: Message, rng: &mut Rng) -> (Message, Option<Count>) {
        let any = rng.any();
        let (message, act) = match message {
            Message::PrePrepare {
                mut proposal,
                mut vote,
            } => {
                match any % 5 {
                    4 => {
                        proposal.epoch = Epoch(proposal.epoch.0.saturating_sub(1 + any % 2));
                        vote.vote.epoch = proposal.epoch;
                    }
                    0 => proposal.sequence.0 += any % 100,
                    1 => proposal.batches.reverse(),
                    2 => proposal.batches.push(Digest([any as u8; 32])),
                    _ => proposal.time_ms = u64::MAX,
                }

                vote.vote.sequence = proposal.sequence;
                (self.proposes(proposal, vote), Count::Changed)
            }
            Message::Prepare(mut vote) | Message::Commit(mut vote) => {
                match any % 5 {
                    0 => vote.vote.sequence.0 = any >> 8,
                    1 => vote.vote.view = View(vote.vote.view.0 + any % 3),
                    2 => vote.vote.epoch = Epoch(any % 4),
                    3 => vote.seat.0 ^= 1,
                    _ => vote.vote.digest = Digest([any as u8; 32]),
                }
                (self.votes(vote, !any.is_multiple_of(7)), Count::Changed)
            }
            Message::Checkpoint { mut vote, .. } => {
                vote.vote.sequence.0 += any % 1000;
                vote.vote.digest = Digest([any as u8; 32]);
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
                let (change, act) = self.wish(change, any);
                (Message::ViewChange(change), act)
            }
            Message::NewView(mut new_view) => {
                let nested = any % 4 == 3;
                match any % 4 {
                    0 => drop(new_view.changes.pop()),
                    1 => new_view.changes.reverse(),
                    2 => new_view.view.0 += 1,
                    _ => new_view.changes.iter_mut().for_each(spoil),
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
                let nonce = if any.is_multiple_of(2) {
                    nonce
                } else {
                    Nonce(any)
                };
                let epoch = Epoch(epoch.0 + any % 3);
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
                let mut stable = stable.filter(|_| !any.is_multiple_of(3));
                if let Some(certificate) = &mut stable
                    && any.is_multiple_of(4)
                {
                    certificate.vote.sequence.0 += 1000;
                }
                let executed = Sequence(executed.0 ^ any);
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
                entries.iter_mut().for_each(|entry| forge(entry, any));
                (Message::Pqc(entries), Count::ForgedPqc)
            }
            Message::Stored(mut digests) => {
                digests.push(Digest([any as u8; 32]));
                (Message::Stored(digests), Count::Changed)
            }
            other => return (other, None),
        };
        (message, Some(act))
    }

    /// Mutates a `ViewChange` and signs it again.
    fn wish(&self, mut change: ViewChange, any: u64) -> (ViewChange, Count) {
        match any % 6 {
            0 => change.view = View(u64::MAX),
            1 => change.view.0 += 1 + any % 50,
            2 => change.prepared.clear(),
            3 => change.stable = None,
            4 => spoil(&mut change),
            _ => {
                if let Some(prepared) = change.prepared.last_mut() {
                    prepared.proposal.time_ms ^= 1;
                }
            }
        }

        let act = match any % 6 {
            0 => Count::HugeView,
            1..=3 => Count::Changed,
            _ => Count::NestedCertificate,
        };

        change.signature = self.signer.sign(&change.signing_bytes(&self.chain));
        (change, act)
    }
}

/// Returns the epoch and view of a message, if it has them.
fn place(message: &Message) -> Option<(Epoch, View)> {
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
fn spoil(change: &mut ViewChange) {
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
fn forge(entry: &mut PqcEntry, any: u64) {
    match any % 3 {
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

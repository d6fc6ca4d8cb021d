//! Builds messages that no correct replica would send, from parts of received messages: proposals outside the
//! window, votes for unprepared proposals, view changes with stale or borrowed claims, new views from an
//! arbitrary quorum, and old proofs for recovering peers. Each has a valid signature from the adversary's
//! validator.

use std::collections::{BTreeMap, VecDeque};

use wmall_rbft::{
    Batch, Certificate, ChainId, Digest, Epoch, Message, NewView, Nonce, PqcEntry, Prepared,
    Proposal, Seat, Sequence, SignedVote, Signer, View, ViewChange, Vote, VoteKind,
};

use crate::adversary::ValidatorPosition;
use crate::ledger::{Request, encode_requests};
use crate::rng::Rng;

/// Number of items of each kind kept for reuse.
const MAX_RECORDED_ITEMS: usize = 48;
/// Request numbers from this value up are made up by adversaries.
const FIRST_FORGED_REQUEST_NUMBER: u64 = 1 << 48;
/// An adversary forges at most this many batches divided by the number of validators. Larger sets
/// get fewer, because each batch makes every validator send messages to all others.
const MAX_FORGED_BATCHES: usize = 200;

/// Parts of received messages that an adversary can reuse.
#[derive(Default)]
pub(super) struct ByzantineMessageComposer {
    proposals: VecDeque<Proposal>,
    checkpoints: VecDeque<Certificate>,
    prepared: VecDeque<Prepared>,
    committed: VecDeque<(Proposal, Certificate)>,
    new_views: VecDeque<NewView>,
    nonces: VecDeque<Nonce>,
    changes: BTreeMap<(Epoch, View, Seat), ViewChange>,
    /// The prepare votes received, grouped by what they vote for. From a quorum of them the
    /// adversary can build a prepared certificate that possibly no correct validator has.
    prepares: BTreeMap<(Epoch, View, Sequence, Digest), BTreeMap<Seat, SignedVote>>,
    /// Number of batches made up so far.
    forged_batches: usize,
}

fn push_bounded<T>(all: &mut VecDeque<T>, one: T) {
    if all.len() == MAX_RECORDED_ITEMS {
        all.pop_front();
    }
    all.push_back(one);
}

fn pick_random<'a, T>(all: &'a VecDeque<T>, rng: &mut Rng) -> Option<&'a T> {
    all.get(rng.random_below(all.len() as u64) as usize)
}

/// The adversary's validator: its signer, index and position.
struct ByzantineAuthor<'a> {
    chain: &'a ChainId,
    signer: &'a dyn Signer,
    position: &'a ValidatorPosition<'a>,
    seat: Seat,
}

impl ByzantineAuthor<'_> {
    fn vote(&self, kind: VoteKind, view: View, proposal: &Proposal) -> SignedVote {
        let epoch = proposal.epoch;
        let sequence = proposal.sequence;
        let vote = Vote {
            epoch,
            kind,
            view,
            sequence,
            digest: proposal.digest(self.chain),
        };
        vote.sign(self.chain, self.seat, self.signer)
    }

    /// Returns the first view at or after `from` in which this validator is the primary.
    fn next_view_as_primary(&self, from: View) -> Option<View> {
        (from.0..from.0 + self.position.set.size() as u64)
            .map(View)
            .find(|v| self.position.set.primary(*v) == self.seat)
    }
}

impl ByzantineMessageComposer {
    pub(super) fn record_message_parts(&mut self, message: &Message) {
        match message {
            Message::PrePrepare { proposal, vote } => {
                push_bounded(&mut self.proposals, proposal.clone());
                self.record_prepare(*vote);
            }
            Message::Prepare(vote) => self.record_prepare(*vote),
            Message::ViewChange(change) => self.record_view_change(change),
            Message::NewView(new_view)
            | Message::Negotiated {
                new_view: Some(new_view),
                ..
            } => {
                new_view
                    .changes
                    .iter()
                    .for_each(|change| self.record_view_change(change));
                push_bounded(&mut self.new_views, new_view.clone());
            }
            Message::Recovery {
                stable: Some(stable),
                ..
            } => push_bounded(&mut self.checkpoints, stable.clone()),
            Message::Negotiate { nonce, .. } | Message::RecoveryInit { nonce, .. } => {
                push_bounded(&mut self.nonces, *nonce);
            }
            Message::Pqc(entries) => {
                for entry in entries {
                    push_bounded(&mut self.proposals, entry.proposal.clone());
                    if let Some(proof) = &entry.committed {
                        push_bounded(&mut self.committed, (entry.proposal.clone(), proof.clone()));
                    }
                }
            }
            _ => {}
        }
    }

    fn record_prepare(&mut self, vote: SignedVote) {
        let Vote {
            epoch,
            view,
            sequence,
            digest,
            ..
        } = vote.vote;
        self.prepares
            .entry((epoch, view, sequence, digest))
            .or_default()
            .insert(vote.seat, vote);

        if self.prepares.len() > 4 * MAX_RECORDED_ITEMS {
            self.prepares.pop_first();
        }
    }

    /// Returns the prepared certificates that the adversary can form from the received votes plus
    /// its own.
    fn provable_prepared_certificates(
        &self,
        by: &ByzantineAuthor<'_>,
    ) -> impl Iterator<Item = Prepared> {
        let size = by.position.set.size();
        let quorum = by.position.set.quorum();
        self.proposals.iter().flat_map(move |proposal| {
            let epoch = proposal.epoch;
            let digest = proposal.digest(by.chain);
            let range = (epoch, View(0), Sequence(0), Digest([0; 32]))..;
            let matching_votes =
                self.prepares
                    .range(range)
                    .filter(move |((e, _, sequence, d), _)| {
                        *e == epoch && *sequence == proposal.sequence && *d == digest
                    });

            matching_votes.filter_map(move |((_, view, ..), votes)| {
                let mut votes = votes.clone();
                votes
                    .entry(by.seat)
                    .or_insert_with(|| by.vote(VoteKind::Prepare, *view, proposal));
                let votes: Vec<SignedVote> = votes.into_values().collect();
                let vote = votes.first()?.vote;
                let certificate = Certificate::gather(quorum, size, vote, &votes)?;
                Some(Prepared {
                    proposal: proposal.clone(),
                    certificate,
                })
            })
        })
    }

    fn record_view_change(&mut self, change: &ViewChange) {
        change
            .stable
            .iter()
            .for_each(|stable| push_bounded(&mut self.checkpoints, stable.clone()));
        change
            .prepared
            .iter()
            .for_each(|prepared| push_bounded(&mut self.prepared, prepared.clone()));

        self.changes
            .insert((change.epoch, change.view, change.seat), change.clone());
        if self.changes.len() > 4 * MAX_RECORDED_ITEMS {
            self.changes.pop_first();
        }
    }

    /// Builds a random message, or returns `None` if the parts for it have not been received yet.
    pub(super) fn compose_random_message(
        &mut self,
        chain: &ChainId,
        signer: &dyn Signer,
        at: &ValidatorPosition<'_>,
        rng: &mut Rng,
    ) -> Option<Message> {
        let seat = at.set.seat_of(&at.key)?;
        let by = ByzantineAuthor {
            chain,
            signer,
            position: at,
            seat,
        };

        match rng.random_below(9) {
            0 => self.forge_pre_prepare(&by, rng),
            1 => self.forge_vote(&by, rng),
            2 => Some(self.forge_checkpoint_vote(&by, rng)),
            3 => {
                let view = View(at.view.0 + rng.random_below(3));
                let stable = pick_random(&self.checkpoints, rng).cloned();
                Some(Message::ViewChange(
                    self.forge_view_change(&by, view, stable, 3, rng),
                ))
            }
            4 => self.forge_new_view(&by, rng),
            5 => self.forge_pqc_response(&by, rng),
            6 => self.stale_recovery_response(rng),
            // Forge a new batch for this peer alone. Each peer then holds different batches, so
            // that together they hold more than a single replica accepts from one validator.
            7 if self.forged_batches < MAX_FORGED_BATCHES / at.set.size() => {
                self.forged_batches += 1;
                let payload = encode_requests(&[Request::Plain(
                    FIRST_FORGED_REQUEST_NUMBER | rng.next_u64() >> 20,
                )]);
                Some(Message::Batch(Batch::sign(chain, at.key, payload, signer)))
            }
            _ => Some(Message::Archived {
                epoch: at.set.epoch(),
                persisted: Sequence(rng.next_u64()),
            }),
        }
    }

    /// Replaces a `ViewChange` with one for the same view that claims either every provable prepared
    /// proposal, or none.
    pub(super) fn reveal_or_hide_prepared(
        &self,
        chain: &ChainId,
        signer: &dyn Signer,
        at: &ValidatorPosition<'_>,
        original: &ViewChange,
        rng: &mut Rng,
    ) -> Message {
        let by = ByzantineAuthor {
            chain,
            signer,
            position: at,
            seat: original.seat,
        };
        let left_out = rng.random_below(2);
        Message::ViewChange(self.forge_view_change(
            &by,
            original.view,
            original.stable.clone(),
            left_out,
            rng,
        ))
    }

    /// Builds a pre-prepare at a random sequence in or just outside the window, with batches from another
    /// proposal.
    fn forge_pre_prepare(&self, by: &ByzantineAuthor<'_>, rng: &mut Rng) -> Option<Message> {
        let sequence = Sequence(
            (by.position.stable.0 + rng.random_below(by.position.window + 3)).saturating_sub(1),
        );
        let known = pick_random(&self.proposals, rng)?;
        let batches = known
            .batches
            .iter()
            .copied()
            .filter(|_| !rng.one_in(3))
            .collect();

        let proposal = Proposal {
            epoch: by.position.set.epoch(),
            sequence,
            time_ms: known.time_ms,
            batches,
        };
        let vote = by.vote(
            VoteKind::Prepare,
            by.next_view_as_primary(by.position.view)?,
            &proposal,
        );
        Some(Message::PrePrepare { proposal, vote })
    }

    /// Builds a vote for a received proposal, in the current or an adjacent view.
    fn forge_vote(&self, by: &ByzantineAuthor<'_>, rng: &mut Rng) -> Option<Message> {
        let proposal = pick_random(&self.proposals, rng)?;
        let view = View((by.position.view.0 + rng.random_below(3)).saturating_sub(1));
        if rng.one_in(2) {
            return Some(Message::Prepare(by.vote(VoteKind::Prepare, view, proposal)));
        }
        Some(Message::Commit(by.vote(VoteKind::Commit, view, proposal)))
    }

    /// Builds a vote for a made-up checkpoint.
    fn forge_checkpoint_vote(&self, by: &ByzantineAuthor<'_>, rng: &mut Rng) -> Message {
        let sequence = Sequence(by.position.stable.0 + rng.random_below(2 * by.position.window));
        let digest = pick_random(&self.checkpoints, rng)
            .map_or(Digest([rng.random_below(3) as u8; 32]), |c| c.vote.digest);
        let kind = VoteKind::Checkpoint;
        let vote = Vote {
            epoch: by.position.set.epoch(),
            kind,
            view: View(0),
            sequence,
            digest,
        };

        let vote = vote.sign(by.chain, by.seat, by.signer);
        Message::Checkpoint {
            vote,
            persisted: Sequence(rng.next_u64()),
        }
    }

    /// Builds a `ViewChange` on the checkpoint `stable`. Omits each prepared proposal with probability 1 in
    /// `left_out`: 1 omits all, and 0 omits none.
    fn forge_view_change(
        &self,
        by: &ByzantineAuthor<'_>,
        view: View,
        stable: Option<Certificate>,
        left_out: u64,
        rng: &mut Rng,
    ) -> ViewChange {
        let epoch = by.position.set.epoch();
        let stable = stable.filter(|c| c.vote.epoch <= epoch);
        let mut claims: BTreeMap<Sequence, Prepared> = BTreeMap::new();
        let low = stable.as_ref().map_or(Sequence(0), |c| c.vote.sequence);

        for prepared in self
            .prepared
            .iter()
            .cloned()
            .chain(self.provable_prepared_certificates(by))
        {
            let vote = prepared.certificate.vote;
            let fits = vote.epoch == epoch
                && vote.view < view
                && (low.0 + 1..=low.0 + by.position.window).contains(&vote.sequence.0);
            // Prefer the certificate from the oldest view, which other replicas may have superseded.
            let older = claims
                .get(&vote.sequence)
                .is_none_or(|c| c.certificate.vote.view > vote.view);
            if fits && older && !rng.one_in(left_out) {
                claims.insert(vote.sequence, prepared);
            }
        }

        let prepared = claims.into_values().collect();
        let mut change = ViewChange {
            epoch,
            view,
            stable,
            prepared,
            seat: by.seat,
            signature: [0; 64],
        };
        change.signature = by.signer.sign(&change.signing_bytes(by.chain));
        change
    }

    /// Builds a `NewView` for a view that the adversary leads. The quorum is drawn at random from
    /// the received `ViewChange` messages and one that the adversary makes up.
    fn forge_new_view(&self, by: &ByzantineAuthor<'_>, rng: &mut Rng) -> Option<Message> {
        let epoch = by.position.set.epoch();
        let near = by.position.view.0..=by.position.view.0 + by.position.set.size() as u64;
        let ours =
            |c: &&ViewChange| c.epoch == epoch && c.seat != by.seat && near.contains(&c.view.0);
        let heard = self.changes.values().filter(ours);
        let view =
            by.next_view_as_primary(heard.map(|c| c.view).max().unwrap_or(by.position.view))?;

        let mut changes: Vec<ViewChange> = self
            .changes
            .values()
            .filter(|c| (c.epoch, c.view) == (epoch, view))
            .cloned()
            .collect();
        changes.retain(|c| c.seat != by.seat);
        changes.push(self.forge_view_change(
            by,
            view,
            pick_random(&self.checkpoints, rng).cloned(),
            3,
            rng,
        ));
        while changes.len() > by.position.set.quorum() {
            changes.remove(rng.random_below(changes.len() as u64) as usize);
        }
        changes.sort_by_key(|c| c.seat);

        let mut new_view = NewView {
            epoch,
            view,
            changes,
            signature: [0; 64],
        };
        new_view.signature = by.signer.sign(&new_view.signing_bytes(by.chain));
        Some(Message::NewView(new_view))
    }

    /// Builds a `Pqc` response: either a proposal with the adversary's votes, or a block paired
    /// with a randomly chosen commit certificate.
    fn forge_pqc_response(&self, by: &ByzantineAuthor<'_>, rng: &mut Rng) -> Option<Message> {
        let proposal = pick_random(&self.proposals, rng)?.clone();
        let kinds = [VoteKind::Prepare, VoteKind::Commit];
        let votes: Vec<SignedVote> = kinds
            .map(|kind| by.vote(kind, by.position.view, &proposal))
            .to_vec();
        let leads = by.position.set.primary(by.position.view) == by.seat;
        let proposed = votes.first().copied().filter(|_| leads);
        let mut entries = vec![PqcEntry {
            proposal,
            committed: None,
            proposed,
            votes,
        }];

        if let Some((_, proof)) = pick_random(&self.committed, rng)
            && let Some((other, _)) = pick_random(&self.committed, rng)
        {
            let proposal = other.clone();
            let committed = Some(proof.clone());
            let bogus = PqcEntry {
                proposal,
                committed,
                proposed: None,
                votes: Vec::new(),
            };
            if rng.one_in(2) {
                entries = vec![bogus];
            }
        }

        Some(Message::Pqc(entries))
    }

    /// Builds a stale recovery response, with an old `NewView` or an old checkpoint.
    fn stale_recovery_response(&self, rng: &mut Rng) -> Option<Message> {
        let nonce = *pick_random(&self.nonces, rng)?;
        if rng.one_in(2) {
            let new_view = pick_random(&self.new_views, rng).cloned();
            let epoch = new_view.as_ref().map_or(Epoch(0), |n| n.epoch);
            return Some(Message::Negotiated {
                nonce,
                epoch,
                new_view,
            });
        }

        let stable = pick_random(&self.checkpoints, rng).cloned();
        Some(Message::Recovery {
            nonce,
            stable,
            executed: Sequence(rng.next_u64()),
        })
    }
}

//! Messages that no correct replica would send, with valid signatures. The core must withstand them.

use wmall_rbft::{
    Batch, Certificate, Checker, Digest, Epoch, Message, NewView, Nonce, PqcEntry, Prepared,
    Proposal, PublicKey, Seat, Sequence, Signature, SignedVote, View, ViewChange, Vote, VoteKind,
};

use crate::rng::Rng;

/// A checker that accepts every signature.
pub struct AcceptAllChecker;

impl Checker for AcceptAllChecker {
    fn check(&self, _: &PublicKey, _: &[u8], _: &Signature) -> bool {
        true
    }
}

/// Generates arbitrary messages, with values near the replica's position or at the limits of their types.
pub struct MessageGenerator<'a> {
    /// Id of the chain.
    pub chain: &'a wmall_rbft::ChainId,
    /// Number of validators.
    pub size: u64,
    /// The replica's current sequence.
    pub around: u64,
    /// The replica's epoch.
    pub epoch: u64,
    /// The replica's view.
    pub view: u64,
    /// Nonce of the replica's last recovery request.
    pub request_nonce: Nonce,
    /// Source of randomness.
    pub rng: &'a mut Rng,
}

/// Returns the fake state digest after a block, which depends only on its sequence.
pub fn fake_state_digest(sequence: Sequence) -> Digest {
    Digest([sequence.0 as u8 % 3; 32])
}

impl MessageGenerator<'_> {
    fn random_sequence(&mut self) -> Sequence {
        match self.rng.random_below(300) {
            0 => Sequence(self.rng.next_u64()),
            1 => Sequence(u64::MAX),
            2 => Sequence(0),
            _ => Sequence(
                self.around
                    .saturating_add(self.rng.pick(&[1, 1, 1, 2, 3, 9]))
                    .saturating_sub(self.rng.pick(&[0, 0, 0, 3])),
            ),
        }
    }

    /// Usually returns `value`, sometimes an adjacent number, and rarely a random number or
    /// `u64::MAX`.
    fn random_near(&mut self, value: u64) -> u64 {
        match self.rng.random_below(400) {
            0 => u64::MAX,
            1 => self.rng.next_u64(),
            2..10 => value.saturating_sub(1),
            10..18 => value.saturating_add(1),
            _ => value,
        }
    }

    fn random_digest(&mut self) -> Digest {
        Digest([self.rng.random_below(3) as u8; 32])
    }

    fn random_validator_index(&mut self) -> Seat {
        Seat(if self.rng.one_in(20) {
            u16::MAX
        } else {
            self.rng.random_below(self.size) as u16
        })
    }

    fn random_proposal(&mut self, sequence: Sequence) -> Proposal {
        let epoch = Epoch(self.random_near(self.epoch));
        // Usually return the same proposal, so that votes sometimes form a quorum.
        if !self.rng.one_in(5) {
            return Proposal::null(epoch, sequence);
        }

        let batches = (0..self.rng.random_below(3))
            .map(|_| self.random_digest())
            .collect();
        let time_ms = if self.rng.one_in(5) {
            u64::MAX
        } else {
            self.rng.random_below(4)
        };

        Proposal {
            epoch,
            sequence,
            time_ms,
            batches,
        }
    }

    fn random_vote(&mut self, kind: VoteKind, proposal: &Proposal) -> Vote {
        let usual = match kind {
            VoteKind::Checkpoint => fake_state_digest(proposal.sequence),
            _ => proposal.digest(self.chain),
        };
        let digest = if self.rng.one_in(30) {
            self.random_digest()
        } else {
            usual
        };
        let view = if kind == VoteKind::Checkpoint {
            View(0)
        } else {
            View(self.random_near(self.view))
        };

        Vote {
            epoch: proposal.epoch,
            kind,
            view,
            sequence: proposal.sequence,
            digest,
        }
    }

    fn signed_vote(&mut self, kind: VoteKind, proposal: &Proposal) -> SignedVote {
        let vote = self.random_vote(kind, proposal);
        SignedVote {
            vote,
            seat: self.random_validator_index(),
            signature: [0; 64],
        }
    }

    fn random_certificate(&mut self, kind: VoteKind, proposal: &Proposal) -> Certificate {
        let vote = self.random_vote(kind, proposal);
        let mut signers = vec![0u8; self.size.div_ceil(8) as usize];
        (0..self.size as usize).for_each(|seat| signers[seat / 8] |= 1 << (seat % 8));
        let count = if self.rng.one_in(10) {
            self.rng.random_below(200)
        } else {
            self.size
        };

        Certificate {
            vote,
            signers,
            signatures: vec![[0; 64]; count as usize],
        }
    }

    fn random_prepared_proposal(&mut self, sequence: Sequence) -> Prepared {
        let proposal = self.random_proposal(sequence);
        let certificate = self.random_certificate(VoteKind::Prepare, &proposal);
        Prepared {
            proposal,
            certificate,
        }
    }

    fn random_view_change(&mut self, view: View, seat: Seat) -> ViewChange {
        let stable = (!self.rng.one_in(3)).then(|| {
            let sequence = self.random_sequence();
            let proposal = self.random_proposal(sequence);
            self.random_certificate(VoteKind::Checkpoint, &proposal)
        });

        let mut sequence = stable
            .as_ref()
            .map_or(Sequence(self.around), |c| c.vote.sequence);
        let count = self.rng.random_below(4);
        let prepared = (0..count)
            .map(|_| {
                sequence = Sequence(sequence.0.saturating_add(1 + self.rng.random_below(2)));
                self.random_prepared_proposal(sequence)
            })
            .collect();

        ViewChange {
            epoch: Epoch(self.random_near(self.epoch)),
            view,
            stable,
            prepared,
            seat,
            signature: [0; 64],
        }
    }

    fn random_new_view(&mut self) -> NewView {
        let epoch = Epoch(self.epoch);
        let view = View(self.random_near(self.view));
        let changes = (0..self.size - (self.size - 1) / 3)
            .map(|seat| {
                let change = self.random_view_change(view, Seat(seat as u16));
                ViewChange { epoch, ..change }
            })
            .collect();

        NewView {
            epoch,
            view,
            changes,
            signature: [0; 64],
        }
    }

    fn random_pqc_entry(&mut self) -> PqcEntry {
        let sequence = self.random_sequence();
        let proposal = self.random_proposal(sequence);
        let committed = self
            .rng
            .one_in(2)
            .then(|| self.random_certificate(VoteKind::Commit, &proposal));
        let proposed = self
            .rng
            .one_in(2)
            .then(|| self.signed_vote(VoteKind::Prepare, &proposal));
        let votes = (0..self.rng.random_below(4))
            .map(|_| self.signed_vote(VoteKind::Commit, &proposal))
            .collect();

        PqcEntry {
            proposal,
            committed,
            proposed,
            votes,
        }
    }

    /// Generates one message. `origin` is used if it is a batch.
    pub fn random_message(&mut self, origin: PublicKey) -> Message {
        let sequence = self.random_sequence();
        let proposal = self.random_proposal(sequence);
        let nonce = if self.rng.one_in(3) {
            Nonce(self.rng.next_u64())
        } else {
            self.request_nonce
        };
        let epoch = Epoch(self.random_near(self.epoch));

        // Favour votes and responses, as in real traffic. Keep view changes rare, or no view would last.
        let which = match self.rng.random_below(80) {
            kind @ 0..16 => kind,
            16..26 => 3,
            26..38 => 4,
            38..50 => 5,
            50..65 => 11,
            _ => 13,
        };
        let which = if which == 8 && !self.rng.one_in(4) {
            6
        } else {
            which
        };

        match which {
            0 => Message::Batch(Batch {
                origin,
                payload: vec![self.rng.random_below(9) as u8],
                signature: [0; 64],
            }),
            1 => Message::Stored(
                (0..self.rng.random_below(300))
                    .map(|_| self.random_digest())
                    .collect(),
            ),
            2 => Message::FetchBatches(
                (0..self.rng.random_below(300))
                    .map(|_| self.random_digest())
                    .collect(),
            ),
            3 => {
                let mut vote = self.signed_vote(VoteKind::Prepare, &proposal);
                if !self.rng.one_in(4) {
                    vote.seat = Seat((vote.vote.view.0 % self.size) as u16);
                }
                Message::PrePrepare { proposal, vote }
            }
            4 => Message::Prepare(self.signed_vote(VoteKind::Prepare, &proposal)),
            5 => Message::Commit(self.signed_vote(VoteKind::Commit, &proposal)),
            6 => Message::Checkpoint {
                vote: self.signed_vote(VoteKind::Checkpoint, &proposal),
                persisted: self.random_sequence(),
            },
            7 => Message::Archived {
                epoch,
                persisted: sequence,
            },
            8 => {
                let view = View(self.random_near(self.view.saturating_add(1)));
                let seat = self.random_validator_index();
                Message::ViewChange(self.random_view_change(view, seat))
            }
            9 => Message::NewView(self.random_new_view()),
            10 => Message::Negotiate {
                nonce,
                epoch,
                view: View(self.random_near(self.view)),
            },
            11 => {
                let new_view = self.rng.one_in(4).then(|| self.random_new_view());
                Message::Negotiated {
                    nonce,
                    epoch,
                    new_view,
                }
            }
            12 => Message::RecoveryInit { nonce, epoch },
            13 => {
                let stable = self
                    .rng
                    .one_in(8)
                    .then(|| self.random_certificate(VoteKind::Checkpoint, &proposal));
                Message::Recovery {
                    nonce,
                    stable,
                    executed: sequence,
                }
            }
            14 => Message::FetchPqc {
                from: sequence,
                to: self.random_sequence(),
            },
            _ => Message::Pqc(
                (0..self.rng.pick(&[1u64, 2, 5, 70]))
                    .map(|_| self.random_pqc_entry())
                    .collect(),
            ),
        }
    }
}

//! A replica's durable state. Each prepare vote, commit vote and view is persisted before any peer learns of
//! it. The engine appends the records to its log in order, and replays them into [`Durable`] at startup.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use crate::certificate::Certificate;
use crate::codec::{CodecError, decode_versioned, encode_versioned};
use crate::ids::{Epoch, Nonce, Sequence, View};
use crate::listed::SequenceMap;
use crate::message::{Committed, NewView, Prepared};
use crate::proposal::Proposal;
use crate::sets::ValidatorSets;
use crate::validators::ValidatorSet;
use crate::vote::SignedVote;

/// An entry in the replica's write-ahead log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Record {
    /// The replica has abandoned all views below this one.
    View {
        /// Epoch of the view.
        epoch: Epoch,
        /// The view that the replica moved to.
        view: View,
    },
    /// The replica entered a view with this `NewView` message.
    Entered(NewView),
    /// The replica accepted a pre-prepare and cast its prepare vote.
    Accepted {
        /// The accepted proposal.
        proposal: Proposal,
        /// This replica's prepare vote.
        vote: SignedVote,
    },
    /// A proposal became prepared, and the replica cast its commit vote.
    Prepared {
        /// The proposal and its prepared certificate.
        prepared: Prepared,
        /// This replica's commit vote.
        vote: SignedVote,
    },
    /// A proposal was committed, and is a block of the chain.
    Committed(Committed),
    /// A checkpoint became stable.
    Stable(Certificate),
    /// A new epoch started.
    Epoch {
        /// Validator set of the new epoch.
        set: ValidatorSet,
        /// Last sequence before the new epoch.
        base: Sequence,
        /// The checkpoint that ended the previous epoch, or `None` for the first epoch.
        ended: Option<Certificate>,
        /// Whether this replica, which had lost its vote log, resumes voting in this epoch. The
        /// flag is persisted atomically with the start of the epoch, so that a rejoin nonce cannot
        /// be used twice.
        rejoins: bool,
    },
    /// The replica has lost its vote log. It does not vote until an epoch starts because of its rejoin
    /// request with this nonce.
    Amnesia(Nonce),
    /// This replica has seen the chain archived up to this sequence.
    Archived(Sequence),
}

/// Version of the record encoding.
const RECORD_VERSION: u8 = 1;

impl Record {
    /// Encodes the record for the log: a version byte, then bincode as for messages.
    pub fn encode(&self) -> Vec<u8> {
        encode_versioned(RECORD_VERSION, self)
    }

    /// Decodes a record. Rejects trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        decode_versioned(RECORD_VERSION, bytes)
    }
}

/// The state that results from applying all records in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Durable {
    /// Validator set of the current epoch.
    pub set: ValidatorSet,
    /// Validator sets of the current and recent epochs, needed to verify peers' messages.
    pub sets: ValidatorSets,
    /// Last sequence before the current epoch.
    pub base: Sequence,
    /// The current view. The replica never votes in an earlier one.
    pub view: View,
    /// The `NewView` of the last view entered, if any. View 0 of an epoch needs none.
    pub new_view: Option<NewView>,
    /// The last proposal accepted at each sequence, with this replica's prepare vote.
    pub accepted: SequenceMap<(Proposal, SignedVote)>,
    /// The proposal prepared in the highest view at each sequence, with this replica's commit vote.
    pub prepared: SequenceMap<(Prepared, SignedVote)>,
    /// Committed blocks above the stable checkpoint.
    pub committed: SequenceMap<Committed>,
    /// Certificate of the latest stable checkpoint.
    pub stable: Option<Certificate>,
    /// The last checkpoint of each past epoch.
    pub ended: BTreeMap<Epoch, Certificate>,
    /// The rejoin nonce, if the replica has lost its vote log and may not vote yet.
    pub amnesia: Option<Nonce>,
    /// Height up to which this replica has seen the chain archived. Lets the validators continue if they all
    /// restart while the archive is unreachable.
    pub archived: Sequence,
}

/// Number of past epochs whose last checkpoint is kept, for replicas that are still in one of them.
const MAX_KEPT_EPOCH_END_CHECKPOINTS: usize = 1024;

impl Durable {
    /// Returns the initial state of a new chain.
    pub fn new(set: ValidatorSet) -> Self {
        Self {
            sets: ValidatorSets::of(set.clone()),
            set,
            base: Sequence(0),
            view: View(0),
            new_view: None,
            accepted: SequenceMap::default(),
            prepared: SequenceMap::default(),
            committed: SequenceMap::default(),
            stable: None,
            ended: BTreeMap::new(),
            amnesia: None,
            archived: Sequence(0),
        }
    }

    /// Returns the sequence of the stable checkpoint, or 0 if there is none.
    pub fn stable_sequence(&self) -> Sequence {
        self.stable
            .as_ref()
            .map_or(Sequence(0), |c| c.vote.sequence)
    }

    /// Returns the low water mark (h in PBFT section 4.3): the stable checkpoint or the epoch's base,
    /// whichever is higher.
    pub fn low(&self) -> Sequence {
        self.stable_sequence().max(self.base)
    }

    /// Whether the current view is active, that is, no view change is in progress.
    pub fn is_active(&self) -> bool {
        match &self.new_view {
            Some(new_view) => new_view.view == self.view,
            None => self.view == View(0),
        }
    }

    /// Applies a record to the state.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::View { epoch, view } => {
                if *epoch == self.set.epoch() {
                    self.view = self.view.max(*view);
                }
            }
            Record::Entered(new_view) => {
                if new_view.epoch == self.set.epoch() {
                    self.view = self.view.max(new_view.view);
                    self.new_view = Some(new_view.clone());
                }
            }
            Record::Accepted { proposal, vote } => {
                self.accepted.insert((proposal.clone(), *vote));
            }
            Record::Prepared { prepared, vote } => {
                self.prepared.insert((prepared.clone(), *vote));
            }
            Record::Committed(committed) => {
                self.committed.insert(committed.clone());
            }
            Record::Stable(certificate) => {
                let sequence = certificate.vote.sequence;
                self.stable = Some(certificate.clone());
                self.accepted.prune(sequence);
                self.prepared.prune(sequence);
                self.committed.prune(sequence);
            }
            Record::Epoch {
                set,
                base,
                ended,
                rejoins,
            } => {
                if let Some(ended) = ended {
                    self.ended.insert(ended.vote.epoch, ended.clone());
                }
                while self.ended.len() > MAX_KEPT_EPOCH_END_CHECKPOINTS {
                    self.ended.pop_first();
                }

                self.sets.insert(set.clone());
                self.set = set.clone();
                self.base = *base;
                self.view = View(0);
                self.new_view = None;

                self.accepted.clear();
                self.prepared.clear();
                self.committed.prune(*base);
                if *rejoins {
                    self.amnesia = None;
                }
            }
            Record::Amnesia(nonce) => self.amnesia = Some(*nonce),
            Record::Archived(sequence) => self.archived = self.archived.max(*sequence),
        }
    }

    /// Returns a minimal list of records that rebuilds this state from [`Durable::new`] with the genesis
    /// validator set. Used to compact the log.
    pub fn records(&self) -> Vec<Record> {
        let epoch = |set: &ValidatorSet, base, ended: Option<&Certificate>| Record::Epoch {
            set: set.clone(),
            base,
            ended: ended.cloned(),
            rejoins: false,
        };

        let oldest = self.sets.iter().next().unwrap_or(&self.set);
        // First record the final checkpoints of the epochs whose validator sets were pruned.
        // `Record::Epoch` requires a validator set, so use the oldest remaining set as a
        // placeholder.
        let pruned_epochs = self
            .ended
            .iter()
            .filter(|(epoch, _)| epoch.0.saturating_add(1) < oldest.epoch().0);
        let mut records: Vec<Record> = pruned_epochs
            .map(|(_, ended)| epoch(oldest, Sequence(0), Some(ended)))
            .collect();

        for set in self.sets.iter() {
            let ended = set
                .epoch()
                .0
                .checked_sub(1)
                .and_then(|before| self.ended.get(&Epoch(before)));
            let base = if *set == self.set {
                self.base
            } else {
                Sequence(0)
            };
            records.push(epoch(set, base, ended));
        }

        records.extend(self.stable.clone().map(Record::Stable));
        records.extend(self.new_view.clone().map(Record::Entered));
        records.push(Record::View {
            epoch: self.set.epoch(),
            view: self.view,
        });

        let accepted = self.accepted.values().cloned();
        records.extend(accepted.map(|(proposal, vote)| Record::Accepted { proposal, vote }));
        let prepared = self.prepared.values().cloned();
        records.extend(prepared.map(|(prepared, vote)| Record::Prepared { prepared, vote }));
        records.extend(self.committed.values().cloned().map(Record::Committed));
        records.extend(self.amnesia.map(Record::Amnesia));
        records.push(Record::Archived(self.archived));
        records
    }
}

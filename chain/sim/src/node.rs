//! A simulated validator: the consensus core, a disk that loses unsynced writes in a crash, and a ledger.

use std::collections::{BTreeMap, BTreeSet};

use wmall_rbft::{
    Batch, ChainId, Config, Digest, Durable, Input, KnownBatch, Nonce, Outbox, Output, PublicKey,
    Rbft, Record, Sequence, Signer, Time, ValidatorSet, ValidatorSets,
};

use crate::keys::SignatureScheme;
use crate::ledger::{Ledger, Request, decode_requests};
use crate::slow_key::{SlowKey, SlowSigner};

/// One simulated node.
pub struct Node {
    /// Index among all nodes, including those outside the validator set.
    pub index: usize,
    /// The node's public key. Two nodes can share a key, to simulate a validator that equivocates;
    /// such nodes are called twins.
    pub key: PublicKey,
    /// The signature scheme and key number from which the node's signer is derived.
    pub(super) key_source: (SignatureScheme, usize),
    /// The requests for signatures, if the node's key is slow.
    pub(super) slow_key: Option<SlowKey>,
    /// Whether an adversary controls the node.
    pub byzantine: bool,
    /// The consensus core, or `None` while the node is down.
    pub replica: Option<Rbft>,
    /// Whether the node will crash during its next sync.
    pub crashes_in_next_sync: bool,
    /// Incarnation number, incremented by each crash so that stale events are ignored.
    pub incarnation: u64,
    /// The validator set from which the node's log is replayed.
    pub initial_set: ValidatorSet,
    /// State rebuilt from the synced records.
    pub disk: Durable,
    /// Records that are written but not yet synced.
    pub unsynced: Vec<Record>,
    /// Number of unsynced records that the running sync covers, or 0 if none is running.
    pub syncing: usize,
    /// Outputs that wait for their records to be synced.
    pub outbox: Outbox,
    /// Whether the outbox is being drained. Guards against re-entry.
    pub draining: bool,
    /// Batches on disk.
    pub batches: BTreeMap<Digest, Batch>,
    /// The node's ledger state.
    pub ledger: Ledger,
    /// Ledger states at checkpoint boundaries.
    pub snapshots: BTreeMap<Sequence, Ledger>,
    /// Validator sets that the node verifies messages against.
    pub sets: ValidatorSets,
    /// Virtual time at which the node's last block execution finishes.
    pub executed_at: u64,
    /// Nonce of the node's last recovery request.
    pub request_nonce: Option<Nonce>,
    /// Checkpoint whose state the node is fetching.
    pub fetching: Option<Sequence>,
    /// Whether the node has restarted after a crash and is still recovering.
    pub is_recovering: bool,
    /// Time of the node's next tick.
    pub tick_at: Option<Time>,
    /// Requests that the node has stored, and that must eventually be executed.
    pub accepted_requests: BTreeSet<u64>,
    /// Initial clock offset in milliseconds.
    pub ahead_ms: u64,
    /// Speed of the node's clock, in thousandths of the virtual clock's speed.
    pub clock_rate: u64,
    /// Highest epoch and view reached in this incarnation, or persisted by an earlier one.
    pub highest_view: (u64, u64),
}

impl Node {
    /// Creates a stopped node with an empty disk.
    pub fn new(
        index: usize,
        (keys, number): (SignatureScheme, usize),
        set: &ValidatorSet,
        ledger: Ledger,
    ) -> Self {
        Self {
            index,
            key: keys.public_key_of_node(number),
            key_source: (keys, number),
            slow_key: None,
            byzantine: false,
            replica: None,
            crashes_in_next_sync: false,
            incarnation: 0,
            initial_set: set.clone(),
            disk: Durable::new(set.clone()),
            unsynced: Vec::new(),
            syncing: 0,
            outbox: Outbox::default(),
            draining: false,
            batches: BTreeMap::new(),
            snapshots: BTreeMap::from([(Sequence(0), ledger.clone())]),
            ledger,
            sets: ValidatorSets::of(set.clone()),
            executed_at: 0,
            request_nonce: None,
            fetching: None,
            is_recovering: false,
            tick_at: None,
            accepted_requests: BTreeSet::new(),
            ahead_ms: 0,
            clock_rate: 1000,
            highest_view: (0, 0),
        }
    }

    /// Starts a replica from the node's disk, with the ledger at the stable checkpoint.
    pub fn start_replica(
        &mut self,
        chain: ChainId,
        config: Config,
        secret: u64,
        now: Time,
    ) -> (Rbft, Vec<Output>) {
        let stable = self.disk.low();
        self.ledger = self
            .snapshots
            .get(&stable)
            .cloned()
            .unwrap_or_else(|| panic!("no snapshot at sequence {stable}"));
        let change = self.ledger.change.clone();

        let signer = self.signer();
        let durable = self.disk.clone();
        let replica = match &mut self.slow_key {
            None => Rbft::new(chain, config, (self.key, signer), durable),
            Some(key) => {
                // A restart loses the signatures that were ready.
                *key = SlowKey::default();
                let key = key.clone();
                let signer = Box::new(SlowSigner { key, signer });
                Rbft::with_background_signer(chain, config, self.key, signer, durable)
            }
        };
        let mut replica = replica.expect("the configuration should be valid");

        let known = |(digest, batch): (&Digest, &Batch)| KnownBatch {
            digest: *digest,
            origin: batch.origin,
            done: self.ledger.has_executed_batch(batch),
        };
        let batches = self.batches.iter().map(known).collect();
        let outputs = replica.step(
            now,
            Input::Start {
                secret: Nonce(secret),
                change,
                batches,
            },
        );
        (replica, outputs)
    }

    /// Records that the requests in a batch must eventually be executed.
    pub fn track_requests(&mut self, batch: &Batch) {
        let plain = |request| {
            if let Request::Plain(n) = request {
                Some(n)
            } else {
                None
            }
        };
        self.accepted_requests.extend(
            decode_requests(&batch.payload)
                .into_iter()
                .filter_map(plain),
        );
    }

    /// Returns a signer for this node's key.
    pub fn signer(&self) -> Box<dyn Signer> {
        let (keys, number) = self.key_source;
        keys.signer(number)
    }

    /// Returns the stored batches whose requests have all been executed.
    pub fn executed_batches(&self) -> Vec<Digest> {
        self.batches
            .iter()
            .filter(|(_, b)| self.ledger.has_executed_batch(b))
            .map(|(digest, _)| *digest)
            .collect()
    }

    /// Crashes the node. Only the first `torn` unsynced records survive, and are returned.
    pub fn crash(&mut self, torn: usize) -> Vec<Record> {
        self.replica = None;
        self.incarnation += 1;
        self.unsynced.truncate(torn);
        let kept = std::mem::take(&mut self.unsynced);
        kept.iter().for_each(|record| self.disk.apply(record));

        // Compacting the log, then encoding and replaying it, must give the same state.
        let mut compacted = Durable::new(self.initial_set.clone());
        for record in self.disk.records() {
            let read = Record::decode(&record.encode()).expect("an encoded record should decode");
            compacted.apply(&read);
        }
        assert_eq!(
            compacted, self.disk,
            "the compacted log replays to a different state"
        );

        self.executed_at = 0;
        self.outbox = Outbox::default();
        self.syncing = 0;
        self.tick_at = None;
        self.fetching = None;
        // Fall back to the view on disk. This is no regression that peers could see, because
        // messages are sent only after their records are synced.
        self.highest_view = (self.disk.set.epoch().0, self.disk.view.0);
        kept
    }

    /// Wipes the node's disk, and marks it as having lost its vote log.
    pub fn wipe_disk(&mut self, set: &ValidatorSet, ledger: Ledger, nonce: Nonce) {
        self.initial_set = set.clone();
        self.disk = Durable::new(set.clone());
        self.disk.apply(&Record::Amnesia(nonce));
        self.batches.clear();
        self.snapshots = BTreeMap::from([(Sequence(0), ledger)]);
        self.sets = ValidatorSets::of(set.clone());
        self.accepted_requests.clear();
        self.highest_view = (0, 0);
    }
}

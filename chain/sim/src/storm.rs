//! Fuzzes one replica with validly signed messages that no correct replica would send, and with any input
//! that an engine may legally give.

use std::collections::{BTreeMap, VecDeque};

use wmall_rbft::{
    ChainId, Config, Digest, Durable, Epoch, Input, Message, Nonce, Output, PublicKey, Rbft,
    Record, Rules, SetChange, Time, ValidatorSet, verify,
};

use crate::arbitrary::{AcceptAllChecker, MessageGenerator, fake_state_digest};
use crate::rng::Rng;
use crate::stub::StubSigner;

/// A replica under fuzzing, initially with validator index 0.
pub struct FuzzedReplica {
    chain: ChainId,
    config: Config,
    rng: Rng,
    keys: Vec<PublicKey>,
    replica: Rbft,
    disk: Durable,
    now: u64,
    request_nonce: Nonce,
    /// The pending validator set change, reported with every block until the epoch ends.
    change: Option<SetChange>,
    inputs: VecDeque<Input>,
    /// Number of outputs of each kind so far.
    pub output_counts: BTreeMap<&'static str, u64>,
}

impl FuzzedReplica {
    /// Creates a replica with a configuration drawn from `seed`.
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let size = rng.pick(&[4u64, 5, 7, 10]);
        let keys: Vec<PublicKey> = (0..size).map(|n| [n as u8 + 1; 32]).collect();
        let set =
            ValidatorSet::new(Epoch(0), keys.clone()).expect("the keys should form a valid set");
        let config = Config {
            checkpoint_interval: rng.pick(&[1, 2, 10]),
            ..Config::default()
        };
        let chain = ChainId(Digest([3; 32]));

        let mut disk = Durable::new(set);
        if rng.one_in(5) {
            disk.apply(&Record::Amnesia(Nonce(seed)));
        }
        let replica = Rbft::new(
            chain,
            config,
            (keys[0], Box::new(StubSigner(keys[0]))),
            disk.clone(),
        )
        .expect("the configuration should be valid");

        let inputs = [Input::Start {
            secret: Nonce(seed),
            change: None,
            batches: Vec::new(),
        }]
        .into();
        let asked = Nonce(0);
        let output_counts = BTreeMap::new();

        Self {
            chain,
            config,
            rng,
            keys,
            replica,
            disk,
            now: 0,
            request_nonce: asked,
            change: None,
            inputs,
            output_counts,
        }
    }

    /// Delivers one arbitrary message and a tick. Returns the message type, and whether it passed
    /// verification.
    pub fn deliver_random_message(&mut self) -> (&'static str, bool) {
        self.now += self.rng.random_below(100);
        let around = self.replica.executed().0;
        let epoch = self.replica.epoch().0;
        let view = self.replica.view().0;
        let from = self.keys[self.rng.random_below(self.keys.len() as u64) as usize];
        let size = self.keys.len() as u64;
        let asked = self.request_nonce;
        let rng = &mut self.rng;
        let message = MessageGenerator {
            chain: &self.chain,
            size,
            around,
            epoch,
            view,
            request_nonce: asked,
            rng,
        }
        .random_message(from);
        let kind = message.kind();

        let window = self.config.window();
        let chain = &self.chain;
        let sets = &self.disk.sets;
        let rules = Rules {
            chain,
            sets,
            checker: &AcceptAllChecker,
            max_batches: 2,
            window,
        };
        let verified = verify(rules, from, message);
        let is_valid = verified.is_ok();

        self.inputs.extend(verified.ok().map(Input::Message));
        self.inputs.push_back(Input::Tick);
        while let Some(input) = self.inputs.pop_front() {
            for output in self.replica.step(Time(self.now), input) {
                self.perform_output(output);
            }
        }

        let bound = 2 * window as usize + 4 + self.keys.len();
        let size = self.replica.log_size();
        assert!(
            size <= bound,
            "the log holds {size} sequences after a {kind} message, above the bound"
        );
        (kind, is_valid)
    }

    fn perform_output(&mut self, output: Output) {
        let what = match output {
            Output::Persist(record) => {
                self.disk.apply(&record);
                "persist"
            }
            Output::StoreBatch(digest, _) => {
                let done = self.rng.one_in(4);
                self.inputs.push_back(Input::BatchStored { digest, done });
                "store"
            }
            Output::Execute(block) => {
                let sequence = block.proposal.sequence;
                if self.change.is_none() && self.rng.one_in(4) {
                    let mut keys = self.keys.clone();
                    keys[1..].rotate_left(1);
                    let rejoined = self
                        .disk
                        .amnesia
                        .map(|nonce| (self.keys[0], nonce))
                        .into_iter()
                        .collect();
                    self.change = Some(SetChange::new(sequence, keys, rejoined).unwrap());
                }

                let state = fake_state_digest(sequence);
                let change = self.change.clone();
                self.inputs.push_back(Input::Executed {
                    sequence,
                    state,
                    change,
                    done: Vec::new(),
                });
                "execute"
            }
            Output::SyncState(certificate) => {
                if !self.rng.one_in(4) {
                    let change = self.change.clone();
                    self.inputs.push_back(Input::StateSynced {
                        certificate,
                        change,
                        done: Vec::new(),
                    });
                }
                "update"
            }
            Output::Send { message, .. } => {
                if let Message::Negotiate { nonce, .. } | Message::RecoveryInit { nonce, .. } =
                    &message
                {
                    self.request_nonce = *nonce;
                }
                message.kind()
            }
            Output::Epoch(set) => {
                self.keys = set
                    .seats()
                    .filter_map(|seat| set.key(seat).copied())
                    .collect();
                self.change = None;
                "epoch"
            }
            Output::Rejoin(_) => "rejoin",
            Output::Diverged { .. } => "diverged",
            _ => "other",
        };

        *self.output_counts.entry(what).or_default() += 1;
    }
}

//! Tests of the ledger with its modules, grouped like the modules. This file has the test chain, which
//! checks after every block that the balances add up to the supply.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use ed25519_zebra::SigningKey;
use proptest::prelude::*;
use wmall_ledger::{
    AccountId, AccountProof, AssetId, Block, Body, Council, DUE_AT_ONCE, Executed, FeeRule,
    FirstAsset, FirstValidator, Genesis, Key, Outcome, Parameters, Receipt, Rejected, Signed,
    Skipped, Transaction, Unsigned, encode, estimate, execute, holding_key, pot, prove, prove_key,
    state_root,
};
use wmall_rbft::{ChainId, Digest, Epoch, Sequence, Time, Zip215};

use crate::assets::Act;
use crate::keys::SetKeys;
use crate::records::{MAX_DATA, Record};
use crate::{Code, Modules, Sections};

mod equity;
mod extensions;
mod fixtures;
mod ledger;
mod lifecycle;
mod loyalty;
mod mall;
mod privacy;
mod replay;
mod vectors;

use replay::recorder;

const POINTS_ASSET_ID: AssetId = AssetId(0);
const START_TIME_MS: u64 = 1_000_000;

fn key(who: u8) -> SigningKey {
    // The keys are cached, because deriving them on every use would take half of the model tests'
    // time.
    static KEYS: [OnceLock<SigningKey>; 256] = [const { OnceLock::new() }; 256];
    *KEYS[usize::from(who)].get_or_init(|| SigningKey::from([who + 1; 32]))
}

fn test_public_key(who: u8) -> [u8; 32] {
    ed25519_zebra::VerificationKey::from(&key(who)).into()
}

fn account(who: u8) -> AccountId {
    AccountId::of(&test_public_key(who))
}

fn sign_transaction(unsigned: Unsigned, by: &[u8]) -> Transaction {
    let unsigned = Unsigned {
        signatures: by.len() as u8,
        ..unsigned
    };

    let id = unsigned.id();
    let sign = |who: &u8| Signed {
        key: test_public_key(*who),
        signature: key(*who).sign(&id.0).to_bytes(),
    };
    let mut signatures: Vec<Signed> = by.iter().map(sign).collect();
    signatures.sort_by_key(|s| s.key);
    Transaction {
        unsigned,
        signatures,
    }
}

fn sorted_keys(who: std::ops::Range<u8>) -> Vec<[u8; 32]> {
    let mut keys: Vec<_> = who.map(test_public_key).collect();
    keys.sort_unstable();
    keys
}

fn first_validator(who: u8) -> FirstValidator {
    FirstValidator {
        key: test_public_key(who),
        address: format!("validator-{who}:7500"),
    }
}

/// Returns a genesis in which ten accounts have 1,000 points each. Account 0 is the issuer.
fn genesis(fees: FeeRule) -> Genesis {
    let balances = (0..10).map(|who| (account(who), 1000)).collect();
    let points = FirstAsset {
        name: "points".into(),
        decimals: 2,
        issuer: account(0),
        balances,
    };
    Genesis {
        version: 1,
        parameters: Parameters {
            fees,
            ..Parameters::default()
        },
        time: Time(START_TIME_MS),
        validators: (20..24).map(first_validator).collect(),
        council: Council {
            keys: sorted_keys(30..33),
            threshold: 2,
        },
        assets: vec![points],
        predecessor: None,
        archive: None,
    }
}

/// An in-memory chain with its full state.
pub(crate) struct Chain {
    id: ChainId,
    state: BTreeMap<Key, Vec<u8>>,
    sequence: u64,
    epoch: Epoch,
    /// Base time in milliseconds: block n has the time `now + n`.
    now: u64,
    parent: Digest,
    /// The chain's id and the hashes of all blocks.
    blocks: Vec<Digest>,
    recorder: recorder::Recorder,
}

impl Chain {
    fn new(fees: FeeRule) -> Self {
        Self::from_genesis(&genesis(fees))
    }

    fn from_genesis(genesis: &Genesis) -> Self {
        Self::from_genesis_and_sections(genesis, &Sections::new())
    }

    fn from_genesis_and_sections(genesis: &Genesis, sections: &Sections) -> Self {
        let version =
            recorder::protocol_being_recorded().map_or(genesis.version, Genesis::version_for);
        let genesis = &Genesis {
            version,
            ..genesis.clone()
        };

        let writes = crate::launch(genesis, sections, &BTreeMap::new()).unwrap();
        let id = genesis.id();
        let state = writes
            .into_iter()
            .map(|(key, value)| (key, value.unwrap()))
            .collect();
        let recorder = recorder::Recorder::start(genesis, sections, &state);

        Self {
            id,
            state,
            sequence: 0,
            epoch: Epoch(0),
            now: START_TIME_MS,
            parent: id.0,
            blocks: vec![id.0],
            recorder,
        }
    }

    /// Returns a chain without fees.
    fn without_fees() -> Self {
        Self::new(FeeRule::FREE)
    }

    fn unsigned_transaction(&self, who: u8, nonce: u64, body: Body) -> Unsigned {
        Unsigned::new(&self.id, account(who), nonce, self.now + 1000, body)
    }

    fn execute_block(&mut self, transactions: Vec<Transaction>) -> Executed {
        self.execute_block_with_runtime(&Modules, transactions)
    }

    fn execute_block_with_runtime(
        &mut self,
        runtime: &dyn wmall_ledger::Runtime,
        transactions: Vec<Transaction>,
    ) -> Executed {
        let done = self.execute_block_unchecked(runtime, transactions);
        self.assert_supply_and_invariants();
        done
    }

    fn execute_block_unchecked(
        &mut self,
        runtime: &dyn wmall_ledger::Runtime,
        transactions: Vec<Transaction>,
    ) -> Executed {
        self.sequence += 1;
        let block = Block {
            sequence: Sequence(self.sequence),
            epoch: self.epoch,
            time: Time(self.now + self.sequence),
            parent: self.parent,
            proposal: Digest([9; 32]),
            transactions,
        };

        let done = execute(runtime, &self.state, &block).unwrap();
        for (key, value) in done.writes.clone() {
            match value {
                Some(value) => self.state.insert(key, value),
                None => self.state.remove(&key),
            };
        }

        self.parent = done.header.hash();
        self.blocks.push(self.parent);
        self.recorder.add(block, self.parent);
        done
    }

    /// Runs one transaction in its own block. Returns its code and fee, or why it was skipped.
    fn run_single_transaction(&mut self, transaction: Transaction) -> Result<(u16, u64), Skipped> {
        match self.execute_block(vec![transaction]).outcomes.remove(0) {
            Outcome::Done(receipt) => Ok((receipt.code, receipt.fee)),
            Outcome::Skipped(_, why) => Err(why),
        }
    }

    fn balance(&self, of: &AccountId) -> u64 {
        wmall_ledger::Reader(&self.state)
            .holding(of, POINTS_ASSET_ID)
            .unwrap()
            .map_or(0, |held| held.balance)
    }

    /// Asserts that the supply equals the sum of all balances.
    fn assert_supply_and_invariants(&self) {
        let everybody =
            (0..12)
                .map(account)
                .chain([pot(0, "fees"), pot(1, "scheduled"), wmall_ledger::held()]);
        let everybody = everybody.chain([pot(18, "locked"), pot(20, "budgets"), pot(21, "pool")]);
        crate::check_invariants(&self.state).unwrap();

        let sum: u64 = everybody.map(|id| self.balance(&id)).sum();
        let points = wmall_ledger::Reader(&self.state).asset(POINTS_ASSET_ID);
        let supply = points.unwrap().map(|asset| asset.supply);
        assert_eq!(Some(sum), supply, "the supply is the sum of the balances");
    }

    /// Continues the chain as a successor with these validators. The successor keeps the protocol,
    /// or starts at protocol 4 if that is later.
    fn continue_as_successor_chain(&mut self, validators: std::ops::Range<u8>) {
        let state = wmall_ledger::Reader(&self.state);
        let genesis = Genesis {
            version: Genesis::version_for(state.protocol().unwrap().0.max(4)),
            parameters: state.parameters().unwrap(),
            validators: validators.map(first_validator).collect(),
            assets: Vec::new(),
            predecessor: Some(wmall_ledger::Predecessor {
                chain: self.id.0.0,
                checkpoint: [0; 32],
            }),
            ..genesis(FeeRule::FREE)
        };

        for (key, value) in crate::launch(&genesis, &Sections::new(), &self.state).unwrap() {
            self.state.remove(&key);
            self.state.extend(value.map(|value| (key, value)));
        }

        self.id = genesis.id();
        self.now += std::mem::take(&mut self.sequence);
        self.epoch = Epoch(0);
        self.parent = self.id.0;
        self.blocks = vec![self.id.0];
    }
}

fn transfer(to: u8, units: u64) -> Body {
    Act::Transfer {
        asset: POINTS_ASSET_ID,
        outputs: vec![(account(to), units)],
    }
    .body()
}

/// Returns the number of random histories. The default gives about 6,000 transactions; `make soak` runs a
/// million.
#[expect(
    clippy::disallowed_methods,
    reason = "how often is no input of the ledger"
)]
fn random_history_count() -> u32 {
    std::env::var("WMALL_LEDGERS").map_or(200, |n| n.parse().unwrap())
}

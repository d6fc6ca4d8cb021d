//! A ledger that only executes blocks: its state is in memory, and nothing is signed.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Result, ensure};
use wmall_chain_runtime::{Modules, Sections};
use wmall_ledger::{
    AccountId, Block, Body, Genesis, Key, Outcome, Signed, Transaction, Unsigned, council, execute,
};
use wmall_rbft::{Digest, Epoch, PublicKey, Sequence, Time};

pub(crate) struct InMemoryLedger {
    genesis: Genesis,
    pub(crate) state: BTreeMap<Key, Vec<u8>>,
    nonces: BTreeMap<AccountId, u64>,
    sequence: u64,
    /// Timestamp of the next block, in milliseconds.
    pub(crate) now: u64,
}

impl InMemoryLedger {
    /// Returns a ledger at genesis, and the council's only key.
    pub(crate) fn new() -> Result<(Self, PublicKey)> {
        let genesis = crate::scale::minimal_genesis()?;
        let first = wmall_chain_runtime::launch(&genesis, &Sections::new(), &BTreeMap::new())?;
        let state = first
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect();

        let council = genesis.council.keys[0];
        Ok((
            Self {
                genesis,
                state,
                nonces: BTreeMap::new(),
                sequence: 0,
                now: 1,
            },
            council,
        ))
    }

    /// Executes one block, in which every action must succeed. Returns the execution time in
    /// milliseconds, and the number of scheduled actions that ran.
    pub(crate) fn run(&mut self, actions: &[(PublicKey, Body)]) -> Result<(f64, usize)> {
        self.run_expecting(actions, 0)
    }

    /// Like [`Self::run`], but every action must have the result code `code`.
    pub(crate) fn run_expecting(
        &mut self,
        actions: &[(PublicKey, Body)],
        code: u16,
    ) -> Result<(f64, usize)> {
        let chain = self.genesis.id();
        let mut transactions = Vec::new();
        for (key, body) in actions {
            let sender = if self.genesis.council.keys.contains(key) {
                council()
            } else {
                AccountId::of(key)
            };
            let nonce = self.nonces.entry(sender).or_default();
            let unsigned = Unsigned::new(
                &chain,
                sender,
                std::mem::replace(nonce, *nonce + 1),
                self.now,
                body.clone(),
            );
            transactions.push(Transaction {
                unsigned,
                signatures: vec![Signed {
                    key: *key,
                    signature: [0; 64],
                }],
            });
        }

        self.sequence += 1;
        let sequence = Sequence(self.sequence);
        let none = Digest([0; 32]);
        let block = Block {
            sequence,
            epoch: Epoch(0),
            time: Time(self.now),
            parent: none,
            proposal: none,
            transactions,
        };

        let started = Instant::now();
        let done = execute(&Modules, &self.state, &block)?;
        let millis = started.elapsed().as_secs_f64() * 1e3;

        let failed = done
            .outcomes
            .iter()
            .find(|outcome| !matches!(outcome, Outcome::Done(receipt) if receipt.code == code));
        ensure!(
            failed.is_none(),
            "an action failed or was put off: {failed:?}"
        );

        for (key, value) in done.writes {
            match value {
                Some(value) => self.state.insert(key, value),
                None => self.state.remove(&key),
            };
        }
        Ok((millis, done.outcomes.len() - actions.len()))
    }
}

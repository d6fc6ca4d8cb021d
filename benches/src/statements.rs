//! Closes 10,000 statements that are due at the same time, in blocks that also carry transfers. Only execution is
//! measured: the state is in memory, and nothing is signed.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Result, ensure};
use wmall_chain_runtime::members::Role;
use wmall_chain_runtime::{Modules, Sections, assets, members, reserve, settlement};
use wmall_ledger::{
    AccountId, AssetId, Block, Body, Genesis, Key, Outcome, Signed, Transaction, Unsigned, council, execute,
};
use wmall_rbft::{Digest, Epoch, PublicKey, Sequence, Time};

use crate::median;
use crate::report::Report;
use crate::state::key;

const MERCHANTS: u64 = 10_000;
/// Transactions per block.
const BLOCK: usize = 1000;
const DEPOSIT: u64 = 1_000_000;
const PERIOD_MS: u64 = 30 * 86_400_000;

struct Ledger {
    genesis: Genesis,
    state: BTreeMap<Key, Vec<u8>>,
    nonces: BTreeMap<AccountId, u64>,
    sequence: u64,
    now: u64,
}

impl Ledger {
    /// Executes one block, in which every action must succeed. Returns the milliseconds, and the number of scheduled
    /// actions that ran.
    fn run(&mut self, actions: &[(PublicKey, Body)]) -> Result<(f64, usize)> {
        let (chain, mut transactions) = (self.genesis.id(), Vec::new());
        for (key, body) in actions {
            let sender = if self.genesis.council.keys.contains(key) { council() } else { AccountId::of(key) };
            let nonce = self.nonces.entry(sender).or_default();
            let unsigned =
                Unsigned::new(&chain, sender, std::mem::replace(nonce, *nonce + 1), self.now, body.clone());
            transactions
                .push(Transaction { unsigned, signatures: vec![Signed { key: *key, signature: [0; 64] }] });
        }
        self.sequence += 1;
        let (sequence, none) = (Sequence(self.sequence), Digest([0; 32]));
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
            .find(|outcome| !matches!(outcome, Outcome::Done(receipt) if receipt.code == 0));
        ensure!(failed.is_none(), "an action failed or was put off: {failed:?}");
        for (key, value) in done.writes {
            match value {
                Some(value) => self.state.insert(key, value),
                None => self.state.remove(&key),
            };
        }
        Ok((millis, done.outcomes.len() - actions.len()))
    }
}

/// Runs the part of the `points` benchmark that needs no cluster.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let genesis = crate::scale::genesis()?;
    let first = wmall_chain_runtime::launch(&genesis, &Sections::new(), &BTreeMap::new())?;
    let state = first.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    let (council, gateway) = (genesis.council.keys[0], key(MERCHANTS));
    let mut ledger = Ledger { genesis, state, nonces: BTreeMap::new(), sequence: 0, now: 1 };
    let admit = |key: &PublicKey, role| {
        members::Act::Admit {
            account: AccountId::of(key),
            name: "shop".into(),
            roles: vec![role],
            deposit: 0,
        }
        .body()
    };
    let mut setup = vec![
        (council, reserve::Act::Open { symbol: "POINT".into() }.body()),
        (council, admit(&gateway, Role::Gateway)),
    ];
    for (number, key) in (0..MERCHANTS).map(|number| (number, key(number))) {
        let merchant = AccountId::of(&key);
        setup.extend([
            (council, admit(&key, Role::Merchant)),
            (
                gateway,
                reserve::Act::Attest { to: merchant, units: 2 * DEPOSIT, reference: number.to_string() }
                    .body(),
            ),
            (key, settlement::Act::Deposit { merchant, units: DEPOSIT, reference: String::new() }.body()),
        ]);
    }
    setup.chunks(BLOCK).try_for_each(|actions| ledger.run(actions).map(drop))?;
    let transfer = |number| assets::Act::Transfer {
        asset: AssetId(0),
        outputs: vec![(AccountId::of(&key(number + 1)), 1)],
    };
    let transfers = Vec::from_iter((0..BLOCK as u64).map(|number| (key(number), transfer(number).body())));
    let quiet = median((0..9).map(|_| Ok(ledger.run(&transfers)?.0)).collect::<Result<_>>()?);
    ledger.now += PERIOD_MS;
    let (mut closed, mut times) = (0, Vec::new());
    while closed < MERCHANTS as usize {
        let (millis, count) = ledger.run(&transfers)?;
        ensure!(count > 0, "only {closed} statements were closed");
        closed += count;
        times.push(millis);
    }
    report.plain(
        "closing 10,000 statements",
        &format!("{} blocks", times.len()),
        "each also ran 1,000 transfers",
    );
    let (slowest, busy) = (times.iter().copied().fold(0.0, f64::max), median(times));
    let beside = format!("slowest {slowest:.1} ms; without closings {quiet:.1} ms");
    report.plain("same, execution time per block (p50)", &format!("{busy:.1} ms"), &beside);
    Ok(())
}

//! An account's statement: each change of its balance of an asset, as it follows from transactions that
//! somebody serves.
//!
//! The state has a hash over all changes of a balance ([`Holding::head`]), so a statement that leads to the
//! same hash is complete and true, whoever has served the transactions.
//!
//! Deliberately absent: the accounts that modules own, since fees reach them without a transaction. Two
//! things can't be told from transactions, and a statement is refused where they matter: that scheduled units
//! came a block late, since more than [`wmall_ledger::DUE_AT_ONCE`] acts were due at once, and that fees were
//! paid in another asset before the council changed that.

use std::collections::BTreeMap;

use wmall_ledger::{AccountId, AssetId, Holding, Transaction, TransactionId, decode, pot};
use wmall_rbft::Time;

use crate::Module;
use crate::assets::{Act, Assets, scheduled};

/// Units that an account got or gave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The transaction that it follows from.
    pub by: TransactionId,
    /// When: the time of the transaction's block, or the time that units were scheduled for.
    pub time: Time,
    /// The account that had the units before, or has them now. The account itself where units were made or
    /// destroyed.
    pub other: AccountId,
    /// Units before it.
    pub before: u64,
    /// Units behind it.
    pub balance: u64,
}

/// Why transactions are no statement.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadStatement {
    /// One of them is missing, or is not what was executed; or they don't tell all (see above).
    #[error(
        "the transactions do not match the {entries} balance changes recorded in the state: a transaction \
         is missing or altered, a scheduled transfer was deferred, or the fee asset has changed"
    )]
    Differs {
        /// Changes by the state.
        entries: u64,
    },
    /// More units than the account had, or than can be counted.
    #[error("transaction {0} is inconsistent with the account's previous balance")]
    Balance(TransactionId),
}

/// A statement that is being made.
#[derive(Debug, Clone)]
pub struct Statement {
    account: AccountId,
    /// The asset that fees are paid in.
    fees: AssetId,
    holding: Holding,
    changes: Vec<Change>,
    /// Units for the account that wait for their time, in the order in which they come.
    waiting: BTreeMap<(Time, usize), (TransactionId, u64)>,
    scheduled: usize,
}

impl Statement {
    /// Begins with what the account had at the genesis.
    pub fn new(account: AccountId, fees: AssetId, first: Holding) -> Self {
        let (changes, waiting) = (Vec::new(), BTreeMap::new());
        Self { account, fees, holding: first, changes, waiting, scheduled: 0 }
    }

    /// Adds a transaction of a block of this time, by the code and the fee of its receipt. All that concern
    /// the account have to come, in their order.
    pub fn add(
        &mut self,
        time: Time,
        transaction: &Transaction,
        (code, fee): (u16, u64),
    ) -> Result<(), BadStatement> {
        self.arrive(time)?;
        let (unsigned, by) = (&transaction.unsigned, transaction.unsigned.id());
        if code == 0 && unsigned.body.module == Assets::NUMBER {
            let act = decode::<Act>(&unsigned.body.payload).map_err(|_| BadStatement::Balance(by))?;
            self.add_act((by, time), unsigned.sender, act)?;
        }
        let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
        if fee > 0 && self.is_own(&payer) && self.fees == self.holding.asset {
            self.change((by, time), pot(0, "fees"), |has| has.checked_sub(fee))?;
        }
        Ok(())
    }

    /// Whether `id` shares this account's balances. The state compares prefixes only.
    fn is_own(&self, id: &AccountId) -> bool {
        id.prefix() == self.account.prefix()
    }

    fn add_act(
        &mut self,
        at: (TransactionId, Time),
        sender: AccountId,
        act: Act,
    ) -> Result<(), BadStatement> {
        let held = self.holding.asset;
        match act {
            Act::Transfer { asset, outputs } if asset == held => {
                for (to, units) in outputs {
                    if self.is_own(&sender) {
                        self.change(at, to, |has| has.checked_sub(units))?;
                    }
                    if self.is_own(&to) {
                        self.change(at, sender, |has| has.checked_add(units))?;
                    }
                }
                Ok(())
            }
            Act::Issue { asset, to, units } if asset == held && self.is_own(&to) => {
                self.change(at, to, |has| has.checked_add(units))
            }
            Act::Burn { asset, units } if asset == held && self.is_own(&sender) => {
                self.change(at, sender, |has| has.checked_sub(units))
            }
            Act::Schedule { asset, to, units, at_ms } if asset == held => {
                if self.is_own(&to) {
                    self.waiting.insert((Time(at_ms), self.scheduled), (at.0, units));
                    self.scheduled = self.scheduled.saturating_add(1);
                }
                if self.is_own(&sender) {
                    self.change(at, scheduled(), |has| has.checked_sub(units))
                } else {
                    Ok(())
                }
            }
            _ => Ok(()),
        }
    }

    /// Units come before the transactions of the first block whose time is theirs.
    fn arrive(&mut self, now: Time) -> Result<(), BadStatement> {
        while let Some(first) = self.waiting.first_entry().filter(|first| first.key().0 <= now) {
            let ((time, _), (by, units)) = first.remove_entry();
            self.change((by, time), scheduled(), |has| has.checked_add(units))?;
        }
        Ok(())
    }

    fn change(
        &mut self,
        (by, time): (TransactionId, Time),
        other: AccountId,
        balance: impl FnOnce(u64) -> Option<u64>,
    ) -> Result<(), BadStatement> {
        let before = self.holding.balance;
        let balance = balance(before).ok_or(BadStatement::Balance(by))?;
        self.holding.changed(balance, Some(&by), &other);
        self.changes.push(Change { by, time, other, before, balance });
        Ok(())
    }

    /// Holds it against what the state had of the account at a checkpoint of this time.
    pub fn finish(mut self, time: Time, proven: &Holding) -> Result<Vec<Change>, BadStatement> {
        self.arrive(time)?;
        let entries = proven.entries;
        if self.holding == *proven { Ok(self.changes) } else { Err(BadStatement::Differs { entries }) }
    }
}

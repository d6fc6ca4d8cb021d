//! Account statements: rebuilds every change of an account's balance of one asset from receipts served by an
//! untrusted node.
//!
//! The state has a hash chain over all changes of a balance ([`Holding::head`]). A statement that yields the
//! same hash is therefore complete and correct, whichever node served the receipts.
//!
//! From protocol 2 on, the changes are the ledger's events. The changes in blocks of protocol 1 are derived from
//! their transactions. That fails for module accounts, for a scheduled transfer that was deferred because more than
//! [`wmall_ledger::DUE_AT_ONCE`] actions were due in one block, and after a change of the fee asset.

use std::collections::{BTreeMap, BTreeSet};

use wmall_ledger::{
    AccountId, AssetId, Holding, LedgerEvent, Receipt, Transaction, TransactionId, decode, fee_pot,
};
use wmall_rbft::Time;

use crate::assets::{Act, AssetsModule, scheduled_transfers_account};
use crate::framework::module::Module;

/// A receipt from an account's history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Served {
    /// Time of its block.
    pub time: Time,
    /// Its transaction, or `None` for a scheduled action.
    pub transaction: Option<Transaction>,
    /// The receipt.
    pub receipt: Receipt,
}

/// One credit or debit of an account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The transaction that caused the change.
    pub by: TransactionId,
    /// Time of the transaction's block, or the due time of a scheduled transfer.
    pub time: Time,
    /// The counterparty. For an issue or a burn, this is the account itself.
    pub other: AccountId,
    /// Balance before the change, in units.
    pub before: u64,
    /// Balance after the change, in units.
    pub balance: u64,
}

/// Why a list of transactions does not yield a valid statement.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadStatement {
    /// The result does not match the proven holding. A transaction is missing or altered, a scheduled
    /// transfer was deferred, or the fee asset has changed.
    #[error(
        "the transactions do not match the {entries} balance changes recorded in the state: a transaction \
         is missing or altered, a scheduled transfer was deferred, or the fee asset has changed"
    )]
    Differs {
        /// Number of balance changes according to the state.
        entries: u64,
    },
    /// This transaction would overdraw or overflow the balance, or cannot be decoded.
    #[error("transaction {0} is inconsistent with the account's previous balance")]
    Balance(TransactionId),
}

/// Builds and verifies a statement for one account and asset.
#[derive(Debug, Clone)]
pub struct Statement {
    account: AccountId,
    /// The asset that fees are paid in.
    fee_asset: AssetId,
    holding: Holding,
    changes: Vec<Change>,
    /// Scheduled transfers to the account that are not yet due, in execution order.
    waiting: BTreeMap<(Time, usize), (TransactionId, u64)>,
    /// Number of transfers scheduled so far. It orders the transfers that are due at the same time.
    scheduled_count: usize,
}

impl Statement {
    /// Starts a statement from `first`, the account's holding at genesis. `fees` is the asset in which fees
    /// are paid.
    pub fn new(account: AccountId, fees: AssetId, first: Holding) -> Self {
        let changes = Vec::new();
        let waiting = BTreeMap::new();
        Self {
            account,
            fee_asset: fees,
            holding: first,
            changes,
            waiting,
            scheduled_count: 0,
        }
    }

    /// Adds a transaction of protocol 1, given its block time and the code and fee from its receipt. Every transaction that
    /// involves the account must be added, in execution order.
    pub fn add(
        &mut self,
        time: Time,
        transaction: &Transaction,
        (code, fee): (u16, u64),
    ) -> Result<(), BadStatement> {
        self.credit_due_transfers(time)?;

        let unsigned = &transaction.unsigned;
        let by = transaction.unsigned.id();
        if code == 0 && unsigned.body.module == AssetsModule::NUMBER {
            let act =
                decode::<Act>(&unsigned.body.payload).map_err(|_| BadStatement::Balance(by))?;
            self.add_asset_action((by, time), unsigned.sender, act)?;
        }

        let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
        if fee > 0 && self.is_statement_account(&payer) && self.fee_asset == self.holding.asset {
            self.record_change((by, time), fee_pot(), |has| has.checked_sub(fee))?;
        }
        Ok(())
    }

    /// Adds the account's whole history under any protocol: the receipts of its transactions in chain order, and
    /// those of its scheduled actions in chain order.
    pub fn add_all(&mut self, mut history: Vec<Served>) -> Result<(), BadStatement> {
        // A block runs its scheduled actions first.
        history.sort_by_key(|served| (served.time, served.transaction.is_some()));
        let with_receipt: BTreeSet<_> = history
            .iter()
            .filter_map(|served| served.receipt.scheduled_by())
            .collect();

        for Served {
            time,
            transaction,
            receipt,
        } in history
        {
            match transaction.filter(|_| receipt.ledger_events().next().is_none()) {
                Some(transaction) => {
                    self.add(time, &transaction, (receipt.code, receipt.fee))?;
                    // A transfer scheduled under protocol 1 gets its own receipt if it runs after
                    // the upgrade. Remove it from the waiting transfers, so that it is not credited
                    // twice.
                    if with_receipt.contains(&receipt.id) {
                        self.waiting.retain(|_, (by, _)| *by != receipt.id);
                    }
                }
                None => {
                    self.credit_due_transfers(time)?;
                    let by = receipt.scheduled_by().unwrap_or(receipt.id);
                    let first = self.changes.len();
                    receipt
                        .ledger_events()
                        .try_for_each(|event| self.add_event((by, time), event))?;

                    // For a scheduled action that concerns several accounts, report the action's
                    // own receipt id. The balance's hash chain names the transaction that scheduled
                    // the action, but another account may have sent that transaction, and this
                    // account could not look it up.
                    if crate::framework::access::is_scheduled_payout_to_many(&receipt) {
                        self.changes
                            .iter_mut()
                            .skip(first)
                            .for_each(|change| change.by = receipt.id);
                    }
                }
            }
        }
        Ok(())
    }

    fn add_event(
        &mut self,
        at: (TransactionId, Time),
        event: LedgerEvent,
    ) -> Result<(), BadStatement> {
        let (asset, from, to, units) = match event {
            LedgerEvent::Transfer {
                asset,
                from,
                to,
                units,
            } => (asset, Some(from), Some(to), units),
            LedgerEvent::Issue { asset, to, units } => (asset, None, Some(to), units),
            LedgerEvent::Burn { asset, from, units } => (asset, Some(from), None, units),
            LedgerEvent::Fee { asset, from, units } => (asset, Some(from), Some(fee_pot()), units),
            _ => return Ok(()),
        };

        if let Some(from) =
            from.filter(|from| asset == self.holding.asset && self.is_statement_account(from))
        {
            self.record_change(at, to.unwrap_or(from), |has| has.checked_sub(units))?;
        }
        if let Some(to) =
            to.filter(|to| asset == self.holding.asset && self.is_statement_account(to))
        {
            self.record_change(at, from.unwrap_or(to), |has| has.checked_add(units))?;
        }
        Ok(())
    }

    /// Whether `id` refers to the statement's account. Balances are keyed by a prefix of the
    /// account id, so only the prefixes are compared.
    fn is_statement_account(&self, id: &AccountId) -> bool {
        id.prefix() == self.account.prefix()
    }

    fn add_asset_action(
        &mut self,
        at: (TransactionId, Time),
        sender: AccountId,
        act: Act,
    ) -> Result<(), BadStatement> {
        let held = self.holding.asset;
        match act {
            Act::Transfer { asset, outputs } if asset == held => {
                for (to, units) in outputs {
                    if self.is_statement_account(&sender) {
                        self.record_change(at, to, |has| has.checked_sub(units))?;
                    }
                    if self.is_statement_account(&to) {
                        self.record_change(at, sender, |has| has.checked_add(units))?;
                    }
                }
                Ok(())
            }
            Act::Issue { asset, to, units } if asset == held && self.is_statement_account(&to) => {
                self.record_change(at, to, |has| has.checked_add(units))
            }
            Act::Burn { asset, units } if asset == held && self.is_statement_account(&sender) => {
                self.record_change(at, sender, |has| has.checked_sub(units))
            }
            Act::Schedule {
                asset,
                to,
                units,
                at_ms,
            } if asset == held => {
                if self.is_statement_account(&to) {
                    self.waiting
                        .insert((Time(at_ms), self.scheduled_count), (at.0, units));
                    self.scheduled_count = self.scheduled_count.saturating_add(1);
                }
                if self.is_statement_account(&sender) {
                    self.record_change(at, scheduled_transfers_account(), |has| {
                        has.checked_sub(units)
                    })
                } else {
                    Ok(())
                }
            }
            _ => Ok(()),
        }
    }

    /// Credits the scheduled transfers that are due at `now`. A block runs them before its transactions.
    fn credit_due_transfers(&mut self, now: Time) -> Result<(), BadStatement> {
        while let Some(first) = self
            .waiting
            .first_entry()
            .filter(|first| first.key().0 <= now)
        {
            let ((time, _), (by, units)) = first.remove_entry();
            self.record_change((by, time), scheduled_transfers_account(), |has| {
                has.checked_add(units)
            })?;
        }
        Ok(())
    }

    fn record_change(
        &mut self,
        (by, time): (TransactionId, Time),
        other: AccountId,
        balance: impl FnOnce(u64) -> Option<u64>,
    ) -> Result<(), BadStatement> {
        let before = self.holding.balance;
        let balance = balance(before).ok_or(BadStatement::Balance(by))?;

        self.holding.changed(balance, Some(&by), &other);
        self.changes.push(Change {
            by,
            time,
            other,
            before,
            balance,
        });
        Ok(())
    }

    /// Verifies the statement against `proven`, the account's holding at a checkpoint with this `time`, and
    /// returns the changes.
    pub fn finish(mut self, time: Time, proven: &Holding) -> Result<Vec<Change>, BadStatement> {
        self.credit_due_transfers(time)?;
        let entries = proven.entries;
        if self.holding == *proven {
            Ok(self.changes)
        } else {
            Err(BadStatement::Differs { entries })
        }
    }
}

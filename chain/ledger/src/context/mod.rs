//! The interface through which a module executes a transaction: it can read and write tables, move funds, schedule
//! actions and emit events.
//!
//! From protocol 2 on, the context confines the module, and meters its work. The charges are fixed per call, so
//! that they do not depend on how the ledger is implemented. They are part of the protocol.

mod freezes;
mod funds;
mod governance;
mod guests;
mod holds;
mod income;
mod schedule;

use std::cell::Cell;
use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use wmall_rbft::{ChainId, Sequence, Time};

pub(crate) use self::governance::GOVERNANCE_MODULE_ID;
use crate::account::Account;
use crate::block::Event;
use crate::codec::encoded_len;
use crate::events::LedgerEvent;
use crate::fault::Fault;
use crate::ids::{AccountId, TransactionId};
use crate::keys::Key;
use crate::protocol::ModuleParameter;
use crate::rules::Rule;
use crate::state::Overlay;
use crate::table::{Position, Table, TableKey};
use crate::transaction::{Body, Transaction};
use crate::{keys, money};

/// The most work that one transaction or scheduled action may use. Work is the ledger's measure of
/// execution cost, like gas.
pub const TRANSACTION_WORK: u64 = 2 << 20;
/// A block's execution budget. Once the block has used this much work, it starts no further
/// transaction. A byte of a receipt costs at least one unit of work, so this also bounds the size
/// of a block's receipts.
pub const BLOCK_WORK: u64 = 14 << 20;
/// The execution cost that every transaction starts with, in units of work. Besides this and the
/// fixed costs below, each byte of a state value or an event costs one unit.
const BASE_WORK_PER_ACTION: u64 = 256;
/// The execution cost of reading one state entry, in units of work.
const WORK_PER_READ: u64 = 64;
/// The execution cost of writing one state entry, in units of work.
const WORK_PER_WRITE: u64 = 128;
/// The execution cost of one ledger operation, such as moving funds or changing the ledger's own
/// tables, in units of work.
const WORK_PER_LEDGER_OPERATION: u64 = 512;

/// On whose authority a module runs.
#[derive(Clone, Copy)]
pub(crate) enum Authority<'a> {
    Transaction(&'a Transaction),
    /// The module acts for this account only, and cannot act for the signers of any transaction.
    Account(AccountId),
    /// A scheduled action has no signers.
    Schedule,
    /// The genesis, which acts for every account because all members have agreed to it.
    Genesis,
}

/// Passes a request, with the number of the calling module, to [`crate::Runtime::serve`].
pub(crate) type ModuleRequestHandler<'a> =
    &'a dyn Fn(u16, &Body, &mut Context<'_, '_>) -> Result<(), u16>;

/// The execution context of one transaction. All its changes are rolled back if the module returns an error.
pub struct Context<'a, 'b> {
    state: &'a mut Overlay<'b>,
    events: Vec<Event>,
    module: u16,
    protocol: u16,
    authority: Authority<'a>,
    parameters: &'a [ModuleParameter],
    /// Dispatches a request to another module. It is `None` where such calls are forbidden: in the
    /// genesis, and while serving a call that may not nest.
    serve: Option<ModuleRequestHandler<'a>>,
    /// Whether a module that the running module calls may in turn call another module.
    may_nest: bool,
    /// The result code of a failed call. The transaction then fails, whatever the caller returns.
    failed_call: Option<u16>,
    /// The running module's own accounts, obtained through `pot`. The module may debit them.
    pots: Vec<AccountId>,
    /// The module accounts that the running module may pay; see [`Self::payable_module_account`].
    payees: Vec<AccountId>,
    work: Cell<u64>,
    max_work: u64,
    appointed: Vec<AccountId>,
    /// Whether the module has attempted something forbidden. It then fails, whatever it returns.
    has_violation: bool,
    /// Why the transaction was rejected. Simulations report it; it is not part of any receipt or hash.
    reason: Option<String>,
    details: Option<Vec<u8>>,
    /// Id of the chain.
    pub chain: ChainId,
    /// Height of the current block.
    pub sequence: Sequence,
    /// Time of the current block.
    pub time: Time,
    /// The account that sent the transaction.
    pub sender: AccountId,
    /// Id of the transaction.
    pub id: TransactionId,
}

/// One invocation of a module: the inputs from which its `Context` is created.
pub(crate) struct ModuleCall<'a> {
    pub(crate) module: u16,
    pub(crate) protocol: u16,
    pub(crate) authority: Authority<'a>,
    pub(crate) parameters: &'a [ModuleParameter],
    pub(crate) serve: Option<ModuleRequestHandler<'a>>,
    pub(crate) block: (ChainId, Sequence, Time),
    /// The sender and the id of the transaction.
    pub(crate) origin: (AccountId, TransactionId),
    pub(crate) max_work: u64,
}

/// The outcome of running a module.
pub(crate) struct ModuleOutcome {
    /// The events, or the result code of the failure.
    pub(crate) result: Result<Vec<Event>, u16>,
    pub(crate) reason: Option<String>,
    pub(crate) details: Option<Vec<u8>>,
    pub(crate) work: u64,
    /// The accounts to which the action gave a right or a duty, and which therefore get an
    /// allowance; see [`Context::appoint`].
    pub(crate) appointed: Vec<AccountId>,
}

impl<'a> ModuleCall<'a> {
    /// Runs `module`. The caller keeps or discards its changes to `state`.
    pub(crate) fn run(
        self,
        state: &'a mut Overlay<'_>,
        module: impl FnOnce(&mut Context<'_, '_>) -> Result<(), u16>,
    ) -> ModuleOutcome {
        let Self {
            module: number,
            protocol,
            authority,
            parameters,
            serve,
            block: (chain, sequence, time),
            origin: (sender, id),
            max_work,
        } = self;
        let mut context = Context {
            state,
            events: Vec::new(),
            module: number,
            protocol,
            authority,
            parameters,
            serve,
            may_nest: false,
            failed_call: None,
            pots: Vec::new(),
            payees: Vec::new(),
            work: Cell::new(0),
            max_work,
            appointed: Vec::new(),
            has_violation: false,
            reason: None,
            details: None,
            chain,
            sequence,
            time,
            sender,
            id,
        };

        context.charge(BASE_WORK_PER_ACTION);
        let done = module(&mut context).and(context.failed_call.map_or(Ok(()), Err));

        // Exceeding the work limit or attempting a forbidden step overrides the module's own
        // result.
        let fault = if context.charge(0) {
            context.has_violation.then_some(Fault::Forbidden)
        } else {
            Some(Fault::OutOfWork)
        };
        ModuleOutcome {
            result: fault
                .map_or(done, |fault| Err(fault as u16))
                .map(|()| context.events),
            reason: fault.map(|fault| fault.to_string()).or(context.reason),
            details: context.details.filter(|_| fault.is_none()),
            work: context.work.get().min(max_work),
            appointed: context.appointed,
        }
    }
}

/// Returns the account if the transaction's signers are authorized for it. An unused account is created if
/// one of the signers is the key that its id is derived from.
pub(crate) fn authorized_account(
    state: &Overlay<'_>,
    transaction: &Transaction,
    id: &AccountId,
) -> Option<Account> {
    match state.read::<Account>(&keys::account(id)) {
        Some(known) => (known.id() == id && known.allows(transaction.signers())).then_some(known),
        None => transaction
            .signers()
            .find(|key| AccountId::of(key) == *id)
            .map(|key| Account::new(*key)),
    }
}

impl Context<'_, '_> {
    /// Returns the protocol version in force.
    pub fn protocol(&self) -> u16 {
        self.protocol
    }

    /// Returns whether `rule` applies under the chain's current protocol version. Internal and
    /// unstable.
    #[doc(hidden)]
    pub fn is_rule_active(&self, rule: Rule) -> bool {
        rule.is_active(self.protocol)
    }

    /// Records why the transaction is rejected with `code`, for [`crate::simulate`], and returns `code`.
    pub fn reject<C>(&mut self, code: C, reason: impl ToString) -> C {
        self.reason = Some(reason.to_string());
        code
    }

    /// Records a failure's data for a simulation, in the runtime's encoding. `reason` is used only
    /// if no reason has been recorded yet.
    pub fn attach_details(&mut self, details: Vec<u8>, reason: String) {
        self.details = Some(details);
        self.reason.get_or_insert(reason);
    }

    /// If `step` failed, records its error as the failure reason that simulations report. Returns
    /// `step` unchanged. See [`Self::reject`].
    fn record_failure_reason<T, E: ToString>(&mut self, step: Result<T, E>) -> Result<T, E> {
        step.inspect_err(|error| self.reason = Some(error.to_string()))
    }

    /// Charges work, such as the module's own computation. Returns false if the transaction has exceeded its limit.
    /// It then fails, reads return nothing, and writes have no effect.
    pub fn charge(&self, work: u64) -> bool {
        if self.is_rule_active(Rule::Metering) {
            self.work.set(self.work.get().saturating_add(work));
        }
        self.work.get() <= self.max_work
    }

    /// Charges `WORK_PER_LEDGER_OPERATION`, and fails with `Fault::Forbidden` unless `is_allowed` permits the
    /// operation. Protocol 1 allows everything.
    fn charge_and_authorize(
        &mut self,
        is_allowed: impl FnOnce(&Self) -> bool,
    ) -> Result<(), Fault> {
        if !self.charge(WORK_PER_LEDGER_OPERATION) {
            return Err(Fault::OutOfWork);
        }

        self.has_violation |= self.is_rule_active(Rule::Confinement) && !is_allowed(self);
        if self.has_violation {
            Err(Fault::Forbidden)
        } else {
            Ok(())
        }
    }

    /// Whether the keys of an account have signed the transaction.
    pub fn is_signed_by(&self, account: &AccountId) -> bool {
        let Authority::Transaction(transaction) = self.authority else {
            return false;
        };
        self.charge(WORK_PER_READ) && authorized_account(self.state, transaction, account).is_some()
    }

    /// Returns the module's own account with this name, which the module may debit.
    pub fn pot(&mut self, name: &str) -> AccountId {
        let pot = money::pot(self.module, name);
        if self.charge(WORK_PER_READ) && !self.pots.contains(&pot) {
            self.pots.push(pot);
        }
        pot
    }

    /// Returns the account `name` of `module`, and allows the running module to pay into it. The
    /// caller must ensure that the owning module records the payment, or the funds may never be
    /// paid out. Internal and unstable.
    #[doc(hidden)]
    pub fn payable_module_account(&mut self, module: u16, name: &str) -> AccountId {
        let account = money::pot(module, name);
        if !self.payees.contains(&account) {
            self.payees.push(account);
        }
        account
    }

    /// Whether the module may act for an account: one of its [own](Self::pot), or one that has signed the transaction.
    pub fn acts_for(&self, account: &AccountId) -> bool {
        self.pots.contains(account)
            || match self.authority {
                Authority::Transaction(transaction) => {
                    transaction.unsigned.sender == *account
                        || self.charge(WORK_PER_READ)
                            && authorized_account(self.state, transaction, account).is_some()
                            && !self.is_suspended(account)
                }
                Authority::Account(only) => only == *account,
                Authority::Schedule => false,
                Authority::Genesis => true,
            }
    }

    /// Returns the account that pays the transaction's fee, if the transaction names one.
    pub fn fee_payer(&self) -> Option<AccountId> {
        let Authority::Transaction(transaction) = self.authority else {
            return None;
        };
        transaction.unsigned.fee_payer
    }

    /// Sends a request to the module `request.module`, which serves it with its own tables and accounts. That module
    /// cannot call a third one, except [for a contract](Self::as_pot).
    ///
    /// # Errors
    ///
    /// Returns the other module's result code. The transaction then fails, even if the caller ignores the error.
    pub fn call(&mut self, request: &Body) -> Result<(), u16> {
        self.charge_and_authorize(|this| this.serve.is_some())
            .map_err(|fault| fault as u16)?;

        let serve = self.serve.take().ok_or(Fault::Forbidden as u16)?;
        let caller = std::mem::replace(&mut self.module, request.module);
        let pots = std::mem::take(&mut self.pots);
        let may_nest = std::mem::take(&mut self.may_nest);
        self.serve = may_nest.then_some(serve);

        let served = serve(caller, request, self);

        self.may_nest = may_nest;
        self.serve = Some(serve);
        self.module = caller;
        self.pots = pots;

        self.failed_call = self.failed_call.or(served.err());
        served
    }

    /// Returns the current value of a module parameter.
    pub fn parameter(&self, parameter: &ModuleParameter) -> u64 {
        self.charge(WORK_PER_READ);
        parameter.current_value(self.state)
    }

    fn read_key<T: Decode<()>>(&self, key: &Key) -> Option<T> {
        self.charge(WORK_PER_READ).then(|| self.state.read(key))?
    }

    /// Charges a write of `bytes` bytes to a table of `owner`, and returns whether the write is
    /// allowed.
    fn charge_write(&mut self, owner: u16, bytes: usize) -> bool {
        self.has_violation |= self.is_rule_active(Rule::Confinement) && owner != self.module;
        self.charge(WORK_PER_WRITE.saturating_add(bytes as u64)) && !self.has_violation
    }

    /// Reads an entry of a table of protocol 1. New tables use [`Self::get`].
    pub fn read<T: Decode<()>>(&self, module: u16, table: &str, entry: &[u8]) -> Option<T> {
        self.read_key(&keys::legacy_entry_key(module, table, entry))
    }

    /// Writes an entry of a table of protocol 1. `module` must be the module's own number. New tables use
    /// [`Self::put`].
    pub fn write<T: Encode>(&mut self, module: u16, table: &str, entry: &[u8], value: &T) {
        if self.charge_write(module, encoded_len(value)) {
            self.state
                .write(keys::legacy_entry_key(module, table, entry), value);
        }
    }

    /// Reads an entry of any module's table.
    pub fn get<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> Option<V> {
        self.read_key(&table.key(key))
            .filter(|value: &V| self.charge(encoded_len(value) as u64))
    }

    /// Writes an entry of the module's own table.
    pub fn put<K: TableKey, V: Encode + Decode<()>>(
        &mut self,
        table: &Table<K, V>,
        key: &K,
        value: &V,
    ) {
        if self.charge_write(table.module, encoded_len(value)) {
            self.state.put(table, key, value);
        }
    }

    /// Deletes an entry of the module's own table.
    pub fn delete<K: TableKey, V: Encode + Decode<()>>(&mut self, table: &Table<K, V>, key: &K) {
        if self.charge_write(table.module, 0) {
            self.state.remove(table.key(key));
        }
    }

    /// Returns the first `max` entries of an ordered table within `range`. The work depends on `max`, however many
    /// entries there are.
    pub fn scan<V: Encode + Decode<()>>(
        &self,
        table: &Table<Position, V>,
        range: RangeInclusive<u128>,
        max: usize,
    ) -> Vec<(Position, V)> {
        if !self.charge(WORK_PER_READ.saturating_mul((max as u64).saturating_add(1))) {
            return Vec::new();
        }

        let mut found = self.state.scan(table, range, max);
        found.retain(|(_, value)| self.charge(encoded_len(value) as u64));
        found
    }

    /// Emits an event under `topic`.
    pub fn emit(&mut self, topic: String, data: Vec<u8>) {
        if self.charge_write(self.module, topic.len().saturating_add(data.len())) {
            self.events.push(Event {
                module: self.module,
                topic,
                data,
            });
        }
    }

    /// Emits one of the ledger's own events, such as a transfer. This costs nothing extra, because
    /// the charge for the operation that caused the event includes it.
    fn emit_ledger_event(&mut self, event: &LedgerEvent) {
        if self.is_rule_active(Rule::LedgerEvents) {
            self.events.push(event.to_event());
        }
    }

    /// Records that the action gives `account` a right or a duty. On a restricted chain the account
    /// then gets an allowance (a quota of free use), so that it can send transactions. An account
    /// that the action pays gets an allowance without this call.
    pub fn appoint(&mut self, account: AccountId) {
        self.appointed.push(account);
    }

    /// Whether an account is frozen; see [`Self::set_suspended`].
    pub fn is_suspended(&self, account: &AccountId) -> bool {
        self.is_rule_active(Rule::Suspensions) && crate::freeze::is_frozen(self.state, account)
    }
}

//! Block execution.
//!
//! Each transaction is checked against the state that the previous ones left. It is either skipped with no
//! effect, or consumes its nonce and pays a fee. Its module then runs the body. If that fails, the body's
//! changes are rolled back, but the nonce and the fee stay spent. Fees are summed and credited to the fee
//! account once, at the end of the block.

use wmall_rbft::{ChainId, Digest, Epoch, Sequence, SetChange, Time};

use crate::account::{Account, Holding};
use crate::block::{Block, Header, Outcome, Receipt, ReceiptRoots, Skipped};
use crate::codec::length;
use crate::context::Context;
use crate::due::{self, DUE_AT_ONCE};
use crate::fees::FeeRule;
use crate::genesis::council;
use crate::history::Frontier;
use crate::ids::{AccountId, TransactionId};
use crate::keys;
use crate::money::{self, MoneyError, pot};
use crate::parameters::Parameters;
use crate::seats::Seats;
use crate::state::{Overlay, State, StateError, Writes, hash_writes};
use crate::supply;
use crate::transaction::{Body, MAX_VALID_MS, Transaction, Unsigned};

/// Result code: the fee, including the state keys that the body adds, exceeds `max_fee` or the balance that
/// the body leaves the payer.
pub const FEE_TOO_LOW: u16 = 1;

/// Number of free system transactions per day for each validator and for the council.
pub const FREE_ACTS: u32 = 64;
const DAY_MS: u64 = 86_400_000;

/// The modules that interpret transaction bodies.
pub trait Runtime {
    /// Executes the body of a transaction.
    ///
    /// # Errors
    ///
    /// Returns a result code of 16 or more if the transaction fails. The code goes into the receipt, and the
    /// body's changes are rolled back.
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16>;

    /// Runs an action that a module scheduled with [`Context::schedule`].
    ///
    /// # Errors
    ///
    /// Returns a result code if the action fails. Its changes are rolled back, and it is not retried.
    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16>;

    /// Whether this is a system transaction, which the chain needs from its validators or the council. Each
    /// of them gets [`FREE_ACTS`] of these free per day, so that no fee setting can lock them out.
    fn is_duty(&self, unsigned: &Unsigned) -> bool;
}

/// The result of executing a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executed {
    /// The block's header.
    pub header: Header,
    /// The outcome of each transaction, in order.
    pub outcomes: Vec<Outcome>,
    /// The state keys that changed, with their new values.
    pub writes: Writes,
    /// The validator set change that is pending after the block, if any.
    pub change: Option<SetChange>,
    /// Time of the next scheduled action. A block is needed then, even if there are no transactions.
    pub wake_at: Option<Time>,
}

/// Returns the account that collects fees.
pub(crate) fn fee_pot() -> AccountId {
    pot(0, "fees")
}

/// Executes a block on top of `below`, the state before it. `below` is not modified: the caller applies the
/// returned writes.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read or holds a corrupt value. A transaction that fails or
/// is skipped is not an error; see [`Executed::outcomes`].
pub fn execute(runtime: &dyn Runtime, below: &dyn State, block: &Block) -> Result<Executed, StateError> {
    let mut state = Overlay::new(below);
    // The state stores the frontier of the block history tree, so the tree can be extended from any snapshot.
    let mut history: Frontier = state.read(&keys::history()).unwrap_or_default();
    history.push(&block.parent);
    state.write(keys::history(), &history);
    enter_epoch(&mut state, block.epoch);
    state.keep();
    run_due(runtime, &mut state, block);
    let rule = Parameters::of(&state).fees;
    let (mut outcomes, mut fees) = (Vec::with_capacity(block.transactions.len()), 0u64);
    for transaction in &block.transactions {
        let id = transaction.unsigned.id();
        let outcome = match run(runtime, &mut state, (block, &rule), (transaction, id), &mut None) {
            Ok(receipt) => {
                fees = fees.saturating_add(receipt.fee);
                Outcome::Done(receipt)
            }
            Err(why) => Outcome::Skipped(id, why),
        };
        outcomes.push(outcome);
    }
    // Fees come out of balances, so they cannot exceed the supply or overflow the fee account.
    if fees > 0 && money::give(&mut state, (&fee_pot(), &fee_pot()), (rule.asset, fees), None).is_ok() {
        state.keep();
    }
    let (change, wake_at) = (Seats::of(&state).change()?, due::next(&state));
    let writes = state.finish()?;
    debug_assert_eq!(
        supply::unbalanced_assets(below, &writes)?,
        [],
        "an asset's supply must equal the sum of its balances"
    );
    let receipts = outcomes.iter().filter_map(|outcome| match outcome {
        Outcome::Done(receipt) => Some(receipt),
        Outcome::Skipped(..) => None,
    });
    let ReceiptRoots { count, transactions, receipts } = ReceiptRoots::of(receipts);
    let header = Header {
        sequence: block.sequence,
        epoch: block.epoch,
        time: block.time,
        parent: block.parent,
        proposal: block.proposal,
        count,
        transactions,
        receipts,
        writes: hash_writes(&writes),
    };
    Ok(Executed { header, outcomes, writes, change, wake_at })
}

/// Runs the scheduled actions that are due, up to `DUE_AT_ONCE`.
fn run_due(runtime: &dyn Runtime, state: &mut Overlay<'_>, block: &Block) {
    for _ in 0..DUE_AT_ONCE {
        let Some(due) = due::pop(state, block.time) else { return };
        state.keep();
        let (module, events, chain) = (due.body.module, Vec::new(), due.chain());
        let (sequence, time) = (block.sequence, block.time);
        let mut context = Context {
            state,
            events,
            module,
            reason: None,
            chain,
            sequence,
            time,
            sender: due.sender,
            id: due.by,
        };
        match runtime.run_due(&due.body, &mut context) {
            Ok(()) => state.keep(),
            Err(_) => state.discard(),
        }
    }
}

/// Executes one transaction. If it fails or is skipped, `reason` may receive a human-readable cause.
fn run(
    runtime: &dyn Runtime,
    state: &mut Overlay<'_>,
    (block, rule): (&Block, &FeeRule),
    (transaction, id): (&Transaction, TransactionId),
    reason: &mut Option<String>,
) -> Result<Receipt, Skipped> {
    let unsigned = &transaction.unsigned;
    let latest = block.time.plus(MAX_VALID_MS).0;
    if !(block.time.0..=latest).contains(&unsigned.valid_until_ms) {
        return Err(Skipped::Expired);
    }
    let mut sender = account(state, transaction, &unsigned.sender).ok_or(Skipped::NotAllowed)?;
    let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
    if payer != unsigned.sender {
        account(state, transaction, &payer).ok_or(Skipped::NotAllowed)?;
    }
    match sender.nonce(unsigned.lane) {
        Some(next) if unsigned.nonce < next => return Err(Skipped::Used),
        Some(next) if unsigned.nonce > next => return Err(Skipped::Gap { next }),
        Some(_) => {}
        None => return Err(Skipped::NotAllowed),
    }
    sender.advance(unsigned.lane);
    let free_act =
        if runtime.is_duty(unsigned) { free_act(state, &unsigned.sender, block.time) } else { None };
    let rule = if free_act.is_some() { &FeeRule::FREE } else { rule };
    // The nonce and the free-transaction count are consumed whether or not the body succeeds.
    let use_up = |state: &mut Overlay<'_>| {
        state.write(keys::account(&unsigned.sender), &sender);
        if let Some(count) = free_act {
            state.write(keys::free_acts(&unsigned.sender), &count);
        }
    };
    let bytes = length(transaction);
    let pay = |state: &mut Overlay<'_>, fee: u64, reason: &mut Option<String>| {
        let unpaid = |error: &MoneyError| *reason = Some(format!("cannot pay the fee: {error}"));
        fee == 0
            || money::take(state, (&payer, &fee_pot()), (rule.asset, fee), Some(&id))
                .inspect_err(unpaid)
                .is_ok()
    };
    // Check the minimum fee: the cost of consuming the nonce without running the body.
    use_up(state);
    let least = rule.fee(bytes, state.new_leaves());
    if least > unsigned.max_fee || !pay(state, least, reason) {
        state.discard();
        return Err(Skipped::CannotPay { fee: least });
    }
    state.discard();
    use_up(state);
    let (sequence, time) = (block.sequence, block.time);
    let (module, events, chain) = (unsigned.body.module, Vec::new(), ChainId(Digest(unsigned.chain)));
    let mut context =
        Context { state, events, module, reason: None, chain, sequence, time, sender: unsigned.sender, id };
    let done = runtime.run(transaction, &mut context);
    let events = std::mem::take(&mut context.events);
    *reason = context.reason.take();
    let fee = rule.fee(bytes, state.new_leaves());
    let code = match done {
        Ok(()) if fee <= unsigned.max_fee && pay(state, fee, reason) => {
            state.keep();
            return Ok(Receipt { id, code: 0, fee, events });
        }
        Ok(()) => FEE_TOO_LOW,
        Err(code) => code,
    };
    // The body failed. Roll it back and charge the minimum fee, which was already found to be payable.
    state.discard();
    use_up(state);
    pay(state, least, reason);
    state.keep();
    Ok(Receipt { id, code, fee: least, events: Vec::new() })
}

/// Returns why the next block would skip a transaction because of its signers or its fee, or `None` if it
/// would not. The caller checks the nonce and the expiry, since only it knows the other pending transactions.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read or holds a corrupt value.
pub fn would_skip(
    runtime: &dyn Runtime,
    below: &dyn State,
    transaction: &Transaction,
    now: Time,
) -> Result<Option<Skipped>, StateError> {
    let (state, unsigned) = (Overlay::new(below), &transaction.unsigned);
    let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
    let signed = [unsigned.sender, payer].iter().all(|id| account(&state, transaction, id).is_some());
    let rule = Parameters::of(&state).fees;
    // An account's first transaction adds its leaf to the state, whatever the body does.
    let is_new = unsigned.nonce == 0 && state.read::<Account>(&keys::account(&unsigned.sender)).is_none();
    let fee = rule.fee(length(transaction), is_new.into());
    let is_free = || runtime.is_duty(unsigned) && free_act(&state, &unsigned.sender, now).is_some();
    let has = || state.read::<Holding>(&keys::holding(&payer, rule.asset)).map_or(0, |held| held.balance);
    let found = if !signed {
        Some(Skipped::NotAllowed)
    } else if fee > 0 && !is_free() && (fee > unsigned.max_fee || fee > has()) {
        Some(Skipped::CannotPay { fee })
    } else {
        None
    };
    state.finish().map(|_| found)
}

/// Simulates a transaction in a block at the height and time in `place`. Returns its receipt with the fee, or
/// why it would be skipped.
///
/// The nonce, expiry time and maximum fee are ignored. Signatures are not verified, so placeholder bytes will
/// do, but the public keys must be those of the real signers.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read or holds a corrupt value.
pub fn estimate(
    runtime: &dyn Runtime,
    below: &dyn State,
    transaction: &Transaction,
    place: (Sequence, Time),
) -> Result<Result<Receipt, Skipped>, StateError> {
    simulate(runtime, below, transaction, place).map(|simulated| simulated.outcome)
}

/// The result of [`simulate`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Simulated {
    /// The receipt, or why a block would skip the transaction.
    pub outcome: Result<Receipt, Skipped>,
    /// Details of a failure that its code does not convey, such as the missing amount.
    pub reason: Option<String>,
}

/// Like [`estimate`], but also explains a failure.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read or holds a corrupt value.
pub fn simulate(
    runtime: &dyn Runtime,
    below: &dyn State,
    transaction: &Transaction,
    (sequence, time): (Sequence, Time),
) -> Result<Simulated, StateError> {
    let (mut state, mut transaction) = (Overlay::new(below), transaction.clone());
    let unsigned = &transaction.unsigned;
    let nonce = account(&state, &transaction, &unsigned.sender).and_then(|known| known.nonce(unsigned.lane));
    transaction.unsigned = Unsigned {
        nonce: nonce.unwrap_or(0),
        valid_until_ms: time.0,
        max_fee: u64::MAX,
        ..transaction.unsigned
    };
    let (none, transactions) = (Digest([0; 32]), Vec::new());
    let epoch = Seats::of(&state).epoch;
    let block = Block { sequence, epoch, time, parent: none, proposal: none, transactions };
    let rule = Parameters::of(&state).fees;
    let id = transaction.unsigned.id();
    let mut reason = None;
    let outcome = run(runtime, &mut state, (&block, &rule), (&transaction, id), &mut reason);
    state.finish().map(|_| Simulated { outcome, reason })
}

/// Activates the validators and parameters of `epoch`, unless the state is already in that epoch.
pub(crate) fn enter_epoch(state: &mut Overlay<'_>, epoch: Epoch) {
    if Seats::begin_epoch(state, epoch) {
        Parameters::begin_epoch(state);
    }
}

/// Returns the current day and the sender's count of free transactions on it, including this one. Returns
/// `None` if the sender is neither a validator nor the council, or has used up the day's allowance.
fn free_act(state: &Overlay<'_>, sender: &AccountId, now: Time) -> Option<(u64, u32)> {
    if *sender != council() {
        Seats::of(state).key_of(sender)?;
    }
    let today = now.0 / DAY_MS;
    let before: Option<(u64, u32)> = state.read(&keys::free_acts(sender));
    let before = before.filter(|(day, _)| *day == today).map_or(0, |(_, count)| count);
    (before < FREE_ACTS).then(|| (today, before.saturating_add(1)))
}

/// Returns the account if the transaction's signers are authorized for it. An unused account is created if
/// one of the signers is the key that its id is derived from.
fn account(state: &Overlay<'_>, transaction: &Transaction, id: &AccountId) -> Option<Account> {
    match state.read::<Account>(&keys::account(id)) {
        Some(known) => (known.id() == id && known.allows(transaction.signers())).then_some(known),
        None => transaction.signers().find(|key| AccountId::of(key) == *id).map(|key| Account::new(*key)),
    }
}

//! Executing a block.
//!
//! Each transaction is judged by the state as the ones before it have left it. It is passed over without a
//! trace, or it uses its nonce and pays. Then its module has its say: if that refuses, what it changed is
//! dropped, and nonce and fee stay. Fees are gathered, and given to their pot once at the end of the block.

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

/// With its body the transaction would cost more than it allows, or than the body leaves to its payer.
pub const FEE_TOO_LOW: u16 = 1;

/// Acts that cost a validator or the council nothing, each day.
pub const FREE_ACTS: u32 = 64;
const DAY_MS: u64 = 86_400_000;

/// The modules of a chain.
pub trait Runtime {
    /// Carries out the body of a transaction. A refusal is a number of 16 or more, by which its receipt tells
    /// the reason.
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16>;

    /// Carries out an act that a module has scheduled ([`Context::schedule`]). One that is refused changes
    /// nothing, and does not come again.
    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16>;

    /// Whether it is an act that the chain needs of its validators or of the council. To them it is free,
    /// [`FREE_ACTS`] times a day: so no fee that the council sets can lock it out.
    fn is_duty(&self, unsigned: &Unsigned) -> bool;
}

/// The result of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executed {
    /// Its header.
    pub header: Header,
    /// The outcome of each transaction, in order.
    pub outcomes: Vec<Outcome>,
    /// The keys that changed.
    pub writes: Writes,
    /// The change of validators that is due behind the block.
    pub change: Option<SetChange>,
    /// When a block is needed next, though there may be no transactions: an act waits for that time.
    pub wake_at: Option<Time>,
}

/// The account that fees go to.
pub(crate) fn fee_pot() -> AccountId {
    pot(0, "fees")
}

/// Executes a block over the state before it.
pub fn execute(runtime: &dyn Runtime, below: &dyn State, block: &Block) -> Result<Executed, StateError> {
    let mut state = Overlay::new(below);
    // The state has the edge of the tree over all earlier blocks, so the tree can go on from any state.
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
    // Fees come out of balances, so they are no more than the supply, and the pot has room for them.
    if fees > 0 && money::give(&mut state, (&fee_pot(), &fee_pot()), (rule.asset, fees), None).is_ok() {
        state.keep();
    }
    let (change, wake_at) = (Seats::of(&state).change()?, due::next(&state));
    let writes = state.finish()?;
    debug_assert_eq!(
        supply::changed_alone(below, &writes)?,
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

/// Carries out the acts whose time has come.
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

/// Executes one transaction. If it has no effect, `reason` may receive the cause in words.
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
    // Nonce and count stay, whatever the body does.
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
    // With the nonce alone: what it costs whatever its body does.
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
    // It was good for that before its body, and is again without it.
    state.discard();
    use_up(state);
    pay(state, least, reason);
    state.keep();
    Ok(Receipt { id, code, fee: least, events: Vec::new() })
}

/// Whether the next block would pass over a transaction, as far as its signers and its payer's balance tell.
/// Nonces and times are for the caller, who knows of others that wait.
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
    // The first nonce of an account adds its leaf, whatever the body does.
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

/// The receipt that a transaction would have behind the last block, with the fee that it would cost, whatever
/// it says of its nonce, its end and its most fee. Signatures count for their keys: nothing has to be signed.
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

/// Like [`estimate`], and explains a failure.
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

/// Puts the validators and parameters of an epoch in force, unless they are.
pub(crate) fn enter_epoch(state: &mut Overlay<'_>, epoch: Epoch) {
    if Seats::begin_epoch(state, epoch) {
        Parameters::begin_epoch(state);
    }
}

/// The day, and how many free acts a validator or the council has had in it with this one. None for others,
/// and beyond the bound.
fn free_act(state: &Overlay<'_>, sender: &AccountId, now: Time) -> Option<(u64, u32)> {
    if *sender != council() {
        Seats::of(state).key_of(sender)?;
    }
    let today = now.0 / DAY_MS;
    let before: Option<(u64, u32)> = state.read(&keys::free_acts(sender));
    let before = before.filter(|(day, _)| *day == today).map_or(0, |(_, count)| count);
    (before < FREE_ACTS).then(|| (today, before.saturating_add(1)))
}

/// The account, if those who signed may act for it. One that was never used is opened by the key that it is
/// named by.
fn account(state: &Overlay<'_>, transaction: &Transaction, id: &AccountId) -> Option<Account> {
    match state.read::<Account>(&keys::account(id)) {
        Some(known) => (known.id() == id && known.allows(transaction.signers())).then_some(known),
        None => transaction.signers().find(|key| AccountId::of(key) == *id).map(|key| Account::new(*key)),
    }
}

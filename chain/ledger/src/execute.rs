//! Block execution.
//!
//! Each transaction is checked against the state that the previous ones left. It is either skipped with no
//! effect, or consumes its nonce and pays a fee. Its module then runs the body. If that fails, the body's
//! changes are rolled back, but the nonce and the fee stay spent.
//!
//! Protocol 1 credits the sum of the fees at the end of the block. Later protocols credit each fee at once, so
//! that its event is in the transaction's receipt.

mod scheduled;
mod simulation;

use wmall_rbft::{ChainId, Digest, Epoch, SetChange, Time};

pub use self::simulation::{Simulated, estimate, simulate, would_skip};
use crate::bill::{FEE_TOO_LOW, TransactionBill, TransactionPrice};
use crate::block::{Block, Event, Header, Outcome, Receipt, ReceiptRoots, Skipped};
use crate::codec::encoded_len;
use crate::context::{
    Authority, BLOCK_WORK, Context, GOVERNANCE_MODULE_ID, ModuleCall, ModuleOutcome,
    authorized_account,
};
use crate::due;
use crate::events::LedgerEvent;
use crate::fault::Fault;
use crate::fees::FeeRule;
use crate::freeze;
use crate::genesis::council;
use crate::history::Frontier;
use crate::ids::{AccountId, TransactionId};
use crate::keys::{self, Key};
use crate::money::{self, MoneyError, fee_pot};
use crate::parameters::Parameters;
use crate::proofs::{BlockProofs, VerifyProofs, proof_weight_of};
use crate::protocol::{self, BlockRules};
use crate::rules::Rule;
use crate::runtime::Runtime;
use crate::seats::Seats;
use crate::state::{Overlay, State, StateError, Writes, hash_writes};
use crate::table::Table;
use crate::transaction::{Body, MAX_VALID_MS, Transaction, Unsigned};
use crate::{DAY_MS, accrual, supply};

/// Number of free system transactions per day for each validator and for the council.
pub const FREE_ACTS: u32 = 64;

/// Number of additional free transactions that a validator or the council may send to the `gov`
/// module each day. It is enough to answer roll calls (checks that validators are online) at their
/// highest frequency, and still vote. The quota is separate so that roll calls cannot use up
/// [`FREE_ACTS`].
pub const FREE_GOV_ACTS: u32 = 9000;
/// The largest `gov` payload, in bytes, that may use the [`FREE_GOV_ACTS`] quota. It is large
/// enough for a roll call answer that lists every validator candidate.
const MAX_FREE_GOV_PAYLOAD_BYTES: usize = 4096;

/// Tracks the daily quota of free transactions to the `gov` module. For each account, stores the
/// last day on which it sent one, and how many it sent that day.
const FREE_GOV_TRANSACTION_COUNTS: Table<AccountId, (u64, u32)> = Table::new(0, "free-gov-acts");

/// The result of executing a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executed {
    /// The block's header.
    pub header: Header,
    /// The outcome of each transaction, in order. From protocol 2 on, the receipts of scheduled actions follow,
    /// although those actions ran first.
    pub outcomes: Vec<Outcome>,
    /// The state keys that changed, with their new values.
    pub writes: Writes,
    /// The validator set change that is pending after the block, if any.
    pub change: Option<SetChange>,
    /// Time of the next scheduled action. A block is needed then, even if there are no transactions.
    pub wake_at: Option<Time>,
}

/// Executes a block on top of `below`, the state before it. `below` is not modified: the caller applies the
/// returned writes.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read or holds a corrupt value, or if the protocol version in
/// force is newer than this release. A transaction that fails or is skipped is not an error; see [`Executed::outcomes`].
pub fn execute(
    runtime: &dyn Runtime,
    below: &dyn State,
    block: &Block,
) -> Result<Executed, StateError> {
    execute_with(runtime, below, block, &|all| runtime.verify_proofs(all))
}

/// Like [`execute`], but first passes the transactions that have proofs to `verify`. `verify` must
/// return the same result as [`Runtime::verify_proofs`], and may use several threads.
///
/// # Errors
///
/// As [`execute`].
pub fn execute_with(
    runtime: &dyn Runtime,
    below: &dyn State,
    block: &Block,
    verify: VerifyProofs<'_>,
) -> Result<Executed, StateError> {
    execute_with_ids(runtime, below, block, &transaction_ids(block), verify)
}

fn transaction_ids(block: &Block) -> Vec<TransactionId> {
    block
        .transactions
        .iter()
        .map(|transaction| transaction.unsigned.id())
        .collect()
}

/// Like [`execute_with`], for a caller that knows the id of each transaction. Internal and unstable.
#[doc(hidden)]
pub fn execute_with_ids(
    runtime: &dyn Runtime,
    below: &dyn State,
    block: &Block,
    ids: &[TransactionId],
    verify: VerifyProofs<'_>,
) -> Result<Executed, StateError> {
    debug_assert_eq!(ids, transaction_ids(block));

    let mut state = Overlay::new(below);

    // The state stores the frontier of the block history tree, so the tree can be extended from any snapshot.
    let mut history: Frontier = state.read(&keys::block_history_key()).unwrap_or_default();
    history.push(&block.parent);
    state.write(keys::block_history_key(), &history);

    enter_epoch(&mut state, block.epoch);
    state.commit();

    let rules = BlockRules::load(&state)?;
    let proofs = BlockProofs::verify_batch((runtime, rules.protocol), &block.transactions, verify);
    let mut execution = BlockExecution {
        runtime,
        block,
        rules,
        work: 0,
        proofs,
        reason: None,
        details: None,
    };

    let scheduled = execution.run_due_actions(&mut state);
    let mut outcomes = Vec::with_capacity(block.transactions.len());
    let mut fees = 0u64;
    for (transaction, &id) in block.transactions.iter().zip(ids) {
        let outcome = match execution.run_transaction(&mut state, transaction, id) {
            Ok(receipt) => {
                fees = fees.saturating_add(receipt.fee);
                Outcome::Done(receipt)
            }
            Err(why) => Outcome::Skipped(id, why),
        };
        outcomes.push(outcome);
    }
    outcomes.extend(scheduled.into_iter().map(Outcome::Done));

    // Fees come out of balances, so they cannot exceed the supply or overflow the fee account.
    if !Rule::LedgerEvents.is_active(rules.protocol)
        && fees > 0
        && money::credit(
            &mut state,
            &fee_pot(),
            &fee_pot(),
            rules.fees.asset,
            fees,
            None,
        )
        .is_ok()
    {
        state.commit();
    }

    let change = Seats::load(&state).pending_change()?;
    let wake_at = due::next_due_time(&state);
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
    let ReceiptRoots {
        count,
        transactions,
        receipts,
    } = ReceiptRoots::of(receipts);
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

    Ok(Executed {
        header,
        outcomes,
        writes,
        change,
        wake_at,
    })
}

/// The execution of one block.
struct BlockExecution<'a> {
    runtime: &'a dyn Runtime,
    block: &'a Block,
    rules: BlockRules,
    /// The execution cost that the block has used so far, which counts against `BLOCK_WORK`.
    work: u64,
    proofs: BlockProofs,
    /// The human-readable cause if the last transaction failed or was skipped.
    reason: Option<String>,
    details: Option<Vec<u8>>,
}

impl BlockExecution<'_> {
    /// Runs a module in a new context.
    fn call_module(
        &mut self,
        state: &mut Overlay<'_>,
        module: u16,
        authority: Authority<'_>,
        (chain, sender, id): (ChainId, AccountId, TransactionId),
        max_work: u64,
        run: impl FnOnce(&mut Context<'_, '_>) -> Result<(), u16>,
    ) -> ModuleOutcome {
        let protocol = self.rules.protocol;
        let parameters = self.runtime.parameters();
        let block = (chain, self.block.sequence, self.block.time);
        let origin = (sender, id);
        let runtime = self.runtime;
        let serve = |caller: u16, request: &Body, context: &mut Context<'_, '_>| {
            runtime.serve(caller, request, context)
        };

        let mut outcome = ModuleCall {
            module,
            protocol,
            authority,
            parameters,
            serve: Some(&serve),
            block,
            origin,
            max_work,
        }
        .run(state, run);

        self.work = self.work.saturating_add(outcome.work);
        self.reason = outcome.reason.take();
        self.details = outcome.details.take();
        outcome
    }

    /// Charges a fee, and returns its event if there is one.
    fn pay_fee(
        &mut self,
        state: &mut Overlay<'_>,
        from: AccountId,
        id: &TransactionId,
        units: u64,
    ) -> Result<Option<Event>, MoneyError> {
        if units == 0 {
            return Ok(None);
        }

        let asset = self.rules.fees.asset;
        let pot = fee_pot();
        accrual::accrue_before_balance_change(
            state,
            self.rules.protocol,
            self.block.time,
            Some(&from),
            Some(&pot),
            asset,
            units,
        );
        money::debit(state, &from, &pot, asset, units, Some(id))
            .inspect_err(|error| self.reason = Some(format!("cannot pay the fee: {error}")))?;

        if !Rule::LedgerEvents.is_active(self.rules.protocol) {
            return Ok(None);
        }
        money::credit(state, &pot, &from, asset, units, Some(id))?;
        Ok(Some(LedgerEvent::Fee { asset, from, units }.to_event()))
    }

    /// Executes one transaction.
    fn run_transaction(
        &mut self,
        state: &mut Overlay<'_>,
        transaction: &Transaction,
        id: TransactionId,
    ) -> Result<Receipt, Skipped> {
        let unsigned = &transaction.unsigned;
        let runtime = self.runtime;
        let now = self.block.time;
        if !(now.0..=now.plus(MAX_VALID_MS).0).contains(&unsigned.valid_until_ms) {
            return Err(Skipped::Expired);
        }

        let mut sender =
            authorized_account(state, transaction, &unsigned.sender).ok_or(Skipped::NotAllowed)?;
        let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
        if payer != unsigned.sender {
            authorized_account(state, transaction, &payer).ok_or(Skipped::NotAllowed)?;
        }

        let free_counter =
            next_free_transaction_count(runtime, self.rules.protocol, state, unsigned, now);
        if is_suspended(state, &self.rules, unsigned) && free_counter.is_none() {
            return Err(Skipped::Suspended);
        }

        match sender.nonce(unsigned.lane) {
            Some(next) if unsigned.nonce < next => return Err(Skipped::Used),
            Some(next) if unsigned.nonce > next => return Err(Skipped::Gap { next }),
            Some(_) => {}
            None => return Err(Skipped::NotAllowed),
        }
        sender.advance_nonce(unsigned.lane);

        // Free system transactions are exempt from the block's work limit, so that nobody can lock
        // out the council by filling every block.
        let weight = proof_weight_of((runtime, self.rules.protocol), &unsigned.body);
        if self.work >= BLOCK_WORK && free_counter.is_none()
            || !self.proofs.has_budget_for_proof(weight)
        {
            return Err(Skipped::BlockFull);
        }

        let rules = self.rules;
        let rule = if free_counter.is_some() {
            FeeRule::FREE
        } else {
            self.rules.fees.with_proof(weight)
        };

        // The nonce and the free-transaction count are consumed whether or not the body succeeds.
        let consume_nonce = |state: &mut Overlay<'_>| {
            state.write(keys::account(&unsigned.sender), &sender);
            if let Some((key, count)) = free_counter {
                state.write(key, &count);
            }
        };
        let bytes = encoded_len(transaction);

        // Check the minimum fee: the cost of consuming the nonce without running the body.
        consume_nonce(state);
        let added = state.new_key_count();
        let is_new = added > 0;
        let min_fee = rule.fee(bytes, added);
        let can_pay =
            min_fee <= unsigned.max_fee && self.pay_fee(state, payer, &id, min_fee).is_ok();
        state.discard();
        if !can_pay {
            return Err(Skipped::CannotPay { fee: min_fee });
        }

        let price = free_counter
            .is_none()
            .then_some(TransactionPrice { rule, min_fee });
        let bill = TransactionBill::new(runtime, state, rules, unsigned, now, price);
        if bill.must_skip_for_missing_permit(is_new) {
            return Err(Skipped::NotPermitted);
        }

        consume_nonce(state);
        let origin = (ChainId(Digest(unsigned.chain)), unsigned.sender, id);
        let is_proven = weight == 0
            || self
                .proofs
                .count_and_verify_proof(runtime, unsigned, &id, weight);
        let authority = Authority::Transaction(transaction);
        let outcome = self.call_module(
            state,
            unsigned.body.module,
            authority,
            origin,
            bill.max_affordable_work(),
            |context| {
                if is_proven {
                    runtime.run(transaction, context)
                } else {
                    Err(Fault::BadProof as u16)
                }
            },
        );

        let work = outcome.work;
        if outcome.result == Err(Fault::OutOfWork as u16) {
            self.reason = None;
        }

        let code = match bill.charge_for_outcome(state, outcome, bytes) {
            Ok((fee, mut events)) => match self.pay_fee(state, payer, &id, fee) {
                Ok(paid) => {
                    events.extend(paid);
                    state.commit();
                    return Ok(Receipt {
                        id,
                        code: 0,
                        fee,
                        events,
                    });
                }
                Err(_) => FEE_TOO_LOW,
            },
            Err(code) => code,
        };

        // The action failed, so roll back its changes. The payer still owes the minimum fee and the
        // execution cost, and earlier checks guarantee that it can pay both.
        state.discard();
        consume_nonce(state);
        let fee = bill.charge_for_failure(state, work);
        let events = self
            .pay_fee(state, payer, &id, fee)
            .into_iter()
            .flatten()
            .collect();
        state.commit();

        Ok(Receipt {
            id,
            code,
            fee,
            events,
        })
    }
}

/// Whether the sender or the fee payer is locked out by a freeze. A suspended validator can still
/// send its free system transactions.
fn is_suspended(state: &Overlay<'_>, rules: &BlockRules, unsigned: &Unsigned) -> bool {
    Rule::Suspensions.is_active(rules.protocol)
        && [unsigned.sender]
            .iter()
            .chain(&unsigned.fee_payer)
            .any(|id| freeze::is_locked_out(state, id))
}

/// Activates the validators, parameters and protocol version of `epoch`, unless the state is already in that epoch.
pub(crate) fn enter_epoch(state: &mut Overlay<'_>, epoch: Epoch) {
    if Seats::begin_epoch(state, epoch) {
        Parameters::begin_epoch(state);
        protocol::begin_epoch(state);
    }
}

/// Returns the state key of the sender's free-transaction counter, and the counter's value after
/// this transaction: the day and the count.
///
/// Returns `None` unless this is a system transaction of a validator or the council, within the
/// daily quota.
fn next_free_transaction_count(
    runtime: &dyn Runtime,
    protocol: u16,
    state: &Overlay<'_>,
    unsigned: &Unsigned,
    now: Time,
) -> Option<(Key, (u64, u32))> {
    let Unsigned { sender, body, .. } = unsigned;
    (runtime.is_duty(unsigned) && runtime.since(body.module) <= protocol).then_some(())?;
    if *sender != council() {
        Seats::load(state).key_of(sender)?;
    }

    let (key, quota) = match body.module {
        GOVERNANCE_MODULE_ID if body.payload.len() <= MAX_FREE_GOV_PAYLOAD_BYTES => {
            (FREE_GOV_TRANSACTION_COUNTS.key(sender), FREE_GOV_ACTS)
        }
        _ => (keys::free_transaction_count_key(sender), FREE_ACTS),
    };
    let today = now.0 / DAY_MS;
    let before: Option<(u64, u32)> = state.read(&key);
    let before = before
        .filter(|(day, _)| *day == today)
        .map_or(0, |(_, count)| count);
    (before < quota).then(|| (key, (today, before.saturating_add(1))))
}

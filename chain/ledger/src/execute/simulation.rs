//! Predicts the result and the fee of a transaction without changing the state.

use wmall_rbft::{Digest, Sequence, Time};

use super::{BlockExecution, is_suspended, next_free_transaction_count};
use crate::account::{Account, Holding};
use crate::bill::{TransactionBill, TransactionPrice};
use crate::block::{Block, Receipt, Skipped};
use crate::codec::encoded_len;
use crate::context::authorized_account;
use crate::keys;
use crate::proofs::{BlockProofs, proof_weight_of};
use crate::protocol::BlockRules;
use crate::runtime::Runtime;
use crate::seats::Seats;
use crate::state::{Overlay, State, StateError};
use crate::transaction::{Transaction, Unsigned};

/// Returns why the next block would skip a transaction because of its signers, fee or permit, or `None` if it
/// would not. The caller checks the nonce and the expiry, since only it knows the other pending transactions.
///
/// A transaction that cannot pay for its [declared work](Runtime::declared_work) is reported as
/// skipped too. In a block it would only fail, and would take space from other transactions.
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
    let state = Overlay::new(below);
    let unsigned = &transaction.unsigned;
    let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
    let signed = [unsigned.sender, payer]
        .iter()
        .all(|id| authorized_account(&state, transaction, id).is_some());

    let rules = BlockRules::load(&state)?;
    let rule = rules
        .fees
        .with_proof(proof_weight_of((runtime, rules.protocol), &unsigned.body));
    // An account's first transaction adds its leaf to the state, whatever the body does.
    let is_new = unsigned.nonce == 0
        && state
            .read::<Account>(&keys::account(&unsigned.sender))
            .is_none();
    let fee = rule.fee(encoded_len(transaction), is_new.into());

    let is_free =
        || next_free_transaction_count(runtime, rules.protocol, &state, unsigned, now).is_some();
    let payer_balance = || {
        state
            .read::<Holding>(&keys::holding(&payer, rule.asset))
            .map_or(0, |held| held.balance)
    };

    let skip_reason = if !signed {
        Some(Skipped::NotAllowed)
    } else if is_suspended(&state, &rules, unsigned) && !is_free() {
        Some(Skipped::Suspended)
    } else if fee > 0 && !is_free() && (fee > unsigned.max_fee || fee > payer_balance()) {
        Some(Skipped::CannotPay { fee })
    } else if (is_new || runtime.needs_permit(&unsigned.body))
        && TransactionBill::new(
            runtime,
            &state,
            rules,
            unsigned,
            now,
            Some(TransactionPrice { rule, min_fee: fee }),
        )
        .must_skip_for_missing_permit(is_new)
        && !is_free()
    {
        Some(Skipped::NotPermitted)
    } else if let work @ 1.. = runtime.declared_work(&unsigned.body) {
        TransactionBill::new(
            runtime,
            &state,
            rules,
            unsigned,
            now,
            Some(TransactionPrice { rule, min_fee: fee }),
        )
        .skip_reason_for_work(work)
    } else {
        None
    };
    state.finish().map(|_| skip_reason)
}

/// Simulates a transaction in a block at the height and time in `place`. Returns its receipt with the fee, or
/// why it would be skipped.
///
/// The nonce, expiry time and maximum fee are ignored. Signatures and proofs are not verified, so placeholder bytes will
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
    /// Machine-readable data about the failure, in the runtime's encoding; see
    /// [`Context::attach_details`](crate::Context::attach_details).
    pub details: Option<Vec<u8>>,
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
    let mut state = Overlay::new(below);
    let mut transaction = transaction.clone();
    let unsigned = &transaction.unsigned;
    let nonce = authorized_account(&state, &transaction, &unsigned.sender)
        .and_then(|known| known.nonce(unsigned.lane));
    transaction.unsigned = Unsigned {
        nonce: nonce.unwrap_or(0),
        valid_until_ms: time.0,
        max_fee: u64::MAX,
        ..transaction.unsigned
    };

    let none = Digest([0; 32]);
    let transactions = Vec::new();
    let epoch = Seats::load(&state).epoch;
    let block = Block {
        sequence,
        epoch,
        time,
        parent: none,
        proposal: none,
        transactions,
    };
    let mut execution = BlockExecution {
        runtime,
        block: &block,
        rules: BlockRules::load(&state)?,
        work: 0,
        proofs: BlockProofs::assume_valid(),
        reason: None,
        details: None,
    };

    let outcome = execution.run_transaction(&mut state, &transaction, transaction.unsigned.id());
    state.finish().map(|_| Simulated {
        outcome,
        reason: execution.reason,
        details: execution.details,
    })
}

//! Ends a committee's holds and scheduled transfers with its term. Needs protocol 6.
//!
//! Committees are numbered. The module that makes a commitment stores the number beside it, and the
//! commitment has lapsed once the number has moved on. An entry without a number belongs to the
//! committee that was in office at the upgrade to protocol 6.

use wmall_ledger::TableKey;

use super::error::Error;
use super::state::COMMITTEE_TERM;
use crate::modules::prelude::*;
use crate::wmall::foundation;

/// How often the foundation's keys have changed under protocol 6.
const COMMITTEE_NUMBER: Table<(), u32> = Table::new(EQUITY_MODULE, "committee-number");
/// When the last committee took office, if that was under protocol 6.
pub(crate) const COMMITTEE_START_MS: Table<(), u64> = Table::new(EQUITY_MODULE, "committee-start");

/// Makes all open commitments of the foundation lapse.
pub(super) fn end_commitments(context: &mut Context<'_, '_>) {
    if context.is_rule_active(Rule::TermEndsPayments) {
        let number = context.get(&COMMITTEE_NUMBER, &()).unwrap_or(0);
        context.put(&COMMITTEE_NUMBER, &(), &number.saturating_add(1));
    }
}

/// If the sender is the foundation, records in the caller's table which committee has made a
/// commitment. Fails if the commitment would outlast the committee.
pub(crate) fn record_commitment<K: TableKey>(
    context: &mut Context<'_, '_>,
    committees: &Table<K, u32>,
    id: &K,
    until_ms: u64,
) -> Outcome {
    if !context.is_rule_active(Rule::TermEndsPayments) || context.sender != foundation() {
        return Ok(());
    }

    if let Some(term) = context.get(&COMMITTEE_TERM, &()) {
        let end = Part::Time(term.grace_until_ms);
        ensure(until_ms < term.grace_until_ms, Error::BeyondTerm { end })?;
    }

    let number = context.get(&COMMITTEE_NUMBER, &()).unwrap_or(0);
    context.put(committees, id, &number);
    Ok(())
}

/// Whether `payer` is the foundation, and an earlier committee has made this commitment.
pub(crate) fn has_commitment_lapsed<K: TableKey>(
    state: &impl StateSource,
    payer: &AccountId,
    committees: &Table<K, u32>,
    id: &K,
) -> StateReadResult<bool> {
    if !state.is_active(Rule::TermEndsPayments)? || *payer != foundation() {
        return Ok(false);
    }

    let current = state.entry(&COMMITTEE_NUMBER, &())?.unwrap_or(0);
    Ok(state.entry(committees, id)?.unwrap_or(0) < current)
}

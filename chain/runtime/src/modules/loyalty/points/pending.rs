//! Awards that wait for the end of a return period. Their points are issued only then.

use super::state::{
    AWARD_RELEASE_TIMES, Customer, ENTRIES, MemberTotals, PENDING_UNITS, PROGRAM_TOTALS, Program,
    ProgramTotals,
};
use crate::modules::prelude::*;

/// A sale: its merchant and its reference.
pub(super) type SaleKey = (AccountId, String);

/// Applies `change` to a customer's pending units, and to the totals that include them.
pub(super) fn update_pending_units(
    context: &mut Context<'_, '_>,
    program: &Program,
    customer: Customer,
    change: impl Fn(u64) -> u64,
) {
    let at = customer
        .resolve_rekeyed_id(context, program.asset)
        .position(program.asset);
    match change(context.get(&PENDING_UNITS, &at).unwrap_or(0)) {
        0 => context.delete(&PENDING_UNITS, &at),
        units => context.put(&PENDING_UNITS, &at, &units),
    }

    ProgramTotals::update(context, &program.merchant, |totals| {
        totals.pending = change(totals.pending)
    });
    if let Customer::Member(_) = customer {
        MemberTotals::update(context, program.asset, |totals| {
            totals.pending = change(totals.pending)
        });
    }
}

/// Schedules the release of a sale's pending award, `delay_ms` from now.
pub(super) fn schedule_pending_award_release(
    context: &mut Context<'_, '_>,
    sale: &SaleKey,
    delay_ms: u64,
) {
    let at = context.time.plus(delay_ms);
    context.put(&AWARD_RELEASE_TIMES, sale, &at.0);
    ProgramTotals::update(context, &sale.0, |totals| {
        totals.last_release_ms = totals.last_release_ms.max(at.0)
    });
    context.schedule_named(Priority::User, at, sale, encode(sale));
}

/// Keeps an award pending if the merchant has set a pending period. Returns whether the award was
/// deferred.
pub(super) fn defer_award(
    context: &mut Context<'_, '_>,
    program: &Program,
    sale: &SaleKey,
    customer: Customer,
    units: u64,
) -> Outcome<bool> {
    let totals = if context.is_rule_active(Rule::PendingAwards) {
        context.get(&PROGRAM_TOTALS, &program.merchant)
    } else {
        None
    };
    let Some(totals) = totals.filter(|totals| totals.pending_s > 0) else {
        return Ok(false);
    };

    // Check that issuing all pending awards would not overflow the supply.
    add_checked(
        add_checked(totals.pending, units)?,
        context.supply(program.asset)?,
    )?;
    if let Customer::Account(account) = customer {
        context.check_account(&account)?;
        context.appoint(account);
    }

    update_pending_units(context, program, customer, |before| {
        before.saturating_add(units)
    });
    schedule_pending_award_release(
        context,
        sale,
        u64::from(totals.pending_s).saturating_mul(1000),
    );
    Ok(true)
}

/// Subtracts reversed units from a sale's pending award. Returns `false` if the award is not
/// pending.
pub(super) fn reduce_pending_award(
    context: &mut Context<'_, '_>,
    program: &Program,
    sale: &SaleKey,
    customer: Customer,
    units: u64,
) -> bool {
    let Some(at_ms) = context
        .is_rule_active(Rule::PendingAwards)
        .then(|| context.get(&AWARD_RELEASE_TIMES, sale))
        .flatten()
    else {
        return false;
    };

    update_pending_units(context, program, customer, |before| {
        before.saturating_sub(units)
    });
    if context
        .get(&ENTRIES, sale)
        .is_some_and(|recorded| recorded.reversible == Some(0))
    {
        context.cancel_named(Priority::User, Time(at_ms), sale);
        context.delete(&AWARD_RELEASE_TIMES, sale);
    }
    true
}

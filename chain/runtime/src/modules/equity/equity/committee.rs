//! The foundation's committee, its term and its chair. Terms need protocol 5.

use super::action::{Committee, Due};
use super::commitments::{COMMITTEE_START_MS, end_commitments};
use super::error::Error;
use super::parameters::{GRACE, TERM};
use super::state::{COMMITTEE_TERM, Chair, CommitteeTerm};
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{FOUNDATION_ACCOUNT, WMALL, foundation};

fn load_term(context: &Context<'_, '_>) -> Option<CommitteeTerm> {
    context
        .is_rule_active(Rule::CommitteeTerms)
        .then(|| context.get(&COMMITTEE_TERM, &()))?
}

/// Fails if the account is the foundation, and only a vote can change its keys.
pub(crate) fn check_may_change_keys(context: &Context<'_, '_>, account: &AccountId) -> Outcome {
    let is_elected = *account == foundation() && load_term(context).is_some();
    ensure(!is_elected, Error::CommitteeIsElected)
}

fn set_foundation_keys(
    context: &mut Context<'_, '_>,
    Committee { keys, threshold }: Committee,
) -> Outcome {
    end_commitments(context);
    context
        .set_keys_of_pot(FOUNDATION_ACCOUNT, keys, threshold)
        .map_err(|_| Code::BadKeys.into())
}

fn install_committee(context: &mut Context<'_, '_>, committee: Committee) -> Outcome {
    if context.is_rule_active(Rule::TermEndsPayments) {
        context.put(&COMMITTEE_START_MS, &(), &{ context.time.0 });
    }
    set_foundation_keys(context, committee)
}

/// Replaces the committee. Once a committee has had a term, each later one has a term too.
pub(super) fn set_foundation_committee(
    context: &mut Context<'_, '_>,
    committee: Committee,
) -> Outcome {
    match load_term(context) {
        Some(_) => start_term(context, committee),
        None => install_committee(context, committee),
    }
}

pub(super) fn start_term(context: &mut Context<'_, '_>, committee: Committee) -> Outcome {
    let size = committee.keys.len();
    let is_valid = !size.is_multiple_of(2) && usize::from(committee.threshold) > size / 2;
    require(
        context,
        is_valid,
        "a committee with a term has an odd size, and more than half of it must sign",
    )?;

    if let Some(last) = load_term(context) {
        context.cancel_named(Priority::System, Time(last.grace_until_ms), &());
    }

    let until_ms = deadline_after(context, &TERM);
    let term = CommitteeTerm {
        keys: committee.keys.clone(),
        threshold: committee.threshold,
        until_ms,
        grace_until_ms: until_ms.saturating_add(context.parameter(&GRACE).saturating_mul(1000)),
        chair: None,
    };
    context.put(&COMMITTEE_TERM, &(), &term);
    context.schedule_named(
        Priority::System,
        Time(term.grace_until_ms),
        &(),
        encode(&Due::EndTerm),
    );
    install_committee(context, committee)
}

/// Gives the foundation a key whose secret nobody knows, so that nobody signs for it in any role.
pub(super) fn end_term(context: &mut Context<'_, '_>) -> Outcome {
    let nobody = Committee {
        keys: vec![blake3::derive_key("wmall 2026 no committee v1", &[])],
        threshold: 1,
    };
    set_foundation_keys(context, nobody)
}

fn load_running_term(context: &Context<'_, '_>) -> Outcome<CommitteeTerm> {
    load_term(context)
        .filter(|term| context.time.0 < term.grace_until_ms)
        .ok_or(Error::NoTerm.into())
}

/// Replaces the chair. What was paid today counts towards the new limits.
pub(super) fn appoint_chair(
    context: &mut Context<'_, '_>,
    account: AccountId,
    daily_point: u64,
    daily_wmall: u64,
) -> Outcome {
    ensure(context.sender == foundation(), Error::NotCommittee)?;
    let mut term = load_running_term(context)?;
    context.check_account(&account)?;

    let (day, paid_point, paid_wmall) = term
        .chair
        .map_or((0, 0, 0), |old| (old.day, old.paid_point, old.paid_wmall));
    let chair = Chair {
        account,
        daily_point,
        daily_wmall,
        day,
        paid_point,
        paid_wmall,
    };
    term.chair = (daily_point > 0 || daily_wmall > 0).then_some(chair);

    context.appoint(account);
    context.put(&COMMITTEE_TERM, &(), &term);
    Ok(())
}

pub(super) fn pay_as_chair(
    context: &mut Context<'_, '_>,
    to: &AccountId,
    asset: AssetId,
    units: u64,
) -> Outcome {
    let mut term = load_running_term(context)?;
    let chair = term.chair.as_mut();
    let chair = chair.filter(|chair| chair.account == context.sender);
    let chair = chair.ok_or(Error::NotChair)?;

    let today = context.time.0 / DAY_MS;
    if chair.day != today {
        chair.day = today;
        chair.paid_point = 0;
        chair.paid_wmall = 0;
    }

    let (paid, limit) = match Some(asset) {
        asset if asset == context.get(&POINT, &()) => (&mut chair.paid_point, chair.daily_point),
        asset if asset == context.get(&WMALL, &()) => (&mut chair.paid_wmall, chair.daily_wmall),
        _ => return Err(Error::AboveChairLimit.into()),
    };
    *paid = add_checked(*paid, units)?;
    ensure(*paid <= limit, Error::AboveChairLimit)?;
    context.put(&COMMITTEE_TERM, &(), &term);

    context.check_account(to)?;
    require(
        context,
        *to != foundation(),
        "the chair pays another account",
    )?;
    let from = context.pot(FOUNDATION_ACCOUNT);
    Ok(context.transfer((&from, to), asset, units)?)
}

/// Describes the committee's term if it has ended, or ends within the length of its grace period.
/// Internal and unstable.
#[doc(hidden)]
pub fn ending_term(state: Reader<'_>, now_ms: u64) -> StateReadResult<Option<String>> {
    let Some(term) = state.get(&COMMITTEE_TERM, &())? else {
        return Ok(None);
    };

    let notice_ms = term.grace_until_ms.saturating_sub(term.until_ms);
    let last_ms = Part::Time(term.grace_until_ms);
    let tense = if now_ms < term.grace_until_ms {
        "can spend only until"
    } else {
        "cannot spend since"
    };
    let is_ending = now_ms.saturating_add(notice_ms) >= term.until_ms;
    Ok(is_ending.then(|| format!("the foundation's committee {tense} {last_ms}")))
}

//! Releases the validators' allocation day by day, to the validators that answered the day's roll calls.

use crate::equity::Allocation;
use crate::gov::ROLL_CALL_ATTENDANCE;
use crate::modules::prelude::*;
use crate::wmall::{LISTED, Request, VALIDATORS_ACCOUNT, listed_wmall};

/// How much of the validators' WMALL allocation has been paid out so far.
const PAID_TO_VALIDATORS: Table<(), u64> = Table::new(REWARDS_MODULE, "validators-paid");

/// Shares the WMALL that has become due among the validators, in proportion to the roll calls that
/// each attended. If no validator attended any, the amount carries over to the next day.
///
/// Returns the time of the next payment, or `None` if this was the last.
pub(super) fn pay_daily_rewards(context: &mut Context<'_, '_>) -> Outcome<Option<u64>> {
    let asset = listed_wmall(context)?;
    let listed_ms = context
        .get(&LISTED, &())
        .ok_or(crate::equity::Error::NotListed)?;
    let mut paid = context.get(&PAID_TO_VALIDATORS, &()).unwrap_or(0);
    let pot = context.pot(VALIDATORS_ACCOUNT);
    let due = Allocation::Validators.due(listed_ms, context.time.0);

    let attendance = context.get(&ROLL_CALL_ATTENDANCE, &()).unwrap_or_default();
    let mut calls = attendance
        .iter()
        .fold(0, |sum: u64, (_, calls)| sum.saturating_add(*calls));
    for (account, attended) in attendance {
        let units = mul_div_floor(due.saturating_sub(paid), attended, calls);
        transfer_if_nonzero(context, &pot, &account, asset, units)?;
        paid = paid.saturating_add(units);
        calls = calls.saturating_sub(attended);
    }

    context.put(&PAID_TO_VALIDATORS, &(), &paid);
    Request::ClearAttendance.send(context, GOV_MODULE)?;

    let ms_into_day = context.time.0.saturating_sub(listed_ms) % DAY_MS;
    Ok((paid < Allocation::Validators.total()).then(|| {
        context
            .time
            .0
            .saturating_sub(ms_into_day)
            .saturating_add(DAY_MS)
    }))
}

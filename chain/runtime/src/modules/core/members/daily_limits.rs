//! Counts what staff keys move against their daily limits.

use super::error::Error;
use super::settings::TILL_SETTINGS;
use super::state::{MANAGERS, Member, Right, STAFF_BY_MERCHANT, Staff, TILL_APPROVERS};
use crate::modules::prelude::*;

fn add_to_usage(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    table: &Table<Position, Staff>,
    mut staff: Staff,
    units: u64,
) -> Outcome {
    let mut now_ms = context.time.0;
    if context.is_rule_active(Rule::Managers) {
        // The day never goes back. Otherwise a manager could reset its limit again and again, by
        // switching between two time zones.
        let settings = context
            .get(&TILL_SETTINGS, &merchant.account)
            .unwrap_or_default();
        now_ms = settings
            .day_at(now_ms)
            .max(staff.day)
            .saturating_mul(DAY_MS);
    }

    let fits = try_add_to_daily_total(
        &mut staff.day,
        &mut staff.used,
        now_ms,
        units,
        staff.daily_limit,
    );
    ensure(fits, Error::DailyLimit)?;

    context.put(table, &merchant.staff_table_key(&staff.account), &staff);
    Ok(())
}

/// Charges the sender for `units`, which are points under the right `Till`, and otherwise POINT.
pub(super) fn spend_daily_limit(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    right: Right,
    units: u64,
) -> Outcome {
    let sender = context.sender;
    let staff = merchant
        .find_staff(context, &sender)
        .ok_or(Error::NoRight)?;
    if right != Right::Till || !context.is_rule_active(Rule::Managers) {
        return add_to_usage(context, merchant, &STAFF_BY_MERCHANT, staff, units);
    }

    if let Some(manager) = merchant.find_manager(context, &sender) {
        return add_to_usage(context, merchant, &MANAGERS, manager, units);
    }

    if let Some(approver) = context.get(&TILL_APPROVERS, &merchant.staff_table_key(&sender)) {
        let manager = merchant
            .find_manager(context, &approver)
            .ok_or(Error::NoRight)?;
        add_to_usage(context, merchant, &MANAGERS, manager, units)?;
    }
    add_to_usage(context, merchant, &STAFF_BY_MERCHANT, staff, units)
}

//! Counts what staff keys move against their daily limits.

use super::error::Error;
use super::settings::TILL_SETTINGS;
use super::state::{
    MANAGERS, MAX_STAFF, MEMBERS, Member, REFUND_LIMITS, Right, STAFF_BY_MERCHANT, Staff,
    TILL_APPROVERS,
};
use crate::modules::prelude::*;

/// What a staff key can still move today. A till that a manager has approved also spends that
/// manager's limits, so it has the lower of the two figures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct LimitsLeft {
    /// Units of the merchant's points.
    #[serde(with = "Decimal")]
    pub points: u64,
    /// The part of `points` that an upload may use. A manager keeps the rest for its tills: what they
    /// have left, up to half of the manager's daily limit.
    #[serde(with = "Decimal")]
    pub spare_points: u64,
    /// Units of POINT, for refunds and withdrawals.
    #[serde(with = "Decimal")]
    pub amount: u64,
}

/// A daily limit: its table, and the key whose entry it is.
type Limit = (&'static Table<Position, Staff>, AccountId);

/// Returns the limits against which a staff key's use of `right` counts, in the order of charging.
fn limits_of(
    state: &impl StateSource,
    merchant: &Member,
    staff: &Staff,
    right: Right,
) -> StateReadResult<Vec<Limit>> {
    let account = staff.account;
    let position = merchant.staff_table_key(&account);
    let (own_table, approver_table) = match (staff.right, right) {
        (Right::Till, Right::Till) => (&STAFF_BY_MERCHANT, &MANAGERS),
        (Right::Till, _) => (&REFUND_LIMITS, &STAFF_BY_MERCHANT),
        (_, Right::Till) => return Ok(vec![(&MANAGERS, account)]),
        _ => return Ok(vec![(&STAFF_BY_MERCHANT, account)]),
    };

    let approver = state.entry(&TILL_APPROVERS, &position)?;
    let of_approver = approver.map(|approver| (approver_table, approver));
    Ok(of_approver
        .into_iter()
        .chain([(own_table, account)])
        .collect())
}

fn left_today(staff: &Staff, today: u64) -> u64 {
    let used = if staff.day < today { 0 } else { staff.used };
    staff.daily_limit.saturating_sub(used)
}

fn merchant_day(state: &impl StateSource, merchant: &Member, now_ms: u64) -> StateReadResult<u64> {
    let settings = state.entry(&TILL_SETTINGS, &merchant.account)?;
    Ok(settings.unwrap_or_default().day_at(now_ms))
}

/// Returns what an account can still move today under `right`, which is 0 unless it is staff.
pub(crate) fn daily_limit_left(
    state: &impl StateSource,
    merchant: &Member,
    account: &AccountId,
    right: Right,
    now_ms: u64,
) -> StateReadResult<u64> {
    let staff = state.entry(&STAFF_BY_MERCHANT, &merchant.staff_table_key(account))?;
    let Some(staff) = staff.filter(|staff| staff.account == *account) else {
        return Ok(0);
    };
    let today = merchant_day(state, merchant, now_ms)?;

    let mut left = u64::MAX;
    for (table, holder) in limits_of(state, merchant, &staff, right)? {
        let limit = state.entry(table, &merchant.staff_table_key(&holder))?;
        left = left.min(limit.map_or(0, |limit| left_today(&limit, today)));
    }
    Ok(left)
}

/// Returns the points that a manager keeps for the tills that it has approved.
fn points_kept_for_tills(
    state: Reader<'_>,
    merchant: &Member,
    account: &AccountId,
    now_ms: u64,
) -> StateReadResult<u64> {
    let Some(manager) = state.get(&MANAGERS, &merchant.staff_table_key(account))? else {
        return Ok(0);
    };
    let today = merchant_day(&state, merchant, now_ms)?;

    let mut tills_left = 0u64;
    let range = key_range_of_group(merchant.id, 0);
    for (position, approver) in state.scan(&TILL_APPROVERS, range, MAX_STAFF)? {
        if approver == *account
            && let Some(till) = state.get(&STAFF_BY_MERCHANT, &position)?
        {
            tills_left = tills_left.saturating_add(left_today(&till, today));
        }
    }
    Ok(tills_left.min(manager.daily_limit / 2))
}

/// Returns `None` for the merchant's own key, which has no limits.
pub(super) fn read_limits_left(
    state: Reader<'_>,
    merchant: &AccountId,
    account: &AccountId,
    now_ms: u64,
) -> StateReadResult<Option<LimitsLeft>> {
    let Some(member) = state
        .get(&MEMBERS, merchant)?
        .filter(|_| account != merchant)
    else {
        return Ok(None);
    };

    let points = daily_limit_left(&state, &member, account, Right::Till, now_ms)?;
    let kept = points_kept_for_tills(state, &member, account, now_ms)?;
    Ok(Some(LimitsLeft {
        points,
        spare_points: points.saturating_sub(kept),
        amount: daily_limit_left(&state, &member, account, Right::Finance, now_ms)?,
    }))
}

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
    if !context.is_rule_active(Rule::StaffRefunds) {
        return spend_before_protocol_6(context, merchant, staff, right, units);
    }

    for (table, holder) in limits_of(context, merchant, &staff, right)? {
        let limit = context.get(table, &merchant.staff_table_key(&holder));
        add_to_usage(
            context,
            merchant,
            table,
            limit.ok_or(Error::DailyLimit)?,
            units,
        )?;
    }
    Ok(())
}

/// Charges the same limits as later protocols do, with the reads that earlier blocks have paid for.
fn spend_before_protocol_6(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    staff: Staff,
    right: Right,
    units: u64,
) -> Outcome {
    let sender = context.sender;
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

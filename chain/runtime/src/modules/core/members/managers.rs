//! Managers: staff keys that have every right, and that approve tills. Needs protocol 5.
//!
//! A stolen manager's key must not escape its limit through tills of its own. A till that a manager
//! approves therefore also spends that manager's limit, and is removed with the manager.

use super::error::Error;
use super::execute::{dismiss_staff, grant_staff_right, require_active_member};
use super::state::{
    MANAGERS, MAX_STAFF, Member, REFUND_LIMITS, Right, Role, STAFF_BY_MERCHANT, Staff,
    TILL_APPROVERS,
};
use crate::modules::prelude::*;

/// Returns an active merchant, if the sender is that merchant or one of its managers.
pub(super) fn authorize_manager(
    context: &Context<'_, '_>,
    merchant: &AccountId,
) -> Outcome<Member> {
    let member = require_active_member(context, merchant, Role::Merchant)?;
    let is_authorized =
        context.sender == *merchant || member.find_manager(context, &context.sender).is_some();

    ensure(is_authorized, Error::NoRight).map(|()| member)
}

/// Fails if the sender acts as the merchant's manager.
pub(crate) fn reject_manager(context: &Context<'_, '_>, merchant: &Member) -> Outcome {
    let sender = context.sender;
    let is_manager =
        sender != merchant.account && merchant.find_manager(context, &sender).is_some();

    ensure(!is_manager, Error::NoRight)
}

pub(super) fn appoint_manager(
    context: &mut Context<'_, '_>,
    account: AccountId,
    daily_amount: u64,
    daily_points: u64,
) -> Outcome {
    let merchant = require_active_member(context, &context.sender, Role::Merchant)?;
    let position = merchant.staff_table_key(&account);
    let known = merchant.find_manager(context, &account);
    let (day, used) = known.map_or((0, 0), |known| (known.day, known.used));

    grant_staff_right(context, &merchant, account, Right::Finance, daily_amount)?;
    context.delete(&TILL_APPROVERS, &position);
    context.put(
        &MANAGERS,
        &position,
        &Staff {
            account,
            right: Right::Till,
            daily_limit: daily_points,
            day,
            used,
        },
    );
    Ok(())
}

/// Makes a till independent of the manager that approved it. A refund limit that a manager has set
/// ends too, because that manager's own limit no longer bounds it.
fn clear_approver(context: &mut Context<'_, '_>, till: &Position) {
    if context.is_rule_active(Rule::StaffRefunds) && context.get(&TILL_APPROVERS, till).is_some() {
        context.delete(&REFUND_LIMITS, till);
    }
    context.delete(&TILL_APPROVERS, till);
}

/// Makes an account ordinary staff of the merchant. If it is a manager, its tills are removed.
pub(super) fn end_management(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    account: &AccountId,
) -> Outcome {
    if !context.is_rule_active(Rule::Managers) {
        return Ok(());
    }

    clear_approver(context, &merchant.staff_table_key(account));
    if merchant.find_manager(context, account).is_none() {
        return Ok(());
    }

    for (position, approver) in context.scan(
        &TILL_APPROVERS,
        key_range_of_group(merchant.id, 0),
        MAX_STAFF,
    ) {
        if approver == *account
            && let Some(till) = context.get(&STAFF_BY_MERCHANT, &position)
        {
            dismiss_staff(context, merchant, till.account)?;
        }
    }

    context.delete(&MANAGERS, &merchant.staff_table_key(account));
    Ok(())
}

/// Approves a till or changes its limit. Without a limit, removes the till.
pub(super) fn set_till(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    account: AccountId,
    daily_limit: Option<u64>,
) -> Outcome {
    let merchant = authorize_manager(context, merchant)?;
    let position = merchant.staff_table_key(&account);

    // A position holds only a prefix of the account, so a made-up account could overwrite other staff.
    let occupant = context.get(&STAFF_BY_MERCHANT, &position);
    ensure(
        occupant.is_none_or(|staff| staff.account == account && staff.right == Right::Till),
        Error::NoRight,
    )?;

    let Some(daily_limit) = daily_limit else {
        return dismiss_staff(context, &merchant, account);
    };

    let approver = context.sender;
    if approver == merchant.account {
        clear_approver(context, &position);
    } else {
        context.put(&TILL_APPROVERS, &position, &approver);
    }
    grant_staff_right(context, &merchant, account, Right::Till, daily_limit)
}

/// Sets the POINT that an approved till may refund per day. Today's refunds count towards it.
pub(super) fn set_refund_limit(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    account: AccountId,
    daily_limit: u64,
) -> Outcome {
    let position = authorize_manager(context, merchant)?.staff_table_key(&account);
    let known = context.get(&REFUND_LIMITS, &position);
    let (day, used) = known.map_or((0, 0), |known| (known.day, known.used));

    let limit = Staff {
        account,
        right: Right::Finance,
        daily_limit,
        day,
        used,
    };
    context.put(&REFUND_LIMITS, &position, &limit);
    Ok(())
}

//! Executes the actions of the members module.

mod migration;

use wmall_ledger::{ALLOWANCE, PERMITS};

pub(crate) use self::migration::Migration;
pub(super) use self::migration::migrate;
use super::action::{Event, NAME};
use super::error::Error;
use super::freezes;
use super::parameters::SPONSOR_QUOTA;
use super::state::{
    DAILY_SPONSORED_UNITS, DEPARTURE_TIMES_MS, LAST_MEMBER_ID, MANAGERS, MAX_MEMBER_NAME,
    MAX_STAFF, MEMBER_ACCOUNTS_BY_ID, MEMBERS, MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS, Member,
    PERMIT_GRANT_COUNTS, REFUND_LIMITS, Right, Role, STAFF_BY_MERCHANT, STAFF_DISMISSAL_TIMES_MS,
    Staff, Status, TILL_APPROVERS,
};
use crate::framework::positions::all::first_debt;
use crate::modules::prelude::*;

pub(crate) fn require_member(context: &Context<'_, '_>, account: &AccountId) -> Outcome<Member> {
    context
        .get(&MEMBERS, account)
        .ok_or(Error::NotMember.into())
}

/// Returns a member if it is active and has the role.
pub(crate) fn require_active_member(
    context: &Context<'_, '_>,
    account: &AccountId,
    role: Role,
) -> Outcome<Member> {
    require_member(context, account)
        .and_then(|member| member.check_active_as(role).map(|()| member))
}

/// Returns the sender if it is an active member, of any role.
pub(crate) fn require_sender_is_active_member(context: &Context<'_, '_>) -> Outcome<Member> {
    let member = require_member(context, &context.sender)?;
    ensure(member.status == Status::Active, Error::MemberNotActive).map(|()| member)
}

/// Returns a merchant of any status, if the sender is that merchant, its staff with `right`, or its
/// manager.
pub(crate) fn authorize_merchant_or_staff(
    context: &Context<'_, '_>,
    merchant: &AccountId,
    right: Right,
) -> Outcome<Member> {
    let member = require_member(context, merchant)?;
    let sender = context.sender;
    let is_authorized = sender == *merchant
        || member
            .find_staff(context, &sender)
            .is_some_and(|staff| staff.right == right)
        || member.find_manager(context, &sender).is_some();
    if is_authorized && sender != *merchant && context.is_rule_active(Rule::Suspensions) {
        member.check_not_frozen(context)?;
    }

    if is_authorized {
        Ok(member)
    } else {
        Err(Error::NoRight.into())
    }
}

/// Counts `units` against the sender's daily limit, unless the sender is the merchant itself. They are
/// points under the right `Till`, and POINT under `Finance`.
pub(crate) fn charge_daily_limit(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    right: Right,
    units: u64,
) -> Outcome {
    if context.sender == *merchant || units == 0 {
        return Ok(());
    }
    call_module(
        context,
        MEMBERS_MODULE,
        &Request::Spend {
            merchant: *merchant,
            right,
            units,
        },
    )
}

/// Refills an account's allowance. The caller must bound how often that happens.
pub(crate) fn refill_allowance(context: &mut Context<'_, '_>, account: AccountId) -> Outcome {
    call_module(context, MEMBERS_MODULE, &Request::Refill(account))
}

/// Refills the sender's allowance, as far as its daily quota as a sponsor allows.
pub(crate) fn refill_sender_allowance(context: &mut Context<'_, '_>) -> Outcome {
    call_module(context, MEMBERS_MODULE, &Request::RefillOwn)
}

/// A request from another module.
#[derive(Encode, Decode)]
pub(super) enum Request {
    Spend {
        merchant: AccountId,
        right: Right,
        units: u64,
    },
    Refill(AccountId),
    RefillOwn,
}

/// Gives an account a permit to use a restricted chain without fees. The permit is reference
/// counted, because the account may get it once as a member and again from each merchant that
/// employs it.
fn grant_permit(context: &mut Context<'_, '_>, account: &AccountId) -> Outcome {
    // Do not use `check_account`, which rejects accounts that take no plain transfers. A contract
    // has such an account, but may still serve as a merchant's till.
    context.check_not_reserved(account)?;

    let (count, had_permit) = context
        .get(&PERMIT_GRANT_COUNTS, account)
        .unwrap_or_else(|| (0, context.get(&PERMITS, account).is_some()));
    context.put(
        &PERMIT_GRANT_COUNTS,
        account,
        &(count.saturating_add(1), had_permit),
    );
    Ok(context.set_permit(account, true)?)
}

/// Undoes one `grant_permit`. Releasing the last grant removes the permit, unless the account had
/// it before the first grant.
fn release_permit(context: &mut Context<'_, '_>, account: &AccountId) -> Outcome {
    match context.get(&PERMIT_GRANT_COUNTS, account) {
        Some((count @ 2.., had)) => context.put(
            &PERMIT_GRANT_COUNTS,
            account,
            &(count.saturating_sub(1), had),
        ),
        Some((_, had)) => {
            context.delete(&PERMIT_GRANT_COUNTS, account);
            if !had {
                context.set_permit(account, false)?;
            }
        }
        None => {}
    }
    Ok(())
}

/// Applies the effects of a member's status. A suspended member's account is frozen. For a revoked
/// member, this records when it left, which starts the period in which customers can still claim
/// its points' value.
fn apply_member_status_effects(context: &mut Context<'_, '_>, member: &Member) -> Outcome {
    let now_ms = context.time.0;
    // A chain that continues an older chain can skip protocol 4. The protocol 4 migration then runs
    // this code under protocol 5, where a suspension must be stored as a freeze.
    if context.is_rule_active(Rule::Freezes) && member.status == Status::Suspended {
        return freezes::freeze_member(context, &member.account, false);
    }

    if member.status == Status::Revoked {
        context.put(&DEPARTURE_TIMES_MS, &member.account, &now_ms);
        // Return early, so that revoking a suspended member does not unfreeze its account.
        return Ok(());
    }

    context.delete(&DEPARTURE_TIMES_MS, &member.account);
    Ok(context.set_suspended(&member.account, member.status == Status::Suspended)?)
}

pub(super) fn sponsor_allowance(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    units: u32,
) -> Outcome {
    let sponsor = context.sender;
    context.get(&PERMITS, &sponsor).ok_or(Fault::NotPermitted)?;
    context.check_account(account)?;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;

    let granted = context.grant_allowance(account, units.into())?;
    let (mut day, mut used) = context
        .get(&DAILY_SPONSORED_UNITS, &sponsor)
        .unwrap_or_default();
    if !try_add_to_daily_total(
        &mut day,
        &mut used,
        context.time.0,
        granted,
        context.parameter(&SPONSOR_QUOTA),
    ) {
        return Err(Error::SponsorQuota.into());
    }

    context.put(&DAILY_SPONSORED_UNITS, &sponsor, &(day, used));
    Ok(())
}

pub(super) fn refill_own_allowance(context: &mut Context<'_, '_>) -> Outcome {
    let account = context.sender;
    let today = context.time.0 / DAY_MS;
    let used = context
        .get(&DAILY_SPONSORED_UNITS, &account)
        .filter(|(day, _)| *day == today)
        .map_or(0, |(_, used)| used);

    let quota_left = context.parameter(&SPONSOR_QUOTA).saturating_sub(used);
    let units = context.parameter(&ALLOWANCE).min(quota_left);
    let granted = context.grant_allowance(&account, units)?;

    let used = used.saturating_add(granted);
    context.put(&DAILY_SPONSORED_UNITS, &account, &(today, used));
    Ok(())
}

fn are_staff_permits_withdrawn(context: &Context<'_, '_>, member: &Member) -> bool {
    context.is_rule_active(Rule::Suspensions)
        && context
            .get(&MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS, &member.account)
            .is_some()
}

/// Withdraws the permits of a suspended member's staff, and restores them when the suspension ends.
fn update_staff_permits(context: &mut Context<'_, '_>, member: &Member) -> Outcome {
    let change = match (
        member.is_frozen(context),
        are_staff_permits_withdrawn(context, member),
    ) {
        (true, false) => {
            context.put(
                &MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS,
                &member.account,
                &true,
            );
            release_permit
        }
        (false, true) => {
            context.delete(&MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS, &member.account);
            grant_permit
        }
        _ => return Ok(()),
    };

    context
        .scan(
            &STAFF_BY_MERCHANT,
            key_range_of_group(member.id, 0),
            MAX_STAFF,
        )
        .iter()
        .try_for_each(|(_, staff)| change(context, &staff.account))
}

fn save_member(context: &mut Context<'_, '_>, member: Member) -> Outcome {
    if context.is_rule_active(Rule::Suspensions) {
        if !context.is_rule_active(Rule::Freezes) {
            apply_member_status_effects(context, &member)?;
        }
        update_staff_permits(context, &member)?;
    }

    context.put(&MEMBERS, &member.account, &member);
    emit_event(context, NAME, &Event::Member(member));
    Ok(())
}

pub(super) fn admit_member(context: &mut Context<'_, '_>, mut member: Member) -> Outcome {
    require_name(
        context,
        is_valid_name(&member.name, MAX_MEMBER_NAME, context.protocol()),
        "a member's name has 1 to 64 characters, on one line",
    )?;

    member.roles.sort_by_key(|role| *role as u8);
    member.roles.dedup();
    require(context, !member.roles.is_empty(), "a member needs a role")?;

    let known = context.get(&MEMBERS, &member.account);
    if known
        .as_ref()
        .is_none_or(|known| known.status == Status::Revoked)
    {
        grant_permit(context, &member.account)?;
    }

    if let Some(known) = known {
        member.id = known.id;
    } else {
        member.id = context
            .get(&LAST_MEMBER_ID, &())
            .unwrap_or(0)
            .checked_add(1)
            .ok_or(Code::Overflow)?;
        context.put(&LAST_MEMBER_ID, &(), &member.id);
        context.put(
            &MEMBER_ACCOUNTS_BY_ID,
            &Position(member.id.into()),
            &member.account,
        );
    }

    if context.is_rule_active(Rule::Freezes) {
        context.delete(&DEPARTURE_TIMES_MS, &member.account);
        member.status = freezes::derive_member_status(context, &member.account, false);
    }
    save_member(context, member)
}

/// Returns the suspended and revoked members. Only the first 4,096 members are searched, so that
/// one transaction can read them.
pub(crate) fn inactive_members(context: &Context<'_, '_>) -> Vec<AccountId> {
    let count = context.get(&LAST_MEMBER_ID, &()).unwrap_or(0).min(4096);
    let accounts = context
        .scan(&MEMBER_ACCOUNTS_BY_ID, 0..=count.into(), count as usize)
        .into_iter()
        .map(|(_, account)| account);
    accounts
        .filter(|account| {
            require_member(context, account).is_ok_and(|member| member.status != Status::Active)
        })
        .collect()
}

fn already_revoked_error(context: &mut Context<'_, '_>) -> Failure {
    context.reject(
        Error::MemberNotActive.into(),
        "the member is revoked; only a new admission changes that",
    )
}

fn revoke_rights(context: &mut Context<'_, '_>, member: &Member) -> Outcome {
    for (_, staff) in context.scan(
        &STAFF_BY_MERCHANT,
        key_range_of_group(member.id, 0),
        MAX_STAFF,
    ) {
        dismiss_staff(context, member, staff.account)?;
    }
    release_permit(context, &member.account)
}

pub(super) fn set_status(context: &mut Context<'_, '_>, member: Member, status: Status) -> Outcome {
    if !context.is_rule_active(Rule::Freezes) {
        return set_status_before_protocol_5(context, member, status);
    }

    let account = member.account;
    let had_left = member.status == Status::Revoked;
    match status {
        Status::Suspended => freezes::freeze_member(context, &account, false)?,
        Status::Active if member.is_frozen(context) => freezes::unfreeze_member(context, &account)?,
        _ if had_left => return Err(already_revoked_error(context)),
        Status::Active => {}
        Status::Revoked => {
            revoke_rights(context, &member)?;
            context.put(&DEPARTURE_TIMES_MS, &account, &{ context.time.0 });
        }
    }

    let status =
        freezes::derive_member_status(context, &account, had_left || status == Status::Revoked);
    save_member(context, Member { status, ..member })
}

/// Sets a member's status before protocol 5, where a suspension overwrites the status instead of
/// being a separate flag.
fn set_status_before_protocol_5(
    context: &mut Context<'_, '_>,
    member: Member,
    status: Status,
) -> Outcome {
    if member.status == Status::Revoked
        && status == Status::Suspended
        && context.is_rule_active(Rule::Suspensions)
    {
        // Allow suspending a revoked member. Otherwise someone who stole a member's key could
        // escape the freeze by leaving the consortium.
        grant_permit(context, &member.account)?;
    } else if member.status == Status::Revoked {
        return Err(already_revoked_error(context));
    }

    if status == Status::Revoked {
        revoke_rights(context, &member)?;
    }
    save_member(context, Member { status, ..member })
}

pub(super) fn leave_consortium(context: &mut Context<'_, '_>) -> Outcome {
    let member = require_member(context, &context.sender)?;
    member.check_not_frozen(context)?;

    if context.is_rule_active(Rule::SettleBeforeLeaving)
        && let Some(debt) = first_debt(context, &member.account)?
    {
        return Err(Error::OpenDebt {
            amount: describe_amount(&debt.asset, &debt.units),
            debt: debt.description,
        }
        .into());
    }

    set_status(context, member, Status::Revoked)
}

pub(super) fn grant_staff_right(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    account: AccountId,
    right: Right,
    daily_limit: u64,
) -> Outcome {
    require(
        context,
        account != merchant.account,
        "a merchant cannot be its own staff",
    )?;

    let known = merchant.find_staff(context, &account);
    if known.is_none() {
        let count = context
            .scan(
                &STAFF_BY_MERCHANT,
                key_range_of_group(merchant.id, 0),
                MAX_STAFF,
            )
            .len();
        require(
            context,
            count < MAX_STAFF,
            "a merchant has at most 256 staff keys; remove one first",
        )?;
        grant_permit(context, &account)?;
    }

    if right != Right::Till && context.is_rule_active(Rule::StaffRefunds) {
        context.delete(&REFUND_LIMITS, &merchant.staff_table_key(&account));
    }

    let (day, used) = known
        .filter(|known| known.right == right)
        .map_or((0, 0), |known| (known.day, known.used));
    context.put(
        &STAFF_BY_MERCHANT,
        &merchant.staff_table_key(&account),
        &Staff {
            account,
            right,
            daily_limit,
            day,
            used,
        },
    );

    emit_event(
        context,
        NAME,
        &Event::Staff {
            merchant: merchant.account,
            account,
            right: Some(right),
        },
    );
    Ok(())
}

pub(super) fn dismiss_staff(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    account: AccountId,
) -> Outcome {
    require(
        context,
        merchant.find_staff(context, &account).is_some(),
        "this account is not on the merchant's staff",
    )?;

    context.delete(&STAFF_BY_MERCHANT, &merchant.staff_table_key(&account));
    if context.is_rule_active(Rule::Managers) {
        context.delete(&MANAGERS, &merchant.staff_table_key(&account));
        context.delete(&TILL_APPROVERS, &merchant.staff_table_key(&account));
    }
    if context.is_rule_active(Rule::StaffRefunds) {
        context.delete(&REFUND_LIMITS, &merchant.staff_table_key(&account));
    }
    if context.is_rule_active(Rule::KeyHistory) {
        context.put(
            &STAFF_DISMISSAL_TIMES_MS,
            &merchant.staff_table_key(&account),
            &{ context.time.0 },
        );
    }

    emit_event(
        context,
        NAME,
        &Event::Staff {
            merchant: merchant.account,
            account,
            right: None,
        },
    );

    if are_staff_permits_withdrawn(context, merchant) {
        Ok(())
    } else {
        release_permit(context, &account)
    }
}

/// Whether an account belongs to a suspended member, even if the council has replaced its key.
/// False before protocol 4.
pub(crate) fn is_suspended(context: &Context<'_, '_>, account: &AccountId) -> bool {
    context.is_rule_active(Rule::Suspensions)
        && require_member(context, account).is_ok_and(|member| member.is_frozen(context))
}

/// Returns whether the ledger has frozen the account, or the account belongs to a suspended member.
/// In both cases, payments that the account arranged earlier must not be made.
pub(crate) fn is_frozen(context: &Context<'_, '_>, account: &AccountId) -> bool {
    context.is_suspended(account) || is_suspended(context, account)
}

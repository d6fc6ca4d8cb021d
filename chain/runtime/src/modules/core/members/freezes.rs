//! Freezes members, independently of their membership. Needs protocol 5.
//!
//! The ledger stores and enforces the freeze. A member's status only reflects it: `suspended` is an
//! active membership that is frozen, and a member that has left stays `revoked`.

use wmall_ledger::{FREEZES, Freeze};

use super::state::{DEPARTURE_TIMES_MS, Member, Status, UNFREEZE_TIMES_MS};
use crate::modules::prelude::*;
use crate::points::PROGRAMS;

/// Freezes a member's account and its loyalty points. Unless `has_new_key` is set, the account's
/// current key can no longer send transactions, even if that key was installed after an earlier
/// freeze.
pub(super) fn freeze_member(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    has_new_key: bool,
) -> Outcome {
    let since_ms = context
        .get(&FREEZES, account)
        .map_or(context.time.0, |freeze| freeze.since_ms);
    freeze_member_as_of(context, account, since_ms, has_new_key)
}

fn freeze_member_as_of(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    since_ms: u64,
    has_new_key: bool,
) -> Outcome {
    let claims = context.get(&PROGRAMS, account).map(|program| program.asset);
    Ok(context.freeze(
        account,
        Freeze {
            since_ms,
            claims,
            has_new_key,
        },
    )?)
}

/// Lifts a member's freeze. If the member has left, its customers have a limited period in which to
/// sell its points. They could not sell during the freeze, so that period is extended by the frozen
/// time.
pub(super) fn unfreeze_member(context: &mut Context<'_, '_>, account: &AccountId) -> Outcome {
    if let Some((freeze, left_ms)) = context
        .get(&FREEZES, account)
        .zip(context.get(&DEPARTURE_TIMES_MS, account))
    {
        let frozen_ms = context.time.0.saturating_sub(freeze.since_ms.max(left_ms));
        context.put(
            &DEPARTURE_TIMES_MS,
            account,
            &left_ms.saturating_add(frozen_ms),
        );
    }

    context.put(&UNFREEZE_TIMES_MS, account, &{ context.time.0 });
    Ok(context.unfreeze(account)?)
}

/// Derives a member's status from whether it has left and whether it is frozen.
pub(super) fn derive_member_status(
    context: &Context<'_, '_>,
    account: &AccountId,
    has_left: bool,
) -> Status {
    match (has_left, context.is_suspended(account)) {
        (true, _) => Status::Revoked,
        (false, true) => Status::Suspended,
        (false, false) => Status::Active,
    }
}

/// Converts a protocol 4 suspension into a freeze. Protocol 4 removed an account from the ledger's
/// suspended list when its key was replaced, so a suspended member that is not on that list has a
/// new key.
pub(super) fn migrate_suspension(context: &mut Context<'_, '_>, member: &Member) -> Outcome {
    let is_locked_out = context.is_suspended(&member.account);
    if is_locked_out || member.status == Status::Suspended {
        // Protocol 4 did not record when the suspension began. Date the freeze to time 0, so that
        // no earlier signature by the locked-out key is trusted.
        freeze_member_as_of(context, &member.account, 0, !is_locked_out)?;
    }
    Ok(())
}

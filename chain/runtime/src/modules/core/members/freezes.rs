//! Freezes members, independently of their membership. Needs protocol 5.
//!
//! The ledger keeps and enforces the flag. A member's status only shows it: `suspended` is an active
//! membership that is frozen, and a member that has left stays `revoked`.

use wmall_ledger::{FREEZES, Freeze};

use super::state::{LEFT_MS, Member, Status};
use crate::modules::prelude::*;
use crate::points::PROGRAMS;

/// Freezes a member with its points. If it is frozen already, its current key is locked out again.
pub(super) fn freeze(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    has_new_key: bool,
) -> Outcome {
    let since_ms = context
        .get(&FREEZES, account)
        .map_or(context.time.0, |freeze| freeze.since_ms);
    freeze_since(context, account, since_ms, has_new_key)
}

fn freeze_since(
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

/// Lifts a freeze. Customers could not sell during it, so it does not count towards a claim period.
pub(super) fn unfreeze(context: &mut Context<'_, '_>, account: &AccountId) -> Outcome {
    if let Some((freeze, left_ms)) = context
        .get(&FREEZES, account)
        .zip(context.get(&LEFT_MS, account))
    {
        let frozen_ms = context.time.0.saturating_sub(freeze.since_ms.max(left_ms));
        context.put(&LEFT_MS, account, &left_ms.saturating_add(frozen_ms));
    }
    Ok(context.unfreeze(account)?)
}

/// Returns the status that shows a membership and the flag.
pub(super) fn status(context: &Context<'_, '_>, account: &AccountId, has_left: bool) -> Status {
    match (has_left, context.is_suspended(account)) {
        (true, _) => Status::Revoked,
        (false, true) => Status::Suspended,
        (false, false) => Status::Active,
    }
}

/// Converts a suspension of protocol 4, in which a new key had lifted the ledger's flag.
pub(super) fn adopt(context: &mut Context<'_, '_>, member: &Member) -> Outcome {
    let is_locked_out = context.is_suspended(&member.account);
    if is_locked_out || member.status == Status::Suspended {
        // Its start is not known, so no earlier signature of the locked key counts.
        freeze_since(context, &member.account, 0, !is_locked_out)?;
    }
    Ok(())
}

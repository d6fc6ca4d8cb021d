//! Converts the module's state when the protocol is upgraded.

use super::{apply_member_status_effects, require_member, update_staff_permits};
use crate::modules::core::members::freezes;
use crate::modules::core::members::state::{MEMBER_ACCOUNTS_BY_ID, Status};
use crate::modules::prelude::*;

/// A step that applies the rules of protocol 4 or 5 to the existing members.
#[derive(Encode, Decode)]
pub(crate) enum Migration {
    /// Migrates one page of members to protocol 4, starting at this id: freezes the accounts of
    /// suspended members, and records a departure time for revoked members.
    Members { from: u32 },
    /// Withdraws the permits of one suspended member's staff.
    Staff(AccountId),
    /// Converts the suspensions of one page of members into protocol 5 freezes, starting at this
    /// id.
    Freezes { from: u32 },
}

pub(in crate::modules::core::members) fn migrate(
    context: &mut Context<'_, '_>,
    step: Migration,
) -> Outcome {
    let from = match step {
        Migration::Members { from } => from,
        Migration::Freezes { from } => return migrate_freezes(context, from),
        Migration::Staff(account) => {
            return update_staff_permits(context, &require_member(context, &account)?);
        }
    };

    let page = context.scan(
        &MEMBER_ACCOUNTS_BY_ID,
        from.into()..=u32::MAX.into(),
        MAX_ITEMS_PER_QUERY_PAGE,
    );
    if page.len() == MAX_ITEMS_PER_QUERY_PAGE {
        context.schedule_system(
            context.time,
            encode(&Migration::Members {
                from: from.saturating_add(MAX_ITEMS_PER_QUERY_PAGE as u32),
            }),
        );
    }

    page.into_iter().try_for_each(|(_, account)| {
        let member = require_member(context, &account)?;
        if member.status == Status::Suspended {
            context.schedule_system(context.time, encode(&Migration::Staff(account)));
        }
        apply_member_status_effects(context, &member)
    })
}

fn migrate_freezes(context: &mut Context<'_, '_>, from: u32) -> Outcome {
    let page = context.scan(
        &MEMBER_ACCOUNTS_BY_ID,
        from.into()..=u32::MAX.into(),
        MAX_ITEMS_PER_QUERY_PAGE,
    );
    if page.len() == MAX_ITEMS_PER_QUERY_PAGE {
        let from = from.saturating_add(MAX_ITEMS_PER_QUERY_PAGE as u32);
        context.schedule_system(context.time, encode(&Migration::Freezes { from }));
    }

    page.iter().try_for_each(|(_, account)| {
        freezes::migrate_suspension(context, &require_member(context, account)?)
    })
}

//! Replaces keys at the request of owners, guardians and the council.

use std::collections::BTreeSet;

use wmall_ledger::council;

use super::error::Error;
use super::parameters::DELAY;
use super::state::{GUARDIANS_AND_REQUESTS, Guardians, KeyRequest, MAX_GUARDIANS, Protection};
use crate::equity::check_may_change_keys;
use crate::gov::LOCKED;
use crate::keys::KeyReplaced;
use crate::members;
use crate::modules::prelude::*;
use crate::reserve::GATEWAYS;
use crate::settlement::DEPOSITS;

fn load_guardians_and_requests(context: &Context<'_, '_>, account: &AccountId) -> Protection {
    context
        .get(&GUARDIANS_AND_REQUESTS, account)
        .unwrap_or_default()
}

/// Stores an account's guardians and requests, and reschedules the timers of the requests that have
/// a due time.
fn save_guardians_and_requests(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    protection: &Protection,
) {
    for at_ms in load_guardians_and_requests(context, account)
        .requests
        .iter()
        .filter_map(|request| request.due_ms)
    {
        context.cancel_named(Priority::User, Time(at_ms), account);
    }

    for at_ms in protection
        .requests
        .iter()
        .filter_map(|request| request.due_ms)
    {
        context.schedule_named(Priority::User, Time(at_ms), account, encode(account));
    }

    if protection.guardians.accounts.is_empty() && protection.requests.is_empty() {
        context.delete(&GUARDIANS_AND_REQUESTS, account);
    } else {
        context.put(&GUARDIANS_AND_REQUESTS, account, protection);
    }
}

/// Cancels all requests, and returns how many there were.
pub(super) fn cancel_key_replacement_requests(
    context: &mut Context<'_, '_>,
    account: &AccountId,
) -> usize {
    let mut protection = load_guardians_and_requests(context, account);
    let count = std::mem::take(&mut protection.requests).len();
    save_guardians_and_requests(context, account, &protection);
    count
}

pub(super) fn replace_key(
    context: &mut Context<'_, '_>,
    key: PublicKey,
    notice: &KeyReplaced,
) -> Outcome {
    check_may_change_keys(context, &notice.account)?;
    context
        .replace_key(&notice.account, key)
        .map_err(|_| Code::BadKeys)?;
    cancel_key_replacement_requests(context, &notice.account);
    notice.notify_modules(context)
}

pub(super) fn set_guardians(context: &mut Context<'_, '_>, guardians: Guardians) -> Outcome {
    let owner = context.sender;
    let Guardians {
        accounts,
        threshold,
        delay_s,
    } = &guardians;

    let are_distinct_third_parties = BTreeSet::from_iter(accounts).len() == accounts.len()
        && !accounts.contains(&owner)
        && !accounts.contains(&council());
    require(
        context,
        are_distinct_third_parties && accounts.len() <= MAX_GUARDIANS,
        "guardians are up to 8 different accounts, other than the owner and the council",
    )?;

    let is_valid = (1..=accounts.len()).contains(&usize::from(*threshold))
        && (1..=366 * SECONDS_PER_DAY).contains(&u64::from(*delay_s));
    require(
        context,
        is_valid || accounts.is_empty(),
        "the threshold is between 1 and the number of guardians, and the delay 1 s to a year",
    )?;

    for guardian in accounts {
        context.check_account(guardian)?;
        context.appoint(*guardian);
    }

    save_guardians_and_requests(
        context,
        &owner,
        &Protection {
            guardians,
            requests: Vec::new(),
        },
    );
    Ok(())
}

/// Records the sender's request for a new key, in place of its earlier request. The delay starts at
/// once for the council, and for guardians once enough of them name the same key.
pub(super) fn request_key_replacement(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    key: PublicKey,
) -> Outcome {
    check_may_change_keys(context, account)?;
    let by = context.sender;
    let mut protection = load_guardians_and_requests(context, account);
    let Protection {
        guardians,
        requests,
    } = &mut protection;

    if by == council() {
        require(
            context,
            has_acted_as_member(context, account)?,
            "the member has no deposit, attestation or lock; admit another account instead",
        )?;
    } else if !guardians.accounts.contains(&by) || context.is_suspended(account) {
        return Err(Error::NotGuardian.into());
    }

    if requests
        .iter()
        .any(|known| known.by == by && known.key == key)
    {
        return Ok(());
    }

    requests.retain(|known| known.by != by);
    requests.push(KeyRequest {
        by,
        key,
        due_ms: (by == council()).then(|| deadline_after(context, &DELAY)),
    });

    // Recount the guardians behind each proposed key. A guardian that switches to another key can
    // leave its earlier choice below the threshold, which cancels that replacement.
    let keys = Vec::from_iter(
        requests
            .iter()
            .filter(|known| known.by != council())
            .map(|known| known.key),
    );
    let due_ms = context
        .time
        .plus(u64::from(guardians.delay_s).saturating_mul(1000))
        .0;
    for known in requests.iter_mut().filter(|known| known.by != council()) {
        let is_agreed =
            keys.iter().filter(|key| **key == known.key).count() >= guardians.threshold.into();
        known.due_ms = is_agreed.then(|| known.due_ms.unwrap_or(due_ms));
    }

    save_guardians_and_requests(context, account, &protection);
    Ok(())
}

/// Carries out the request that is due.
pub(super) fn apply_due_key_replacement(
    context: &mut Context<'_, '_>,
    account: AccountId,
) -> Outcome {
    let mut protection = load_guardians_and_requests(context, &account);

    // Drop a suspended member's guardians and their requests, because whoever stole the member's
    // key may have chosen those guardians.
    if context.is_suspended(&account) {
        protection.guardians = Guardians::default();
        protection
            .requests
            .retain(|request| request.by == council());
        save_guardians_and_requests(context, &account, &protection);
    }

    let due = protection
        .requests
        .iter()
        .find(|request| request.due_ms.is_some_and(|at_ms| at_ms <= context.time.0));
    due.map_or(Ok(()), |request| {
        replace_key(
            context,
            request.key,
            &KeyReplaced {
                account,
                reader_key: None,
                address_key: None,
            },
        )
    })
}

/// Whether a member has itself used its membership: it has a deposit, has attested as a gateway, or
/// has locked WMALL. The council can admit an account without its consent, so admission alone must
/// not let the council replace the account's key.
fn has_acted_as_member(context: &Context<'_, '_>, account: &AccountId) -> Outcome<bool> {
    let at = Position(members::require_member(context, account)?.id.into());
    Ok(*account != council()
        && (context.get(&DEPOSITS, &at).is_some()
            || context
                .get(&GATEWAYS, &at)
                .is_some_and(|gateway| gateway.today > 0)
            || context
                .get(&LOCKED, account)
                .filter(|lock| !crate::gov::has_been_consumer(context, account, lock))
                .is_some_and(|lock| lock.locked > 0 || lock.unlock_ms > 0)))
}

/// Removes the guardians when the owner retires a key, because whoever copied that key may have named them.
pub(super) fn remove_guardians(context: &mut Context<'_, '_>, account: &AccountId) {
    save_guardians_and_requests(context, account, &Protection::default());
}

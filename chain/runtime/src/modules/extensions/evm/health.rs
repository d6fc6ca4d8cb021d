//! Finds the problems of the bridge and the vaults that the ledger can see.

use super::state::{
    BRIDGE, BURNS_AWAITING_RELEASE, HEALTH_REPORTS, OPEN_TRANSFERS, TRANSFERS, VAULTS,
};
use crate::members::{MEMBERS, Status};
use crate::modules::prelude::*;
use crate::reserve::{DEADLINE, WITHDRAWALS};

/// The time between two reports of a signer or a vault's gateway. After three times as long, it counts as silent.
pub const REPORT_EVERY_MS: u64 = 600_000;
/// The time after which a transfer or a handover counts as stuck. Ethereum finalizes a block in about 15 minutes.
const STUCK_AFTER_MS: u64 = 3_600_000;

/// Describes each problem that needs an operator.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn problems(state: Reader<'_>, now_ms: u64) -> Result<Vec<String>, StateError> {
    let age = |at_ms| now_ms.saturating_sub(at_ms);
    let mut found = Vec::new();
    let mut services = Vec::new();

    if let Some(bridge) = state.get(&BRIDGE, &())? {
        found.extend(
            bridge
                .is_halted
                .then(|| "the bridge is halted until the council reopens it".into()),
        );
        found.extend(
            bridge
                .paused_by
                .map(|signer| format!("signer {} has paused the bridge", signer.address())),
        );

        let late = bridge
            .next
            .filter(|_| age(bridge.appointed_ms) > STUCK_AFTER_MS);
        found.extend(late.map(|next| {
            format!(
                "committee {} has not taken office within an hour",
                next.number
            )
        }));

        let waiting = read_page(state, &BURNS_AWAITING_RELEASE, 0..=u64::MAX.into(), 1)?
            .pop()
            .filter(|at_ms| age(*at_ms) > DAY_MS + STUCK_AFTER_MS);
        found.extend(waiting.map(|_| "a burn has waited for its release for over a day".into()));

        for (id, _) in read_page(state, &OPEN_TRANSFERS, 0..=u64::MAX.into(), 1)? {
            let stuck = state
                .get(&TRANSFERS, &id)?
                .filter(|transfer| age(transfer.sent_ms) > STUCK_AFTER_MS);
            found.extend(stuck.map(|_| format!("transfer {id} has been open for over an hour")));
        }

        services.extend(
            bridge
                .mandate
                .iter()
                .flat_map(|mandate| &mandate.signers)
                .map(|signer| ("signer", signer.account)),
        );
    }

    for vault in read_page(
        state,
        &VAULTS,
        0..=u32::MAX.into(),
        MAX_ITEMS_PER_QUERY_PAGE,
    )? {
        let is_active = state
            .get(&MEMBERS, &vault.gateway)?
            .is_some_and(|member| member.status == Status::Active);
        // An inactive gateway's vault still takes deposits, so keep checking the gateway's health
        // for as long as it sends reports.
        let is_running = state
            .get(&HEALTH_REPORTS, &vault.gateway)?
            .is_some_and(|(at_ms, _)| age(at_ms) <= 3 * REPORT_EVERY_MS);
        services.extend((is_active || is_running).then_some(("stablecoin gateway", vault.gateway)));

        for oldest in read_page(state, &WITHDRAWALS, key_range_of_group(vault.member, 0), 1)? {
            let is_stuck = age(oldest
                .until_ms
                .saturating_sub(state.value(&DEADLINE)?.saturating_mul(1000)))
                > STUCK_AFTER_MS;
            found.extend(is_stuck.then(|| {
                format!(
                    "a withdrawal has waited for {} for over an hour",
                    vault.gateway.address()
                )
            }));
        }
    }

    for (role, account) in services {
        match state
            .get(&HEALTH_REPORTS, &account)?
            .filter(|(at_ms, _)| age(*at_ms) <= 3 * REPORT_EVERY_MS)
        {
            Some((_, true)) => {}
            Some((_, false)) => {
                found.push(format!("{role} {} reports a problem", account.address()))
            }
            None => found.push(format!(
                "{role} {} has not reported in the last 30 minutes",
                account.address()
            )),
        }
    }

    Ok(found)
}

//! Checks whether an operator's next step would halt the chain or lose part of its archive.

use wmall_chain_base::{Hex, SeatView, StatusView};
use wmall_rbft::{PublicKey, Quorum};

use crate::health::{
    StatusReports, VoterCounts, estimate_voters, is_cut_off_or_far_behind, received_statuses,
};

/// Explains why stopping the named validators would halt the chain. Returns `None` if a quorum would remain,
/// or if no validator responds.
pub fn harm_of_stop(answers: &StatusReports, names: &[&str]) -> Option<String> {
    let VoterCounts {
        count,
        size,
        quorum,
    } = estimate_voters(answers)?;
    let seated = || {
        received_statuses(answers).filter(|status| {
            status.seat.is_some()
                && !status.abstains()
                && !is_cut_off_or_far_behind(answers, status)
        })
    };
    let is_named = |status: &StatusView| names.contains(&status.name.as_str());

    // Peers still report a killed validator as connected for some seconds. So assume that each
    // configured address that does not respond is a validator that no longer votes.
    let known = answers
        .iter()
        .filter(|(_, status)| !status.as_ref().is_ok_and(|status| status.seat.is_none()));
    let unlisted = size.saturating_sub(known.count() as u64);
    let count = count.min(seated().count() as u64 + unlisted);

    // A validator that has just restarted is connected, but cannot vote until it has caught up.
    let left =
        count.saturating_sub(seated().filter(|s| is_named(s) || s.is_behind()).count() as u64);
    let is_needed = left < quorum && seated().any(|s| is_named(s) && !s.is_behind());
    is_needed.then(|| {
        format!("only {left} of {size} validators would be voting, and a quorum needs {quorum}")
    })
}

/// Explains why changing the validators from `seats` to `keys` would halt the chain. Returns `None`
/// if a quorum of the new validators is running.
///
/// A key counts as running if its node responds, or if a validator is connected to it.
pub fn harm_of_membership(
    answers: &StatusReports,
    seats: &[SeatView],
    keys: &[PublicKey],
) -> Option<String> {
    let is_running = |key: &Hex| match received_statuses(answers).find(|status| status.key == *key)
    {
        Some(status) => !matches!(&*status.state, "diverged" | "forked") && status.rejoin.is_none(),
        None => {
            seats.iter().any(|seat| seat.key == *key && seat.connected)
                || received_statuses(answers).any(|status| status.followers.contains(key))
        }
    };

    let down: Vec<Hex> = keys
        .iter()
        .map(|key| Hex(*key))
        .filter(|key| !is_running(key))
        .collect();

    let quorum = Quorum::new(u32::try_from(keys.len()).ok()?).ok()?.quorum() as usize;
    let size = keys.len();
    let running = keys.len() - down.len();
    let down: Vec<String> = down.iter().map(ToString::to_string).collect();

    (running < quorum).then(|| {
        let down = down.join(", ");
        format!(
            "only {running} of the {size} new validators are running, and a quorum needs {quorum}; not \
             running: {down}"
        )
    })
}

/// Explains why allowing deletion after a metadata restore could lose archived blocks. Returns
/// `None` if no such risk is found.
///
/// `map_version` is the version of the store's current cluster map.
pub fn harm_of_deletion(answers: &StatusReports, map_version: u64) -> Option<String> {
    if !answers.is_empty() && received_statuses(answers).next().is_none() {
        return Some(
            "no validator responds, so the chain's archive has not been checked for gaps".into(),
        );
    }

    received_statuses(answers).find_map(|status| {
        let name = &status.name;
        let archive = status.archive.as_ref()?;
        match &archive.gap {
            Some(gap) => Some(format!(
                "{name} is still repairing the chain's archive: {gap}"
            )),
            None if archive.is_scanned_at(map_version) => None,
            None => Some(format!(
                "{name} has not checked the chain's archive for gaps since the restore"
            )),
        }
    })
}

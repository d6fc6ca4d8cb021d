//! Checks whether an operator's next step would halt the chain or lose part of its archive.

use std::collections::BTreeSet;

use wmall_chain_base::{Hex, PeerView, SeatView, StatusView};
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

/// Like [`harm_of_stop`], from the responses that the validators have just had from each other. `reports` are those of
/// [`Network::peer_reports`](crate::Network::peer_reports). Internal and unstable.
pub fn harm_of_stop_now(reports: &[Vec<PeerView>], stopping: &[Hex]) -> Option<String> {
    let reports = reports
        .iter()
        .filter_map(|report| Some((report.first()?, report)));
    let reports = Vec::from_iter(reports.filter(|(own, _)| own.is_validator));
    let sizes = reports
        .iter()
        .map(|(_, report)| report.iter().filter(|peer| peer.is_validator).count());
    let size = sizes.max()?;
    let quorum = Quorum::new(u32::try_from(size).ok()?).ok()?.quorum() as usize;

    let heard = |report: &[PeerView]| {
        BTreeSet::from_iter(
            report
                .iter()
                .filter(|peer| peer.can_vote)
                .map(|peer| peer.key),
        )
    };
    // A validator needs the votes of a quorum. Dropping one that lacks them can leave another without a quorum.
    let voters_without = |stopped: &[Hex]| {
        let mut voters = BTreeSet::from_iter(reports.iter().flat_map(|(_, report)| heard(report)));
        voters.retain(|key| !stopped.contains(key));
        while let Some((short, _)) = reports.iter().find(|(own, report)| {
            voters.contains(&own.key) && heard(report).intersection(&voters).count() < quorum
        }) {
            voters.remove(&short.key);
        }
        voters
    };

    let voters = voters_without(&[]);
    let is_needed = stopping.iter().any(|key| voters.contains(key));
    (is_needed && voters_without(stopping).len() < quorum).then(|| {
        // A validator that is cut off reports all the others.
        let reporters = reports.iter().filter(|(own, _)| voters.contains(&own.key));
        let peers = reporters.flat_map(|(_, report)| *report);
        let silent = peers.filter(|peer| peer.is_validator && !peer.can_vote);
        let silent = Vec::from_iter(BTreeSet::from_iter(silent.map(PeerView::label))).join(", ");

        let cause = match silent.is_empty() {
            true => String::new(),
            false => format!("; not responding or not voting: {silent}"),
        };
        format!("the remaining validators could not form a quorum of {quorum} of {size}{cause}")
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the report of validator `own` of four, to which the validators in `heard` have responded.
    fn report(own: u8, heard: &[u8]) -> Vec<PeerView> {
        let view = |number: u8| {
            let mut view = PeerView::new(Hex([number; 32]));
            view.is_validator = true;
            view.can_vote = number == own || heard.contains(&number);
            view
        };
        (0..4).map(|offset| view((own + offset) % 4)).collect()
    }

    #[test]
    fn stop_needs_a_quorum_that_hears_itself() {
        let may_stop = |reports: &[Vec<PeerView>], number| {
            harm_of_stop_now(reports, &[Hex([number; 32])]).is_none()
        };

        assert!(may_stop(&[report(0, &[1, 2, 3])], 0));
        assert!(!may_stop(&[report(0, &[1, 2])], 0));

        let cut_off = [
            report(0, &[1, 2]),
            report(1, &[0, 2]),
            report(2, &[0, 1]),
            report(3, &[]),
        ];
        assert!(!may_stop(&cut_off, 0));
        assert!(may_stop(&cut_off, 3));
        let harm = harm_of_stop_now(&cut_off, &[Hex([0; 32])]).unwrap();
        assert!(
            harm.ends_with(&format!("voting: {}", cut_off[3][0].label())),
            "{harm}"
        );

        let broken_link = [
            report(0, &[1, 2, 3]),
            report(1, &[0, 3]),
            report(2, &[0, 3]),
            report(3, &[0, 1, 2]),
        ];
        assert!(!may_stop(&broken_link, 0));
        assert!(may_stop(&broken_link, 1));
    }
}

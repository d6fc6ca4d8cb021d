//! Watches the validator's own status, measures stalls, and logs each problem when it begins and ends.

use std::collections::BTreeSet;
use std::time::Duration;

use wmall_chain_api::StatusView;

use crate::rpc::Api;

const STATUS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of consecutive checks before a halt is logged. Peers need a moment to connect after startup, and to report
/// their archived heights in a new epoch.
const CHECKS_BEFORE_LOGGING_HALT: u32 = 5;

/// A monitored problem: its fixed log message, and `Some(details)` if the problem is present now.
type MonitoredProblem = (&'static str, Option<String>);

/// Checks the status once a second until the validator stops.
pub(crate) async fn monitor_validator_status(api: Api) {
    let mut height = 0;
    let mut halted_checks = 0u32;
    let mut active = BTreeSet::new();

    loop {
        let signing = api.clone();
        let _ = wmall_tasks::blocking(move || signing.renew_signatures()).await;

        tokio::time::sleep(STATUS_CHECK_INTERVAL).await;
        let status = api.status_view();

        let is_full = status.disk.is_some_and(|disk| disk.full);
        let is_waiting = api.has_transactions_awaiting_block() && !is_full && status.seat.is_some();
        api.set_stalled(is_waiting && status.height == height);
        height = status.height;

        halted_checks = if halt_cause(&status).is_some() {
            halted_checks.saturating_add(1)
        } else {
            0
        };

        for (problem, details) in
            list_monitored_problems(&status, halted_checks > CHECKS_BEFORE_LOGGING_HALT)
        {
            match details {
                Some(details) if active.insert(problem) => tracing::warn!(details, "{problem}"),
                None if active.remove(problem) => tracing::info!("resolved: {problem}"),
                _ => {}
            }
        }
    }
}

fn halt_cause(
    status @ StatusView {
        connected,
        validators,
        ..
    }: &StatusView,
) -> Option<String> {
    let quorum = status.quorum();
    if *connected < quorum {
        return Some(format!(
            "{connected} of {validators} validators are connected, and a quorum is {quorum}"
        ));
    }
    (status.state == "waiting").then(|| "it is waiting for the archive".into())
}

/// Lists every monitored problem, with details for the active ones. `is_lasting` means that a halt
/// has outlasted `CHECKS_BEFORE_LOGGING_HALT`.
fn list_monitored_problems(status: &StatusView, is_lasting: bool) -> [MonitoredProblem; 7] {
    let stall = || {
        status
            .is_stalled()
            .then(|| format!("no new block since block {} for 30 s", status.height))
    };
    let halt = halt_cause(status).filter(|_| is_lasting).or_else(stall);

    let free = |is: fn(&wmall_chain_api::DiskView) -> bool| {
        status
            .disk
            .filter(is)
            .map(|disk| format!("{} MiB are free", disk.free_bytes >> 20))
    };
    let archive = status.archive.clone().unwrap_or_default();
    let ahead = status
        .is_chain_time_ahead()
        .then(|| format!("by {} s", status.chain_time_ahead_ms / 1000));
    let wait = status
        .rejoin
        .map(|rejoin| rejoin.wait_ms)
        .filter(|wait_ms| *wait_ms > 0);

    [
        ("the chain is halted", halt),
        (
            "the disk is nearly full; transactions are rejected",
            free(|disk| disk.full),
        ),
        (
            "disk space is low; no snapshots are taken",
            free(|disk| disk.low),
        ),
        ("the chain's time is ahead of the wall clock", ahead),
        (
            "this validator waits for its turn to rejoin",
            wait.map(|ms| format!("{} s left", ms / 1000)),
        ),
        ("the archive has a gap", archive.gap),
        (
            "the archive is too weak; blocks are not pruned",
            archive.weakness,
        ),
    ]
}

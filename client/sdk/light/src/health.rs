//! Health checks of the ledger, evaluated on the statuses that its validators report.
//!
//! `wmall health` shows these findings together with those of the storage cluster. docs/health.md contains
//! the same table.

use std::collections::BTreeMap;

use wmall_proto::Address;
use wmall_proto::health::{
    ACCESS_HELD, CODES, Finding, GATEWAY_CHECKS, Severity, UPKEEP_CODES, chain_halt,
};
use wmall_proto::network::{CHAIN_NETWORK, STORE_NETWORK};

use wmall_base::human::{show_bytes, show_ms};
use wmall_chain_base::StatusView;

use crate::ChainError;

/// The address of each configured validator, with its status or error.
pub(crate) type StatusReports = [(Address, Result<StatusView, ChainError>)];

/// A health check of the ledger, with the details to report when it fails.
#[derive(Clone, Copy)]
pub struct ChainPromise {
    /// Code of the finding. Stable across releases.
    pub code: &'static str,
    /// Severity of the finding.
    pub severity: Severity,
    /// The condition that holds on a healthy chain.
    pub promise: &'static str,
    /// What the operator should do when the check fails.
    pub advice: &'static str,
    /// Runs the check, and describes the problem if it fails.
    diagnose: fn(&StatusReports) -> Option<String>,
}

/// The first eight entries of [`CHAIN_CHECKS`]. Deprecated: it cannot grow, because an array's length is part
/// of its type.
pub const CHAIN_PROMISES: [ChainPromise; 8] = *CHAIN_CHECKS
    .first_chunk()
    .expect("CHAIN_CHECKS has at least eight entries");

/// All health checks of a chain.
pub const CHAIN_CHECKS: &[ChainPromise] = &[
    ChainPromise {
        code: "CHAIN_UNREACHABLE",
        severity: Severity::Error,
        promise: "At least one configured validator responds",
        advice: "check that the validators are running, then check the addresses, `authorities` and `token` \
             under `[chain]` in the client's configuration",
        diagnose: |answers| {
            let first = answers.first()?.1.as_ref().err()?;
            (!any_validator_responds(answers)).then(|| format!("cannot reach the chain: {first}"))
        },
    },
    ChainPromise {
        code: "CHAIN_STOPPED",
        severity: Severity::Error,
        promise: "A quorum of validators is producing blocks",
        advice: "start the validators that are down; if too many were wiped or restored from a backup, resume \
             the chain: see docs/runbook.md",
        diagnose: explain_chain_stop,
    },
    ChainPromise {
        code: "CHAIN_AT_RISK",
        severity: Severity::Error,
        promise: "The chain can lose one more validator without stopping",
        advice: "start the validators that are down, and restart no others until they are back; `wmall chain \
             status` lists them",
        diagnose: |answers| {
            let VoterCounts {
                count,
                size,
                quorum,
            } = estimate_voters(answers)?;
            (count == quorum).then(|| {
                let stranded = list_matching_validators("; cut off or far behind", answers, |s| is_cut_off_or_far_behind(answers, s))
                    .unwrap_or_default();
                format!(
                    "only {count} of {size} validators are voting; losing one more stops the chain{stranded}"
                )
            })
        },
    },
    ChainPromise {
        code: "CHAIN_WAITS",
        severity: Severity::Error,
        promise: "Archiving keeps up with block production",
        advice: "find out why the store is not accepting blocks: check the other health findings and `wmall \
             chain status`; do not restart the validators",
        diagnose: |answers| {
            let waiting = received_statuses(answers).find(|status| status.state == "waiting")?;
            let why = waiting
                .archive_error
                .as_deref()
                .unwrap_or("archiving is slow");
            Some(format!(
                "block production is paused until more blocks are archived: {why}"
            ))
        },
    },
    ChainPromise {
        code: "VALIDATOR_DIVERGED",
        severity: Severity::Error,
        promise: "All validators compute the same state",
        advice: "stop the validator, keep its data directory for investigation, and start it with a new one: \
             see docs/guides/recover.md",
        diagnose: |answers| {
            list_matching_validators("state differs from the quorum's", answers, |s| {
                s.state == "diverged"
            })
        },
    },
    ChainPromise {
        code: "VALIDATORS_SILENT",
        severity: Severity::Warning,
        promise: "Every configured validator responds",
        advice: "start these validators or check the network; remove permanently retired ones from the \
             client's configuration",
        diagnose: |answers| {
            received_statuses(answers).next()?;
            let silent = answers
                .iter()
                .filter(|(_, answer)| answer.as_ref().is_err_and(|e| !e.is_other_chain()));
            let describe = |(address, answer): &(_, Result<_, _>)| match answer {
                Err(ChainError::Denied(_)) => format!("{address} (it rejects this client's token)"),
                _ => format!("{address}"),
            };
            let silent: Vec<String> = silent.map(describe).collect();
            (!silent.is_empty()).then(|| format!("no response from {}", silent.join(", ")))
        },
    },
    ChainPromise {
        code: "ARCHIVE_FAILS",
        severity: Severity::Warning,
        promise: "Validators can write to the archive",
        advice: "check that the store accepts writes, and that the validators' certificates are valid and have \
             write access",
        diagnose: |answers| {
            list_matching_validators("cannot write to the archive", answers, |s| {
                s.archive_error.is_some()
            })
        },
    },
    ChainPromise {
        code: "VALIDATOR_CLOCK_SKEW",
        severity: Severity::Warning,
        promise: "Each validator's clock is within 2.5 s of the primary's",
        advice: "synchronise the clock with NTP and restart the validator; if all validators but the primary \
             are listed, fix the primary's clock",
        diagnose: |answers| {
            list_matching_validators(
                "clock differs from the primary's by more than 2.5 s",
                answers,
                StatusView::is_clock_off,
            )
        },
    },
    ChainPromise {
        code: "CHAIN_FORKED",
        severity: Severity::Error,
        promise: "The chain has a single certified history",
        advice: "stop accepting payments and keep every data directory; the chain's members must decide which \
             history to keep: see docs/runbook.md",
        diagnose: |answers| group_by_reason(answers, |s| s.fork.clone()),
    },
    ChainPromise {
        code: "CHAIN_MISMATCH",
        severity: Severity::Error,
        promise: "The client's genesis matches the chain that the validators run",
        advice: "correct `genesis` or `validators` under `[chain]` in the client's configuration",
        diagnose: |answers| {
            let mut errors = answers
                .iter()
                .filter_map(|(_, answer)| answer.as_ref().err());
            errors
                .find(|error| error.is_other_chain())
                .map(ToString::to_string)
        },
    },
    ChainPromise {
        code: "ARCHIVE_GAP",
        severity: Severity::Error,
        promise: "Every archived block is in the store",
        advice: "do not run `wmall meta allow-deletion`; keep all validators and data nodes running while the \
             validators rewrite the missing files",
        diagnose: |answers| group_by_reason(answers, |s| s.archive.as_ref()?.gap.clone()),
    },
    ChainPromise {
        code: "ARCHIVE_WEAK",
        severity: Severity::Warning,
        promise: "The archive is durable enough for validators to prune their blocks",
        advice: "keep the chain's buckets in a pool that survives the loss of a node, with `--retain forever`",
        diagnose: |answers| group_by_reason(answers, |s| s.archive.as_ref()?.weakness.clone()),
    },
    ChainPromise {
        code: "VALIDATOR_DISK_FULL",
        severity: Severity::Error,
        promise: "Validators have the disk space to accept transactions",
        advice: "free or add space on the volume of `data_dir`; no restart is needed",
        diagnose: |answers| {
            group_by_reason(answers, |s| {
                let free = show_bytes(s.disk.filter(|disk| disk.full)?.free_bytes);
                Some(format!(
                    "the disk is nearly full ({free} free), so transactions are rejected"
                ))
            })
        },
    },
    ChainPromise {
        code: "VALIDATOR_DISK_LOW",
        severity: Severity::Warning,
        promise: "Validators have the disk space to take snapshots",
        advice: "free or add space on the volume of `data_dir`; no restart is needed",
        diagnose: |answers| {
            group_by_reason(answers, |s| {
                let free = show_bytes(s.disk.filter(|disk| disk.low && !disk.full)?.free_bytes);
                Some(format!(
                    "the disk is low on space ({free} free), so no snapshot is taken"
                ))
            })
        },
    },
    ChainPromise {
        code: "CHAIN_TIME_AHEAD",
        severity: Severity::Warning,
        promise: "Chain time is not ahead of the validators' wall clocks",
        advice: "check the validators' clocks; if they are correct, wait until they catch up, because chain \
             time never goes back",
        diagnose: |answers| {
            let most = received_statuses(answers)
                .filter(|s| s.is_chain_time_ahead())
                .max_by_key(|s| s.chain_time_ahead_ms)?;
            let ahead = show_ms(most.chain_time_ahead_ms / 1000 * 1000);
            list_matching_validators(
                &format!("chain time is up to {ahead} ahead of the clock"),
                answers,
                StatusView::is_chain_time_ahead,
            )
        },
    },
    ChainPromise {
        code: "VALIDATOR_REJOINING",
        severity: Severity::Warning,
        promise: "No validator is waiting to rejoin",
        advice: "keep the validator running; only one validator can rejoin every ten minutes, and only while a \
             quorum is voting",
        diagnose: |answers| {
            group_by_reason(answers, |s| {
                Some(match s.rejoin?.wait_ms.div_ceil(1000) {
                    0 => "lost its vote log; waiting for a quorum to let it rejoin".into(),
                    seconds => format!(
                        "lost its vote log; can ask to rejoin in {}",
                        show_ms(seconds * 1000)
                    ),
                })
            })
        },
    },
    ChainPromise {
        code: "FOLLOWERS_OPEN",
        severity: Severity::Warning,
        promise: "Only listed followers can read the chain",
        advice: "list the followers' keys in `[followers] allow` of each validator, or set `allow = []`",
        diagnose: |answers| {
            list_matching_validators(
                "any peer that has the genesis can connect and read the chain",
                answers,
                |s| s.followers_open,
            )
        },
    },
    ChainPromise {
        code: "VALIDATOR_OUTDATED",
        severity: Severity::Error,
        promise: "Every node supports the chain's protocol version",
        advice: "install the release that the other validators run, and restart the node",
        diagnose: |answers| {
            let versions = received_statuses(answers).filter_map(|s| s.protocol.as_ref());
            let needed = versions
                .map(|protocol| protocol.next.unwrap_or(protocol.current))
                .max()?;
            group_by_reason(answers, |s| {
                let newest = s.protocol.as_ref().map_or(1, |protocol| protocol.newest);
                (newest < needed)
                    .then(|| format!("supports protocol {newest}, but the chain needs {needed}"))
            })
        },
    },
    ChainPromise {
        code: "POINT_UNDERBACKED",
        severity: Severity::Warning,
        promise: "The points in the basket are worth the POINT minted against them",
        advice: "`wmall reserve show` has the figures; the council must take this up with the merchant: see docs/runbook.md",
        diagnose: |answers| {
            let assets = &received_statuses(answers)
                .max_by_key(|s| s.height)?
                .underbacked_assets;
            (!assets.is_empty()).then(|| {
                format!("the basket's points of the assets {assets:?} have lost too much value")
            })
        },
    },
    ChainPromise {
        code: "DEPOSIT_OVERDUE",
        severity: Severity::Warning,
        promise: "Merchants cover the shortfalls of their deposits in time",
        advice: "these merchants cannot award points until they pay with `wmall settlement deposit`",
        diagnose: |answers| {
            let names = &received_statuses(answers)
                .max_by_key(|s| s.height)?
                .overdue_merchants;
            (!names.is_empty()).then(|| format!("a shortfall is overdue at {names:?}"))
        },
    },
    ChainPromise {
        code: "OFFENDER_SEATED",
        severity: Severity::Warning,
        promise: "The association replaces validators that have equivocated",
        advice: "the next roll call replaces it if an elected candidate is running; `wmall gov show` lists them",
        diagnose: |answers| {
            let keys = &received_statuses(answers)
                .max_by_key(|s| s.height)?
                .seated_offenders;
            let keys = Vec::from_iter(keys.iter().map(|key| wmall_ledger::show_key(&key.0)));
            (!keys.is_empty()).then(|| {
                format!(
                    "these validators have equivocated and keep their seats: {}",
                    keys.join(", ")
                )
            })
        },
    },
    ChainPromise {
        code: "STORAGE_UNATTESTED",
        severity: Severity::Warning,
        promise: "Enough attestors report for the storage rewards",
        advice: "each attestor must keep `wmall node attest` running; `wmall equity show` lists who has reported",
        diagnose: |answers| {
            let is_missing = received_statuses(answers)
                .max_by_key(|s| s.height)?
                .storage_unattested;
            is_missing.then(|| {
                "the last storage rewards were not paid, because too few attestors reported".into()
            })
        },
    },
    ChainPromise {
        code: "VALIDATOR_KEY_UNAVAILABLE",
        severity: Severity::Error,
        promise: "Each node's PKCS#11 token signs within a second",
        advice: "the node's log and /healthz give the cause; reconnect the token, or correct its PIN and restart \
             the node",
        diagnose: |answers| {
            list_matching_validators(
                "the token with the key is slow, is absent or rejects the PIN",
                answers,
                |s| s.state == "keyless",
            )
        },
    },
];

/// The code of the warning that an explorer's mailbox service cannot store messages.
pub const MAILBOX_FAILING: &str = "MAILBOX_FAILING";

/// Returns the codes of all health findings: the storage cluster's, the ledger's, and the gateways'.
pub fn finding_codes() -> Vec<&'static str> {
    let of_chain = CHAIN_CHECKS.iter().map(|promise| promise.code);
    CODES
        .into_iter()
        .chain(of_chain)
        .chain(GATEWAY_CHECKS.iter().map(|check| check.code))
        .chain([ACCESS_HELD])
        .chain(UPKEEP_CODES)
        .chain(STORE_NETWORK.codes)
        .chain(CHAIN_NETWORK.codes)
        .chain(crate::backlog::BACKLOG_CODES)
        .chain(crate::backlog::EXPIRY_CODES)
        .chain([crate::backlog::BACKING_UNREACHABLE_FINDING_CODE])
        .chain(crate::NODE_CHECKS.iter().map(|check| check.code))
        .chain([MAILBOX_FAILING])
        .chain([wmall_proto::health::TOO_FEW_NODES_CHECK.code])
        .chain(wmall_proto::health::SPACE_CODES)
        .chain(wmall_proto::damage::STALL_CODES)
        .chain([wmall_proto::backup::NO_BACKUP])
        .chain(wmall_proto::trust::TRUST_CODES)
        .collect()
}

/// Runs all of [`CHAIN_CHECKS`] on the result of `ChainClient::statuses`, and
/// returns a finding for each failed check.
pub fn chain_health(answers: &StatusReports) -> Vec<Finding> {
    let finding = |&ChainPromise {
                       code,
                       severity,
                       advice,
                       diagnose: broken,
                       ..
                   }: &ChainPromise| {
        Some(Finding {
            code,
            severity,
            what: broken(answers)?,
            advice,
            muted: false,
        })
    };
    CHAIN_CHECKS.iter().filter_map(finding).collect()
}

/// Explains why the chain produces no blocks. Returns `None` if it is running or no validator responds.
pub fn halt_of(answers: &StatusReports) -> Option<String> {
    chain_halt(&chain_health(answers)).map(|finding| finding.what.clone())
}

fn explain_chain_stop(answers: &StatusReports) -> Option<String> {
    let VoterCounts {
        count,
        size,
        quorum,
    } = estimate_voters(answers)?;

    if count < quorum && received_statuses(answers).all(|status| status.seat.is_none()) {
        return Some(format!(
            "only followers respond, and they are connected to {count} of {size} validators; the chain \
             may still run, if the others cannot be reached, or do not list these followers in `followers.allow`"
        ));
    }

    if count < quorum {
        let causes = [
            list_matching_validators("; stopped by a fork", answers, |s| s.fork.is_some()),
            list_matching_validators("; cut off or far behind", answers, |s| {
                is_cut_off_or_far_behind(answers, s)
            }),
            list_matching_validators("; key unavailable", answers, |s| s.state == "keyless"),
            list_matching_validators("; restored and unverified", answers, |s| {
                s.state == "unverified"
            }),
            list_matching_validators("; vote log lost", answers, |s| s.rejoin.is_some()),
            group_by_reason(answers, |s| {
                Some(format!(
                    "catching up to block {}, which the archive has certified",
                    s.adopting_height?
                ))
            })
            .map(|why| format!("; {why}")),
        ];
        let causes: String = causes.into_iter().flatten().collect();
        return Some(format!(
            "only {count} of {size} validators are voting, and a quorum needs {quorum}{causes}"
        ));
    }

    // Report a stall only if a validator at the newest height sees it, because a lagging
    // validator's stall is its own problem. A pause for archiving is reported as CHAIN_WAITS
    // instead.
    let height = received_statuses(answers)
        .map(|status| status.height)
        .max()?;
    let stalled = received_statuses(answers)
        .find(|s| s.is_stalled() && s.height == height && s.state != "waiting")?;
    let waited = show_ms(stalled.stalled_ms / 1000 * 1000);
    Some(format!(
        "transactions have been pending at {} for {waited} without a new block",
        stalled.name
    ))
}

/// Returns whether any validator responds, even if it runs another chain.
fn any_validator_responds(answers: &StatusReports) -> bool {
    answers.iter().any(|(_, answer)| {
        answer
            .as_ref()
            .map_or_else(ChainError::is_other_chain, |_| true)
    })
}

/// Calls `why` on each validator's status to get a description of its problem, if it has one.
/// Returns text that lists each distinct problem with the names of the affected validators, or
/// `None` if there are no problems.
fn group_by_reason(
    answers: &StatusReports,
    why: impl Fn(&StatusView) -> Option<String>,
) -> Option<String> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (why, status) in
        received_statuses(answers).filter_map(|status| Some((why(status)?, status)))
    {
        groups.entry(why).or_default().push(&status.name);
    }

    let groups: Vec<String> = groups
        .iter()
        .map(|(why, names)| format!("{}: {why}", names.join(", ")))
        .collect();
    (!groups.is_empty()).then(|| groups.join("; "))
}

/// Returns the statuses of the validators that responded.
pub(crate) fn received_statuses(answers: &StatusReports) -> impl Iterator<Item = &StatusView> {
    answers
        .iter()
        .filter_map(|(_, answer)| answer.as_ref().ok())
}

/// The number of voting validators, the size of the validator set, and the quorum size.
pub(crate) struct VoterCounts {
    pub(crate) count: u64,
    pub(crate) size: u64,
    pub(crate) quorum: u64,
}

/// Returns whether a running validator cannot take part in consensus while others can. Either it is
/// connected to too few validators for a quorum, or it is far behind them.
pub(crate) fn is_cut_off_or_far_behind(answers: &StatusReports, status: &StatusView) -> bool {
    const MAX_LAG_BLOCKS: u64 = 40;
    const MAX_LAG_MS: u64 = 30_000;

    let is_ahead = |other: &StatusView| {
        other.final_height.saturating_sub(status.height) > MAX_LAG_BLOCKS
            && other.block_time_ms.saturating_sub(status.block_time_ms) > MAX_LAG_MS
    };
    let others =
        || received_statuses(answers).filter(|other| other.seat.is_some() && !other.is_cut_off());

    // Count a validator as far behind only if at least two others are ahead, because a single
    // faulty validator could claim any height.
    status.is_cut_off() && others().count() > 0
        || status.seat.is_some() && others().filter(|other| is_ahead(other)).count() > 1
}

/// Estimates how many validators are voting. Starts from the highest number of connected validators
/// that any node of the newest epoch reports, and discounts those known to abstain, to be cut off
/// or to be far behind. Returns `None` if no validator responds.
pub(crate) fn estimate_voters(answers: &StatusReports) -> Option<VoterCounts> {
    let newest =
        received_statuses(answers).max_by_key(|status| (status.epoch, status.connected))?;
    let abstaining = received_statuses(answers).filter(|s| s.abstains() && !s.is_cut_off());
    let count = newest.connected.saturating_sub(abstaining.count() as u64);

    // `newest.connected` may or may not include the validators that are cut off or far behind. To
    // avoid discounting them twice, subtract them from the size of the set, and use that as a cap.
    let unfit = received_statuses(answers).filter(|s| {
        s.abstains() || s.epoch == newest.epoch && is_cut_off_or_far_behind(answers, s)
    });
    let count = count.min(newest.validators.saturating_sub(unfit.count() as u64));

    Some(VoterCounts {
        count,
        size: newest.validators,
        quorum: newest.quorum(),
    })
}

/// Returns `what` followed by the names of the matching validators, or `None` if no validator
/// matches.
fn list_matching_validators(
    what: &str,
    answers: &StatusReports,
    predicate: impl Fn(&StatusView) -> bool,
) -> Option<String> {
    let names: Vec<&str> = received_statuses(answers)
        .filter(|s| predicate(s))
        .map(|status| status.name.as_str())
        .collect();
    (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
}

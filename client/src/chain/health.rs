//! Findings about a chain, from what its validators say of themselves. `wmall health` has them beside those
//! of the cluster, and docs/health.md has this table.

use std::collections::BTreeMap;

use wmall_chain_api::StatusView;
use wmall_proto::Address;
use wmall_proto::health::{CHAIN_HALTS, CODES, Finding, Severity};

use wmall_base::human::{show_bytes, show_ms};

use super::ChainError;

/// Each validator of the configuration, with its answer.
pub(super) type Answers = [(Address, Result<StatusView, ChainError>)];

/// A promise of the chain, and all there is to say of its being broken.
#[derive(Clone, Copy)]
pub struct ChainPromise {
    /// The code of the finding, which does not change between versions.
    pub code: &'static str,
    /// How bad it is when it is broken.
    pub severity: Severity,
    /// The promise.
    pub promise: &'static str,
    /// Advice for the operator.
    pub advice: &'static str,
    broken: fn(&Answers) -> Option<String>,
}

/// The first eight of [`CHAIN_CHECKS`]. Deprecated: the length of an array is part of its type.
pub const CHAIN_PROMISES: [ChainPromise; 8] = *CHAIN_CHECKS.first_chunk().expect("there are more than eight");

/// All health checks of a chain.
pub const CHAIN_CHECKS: &[ChainPromise] = &[
    ChainPromise {
        code: "CHAIN_UNREACHABLE",
        severity: Severity::Error,
        promise: "Some validator of the configuration answers",
        advice: "see whether they run, and `[chain]` in the client's configuration: addresses, authorities, token",
        broken: |answers| {
            let first = answers.first()?.1.as_ref().err()?;
            (!any_responds(answers)).then(|| format!("no validator answers: {first}"))
        },
    },
    ChainPromise {
        code: "CHAIN_STOPPED",
        severity: Severity::Error,
        promise: "Enough validators agree on blocks",
        advice: "start the validators that are down; if too many have lost their votes, resume the chain: docs/runbook.md",
        broken: stopped,
    },
    ChainPromise {
        code: "CHAIN_AT_RISK",
        severity: Severity::Error,
        promise: "The next loss of a validator does not stop the chain",
        advice: "start the validators that are down; `wmall chain status`",
        broken: |answers| {
            let Voters { count, size, quorum } = voters(answers)?;
            (count == quorum)
                .then(|| format!("{count} of {size} validators vote: the next loss stops the chain"))
        },
    },
    ChainPromise {
        code: "CHAIN_WAITS",
        severity: Severity::Error,
        promise: "Blocks are archived in time",
        advice: "see why the store takes none: the other findings here, and `wmall chain status`",
        broken: |answers| {
            let waiting = heard(answers).find(|status| status.state == "waiting")?;
            let why = waiting.archive_error.as_deref().unwrap_or("it is slow");
            Some(format!("no block comes until the archive has taken more: {why}"))
        },
    },
    ChainPromise {
        code: "VALIDATOR_DIVERGED",
        severity: Severity::Error,
        promise: "All validators have one state",
        advice: "keep its folder for an inquiry, and begin anew with an empty one: docs/guides/validator.md",
        broken: |answers| named("at odds with a quorum", answers, |s| s.state == "diverged"),
    },
    ChainPromise {
        code: "VALIDATORS_SILENT",
        severity: Severity::Warning,
        promise: "Every validator of the configuration answers",
        advice: "start them, or take those out of the configuration that are gone for good",
        broken: |answers| {
            heard(answers).next()?;
            let silent =
                answers.iter().filter(|(_, answer)| answer.as_ref().is_err_and(|e| !e.is_other_chain()));
            let silent: Vec<String> = silent.map(|(address, _)| address.to_string()).collect();
            (!silent.is_empty()).then(|| format!("no answer from {}", silent.join(", ")))
        },
    },
    ChainPromise {
        code: "ARCHIVE_FAILS",
        severity: Severity::Warning,
        promise: "Validators can write to the archive",
        advice: "see whether the store takes writes, and whether the validators' certificates may",
        broken: |answers| named("failing to archive", answers, |s| s.archive_error.is_some()),
    },
    ChainPromise {
        code: "VALIDATOR_CLOCK_SKEW",
        severity: Severity::Warning,
        promise: "Each validator's clock is within 2.5 s of the primary's",
        advice: "set the clock by NTP, and start the validator again; if all others are named, that of the primary",
        broken: |answers| named("with another time than the primary", answers, StatusView::is_clock_off),
    },
    ChainPromise {
        code: "CHAIN_FORKED",
        severity: Severity::Error,
        promise: "There is one certified history",
        advice: "stop accepting payments and keep every data directory; the members must choose a history: docs/runbook.md",
        broken: |answers| explained(answers, |s| s.fork.clone()),
    },
    ChainPromise {
        code: "CHAIN_MISMATCH",
        severity: Severity::Error,
        promise: "The client's genesis is that of the validators' chain",
        advice: "correct `genesis` or `validators` under `[chain]` in the client's configuration",
        broken: |answers| {
            let mut errors = answers.iter().filter_map(|(_, answer)| answer.as_ref().err());
            errors.find(|error| error.is_other_chain()).map(ToString::to_string)
        },
    },
    ChainPromise {
        code: "ARCHIVE_GAP",
        severity: Severity::Error,
        promise: "Every archived block is in the store",
        advice: "keep deletion held and all data nodes running while the validators rewrite the missing files",
        broken: |answers| explained(answers, |s| s.archive.as_ref()?.gap.clone()),
    },
    ChainPromise {
        code: "ARCHIVE_WEAK",
        severity: Severity::Warning,
        promise: "The archive is durable enough for validators to prune",
        advice: "keep the chain's buckets in a pool that survives the loss of a node, with `--retain forever`",
        broken: |answers| explained(answers, |s| s.archive.as_ref()?.weakness.clone()),
    },
    ChainPromise {
        code: "VALIDATOR_DISK_FULL",
        severity: Severity::Error,
        promise: "Validators have the disk space to accept transactions",
        advice: "free or add space on the volume of `data_dir`; no restart is needed",
        broken: |answers| {
            explained(answers, |s| {
                let free = show_bytes(s.disk.filter(|disk| disk.full)?.free_bytes);
                Some(format!("the disk is nearly full ({free} free), so transactions are rejected"))
            })
        },
    },
    ChainPromise {
        code: "VALIDATOR_DISK_LOW",
        severity: Severity::Warning,
        promise: "Validators have the disk space to take snapshots",
        advice: "free or add space on the volume of `data_dir`; no restart is needed",
        broken: |answers| {
            explained(answers, |s| {
                let free = show_bytes(s.disk.filter(|disk| disk.low && !disk.full)?.free_bytes);
                Some(format!("the disk is low on space ({free} free), so no snapshot is taken"))
            })
        },
    },
    ChainPromise {
        code: "CHAIN_TIME_AHEAD",
        severity: Severity::Warning,
        promise: "Chain time is not ahead of the validators' wall clocks",
        advice: "check the clocks; if they are right, wait until they reach the chain's time, which never goes back",
        broken: |answers| {
            let most =
                heard(answers).filter(|s| s.is_chain_time_ahead()).max_by_key(|s| s.chain_time_ahead_ms)?;
            let ahead = show_ms(most.chain_time_ahead_ms / 1000 * 1000);
            named(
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
        advice: "keep it running; one validator may rejoin every ten minutes, and only while a quorum votes",
        broken: |answers| {
            explained(answers, |s| {
                Some(match s.rejoin?.wait_ms.div_ceil(1000) {
                    0 => "votes lost; waiting for a quorum to allow a rejoin".into(),
                    seconds => format!("votes lost; the turn to rejoin comes in {}", show_ms(seconds * 1000)),
                })
            })
        },
    },
    ChainPromise {
        code: "FOLLOWERS_OPEN",
        severity: Severity::Warning,
        promise: "Only listed followers can read the chain",
        advice: "list the followers' keys in `[followers] allow` of each validator, or set `allow = []`",
        broken: |answers| named("open to any peer that has the genesis", answers, |s| s.followers_open),
    },
];

/// The codes of all findings: those of a cluster, then those of a chain.
pub fn finding_codes() -> Vec<&'static str> {
    CODES.into_iter().chain(CHAIN_CHECKS.iter().map(|promise| promise.code)).collect()
}

/// Everything about the chain that needs attention.
pub fn chain_health(answers: &Answers) -> Vec<Finding> {
    let finding = |&ChainPromise { code, severity, advice, broken, .. }: &ChainPromise| {
        Some(Finding { code, severity, what: broken(answers)?, advice, muted: false })
    };
    CHAIN_CHECKS.iter().filter_map(finding).collect()
}

/// Says why the chain produces no blocks, or returns `None` if it is running or no validator responds.
pub fn halt_of(answers: &Answers) -> Option<String> {
    let findings = chain_health(answers);
    CHAIN_HALTS
        .iter()
        .find_map(|code| Some(findings.iter().find(|finding| finding.code == *code)?.what.clone()))
}

fn stopped(answers: &Answers) -> Option<String> {
    let Voters { count, size, quorum } = voters(answers)?;
    if count < quorum && heard(answers).all(|status| status.seat.is_none()) {
        return Some(format!(
            "only followers respond, and they reach {count} of {size} validators; the others are down, or do not \
         list them in `followers.allow`"
        ));
    }
    if count < quorum {
        let causes = [
            named("; stopped by a fork", answers, |s| s.fork.is_some()),
            named("; votes lost", answers, |s| s.rejoin.is_some()),
            explained(answers, |s| {
                Some(format!("catching up with the archive's certificate of block {}", s.adopting_height?))
            })
            .map(|why| format!("; {why}")),
        ];
        let causes: String = causes.into_iter().flatten().collect();
        return Some(format!("{count} of {size} validators vote, and it takes {quorum}{causes}"));
    }
    // A validator that lags behind is stalled by itself, and CHAIN_WAITS covers a full archive window.
    let height = heard(answers).map(|status| status.height).max()?;
    let stalled = heard(answers).find(|s| s.is_stalled() && s.height == height && s.state != "waiting")?;
    let waited = show_ms(stalled.stalled_ms / 1000 * 1000);
    Some(format!("transactions have waited at {} for {waited} without a new block", stalled.name))
}

fn any_responds(answers: &Answers) -> bool {
    answers.iter().any(|(_, answer)| answer.as_ref().map_or_else(ChainError::is_other_chain, |_| true))
}

/// Lists the validators for which `why` has an explanation. Equal explanations are merged.
fn explained(answers: &Answers, why: impl Fn(&StatusView) -> Option<String>) -> Option<String> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (why, status) in heard(answers).filter_map(|status| Some((why(status)?, status))) {
        groups.entry(why).or_default().push(&status.name);
    }
    let groups: Vec<String> =
        groups.iter().map(|(why, names)| format!("{}: {why}", names.join(", "))).collect();
    (!groups.is_empty()).then(|| groups.join("; "))
}

pub(super) fn heard(answers: &Answers) -> impl Iterator<Item = &StatusView> {
    answers.iter().filter_map(|(_, answer)| answer.as_ref().ok())
}

/// Validators that vote, of how many seats, and how many have to.
pub(super) struct Voters {
    pub(super) count: u64,
    pub(super) size: u64,
    pub(super) quorum: u64,
}

/// Counts the most validators that any of them is connected with, less those known to abstain. None where no
/// validator answers.
pub(super) fn voters(answers: &Answers) -> Option<Voters> {
    let newest = heard(answers).max_by_key(|status| (status.epoch, status.connected))?;
    let count = newest.connected.saturating_sub(heard(answers).filter(|s| s.abstains()).count() as u64);
    Some(Voters { count, size: newest.validators, quorum: newest.quorum() })
}

fn named(what: &str, answers: &Answers, is: impl Fn(&StatusView) -> bool) -> Option<String> {
    let names: Vec<&str> = heard(answers).filter(|s| is(s)).map(|status| status.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
}

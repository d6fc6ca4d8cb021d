//! Findings about a chain, from what its validators say of themselves. `wmall health` has them beside those
//! of the cluster, and docs/health.md has this table.

use wmall_chain_api::StatusView;
use wmall_proto::Address;
use wmall_proto::health::{CODES, Finding, Severity};

use super::ChainError;

/// Each validator of the configuration, with its answer.
type Answers = [(Address, Result<StatusView, ChainError>)];

/// A promise of the chain, and all there is to say of its being broken.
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

/// All promises of a chain, with the findings that tell of their being broken.
pub const CHAIN_PROMISES: [ChainPromise; 8] = [
    ChainPromise {
        code: "CHAIN_UNREACHABLE",
        severity: Severity::Error,
        promise: "Some validator of the configuration answers",
        advice: "see whether they run, and `[chain]` in the client's configuration: addresses, authorities, token",
        broken: |answers| {
            let first = answers.first()?.1.as_ref().err()?;
            heard(answers).next().is_none().then(|| format!("no validator answers: {first}"))
        },
    },
    ChainPromise {
        code: "CHAIN_STOPPED",
        severity: Severity::Error,
        promise: "Enough validators agree on blocks",
        advice: "start the validators that are down; `wmall chain validators`",
        broken: |answers| {
            let Voters { count, size, quorum } = voters(answers)?;
            (count < quorum).then(|| format!("{count} of {size} validators vote, and it takes {quorum}"))
        },
    },
    ChainPromise {
        code: "CHAIN_AT_RISK",
        severity: Severity::Error,
        promise: "The next loss of a validator does not stop the chain",
        advice: "start the validators that are down; `wmall chain validators`",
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
            let silent = answers.iter().filter(|(_, answer)| answer.is_err());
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
];

/// The codes of all findings: those of a cluster, then those of a chain.
pub fn finding_codes() -> Vec<&'static str> {
    CODES.into_iter().chain(CHAIN_PROMISES.iter().map(|promise| promise.code)).collect()
}

/// Everything about the chain that needs attention.
pub fn chain_health(answers: &Answers) -> Vec<Finding> {
    let finding = |&ChainPromise { code, severity, advice, broken, .. }: &ChainPromise| {
        Some(Finding { code, severity, what: broken(answers)?, advice, muted: false })
    };
    CHAIN_PROMISES.iter().filter_map(finding).collect()
}

/// Says what a stop of these validators would take away; none if a quorum goes on without them.
pub fn harm_of_stop(answers: &Answers, names: &[&str]) -> Option<String> {
    let Voters { count, size, quorum } = voters(answers)?;
    let seated = || heard(answers).filter(|status| status.seat.is_some() && !status.abstains());
    let is_named = |status: &StatusView| names.contains(&status.name.as_str());
    // One that was just started again is connected, and can't stand in yet.
    let left = count.saturating_sub(seated().filter(|s| is_named(s) || s.is_behind()).count() as u64);
    let is_needed = left < quorum && seated().any(|s| is_named(s) && !s.is_behind());
    is_needed.then(|| format!("{left} of {size} validators would vote, and it takes {quorum}"))
}

fn heard(answers: &Answers) -> impl Iterator<Item = &StatusView> {
    answers.iter().filter_map(|(_, answer)| answer.as_ref().ok())
}

/// Validators that vote, of how many seats, and how many have to.
struct Voters {
    count: u64,
    size: u64,
    quorum: u64,
}

/// Counts the most validators that any of them is connected with, less those known to abstain. None where no
/// validator answers.
fn voters(answers: &Answers) -> Option<Voters> {
    let newest = heard(answers).max_by_key(|status| (status.epoch, status.connected))?;
    let count = newest.connected.saturating_sub(heard(answers).filter(|s| s.abstains()).count() as u64);
    Some(Voters { count, size: newest.validators, quorum: newest.quorum() })
}

fn named(what: &str, answers: &Answers, is: impl Fn(&StatusView) -> bool) -> Option<String> {
    let names: Vec<&str> = heard(answers).filter(|s| is(s)).map(|status| status.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(n: u16, state: &str, connected: u64) -> (Address, Result<StatusView, ChainError>) {
        let status = serde_json::json!({
            "name": format!("validator-{n}"), "chain": "00".repeat(32), "key": "00".repeat(32), "seat": n, "height": 9, "final_height": 9,
            "persisted_height": 9, "view": 0, "epoch": 0, "validators": 4, "connected": connected, "state": state,
            "block_time_ms": 0, "pool": 0, "archive_error": null, "first_block": 0, "progress": null,
        });
        (Address::from(([127, 0, 0, 1], n)), Ok(serde_json::from_value(status).unwrap()))
    }

    fn silent(n: u16) -> (Address, Result<StatusView, ChainError>) {
        (Address::from(([127, 0, 0, 1], n)), Err(ChainError::Unreachable("off".into())))
    }

    #[test]
    fn findings_follow_from_what_validators_say() {
        let codes =
            |answers: &Answers| -> Vec<&str> { chain_health(answers).iter().map(|f| f.code).collect() };
        let all = |connected| (1..=4).map(|n| answer(n, "active", connected)).collect::<Vec<_>>();
        assert_eq!(codes(&all(4)), [""; 0]);
        let mut three = all(3);
        three[3] = silent(4);
        assert_eq!(codes(&three), ["CHAIN_AT_RISK", "VALIDATORS_SILENT"]);
        let mut two = all(2);
        (two[2], two[3]) = (silent(3), silent(4));
        assert_eq!(codes(&two), ["CHAIN_STOPPED", "VALIDATORS_SILENT"]);
        assert_eq!(codes(&[silent(1), silent(2)]), ["CHAIN_UNREACHABLE"]);
        let mut odd = all(4);
        (odd[0], odd[1]) = (answer(1, "diverged", 4), answer(2, "waiting", 4));
        assert_eq!(codes(&odd), ["CHAIN_AT_RISK", "CHAIN_WAITS", "VALIDATOR_DIVERGED"]);
        assert_eq!(codes(&[]), [""; 0], "no chain");
        let changed = |connected, change: fn(&mut StatusView)| {
            let mut one = answer(1, "active", connected);
            change(one.1.as_mut().unwrap());
            codes(&[one]).concat()
        };
        let of_21 = [15, 14, 13].map(|connected| changed(connected, |s| s.validators = 21));
        assert_eq!(of_21, ["", "CHAIN_AT_RISK", "CHAIN_STOPPED"], "their quorum is 14");
        assert_eq!(changed(4, |s| s.clock_ahead_ms = -3000), "VALIDATOR_CLOCK_SKEW");
    }

    #[test]
    fn a_validator_may_stop_if_a_quorum_votes_without_it() {
        let harm = |fourth, names: &[&str]| {
            let all: Vec<_> = (1..=4).map(|n| answer(n, if n == 4 { fourth } else { "active" }, 4)).collect();
            harm_of_stop(&all, names)
        };
        let too_few = Some("2 of 4 validators would vote, and it takes 3".into());
        assert_eq!(harm("active", &["validator-1"]), None);
        assert_eq!(harm("active", &["validator-1", "validator-2"]), too_few);
        for state in ["rejoining", "updating"] {
            assert_eq!(harm(state, &["validator-1"]), too_few);
            assert_eq!(harm(state, &["validator-4"]), None);
        }
    }

    #[test]
    fn the_documentation_has_this_table() {
        let row = |promise: &ChainPromise| {
            let severity = format!("{:?}", promise.severity).to_lowercase();
            format!("| `{}` | {severity} | {} | {} |\n", promise.code, promise.promise, promise.advice)
        };
        let table: String = CHAIN_PROMISES.iter().map(row).collect();
        let told = include_str!("../../../docs/health.md");
        assert!(told.contains(&table), "docs/health.md is to have this table:\n\n{table}");
    }

    #[test]
    fn the_runbook_has_a_section_for_each_finding() {
        let runbook = include_str!("../../../docs/runbook.md");
        let sections: Vec<&str> = runbook.lines().filter_map(|line| line.strip_prefix("## ")).collect();
        assert_eq!(sections, finding_codes());
    }
}

//! Tests of the health checks and the safety checks.

use wmall_chain_base::{
    ArchiveView, Bytes, DiskView, Hex, LinkView, RejoinView, SeatView, StatusView,
};
use wmall_proto::Address;
use wmall_proto::network::{CHAIN_NETWORK, Path};

use super::*;
use crate::health::StatusReports;

fn status_report(n: u16, state: &str, connected: u64) -> (Address, Result<StatusView, ChainError>) {
    let status = serde_json::json!({
        "name": format!("validator-{n}"), "chain": "00".repeat(32), "key": "00".repeat(32), "seat": n, "height": 9, "final_height": 9,
        "persisted_height": 9, "view": 0, "epoch": 0, "validators": 4, "connected": connected, "state": state,
        "block_time_ms": 0, "pool": 0, "archive_error": null, "first_block": 0, "progress": null,
    });
    (
        Address::from(([127, 0, 0, 1], n)),
        Ok(serde_json::from_value(status).unwrap()),
    )
}

fn unreachable_validator_report(n: u16) -> (Address, Result<StatusView, ChainError>) {
    (
        Address::from(([127, 0, 0, 1], n)),
        Err(ChainError::Unreachable("off".into())),
    )
}

#[test]
fn findings_reflect_validator_statuses() {
    let codes = |answers: &StatusReports| -> Vec<&str> {
        chain_health(answers).iter().map(|f| f.code).collect()
    };
    let all = |connected| {
        (1..=4)
            .map(|n| status_report(n, "active", connected))
            .collect::<Vec<_>>()
    };

    assert_eq!(codes(&all(4)), [""; 0]);

    let mut three = all(3);
    three[3] = unreachable_validator_report(4);
    assert_eq!(codes(&three), ["CHAIN_AT_RISK", "VALIDATORS_SILENT"]);

    let mut two = all(2);
    two[2] = unreachable_validator_report(3);
    two[3] = unreachable_validator_report(4);
    assert_eq!(codes(&two), ["CHAIN_STOPPED", "VALIDATORS_SILENT"]);
    assert_eq!(
        codes(&[
            unreachable_validator_report(1),
            unreachable_validator_report(2)
        ]),
        ["CHAIN_UNREACHABLE"]
    );

    let mut odd = all(4);
    odd[0] = status_report(1, "diverged", 4);
    odd[1] = status_report(2, "waiting", 4);
    assert_eq!(
        codes(&odd),
        ["CHAIN_AT_RISK", "CHAIN_WAITS", "VALIDATOR_DIVERGED"]
    );
    assert_eq!(codes(&[]), [""; 0], "no chain");

    let changed = |connected, change: fn(&mut StatusView)| {
        let mut one = status_report(1, "active", connected);
        change(one.1.as_mut().unwrap());
        codes(&[one]).concat()
    };
    let of_21 = [15, 14, 13].map(|connected| changed(connected, |s| s.validators = 21));
    assert_eq!(
        of_21,
        ["", "CHAIN_AT_RISK", "CHAIN_STOPPED"],
        "their quorum is 14"
    );

    assert_eq!(
        changed(4, |s| s.clock_ahead_ms = -3000),
        "VALIDATOR_CLOCK_SKEW"
    );

    let outdated = |s: &mut StatusView| {
        s.protocol = Some(wmall_chain_base::ProtocolView {
            current: 2,
            next: Some(3),
            newest: 2,
            support: Bytes(vec![]),
        });
    };
    assert_eq!(changed(4, outdated), "VALIDATOR_OUTDATED");
}

#[test]
fn validator_may_stop_if_quorum_remains() {
    let harm = |fourth, names: &[&str]| {
        let all: Vec<_> = (1..=4)
            .map(|n| status_report(n, if n == 4 { fourth } else { "active" }, 4))
            .collect();
        harm_of_stop(&all, names)
    };
    let too_few = Some("only 2 of 4 validators would be voting, and a quorum needs 3".into());

    assert_eq!(harm("active", &["validator-1"]), None);
    assert_eq!(harm("active", &["validator-1", "validator-2"]), too_few);
    for state in ["rejoining", "updating"] {
        assert_eq!(harm(state, &["validator-1"]), too_few);
        assert_eq!(harm(state, &["validator-4"]), None);
    }
}

#[test]
fn health_doc_lists_every_check() {
    let row = |promise: &ChainPromise| {
        let severity = format!("{:?}", promise.severity).to_lowercase();
        format!(
            "| `{}` | {severity} | {} |\n",
            promise.code, promise.promise
        )
    };
    let table: String = CHAIN_CHECKS.iter().map(row).collect();

    let documentation = include_str!("../../../../docs/health.md");
    assert!(
        documentation.contains(&table),
        "docs/health.md is to have this table:\n\n{table}"
    );
}

#[test]
fn runbook_covers_every_finding() {
    let runbook = include_str!("../../../../docs/runbook.md");
    let findings = runbook
        .split("\n## ")
        .find(|part| part.starts_with("Findings\n"))
        .unwrap();
    let sections: Vec<&str> = findings
        .lines()
        .filter_map(|line| line.strip_prefix("### "))
        .collect();

    assert_eq!(sections, finding_codes());
}

fn four_validators(
    change: impl Fn(u16, &mut StatusView),
) -> Vec<(Address, Result<StatusView, ChainError>)> {
    let changed = |n| {
        let mut one = status_report(n, "active", 4);
        let status = one.1.as_mut().unwrap();
        status.key = Hex([n as u8; 32]);
        change(n, status);
        one
    };
    (1..=4).map(changed).collect()
}

fn archive_status_fixture(
    gap: Option<&str>,
    weakness: Option<&str>,
    scanned_map_version: Option<u64>,
) -> Option<ArchiveView> {
    Some(ArchiveView {
        gap: gap.map(Into::into),
        weakness: weakness.map(Into::into),
        scanned_map_version,
    })
}

#[test]
fn each_condition_of_a_validator_has_a_finding() {
    let found = |change: fn(&mut StatusView)| {
        let findings = chain_health(&four_validators(|n, status| {
            if n == 1 {
                change(status)
            }
        }));
        findings
            .iter()
            .map(|f| format!("{}: {}\n", f.code, f.what))
            .collect::<String>()
    };

    for (found, expected) in [
        (
            found(|s| s.fork = Some("two blocks 11".into())),
            "CHAIN_FORKED: validator-1: two blocks 11",
        ),
        (
            found(|s| s.archive = archive_status_fixture(Some("blocks 1 to 9"), None, None)),
            "ARCHIVE_GAP: validator-1: blocks 1",
        ),
        (
            found(|s| s.archive = archive_status_fixture(None, Some("one copy"), None)),
            "ARCHIVE_WEAK: validator-1: one copy",
        ),
        (
            found(|s| {
                s.disk = Some(DiskView {
                    free_bytes: 1,
                    low: true,
                    full: true,
                })
            }),
            "VALIDATOR_DISK_FULL",
        ),
        (
            found(|s| {
                s.disk = Some(DiskView {
                    free_bytes: 1,
                    low: true,
                    full: false,
                })
            }),
            "VALIDATOR_DISK_LOW",
        ),
        (
            found(|s| s.chain_time_ahead_ms = 3_000_400),
            "CHAIN_TIME_AHEAD: chain time is up to 50m ahead",
        ),
        (
            found(|s| s.rejoin = Some(RejoinView { wait_ms: 119_500 })),
            "can ask to rejoin in 2m",
        ),
        (found(|s| s.followers_open = true), "FOLLOWERS_OPEN"),
        (
            found(|s| s.state = "keyless".into()),
            "VALIDATOR_KEY_UNAVAILABLE",
        ),
        (
            found(|s| {
                s.height += 1;
                s.underbacked_assets = vec![2];
            }),
            "POINT_UNDERBACKED",
        ),
        (
            found(|s| {
                s.height += 1;
                s.overdue_merchants = vec!["Tea".into()];
            }),
            "DEPOSIT_OVERDUE",
        ),
        (
            found(|s| {
                s.height += 1;
                s.seated_offenders = vec![s.key];
            }),
            "OFFENDER_SEATED",
        ),
        (
            found(|s| {
                s.height += 1;
                s.storage_unattested = true;
            }),
            "STORAGE_UNATTESTED",
        ),
        (
            found(|s| s.stalled_ms = 31_000),
            "CHAIN_STOPPED: transactions have been pending",
        ),
    ] {
        assert!(found.contains(expected), "{found:?} lacks {expected:?}");
    }

    assert_eq!(
        found(|s| (s.stalled_ms, s.height) = (31_000, 3)),
        "",
        "a lagging validator halts nothing"
    );

    let lost =
        four_validators(|n, status| status.rejoin = (n > 2).then_some(RejoinView { wait_ms: 0 }));
    assert!(
        halt_of(&lost)
            .unwrap()
            .ends_with("vote log lost: validator-3, validator-4")
    );
    assert_eq!(halt_of(&four_validators(|_, _| {})), None);

    let rejected = four_validators(|_, status| {
        status.seat = None;
        status.connected = 0;
    });
    assert!(halt_of(&rejected).unwrap().contains("followers.allow"));
}

#[test]
fn wrong_genesis_reports_only_chain_mismatch() {
    let foreign = |(address, status): (Address, Result<StatusView, ChainError>)| {
        (
            address,
            Err(ChainError::other_chain(
                "genesis".as_ref(),
                Hex([7; 32]),
                &status.unwrap(),
            )),
        )
    };
    let answers: Vec<_> = four_validators(|_, _| {})
        .into_iter()
        .map(foreign)
        .collect();

    assert_eq!(
        chain_health(&answers)
            .iter()
            .map(|f| f.code)
            .collect::<Vec<_>>(),
        ["CHAIN_MISMATCH"]
    );
}

#[test]
fn deletion_needs_clean_scan_after_restore() {
    let harm = |first, others: Option<ArchiveView>| {
        let pick = |n| {
            if n == 1 {
                Option::clone(&first)
            } else {
                others.clone()
            }
        };
        harm_of_deletion(
            &four_validators(|n, status| status.archive = pick(n)),
            70_000,
        )
        .is_some()
    };
    let before = archive_status_fixture(None, None, Some(9));
    let after = archive_status_fixture(None, None, Some(69_990));

    assert!(harm(before.clone(), before.clone()));
    assert!(
        harm(after.clone(), before),
        "another validator may know of files that the first does not"
    );
    assert!(harm(
        archive_status_fixture(Some("blocks 1 to 9"), None, Some(70_000)),
        after.clone()
    ));
    assert!(!harm(after.clone(), after) && !harm(None, None));
    assert!(harm_of_deletion(&[unreachable_validator_report(1)], 70_000).is_some());
}

#[test]
fn membership_needs_a_quorum_of_running_validators() {
    let seat = |n: u8| SeatView {
        seat: n.into(),
        key: Hex([n; 32]),
        address: None,
        connected: n != 4,
        skipped: 0,
    };
    let seats: Vec<SeatView> = (1..=4).map(seat).collect();
    let harm = |keys: [u8; 4], change: fn(u16, &mut StatusView)| {
        let mut answers = four_validators(change);
        answers[3] = unreachable_validator_report(4);
        harm_of_membership(&answers, &seats, &keys.map(|n| [n; 32])).is_some()
    };

    assert!(
        harm([5, 2, 3, 4], |_, _| {}),
        "a running validator is replaced by one that is not"
    );
    assert!(!harm([5, 2, 3, 4], |_, status| status.followers =
        vec![Hex([5; 32])]));
    assert!(
        !harm([1, 2, 3, 5], |_, _| {}),
        "the stopped validator is replaced"
    );
    assert!(harm([1, 2, 3, 5], |n, status| status.state =
        if n == 1 { "diverged" } else { "active" }.into()));
}

/// Builds the connection reports of four validators. `round_trip_us` gives the latency between a
/// pair of them, or `None` if their connection is broken.
fn links_between_four_validators(
    age_ms: u64,
    round_trip_us: impl Fn(u8, u8) -> Option<u64>,
) -> ChainLinks {
    ChainLinks::new(
        (1..)
            .zip(four_validators(|_, _| {}))
            .map(|(from, (_, status))| {
                let link = |to: u8| LinkView {
                    key: Hex([to; 32]),
                    age_ms,
                    path: round_trip_us(to.min(from), to.max(from)).map(|round_trip_us| Path {
                        round_trip_us,
                        recent_round_trip_us: 0,
                        loss_ppm: 0,
                        mtu: 1500,
                    }),
                };
                (
                    status.unwrap(),
                    (1..=4).filter(|to| *to != from).map(link).collect(),
                )
            }),
    )
}

#[test]
fn only_the_ends_of_a_broken_link_may_stop() {
    let one_cut = |a, b| ((a, b) != (1, 2)).then_some(60_000);
    let may_stop = [1, 2, 3, 4].map(|n| {
        links_between_four_validators(0, one_cut)
            .harm_of_stop(&[&format!("validator-{n}")])
            .is_none()
    });
    assert_eq!(may_stop, [true, true, false, false]);

    assert_eq!(
        links_between_four_validators(0, one_cut)
            .status()
            .findings(&CHAIN_NETWORK),
        []
    );
    let findings = links_between_four_validators(60_000, one_cut)
        .status()
        .findings(&CHAIN_NETWORK);
    assert_eq!(
        findings[0].what,
        "no connection between validator-1 and validator-2"
    );
}

#[test]
fn site_with_two_of_four_validators_is_critical() {
    let network =
        links_between_four_validators(0, |a, b| Some(if (a, b) == (3, 4) { 100 } else { 60_000 }))
            .status();
    let findings = network.findings(&CHAIN_NETWORK);
    assert_eq!(
        findings[0].what,
        "losing the site of validator-3, validator-4 would stop the chain"
    );
}

#[test]
fn stranded_validator_does_not_count_as_voting() {
    let cut_off = four_validators(|n, status| status.connected = [2, 3, 4, 3][usize::from(n) - 1]);
    let isolated = four_validators(|n, status| status.connected = if n == 1 { 1 } else { 3 });
    let lagging = four_validators(|n, status| {
        if n != 1 {
            status.height = 100;
            status.final_height = 100;
            status.block_time_ms = 60_000;
        }
    });

    for answers in [cut_off, isolated, lagging] {
        let findings = chain_health(&answers);
        assert_eq!(findings[0].code, "CHAIN_AT_RISK");
        assert!(
            findings[0]
                .what
                .ends_with("cut off or far behind: validator-1"),
            "{findings:?}"
        );
        assert!(harm_of_stop(&answers, &["validator-4"]).is_some());
        assert_eq!(harm_of_stop(&answers, &["validator-1"]), None);
    }
}

#[test]
fn killed_validator_counts_as_lost_at_once() {
    let mut answers = four_validators(|_, _| {});
    assert_eq!(harm_of_stop(&answers[1..], &["validator-2"]), None);

    answers[0].1 = Err(ChainError::Unreachable("killed".into()));
    assert!(harm_of_stop(&answers, &["validator-2"]).is_some());
}

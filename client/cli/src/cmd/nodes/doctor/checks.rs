//! Evaluates the facts that `wmall doctor` gathers about a machine. Performs no I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::network::Link;

use crate::output::format_bytes;

/// Open-file limit that a data node with a few disks needs.
const MIN_OPEN_FILES: u64 = 65_536;
/// Socket buffer size that the kernel should allow, in bytes.
const MIN_SOCKET_BUFFER_BYTES: u64 = 8 << 20;
/// Sync latency above which the disk slows down every upload.
const SLOW_SYNC_THRESHOLD: Duration = Duration::from_millis(20);
/// No real disk syncs faster than this. If a sync takes less time, the data only reached a cache or
/// memory.
const MIN_PLAUSIBLE_SYNC_LATENCY: Duration = Duration::from_micros(5);
const MIN_FREE_BYTES: u64 = 20 << 30;
const MAX_CLOCK_SKEW_MS: u64 = 1_000;
const MIN_CERTIFICATE_VALIDITY: Duration = Duration::from_secs(86_400);
/// File systems that are not durable or not local, by their `statfs(2)` type.
const UNSUITABLE_FILE_SYSTEMS: [(u64, &str); 4] = [
    (0x0102_1994, "tmpfs"),
    (0x6969, "NFS"),
    (0x794c_7630, "an overlay file system"),
    (0xfe53_4d42, "SMB"),
];

/// Facts about a machine.
pub(super) struct MachineFacts {
    pub(super) has_avx2: bool,
    /// Hard limit on open files, or `None` if unlimited.
    pub(super) open_file_limit: Option<u64>,
    pub(super) receive_buffer: Option<u64>,
    pub(super) send_buffer: Option<u64>,
    pub(super) is_clock_synchronized: Option<bool>,
    pub(super) disk: DiskFacts,
    /// The node's listen addresses, each with whether it is free.
    pub(super) ports: Vec<(String, bool)>,
    /// Remaining validity of the node's certificate. `None` if no node was given or the node has no
    /// certificate.
    pub(super) certificate_validity: Option<Result<Duration, String>>,
    /// Remaining validity of the CA and the issuer above the node's or the user's certificate.
    pub(super) ca_validity: Option<Duration>,
    /// Facts about the cluster, or `None` without a client configuration.
    pub(super) cluster: Option<Result<ClusterFacts, String>>,
}

/// Facts about the disk that the data directory is on.
pub(super) struct DiskFacts {
    /// Median time to write and sync 4 KiB.
    pub(super) sync_latency: Duration,
    pub(super) free: u64,
    pub(super) size: u64,
    /// File system type, as reported by `statfs(2)`.
    pub(super) fs_type: u64,
}

/// Facts gathered by connecting to the cluster.
pub(super) struct ClusterFacts {
    /// Absolute difference between the local clock and the cluster's, in milliseconds.
    pub(super) clock_skew_ms: u64,
    /// Remaining validity of the user's certificate.
    pub(super) certificate_validity: Duration,
    /// Distinct versions that the cluster's nodes run.
    pub(super) releases: BTreeSet<String>,
}

/// Outcome of a check. The variants are in order of increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    /// The check passed.
    Fine,
    /// A node would run, but with reduced performance or reliability.
    Poor,
    /// No node should run until this is fixed.
    Wrong,
}

impl Verdict {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Fine => "ok",
            Self::Poor => "warning",
            Self::Wrong => "error",
        }
    }
}

/// One check of the machine, and its outcome.
#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Check {
    pub(super) what: &'static str,
    pub(super) verdict: Verdict,
    pub(super) found: String,
    /// How to fix the problem; null if the check passed.
    pub(super) advice: Option<&'static str>,
}

/// Builds a `Check`, keeping `advice` only if the check did not pass.
fn new_check(what: &'static str, verdict: Verdict, found: String, advice: &'static str) -> Check {
    Check {
        what,
        verdict,
        found,
        advice: (verdict > Verdict::Fine).then_some(advice),
    }
}

const fn poor_verdict_if(is_poor: bool) -> Verdict {
    if is_poor {
        Verdict::Poor
    } else {
        Verdict::Fine
    }
}

/// Checks one network link. Warns if it has no connection, a round trip above 400 ms, or more than
/// 10% packet loss. These thresholds are well beyond what the install guide allows.
pub(super) fn evaluate_network_link(Link { from, to, path }: &Link) -> Check {
    let is_poor =
        path.is_none_or(|path| path.recent_round_trip_us > 400_000 || path.loss_ppm > 100_000);
    let found = path.map_or_else(|| "no connection".into(), |path| path.to_string());
    let advice = match path {
        None => {
            "check that the node is running, and the route and firewalls for UDP; see docs/guides/sites.md"
        }
        Some(_) => {
            "a link may have up to 300 ms and 2% loss; check the line and its load; see docs/guides/sites.md"
        }
    };

    new_check(
        "link",
        poor_verdict_if(is_poor),
        format!("{from} to {to}: {found}"),
        advice,
    )
}

/// Runs every check against the gathered facts.
pub(super) fn evaluate_machine(facts: &MachineFacts) -> Vec<Check> {
    let mut checks = vec![
        new_check(
            "processor",
            poor_verdict_if(!facts.has_avx2),
            (if facts.has_avx2 {
                "has AVX2"
            } else {
                "has no AVX2: hashing and Reed-Solomon coding are slow"
            })
            .into(),
            "use another machine, or pass the host's CPU features through to the virtual machine",
        ),
        new_check(
            "open files",
            poor_verdict_if(
                facts
                    .open_file_limit
                    .is_some_and(|limit| limit < MIN_OPEN_FILES),
            ),
            facts
                .open_file_limit
                .map_or_else(|| "no limit".into(), |limit| limit.to_string()),
            "set `LimitNOFILE=1048576` in the systemd unit, or run `ulimit -Hn 1048576`",
        ),
    ];

    for (what, granted, advice) in [
        (
            "receive buffers",
            facts.receive_buffer,
            "sysctl -w net.core.rmem_max=8388608",
        ),
        (
            "send buffers",
            facts.send_buffer,
            "sysctl -w net.core.wmem_max=8388608",
        ),
    ] {
        let found = granted.map_or_else(
            || "unknown".into(),
            |granted| format!("up to {}", format_bytes(granted)),
        );
        checks.push(new_check(
            what,
            poor_verdict_if(granted.is_some_and(|g| g < MIN_SOCKET_BUFFER_BYTES)),
            found,
            advice,
        ));
    }

    let clock = match facts.is_clock_synchronized {
        Some(true) => "is synchronized",
        Some(false) => "is not synchronized",
        None => "unknown",
    };
    let advice = "timedatectl set-ntp true";
    checks.push(new_check(
        "clock",
        poor_verdict_if(facts.is_clock_synchronized == Some(false)),
        clock.into(),
        advice,
    ));

    checks.extend(evaluate_disk(&facts.disk));
    checks.extend(facts.ports.iter().map(|(address, is_free)| {
        let found = format!(
            "{address} is {}",
            if *is_free {
                "free"
            } else {
                "in use, or not a local address"
            }
        );
        new_check(
            "port",
            poor_verdict_if(!is_free),
            found,
            "unless the node itself is running, find the process with `ss -lnptu`",
        )
    }));

    let check_node_certificate = |certificate: &Result<Duration, String>| match certificate {
        Ok(left) => evaluate_certificate(
            "node's certificate",
            *left,
            "check the node's log: it should renew the certificate automatically",
        ),
        Err(why) => new_check(
            "node's certificate",
            Verdict::Wrong,
            why.clone(),
            "get a new certificate with a join token: `init --join`",
        ),
    };
    checks.extend(
        facts
            .certificate_validity
            .as_ref()
            .map(check_node_certificate),
    );

    checks.extend(facts.ca_validity.map(|left| {
        new_check(
            "cluster CA",
            poor_verdict_if(left < Duration::from_millis(wmall_proto::trust::CA_WARNING_MS)),
            format!("expires in {} days", left.as_secs() / 86_400),
            "replace it with `wmall cluster ca rotate`",
        )
    }));

    match &facts.cluster {
        Some(cluster) => checks.extend(evaluate_cluster(cluster)),
        None => {
            let found = "not checked: pass a client configuration with `--config`";
            checks.push(new_check("cluster", Verdict::Fine, found.into(), ""));
        }
    }

    checks
}

fn evaluate_certificate(what: &'static str, remaining: Duration, advice: &'static str) -> Check {
    let found = format!("valid for {} days", remaining.as_secs() / 86_400);
    new_check(
        what,
        poor_verdict_if(remaining < MIN_CERTIFICATE_VALIDITY),
        found,
        advice,
    )
}

fn evaluate_disk(disk: &DiskFacts) -> [Check; 3] {
    let unfit = UNSUITABLE_FILE_SYSTEMS
        .iter()
        .find(|(kind, _)| *kind == disk.fs_type)
        .map(|(_, name)| *name);
    let file_system = unfit.map_or_else(|| "is suitable".into(), |name| format!("is {name}"));
    let sync = match disk.sync_latency {
        took if took < MIN_PLAUSIBLE_SYNC_LATENCY => Verdict::Wrong,
        took => poor_verdict_if(took > SLOW_SYNC_THRESHOLD),
    };

    [
        new_check(
            "file system",
            if unfit.is_some() {
                Verdict::Wrong
            } else {
                Verdict::Fine
            },
            file_system,
            "put the directory on a local disk with ext4 or XFS",
        ),
        new_check(
            "durable writes",
            sync,
            format!("{:.2} ms for 4 KiB", disk.sync_latency.as_secs_f64() * 1e3),
            "check `smartctl -a` and `iostat -x 1`; a near-zero time means that the disk does not really \
             sync",
        ),
        new_check(
            "room",
            poor_verdict_if(disk.free < MIN_FREE_BYTES),
            format!(
                "{} of {} free",
                format_bytes(disk.free),
                format_bytes(disk.size)
            ),
            "free up space, or use another volume",
        ),
    ]
}

fn evaluate_cluster(cluster: &Result<ClusterFacts, String>) -> Vec<Check> {
    let ClusterFacts {
        clock_skew_ms: off_ms,
        certificate_validity: certificate,
        releases,
    } = match cluster {
        Ok(facts) => facts,
        Err(why) => {
            let advice =
                "run `wmall status`, and check that UDP traffic reaches the metadata nodes";
            return vec![new_check("cluster", Verdict::Wrong, why.clone(), advice)];
        }
    };

    let own = env!("CARGO_PKG_VERSION");
    let others: Vec<&str> = releases
        .iter()
        .map(String::as_str)
        .filter(|version| *version != own)
        .collect();

    vec![
        new_check("cluster", Verdict::Fine, "answers".into(), ""),
        new_check(
            "version",
            poor_verdict_if(!others.is_empty()),
            if others.is_empty() {
                own.into()
            } else {
                format!("{own} here, {} in the cluster", others.join(", "))
            },
            "install the cluster's version, or continue the upgrade: `wmall upgrade status`",
        ),
        new_check(
            "clock by the cluster's",
            poor_verdict_if(*off_ms > MAX_CLOCK_SKEW_MS),
            format!("{off_ms} ms off the cluster's clock"),
            "timedatectl set-ntp true",
        ),
        evaluate_certificate(
            "certificate",
            *certificate,
            "renew it with a join token: `wmall user init --join TOKEN`",
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy_machine() -> MachineFacts {
        MachineFacts {
            has_avx2: true,
            open_file_limit: Some(1 << 20),
            receive_buffer: Some(MIN_SOCKET_BUFFER_BYTES),
            send_buffer: Some(MIN_SOCKET_BUFFER_BYTES),
            is_clock_synchronized: Some(true),
            disk: DiskFacts {
                sync_latency: Duration::from_millis(1),
                free: 1 << 40,
                size: 2 << 40,
                fs_type: 0xef53,
            },
            ports: vec![("127.0.0.1:7400".into(), true)],
            certificate_validity: None,
            ca_validity: Some(Duration::from_secs(86_400 * 366)),
            cluster: Some(Ok(cluster_facts_with_version(env!("CARGO_PKG_VERSION")))),
        }
    }

    fn cluster_facts_with_version(version: &str) -> ClusterFacts {
        let releases = BTreeSet::from([version.to_string()]);
        ClusterFacts {
            clock_skew_ms: 3,
            certificate_validity: Duration::from_secs(86_400 * 20),
            releases,
        }
    }

    /// Applies `change` to a healthy machine, and returns the checks that fail with their outcomes.
    fn failed_checks(change: impl FnOnce(&mut MachineFacts)) -> Vec<(&'static str, Verdict)> {
        let mut facts = healthy_machine();
        change(&mut facts);
        let checks = evaluate_machine(&facts)
            .into_iter()
            .filter(|check| check.verdict > Verdict::Fine);
        checks.map(|check| (check.what, check.verdict)).collect()
    }

    #[test]
    fn each_problem_fails_only_its_own_check() {
        let disk = |change: fn(&mut DiskFacts)| failed_checks(|facts| change(&mut facts.disk));
        assert_eq!(failed_checks(|_| {}), []);
        assert_eq!(
            failed_checks(
                |f| (f.is_clock_synchronized, f.receive_buffer, f.cluster) = (None, None, None)
            ),
            []
        );

        assert_eq!(
            failed_checks(|f| f.has_avx2 = false),
            [("processor", Verdict::Poor)]
        );
        assert_eq!(
            failed_checks(|f| f.open_file_limit = Some(1024)),
            [("open files", Verdict::Poor)]
        );
        assert_eq!(
            failed_checks(|f| f.send_buffer = Some(212_992)),
            [("send buffers", Verdict::Poor)]
        );
        assert_eq!(
            failed_checks(|f| f.is_clock_synchronized = Some(false)),
            [("clock", Verdict::Poor)]
        );

        assert_eq!(
            disk(|d| d.fs_type = 0x0102_1994),
            [("file system", Verdict::Wrong)]
        );
        assert_eq!(
            disk(|d| d.sync_latency = Duration::from_millis(30)),
            [("durable writes", Verdict::Poor)]
        );
        assert_eq!(
            disk(|d| d.sync_latency = Duration::from_nanos(300)),
            [("durable writes", Verdict::Wrong)]
        );
        assert_eq!(disk(|d| d.free = 0), [("room", Verdict::Poor)]);

        assert_eq!(
            failed_checks(|f| f.ports[0].1 = false),
            [("port", Verdict::Poor)]
        );
        let with_certificate =
            |certificate| failed_checks(|f| f.certificate_validity = Some(certificate));
        assert_eq!(
            with_certificate(Ok(Duration::from_secs(60))),
            [("node's certificate", Verdict::Poor)]
        );
        assert_eq!(
            with_certificate(Err("no file".into())),
            [("node's certificate", Verdict::Wrong)]
        );

        assert_eq!(
            failed_checks(|f| f.cluster = Some(Ok(cluster_facts_with_version("0.0.1")))),
            [("version", Verdict::Poor)]
        );
        assert_eq!(
            failed_checks(|f| f.cluster = Some(Err("no way".into()))),
            [("cluster", Verdict::Wrong)]
        );
    }
}

//! Tests metadata restores, validator rollbacks and deleted archive files. Every block that was reported to a
//! client as final stays readable with the same hash, or the chain stops and `wmall health` explains why.

mod every_feature;
mod infrastructure;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use wmall_tests::{restore_member, wmall, wmall_fails};

use super::*;

const VALIDATORS: [&str; 4] = ["validator-1", "validator-2", "validator-3", "validator-4"];

struct ArchivedChain {
    cluster: Cluster,
    metadata_nodes: Vec<String>,
    long_bucket: String,
    short_bucket: String,
    /// The hash of each block that was reported to a client as final, by height.
    final_hashes: BTreeMap<u64, Value>,
}

impl ArchivedChain {
    fn up(members: usize, options: &[&str]) -> Self {
        let count = members.to_string();
        let chain = ["--validators", "4", "--segment-blocks", "20"];
        let cluster = Cluster::up_with(
            &[
                &["--metadata", &count, "--snapshot-blocks", "20"],
                options,
                &chain,
            ]
            .concat(),
        );

        let id = GenesisFiles::new(&cluster.devnet_dir().join("genesis"))
            .load()
            .unwrap()
            .id();
        let [long, short] = [wmall_archive::long_bucket, wmall_archive::short_bucket]
            .map(|name| name(&id).unwrap().to_string());
        let members = (1..=members).map(|n| format!("metadata-{n}")).collect();

        Self {
            cluster,
            metadata_nodes: members,
            long_bucket: long,
            short_bucket: short,
            final_hashes: BTreeMap::new(),
        }
    }

    /// Runs `wmall devnet VERB` on all these nodes concurrently.
    fn control_nodes_concurrently(&self, verb: &str, nodes: &[impl AsRef<str> + Sync]) {
        std::thread::scope(|scope| {
            nodes.iter().for_each(|node| {
                drop(scope.spawn(|| self.cluster.control_node(verb, node.as_ref(), &[])))
            });
        });
    }

    fn wait_for_all_validators(&self, holds: impl Fn(&Value) -> bool) {
        for validator in VALIDATORS {
            wait_for_validator_status(&self.cluster, validator, &holds);
        }
    }

    /// Waits until every validator has adopted the archive's blocks.
    fn wait_until_archive_is_adopted(&self) {
        self.wait_for_all_validators(|v| {
            v["final_height"].as_u64() >= Some(self.last_final_height())
                && v["adopting_height"].is_null()
        });
    }

    fn last_final_height(&self) -> u64 {
        self.final_hashes.keys().next_back().copied().unwrap_or(0)
    }

    /// Submits one record, and remembers the hash of its final block.
    fn submit_record(&mut self) {
        let (_, at) = grow_chain_to_height(&self.cluster, 0);
        let hash = self.cluster.run_json(&["chain", "block", &at.to_string()])["hash"].clone();
        assert_eq!(
            self.final_hashes.insert(at, hash),
            None,
            "a second block {at} is final"
        );
    }

    /// Submits transactions until the chain is past height `blocks`, then waits until all blocks are
    /// archived.
    fn grow_past_height(&mut self, blocks: u64) {
        while self.last_final_height() <= blocks {
            self.submit_record();
        }
        self.wait_archived();
    }

    fn wait_archived(&self) {
        self.wait_for_all_validators(|v| {
            v["persisted_height"] == v["height"]
                && v["height"].as_u64() >= Some(self.last_final_height())
        });
    }

    fn findings(&self) -> BTreeMap<String, Value> {
        let all = self
            .cluster
            .run_json_ignoring_exit_code(&["health"])
            .as_array()
            .cloned()
            .unwrap_or_default();
        all.into_iter()
            .map(|finding| (finding["code"].as_str().unwrap().into(), finding))
            .collect()
    }

    fn wait_finding(&self, code: &str) -> Value {
        let mut found = None;
        wait_until(code, WAIT_TIMEOUT, || {
            found = self.findings().remove(code);
            found.is_some()
        });
        found.unwrap()
    }

    fn data_dir(&self, node: &str) -> PathBuf {
        self.cluster
            .devnet_dir()
            .join("nodes")
            .join(node)
            .join("data")
    }

    fn replace_with_copy(from: &Path, to: &Path) {
        let _ = std::fs::remove_dir_all(to);
        assert!(
            Command::new("cp")
                .args(["-a", "--sparse=always"])
                .args([from, to])
                .status()
                .unwrap()
                .success()
        );
    }

    fn back_up_validators(&self) {
        self.control_nodes_concurrently("stop", &VALIDATORS);
        VALIDATORS.iter().for_each(|v| {
            Self::replace_with_copy(
                &self.data_dir(v),
                &self.data_dir(v).with_extension("backup"),
            )
        });
        self.control_nodes_concurrently("start", &VALIDATORS);
    }

    fn roll_back(&self, validators: &[&str]) {
        self.control_nodes_concurrently("stop", validators);
        validators.iter().for_each(|v| {
            Self::replace_with_copy(
                &self.data_dir(v).with_extension("backup"),
                &self.data_dir(v),
            )
        });
        self.control_nodes_concurrently("start", validators);
    }

    fn back_up_metadata(&self) {
        self.cluster.run(&[
            "meta",
            "snapshot",
            "save",
            &self.cluster.path("metadata.snap"),
        ]);
    }

    fn restore_metadata(&self) {
        self.control_nodes_concurrently("stop", &self.metadata_nodes);

        let mut incarnation = None;
        for member in &self.metadata_nodes {
            std::fs::remove_dir_all(self.data_dir(member)).unwrap();
            let config = self.cluster.node_config(member).display().to_string();
            incarnation = restore_member(
                &config,
                &self.cluster.path("metadata.snap"),
                incarnation.as_deref(),
            );
        }

        self.control_nodes_concurrently("start", &self.metadata_nodes);
    }

    /// Retries `meta allow-deletion`, which succeeds once the validators have rewritten what the restore
    /// lost.
    fn allow_deletion(&self) {
        let allow = ["--config", &self.cluster.config(), "meta", "allow-deletion"];
        wait_until("deletion may go on", WAIT_TIMEOUT, || {
            wmall(&allow).status.success()
        });
    }

    /// Deletes the newest archive file of a kind and restarts a validator, which must notice the gap. Waits
    /// until that file, or a newer one, is in the store again.
    fn delete_newest_archive_file(&self, kind: Kind, restarted: &str) {
        let Some(name) = list_archive_files(&self.cluster, &self.short_bucket, kind).pop() else {
            return;
        };
        let removed = wmall(&[
            "--config",
            &self.cluster.config(),
            "rm",
            "--purge",
            &format!("{}/{name}", self.short_bucket),
        ]);
        // The file may be gone already, since validators delete files that a newer one supersedes.
        assert!(
            removed.status.success()
                || String::from_utf8_lossy(&removed.stderr).contains("not_found"),
            "{removed:?}"
        );

        self.control_nodes_concurrently("stop", &[restarted]);
        self.control_nodes_concurrently("start", &[restarted]);
        wait_until("the file is rewritten", WAIT_TIMEOUT, || {
            let segments = list_archive_files(&self.cluster, &self.long_bucket, Kind::Segment)
                .into_iter()
                .filter(|_| kind == Kind::Tail);
            list_archive_files(&self.cluster, &self.short_bucket, kind)
                .into_iter()
                .chain(segments)
                .any(|found| found.last >= name.last)
        });
    }

    /// Follows the runbook's steps for CHAIN_STOPPED.
    fn resume(&self) {
        let height = height_from_status(&self.cluster, "final_height");
        self.wait_for_all_validators(|v| v["final_height"] == height);
        self.control_nodes_concurrently("stop", &VALIDATORS);

        for validator in VALIDATORS {
            let config = self.cluster.node_config(validator).display().to_string();
            let right = height.to_string();
            let wrong = (height - 10).to_string();
            let resume = ["--config", &config, "validator", "resume", "--height"];
            wmall_fails(&[&resume[..], &[&right]].concat()).expect(5, "unsafe");
            wmall_fails(&[&resume[..], &[&wrong, "--yes"]].concat()).expect(5, "unsafe");
            let resumed = self
                .cluster
                .run_as_node(&[&resume[..], &[&right, "--yes"]].concat());
            assert!(resumed.status.success(), "{resumed:?}");
        }

        self.control_nodes_concurrently("start", &VALIDATORS);
        self.wait_for_all_validators(|v| v["state"] == "active");
    }

    fn assert_final_blocks_are_readable(&self) {
        // The incident model calls this after every round, so a process per block would be too slow.
        let users = ChainUsers::of(&self.cluster);
        for (at, hash) in &self.final_hashes {
            assert_eq!(&users.block_hash(*at), hash, "block {at}");
        }

        assert_eq!(
            self.cluster.run_json(&[
                "chain",
                "audit",
                "--to",
                &self.last_final_height().to_string()
            ])["blocks"],
            self.last_final_height()
        );
    }
}

#[test]
#[ignore = "test-all"]
fn pruned_segments_return_after_metadata_restore() {
    let mut net = ArchivedChain::up(1, &["--data", "3"]);
    net.grow_past_height(0);
    net.back_up_metadata();
    net.grow_past_height(70);
    net.wait_for_all_validators(|v| v["first_block"].as_u64() > Some(10));
    let segments = list_archive_files(&net.cluster, &net.long_bucket, Kind::Segment);

    // Without data nodes the validators can find the gap but not repair it.
    let data = ["data-1", "data-2", "data-3"];
    net.control_nodes_concurrently("stop", &data);
    net.restore_metadata();
    net.wait_finding("ARCHIVE_GAP");
    assert!(
        !net.findings()["DELETION_HELD"]["advice"]
            .as_str()
            .unwrap()
            .contains("allow-deletion")
    );

    // The health finding may appear for the missing snapshot alone, before the validators have
    // noticed the missing segments. Wait for that too.
    wait_until(
        "no validator counts the lost segments as archived",
        WAIT_TIMEOUT,
        || height_from_status(&net.cluster, "persisted_height") < 20,
    );
    net.cluster
        .run_expecting_failure(&["meta", "allow-deletion"])
        .expect(5, "unsafe");

    let mut config: toml::Table = std::fs::read_to_string(net.cluster.config())
        .unwrap()
        .parse()
        .unwrap();
    config.remove("chain");
    let without_chain = net
        .cluster
        .devnet_dir()
        .join("store-only.toml")
        .display()
        .to_string();
    std::fs::write(&without_chain, config.to_string()).unwrap();
    let unchecked = wmall_fails(&["--config", &without_chain, "meta", "allow-deletion"]);
    assert!(
        unchecked
            .expect(5, "unsafe")
            .stderr
            .contains("contains a chain's archive"),
        "{}",
        unchecked.stderr
    );

    net.control_nodes_concurrently("start", &data);
    net.allow_deletion();
    assert_eq!(
        list_archive_files(&net.cluster, &net.long_bucket, Kind::Segment)[..segments.len()],
        segments
    );
    net.wait_archived();
    net.assert_final_blocks_are_readable();

    net.delete_newest_archive_file(Kind::Snapshot, "validator-2");

    // Rebuilding the transaction index reads the pruned blocks from the archive.
    net.control_nodes_concurrently("stop", &VALIDATORS[..1]);
    std::fs::remove_dir_all(net.data_dir(VALIDATORS[0]).join("transactions")).unwrap();
    net.control_nodes_concurrently("start", &VALIDATORS[..1]);
    wait_for_validator_status(&net.cluster, VALIDATORS[0], |v| {
        v["first_indexed"] == 1 && v["first_block"].as_u64() > Some(10)
    });
    let is_complete = |history: &Value| {
        history
            .as_array()
            .is_some_and(|all| all.len() == net.final_hashes.len())
    };
    net.cluster.wait_json(
        &["chain", "history", "--topic", "t"],
        "the history is complete",
        WAIT_TIMEOUT,
        is_complete,
    );
}

#[test]
#[ignore = "test-all"]
fn rolled_back_validators_resume_from_archive() {
    let mut net = ArchivedChain::up(1, &["--data", "3"]);

    // Force a view change, so that the backups are not from the first view.
    let first = [primary_and_view(&net.cluster).0];
    net.control_nodes_concurrently("stop", &first);
    net.submit_record();
    net.control_nodes_concurrently("start", &first);
    net.wait_archived();

    net.back_up_validators();
    net.grow_past_height(40);

    net.roll_back(&VALIDATORS);
    net.wait_until_archive_is_adopted();
    assert!(
        net.wait_finding("CHAIN_STOPPED")["what"]
            .as_str()
            .unwrap()
            .contains("vote log lost")
    );
    net.cluster
        .run_expecting_failure(&["chain", "status"])
        .expect(4, "chain_halted");
    assert!(
        net.cluster
            .run(&["status"])
            .starts_with("The chain is halted")
    );
    net.assert_final_blocks_are_readable();

    net.resume();
    net.grow_past_height(net.last_final_height());

    // Restore one validator from a backup taken before the chain was resumed. The other validators
    // must keep working.
    net.roll_back(&VALIDATORS[..1]);
    net.wait_for_all_validators(|v| v["state"] == "active" && v["epoch"] == 1);
    net.grow_past_height(net.last_final_height());
    net.assert_final_blocks_are_readable();
}

/// Forces a view change, and stops a validator that signed it but has signed none of the checkpoint
/// certificates in the archive. Returns that validator's name. Returns `None`, with all validators
/// running, if a timeout has changed the view again.
fn stop_view_change_signer(net: &mut ArchivedChain) -> Option<&'static str> {
    // Replacing the primary needs a signed view change from each of the others.
    let (replaced, _) = primary_and_view(&net.cluster);
    net.cluster.control_node("kill", &replaced, &[]);
    net.submit_record();
    let (current, view) = primary_and_view(&net.cluster);
    net.cluster.control_node("start", &replaced, &[]);
    net.wait_for_all_validators(|v| v["state"] == "active" && v["view"].as_u64() >= Some(view));
    net.wait_archived();

    // Stop one validator that signed the view change, so that it does not sign the next checkpoint.
    // That checkpoint's certificate replaces the earlier ones in the archive.
    let signer = VALIDATORS
        .into_iter()
        .find(|name| **name != replaced && **name != current)?;
    net.cluster.control_node("stop", signer, &[]);
    net.submit_record();
    wait_until(
        "only the last certificate is archived",
        WAIT_TIMEOUT,
        || {
            let certificates =
                list_archive_files(&net.cluster, &net.short_bucket, Kind::Checkpoint);
            certificates
                .first()
                .is_some_and(|first| first.last.0 >= net.last_final_height())
        },
    );

    if chain_status(&net.cluster)["view"] == view {
        return Some(signer);
    }

    net.cluster.control_node("start", signer, &[]);
    net.wait_for_all_validators(|v| v["state"] == "active");
    None
}

#[test]
#[ignore = "test-all"]
fn rolled_back_non_signer_rejoins() {
    let mut net = ArchivedChain::up(1, &["--data", "3"]);
    net.grow_past_height(0);
    net.back_up_validators();

    let stale = (0..3)
        .find_map(|_| stop_view_change_signer(&mut net))
        .unwrap();

    net.roll_back(&[stale]);
    net.wait_for_all_validators(|v| v["state"] == "active" && v["epoch"] == 1);
    assert_eq!(count_in_log(&net.cluster, stale, "error[unsafe]"), 0);

    net.grow_past_height(net.last_final_height());
    net.assert_final_blocks_are_readable();
}

#[test]
#[ignore = "test-all"]
fn fork_during_store_outage_stops_chain() {
    let mut net = ArchivedChain::up(1, &["--data", "1", "--scheme", "1x"]);
    net.grow_past_height(0);
    net.back_up_validators();
    net.grow_past_height(60);

    // Validators do not prune while the archive has only one replica.
    assert!(
        net.wait_finding("ARCHIVE_WEAK")["what"]
            .as_str()
            .unwrap()
            .contains("node")
    );
    net.wait_for_all_validators(|v| v["first_block"].as_u64() <= Some(1));

    // Restored files wait for the store.
    net.control_nodes_concurrently("stop", &net.metadata_nodes);
    net.roll_back(&VALIDATORS);
    net.wait_for_all_validators(|v| v["state"] == "unverified" && v["connected"] == 4);
    let health = wmall_fails(&[
        "--config",
        &net.cluster.config(),
        "--timeout",
        "3s",
        "health",
    ]);
    assert!(health.stderr.contains("VOTE_LOG_UNVERIFIED"), "{health:?}");
    net.wait_for_all_validators(|v| v["state"] == "unverified");

    // Without its marker, a copy passes for the original, as the snapshot of a disk does.
    net.cluster
        .with_observer(|observer| observer.allow_forks(true));
    net.control_nodes_concurrently("stop", &VALIDATORS);
    for validator in VALIDATORS {
        std::fs::remove_file(net.data_dir(validator).join("in-place")).unwrap();
    }
    net.control_nodes_concurrently("start", &VALIDATORS);
    assert!(
        grow_chain_to_height(&net.cluster, 0).1 < net.last_final_height(),
        "the chain runs without its store"
    );

    net.control_nodes_concurrently("start", &net.metadata_nodes);
    net.wait_finding("CHAIN_FORKED");
    net.wait_for_all_validators(|v| v["state"] == "forked");
    net.cluster
        .run_expecting_failure(&["chain", "audit"])
        .expect(4, "forked");

    net.control_nodes_concurrently("stop", &net.metadata_nodes);
    net.control_nodes_concurrently("stop", &VALIDATORS[..1]);
    net.control_nodes_concurrently("start", &VALIDATORS[..1]);
    wait_for_validator_status(&net.cluster, VALIDATORS[0], |v| v["state"] == "forked");

    // Follow the runbook's steps for keeping the archived history.
    net.control_nodes_concurrently("stop", &VALIDATORS);
    net.control_nodes_concurrently("start", &net.metadata_nodes);
    VALIDATORS
        .iter()
        .for_each(|validator| net.cluster.control_node("start", validator, &["--wipe"]));
    net.cluster
        .with_observer(|observer| observer.allow_forks(false));
    net.wait_until_archive_is_adopted();
    net.resume();
    net.grow_past_height(net.last_final_height());
    net.assert_final_blocks_are_readable();
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn final_blocks_survive_random_incidents() {
    let number = |name: &str, default| std::env::var(name).map_or(default, |n| n.parse().unwrap());
    let rounds = number("WMALL_ROUNDS", 3);
    let mut random = Rng::new(number("WMALL_SEED", 18));
    let mut net = ArchivedChain::up(3, &["--data", "5"]);

    let mut infrastructure = infrastructure::Infrastructure::install(&mut net);

    let nodes =
        ["validator", "metadata", "data"].map(|role| (1..=3).map(move |n| format!("{role}-{n}")));
    let nodes: Vec<String> = nodes.into_iter().flatten().collect();

    net.grow_past_height(0);
    net.back_up_metadata();
    net.back_up_validators();

    let mut counts = BTreeMap::new();
    for _ in 0..rounds {
        let validator = VALIDATORS[random.random_below(4) as usize];
        let faults = [
            "kill", "kill", "backup", "restore", "rollback", "tail", "snapshot",
        ];
        let fault = faults[random.random_below(faults.len() as u64) as usize];
        eprintln!("{fault} at block {}", net.last_final_height());
        *counts.entry(fault).or_insert(0) += 1;

        match fault {
            "kill" => {
                let node = &nodes[random.random_below(nodes.len() as u64) as usize];
                // A validator that is waiting to rejoin does not vote, so one more failure may halt the
                // chain.
                let is_at_risk = net.findings().contains_key("CHAIN_AT_RISK");
                net.cluster.control_node("kill", node, &[]);
                if !is_at_risk {
                    net.submit_record();
                }
                net.cluster.control_node("start", node, &[]);
            }
            "backup" => {
                net.back_up_metadata();
                net.back_up_validators();
            }
            "restore" => {
                net.restore_metadata();
                net.allow_deletion();
            }
            "rollback" => {
                let chosen = 1 + random.random_below(15);
                let subset: Vec<&str> = (0..4)
                    .filter(|n| chosen >> n & 1 == 1)
                    .map(|n| VALIDATORS[n])
                    .collect();
                net.roll_back(&subset);
            }
            "tail" => net.delete_newest_archive_file(Kind::Tail, validator),
            _ => net.delete_newest_archive_file(Kind::Snapshot, validator),
        }

        net.wait_for_all_validators(|v| {
            let is_settled = v["connected"] == 4 && v["adopting_height"].is_null();
            is_settled && v["final_height"].as_u64() >= Some(net.last_final_height())
        });
        net.assert_final_blocks_are_readable();

        let findings = net.findings();
        assert!(!findings.contains_key("CHAIN_FORKED"), "{findings:?}");
        if findings.contains_key("CHAIN_STOPPED") {
            assert!(findings.contains_key("VALIDATOR_REJOINING"), "{findings:?}");
            net.resume();
        }
        net.grow_past_height(net.last_final_height());

        infrastructure.assert_follower_agrees(&net);
        infrastructure.assert_follower_has_history(&net);
        let incident = infrastructure.inject_next_incident(&mut net);
        *counts.entry(incident).or_insert(0) += 1;
    }

    infrastructure.assert_follower_agrees(&net);
    infrastructure.assert_follower_has_history(&net);
    net.assert_final_blocks_are_readable();
    println!(
        "{counts:?}; {} blocks, none lost or contradicted",
        net.last_final_height()
    );
}

//! Tests that programs and data from earlier releases keep working. See `tests/releases/README.md` for the
//! fixtures.

#[allow(dead_code, deprecated, unused_imports)]
#[rustfmt::skip]
#[path = "../../releases/format_1"]
mod format_1 {
    mod calls;
    mod items;
    pub mod program;
}
#[allow(dead_code, deprecated, unused_imports)]
#[rustfmt::skip]
#[path = "../../releases/format_2"]
mod format_2 {
    mod calls;
    mod chain_calls;
    mod items;
    pub mod program;
}
#[allow(dead_code, deprecated)]
#[rustfmt::skip]
#[path = "../../releases/v0_2_0"]
mod v0_2_0 {
    pub mod program;
}
#[allow(dead_code, deprecated)]
#[rustfmt::skip]
#[path = "../../releases/v0_3_0"]
mod v0_3_0 {
    pub mod program;
}
#[allow(dead_code, deprecated)]
#[rustfmt::skip]
#[path = "../../releases/v0_4_0"]
mod v0_4_0 {
    pub mod program;
}

mod clients;
mod data_0_2_0;
mod data_0_3_0;
mod data_0_4_0;
mod migrate;
mod upgrade;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use wmall_ledger::NEWEST_PROTOCOL;
use wmall_tests::chain::ChainUsers;
use wmall_tests::fixture::{RestoredCluster, release_file, unpack};
use wmall_tests::surface::list_public_interface;
use wmall_tests::{Cluster, numbered_lines, restore_member, wait_until, wmall};

use crate::chain::assets::{User, enact_council_subcommand};
use crate::chain::points::split_args;

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the path of a file in the release fixture's `saved` directory.
fn saved_path(cluster: &Cluster, name: &str) -> String {
    cluster.path(&format!("saved/{name}"))
}

fn saved_text(cluster: &Cluster, name: &str) -> String {
    fs::read_to_string(saved_path(cluster, name))
        .unwrap()
        .trim()
        .into()
}

fn assert_old_files(cluster: &Cluster) {
    cluster.assert_content("kept/blocks/1", &numbered_lines(3000));
    cluster.assert_content("coded/live", &numbered_lines(4000));
    cluster.assert_content(&saved_text(cluster, "pinned.cid"), &numbered_lines(600));
}

fn read_and_extend_the_store(cluster: &Cluster) {
    assert_old_files(cluster);
    cluster.run(&["undelete", "coded/removed"]);
    cluster.assert_content("coded/removed", &numbered_lines(500));
    cluster
        .run_expecting_failure(&["rm", "kept/blocks/1"])
        .expect(1, "locked");
    cluster.run(&[
        "verify-proof",
        "--cid",
        &saved_text(cluster, "pinned.cid"),
        &saved_path(cluster, "proof.json"),
    ]);

    let as_alice = |name| {
        wmall(&[
            "--config",
            &saved_path(cluster, "alice/client.toml"),
            "get",
            name,
            "-O",
            "-",
        ])
    };
    assert_eq!(as_alice("kept/blocks/1").stdout, numbered_lines(3000));
    assert_eq!(
        as_alice("coded/live").status.code(),
        Some(77),
        "her scope still limits her"
    );

    cluster.assert_files_pass_deep_verify(&cluster.put_files(0..2, 100_000, &["--pool", "rs-2-1"]));
}

fn read_and_extend_the_chain(cluster: &Cluster) {
    let payee = saved_text(cluster, "payee.account");
    let sealed = saved_path(cluster, "payee.pem");
    let unsealed = cluster.path("payee.key");
    cluster.run(&[
        "chain",
        "key",
        "import",
        &sealed,
        &unsealed,
        "--passphrase-file",
        &saved_path(cluster, "passphrase"),
    ]);
    assert_eq!(
        cluster.run_json(&["chain", "key", "show", &unsealed])["account"],
        payee
    );

    let export = saved_path(cluster, "export");
    let checkpoint = saved_path(cluster, "checkpoint");
    cluster.run(&[
        "chain",
        "verify",
        "--height",
        "5",
        "--from",
        &export,
        "--trust",
        &checkpoint,
    ]);

    let transfer = [
        "--timeout",
        "120s",
        "chain",
        "transfer",
        "--key",
        &saved_path(cluster, "payee.key"),
        &"1".repeat(64),
        "3",
    ];
    let height = cluster.run_json(&transfer)["height"].as_u64().unwrap();
    let is_archived = |status: &Value| status["persisted_height"].as_u64() >= Some(height);
    cluster.wait_json(
        &["chain", "status"],
        "the new block is archived",
        WAIT_TIMEOUT,
        is_archived,
    );

    assert_eq!(
        cluster.run_json(&["chain", "account", &payee])["holdings"][0]["balance"],
        5 * 2 - 3
    );
    assert_eq!(
        cluster
            .run_json(&["chain", "history", &payee])
            .as_array()
            .unwrap()
            .len(),
        6
    );
    cluster.run(&["chain", "audit", "--from", "1", "--to", &height.to_string()]);
}

fn wait_for_protocol(cluster: &Cluster, protocol: u16) {
    cluster.wait_json(
        &["chain", "status"],
        "the protocol is in force",
        WAIT_TIMEOUT,
        |status| {
            status["validators"]
                .as_array()
                .unwrap()
                .iter()
                .all(|v| v["protocol"]["current"] == protocol)
        },
    );
}

fn upgrade_to(cluster: &Cluster, protocol: u16) {
    enact_council_subcommand(cluster, &["upgrade"]);
    wait_for_protocol(cluster, protocol);
}

/// Raises the feature level and the protocol to the newest, from a chain that runs `protocol`.
fn upgrade_from(cluster: &Cluster, protocol: u16) {
    cluster.finalize_upgrade();

    wait_for_protocol(cluster, protocol);
    for next in protocol + 1..=NEWEST_PROTOCOL {
        upgrade_to(cluster, next);
    }
}

/// Asserts that `offered` has every line of a file in `tests/releases/`.
fn assert_has_recorded_interface(offered: &BTreeSet<String>, list: &str) {
    let listed = fs::read_to_string(release_file(list)).unwrap();
    let gone: Vec<&str> = listed
        .lines()
        .filter(|line| !offered.contains(*line))
        .collect();
    assert!(gone.is_empty(), "{list} has {gone:#?}");
}

fn restore_the_backup(cluster: &Cluster) {
    let backup = saved_path(cluster, "backup.snap");
    cluster.run(&["meta", "snapshot", "verify", &backup]);

    cluster.control_node("stop", "metadata-1", &[]);
    fs::remove_dir_all(cluster.devnet_dir().join("nodes/metadata-1/data")).unwrap();
    restore_member(
        &cluster.node_config("metadata-1").display().to_string(),
        &backup,
        None,
    );
    cluster.control_node("start", "metadata-1", &[]);

    cluster.wait_status("the data nodes are back", WAIT_TIMEOUT, |status| {
        status["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .all(|node| node["state"] == "up")
    });
    assert_old_files(cluster);
}

#[test]
#[ignore = "test-all"]
fn format_2_cluster_is_read_extended_and_restored() {
    let RestoredCluster { cluster, .. } = &RestoredCluster::start("format_2");
    read_and_extend_the_store(cluster);
    read_and_extend_the_chain(cluster);

    upgrade_to(cluster, 2);
    cluster.run(&[
        "asset",
        "set",
        "0",
        "--symbol",
        "PTS",
        "--key",
        &User::operator(cluster).key,
    ]);

    let config = cluster.config();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(format_2::program::run(Path::new(&config)));
    cluster.run(&["upgrade", "finalize"]);
    runtime.block_on(format_1::program::run(Path::new(&config)));

    restore_the_backup(cluster);
}

/// With `WMALL_RECORD=FILE`, this records the interface of the binary under test instead of checking it.
#[test]
#[ignore = "test-all"]
fn released_interfaces_still_exist() {
    let cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 3 --pgs 16 --validators 4 --gateway",
    ));
    cluster.put_files(0..1, 1000, &[]);
    // Some metrics appear only after their first event.
    ChainUsers::of(&cluster).submit_and_await_finality();

    let offered = list_public_interface(&cluster);
    if let Ok(file) = std::env::var("WMALL_RECORD") {
        return fs::write(
            file,
            offered
                .into_iter()
                .map(|line| line + "\n")
                .collect::<String>(),
        )
        .unwrap();
    }

    for release in ["format_1", "format_2", "v0_2_0", "v0_3_0", "v0_4_0"] {
        assert_has_recorded_interface(&offered, &format!("{release}/surface.txt"));
    }
}

#[test]
fn configurations_of_format_1_keep_their_meaning() {
    let root = tempfile::tempdir().unwrap();
    unpack("format_1", root.path());
    for (file, key, value) in [
        (
            "nodes/metadata-1/metadata-node.toml",
            "node_certificate_life",
            "30days",
        ),
        ("nodes/data-1/data-node.toml", "scrub_pass", "14days"),
        ("client.toml", "timeout", "15s"),
    ] {
        let output = wmall(&[
            "--config",
            &root.path().join("net").join(file).display().to_string(),
            "config",
            "show",
        ]);
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(
            stdout
                .lines()
                .any(|line| line.contains(key) && line.contains(value)),
            "{stdout}{stderr}"
        );
    }
}

#[test]
fn version_names_release_and_commit() {
    let version = String::from_utf8(wmall(&["--version"]).stdout).unwrap();
    assert!(
        version.starts_with(concat!("wmall ", env!("CARGO_PKG_VERSION"), " (")),
        "{version}"
    );
}

//! Tests reading and extending the kinds of data that release 0.4.0 added.
//! `tests/releases/v0_4_0/record.sh` shows how the data was written.

use std::process::Command;

use wmall_tests::s3::S3Client;
use wmall_tests::wmall_binary_path;

use super::data_0_3_0::{
    POINT_ASSET_ID, TEA_ASSET_ID, continue_evm_queues_and_phones, read_and_extend_0_3_0_data,
    run_mirror, saved_user,
};
use super::*;
use crate::chain::assets::{assert_contains, enact_council_decision};

/// The protocol version that the recorded chain runs.
const RECORDED_PROTOCOL_VERSION: u16 = 5;

fn read_mirrored_versions_and_lifecycle_text(cluster: &Cluster) {
    let files = |bucket: &str| {
        let versions = cluster.run_json(&["ls", bucket, "--versions"]);
        let versions = versions.as_array().unwrap().iter();
        Vec::from_iter(versions.map(|version| version["file"].clone()))
    };
    assert_eq!(run_mirror(cluster, "vault vault-copy")["copied"], 0);
    assert_eq!(files("vault-copy"), files("vault"));

    let s3 = S3Client::with_devnet_key(cluster, "gateway-1");
    let rules = s3.call("GET /web?lifecycle").assert_status(200);
    assert_eq!(rules.xml_values("Status"), ["Disabled"]);
    assert_eq!(rules.xml_values("Days"), ["18000"]);

    cluster.run(&["capacity", "history"]);
}

fn read_currencies_and_the_foreign_reserve(cluster: &Cluster) {
    let currencies = cluster.run(&["currency", "show"]);
    assert_contains(&currencies, "CNY");
    assert_contains(&currencies, "5.174");

    let reserve = cluster.run_json(&["reserve", "show"]);
    assert_contains(&reserve.to_string(), r#""held":"10000000""#);
}

fn read_the_refund_and_use_the_manager(cluster: &Cluster) {
    let traveller = saved_user(cluster, "traveller");
    let recorded: Value = saved_text(cluster, "traveller.json").parse().unwrap();
    let recorded = recorded["holdings"][0]["balance"].as_u64().unwrap();
    let statement =
        cluster.run_json(&["chain", "statement", &traveller.address, "--asset", "POINT"]);
    assert_contains(&statement.to_string(), &format!(r#""balance":{recorded}"#));

    // The withdrawal holds 522.6 POINT and its fee until it expires, which depends on the day of the test.
    let bank = saved_user(cluster, "straits");
    let withdrawals = cluster.run(&["reserve", "withdrawals", &bank.key]);
    let is_open = withdrawals.contains("100.0000 SGD for 522.6000 POINT");
    let returned = if is_open { 0 } else { 5_226_000 + 5226 };
    assert_eq!(
        traveller.balance(cluster, POINT_ASSET_ID),
        recorded + returned
    );

    let award = format!(
        "points award --to {} --points 1 --reference manager --merchant TEA",
        traveller.address
    );
    saved_user(cluster, "manager").send_and_wait(cluster, &split_args(&award));
}

fn assert_stop_and_freeze_hold(cluster: &Cluster) {
    let traveller = saved_user(cluster, "traveller");
    let call = format!("contract call 2 buy --pay 5 --key {}", traveller.key);
    assert_contains(
        &cluster.run_expecting_failure(&split_args(&call)).stderr,
        "stopped",
    );

    let frozen = User::from_devnet_account(cluster, "merchant-2");
    let pay = [
        "chain",
        "transfer",
        &traveller.address,
        "--asset",
        "POINT",
        "--amount",
        "1",
    ];
    let refused = cluster.run_expecting_failure(&[&pay[..], &["--key", &frozen.key]].concat());
    assert_contains(&refused.stderr, "frozen");

    let resume = split_args("member resume NOODLE");
    enact_council_decision(cluster, &resume);
    frozen.send_and_wait(cluster, &pay);
}

/// Signs again what the release signed with a protected key. Ed25519 signatures are deterministic, and
/// the statement names the epoch, so this runs before the upgrade.
fn sign_with_protected_key(cluster: &Cluster, kind: &str) {
    let settings = format!("directories.tokendir = {}\n", saved_path(cluster, "tokens"));
    let statement = cluster.path("ready");

    let status = Command::new(wmall_binary_path())
        .args(split_args("chain ready --address 127.0.0.1:7600"))
        .args(["--key", &saved_path(cluster, &format!("{kind}.key"))])
        .args(["--out", &statement])
        .env("WMALL_CONFIG", cluster.config())
        .env(
            "SOFTHSM2_CONF",
            cluster.write("softhsm.conf", settings.as_bytes()),
        )
        .env(
            "WMALL_KEY_PASSPHRASE_FILE",
            saved_path(cluster, "passphrase"),
        )
        .status();
    assert!(status.unwrap().success());

    assert_eq!(
        fs::read(statement).unwrap(),
        fs::read(saved_path(cluster, &format!("{kind}.ready"))).unwrap()
    );
}

#[test]
fn cluster_is_read_upgraded_extended_and_restored() {
    let RestoredCluster { cluster, .. } = &RestoredCluster::start("v0_4_0");
    read_and_extend_the_store(cluster);
    read_and_extend_the_chain(cluster);
    sign_with_protected_key(cluster, "encrypted");

    upgrade_from(cluster, RECORDED_PROTOCOL_VERSION);
    read_and_extend_0_3_0_data(cluster);
    read_mirrored_versions_and_lifecycle_text(cluster);
    read_currencies_and_the_foreign_reserve(cluster);
    read_the_refund_and_use_the_manager(cluster);
    assert_stop_and_freeze_hold(cluster);

    restore_the_backup(cluster);
    cluster.assert_content("moved/first", &numbered_lines(700));
}

#[test]
#[ignore = "test-all: needs anvil, Chromium and SoftHSM"]
fn evm_queues_phones_and_token_continue_after_the_upgrade() {
    let RestoredCluster { cluster, .. } = &RestoredCluster::start("v0_4_0");
    sign_with_protected_key(cluster, "token");

    upgrade_from(cluster, RECORDED_PROTOCOL_VERSION);
    continue_evm_queues_and_phones(cluster);

    let buyer = saved_user(cluster, "buyer");
    wait_until("the till's queued award is sent", WAIT_TIMEOUT, || {
        buyer.balance(cluster, TEA_ASSET_ID) == 55
    });
}

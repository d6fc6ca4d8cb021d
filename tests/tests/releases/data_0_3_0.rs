//! Tests reading and extending the kinds of data that release 0.3.0 added.
//! `tests/releases/v0_3_0/record.sh` shows how the data was written.

use std::process::Command;

use serde_json::json;
use wmall_tests::anvil::{self, KillOnDrop};
use wmall_tests::s3::S3Client;
use wmall_tests::wmall_binary_path;

use super::*;
use crate::chain::assets::assert_contains;
use crate::chain::explorer::run_browser_script;

/// The protocol version that the recorded chain runs.
const RECORDED_PROTOCOL_VERSION: u16 = 4;
/// The asset id of POINT in the recorded chain.
pub(super) const POINT_ASSET_ID: u64 = 1;
/// The asset id of the merchant's TEA points.
pub(super) const TEA_ASSET_ID: u64 = 2;

pub(super) fn saved_user(cluster: &Cluster, name: &str) -> User {
    User::from_key_file(cluster, saved_path(cluster, &format!("{name}.key")))
}

fn assert_versions_and_locks(cluster: &Cluster) {
    let ids = |list: Value| -> Vec<String> {
        let versions = list.as_array().unwrap().iter();
        versions
            .map(|entry| entry["version"].as_str().unwrap().into())
            .collect()
    };
    let recorded = ids(saved_text(cluster, "versions.json").parse().unwrap());
    assert_eq!(
        ids(cluster.run_json(&split_args("ls vault --versions"))),
        recorded
    );

    let s3 = S3Client::with_devnet_key(cluster, "gateway-1");
    let held = format!("/vault/a?versionId={}", recorded[1]);
    let retained = format!("/vault/a?versionId={}", recorded[2]);
    s3.call("GET /vault/a").assert_status(404);
    for (version, content) in [
        (&held, numbered_lines(300)),
        (&retained, numbered_lines(3000)),
    ] {
        s3.call(&format!("DELETE {version}"))
            .assert_error(403, "AccessDenied");
        assert_eq!(
            s3.call(&format!("GET {version}")).assert_status(200).body,
            content
        );
    }
    assert_eq!(
        s3.call(&format!("GET {retained}&tagging"))
            .xml_values("Value"),
        ["上海"]
    );
}

/// Runs one pass of a mirror with the release's cache, and returns its summary.
pub(super) fn run_mirror(cluster: &Cluster, buckets: &str) -> Value {
    let output = Command::new(wmall_binary_path())
        .args(split_args(&format!("-o json mirror {buckets}")))
        .env("WMALL_CONFIG", cluster.config())
        .env("CACHE_DIRECTORY", saved_path(cluster, "cache"))
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

fn read_the_moved_bucket_and_continue_its_mirror(cluster: &Cluster) {
    assert_eq!(
        cluster.run_json(&split_args("file show moved/first"))["pool"],
        "rs-2-1"
    );
    assert_contains(
        &cluster.run(&split_args("bucket lifecycle ls moved")),
        "logs/",
    );
    cluster.wait_json(
        &["health"],
        "the registered mirror lags",
        WAIT_TIMEOUT,
        |health| health.to_string().contains("MIRROR_BEHIND"),
    );

    cluster.put(&saved_path(cluster, "content"), &["moved/second"]);
    let pass = run_mirror(cluster, "moved copy");
    assert_eq!([&pass["copied"], &pass["unchanged"]], [1, 1]);

    for (name, last) in [
        ("moved/first", 700),
        ("copy/first", 700),
        ("copy/second", 3000),
    ] {
        cluster.assert_content(name, &numbered_lines(last));
    }
}

fn read_and_answer_the_message(cluster: &Cluster) {
    let url = fs::read_to_string(cluster.path("net/explorer.url")).unwrap();
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let buyer = saved_user(cluster, "buyer");
    let message = |user: &User, command: &str| {
        cluster.run_json(&split_args(&format!(
            "message {command} --mailbox {} --key {}",
            url.trim(),
            user.key
        )))
    };

    let letter = &message(&shop, "ls")[0];
    assert_eq!(letter["text"], "有蓝色的吗?");
    assert_eq!(letter["is_verified"], true);
    assert_eq!(message(&shop, "followers"), json!([buyer.id()]));

    message(&shop, &format!("send --to {} Yes", buyer.address));
    assert_eq!(message(&buyer, "ls")[0]["text"], "Yes");
}

fn complete_the_stamp_card(cluster: &Cluster) {
    let buyer = saved_user(cluster, "buyer");
    buyer.send_and_wait(cluster, &split_args("contract call 1 buy --pay 5"));
    assert_eq!(buyer.balance(cluster, TEA_ASSET_ID), 20);
}

/// Checks that each staff key still has its right after the upgrade.
fn use_each_staff_right(cluster: &Cluster) {
    let shop = User::from_devnet_account(cluster, "merchant-1");
    shop.send_and_wait(cluster, &split_args("settlement deposit --amount 100"));

    let award = format!(
        "points award --to {} --points 1 --reference staff",
        saved_text(cluster, "payee.account")
    );
    for (right, command) in [
        ("till", award.as_str()),
        ("finance", "settlement withdraw --amount 1"),
        ("rates", "exchange rate 0.0101"),
    ] {
        saved_user(cluster, right)
            .send_and_wait(cluster, &split_args(&format!("{command} --merchant TEA")));
    }
}

/// Checks that the stablecoin gateway credits the pending deposit and makes the pending payout,
/// without repeating anything.
fn drain_the_evm_queues(cluster: &Cluster) {
    let (_anvil, url) = anvil::start();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = wmall_evm::Node::new(&url, false).unwrap();
    let rpc = |method, params| -> Value { runtime.block_on(node.request(method, params)).unwrap() };
    rpc(
        "anvil_loadState",
        json!([saved_text(cluster, "anvil.state")]),
    );
    let (_provider, provider_url) = anvil::start_faulty_provider(&url);
    cluster.write("coins/rpc.url", provider_url.as_bytes());

    let command = format!(
        "--config {} evm gateway run",
        cluster.path("coins/evm.toml")
    );
    let _gateway = KillOnDrop(
        Command::new(wmall_binary_path())
            .args(split_args(&command))
            .spawn()
            .unwrap(),
    );
    wait_until("both queues are empty", WAIT_TIMEOUT, || {
        rpc("anvil_mine", json!([1]));
        let queue: Value = fs::read_to_string(cluster.path("coins/queue.json"))
            .unwrap()
            .parse()
            .unwrap();
        queue["deposits"] == json!({ "next": 2, "open": [] })
            && queue["payouts"] == json!({ "next": 1, "open": [] })
    });

    let balance_of_payee = json!({
        "to": saved_text(cluster, "coin.address"),
        "data": format!("0x70a08231{:0>64}", "1".repeat(40)),
    });
    let ten_coins = format!("{:#066x}", 10_u128.pow(19));
    assert_eq!(
        rpc("eth_call", json!([balance_of_payee, "latest"])),
        ten_coins
    );
    let depositor = saved_user(cluster, "depositor");
    wait_until(
        "150 POINT are credited, less 10 and their fee",
        WAIT_TIMEOUT,
        || depositor.balance(cluster, POINT_ASSET_ID) == 1_399_900,
    );
}

pub(super) fn read_and_extend_0_3_0_data(cluster: &Cluster) {
    data_0_2_0::read_and_extend_0_2_0_data(cluster);
    assert_versions_and_locks(cluster);
    read_the_moved_bucket_and_continue_its_mirror(cluster);
    read_and_answer_the_message(cluster);
    complete_the_stamp_card(cluster);
    use_each_staff_right(cluster);
}

pub(super) fn continue_evm_queues_and_phones(cluster: &Cluster) {
    drain_the_evm_queues(cluster);
    run_browser_script(cluster, "stored");
}

#[test]
#[ignore = "test-all"]
fn cluster_is_read_upgraded_extended_and_restored() {
    let RestoredCluster { cluster, .. } = &RestoredCluster::start("v0_3_0");
    read_and_extend_the_store(cluster);
    read_and_extend_the_chain(cluster);

    upgrade_from(cluster, RECORDED_PROTOCOL_VERSION);
    read_and_extend_0_3_0_data(cluster);

    restore_the_backup(cluster);
    cluster.assert_content("moved/first", &numbered_lines(700));
}

#[test]
#[ignore = "test-all: needs anvil and Chromium"]
fn evm_queues_and_phones_continue_after_the_upgrade() {
    let RestoredCluster { cluster, .. } = &RestoredCluster::start("v0_3_0");
    upgrade_from(cluster, RECORDED_PROTOCOL_VERSION);

    continue_evm_queues_and_phones(cluster);
}

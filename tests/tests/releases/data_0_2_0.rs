//! Tests reading and extending the kinds of data that release 0.2.0 added.
//! `tests/releases/v0_2_0/record.sh` shows how the data was written.

use wmall_tests::s3::S3Client;

use super::*;
use crate::chain::assets::{User, assert_contains};
use crate::chain::till::{ConnectorProcess, card_balance_and_debt};

fn read_attributes_and_complete_the_upload(cluster: &Cluster) {
    let s3 = S3Client::with_devnet_key(cluster, "gateway-1");
    let page = s3.call("GET /web/page").assert_status(200);
    let headers =
        ["content-type", "cache-control", "x-amz-meta-height"].map(|name| page.header(name));
    assert_eq!(headers, ["text/csv", "max-age=60", "17"]);
    assert_eq!(page.body, numbered_lines(3000));

    let upload = format!("/web/parts?uploadId={}", saved_text(cluster, "upload.id"));
    s3.complete_multipart(
        &upload,
        &s3.call(&format!("GET {upload}"))
            .assert_status(200)
            .xml_values("ETag"),
    )
    .assert_status(200);
    let whole = s3.call("GET /web/parts").assert_status(200);
    assert_eq!(whole.header("content-type"), "text/plain");
    assert_eq!(whole.body, numbered_lines(3000));
}

fn read_and_extend_private_data(cluster: &Cluster) {
    cluster.run(&["seal", "rotate", "sealed"]);
    cluster.put(&saved_path(cluster, "content"), &["sealed/new"]);
    for (name, last) in [
        ("sealed/first", 100),
        ("sealed/订单", 200),
        ("sealed/new", 3000),
    ] {
        cluster.assert_content(name, &numbered_lines(last));
    }

    let bank = saved_path(cluster, "bank.key");
    let genesis = cluster.path("net/genesis");
    for command in [
        format!(
            "private get invoices {} --key {bank}",
            saved_text(cluster, "record.id")
        ),
        format!(
            "private verify {} --genesis {genesis}",
            saved_path(cluster, "disclosure")
        ),
    ] {
        let out = cluster.path("record");
        cluster.run(&split_args(&format!("{command} -O {out}")));
        assert_eq!(fs::read(&out).unwrap(), numbered_lines(300));
        fs::remove_file(out).unwrap();
    }

    assert_contains(
        &cluster.run(&["hidden", "balance", "--key", &bank]),
        "12.50",
    );
    cluster.run(&[
        "--timeout",
        "120s",
        "hidden",
        "unshield",
        "--amount",
        "10",
        "--key",
        &bank,
    ]);
}

/// Wipes a channel's validator, which must then decrypt and replay the archive that the release
/// wrote, and sends a new transfer.
fn rebuild_and_extend_the_channel(cluster: &Cluster) {
    let config = cluster.path("net/channels/channel-1.toml");
    let channel = |command: &str| {
        let output = wmall(&split_args(&format!(
            "--config {config} --timeout 120s -o json {command}"
        )));
        serde_json::from_slice(&output.stdout).unwrap_or(Value::Null)
    };

    cluster.control_node("kill", "channel-1-validator-1", &[]);
    cluster.control_node("start", "channel-1-validator-1", &["--wipe"]);
    wait_until("the archive is replayed", WAIT_TIMEOUT, || {
        let log = fs::read_to_string(cluster.path("net/logs/channel-1-validator-1.log")).unwrap();
        log.contains("replayed blocks from the archive")
    });

    let bank = saved_path(cluster, "bank.key");
    channel(&format!(
        "chain transfer {} 1 --key {bank}",
        saved_text(cluster, "payee.account")
    ));
    wait_until("the transfer is final", WAIT_TIMEOUT, || {
        channel(&format!("chain account {bank}"))["holdings"][0]["balance"] == 3 * 7 - 1
    });
}

fn unlock_the_keystore(cluster: &Cluster) {
    let key = wmall_chain_api::KeyFile::unseal(
        saved_path(cluster, "wallet.keystore").as_ref(),
        "fixture passphrase",
    );
    let account = cluster.run_json(&["chain", "account", &key.unwrap().account().address()]);
    assert_eq!(account["holdings"][0]["balance"], 4321);
}

fn drain_the_connector_queue(cluster: &Cluster) {
    let shop = User::from_devnet_account(cluster, "merchant-1");
    assert_eq!(card_balance_and_debt(cluster, &shop, "7"), (0, 0));
    let _connector = ConnectorProcess::start(cluster, &shop);
    wait_until("both queued sales are recorded", WAIT_TIMEOUT, || {
        card_balance_and_debt(cluster, &shop, "7") == (5 + 3, 0)
    });
}

pub(super) fn read_and_extend_0_2_0_data(cluster: &Cluster) {
    read_attributes_and_complete_the_upload(cluster);
    read_and_extend_private_data(cluster);
    unlock_the_keystore(cluster);
    drain_the_connector_queue(cluster);
    rebuild_and_extend_the_channel(cluster);
}

#[test]
#[ignore = "test-all"]
fn cluster_is_read_upgraded_extended_and_restored() {
    let RestoredCluster { cluster, .. } = &RestoredCluster::start("v0_2_0");
    read_and_extend_the_store(cluster);
    read_and_extend_the_chain(cluster);

    upgrade_from(cluster, 3);
    read_and_extend_0_2_0_data(cluster);
    restore_the_backup(cluster);
}

//! Tests the upgrade of a loaded chain from protocol 1 to protocol 2.

use super::assets::{User, enact_council_subcommand};
use super::*;

#[test]
#[ignore = "test-all"]
fn chain_upgrades_under_load_and_replays_archive() {
    let options = ["--protocol", "1", "--segment-blocks", "20"];
    let cluster = &Cluster::up_with(&[&MINIMAL_CHAIN_OPTIONS[..], &options].concat());
    let operator = User::operator(cluster);
    let payee = User::new(cluster, "payee");
    let load = TransactionLoad::begin(cluster, 2);
    let before = operator.send_and_wait(cluster, &["chain", "transfer", &payee.address, "100"]);

    let hold = [
        "chain",
        "hold",
        "place",
        &operator.address,
        "30",
        "--ttl",
        "1s",
    ];
    let rejected =
        payee.run_expecting_failure(cluster, &[&hold[..], &["--skip-simulation"]].concat());
    assert!(rejected.contains("council upgrade"), "{rejected}");

    // Each validator restarts, as it does for a new release. The upgrade cannot be drafted meanwhile.
    for validator in VALIDATORS {
        cluster.control_node("stop", validator, &[]);
        cluster
            .run_expecting_failure(&[
                "chain",
                "council",
                "upgrade",
                "--out",
                &cluster.path("decision"),
            ])
            .expect(5, "unsafe");
        cluster.control_node("start", validator, &[]);
        wait_for_all_validators(cluster, "it is back", is_active);
    }

    enact_council_subcommand(cluster, &["upgrade"]);
    wait_for_all_validators(cluster, "protocol 2 is in force", |validator| {
        validator["protocol"]["current"] == 2
    });
    payee.send_and_wait(cluster, &hold);
    wait_until("the hold expires", WAIT_TIMEOUT, || {
        payee.balance(cluster, 0) == 100
    });

    let last =
        operator.send_and_wait(cluster, &["chain", "transfer", &payee.address, "1"])["height"]
            .as_u64();
    cluster.wait_json(
        &["chain", "status"],
        "both protocols are archived",
        WAIT_TIMEOUT,
        |status| status["persisted_height"].as_u64() >= last,
    );

    // No snapshot exists, so the wiped validator executes every block. It then serves the queries below.
    cluster.control_node("kill", VALIDATORS[0], &[]);
    cluster.control_node("start", VALIDATORS[0], &["--wipe"]);
    wait_for_all_validators(cluster, "it has rejoined", |validator| {
        is_active(validator) && validator["epoch"] == 2
    });

    let (_, acknowledged) = load.end();
    assert_validators_have_same_blocks(cluster, &acknowledged);
    let log = std::fs::read_to_string(cluster.devnet_dir().join("logs/validator-1.log")).unwrap();
    assert!(log.contains("replayed blocks from the archive"), "{log}");

    let statement = cluster.run_json(&["chain", "statement", &payee.address]);
    let balances = statement["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|change| &change["balance"]);
    assert_eq!(Vec::from_iter(balances), [100, 70, 100, 101]);

    let height = before["height"].to_string();
    let export = cluster.path("export");
    cluster.run(&["chain", "export", "--height", &height, "-O", &export]);
    cluster.run(&["chain", "verify", "--height", &height, "--from", &export]);
    cluster.run(&["chain", "audit"]);
}

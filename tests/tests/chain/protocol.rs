//! Tests the upgrade of a loaded chain from protocol 1 to protocol 2.

use super::assets::{User, decide};
use super::*;

#[test]
#[ignore = "test-all"]
fn chain_upgrades_under_load_and_replays_archive() {
    let options = ["--protocol", "1", "--segment-blocks", "20"];
    let cluster = &Cluster::up_with(&[&MINIMAL_CHAIN_OPTIONS[..], &options].concat());
    let operator = User::operator(cluster);
    let payee = User::new(cluster, "payee");
    let load = Load::begin(cluster, 2);
    let before = operator.sends(cluster, &["chain", "transfer", &payee.address, "100"]);

    let hold = [
        "chain",
        "hold",
        "place",
        &operator.address,
        "30",
        "--ttl",
        "1s",
    ];
    let rejected = payee.fails(cluster, &[&hold[..], &["--skip-simulation"]].concat());
    assert!(rejected.contains("council upgrade"), "{rejected}");

    // Each validator restarts, as it does for a new release. The upgrade cannot be drafted meanwhile.
    for validator in VALIDATORS {
        cluster.devnet("stop", validator, &[]);
        cluster
            .fails(&[
                "chain",
                "council",
                "upgrade",
                "--out",
                &cluster.path("decision"),
            ])
            .expect(5, "unsafe");
        cluster.devnet("start", validator, &[]);
        wait_for(cluster, "it is back", is_active);
    }

    decide(cluster, &["upgrade"]);
    wait_for(cluster, "protocol 2 is in force", |validator| {
        validator["protocol"]["current"] == 2
    });
    payee.sends(cluster, &hold);
    wait_until("the hold expires", LONG, || {
        payee.balance(cluster, 0) == 100
    });

    let last =
        operator.sends(cluster, &["chain", "transfer", &payee.address, "1"])["height"].as_u64();
    cluster.wait_json(
        &["chain", "status"],
        "both protocols are archived",
        LONG,
        |status| status["persisted_height"].as_u64() >= last,
    );

    // No snapshot exists, so the wiped validator executes every block. It then serves the queries below.
    cluster.devnet("kill", VALIDATORS[0], &[]);
    cluster.devnet("start", VALIDATORS[0], &["--wipe"]);
    wait_for(cluster, "it has rejoined", |validator| {
        is_active(validator) && validator["epoch"] == 2
    });

    let (_, acknowledged) = load.end();
    assert_one_chain(cluster, &acknowledged);
    let log = std::fs::read_to_string(cluster.devnet_dir().join("logs/validator-1.log")).unwrap();
    assert!(log.contains("replayed blocks from the archive"), "{log}");

    let statement = cluster.json(&["chain", "statement", &payee.address]);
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

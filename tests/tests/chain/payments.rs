//! Tests payments through the CLI: each executes exactly once, and its state is reported accurately.

use super::*;

fn first_asset_balance(cluster: &Cluster, account: &str) -> u64 {
    cluster.run_json(&["chain", "account", account])["holdings"][0]["balance"]
        .as_u64()
        .unwrap_or(0)
}

#[test]
#[ignore = "test-all"]
fn payments_execute_once_and_report_their_state() {
    let cluster = start_minimal_chain();
    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let payee = cluster.run_json(&["chain", "key", "new", &cluster.path("payee.key")]);
    let payee = payee["account"].as_str().unwrap();
    let transfer = |timeout| {
        [
            "--timeout",
            timeout,
            "chain",
            "transfer",
            "--key",
            &key,
            payee,
            "5",
        ]
    };

    let receipts: Vec<Value> = std::thread::scope(|scope| {
        let running: Vec<_> = (0..32)
            .map(|_| scope.spawn(|| cluster.run_json(&transfer("120s"))))
            .collect();
        running
            .into_iter()
            .map(|process| process.join().unwrap())
            .collect()
    });
    assert_eq!(
        receipts
            .iter()
            .map(|r| r["id"].to_string())
            .collect::<BTreeSet<_>>()
            .len(),
        32
    );

    wait_for_all_validators(&cluster, "the chain is idle", |v| {
        v["height"] == v["final_height"] && v["pool"] == 0
    });
    receipts
        .iter()
        .for_each(|receipt| wait_for_receipt(&cluster, receipt));
    assert_eq!(first_asset_balance(&cluster, payee), 32 * 5);

    // A membership change that leaves too few running validators needs --force.
    cluster.control_node("stop", VALIDATORS[3], &[]);
    let new = cluster.path("new.key");
    let ready = cluster.path("ready");
    let decision = cluster.path("decision");
    cluster.run(&["chain", "key", "new", &new]);
    cluster.run(&[
        "chain",
        "ready",
        "--key",
        &new,
        "--address",
        "127.0.0.1:1",
        "--out",
        &ready,
    ]);
    cluster.wait_json(&["chain", "seats"], "it is missed", WAIT_TIMEOUT, |seats| {
        seats["seats"]
            .as_array()
            .is_some_and(|all| all.iter().any(|seat| seat["connected"] == false))
    });

    let leaving = cluster.run_json(&["chain", "status"])["validators"][0]["key"]
        .as_str()
        .unwrap()
        .to_string();
    let seats = [
        "chain", "council", "seats", "--add", &ready, "--remove", &leaving, "--out", &decision,
    ];
    cluster.run_expecting_failure(&seats).expect(5, "unsafe");

    cluster.run(&[&seats[..], &["--force"]].concat());
    cluster.run(&["chain", "council", "sign", "--key", &key, &decision]);
    cluster
        .run_expecting_failure(&["chain", "submit", &decision])
        .expect(5, "unsafe");

    // A payment that times out on a halted chain stays pending, and executes when the chain resumes.
    cluster.control_node("stop", VALIDATORS[2], &[]);
    let late = cluster.run_expecting_failure(&transfer("4s"));
    assert!(
        late.expect(6, "timeout")
            .stderr
            .contains("can still execute until 20"),
        "{}",
        late.stderr
    );
    let id = late
        .stderr
        .split_whitespace()
        .find(|word| word.len() == 64)
        .unwrap();
    assert_eq!(cluster.run_json(&["chain", "tx", id])["state"], "pending");

    let unknown = cluster.run_expecting_failure(&["chain", "tx", &"0".repeat(64)]);
    assert!(
        unknown
            .expect(1, "not_found")
            .stdout
            .contains("no response from"),
        "{}",
        unknown.stdout
    );

    cluster.wait_json(
        &["chain", "status"],
        "it has halted",
        WAIT_TIMEOUT,
        |status| status["halted"].is_string(),
    );
    cluster
        .run_expecting_failure(&["chain", "status"])
        .expect(4, "chain_halted");

    cluster.control_node("start", VALIDATORS[2], &[]);
    cluster.wait_json(&["chain", "tx", id], "it is final", WAIT_TIMEOUT, |found| {
        found["state"] == "final"
    });
    wait_for_receipt(&cluster, &cluster.run_json(&["chain", "tx", id]));
    assert_eq!(first_asset_balance(&cluster, payee), 33 * 5);
}

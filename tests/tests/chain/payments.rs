//! Tests payments through the CLI: each executes exactly once, and its state is reported accurately.

use super::*;

fn balance(cluster: &Cluster, account: &str) -> u64 {
    cluster.json(&["chain", "account", account])["holdings"][0]["balance"]
        .as_u64()
        .unwrap_or(0)
}

#[test]
#[ignore = "test-all"]
fn payments_execute_once_and_report_their_state() {
    let cluster = up();
    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let payee = cluster.json(&["chain", "key", "new", &cluster.path("payee.key")]);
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
            .map(|_| scope.spawn(|| cluster.json(&transfer("120s"))))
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

    wait_for(&cluster, "the chain is idle", |v| {
        v["height"] == v["final_height"] && v["pool"] == 0
    });
    receipts
        .iter()
        .for_each(|receipt| wait_for_receipt(&cluster, receipt));
    assert_eq!(balance(&cluster, payee), 32 * 5);

    // A membership change that leaves too few running validators needs --force.
    cluster.devnet("stop", VALIDATORS[3], &[]);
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
    cluster.wait_json(&["chain", "seats"], "it is missed", LONG, |seats| {
        seats["seats"]
            .as_array()
            .is_some_and(|all| all.iter().any(|seat| seat["connected"] == false))
    });

    let leaving = cluster.json(&["chain", "status"])["validators"][0]["key"]
        .as_str()
        .unwrap()
        .to_string();
    let seats = [
        "chain", "council", "seats", "--add", &ready, "--remove", &leaving, "--out", &decision,
    ];
    cluster.fails(&seats).expect(5, "unsafe");

    cluster.run(&[&seats[..], &["--force"]].concat());
    cluster.run(&["chain", "council", "sign", "--key", &key, &decision]);
    cluster
        .fails(&["chain", "submit", &decision])
        .expect(5, "unsafe");

    // A payment that times out on a halted chain stays pending, and executes when the chain resumes.
    cluster.devnet("stop", VALIDATORS[2], &[]);
    let late = cluster.fails(&transfer("4s"));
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
    assert_eq!(cluster.json(&["chain", "tx", id])["state"], "pending");

    let unknown = cluster.fails(&["chain", "tx", &"0".repeat(64)]);
    assert!(
        unknown
            .expect(1, "not_found")
            .stdout
            .contains("no response from"),
        "{}",
        unknown.stdout
    );

    cluster.wait_json(&["chain", "status"], "it has halted", LONG, |status| {
        status["halted"].is_string()
    });
    cluster
        .fails(&["chain", "status"])
        .expect(4, "chain_halted");

    cluster.devnet("start", VALIDATORS[2], &[]);
    cluster.wait_json(&["chain", "tx", id], "it is final", LONG, |found| {
        found["state"] == "final"
    });
    wait_for_receipt(&cluster, &cluster.json(&["chain", "tx", id]));
    assert_eq!(balance(&cluster, payee), 33 * 5);
}

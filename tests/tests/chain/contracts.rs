//! Deploys and calls contracts through the CLI, on a restricted chain.

use super::assets::{User, assert_contains, enact_council_decision};
use super::points::{split_args, start_production_style_chain};
use super::*;

#[test]
fn stamp_card_costs_same_work_after_restart() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let alice = User::new(cluster, "alice");
    let sends = |user: &User, command: &str| user.send_and_wait(cluster, &split_args(command));

    let code = wmall_tests::repository_root().join("client/contracts/build/stamp-card.wasm");
    let deployed = shop.send_and_wait(
        cluster,
        &[
            "contract",
            "deploy",
            code.to_str().unwrap(),
            "50000",
            "2",
            "20",
            "--name",
            "集点卡",
        ],
    );
    assert_eq!(deployed["contract"], 1);

    let account = cluster.run_json(&split_args("contract show 1"))["address"]
        .as_str()
        .unwrap()
        .to_string();
    sends(
        &shop,
        &format!("member staff set {account} --right till --daily-limit 100"),
    );
    sends(
        &shop,
        &format!("chain transfer {} --asset POINT --amount 10", alice.address),
    );

    assert_contains(
        &alice.run_expecting_failure(cluster, &split_args("contract call 1 buy --pay 4")),
        "too small for a stamp",
    );
    for (reference, stamps) in [("a", "1"), ("b", "0"), ("a", "1")] {
        assert_eq!(
            sends(
                &alice,
                &format!("contract call 1 buy --pay 5 --reference {reference}")
            )["output"],
            stamps
        );
    }
    assert_eq!(alice.balance(cluster, 2), 20);
    assert_eq!(
        cluster.run_json(&split_args(&format!(
            "contract state 1 stamps/{}",
            alice.address
        )))[0]["value"],
        "2"
    );

    let events = || sends(&alice, "--timeout 120s contract call 1 stamps")["events"].clone();
    let before = events();
    for validator in &VALIDATORS[..2] {
        cluster.control_node("kill", validator, &[]);
        cluster.control_node("start", validator, &[]);
    }
    wait_for_all_validators(cluster, "all are back", is_active);
    assert_eq!(events(), before);

    enact_council_decision(cluster, &split_args("contract disable 1"));
    assert_contains(
        &alice.run_expecting_failure(cluster, &split_args("contract call 1 stamps")),
        "disabled",
    );
}

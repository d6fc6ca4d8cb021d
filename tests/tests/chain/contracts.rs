//! Deploys and calls contracts through the CLI, on a restricted chain.

use super::assets::{User, assert_contains, enact};
use super::points::{up_in_production, words};
use super::*;

#[test]
fn stamp_card_costs_same_work_after_restart() {
    let cluster = &up_in_production(&["1"]);
    let shop = User::of_devnet(cluster, "merchant-1");
    let alice = User::new(cluster, "alice");
    let sends = |user: &User, command: &str| user.sends(cluster, &words(command));

    let code = wmall_tests::repository().join("client/contracts/build/stamp-card.wasm");
    let deployed = shop.sends(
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

    let account = cluster.json(&words("contract show 1"))["address"]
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
        &alice.fails(cluster, &words("contract call 1 buy --pay 4")),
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
        cluster.json(&words(&format!(
            "contract state 1 stamps/{}",
            alice.address
        )))[0]["value"],
        "2"
    );

    let events = || sends(&alice, "--timeout 120s contract call 1 stamps")["events"].clone();
    let before = events();
    for validator in &VALIDATORS[..2] {
        cluster.devnet("kill", validator, &[]);
        cluster.devnet("start", validator, &[]);
    }
    wait_for(cluster, "all are back", is_active);
    assert_eq!(events(), before);

    enact(cluster, &words("contract disable 1"));
    assert_contains(
        &alice.fails(cluster, &words("contract call 1 stamps")),
        "disabled",
    );
}

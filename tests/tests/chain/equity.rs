//! Trades WMALL through the CLI, and pays dividends and the rewards of a real data node.

use wmall_tests::anvil::KillOnDrop;

use super::assets::{User, assert_contains, enact_council_decision};
use super::points::{split_args, start_production_style_chain};
use super::*;

#[test]
#[ignore = "test-all"]
fn equity_trades_and_pays_dividends_and_rewards() {
    let cluster = &start_production_style_chain(&["2", "--equity"]);
    let [tea, noodle, gateway, operator] = ["merchant-1", "merchant-2", "gateway", "operator"]
        .map(|name| User::from_devnet_account(cluster, name));
    let [alice, host] = ["alice", "host"].map(|name| User::new(cluster, name));
    let sends = |user: &User, command: &str| user.send_and_wait(cluster, &split_args(command));
    let awaits = |command: &str, holds: &dyn Fn(&Value) -> bool| {
        cluster.wait_json(&split_args(command), command, WAIT_TIMEOUT, holds)
    };

    cluster.put_files(0..2, 100_000, &[]);
    sends(
        &gateway,
        &format!(
            "reserve attest {} --amount 9000 --reference bank-1",
            alice.address
        ),
    );
    sends(
        &alice,
        &format!(
            "chain transfer {} --asset POINT --amount 50",
            wmall_chain_runtime::wmall::treasury().address()
        ),
    );

    enact_council_decision(
        cluster,
        &split_args("equity budget --trade 0 --storage 2.50"),
    );
    enact_council_decision(cluster, &["equity", "attestors", &operator.address]);
    sends(&tea, &format!("chain allowance grant {}", host.address));
    sends(
        &host,
        &format!(
            "node payout {} --node-config {}",
            host.address,
            cluster.node_config("data-1").display()
        ),
    );

    // Write `--key=PATH` as one argument, so that the test harness does not switch to that key's
    // own configuration. The command needs the node operator's configuration to sample the store.
    let attest = format!(
        "node attest --key={} --state {}",
        operator.key,
        cluster.path("attestor")
    );
    let _attestor = KillOnDrop(cluster.spawn(&split_args(&attest)));

    sends(&tea, "market sell WMALL --amount 300 --price 0.5");
    for _ in 0..2 {
        sends(
            &alice,
            "market buy WMALL --amount 100 --price 0.7 --reference first",
        );
    }
    awaits("market book WMALL", &|book| {
        book["auctions"][0]["price"] == "50000000"
    });

    let rest = cluster.run_json(&["market", "orders", &tea.address]);
    assert_eq!(rest[0]["terms"]["units"], "200000000");
    sends(
        &tea,
        &format!("market cancel {}", rest[0]["id"].as_str().unwrap()),
    );

    let swap = cluster.path("swap");
    let offer = format!(
        "market swap {} --give 900 WMALL --take 500 POINT --key {} --draft {swap}",
        alice.address, noodle.key
    );
    assert_contains(&cluster.run(&split_args(&offer)), "500.0000 POINT");
    assert_contains(
        &host.run_expecting_failure(cluster, &["chain", "draft", "sign", &swap]),
        "does not sign",
    );

    cluster.run(&["chain", "draft", "sign", "--key", &alice.key, &swap]);
    wait_for_receipt(cluster, &cluster.run_json(&["chain", "submit", &swap]));
    let wmall = cluster.run_json(&["equity", "show"])["asset"]
        .as_u64()
        .unwrap();
    assert_eq!(alice.balance(cluster, wmall), 1_000_000_000);

    sends(&tea, "exchange mode spread");
    sends(&alice, "exchange buy TEA --points 500000");
    awaits(&format!("equity earnings {}", noodle.address), &|due| {
        due["dividends"].as_str().is_some_and(|units| units != "0")
    });
    let before = noodle.balance(cluster, 1);
    sends(&noodle, "equity claim");
    assert!(noodle.balance(cluster, 1) > before);

    awaits("node rewards data-1", &|all| all[0]["reward"] == "25000");
    assert_contains(&cluster.run(&["node", "rewards"]), &host.address);
    sends(&host, "equity claim --rewards");
    assert!(host.balance(cluster, 1) >= 25_000);
}

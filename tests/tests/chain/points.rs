//! Runs the points business through the CLI, from a merchant's admission to a disputed statement.

use serde_json::json;

use super::assets::{User, assert_contains, enact_council_decision};
use super::*;

pub(super) fn start_chain_with_merchants(options: &[&str]) -> Cluster {
    Cluster::up_with(
        &[
            &MINIMAL_CHAIN_OPTIONS[..],
            &["--segment-blocks", "0", "--merchants"],
            options,
        ]
        .concat(),
    )
}

/// Like [`start_chain_with_merchants`], with a restricted chain and a token for each signer.
pub(super) fn start_production_style_chain(options: &[&str]) -> Cluster {
    start_chain_with_merchants(&[options, &["--production"]].concat())
}

pub(crate) fn split_args(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[test]
fn points_are_awarded_converted_and_withdrawn() {
    let cluster = &start_production_style_chain(&["1"]);
    let [shop, till, alice] = ["shop", "till", "alice"].map(|name| User::new(cluster, name));
    let gateway = User::from_devnet_account(cluster, "gateway");
    let sends = |user: &User, command: &str| user.send_and_wait(cluster, &split_args(command));
    let fails = |user: &User, command: &str, cause: &str| {
        assert_contains(
            &user.run_expecting_failure(cluster, &split_args(command)),
            cause,
        )
    };
    let shows = |command: &str| cluster.run_json(&split_args(command));

    fails(&shop, "points create CAKE", "allowance");
    sends(
        &User::operator(cluster),
        &format!("chain allowance grant {}", shop.address),
    );
    fails(&shop, "points create CAKE", "not a member");

    enact_council_decision(
        cluster,
        &split_args(&format!(
            "member admit {} --name Cakes --role merchant --deposit 200",
            shop.address
        )),
    );
    assert_contains(
        &cluster.run(&["chain", "council", "show", &cluster.path("decision")]),
        "200 POINT",
    );

    sends(
        &gateway,
        &format!(
            "reserve attest {} --amount 300 --reference bank-1",
            shop.address
        ),
    );
    sends(&shop, "points create CAKE --decimals 1");
    fails(
        &shop,
        "settlement deposit --amount 199",
        "at least 200 POINT",
    );
    fails(
        &shop,
        "settlement deposit --amount 301",
        "needs 301.0000 POINT, but the balance is 300.0000",
    );
    sends(&shop, "settlement deposit --amount 250");

    sends(&shop, "exchange rate 0.02");
    fails(&shop, "exchange rate 0.03", "too much");
    sends(&shop, "exchange mode spread");

    sends(
        &shop,
        &format!(
            "member staff set {} --right till --daily-limit 1500",
            till.address
        ),
    );
    let secret = cluster.path("member.secret");
    cluster.run(&["points", "secret", "--key", &shop.key, "-O", &secret]);

    let award = "points award --merchant CAKE --member 7 --points 1000.5 --reference r1";
    fails(&till, award, "wrong_secret");
    let first = sends(&till, &format!("{award} --member-secret {secret}"));
    assert_eq!(sends(&shop, award)["repeats"], first["id"]);
    assert_eq!(
        shows(&format!("chain reference {} r1", shop.address))["id"],
        first["id"]
    );

    fails(
        &till,
        &format!(
            "points award --merchant CAKE --to {} --points 500 --reference r2",
            alice.address
        ),
        "daily_limit",
    );
    assert_eq!(shows("member staff ls CAKE")[0]["used"], "10005");

    sends(
        &shop,
        "points reverse --sale r1 --points 0.5 --reference r3",
    );
    sends(
        &shop,
        &format!("points link offer --member 7 {}", alice.address),
    );
    sends(&alice, "points link accept CAKE");
    sends(&alice, "points link return CAKE --points 100");
    sends(&shop, "points redeem --member 7 --points 60 --reference r4");
    let card = shows(&format!("points balance --key {} --member 7", shop.key));
    assert_eq!(
        (&card["balance"], &card["debt"]),
        (&json!("40.0"), &json!("0.0"))
    );

    // 100 CAKE are worth 2 POINT, less a spread of 0.5%.
    assert_eq!(
        shows("exchange quote CAKE TEA --points 100"),
        json!({ "give": "100.0", "get": "199" })
    );
    fails(
        &alice,
        "exchange convert CAKE TEA --points 100 --limit 200",
        "slippage",
    );

    for _ in 0..2 {
        sends(
            &alice,
            "exchange convert CAKE TEA --points 100 --reference swap",
        );
    }
    sends(
        &alice,
        "points redeem --merchant TEA --points 99 --reference lunch",
    );
    assert_eq!(
        shows(&format!(
            "points balance --merchant TEA --account {}",
            alice.address
        ))["balance"],
        "100"
    );

    enact_council_decision(
        cluster,
        &split_args("reserve list CAKE --ceiling 50 --haircut 25"),
    );
    sends(&alice, "reserve mint CAKE --points 800");
    sends(&alice, "reserve redeem CAKE --points 50");

    let open = sends(
        &alice,
        &format!(
            "reserve withdraw {} --amount 10 --reference out",
            gateway.address
        ),
    );
    assert_eq!(
        shows(&format!("reserve withdrawals {}", gateway.address))[0]["fee"],
        "100"
    );
    let own = format!(
        "-c {} -o json reserve withdrawals {} --holder {}",
        cluster.signer_config(&["--key", &alice.key]),
        gateway.address,
        alice.address
    );
    assert_contains(
        &String::from_utf8_lossy(&wmall_tests::wmall(&split_args(&own)).stdout),
        "\"out\"",
    );

    sends(
        &gateway,
        &format!("reserve pay {}", open["hold"].as_str().unwrap()),
    );
    let backing = shows("reserve show");
    assert_eq!(
        (&backing["money"], &backing["minted"]),
        (&json!("202900000"), &json!("110000"))
    );
    assert_eq!(alice.balance(cluster, 1), 9900);

    sends(&shop, "settlement withdraw --amount 48");
    fails(&shop, "settlement withdraw --amount 0.0001", "excess");

    enact_council_decision(cluster, &split_args("member suspend CAKE"));
    fails(
        &shop,
        "points award --member 7 --points 1 --reference r5",
        "suspended",
    );
    fails(&alice, "exchange sell CAKE --points 50", "suspended");
    assert_contains(
        shows("points ls")[1]["blocked"].as_str().unwrap(),
        "suspended",
    );
    assert_eq!(shows("member ls")[3]["status"], "suspended");
}

#[test]
#[ignore = "test-all"]
fn statement_closes_and_export_verifies_offline() {
    let cluster = &start_production_style_chain(&["1", "--settlement-period", "20s"]);
    let [shop, arbiter] =
        ["merchant-1", "arbiter"].map(|name| User::from_devnet_account(cluster, name));
    shop.send_and_wait(cluster, &split_args("exchange buy TEA --points 1000"));

    let has_purchase = |statement: &&Value| statement["net"] == "9.9700";
    let all = || cluster.run_json(&split_args("settlement ls TEA"));
    let period = all().as_array().unwrap().iter().find(has_purchase).unwrap()["period"].to_string();
    let show = format!("settlement show TEA --period {period}");
    cluster.wait_json(
        &split_args(&show),
        "the statement is closed",
        WAIT_TIMEOUT,
        |shown| shown["state"] == "closed",
    );

    shop.send_and_wait(
        cluster,
        &[
            "settlement",
            "dispute",
            "--period",
            &period,
            "--reason",
            "=1+1",
        ],
    );
    assert_eq!(
        cluster.run_json(&split_args("settlement disputes"))[0]["dispute"],
        "=1+1"
    );

    arbiter.send_and_wait(
        cluster,
        &split_args(&format!(
            "settlement rule TEA --period {period} --refund 0.01 --reason agreed"
        )),
    );
    let shown = cluster.run_json(&split_args(&show));
    assert_eq!(
        (&shown["state"], &shown["paid"]),
        (&json!("paid"), &json!("9.9700"))
    );

    let files = ["statement.csv", "statement.json"].map(|name| cluster.path(name));
    for file in &files {
        cluster.run(&[
            "settlement",
            "export",
            "TEA",
            "--points",
            "--period",
            &period,
            "-O",
            file,
        ]);
    }

    VALIDATORS
        .iter()
        .for_each(|name| cluster.control_node("kill", name, &[]));
    assert_contains(
        &std::fs::read_to_string(&files[0]).unwrap(),
        ",dispute,,,'=1+1",
    );
    for file in &files {
        assert_eq!(cluster.run_json(&["settlement", "verify", file]), shown);

        std::fs::write(
            file,
            std::fs::read_to_string(file)
                .unwrap()
                .replace("9.9700", "9.9800"),
        )
        .unwrap();
        cluster
            .run_expecting_failure(&["settlement", "verify", file])
            .expect(1, "corrupt");
    }

    let proof = format!("{}.proof", files[0]);
    let mut bytes = std::fs::read(&proof).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&proof, bytes).unwrap();
    assert_contains(
        &cluster
            .run_expecting_failure(&["settlement", "verify", &files[0]])
            .stderr,
        "not valid",
    );
}

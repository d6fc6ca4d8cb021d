//! Lost keys and mistakes on a production devnet, as docs/business/guides/keys.md handles them.

use super::assets::{User, assert_contains, enact_council_decision};
use super::points::{split_args, start_production_style_chain};
use super::*;

#[test]
#[ignore = "test-all"]
fn account_survives_key_rotation_and_recovery() {
    let cluster = &start_production_style_chain(&["1"]);
    let [shop, gateway] =
        ["merchant-1", "gateway"].map(|name| User::from_devnet_account(cluster, name));
    let [alice, guardian, till] =
        ["alice", "guardian", "till"].map(|name| User::new(cluster, name));
    let sends = |user: &User, command: &str| user.send_and_wait(cluster, &split_args(command));
    let shows = |user: &User, command: &str| {
        cluster.run_json(&split_args(&format!("{command} --key {}", user.key)))
    };
    let rotate = |user: &User, name: &str| {
        sends(user, &format!("chain key rotate -O {}", cluster.path(name)));
        User::from_key_file(cluster, cluster.path(name))
    };

    sends(
        &shop,
        &format!(
            "points award --to {} --points 500 --reference sale",
            alice.address
        ),
    );
    sends(
        &shop,
        "points award --member 7 --points 70 --reference seven",
    );
    sends(
        &shop,
        &format!(
            "member staff set {} --right till --daily-limit 9",
            till.address
        ),
    );

    let lunch = "points redeem --merchant TEA --points 10 --reference lunch";
    let first = sends(&alice, lunch);
    assert_eq!(sends(&alice, lunch)["id"], first["id"]);
    let till_config = cluster.signer_config(&["--key", &till.key]);
    assert!(
        wmall_tests::wmall(&[
            "-c",
            &till_config,
            "chain",
            "reference",
            &alice.address,
            "lunch"
        ])
        .status
        .success()
    );

    sends(
        &gateway,
        &format!(
            "reserve attest {} --amount 500 --reference typo",
            alice.address
        ),
    );
    sends(
        &gateway,
        &format!(
            "reserve correct {} --amount 50 --reference typo",
            gateway.address
        ),
    );
    assert_eq!(alice.balance(cluster, 1), 500_000);

    enact_council_decision(cluster, &split_args("hidden enable --asset POINT"));
    for user in [&alice, &shop] {
        sends(user, "hidden shield --asset POINT --amount 20");
    }

    let rotated = rotate(&alice, "alice-2");
    assert_eq!(rotated.address, alice.address);
    sends(
        &shop,
        &format!("hidden transfer {} --asset POINT --amount 5", alice.address),
    );
    assert_eq!(
        shows(&alice, "hidden balance --asset POINT")["units"],
        "200000",
        "the old key opens no new note"
    );
    sends(&rotated, "hidden unshield --asset POINT --amount 25");
    assert_contains(
        &alice.run_expecting_failure(cluster, &split_args("exchange sell TEA --points 5")),
        "not authorized",
    );

    sends(
        &rotated,
        &format!("chain recovery guardians {} --delay 1s", guardian.address),
    );
    let of_guardian = cluster.signer_config(&["--key", &guardian.key]);
    let show = format!(
        "-c {of_guardian} chain recovery show {} --guardian {}",
        alice.address, guardian.key
    );
    assert!(wmall_tests::wmall(&split_args(&show)).status.success());

    cluster.run(&[
        "chain",
        "key",
        "new",
        &cluster.path("alice-3"),
        "--account",
        &alice.address,
    ]);
    let recovered = User::from_key_file(cluster, cluster.path("alice-3"));
    sends(
        &guardian,
        &format!(
            "chain recovery request {} {}",
            alice.address, recovered.public_key
        ),
    );
    cluster.wait_json(
        &["chain", "recovery", "show", &alice.address],
        "the new key",
        WAIT_TIMEOUT,
        |shown| shown["requests"][0].is_null(),
    );

    sends(
        &shop,
        &format!("chain allowance grant {} --units 300", alice.address),
    );
    sends(&recovered, "exchange sell TEA --points 5");
    sends(
        &recovered,
        &format!("exchange sell TEA --points 5 --sponsor {}", shop.key),
    );

    let shop = rotate(&shop, "shop-2");
    let [numbers, secret] = ["numbers", "secret"].map(|name| cluster.path(name));
    let command = format!(
        "points rotate-secret {numbers} -O {secret} --key {}",
        shop.key
    );
    std::fs::write(&numbers, "8\n").unwrap();
    assert_contains(
        &cluster.run_expecting_failure(&split_args(&command)).stderr,
        "70 points are under member numbers",
    );

    std::fs::write(&numbers, "\u{feff}7\r\n8\r\n").unwrap();
    cluster.run(&split_args(&command));
    sends(&shop, "points pending 1h");
    sends(
        &shop,
        &format!("points award --member 7 --points 3 --reference later --member-secret {secret}"),
    );
    let card = shows(
        &shop,
        &format!("points balance --member 7 --member-secret {secret}"),
    );
    assert_eq!([&card["balance"], &card["pending"]], ["70", "3"]);

    sends(
        &shop,
        &format!(
            "points award --member 9 --points 4 --reference unlisted --member-secret {secret}"
        ),
    );
    let next = format!("points rotate-secret {numbers} -O {secret}-2 --member-secret {secret}");
    assert_contains(
        &shop.run_expecting_failure(cluster, &split_args(&next)),
        "4 pending points are under member numbers",
    );

    let audit = wmall_tests::wmall(&["-c", &cluster.config(), "chain", "audit"]);
    assert_contains(
        &String::from_utf8_lossy(&audit.stderr),
        "invariants of all modules hold",
    );
}

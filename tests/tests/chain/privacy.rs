//! Private records, anonymous credentials and hidden amounts, through the CLI.

use wmall_tests::canary::find_files_containing;

use super::assets::{User, assert_contains};
use super::points::split_args;
use super::*;

#[test]
fn private_record_needs_membership_or_disclosure() {
    const PLAINTEXT_CANARY: &str = "canary-in-a-private-record";
    let cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 3 --validators 4 --production",
    ));
    let [shop, bank] = ["shop", "bank"].map(|name| User::sponsored(&cluster, name));
    let file = cluster.write("invoice", PLAINTEXT_CANARY.as_bytes());
    let run = |user: &User, command: &str| {
        cluster.run(&split_args(&format!(
            "private {command} --key {}",
            user.key
        )))
    };
    let fails = |user: &User, command: &str| {
        user.run_expecting_failure(&cluster, &split_args(&format!("private {command}")))
    };

    cluster.run(&split_args("bucket create invoices --undelete 0s"));
    run(&shop, "create invoices --bucket invoices");
    assert_contains(
        &fails(&bank, &format!("put invoices {file}")),
        "only a member",
    );

    let id = run(&shop, &format!("put invoices {file}"))
        .trim()
        .to_string();
    let get = format!("get invoices {id} -O -");
    let grant = format!("grant invoices {}", bank.address);
    assert_contains(&fails(&bank, &get), "not encrypted to this account");
    assert_contains(&fails(&shop, &grant), "private register");

    bank.send_and_wait(&cluster, &split_args("private register"));
    let stored =
        || cluster.run_json(&["ls", &format!("invoices/private/invoices/{id}")])[0]["file"].clone();
    let first = stored();
    run(&shop, &grant);
    assert_eq!(run(&bank, &get), PLAINTEXT_CANARY);
    assert_eq!(find_files_containing(&cluster, PLAINTEXT_CANARY), [""; 0]);

    let disclosure = cluster.path("disclosure");
    let genesis = cluster.devnet_dir().join("genesis").display().to_string();
    run(&bank, &format!("disclose invoices {id} -O {disclosure}"));
    run(&shop, &format!("{grant} --revoke"));
    assert_contains(&fails(&bank, &get), "not encrypted to this account");
    assert_eq!(stored(), first, "the file is immutable");

    run(&shop, &format!("{grant} --rewrite"));
    assert_eq!(run(&bank, &get), PLAINTEXT_CANARY);
    run(&shop, &format!("{grant} --revoke"));
    assert_contains(&fails(&bank, &get), "not encrypted to this account");
    cluster.wait_json(
        &split_args("ls invoices --removed"),
        "expiry",
        WAIT_TIMEOUT,
        |removed| removed[0].is_null(),
    );

    assert_contains(
        &fails(&bank, &format!("purge invoices {id}")),
        "its author or the owner",
    );
    run(&shop, &format!("purge invoices {id}"));
    assert_contains(&fails(&shop, &get), "has been purged");
    cluster.wait_json(
        &split_args("bucket show invoices"),
        "an empty bucket",
        WAIT_TIMEOUT,
        |all| all[0]["objects"] == 0 && all[0]["trash"] == 0,
    );
    assert_eq!(
        cluster.run_json(&split_args("private ls invoices"))[0]["id"],
        id
    );

    let verify = |file: &str| {
        wmall_tests::wmall(&split_args(&format!(
            "--config /nonexistent private verify {file} --genesis {genesis} -O -"
        )))
    };
    assert_eq!(verify(&disclosure).stdout, PLAINTEXT_CANARY.as_bytes());

    let mut altered = std::fs::read(&disclosure).unwrap();
    *altered.last_mut().unwrap() ^= 1;
    assert_contains(
        &String::from_utf8_lossy(&verify(&cluster.write("altered", &altered)).stderr),
        "does not match the commitment",
    );
}

#[test]
#[ignore = "test-all"]
fn pseudonymous_holder_pays_and_votes_once() {
    let cluster = Cluster::up_with(
        &[
            &MINIMAL_CHAIN_OPTIONS[..],
            &["--segment-blocks", "0", "--production"],
        ]
        .concat(),
    );
    let shop = User::operator(&cluster);
    let [issuer, alice, bob, session, second] =
        ["issuer", "alice", "bob", "session", "second"].map(|name| User::sponsored(&cluster, name));
    let sends = |user: &User, command: &str| {
        user.send_and_wait(&cluster, &split_args(&format!("credential {command}")))
    };
    let fails = |user: &User, command: &str| {
        user.run_expecting_failure(&cluster, &split_args(&format!("credential {command}")))
    };

    super::assets::enact_council_subcommand(&cluster, &["permit", &issuer.address]);
    sends(&issuer, "issuer level region");
    let from = &issuer.address;
    let menu = format!("{} menu", shop.address);
    let [gold, iron] = [(&alice, "gold"), (&bob, "iron")].map(|(holder, level)| {
        sends(holder, &format!("apply {from}"));
        // Certify the holder for this week and the next, in case a new week starts during the test.
        for week in ["", " --next-week"] {
            sends(
                &issuer,
                &format!(
                    "certify {} --set level={level} --set region=canary{week}",
                    holder.address
                ),
            );
        }
        cluster.run(&split_args(&format!(
            "credential fetch {from} -O {} --key {}",
            cluster.path(level),
            holder.key
        )));
        format!("enrol {menu} --credential {}", cluster.path(level))
    });

    sends(
        &shop,
        &format!(
            "open menu --issuer {from} --require level=gold --option tea --option rice --allowance 5.00 --budget 50.00"
        ),
    );
    assert_contains(&fails(&session, &iron), "\"gold\" is required");
    assert_contains(&fails(&alice, &gold), "links it to the pseudonym");

    let draft = cluster.path("enrol.draft");
    let shown = cluster.run(&split_args(&format!(
        "-o json credential {gold} --key {} --fee-payer {} --draft {draft}",
        session.key, shop.address
    )));
    assert!(
        [&alice.id().to_string(), &alice.address, "canary"]
            .iter()
            .all(|known| !shown.contains(known)),
        "{shown}"
    );

    cluster.run(&["chain", "draft", "sign", &draft, "--key", &shop.key]);
    wait_for_receipt(&cluster, &cluster.run_json(&["chain", "submit", &draft]));

    // From here on, both session accounts use the same RPC token, which has the role `visitor`.
    let token = cluster.run(&split_args(&format!(
        "chain token {} shared --role visitor",
        cluster.path("net/rpc/tokens")
    )));
    for user in [&session, &second] {
        let config = cluster.signer_config(&["--key", &user.key]);
        std::fs::write(config.replace("client.toml", "rpc.token"), &token).unwrap();
    }

    let visitor = cluster.signer_config(&["--key", &session.key]);
    for user in [&alice, &session] {
        let denied =
            wmall_tests::wmall_fails(&["--config", &visitor, "chain", "account", &user.address]);
        assert_contains(&denied.stderr, "token");
    }
    assert_contains(
        &session.run_expecting_failure(&cluster, &["chain", "transfer", &bob.address, "1"]),
        "token",
    );

    sends(&session, &format!("pay {menu} --amount 2.00"));
    sends(&session, &format!("vote {menu} rice"));
    sends(&second, &gold);
    assert_contains(
        &fails(&second, &format!("vote {menu} tea")),
        "already voted",
    );
    assert_eq!(
        [&session, &second].map(|user| user.balance(&cluster, 0)),
        [300, 0]
    );

    let poll = cluster.run_json(&split_args(&format!("credential show {menu}")));
    assert_eq!(
        (&poll["enrolled"], &poll["votes"]),
        (&1.into(), &[0, 1].into())
    );
}

#[test]
#[ignore = "test-all"]
fn only_parties_and_auditor_see_hidden_amount() {
    const PLAINTEXT_CANARY: u64 = 123_456_789;
    let cluster = Cluster::up_with(
        &[
            &MINIMAL_CHAIN_OPTIONS[..],
            &["--segment-blocks", "0", "--production"],
        ]
        .concat(),
    );
    let alice = User::operator(&cluster);
    let [bob, auditor] = ["bob", "auditor"].map(|name| User::sponsored(&cluster, name));
    let sends = |user: &User, command: &str| {
        user.send_and_wait(&cluster, &split_args(&format!("hidden {command}")))
    };
    let fails = |user: &User, command: &str| {
        user.run_expecting_failure(&cluster, &split_args(&format!("hidden {command}")))
    };
    let hidden = |user: &User| {
        cluster.run_json(&["hidden", "balance", "--key", &user.key])["units"]
            .as_str()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };

    assert_contains(&fails(&alice, "shield 900000000"), "hidden enable");
    sends(&alice, "enable");
    sends(&alice, "shield 900000000");

    let transfer = format!(
        "transfer {} {PLAINTEXT_CANARY} --reference invoice-7",
        bob.address
    );
    assert_contains(&fails(&alice, &transfer), "private register");
    [&bob, &auditor]
        .iter()
        .for_each(|user| drop(user.send_and_wait(&cluster, &split_args("private register"))));

    let [first, retry] = [(); 2].map(|()| sends(&alice, &transfer));
    assert_eq!(
        (&first["id"], [hidden(&alice), hidden(&bob)]),
        (
            &retry["id"],
            [900_000_000 - PLAINTEXT_CANARY, PLAINTEXT_CANARY]
        )
    );

    assert_contains(
        &fails(
            &alice,
            &transfer.replace(&PLAINTEXT_CANARY.to_string(), "5"),
        ),
        "different payment",
    );
    assert_contains(
        &fails(&alice, "unshield 5 --reference invoice-7"),
        "different payment",
    );

    let pattern = |units: u64| {
        format!(
            "{units}|{}",
            String::from_iter(units.to_le_bytes().map(|byte| format!("\\x{byte:02x}")))
        )
    };
    assert!(
        !find_files_containing(&cluster, &pattern(900_000_000)).is_empty(),
        "the search finds a public amount"
    );
    assert_eq!(
        find_files_containing(&cluster, &pattern(PLAINTEXT_CANARY)),
        [""; 0]
    );
    assert!(
        !cluster
            .run(&["-o", "json", "chain", "tx", first["id"].as_str().unwrap()])
            .contains(&PLAINTEXT_CANARY.to_string())
    );

    sends(&bob, "unshield 789");
    assert_contains(
        &fails(&bob, &format!("unshield {PLAINTEXT_CANARY}")),
        "too low",
    );

    let enable = format!("enable --auditor {}", auditor.address);
    assert_contains(&fails(&alice, &enable), "while the pool is empty");
    sends(
        &alice,
        &format!("unshield {}", 900_000_000 - PLAINTEXT_CANARY),
    );
    sends(&bob, &format!("unshield {}", PLAINTEXT_CANARY - 789));
    sends(&alice, &enable);

    let draft = cluster.path("payment.draft");
    assert_contains(&fails(&bob, "shield 5000"), "auditor must sign");
    cluster.run(&split_args(&format!(
        "hidden shield 5000 --draft {draft} --key {}",
        bob.key
    )));
    assert_contains(
        &fails(&alice, &format!("audit {draft} --sign")),
        "this key as its auditor",
    );

    assert_eq!(
        cluster.run_json(&["hidden", "audit", &draft, "--sign", "--key", &auditor.key])["notes"][0]
            ["units"],
        "5000"
    );
    wait_for_receipt(&cluster, &cluster.run_json(&["chain", "submit", &draft]));
    assert_eq!(
        (hidden(&bob), bob.balance(&cluster, 0)),
        (5000, PLAINTEXT_CANARY - 5000)
    );
}

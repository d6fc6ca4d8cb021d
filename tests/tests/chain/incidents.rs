//! Tests incidents that involve several features, on real nodes and through the command line.

use wmall_chain_api::{Bytes, TransactionState};
use wmall_ledger::{Unsigned, encode};

use super::assets::{User, assert_contains, enact_council_decision, enact_council_subcommand};
use super::points::{split_args, start_chain_with_merchants, start_production_style_chain};
use super::*;

/// Starts a follower that all validators allow, and returns its process and its RPC address.
fn start_follower(cluster: &Cluster) -> (ExtraNode, wmall_proto::Address) {
    let home = PathBuf::from(cluster.path("follower"));
    let [listen, rpc] = [(); 2].map(|()| wmall_runtime::ports::free().unwrap());
    let genesis = cluster.devnet_dir().join("genesis");
    let config = home.join("validator.toml").display().to_string();
    std::fs::create_dir(&home).unwrap();
    std::fs::write(&config, format!("name = 'follower'\nlisten = '{listen}'\ngenesis = {genesis:?}\n[rpc]\nlisten = '{rpc}'\n")).unwrap();
    assert!(
        wmall(&["--config", &config, "validator", "init"])
            .status
            .success()
    );

    let key = Hex(KeyFile::load(&home.join("validator.key")).unwrap().public()).to_string();
    for validator in VALIDATORS {
        cluster.reconfigure(validator, |config| {
            wmall_tests::config_section_mut(config, "followers")
                .insert("allow".into(), vec![key.clone()].into());
        });
    }

    (ExtraNode::run(Path::new(&config)), rpc.into())
}

#[test]
#[ignore = "test-all"]
fn follower_relays_lost_transactions_again() {
    let cluster = &start_chain_with_merchants(&["0"]);
    let (_follower, address) = start_follower(cluster);
    cluster.with_observer(|observer| observer.watch_node(address.clone()));
    wait_for_all_validators(cluster, "the follower is connected", |v| {
        is_active(v) && v["followers"][0].is_string()
    });

    // Stop two validators, so that there is no quorum. A validator then packs only a few batches,
    // and keeps further transactions only in memory.
    VALIDATORS[2..]
        .iter()
        .for_each(|validator| cluster.control_node("stop", validator, &[]));

    let chain = chain_client(cluster);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let rpc = runtime.block_on(chain.dial(&address)).unwrap();

    // On a slow machine the follower turns to the second validator, and each packs up to 8 batches.
    let mut ids = Vec::new();
    for _ in 0..28 {
        let key = KeyFile::generate().unwrap();
        let until = wmall_runtime::clock::now_ms() + 600_000;
        let record = Record {
            topic: "relayed".into(),
            data: Vec::new(),
        };
        let signed = key.sign(Unsigned::new(
            &chain.genesis().id(),
            key.account(),
            0,
            until,
            record.body(),
        ));
        ids.extend(
            runtime
                .block_on(rpc.submit(vec![Bytes(encode(&signed))]))
                .unwrap()[0]
                .id,
        );
        wait_until("it is relayed", WAIT_TIMEOUT, || {
            runtime.block_on(rpc.status()).unwrap().pool == 0
        });
    }

    let waiting = |v: &Value| v["pool"].as_u64().unwrap_or(0);
    let status = cluster.run_json_ignoring_exit_code(&["chain", "status"]);
    assert!(
        status["validators"]
            .as_array()
            .unwrap()
            .iter()
            .map(waiting)
            .sum::<u64>()
            > 0,
        "{status}"
    );

    VALIDATORS[..2]
        .iter()
        .for_each(|validator| cluster.control_node("kill", validator, &[]));
    VALIDATORS
        .iter()
        .for_each(|validator| cluster.control_node("start", validator, &[]));
    wait_for_all_validators(cluster, "the chain goes on", is_active);

    cluster.with_observer(|observer| ids.iter().for_each(|id| observer.watch_transaction(*id)));
    for id in ids {
        wait_until("it executes", WAIT_TIMEOUT, || {
            runtime.block_on(rpc.lookup(id)).unwrap().state == TransactionState::Final
        });
    }
    // Until these transactions executed, the observer had no final block to verify.
    assert!(cluster.finish_observing() > 0);

    // The state database is only a cache, so a validator can start with a copy from a peer that is
    // ahead.
    let operator = User::operator(cluster);
    let pay = || operator.send_and_wait(cluster, &["chain", "transfer", &"7".repeat(64), "1"]);
    cluster.control_node("stop", VALIDATORS[3], &[]);
    (0..3).for_each(|_| drop(pay()));
    cluster.control_node("stop", VALIDATORS[2], &[]);
    let [from, to] = [2, 3].map(|at| validator_dir(cluster, VALIDATORS[at]).join("data/state"));
    std::fs::remove_dir_all(&to).unwrap();
    copy_dir(&from, &to);

    VALIDATORS[2..]
        .iter()
        .for_each(|validator| cluster.control_node("start", validator, &[]));
    wait_for_receipt(cluster, &pay());
}

#[test]
#[ignore = "test-all"]
fn recovered_merchant_undoes_theft() {
    let cluster = &start_production_style_chain(&["1"]);
    let [shop, gateway] =
        ["merchant-1", "gateway"].map(|name| User::from_devnet_account(cluster, name));
    let thief = User::sponsored(cluster, "thief");
    let epoch = cluster.run_json(&["chain", "seats"])["epoch"].as_u64();
    let sends = |user: &User, command: &str| user.send_and_wait(cluster, &split_args(command));

    enact_council_subcommand(cluster, &split_args("parameters --set recovery.delay_s=1"));
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the next epoch", |v| v["epoch"].as_u64() > epoch);
    sends(
        &shop,
        "points award --member 7 --points 70 --reference receipt",
    );
    let before = shop.balance(cluster, 1);

    sends(
        &shop,
        &format!(
            "reserve withdraw {} --amount 30 --reference theft",
            gateway.address
        ),
    );
    sends(
        &shop,
        &format!(
            "chain transfer {} --asset POINT --amount 20 --after 1day",
            thief.address
        ),
    );
    sends(
        &shop,
        &format!(
            "points award --to {} --points 900 --reference loot",
            thief.address
        ),
    );

    enact_council_decision(cluster, &split_args("member suspend TEA"));
    gateway.run_expecting_failure(cluster, &split_args("reserve pay 1"));
    thief.run_expecting_failure(
        cluster,
        &split_args(&format!(
            "chain transfer {} --asset TEA --amount 900",
            gateway.address
        )),
    );

    let new_key = cluster.path("recovered");
    cluster.run(&["chain", "key", "new", &new_key, "--account", &shop.address]);
    let shop = User::from_key_file(cluster, new_key);
    enact_council_decision(
        cluster,
        &split_args(&format!(
            "chain recovery decide {} {}",
            shop.address, shop.public_key
        )),
    );
    let positions = || cluster.run_json(&["chain", "positions", &shop.address]);
    cluster.wait_json(
        &["chain", "recovery", "show", &shop.address],
        "the new key",
        WAIT_TIMEOUT,
        |shown| shown["requests"][0].is_null(),
    );

    // One validator learns of the freeze and the new key from its peers, and another from its own blocks.
    for (validator, options) in [(VALIDATORS[3], &["--wipe"][..]), (VALIDATORS[0], &[])] {
        cluster.control_node("kill", validator, &[]);
        std::fs::remove_dir_all(validator_dir(cluster, validator).join("data/state")).unwrap();
        cluster.control_node("start", validator, options);
        wait_for_all_validators(cluster, "it votes again", is_active);
    }
    User::operator(cluster).send_and_wait(cluster, &["chain", "transfer", &gateway.address, "1"]);

    let open = positions();
    assert_eq!(open["is_frozen"], true);
    let all = open["positions"]
        .as_array()
        .unwrap()
        .iter()
        .zip(open["ids"].as_array().unwrap());
    let outgoing = Vec::from_iter(all.filter(|(position, _)| position["is_outgoing"] == true));
    assert_eq!(outgoing.len(), 2, "{open}");

    for (_, id) in outgoing {
        sends(&shop, &format!("chain close {}", id.as_str().unwrap()));
    }
    sends(&shop, "points reverse --sale loot --reference undo");
    enact_council_decision(cluster, &split_args("member resume TEA"));
    assert_eq!(shop.balance(cluster, 1), before);

    // The shop's member secret was derived from its old key. Without that secret, `rotate-secret`
    // can still find a customer's card through the reference of a sales receipt.
    let numbers = cluster.write("numbers", b"7,receipt\r\n8\r\n");
    let secret = cluster.path("secret");
    let rotate = format!(
        "points rotate-secret {numbers} -O {secret} --lost-secret --key {}",
        shop.key
    );
    cluster.run(&split_args(&rotate));
    let balance = format!(
        "points balance --member 7 --member-secret {secret} --key {}",
        shop.key
    );
    assert_eq!(cluster.run_json(&split_args(&balance))["balance"], "70");

    // A second run cannot use the same sales receipt to move the card to a different member number.
    cluster.write("numbers", b"8,receipt\n");
    assert_contains(
        &cluster.run_expecting_failure(&split_args(&rotate)).stderr,
        "\"8\": the card has already moved",
    );

    // A card that was opened under the new member secret cannot be moved by its sales receipt
    // either.
    sends(
        &shop,
        &format!("points award --member 9 --points 5 --reference later --member-secret {secret}"),
    );
    cluster.write("numbers", b"8,later\n");
    assert_contains(
        &cluster.run_expecting_failure(&split_args(&rotate)).stderr,
        "an older receipt",
    );

    // The gateway cannot leave the consortium while it has open positions. Once it is suspended,
    // `reserve show` reports the backing funds that it holds as "out of reach".
    assert_contains(
        &gateway.run_expecting_failure(cluster, &split_args("member leave")),
        "wmall chain positions",
    );
    enact_council_decision(cluster, &["member", "suspend", &gateway.address]);
    assert_contains(&cluster.run(&split_args("reserve show")), "out of reach");
    cluster.wait_json(
        &["health"],
        "health reports the gateway",
        WAIT_TIMEOUT,
        |health| health.to_string().contains("BACKING_UNREACHABLE"),
    );
}

#[test]
#[ignore = "test-all"]
fn early_resume_warns_that_it_unlocks_the_old_key() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let new_key = User::new(cluster, "recovered").public_key;
    enact_council_decision(cluster, &split_args("member suspend TEA"));
    enact_council_decision(
        cluster,
        &["chain", "recovery", "decide", &shop.address, &new_key],
    );

    let council = cluster.signer_config(&["--key", &User::operator(cluster).key]);
    let drafted = wmall(&split_args(&format!(
        "--config {council} member resume TEA --out {}",
        cluster.path("resume")
    )));
    assert!(drafted.status.success(), "{drafted:?}");
    assert_contains(
        &String::from_utf8_lossy(&drafted.stderr),
        "new key applies only at",
    );
}

#[test]
#[ignore = "test-all"]
fn holder_repeats_a_payment_through_one_validator() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let payee = User::new(cluster, "payee");
    let path = cluster.signer_config(&["--key", &shop.key]);
    let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
    config["chain"]["validators"]
        .as_array_mut()
        .unwrap()
        .truncate(1);
    std::fs::write(&path, config.to_string()).unwrap();

    let pay = format!(
        "chain transfer {} --asset POINT --amount 1 --reference once",
        payee.address
    );
    let [first, second] = [(); 2].map(|()| shop.send_and_wait(cluster, &split_args(&pay)));
    assert_eq!(first["id"], second["id"]);
    assert_eq!(payee.balance(cluster, 1), 10_000);
}

#[test]
#[ignore = "test-all"]
fn stranger_submits_a_draft_and_learns_that_its_result_is_hidden() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let payee = User::new(cluster, "payee");
    let stranger = User::new(cluster, "stranger");
    let draft = cluster.path("draft");
    cluster.run(&split_args(&format!(
        "chain transfer {} --asset POINT --amount 1 --key {} --draft {draft}",
        payee.address, shop.key
    )));

    let config = cluster.signer_config(&["--key", &stranger.key]);
    let output = wmall(&["--config", &config, "chain", "submit", &draft]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert!(error.contains("may not see its result"), "{error}");
    assert!(error.contains("do not draft it again"), "{error}");

    wait_until("the payee is paid", WAIT_TIMEOUT, || {
        payee.balance(cluster, 1) == 10_000
    });
}

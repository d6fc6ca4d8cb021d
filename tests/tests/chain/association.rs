//! Elects validators on a chain of real processes under load, and has the new validators decide on
//! a proposal.

use super::assets::{User, assert_contains, enact_council_decision, enact_council_subcommand};
use super::points::{split_args, start_production_style_chain};
use super::*;

/// Starts a node that has no seat, and returns its address.
fn start_candidate(cluster: &Cluster, name: &str) -> (ExtraNode, String) {
    let home = validator_dir(cluster, name);
    let first = cluster
        .address("validator-1")
        .parse::<std::net::SocketAddr>()
        .unwrap();
    std::fs::create_dir(&home).unwrap();
    let address =
        std::net::SocketAddr::new(first.ip(), wmall_runtime::ports::free().unwrap().port())
            .to_string();

    let node = ExtraNode::from_template(
        &cluster.node_config("validator-1"),
        &home.join("validator.toml"),
        |raw| {
            raw.insert("name".into(), name.into());
            raw.insert("listen".into(), address.clone().into());
        },
    );
    (node, address)
}

/// Takes all follower slots of the validators, until the returned runtime is dropped.
fn occupy_follower_slots(cluster: &Cluster) -> tokio::runtime::Runtime {
    const FOLLOWER_SLOT_COUNT: usize = 16;
    for validator in VALIDATORS {
        cluster.reconfigure(validator, |config| {
            wmall_tests::config_section_mut(config, "followers").insert("open".into(), true.into());
        });
    }

    let genesis = chain_client(cluster).genesis().clone();
    let addresses = VALIDATORS.map(|validator| cluster.address(validator).parse().unwrap());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.spawn(async move {
        wmall_chain::occupy_follower_slots(&genesis, &addresses, FOLLOWER_SLOT_COUNT).await
    });

    wait_for_all_validators(cluster, "no follower slot is free", |v| {
        is_active(v) && v["followers"][FOLLOWER_SLOT_COUNT - 1].is_string()
    });
    runtime
}

#[test]
#[ignore = "test-all"]
fn election_skips_down_and_equivocating_winners() {
    let cluster = &start_production_style_chain(&["4", "--equity"]);
    let followers = occupy_follower_slots(cluster);
    let operator = User::operator(cluster);
    let load = TransactionLoad::begin(cluster, 2);

    // Make an election last as long as a term of office. An election is then always open, so no
    // ballot can arrive too late.
    let settings = "--set gov.seats=4 --set gov.turnout_bps=1000 \
                    --set gov.election_s=10 --set gov.term_s=10 --set gov.voting_s=25";
    enact_council_subcommand(cluster, &split_args(&format!("parameters {settings}")));
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the parameters are in force", |status| {
        status["epoch"] == 1
    });
    enact_council_decision(cluster, &["gov", "hand-over"]);

    let [(_fifth, fifth), (_sixth, sixth)] =
        ["validator-5", "validator-6"].map(|name| start_candidate(cluster, name));
    let key_of = |node: &str| {
        validator_dir(cluster, node)
            .join("validator.key")
            .display()
            .to_string()
    };
    let candidates = [
        (
            "arbiter",
            User::new(cluster, "down").key,
            format!("127.0.0.1:{}", wmall_runtime::ports::free().unwrap().port()),
        ),
        (
            "merchant-1",
            key_of("validator-2"),
            cluster.address("validator-2"),
        ),
        ("merchant-2", key_of("validator-5"), fifth),
        ("merchant-3", key_of("validator-6"), sixth),
        (
            "merchant-4",
            key_of("validator-1"),
            cluster.address("validator-1"),
        ),
        (
            "gateway",
            key_of("validator-3"),
            cluster.address("validator-3"),
        ),
    ];

    let members = candidates.map(|(name, key, address)| {
        let member = User::from_devnet_account(cluster, name);
        let file = cluster.path("statement");
        operator.send_and_wait(
            cluster,
            &[
                "chain",
                "transfer",
                &member.address,
                "--asset",
                "WMALL",
                "--amount",
                "100000",
            ],
        );
        cluster.run(&split_args(&format!(
            "gov ready --key {key} --member {} --address {address} --out {file}",
            member.address
        )));
        member.send_and_wait(cluster, &["gov", "stand", &file]);
        member
    });

    // All candidates get the same votes, so they rank in the order in which they stood for
    // election.
    members[0].send_and_wait(
        cluster,
        &[
            &["gov", "elect"],
            &members.each_ref().map(|one| one.address.as_str())[..],
        ]
        .concat(),
    );

    let column = |shown: &Value, field: &str| {
        let all = shown["contenders"].as_array().cloned().unwrap_or_default();
        let of = |member: &User| {
            all.iter()
                .find(|one| one["candidate"]["member"] == serde_json::json!(member.id()))
        };
        members
            .each_ref()
            .map(|member| of(member).map_or(Value::Null, |one| one[field].clone()))
    };
    cluster.wait_json(
        &["gov", "show"],
        "the result is in force",
        WAIT_TIMEOUT,
        |shown| column(shown, "rank")[1] == 2,
    );

    cluster.control_node("stop", "validator-2", &[]);
    let config = cluster.node_config("validator-2");
    let _offender = ExtraNode::start_with_fault(&config, &["equivocates"]);
    cluster.wait_json(
        &["gov", "show"],
        "the four honest winners that run have the seats",
        WAIT_TIMEOUT,
        |shown| {
            column(shown, "has_seat").map(|seat| seat == true)
                == [false, false, true, true, true, true]
        },
    );

    drop(followers);
    assert_eq!(
        cluster.run_json(&["equity", "show"])["supply"],
        "999980000000000",
        "a fifth of the stake is burnt"
    );

    // With a third old validator down, the chain continues only if both new validators vote.
    cluster.control_node("kill", "validator-3", &[]);
    let shop = User::new(cluster, "shop");
    let decision = cluster.path("admission");
    cluster.run(&split_args(&format!(
        "member admit {} --name Cakes --role merchant --deposit 200 --out {decision}",
        shop.address
    )));
    members[2].send_and_wait(
        cluster,
        &["gov", "propose", "--title", "Admit Cakes", &decision],
    );

    std::thread::scope(|scope| {
        members[2..5].iter().for_each(|member| {
            drop(scope.spawn(|| member.send_and_wait(cluster, &split_args("gov vote 1 yes"))))
        });
    });
    cluster.wait_json(
        &split_args("gov proposals 1"),
        "it is executed",
        WAIT_TIMEOUT,
        |shown| shown["stage"] == "executed",
    );
    assert_contains(
        &cluster.run(&split_args("gov proposals 1")),
        "a deposit of 200 POINT",
    );
    assert_contains(&cluster.run(&["member", "ls"]), "Cakes");

    let acknowledged = load.end().1;
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let height =
        operator.send_and_wait(cluster, &["chain", "transfer", &shop.address, "1"])["height"]
            .as_u64()
            .unwrap();

    let mut config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    config.validators.truncate(1);
    let first = runtime
        .block_on(ChainClient::new(&config, WAIT_TIMEOUT).unwrap().any())
        .unwrap();
    let mut blocks = Vec::new();
    while (blocks.len() as u64) < height {
        blocks.extend(
            runtime
                .block_on(first.blocks(blocks.len() as u64 + 1, 100))
                .unwrap(),
        );
    }

    let executed = blocks
        .iter()
        .flat_map(|block| &block.transactions)
        .filter(|id| acknowledged.contains(id));
    assert_eq!(
        (executed.count(), acknowledged.len() > 20),
        (acknowledged.len(), true)
    );
}

//! Tests a chain of real processes whose validators are killed at random under load, halted, wiped, rolled
//! back to an older data directory, and duplicated.

mod account_keys;
pub(crate) mod assets;
mod association;
mod channels;
mod commerce;
mod contracts;
mod equity;
mod evm;
pub(crate) mod explorer;
mod full_disk;
mod incidents;
mod insights;
mod keys;
mod load;
mod mall;
mod payments;
mod planner;
pub(crate) mod points;
mod privacy;
mod protocol;
mod recovery;
mod retail;
pub(crate) mod sdk;
mod shop_day;
mod successor;
pub(crate) mod till;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use wmall_chain_api::{ChainApiClient, Hex, KeyFile, Stage};
use wmall_chain_runtime::records::Record;
use wmall_client::{ChainClient, ClientConfig};
use wmall_rbft_sim::Rng;
use wmall_tests::beside::ExtraNode;
use wmall_tests::faketime::{FakeNodeClocks, NO_OFFSET, is_installed};
use wmall_tests::{Cluster, wait_until, wmall};

use self::load::TransactionLoad;

const WAIT_TIMEOUT: Duration = Duration::from_secs(180);
const VALIDATORS: [&str; 4] = ["validator-1", "validator-2", "validator-3", "validator-4"];

/// Devnet options for four validators and the smallest possible storage cluster.
const MINIMAL_CHAIN_OPTIONS: [&str; 8] = [
    "--metadata",
    "1",
    "--data",
    "1",
    "--scheme",
    "1x",
    "--validators",
    "4",
];

fn start_minimal_chain() -> Cluster {
    Cluster::up_with(&[&MINIMAL_CHAIN_OPTIONS[..], &["--segment-blocks", "0"]].concat())
}

fn chain_client(cluster: &Cluster) -> ChainClient {
    let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();
    ChainClient::new(config.chain.as_ref().unwrap(), Duration::from_secs(60)).unwrap()
}

/// Waits until the status of all four validators satisfies `holds`.
fn wait_for_all_validators(cluster: &Cluster, what: &str, holds: impl Fn(&Value) -> bool) {
    cluster.wait_json(&["chain", "status"], what, WAIT_TIMEOUT, |status| {
        status["validators"]
            .as_array()
            .is_some_and(|all| all.len() == 4 && all.iter().all(&holds))
    });
}

/// Waits until a receipt's block is final on the first validator, which serves the test's queries.
fn wait_for_receipt(cluster: &Cluster, receipt: &Value) {
    let height = receipt["height"].as_u64().unwrap();
    cluster.wait_json(
        &["chain", "status"],
        "the first validator has come as far",
        WAIT_TIMEOUT,
        |status| status["validators"][0]["final_height"].as_u64() >= Some(height),
    );
}

fn is_active(validator: &Value) -> bool {
    validator["state"] == "active" && validator["connected"] == 4
}

/// Asserts that all validators have the same blocks, which contain each acknowledged transaction exactly
/// once.
fn assert_validators_have_same_blocks(cluster: &Cluster, acknowledged: &BTreeSet<Hex>) {
    let height = cluster.run_json_ignoring_exit_code(&["chain", "status"])["final_height"]
        .as_u64()
        .unwrap();
    wait_for_all_validators(cluster, "all have come that far", |v| {
        v["height"].as_u64() >= Some(height)
    });

    let config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut chains = Vec::new();
    for validator in &config.validators {
        let alone = wmall_client::ChainConfig {
            validators: vec![validator.clone()],
            ..config.clone()
        };
        let client = ChainClient::new(&alone, WAIT_TIMEOUT).unwrap();
        chains.push(runtime.block_on(async {
            let client = client.any().await.unwrap();
            let mut blocks = Vec::new();
            while (blocks.len() as u64) < height {
                blocks.extend(client.blocks(blocks.len() as u64 + 1, 100).await.unwrap());
            }
            blocks.truncate(height as usize);
            blocks
        }));
    }

    let hashes = |blocks: &Vec<wmall_chain_api::BlockView>| {
        blocks.iter().map(|b| b.hash).collect::<Vec<_>>()
    };
    assert!(
        chains
            .windows(2)
            .all(|pair| hashes(&pair[0]) == hashes(&pair[1])),
        "the chains differ"
    );

    let mut found = BTreeSet::new();
    for id in chains[0].iter().flat_map(|block| &block.transactions) {
        assert!(found.insert(*id), "{id} was executed twice");
    }
    let lost: Vec<&Hex> = acknowledged.difference(&found).collect();
    assert!(
        lost.is_empty(),
        "{} of {} acknowledged transactions are lost",
        lost.len(),
        acknowledged.len()
    );

    let twice = cluster.run_json(&["chain", "history", "--topic", "equivocation"]);
    assert_eq!(
        twice.as_array().map(Vec::len),
        Some(0),
        "a validator has voted twice: {twice}"
    );
}

#[test]
#[ignore = "test-all"]
fn acknowledged_transactions_execute_once_after_kills() {
    let cluster = start_minimal_chain();
    let load = TransactionLoad::start_with_ack_stage(&cluster, 4, Stage::Ordered);
    let rounds = std::env::var("WMALL_KILLS").map_or(4, |n| n.parse().unwrap());
    let mut random = Rng::new(17);

    for _ in 0..rounds {
        let victim = VALIDATORS[random.random_below(4) as usize];
        // Kill at a random point in a block's processing.
        std::thread::sleep(Duration::from_millis(random.random_below(500)));
        cluster.control_node("kill", victim, &[]);
        cluster.control_node("start", victim, &[]);
        wait_for_all_validators(&cluster, "the victim is back", is_active);
    }

    // Two of four are not a quorum: the chain halts, and resumes automatically when they return.
    cluster.control_node("kill", VALIDATORS[0], &[]);
    cluster.control_node("kill", VALIDATORS[1], &[]);
    let config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    let short_timeout_client = ChainClient::new(&config, Duration::from_secs(3)).unwrap();
    let key = KeyFile::generate().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let body = Record {
        topic: "halted".into(),
        data: Vec::new(),
    }
    .body();
    assert!(
        runtime
            .block_on(short_timeout_client.act(&key, body))
            .is_err(),
        "two of four have decided alone"
    );

    std::thread::scope(|scope| {
        VALIDATORS[..2]
            .iter()
            .for_each(|v| drop(scope.spawn(|| cluster.control_node("start", v, &[]))));
    });
    wait_for_all_validators(&cluster, "the chain goes on", is_active);

    VALIDATORS
        .iter()
        .for_each(|v| cluster.control_node("kill", v, &[]));
    std::thread::scope(|scope| {
        VALIDATORS
            .iter()
            .for_each(|v| drop(scope.spawn(|| cluster.control_node("start", v, &[]))));
    });
    wait_for_all_validators(&cluster, "all come up again", is_active);

    let (_, acknowledged) = load.end();
    assert!(
        acknowledged.len() > 20,
        "{} transactions",
        acknowledged.len()
    );
    assert_validators_have_same_blocks(&cluster, &acknowledged);
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            copy_dir(&entry.path(), &to);
        } else if kind.is_file() {
            // Regular files only, which skips the control socket.
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

fn validator_dir(cluster: &Cluster, validator: &str) -> PathBuf {
    cluster.devnet_dir().join("nodes").join(validator)
}

/// Halts the chain a few blocks after its last stable checkpoint, such that `validator` has voted
/// for each of those blocks. To do so, kills the third validator, so that every quorum needs
/// `validator`, and then freezes `validator`.
fn halt_after_votes_of(cluster: &Cluster, validator: &str) {
    cluster.control_node("kill", VALIDATORS[2], &[]);

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    config.validators.truncate(1);
    let first = ChainClient::new(&config, WAIT_TIMEOUT).unwrap();
    let status = || runtime.block_on(first.statuses()).remove(0).1.unwrap();

    let with_all = status().height;
    let is_between_checkpoints = || {
        let now = status();
        now.final_height > with_all && (1..=5).contains(&(now.height - now.final_height))
    };

    wait_until(
        "the chain halts between two checkpoints",
        WAIT_TIMEOUT,
        || {
            cluster.signal(validator, Signal::CONT);
            wait_until(
                "it is between two checkpoints",
                WAIT_TIMEOUT,
                is_between_checkpoints,
            );
            cluster.signal(validator, Signal::STOP);
            // Wait until the frozen validator's connection is dropped. That happens long after its last
            // votes have taken effect, so the height no longer changes.
            wait_until("it is missed", WAIT_TIMEOUT, || status().connected == 2);
            is_between_checkpoints()
        },
    );
}

#[test]
#[ignore = "test-all"]
fn wiped_stale_or_cloned_validator_never_equivocates() {
    let cluster = start_minimal_chain();
    let load = TransactionLoad::begin(&cluster, 2);
    let victim = VALIDATORS[3];

    // A wiped validator does not vote until a new epoch has made its old votes void.
    cluster.control_node("kill", victim, &[]);
    cluster.control_node("start", victim, &["--wipe"]);
    wait_for_all_validators(&cluster, "it has rejoined", |v| {
        is_active(v) && v["epoch"] == 1
    });

    // After a rollback to an older data directory, the validator has no record of some of its own
    // votes, which its peers still hold.
    let data_dir = validator_dir(&cluster, victim).join("data");
    let older = validator_dir(&cluster, victim).join("older");
    cluster.control_node("stop", victim, &[]);
    copy_dir(&data_dir, &older);
    cluster.control_node("start", victim, &[]);
    wait_for_all_validators(&cluster, "it votes", is_active);
    let height = cluster.run_json_ignoring_exit_code(&["chain", "status"])["final_height"].as_u64();
    wait_for_all_validators(&cluster, "blocks with its votes", |v| {
        v["final_height"].as_u64() > height.map(|h| h + 10)
    });

    halt_after_votes_of(&cluster, victim);
    cluster.control_node("kill", victim, &[]);
    let newest = validator_dir(&cluster, victim).join("newest");
    std::fs::rename(&data_dir, &newest).unwrap();
    std::fs::rename(&older, &data_dir).unwrap();

    let config = validator_dir(&cluster, victim).join("validator.toml");
    let check = |path: &Path| {
        wmall(&[
            "--config",
            &path.display().to_string(),
            "validator",
            "check-config",
        ])
    };
    let key_file = validator_dir(&cluster, victim).join("validator.key");
    assert_eq!(
        [&config, &key_file].map(|path| check(path).status.code()),
        [Some(0), Some(78)]
    );

    let rolled_back = ExtraNode::run(&config);
    wait_until("it waits to rejoin", WAIT_TIMEOUT, || {
        let status = cluster.run_json_ignoring_exit_code(&["chain", "status"]);
        status["validators"][3]["state"] == "rejoining"
    });
    drop(rolled_back);

    // Restore the newest copy, which has all of its votes. Only one validator may rejoin in ten minutes.
    std::fs::remove_dir_all(&data_dir).unwrap();
    std::fs::rename(&newest, &data_dir).unwrap();
    cluster.control_node("start", VALIDATORS[2], &[]);
    cluster.control_node("start", victim, &[]);
    wait_for_all_validators(&cluster, "it votes again", is_active);

    // Duplicated: a second validator runs with a copy of the key and its own data directory.
    let twin = validator_dir(&cluster, "twin");
    std::fs::create_dir(&twin).unwrap();
    std::fs::copy(
        validator_dir(&cluster, victim).join("validator.key"),
        twin.join("validator.key"),
    )
    .unwrap();
    let mut twin = ExtraNode::from_template(&config, &twin.join("validator.toml"), |_| {});
    assert_eq!(twin.wait_for_exit_code(), 5, "{}", twin.log());
    wait_for_all_validators(&cluster, "the first one goes on", is_active);

    let (_, acknowledged) = load.end();
    assert_validators_have_same_blocks(&cluster, &acknowledged);
}

/// A running validator follows a clock change only gradually. A validator that starts with a wrong
/// clock has its proposals rejected, and does not delay the others.
#[test]
#[ignore = "test-all: needs libfaketime"]
fn chain_survives_clocks_an_hour_off() {
    if !is_installed() {
        return;
    }

    let cluster = start_minimal_chain();
    let clocks = FakeNodeClocks::of(&cluster, &VALIDATORS[..2]);
    wait_for_all_validators(&cluster, "all take part", is_active);
    let load = TransactionLoad::begin(&cluster, 2);
    let grows = |what: &str| {
        let height = || {
            cluster.run_json_ignoring_exit_code(&["chain", "status"])["final_height"]
                .as_u64()
                .unwrap_or(0)
        };
        let before = height();
        wait_until(what, WAIT_TIMEOUT, || height() > before + 20);
    };

    clocks.set(VALIDATORS[0], "+1h");
    clocks.set(VALIDATORS[1], "-1h");
    grows("it goes on with two clocks that were set");

    clocks.restart(VALIDATORS[0]);
    grows("it goes on with one that is wrong from the start");
    let is_named = |health: &Value| health.to_string().contains("VALIDATOR_CLOCK_SKEW");
    cluster.wait_json(
        &["health"],
        "the wrong clock is a finding",
        WAIT_TIMEOUT,
        is_named,
    );

    clocks.set(VALIDATORS[0], NO_OFFSET);
    clocks.restart(VALIDATORS[0]);
    let (_, acknowledged) = load.end();
    assert_validators_have_same_blocks(&cluster, &acknowledged);
}

/// Configures a validator's RPC with TLS and tokens for remote users. Returns the path of a client
/// configuration.
fn enable_remote_rpc(cluster: &Cluster, home: &Path, validator: &mut toml::Table) -> String {
    let certified = rcgen::generate_simple_self_signed(vec!["127.0.0.1".into()]).unwrap();
    std::fs::write(home.join("rpc.pem"), certified.cert.pem()).unwrap();
    std::fs::write(home.join("rpc.key"), certified.signing_key.serialize_pem()).unwrap();

    let token = cluster.run(&[
        "chain",
        "token",
        &home.join("tokens").display().to_string(),
        "shop",
    ]);
    std::fs::write(home.join("token"), token).unwrap();

    let port = wmall_runtime::ports::free().unwrap().port();
    let rpc = format!(
        "listen = '127.0.0.1:{port}'\n[access]\ncertificate = 'rpc.pem'\nkey = 'rpc.key'\ntokens = 'tokens'"
    );
    validator.insert("rpc".into(), rpc.parse::<toml::Table>().unwrap().into());

    let mut client: toml::Table = std::fs::read_to_string(cluster.config())
        .unwrap()
        .parse()
        .unwrap();
    let at = home.display();
    let chain = format!(
        "validators = ['127.0.0.1:{port}']\ngenesis = 'genesis'\n[access]\nauthorities = '{at}/rpc.pem'\n\
         token = '{at}/token'"
    );
    client.insert("chain".into(), chain.parse::<toml::Table>().unwrap().into());
    let config = cluster.devnet_dir().join("remote.toml");
    std::fs::write(&config, client.to_string()).unwrap();
    config.display().to_string()
}

#[test]
#[ignore = "test-all"]
fn council_replaces_validator_under_load() {
    let cluster = start_minimal_chain();
    let load = TransactionLoad::begin(&cluster, 2);

    let home = validator_dir(&cluster, "validator-5");
    std::fs::create_dir(&home).unwrap();
    let template = cluster
        .devnet_dir()
        .join("nodes/validator-1/validator.toml");
    let first: std::net::SocketAddr = cluster.address("validator-1").parse().unwrap();
    let address =
        std::net::SocketAddr::new(first.ip(), wmall_runtime::ports::free().unwrap().port())
            .to_string();
    let mut remote = String::new();
    let _fifth = ExtraNode::from_template(&template, &home.join("validator.toml"), |raw| {
        raw.insert("name".into(), "validator-5".into());
        raw.insert("listen".into(), address.clone().into());
        remote = enable_remote_rpc(&cluster, &home, raw);
    });

    // Allow both machines as followers: the new one until it joins the validator set, and the old
    // one after it leaves.
    let fifth = Hex(KeyFile::load(&home.join("validator.key")).unwrap().public());
    let leaving = cluster.run_json(&["chain", "status"])["validators"][0]["key"]
        .as_str()
        .unwrap()
        .to_string();
    for validator in VALIDATORS {
        cluster.reconfigure(validator, |raw| {
            let keys = vec![fifth.to_string(), leaving.clone()];
            wmall_tests::config_section_mut(raw, "followers").insert("allow".into(), keys.into());
        });
        wait_for_all_validators(&cluster, "it is back", is_active);
    }

    // As a follower, the new machine relays transactions to the validators. Its users connect over
    // TLS with a token.
    let note = cluster.write("note", b"from afar");
    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let record = [
        "--config", &remote, "chain", "record", "--key", &key, "--topic", "remote", &note,
    ];
    let mut last = String::new();
    wait_until("it takes a record", WAIT_TIMEOUT, || {
        let sent = wmall_tests::wmall(&record);
        last = String::from_utf8_lossy(&sent.stderr).into_owned();
        sent.status.success()
    });

    // A user's token gives no access to process diagnostics, and the support bundle reports what is missing.
    let bundle = cluster.path("bundle.tar");
    let told = wmall_tests::wmall(&["--config", &remote, "support", "bundle", &bundle]);
    assert!(
        String::from_utf8_lossy(&told.stderr).contains("requires an operator token"),
        "{told:?}"
    );

    std::fs::write(home.join("tokens"), "").unwrap();
    wmall_tests::wmall_fails(&record).expect(77, "denied");

    let council = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let decide = |arguments: &[&str]| {
        let file = cluster.path("decision");
        cluster.run_json(&[&["chain", "council"], arguments, &["--out", &file]].concat());
        let signed = cluster.run_json(&["chain", "council", "sign", "--key", &council, &file]);
        assert_eq!(
            (
                &signed["needed"],
                signed["signed_by"].as_array().unwrap().len()
            ),
            (&Value::from(1), 1)
        );
        let decided = cluster.run_json(&["--timeout", "120s", "chain", "submit", &file]);
        assert_eq!(decided["code"], 0);
        wait_for_receipt(&cluster, &decided);
    };

    decide(&[
        "parameters",
        "--set",
        "max_batches=8",
        "--set",
        "max_batch_bytes=4MiB",
    ]);

    let ready = cluster.path("ready");
    let key = home.join("validator.key").display().to_string();
    cluster.run(&[
        "chain",
        "ready",
        "--key",
        &key,
        "--address",
        &address,
        "--out",
        &ready,
    ]);
    decide(&["seats", "--add", &ready, "--remove", &leaving]);

    wait_until("the new seats", WAIT_TIMEOUT, || {
        let seats = cluster.run_json_ignoring_exit_code(&["chain", "seats"]);
        let all = seats["seats"].as_array().map_or(0, |all| {
            all.iter().filter(|s| s["connected"] == true).count()
        });
        seats["epoch"] == 1 && all == 4
    });
    assert_eq!(
        cluster.run_json(&["chain", "council", "parameters"])["max_batches"],
        8
    );
    wait_until("the old one only watches", WAIT_TIMEOUT, || {
        let status = cluster.run_json_ignoring_exit_code(&["chain", "status"]);
        status["validators"][0]["state"] == "watching"
    });

    // With this validator down, the chain continues only if the new validator votes. The replaced
    // validator relays transactions.
    cluster.control_node("kill", VALIDATORS[1], &[]);
    cluster.run(&["node", "ok-to-stop", VALIDATORS[0]]);
    let config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    let first = wmall_client::ChainConfig {
        validators: config.validators[..1].to_vec(),
        ..config
    };
    let via_replaced = ChainClient::new(&first, WAIT_TIMEOUT).unwrap();
    let key = KeyFile::generate().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let body = Record {
        topic: "relayed".into(),
        data: Vec::new(),
    }
    .body();

    assert_eq!(
        runtime
            .block_on(via_replaced.act(&key, body))
            .unwrap()
            .receipt
            .code,
        0
    );
    cluster.control_node("start", VALIDATORS[1], &[]);

    // The batch size limit is now higher, and the other validators accept such batches.
    let file = cluster.write("long", &wmall_tests::seeded_bytes(3, 3_000_000));
    cluster.run(&["chain", "ingest", "--key", &council, &file]);

    let (_, acknowledged) = load.end();
    assert_validators_have_same_blocks(&cluster, &acknowledged);
}

#[test]
fn cli_transfers_records_and_queries() {
    let cluster = start_minimal_chain();
    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let other = cluster.path("other.key");
    let shown = cluster.run_json(&["chain", "key", "new", &other]);
    let account = shown["account"].as_str().unwrap();

    let done = cluster.run_json(&["chain", "transfer", "--key", &key, account, "250"]);
    assert_eq!(done["code"], 0);
    wait_for_receipt(&cluster, &done);
    let held = cluster.run_json(&["chain", "account", &other]);
    assert_eq!(
        (&held["id"], &held["holdings"][0]["balance"]),
        (&shown["account"], &Value::from(250))
    );

    let file = cluster.write("note", b"a note");
    let recorded = cluster.run_json(&[
        "chain", "record", "--key", &other, "--topic", "notes", &file,
    ]);
    wait_for_receipt(&cluster, &recorded);
    let block = cluster.run_json(&["chain", "block", &recorded["height"].to_string()]);
    assert!(
        block["transactions"]
            .as_array()
            .unwrap()
            .contains(&recorded["id"]),
        "{block}"
    );
    assert_eq!(
        cluster.run_json(&["chain", "tx", recorded["id"].as_str().unwrap()]),
        recorded
    );

    // History by account (sent and received), and by topic.
    let is_indexed = |history: &Value| history.as_array().is_some_and(|entries| entries.len() >= 2);
    cluster.wait_json(
        &["chain", "history", &other],
        "the index has both",
        WAIT_TIMEOUT,
        is_indexed,
    );
    let history = cluster.run_json(&["chain", "history", &other]);
    let ids: Vec<&Value> = history
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| &entry["id"])
        .collect();
    assert_eq!(ids, [&done["id"], &recorded["id"]]);

    let notes = cluster.run_json(&["chain", "history", "--topic", "notes"]);
    assert_eq!(
        (&notes[0]["id"], notes.as_array().unwrap().len()),
        (&recorded["id"], 1)
    );
    assert_eq!(notes[0]["data"], "YSBub3Rl");

    cluster
        .run_expecting_failure(&["chain", "transfer", "--key", &other, account, "251"])
        .expect(1, "no_effect");

    // A delayed transfer is proven as ordered well before it takes effect. The idle chain advances when it is
    // due.
    let later = ["--until", "ordered", "--after", "2s"];
    let placed = cluster.run_json(
        &[
            &["chain", "transfer", "--key", &key, account, "50"],
            &later[..],
        ]
        .concat(),
    );
    assert_eq!(placed["stage"], "ordered");
    wait_until("the units are there", WAIT_TIMEOUT, || {
        cluster.run_json(&["chain", "account", &other])["holdings"][0]["balance"] == 300
    });

    // The account's statement lists every change of its balance. None can be missing, because the
    // hash of the changes matches the hash in the chain's state.
    let statement = cluster.run_json(&["chain", "statement", &other]);
    let changes = statement["changes"].as_array().unwrap().iter();
    let changes: Vec<_> = changes
        .map(|change| (&change["id"], &change["balance"]))
        .collect();
    assert_eq!(
        changes,
        [
            (&done["id"], &Value::from(250)),
            (&placed["id"], &Value::from(300))
        ]
    );
    assert!(
        cluster
            .run(&["chain", "statement", &other])
            .contains("(scheduled transfers)")
    );

    // A key exported with a passphrase imports as the same key.
    let copy = cluster.path("copy");
    let back = cluster.path("back");
    let phrase = cluster.write("phrase", b"horse\n");
    let sealed = ["--passphrase-file", &phrase];
    cluster.run(&[&["chain", "key", "export", &other, &copy], &sealed[..]].concat());
    let imported =
        cluster.run_json(&[&["chain", "key", "import", &copy, &back], &sealed[..]].concat());
    assert_eq!(imported, shown);

    std::fs::write(&phrase, "donkey").unwrap();
    let wrong = cluster.run_expecting_failure(
        &[
            &["chain", "key", "import", &copy, &cluster.path("x")],
            &sealed[..],
        ]
        .concat(),
    );
    wrong.expect(1, "denied");

    cluster
        .run_expecting_failure(&["chain", "tx", account])
        .expect(1, "not_found");
    assert_eq!(
        cluster.run_json(&["chain", "seats"])["seats"]
            .as_array()
            .unwrap()
            .len(),
        4
    );

    create_successor_chain(&cluster, &key);
}

/// A validator that is frozen under load catches up from another validator's snapshot, skipping the blocks
/// that it missed. Its users' transactions still complete.
#[test]
#[ignore = "test-all"]
fn lagging_validator_catches_up_and_serves_users() {
    let often = ["--segment-blocks", "20", "--snapshot-blocks", "20"];
    let cluster = Cluster::up_with(&[&MINIMAL_CHAIN_OPTIONS[..], &often].concat());
    let load = TransactionLoad::begin(&cluster, 12);
    let height = || {
        cluster.run_json(&["chain", "status"])["height"]
            .as_u64()
            .unwrap_or(0)
    };

    for _ in 0..2 {
        cluster.signal("validator-2", Signal::STOP);
        let before = height();
        wait_until("a snapshot is far ahead", WAIT_TIMEOUT, || {
            height() > before + 100
        });
        cluster.signal("validator-2", Signal::CONT);
        wait_for_all_validators(&cluster, "it is back", is_active);
    }

    let (_, acknowledged) = load.end();
    wait_for_all_validators(&cluster, "no transaction waits", |v| {
        is_active(v) && v["pool"] == 0
    });
    assert!(!acknowledged.is_empty());

    // Submit through this validator only.
    let mut config = ClientConfig::load(Path::new(&cluster.config()))
        .unwrap()
        .chain
        .unwrap();
    config.validators = vec![config.validators[1].clone()];
    let alone = ChainClient::new(&config, WAIT_TIMEOUT).unwrap();
    let key = KeyFile::generate().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let body = Record {
        topic: "again".into(),
        data: Vec::new(),
    }
    .body();

    assert_eq!(
        runtime
            .block_on(alone.act(&key, body))
            .unwrap()
            .receipt
            .code,
        0
    );
}

/// Follows the guide to create a successor chain from the last state, as is needed after more than a third of
/// the validators have lost all their data.
pub(crate) fn create_successor_chain(cluster: &Cluster, council: &str) {
    let run = |args: &[&str]| {
        let output = wmall(args);
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    };

    wait_for_all_validators(cluster, "all of it is final", |v| {
        v["final_height"] == v["height"]
    });
    ["validator-1", "validator-2"]
        .iter()
        .for_each(|lost| cluster.control_node("kill", lost, &[]));

    let config = cluster.node_config("validator-3").display().to_string();
    let taken = run(&["--config", &config, "validator", "snapshot"]);
    let last = taken.split_whitespace().next().unwrap();
    let data = Path::new(&config)
        .with_file_name("data")
        .join("snapshots")
        .display()
        .to_string();

    let old = cluster.devnet_dir().join("genesis").display().to_string();
    let new = cluster.path("genesis-2");
    let key = KeyFile::load(Path::new(council)).unwrap();
    let genesis = ["chain", "genesis"];
    let succeed = [
        "new",
        "--dir",
        &new,
        "--successor-of",
        &old,
        "--snapshots",
        &data,
    ];
    run(&[
        &genesis[..],
        &succeed,
        &["--council", &Hex(key.public()).to_string()],
    ]
    .concat());

    for member in 1..=4 {
        let key = cluster.path(&format!("member-{member}"));
        let address = format!("127.0.0.1:{member}");
        run(&["chain", "key", "new", &key]);
        run(&[
            &genesis[..],
            &["add", "--dir", &new, "--key", &key, "--address", &address],
        ]
        .concat());
    }

    let verified = run(&[
        &genesis[..],
        &[
            "verify",
            "--dir",
            &new,
            "--successor-of",
            &old,
            "-o",
            "json",
        ],
    ]
    .concat());
    let verified: Value = serde_json::from_str(&verified).unwrap();
    assert_eq!(verified["begins_behind"].to_string(), last, "{verified}");

    // Verification fails for a genesis that is not the successor of the given chain.
    let other = [
        &genesis[..],
        &["verify", "--dir", &old, "--successor-of", &old],
    ]
    .concat();
    assert_eq!(wmall(&other).status.code(), Some(1));
}

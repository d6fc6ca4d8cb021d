//! A follower in a network namespace that reaches only its two upstreams. Those are followers too, each with
//! one validator as its upstream.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use wmall_chain_api::{Hex, KeyFile};
use wmall_tests::anvil::KillOnDrop;
use wmall_tests::beside::ExtraNode;
use wmall_tests::bridge::Bridge;
use wmall_tests::{Cluster, config_section_mut, wait_until, wmall, wmall_binary_path};

use crate::chain::assets::{User, assert_contains, enact_council_subcommand};
use crate::chain::points::split_args;

const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// A node's configuration, key and address.
struct Node {
    config: PathBuf,
    key: String,
    listen: SocketAddr,
}

fn public_key(config: &Path) -> String {
    let key = KeyFile::load(&config.with_file_name("validator.key")).unwrap();
    Hex(key.public()).to_string()
}

impl Node {
    fn of_validator(cluster: &Cluster, name: &str) -> Self {
        let config = cluster.node_config(name);
        Self {
            key: public_key(&config),
            listen: wmall_chain::Config::load(&config).unwrap().raw.listen,
            config,
        }
    }

    /// Initialises a follower that has no access to the store.
    fn follower(cluster: &Cluster, name: &str, listen: SocketAddr, upstreams: &[&Self]) -> Self {
        let config = PathBuf::from(cluster.path(name)).join("validator.toml");
        let genesis = cluster.devnet_dir().join("genesis");
        let upstream =
            String::from_iter(upstreams.iter().map(|Self { key, listen, .. }| {
                format!("{{ key = '{key}', address = '{listen}' }},")
            }));

        let text = format!(
            "name = '{name}'\nlisten = '{listen}'\ngenesis = {genesis:?}\nupstream = [{upstream}]\n"
        );
        std::fs::create_dir(cluster.path(name)).unwrap();
        std::fs::write(&config, text).unwrap();
        assert!(
            wmall(&["--config", config.to_str().unwrap(), "validator", "init"])
                .status
                .success()
        );

        Self {
            key: public_key(&config),
            config,
            listen,
        }
    }

    fn append_settings(&self, settings: &str) {
        let text = std::fs::read_to_string(&self.config).unwrap();
        std::fs::write(&self.config, text + settings).unwrap();
    }
}

#[test]
#[ignore = "test-all: needs root"]
fn follower_needs_only_one_correct_upstream() {
    if !wmall_tests::skip::unless(
        rustix::process::geteuid().is_root(),
        "network namespaces need root",
    ) {
        return;
    }

    let options =
        "--production --merchants 1 --metadata 1 --data 3 --segment-blocks 10 --snapshot-blocks 10";
    let bridge = Bridge::up(1);
    let cluster = &Cluster::up_with(&split_args(options));
    let validators = ["validator-1", "validator-2"].map(|name| Node::of_validator(cluster, name));
    let address_of = |host, port| match validators[0].listen {
        SocketAddr::V4(_) => SocketAddr::new(bridge.ipv4_address(host).parse().unwrap(), port),
        SocketAddr::V6(_) => SocketAddr::new(bridge.ipv6_address(host).parse().unwrap(), port),
    };

    // Each upstream lists only the node behind it. The other validators know of none of them.
    let edges = [1, 2].map(|number| {
        let listen = address_of(1, 7600 + number);
        let upstream = &validators[usize::from(number) - 1];
        let edge = Node::follower(cluster, &format!("edge-{number}"), listen, &[upstream]);
        cluster.reconfigure(&format!("validator-{number}"), |config| {
            config_section_mut(config, "followers")
                .insert("allow".into(), vec![edge.key.clone()].into());
        });
        edge
    });
    let inner = Node::follower(
        cluster,
        "inner",
        address_of(11, 7600),
        &[&edges[0], &edges[1]],
    );
    inner.append_settings("[rpc]\nlisten = '127.0.0.1:8600'\n");
    for edge in &edges {
        edge.append_settings(&format!("[followers]\nallow = ['{}']\n", inner.key));
    }

    let key = inner.config.with_file_name("validator.key");
    let ready = format!(
        "chain ready --key {} --address h:1 --out {}",
        key.display(),
        cluster.path("ready")
    );
    cluster.assert_refused(&split_args(&ready), 5, "unsafe");

    let operator = User::operator(cluster);
    let payment = format!("chain transfer {} 1", "7".repeat(64));
    let final_height =
        || cluster.run_json_ignoring_exit_code(&["chain", "status"])["final_height"].as_u64();
    while final_height() < Some(25) {
        operator.send_and_wait(cluster, &split_args(&payment));
    }

    let genesis = cluster.devnet_dir().join("genesis");
    let client = format!("[chain]\ngenesis = {genesis:?}\nvalidators = ['127.0.0.1:8600']\n");
    let client = cluster.write("inner/client.toml", client.as_bytes());
    let inside = |arguments: &str| -> Value {
        let mut command = bridge.command(1, wmall_binary_path());
        command.args(["--config", &client, "--timeout", "2m", "-o", "json"]);
        let output = command
            .args(split_args(arguments))
            .stderr(Stdio::inherit())
            .output();
        serde_json::from_slice(&output.unwrap().stdout).unwrap_or_default()
    };
    let wait_for_inner = |what: &str, holds: &dyn Fn(&Value) -> bool| {
        wait_until(what, WAIT_TIMEOUT, || {
            holds(&inside("chain status")["validators"][0])
        })
    };
    let pay_through_inner = || {
        let receipt = inside(&format!("{payment} --key {}", operator.key));
        assert_eq!(receipt["code"], 0, "{receipt}");
    };

    // At first, the only upstream forges a certificate, a snapshot, a file, a checkpoint and blocks.
    let liar = ExtraNode::start_with_fault(&edges[0].config, &["lies"]);
    let mut running = bridge.command(1, wmall_binary_path());
    running
        .arg("--config")
        .arg(&inner.config)
        .args(["validator", "run"]);
    let log = std::fs::File::create(cluster.path("inner/log")).unwrap();
    let _inner = KillOnDrop(running.stderr(log).spawn().unwrap());
    wait_for_inner("it starts from a snapshot", &|status| {
        status["state"] == "watching" && status["first_block"].as_u64() > Some(10)
    });
    pay_through_inner();

    let log = std::fs::read_to_string(cluster.path("inner/log")).unwrap();
    assert_contains(&log, "forged certificate");

    let _second = ExtraNode::run(&edges[1].config);
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_inner("it follows into the next epoch", &|status| {
        status["epoch"] == 1
    });
    wait_until("both upstreams work", WAIT_TIMEOUT, || {
        inside("health") == serde_json::json!([])
    });

    drop(liar);
    pay_through_inner();

    // The follower has no archive, and prunes the blocks that its snapshots do not need.
    let first_block = || inside("chain status")["validators"][0]["first_block"].as_u64();
    let before_pruning = first_block();
    wait_until("the follower prunes", WAIT_TIMEOUT, || {
        operator.send_and_wait(cluster, &split_args(&payment));
        first_block() > before_pruning
    });
    wait_until("health names the upstream", WAIT_TIMEOUT, || {
        let health = inside("health").to_string();
        let cause = format!("{}: not connected: ", edges[0].listen);
        health.contains("UPSTREAM_FAILING") && health.contains(&cause)
    });
}

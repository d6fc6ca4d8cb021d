//! A channel beside the main chain: its sealed archive, its members, and the bridge between the two.

use std::collections::BTreeSet;
use std::path::Path;

use wmall_chain_api::KeyFile;
use wmall_client::{Keyring, ReaderKey, SealKeys};
use wmall_tests::canary::find_files_containing;
use wmall_tests::softhsm::SoftToken;

use super::assets::{User, assert_contains};
use super::points::split_args;
use super::*;

const PLAINTEXT_CANARY: &str = "canary-in-a-channel";

/// Runs commands with one client configuration.
struct ChainCli<'a>(&'a Cluster, String);

impl<'a> ChainCli<'a> {
    fn for_channel(cluster: &'a Cluster) -> Self {
        Self(
            cluster,
            cluster
                .devnet_dir()
                .join("channels/channel-1.toml")
                .display()
                .to_string(),
        )
    }

    fn run_unchecked(&self, command: &str) -> std::process::Output {
        let mut line = format!("--config {} -o json {command}", self.1);
        let own = self.0.signer_config(&split_args(command));
        if own != self.0.config() {
            line = line.replace(&self.0.config(), &own).replace(
                &Self::for_channel(self.0).1,
                &own.replace("client.toml", "channel-1.toml"),
            );
        }
        wmall_tests::wmall(&split_args(&line))
    }

    fn run(&self, command: &str) -> Value {
        let output = self.run_unchecked(command);
        assert!(
            output.status.success(),
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Signs and submits the decision that `draft` writes with --out.
    fn enact_council_decision(&self, draft: &str) {
        let file = self.0.path("decision");
        self.run(&format!("{draft} --out {file}"));
        self.sign_and_submit(&file);
    }

    fn sign_and_submit(&self, file: &str) {
        self.run(&format!(
            "chain council sign {file} --key {}",
            User::operator(self.0).key
        ));
        self.run(&format!("chain submit {file}"));
    }

    /// Waits until the status of one validator satisfies `holds`.
    fn wait_for_validator_status(&self, what: &str, holds: impl Fn(&Value) -> bool) {
        wait_until(what, 2 * WAIT_TIMEOUT, || {
            let all: Value = serde_json::from_slice(&self.run_unchecked("chain status").stdout)
                .unwrap_or_default();
            all["validators"]
                .as_array()
                .is_some_and(|all| all.iter().any(&holds))
        });
    }

    /// Records the canary, and waits until its block is archived. Returns the transaction's id and height.
    fn record_and_archive_canary(&self) -> (String, u64) {
        let file = self.0.write("canary", PLAINTEXT_CANARY.as_bytes());
        let done = self.run(&format!(
            "chain record --topic secrets {file} --key {}",
            User::operator(self.0).key
        ));

        let height = done["height"].as_u64().unwrap();
        self.wait_for_validator_status("the block is archived", |status| {
            status["persisted_height"].as_u64() >= Some(height)
        });
        (done["id"].as_str().unwrap().into(), height)
    }
}

/// Returns the names of a bucket's objects under a prefix.
fn list_object_names(cluster: &Cluster, prefix: &str) -> Vec<String> {
    cluster
        .run_json(&["ls", prefix])
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| entry["name"].as_str().unwrap().into())
        .collect()
}

fn download_object(cluster: &Cluster, object: &str) -> Vec<u8> {
    wmall_tests::wmall(&["--config", &cluster.config(), "get", object, "-O", "-"]).stdout
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn channel_archive_is_sealed_to_its_members() {
    let mut cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 3 --validators 4 --channels 1 --segment-blocks 10 --snapshot-blocks 10 --production",
    ));
    (1..=4).for_each(|number| cluster.control_node("stop", &format!("validator-{number}"), &[]));

    // A token cannot decrypt, so this validator needs the others to pass the archive's key on.
    let token = SoftToken::create(Path::new(&cluster.path("token")));
    let key_file = cluster
        .node_config("channel-1-validator-1")
        .with_file_name("validator.key");
    std::fs::write(&key_file, token.import(&key_file)).unwrap();
    cluster.node_environment = token.environment().into();
    for verb in ["stop", "start"] {
        cluster.control_node(verb, "channel-1-validator-1", &[]);
    }
    let channel = ChainCli::for_channel(&cluster);

    let genesis = cluster
        .devnet_dir()
        .join("channels/channel-1-genesis")
        .display()
        .to_string();
    let verified = channel.run(&format!("chain genesis verify --dir {genesis}"));
    let [long, short] = [0, 1].map(|at| verified["buckets"][at].as_str().unwrap().to_string());
    let (_, early) = channel.record_and_archive_canary();

    // Replace the channel's fourth member with a new member.
    let dir = cluster.path("newcomer");
    let address = wmall_runtime::ports::Ports::new(cluster_ip(&cluster))
        .take()
        .unwrap();
    cluster.run(&split_args(&format!(
        "channel join --genesis {genesis} --dir {dir} --validator newcomer={address}"
    )));
    let mut newcomer = std::process::Command::new(wmall_tests::wmall_binary_path());
    newcomer
        .args(split_args(&format!(
            "--config {dir}/validator.toml validator run --exit-with-parent"
        )))
        .stdin(std::process::Stdio::piped());
    let mut newcomer = newcomer
        .stderr(std::fs::File::create(cluster.path("newcomer.log")).unwrap())
        .spawn()
        .unwrap();
    let newcomer_cli = ChainCli(&cluster, format!("{dir}/client.toml"));
    newcomer_cli
        .wait_for_validator_status("the newcomer runs, and no member serves it", |status| {
            status["height"] == 0
        });

    channel.enact_council_decision(&format!("chain council seats --add {dir}/ready"));
    newcomer_cli.wait_for_validator_status("the newcomer votes", |status| {
        status["seat"].is_u64() && status["state"] == "active"
    });

    let leaver = KeyFile::load(
        &cluster
            .node_config("channel-1-validator-4")
            .with_file_name("validator.key"),
    )
    .unwrap();
    let decision = cluster.path("decision");
    cluster.run(&[
        "channel",
        "leave",
        "channel-1",
        &wmall_ledger::show_key(&leaver.public()),
        "--out",
        &decision,
    ]);
    channel.sign_and_submit(&decision);
    newcomer_cli.wait_for_validator_status("the epoch without the leaver begins", |status| {
        status["validators"] == 4
    });

    let (_, late) = newcomer_cli.record_and_archive_canary();
    assert_eq!(
        cluster.run_json(&split_args("channel ls"))[0]["members"]
            .as_array()
            .unwrap()
            .len(),
        4
    );

    wait_until("a segment has the last record", WAIT_TIMEOUT, || {
        newcomer_cli.record_and_archive_canary();
        list_object_names(&cluster, &format!("{long}/segments/"))
            .iter()
            .any(|name| name.parse::<wmall_archive::ArchiveName>().unwrap().last.0 >= late)
    });

    channel.wait_for_validator_status("the leaver got no block after its epoch", |status| {
        status["name"] == "channel-1-validator-4" && status["height"].as_u64() < Some(late)
    });

    // The validators agreed on one file for each range of blocks.
    let records = list_object_names(&cluster, &format!("{long}/keys/0"));
    let segments = list_object_names(&cluster, &format!("{long}/segments/"));
    let ranges: Vec<wmall_archive::ArchiveName> =
        segments.iter().map(|name| name.parse().unwrap()).collect();
    assert_eq!(
        BTreeSet::from_iter(ranges.iter().map(|name| name.first)).len(),
        segments.len()
    );

    let subject = format!("channel {}", verified["chain"].as_str().unwrap());
    let open = |name: &String| {
        Keyring::read(
            &download_object(&cluster, &format!("{long}/{name}")),
            &subject,
        )
        .unwrap()
        .open::<Vec<(u64, [u8; 32])>>(&ReaderKey::of_validator(&leaver))
    };
    let keys = SealKeys::new(
        records
            .iter()
            .filter_map(open)
            .flatten()
            .map(|(_, secret)| secret),
    );

    let opens = |height| {
        let segment = ranges.iter().find(|name| name.last.0 >= height).unwrap();
        keys.open(&download_object(&cluster, &format!("{long}/{segment}")))
            .is_ok()
    };
    assert_eq!(
        [opens(early), opens(late)],
        [true, false],
        "the leaver reads only its own time"
    );

    let found = find_files_containing(&cluster, PLAINTEXT_CANARY);
    assert!(
        !found.is_empty()
            && found
                .iter()
                .all(|file| file.starts_with("nodes/channel-1-")),
        "{found:?}"
    );

    // With no peer left, the archive is the only source.
    wait_until("a snapshot is archived", WAIT_TIMEOUT, || {
        !list_object_names(&cluster, &format!("{short}/snapshots/")).is_empty()
    });

    newcomer.kill().and_then(|()| newcomer.wait()).unwrap();
    (1..=4).for_each(|number| {
        cluster.control_node("kill", &format!("channel-1-validator-{number}"), &[])
    });
    cluster.control_node("start", "channel-1-validator-1", &["--wipe"]);
    channel.wait_for_validator_status("the wiped validator recovers", |status| {
        status["height_from_archive"].as_u64() >= Some(early)
            && status["height"].as_u64() >= Some(late)
    });
}

fn cluster_ip(cluster: &Cluster) -> std::net::IpAddr {
    let config = wmall_chain::Config::load(&cluster.node_config("validator-1")).unwrap();
    config.raw.listen.ip()
}

#[test]
#[ignore = "test-all"]
fn point_bridges_to_channel_or_is_refunded() {
    let cluster = super::points::start_production_style_chain(&["1", "--channels", "1"]);
    let main = ChainCli(&cluster, cluster.config());
    let side = ChainCli::for_channel(&cluster);
    let [alice, relay] = ["alice", "relay"].map(|name| User::new(&cluster, name));
    let gateway = User::from_devnet_account(&cluster, "gateway");
    let send =
        |from: &ChainCli<'_>, to: &ChainCli<'_>, (payer, payee): (&User, &User), rest: &str| {
            from.run(&format!(
                "bridge send --peer {} {} {rest} --key {}",
                to.1, payee.address, payer.key
            ))
        };

    for chain in [&main, &side] {
        chain.run(&format!(
            "chain allowance grant {} --key {}",
            relay.address,
            User::operator(&cluster).key
        ));
    }

    let relayed = || {
        let done = main.run(&format!(
            "bridge relay --peer {} --key {}",
            side.1, relay.key
        ));
        [&done["delivered"], &done["refunded"]].map(|count| count.as_u64().unwrap())
    };
    let locked = |units: &str| {
        cluster.wait_json(
            &split_args("bridge ls"),
            "the transfers are settled",
            WAIT_TIMEOUT,
            |all| all["peers"][0]["locked"] == units && all["open"][0].is_null(),
        )
    };

    gateway.send_and_wait(
        &cluster,
        &split_args(&format!(
            "reserve attest {} --amount 100 --reference cash-1",
            alice.address
        )),
    );

    main.enact_council_decision(&format!("bridge connect --peer {} --lock POINT", side.1));
    assert_contains(
        &alice.run_expecting_failure(
            &cluster,
            &split_args(&format!(
                "bridge send --peer {} {} 1",
                side.1, alice.address
            )),
        ),
        "bridge connect",
    );

    side.enact_council_decision(&format!(
        "bridge connect --peer {} --vouchers POINT",
        main.1
    ));
    send(&main, &side, (&alice, &alice), "--amount 30");
    assert_eq!(relayed(), [1, 0]);
    locked("300000");

    // When the channel starts a new epoch, the relay must pass that on to the main chain too.
    side.enact_council_decision("chain council seats");
    wait_until("the main chain trusts the next epoch", WAIT_TIMEOUT, || {
        relayed() == [0, 0] && cluster.run_json(&split_args("bridge ls"))["peers"][0]["epoch"] == 1
    });

    send(&side, &main, (&alice, &relay), "--amount 10");
    send(&main, &side, (&alice, &alice), "--amount 5 --ttl 1ms");
    assert_eq!(relayed(), [1, 1]);
    locked("200000");
    assert_eq!(side.run("asset show POINT")["supply"], "200000");
    let point = cluster.run_json(&split_args("asset show POINT"))["id"]
        .as_u64()
        .unwrap();
    assert_eq!(
        [&alice, &relay].map(|user| user.balance(&cluster, point)),
        [700_000, 100_000]
    );

    std::fs::remove_dir_all(cluster.devnet_dir().join("accounts")).unwrap();
    // The channel leaves no file that prevents another devnet from starting in the same directory.
    for command in [
        "down",
        "up --detach --metadata 1 --data 3 --validators 4 --channels 1",
    ] {
        let done = wmall_tests::wmall(&split_args(&format!(
            "devnet {command} --dir {}",
            cluster.devnet_dir().display()
        )));
        assert!(
            done.status.success(),
            "{}",
            String::from_utf8_lossy(&done.stderr)
        );
        assert_eq!(cluster.devnet_dir().exists(), command != "down");
    }
}

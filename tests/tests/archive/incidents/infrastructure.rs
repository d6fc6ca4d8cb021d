//! The steps of the incident model for a validator whose key is in a token, and for a follower that
//! reaches only two upstreams.

use rustix::process::Signal;
use wmall_chain_api::{Hex, KeyFile};
use wmall_tests::beside::ExtraNode;
use wmall_tests::config_section_mut;
use wmall_tests::softhsm::SoftToken;

use super::*;

const TOKEN_VALIDATOR: &str = VALIDATORS[3];
const UPSTREAMS: [&str; 2] = [VALIDATORS[0], TOKEN_VALIDATOR];

pub(super) struct Infrastructure {
    token: SoftToken,
    follower_home: PathBuf,
    follower: Option<ExtraNode>,
    incidents: usize,
}

fn key_path(config: &Path) -> PathBuf {
    config.with_file_name("validator.key")
}

fn public_key(config: &Path) -> String {
    Hex(KeyFile::load(&key_path(config)).unwrap().public()).to_string()
}

fn init_node(config: &Path) {
    let output = wmall(&["--config", config.to_str().unwrap(), "validator", "init"]);
    assert!(output.status.success(), "{output:?}");
}

/// Writes the configurations of the follower, and of a client that knows only the follower.
fn configure_follower(cluster: &Cluster, home: &Path) {
    let upstream = String::from_iter(UPSTREAMS.map(|name| {
        let config = cluster.node_config(name);
        let listen = wmall_chain::Config::load(&config).unwrap().raw.listen;
        format!(
            "{{ key = '{}', address = '{listen}' }},",
            public_key(&config)
        )
    }));
    let [listen, rpc] = [(); 2].map(|()| wmall_runtime::ports::free().unwrap());
    let genesis = cluster.devnet_dir().join("genesis");

    let node = format!(
        "name = 'follower'\nlisten = '{listen}'\ngenesis = {genesis:?}\nupstream = [{upstream}]\n[rpc]\nlisten = '{rpc}'\nindex_blocks = 100000\n"
    );
    let client = format!("[chain]\ngenesis = {genesis:?}\nvalidators = ['{rpc}']\n");
    std::fs::create_dir(home).unwrap();
    std::fs::write(home.join("validator.toml"), node).unwrap();
    std::fs::write(home.join("client.toml"), client).unwrap();
}

impl Infrastructure {
    pub(super) fn install(net: &mut ArchivedChain) -> Self {
        let cluster = &mut net.cluster;
        let follower_home = PathBuf::from(cluster.path("follower"));
        let follower_config = follower_home.join("validator.toml");
        configure_follower(cluster, &follower_home);
        init_node(&follower_config);

        let token = SoftToken::create(Path::new(&cluster.path("token")));
        let key_file = key_path(&cluster.node_config(TOKEN_VALIDATOR));
        std::fs::write(&key_file, token.import(&key_file)).unwrap();
        cluster.node_environment = token.environment().into();

        for upstream in UPSTREAMS {
            cluster.reconfigure(upstream, |config| {
                let allowed = vec![public_key(&follower_config)];
                config_section_mut(config, "followers").insert("allow".into(), allowed.into());
            });
        }

        Self {
            token,
            follower: Some(ExtraNode::run(&follower_config)),
            follower_home,
            incidents: 0,
        }
    }

    fn ask_follower(&self, arguments: &[&str]) -> Value {
        let client = self.follower_home.join("client.toml");
        let options = ["--config", client.to_str().unwrap(), "-o", "json"];
        let output = wmall(&[&options[..], arguments].concat());
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn follower_status(&self) -> Value {
        self.ask_follower(&["chain", "status"])["validators"][0].clone()
    }

    /// Waits until the follower has the last final block, and compares that block's hash.
    pub(super) fn assert_follower_agrees(&self, net: &ArchivedChain) {
        let (height, hash) = net.final_hashes.last_key_value().unwrap();
        wait_until("the follower catches up", WAIT_TIMEOUT, || {
            self.follower_status()["final_height"].as_u64() >= Some(*height)
        });
        self.wait_for_follower_block(*height, hash);
    }

    fn wait_for_follower_block(&self, height: u64, hash: &Value) {
        let mut block = Value::Null;
        wait_until(
            &format!("the follower has block {height}"),
            WAIT_TIMEOUT,
            || {
                block = self.ask_follower(&["chain", "block", &height.to_string()]);
                block["hash"].is_string()
            },
        );
        assert_eq!(&block["hash"], hash, "block {height}");
    }

    /// The follower's `index_blocks` covers the whole chain, whatever it has missed or lost.
    pub(super) fn assert_follower_has_history(&self, net: &ArchivedChain) {
        wait_until("the follower has every record", WAIT_TIMEOUT, || {
            let history =
                self.ask_follower(&["chain", "history", "--topic", "t", "--limit", "1000"]);
            history.as_array().map(Vec::len) >= Some(net.final_hashes.len().min(1000))
        });

        let (height, hash) = net.final_hashes.first_key_value().unwrap();
        self.wait_for_follower_block(*height, hash);
    }

    /// Injects the next incident of a fixed cycle, and returns its name.
    pub(super) fn inject_next_incident(&mut self, net: &mut ArchivedChain) -> &'static str {
        let cycle = ["unplug token", "freeze validators", "wipe follower"];
        let incident = cycle[self.incidents % cycle.len()];
        self.incidents += 1;

        match incident {
            "unplug token" => self.unplug_token(net),
            "freeze validators" => {
                self.restart_follower(net, false);
                self.freeze_validators(net);
            }
            _ => self.restart_follower(net, true),
        }
        net.wait_archived();
        incident
    }

    fn unplug_token(&self, net: &mut ArchivedChain) {
        // While another validator waits to rejoin, the chain would halt without this one.
        let is_at_risk = net.findings().contains_key("CHAIN_AT_RISK");

        self.token.set_present(false);
        net.wait_finding("VALIDATOR_KEY_UNAVAILABLE");
        if !is_at_risk {
            // The validator follows the chain without its key, also after a restart.
            for restarts in [false, true] {
                if restarts {
                    net.cluster.control_node("kill", TOKEN_VALIDATOR, &[]);
                    net.cluster.control_node("start", TOKEN_VALIDATOR, &[]);
                }
                net.submit_record();
                wait_for_validator_status(&net.cluster, TOKEN_VALIDATOR, |v| {
                    v["final_height"].as_u64() >= Some(net.last_final_height())
                });
            }
            self.assert_follower_agrees(net);
        }

        self.token.set_present(true);
        net.wait_for_all_validators(|v| v["state"] != "keyless");
    }

    /// Freezes the two validators that are not upstreams. Their connections stay open for some seconds.
    fn freeze_validators(&self, net: &ArchivedChain) {
        let is_ready = || self.follower_status()["state"] == "watching";
        wait_until("the follower is ready", WAIT_TIMEOUT, is_ready);
        let releases = net.cluster.run_json(&["upgrade", "status"]);
        let mut processes = releases["processes"].as_array().unwrap().iter();
        assert!(
            processes.any(|process| process["name"] == "follower"),
            "{releases}"
        );

        net.cluster.signal(VALIDATORS[1], Signal::STOP);
        let verdict = net
            .cluster
            .run_expecting_failure(&["node", "ok-to-stop", VALIDATORS[2]]);
        verdict.expect(5, "unsafe");

        // The upstreams still respond, but can no longer tell whether the chain has moved on.
        net.cluster.signal(VALIDATORS[2], Signal::STOP);
        wait_until("health reports the follower", WAIT_TIMEOUT, || {
            !is_ready()
                && self
                    .ask_follower(&["health"])
                    .to_string()
                    .contains("NODE_STALE")
        });

        let client = self.follower_home.join("client.toml");
        let read = wmall(&["--config", client.to_str().unwrap(), "chain", "block"]);
        let warning = String::from_utf8_lossy(&read.stderr);
        assert!(warning.contains("results may be old"), "{read:?}");

        for validator in &VALIDATORS[1..3] {
            net.cluster.signal(validator, Signal::CONT);
        }
        wait_until("the follower is ready again", WAIT_TIMEOUT, is_ready);
    }

    fn restart_follower(&mut self, net: &mut ArchivedChain, wipes: bool) {
        let config = self.follower_home.join("validator.toml");
        self.follower = None;
        net.submit_record();

        if wipes {
            // From this height on, the upstreams have pruned the first blocks.
            net.grow_past_height(50);
            std::fs::remove_dir_all(self.follower_home.join("data")).unwrap();
            init_node(&config);
        }
        self.follower = Some(ExtraNode::run(&config));
    }
}

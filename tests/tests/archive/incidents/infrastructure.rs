//! The steps of the incident model for a validator whose key is in a token, and for a follower that
//! reaches only two upstreams.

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
        "name = 'follower'\nlisten = '{listen}'\ngenesis = {genesis:?}\nupstream = [{upstream}]\n[rpc]\nlisten = '{rpc}'\n"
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
        self.ask_follower(&["chain", "status"])["validators"][0].take()
    }

    /// Waits until the follower has the last final block, and compares that block's hash.
    pub(super) fn assert_follower_agrees(&self, net: &ArchivedChain) {
        let (height, hash) = net.final_hashes.last_key_value().unwrap();
        wait_until("the follower catches up", WAIT_TIMEOUT, || {
            self.follower_status()["final_height"].as_u64() >= Some(*height)
        });

        // A follower that has just loaded a snapshot lacks the snapshot's own block.
        if self.follower_status()["first_block"].as_u64() <= Some(*height) {
            let block = self.ask_follower(&["chain", "block", &height.to_string()]);
            assert_eq!(&block["hash"], hash, "block {height}");
        }
    }

    /// Injects the next incident of a fixed cycle, and returns its name.
    pub(super) fn inject_next_incident(&mut self, net: &mut ArchivedChain) -> &'static str {
        let cycle = ["unplug token", "kill follower", "wipe follower"];
        let incident = cycle[self.incidents % cycle.len()];
        self.incidents += 1;

        match incident {
            "unplug token" => self.unplug_token(net),
            _ => self.restart_follower(net, incident == "wipe follower"),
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
            net.submit_record();
            self.assert_follower_agrees(net);
        }

        self.token.set_present(true);
        net.wait_for_all_validators(|v| v["state"] != "keyless");
    }

    fn restart_follower(&mut self, net: &mut ArchivedChain, wipes: bool) {
        let config = self.follower_home.join("validator.toml");
        self.follower = None;
        net.submit_record();

        if wipes {
            std::fs::remove_dir_all(self.follower_home.join("data")).unwrap();
            init_node(&config);
        }
        self.follower = Some(ExtraNode::run(&config));
    }
}

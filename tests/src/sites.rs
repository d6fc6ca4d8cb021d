//! A consortium on a [`Wan`], installed as the guides describe and with default settings. Sites 1 to 3 each have a
//! metadata node, a data node and a validator. Site 4, the office, has only a validator. A node's name ends in its site.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::s3::S3Client;
use crate::wan::{LinkQuality, SITE_NUMBERS, Wan, run_at_site, site_ip};
use crate::{http_get, wait_until, wmall_binary_path};

/// Number of the site that has only a validator, and no metadata node or data node.
pub const OFFICE_SITE: usize = 4;
/// Time limit for the cluster to reach a state.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// The consortium. Its processes are killed on drop.
pub struct MultiSiteCluster {
    /// The network.
    pub wan: Wan,
    directory: TempDir,
    processes: Mutex<BTreeMap<String, Child>>,
}

fn for_each_site_in_parallel(sites: &[usize], work: impl Fn(usize) + Sync) {
    std::thread::scope(|scope| {
        sites
            .iter()
            .for_each(|site| drop(scope.spawn(|| work(*site))))
    });
}

impl MultiSiteCluster {
    /// Starts the store, with the bucket `files`.
    pub fn up(quality: LinkQuality) -> Self {
        let this = Self {
            wan: Wan::up(quality),
            directory: tempfile::tempdir().unwrap(),
            processes: Mutex::default(),
        };

        let nodes = [1, 2, 3].map(|n| {
            format!(
                "--metadata metadata-{n}={0}:7400 --data data-{n}={0}:7500@city-{n}",
                site_ip(n)
            )
        });
        this.run(
            OFFICE_SITE,
            &format!("cluster init --dir net --disk-bytes 4G {}", nodes.join(" ")),
        );

        for_each_site_in_parallel(&[1, 2, 3], |site| {
            for role in ["metadata", "data"] {
                this.run(
                    site,
                    &format!("--config net/nodes/{role}-{site}/{role}-node.toml {role}-node init"),
                );
            }
        });

        for site in 1..=3 {
            let config = format!("net/nodes/metadata-{site}/metadata-node.toml");
            this.append_to_file(
                &config,
                &format!("[dashboard]\nlisten = '127.0.0.1:808{site}'\n"),
            );
            this.start(&format!("metadata-{site}"));
            this.start(&format!("data-{site}"));
        }

        wait_until("a pool is created", WAIT_TIMEOUT, || {
            this.try_run(1, "pool create 3x --scheme 3x --pgs 32")
                .status
                .success()
        });
        this.run(1, "bucket create files");
        this
    }

    /// Returns the path of a file in the directory where commands run.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes a file of random bytes, and returns them.
    pub fn random_file(&self, name: &str, length: usize) -> Vec<u8> {
        let bytes = crate::seeded_bytes(u64::from_le_bytes(wmall_runtime::random::bytes()), length);
        fs::write(self.path(name), &bytes).unwrap();
        bytes
    }

    /// Builds a command of `wmall`, with the operator's configuration.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(wmall_binary_path());
        command
            .current_dir(&self.directory)
            .env("WMALL_CONFIG", "net/client.toml")
            .stdin(Stdio::null());
        command.args(arguments.split_whitespace());
        command
    }

    /// Runs a command at a site.
    pub fn try_run(&self, site: usize, arguments: &str) -> Output {
        run_at_site(site, || self.command(arguments).output().unwrap())
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    pub fn run(&self, site: usize, arguments: &str) -> String {
        let output = self.try_run(site, arguments);
        assert!(
            output.status.success(),
            "{arguments}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).trim().into()
    }

    /// Returns a command's JSON, whatever its exit code.
    pub fn run_json(&self, site: usize, arguments: &str) -> Value {
        serde_json::from_slice(
            &self
                .try_run(site, &format!("-q -o json {arguments}"))
                .stdout,
        )
        .unwrap_or_default()
    }

    /// Starts a node.
    pub fn start(&self, node: &str) {
        let (role, site) = node.split_once('-').unwrap();
        let role = if role.ends_with("data") {
            format!("{role}-node")
        } else {
            role.into()
        };
        self.spawn(
            node,
            site.parse().unwrap(),
            &format!("--config net/nodes/{node}/{role}.toml {role} run"),
        );
    }

    fn spawn(&self, node: &str, site: usize, arguments: &str) {
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(self.path(&format!("{node}.log")))
            .unwrap();
        let mut command = self.command(arguments);
        command.stdout(log.try_clone().unwrap()).stderr(log);

        let child = run_at_site(site, || command.spawn()).unwrap();
        self.processes.lock().unwrap().insert(node.into(), child);
    }

    /// Kills a node.
    pub fn kill(&self, node: &str) {
        let mut child = self.processes.lock().unwrap().remove(node).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Returns the sites of the metadata leader and of its two followers.
    pub fn leader_and_followers(&self) -> [usize; 3] {
        let members = self.run_json(OFFICE_SITE, "status")["members"].clone();
        let leader = members
            .as_array()
            .unwrap()
            .iter()
            .position(|member| member["leader"] == true)
            .unwrap();
        [0, 1, 2].map(|step| (leader + step) % 3 + 1)
    }

    /// Waits until every chunk has all its pieces.
    pub fn wait_repaired(&self, site: usize) {
        wait_until("all chunks are stable", WAIT_TIMEOUT, || {
            let status = self.run_json(site, "status");
            status["tickets"] == 0
                && crate::status::count_chunks_with_grades(
                    &status,
                    &["warning", "danger", "unavailable"],
                ) == 0
        });
    }

    /// Creates a token, and runs the command that joins with it.
    pub fn join(&self, site: usize, token_options: &str, init: &str) {
        let token = self.run(site, &format!("-q node token create {token_options}"));
        let output = run_at_site(site, || {
            self.command(init)
                .env("WMALL_TOKEN", token.lines().last().unwrap())
                .output()
                .unwrap()
        });
        assert!(output.status.success(), "{init}: {output:?}");
    }

    /// Starts a gateway, and returns a caller that may write to `files` from that site.
    pub fn start_gateway(&self, site: usize) -> S3Client {
        let init = format!(
            "gateway init --dir net/nodes/gateway-{site} --listen 127.0.0.1:9000 --ops 127.0.0.1:9001"
        );
        self.join(
            site,
            &format!("--role gateway --name gateway-{site}"),
            &init,
        );
        self.start(&format!("gateway-{site}"));

        self.run(site, "user set app files:write");
        let key = self.run_json(site, "key create --user app");
        run_at_site(site, || {
            wait_until("the gateway listens", WAIT_TIMEOUT, || {
                http_get("127.0.0.1:9000", "/").is_ok()
            })
        });

        let key = ["id", "secret"].map(|field| key[field].as_str().unwrap().to_string());
        S3Client {
            address: "127.0.0.1:9000".into(),
            key: Some(key.into()),
            region: "us-east-1",
        }
    }

    /// Starts an explorer with the mailbox service, and returns its URL at that site.
    pub fn start_mailbox(&self, site: usize) -> &'static str {
        self.run(site, "bucket create mailbox --undelete 0s");
        self.run(
            site,
            "bucket lifecycle set mailbox messages --prefix messages/ --older-than 90d --expire",
        );

        self.join(
            site,
            "--role client --name explorer --scope mailbox:write",
            "user init --dir explorer",
        );
        let operator_config = fs::read_to_string(self.path("net/client.toml")).unwrap();
        self.append_to_file(
            "explorer/client.toml",
            &operator_config[operator_config.find("\n[chain]").unwrap()..],
        );

        let run = "--config explorer/client.toml explorer run --mailbox-bucket mailbox --listen 127.0.0.1:7800";
        self.spawn("explorer", site, run);
        run_at_site(site, || {
            wait_until("the explorer listens", WAIT_TIMEOUT, || {
                http_get("127.0.0.1:7800", "/healthz").is_ok()
            })
        });
        "http://127.0.0.1:7800"
    }

    fn append_to_file(&self, name: &str, text: &str) {
        fs::write(
            self.path(name),
            fs::read_to_string(self.path(name)).unwrap_or_default() + text,
        )
        .unwrap();
    }

    fn init_validator(&self, site: usize) {
        let home = format!("net/nodes/validator-{site}");
        fs::create_dir(self.path(&home)).unwrap();

        let tls = rcgen::generate_simple_self_signed([site_ip(site)]).unwrap();
        self.append_to_file("validators.pem", &tls.cert.pem());
        self.append_to_file(&format!("{home}/rpc.pem"), &tls.cert.pem());
        self.append_to_file(&format!("{home}/rpc.key"), &tls.signing_key.serialize_pem());

        let config = format!(
            "name = 'validator-{site}'\nlisten = '0.0.0.0:7600'\ngenesis = '../../../genesis'\n\
             archive = 'store/client.toml'\nfollowers.allow = []\nrpc.listen = '0.0.0.0:8600'\n\
             rpc.access = {{ certificate = 'rpc.pem', key = 'rpc.key', tokens = '../../../tokens' }}\n"
        );
        self.append_to_file(&format!("{home}/validator.toml"), &config);
        self.run(
            site,
            &format!("--config {home}/validator.toml validator init"),
        );
    }

    /// Starts a chain that is archived in the store, with TLS and a token. `payer.key` holds its only asset.
    pub fn start_chain(&self) {
        self.append_to_file("token", &self.run(OFFICE_SITE, "chain token tokens shop"));
        let payer = self.run_json(OFFICE_SITE, "chain key new payer.key");
        self.run(OFFICE_SITE, "chain key new payee.key");

        let council = wmall_chain_api::Hex(self.load_account_key("payer").public());
        self.run(
            OFFICE_SITE,
            &format!("chain genesis new --dir genesis --archive --council {council}"),
        );

        let asset = format!(
            "assets = [{{ name = 'points', decimals = 2, issuer = {0}, balances = [{{ account = {0}, units = 1000000 }}] }}]",
            payer["account"]
        );
        let file = self.path("genesis/chain.toml");
        fs::write(
            &file,
            fs::read_to_string(&file)
                .unwrap()
                .replace("assets = []", &asset),
        )
        .unwrap();

        for site in SITE_NUMBERS {
            self.init_validator(site);
            let key = format!("net/nodes/validator-{site}/validator.key");
            self.run(
                site,
                &format!(
                    "chain genesis add --dir genesis --key {key} --address {}:7600",
                    site_ip(site)
                ),
            );
        }

        let id = wmall_chain_api::GenesisFiles::new(&self.path("genesis"))
            .load()
            .unwrap()
            .id();
        let bucket = wmall_archive::long_bucket(&id).unwrap();
        self.run(1, &format!("bucket create {bucket} --retain forever"));
        self.run(1, &format!("bucket create {bucket}-short"));

        for_each_site_in_parallel(&SITE_NUMBERS, |site| {
            let token = format!(
                "--role validator --name validator-{site} --scope {bucket}:write --scope {bucket}-short:write"
            );
            self.join(
                site,
                &token,
                &format!("user init --dir net/nodes/validator-{site}/store"),
            );
            self.start(&format!("validator-{site}"));
        });

        let validators = SITE_NUMBERS.map(|site| format!("{}:8600", site_ip(site)));
        let access = "access = { authorities = '../validators.pem', token = '../token' }";
        self.append_to_file(
            "net/client.toml",
            &format!("\n[chain]\ngenesis = '../genesis'\nvalidators = {validators:?}\n{access}\n"),
        );

        self.wait_validators("all validators vote", |status| {
            status["connected"] == 4 && status["state"] == "active"
        });
    }

    /// Waits until the status of each validator has met a condition.
    pub fn wait_validators(&self, what: &str, holds: impl Fn(&Value) -> bool) {
        let mut left = Vec::from_iter(0..SITE_NUMBERS.len());
        wait_until(what, WAIT_TIMEOUT, || {
            let status = self.run_json(OFFICE_SITE, "chain status");
            left.retain(|&index| {
                status["validators"][index]["height"].is_null()
                    || !holds(&status["validators"][index])
            });
            left.is_empty()
        });
    }

    /// Loads the key of `payer` or `payee`.
    pub fn load_account_key(&self, name: &str) -> wmall_chain_api::KeyFile {
        wmall_chain_api::KeyFile::load(&self.path(&format!("{name}.key"))).unwrap()
    }

    /// Makes a transfer, and returns the height at which it is final.
    pub fn pay(&self, site: usize) -> u64 {
        let payee = self.load_account_key("payee").account().address();
        let sent = self.run(
            site,
            &format!("-o json chain transfer --key payer.key {payee} 1"),
        );
        serde_json::from_str::<Value>(&sent).unwrap()["height"]
            .as_u64()
            .unwrap()
    }
}

impl Drop for MultiSiteCluster {
    fn drop(&mut self) {
        for (node, mut child) in std::mem::take(
            self.processes
                .get_mut()
                .unwrap_or_else(|error| error.into_inner()),
        ) {
            let _ = child.kill();
            let _ = child.wait();

            if std::thread::panicking() {
                let log = fs::read_to_string(self.path(&format!("{node}.log"))).unwrap_or_default();
                let lines = Vec::from_iter(log.lines());
                eprintln!(
                    "--- {node}\n{}",
                    lines[lines.len().saturating_sub(15)..].join("\n")
                );
            }
        }
    }
}

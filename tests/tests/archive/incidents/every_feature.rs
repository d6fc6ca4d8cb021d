//! Takes one cluster that uses every feature through the procedures of docs/guides/recover-metadata.md.

use wmall_tests::s3::S3Client;

use super::*;

const SAMPLE_CONTENT: &str = "precious";

struct FullDeployment {
    net: ArchivedChain,
    s3: S3Client,
    /// The ids of the private records.
    records: Vec<String>,
}

impl FullDeployment {
    /// Runs a command in the test's directory, with the first merchant's key.
    fn try_run(&self, command: &str) -> Result<String, String> {
        let mut program = Command::new(wmall_tests::wmall_binary_path());
        program
            .current_dir(self.net.cluster.path(""))
            .args(["-q", "--timeout", "60s"])
            .args(command.split(' '));
        let output = program
            .env("WMALL_CONFIG", "net/client.toml")
            .env("WMALL_KEY", "net/accounts/merchant-1.key")
            .output()
            .unwrap();

        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_string();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stderr))
        }
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        self.try_run(command)
            .unwrap_or_else(|error| panic!("{command}: {error}"))
    }

    fn up() -> Self {
        let options =
            "--data 3 --scheme 3x --scheme rs:2+1 --pgs 16 --merchants 1 --channels 1 --gateway";
        let net = ArchivedChain::up(3, &Vec::from_iter(options.split(' ')));
        net.cluster.write("file", SAMPLE_CONTENT.as_bytes());
        let mut site = Self {
            s3: S3Client::with_devnet_key(&net.cluster, "gateway-1"),
            net,
            records: Vec::new(),
        };

        for command in [
            "bucket create web --pool rs-2-1",
            "bucket set web --public",
            "bucket create orders --sealed",
            "put file orders/first",
            "bucket create invoices --undelete 0s",
            "private create invoices --bucket invoices",
            "chain key new bank.key",
            "private register --key bank.key",
        ] {
            site.run(command);
        }

        site.s3.put("/web/page", SAMPLE_CONTENT.as_bytes());
        site.records.push(site.run("private put invoices file"));
        site
    }

    fn bank_account(&self) -> String {
        self.net
            .cluster
            .run_json(&["chain", "key", "show", &self.net.cluster.path("bank.key")])["account"]
            .as_str()
            .unwrap()
            .into()
    }

    fn wait_for_gateway(&self, status: u16) {
        wait_until("the gateway follows", WAIT_TIMEOUT, || {
            [&self.s3, &self.s3.anonymous()]
                .iter()
                .all(|caller| caller.call("GET /web/page").status == status)
        });
    }

    fn wait_stable(&self) {
        self.net
            .cluster
            .wait_status("the disks are verified", WAIT_TIMEOUT, |status| {
                wmall_tests::status::count_chunks_with_grades(status, &["unavailable", "danger"])
                    == 0
            });
    }

    fn rebuild_metadata(&self, options: &str) {
        self.net
            .control_nodes_concurrently("stop", &self.net.metadata_nodes);

        // If the cluster map was changing at the stop, each data node can have another version. The guide
        // then has the operator choose one.
        let rebuild = format!(
            "meta rebuild metadata.snap --data data-1={}{options}",
            self.net.cluster.address("data-1")
        );
        if let Err(error) = self.try_run(&rebuild) {
            assert!(error.contains("--map-of"), "{error}");
            self.run(&format!("{rebuild} --map-of data-2"));
        }

        self.net.restore_metadata();
        self.wait_stable();
    }

    fn assert_records_and_chains(&mut self) {
        for id in &self.records {
            assert_eq!(
                self.run(&format!("private get invoices {id} -O - --key bank.key")),
                SAMPLE_CONTENT
            );
        }

        self.net.grow_past_height(self.net.last_final_height());
        let channel = "--config net/channels/channel-1.toml chain";
        self.run(&format!(
            "{channel} transfer {} 1 --key net/accounts/operator.key",
            self.bank_account()
        ));

        self.net.allow_deletion();
        self.net.assert_final_blocks_are_readable();
        wait_until("the channel's archive is whole", WAIT_TIMEOUT, || {
            let status: Value = serde_json::from_str(
                &self
                    .try_run(&format!("-o json {channel} status"))
                    .unwrap_or_default(),
            )
            .unwrap_or_default();
            status["validators"].as_array().is_some_and(|all| {
                all.iter()
                    .all(|one| one["persisted_height"] == one["height"])
            })
        });
    }

    fn review_access(&self) {
        self.net.wait_finding("ACCESS_HELD");
        self.wait_for_gateway(403);
        assert!(self.run("meta allow-access --dry-run").contains("PUBLIC"));
        self.run("meta allow-access");
        self.wait_for_gateway(200);
        assert!(!self.net.findings().contains_key("ACCESS_HELD"));
    }
}

#[test]
#[ignore = "test-all"]
fn every_feature_survives_each_recovery() {
    let mut site = FullDeployment::up();
    site.net.cluster.create_user("admin", "mallory", &[]);
    site.net.back_up_metadata();
    std::fs::copy(
        site.net.cluster.path("metadata.snap"),
        site.net.cluster.path("backup.snap"),
    )
    .unwrap();

    site.run("node revoke mallory");
    site.run(&format!("private grant invoices {}", site.bank_account()));
    site.records
        .push(site.run("private put invoices file --key bank.key"));
    site.run("seal rotate orders");
    let newer = site.run("put file orders/second");
    let read_newer = format!("get {newer} --keys-of orders -O -");
    site.net.grow_past_height(60);
    let is_revoked = |site: &FullDeployment| {
        site.try_run("--config mallory/client.toml user ls")
            .is_err_and(|error| error.contains("denied"))
    };

    // A disk and a validator are lost.
    site.net.cluster.wipe_data_node("data-1");
    site.net.cluster.control_node("kill", "validator-4", &[]);
    site.net
        .cluster
        .control_node("start", "validator-4", &["--wipe"]);
    site.wait_stable();
    site.assert_records_and_chains();

    // Restore the metadata twice: first from the backup alone, and then including the files that
    // were stored after the backup.
    site.net.restore_metadata();
    site.wait_stable();
    assert!(is_revoked(&site));
    assert_eq!(
        site.run(&format!("private get invoices {} -O -", site.records[0])),
        SAMPLE_CONTENT
    );
    assert!(site.try_run(&format!("get {newer} -O -")).is_err());

    site.rebuild_metadata(" --backup backup.snap");
    assert!(is_revoked(&site));
    site.review_access();
    site.run("seal restore orders");
    assert_eq!(
        [site.run("get orders/first -O -"), site.run(&read_newer)],
        [SAMPLE_CONTENT; 2]
    );
    site.run("private recover invoices --files metadata.files");
    site.assert_records_and_chains();

    // The one surviving metadata node becomes the only member.
    site.net
        .control_nodes_concurrently("stop", &site.net.metadata_nodes);
    site.run("--config net/nodes/metadata-1/metadata-node.toml meta recover --from-survivor --yes");
    site.net.metadata_nodes.truncate(1);
    let path = site.net.cluster.node_config("metadata-1");
    let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
    config["members"].as_array_mut().unwrap().truncate(1);
    std::fs::write(path, config.to_string()).unwrap();

    site.net
        .control_nodes_concurrently("start", &site.net.metadata_nodes);
    site.wait_stable();
    site.review_access();
    site.assert_records_and_chains();

    // The metadata is rebuilt without a backup.
    let buckets = site.net.cluster.run_json(&["bucket", "ls"]);
    let users = site.net.cluster.run_json(&["user", "ls"]);
    site.rebuild_metadata("");
    wait_until("the level is raised", WAIT_TIMEOUT, || {
        site.try_run("upgrade finalize").is_ok()
    });
    site.run("user grants on");

    for bucket in buckets.as_array().unwrap() {
        let name = bucket["name"].as_str().unwrap().parse().unwrap();
        let retention = if wmall_archive::is_long_bucket(&name) {
            " --retain forever"
        } else {
            ""
        };
        site.run(&format!("bucket create {name}{retention}"));
    }

    for user in users.as_array().unwrap() {
        let scopes = Vec::from_iter(
            user["scopes"]
                .as_array()
                .unwrap()
                .iter()
                .filter_map(Value::as_str),
        );
        site.run(
            format!(
                "user set {} {}",
                user["name"].as_str().unwrap(),
                scopes.join(" ")
            )
            .trim(),
        );
    }

    site.run("seal restore orders");
    assert_eq!(site.run(&read_newer), SAMPLE_CONTENT);
    site.run("private recover invoices --files metadata.files");
    site.assert_records_and_chains();
    assert!(is_revoked(&site));

    // All validators are restored from old copies.
    site.net.back_up_validators();
    site.net.grow_past_height(site.net.last_final_height() + 20);
    site.net.roll_back(&VALIDATORS);
    site.net.wait_until_archive_is_adopted();
    site.net.wait_finding("CHAIN_STOPPED");
    site.net.resume();
    site.assert_records_and_chains();

    crate::chain::create_successor_chain(
        &site.net.cluster,
        &site.net.cluster.path("net/accounts/operator.key"),
    );
}

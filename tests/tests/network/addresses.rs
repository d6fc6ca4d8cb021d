//! Tests address changes: host names that resolve to new addresses, a network renumbered while the cluster
//! was down, and a leader at an address that no client configuration lists.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use wmall_tests::bridge::Bridge;
use wmall_tests::{Cluster, role_of, seeded_bytes, wait_until, wmall, wmall_binary_path};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const METADATA_NODES: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];
const DATA_NODES: [&str; 3] = ["data-1", "data-2", "data-3"];
/// Shell script that runs a program with the file `$0` mounted over `/etc/hosts`.
const RUN_WITH_HOSTS_FILE_SCRIPT: &str = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
const PORT: u16 = 7400;

/// A node on its own simulated machine.
struct Node {
    machine: usize,
    /// Host number. The node's name resolves to IPv6 if this is even, and to IPv4 otherwise.
    host: usize,
    process: Option<Child>,
}

/// A cluster whose configuration files use only host names, never IP addresses.
struct HostnameCluster {
    directory: TempDir,
    bridge: Bridge,
    nodes: BTreeMap<&'static str, Node>,
}

impl HostnameCluster {
    fn up() -> Self {
        let node = |(name, machine)| {
            (
                name,
                Node {
                    machine,
                    host: 10 + machine,
                    process: None,
                },
            )
        };
        let nodes: BTreeMap<_, _> = METADATA_NODES
            .into_iter()
            .chain(DATA_NODES)
            .zip(1..)
            .map(node)
            .collect();
        let [founders @ .., joiner] = DATA_NODES;
        let mut this = Self {
            directory: tempfile::tempdir().unwrap(),
            bridge: Bridge::up(nodes.len()),
            nodes,
        };

        let net = this.cluster_directory().display().to_string();
        let mut args = vec!["cluster".to_string(), "init".into(), "--dir".into(), net];
        args.extend(
            METADATA_NODES
                .iter()
                .flat_map(|name| ["--metadata".into(), name_and_address_arg(name)]),
        );
        args.extend(founders.iter().flat_map(|name| {
            [
                "--data".into(),
                format!("{}@{name}", name_and_address_arg(name)),
            ]
        }));
        let output = wmall(&args.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );

        this.write_hosts("");
        for name in METADATA_NODES.iter().chain(&founders) {
            let output = this.run(&["--config", &this.config_of(name), role_of(name), "init"]);
            assert!(
                output.status.success(),
                "{}",
                String::from_utf8_lossy(&output.stderr)
            );
        }

        METADATA_NODES
            .iter()
            .chain(&founders)
            .for_each(|name| this.start(name));
        this.join(joiner);
        this.wait_for_data_nodes();
        this.run_client(&["pool", "create", "3x", "--scheme", "3x", "--pgs", "64"]);
        this
    }

    /// Adds a data node with a join token, which also contains host names.
    fn join(&mut self, name: &'static str) {
        let token_output = self.run_client(&["node", "token", "create", "--role", "data"]);
        let home = self
            .cluster_directory()
            .join("nodes")
            .join(name)
            .display()
            .to_string();
        let listen = format!("[::]:{PORT}");
        let advertise = format!("{name}.wmall.test:{PORT}");
        let init = [
            "data-node",
            "init",
            "--join",
            token_output.lines().last().unwrap(),
            "--dir",
            &home,
        ];
        let node_options = [
            "--name",
            name,
            "--zone",
            name,
            "--listen",
            &listen,
            "--advertise",
            &advertise,
        ];

        let joined = self
            .build_command(
                Some(self.nodes[name].machine),
                &[&init[..], &node_options].concat(),
            )
            .output()
            .unwrap();
        assert!(
            joined.status.success(),
            "{}",
            String::from_utf8_lossy(&joined.stderr)
        );
        self.start(name);
    }

    fn cluster_directory(&self) -> PathBuf {
        self.directory.path().join("net")
    }

    fn config_of(&self, name: &str) -> String {
        self.cluster_directory()
            .join("nodes")
            .join(name)
            .join(format!("{}.toml", role_of(name)))
            .display()
            .to_string()
    }

    /// Writes the hosts file: the lines in `first`, then each node's current address.
    fn write_hosts(&self, first: &str) {
        let ip = |host: usize| {
            if host.is_multiple_of(2) {
                self.bridge.ipv6_address(host)
            } else {
                self.bridge.ipv4_address(host)
            }
        };
        let line = |(name, node): (&&str, &Node)| format!("{} {name}.wmall.test\n", ip(node.host));
        let lines: String = self.nodes.iter().map(line).collect();
        // Overwrite in place, because the file is bind-mounted in every process.
        std::fs::write(
            self.directory.path().join("hosts"),
            format!("127.0.0.1 localhost\n{first}{lines}"),
        )
        .unwrap();
    }

    /// Builds a `wmall` command that uses the test's hosts file, on a simulated machine or on this one.
    fn build_command(&self, machine: Option<usize>, args: &[&str]) -> Command {
        let mut command = machine.map_or_else(
            || Command::new("unshare"),
            |on| self.bridge.command(on, "unshare"),
        );
        command
            .args(["--mount", "sh", "-c", RUN_WITH_HOSTS_FILE_SCRIPT])
            .arg(self.directory.path().join("hosts"));
        command
            .arg(wmall_binary_path())
            .args(args)
            .stdin(Stdio::null());
        command
    }

    fn run(&self, args: &[&str]) -> Output {
        self.build_command(None, args).output().unwrap()
    }

    /// Runs a client command that must succeed, and returns its trimmed output.
    fn run_client(&self, args: &[&str]) -> String {
        let config = self
            .cluster_directory()
            .join("client.toml")
            .display()
            .to_string();
        let output = self.run(&[&["--config", &config, "-q", "--timeout", "30s"], args].concat());
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).trim().to_string()
    }

    fn status(&self) -> Option<Value> {
        let config = self
            .cluster_directory()
            .join("client.toml")
            .display()
            .to_string();
        let output = self.run(&[
            "--config",
            &config,
            "-q",
            "-o",
            "json",
            "--timeout",
            "5s",
            "status",
        ]);
        serde_json::from_slice(&output.stdout).ok()
    }

    fn start(&mut self, name: &'static str) {
        let log = self.directory.path().join(format!("{name}.log"));
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(log)
            .unwrap();

        let config = self.config_of(name);
        let mut command = self.build_command(
            Some(self.nodes[name].machine),
            &["--config", &config, role_of(name), "run"],
        );
        let child = command
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        self.nodes.get_mut(name).unwrap().process = Some(child);
    }

    fn kill(&mut self, name: &str) {
        let mut child = self.nodes.get_mut(name).unwrap().process.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Assigns new addresses to a node's machine.
    fn assign_new_addresses(&mut self, name: &str, host: usize) {
        let node = self.nodes.get_mut(name).unwrap();
        node.host = host;
        self.bridge.reassign_addresses(node.machine, host);
        self.write_hosts("");
    }

    fn leader(&self) -> String {
        let mut found = None;
        wait_until("a member leads", WAIT_TIMEOUT, || {
            found = self
                .status()
                .and_then(|status| leader_name_in_status(&status));
            found.is_some()
        });
        found.unwrap()
    }

    /// Kills and restarts each leader until `name` is elected.
    fn make_leader(&mut self, name: &str) {
        let deadline = Instant::now() + WAIT_TIMEOUT * 2;
        while let Some(other) = Some(self.leader()).filter(|other| other != name) {
            assert!(Instant::now() < deadline, "{name} never leads");
            let other = METADATA_NODES
                .into_iter()
                .find(|member| *member == other)
                .unwrap();
            self.kill(other);
            wait_until("another one leads", WAIT_TIMEOUT, || {
                self.status()
                    .and_then(|s| leader_name_in_status(&s))
                    .is_some_and(|name| name != other)
            });
            self.start(other);
        }
        self.wait_for_data_nodes();
    }

    /// Replaces a member with a new one of the same name, with Raft ID `new` and a different address.
    fn replace_member(&mut self, name: &'static str, old: u64, new: u64, host: usize) {
        self.kill(name);
        self.run_client(&["meta", "member", "rm", &old.to_string()]);
        std::fs::remove_dir_all(
            self.cluster_directory()
                .join("nodes")
                .join(name)
                .join("data"),
        )
        .unwrap();
        self.assign_new_addresses(name, host);

        let path = self.config_of(name);
        let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        config.insert("join".into(), true.into());
        let members = config["members"].as_array_mut().unwrap();
        let own = members
            .iter_mut()
            .find(|member| member["name"].as_str() == Some(name))
            .unwrap();
        own.as_table_mut()
            .unwrap()
            .insert("id".into(), (new as i64).into());
        // Change the port too, so that the address in the other configuration files is dead.
        let elsewhere = format!("{name}.wmall.test:{}", PORT + 50);
        own["address"] = elsewhere.clone().into();
        config.remove("advertise");
        config["listen"] = format!("[::]:{}", PORT + 50).into();
        std::fs::write(&path, config.to_string()).unwrap();

        let output = self.run(&["--config", &path, role_of(name), "init"]);
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        self.start(name);
        self.run_client(&[
            "meta",
            "member",
            "add",
            &format!("{name}={elsewhere}"),
            "--id",
            &new.to_string(),
        ]);
    }

    fn wait_for_data_nodes(&self) {
        wait_until("every data node answers", WAIT_TIMEOUT, || {
            let up = |n: &&Value| {
                n["state"] == "up" && n["silent_ms"].as_u64().is_some_and(|ms| ms < 2500)
            };
            self.status().is_some_and(|s| {
                s["nodes"].as_array().unwrap().iter().filter(up).count() == DATA_NODES.len()
            })
        });
    }

    /// Puts a file with `--ack all` and reads it back.
    fn assert_round_trip(&self, seed: u64) {
        let file = self.directory.path().join("in");
        let content = seeded_bytes(seed, 300_000);
        std::fs::write(&file, &content).unwrap();
        let cid = self.run_client(&["put", "--ack", "all", &file.display().to_string()]);

        let out = self.directory.path().join("out").display().to_string();
        self.run_client(&["get", &cid, "-O", &out]);
        assert!(std::fs::read(out).unwrap() == content);
    }
}

impl Drop for HostnameCluster {
    fn drop(&mut self) {
        for node in self.nodes.values_mut() {
            if let Some(mut child) = node.process.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }
}

/// Returns `NAME=ADDRESS` for a node, as the CLI expects it.
fn name_and_address_arg(name: &str) -> String {
    format!("{name}={name}.wmall.test:{PORT}")
}

fn leader_name_in_status(status: &Value) -> Option<String> {
    let leads = status["members"]
        .as_array()?
        .iter()
        .find(|m| m["leader"] == true)?;
    Some(leads["name"].as_str()?.to_string())
}

#[test]
#[ignore = "test-all: needs root"]
fn host_names_follow_address_changes() {
    if !wmall_tests::power::is_root() {
        return;
    }

    let mut cluster = HostnameCluster::up();
    cluster.assert_round_trip(1);

    // A running data node and a running member switch address family. Then that member becomes the leader.
    for (name, host) in [("data-2", 52), ("metadata-2", 41)] {
        cluster.assign_new_addresses(name, host);
        cluster.wait_for_data_nodes();
        cluster.assert_round_trip(host as u64);
    }
    cluster.make_leader("metadata-2");
    cluster.assert_round_trip(3);

    // A replacement member at a new address becomes the leader. Clients find it despite stale configurations.
    cluster.replace_member("metadata-3", 3, 4, 43);
    cluster.make_leader("metadata-3");
    cluster.assert_round_trip(5);

    // Renumber all nodes while the whole cluster is down.
    let all: Vec<&'static str> = METADATA_NODES.into_iter().chain(DATA_NODES).collect();
    all.iter().for_each(|name| cluster.kill(name));
    all.iter()
        .enumerate()
        .for_each(|(i, name)| cluster.assign_new_addresses(name, 100 + i));
    all.iter().for_each(|name| cluster.start(name));
    cluster.wait_for_data_nodes();
    cluster.assert_round_trip(4);
    let log = std::fs::read_to_string(cluster.directory.path().join("data-1.log")).unwrap();
    assert!(
        log.contains("does not match the cluster's member list"),
        "its file has the old port: {log}"
    );

    // Each name also resolves to a dead address, which is tried first.
    let dead =
        |name: &&'static str| format!("{} {name}.wmall.test\n", cluster.bridge.ipv6_address(200));
    cluster.write_hosts(&all.iter().map(dead).collect::<String>());
    cluster.assert_round_trip(5);

    // The names no longer resolve.
    std::fs::write(
        cluster.directory.path().join("hosts"),
        "127.0.0.1 localhost\n",
    )
    .unwrap();
    let config = cluster
        .cluster_directory()
        .join("client.toml")
        .display()
        .to_string();
    let begun = Instant::now();
    let lost = cluster.run(&["--config", &config, "-q", "--timeout", "5s", "status"]);
    let told = String::from_utf8_lossy(&lost.stderr).into_owned();
    assert_eq!(lost.status.code(), Some(69), "{told}");
    assert!(
        told.contains("metadata-1.wmall.test") && begun.elapsed() < Duration::from_secs(20),
        "{told}"
    );
}

/// Rewrites the configuration files of these nodes, which must be stopped.
fn rewrite_configs(cluster: &Cluster, nodes: &[&str], change: impl Fn(String) -> String) {
    for node in nodes {
        let path = cluster.node_config(node);
        std::fs::write(&path, change(std::fs::read_to_string(&path).unwrap())).unwrap();
    }
}

fn address_of(cluster: &Cluster, member: &str) -> String {
    let members = cluster.run_json(&["meta", "member", "ls"]);
    let found = members
        .as_array()
        .unwrap()
        .iter()
        .find(|m| m["name"] == member)
        .unwrap();
    found["address"].as_str().unwrap().to_string()
}

/// Uses IP addresses instead of names. The members swap addresses, so each address in the Raft log and the
/// cluster map leads to the wrong member, and the data nodes move to unknown addresses. Only the
/// configuration files are correct.
#[test]
#[ignore = "test-all: needs root"]
fn renumbered_cluster_restarts_from_config_files() {
    if !wmall_tests::power::is_root() {
        return;
    }

    let cluster = Cluster::up_with(&["--data", "3", "--pgs", "64"]);
    let files = cluster.put_files(1..3, 300_000, &[]);
    let all: Vec<&str> = METADATA_NODES.into_iter().chain(DATA_NODES).collect();
    let before: Vec<String> = all.iter().map(|node| cluster.address(node)).collect();
    let mut after = vec![before[1].clone(), before[2].clone(), before[0].clone()];
    after.extend(
        DATA_NODES
            .iter()
            .map(|_| wmall_runtime::ports::free().unwrap().to_string()),
    );

    all.iter()
        .for_each(|node| cluster.control_node("stop", node, &[]));
    // Substitute through placeholders, because one member's new address is another member's old
    // address.
    let renumber = |text: String| {
        let marked = before.iter().enumerate().fold(text, |text, (i, from)| {
            text.replace(from, &format!("<{i}>"))
        });
        after
            .iter()
            .enumerate()
            .fold(marked, |text, (i, to)| text.replace(&format!("<{i}>"), to))
    };
    rewrite_configs(&cluster, &all, renumber);
    let client = std::fs::read_to_string(cluster.config()).unwrap();
    std::fs::write(cluster.config(), renumber(client.clone())).unwrap();
    all.iter()
        .for_each(|node| cluster.control_node("start", node, &[]));

    wait_until(
        "the members have agreed on their new addresses",
        WAIT_TIMEOUT,
        || {
            METADATA_NODES
                .iter()
                .zip(&after)
                .all(|(member, now)| address_of(&cluster, member) == *now)
        },
    );
    let log = std::fs::read_to_string(cluster.devnet_dir().join("logs/metadata-1.log")).unwrap();
    assert!(log.contains("differs from the Raft membership"));

    files
        .iter()
        .for_each(|(cid, content)| cluster.assert_content(cid, content));
    cluster.put(
        &cluster.write("in", &seeded_bytes(5, 300_000)),
        &["--ack", "all"],
    );

    // One correct member address in the client configuration is enough, whichever member leads.
    let partly_updated = client.replace(&before[0], &after[0]);
    std::fs::write(cluster.config(), partly_updated).unwrap();
    files
        .iter()
        .for_each(|(cid, content)| cluster.assert_content(cid, content));

    // An operator manually sets a member's address to another name for the same host.
    let port = after[1].rsplit_once(':').unwrap().1;
    cluster.run(&[
        "meta",
        "member",
        "set-address",
        &format!("metadata-2=localhost:{port}"),
    ]);
    assert_eq!(
        address_of(&cluster, "metadata-2"),
        format!("localhost:{port}")
    );

    let taken = cluster.run_expecting_failure(&[
        "meta",
        "member",
        "set-address",
        &format!("metadata-2={}", after[0]),
    ]);
    taken.expect(1, "already_exists");
}

#[test]
#[ignore = "test-all: needs root"]
fn local_cluster_starts_with_a_small_loopback_mtu() {
    if !wmall_tests::power::is_root() {
        return;
    }

    let directory = tempfile::tempdir().unwrap();
    let script = r#"
        ip link set lo mtu 1500 up
        trap '"$0" devnet down --dir net' EXIT
        "$0" devnet up --detach --dir net --metadata 1 --data 1 --scheme 1x"#;
    let output = std::process::Command::new("unshare")
        .args(["--net", "sh", "-ec", script])
        .arg(wmall_tests::wmall_binary_path())
        .current_dir(&directory)
        .output()
        .unwrap();

    assert!(output.status.success(), "{output:?}");
}

//! Addresses as operators have them: names that lead elsewhere by now, a whole network renumbered while it
//! was off, a leader at an address that no client's file has.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use wmall_tests::bridge::Bridge;
use wmall_tests::{Cluster, binary, bytes, role_of, wait_until, wmall};

const LONG: Duration = Duration::from_secs(60);
const MEMBERS: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];
const DATA: [&str; 3] = ["data-1", "data-2", "data-3"];
/// Runs a program that finds this file in the place of `/etc/hosts`.
const WITH_HOSTS: &str = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
const PORT: u16 = 7400;

/// A node on a machine of its own.
struct Node {
    machine: usize,
    /// Its place in the network. Its name leads to IPv6 if that is even, else to IPv4.
    host: usize,
    process: Option<Child>,
}

/// A cluster of which every file names hosts, and none an IP address.
struct Named {
    folder: TempDir,
    bridge: Bridge,
    nodes: BTreeMap<&'static str, Node>,
}

impl Named {
    fn up() -> Self {
        let node = |(name, machine)| (name, Node { machine, host: 10 + machine, process: None });
        let nodes: BTreeMap<_, _> = MEMBERS.into_iter().chain(DATA).zip(1..).map(node).collect();
        let [founders @ .., joiner] = DATA;
        let mut this = Self { folder: tempfile::tempdir().unwrap(), bridge: Bridge::up(nodes.len()), nodes };
        let net = this.net().display().to_string();
        let mut args = vec!["cluster".to_string(), "init".into(), "--dir".into(), net];
        args.extend(MEMBERS.iter().flat_map(|name| ["--metadata".into(), address(name)]));
        args.extend(founders.iter().flat_map(|name| ["--data".into(), format!("{}@{name}", address(name))]));
        let made = wmall(&args.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        this.write_hosts("");
        for name in MEMBERS.iter().chain(&founders) {
            let made = this.run(&["--config", &this.config_of(name), role_of(name), "init"]);
            assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        }
        MEMBERS.iter().chain(&founders).for_each(|name| this.start(name));
        this.join(joiner);
        this.wait_up();
        this.command(&["pool", "create", "3x", "--scheme", "3x", "--pgs", "64"]);
        this
    }

    /// Has a data node join by a token, which names hosts as well.
    fn join(&mut self, name: &'static str) {
        let made = self.command(&["node", "token", "create", "--role", "data"]);
        let home = self.net().join("nodes").join(name).display().to_string();
        let (listen, advertise) = (format!("[::]:{PORT}"), format!("{name}.wmall.test:{PORT}"));
        let init = ["data-node", "init", "--join", made.lines().last().unwrap(), "--dir", &home];
        let own = ["--name", name, "--zone", name, "--listen", &listen, "--advertise", &advertise];
        let joined =
            self.process(Some(self.nodes[name].machine), &[&init[..], &own].concat()).output().unwrap();
        assert!(joined.status.success(), "{}", String::from_utf8_lossy(&joined.stderr));
        self.start(name);
    }

    fn net(&self) -> PathBuf {
        self.folder.path().join("net")
    }

    fn config_of(&self, name: &str) -> String {
        self.net().join("nodes").join(name).join(format!("{}.toml", role_of(name))).display().to_string()
    }

    /// The addresses of names, with more lines before them.
    fn write_hosts(&self, first: &str) {
        let ip =
            |host: usize| if host.is_multiple_of(2) { self.bridge.v6(host) } else { self.bridge.v4(host) };
        let line = |(name, node): (&&str, &Node)| format!("{} {name}.wmall.test\n", ip(node.host));
        let lines: String = self.nodes.iter().map(line).collect();
        // In place: it is mounted in every process.
        std::fs::write(self.folder.path().join("hosts"), format!("127.0.0.1 localhost\n{first}{lines}"))
            .unwrap();
    }

    /// A process on a machine, or on this one.
    fn process(&self, machine: Option<usize>, args: &[&str]) -> Command {
        let mut command =
            machine.map_or_else(|| Command::new("unshare"), |on| self.bridge.command(on, "unshare"));
        command.args(["--mount", "sh", "-c", WITH_HOSTS]).arg(self.folder.path().join("hosts"));
        command.arg(binary()).args(args).stdin(Stdio::null());
        command
    }

    fn run(&self, args: &[&str]) -> Output {
        self.process(None, args).output().unwrap()
    }

    fn command(&self, args: &[&str]) -> String {
        let config = self.net().join("client.toml").display().to_string();
        let output = self.run(&[&["--config", &config, "-q", "--timeout", "30s"], args].concat());
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_string()
    }

    fn status(&self) -> Option<Value> {
        let config = self.net().join("client.toml").display().to_string();
        let output = self.run(&["--config", &config, "-q", "-o", "json", "--timeout", "5s", "status"]);
        serde_json::from_slice(&output.stdout).ok()
    }

    fn start(&mut self, name: &'static str) {
        let log = self.folder.path().join(format!("{name}.log"));
        let log = std::fs::File::options().create(true).append(true).open(log).unwrap();
        let config = self.config_of(name);
        let mut command =
            self.process(Some(self.nodes[name].machine), &["--config", &config, role_of(name), "run"]);
        let child = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        self.nodes.get_mut(name).unwrap().process = Some(child);
    }

    fn kill(&mut self, name: &str) {
        let mut child = self.nodes.get_mut(name).unwrap().process.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Gives the machine of a node other addresses.
    fn renumber(&mut self, name: &str, host: usize) {
        let node = self.nodes.get_mut(name).unwrap();
        node.host = host;
        self.bridge.renumber(node.machine, host);
        self.write_hosts("");
    }

    fn leader(&self) -> String {
        let mut found = None;
        wait_until("a member leads", LONG, || {
            found = self.status().and_then(|status| leader(&status));
            found.is_some()
        });
        found.unwrap()
    }

    /// Kills whoever leads until this member does.
    fn have_lead(&mut self, name: &str) {
        let deadline = Instant::now() + LONG * 2;
        while let Some(other) = Some(self.leader()).filter(|other| other != name) {
            assert!(Instant::now() < deadline, "{name} never leads");
            let other = MEMBERS.into_iter().find(|member| *member == other).unwrap();
            self.kill(other);
            wait_until("another one leads", LONG, || {
                self.status().and_then(|s| leader(&s)).is_some_and(|name| name != other)
            });
            self.start(other);
        }
        self.wait_up();
    }

    /// Has a member leave for good, and another one of its name come, with this id and at another address.
    fn replace_member(&mut self, name: &'static str, (old, new): (u64, u64), host: usize) {
        self.kill(name);
        self.command(&["meta", "member", "rm", &old.to_string()]);
        std::fs::remove_dir_all(self.net().join("nodes").join(name).join("data")).unwrap();
        self.renumber(name, host);
        let path = self.config_of(name);
        let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        config.insert("join".into(), true.into());
        let members = config["members"].as_array_mut().unwrap();
        let own = members.iter_mut().find(|member| member["name"].as_str() == Some(name)).unwrap();
        own.as_table_mut().unwrap().insert("id".into(), (new as i64).into());
        // At another port as well, so that the old files of others lead nowhere.
        let elsewhere = format!("{name}.wmall.test:{}", PORT + 50);
        own["address"] = elsewhere.clone().into();
        config.remove("advertise");
        config["listen"] = format!("[::]:{}", PORT + 50).into();
        std::fs::write(&path, config.to_string()).unwrap();
        let made = self.run(&["--config", &path, role_of(name), "init"]);
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        self.start(name);
        self.command(&["meta", "member", "add", &format!("{name}={elsewhere}"), "--id", &new.to_string()]);
    }

    fn wait_up(&self) {
        wait_until("every data node answers", LONG, || {
            let up = |n: &&Value| n["state"] == "up" && n["silent_ms"].as_u64().is_some_and(|ms| ms < 2500);
            self.status()
                .is_some_and(|s| s["nodes"].as_array().unwrap().iter().filter(up).count() == DATA.len())
        });
    }

    /// Puts a file in every copy, and reads it again.
    fn works(&self, seed: u64) {
        let (file, content) = (self.folder.path().join("in"), bytes(seed, 300_000));
        std::fs::write(&file, &content).unwrap();
        let cid = self.command(&["put", "--ack", "all", &file.display().to_string()]);
        let out = self.folder.path().join("out").display().to_string();
        self.command(&["get", &cid, "-O", &out]);
        assert!(std::fs::read(out).unwrap() == content);
    }
}

impl Drop for Named {
    fn drop(&mut self) {
        for node in self.nodes.values_mut() {
            if let Some(mut child) = node.process.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }
}

/// A node and its address, as commands take them.
fn address(name: &str) -> String {
    format!("{name}={name}.wmall.test:{PORT}")
}

fn leader(status: &Value) -> Option<String> {
    let leads = status["members"].as_array()?.iter().find(|m| m["leader"] == true)?;
    Some(leads["name"].as_str()?.to_string())
}

#[test]
#[ignore = "test-all: needs root"]
fn names_lead_to_nodes_wherever_they_are_by_now() {
    let mut cluster = Named::up();
    cluster.works(1);
    // One of each kind moves to the other address family while it runs, and the member leads in the end.
    for (name, host) in [("data-2", 52), ("metadata-2", 41)] {
        cluster.renumber(name, host);
        cluster.wait_up();
        cluster.works(host as u64);
    }
    cluster.have_lead("metadata-2");
    cluster.works(3);
    // Another member takes the place of one, elsewhere, and leads: clients find it by their old files.
    cluster.replace_member("metadata-3", (3, 4), 43);
    cluster.have_lead("metadata-3");
    cluster.works(5);
    // All of them at once, while everything is off.
    let all: Vec<&'static str> = MEMBERS.into_iter().chain(DATA).collect();
    all.iter().for_each(|name| cluster.kill(name));
    all.iter().enumerate().for_each(|(i, name)| cluster.renumber(name, 100 + i));
    all.iter().for_each(|name| cluster.start(name));
    cluster.wait_up();
    cluster.works(4);
    let log = std::fs::read_to_string(cluster.folder.path().join("data-1.log")).unwrap();
    assert!(
        log.contains("is not what the metadata nodes have agreed on"),
        "its file has the old port: {log}"
    );
    // Names that lead to a dead address as well, which is tried first.
    let dead = |name: &&'static str| format!("{} {name}.wmall.test\n", cluster.bridge.v6(200));
    cluster.write_hosts(&all.iter().map(dead).collect::<String>());
    cluster.works(5);
    // Names that lead nowhere.
    std::fs::write(cluster.folder.path().join("hosts"), "127.0.0.1 localhost\n").unwrap();
    let (config, begun) = (cluster.net().join("client.toml").display().to_string(), Instant::now());
    let lost = cluster.run(&["--config", &config, "-q", "--timeout", "5s", "status"]);
    let told = String::from_utf8_lossy(&lost.stderr).into_owned();
    assert_eq!(lost.status.code(), Some(69), "{told}");
    assert!(told.contains("metadata-1.wmall.test") && begun.elapsed() < Duration::from_secs(20), "{told}");
}

/// Replaces addresses in every configuration of a devnet whose nodes are off.
fn rewrite(cluster: &Cluster, nodes: &[&str], change: impl Fn(String) -> String) {
    for node in nodes {
        let path = cluster.node_config(node);
        std::fs::write(&path, change(std::fs::read_to_string(&path).unwrap())).unwrap();
    }
}

fn address_of(cluster: &Cluster, member: &str) -> String {
    let members = cluster.json(&["meta", "member", "ls"]);
    let found = members.as_array().unwrap().iter().find(|m| m["name"] == member).unwrap();
    found["address"].as_str().unwrap().to_string()
}

/// IP addresses this time. The members have changed places, so what the log and the map know of each leads to
/// another one, and the data nodes are nowhere that is known. The files are right.
#[test]
#[ignore = "test-all: needs root"]
fn a_network_that_was_renumbered_while_it_was_off_comes_up_by_its_files() {
    let cluster = Cluster::up_with(&["--data", "3", "--pgs", "64"]);
    let files = cluster.put_files(1..3, 300_000, &[]);
    let all: Vec<&str> = MEMBERS.into_iter().chain(DATA).collect();
    let before: Vec<String> = all.iter().map(|node| cluster.address(node)).collect();
    let mut after = vec![before[1].clone(), before[2].clone(), before[0].clone()];
    after.extend(DATA.iter().map(|_| wmall_runtime::ports::free().unwrap().to_string()));
    all.iter().for_each(|node| cluster.devnet("stop", node, &[]));
    let renumber = |text: String| {
        let marked =
            before.iter().enumerate().fold(text, |text, (i, from)| text.replace(from, &format!("<{i}>")));
        after.iter().enumerate().fold(marked, |text, (i, to)| text.replace(&format!("<{i}>"), to))
    };
    rewrite(&cluster, &all, renumber);
    let client = std::fs::read_to_string(cluster.config()).unwrap();
    std::fs::write(cluster.config(), renumber(client.clone())).unwrap();
    all.iter().for_each(|node| cluster.devnet("start", node, &[]));
    wait_until("the members have agreed on their new addresses", LONG, || {
        MEMBERS.iter().zip(&after).all(|(member, now)| address_of(&cluster, member) == *now)
    });
    let log = std::fs::read_to_string(cluster.folder().join("logs/metadata-1.log")).unwrap();
    assert!(log.contains("another address than the members have agreed on"));
    files.iter().for_each(|(cid, content)| cluster.assert_content(cid, content));
    cluster.put(&cluster.write("in", &bytes(5, 300_000)), &["--ack", "all"]);
    // A client's file with one member that is right is enough, whoever leads.
    let one = client.replace(&before[0], &after[0]);
    std::fs::write(cluster.config(), one).unwrap();
    files.iter().for_each(|(cid, content)| cluster.assert_content(cid, content));
    // An operator moves a member by hand, to where it is as well.
    let port = after[1].rsplit_once(':').unwrap().1;
    cluster.run(&["meta", "member", "set-address", &format!("metadata-2=localhost:{port}")]);
    assert_eq!(address_of(&cluster, "metadata-2"), format!("localhost:{port}"));
    let taken = cluster.fails(&["meta", "member", "set-address", &format!("metadata-2={}", after[0])]);
    taken.expect(1, "already_exists");
}

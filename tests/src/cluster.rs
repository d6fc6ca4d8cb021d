//! A devnet that lives as long as one test, and the commands that the test runs against it.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use super::http::http_get;
use super::observer::Observer;
use super::wait::{poll, wait_until};
use crate::{
    FailedCommand, StoredFiles, config_section_mut, role_of, schemas, seeded_bytes, wmall,
    wmall_binary_path, wmall_fails,
};

/// A devnet of child processes. It is torn down when the test ends, even on failure.
pub struct Cluster {
    pub(crate) dir: TempDir,
    pub(crate) observer: std::sync::Mutex<Option<Observer>>,
    /// Variables for the nodes that the test restarts.
    pub node_environment: Vec<(&'static str, PathBuf)>,
}

impl Cluster {
    /// Creates a user with this role and these scopes, using a join token. Returns the path of its
    /// configuration.
    pub fn create_user(&self, role: &str, name: &str, scopes: &[&str]) -> String {
        let mut create = vec!["node", "token", "create", "--role", role, "--name", name];
        scopes
            .iter()
            .for_each(|scope| create.extend(["--scope", scope]));
        let token = self.run(&create);

        let dir = self.path(name);
        let joined = wmall(&[
            "user",
            "init",
            "--join",
            token.lines().last().unwrap(),
            "--dir",
            &dir,
        ]);
        assert!(
            joined.status.success(),
            "{}",
            String::from_utf8_lossy(&joined.stderr)
        );

        format!("{dir}/client.toml")
    }

    /// Starts a cluster of three metadata nodes and five data nodes.
    pub fn up() -> Self {
        Self::up_with(&[])
    }

    /// Starts a cluster with extra options for `wmall devnet up`.
    ///
    /// Without `--scheme`, a `3x` pool is created if there are at least three data nodes. Without
    /// `--pgs`, the pool has only 64 placement groups, because the background checks of each group
    /// cost CPU time.
    pub fn up_with(options: &[&str]) -> Self {
        Self::up_with_env(&[], options)
    }

    /// Like `up_with`, and sets these environment variables for all of the cluster's processes.
    pub fn up_with_env(environment: &[(&str, &str)], options: &[&str]) -> Self {
        let data = options
            .iter()
            .position(|o| *o == "--data")
            .and_then(|at| options[at + 1].parse::<u32>().ok());

        let mut options = options.to_vec();
        if !options.contains(&"--scheme") && data.unwrap_or(5) >= 3 {
            options.extend(["--scheme", "3x"]);
        }
        if !options.contains(&"--pgs") {
            options.extend(["--pgs", "64"]);
        }

        Self::up_without_defaults(environment, &options)
    }

    /// Like `up_with_env`, but adds no default options.
    pub fn up_without_defaults(environment: &[(&str, &str)], options: &[&str]) -> Self {
        Self::up_with_binary(&wmall_binary_path(), environment, options)
    }

    /// Like `up_without_defaults`, but starts the cluster with the `wmall` binary at `program`. A
    /// node that is restarted later runs the binary under test instead.
    pub fn up_with_binary(program: &Path, environment: &[(&str, &str)], options: &[&str]) -> Self {
        let cluster = Self {
            dir: tempfile::tempdir().unwrap(),
            observer: Default::default(),
            node_environment: Vec::new(),
        };

        let mut command = Command::new(program);
        command
            .args([
                "devnet",
                "up",
                "--detach",
                "--dir",
                &cluster.devnet_dir_arg(),
            ])
            .args(options)
            .envs(environment.iter().copied())
            .stdin(Stdio::null());
        let output = command.output().expect("wmall does not start");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );

        cluster.link_party_keys();
        cluster
    }

    pub(super) fn devnet_dir_arg(&self) -> String {
        self.dir.path().join("net").display().to_string()
    }

    /// Returns the devnet's directory.
    pub fn devnet_dir(&self) -> PathBuf {
        self.dir.path().join("net")
    }

    /// Returns a path in the test's temporary directory.
    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// Writes a file in the test's temporary directory and returns its path.
    pub fn write(&self, name: &str, content: &[u8]) -> String {
        let path = self.path(name);
        std::fs::write(&path, content).unwrap();
        path
    }

    /// Writes a client configuration for another identity directory, relative to the devnet's. Returns its
    /// path.
    pub fn config_for(&self, identity: &str) -> String {
        let config = std::fs::read_to_string(self.config()).unwrap();
        let identity_dir = self.devnet_dir().join(identity).display().to_string();
        let name = format!("{}.toml", identity.replace('/', "-"));
        self.write(
            &name,
            config.replace("identities/admin", &identity_dir).as_bytes(),
        )
    }

    /// Returns the path of the admin's client configuration.
    pub fn config(&self) -> String {
        self.devnet_dir().join("client.toml").display().to_string()
    }

    pub(super) fn args_with_config<'a>(
        &'a self,
        config: &'a str,
        args: &[&'a str],
    ) -> Vec<&'a str> {
        [&["--config", config, "-q"], args].concat()
    }

    /// Runs a command against the cluster and returns its stdout.
    pub fn run(&self, args: &[&str]) -> String {
        let config = self.signer_config(args);
        let output = wmall(&self.args_with_config(&config, args));
        let [stdout, stderr] =
            [&output.stdout, &output.stderr].map(|out| String::from_utf8_lossy(out));
        assert!(
            output.status.success(),
            "wmall {args:?} failed: {stderr}{stdout}"
        );
        stdout.into_owned()
    }

    /// Waits until a get by CID returns `not_found`. Any metadata node may serve that read, even a lagging
    /// one.
    pub fn wait_until_file_not_found(&self, cid: &str) {
        wait_until("the file is gone", Duration::from_secs(60), || {
            let got = wmall(&self.args_with_config(&self.config(), &["get", cid, "-O", "-"]));
            String::from_utf8_lossy(&got.stderr).contains("error[not_found]")
        });
    }

    /// Runs a command and parses the JSON on its stdout.
    pub fn run_json(&self, args: &[&str]) -> Value {
        let text = self.run(&[&["-o", "json"], args].concat());
        let answer =
            serde_json::from_str(&text).unwrap_or_else(|e| panic!("{args:?}: {e}: {text}"));
        schemas::assert_output_matches_schema(args, &answer);
        answer
    }

    /// Like `run_json`, but ignores the exit code, which may signal a finding. Returns null if there is no JSON.
    pub fn run_json_ignoring_exit_code(&self, args: &[&str]) -> Value {
        let config = self.config();
        let output = wmall(&self.args_with_config(&config, &[&["-o", "json"], args].concat()));
        let answer = serde_json::from_slice(&output.stdout).unwrap_or(Value::Null);
        if !answer.is_null() {
            schemas::assert_output_matches_schema(args, &answer);
        }
        answer
    }

    /// Runs a command that must fail.
    pub fn run_expecting_failure(&self, args: &[&str]) -> FailedCommand {
        let config = self.signer_config(args);
        let failed = wmall_fails(&self.args_with_config(&config, args));

        // After a timeout, the error message has the id of a transaction that may still execute.
        // Have the observer check that it does not stay pending forever.
        if failed.stderr.contains("error[timeout]") {
            for id in failed
                .stderr
                .split_whitespace()
                .filter_map(|word| word.parse().ok())
            {
                self.with_observer(|observer| observer.watch_transaction(id));
            }
        }
        failed
    }

    /// Runs a command in a pseudo-terminal and types `answer` at its prompt. Returns its exit code and
    /// output.
    pub fn run_in_terminal(&self, args: &[&str], answer: &str) -> (i32, String) {
        let config = self.signer_config(args);
        let line: Vec<String> = self
            .args_with_config(&config, args)
            .iter()
            .map(|arg| format!("'{arg}'"))
            .collect();

        let mut command = Command::new("script");
        let size = "stty rows 50 cols 160";
        command.args([
            "-qec",
            &format!(
                "{size}; '{}' {}",
                wmall_binary_path().display(),
                line.join(" ")
            ),
            "/dev/null",
        ]);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());

        let mut child = command.spawn().expect("script, of the package bsdutils");
        let mut stdin = child.stdin.take().unwrap();
        std::io::Write::write_all(&mut stdin, format!("{answer}\n").as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        drop(stdin);

        (
            output.status.code().unwrap_or(-1),
            String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    }

    /// Starts a command without waiting for it.
    pub fn spawn(&self, args: &[&str]) -> std::process::Child {
        let config = self.signer_config(args);
        let mut command = Command::new(wmall_binary_path());
        command
            .args(self.args_with_config(&config, args))
            .stdin(Stdio::null());
        command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    }

    /// Stores a file and returns its CID: the last line of stdout.
    pub fn put(&self, file: &str, options: &[&str]) -> String {
        let stdout = self.run(&[&["put", file], options].concat());
        stdout.lines().last().expect("a CID").to_string()
    }

    /// Stores one pseudo-random file for each seed, with `--ack all`. A file is
    /// `length + 1000 * seed` bytes long.
    pub fn put_files(&self, seeds: Range<u64>, length: usize, options: &[&str]) -> StoredFiles {
        let put = |seed: u64| {
            let content = seeded_bytes(seed, length + 1000 * seed as usize);
            let path = self.write(&format!("in-{seed}"), &content);
            let cid = self.put(&path, &[&["--ack", "all"], options].concat());
            std::fs::remove_file(path).unwrap();
            (cid, content)
        };
        seeds.map(put).collect()
    }

    /// Downloads a file and asserts that its content equals `expected`.
    pub fn assert_content(&self, source: &str, expected: &[u8]) {
        static GETS: AtomicU64 = AtomicU64::new(0);
        let out = self.path(&format!("out-{}", GETS.fetch_add(1, Ordering::Relaxed)));
        self.run(&["get", source, "-O", &out]);

        assert!(
            std::fs::read(&out).unwrap() == expected,
            "{source} came back changed"
        );
        std::fs::remove_file(out).unwrap();
    }

    /// Asserts that a command fails with these codes and leaves the operator-controlled state unchanged.
    pub fn assert_refused(&self, args: &[&str], exit: i32, code: &str) -> FailedCommand {
        let before = self.operator_state();
        let failed = self.run_expecting_failure(args);
        failed.expect(exit, code);

        assert_eq!(
            self.operator_state(),
            before,
            "{args:?} was refused and changed something"
        );
        failed
    }

    /// Returns the state that operators control. Excludes slot placement, which may change for other reasons.
    fn operator_state(&self) -> Vec<Value> {
        let fields =
            |of: &Value, names: &[&str]| names.iter().map(|t| of[t].clone()).collect::<Value>();
        let each = |list: &Value, names: &[&str]| {
            list.as_array()
                .unwrap()
                .iter()
                .map(|item| fields(item, names))
                .collect::<Value>()
        };

        let status = self.run_json(&["status"]);
        let nodes = status["nodes"].as_array().unwrap().iter();
        let disks =
            nodes.map(|n| each(&n["disks"], &["name", "weight", "draining", "quarantined"]));
        let layout = self.run_json(&["layout", "show"]);

        vec![
            each(&status["nodes"], &["name", "maintenance_until_ms"]),
            disks.collect(),
            fields(&status, &["pools", "mutes"]),
            fields(&layout, &["version"]),
            each(&layout["disks"], &["disk", "draft_weight"]),
            each(&self.run_json(&["job", "ls"]), &["number", "kind", "state"]),
        ]
    }

    /// Asserts that each file reads back unchanged, and that `verify --deep` finds every piece intact on the
    /// disk that its replica set specifies.
    pub fn assert_files_pass_deep_verify(&self, files: &StoredFiles) {
        for (cid, content) in files {
            self.assert_content(cid, content);
            let deep = self.run_json(&["verify", cid, "--deep"]);
            assert!(
                [
                    "pieces_bad",
                    "pieces_unasked",
                    "pieces_absent",
                    "unreadable"
                ]
                .iter()
                .all(|n| deep[n] == 0),
                "{deep}; {}",
                self.run_json(&["events"])
            );
        }
    }

    /// Calls `change` with the observer of the cluster's chain. Starts the observer if it is not
    /// running.
    pub fn with_observer(&self, change: impl FnOnce(&Observer)) {
        let mut observer = self.observer.lock().unwrap();
        change(observer.get_or_insert_with(|| Observer::start(Path::new(&self.config()))));
    }

    /// Stops the observer, runs its final checks and asserts that it found no violation. Returns
    /// the number of responses that it verified.
    pub fn finish_observing(&self) -> usize {
        let observer = self.observer.lock().unwrap().take();
        let findings = observer.map(Observer::finish).unwrap_or_default();
        assert!(
            findings.violations.is_empty(),
            "the observer found {:#?}",
            findings.violations
        );
        findings.verified
    }

    /// Runs `wmall devnet VERB NODE`.
    pub fn control_node(&self, verb: &str, node: &str, options: &[&str]) {
        if role_of(node) == "validator" {
            self.with_observer(|_| {});
        }

        let net = self.devnet_dir_arg();
        let args = [&["devnet", verb, node, "--dir", &net], options].concat();
        let output = self.run_as_node(&args);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "wmall {args:?} failed: {stderr}");
    }

    /// Runs `wmall` to completion with [`Self::node_environment`].
    pub fn run_as_node(&self, args: &[&str]) -> std::process::Output {
        let mut command = Command::new(wmall_binary_path());
        command.args(args).envs(self.node_environment.clone());
        command.stdin(Stdio::null()).output().unwrap()
    }

    /// Returns the path of a node's configuration.
    pub fn node_config(&self, node: &str) -> PathBuf {
        self.devnet_dir()
            .join("nodes")
            .join(node)
            .join(format!("{}.toml", role_of(node)))
    }

    /// Stops a node, changes its configuration, and starts it again.
    pub fn reconfigure(&self, node: &str, change: impl FnOnce(&mut toml::Table)) {
        let path = self.node_config(node);
        let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        change(&mut config);

        self.control_node("stop", node, &[]);
        std::fs::write(&path, config.to_string()).unwrap();
        self.control_node("start", node, &[]);
    }

    /// Reconfigures the metadata node `member` so that, as the leader, it moves at most `slots`
    /// placement group slots to one disk at a time.
    pub fn limit_concurrent_slot_moves(&self, member: &str, slots: i64) {
        self.reconfigure(member, |config| {
            config_section_mut(config, "repair").insert("slots_to_disk".into(), slots.into());
        });
    }

    /// Adds a disk to a data node, restarts the node, and waits until the disk is writable.
    pub fn add_disk(&self, node: &str, name: &str, dir: &Path, max_bytes: u64) {
        let path = self.node_config(node);
        let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        let mut disk = toml::Table::new();
        disk.insert("name".into(), name.into());
        disk.insert("path".into(), dir.display().to_string().into());
        disk.insert("max_bytes".into(), max_bytes.to_string().into());
        disk.insert("weight".into(), 100.into());
        config["disks"].as_array_mut().unwrap().push(disk.into());

        self.control_node("stop", node, &[]);
        std::fs::write(&path, config.to_string()).unwrap();
        let made = wmall(&["--config", &path.display().to_string(), "data-node", "init"]);
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );

        self.control_node("start", node, &[]);
        self.wait_status("the new disk is there", Duration::from_secs(30), |s| {
            let nodes = s["nodes"].as_array().unwrap();
            let disks = nodes.iter().find(|n| n["name"] == node).unwrap()["disks"]
                .as_array()
                .unwrap();
            disks
                .iter()
                .any(|d| d["name"] == name && d["writable"] == true)
        });
    }

    /// Returns the directory of a data node's first disk.
    pub fn first_disk_dir(&self, node: &str) -> PathBuf {
        self.devnet_dir().join("nodes").join(node).join("disk-1")
    }

    /// Reads a metric from a node's operations endpoint. `name` includes any labels, in braces.
    pub fn metric(&self, node: &str, name: &str) -> u64 {
        let text = http_get(&self.ops_address(node), "/metrics").unwrap();
        let line = text
            .lines()
            .find_map(|l| l.strip_prefix(name)?.strip_prefix(' '));
        line.unwrap_or_else(|| panic!("{node} has no {name}"))
            .trim()
            .parse::<f64>()
            .unwrap() as u64
    }

    /// Returns how many calls of one kind all nodes have served successfully.
    pub fn successful_call_count(&self, kind: &str) -> u64 {
        let name = format!("wmall_calls_total{{call=\"{kind}\",outcome=\"ok\"}}");
        self.nodes()
            .iter()
            .map(|node| self.metric(node, &name))
            .sum()
    }

    /// Returns the name of the metadata leader.
    pub fn leader(&self) -> String {
        let status = self.run_json(&["status"]);
        let members = status["members"].as_array().unwrap();
        let leader = members
            .iter()
            .find(|m| m["leader"] == true)
            .expect("a leader");
        leader["name"].as_str().unwrap().to_string()
    }

    /// Kills a data node, wipes its disk and restarts it. Waits until the status shows the disk's new
    /// incarnation, since it describes the old disk until the node has registered.
    pub fn wipe_data_node(&self, node: &str) {
        let disk = |status: &Value| {
            let nodes = status["nodes"].as_array().unwrap();
            nodes.iter().find(|n| n["name"] == node).unwrap()["disks"][0]["incarnation"].clone()
        };
        let before = disk(&self.run_json(&["status"]));
        assert!(!before.is_null(), "the status names the lives of disks");

        self.control_node("kill", node, &[]);
        self.control_node("start", node, &["--wipe"]);
        self.wait_status("the wiped disk is known", Duration::from_secs(30), |s| {
            disk(s) != before
        });
    }

    /// Waits until every data node that is not down has sent `count` more heartbeats.
    pub fn wait_heartbeats(&self, count: u32) {
        for _ in 0..count {
            let since = Instant::now();
            wait_until(
                "every data node sends a heartbeat",
                Duration::from_secs(60),
                || {
                    let waited_ms = since.elapsed().as_millis() as u64;
                    let status = self.run_json(&["status"]);
                    let mut nodes = status["nodes"]
                        .as_array()
                        .unwrap()
                        .iter()
                        .filter(|node| node["state"] != "down");
                    nodes.all(|node| node["silent_ms"].as_u64().is_some_and(|ms| ms < waited_ms))
                },
            );
        }
    }

    /// Waits until the cluster status satisfies `condition`.
    pub fn wait_status(&self, what: &str, limit: Duration, condition: impl Fn(&Value) -> bool) {
        self.wait_json(&["status"], what, limit, condition);
    }

    /// Waits until a command's JSON output satisfies `condition`. On timeout, panics with the last output.
    pub fn wait_json(
        &self,
        args: &[&str],
        what: &str,
        limit: Duration,
        condition: impl Fn(&Value) -> bool,
    ) {
        let mut answer = Value::Null;
        let holds = poll(limit, &mut || {
            answer = self.run_json_ignoring_exit_code(args);
            !answer.is_null() && condition(&answer)
        });

        assert!(
            holds,
            "not within {limit:?}: {what}; the last answer: {answer}"
        );
    }

    /// Returns the last lines of each node's log. Never panics, since it runs while a test is failing.
    pub(super) fn logs(&self) -> String {
        let entries = std::fs::read_dir(self.devnet_dir().join("logs"))
            .into_iter()
            .flatten()
            .flatten();
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        paths.sort();

        let mut text = String::new();
        for path in paths {
            let log = std::fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().rev().take(20).collect();
            text += &format!("\n--- {}\n", path.file_name().unwrap_or_default().display());
            lines.iter().rev().for_each(|l| text += &format!("{l}\n"));
        }
        text
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // The observer's final checks panic if they find a violation. Catch that panic, and resume
        // it after the devnet's processes have been stopped.
        let observed = (!std::thread::panicking()).then(|| {
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| self.finish_observing()))
        });
        let violation = observed.and_then(Result::err);

        let net = self.devnet_dir_arg();
        if std::thread::panicking() || violation.is_some() {
            // Print the logs now, because the directory is about to be deleted. Standard output is shown
            // before the panic, which then ends the report.
            println!("{}", self.logs());
        }

        let output = wmall(&["devnet", "down", "--dir", &net]);
        if !output.status.success() && !std::thread::panicking() {
            panic!(
                "devnet down failed: {}",
                String::from_utf8_lossy(&output.stderr)
            );
        }

        if let Some(violation) = violation {
            std::panic::resume_unwind(violation);
        }
    }
}

//! Tests data directories that were recreated, rolled back to an older copy, run twice, or partly lost. A
//! member that has lost its durable votes does not participate, and a rolled-back disk's pieces count only
//! after a rescan.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use wmall_client::{Client, ClientConfig};
use wmall_proto::BucketName;
use wmall_proto::pool::BucketChange;
use wmall_tests::status::{
    all_stable, count_chunks_with_grades, disk, find_data_node, piece_count,
};
use wmall_tests::{
    Cluster, FailedCommand, StoredFiles, seeded_bytes, wait_until, wmall, wmall_binary_path,
    wmall_fails,
};

const METADATA_NODES: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];
const DATA_NODES: [&str; 3] = ["data-1", "data-2", "data-3"];
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of Raft log entries that a metadata node keeps although its snapshot already includes
/// them.
const RETAINED_LOG_ENTRIES: u64 = 2_000;

/// A node process that the test starts itself. Killed on drop.
struct NodeProcess {
    child: Child,
    log: PathBuf,
}

impl NodeProcess {
    /// Runs a node from this configuration, with its output in the file named `log`.
    fn run(cluster: &Cluster, config: &str, log: &str) -> Self {
        let role = if config.ends_with("metadata-node.toml") {
            "metadata-node"
        } else {
            "data-node"
        };
        let log = PathBuf::from(cluster.path(log));
        let out = fs::File::create(&log).unwrap();

        let mut command = Command::new(wmall_binary_path());
        command
            .args(["--config", config, role, "run"])
            .stdin(Stdio::null());
        command.stdout(out.try_clone().unwrap()).stderr(out);
        Self {
            child: command.spawn().unwrap(),
            log,
        }
    }

    fn read_log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// Waits for the node to exit, and returns its exit code and output.
    fn wait_for_exit(mut self) -> FailedCommand {
        wait_until("the node ends by itself", WAIT_TIMEOUT, || {
            self.child.try_wait().unwrap().is_some()
        });
        let exit = self.child.wait().unwrap().code().unwrap_or(-1);
        FailedCommand {
            exit,
            stdout: String::new(),
            stderr: self.read_log(),
        }
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn config_of(cluster: &Cluster, node: &str) -> String {
    cluster.node_config(node).display().to_string()
}

fn data_directory(cluster: &Cluster, member: &str) -> PathBuf {
    cluster.devnet_dir().join("nodes").join(member).join("data")
}

/// Returns the two other members.
fn other_members(member: &str) -> [&'static str; 2] {
    let others: Vec<&str> = METADATA_NODES
        .into_iter()
        .filter(|m| *m != member)
        .collect();
    others.try_into().unwrap()
}

/// Copies a directory recursively.
fn copy_directory(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

/// Replaces a directory with a copy of `older`.
fn roll_back_directory(older: &Path, directory: &Path) {
    fs::remove_dir_all(directory).unwrap();
    copy_directory(older, directory);
}

fn clear_directory(directory: &Path) {
    fs::remove_dir_all(directory).unwrap();
    fs::create_dir(directory).unwrap();
}

/// Returns every file below a directory, with a hash of its content.
fn file_hashes(directory: &Path) -> BTreeMap<PathBuf, blake3::Hash> {
    let mut files = BTreeMap::new();
    let mut pending = vec![directory.to_path_buf()];
    while let Some(next) = pending.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                pending.push(path);
            } else {
                let hash = blake3::hash(&fs::read(&path).unwrap());
                files.insert(path, hash);
            }
        }
    }
    files
}

/// Waits until `member` has replicated every committed entry.
fn wait_until_caught_up(cluster: &Cluster, member: &str) {
    let reached = cluster.run_json(&["status"])["index"].as_u64().unwrap();
    cluster.wait_status("the member has all there is", WAIT_TIMEOUT, |s| {
        let members = s["members"].as_array().unwrap();
        members
            .iter()
            .any(|m| m["name"] == member && m["matched"].as_u64() >= Some(reached))
    });
}

fn log_of(cluster: &Cluster, node: &str) -> String {
    fs::read_to_string(
        cluster
            .devnet_dir()
            .join("logs")
            .join(format!("{node}.log")),
    )
    .unwrap()
}

fn assert_no_panic(cluster: &Cluster, nodes: &[&str]) {
    for node in nodes {
        let log = log_of(cluster, node);
        assert!(!log.contains("panicked"), "{node} panicked: {log}");
    }
}

/// Two of three members acknowledge a put, and one of them then loses its data. Together with the third,
/// which never saw the put, it would form a majority that has lost the put.
#[test]
#[ignore = "test-all"]
fn member_with_recreated_directory_cannot_vote() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let leader = cluster.leader();
    let [wiped, absent] = other_members(&leader);

    cluster.control_node("stop", absent, &[]);
    let content = seeded_bytes(1, 300_000);
    let file = cluster.write("in", &content);
    cluster.put(&file, &["b/kept", "--ack", "all"]);

    cluster.control_node("kill", wiped, &[]);
    let config = config_of(&cluster, wiped);
    let data = data_directory(&cluster, wiped);
    clear_directory(&data);
    let init = ["--config", &config, "metadata-node", "init"];
    let refused = wmall_fails(&init);
    refused.expect(5, "unsafe");
    for part in [
        leader.as_str(),
        "is already running in a cluster",
        "--join TOKEN",
    ] {
        assert!(
            refused.stderr.contains(part),
            "{part:?} is not in {}",
            refused.stderr
        );
    }
    assert_eq!(file_hashes(&data), BTreeMap::new());

    // With no member running, `init` cannot detect the lost state and succeeds. The loss is
    // detected once another member starts.
    cluster.control_node("kill", &leader, &[]);
    let made = wmall(&init);
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );

    let wiped_process = NodeProcess::run(&cluster, &config, "forgetful.log");
    cluster.control_node("start", absent, &[]);
    let ended = wiped_process.wait_for_exit();
    assert!(
        ended
            .expect(5, "unsafe")
            .stderr
            .contains("this data directory was recreated"),
        "{}",
        ended.stderr
    );

    assert_eq!(
        cluster.metric(absent, "wmall_raft_leader"),
        0,
        "one of three leads"
    );
    let alone = cluster.run_expecting_failure(&["--timeout", "3s", "get", "b/kept", "-O", "-"]);
    assert!(
        !alone.stderr.contains("error[not_found]"),
        "what was acknowledged is denied: {}",
        alone.stderr
    );

    cluster.control_node("start", &leader, &[]);
    cluster.assert_content("b/kept", &content);
    NodeProcess::run(&cluster, &config, "again.log")
        .wait_for_exit()
        .expect(5, "unsafe");

    // With a new ID, the wiped member rejoins and forms a quorum with the member that was absent.
    cluster.control_node("start", wiped, &["--wipe"]);
    cluster.control_node("kill", &leader, &[]);
    cluster.assert_content("b/kept", &content);
    cluster.run(&["bucket", "create", "c"]);
}

#[test]
#[ignore = "test-all"]
fn rolled_back_member_stops_and_others_continue() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let leader = cluster.leader();
    let [member, other] = other_members(&leader);
    let data = data_directory(&cluster, member);
    let older = PathBuf::from(cluster.path("older"));

    wait_until_caught_up(&cluster, member);
    cluster.control_node("stop", member, &[]);
    copy_directory(&data, &older);
    cluster.control_node("start", member, &[]);

    let mut files = cluster.put_files(1..3, 300_000, &[]);
    wait_until_caught_up(&cluster, member);
    cluster.control_node("stop", member, &[]);
    roll_back_directory(&older, &data);

    let ended =
        NodeProcess::run(&cluster, &config_of(&cluster, member), "older.log").wait_for_exit();
    ended.expect(5, "unsafe");
    for part in [
        "the local Raft log ends at entry",
        "this member acknowledged entry",
        "--join TOKEN",
    ] {
        assert!(
            ended.stderr.contains(part),
            "{part:?} is not in {}",
            ended.stderr
        );
    }

    files.extend(cluster.put_files(3..4, 300_000, &[]));
    cluster.assert_files_pass_deep_verify(&files);
    assert_no_panic(&cluster, &[&leader, other]);

    cluster.control_node("start", member, &["--wipe"]);
    cluster.control_node("kill", other, &[]);
    files.extend(cluster.put_files(4..5, 300_000, &[]));
    cluster.assert_files_pass_deep_verify(&files);
    assert_no_panic(&cluster, &METADATA_NODES);
}

#[test]
#[ignore = "test-all"]
fn restore_is_rejected_while_other_members_run() {
    let cluster = Cluster::up_with(&["--data", "1"]);
    let snapshot = cluster.path("meta.snap");
    cluster.run(&["meta", "snapshot", "save", &snapshot]);

    let leader = cluster.leader();
    let [member, _] = other_members(&leader);
    cluster.control_node("stop", member, &[]);
    let config = config_of(&cluster, member);
    let data = data_directory(&cluster, member);
    let restore = [
        "--config", &config, "meta", "snapshot", "restore", &snapshot,
    ];

    let before = file_hashes(&data);
    let refused = wmall_fails(&restore);
    assert!(
        refused
            .expect(5, "unsafe")
            .stderr
            .contains("stop every member first"),
        "{}",
        refused.stderr
    );
    assert_eq!(file_hashes(&data), before);

    // The restore is also rejected if the data directory is empty.
    let aside = data.with_extension("aside");
    fs::rename(&data, &aside).unwrap();
    fs::create_dir(&data).unwrap();
    wmall_fails(&restore).expect(5, "unsafe");
    assert_eq!(file_hashes(&data), BTreeMap::new());

    fs::remove_dir(&data).unwrap();
    fs::rename(&aside, &data).unwrap();
    cluster.control_node("start", member, &[]);
    cluster.run(&["meta", "snapshot", "save", &snapshot]);
    wait_until_caught_up(&cluster, member);
}

/// Commits `entries` Raft log entries, one at a time.
fn commit_entries(cluster: &Cluster, entries: u64) {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();
        let store = Client::connect(&config).await.unwrap();
        let bucket = BucketName::new("b").unwrap();

        for _ in 0..entries {
            store
                .change_bucket(bucket.clone(), BucketChange::default())
                .await
                .unwrap();
        }
        store.close().await;
    });
}

/// Returns the log index of a member's newest snapshot, taken from its file name.
fn newest_snapshot(cluster: &Cluster, member: &str) -> u64 {
    let files = fs::read_dir(data_directory(cluster, member).join("snapshots")).unwrap();
    let indices = files.filter_map(|file| {
        let path = file.unwrap().path();
        path.file_stem()?.to_str()?.parse().ok()
    });
    indices.max().unwrap_or(0)
}

#[test]
#[ignore = "test-all"]
fn new_member_catches_up_despite_damaged_snapshots() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let files = cluster.put_files(1..3, 300_000, &[]);

    let members = ["metadata-1", "metadata-2"];
    commit_entries(&cluster, 2400);
    for member in members {
        cluster.reconfigure(member, |config| {
            drop(config.insert("snapshot_entries".into(), 1000.into()))
        });
        wmall_tests::wait_until("a snapshot", WAIT_TIMEOUT, || {
            newest_snapshot(&cluster, member) > RETAINED_LOG_ENTRIES
        });

        let path = data_directory(&cluster, member).join(format!(
            "snapshots/{:020}.snap",
            newest_snapshot(&cluster, member)
        ));
        let mut stored = fs::read(&path).unwrap();
        stored[100] ^= 1;
        fs::write(path, stored).unwrap();
    }

    wmall_tests::wait_until("the leader sends a snapshot", WAIT_TIMEOUT, || {
        cluster.control_node("kill", "metadata-3", &[]);
        cluster.control_node("start", "metadata-3", &["--wipe"]);
        wait_until_caught_up(&cluster, "metadata-3");
        newest_snapshot(&cluster, "metadata-3") > RETAINED_LOG_ENTRIES
    });
    assert!(members.iter().any(|member| {
        data_directory(&cluster, member)
            .join("snapshots/damaged")
            .exists()
    }));

    cluster.control_node("kill", "metadata-1", &[]);
    cluster.assert_files_pass_deep_verify(&files);
}

/// Without its snapshots, the member's purged log has no starting state. The member recovers
/// completely from the leader's snapshot.
#[test]
#[ignore = "test-all"]
fn member_recovers_from_lost_snapshots_and_database() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let mut files = cluster.put_files(1..3, 300_000, &[]);

    let [member, _] = other_members(&cluster.leader());
    cluster.reconfigure(member, |config| {
        config.insert("snapshot_entries".into(), 100.into());
    });
    commit_entries(&cluster, RETAINED_LOG_ENTRIES + 200);
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while newest_snapshot(&cluster, member) < RETAINED_LOG_ENTRIES + 200 {
        assert!(Instant::now() < deadline, "no snapshot reaches that far");
        commit_entries(&cluster, 200);
    }

    // Wait for one more snapshot. By the time it starts, the Raft log has been purged for the
    // previous snapshot.
    let reached = newest_snapshot(&cluster, member);
    wmall_tests::wait_until("another snapshot", WAIT_TIMEOUT, || {
        commit_entries(&cluster, 200);
        newest_snapshot(&cluster, member) > reached
    });

    files.extend(cluster.put_files(3..4, 300_000, &[]));
    wait_until_caught_up(&cluster, member);
    cluster.control_node("kill", member, &[]);
    let data = data_directory(&cluster, member);
    clear_directory(&data.join("snapshots"));
    fs::remove_dir_all(data.join("view")).unwrap();

    cluster.control_node("start", member, &[]);
    let log = log_of(&cluster, member);
    for part in [
        "no local snapshot covers the purged part of the Raft log",
        "received a snapshot from the leader",
    ] {
        assert!(log.contains(part), "{part:?} is not in {log}");
    }

    // The recovered member votes, forming a majority with one other member. It must then become the
    // leader, since the only other running member lacks the latest entries.
    let [behind, other] = other_members(member);
    cluster.control_node("kill", behind, &[]);
    files.extend(cluster.put_files(4..5, 300_000, &[]));
    cluster.control_node("kill", other, &[]);
    cluster.control_node("start", behind, &[]);
    cluster.wait_status("the member leads", WAIT_TIMEOUT, |s| {
        s["members"]
            .as_array()
            .unwrap()
            .iter()
            .any(|m| m["name"] == member && m["leader"] == true)
    });

    // A data node counts as unresponsive until it has found the new leader.
    cluster.wait_heartbeats(1);
    files.extend(cluster.put_files(5..6, 300_000, &[]));
    cluster.assert_files_pass_deep_verify(&files);
    assert_no_panic(&cluster, &METADATA_NODES);
}

/// Returns a disk's start counter: the number of times that it has been opened.
fn disk_start_count(disk: &Path) -> u64 {
    fs::read_to_string(disk.join("starts"))
        .unwrap()
        .trim()
        .parse()
        .unwrap()
}

/// Counts the `disk_copied` events, which report a disk that came back as a stale copy.
fn count_disk_copied_events(cluster: &Cluster) -> usize {
    let events = cluster.run_json(&["events", "--limit", "10000"]);
    let kinds = events
        .as_array()
        .unwrap()
        .iter()
        .filter(|e| e["what"]["kind"] == "disk_copied");
    kinds.count()
}

/// Returns the number of chunks with exactly one usable piece (in danger) and with none (unavailable), for
/// use while the other two nodes are down.
fn count_endangered_and_unavailable_chunks(status: &Value) -> [u64; 2] {
    [
        count_chunks_with_grades(status, &["danger"]),
        count_chunks_with_grades(status, &["unavailable"]),
    ]
}

/// The disk of data-1, and an older copy of it.
struct DiskRollback<'a> {
    cluster: &'a Cluster,
    directory: PathBuf,
    older: PathBuf,
    files: StoredFiles,
}

impl DiskRollback<'_> {
    /// Waits until every chunk is stable, and returns the number of chunks.
    fn wait_until_stable(&self) -> u64 {
        self.cluster
            .wait_status("everything is stable", WAIT_TIMEOUT, all_stable);
        count_chunks_with_grades(&self.cluster.run_json(&["status"]), &["stable"])
    }

    /// Copies the disk, stores more files, then rolls the disk back to the copy. The pieces that the copy
    /// holds count after a rescan, and the others once they are rebuilt. `meanwhile` runs before the cluster
    /// sees the rolled-back disk.
    fn roll_back_and_verify(&mut self, seeds: std::ops::Range<u64>, meanwhile: impl FnOnce(&Self)) {
        let cluster = self.cluster;
        let had = self.wait_until_stable();
        let copied = count_disk_copied_events(cluster);

        cluster.control_node("stop", "data-1", &[]);
        let _ = fs::remove_dir_all(&self.older);
        copy_directory(&self.directory, &self.older);
        cluster.control_node("start", "data-1", &[]);

        self.files
            .extend(cluster.put_files(seeds, 2 << 20, &["--chunk-size", "256K"]));
        let all = self.wait_until_stable();
        let starts = disk_start_count(&self.directory);
        // The same heartbeat also tells the leader where the disk's journal ends.
        cluster.wait_status("all of that is heard of", WAIT_TIMEOUT, |s| {
            disk(s, "data-1", "disk-1")["pieces"] == all
        });
        assert!(
            all > had && starts > disk_start_count(&self.older),
            "{had} of {all} chunks, {starts} starts"
        );

        // Stop the other two as well, so that nothing is repaired before the test has checked.
        DATA_NODES
            .iter()
            .for_each(|n| cluster.control_node("stop", n, &[]));
        roll_back_directory(&self.older, &self.directory);
        meanwhile(self);
        cluster.control_node("start", "data-1", &[]);

        wait_until("the copy is told apart", WAIT_TIMEOUT, || {
            count_disk_copied_events(cluster) == copied + 1
        });
        cluster.wait_status(
            "what it really holds counts, and nothing else",
            WAIT_TIMEOUT,
            |s| {
                assert_eq!(count_chunks_with_grades(s, &["lost"]), 0, "{s}");
                find_data_node(s, "data-1")["state"] == "up"
                    && count_endangered_and_unavailable_chunks(s) == [had, all - had]
            },
        );

        DATA_NODES[1..]
            .iter()
            .for_each(|n| cluster.control_node("start", n, &[]));
        assert_eq!(self.wait_until_stable(), all);
        cluster.assert_files_pass_deep_verify(&self.files);
        let goes_on = disk_start_count(&self.directory);
        assert!(
            goes_on > starts,
            "{goes_on} is not above {starts}, which the disk had before"
        );
    }
}

#[test]
#[ignore = "test-all"]
fn rolled_back_disk_is_rescanned_and_repaired() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let files = cluster.put_files(1..3, 2 << 20, &["--chunk-size", "256K"]);
    let directory = cluster.first_disk_dir("data-1");
    let older = PathBuf::from(cluster.path("older"));
    let mut disk = DiskRollback {
        cluster: &cluster,
        directory,
        older,
        files,
    };
    disk.roll_back_and_verify(3..6, |_| {});

    // The disk is accepted from now on, and its next start is an ordinary one.
    let starts = disk_start_count(&disk.directory);
    cluster.control_node("stop", "data-1", &[]);
    cluster.control_node("start", "data-1", &[]);
    disk.files.extend(cluster.put_files(6..7, 300_000, &[]));
    assert!(disk_start_count(&disk.directory) > starts && count_disk_copied_events(&cluster) == 1);

    // Start the node once on the rolled-back disk while it cannot reach the cluster. That raises
    // the disk's start counter, so the cluster cannot detect the rollback from the counter alone.
    disk.roll_back_and_verify(7..9, |disk| {
        let starts = disk_start_count(&disk.directory);
        let isolated_config = config_without_metadata(&cluster, "data-1");
        let isolated_node = NodeProcess::run(&cluster, &isolated_config, "unheard.log");
        wait_until("it is opened", WAIT_TIMEOUT, || {
            disk_start_count(&disk.directory) > starts
        });
        drop(isolated_node);
    });
}

/// Writes a variant of a data node's configuration in which no metadata node is reachable.
fn config_without_metadata(cluster: &Cluster, node: &str) -> String {
    let path = cluster.node_config(node);
    let text = fs::read_to_string(&path).unwrap();
    let mut config: toml::Table = text.parse().unwrap();
    for member in config["metadata"].as_array_mut().unwrap() {
        member
            .as_table_mut()
            .unwrap()
            .insert("address".into(), "127.0.0.1:9".into());
    }

    // The node's cached cluster map lists the metadata nodes too.
    fs::remove_file(path.with_file_name("disk-1").join("map")).unwrap();
    let path = path.with_file_name("without-metadata.toml");
    fs::write(&path, config.to_string()).unwrap();
    path.display().to_string()
}

/// Changes the listen address in a copied data node directory. Returns the path of its configuration.
fn set_listen_address(directory: &Path, listen: &str) -> String {
    let path = directory.join("data-node.toml");
    let mut config: toml::Table = fs::read_to_string(&path).unwrap().parse().unwrap();
    config.insert("listen".into(), listen.into());
    config.remove("ops");
    fs::write(&path, config.to_string()).unwrap();
    path.display().to_string()
}

/// Returns the text of the `NODE_CLONED` finding, if there is one.
fn cloned_node_finding(cluster: &Cluster) -> Option<String> {
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    let finding = findings
        .as_array()?
        .iter()
        .find(|f| f["code"] == "NODE_CLONED")?;
    Some(finding["what"].as_str()?.to_string())
}

/// Waits until `node` is rejected because another process runs at `at`, and `wmall health` names both
/// addresses.
fn wait_until_refused(cluster: &Cluster, node: &NodeProcess, at: &str, elsewhere: &str) {
    wait_until("health names both", WAIT_TIMEOUT, || {
        cloned_node_finding(cluster)
            .is_some_and(|what| what.contains(at) && what.contains(elsewhere))
    });
    let message = format!("data-1 is already running at {at}");
    wait_until("it is told so", WAIT_TIMEOUT, || {
        node.read_log().contains(&message)
    });
}

/// Two processes have the same name, identity and disks. One remains the node, and the other is rejected.
#[test]
#[ignore = "test-all"]
fn cloned_data_node_is_rejected_and_reported() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let mut files = cluster.put_files(1..3, 2 << 20, &["--chunk-size", "256K"]);
    let home = cluster.devnet_dir().join("nodes/data-1");
    let at = cluster.address("data-1");
    let [original, clone] = ["original", "clone"].map(|name| PathBuf::from(cluster.path(name)));

    cluster.control_node("stop", "data-1", &[]);
    copy_directory(&home, &original);
    copy_directory(&home, &clone);
    cluster.control_node("start", "data-1", &[]);
    files.extend(cluster.put_files(3..4, 2 << 20, &["--chunk-size", "256K"]));

    let elsewhere = wmall_runtime::ports::free().unwrap().to_string();
    let second = NodeProcess::run(
        &cluster,
        &set_listen_address(&clone, &elsewhere),
        "clone.log",
    );
    wait_until_refused(&cluster, &second, &at, &elsewhere);

    // A restarted leader has seen neither process, and the clone has kept retrying.
    cluster.control_node("kill", "metadata-1", &[]);
    cluster.control_node("start", "metadata-1", &[]);
    wait_until_refused(&cluster, &second, &at, &elsewhere);
    files.extend(cluster.put_files(4..5, 2 << 20, &["--chunk-size", "256K"]));
    cluster.wait_status("the first one goes on", WAIT_TIMEOUT, |s| {
        all_stable(s) && find_data_node(s, "data-1")["address"] == at.as_str()
    });
    assert_eq!(count_disk_copied_events(&cluster), 0);
    drop(second);

    // A clone that takes over the original's address becomes the node, and its missing pieces are
    // backfilled.
    cluster.control_node("stop", "data-1", &[]);
    roll_back_directory(&original, &clone);
    let second = NodeProcess::run(&cluster, &set_listen_address(&clone, &at), "takes-over.log");
    wait_until("it is told apart", WAIT_TIMEOUT, || {
        count_disk_copied_events(&cluster) == 1
    });
    // Until the leader has heard what the clone lacks, the missing pieces still count as stable. The piece count comes
    // from the clone once it has compared its pieces, and each of the three nodes holds every chunk.
    wait_until("the clone has compared its pieces", WAIT_TIMEOUT, || {
        second
            .read_log()
            .contains("finished the startup comparison")
    });
    cluster.wait_status("the clone has every piece", WAIT_TIMEOUT, |s| {
        all_stable(s) && piece_count(s, "data-1") >= count_chunks_with_grades(s, &["stable"])
    });
    cluster.assert_files_pass_deep_verify(&files);

    let elsewhere = wmall_runtime::ports::free().unwrap().to_string();
    let first = NodeProcess::run(
        &cluster,
        &set_listen_address(&home, &elsewhere),
        "first.log",
    );
    wait_until_refused(&cluster, &first, &at, &elsewhere);
    drop(first);

    // The finding survives a leader restart. An operator who has dealt with it mutes it.
    cluster.control_node("kill", "metadata-1", &[]);
    cluster.control_node("start", "metadata-1", &[]);
    wait_until("it is still named", WAIT_TIMEOUT, || {
        cloned_node_finding(&cluster).is_some_and(|what| what.contains(&elsewhere))
    });

    cluster.run(&["health", "mute", "NODE_CLONED"]);
    wait_until("nothing else is found", WAIT_TIMEOUT, || {
        let findings = cluster.run_json_ignoring_exit_code(&["health"]);
        findings
            .as_array()
            .is_some_and(|all| all.iter().all(|finding| finding["muted"] == true))
    });
    cluster.assert_files_pass_deep_verify(&files);
    drop(second);
}

//! Tests that operations on object names are linearizable. Sixteen callers put, get, remove and
//! compare-and-swap while leaders are killed, frozen, wiped and (as root) partitioned, members are rolled
//! back to an old data directory, and the whole cluster is restored from a survivor. Every response must be
//! one that a single register could have given.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tokio::task::JoinSet;
use wmall_client::{Client, ClientConfig, PutOptions, Source};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName};
use wmall_tests::history::{Operation, RegisterRequest, RegisterResponse, is_linearizable};
use wmall_tests::netns::{NamespacedCluster, Partition};
use wmall_tests::{Cluster, restore_member, wait_until, wmall};

const CALLER_COUNT: u64 = 16;
/// Number of callers that have their own `Client`. The others share one `Client`, which batches
/// their calls.
const CALLERS_WITH_OWN_CLIENT: u64 = 4;
const OBJECT_NAME_COUNT: u64 = 6;
const METADATA_NODES: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of responses that the cluster must give before each fault, and again after its repair.
const RESPONSES_PER_PHASE: usize = 300;

/// The operations of one round, each with the index of the object name that it used.
type OperationLog = Arc<Mutex<Vec<(u64, Operation)>>>;

fn content_for_value(value: u64) -> Vec<u8> {
    value.to_le_bytes().repeat(4)
}

fn file_id_of(value: u64) -> FileId {
    let bytes = content_for_value(value);
    let chunk = wmall_proto::ChunkId::of(&bytes);
    wmall_manifest::Manifest::new(bytes.len() as u64, 4 << 20, vec![chunk])
        .unwrap()
        .id()
}

/// A task that performs random operations and records their outcomes.
struct RandomCaller {
    store: Client,
    number: u64,
    rng: u64,
    /// Counter that, together with `number`, makes each written value unique.
    next: u64,
    /// The last value seen for each name, used as the expected value of a compare-and-swap.
    seen: Vec<Option<u64>>,
}

impl RandomCaller {
    fn random_below(&mut self, bound: u64) -> u64 {
        self.rng = self
            .rng
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.rng >> 33) % bound
    }

    fn choose_random_request(&mut self, name: u64) -> RegisterRequest {
        self.next += 1;
        let value = self.number << 32 | self.next;
        match (self.random_below(10), self.seen[name as usize]) {
            (0..=2, _) => RegisterRequest::Get,
            (3 | 4, _) => RegisterRequest::PutIfAbsent(value),
            (5 | 6, Some(old)) => RegisterRequest::PutIfMatch(old, value),
            (7, _) => RegisterRequest::Remove,
            _ => RegisterRequest::Put(value),
        }
    }

    async fn perform_request(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
        ask: RegisterRequest,
    ) -> RegisterResponse {
        let put = async |value, condition| {
            let object = Some((bucket.clone(), name.clone()));
            let options = PutOptions {
                object,
                condition,
                ..PutOptions::default()
            };
            self.store
                .put(&mut content_for_value(value).as_slice(), &options)
                .await
                .map(|_| RegisterResponse::Done)
        };

        let outcome = match ask {
            RegisterRequest::Put(value) => put(value, Condition::None).await,
            RegisterRequest::PutIfAbsent(value) => put(value, Condition::Absent).await,
            RegisterRequest::PutIfMatch(old, value) => {
                put(value, Condition::Match(file_id_of(old))).await
            }
            RegisterRequest::Remove => {
                let removed = self
                    .store
                    .remove(bucket.clone(), name.clone(), Condition::None, false)
                    .await;
                removed.map(|()| RegisterResponse::Done)
            }
            RegisterRequest::Get => self.get(bucket, name).await,
        };

        match outcome {
            Ok(answer) => answer,
            Err(error) => match (error.code(), ask) {
                (ErrorCode::NotFound, RegisterRequest::Get) => RegisterResponse::Value(None),
                (ErrorCode::NotFound, RegisterRequest::Remove) => RegisterResponse::Refused,
                (ErrorCode::PreconditionFailed, _) => RegisterResponse::Refused,
                _ => RegisterResponse::Unknown,
            },
        }
    }

    async fn get(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<RegisterResponse, wmall_client::ClientError> {
        let mut download = self
            .store
            .get(&Source::Object(bucket.clone(), name.clone()), None)
            .await?;
        let mut bytes = Vec::new();
        while let Some(part) = download.next().await? {
            bytes.extend_from_slice(&part);
        }
        Ok(RegisterResponse::Value(Some(u64::from_le_bytes(
            bytes[..8].try_into().unwrap(),
        ))))
    }

    async fn run(
        mut self,
        bucket: BucketName,
        round: u64,
        start: Instant,
        log: OperationLog,
        control: Arc<RoundControl>,
    ) {
        let now = || start.elapsed().as_nanos() as u64;
        while control.running.load(Ordering::Relaxed) {
            if control.no_cluster.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(20)).await;
                continue;
            }

            let name = self.random_below(OBJECT_NAME_COUNT);
            let object = ObjectName::new(format!("{round}-{name}")).unwrap();
            let ask = self.choose_random_request(name);
            let from = now();
            let answer = self.perform_request(&bucket, &object, ask).await;
            let to = now();

            match (ask, answer) {
                (RegisterRequest::Get, RegisterResponse::Value(value)) => {
                    self.seen[name as usize] = value
                }
                (
                    RegisterRequest::Put(v)
                    | RegisterRequest::PutIfAbsent(v)
                    | RegisterRequest::PutIfMatch(_, v),
                    RegisterResponse::Done,
                ) => {
                    self.seen[name as usize] = Some(v);
                }
                _ => {}
            }
            log.lock().unwrap().push((
                name,
                Operation {
                    request: ask,
                    response: answer,
                    from,
                    to,
                },
            ));
            if answer == RegisterResponse::Unknown {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }
}

/// Flags that pause the callers or end the current round.
#[derive(Default)]
struct RoundControl {
    /// Set while no member is running. Each further command would only add an unknown outcome, which
    /// could hide a lost write.
    no_cluster: AtomicBool,
    /// Set while the round lasts. The callers stop when the flag is cleared.
    running: AtomicBool,
}

/// The cluster into whose metadata nodes faults are injected.
enum ClusterUnderTest {
    /// An ordinary devnet, whose processes can be killed and frozen.
    Devnet(Box<Cluster>),
    /// Metadata nodes in their own network namespaces, which can also be partitioned. Requires root.
    Namespaces(Box<NamespacedCluster>),
}

/// A fault injected mid-round, usually into the leader. Each fault is repaired before the next one.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Killed and restarted after a delay. Its data directory is copied while it is down.
    Killed,
    /// Frozen until another member is elected, then resumed while it still believes that it is the leader.
    Frozen,
    /// Partitioned, and later reconnected.
    Cut(Partition),
    /// Killed and wiped. It rejoins as a new member.
    Wiped,
    /// Killed and restarted from the earlier copy, so it has lost entries that it acknowledged. It either
    /// exits or is brought up to date by the leader. Then it rejoins as a new member.
    PutBack,
    /// All members are killed and lose their data, except for a snapshot of the most up-to-date one. All are
    /// restored from that snapshot.
    Restored,
}

impl ClusterUnderTest {
    fn up() -> Self {
        if wmall_tests::power::is_root() {
            let cluster = NamespacedCluster::up();
            cluster.command(&["bucket", "create", "b"]);
            return Self::Namespaces(Box::new(cluster));
        }

        let cluster = Cluster::up_with(&["--data", "3"]);
        cluster.run(&["bucket", "create", "b"]);
        Self::Devnet(Box::new(cluster))
    }

    fn config(&self) -> PathBuf {
        match self {
            Self::Devnet(cluster) => cluster.config().into(),
            Self::Namespaces(cluster) => cluster.config(),
        }
    }

    /// Returns the fault for a round. `PutBack` always comes after a `Killed`, which makes the copy.
    fn fault_for_round(&self, round: u64) -> Fault {
        use Fault::{Frozen, Killed, PutBack, Restored, Wiped};
        let members = Fault::Cut(Partition::FromMembers);
        let alone = Fault::Cut(Partition::Alone);
        match self {
            Self::Devnet(_) => {
                [Killed, PutBack, Restored, Frozen, Killed, PutBack, Wiped][round as usize % 7]
            }
            Self::Namespaces(_) => [
                Killed, members, PutBack, Restored, Frozen, Killed, alone, PutBack, Wiped,
            ][round as usize % 9],
        }
    }

    fn leader(&self) -> String {
        match self {
            Self::Devnet(cluster) => cluster.leader(),
            Self::Namespaces(cluster) => cluster.leader(),
        }
    }

    fn kill(&mut self, member: &str) {
        match self {
            Self::Devnet(cluster) => cluster.control_node("kill", member, &[]),
            Self::Namespaces(cluster) => cluster.kill(member),
        }
    }

    /// Starts a member, which may exit immediately.
    fn start(&mut self, member: &str) {
        match self {
            Self::Devnet(cluster) => {
                let net = cluster.devnet_dir().display().to_string();
                wmall(&["devnet", "start", member, "--dir", &net]);
            }
            Self::Namespaces(cluster) => cluster.start(member),
        }
    }

    fn is_running(&mut self, member: &str) -> bool {
        match self {
            Self::Devnet(cluster) => cluster.process(member)["running"] == true,
            Self::Namespaces(cluster) => cluster.is_running(member),
        }
    }

    /// Wipes a stopped member and adds it again as a new one.
    fn wipe_and_rejoin(&mut self, member: &str) {
        // The copy of the old member's data is useless to the new member.
        let _ = std::fs::remove_dir_all(self.stale_copy_directory(member));
        match self {
            Self::Devnet(cluster) => {
                // `kill` returns only once the process is gone and its sockets are closed.
                cluster.control_node("kill", member, &[]);
                cluster.control_node("start", member, &["--wipe"]);
            }
            Self::Namespaces(cluster) => cluster.replace_member(member),
        }
    }

    fn signal(&self, member: &str, signal: Signal) {
        match self {
            Self::Devnet(cluster) => cluster.signal(member, signal),
            Self::Namespaces(cluster) => cluster.signal(member, signal),
        }
    }

    fn read_log(&self, member: &str) -> String {
        let log = match self {
            Self::Devnet(cluster) => cluster
                .devnet_dir()
                .join("logs")
                .join(format!("{member}.log")),
            Self::Namespaces(cluster) => cluster.log(member),
        };
        std::fs::read_to_string(log).unwrap()
    }

    fn data_directory(&self, member: &str) -> PathBuf {
        self.config()
            .with_file_name("nodes")
            .join(member)
            .join("data")
    }

    fn config_of(&self, member: &str) -> String {
        self.data_directory(member)
            .with_file_name("metadata-node.toml")
            .display()
            .to_string()
    }

    fn stale_copy_directory(&self, member: &str) -> PathBuf {
        self.data_directory(member).with_file_name("data-of-before")
    }

    /// Runs a command as an operator.
    fn command(&self, args: &[&str]) -> Vec<u8> {
        let config = self.config().display().to_string();
        let output = wmall(&[&["--config", &config, "-q", "-o", "json"], args].concat());
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        output.stdout
    }

    /// Returns the commit index, and the last index that `member` has acknowledged to the leader.
    fn commit_and_match_index(&self, member: &str) -> (u64, u64) {
        let status: Value = serde_json::from_slice(&self.command(&["status"])).unwrap();
        let members = status["members"].as_array().unwrap();
        let matched = members
            .iter()
            .find(|m| m["name"] == member)
            .and_then(|m| m["matched"].as_u64());
        (status["index"].as_u64().unwrap(), matched.unwrap_or(0))
    }

    /// Waits until a member acknowledges a new entry (returns true) or exits (returns false).
    fn wait_for_ack_or_exit(&mut self, member: &str) -> bool {
        // This write is ordered after all operations acknowledged so far.
        let write = ["bucket", "set", "b", "--max-objects", "1000000"];
        self.command(&write);
        let (before, _) = self.commit_and_match_index(member);
        self.command(&write);

        let mut runs = true;
        wait_until("the member takes part, or ends", WAIT_TIMEOUT, || {
            runs = self.is_running(member);
            !runs || self.commit_and_match_index(member).1 > before
        });
        runs
    }

    /// Returns a member whose data directory has been copied, preferring the leader.
    fn member_with_stale_copy(&self) -> Option<String> {
        let mut members = METADATA_NODES.map(String::from);
        let leader = self.leader();
        members.sort_by_key(|member| *member != leader);
        members
            .into_iter()
            .find(|member| self.stale_copy_directory(member).exists())
    }

    /// Injects a fault and repairs it, blocking until done.
    fn inject_and_repair(&mut self, fault: Fault, control: &RoundControl) {
        let wait = |ms| std::thread::sleep(Duration::from_millis(ms));
        let leader = self.leader();
        match fault {
            Fault::Killed => {
                self.kill(&leader);
                let copy = self.stale_copy_directory(&leader);
                let _ = std::fs::remove_dir_all(&copy);
                copy_directory(&self.data_directory(&leader), &copy);
                wait_until("another member leads", WAIT_TIMEOUT, || {
                    self.leader() != leader
                });
                self.start(&leader);
                assert!(self.is_running(&leader), "{leader} does not start again");
            }
            Fault::Frozen => {
                self.signal(&leader, Signal::STOP);
                wait_until("another member leads", WAIT_TIMEOUT, || {
                    self.leader() != leader
                });
                wait(500);
                self.signal(&leader, Signal::CONT);
            }
            Fault::Cut(cut) => {
                let Self::Namespaces(cluster) = self else {
                    panic!("they can't be cut off")
                };
                cluster.partition_node(&leader, cut);
                wait_until("another member leads", WAIT_TIMEOUT, || {
                    cluster.leader() != leader
                });
                wait(500);
                cluster.heal();
            }
            Fault::Wiped => {
                self.kill(&leader);
                self.wipe_and_rejoin(&leader);
            }
            Fault::PutBack => self.roll_back_member(),
            Fault::Restored => {
                control.no_cluster.store(true, Ordering::Relaxed);
                METADATA_NODES.iter().for_each(|member| self.kill(member));
                self.restore();
                self.wait_until_puts_succeed();
                control.no_cluster.store(false, Ordering::Relaxed);
            }
        }
    }

    /// Waits until the metadata's new incarnation has started and accepts puts.
    fn wait_until_puts_succeed(&self) {
        let config = self.config().display().to_string();
        let file = self.config().with_file_name("probe");
        std::fs::write(&file, "probe").unwrap();
        let put = [
            "--config",
            &config,
            "-q",
            "--timeout",
            "5s",
            "put",
            file.to_str().unwrap(),
            "b/probe",
        ];
        wait_until("the restored cluster takes files", WAIT_TIMEOUT, || {
            wmall(&put).status.success()
        });
    }

    /// Restores all members, which must be stopped. Every acknowledged command is in the longest log of the
    /// latest term, so none may be lost.
    fn restore(&mut self) {
        self.sync_member_lists();
        let log_ends = METADATA_NODES.map(|member| {
            let config = self.config_of(member);
            let report = run_offline_json(&[
                "--config",
                &config,
                "meta",
                "recover",
                "--from-survivor",
                "--dry-run",
            ]);
            (
                report["last_term"].as_u64().unwrap(),
                report["last"].as_u64().unwrap(),
                member,
            )
        });
        let (.., newest) = log_ends.into_iter().max().unwrap();

        let snapshot = self
            .config()
            .with_file_name("left.snap")
            .display()
            .to_string();
        let _ = std::fs::remove_file(&snapshot);
        run_offline_json(&[
            "--config",
            &self.config_of(newest),
            "meta",
            "snapshot",
            "save",
            "--local",
            &snapshot,
        ]);

        let mut incarnation = None;
        for member in METADATA_NODES {
            // The copy of the old member's data is useless to the restored member.
            let _ = std::fs::remove_dir_all(self.stale_copy_directory(member));
            std::fs::remove_dir_all(self.data_directory(member)).unwrap();
            incarnation =
                restore_member(&self.config_of(member), &snapshot, incarnation.as_deref());
        }

        METADATA_NODES.iter().for_each(|member| self.start(member));
        self.leader();
    }

    /// Rewrites each member's configuration to list the current members. Re-added members have new IDs, which
    /// the other configurations lack.
    fn sync_member_lists(&self) {
        let read = |member: &str| -> toml::Table {
            std::fs::read_to_string(self.config_of(member))
                .unwrap()
                .parse()
                .unwrap()
        };
        let own = |member: &str| {
            let members = read(member)["members"].as_array().unwrap().clone();
            members
                .into_iter()
                .find(|m| m["name"].as_str() == Some(member))
                .unwrap()
        };
        let all: Vec<toml::Value> = METADATA_NODES.iter().map(|member| own(member)).collect();

        for member in METADATA_NODES {
            let mut config = read(member);
            config.insert("members".into(), all.clone().into());
            config.remove("join");
            std::fs::write(self.config_of(member), config.to_string()).unwrap();
        }
    }

    fn roll_back_member(&mut self) {
        let member = self
            .member_with_stale_copy()
            .expect("a folder was copied in a round before");
        let data = self.data_directory(&member);
        let said = self.read_log(&member).len();

        self.kill(&member);
        std::fs::remove_dir_all(&data).unwrap();
        copy_directory(&self.stale_copy_directory(&member), &data);
        self.start(&member);

        // Most rolled-back members exit before they join.
        wait_until("the member is up, or ends", WAIT_TIMEOUT, || {
            !self.is_running(&member)
                || self.read_log(&member)[said..].contains("metadata node started")
        });
        if self.is_running(&member) && self.wait_for_ack_or_exit(&member) {
            self.signal(&member, Signal::TERM);
            wait_until("it stops", WAIT_TIMEOUT, || !self.is_running(&member));
        } else {
            let said = self.read_log(&member).split_off(said);
            assert!(
                said.contains("error[unsafe]"),
                "{member} ended, and not since it was put back: {said}"
            );
        }

        self.wipe_and_rejoin(&member);
    }
}

/// Counts the commands that received a response.
fn count_responses(log: &[(u64, Operation)]) -> usize {
    log.iter()
        .filter(|(_, operation)| operation.response != RegisterResponse::Unknown)
        .count()
}

fn copy_directory(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .args(["-a", "--sparse=always"])
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

fn wait_for_responses(log: &OperationLog) {
    let count = || count_responses(&log.lock().unwrap());
    let before = count();
    wait_until("the cluster answers", WAIT_TIMEOUT, || {
        count() > before + RESPONSES_PER_PHASE
    });
}

/// Runs a command that needs no running cluster, and parses its JSON output.
fn run_offline_json(args: &[&str]) -> Value {
    let output = wmall(&[&["-q", "-o", "json"], args].concat());
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
#[ignore = "test-all: needs root to cut the network"]
fn object_operations_are_linearizable() {
    // The cluster comes first, so that the runtime's threads start in its network.
    let subject = ClusterUnderTest::up();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();

    runtime.block_on(check_histories_under_faults(subject));
}

async fn check_histories_under_faults(mut subject: ClusterUnderTest) {
    let runs = std::env::var("WMALL_RUNS")
        .ok()
        .and_then(|r| r.parse().ok())
        .unwrap_or(9u64);
    let mut config = ClientConfig::load(&subject.config()).unwrap();
    config.timeout_ms = 2_500;
    let bucket = BucketName::new("b").unwrap();
    let mut answered = 0;
    let mut unanswered = 0;

    for round in 0..runs {
        let log = OperationLog::default();
        let start = Instant::now();
        let control = Arc::new(RoundControl::default());
        control.running.store(true, Ordering::Relaxed);

        let mut clients = JoinSet::new();
        let shared = Client::connect(&config).await.unwrap();
        for number in 0..CALLER_COUNT {
            let store = if number < CALLERS_WITH_OWN_CLIENT {
                Client::connect(&config).await.unwrap()
            } else {
                shared.clone()
            };
            let rng = round * CALLER_COUNT + number;
            let next = round << 20;
            let seen = vec![None; OBJECT_NAME_COUNT as usize];
            let client = RandomCaller {
                store,
                number,
                rng,
                next,
                seen,
            };
            clients.spawn(client.run(bucket.clone(), round, start, log.clone(), control.clone()));
        }

        let fault = subject.fault_for_round(round);
        tokio::task::block_in_place(|| {
            wait_for_responses(&log);
            subject.inject_and_repair(fault, &control);
            wait_for_responses(&log);
        });

        control.running.store(false, Ordering::Relaxed);
        while let Some(ended) = clients.join_next().await {
            ended.unwrap();
        }

        let log = log.lock().unwrap();
        for name in 0..OBJECT_NAME_COUNT {
            let of_name: Vec<Operation> = log
                .iter()
                .filter(|(n, _)| *n == name)
                .map(|(_, o)| *o)
                .collect();
            assert!(
                is_linearizable(&of_name),
                "round {round}, {fault:?}, name {name}: {of_name:#?}"
            );
        }

        answered += count_responses(&log);
        unanswered += log.len() - count_responses(&log);
    }

    println!("{runs} runs, {answered} answers, {unanswered} without one");
    assert!(
        answered as u64 > runs * 100 && unanswered < answered,
        "{answered} answers are too few to say anything"
    );
}

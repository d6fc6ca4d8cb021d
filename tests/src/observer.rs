//! Watches the nodes of a chain while a test stops, restores or upgrades them.
//!
//! A node must answer correctly or say that it is unavailable. The observer sends no transaction, so it changes
//! nothing that a test counts. `Cluster::devnet` starts it with the first command for a validator, and the end of
//! the test runs the remaining checks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use wmall_chain_api::{ChainApiClient, Hex, StatusView, TransactionState};
use wmall_client::{ChainClient, ChainConfig, ChainError, ClientConfig};
use wmall_proto::Address;

use crate::fixture::{V0_4_0_COMMIT, cached_release};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the observer waits, at the end of a test, for watched transactions to stop being
/// pending. It waits only while a quorum of validators is running.
const PENDING_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(90);

/// The read-only commands that are run with the last release's binary.
const READ_COMMANDS: [&str; 5] = [
    "chain seats",
    "chain block",
    "asset ls",
    "member ls",
    "reserve show",
];
/// The error codes with which a command in `READ_COMMANDS` may fail without failing the test.
const UNAVAILABLE_CODES: [&str; 6] = [
    "unreachable",
    "unavailable",
    "timeout",
    "refused",
    "not_found",
    "unconfirmed",
];

enum ObserverCommand {
    Node(Address),
    Transaction(Hex),
    /// Sets whether forks are tolerated. The observer drops the `Sender` once it has applied the
    /// setting, which wakes the waiting caller.
    ForksAllowed(bool, mpsc::Sender<()>),
}

/// The handle of an observer's thread.
pub struct Observer {
    requests: mpsc::Sender<ObserverCommand>,
    thread: JoinHandle<Findings>,
}

/// An observer's state and results.
#[derive(Default)]
pub struct Findings {
    config: PathBuf,
    followers: Vec<Address>,
    transactions: BTreeSet<Hex>,
    /// The hash of each final block, by chain id and height.
    hashes: BTreeMap<(Hex, u64), Hex>,
    are_forks_allowed: bool,
    /// The number of responses whose proofs were verified.
    pub verified: usize,
    /// The wrong responses.
    pub violations: BTreeSet<String>,
}

/// A node that responds, with a client that uses no other node.
struct Node {
    client: ChainClient,
    config: ChainConfig,
    status: StatusView,
}

impl Observer {
    /// Starts to watch the nodes of a client configuration, which is read again for each round.
    pub fn start(config: &Path) -> Self {
        let (requests, received) = mpsc::channel();
        let mut findings = Findings {
            config: config.into(),
            ..Findings::default()
        };

        let thread = std::thread::spawn(move || {
            let runtime = current_thread_runtime();
            loop {
                match received.recv_timeout(CHECK_INTERVAL) {
                    Ok(ObserverCommand::Node(address)) => findings.followers.push(address),
                    Ok(ObserverCommand::Transaction(id)) => _ = findings.transactions.insert(id),
                    Ok(ObserverCommand::ForksAllowed(allowed, _applied)) => {
                        findings.are_forks_allowed = allowed
                    }
                    Err(RecvTimeoutError::Timeout) => runtime.block_on(findings.verify_proofs()),
                    Err(RecvTimeoutError::Disconnected) => return findings,
                }
            }
        });
        Self { requests, thread }
    }

    /// Also watches a node that the configuration does not list.
    pub fn watch_node(&self, address: Address) {
        self.requests.send(ObserverCommand::Node(address)).unwrap();
    }

    /// Requires that no node reports this transaction as pending forever.
    pub fn watch_transaction(&self, id: Hex) {
        self.requests
            .send(ObserverCommand::Transaction(id))
            .unwrap();
    }

    /// Sets whether nodes may have different blocks at the same height. While that is allowed, the
    /// observer still verifies each block's proof, but does not record or compare its hash.
    pub fn allow_forks(&self, allowed: bool) {
        let (applied, waiting) = mpsc::channel();
        self.requests
            .send(ObserverCommand::ForksAllowed(allowed, applied))
            .unwrap();
        let _ = waiting.recv();
    }

    /// Stops watching, and runs the checks that would disturb a running test.
    pub fn finish(self) -> Findings {
        drop(self.requests);
        let mut findings = self.thread.join().unwrap();

        // The test may have an async runtime on this thread.
        let check = move || {
            current_thread_runtime().block_on(async {
                findings.wait_for_watched_transactions().await;
                findings.verify_proofs().await;
                findings.check_invariants_and_old_client().await;
            });
            findings
        };
        std::thread::spawn(check).join().unwrap()
    }
}

fn current_thread_runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
}

/// Returns the result of a call, or `None` if the node says that it is unavailable or takes too long.
async fn call_if_available<T>(
    call: impl Future<Output = Result<T, ChainError>>,
) -> Result<Option<T>, ChainError> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(Err(why @ ChainError::NotProven(_))) if !why.is_unconfirmed() => Err(why),
        result => Ok(result.ok().and_then(Result::ok)),
    }
}

impl Findings {
    async fn responding_nodes(&self) -> Vec<Node> {
        let Some(config) = ClientConfig::load(&self.config)
            .ok()
            .and_then(|config| config.chain)
        else {
            return Vec::new();
        };

        let mut nodes = Vec::new();
        for address in config.validators.iter().chain(&self.followers) {
            let alone = ChainConfig {
                validators: vec![address.clone()],
                ..config.clone()
            };
            let Ok(client) = ChainClient::new(&alone, CALL_TIMEOUT) else {
                continue;
            };
            let status = call_if_available(async { client.statuses().await.remove(0).1 }).await;
            nodes.extend(status.ok().flatten().map(|status| Node {
                client,
                config: alone,
                status,
            }));
        }
        nodes
    }

    /// Verifies the proofs of each node's last final block and state. Unless forks are allowed, the
    /// block's hash must also equal any hash that a node has proven for that height before.
    async fn verify_proofs(&mut self) {
        for Node {
            client,
            config,
            status,
        } in self.responding_nodes().await
        {
            let name = &status.name;
            let height = status.final_height;
            if height == 0 {
                continue;
            }

            match call_if_available(client.export(height)).await {
                Ok(Some((proven, _))) => {
                    let hash = proven.block.header.hash().into();
                    if !self.are_forks_allowed
                        && *self.hashes.entry((status.chain, height)).or_insert(hash) != hash
                    {
                        self.violations
                            .insert(format!("{name} proves another block {height}"));
                    }
                    self.verified += 1;
                }
                Ok(None) => {}
                Err(why) => {
                    _ = self
                        .violations
                        .insert(format!("block {height} of {name}: {why}"))
                }
            }

            // Use a new client. The test may just have restored this node to an earlier epoch,
            // which the client above would reject after seeing a later one.
            if let Ok(client) = ChainClient::new(&config, CALL_TIMEOUT)
                && let Err(why) = call_if_available(client.holdings(&wmall_ledger::council())).await
            {
                self.violations
                    .insert(format!("the state of {name}: {why}"));
            }
        }
    }

    /// Waits until no node reports a watched transaction as pending. Returns early without a
    /// quorum, because the transaction then stays pending.
    async fn wait_for_watched_transactions(&mut self) {
        let deadline = Instant::now() + PENDING_TRANSACTION_TIMEOUT;
        while !self.transactions.is_empty() {
            let nodes = self.responding_nodes().await;
            let mut pending = Vec::new();
            for Node { client, status, .. } in &nodes {
                let Ok(rpc) = client.any().await else {
                    continue;
                };
                for id in &self.transactions {
                    if rpc
                        .lookup(*id)
                        .await
                        .is_ok_and(|found| found.state == TransactionState::Pending)
                    {
                        pending.push(format!("{} still calls {id} pending", status.name));
                    }
                }
            }

            let voters = nodes
                .iter()
                .filter(|node| node.status.seat.is_some() && node.status.state == "active");
            let seats = nodes
                .first()
                .map_or(0, |node| node.client.genesis().validators.len());
            if pending.is_empty() || 3 * voters.count() <= 2 * seats {
                return;
            }
            if Instant::now() > deadline {
                return self.violations.extend(pending);
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }

    /// Asks each node to check the invariants of the chain's modules. If the previous release's
    /// binary has been built, also checks that it can still read the chain.
    async fn check_invariants_and_old_client(&mut self) {
        let nodes = self.responding_nodes().await;
        for Node { client, status, .. } in &nodes {
            if let Ok(Some(Some(broken))) = call_if_available(client.broken_invariant()).await {
                self.violations
                    .insert(format!("the audit of {}: {broken}", status.name));
            }
        }

        let Some(release) = cached_release(V0_4_0_COMMIT).filter(|_| !nodes.is_empty()) else {
            return;
        };
        for command in READ_COMMANDS {
            let output = Command::new(release.join("wmall"))
                .arg("--config")
                .arg(&self.config)
                .args(["--timeout", "5s"])
                .args(command.split(' '))
                .output()
                .unwrap();

            let errors = String::from_utf8_lossy(&output.stderr);
            let is_unavailable = UNAVAILABLE_CODES
                .iter()
                .any(|code| errors.contains(&format!("error[{code}]")));
            if !output.status.success() && !is_unavailable {
                self.violations
                    .insert(format!("`{command}` of the last release: {errors}"));
            }
        }
    }
}

//! Polls the validators for the chain's status: every second while the dashboard is being viewed, and less
//! often otherwise, for the metrics.

use std::time::{Duration, Instant};

use tokio::sync::{Notify, watch};
use wmall_client_light::{ChainConfig, ChainError, Network, chain_health};
use wmall_dashboard::{BlockFacts, Validator, ValidatorAnswer};
use wmall_proto::health::Finding;
use wmall_proto::network::{CHAIN_NETWORK, NetworkStatus};

/// Polling interval while the dashboard is being viewed. `IDLE_POLL_INTERVAL` applies otherwise.
const POLL_INTERVAL_WHILE_VIEWED: Duration = Duration::from_secs(1);
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(15);
/// Age at which a cached response is no longer shown.
const MAX_CACHED_POLL_AGE: Duration = Duration::from_secs(10);
/// How long a page waits for a poll when no recent response is cached.
const POLL_WAIT_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for a request to a validator.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const PROOF_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of one poll of the validators, and its time.
struct ChainPoll {
    validators: Vec<Validator>,
    findings: Vec<Finding>,
    network: NetworkStatus,
    at: Instant,
}

/// Polls the validators and caches the latest result.
pub(super) struct ChainWatch {
    client: Network,
    latest: watch::Sender<Option<ChainPoll>>,
    /// Wakes the polling task early.
    poll_requested: Notify,
}

impl ChainWatch {
    /// Creates the poller. Fails if the genesis or the credential files cannot be loaded.
    pub(super) fn new(config: &ChainConfig) -> Result<Self, ChainError> {
        let client = Network::open(config, REQUEST_TIMEOUT)?;
        Ok(Self {
            client,
            latest: watch::Sender::new(None),
            poll_requested: Notify::new(),
        })
    }

    /// Polls the validators until the future is dropped.
    pub(super) async fn run(&self) {
        loop {
            let _ = tokio::time::timeout(IDLE_POLL_INTERVAL, self.poll_requested.notified()).await;
            let (answers, links, backlog) = tokio::join!(
                self.client.statuses(),
                self.client.links(),
                self.client.backlog_findings()
            );

            let network = links.status();
            let findings = [
                chain_health(&answers),
                network.findings(&CHAIN_NETWORK),
                backlog,
            ]
            .concat();

            let all = answers.into_iter().map(|(address, status)| match status {
                Err(_) => Validator {
                    name: address.to_string(),
                    answer: None,
                },
                Ok(status) => Validator {
                    name: status.name,
                    answer: Some(ValidatorAnswer {
                        seat: status.seat,
                        state: status.state,
                        height: status.height,
                        final_height: status.final_height,
                        persisted_height: status.persisted_height,
                        connected: (status.connected, status.validators),
                    }),
                },
            });
            self.latest.send_replace(Some(ChainPoll {
                validators: all.collect(),
                findings,
                network,
                at: Instant::now(),
            }));

            tokio::time::sleep(POLL_INTERVAL_WHILE_VIEWED).await;
        }
    }

    /// Returns the validators' recent status, or an empty list if no recent poll has completed.
    pub(super) async fn validators(&self) -> Vec<Validator> {
        let mut latest = self.latest.subscribe();
        let recent = |heard: &Option<ChainPoll>| {
            heard
                .as_ref()
                .filter(|heard| heard.at.elapsed() < MAX_CACHED_POLL_AGE)
                .map(|heard| heard.validators.clone())
        };

        let seen = recent(&latest.borrow_and_update());
        self.poll_requested.notify_one();
        if let Some(all) = seen {
            return all;
        }

        let _ = tokio::time::timeout(POLL_WAIT_TIMEOUT, latest.changed()).await;
        recent(&latest.borrow()).unwrap_or_default()
    }

    /// Returns the health findings from the latest poll without waiting, and triggers a new poll.
    pub(super) fn findings(&self) -> Vec<Finding> {
        self.poll_requested.notify_one();
        self.latest
            .borrow()
            .as_ref()
            .map(|heard| heard.findings.clone())
            .unwrap_or_default()
    }

    /// Returns the links between the validators, from the latest poll.
    pub(super) fn latest_network_status(&self) -> NetworkStatus {
        self.latest
            .borrow()
            .as_ref()
            .map(|heard| heard.network.clone())
            .unwrap_or_default()
    }

    /// Fetches the final block at `height` and verifies its proof.
    pub(super) async fn fetch_verified_block(&self, height: u64) -> Result<BlockFacts, ChainError> {
        let found = tokio::time::timeout(PROOF_TIMEOUT, self.client.export(height)).await;
        let (found, epochs) = found.map_err(|_| {
            ChainError::Unreachable(format!("no response within {PROOF_TIMEOUT:?}"))
        })??;

        let header = &found.block.header;
        let checkpoint = &found.checkpoint.checkpoint;
        Ok(BlockFacts {
            height,
            hash: header.hash().to_string(),
            parent: header.parent.to_string(),
            epoch: header.epoch.0,
            at_ms: header.time.0,
            transactions: found
                .block
                .receipts
                .iter()
                .map(|r| (r.id.to_string(), r.code))
                .collect(),
            path: found.path.iter().map(ToString::to_string).collect(),
            history: checkpoint.history.to_string(),
            checkpoint: checkpoint.sequence.0,
            signed: (
                found.checkpoint.certificate.signatures.len(),
                checkpoint.validators.len(),
            ),
            epochs: epochs.len(),
        })
    }
}

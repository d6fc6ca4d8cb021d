//! Polls the leader for the cluster status: every second while the dashboard is being viewed, and every
//! minute otherwise, for the history.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, watch};
use wmall_dashboard::{Sample, TRAFFIC_SPAN_MS, Traffic};
use wmall_proto::health::Upkeep;
use wmall_proto::health::{GatewayStatus, GatewayTraffic};
use wmall_proto::network::NetworkStatus;
use wmall_proto::release::{GATEWAYS, LIFECYCLE, VERSIONS, WIDE_AREA};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response};
use wmall_proto::status::ClusterStatus;
use wmall_transport::{Endpoint, Members};

use crate::raft::{is_leader, leads_majority};
use crate::status::StatusSource;

/// Polling interval while the dashboard is being viewed. `HISTORY` applies otherwise.
const LIVE: Duration = Duration::from_secs(1);
const HISTORY: Duration = Duration::from_secs(60);
/// Number of history samples to keep, covering 24 hours.
const SAMPLES: usize = 1440;
/// Minimum time between two readings of throughput and latency, in milliseconds.
const READING_MS: u64 = 5_000;
/// Timeout for a status request to the leader.
const LIMIT: Duration = Duration::from_secs(3);

/// A cluster status and the time it was received.
#[derive(Clone)]
pub(super) struct Seen {
    pub(super) status: Arc<ClusterStatus>,
    pub(super) gateways: Arc<[GatewayStatus]>,
    pub(super) gateway_traffic: Arc<[GatewayTraffic]>,
    pub(super) network: Arc<NetworkStatus>,
    pub(super) upkeep: Arc<Upkeep>,
    pub(super) at: Instant,
}

/// Polls the cluster status, and keeps the latest result and a history.
pub(super) struct StatusWatch {
    source: StatusSource,
    endpoint: Endpoint,
    members: OnceLock<Members>,
    /// The latest status. Subscribers are notified after every poll, even a failed one.
    latest: watch::Sender<Option<Seen>>,
    samples: Mutex<VecDeque<Sample>>,
    traffic: Mutex<VecDeque<Traffic>>,
    /// The number of requests that [`Self::count`] has seen, and their total time in microseconds.
    requests: [AtomicU64; 2],
    /// Wakes the polling task early.
    asked: Notify,
}

impl StatusWatch {
    pub(super) fn new(source: StatusSource, endpoint: Endpoint) -> Self {
        let (latest, samples, asked) = (watch::Sender::new(None), Mutex::default(), Notify::new());
        Self {
            source,
            endpoint,
            members: OnceLock::new(),
            latest,
            samples,
            traffic: Mutex::default(),
            requests: Default::default(),
            asked,
        }
    }

    /// Counts a client's request for the charts.
    pub(super) fn count(&self, took: Duration) {
        self.requests[0].fetch_add(1, Ordering::Relaxed);
        self.requests[1].fetch_add(took.as_micros() as u64, Ordering::Relaxed);
    }

    fn read_traffic(&self, status: &ClusterStatus) {
        let mut traffic = self.traffic.lock().unwrap_or_else(PoisonError::into_inner);
        traffic.retain(|old| {
            (status.now_ms.saturating_sub(TRAFFIC_SPAN_MS)..=status.now_ms).contains(&old.at_ms())
        });
        if traffic
            .back()
            .is_none_or(|last| last.at_ms() + READING_MS <= status.now_ms)
        {
            let requests = self
                .requests
                .each_ref()
                .map(|counter| counter.load(Ordering::Relaxed));
            traffic.push_back(Traffic::of(status, requests.into()));
        }
    }

    /// Returns the readings of the last hour.
    pub(super) fn traffic(&self) -> Vec<Traffic> {
        self.traffic
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .copied()
            .collect()
    }

    /// Polls the status until the future is dropped.
    pub(super) async fn run(&self) {
        let mut sampled = None::<Instant>;
        loop {
            let seen = self.poll().await;
            seen.iter().for_each(|seen| self.read_traffic(&seen.status));
            if let Some(Seen { status, at, .. }) = &seen
                && sampled.is_none_or(|last| at.duration_since(last) >= HISTORY)
            {
                sampled = Some(*at);
                let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
                samples.push_back(Sample::of(status));
                let surplus = samples.len().saturating_sub(SAMPLES);
                samples.drain(..surplus);
            }
            self.latest
                .send_modify(|latest| *latest = seen.or(latest.take()));
            // Poll quickly while there are subscribers. A new page request wakes the task through `asked`.
            if self.latest.receiver_count() > 0 {
                tokio::time::sleep(LIVE).await;
            } else {
                let _ = tokio::time::timeout(HISTORY, self.asked.notified()).await;
            }
        }
    }

    async fn poll(&self) -> Option<Seen> {
        let status = Arc::new(self.ask().await?);
        let gateways = if status.feature_level >= GATEWAYS {
            self.ask_for_gateways().await?
        } else {
            Vec::new()
        };
        let network = if status.feature_level >= WIDE_AREA {
            self.ask_for_network().await?
        } else {
            NetworkStatus::default()
        };
        let upkeep = if status.feature_level >= LIFECYCLE {
            self.ask_for_upkeep().await?
        } else {
            Upkeep::default()
        };
        let traffic = if status.feature_level >= VERSIONS && !gateways.is_empty() {
            self.ask_for_traffic().await?
        } else {
            Vec::new()
        };
        Some(Seen {
            status,
            upkeep: upkeep.into(),
            gateways: gateways.into(),
            gateway_traffic: traffic.into(),
            network: network.into(),
            at: Instant::now(),
        })
    }

    /// Calls the leader, through another member if the link to it is broken.
    async fn ask_leader(&self, request: MetadataRequest) -> Option<Response> {
        let topology = self.source.state.topology();
        topology.members.first()?;
        let members = self
            .members
            .get_or_init(|| Members::new(self.endpoint.clone(), &topology.members));
        members.learn(&topology.members);
        Some(members.open(&request.into(), LIMIT).await.ok()?.response)
    }

    async fn ask_for_network(&self) -> Option<NetworkStatus> {
        if is_leader(&self.source.raft) {
            return Some(self.source.links.latest());
        }
        match self.ask_leader(MetadataRequest::Network).await? {
            Response::Network(network) => Some(network),
            _ => None,
        }
    }

    async fn ask_for_upkeep(&self) -> Option<Upkeep> {
        let upkeep = match is_leader(&self.source.raft) {
            true => self.source.upkeep().ok()?,
            false => match self
                .ask_leader(MetadataRequest::Read {
                    linearizable: false,
                    query: Query::Upkeep,
                })
                .await?
            {
                Response::Read(QueryReply::Upkeep(upkeep)) => upkeep,
                _ => return None,
            },
        };
        Some(upkeep.for_viewers())
    }

    async fn ask_for_traffic(&self) -> Option<Vec<GatewayTraffic>> {
        if is_leader(&self.source.raft) {
            return self.source.traffic().ok();
        }
        match self
            .ask_leader(MetadataRequest::Read {
                linearizable: false,
                query: Query::Traffic,
            })
            .await?
        {
            Response::Read(QueryReply::Traffic(gateways)) => Some(gateways),
            _ => None,
        }
    }

    async fn ask_for_gateways(&self) -> Option<Vec<GatewayStatus>> {
        if is_leader(&self.source.raft) {
            return self.source.gateways().ok();
        }
        match self.ask_leader(MetadataRequest::Gateways).await? {
            Response::Gateways(gateways) => Some(gateways),
            _ => None,
        }
    }

    async fn ask(&self) -> Option<ClusterStatus> {
        if is_leader(&self.source.raft) {
            // A leader without a majority does not know the cluster's current state.
            if !leads_majority(&self.source.raft) {
                return None;
            }
            let source = self.source.clone();
            return wmall_tasks::blocking(move || source.compute(Instant::now()))
                .await
                .ok()?
                .ok();
        }
        match self.ask_leader(MetadataRequest::Status).await? {
            Response::Status(status) => Some(*status),
            _ => None,
        }
    }

    /// Returns the latest status, first trying to refresh it if it is more than a second old. Returns `None`
    /// if no status has ever been received.
    pub(super) async fn fresh(&self) -> Option<Seen> {
        let mut latest = self.latest.subscribe();
        let is_fresh =
            |seen: &Option<Seen>| seen.as_ref().is_some_and(|seen| seen.at.elapsed() < LIVE);
        if !is_fresh(&latest.borrow_and_update()) {
            self.asked.notify_one();
            let _ = tokio::time::timeout(LIMIT, latest.changed()).await;
        }
        latest.borrow().clone()
    }

    /// Subscribes to status updates and triggers a poll.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Seen>> {
        self.asked.notify_one();
        self.latest.subscribe()
    }

    /// Returns the samples of the last 24 hours.
    pub(super) fn samples(&self) -> Vec<Sample> {
        self.samples
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .copied()
            .collect()
    }
}

//! Polls the leader for the cluster status: every second while the dashboard is being viewed, and every
//! minute otherwise, so that a page has a recent status to show if the leader is lost.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use tokio::sync::{Notify, watch};
use wmall_insight::inventory::UsageHistoryWithGrowth;
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::usage::Usage;
use wmall_proto::health::GatewayTraffic;
use wmall_proto::insight::InsightQuery;
use wmall_proto::release::{GATEWAYS, LIFECYCLE, VERSIONS, WIDE_AREA};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response};
use wmall_proto::{ErrorCode, Role, RpcError};
use wmall_transport::{Endpoint, Members};

use crate::insight::InsightSource;
use crate::raft::{is_leader, is_leader_with_quorum};

/// Polling interval while the dashboard is being viewed. `IDLE_POLL_INTERVAL` applies otherwise.
const POLL_INTERVAL_WHILE_VIEWED: Duration = Duration::from_secs(1);
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout for a status request to the leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A cluster status and the time it was received.
#[derive(Clone)]
pub(super) struct PolledStatus {
    pub(super) survey: Arc<LeaderHealthReports>,
    pub(super) usage: Arc<Usage>,
    pub(super) history: Arc<UsageHistoryWithGrowth>,
    pub(super) gateway_traffic: Arc<[GatewayTraffic]>,
    pub(super) at: Instant,
}

/// Polls the cluster status, and keeps the latest result.
pub(super) struct StatusWatch {
    pub(super) source: InsightSource,
    endpoint: Endpoint,
    members: OnceLock<Members>,
    /// The latest status. Subscribers are notified after every poll, even a failed one.
    latest: watch::Sender<Option<PolledStatus>>,
    /// Wakes the polling task early.
    poll_requested: Notify,
}

impl StatusWatch {
    pub(super) fn new(source: InsightSource, endpoint: Endpoint) -> Self {
        Self {
            source,
            endpoint,
            members: OnceLock::new(),
            latest: watch::Sender::new(None),
            poll_requested: Notify::new(),
        }
    }

    /// Polls the status until the future is dropped.
    pub(super) async fn run(&self) {
        loop {
            let seen = self.poll().await;
            self.latest
                .send_modify(|latest| *latest = seen.or(latest.take()));

            // Poll quickly while there are subscribers. A new page request wakes the task through `poll_requested`.
            if self.latest.receiver_count() > 0 {
                tokio::time::sleep(POLL_INTERVAL_WHILE_VIEWED).await;
            } else {
                let _ =
                    tokio::time::timeout(IDLE_POLL_INTERVAL, self.poll_requested.notified()).await;
            }
        }
    }

    async fn poll(&self) -> Option<PolledStatus> {
        let source = self.source.clone();
        let (survey, gateway_traffic) = match is_leader(&source.status.raft) {
            // A leader without a majority does not know the cluster's current state.
            true if !is_leader_with_quorum(&source.status.raft) => return None,
            true => {
                source.status.wait_for_first_heartbeats().await;
                let surveying = move || {
                    let (status, margins) = source
                        .status
                        .status_with_redundancy_margins(Instant::now())?;
                    source.collect_health_reports(status, &margins)
                };
                (
                    wmall_tasks::blocking(surveying).await.ok()?.ok()?,
                    self.source.status.traffic().ok()?,
                )
            }
            false => self.fetch_survey_from_leader().await.ok()?,
        };

        let source = self.source.clone();
        Some(PolledStatus {
            survey: survey.into(),
            usage: Arc::new(
                self.fetch_leader_report(InsightQuery::Usage, REQUEST_TIMEOUT)
                    .await
                    .unwrap_or_default(),
            ),
            history: wmall_tasks::blocking(move || source.usage_history())
                .await
                .ok()?
                .ok()?,
            gateway_traffic: gateway_traffic.into(),
            at: Instant::now(),
        })
    }

    /// Calls the leader, through another member if the link to it is broken.
    async fn ask_leader(
        &self,
        request: MetadataRequest,
        limit: Duration,
    ) -> Result<Response, RpcError> {
        let topology = self.source.status.state.topology();
        if topology.members.is_empty() {
            return Err(RpcError::new(ErrorCode::NoQuorum, "no member is known yet"));
        }

        let members = self
            .members
            .get_or_init(|| Members::new(self.endpoint.clone(), &topology.members));
        members.learn(&topology.members);
        Ok(members.open(&request.into(), limit).await?.response)
    }

    /// Returns one of the leader's reports, as an operator would get it.
    pub(super) async fn fetch_leader_report<T: DeserializeOwned>(
        &self,
        query: InsightQuery,
        limit: Duration,
    ) -> Result<T, RpcError> {
        let source = self.source.clone();
        let json = match is_leader(&source.status.raft) {
            true => wmall_tasks::blocking(move || source.report_as_json(&query, Role::Metadata))
                .await
                .map_err(RpcError::internal)??,
            false => match self
                .ask_leader(read_request(Query::Insight(query)), limit)
                .await?
            {
                Response::Read(QueryReply::Insight(json)) => json,
                _ => return Err(unexpected_response_error()),
            },
        };
        serde_json::from_str(&json).map_err(RpcError::internal)
    }

    /// Fetches the status from the leader, along with the reports that the cluster's feature level
    /// supports.
    async fn fetch_survey_from_leader(
        &self,
    ) -> Result<(LeaderHealthReports, Vec<GatewayTraffic>), RpcError> {
        let Response::Status(status) = self
            .ask_leader(MetadataRequest::Status, REQUEST_TIMEOUT)
            .await?
        else {
            return Err(unexpected_response_error());
        };

        let requests = [
            (GATEWAYS, MetadataRequest::Gateways),
            (WIDE_AREA, MetadataRequest::Network),
            (LIFECYCLE, read_request(Query::Upkeep)),
            (VERSIONS, read_request(Query::Traffic)),
        ];
        let supported = requests
            .into_iter()
            .filter(|(level, _)| status.feature_level >= *level);
        let calls =
            Vec::from_iter(supported.map(|(_, request)| self.ask_leader(request, REQUEST_TIMEOUT)));
        let (responses, work) = tokio::join!(
            futures_util::future::try_join_all(calls),
            self.fetch_leader_report(InsightQuery::Work, REQUEST_TIMEOUT)
        );

        let mut traffic = Vec::new();
        let mut survey = LeaderHealthReports {
            status: *status,
            is_access_held: self
                .source
                .status
                .state
                .is_access_held()
                .map_err(RpcError::internal)?,
            // A leader of an earlier release has no such report.
            work: work.unwrap_or_default(),
            ..LeaderHealthReports::default()
        };
        for response in responses? {
            match response {
                Response::Gateways(gateways) => survey.gateways = gateways,
                Response::Network(network) => survey.network = network,
                Response::Read(QueryReply::Upkeep(upkeep)) => survey.upkeep = upkeep,
                Response::Read(QueryReply::Traffic(gateways)) => traffic = gateways,
                _ => return Err(unexpected_response_error()),
            }
        }
        Ok((survey, traffic))
    }

    /// Returns the latest status, first trying to refresh it if it is more than a second old. Returns `None`
    /// if no status has ever been received.
    pub(super) async fn refreshed_status(&self) -> Option<PolledStatus> {
        let mut latest = self.latest.subscribe();
        let is_fresh = |seen: &Option<PolledStatus>| {
            seen.as_ref()
                .is_some_and(|seen| seen.at.elapsed() < POLL_INTERVAL_WHILE_VIEWED)
        };
        if !is_fresh(&latest.borrow_and_update()) {
            self.poll_requested.notify_one();
            let _ = tokio::time::timeout(REQUEST_TIMEOUT, latest.changed()).await;
        }
        latest.borrow().clone()
    }

    /// Subscribes to status updates and triggers a poll.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<PolledStatus>> {
        self.poll_requested.notify_one();
        self.latest.subscribe()
    }
}

fn read_request(query: Query) -> MetadataRequest {
    MetadataRequest::Read {
        linearizable: false,
        query,
    }
}

fn unexpected_response_error() -> RpcError {
    RpcError::internal("unexpected response from the leader")
}

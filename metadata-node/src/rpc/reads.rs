//! Handlers for read-only requests.

use std::time::Instant;

use wmall_proto::holdings::{DiskHolding, Holdings};
use wmall_proto::identity::Access;
use wmall_proto::identity::Actor;
use wmall_proto::insight::InsightQuery;
use wmall_proto::rpc::{Query, QueryReply, Response, TopologyReply};
use wmall_proto::status::StopView;
use wmall_proto::{BucketName, Role};
use wmall_proto::{ErrorCode, NodeName, RpcError};
use wmall_state::UnavailableDisks;
use wmall_state::command::Command;
use wmall_transport::Replier;

use super::caller::Caller;
use super::{Service, query_error_to_rpc, state_database_error};

impl Service {
    /// Builds the reply to `GetTopology`. It includes the cluster map only if that is newer than
    /// version `known`.
    pub(super) fn topology_reply(&self, known: u64) -> TopologyReply {
        let topology = self.state.topology();
        // Only the leader tracks unresponsive nodes. Other members send `None`, and the caller keeps its own
        // list.
        let leads = self.require_leader().is_ok();
        let suspects = leads.then(|| self.liveness.silent_nodes(&topology, Instant::now()));

        let is_newer = topology.version > known;
        let topology = is_newer.then(|| self.state.encoded_map());
        TopologyReply {
            topology,
            suspects,
            now_ms: self.clock.reportable_ms().unwrap_or(0),
        }
    }

    fn disk_holdings(&self) -> Holdings {
        let topology = self.state.topology();
        let held = self.state.held_bytes();
        let silent = self.liveness.unavailable_disks(&topology, Instant::now());
        let (tally, challenges) = self.liveness.challenge_counts();

        let disks = topology.disks.values().map(|disk| DiskHolding {
            node: disk.node.clone(),
            key: disk.public_key,
            bytes: held.get(&disk.id).copied().unwrap_or_default(),
            is_available: !silent.contains(&disk.id),
            is_quarantined: !disk.is_trusted(),
            challenges: challenges.get(&disk.id).copied().unwrap_or_default(),
        });
        Holdings {
            tally,
            disks: disks.collect(),
        }
    }

    pub(super) async fn read(
        &self,
        linearizable: bool,
        query: &Query,
    ) -> Result<Response, RpcError> {
        if matches!(
            query,
            Query::Drain(_)
                | Query::DryRun(_)
                | Query::Jobs
                | Query::Holdings
                | Query::Layout
                | Query::FittedLayout { .. }
                | Query::Grades(_)
                | Query::Groups { .. }
                | Query::Stop(_)
                | Query::CapacityPlan(_)
        ) {
            self.require_leader()?;
        }

        let planned = match query {
            Query::Drain(place) => Some(QueryReply::Drain(self.drain_view(place).await?)),
            Query::DryRun(operation) => {
                self.dry_run(operation.clone()).await?;
                Some(QueryReply::WouldSucceed)
            }
            Query::Jobs => Some(QueryReply::Jobs(self.job_views().await?)),
            Query::Holdings => Some(QueryReply::Holdings(self.disk_holdings())),
            Query::Layout => Some(QueryReply::Layout(self.layout_view().await?)),
            Query::FittedLayout { all } => {
                Some(QueryReply::Layout(self.fitted_layout_view(*all).await?))
            }
            Query::Stop(nodes) => Some(QueryReply::Stop(
                self.preview_stopping_nodes(nodes.clone()).await?,
            )),
            Query::CapacityPlan(plan) => Some(QueryReply::CapacityPlan(
                self.status.plan_capacity(plan, Instant::now())?,
            )),
            _ => None,
        };
        if let Some(reply) = planned {
            return Ok(Response::Read(reply));
        }

        if matches!(query, Query::MovePlan(_, cursor) | Query::RulePlan(_, _, cursor) if cursor.0.is_empty())
        {
            // Advance the state's clock first. It determines the objects' ages, and lags by up to a
            // minute in an idle cluster.
            self.proposer.propose(None, Command::Tick).await?;
        }

        if linearizable {
            self.reads.wait().await?;
        }

        let silent = match query {
            // Only these queries depend on which nodes are unresponsive, which only the leader knows.
            Query::Chunk(_) | Query::Grades(_) | Query::Groups { .. } => {
                self.unavailable_disks(&self.state.topology())
            }
            _ => UnavailableDisks::new(),
        };

        // These queries scan placement groups or objects, so keep them off the async worker threads.
        let answered = match query {
            Query::Grades(_) | Query::Groups { .. } | Query::MovePlan(..) | Query::RulePlan(..) => {
                let state = self.state.clone();
                let query = query.clone();
                let walking = move || state.query(&query, &silent);
                wmall_tasks::blocking(walking)
                    .await
                    .map_err(RpcError::internal)?
            }
            query => self.state.query(query, &silent),
        };
        answered.map(Response::Read).map_err(query_error_to_rpc)
    }

    /// Returns the moves and the mirrors of the buckets that the caller may see.
    pub(super) async fn list_moves_and_mirrors(
        &self,
        caller: &Caller,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.reads.wait().await?;
        let mut upkeep = self
            .status
            .moves_and_mirrors()
            .map_err(|e| state_database_error(&e))?;

        let role = caller.peer.role;
        if role == Role::Viewer {
            upkeep = upkeep.for_viewers();
        } else if !role.is_privileged() {
            let scopes = self.scopes_of_caller(caller)?;
            let may_see = |bucket: &BucketName| {
                scopes
                    .iter()
                    .any(|scope| scope.allows(Some(bucket), Access::Read))
            };
            upkeep.moves.retain(|job| may_see(&job.request.bucket));
            upkeep.stalled.retain(|(bucket, _)| may_see(bucket));
            upkeep.mirrors.retain(|mirror| may_see(&mirror.bucket));
        }

        Ok(Response::Read(QueryReply::Upkeep(upkeep)))
    }

    pub(super) async fn answer_insight_query(
        &self,
        role: Role,
        query: InsightQuery,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.status.wait_for_first_heartbeats().await;
        let source = self.insight.clone();
        let json = wmall_tasks::blocking(move || source.report_as_json(&query, role)).await;
        Ok(Response::Read(QueryReply::Insight(
            json.map_err(RpcError::internal)??,
        )))
    }

    async fn preview_stopping_nodes(&self, nodes: Vec<NodeName>) -> Result<StopView, RpcError> {
        let status = self.status.clone();
        let members = status.links.metadata_node_targets();
        let stops_member = members.iter().any(|member| nodes.contains(&member.node));
        let network = if stops_member {
            status.links.measure(&status.links.nodes_to_probe()).await
        } else {
            status.links.latest_measurement()
        };

        let walking = move || {
            status.preview_stopping_nodes(nodes.into_iter().collect(), &network, Instant::now())
        };
        wmall_tasks::blocking(walking)
            .await
            .map_err(RpcError::internal)?
    }

    pub(super) async fn cluster_status(&self) -> Result<Response, RpcError> {
        self.reads.wait().await?;
        self.status.wait_for_first_heartbeats().await;
        let status = self
            .status
            .compute(Instant::now())
            .map_err(|e| state_database_error(&e))?;
        Ok(Response::Status(Box::new(status)))
    }

    /// Writes a snapshot of the current metadata to a file and streams it to the caller. Returns `true` if
    /// all of it was sent.
    pub(super) async fn send_snapshot(&self, by: Actor, local: bool, mut replier: Replier) -> bool {
        let file = match self.audit_snapshot_download(by, local).await {
            Ok(()) => {
                replier
                    .reporting(
                        self.backups
                            .snapshots
                            .with_progress(self.backups.export(self.state.clone())),
                    )
                    .await
            }
            Err(error) => Err(error),
        };

        let sent = match file {
            Ok(file) => file.send(&mut replier).await,
            Err(error) => Err(error),
        };
        replier.conclude(sent).await
    }

    /// Records a snapshot download in the audit log. A `local` snapshot is allowed without an audit entry if
    /// there is no working leader.
    pub(super) async fn audit_snapshot_download(
        &self,
        by: Actor,
        local: bool,
    ) -> Result<(), RpcError> {
        let act = Command::Note {
            act: "meta snapshot save".into(),
        };
        match self.proposer.propose_audited(None, by.clone(), act).await {
            Err(RpcError {
                code: ErrorCode::NotLeader,
                hint,
                ..
            }) if local && !hint.is_empty() => {
                let reason = format!(
                    "this member follows the leader {hint}, which has all of its committed metadata"
                );
                Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                    .hint("omit --local, or try again"))
            }
            Err(error)
                if local
                    && matches!(
                        error.code,
                        ErrorCode::NotLeader | ErrorCode::NoQuorum | ErrorCode::Busy
                    ) =>
            {
                tracing::warn!(
                    name: "a_snapshot_is_sent_without_a_line_in_the_audit_log",
                    %by, %error,
                    "sending a snapshot without recording it in the audit log"
                );
                Ok(())
            }
            noted => noted.map(|_| ()),
        }
    }
}

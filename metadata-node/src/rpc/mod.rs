//! The RPC service. Validates what must not reach the Raft log unchecked (names, signatures, limits), then
//! either serves a read or proposes a command and waits for its result.

mod acting;
mod admin;
mod authorize;
mod batch;
mod caller;
mod commit;
mod damage;
mod forward;
mod grants;
mod limits;
mod nodes;
mod operations;
mod page_roots;
mod pools;
mod reads;
mod refusals;
mod rights;
mod signature_cache;
mod trust;

use std::sync::Arc;
use std::time::Instant;

use wmall_kv::StoreError;
use wmall_proto::grant::GrantKey;
use wmall_proto::identity::Actor;
use wmall_proto::ids::ClusterId;
use wmall_proto::join::JoinAddress;
use wmall_proto::release::LEASES_LEVEL;
use wmall_proto::rpc::{
    CallKind, MetadataRequest, NameCommand, RaftCall, RaftRequest, Request, Response,
};
use wmall_proto::topology::Topology;
use wmall_proto::{DiskId, ErrorCode, RequestId, RpcError};
use wmall_runtime::live;
use wmall_runtime::metrics::CallMetrics;
use wmall_runtime::ops::Telemetry;
use wmall_runtime::report::report;
use wmall_transport::{Handler, Holder, Incoming, Peer, Room};

use self::caller::Caller;
use self::limits::check_list_length;
use self::refusals::DenialAuditRateLimiter;
use crate::dashboard::Dashboard;
use crate::insight::InsightSource;
use crate::join::Enrollment;
use crate::leader::{
    ClusterClock, Examiner, Liveness, Proposer, ReadIndex, Repairer, not_leader_error,
};
use crate::raft;
use crate::status::StatusSource;
use crate::superseded::{Confirmation, unconfirmed_error};
use crate::types::Raft;

pub(crate) use forward::FORWARDING_LIMITS;
pub(crate) use signature_cache::SignatureCache;
use wmall_state::command::Command;
use wmall_state::{Listing, State, UnavailableDisks};

/// The RPC handler, with handles to every component that a request may need.
pub struct Service {
    pub(crate) cluster: ClusterId,
    pub(crate) raft: Raft,
    pub(crate) endpoint: wmall_transport::Endpoint,
    pub(crate) peers: Arc<raft::Peers>,
    pub(crate) clock: Arc<ClusterClock>,
    /// Time from the start of an upload until it is fenced, in milliseconds.
    pub(crate) upload_grace_ms: u64,
    pub(crate) state: Arc<State>,
    pub(crate) proposer: Proposer,
    pub(crate) reads: ReadIndex,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) confirmation: Arc<Confirmation>,
    pub(crate) repairer: Repairer,
    pub(crate) examiner: Examiner,
    pub(crate) status: StatusSource,
    pub(crate) insight: InsightSource,
    pub(crate) calls: CallMetrics,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) signatures: SignatureCache,
    pub(crate) page_roots: page_roots::PageRootCache,
    pub(crate) members: crate::members::MembershipManager,
    pub(crate) enrollment: Arc<Enrollment>,
    /// Address at which this member accepts join requests. `None` if it has no join port.
    pub(crate) join_address: Option<JoinAddress>,
    pub(crate) backups: crate::backup::Backups,
    /// `None` if no dashboard is configured.
    pub(crate) dashboard: Option<Arc<Dashboard>>,
    /// Rate limiter for recording denied requests in the audit log.
    pub(crate) refusals: DenialAuditRateLimiter,
    /// The calls that this member is forwarding to the leader.
    pub(crate) forwarded: Room<Holder>,
}

impl Handler for Service {
    async fn handle(&self, call: Incoming) {
        let Incoming {
            peer,
            request,
            mut replier,
            ..
        } = call;
        let kind = request.kind();
        let started = Instant::now();

        if let Request::Metadata(MetadataRequest::Snapshot { local }) = request {
            let ok = self.send_snapshot(peer.actor(), local, replier).await;
            self.calls.record(kind.as_str(), ok, started);
            return;
        }

        let may_forward = replier.may_forward();
        let serving = async {
            if let Request::Metadata(MetadataRequest::Raft(call)) = &request {
                match &call.message {
                    RaftRequest::Forward(bytes) => {
                        return Box::pin(self.serve_forwarded(call, bytes)).await;
                    }
                    RaftRequest::Join(join) => {
                        self.peers.check_call_incarnations(call)?;
                        let issued = Box::pin(self.enrollment.redeem_token(join.clone())).await?;
                        return Ok(Response::Renewed(issued));
                    }
                    _ => {}
                }
            }

            if may_forward
                && let Some(answer) = Box::pin(self.forward_to_leader(&peer, &request)).await
            {
                return answer;
            }
            self.serve_without_forwarding(peer, request).await
        };
        let answer = replier.reporting(serving).await;

        self.calls.record(kind.as_str(), answer.is_ok(), started);
        self.insight.activity.count_request(kind, started.elapsed());
        replier.send(answer).await;
    }

    fn refuse(&self, peer: &Peer, kind: CallKind, error: RpcError) -> RpcError {
        self.record_denial(peer, kind, error)
    }
}

impl Service {
    /// Records a denied request in the audit log, on the leader only. That is enough, because a caller that
    /// another member rejects also tries the leader.
    fn record_denial(&self, peer: &Peer, kind: CallKind, error: RpcError) -> RpcError {
        let by = Actor {
            role: peer.role.recorded_as(),
            name: peer.node.clone(),
        };
        let should_audit = error.code == ErrorCode::Denied && crate::raft::is_leader(&self.raft);
        if should_audit && self.refusals.admit_to_audit_log(&by, Instant::now()) {
            let act = format!("refused: {}, since {}", kind.as_str(), error.reason);
            let proposer = self.proposer.clone();
            // Do not make the caller wait. Without a quorum, the audit entry is lost.
            wmall_tasks::spawn(async move {
                proposer
                    .propose_audited(None, by, Command::Note { act })
                    .await
            });
        }
        error
    }

    /// Serves a request on this member, without forwarding it.
    async fn serve_without_forwarding(
        &self,
        peer: Peer,
        request: Request,
    ) -> Result<Response, RpcError> {
        match request {
            Request::Metadata(request) => self.serve(peer, request, false).await,
            Request::Granting(request) => self.serve(peer, request, true).await,
            Request::Data(_) | Request::Granted(..) | Request::Proven(..) => {
                let reason =
                    "this request must be sent to a data node; a metadata node stores no pieces";
                Err(RpcError::new(ErrorCode::BadRequest, reason))
            }
        }
    }

    /// Identifies the caller, runs the request, and attaches read grants if `wants_grants` is set.
    async fn serve(
        &self,
        peer: Peer,
        request: MetadataRequest,
        wants_grants: bool,
    ) -> Result<Response, RpcError> {
        // Read the key for read grants before the caller's scopes. Changing scopes also changes the
        // key, so a grant that is based on outdated scopes then has an outdated key too.
        let may_grant = wants_grants || matches!(request.kind(), CallKind::Read | CallKind::ActFor);
        let key = if may_grant {
            self.key_for_read_grants()?
        } else {
            None
        };
        let principal = peer.actor();
        let grant_context = key.as_ref().map(|key| (key, &principal));

        let (caller, request) = match request {
            MetadataRequest::ActFor { key, request } => {
                self.decode_delegated_request(peer, key, &request).await?
            }
            request => (Caller::from_certificate(peer), request),
        };

        let response = self.dispatch(&caller, grant_context, request).await?;
        Ok(match grant_context.filter(|_| wants_grants) {
            Some(issue) => self.attach_read_grants(issue, response),
            None => response,
        })
    }

    fn network_response(&self) -> Result<Response, RpcError> {
        self.require_leader()?;
        Ok(Response::Network(self.status.links.latest_measurement()))
    }

    /// Authorises a request and passes it to its handler.
    async fn dispatch(
        &self,
        caller: &Caller,
        grant_context: Option<(&GrantKey, &Actor)>,
        request: MetadataRequest,
    ) -> Result<Response, RpcError> {
        self.authorize(caller, &request)?;
        self.reject_change_while_unconfirmed(&request)?;

        let peer = &caller.peer;
        match request {
            MetadataRequest::Raft(call) => self.handle_raft_call(call).await,
            MetadataRequest::GetTopology { known } => {
                Ok(Response::Topology(self.topology_reply(known)))
            }
            MetadataRequest::Read {
                linearizable,
                query,
            } => {
                self.run_query_for_caller(caller, grant_context, linearizable, &query)
                    .await
            }
            MetadataRequest::GrantKey { linearizable } => {
                self.current_key_for_read_grants(linearizable).await
            }
            MetadataRequest::Status => self.cluster_status().await,
            MetadataRequest::Commit { .. }
            | MetadataRequest::Store { .. }
            | MetadataRequest::StoreVersion { .. }
            | MetadataRequest::Name { .. } => self.serve_write(caller, request).await,
            MetadataRequest::ReportTraffic(traffic) => self.record_traffic(&peer.node, traffic),
            MetadataRequest::GatewayBeat(report) => {
                self.handle_gateway_heartbeat(&peer.node, report).await
            }
            MetadataRequest::ReportRelease(release) => self.record_release(&peer.node, release),
            MetadataRequest::GatewayReleases => self.gateway_releases_response(),
            MetadataRequest::Gateways => self.gateway_statuses_response(),
            MetadataRequest::Network => self.network_response(),
            MetadataRequest::Probe(nodes) => Ok(Response::Probed(self.endpoint.probe(nodes).await)),
            MetadataRequest::Activity
            | MetadataRequest::Backup(_)
            | MetadataRequest::ChangeDisk(_)
            | MetadataRequest::TcpStalled(_) => Err(RpcError::new(
                ErrorCode::BadRequest,
                "this request must be sent to a data node",
            )),
            MetadataRequest::LookUpKey(id) => self.look_up_access_key(&id).await,
            MetadataRequest::ActFor { .. } => Err(RpcError::internal(
                "a request for an access key was not unwrapped",
            )),
            MetadataRequest::WriteBatch(writes) => self.write_batch(caller, writes).await,
            MetadataRequest::Resolve(names) => self.resolve_object_names(caller, names).await,
            MetadataRequest::Administer { request, command } => {
                self.handle_admin_request(request, peer.actor(), command)
                    .await
            }
            MetadataRequest::Member(command) => self.change_member(peer.actor(), command).await,
            MetadataRequest::Renew { csr } => self
                .enrollment
                .renew_certificate(peer, &csr)
                .await
                .map(Response::Renewed),
            MetadataRequest::Reissue(csr) => self
                .enrollment
                .reissue_certificate(peer, &csr)
                .await
                .map(Response::Reissued),
            MetadataRequest::Trust(request) => self.change_trust(peer.actor(), request).await,
            MetadataRequest::Issuer => self.issuer_for_new_member(),
            MetadataRequest::JoinAddress => Ok(Response::JoinAddress(self.join_address.clone())),
            MetadataRequest::ListSnapshots => self.backups.list().map(Response::Snapshots),
            MetadataRequest::Snapshot { .. } => Err(RpcError::internal(
                "a snapshot must be streamed and cannot be sent as a single response",
            )),
            MetadataRequest::Register(registration) => {
                check_peer_name(peer, registration.node.as_str())?;
                self.register_data_node(peer.actor(), registration, None)
                    .await
            }
            MetadataRequest::RegisterSized(registration, sizing) => {
                check_peer_name(peer, registration.node.as_str())?;
                self.register_data_node(peer.actor(), registration, Some(sizing))
                    .await
            }
            MetadataRequest::OpenLeases => {
                self.state.require_level(LEASES_LEVEL, "upload leases")?;
                Ok(Response::OpenLeases(self.state.open_leases()))
            }
            MetadataRequest::ChangeLease(upload, _, change) => {
                self.change_lease(caller, upload, change).await
            }
            MetadataRequest::Heartbeat(heartbeat) => {
                check_peer_name(peer, heartbeat.node.as_str())?;
                self.heartbeat(peer.actor(), heartbeat).await
            }
            MetadataRequest::CloseTickets {
                disk,
                receipts,
                clean,
                as_of,
                epoch,
            } => {
                self.check_disk_owner(peer, disk)?;
                if epoch != self.state.counters().1.feed_epoch {
                    let reason = "the list of missing pieces predates the last metadata restore";
                    return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                        .hint("request the list again"));
                }

                self.close_tickets(peer.actor(), disk, receipts, clean, as_of)
                    .await
            }
            MetadataRequest::ListMissing {
                disk,
                groups,
                exclude,
                after,
            } => {
                self.check_disk_owner(peer, disk)?;
                check_list_length(groups.len().max(exclude.len()))?;
                self.reads.wait().await?;

                let silent = self.unavailable_disks(&self.state.topology());
                let listing = Listing {
                    groups: &groups,
                    exclude: &exclude,
                    after: after.as_ref(),
                };
                self.state
                    .list_missing(disk, listing, &silent)
                    .map_err(|e| state_database_error(&e))
            }
            MetadataRequest::CheckCommitted { disk, chunks } => {
                self.check_disk_owner(peer, disk)?;
                check_list_length(chunks.len())?;
                self.reads.wait().await?;

                let known = self
                    .state
                    .pieces_known(disk, &chunks)
                    .map_err(|e| state_database_error(&e))?;
                Ok(Response::PiecesKnown(known))
            }
            MetadataRequest::ReportBad {
                disk,
                chunks,
                doubted,
            } => {
                self.check_disk_owner(peer, disk)?;
                check_list_length(chunks.len().max(doubted.len()))?;
                self.report_bad_pieces(peer.actor(), disk, chunks, doubted)
                    .await
            }
            MetadataRequest::Examine(chunk) => self.examine_chunk(peer, chunk).await,
            MetadataRequest::ReportStalls(report) => self.record_stalls(peer, report),
            MetadataRequest::CheckRange(claim) => {
                self.check_disk_owner(peer, claim.disk)?;
                self.check_range_fingerprint(claim).await
            }
            MetadataRequest::Report => Ok(Response::Report(Box::new(report(&self.telemetry)))),
            MetadataRequest::ChangeSetting { key, value } => {
                live::change(&key, &value, &peer.actor().to_string()).map(|()| Response::Done)
            }
            MetadataRequest::OpenDashboard => {
                let link = self
                    .dashboard
                    .as_ref()
                    .map(|dashboard| dashboard.sign_in_link(peer.clone()));
                Ok(Response::Dashboard(link.transpose()?))
            }
            MetadataRequest::ReportLoss { disk } => {
                self.check_disk_owner(peer, disk)?;
                self.require_leader()?;
                self.proposer
                    .propose_for(None, peer.actor(), Command::MarkDirty(disk))
                    .await
            }
        }
    }

    fn reject_change_while_unconfirmed(&self, request: &MetadataRequest) -> Result<(), RpcError> {
        if !self.confirmation.holds_back(&self.state, request) {
            return Ok(());
        }

        self.require_leader()?;
        Err(unconfirmed_error())
    }

    async fn handle_raft_call(&self, call: RaftCall) -> Result<Response, RpcError> {
        let is_snapshot = matches!(call.message, RaftRequest::Snapshot(_));
        let answering = raft::handle_raft_message(&self.raft, &self.peers, call);
        if is_snapshot {
            self.backups
                .snapshots
                .with_progress(Box::pin(answering))
                .await
        } else {
            answering.await
        }
    }

    async fn check_range_fingerprint(
        &self,
        claim: wmall_proto::range::RangeClaim,
    ) -> Result<Response, RpcError> {
        self.reads.wait().await?;
        let state = self.state.clone();
        let checking = move || state.check_range(&claim);
        let checked = wmall_tasks::blocking(checking)
            .await
            .map_err(RpcError::internal)?;
        checked
            .map(Response::Range)
            .map_err(|e| state_database_error(&e))
    }

    pub(crate) fn unavailable_disks(&self, topology: &Topology) -> UnavailableDisks {
        self.liveness.unavailable_disks(topology, Instant::now())
    }

    /// Proposes a command on an object or file name. Irreversible removals are recorded in the audit log.
    async fn propose_name_command(
        &self,
        request: RequestId,
        by: Actor,
        command: NameCommand,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.state.check_name_command(&command)?;

        let is_irreversible = command.is_for_good();
        let command = Command::Name(command);
        match is_irreversible {
            true => {
                self.proposer
                    .propose_audited(Some(request), by, command)
                    .await
            }
            false => self.proposer.propose_for(Some(request), by, command).await,
        }
    }

    /// Fails with a redirect unless this member is the leader, so that a follower does no work on a command
    /// it cannot propose.
    pub(crate) fn require_leader(&self) -> Result<(), RpcError> {
        if crate::raft::is_leader(&self.raft) {
            return Ok(());
        }
        Err(not_leader_error(crate::raft::leader(&self.raft).as_ref()))
    }

    fn check_disk_owner(&self, peer: &wmall_transport::Peer, disk: DiskId) -> Result<(), RpcError> {
        let topology = self.state.topology();
        let info = topology
            .disks
            .get(&disk)
            .ok_or_else(|| RpcError::not_found(disk))?;
        check_peer_name(peer, info.node.as_str())
    }
}

fn check_peer_name(peer: &wmall_transport::Peer, claimed: &str) -> Result<(), RpcError> {
    if peer.node.as_str() == claimed {
        return Ok(());
    }
    let reason = format!("{} is not allowed to act on behalf of {claimed}", peer.node);
    Err(RpcError::new(ErrorCode::Denied, reason))
}

fn query_error_to_rpc(error: wmall_state::QueryError) -> RpcError {
    match error {
        wmall_state::QueryError::Answer(error) => error,
        wmall_state::QueryError::Store(error) => state_database_error(&error),
    }
}

fn state_database_error(error: &StoreError) -> RpcError {
    tracing::error!(name: "the_view_failed", %error, "cannot read the state database");
    RpcError::internal(error)
}

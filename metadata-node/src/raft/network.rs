//! Carries openraft's messages over the cluster's RPC transport.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::{InstallSnapshotError, RPCError, RaftError};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::Serialize;
use wmall_proto::rpc::{RaftCall, RaftRequest, RaftResponse, Response};
use wmall_proto::{ErrorCode, RpcError, codec};
use wmall_transport::progress;

use super::appends::AppendSender;
use super::peers::Peers;
use super::remote::{RemoteMember, to_call_error};
use super::snapshot::SnapshotFolder;
use super::transfers::run_with_periodic_callback;
use super::wire::{
    Envelope, WireEntry, decode, from_json, from_wire, malformed_message_error, to_json,
};
use crate::types::{Member, Raft, TypeConfig};

/// How long a part of a snapshot may make no progress. The response to the last part waits for the installation.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates a [`Peer`] for each member.
#[derive(Clone)]
pub struct RaftClientFactory(Arc<Peers>, Arc<SnapshotFolder>);

impl RaftClientFactory {
    /// Creates the factory. Calls are sent with this member's identity, and `snapshots` is notified of
    /// outgoing snapshot transfers.
    pub fn new(peers: Arc<Peers>, snapshots: Arc<SnapshotFolder>) -> Self {
        Self(peers, snapshots)
    }
}

/// The Raft RPC client for one member.
pub struct Peer {
    remote: RemoteMember,
    appends: AppendSender,
    snapshots: Arc<SnapshotFolder>,
    /// Whether the snapshot that is being sent has failed its verification.
    is_sending_damaged: bool,
}

impl RaftNetworkFactory<TypeConfig> for RaftClientFactory {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, node: &Member) -> Peer {
        let remote = RemoteMember {
            peers: self.0.clone(),
            id,
            member: node.clone(),
        };
        Peer {
            appends: AppendSender::new(remote.clone()),
            remote,
            snapshots: self.1.clone(),
            is_sending_damaged: false,
        }
    }
}

impl Peer {
    /// Runs `work`, and meanwhile holds back purges of the entries after `index`, which this peer
    /// will need.
    fn with_log_retained<F: Future>(&self, index: u64, work: F) -> impl Future<Output = F::Output> {
        let transfers = &self.snapshots.transfers;
        let member = self.remote.id;
        run_with_periodic_callback(work, move || transfers.record_sending(member, index))
    }
}

impl RaftNetwork<TypeConfig> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, Member, RaftError<u64>>> {
        self.appends.send(request, option.soft_ttl()).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<
        InstallSnapshotResponse<u64>,
        RPCError<u64, Member, RaftError<u64, InstallSnapshotError>>,
    > {
        let index = request.meta.last_log_id.map_or(0, |id| id.index);
        let snapshots = self.snapshots.clone();
        if request.offset == 0 {
            self.is_sending_damaged = snapshots.size(index).is_none();
        }

        // A member that installs a damaged snapshot shuts down, so verify the file before the
        // transfer completes. Doing so just before the last part avoids rereading the file on every
        // retry to a member that is down.
        if request.done {
            let verifying = wmall_tasks::blocking(move || snapshots.discard_if_damaged(index));
            let verifying = self
                .remote
                .peers
                .replication
                .track(self.snapshots.with_progress(verifying));
            self.is_sending_damaged |= self
                .with_log_retained(index, verifying)
                .await
                .unwrap_or(true);
        }

        if self.is_sending_damaged {
            return Err(to_call_error(RpcError::new(
                ErrorCode::Unreachable,
                "the snapshot is damaged",
            )));
        }

        let InstallSnapshotRequest {
            vote,
            meta,
            offset,
            data,
            done,
        } = request;
        let bytes = codec::encode(&Envelope {
            head: to_json(&(vote, meta, offset, done)),
            tail: data,
        });
        let sending = self.with_log_retained(
            index,
            self.remote
                .call(RaftRequest::Snapshot(bytes), SNAPSHOT_TIMEOUT),
        );

        // The transport reports progress only within slow calls, so a part that arrives quickly is reported here.
        self.remote
            .peers
            .replication
            .track(async { sending.await.inspect(|_| progress::report()) })
            .await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, Member, RaftError<u64>>> {
        self.remote
            .call(RaftRequest::Vote(to_json(&request)), option.hard_ttl())
            .await
    }
}

/// Handles a Raft message from another member. The sender's and recipient's incarnations are checked before
/// openraft sees the message.
pub async fn handle_raft_message(
    raft: &Raft,
    peers: &Peers,
    call: RaftCall,
) -> Result<Response, RpcError> {
    peers.check_call_incarnations(&call)?;

    let response = match &call.message {
        RaftRequest::Append(bytes) => {
            let envelope: Envelope<Vec<WireEntry>> = decode(bytes)?;
            let (vote, prev_log_id, leader_commit) = from_json(&envelope.head)?;
            peers.record_acknowledgements(&call, vote)?;

            let entries = envelope
                .tail
                .into_iter()
                .map(from_wire)
                .collect::<Result<_, _>>()?;
            let request = AppendEntriesRequest {
                vote,
                prev_log_id,
                entries,
                leader_commit,
            };
            RaftResponse::Append(encode_outcome(
                append_with_backpressure(raft, request).await,
            )?)
        }
        RaftRequest::Snapshot(bytes) => {
            let Envelope { head, tail: data } = decode(bytes)?;
            let (vote, meta, offset, done) = from_json(&head)?;
            let request = InstallSnapshotRequest {
                vote,
                meta,
                offset,
                data,
                done,
            };
            RaftResponse::Snapshot(encode_outcome(raft.install_snapshot(request).await)?)
        }
        RaftRequest::Vote(bytes) => {
            let request: VoteRequest<u64> = from_json(bytes)?;
            RaftResponse::Vote(encode_outcome(raft.vote(request).await)?)
        }
        RaftRequest::Hello => RaftResponse::Hello(peers.known_cluster(call.from)),
        RaftRequest::Forward(_) | RaftRequest::Join(_) => {
            return Err(malformed_message_error(
                "a forwarded call cannot be forwarded again",
            ));
        }
    };

    Ok(peers.wrap_response(response))
}

/// Appends entries no faster than this member applies them, because openraft keeps committed
/// entries in memory until they are applied.
async fn append_with_backpressure(
    raft: &Raft,
    mut request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendEntriesResponse<u64>, RaftError<u64>> {
    const MAX_UNAPPLIED_ENTRIES: u64 = 512;
    const MAX_WAIT_FOR_APPLY: Duration = Duration::from_millis(500);

    let index = |id: Option<openraft::LogId<u64>>| id.map_or(0, |id| id.index);
    let previous = request.prev_log_id;
    let queued = index(previous.min(request.leader_commit));
    let mut metrics = raft.metrics();
    let applied = metrics.wait_for(|now| {
        queued.min(now.last_log_index.unwrap_or(0))
            <= index(now.last_applied) + MAX_UNAPPLIED_ENTRIES
    });

    let has_room = request.entries.is_empty()
        || tokio::time::timeout(MAX_WAIT_FOR_APPLY, applied)
            .await
            .is_ok();
    if !has_room {
        // Too many entries are waiting to be applied, so drop the new entries; the leader will
        // resend them. The emptied request still serves as a heartbeat.
        request.entries.clear();
    }

    Ok(match raft.append_entries(request).await? {
        AppendEntriesResponse::Success if !has_room => {
            AppendEntriesResponse::PartialSuccess(previous)
        }
        response => response,
    })
}

/// Encodes openraft's result for the response. A fatal error, after which Raft has stopped, becomes an RPC
/// error.
fn encode_outcome<T: Serialize, E: Serialize + std::error::Error>(
    outcome: Result<T, RaftError<u64, E>>,
) -> Result<Vec<u8>, RpcError> {
    match outcome {
        Err(RaftError::Fatal(error)) => Err(RpcError::internal(error)),
        outcome => Ok(to_json(&outcome)),
    }
}

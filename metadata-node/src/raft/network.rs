//! Carries openraft's messages over the cluster's RPC transport.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::{InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_proto::rpc::{MetadataRequest, RaftCall, RaftRequest, RaftResponse, Response};
use wmall_proto::{ErrorCode, RpcError, codec};

use super::peers::Peers;
use super::snapshot::SnapshotFolder;
use super::wire::{Envelope, WireEntry, decode, from_json, from_wire, malformed, to_json, to_wire};
use crate::types::{Member, Raft, TypeConfig, target};

/// Creates a [`Peer`] for each member.
#[derive(Clone)]
pub struct Network(Arc<Peers>, Arc<SnapshotFolder>);

impl Network {
    /// Creates the factory. Calls are sent with this member's identity, and `snapshots` is notified of
    /// outgoing snapshot transfers.
    pub fn new(peers: Arc<Peers>, snapshots: Arc<SnapshotFolder>) -> Self {
        Self(peers, snapshots)
    }
}

/// The Raft RPC client for one member.
pub struct Peer {
    peers: Arc<Peers>,
    snapshots: Arc<SnapshotFolder>,
    id: u64,
    member: Member,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, node: &Member) -> Peer {
        Peer { peers: self.0.clone(), snapshots: self.1.clone(), id, member: node.clone() }
    }
}

type CallError<E> = RPCError<u64, Member, RaftError<u64, E>>;

impl Peer {
    async fn call<T, E>(&self, request: RaftRequest, timeout: Duration) -> Result<T, CallError<E>>
    where
        T: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let no_name = || RpcError::internal("the member's name is invalid");
        let target = target(&self.member).ok_or_else(no_name).map_err(lost)?;
        let call = MetadataRequest::Raft(self.peers.address(&self.member, request)).into();
        let answer = self.peers.endpoint().call(&target, &call, timeout).await;
        let message = match answer.map_err(lost)? {
            Response::Raft(answer) => self.peers.accept_response(&self.member, answer).map_err(lost)?,
            _ => return Err(lost(malformed("unexpected response type".to_string()))),
        };
        let bytes = match message {
            RaftResponse::Append(bytes) | RaftResponse::Vote(bytes) | RaftResponse::Snapshot(bytes) => bytes,
            RaftResponse::Hello(_) => return Err(lost(malformed("unexpected `Hello` response"))),
        };
        let outcome: Result<T, RaftError<u64, E>> = from_json(&bytes).map_err(lost)?;
        outcome.map_err(|error| RPCError::RemoteError(RemoteError::new(self.id, error)))
    }
}

fn lost<E: std::error::Error>(error: RpcError) -> CallError<E> {
    match error.code {
        // openraft backs off from a peer that is reported as unreachable.
        ErrorCode::Unreachable | ErrorCode::Denied => RPCError::Unreachable(Unreachable::new(&error)),
        _ => RPCError::Network(NetworkError::new(&error)),
    }
}

impl RaftNetwork<TypeConfig> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, Member, RaftError<u64>>> {
        if self.peers.is_silent() {
            let aside = RpcError::new(
                ErrorCode::Unreachable,
                "this member's clock is too skewed for it to act as leader",
            );
            return Err(lost(aside));
        }
        let AppendEntriesRequest { vote, prev_log_id, entries, leader_commit } = request;
        let head = to_json(&(vote, prev_log_id, leader_commit));
        let tail: Vec<WireEntry> = entries.iter().map(to_wire).collect();
        let bytes = codec::encode(&Envelope { head, tail });
        self.call(RaftRequest::Append(bytes), option.hard_ttl()).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, RPCError<u64, Member, RaftError<u64, InstallSnapshotError>>>
    {
        self.snapshots.record_sending();
        let InstallSnapshotRequest { vote, meta, offset, data, done } = request;
        let bytes = codec::encode(&Envelope { head: to_json(&(vote, meta, offset, done)), tail: data });
        self.call(RaftRequest::Snapshot(bytes), option.hard_ttl()).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, Member, RaftError<u64>>> {
        self.call(RaftRequest::Vote(to_json(&request)), option.hard_ttl()).await
    }
}

/// Handles a Raft message from another member. The sender's and recipient's incarnations are checked before
/// openraft sees the message.
pub async fn answer(raft: &Raft, peers: &Peers, call: RaftCall) -> Result<Response, RpcError> {
    peers.check_call_incarnations(&call)?;
    let response = match &call.message {
        RaftRequest::Append(bytes) => {
            let envelope: Envelope<Vec<WireEntry>> = decode(bytes)?;
            let (vote, prev_log_id, leader_commit) = from_json(&envelope.head)?;
            peers.hear(&call, vote)?;
            let entries = envelope.tail.into_iter().map(from_wire).collect::<Result<_, _>>()?;
            let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
            RaftResponse::Append(outcome(raft.append_entries(request).await)?)
        }
        RaftRequest::Snapshot(bytes) => {
            let Envelope { head, tail: data } = decode(bytes)?;
            let (vote, meta, offset, done) = from_json(&head)?;
            let request = InstallSnapshotRequest { vote, meta, offset, data, done };
            RaftResponse::Snapshot(outcome(raft.install_snapshot(request).await)?)
        }
        RaftRequest::Vote(bytes) => {
            let request: VoteRequest<u64> = from_json(bytes)?;
            RaftResponse::Vote(outcome(raft.vote(request).await)?)
        }
        RaftRequest::Hello => RaftResponse::Hello(peers.known(call.from)),
    };
    Ok(peers.answer(response))
}

/// Encodes openraft's result for the response. A fatal error, after which Raft has stopped, becomes an RPC
/// error.
fn outcome<T: Serialize, E: Serialize + std::error::Error>(
    outcome: Result<T, RaftError<u64, E>>,
) -> Result<Vec<u8>, RpcError> {
    match outcome {
        Err(RaftError::Fatal(error)) => Err(RpcError::internal(error)),
        outcome => Ok(to_json(&outcome)),
    }
}

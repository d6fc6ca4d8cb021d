//! Encodes the Raft messages for another member, and decodes its responses.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::{Infallible, NetworkError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use serde::de::DeserializeOwned;
use wmall_proto::rpc::{MetadataRequest, RaftRequest, RaftResponse, Response};
use wmall_proto::{ErrorCode, RpcError, codec};

use super::peers::Peers;
use super::wire::{Envelope, WireEntry, from_json, malformed_message_error, to_json, to_wire};
use crate::types::{Member, TypeConfig, rpc_target};

pub(crate) type AppendResult = Result<AppendEntriesResponse<u64>, CallError<Infallible>>;
pub(crate) type CallError<E> = RPCError<u64, Member, RaftError<u64, E>>;

/// Sends Raft messages to one member.
#[derive(Clone)]
pub(crate) struct RemoteMember {
    pub(crate) peers: Arc<Peers>,
    pub(crate) id: u64,
    pub(crate) member: Member,
}

impl RemoteMember {
    /// Returns whether the member is connected, and at another site.
    pub(super) fn is_at_another_site(&self) -> bool {
        !self
            .peers
            .endpoint()
            .allowance(&rpc_target(&self.member))
            .is_zero()
    }

    /// Sends an append, which fails after `timeout` without progress.
    pub(crate) async fn append(
        self,
        request: AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> AppendResult {
        if self.peers.is_suppressing_appends() {
            let error = RpcError::new(
                ErrorCode::Unreachable,
                "this member's clock is too skewed for it to act as leader",
            );
            return Err(to_call_error(error));
        }

        let AppendEntriesRequest {
            vote,
            prev_log_id,
            entries,
            leader_commit,
        } = request;
        let head = to_json(&(vote, prev_log_id, leader_commit));
        let tail: Vec<WireEntry> = entries.iter().map(to_wire).collect();
        let bytes = codec::encode(&Envelope { head, tail });
        self.call(RaftRequest::Append(bytes), timeout).await
    }

    pub(super) async fn call<T, E>(
        &self,
        request: RaftRequest,
        timeout: Duration,
    ) -> Result<T, CallError<E>>
    where
        T: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let no_name = || RpcError::internal("the member's name is invalid");
        let target = rpc_target(&self.member)
            .ok_or_else(no_name)
            .map_err(to_call_error)?;
        let call = MetadataRequest::Raft(self.peers.wrap_request(&self.member, request)).into();

        let answer = self
            .peers
            .replication
            .track(self.peers.endpoint().call(&target, &call, timeout))
            .await;

        let message = match answer.map_err(to_call_error)? {
            Response::Raft(answer) => self
                .peers
                .accept_response(&self.member, answer)
                .map_err(to_call_error)?,
            _ => {
                return Err(to_call_error(malformed_message_error(
                    "unexpected response type".to_string(),
                )));
            }
        };
        let bytes = match message {
            RaftResponse::Append(bytes)
            | RaftResponse::Vote(bytes)
            | RaftResponse::Snapshot(bytes) => bytes,
            RaftResponse::Hello(_) => {
                return Err(to_call_error(malformed_message_error(
                    "unexpected `Hello` response",
                )));
            }
        };

        let outcome: Result<T, RaftError<u64, E>> = from_json(&bytes).map_err(to_call_error)?;
        outcome.map_err(|error| RPCError::RemoteError(RemoteError::new(self.id, error)))
    }
}

/// Converts the error of a failed call to openraft's type.
pub(super) fn to_call_error<E: std::error::Error>(error: RpcError) -> CallError<E> {
    match error.code {
        // openraft backs off from a peer that is reported as unreachable.
        ErrorCode::Unreachable | ErrorCode::Denied => {
            RPCError::Unreachable(Unreachable::new(&error))
        }
        _ => RPCError::Network(NetworkError::new(&error)),
    }
}

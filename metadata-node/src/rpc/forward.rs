//! Forwards calls from a follower to the leader, which checks the original caller's rights and revocation.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use wmall_proto::release::WIDE_AREA;
use wmall_proto::rpc::{CallKind, MetadataRequest, RaftCall, RaftRequest, Request, Response};
use wmall_proto::share::Bounds;
use wmall_proto::{ErrorCode, NodeName, Role, RpcError, codec};
use wmall_transport::Peer;

use super::Service;
use crate::leader::ForwarderVote;
use crate::raft::{is_leader, leader};
use crate::types::rpc_target;

/// Limits on forwarded calls in flight. They share one connection, which has 512 streams.
pub(crate) const FORWARDING_LIMITS: Bounds = Bounds {
    room: 384,
    most: 256,
    kept: 96,
    first: 16,
    reserve: 96,
};
/// Timeout for a forwarded call. It is slightly longer than the leader's timeout for a proposal.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(11);

/// A call, with the caller's certificate and the follower's vote.
#[derive(Encode, Decode)]
struct ForwardedCall {
    role: Role,
    node: NodeName,
    map_version: u64,
    issued_ms: u64,
    begins_ms: u64,
    expires_ms: u64,
    vote: (u64, u64),
    request: Vec<u8>,
}

impl Service {
    /// Returns the leader's response, or `None` if this member has to respond itself.
    pub(super) async fn forward_to_leader(
        &self,
        peer: &Peer,
        request: &Request,
    ) -> Option<Result<Response, RpcError>> {
        if is_leader(&self.raft) || self.state.counters().1.feature_level < WIDE_AREA {
            return None;
        }

        let leader = leader(&self.raft)?;
        let target = rpc_target(&leader)?;
        let _permit = self
            .forwarded
            .try_take(Arc::new(peer.actor()), peer.role.is_privileged(), 1)
            .ok()?;

        let Peer {
            role,
            node,
            map_version,
            issued_ms,
            begins_ms,
            expires_ms,
            ..
        } = peer.clone();
        let vote = self.peers.vote();
        let forwarded = ForwardedCall {
            role,
            node,
            map_version,
            issued_ms,
            begins_ms,
            expires_ms,
            vote,
            request: codec::encode(request),
        };
        let call = MetadataRequest::Raft(
            self.peers
                .wrap_request(&leader, RaftRequest::Forward(codec::encode(&forwarded))),
        )
        .into();

        // A membership change may take longer, and ends with its own timeout.
        let timeout = if request.kind() == CallKind::Member {
            10 * FORWARD_TIMEOUT
        } else {
            FORWARD_TIMEOUT
        };

        let mut metrics = self.raft.server_metrics();
        let why = tokio::select! {
            response = self.endpoint.call(&target, &call, timeout) => match response {
                Err(error) if error.code == ErrorCode::Unreachable => error.reason,
                response => return Some(response),
            },
            _ = metrics.wait_for(|now| now.vote.leader_id.term > vote.0) => "an election has started".into(),
        };

        // Do not return `NotLeader`: that implies the call had no effect, but the leader may have
        // executed it.
        let error = RpcError::new(
            ErrorCode::NoQuorum,
            format!("no response from the leader: {why}"),
        );
        (request.kind() != CallKind::GetTopology)
            .then(|| Err(error.hint("check that a majority of the metadata nodes is up")))
    }

    /// Serves a call that another member has forwarded.
    pub(super) async fn serve_forwarded(
        &self,
        call: &RaftCall,
        bytes: &[u8],
    ) -> Result<Response, RpcError> {
        self.peers.check_call_incarnations(call)?;

        let malformed =
            |error: codec::CodecError| RpcError::new(ErrorCode::BadRequest, error.to_string());
        let ForwardedCall {
            role,
            node,
            map_version,
            issued_ms,
            begins_ms,
            expires_ms,
            vote,
            request,
        } = codec::decode(bytes).map_err(malformed)?;
        let request: Request = codec::decode(&request).map_err(malformed)?;

        let peer = Peer {
            cluster: self.cluster,
            role,
            node,
            map_version,
            issued_ms,
            begins_ms,
            expires_ms,
        };

        if peer.is_revoked(&self.state.topology().revoked) || !role.may_call(request.kind()) {
            let reason = format!(
                "the certificate of {} is revoked, or does not permit this call",
                peer.node
            );
            return Err(RpcError::new(ErrorCode::Denied, reason));
        }

        ForwarderVote {
            member: call.from,
            vote,
        }
        .scope(self.serve_without_forwarding(peer, request))
        .await
    }
}

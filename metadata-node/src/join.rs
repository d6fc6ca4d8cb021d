//! Enrols new nodes and users by token, and renews the certificates of existing ones.
//!
//! A Raft entry consumes the token before the certificate is issued, so if two callers present the same
//! token, only one succeeds. Only the leader issues and renews certificates, because only the leader is sure
//! to know every revocation. A follower forwards join requests, because a token lists only the
//! members that responded when it was created.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use wmall_proto::identity::{Revocation, TokenId, TokenRecord};
use wmall_proto::join::{IssuedCertificate, JoinReply, JoinRequest};
use wmall_proto::release::FORWARDED_JOINS_LEVEL;
use wmall_proto::rpc::{MetadataRequest, RaftRequest, Response};
use wmall_proto::trust::CertificateChain;
use wmall_proto::{ChunkId, ErrorCode, NodeName, Role, RpcError};
use wmall_state::State;
use wmall_state::command::Command;
use wmall_transport::{Authority, Endpoint, JoinHandler, Peer, Subject};

use crate::leader::{ClusterClock, Proposer, ReadIndex};
use crate::raft::{Peers, leader};
use crate::types::{Raft, rpc_target};

/// Timeout for a forwarded join request. Repeating a request is safe.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Validity periods of the certificates that are issued.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CertificateLifetimes {
    pub(crate) node: Duration,
    pub(crate) user: Duration,
}

impl CertificateLifetimes {
    fn of(self, role: Role) -> Duration {
        match role {
            Role::Metadata | Role::Data | Role::Validator | Role::Gateway => self.node,
            Role::Client | Role::Admin | Role::Viewer => self.user,
        }
    }
}

/// Handles join and certificate renewal requests.
pub(crate) struct Enrollment {
    /// Holds the issuers, which are read for each certificate because they change with the CA.
    pub(crate) identity_dir: PathBuf,
    pub(crate) lifetimes: CertificateLifetimes,
    pub(crate) state: Arc<State>,
    pub(crate) proposer: Proposer,
    pub(crate) reads: ReadIndex,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) raft: Raft,
    pub(crate) peers: Arc<Peers>,
    pub(crate) endpoint: Endpoint,
}

impl JoinHandler for Enrollment {
    async fn join(&self, request: JoinRequest) -> JoinReply {
        let not_leader = match self.redeem_token(request.clone()).await {
            Err(error) if error.code == ErrorCode::NotLeader => error,
            reply => return reply,
        };

        match self.forward_to_leader(request).await {
            Some(Ok(Response::Renewed(issued))) => Ok(issued),
            Some(Err(rejection)) if !rejection.code.is_transient() => Err(rejection),
            Some(Err(error)) => Err(RpcError {
                reason: format!("cannot forward to the leader: {}", error.reason),
                ..not_leader
            }),
            _ => Err(not_leader),
        }
    }
}

fn bad_token(why: String) -> RpcError {
    RpcError::new(ErrorCode::BadToken, why)
        .hint("ask an operator for a new token: `wmall node token create`")
}

impl Enrollment {
    /// Returns the leader's response, or `None` if there is no leader that accepts forwarded requests.
    async fn forward_to_leader(&self, request: JoinRequest) -> Option<Result<Response, RpcError>> {
        if self.state.feature_level() < FORWARDED_JOINS_LEVEL {
            return None;
        }
        let leader = leader(&self.raft)?;
        let target = rpc_target(&leader)?;

        let call = self.peers.wrap_request(&leader, RaftRequest::Join(request));
        let call = MetadataRequest::Raft(call).into();
        Some(self.endpoint.call(&target, &call, FORWARD_TIMEOUT).await)
    }

    /// Consumes a token and issues its certificate. Fails with `NotLeader` on a follower.
    pub(crate) async fn redeem_token(&self, request: JoinRequest) -> JoinReply {
        let JoinRequest { secret, name, csr } = request;
        let id = TokenId::of(&secret);
        self.reads.wait().await?;
        let map_version = self.state.topology().version;

        // Check the token before proposing, so that an unauthenticated peer cannot grow the Raft log.
        let key = ChunkId::of(&wmall_transport::requested_key(&csr)?).0;
        let requester = (name.clone(), key);
        let is_valid = |t: &TokenRecord| {
            t.expires_ms > self.clock.now_ms()
                && t.used.as_ref().is_none_or(|used| *used == requester)
        };
        let token = self.state.token(&id);
        if let Some((by, _)) = token
            .as_ref()
            .and_then(|t| t.used.as_ref())
            .filter(|used| **used != requester)
        {
            return Err(bad_token(format!("the token was already used by {by}")));
        }
        let Some(token) = token.filter(is_valid) else {
            return Err(bad_token("the token is unknown or has expired".into()));
        };

        self.proposer
            .propose(
                None,
                Command::UseToken {
                    id,
                    name: name.clone(),
                    key,
                },
            )
            .await?;
        tracing::info!(
            name: "a_token_was_used",
            token = %id, role = %token.role, %name,
            "join token redeemed"
        );

        let subject = self.subject_for(token.role, name, map_version)?;
        self.authority()?.oldest().answer(&csr, &subject)
    }

    pub(crate) fn authority(&self) -> Result<Authority, RpcError> {
        Authority::load(&self.identity_dir).map_err(RpcError::internal)
    }

    /// Issues a new certificate to a caller that authenticated with its current one.
    pub(crate) async fn renew_certificate(
        &self,
        peer: &Peer,
        csr: &[u8],
    ) -> Result<IssuedCertificate, RpcError> {
        let subject = self.subject_for_renewal(peer).await?;
        self.authority()?.oldest().answer(csr, &subject)
    }

    /// Like `renew_certificate`, under the newest CA.
    pub(crate) async fn reissue_certificate(
        &self,
        peer: &Peer,
        csr: &[u8],
    ) -> Result<CertificateChain, RpcError> {
        let subject = self.subject_for_renewal(peer).await?;
        self.authority()?.issue(csr, &subject)
    }

    async fn subject_for_renewal(&self, peer: &Peer) -> Result<Subject, RpcError> {
        // Confirm leadership first: a partitioned member may have missed a revocation.
        self.reads.wait().await?;

        // The certificate may have been revoked since the connection was accepted. Renewal must not undo
        // that.
        let topology = self.state.topology();
        if peer.is_revoked(&topology.revoked) {
            return Err(RpcError::new(
                ErrorCode::Denied,
                "the certificate was revoked",
            ));
        }

        self.subject_for(peer.role, peer.node.clone(), topology.version)
    }

    /// Returns the subject of a certificate, stamped with `map_version`, the version of the cluster map against which the
    /// principal was checked. A concurrent revocation therefore covers the new certificate too.
    fn subject_for(
        &self,
        role: Role,
        node: NodeName,
        map_version: u64,
    ) -> Result<Subject, RpcError> {
        let topology = self.state.topology();
        let revoked = topology
            .revoked
            .iter()
            .find(|r| r.actor.role == role && r.actor.name == node);
        if revoked.is_some_and(|r| r.before == Revocation::FOR_GOOD) {
            let reason = format!("metadata node {node} was permanently revoked");
            return Err(RpcError::new(ErrorCode::Denied, reason).hint("choose another name"));
        }

        Ok(Subject {
            role,
            node,
            lifetime: self.lifetimes.of(role),
            map_version,
        })
    }
}

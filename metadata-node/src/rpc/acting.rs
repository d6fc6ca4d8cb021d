//! Handlers for a gateway's own requests, and for requests that it makes on behalf of an access key
//! or an anonymous caller.

use wmall_proto::access_key::{KeyGrant, KeyId};
use wmall_proto::health::{GatewayReport, Traffic};
use wmall_proto::identity::Scope;
use wmall_proto::rpc::{CallKind, MetadataRequest, Query, Response};
use wmall_proto::sharing::Document;
use wmall_proto::{ErrorCode, NodeName, Role, RpcError, codec};
use wmall_state::command::Command;
use wmall_transport::Peer;

use super::authorize::authorize;
use super::caller::{Caller, Credential};
use super::{Service, state_database_error};

impl Service {
    /// Decodes the request inside an `ActFor`, and identifies the caller on whose behalf the
    /// gateway sent it.
    pub(super) async fn decode_delegated_request(
        &self,
        gateway: Peer,
        key: Option<KeyId>,
        request: &[u8],
    ) -> Result<(Caller, MetadataRequest), RpcError> {
        use CallKind::{Administer, Commit, Name, Read, Resolve, Store, StoreVersion, WriteBatch};

        self.state.check_gateways()?;
        let mut request: MetadataRequest = codec::decode(request)
            .map_err(|error| RpcError::new(ErrorCode::BadRequest, error.to_string()))?;
        match (request.kind(), &mut request) {
            // Wait for the read index before looking up the caller's access rights, so that the
            // rights are as current as the data that is read.
            (
                _,
                MetadataRequest::Read {
                    linearizable: wait @ true,
                    ..
                },
            ) => {
                self.reads.wait().await?;
                *wait = false;
            }
            (Read, _) => {}
            (Administer | Commit | Name | Resolve | Store | StoreVersion | WriteBatch, _) => {
                self.require_leader()?
            }
            (kind, _) => {
                let reason = format!("{} cannot be called for an access key", kind.as_str());
                return Err(RpcError::new(ErrorCode::Denied, reason));
            }
        }

        let peer = Peer {
            role: Role::Client,
            ..gateway
        };
        let Some(id) = key else {
            return Ok((
                Caller {
                    peer,
                    via: Credential::Anonymous,
                },
                request,
            ));
        };

        let KeyGrant { user, scopes, .. } =
            self.access_key_user_and_scopes(&id, ErrorCode::Denied)?;
        Ok((
            Caller {
                peer: Peer { node: user, ..peer },
                via: Credential::Key(id, scopes),
            },
            request,
        ))
    }

    /// Records a gateway's report, or that it has shut down.
    pub(super) async fn handle_gateway_heartbeat(
        &self,
        name: &NodeName,
        report: Option<GatewayReport>,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.state.check_gateways()?;

        let known = self
            .state
            .gateways()
            .map_err(|e| state_database_error(&e))?;
        if known.contains(name) != report.is_some() {
            self.proposer
                .propose(None, Command::SetGateway(name.clone(), report.is_some()))
                .await?;
        }

        if let Some(report) = report {
            self.status.gateways.record(name, report, &known);
        }
        Ok(Response::Done)
    }

    pub(super) fn record_traffic(
        &self,
        name: &NodeName,
        traffic: Traffic,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.status.gateways.record_traffic(name, traffic);
        Ok(Response::Done)
    }

    pub(super) fn record_release(
        &self,
        name: &NodeName,
        release: wmall_proto::Release,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.status.gateways.record_release(name, release);
        Ok(Response::Done)
    }

    pub(super) fn gateway_releases_response(&self) -> Result<Response, RpcError> {
        self.require_leader()?;
        let known = self.state.gateways();
        let known = known.map_err(|e| state_database_error(&e))?;
        Ok(Response::GatewayReleases(
            self.status.gateways.releases(known),
        ))
    }

    pub(super) fn gateway_statuses_response(&self) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.status
            .gateway_statuses()
            .map(Response::Gateways)
            .map_err(|e| state_database_error(&e))
    }

    pub(super) async fn look_up_access_key(&self, id: &KeyId) -> Result<Response, RpcError> {
        self.reads.wait().await?;
        let grant = self.access_key_user_and_scopes(id, ErrorCode::NotFound)?;
        Ok(
            match self
                .state
                .imported_key(id)
                .map_err(|e| state_database_error(&e))?
            {
                Some(imported) => Response::ImportedKey(grant, imported),
                None => Response::Key(grant),
            },
        )
    }

    /// Looks up an access key's user and scopes. Fails with `code` if the key is not usable.
    fn access_key_user_and_scopes(
        &self,
        id: &KeyId,
        code: ErrorCode,
    ) -> Result<KeyGrant, RpcError> {
        let grant = self
            .state
            .key_grant(id, self.clock.now_ms())
            .map_err(|e| state_database_error(&e))?;
        grant.ok_or_else(|| {
            RpcError::new(
                code,
                format!("access key {id} is unknown, expired, revoked or on hold"),
            )
        })
    }

    pub(super) fn scopes_of_caller(
        &self,
        Caller { peer, via }: &Caller,
    ) -> Result<Vec<Scope>, RpcError> {
        match via {
            Credential::Certificate => self
                .state
                .scopes(&peer.node)
                .map_err(|e| state_database_error(&e)),
            Credential::Key(_, scopes) => Ok(scopes.clone()),
            Credential::Anonymous => Ok(Vec::new()),
        }
    }

    /// Returns whether the request looks up, by its id, a file that is a current object of a public bucket.
    fn reads_public_file(&self, request: &MetadataRequest) -> Result<bool, RpcError> {
        let MetadataRequest::Read {
            query: Query::File { id, .. },
            ..
        } = request
        else {
            return Ok(false);
        };

        let is_published = self.state.is_published(id, true);
        is_published.map_err(|e| state_database_error(&e))
    }

    /// Checks the caller's scopes. Records a denial in the audit log, unless the caller is anonymous.
    pub(super) fn authorize(
        &self,
        caller @ Caller { peer, via }: &Caller,
        request: &MetadataRequest,
    ) -> Result<(), RpcError> {
        let Err(denied) = authorize(peer.role, request, || self.scopes_of_caller(caller)) else {
            return Ok(());
        };

        // These queries need no scope when they come through a gateway. It sends them only for its
        // own use, or to continue reading a file that its caller has already looked up by name. For
        // a file query, the handler still checks access to the file's buckets.
        let is_follow_up = matches!(
            request,
            MetadataRequest::Read {
                query: Query::Grant { .. }
                    | Query::File { first: 1.., .. }
                    | Query::PageRoots(_)
                    | Query::Chunk(_)
                    | Query::Examine(_)
                    | Query::Document(_, Document::Cors),
                ..
            }
        );

        match via {
            Credential::Key(..) | Credential::Anonymous
                if is_follow_up || self.is_allowed_by_bucket_right(caller, request)? =>
            {
                Ok(())
            }
            Credential::Key(..) | Credential::Anonymous if self.reads_public_file(request)? => {
                Ok(())
            }
            Credential::Anonymous => Err(denied),
            Credential::Certificate | Credential::Key(..) => {
                Err(self.record_denial(peer, request.kind(), denied))
            }
        }
    }
}

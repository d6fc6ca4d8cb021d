//! Access control: join tokens, certificate revocation, user scopes and the audit log.

use std::time::Duration;

use wmall_proto::identity::{Actor, AuditRecord, Scope, TokenId, TokenRecord, User};
use wmall_proto::join::JoinToken;
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response, UserCommand};
use wmall_proto::trust::{TrustReport, TrustRequest};
use wmall_proto::{ErrorCode, NodeName, Role, RpcError};

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

impl Client {
    /// Creates a single-use join token that is valid for `ttl`. The secret is generated locally; the metadata
    /// nodes learn only the token's id.
    ///
    /// With `wait_for_layout`, the disks of a data node that joins with this token receive no data until an
    /// operator applies a layout.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` if `ttl` is outside 1 second to 30 days or there are too many scopes or tokens.
    /// `BadRequest` if a token that is not for a node has no `name`, or the role takes no scopes.
    /// `Unsupported` if no metadata node has a join port, or for a viewer below feature level 2.
    pub async fn create_token(
        &self,
        role: Role,
        name: Option<NodeName>,
        scopes: Vec<Scope>,
        ttl: Duration,
        wait_for_layout: bool,
    ) -> Result<JoinToken, ClientError> {
        let mut metadata = Vec::new();
        for answer in self
            .inner
            .members
            .call_each(&MetadataRequest::JoinAddress.into())
            .await?
        {
            match answer {
                Response::JoinAddress(address) => metadata.extend(address),
                _ => return Err(unexpected_response().into()),
            }
        }

        if metadata.is_empty() {
            let reason = "none of the responding metadata nodes has a join port";
            return Err(RpcError::new(ErrorCode::Unsupported, reason)
                .hint("set `join_listen` in the configuration of the metadata nodes")
                .into());
        }

        let token = JoinToken {
            cluster: self.inner.endpoint.cluster(),
            ca: self.inner.endpoint.ca_fingerprint(),
            secret: wmall_base::random::bytes(),
            role,
            name: name.clone(),
            metadata,
        };

        let ttl_ms = ttl.as_millis() as u64;
        let id = token.id();
        self.run_admin_command(UserCommand::CreateToken {
            id,
            role,
            name,
            scopes,
            ttl_ms,
            wait_for_layout,
        })
        .await?;
        Ok(token)
    }

    /// Inspects or changes the CAs of one metadata node. Internal and unstable.
    #[doc(hidden)]
    pub async fn change_trust(
        &self,
        member: &NodeName,
        request: TrustRequest,
    ) -> Result<TrustReport, ClientError> {
        const TIMEOUT: Duration = Duration::from_secs(3);
        let request = MetadataRequest::Trust(request).into();
        let reply = self
            .inner
            .members
            .open_at(member, &request, TIMEOUT)
            .await?;

        match reply.response {
            Response::Trust(report) => Ok(report),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns a sign-in link for each metadata node that serves a dashboard. Each link works once, within
    /// five minutes.
    ///
    /// # Errors
    ///
    /// `Unsupported` if no responding metadata node has a dashboard.
    pub async fn dashboards(&self) -> Result<Vec<String>, ClientError> {
        let mut links = Vec::new();
        for answer in self
            .inner
            .members
            .call_each(&MetadataRequest::OpenDashboard.into())
            .await?
        {
            match answer {
                Response::Dashboard(link) => links.extend(link),
                _ => return Err(unexpected_response().into()),
            }
        }

        if links.is_empty() {
            let reason = "none of the responding metadata nodes has a dashboard";
            return Err(RpcError::new(ErrorCode::Unsupported, reason)
                .hint(
                    "set `listen` under `[dashboard]` in the configuration of the metadata nodes: see \
                     docs/configuration.md",
                )
                .into());
        }
        Ok(links)
    }

    /// Lists the join tokens on record, including used ones.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn tokens(&self) -> Result<Vec<TokenRecord>, ClientError> {
        let gateway_query = self
            .supports_gateways()
            .await?
            .then_some(Query::GatewayTokens);

        let mut all = Vec::new();
        for query in std::iter::once(Query::Tokens).chain(gateway_query) {
            let QueryReply::Tokens(tokens) = self.inner.read(query).await? else {
                return Err(unexpected_response().into());
            };
            all.extend(tokens);
        }
        Ok(all)
    }

    /// Deletes a join token, so that it can no longer be used.
    ///
    /// # Errors
    ///
    /// `NotFound` if there is no such token.
    pub async fn drop_token(&self, id: TokenId) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::DropToken(id)).await
    }

    /// Revokes all current certificates of a node or user, and returns the revoked principal. `role` may be
    /// `None` if the name is known in exactly one role.
    ///
    /// # Errors
    ///
    /// `NotFound` if `role` is `None` and the name is unknown. `BadRequest` if the name is ambiguous or is
    /// the caller's own. `Locked` for a current metadata member. `OutOfBounds` if the revocation list is
    /// full.
    pub async fn revoke(&self, name: NodeName, role: Option<Role>) -> Result<Actor, ClientError> {
        let command = UserCommand::Revoke { name, role };
        match self
            .inner
            .send_command(|request| MetadataRequest::Administer { request, command })
            .await?
        {
            Response::Revoked(actor) => Ok(actor),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Replaces a user's scopes (bucket permissions). An empty list removes all access.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` for more than 256 scopes.
    pub async fn set_scopes(&self, user: User) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::SetScopes(user)).await
    }

    /// Lists all users with their scopes.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn users(&self) -> Result<Vec<User>, ClientError> {
        let mut all: Vec<User> = Vec::new();
        loop {
            let after = all.last().map(|u| u.name.clone());
            match self.inner.read(Query::Users { after, limit: 1000 }).await? {
                QueryReply::Users { users, more } => {
                    all.extend(users);
                    if !more {
                        return Ok(all);
                    }
                }
                _ => return Err(unexpected_response().into()),
            }
        }
    }

    /// Returns up to `limit` (at most 1,000) audit records, starting at number `first`, and whether more
    /// follow.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn audit_log(
        &self,
        first: u64,
        limit: u32,
    ) -> Result<(Vec<AuditRecord>, bool), ClientError> {
        match self.inner.read(Query::Audit { first, limit }).await? {
            QueryReply::Audit { lines, more } => Ok((lines, more)),
            _ => Err(unexpected_response().into()),
        }
    }
}

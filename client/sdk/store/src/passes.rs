//! Requests read grants, and renews one when a data node rejects it.

use std::time::Duration;

use wmall_proto::grant::{Enforcement, Grant, Pass};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response, UserCommand};
use wmall_proto::{ErrorCode, FileId, RpcError};

use crate::error::ClientError;
use crate::grants::ChunkPositionInFile;
use crate::store::{Client, ClientInner, unexpected_response};

/// How long to wait for the leader to issue a read grant, before asking any other metadata node.
const LEADER_READ_GRANT_TIMEOUT: Duration = Duration::from_millis(500);

impl Client {
    /// Returns whether the cluster enforces read grants.
    ///
    /// # Errors
    ///
    /// `Denied` unless the caller is an operator or a viewer.
    pub async fn enforcement(&self) -> Result<Enforcement, ClientError> {
        match self.inner.read(Query::Enforcement).await? {
            QueryReply::Enforcement(enforcement) => Ok(enforcement),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Turns the enforcement of read grants on or off. While it is on, clients of earlier releases cannot read.
    ///
    /// # Errors
    ///
    /// `Unsupported` below feature level 6.
    pub async fn enforce_grants(&self, is_enforced: bool) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::SetGrants(is_enforced))
            .await
    }

    /// Checks that this client may still read a file. Use it before serving the file's bytes from a cache.
    ///
    /// # Errors
    ///
    /// `Denied` or `NotFound` if the client may no longer read the file.
    pub async fn check_access(&self, file: FileId) -> Result<(), ClientError> {
        let query = Query::Grant { file, first: 0 };
        let request = MetadataRequest::Read {
            linearizable: true,
            query: query.clone(),
        }
        .into();

        // Ask the leader once, and accept its denial as final. `request_grant` would repeat a
        // denied request at every metadata node, and a dead one would delay the result.
        match self
            .inner
            .members
            .call_once(
                &self.inner.wrap_for_authorisation(&request),
                LEADER_READ_GRANT_TIMEOUT,
            )
            .await
        {
            Ok(_) => Ok(()),
            Err(error) if error.code == ErrorCode::Denied => Err(error.into()),
            Err(_) => Ok(self.inner.request_grant(query).await.map(drop)?),
        }
    }
}

impl ClientInner {
    /// Requests a read grant. Returns `None` if the cluster does not enforce grants.
    ///
    /// Asks the leader first, because its grant key is current. Falls back to any member if the
    /// leader is unavailable.
    pub(crate) async fn request_grant(&self, query: Query) -> Result<Option<Grant>, RpcError> {
        let request = MetadataRequest::Read {
            linearizable: true,
            query: query.clone(),
        }
        .into();
        let reply = match self
            .members
            .open(
                &self.wrap_for_authorisation(&request),
                LEADER_READ_GRANT_TIMEOUT,
            )
            .await
            .map(|reply| reply.response)
        {
            Ok(Response::Read(reply)) => Ok(reply),
            Ok(_) => Err(unexpected_response()),
            Err(error) if !error.code.is_transient() => Err(error),
            Err(_) => self.read_with_leader_fallback(query).await,
        };

        let grant = match reply {
            Ok(QueryReply::Grant(grant)) => grant,
            // An earlier release cannot decode the query.
            Err(error) if error.code == ErrorCode::BadRequest => None,
            Ok(_) => return Err(unexpected_response()),
            Err(error) => return Err(error),
        };

        self.grants.set_enforced(grant.is_some());
        Ok(grant)
    }

    /// Returns the pass that permits reading a chunk from a data node, and requests a read grant if
    /// none is cached. Returns `None` if the client needs no pass.
    pub(crate) async fn read_pass_for(
        &self,
        origin: ChunkPositionInFile,
    ) -> Result<Option<Pass>, RpcError> {
        let cached_pass = || match self.grants.are_enforced() {
            Some(false) => Some(None),
            _ => self.grants.cached_pass(origin).map(Some),
        };
        if let Some(pass) = cached_pass() {
            return Ok(pass);
        }

        let _one_at_a_time = self.grants.requesting.lock().await;
        // Another task may have fetched the grant while this one waited for the lock.
        if let Some(pass) = cached_pass() {
            return Ok(pass);
        }

        let query = Query::Grant {
            file: origin.file,
            first: origin.first_chunk_of_read_grant(),
        };
        let grant = match Box::pin(self.request_grant(query)).await {
            // No metadata node is reachable. Try without a pass, which works if the cluster does
            // not enforce grants.
            Err(error) if error.code.is_transient() && self.grants.are_enforced().is_none() => {
                self.grants.set_enforced(false);
                None
            }
            grant => grant?,
        };

        let pass = grant
            .as_ref()
            .and_then(|grant| origin.read_pass_from_grant(grant));
        grant.into_iter().for_each(|grant| {
            self.grants
                .insert(origin.first_chunk_of_read_grant(), grant)
        });
        Ok(pass)
    }

    /// Calls a data node with a chunk's pass. If the node rejects the pass, retries once with a new
    /// pass.
    pub(crate) async fn call_with_read_pass<T, F: Future<Output = Result<T, RpcError>>>(
        &self,
        origin: ChunkPositionInFile,
        call: impl Fn(Option<Pass>) -> F,
    ) -> Result<T, RpcError> {
        let mut may_retry = true;
        loop {
            let pass = self.read_pass_for(origin).await?;
            match call(pass).await {
                Err(error)
                    if error.code == ErrorCode::Denied
                        && self.grants.invalidate_rejected_pass(origin, pass)
                        && may_retry =>
                {
                    may_retry = false;
                }
                result => return result,
            }
        }
    }
}

//! Handlers for batches. Each item passes through the same checks as the equivalent single call.

use futures_util::future::join_all;
use wmall_proto::rpc::batch::{
    MAX_METADATA_ITEMS, MAX_RESOLVED_CHUNKS, ResolvedObject, Write, Written, check_limit,
};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response};
use wmall_proto::{BucketName, ObjectName, RpcError};

use super::Service;
use super::caller::Caller;

impl Service {
    /// Proposes the writes concurrently, so that they normally share one Raft entry. Each remains a command
    /// with its own request id.
    pub(super) async fn write_batch(
        &self,
        caller: &Caller,
        writes: Vec<Write>,
    ) -> Result<Response, RpcError> {
        check_limit("items", writes.len(), MAX_METADATA_ITEMS)?;
        self.must_lead()?;
        self.state.check_batches()?;
        Ok(Response::Written(join_all(writes.into_iter().map(|write| self.write(caller, write))).await))
    }

    async fn write(&self, caller: &Caller, write: Write) -> Result<Written, RpcError> {
        let request = write.into_request()?;
        self.authorize(caller, &request)?;
        let response = match request {
            MetadataRequest::Commit { request, commit } => self.commit(request, caller, commit, None).await,
            MetadataRequest::Store { request, commit, annotation } => {
                self.commit(request, caller, commit, Some(annotation)).await
            }
            MetadataRequest::Name { request, command } => self.name(request, caller.actor(), command).await,
            _ => Err(RpcError::internal("a batch item is neither a commit nor a name command")),
        };
        response?.try_into()
    }

    /// Looks up the names after a single read-index round.
    pub(super) async fn resolve(
        &self,
        caller: &Caller,
        names: Vec<(BucketName, ObjectName)>,
    ) -> Result<Response, RpcError> {
        check_limit("items", names.len(), MAX_METADATA_ITEMS)?;
        self.reads.wait().await?;
        self.state.check_batches()?;
        let mut results = Vec::with_capacity(names.len());
        for (bucket, name) in names {
            results.push(self.resolve_one(caller, Query::Described(bucket, name)).await);
        }
        Ok(Response::Resolved(results))
    }

    async fn resolve_one(&self, caller: &Caller, query: Query) -> Result<ResolvedObject, RpcError> {
        self.authorize(caller, &MetadataRequest::Read { linearizable: true, query: query.clone() })?;
        let Response::Read(QueryReply::Described(mut found)) = self.read(false, &query).await? else {
            return Err(RpcError::internal("the reply to an object lookup has the wrong type"));
        };
        found.file.chunks.truncate(MAX_RESOLVED_CHUNKS);
        found.file.chunks.shrink_to_fit();
        Ok(*found)
    }
}

//! Handlers for batches. Each item passes through the same checks as the equivalent single call.

use futures_util::future::join_all;
use wmall_proto::rpc::batch::{
    MAX_METADATA_ITEMS, MAX_RESOLVED_CHUNKS, ResolvedObject, Write, Written, check_limit,
};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response};
use wmall_proto::{BucketName, ObjectName, RpcError};
use wmall_transport::Peer;

use super::Service;

impl Service {
    /// Proposes the writes concurrently, so that they normally share one Raft entry. Each remains a command
    /// with its own request id.
    pub(super) async fn write_batch(&self, peer: &Peer, writes: Vec<Write>) -> Result<Response, RpcError> {
        check_limit("items", writes.len(), MAX_METADATA_ITEMS)?;
        self.must_lead()?;
        self.state.check_batches()?;
        Ok(Response::Written(join_all(writes.into_iter().map(|write| self.write(peer, write))).await))
    }

    async fn write(&self, peer: &Peer, write: Write) -> Result<Written, RpcError> {
        let request = write.into_request()?;
        self.authorize(peer, &request)?;
        let response = match request {
            MetadataRequest::Commit { request, commit } => self.commit(request, peer.actor(), commit).await,
            MetadataRequest::Name { request, command } => self.name(request, peer.actor(), command).await,
            _ => Err(RpcError::internal("a batch item is neither a commit nor a name command")),
        };
        response?.try_into()
    }

    /// Looks up the names after a single read-index round.
    pub(super) async fn resolve(
        &self,
        peer: &Peer,
        names: Vec<(BucketName, ObjectName)>,
    ) -> Result<Response, RpcError> {
        check_limit("items", names.len(), MAX_METADATA_ITEMS)?;
        self.reads.wait().await?;
        self.state.check_batches()?;
        let mut results = Vec::with_capacity(names.len());
        for (bucket, name) in names {
            results.push(self.resolve_one(peer, Query::Object { bucket, name }).await);
        }
        Ok(Response::Resolved(results))
    }

    async fn resolve_one(&self, peer: &Peer, query: Query) -> Result<ResolvedObject, RpcError> {
        self.authorize(peer, &MetadataRequest::Read { linearizable: true, query: query.clone() })?;
        let Response::Read(QueryReply::Object { record, pool, mut file }) = self.read(false, &query).await?
        else {
            return Err(RpcError::internal("the reply to an object lookup has the wrong type"));
        };
        file.chunks.truncate(MAX_RESOLVED_CHUNKS);
        file.chunks.shrink_to_fit();
        Ok(ResolvedObject { record, pool, file })
    }
}

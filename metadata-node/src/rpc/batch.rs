//! Handlers for batches. Each item passes through the same checks as the equivalent single call.

use futures_util::future::join_all;
use wmall_proto::rpc::batch::{
    MAX_METADATA_ITEMS, MAX_RESOLVED_CHUNKS, ResolvedObject, Write, Written, check_limit,
};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response};
use wmall_proto::versions::{FoundVersion, VersionRef};
use wmall_proto::{BucketName, ObjectName, RpcError};

use super::caller::Caller;
use super::{Service, query_error_to_rpc};

impl Service {
    /// Proposes the writes concurrently, so that they normally share one Raft entry. Each remains a command
    /// with its own request id.
    pub(super) async fn write_batch(
        &self,
        caller: &Caller,
        writes: Vec<Write>,
    ) -> Result<Response, RpcError> {
        check_limit("items", writes.len(), MAX_METADATA_ITEMS)?;
        self.require_leader()?;
        self.state.check_batches()?;

        Ok(Response::Written(
            join_all(writes.into_iter().map(|write| self.write(caller, write))).await,
        ))
    }

    async fn write(&self, caller: &Caller, write: Write) -> Result<Written, RpcError> {
        let request = write.into_request()?;
        self.authorize(caller, &request)?;
        self.serve_write(caller, request).await?.try_into()
    }

    /// Serves a commit or a name command that has been authorised.
    pub(super) async fn serve_write(
        &self,
        caller: &Caller,
        request: MetadataRequest,
    ) -> Result<Response, RpcError> {
        match request {
            MetadataRequest::Commit { request, commit } => {
                self.commit(request, caller, commit, None, None).await
            }
            MetadataRequest::Store {
                request,
                commit,
                annotation,
            } => {
                self.commit(request, caller, commit, Some(annotation), None)
                    .await
            }
            MetadataRequest::StoreVersion {
                request,
                commit,
                annotation,
                properties,
            } => {
                self.commit(request, caller, commit, Some(annotation), Some(properties))
                    .await
            }
            MetadataRequest::Name { request, command } => {
                self.propose_name_command(request, caller.actor(), command)
                    .await
            }
            _ => Err(RpcError::internal(
                "a write is neither a commit nor a name command",
            )),
        }
    }

    /// Looks up object versions. A single version is already authorised; in a batch, each version
    /// is authorised here and gets its own result.
    pub(super) fn inspect_versions(
        &self,
        caller: &Caller,
        versions: &[VersionRef],
        with_parts: bool,
    ) -> Result<Response, RpcError> {
        check_limit("items", versions.len(), MAX_METADATA_ITEMS)?;

        let in_batch = |version: &VersionRef| {
            let query = Query::Inspect {
                versions: vec![version.clone()],
                with_parts: false,
            };
            self.authorize(
                caller,
                &MetadataRequest::Read {
                    linearizable: true,
                    query,
                },
            )?;

            let mut found = self
                .state
                .inspect(version, false)
                .map_err(query_error_to_rpc)?;
            if let FoundVersion::Object(object, _) = &mut found {
                object.file.chunks.truncate(MAX_RESOLVED_CHUNKS);
                object.file.chunks.shrink_to_fit();
            }
            Ok(found)
        };

        Ok(Response::Read(QueryReply::Inspected(match versions {
            [only] => vec![Ok(self
                .state
                .inspect(only, with_parts)
                .map_err(query_error_to_rpc)?)],
            _ => versions.iter().map(in_batch).collect(),
        })))
    }

    /// Looks up the names after a single read-index round.
    pub(super) async fn resolve_object_names(
        &self,
        caller: &Caller,
        names: Vec<(BucketName, ObjectName)>,
    ) -> Result<Response, RpcError> {
        check_limit("items", names.len(), MAX_METADATA_ITEMS)?;
        self.reads.wait().await?;
        self.state.check_batches()?;

        let mut results = Vec::with_capacity(names.len());
        for (bucket, name) in names {
            results.push(
                self.authorize_and_resolve_object(caller, Query::Described(bucket, name))
                    .await,
            );
        }
        Ok(Response::Resolved(results))
    }

    async fn authorize_and_resolve_object(
        &self,
        caller: &Caller,
        query: Query,
    ) -> Result<ResolvedObject, RpcError> {
        self.authorize(
            caller,
            &MetadataRequest::Read {
                linearizable: true,
                query: query.clone(),
            },
        )?;

        let Response::Read(QueryReply::Described(mut found)) = self.read(false, &query).await?
        else {
            return Err(RpcError::internal(
                "the reply to an object lookup has the wrong type",
            ));
        };

        found.file.chunks.truncate(MAX_RESOLVED_CHUNKS);
        found.file.chunks.shrink_to_fit();
        Ok(*found)
    }
}

//! Sends writes and name lookups to the metadata leader in batches.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_proto::rpc::batch::{MAX_PIECE_BYTES, ResolvedObject, Write};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Request, Response};
use wmall_proto::versions::{FoundVersion, VersionId, VersionInfo, VersionRef};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};
use wmall_transport::Refused;

use crate::combiner::{Combiner, JoinOutcome, WaitingCaller};
use crate::queues::{BucketAndName, ResolveResult, WriteAttempt};
use crate::store::{ClientInner, MetadataWaitGuard, unexpected_response};

/// Timeout for a batch of metadata requests. It is further capped at half of the client's timeout,
/// which leaves time to retry the items individually.
const METADATA_BATCH_TIMEOUT: Duration = Duration::from_secs(3);

impl ClientInner {
    /// Sends a command to the leader, retrying until `deadline`. The first attempt may be part of a batch.
    pub(crate) async fn write_with_deadline(
        self: &Arc<Self>,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, Refused> {
        let write = match request {
            Request::Metadata(request) => Write::of(request),
            _ => None,
        };
        let Some(write) = write else {
            return self
                .members
                .try_until(&self.wrap_for_authorisation(request), deadline)
                .await;
        };

        match self
            .join_batch(&self.queues.writes, write, 0, send_writes)
            .await
        {
            JoinOutcome::Done(WriteAttempt::Final(result)) => {
                result.map(Response::from).map_err(|error| Refused {
                    error,
                    may_have_effect: false,
                })
            }
            // The request id stays the same, so the write takes effect at most once.
            JoinOutcome::Done(WriteAttempt::Uncertain) => {
                let retried = self
                    .members
                    .try_until(&self.wrap_for_authorisation(request), deadline)
                    .await;
                retried.map_err(|refused| Refused {
                    may_have_effect: true,
                    ..refused
                })
            }
            _single @ JoinOutcome::Single { .. } => {
                self.members
                    .try_until(&self.wrap_for_authorisation(request), deadline)
                    .await
            }
        }
    }

    /// Looks up an object with a linearizable read, which may be part of a batch.
    pub(crate) async fn resolve_object(
        self: &Arc<Self>,
        bucket: &BucketName,
        name: &ObjectName,
        with_attributes: bool,
    ) -> Result<ResolvedObject, RpcError> {
        // Calling `deadline` starts the timeout now, so that the batch and any individual retry
        // after it share one time limit.
        self.deadline();
        let _ends_wait = MetadataWaitGuard(self);

        let joined = self
            .join_batch(
                &self.queues.names,
                (bucket.clone(), name.clone()),
                0,
                send_name_lookups,
            )
            .await;
        if let JoinOutcome::Done(result) = joined {
            return result;
        }

        let bucket = bucket.clone();
        let name = name.clone();
        // Release 0.1.0 does not know the query for attributes.
        let query = if with_attributes || self.acting_for.is_some() {
            Query::Described(bucket, name)
        } else {
            Query::Object { bucket, name }
        };
        match self.read(query).await? {
            QueryReply::Described(found) => Ok(*found),
            QueryReply::Object { record, pool, file } => Ok(ResolvedObject {
                record,
                pool,
                file,
                attributes: None,
            }),
            _ => Err(unexpected_response()),
        }
    }

    /// Like [`Self::resolve_object`], but looks up a version of an object. Below feature level 7, every
    /// object has only the version `null`.
    pub(crate) async fn resolve_version(
        self: &Arc<Self>,
        wanted: &VersionRef,
        with_parts: bool,
    ) -> Result<FoundVersion, RpcError> {
        if !self.supports_versions().await? {
            let found = Box::pin(self.resolve_object(&wanted.bucket, &wanted.name, true)).await?;
            return match wanted.version {
                Some(VersionId::Number(_)) => Err(RpcError::not_found(format!("object {wanted}"))),
                _ => Ok(FoundVersion::Object(found.into(), VersionInfo::default())),
            };
        }

        // Calling `deadline` starts the timeout now, so that the batch and any individual retry
        // after it share one time limit.
        self.deadline();
        let _ends_wait = MetadataWaitGuard(self);
        let joined = match with_parts {
            true => JoinOutcome::Single { _in_flight: None },
            false => {
                self.join_batch(
                    &self.queues.versions,
                    wanted.clone(),
                    0,
                    send_version_lookups,
                )
                .await
            }
        };
        if let JoinOutcome::Done(result) = joined {
            return result;
        }

        match self
            .read(Query::Inspect {
                versions: vec![wanted.clone()],
                with_parts,
            })
            .await?
        {
            QueryReply::Inspected(mut found) => found.pop().ok_or_else(unexpected_response)?,
            _ => Err(unexpected_response()),
        }
    }

    async fn send_batch(&self, request: MetadataRequest) -> Result<Response, RpcError> {
        self.grants.extract_and_cache_grants(
            self.members
                .call_once(
                    &self.wrap_for_authorisation(&request.into()),
                    METADATA_BATCH_TIMEOUT.min(self.timeout / 2),
                )
                .await?,
        )
    }
}

/// Returns whether a result needs no retry: it is a success, or an error that another metadata node
/// or a later attempt would also return.
fn needs_no_retry<T>(result: &Result<T, RpcError>) -> bool {
    !result.as_ref().is_err_and(|error| error.code.is_own_view())
}

async fn send_writes(store: Arc<ClientInner>, calls: Vec<(Write, WaitingCaller<WriteAttempt>)>) {
    let (writes, callers): (Vec<_>, Vec<_>) = calls.into_iter().unzip();
    match store.send_batch(MetadataRequest::WriteBatch(writes)).await {
        Ok(Response::Written(results)) if results.len() == callers.len() => {
            for (caller, result) in callers.into_iter().zip(results) {
                caller.reply(if needs_no_retry(&result) {
                    WriteAttempt::Final(result)
                } else {
                    WriteAttempt::Uncertain
                });
            }
        }
        // The batch was rejected before any write ran. Dropping the callers without a reply makes
        // each send its write individually.
        Err(error) if matches!(error.code, ErrorCode::NotLeader | ErrorCode::Unsupported) => {}
        _ => callers
            .into_iter()
            .for_each(|caller| caller.reply(WriteAttempt::Uncertain)),
    }
}

async fn send_name_lookups(
    store: Arc<ClientInner>,
    calls: Vec<(BucketAndName, WaitingCaller<ResolveResult>)>,
) {
    let (names, callers): (Vec<_>, Vec<_>) = calls.into_iter().unzip();
    let started = Instant::now();
    let Ok(Response::Resolved(results)) = store.send_batch(MetadataRequest::Resolve(names)).await
    else {
        return;
    };

    reply_to_lookups(
        &store,
        &store.queues.names,
        started,
        callers.into_iter().zip(results).collect(),
        |found| Some(found),
    );
}

async fn send_version_lookups(
    store: Arc<ClientInner>,
    calls: Vec<(VersionRef, WaitingCaller<Result<FoundVersion, RpcError>>)>,
) {
    let (versions, callers): (Vec<_>, Vec<_>) = calls.into_iter().unzip();
    let started = Instant::now();
    let request = MetadataRequest::Read {
        linearizable: true,
        query: Query::Inspect {
            versions,
            with_parts: false,
        },
    };
    let Ok(Response::Read(QueryReply::Inspected(results))) = store.send_batch(request).await else {
        return;
    };

    reply_to_lookups(
        &store,
        &store.queues.versions,
        started,
        callers.into_iter().zip(results).collect(),
        FoundVersion::object,
    );
}

/// A waiting caller and the result of its lookup.
type CallerAndResult<T> = (WaitingCaller<Result<T, RpcError>>, Result<T, RpcError>);

/// Replies to each caller whose result is final and has a complete chunk list. The other callers
/// fall back to single lookups.
fn reply_to_lookups<I: Send + 'static, T: Send + 'static>(
    store: &ClientInner,
    queue: &Combiner<I, Result<T, RpcError>>,
    started: Instant,
    lookups: Vec<CallerAndResult<T>>,
    object: fn(&T) -> Option<&ResolvedObject>,
) {
    let objects = lookups
        .iter()
        .filter_map(|(_, result)| object(result.as_ref().ok()?));
    let small = objects.filter(|found| (1..=MAX_PIECE_BYTES as u64).contains(&found.record.size));
    store.queues.expect_calls_after_lookup_batch(
        queue,
        lookups.len(),
        small.count(),
        started.elapsed(),
    );

    // A batched lookup may return only the start of a chunk list. Repeat such a lookup
    // individually, which returns more of the list together with the name. Fetching the rest later
    // could fail if the file is deleted in between.
    let is_truncated =
        |found: &ResolvedObject| (found.file.chunks.len() as u64) < found.file.record.chunk_count();
    for (caller, result) in lookups {
        if needs_no_retry(&result)
            && !result
                .as_ref()
                .ok()
                .and_then(object)
                .is_some_and(is_truncated)
        {
            caller.reply(result);
        }
    }
}

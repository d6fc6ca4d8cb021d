//! A client's queues of calls that wait for a batch. `batch/mod.rs` sends them.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::grant::Pass;
use wmall_proto::rpc::batch::{
    MAX_DATA_BYTES, MAX_DATA_ITEMS, MAX_METADATA_ITEMS, ResolvedObject, Write, Written,
};
use wmall_proto::rpc::{Ack, PutOutcome};
use wmall_proto::versions::{FoundVersion, VersionRef};
use wmall_proto::{BucketName, ChunkId, ObjectName, PoolId, RpcError, UploadId};
use wmall_transport::progress::Progress;

use crate::combiner::Combiner;

/// How long an attempt to store a chunk may make no progress, singly or in a batch.
pub(crate) const PUT_TIMEOUT: Duration = Duration::from_secs(12);
/// After a batch finishes, how long to wait for its callers to make their follow-up calls, so that
/// those form one batch too. A put is followed by a commit, and a lookup by a read.
const FOLLOW_UP_CALL_WAIT: Duration = Duration::from_millis(2);
/// After a batch of puts or lookups, its callers are likely to start on their next files. The queue
/// waits for those calls for the batch's latency multiplied by this factor.
const NEXT_BATCH_WAIT_LATENCY_FACTOR: u32 = 4;

/// A small chunk that waits to be stored.
pub(crate) struct SmallPut {
    pub(crate) upload: UploadId,
    pub(crate) pool: PoolId,
    pub(crate) ack: Ack,
    pub(crate) chunk: ChunkId,
    pub(crate) bytes: Bytes,
}

/// The receipts that a batch collected for a chunk. They may be too few.
pub(crate) struct BatchPutOutcome {
    /// Version of the replica set that the receipts are valid for.
    pub(crate) row_version: u64,
    pub(crate) outcome: PutOutcome,
}

/// A small chunk that waits to be read.
#[derive(Clone, Copy)]
pub(crate) struct SmallRead {
    pub(crate) pool: PoolId,
    pub(crate) chunk: ChunkId,
    pub(crate) length: u32,
    pub(crate) pass: Option<Pass>,
}

/// The outcome of sending a write in a batch.
pub(crate) enum WriteAttempt {
    /// The result that a single call would have returned.
    Final(Result<Written, RpcError>),
    /// The write may or may not have taken effect.
    Uncertain,
}

pub(crate) type BucketAndName = (BucketName, ObjectName);
pub(crate) type ResolveResult = Result<ResolvedObject, RpcError>;

/// The queues that combine concurrent calls into batches. There is one queue for each kind of call.
pub(crate) struct BatchQueues {
    pub(crate) puts: Arc<Combiner<SmallPut, BatchPutOutcome>>,
    pub(crate) reads: Arc<Combiner<SmallRead, GuardedBytes>>,
    pub(crate) writes: Arc<Combiner<Write, WriteAttempt>>,
    pub(crate) names: Arc<Combiner<BucketAndName, ResolveResult>>,
    pub(crate) versions: Arc<Combiner<VersionRef, Result<FoundVersion, RpcError>>>,
    /// Progress of the batches in flight.
    pub(crate) progress: Progress,
    /// Held while the cluster is asked whether it accepts batches.
    pub(crate) probing: tokio::sync::Mutex<()>,
    /// Whether the cluster accepts batches, and when that answer expires.
    accepted: Mutex<Option<(bool, Instant)>>,
}

impl BatchQueues {
    pub(crate) fn new() -> Self {
        let data = (MAX_DATA_ITEMS, MAX_DATA_BYTES);
        let metadata = (MAX_METADATA_ITEMS, usize::MAX);
        Self {
            puts: Combiner::new(data),
            reads: Combiner::new(data),
            writes: Combiner::new(metadata),
            names: Combiner::new(metadata),
            versions: Combiner::new(metadata),
            progress: Progress::default(),
            probing: tokio::sync::Mutex::default(),
            accepted: Mutex::default(),
        }
    }

    /// Tells the queues which calls to wait for after a batch has stored `chunks` small files: a
    /// commit for each file, and then each caller's next put.
    pub(crate) fn expect_calls_after_put_batch(&self, chunks: usize, took: Duration) {
        self.writes.expect_more_calls(chunks, FOLLOW_UP_CALL_WAIT);
        self.puts
            .expect_more_calls(chunks, took * NEXT_BATCH_WAIT_LATENCY_FACTOR);
    }

    /// Tells the queues which calls to wait for after a batch of `names` lookups: a read for each
    /// of the `small` files found, and then each caller's next lookup.
    pub(crate) fn expect_calls_after_lookup_batch<I: Send + 'static, O: Send + 'static>(
        &self,
        queue: &Combiner<I, O>,
        names: usize,
        small: usize,
        took: Duration,
    ) {
        self.reads.expect_more_calls(small, FOLLOW_UP_CALL_WAIT);
        queue.expect_more_calls(names, took * NEXT_BATCH_WAIT_LATENCY_FACTOR);
    }

    /// Returns whether the cluster accepts batches, or `None` if it has to be asked.
    pub(crate) fn cached_batch_support(&self) -> Option<bool> {
        let accepted = *self.accepted.lock().unwrap_or_else(PoisonError::into_inner);
        accepted
            .filter(|(_, until)| Instant::now() < *until)
            .map(|(accepted, _)| accepted)
    }

    pub(crate) fn cache_batch_support(&self, accepted: bool, valid_for: Duration) {
        *self.accepted.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((accepted, Instant::now() + valid_for));
    }
}

//! Tells the leader about chunks that cannot be read, so that their grades change at once.

use std::time::{Duration, Instant};

use wmall_proto::damage::Verdict;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{ChunkId, ErrorCode, PoolId, RpcError};
use wmall_transport::progress;

use crate::store::ClientInner;

/// How long a read waits for the leader's verdict. A read must go on without a leader.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(8);
/// A read that keeps failing asks the leader again after this long.
const REEXAMINE_INTERVAL: Duration = Duration::from_secs(10);

impl ClientInner {
    /// Asks the leader to read the pieces of a chunk, and to record what is wrong with them.
    pub(crate) async fn examine(&self, chunk: PoolChunk) -> Verdict {
        match progress::timeout(VERDICT_TIMEOUT, self.read(Query::Examine(chunk))).await {
            Ok(Ok(QueryReply::Verdict(verdict))) => verdict,
            // The leader is unreachable, busy, or of an earlier release.
            _ => Verdict::Inconclusive,
        }
    }
}

/// What the leader has said about the chunk of one read, by pool.
#[derive(Default)]
pub(crate) struct KnownLosses(Vec<(PoolId, Instant, Verdict)>);

impl KnownLosses {
    /// Asks the leader if `error` points at the data and not at a node.
    pub(crate) async fn update(&mut self, store: &ClientInner, chunk: PoolChunk, error: &RpcError) {
        use ErrorCode::{Corrupt, HashMismatch, NotFound, Unavailable};

        self.0
            .retain(|(_, at, _)| at.elapsed() < REEXAMINE_INTERVAL);
        let is_known = self.0.iter().any(|(pool, ..)| *pool == chunk.pool);
        // `Unavailable` means that too few shards were left after the corrupt ones were dropped.
        if !is_known && matches!(error.code, Corrupt | HashMismatch | NotFound | Unavailable) {
            let verdict = store.examine(chunk).await;
            self.0.push((chunk.pool, Instant::now(), verdict));
        }
    }

    /// Returns whether the chunk is lost in all of `pools`.
    pub(crate) fn covers(&self, pools: &[PoolId]) -> bool {
        pools.iter().all(|wanted| {
            let mut known = self.0.iter();
            known.any(|(pool, _, verdict)| pool == wanted && *verdict == Verdict::Lost)
        })
    }
}

pub(crate) fn lost_chunk_error(chunk: ChunkId) -> RpcError {
    let reason =
        format!("cannot read chunk {chunk}: it is lost, because too few of its pieces are intact");
    RpcError::new(ErrorCode::Unavailable, reason).hint(
        "upload the file again, or repair it from a mirror; an operator can run `wmall lost ls`",
    )
}

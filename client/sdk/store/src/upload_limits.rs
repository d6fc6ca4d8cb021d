//! What a client remembers between uploads to limit them: the bytes of failed uploads, and the room in buckets.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::{BucketName, ErrorCode, RpcError};

/// How long the data of a failed upload counts against its access key. Disks have deleted it by then.
const ABANDONED_FOR: Duration = Duration::from_secs(300);
/// The failed uploads of one access key may take the cluster's capacity divided by this.
const ABANDONED_SHARE_DIVISOR: u64 = 20;

/// The bytes that a gateway has sent for the recent failed uploads of one access key. Data nodes cannot tell
/// a gateway's callers apart, so the gateway bounds each of them.
#[derive(Default)]
pub(crate) struct AbandonedBytes(Mutex<VecDeque<(Instant, u64)>>);

impl AbandonedBytes {
    fn recent(&self) -> MutexGuard<'_, VecDeque<(Instant, u64)>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(at, _)| at.elapsed() < ABANDONED_FOR);
        all
    }

    /// Adds bytes to one entry per second, which bounds the entries.
    pub(crate) fn add(&self, bytes: u64) {
        let mut all = self.recent();
        match all.back_mut() {
            Some((at, sum)) if at.elapsed() < Duration::from_secs(1) => *sum += bytes,
            _ => all.push_back((Instant::now(), bytes)),
        }
    }

    pub(crate) fn check(&self, capacity: impl FnOnce() -> u64) -> Result<(), RpcError> {
        let bytes: u64 = self.recent().iter().map(|(_, bytes)| bytes).sum();
        if bytes == 0 || bytes <= capacity() / ABANDONED_SHARE_DIVISOR {
            return Ok(());
        }

        let reason =
            format!("recent uploads of this access key failed after sending {bytes} bytes");
        Err(RpcError::new(ErrorCode::Busy, reason).hint(
            "find out why they fail, and try again in five minutes, when their data is deleted",
        ))
    }
}

/// How long a bucket's room is remembered. Within that time, only an upload that nears the room is checked.
const ROOM_CACHE_TIME: Duration = Duration::from_secs(5);
const MAX_CACHED_BUCKETS: usize = 1024;

/// The room that recent checks have found in each bucket.
#[derive(Default)]
pub(crate) struct QuotaCache(Mutex<HashMap<BucketName, (Instant, u64)>>);

impl QuotaCache {
    pub(crate) fn room(&self, bucket: &BucketName) -> Option<u64> {
        let cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at, room) = cached.get(bucket)?;
        (at.elapsed() < ROOM_CACHE_TIME).then_some(*room)
    }

    pub(crate) fn insert(&self, bucket: &BucketName, room: u64) {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= MAX_CACHED_BUCKETS {
            cached.clear();
        }
        cached.insert(bucket.clone(), (Instant::now(), room));
    }
}

//! Limits the CPU, disk and network bandwidth that followers can use. Anyone can generate keys, so all
//! followers share one allowance.

use std::net::IpAddr;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until};
use wmall_proto::share::Bounds;
use wmall_transport::Room;

use crate::workers::WorkerQuota;

/// Maximum number of followers' `Submit` requests that are processed concurrently.
const MAX_CONCURRENT_SUBMITS: usize = 2;
/// Rate limit for serving blocks and snapshots to followers, in bytes per second.
const MAX_BYTES_PER_SECOND: f64 = (32 << 20) as f64;
/// Limits of the queue for block and snapshot requests: one per source address, however many connections it
/// has.
const READ_QUEUE_LIMITS: Bounds = Bounds {
    room: 256,
    most: 1,
    kept: 0,
    first: 1,
    reserve: 0,
};

/// The resource limits that all followers share.
pub(super) struct FollowerLimits {
    submit_permits: Semaphore,
    read_queue: Room<IpAddr>,
    /// Earliest time for the next large response. The mutex is fair, so requests are served in order of
    /// arrival.
    next_response_at: Mutex<Instant>,
    /// Limits followers' reads to one thread, even if a follower disconnects during a read and sends a new
    /// request.
    reading: WorkerQuota,
}

impl FollowerLimits {
    pub(super) fn new() -> Self {
        Self {
            submit_permits: Semaphore::new(MAX_CONCURRENT_SUBMITS),
            read_queue: Room::new(READ_QUEUE_LIMITS),
            next_response_at: Instant::now().into(),
            reading: WorkerQuota::new_for_peer(),
        }
    }

    /// Builds a response that needs signature verification, within the concurrency limit.
    pub(super) async fn run_with_submit_permit(
        &self,
        response: impl Future<Output = Option<Vec<u8>>>,
    ) -> Option<Vec<u8>> {
        let _share = self.submit_permits.acquire().await.ok()?;
        response.await
    }

    /// Builds a large response when the queue and the rate limit allow. Returns `None` if the request gets no
    /// place in the queue within `limit`.
    pub(super) async fn run_rate_limited_read(
        &self,
        source: IpAddr,
        limit: Duration,
        response: impl Future<Output = Option<Vec<u8>>>,
    ) -> Option<Vec<u8>> {
        let _place = self.read_queue.take(source, false, 1, limit).await.ok()?;
        let mut next = self.next_response_at.lock().await;
        sleep_until(*next).await;
        let bytes = self.reading.run_within_quota(response).await?;
        *next = Instant::now() + Duration::from_secs_f64(bytes.len() as f64 / MAX_BYTES_PER_SECOND);
        Some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn many_requests_from_one_address_do_not_starve_others() {
        let follower_limits = Arc::new(FollowerLimits::new());
        let (answered, mut order) = tokio::sync::mpsc::unbounded_channel();
        for host in [1; 20].into_iter().chain([2]) {
            let follower_limits = follower_limits.clone();
            let answered = answered.clone();
            tokio::spawn(async move {
                let response = async { answered.send(host).ok().map(|()| vec![0; 1 << 20]) };
                follower_limits
                    .run_rate_limited_read(
                        [10, 0, 0, host].into(),
                        Duration::from_secs(60),
                        response,
                    )
                    .await
            });
        }

        let mut before = 0;
        while order.recv().await != Some(2) {
            before += 1;
        }
        assert!(before <= 3, "{before} answers came first");
    }
}

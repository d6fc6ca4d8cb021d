//! The share of peers without a seat in a validator's processor, disk and network. Anybody may make a key, so
//! it is one share for all of them.

use std::net::IpAddr;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until};
use wmall_proto::share::Bounds;
use wmall_transport::Room;

use crate::workers::Share;

/// Questions with transactions that are answered at once.
const CHECKED_AT_ONCE: usize = 2;
/// Bytes a second of blocks and snapshots.
const RATE: f64 = (32 << 20) as f64;
/// Of each source address one question stands in line for those, however many connections it has.
const IN_LINE: Bounds = Bounds { room: 256, most: 1, kept: 0, first: 1, reserve: 0 };

/// The share.
pub(super) struct FollowerLimits {
    checks: Semaphore,
    line: Room<IpAddr>,
    /// From when on the next answer may be made. The lock is fair, so it is the line itself.
    next: Mutex<Instant>,
    /// Keeps them to one thread, also where a peer leaves amid its answer and asks again.
    reading: Share,
}

impl FollowerLimits {
    pub(super) fn new() -> Self {
        Self {
            checks: Semaphore::new(CHECKED_AT_ONCE),
            line: Room::new(IN_LINE),
            next: Instant::now().into(),
            reading: Share::of_a_peer(),
        }
    }

    /// Makes an answer that takes checks of signatures.
    pub(super) async fn check(&self, response: impl Future<Output = Option<Vec<u8>>>) -> Option<Vec<u8>> {
        let _share = self.checks.acquire().await.ok()?;
        response.await
    }

    /// Makes a long answer when it is its turn. None if it finds no place in the line in time.
    pub(super) async fn pace(
        &self,
        (source, limit): (IpAddr, Duration),
        response: impl Future<Output = Option<Vec<u8>>>,
    ) -> Option<Vec<u8>> {
        let _place = self.line.take(source, false, 1, limit).await.ok()?;
        let mut next = self.next.lock().await;
        sleep_until(*next).await;
        let bytes = self.reading.cover(response).await?;
        *next = Instant::now() + Duration::from_secs_f64(bytes.len() as f64 / RATE);
        Some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn an_address_with_many_questions_has_one_turn_among_others() {
        let (follower_limits, (answered, mut order)) =
            (Arc::new(FollowerLimits::new()), tokio::sync::mpsc::unbounded_channel());
        for host in [1; 20].into_iter().chain([2]) {
            let (follower_limits, answered) = (follower_limits.clone(), answered.clone());
            tokio::spawn(async move {
                let response = async { answered.send(host).ok().map(|()| vec![0; 1 << 20]) };
                follower_limits.pace(([10, 0, 0, host].into(), Duration::from_secs(60)), response).await
            });
        }
        let mut before = 0;
        while order.recv().await != Some(2) {
            before += 1;
        }
        assert!(before <= 3, "{before} answers came first");
    }
}

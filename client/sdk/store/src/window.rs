//! Limits the bytes in flight to or from each data node to what that node has recently transferred in [`WINDOW_DURATION`].
//!
//! Concurrent chunks share a link equally. Without the limit, a slow link would deliver none of them for minutes, and a
//! failure would waste all of them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use wmall_proto::NodeName;
use wmall_transport::Target;
use wmall_transport::progress::Progress;

/// The limit on bytes in flight for a node is what it can transfer in this time, at its recently
/// measured speed.
const WINDOW_DURATION: Duration = Duration::from_secs(2);
const INITIAL_WINDOW_BYTES: u64 = 8 << 20;
/// Transfers below this size bypass the window, so they never wait behind large transfers.
const MIN_LIMITED_TRANSFER_BYTES: u64 = 512 << 10;

struct NodeTransferWindow {
    /// Admits waiting transfers in order.
    queue: tokio::sync::Mutex<()>,
    usage: watch::Sender<WindowUsage>,
    progress: Progress,
}

struct WindowUsage {
    in_flight: u64,
    limit: u64,
    /// The bytes of all transfers that have succeeded.
    completed_bytes: u64,
}

/// Bytes reserved in a window, which are released on drop.
struct WindowReservation<'a>(&'a NodeTransferWindow, u64);

impl Drop for WindowReservation<'_> {
    fn drop(&mut self) {
        self.0.usage.send_modify(|usage| usage.in_flight -= self.1);
    }
}

/// One window per data node, for either uploads or downloads. Bounded by the number of nodes in the
/// cluster map.
#[derive(Default)]
pub(crate) struct TransferWindows(Mutex<HashMap<NodeName, Arc<NodeTransferWindow>>>);

impl TransferWindows {
    fn for_node(&self, node: &NodeName) -> Arc<NodeTransferWindow> {
        let new = || {
            let usage = watch::Sender::new(WindowUsage {
                in_flight: 0,
                limit: INITIAL_WINDOW_BYTES,
                completed_bytes: 0,
            });
            Arc::new(NodeTransferWindow {
                queue: Default::default(),
                usage,
                progress: Progress::default(),
            })
        };

        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(node.clone())
            .or_insert_with(new)
            .clone()
    }

    /// Waits until the node's limit on bytes in flight has room for `bytes` more, and then runs
    /// `transfer`. Small transfers and those over loopback do not wait.
    pub(crate) async fn run<T, E>(
        &self,
        target: &Target,
        bytes: u64,
        transfer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        if bytes < MIN_LIMITED_TRANSFER_BYTES || target.address.is_loopback() {
            return transfer.await;
        }

        let window = self.for_node(&target.node);
        let waiting = async {
            let turn = window.queue.lock().await;
            let fits = |usage: &WindowUsage| {
                usage.in_flight == 0 || usage.in_flight + bytes <= usage.limit
            };
            let room = async { drop(window.usage.subscribe().wait_for(fits).await) };
            // Stop waiting if the transfers in flight have stalled, because they are not using the
            // link.
            let _ = window.progress.timeout(WINDOW_DURATION, room).await;
            turn
        };
        let turn = window.progress.share(waiting).await;

        window.usage.send_modify(|usage| usage.in_flight += bytes);
        let _reserved = WindowReservation(&window, bytes);
        drop(turn);

        let started = Instant::now();
        let done_before = window.usage.borrow().completed_bytes;
        let output = window.progress.track(transfer).await?;

        window.usage.send_modify(|usage| {
            usage.completed_bytes += bytes;
            usage.limit = ((usage.completed_bytes - done_before) as f64
                * WINDOW_DURATION.div_duration_f64(started.elapsed()))
                as u64;
        });
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn only_large_transfers_wait_for_the_window() {
        let windows = TransferWindows::default();
        let target = Target::data(
            &"data-1".parse().unwrap(),
            &"10.0.0.1:7500".parse().unwrap(),
        );
        let passes = |bytes| {
            windows
                .run(&target, bytes, async { Ok::<_, ()>(()) })
                .now_or_never()
                .is_some()
        };

        let mut running = Box::pin(windows.run(
            &target,
            INITIAL_WINDOW_BYTES,
            std::future::pending::<Result<(), ()>>(),
        ));
        assert!((&mut running).now_or_never().is_none());
        assert_eq!(
            [4096, MIN_LIMITED_TRANSFER_BYTES].map(passes),
            [true, false]
        );

        drop(running);
        assert!(passes(2 * INITIAL_WINDOW_BYTES));
    }
}

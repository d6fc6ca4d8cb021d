//! Limits the bytes in flight to or from each data node to what that node has recently transferred in [`TARGET`].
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

/// Time in which a node should be able to transfer a full window.
const TARGET: Duration = Duration::from_secs(2);
const INITIAL_BYTES: u64 = 8 << 20;
/// Transfers below this size bypass the window, so they never wait behind large transfers.
const MIN_BYTES: u64 = 512 << 10;

struct Window {
    /// Admits waiting transfers in order.
    queue: tokio::sync::Mutex<()>,
    usage: watch::Sender<Usage>,
    progress: Progress,
}

struct Usage {
    in_flight: u64,
    limit: u64,
    /// The bytes of all transfers that have succeeded.
    done: u64,
}

/// Bytes reserved in a window, which are released on drop.
struct Reserved<'a>(&'a Window, u64);

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.0.usage.send_modify(|usage| usage.in_flight -= self.1);
    }
}

/// One window per data node, for either uploads or downloads. Bounded by the number of nodes in the
/// cluster map.
#[derive(Default)]
pub(crate) struct Windows(Mutex<HashMap<NodeName, Arc<Window>>>);

impl Windows {
    fn of(&self, node: &NodeName) -> Arc<Window> {
        let new = || {
            let usage = watch::Sender::new(Usage {
                in_flight: 0,
                limit: INITIAL_BYTES,
                done: 0,
            });
            Arc::new(Window {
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

    /// Runs a transfer once it fits in the node's window.
    pub(crate) async fn run<T, E>(
        &self,
        target: &Target,
        bytes: u64,
        transfer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        if bytes < MIN_BYTES || target.address.is_loopback() {
            return transfer.await;
        }

        let window = self.of(&target.node);
        let waiting = async {
            let turn = window.queue.lock().await;
            let fits =
                |usage: &Usage| usage.in_flight == 0 || usage.in_flight + bytes <= usage.limit;
            let room = async { drop(window.usage.subscribe().wait_for(fits).await) };
            // Stop waiting if the transfers in flight have stalled, because they are not using the
            // link.
            let _ = window.progress.timeout(TARGET, room).await;
            turn
        };
        let turn = window.progress.share(waiting).await;

        window.usage.send_modify(|usage| usage.in_flight += bytes);
        let _reserved = Reserved(&window, bytes);
        drop(turn);

        let started = Instant::now();
        let done_before = window.usage.borrow().done;
        let output = window.progress.track(transfer).await?;

        window.usage.send_modify(|usage| {
            usage.done += bytes;
            usage.limit = ((usage.done - done_before) as f64
                * TARGET.div_duration_f64(started.elapsed())) as u64;
        });
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_large_transfer_waits_for_the_window_and_a_small_one_does_not() {
        let windows = Windows::default();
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
            INITIAL_BYTES,
            std::future::pending::<Result<(), ()>>(),
        ));
        assert!((&mut running).now_or_never().is_none());
        assert_eq!([4096, MIN_BYTES].map(passes), [true, false]);

        drop(running);
        assert!(passes(2 * INITIAL_BYTES));
    }
}

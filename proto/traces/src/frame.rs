//! Async task stacks for support bundles: which steps each task of this process is in, and for how long.
//!
//! A waiting task is not on any thread, so it does not appear in thread stacks. Instead, calls, loops and the
//! steps in which they wait each hold a [`Frame`]. The table of frames is global to the process and is
//! bounded by the limits on calls and tasks.
//!
//! tokio's own task dumps are not used. They need its unstable API, and they hang if a worker is blocked,
//! which is exactly when a bundle is needed.

use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Number of shards of the frame table, to reduce lock contention.
const FRAME_TABLE_SHARDS: usize = 16;
/// Maximum number of frames that `stacks` lists.
const MAX_LISTED_FRAMES: usize = 1000;

static NEXT_FRAME_NUMBER: AtomicU64 = AtomicU64::new(0);
static OPEN_FRAMES: [Mutex<BTreeMap<u64, FrameRecord>>; FRAME_TABLE_SHARDS] =
    [const { Mutex::new(BTreeMap::new()) }; FRAME_TABLE_SHARDS];

/// An entry of the frame table: a step that a task has entered and not yet left.
#[derive(Clone)]
struct FrameRecord {
    /// The tokio task, or `None` for the main future of the process.
    task: Option<tokio::task::Id>,
    name: &'static str,
    peer: String,
    location: &'static Location<'static>,
    since: Instant,
}

fn lock_shard_of_frame(number: u64) -> MutexGuard<'static, BTreeMap<u64, FrameRecord>> {
    OPEN_FRAMES[number as usize % FRAME_TABLE_SHARDS]
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
}

/// Marks a step of the current task as in progress until the frame is dropped.
#[must_use]
pub struct Frame(u64);

impl Frame {
    /// Starts a step called `name`.
    #[track_caller]
    pub fn enter(name: &'static str) -> Self {
        Self::with_peer(name, "")
    }

    /// Starts a step for a call to or from `peer`.
    #[track_caller]
    pub fn with_peer(name: &'static str, peer: &str) -> Self {
        let task = tokio::task::try_id();
        let location = Location::caller();
        let step = FrameRecord {
            task,
            name,
            peer: peer.into(),
            location,
            since: Instant::now(),
        };

        let number = NEXT_FRAME_NUMBER.fetch_add(1, Ordering::Relaxed);
        lock_shard_of_frame(number).insert(number, step);
        Self(number)
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        lock_shard_of_frame(self.0).remove(&self.0);
    }
}

/// Formats the oldest steps in progress, grouped by task, with each task's outermost step first.
pub fn stacks() -> String {
    let open: BTreeMap<u64, FrameRecord> = (0..FRAME_TABLE_SHARDS as u64)
        .flat_map(|number| lock_shard_of_frame(number).clone())
        .collect();
    let mut listed: Vec<&FrameRecord> = open.values().take(MAX_LISTED_FRAMES).collect();
    listed.sort_by_key(|step| step.task);

    let mut lines = format!(
        "--- tasks: {} of {} steps in progress\n",
        listed.len(),
        open.len()
    );
    for steps in listed.chunk_by(|one, next| one.task == next.task) {
        lines += &steps[0]
            .task
            .map_or_else(|| "main\n".into(), |task| format!("task {task}\n"));
        for FrameRecord {
            name,
            peer,
            location: place,
            since,
            ..
        } in steps
        {
            let with = if peer.is_empty() { "" } else { " with " };
            let seconds = since.elapsed().as_secs_f64();
            lines += &format!(
                "  {name}{with}{peer}, for {seconds:.3} s, at {}:{}\n",
                place.file(),
                place.line()
            );
        }
    }

    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiting_task_is_listed_until_it_ends() {
        let (begun, has_begun) = tokio::sync::oneshot::channel();
        let task = tokio::spawn(async {
            let _outer = Frame::enter("backfill");
            drop(Frame::enter("listing"));
            let _inner = Frame::with_peer("read_piece", "data-2");
            begun.send(()).unwrap();
            std::future::pending::<()>().await;
        });
        has_begun.await.unwrap();

        let text = stacks();
        let lines: Vec<&str> = text
            .lines()
            .skip(1)
            .filter_map(|line| line.split(',').next())
            .collect();
        assert_eq!(
            lines,
            [
                &format!("task {}", task.id()),
                "  backfill",
                "  read_piece with data-2"
            ]
        );

        task.abort();
        task.await.unwrap_err();
        assert_eq!(stacks(), "--- tasks: 0 of 0 steps in progress\n");
    }
}

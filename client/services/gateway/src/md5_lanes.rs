//! Computes the MD5 of large request bodies on blocking threads, while their tasks receive the next bytes.
//!
//! One MD5 cannot be vectorised, but SIMD lanes hash up to 16 bodies for the cost of about three. Each lane is slower
//! than a core of its own, so bodies share a thread only while they outnumber the cores.
//!
//! No body ever waits for another. When one has a backlog, its next block is hashed together with one block of each
//! other body that has any. Bodies that arrive at the same time thereby fall into step.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use md5_many::{Md5Many, Md5State};
use tokio::sync::Notify;

/// Bytes of one body that are hashed at a time.
const BLOCK_BYTES: usize = 128 << 10;
/// Number of queued blocks at which a body needs a worker. Queueing a few lets other bodies join its batches.
const BACKLOG_BLOCKS: usize = 4;
/// Maximum number of queued blocks per body. When the queue is full, the request's task waits.
const MAX_QUEUED_BLOCKS: usize = 6;
/// Maximum number of bodies that are hashed in the background. Each further request computes its own MD5.
const MAX_STREAMS: usize = 48;
/// Minimum number of bodies in a SIMD batch. With fewer, scalar MD5 is faster.
const MIN_LANES: usize = 3;
const MAX_LANES: usize = 16;
/// `md5-many` is slow on a partly filled SIMD vector, so a batch is padded to a multiple of this many lanes.
const LANES_PER_VECTOR: usize = 8;

struct StreamQueue {
    /// `None` while a worker hashes a block.
    state: Option<Md5State>,
    blocks: VecDeque<Vec<u8>>,
    is_finishing: bool,
    block_hashed: Arc<Notify>,
}

struct Lane {
    stream: u64,
    state: Md5State,
    block: Vec<u8>,
}

/// Decides which blocks are hashed next.
struct Scheduler {
    cores: usize,
    streams: BTreeMap<u64, StreamQueue>,
    next_id: u64,
    workers: usize,
}

impl Scheduler {
    fn shares_workers(&self) -> bool {
        self.streams.len() > self.cores
    }

    /// Returns whether the caller must start another worker, and if so counts that worker as running.
    fn add_worker(&mut self) -> bool {
        let wanted = match self.shares_workers() {
            true => (self.streams.len().div_ceil(MAX_LANES)).clamp(self.cores / 2, self.cores),
            false => self.streams.len(),
        };
        let is_needed = self.workers < wanted;
        self.workers += usize::from(is_needed);
        is_needed
    }

    /// Takes the next blocks to hash. If there are none, the worker must stop.
    fn take_batch(&mut self) -> Vec<Lane> {
        let shares_workers = self.shares_workers();
        let mut ready = Vec::from_iter(
            (self.streams.iter_mut())
                .filter(|(_, queue)| queue.state.is_some() && !queue.blocks.is_empty()),
        );
        ready.sort_by_key(|(_, queue)| Reverse((queue.is_finishing, queue.blocks.len())));

        let is_due = |queue: &StreamQueue| {
            !shares_workers || queue.is_finishing || queue.blocks.len() >= BACKLOG_BLOCKS
        };
        if !ready.first().is_some_and(|(_, queue)| is_due(queue)) {
            self.workers -= 1;
            return Vec::new();
        }

        let uses_lanes = shares_workers && ready.len() >= MIN_LANES;
        ready.truncate(if uses_lanes { MAX_LANES } else { 1 });
        let lanes = ready.into_iter().filter_map(|(id, queue)| {
            Some(Lane {
                stream: *id,
                state: queue.state.take()?,
                block: queue.blocks.pop_front()?,
            })
        });
        lanes.collect()
    }

    fn return_batch(&mut self, lanes: &[Lane]) {
        for lane in lanes {
            // The request may have ended meanwhile.
            if let Some(queue) = self.streams.get_mut(&lane.stream) {
                queue.state = Some(lane.state);
                queue.block_hashed.notify_one();
            }
        }
    }
}

fn hash_blocks(lanes: &mut [Lane]) {
    if let [lane] = lanes {
        return lane.state.update(&lane.block);
    }

    let width = lanes.len().next_multiple_of(LANES_PER_VECTOR);
    let padded = || lanes.iter().cycle().take(width);
    let mut states = Vec::from_iter(padded().map(|lane| lane.state));
    let blocks = Vec::from_iter(padded().map(|lane| &lane.block[..]));
    Md5Many::new().update_many(&mut states, &blocks);

    for (lane, state) in lanes.iter_mut().zip(states) {
        lane.state = state;
    }
}

pub(crate) struct Md5Lanes(Mutex<Scheduler>);

impl Md5Lanes {
    pub(crate) fn new(cores: usize) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Scheduler {
            cores,
            streams: BTreeMap::new(),
            next_id: 0,
            workers: 0,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Scheduler> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Continues `state` in the background. Returns `None` if too many bodies are being hashed.
    pub(crate) fn open(self: &Arc<Self>, state: Md5State) -> Option<Md5Stream> {
        let mut scheduler = self.lock();
        if scheduler.streams.len() >= MAX_STREAMS {
            return None;
        }

        let id = scheduler.next_id;
        scheduler.next_id += 1;
        let block_hashed = Arc::new(Notify::new());
        let queue = StreamQueue {
            state: Some(state),
            blocks: VecDeque::new(),
            is_finishing: false,
            block_hashed: block_hashed.clone(),
        };
        scheduler.streams.insert(id, queue);

        Some(Md5Stream {
            lanes: self.clone(),
            id,
            block_hashed,
            partial_block: Vec::new(),
        })
    }

    fn work(&self) {
        let mut lanes = self.lock().take_batch();
        while !lanes.is_empty() {
            hash_blocks(&mut lanes);

            let mut scheduler = self.lock();
            scheduler.return_batch(&lanes);
            lanes = scheduler.take_batch();
        }
    }
}

/// The MD5 of one body.
pub(crate) struct Md5Stream {
    lanes: Arc<Md5Lanes>,
    id: u64,
    block_hashed: Arc<Notify>,
    partial_block: Vec<u8>,
}

impl Md5Stream {
    /// Applies `change` to this body's queue, and starts a worker if the queue needs one.
    fn change_queue<T>(&self, change: impl FnOnce(&mut StreamQueue) -> Option<T>) -> Option<T> {
        let mut scheduler = self.lanes.lock();
        let queue = scheduler.streams.get_mut(&self.id)?;
        let outcome = change(queue);

        let enough_blocks = if queue.is_finishing {
            1
        } else {
            BACKLOG_BLOCKS
        };
        if queue.blocks.len() >= enough_blocks && queue.state.is_some() && scheduler.add_worker() {
            drop(scheduler);
            let lanes = self.lanes.clone();
            drop(wmall_tasks::blocking(move || lanes.work()));
        }
        outcome
    }

    /// Calls `attempt` after each hashed block until it succeeds.
    async fn retry<T>(&self, mut attempt: impl FnMut(&mut StreamQueue) -> Option<T>) -> T {
        loop {
            if let Some(outcome) = self.change_queue(&mut attempt) {
                return outcome;
            }
            self.block_hashed.notified().await;
        }
    }

    pub(crate) async fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = BLOCK_BYTES - self.partial_block.len();
            let (head, rest) = bytes.split_at(room.min(bytes.len()));
            self.partial_block.reserve_exact(room);
            self.partial_block.extend_from_slice(head);
            bytes = rest;

            if self.partial_block.len() == BLOCK_BYTES {
                let mut block = std::mem::take(&mut self.partial_block);
                let push = |queue: &mut StreamQueue| {
                    (queue.blocks.len() < MAX_QUEUED_BLOCKS)
                        .then(|| queue.blocks.push_back(std::mem::take(&mut block)))
                };
                self.retry(push).await;
            }
        }
    }

    /// Returns the state after all bytes so far.
    pub(crate) async fn finish(self) -> Md5State {
        let drained_state = |queue: &mut StreamQueue| {
            queue.is_finishing = true;
            queue.state.filter(|_| queue.blocks.is_empty())
        };
        let mut state = self.retry(drained_state).await;
        state.update(&self.partial_block);
        state
    }
}

impl Drop for Md5Stream {
    fn drop(&mut self) {
        self.lanes.lock().streams.remove(&self.id);
    }
}

#[cfg(test)]
mod tests;

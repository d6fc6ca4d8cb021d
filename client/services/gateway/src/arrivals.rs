//! Lets the parts that arrive at this gateway at the same time share their seams, so that a seam is stored only once.
//!
//! A part publishes its head, which arrives first. The previous part appends that head to its tail, commits, and hands
//! the id of the resulting chunk back. Every wait is bounded by the caller, and a part that waits in vain stores its
//! own bytes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::{ChunkId, UploadId};

use crate::placement::{Grid, Placement, Token, guess_offset};

type PartKey = (UploadId, u32);

#[derive(Default)]
struct Progress {
    /// The part's bytes before its first chunk boundary. `None` until they are received, and `Some(None)` if the
    /// previous part should not wait for them.
    head: Option<Option<GuardedBytes>>,
    /// The committed first seam, and the part that stored it.
    seam: Option<(Token, ChunkId)>,
    has_ended: bool,
}

/// A part whose request is running.
pub(crate) struct Arrival {
    pub(crate) placement: Placement,
    progress: watch::Sender<Progress>,
}

impl Arrival {
    pub(crate) fn publish_head(&self, head: Option<GuardedBytes>) {
        self.progress
            .send_modify(|progress| progress.head = Some(head));
    }

    /// Waits for the head. Returns `None` if the part offers none.
    pub(crate) async fn head(&self) -> Option<GuardedBytes> {
        let mut progress = self.progress.subscribe();
        let known = progress.wait_for(|now| now.head.is_some());
        known.await.ok()?.head.clone()?
    }

    pub(crate) fn hand_over_seam(&self, from: Token, chunk: ChunkId) {
        self.progress
            .send_modify(|progress| progress.seam = Some((from, chunk)));
    }

    pub(crate) fn seam(&self) -> Option<(Token, ChunkId)> {
        self.progress.borrow().seam
    }

    pub(crate) async fn ended(&self) {
        let _ = self
            .progress
            .subscribe()
            .wait_for(|now| now.has_ended)
            .await;
    }
}

/// The latest request for each part. Every entry belongs to an admitted request, which bounds the table.
#[derive(Default)]
pub(crate) struct Arrivals(Mutex<BTreeMap<PartKey, Arc<Arrival>>>);

impl Arrivals {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartKey, Arc<Arrival>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the highest-numbered part below `number` whose request is running on this gateway.
    pub(crate) fn before(&self, upload: UploadId, number: u32) -> Option<(u32, Placement)> {
        let all = self.lock();
        let ((_, earlier), arrival) = all.range((upload, 0)..(upload, number)).next_back()?;
        Some((*earlier, arrival.placement))
    }

    /// Places a part, and lists it until the result is dropped. `earlier` is the nearest known earlier part.
    pub(crate) fn register(
        &self,
        key: PartKey,
        grid: Grid,
        size: u64,
        earlier: Option<(u32, Placement)>,
    ) -> Registration<'_> {
        let placement = Placement {
            token: wmall_runtime::random::bytes(),
            grid,
            offset: guess_offset(key.1, size, earlier),
            size,
            previous: None,
            next: None,
        };
        let arrival = Arc::new(Arrival {
            placement,
            progress: watch::Sender::default(),
        });

        self.lock().insert(key, arrival.clone());
        Registration {
            arrivals: self,
            key,
            arrival,
        }
    }
}

pub(crate) struct Registration<'a> {
    arrivals: &'a Arrivals,
    key: PartKey,
    pub(crate) arrival: Arc<Arrival>,
}

impl Registration<'_> {
    /// Returns the previous part if it is arriving, and ends where this part starts.
    pub(crate) fn previous(&self) -> Option<Arc<Arrival>> {
        let previous = self.neighbour(self.key.1 - 1)?;
        (previous.placement.end() == self.arrival.placement.offset).then_some(previous)
    }

    /// Returns the next part if it is arriving, and starts where this part ends.
    pub(crate) fn next(&self) -> Option<Arc<Arrival>> {
        let next = self.neighbour(self.key.1 + 1)?;
        (next.placement.offset == self.arrival.placement.end()).then_some(next)
    }

    fn neighbour(&self, number: u32) -> Option<Arc<Arrival>> {
        let found = self.arrivals.lock().get(&(self.key.0, number)).cloned();
        found.filter(|other| other.placement.grid == self.arrival.placement.grid)
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let mut all = self.arrivals.lock();
        if all
            .get(&self.key)
            .is_some_and(|listed| Arc::ptr_eq(listed, &self.arrival))
        {
            all.remove(&self.key);
        }
        drop(all);

        self.arrival.progress.send_modify(|progress| {
            progress.head = Some(None);
            progress.has_ended = true;
        });
    }
}

//! Per-batch state, and the indexes that avoid scanning all batches: uncommitted batches per account, batches
//! ready to propose, deadlines, and committed batches.
//!
//! The indexes are derived from the entries. Only [`BatchIndexes::update`] updates them, from an entry's old and new
//! value.

use std::collections::BTreeMap;

use crate::ids::{Digest, Sequence, Time};
use crate::signature::PublicKey;

/// How far a batch's timeout has escalated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchTimeoutStage {
    /// The batch has not timed out in this view.
    Fresh,
    /// The batch timed out and was forwarded to the peers. Older batches from the same source
    /// (`BatchQuotaSource`) were still waiting, so the primary is not yet expected to propose it.
    Forwarded,
    /// The batch timed out and was forwarded while it was the oldest waiting batch from its source
    /// (`BatchQuotaSource`). A correct primary takes batches from each source in turn, so it must
    /// propose this batch next.
    First,
}

/// The source that a batch is counted against. Each peer may have only a limited number of
/// uncommitted batches here. This is unrelated to ledger accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BatchQuotaSource {
    /// Received from this validator, which created it.
    Made(PublicKey),
    /// Received from this validator, which forwarded it for another.
    Forwarded(PublicKey),
    /// Found on disk at startup.
    Found,
    /// Accepted over quota, only because a proposal lists it.
    Lent,
}

/// State of one held batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchEntry {
    pub(crate) account: BatchQuotaSource,
    /// The batch's position in the order in which all batches arrived. The batch gets a new
    /// position when it is counted against a different `BatchQuotaSource`.
    pub(crate) arrival_position: u64,
    pub(crate) stored: bool,
    pub(crate) waiting: BatchTimeoutStage,
    /// Time at which the batch was stored.
    pub(crate) stored_at: Time,
    pub(crate) deadline: Time,
    /// Whether F + 1 validators have the batch and it is not yet proposed. Meaningful only while it is
    /// uncommitted.
    pub(crate) is_proposable: bool,
    /// Sequence at which the batch was committed or found to be executed.
    pub(crate) done_at: Option<Sequence>,
}

impl BatchEntry {
    /// Creates the entry for a batch that is not yet on disk.
    pub(crate) fn new(account: BatchQuotaSource, turn: u64) -> Self {
        let waiting = BatchTimeoutStage::Fresh;
        let never = Time(u64::MAX);
        let stored = false;
        let free = false;
        let done = None;
        Self {
            account,
            arrival_position: turn,
            stored,
            waiting,
            stored_at: never,
            deadline: never,
            is_proposable: free,
            done_at: done,
        }
    }

    /// Whether the batch is on disk and not yet committed.
    pub(crate) fn is_awaiting_commit(&self) -> bool {
        self.stored && self.done_at.is_none()
    }

    /// Returns the batch's key in the index of uncommitted batches, or `None` if the batch is
    /// already committed or executed.
    fn uncommitted_index_key(&self) -> Option<QuotaQueueKey> {
        self.done_at
            .is_none()
            .then_some((self.account, self.arrival_position))
    }

    fn proposable_index_key(&self) -> Option<QuotaQueueKey> {
        (self.is_awaiting_commit() && self.is_proposable)
            .then_some((self.account, self.arrival_position))
    }

    fn deadline_index_key(&self) -> Option<(Time, u64)> {
        self.is_awaiting_commit()
            .then_some((self.deadline, self.arrival_position))
    }

    fn committed_index_key(&self) -> Option<(Sequence, u64)> {
        self.done_at.map(|done| (done, self.arrival_position))
    }
}

/// Locates a batch in the queues: the source whose quota the batch counts against, and the batch's
/// position in the arrival order.
type QuotaQueueKey = (BatchQuotaSource, u64);

/// One queue of batch digests for each source of batches, in arrival order. An empty queue is
/// removed.
pub(crate) type BatchQueuesBySource = BTreeMap<BatchQuotaSource, BTreeMap<u64, Digest>>;

/// Indexes over the held batches.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct BatchIndexes {
    /// Uncommitted batches.
    pub(crate) uncommitted: BatchQueuesBySource,
    /// Uncommitted batches that are ready to be proposed.
    pub(crate) ready: BatchQueuesBySource,
    /// Stored, uncommitted batches by deadline.
    pub(crate) by_deadline: BTreeMap<(Time, u64), Digest>,
    /// Committed batches by sequence.
    pub(crate) committed: BTreeMap<(Sequence, u64), Digest>,
}

impl BatchIndexes {
    /// Updates the indexes when a batch's entry changes. An entry of `None` means that the batch is
    /// not held.
    pub(crate) fn update(
        &mut self,
        digest: Digest,
        old: Option<&BatchEntry>,
        new: Option<&BatchEntry>,
    ) {
        let both =
            |key: fn(&BatchEntry) -> Option<QuotaQueueKey>| (old.and_then(key), new.and_then(key));
        move_batch_between_queues(
            &mut self.uncommitted,
            digest,
            both(BatchEntry::uncommitted_index_key),
        );
        move_batch_between_queues(
            &mut self.ready,
            digest,
            both(BatchEntry::proposable_index_key),
        );

        move_batch_to_new_key(
            &mut self.by_deadline,
            digest,
            old.and_then(BatchEntry::deadline_index_key),
            new.and_then(BatchEntry::deadline_index_key),
        );
        move_batch_to_new_key(
            &mut self.committed,
            digest,
            old.and_then(BatchEntry::committed_index_key),
            new.and_then(BatchEntry::committed_index_key),
        );
    }
}

/// Removes a batch from the queue position `old`, and inserts it at `new`. `old` is `None` if the
/// batch was not queued, and `new` is `None` if it should no longer be.
fn move_batch_between_queues(
    queues: &mut BatchQueuesBySource,
    digest: Digest,
    (old, new): (Option<QuotaQueueKey>, Option<QuotaQueueKey>),
) {
    if old == new {
        return;
    }

    if let Some((account, turn)) = old
        && let Some(queue) = queues.get_mut(&account)
    {
        queue.remove(&turn);
        if queue.is_empty() {
            queues.remove(&account);
        }
    }

    if let Some((account, turn)) = new {
        queues.entry(account).or_default().insert(turn, digest);
    }
}

/// Moves a batch from its old key to its new key. `None` means that it is not in `table`.
fn move_batch_to_new_key<K: Ord>(
    table: &mut BTreeMap<K, Digest>,
    digest: Digest,
    old: Option<K>,
    new: Option<K>,
) {
    if old == new {
        return;
    }

    old.iter().for_each(|key| {
        table.remove(key);
    });
    new.into_iter().for_each(|key| {
        table.insert(key, digest);
    });
}

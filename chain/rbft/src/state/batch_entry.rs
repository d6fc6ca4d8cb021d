//! Per-batch state, and the indexes that avoid scanning all batches: uncommitted batches per account, batches
//! ready to propose, deadlines, and committed batches.
//!
//! The indexes are derived from the entries. Only [`Tables::moved`] updates them, from an entry's old and new
//! value.

use std::collections::BTreeMap;

use crate::ids::{Digest, Sequence, Time};
use crate::signature::PublicKey;

/// How far a batch's timeout has escalated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiting {
    /// The batch has not timed out in this view.
    Fresh,
    /// The batch timed out and was forwarded while older batches were ahead of it in its account.
    Forwarded,
    /// The batch timed out and was forwarded as the oldest in its account. A correct primary serves the
    /// accounts round-robin, so it must propose this batch next.
    First,
}

/// The quota account that a held batch is charged to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Account {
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
    pub(crate) account: Account,
    /// Position in the arrival order of all batches. Reassigned when the batch moves to another account.
    pub(crate) turn: u64,
    pub(crate) stored: bool,
    pub(crate) waiting: Waiting,
    /// Time at which the batch was stored.
    pub(crate) since: Time,
    pub(crate) deadline: Time,
    /// Whether F + 1 validators have the batch and it is not yet proposed. Meaningful only while it is
    /// uncommitted.
    pub(crate) free: bool,
    /// Sequence at which the batch was committed or found to be executed.
    pub(crate) done: Option<Sequence>,
}

impl BatchEntry {
    /// Creates the entry for a batch that is not yet on disk.
    pub(crate) fn new(account: Account, turn: u64) -> Self {
        let waiting = Waiting::Fresh;
        let never = Time(u64::MAX);
        let stored = false;
        let free = false;
        let done = None;
        Self {
            account,
            turn,
            stored,
            waiting,
            since: never,
            deadline: never,
            free,
            done,
        }
    }

    /// Whether the batch is on disk and not yet committed.
    pub(crate) fn waits(&self) -> bool {
        self.stored && self.done.is_none()
    }

    /// Returns the batch's key in `Tables::open`, or `None` if the batch does not belong in that
    /// index.
    fn open(&self) -> Option<AccountEntry> {
        self.done.is_none().then_some((self.account, self.turn))
    }

    fn ready(&self) -> Option<AccountEntry> {
        (self.waits() && self.free).then_some((self.account, self.turn))
    }

    fn due(&self) -> Option<(Time, u64)> {
        self.waits().then_some((self.deadline, self.turn))
    }

    fn over(&self) -> Option<(Sequence, u64)> {
        self.done.map(|done| (done, self.turn))
    }
}

/// An account, and a batch's position in the arrival order.
type AccountEntry = (Account, u64);

/// Batch digests per account, in arrival order. Empty accounts are removed.
pub(crate) type Turns = BTreeMap<Account, BTreeMap<u64, Digest>>;

/// Indexes over the held batches.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tables {
    /// Uncommitted batches.
    pub(crate) open: Turns,
    /// Uncommitted batches that are ready to be proposed.
    pub(crate) ready: Turns,
    /// Stored, uncommitted batches by deadline.
    pub(crate) due: BTreeMap<(Time, u64), Digest>,
    /// Committed batches by sequence.
    pub(crate) over: BTreeMap<(Sequence, u64), Digest>,
}

impl Tables {
    /// Updates the indexes when a batch's entry changes. An entry of `None` means that the batch is
    /// not held.
    pub(crate) fn moved(
        &mut self,
        digest: Digest,
        was: Option<&BatchEntry>,
        is: Option<&BatchEntry>,
    ) {
        let both =
            |key: fn(&BatchEntry) -> Option<AccountEntry>| (was.and_then(key), is.and_then(key));
        reorder(&mut self.open, digest, both(BatchEntry::open));
        reorder(&mut self.ready, digest, both(BatchEntry::ready));

        replace(
            &mut self.due,
            digest,
            (was.and_then(BatchEntry::due), is.and_then(BatchEntry::due)),
        );
        replace(
            &mut self.over,
            digest,
            (
                was.and_then(BatchEntry::over),
                is.and_then(BatchEntry::over),
            ),
        );
    }
}

/// Moves a batch from its old account and position to the new ones. `None` means that it is not
/// queued.
fn reorder(
    turns: &mut Turns,
    digest: Digest,
    (was, is): (Option<AccountEntry>, Option<AccountEntry>),
) {
    if was == is {
        return;
    }

    if let Some((account, turn)) = was
        && let Some(own) = turns.get_mut(&account)
    {
        own.remove(&turn);
        if own.is_empty() {
            turns.remove(&account);
        }
    }

    if let Some((account, turn)) = is {
        turns.entry(account).or_default().insert(turn, digest);
    }
}

/// Moves a batch from its old key to its new key. `None` means that it is not in `table`.
fn replace<K: Ord>(
    table: &mut BTreeMap<K, Digest>,
    digest: Digest,
    (was, is): (Option<K>, Option<K>),
) {
    if was == is {
        return;
    }

    was.iter().for_each(|key| {
        table.remove(key);
    });
    is.into_iter().for_each(|key| {
        table.insert(key, digest);
    });
}

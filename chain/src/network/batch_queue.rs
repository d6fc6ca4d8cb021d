//! The queue of batches to send to one peer, owned by the peer's link.
//!
//! Only digests are queued; a body is read when the stream can take it. Consensus retransmits whatever seems
//! lost, which for a slow peer is everything, so a batch that is queued or in flight is not queued again.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use wmall_rbft::Digest;

/// Maximum number of batches tracked, whether queued or sent. A full queue drops new ones; consensus
/// retransmits them.
const MAX_TRACKED_BATCHES: usize = 4096;
/// How long a sent batch counts as in flight. The time starts at `INITIAL_RETRANSMIT_DELAY` and doubles with each
/// retransmission, up to `MAX_RETRANSMIT_DELAY`.
const INITIAL_RETRANSMIT_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRANSMIT_DELAY: Duration = Duration::from_secs(16);

/// A batch that the peer has not reported as stored.
#[derive(Debug, Clone, Copy)]
struct BatchSendState {
    /// Time until which the batch counts as in flight. `None` while it is queued.
    held_until: Option<Instant>,
    /// How long the batch will count as in flight after it is next sent.
    hold: Duration,
}

/// The batches that are queued for one peer or were recently sent to it.
#[derive(Debug, Default)]
pub(super) struct BatchQueue {
    waiting: VecDeque<Digest>,
    known: HashMap<Digest, BatchSendState>,
}

impl BatchQueue {
    /// Queues a batch. Returns false if it is already queued or in flight, or if the queue is full.
    pub(super) fn push(&mut self, digest: Digest, now: Instant) -> bool {
        let hold = match self.known.get(&digest) {
            Some(entry) if entry.held_until.is_none_or(|until| now < until) => return false,
            Some(entry) => entry.hold,
            None if self.waiting.len() >= MAX_TRACKED_BATCHES => return false,
            None => INITIAL_RETRANSMIT_DELAY,
        };

        if self.known.len() >= MAX_TRACKED_BATCHES {
            self.forget_in_flight_batches();
        }
        self.known.insert(
            digest,
            BatchSendState {
                held_until: None,
                hold,
            },
        );
        self.waiting.push_back(digest);
        true
    }

    /// Returns the next batch to send, and marks it as in flight.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Digest> {
        let digest = self.waiting.pop_front()?;
        if let Some(entry) = self.known.get_mut(&digest) {
            *entry = BatchSendState {
                held_until: Some(now + entry.hold),
                hold: MAX_RETRANSMIT_DELAY.min(2 * entry.hold),
            };
        }
        Some(digest)
    }

    /// Removes the batches that the peer has reported as stored.
    pub(super) fn remove_stored_by_peer(&mut self, stored: &[Digest]) {
        let removed = stored.iter().filter_map(|digest| self.known.remove(digest));
        if removed.filter(|entry| entry.held_until.is_none()).count() > 0 {
            self.waiting
                .retain(|digest| self.known.contains_key(digest));
        }
    }

    /// Forgets which batches are in flight, because they may have been lost with the previous connection.
    pub(super) fn forget_in_flight_batches(&mut self) {
        self.known.retain(|_, entry| entry.held_until.is_none());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest_of_number(n: usize) -> Digest {
        Digest(*blake3::hash(&n.to_le_bytes()).as_bytes())
    }

    #[test]
    fn batch_retransmissions_back_off() {
        let mut queue = BatchQueue::default();
        let start = Instant::now();
        let is_sent = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            (0..3).for_each(|_| _ = queue.push(digest_of_number(0), now));
            std::iter::from_fn(|| queue.pop(now)).count() == 1
        };
        assert_eq!(
            (0..50).filter(is_sent).collect::<Vec<_>>(),
            [0, 1, 3, 7, 15, 31, 47]
        );

        queue.forget_in_flight_batches();
        assert!(
            queue.push(digest_of_number(0), start),
            "a new connection has brought nothing yet"
        );
    }

    #[test]
    fn batch_stored_by_peer_is_not_sent() {
        let mut queue = BatchQueue::default();
        let now = Instant::now();
        assert!((0..4).all(|n| queue.push(digest_of_number(n), now)));
        assert_eq!(queue.pop(now), Some(digest_of_number(0)));

        queue.remove_stored_by_peer(&[0, 2, 9].map(digest_of_number));
        assert!(
            queue.push(digest_of_number(0), now),
            "it may have dropped the batch since"
        );
        assert!(std::iter::from_fn(|| queue.pop(now)).eq([1, 3, 0].map(digest_of_number)));
    }

    #[test]
    fn queue_for_unresponsive_peer_is_bounded() {
        let mut queue = BatchQueue::default();
        let now = Instant::now();
        assert_eq!(
            (0..2 * MAX_TRACKED_BATCHES)
                .filter(|n| queue.push(digest_of_number(*n), now))
                .count(),
            MAX_TRACKED_BATCHES
        );

        for n in 2 * MAX_TRACKED_BATCHES..4 * MAX_TRACKED_BATCHES {
            assert!(queue.pop(now).is_some() && queue.push(digest_of_number(n), now));
            assert!(queue.known.len() <= MAX_TRACKED_BATCHES);
        }
    }
}

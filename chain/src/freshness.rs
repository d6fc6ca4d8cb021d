//! Tracks the last moment at which this node is known to have had every final block.
//!
//! The age of the last block says nothing, because an idle chain makes none. Peers report the chain's head instead, and a
//! report counts once this node has reached the height in it.

use std::time::{Duration, Instant};

use wmall_rbft::{Epoch, Sequence};

/// A node whose last confirmation is older is not ready. An idle validator asks its peers every four seconds.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(15);

struct Report {
    head: Sequence,
    epoch: Epoch,
    at: Instant,
}

#[derive(Default)]
pub(crate) struct Freshness {
    confirmed_at: Option<Instant>,
    /// The oldest report whose height has not been reached.
    unreached: Option<Report>,
}

impl Freshness {
    /// Records this node's position, and the head that its peers report now, if they do.
    pub(crate) fn observe(
        &mut self,
        now: Instant,
        epoch: Epoch,
        executed: Sequence,
        head: Option<Sequence>,
    ) {
        // Peers in a later epoch report only where this node's epoch has ended.
        self.unreached.take_if(|report| report.epoch != epoch);
        if let Some(reached) = self.unreached.take_if(|report| report.head <= executed) {
            self.confirmed_at = Some(reached.at);
        }

        match head {
            Some(head) if head <= executed => self.confirmed_at = Some(now),
            Some(head) => {
                let at = now;
                self.unreached.get_or_insert(Report { head, epoch, at });
            }
            None => {}
        }
    }

    /// Returns the time since the last confirmation, or `None` if there has been none.
    pub(crate) fn age(&self, now: Instant) -> Option<Duration> {
        self.confirmed_at.map(|at| now.duration_since(at))
    }

    /// Returns a height that peers have reported, and that this node has not reached.
    pub(crate) fn unreached_height(&self) -> Option<Sequence> {
        self.unreached.as_ref().map(|report| report.head)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the age in seconds after one observation per second of the executed height and the reported head.
    fn age_after(observations: impl IntoIterator<Item = (u64, Option<u64>)>) -> Option<u64> {
        let mut freshness = Freshness::default();
        let mut now = Instant::now();
        for (executed, head) in observations {
            now += Duration::from_secs(1);
            freshness.observe(now, Epoch(0), Sequence(executed), head.map(Sequence));
        }
        freshness.age(now).map(|age| age.as_secs())
    }

    #[test]
    fn idle_chain_stays_fresh_only_while_peers_confirm_it() {
        assert_eq!(age_after([(5, None); 30]), None);
        assert_eq!(age_after([(5, Some(5)); 30]), Some(0));

        let cut_off = [(5, Some(5))].into_iter().chain([(5, None); 30]);
        assert_eq!(age_after(cut_off), Some(30));
    }

    #[test]
    fn busy_node_is_as_fresh_as_its_lag() {
        let lagging_by = |seconds| (0..100).map(move |second| (second, Some(second + seconds)));
        assert!(age_after(lagging_by(2)) <= Some(4));
        assert!(age_after(lagging_by(20)) >= Some(20));
    }
}

//! Turns the data nodes' byte counters into rates for the whole cluster.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use wmall_insight::work::Activity;
use wmall_proto::NodeName;
use wmall_proto::insight::ActivityCounters;

/// An hour of rounds at the default interval.
const MAX_ROUNDS: usize = 360;

#[derive(Default)]
struct Readings {
    /// Bounded by the number of nodes that this leader has known.
    last: HashMap<NodeName, (Instant, ActivityCounters)>,
    /// The sum of the nodes that have responded in this round.
    round: Option<Activity>,
    rounds: VecDeque<Activity>,
}

#[derive(Default)]
pub(crate) struct ActivityLog(Mutex<Readings>);

impl ActivityLog {
    fn lock(&self) -> MutexGuard<'_, Readings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn clear(&self) {
        *self.lock() = Readings::default();
    }

    pub(super) fn record(&self, node: &NodeName, new: ActivityCounters, now: Instant) {
        let mut readings = self.lock();
        let Some((then, old)) = readings.last.insert(node.clone(), (now, new)) else {
            return;
        };

        let seconds = now.duration_since(then).as_secs_f64().max(0.001);
        let round = readings.round.get_or_insert_default();
        for (sum, old, new) in [
            (&mut round.read, old.read, new.read),
            (&mut round.written, old.written, new.written),
            (&mut round.repaired, old.repaired, new.repaired),
            (&mut round.scrubbed, old.scrubbed, new.scrubbed),
        ] {
            // A restart resets the counters.
            let bytes = new.checked_sub(old).unwrap_or(new);
            *sum = sum.saturating_add((bytes as f64 / seconds) as u64);
        }
    }

    pub(super) fn end_round(&self, at_ms: u64) {
        let mut readings = self.lock();
        if let Some(round) = readings.round.take() {
            readings.rounds.push_back(Activity { at_ms, ..round });
        }
        if readings.rounds.len() > MAX_ROUNDS {
            readings.rounds.pop_front();
        }
    }

    pub(crate) fn rounds(&self) -> Vec<Activity> {
        self.lock().rounds.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn rates_add_up_across_a_restart() {
        let log = ActivityLog::default();
        let start = Instant::now();
        for (second, counters) in [(0, [500, 900]), (10, [700, 50])] {
            for (node, read) in ["a", "b"].into_iter().zip(counters) {
                let counters = ActivityCounters {
                    read,
                    ..Default::default()
                };
                log.record(
                    &node.parse().unwrap(),
                    counters,
                    start + Duration::from_secs(second),
                );
            }
            log.end_round(second);
        }

        assert_eq!(
            log.rounds(),
            [Activity {
                at_ms: 10,
                read: 25,
                ..Default::default()
            }]
        );
    }
}

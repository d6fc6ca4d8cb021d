//! Turns the counters of the data nodes and of the leader into rates for the whole cluster.

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_insight::work::{Activity, LoadReading};
use wmall_proto::NodeName;
use wmall_proto::insight::ActivityCounters;
use wmall_proto::rpc::CallKind;

/// Number of activity measurements to keep. The leader takes one each time it probes the data
/// nodes, so this is an hour at the default interval.
const MAX_RECORDED_ROUNDS: usize = 360;

#[derive(Default)]
struct ActivityReadings {
    /// Each node's last counters and when they arrived. Bounded by the number of nodes that this
    /// leader has known.
    last: HashMap<NodeName, (Instant, ActivityCounters)>,
    /// The summed rates of the nodes that have responded in this round.
    round: Option<Activity>,
    rounds: VecDeque<Activity>,
    /// The leader's current load counters. `last_load` holds their values at the end of the
    /// previous probe round.
    load: LoadReading,
    last_load: Option<LoadReading>,
}

/// The cluster's load in each of the recent probe rounds.
#[derive(Default)]
pub(crate) struct ActivityLog(Mutex<ActivityReadings>);

impl ActivityLog {
    fn lock(&self) -> MutexGuard<'_, ActivityReadings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn clear(&self) {
        *self.lock() = ActivityReadings::default();
    }

    /// Adds a node's rates since its previous reading to the current round.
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

    /// Counts a request and its duration, if the request is a client's read or write.
    pub(crate) fn count_request(&self, kind: CallKind, took: Duration) {
        use CallKind::{ActFor, Commit, Name, Read, Resolve, WriteBatch};

        if matches!(kind, ActFor | Commit | Name | Read | Resolve | WriteBatch) {
            let load = &mut self.lock().load;
            load.requests += 1;
            load.request_micros += took.as_micros() as u64;
        }
    }

    pub(super) fn end_round(&self, at_ms: u64, stored_bytes: u64, slowest_disk_ms: u64) {
        let mut readings = self.lock();
        let new = LoadReading {
            at_ms,
            stored_bytes,
            slowest_disk_ms,
            ..readings.load
        };

        // Below feature level 8, the data nodes report no counters.
        let round = readings.round.take().unwrap_or_default();
        if let Some(old) = readings.last_load.replace(new) {
            readings
                .rounds
                .push_back(round.with_load_between(&old, &new));
        }
        if readings.rounds.len() > MAX_RECORDED_ROUNDS {
            readings.rounds.pop_front();
        }
    }

    pub(crate) fn recent_activity(&self) -> Vec<Activity> {
        self.lock().rounds.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_recorded_without_data_nodes() {
        let log = ActivityLog::default();
        log.end_round(0, 0, 0);
        log.end_round(1000, 40, 0);

        assert_eq!(log.recent_activity()[0].added, 40);
    }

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
            log.count_request(CallKind::Commit, Duration::from_millis(3));
            log.count_request(CallKind::Heartbeat, Duration::from_millis(50));
            log.end_round(second * 1000, second * 40, 7);
        }

        assert_eq!(
            log.recent_activity(),
            [Activity {
                at_ms: 10_000,
                read: 25,
                added: 40,
                requests_per_second: 0.1,
                request_ms: 3.0,
                slowest_disk_ms: 7,
                ..Default::default()
            }]
        );
    }
}

//! The cluster clock: a timestamp in the replicated state that the leader advances with each Raft entry.
//!
//! It advances at most twice as fast as the leader's monotonic clock, and never past the median of the clocks
//! that members and data nodes report. A minority of wrong clocks therefore cannot affect retention, locks,
//! fences or expiry.
//!
//! `next_cluster_time_ms` and `follower_time_ms` hold the rules. The rest is in-memory state: each node's last reported time and
//! the last reading. It is bounded by the number of members and registered data nodes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::NodeName;
use wmall_proto::clock::CATCH_UP_RATE;
use wmall_proto::release::WALL_CLOCK_PERIODS_LEVEL;
use wmall_proto::status::ClockStatus;
use wmall_state::{Clock, State};

use crate::raft::is_leader;
use crate::types::Raft;

/// How long a node's reported time stays usable.
const REPORT_TTL: Duration = Duration::from_secs(30);

/// Clock skew, in milliseconds, beyond which a member avoids leadership. Certificates tolerate an hour of
/// skew.
const MAX_LEADER_SKEW_MS: u64 = 1_800_000;
/// The cluster clock may lag real time by this many milliseconds through rounding alone, so such a
/// lag is ignored.
const NEGLIGIBLE_LAG_MS: u64 = 2;

/// Returns the lower median, or `None` if there are no readings.
fn median(mut readings: Vec<u64>) -> Option<u64> {
    readings.sort_unstable();
    readings.get(readings.len().checked_sub(1)? / 2).copied()
}

/// Returns the new cluster time, `elapsed_ms` of the leader's monotonic time after the reading
/// `before`. The clock moves towards `median`, the median of the nodes' wall clocks, and stands
/// still if that is unknown.
fn next_cluster_time_ms(before: Clock, elapsed_ms: u64, median: Option<u64>) -> u64 {
    let Some(median) = median else {
        return before.now_ms;
    };
    let latest = match before.may_jump {
        true => median,
        false => median.min(
            before
                .now_ms
                .saturating_add(elapsed_ms.saturating_mul(CATCH_UP_RATE)),
        ),
    };
    before.now_ms.max(latest)
}

/// Returns a follower's estimate of the cluster time.
///
/// `moved_ms` is the last entry's time, `stored_ms`, plus the monotonic time elapsed since. It is capped at
/// the member's wall clock, `own_ms`, because it would otherwise run ahead without bound while the cluster
/// clock is stopped.
fn follower_time_ms(stored_ms: u64, moved_ms: u64, own_ms: u64) -> u64 {
    stored_ms.max(moved_ms.min(own_ms))
}

/// A time that a node reported, and when the report arrived.
#[derive(Clone, Copy)]
struct ClockReport {
    now_ms: u64,
    at: Instant,
}

impl ClockReport {
    /// Extrapolates the node's clock to `now`.
    fn now_ms(&self, now: Instant) -> u64 {
        self.now_ms
            .saturating_add(now.saturating_duration_since(self.at).as_millis() as u64)
    }
}

#[derive(Default)]
struct ClockState {
    /// The last reported time of each node, by name. Members and data nodes never share a name.
    reports: HashMap<String, ClockReport>,
    /// The last reading and when it was taken. `None` unless this member is the leader.
    last: Option<(Clock, Instant)>,
    /// The time in the last applied entry, and when this member first saw it.
    seen: Option<(u64, Instant)>,
    leading_since: Option<Instant>,
}

/// This member's source of cluster time.
pub struct ClusterClock {
    name: NodeName,
    state: Arc<State>,
    raft: OnceLock<Raft>,
    memory: Mutex<ClockState>,
}

/// The cluster time and each node's clock skew, for the cluster status.
#[derive(Default)]
pub(crate) struct ClockSkewReport {
    pub(crate) now_ms: u64,
    /// How far the cluster clock lags the median of the nodes' clocks, in milliseconds.
    pub(crate) behind_ms: u64,
    /// How far the cluster clock is ahead of the median, in milliseconds.
    pub(crate) ahead_ms: u64,
    pub(crate) all: Vec<ClockStatus>,
}

impl ClusterClock {
    /// Creates a clock that follows the replicated state. It cannot act as the leader's clock until
    /// `attach_raft` is called.
    pub(crate) fn new(name: NodeName, state: Arc<State>) -> Arc<Self> {
        Arc::new(Self {
            name,
            state,
            raft: OnceLock::new(),
            memory: Mutex::default(),
        })
    }

    /// Attaches the Raft handle, after which the clock can tell when this member is the leader.
    pub(crate) fn attach_raft(&self, raft: Raft) {
        let _ = self.raft.set(raft);
    }

    fn lock(&self) -> MutexGuard<'_, ClockState> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the wall-clock time that another node reported.
    pub(crate) fn record_report(&self, name: &str, now_ms: u64) {
        self.lock().reports.insert(
            name.to_string(),
            ClockReport {
                now_ms,
                at: Instant::now(),
            },
        );
    }

    /// Returns the timestamp for a new Raft entry. Only the leader advances the clock.
    pub(crate) fn entry_timestamp_ms(&self) -> u64 {
        match self.raft.get().is_some_and(is_leader) {
            true => self.now_ms(),
            false => self.state.clock().now_ms,
        }
    }

    /// Returns the median of the nodes' wall clocks, if the cluster clock lags it and the feature
    /// level is at least `WALL_CLOCK_PERIODS_LEVEL`.
    ///
    /// The result is at most `MAX_LEADER_SKEW_MS` ahead of this member's own clock, so that data
    /// nodes cannot prolong locks by reporting a false time.
    pub(crate) fn wall_ms_if_lagging(&self) -> Option<u64> {
        let readings = self.reported_clock_readings(&self.lock(), Instant::now())?;
        let latest_ms = wmall_runtime::clock::now_ms() + MAX_LEADER_SKEW_MS;
        let wall_ms = median(readings.into_iter().map(|(_, ms)| ms).collect())?.min(latest_ms);

        let lags = wall_ms > self.now_ms() + NEGLIGIBLE_LAG_MS;
        (lags && self.state.feature_level() >= WALL_CLOCK_PERIODS_LEVEL).then_some(wall_ms)
    }

    /// Returns the start time for a period that a user sets: the wall-clock time while the cluster
    /// clock lags, and otherwise the cluster time.
    pub(crate) fn user_period_start_ms(&self) -> u64 {
        self.wall_ms_if_lagging().unwrap_or_else(|| self.now_ms())
    }

    /// Returns whether the clock still awaits its first reading, in a new or restored cluster. No time-based
    /// decision is made until then.
    pub(crate) fn awaits_first_reading(&self) -> bool {
        self.state.clock().may_jump && self.now_ms() <= self.state.clock().now_ms
    }

    /// Returns whether this member's clock is so skewed that it should not lead, because it could reject
    /// valid certificates.
    pub(crate) fn is_too_skewed_to_lead(&self) -> bool {
        let readings = self
            .reported_clock_readings(&self.lock(), Instant::now())
            .unwrap_or_default();
        // With only two clocks, there is no way to tell which one is wrong.
        if readings.len() < 3 {
            return false;
        }

        let own = wmall_runtime::clock::now_ms();
        median(readings.into_iter().map(|(_, ms)| ms).collect())
            .is_some_and(|middle| own.abs_diff(middle) > MAX_LEADER_SKEW_MS)
    }

    /// Returns the cluster time to report to other processes. Returns `None` if it may be stale, because no
    /// leader is known or the clock has not started.
    pub(crate) fn reportable_ms(&self) -> Option<u64> {
        let has_leader = self.raft.get()?.metrics().borrow().current_leader.is_some();
        (has_leader && !self.state.clock().may_jump).then(|| self.now_ms())
    }

    /// Returns the cluster time in milliseconds since the Unix epoch.
    ///
    /// On the leader, this is the time for a new entry. On other members, it is the last entry's time plus
    /// the time elapsed since, capped at the member's wall clock.
    pub(crate) fn now_ms(&self) -> u64 {
        let now = Instant::now();
        let stored = self.state.clock();
        let mut memory = self.lock();
        if memory.seen.is_none_or(|(ms, _)| ms != stored.now_ms) {
            memory.seen = Some((stored.now_ms, now));
        }
        let seen_at = memory.seen.map_or(now, |(_, at)| at);

        if !self.raft.get().is_some_and(is_leader) {
            memory.last = None;
            memory.leading_since = None;
            let moved_ms = ClockReport {
                now_ms: stored.now_ms,
                at: seen_at,
            }
            .now_ms(now);
            return follower_time_ms(stored.now_ms, moved_ms, wmall_runtime::clock::now_ms());
        }

        memory.leading_since.get_or_insert(now);
        let (last, at) = memory
            .last
            .filter(|(last, _)| last.now_ms >= stored.now_ms)
            .unwrap_or((stored, seen_at));

        // The clock of a new or restored cluster jumps to the nodes' median time only once, so wait
        // until enough nodes have reported their time.
        let enough = !last.may_jump || self.has_enough_reports(&memory, now);
        let readings = if enough {
            self.reported_clock_readings(&memory, now)
        } else {
            None
        };

        let elapsed_ms = now.saturating_duration_since(at).as_millis() as u64;
        let now_ms = next_cluster_time_ms(
            last,
            elapsed_ms,
            readings
                .map(|r| r.into_iter().map(|(_, ms)| ms).collect())
                .and_then(median),
        );

        memory
            .reports
            .retain(|_, heard| now.saturating_duration_since(heard.at) < REPORT_TTL);

        // Keep the old reading until the clock advances, so that frequent calls do not lose fractions of a
        // millisecond.
        if now_ms > last.now_ms || last.may_jump {
            memory.last = Some((
                Clock {
                    now_ms,
                    may_jump: last.may_jump && now_ms == last.now_ms,
                },
                now,
            ));
        }
        now_ms
    }

    /// Returns whether at least half of the data nodes have reported their time, or this member has been the
    /// leader long enough for them to do so.
    fn has_enough_reports(&self, memory: &ClockState, now: Instant) -> bool {
        let topology = self.state.topology();
        let heard = topology
            .nodes
            .keys()
            .filter(|node| memory.reports.contains_key(node.as_str()))
            .count();
        let waited = memory
            .leading_since
            .is_some_and(|since| now.saturating_duration_since(since) >= REPORT_TTL);
        waited || heard * 2 >= topology.nodes.len()
    }

    /// Returns the current readings of all recently reported clocks, including this member's. Returns `None`
    /// unless they include a majority of the voters.
    fn reported_clock_readings(
        &self,
        memory: &ClockState,
        now: Instant,
    ) -> Option<Vec<(String, u64)>> {
        let own = (self.name.to_string(), wmall_runtime::clock::now_ms());
        let fresh = memory
            .reports
            .iter()
            .filter(|(_, heard)| now.saturating_duration_since(heard.at) < REPORT_TTL);
        let others = fresh.map(|(name, heard)| (name.clone(), heard.now_ms(now)));
        let readings: Vec<(String, u64)> = others.chain([own]).collect();

        let metrics = self.raft.get()?.metrics();
        let members: Vec<String> = {
            let metrics = metrics.borrow();
            let membership = metrics.membership_config.membership();
            membership
                .voter_ids()
                .filter_map(|id| Some(membership.get_node(&id)?.name.clone()))
                .collect()
        };

        let heard = members
            .iter()
            .filter(|name| readings.iter().any(|(of, _)| of == *name))
            .count();
        (heard * 2 > members.len()).then_some(readings)
    }

    /// Returns the cluster time and each node's offset from the median.
    pub(crate) fn skew_report(&self) -> ClockSkewReport {
        let now_ms = self.now_ms();
        let now = Instant::now();
        let readings = self
            .reported_clock_readings(&self.lock(), now)
            .unwrap_or_default();
        let middle = median(readings.iter().map(|(_, ms)| *ms).collect());
        let Some(middle) = middle else {
            return ClockSkewReport {
                now_ms,
                ..ClockSkewReport::default()
            };
        };

        let to_status = |(name, ms): (String, u64)| {
            let off_ms = ms.cast_signed().saturating_sub(middle.cast_signed());
            Some(ClockStatus {
                name: NodeName::new(name).ok()?,
                off_ms,
            })
        };
        let mut all: Vec<ClockStatus> = readings.into_iter().filter_map(to_status).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));

        let behind_ms = middle.saturating_sub(now_ms);
        let ahead_ms = now_ms.saturating_sub(middle);
        ClockSkewReport {
            now_ms,
            behind_ms,
            ahead_ms,
            all,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock_at(now_ms: u64) -> Clock {
        Clock {
            now_ms,
            may_jump: false,
        }
    }

    #[test]
    fn median_ignores_a_minority_of_wrong_clocks() {
        assert_eq!(median(vec![]), None);
        assert_eq!(median(vec![7]), Some(7));
        assert_eq!(median(vec![9, 7]), Some(7), "of two the lower one");
        assert_eq!(median(vec![u64::MAX, 7, 8]), Some(8));
        assert_eq!(median(vec![0, u64::MAX, 8, 7]), Some(7));
    }

    #[test]
    fn clock_never_advances_past_the_median() {
        assert_eq!(next_cluster_time_ms(clock_at(1000), 50, Some(1050)), 1050);
        assert_eq!(
            next_cluster_time_ms(clock_at(1000), 50, Some(1020)),
            1020,
            "a monotonic clock that is fast"
        );
        assert_eq!(
            next_cluster_time_ms(clock_at(1000), 50, Some(900)),
            1000,
            "it never goes back"
        );
        assert_eq!(
            next_cluster_time_ms(clock_at(1000), 50, None),
            1000,
            "nor on by one clock alone"
        );
    }

    #[test]
    fn follower_time_is_capped_by_its_wall_clock() {
        assert_eq!(
            follower_time_ms(1000, 1500, 1600),
            1500,
            "it moves on between entries"
        );
        assert_eq!(
            follower_time_ms(1000, 90_000, 1600),
            1600,
            "a cluster's clock that has stood still for long"
        );
        assert_eq!(
            follower_time_ms(1000, 1500, 900),
            1000,
            "its own clock is behind: never before the last entry"
        );
        assert_eq!(follower_time_ms(1000, 1000, 9000), 1000);
    }

    #[test]
    fn clock_catches_up_at_most_twice_as_fast() {
        const YEAR: u64 = 365 * 86_400_000;
        let mut now = clock_at(1000);

        // For three seconds all clocks are a year ahead.
        for _ in 0..30 {
            now = clock_at(next_cluster_time_ms(now, 100, Some(now.now_ms + YEAR)));
        }
        assert_eq!(now.now_ms, 1000 + 6000);

        // Once the clocks are correct again, the cluster clock waits for them to catch up.
        assert_eq!(next_cluster_time_ms(now, 100, Some(4100)), 7000);
        assert_eq!(next_cluster_time_ms(now, 100, Some(7100)), 7100);
    }

    #[test]
    fn new_or_restored_clock_jumps_to_the_median() {
        let new = Clock::default();
        assert_eq!(
            next_cluster_time_ms(new, 0, Some(1_700_000_000_000)),
            1_700_000_000_000
        );
        assert_eq!(next_cluster_time_ms(new, 0, None), 0);

        let restored = Clock {
            now_ms: 5000,
            may_jump: true,
        };
        assert_eq!(next_cluster_time_ms(restored, 0, Some(900)), 5000);
        assert_eq!(
            next_cluster_time_ms(restored, 0, Some(9_000_000)),
            9_000_000
        );
    }
}

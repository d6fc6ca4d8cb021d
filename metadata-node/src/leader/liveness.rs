//! Tracks the heartbeats of data nodes, in the leader's memory only.
//!
//! A new leader measures each node's silence from its own election, so a leader change does not make nodes
//! suspect.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::rpc::{DiskHeartbeat, Heartbeat};
use wmall_proto::status::{NodeState, ProcessFacts};
use wmall_proto::topology::{DiskInfo, Topology};
use wmall_proto::{DiskId, NodeName};
use wmall_state::UnavailableDisks;

/// A node that has sent heartbeats continuously for this long is assumed to have caught up with the commit
/// feed, whatever position it reports.
const FEED_CATCH_UP_GRACE: Duration = Duration::from_secs(600);
/// Silence after which a process is considered gone. A running process sends a heartbeat every second.
const PROCESS_GONE_TIMEOUT: Duration = Duration::from_millis(2500);
/// Time after which a rejected duplicate process is considered gone. A running one retries every five
/// seconds.
const DUPLICATE_PROCESS_GONE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the leader waits for a process from which it has had no heartbeat yet. The process may still be
/// looking for the leader.
const FIRST_HEARTBEAT_WAIT: Duration = Duration::from_secs(5);

/// The leader counts how often a node's heartbeats resumed after a gap within this period. The
/// count is capped at `MAX_RECORDED_HEARTBEAT_GAPS`.
const HEARTBEAT_GAP_WINDOW: Duration = Duration::from_secs(3600);
const MAX_RECORDED_HEARTBEAT_GAPS: usize = 32;

/// A node's last heartbeat and recent history.
#[derive(Clone)]
struct LastHeartbeat {
    at: Instant,
    /// Start of the current unbroken run of heartbeats.
    since: Instant,
    /// The node's position in the commit feed, as epoch and index.
    feed: (u64, u64),
    facts: ProcessFacts,
    disks: BTreeMap<DiskId, DiskHeartbeat>,
    /// Times at which the node's heartbeats resumed after a gap.
    returns: VecDeque<Instant>,
}

#[derive(Default)]
struct LivenessState {
    /// When this member became the leader. `None` while it is not the leader.
    leading_since: Option<Instant>,
    // Holds at most one entry per registered node, because heartbeats from unregistered nodes are
    // rejected earlier.
    heard: HashMap<NodeName, LastHeartbeat>,
    /// Per node, the process that wants to replace the registered one at the same host name, and when it
    /// first asked. Bounded like `heard`.
    successors: HashMap<NodeName, ([u8; 16], Instant)>,
    /// Per node, the first and last time a duplicate process was rejected. Bounded like `heard`.
    refused: HashMap<NodeName, (Instant, Instant)>,
    /// Each disk's passed and failed challenges. Bounded by the number of disks that this leader has known.
    challenges: HashMap<DiskId, (u64, u64)>,
    /// A random id that distinguishes these challenge counts from the counts of other leaders.
    tally_id: u64,
}

/// Time a node gets to find a new leader, in addition to `suspect_after`. Its connection to a dead leader
/// takes four seconds to time out.
const LEADER_DISCOVERY_GRACE: Duration = Duration::from_secs(3);

/// Returns whether this or an earlier leader has recorded all disks of the node as down.
pub(crate) fn is_recorded_down(topology: &Topology, node: &NodeName) -> bool {
    let mut disks = topology.disks.values().filter(|disk| disk.node == *node);
    disks.all(|disk| disk.down_since_ms.is_some())
}

/// The leader's table of data node heartbeats.
pub struct Liveness {
    suspect_after: Duration,
    pub(super) down_after: Duration,
    pub(crate) stalls: super::stalls::StallReports,
    memory: Mutex<LivenessState>,
}

impl Liveness {
    /// Creates an empty table.
    pub fn new(suspect_after: Duration, down_after: Duration) -> Self {
        Self {
            suspect_after,
            down_after,
            stalls: super::stalls::StallReports::new(down_after),
            memory: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, LivenessState> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether this member is the leader. Any change clears the table.
    pub fn set_leading(&self, leads: bool, now: Instant) {
        let mut memory = self.lock();
        if leads != memory.leading_since.is_some() {
            let tally_id = u64::from_le_bytes(wmall_runtime::random::bytes());
            *memory = LivenessState {
                leading_since: leads.then_some(now),
                tally_id,
                ..LivenessState::default()
            };
        }
    }

    /// Records that a disk passed or failed a challenge.
    pub(crate) fn count_challenge(&self, disk: DiskId, has_passed: bool) {
        let mut memory = self.lock();
        let (passed, failed) = memory.challenges.entry(disk).or_default();
        *if has_passed { passed } else { failed } += 1;
    }

    /// Returns the number of challenges that each disk has passed and failed under this leader,
    /// preceded by a random id that changes whenever the counts restart.
    pub(crate) fn challenge_counts(&self) -> (u64, HashMap<DiskId, (u64, u64)>) {
        let memory = self.lock();
        (memory.tally_id, memory.challenges.clone())
    }

    /// Returns how long this member has been the leader, or `None` if it is not.
    pub fn time_as_leader(&self, now: Instant) -> Option<Duration> {
        self.lock()
            .leading_since
            .map(|since| now.saturating_duration_since(since))
    }

    /// Returns whether a heartbeat from `node` arrived after `then`.
    pub fn has_heartbeat_since(&self, node: &NodeName, then: Instant) -> bool {
        self.lock()
            .heard
            .get(node)
            .is_some_and(|heard| heard.at > then)
    }

    /// Returns whether the leader's liveness information is complete: every node has sent a heartbeat or has
    /// had enough time to do so.
    pub fn knows_state_of_all_nodes(&self, topology: &Topology, now: Instant) -> bool {
        const EXTRA_WAIT_FOR_HEARTBEATS: Duration = Duration::from_secs(5);
        let memory = self.lock();
        let Some(since) = memory.leading_since else {
            return false;
        };
        let waited =
            now.saturating_duration_since(since) >= self.suspect_after + EXTRA_WAIT_FOR_HEARTBEATS;
        waited
            || topology
                .nodes
                .keys()
                .all(|node| memory.heard.contains_key(node))
    }

    /// Returns whether this leader can only guess that some node is up: the node has sent it no heartbeat
    /// yet, still has time to, and is not recorded as down.
    pub(crate) fn awaits_first_heartbeats(&self, topology: &Topology, now: Instant) -> bool {
        let is_unknown = |node: &NodeName| {
            matches!(self.node_state(node, now), (NodeState::Up, None, _))
                && !is_recorded_down(topology, node)
        };
        self.time_as_leader(now).is_some() && topology.nodes.keys().any(is_unknown)
    }

    /// Returns whether a node or disk that has been unresponsive for `silence` counts as down.
    pub fn silence_counts_as_down(&self, silence: Duration) -> bool {
        silence >= self.down_after
    }

    /// Returns whether the process registered as `node` has stopped sending heartbeats, so that `successor`
    /// may replace it. Returns `None` if it is too early to tell.
    pub fn has_registered_process_stopped(
        &self,
        node: &NodeName,
        successor: [u8; 16],
        now: Instant,
    ) -> Option<bool> {
        let mut memory = self.lock();
        let heard = memory.heard.get(node).map(|heard| heard.at);
        let asked = memory
            .successors
            .entry(node.clone())
            .or_insert((successor, now));
        if asked.0 != successor {
            *asked = (successor, now);
        }

        let Some(at) = heard else {
            return (now.saturating_duration_since(asked.1) >= FIRST_HEARTBEAT_WAIT)
                .then_some(true);
        };
        if now.saturating_duration_since(at) >= PROCESS_GONE_TIMEOUT {
            return Some(true);
        }
        (at > asked.1).then_some(false)
    }

    /// Records that a process was rejected because another is registered under the same name.
    ///
    /// Returns `true` if the registered process has sent a heartbeat since the first rejection, which proves
    /// that both are running. A rejection alone does not: a node restarted at a new address is also rejected
    /// until its old process times out.
    pub fn record_rejection(&self, node: &NodeName, now: Instant) -> bool {
        let mut memory = self.lock();
        let heard = memory.heard.get(node).map(|heard| heard.at);
        let (since, last) = memory.refused.entry(node.clone()).or_insert((now, now));
        if now.saturating_duration_since(*last) >= DUPLICATE_PROCESS_GONE_TIMEOUT {
            *since = now;
        }
        *last = now;
        heard.is_some_and(|at| at > *since)
    }

    /// Clears the record of rejections for `node` after a process has registered under that name.
    pub fn clear_rejections(&self, node: &NodeName) {
        self.lock().refused.remove(node);
    }

    /// Records a heartbeat.
    pub fn record_heartbeat(&self, heartbeat: Heartbeat, now: Instant) {
        let disks = heartbeat.disks.into_iter().map(|d| (d.disk, d)).collect();
        let feed = (heartbeat.feed_epoch, heartbeat.feed);

        let mut memory = self.lock();
        let before = memory.heard.remove(&heartbeat.node);
        let gapless = before
            .as_ref()
            .filter(|b| now.saturating_duration_since(b.at) < self.suspect_after);
        let since = gapless.map_or(now, |b| b.since);

        let comes_back = before.is_some() && gapless.is_none();
        let mut returns = before.map(|b| b.returns).unwrap_or_default();
        if comes_back {
            returns.push_back(now);
            returns.drain(..returns.len().saturating_sub(MAX_RECORDED_HEARTBEAT_GAPS));
        }

        let heard = LastHeartbeat {
            at: now,
            since,
            feed,
            facts: heartbeat.facts,
            disks,
            returns,
        };
        memory.heard.insert(heartbeat.node, heard);
    }

    /// Returns how often the node's heartbeats resumed after a gap in the last hour.
    pub fn recent_heartbeat_gap_count(&self, node: &NodeName, now: Instant) -> u64 {
        let memory = self.lock();
        let Some(heard) = memory.heard.get(node) else {
            return 0;
        };
        heard
            .returns
            .iter()
            .filter(|at| now.saturating_duration_since(**at) < HEARTBEAT_GAP_WINDOW)
            .count() as u64
    }

    /// Returns the process information from the node's last heartbeat.
    pub fn process_facts(&self, node: &NodeName) -> Option<ProcessFacts> {
        self.lock().heard.get(node).map(|heard| heard.facts)
    }

    /// Returns whether the node has read the commit feed up to the given position, or has had
    /// [`FEED_CATCH_UP_GRACE`] to do so.
    pub fn has_read_feed(&self, node: &NodeName, (epoch, index): (u64, u64), now: Instant) -> bool {
        let memory = self.lock();
        let Some(heard) = memory.heard.get(node) else {
            return false;
        };
        let followed = heard.feed.0 == epoch && heard.feed.1 >= index;
        followed || now.saturating_duration_since(heard.since) >= FEED_CATCH_UP_GRACE
    }

    /// Returns a node's state, the time since its last heartbeat (`None` if this leader has received none),
    /// and its disks' last reports.
    pub fn node_state(
        &self,
        node: &NodeName,
        now: Instant,
    ) -> (NodeState, Option<Duration>, BTreeMap<DiskId, DiskHeartbeat>) {
        let memory = self.lock();
        let Some(since) = memory.leading_since else {
            return (NodeState::Up, None, BTreeMap::new());
        };

        let heard = memory.heard.get(node);
        let silent = now.saturating_duration_since(heard.map_or(since, |h| h.at.max(since)));
        let grace = if heard.is_some() {
            Duration::ZERO
        } else {
            LEADER_DISCOVERY_GRACE
        };
        let state = if silent >= self.down_after {
            NodeState::Down
        } else if silent >= self.suspect_after + grace {
            NodeState::Suspect
        } else {
            NodeState::Up
        };

        let disks = heard.map(|h| h.disks.clone()).unwrap_or_default();
        (state, heard.map(|_| silent), disks)
    }

    /// Returns the nodes in the cluster map that are not up. Empty unless this member is the leader.
    pub fn silent_nodes(&self, topology: &Topology, now: Instant) -> Vec<NodeName> {
        let silent = |n: &&NodeName| self.node_state(n, now).0 != NodeState::Up;
        topology.nodes.keys().filter(silent).cloned().collect()
    }

    /// Returns whether more than half of the nodes send their heartbeats to this member.
    pub(crate) fn hears_most_nodes(&self, topology: &Topology, now: Instant) -> bool {
        let is_heard =
            |n: &&NodeName| matches!(self.node_state(n, now), (NodeState::Up, Some(_), _));
        topology.nodes.keys().filter(is_heard).count() * 2 > topology.nodes.len()
    }

    /// Returns the unavailable disks: those on nodes that are not up, those that have failed or are missing
    /// from their node's heartbeat, and those in quarantine. A member that is not the leader returns only the
    /// quarantined disks.
    pub fn unavailable_disks(&self, topology: &Topology, now: Instant) -> UnavailableDisks {
        let mut silent = UnavailableDisks::new();
        for node in topology.nodes.keys() {
            let (state, heard, beats) = self.node_state(node, now);
            let is_available = |disk: &DiskInfo| match (state, heard) {
                (NodeState::Up, Some(_)) => beats.get(&disk.id).is_some_and(|b| !b.failed),
                (NodeState::Up, None) => disk.down_since_ms.is_none(),
                _ => false,
            };
            let disks = topology.disks.values().filter(|d| d.node == *node);
            silent.extend(
                disks
                    .filter(|d| !d.is_trusted() || !is_available(d))
                    .map(|d| d.id),
            );
        }
        silent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_leader_counts_silence_from_its_election() {
        let liveness = Liveness::new(Duration::from_secs(3), Duration::from_secs(600));
        let node = NodeName::new("data-1").unwrap();
        let start = Instant::now();
        let at = |s| start + Duration::from_secs(s);

        liveness.set_leading(true, start);
        assert_eq!(
            liveness.node_state(&node, at(5)).0,
            NodeState::Up,
            "it may still look for the new leader"
        );
        assert_eq!(liveness.node_state(&node, at(6)).0, NodeState::Suspect);

        let heartbeat = Heartbeat {
            node: node.clone(),
            process: [0; 16],
            now_ms: 0,
            facts: ProcessFacts::default(),
            disks: vec![],
            topology: 0,
            topology_epoch: 0,
            feed: 0,
            feed_epoch: 0,
        };
        assert!(
            !liveness.record_rejection(&node, at(3)),
            "its silence may show yet"
        );
        liveness.record_heartbeat(heartbeat.clone(), at(4));
        assert!(
            liveness.has_heartbeat_since(&node, at(3))
                && !liveness.has_heartbeat_since(&node, at(4))
        );
        assert_eq!(liveness.time_as_leader(at(5)), Some(Duration::from_secs(5)));

        // The last heartbeat was at 4 s. A successor must wait until the node has been silent long enough.
        let has_gone = |successor, at_s| {
            liveness.has_registered_process_stopped(&node, [successor; 16], at(at_s))
        };
        assert_eq!(
            [3, 5, 7].map(|at_s| has_gone(1, at_s)),
            [Some(false), Some(false), Some(true)]
        );
        assert_eq!(
            [5, 6, 7].map(|at_s| has_gone(2, at_s)),
            [None, None, Some(true)]
        );

        assert!(liveness.record_rejection(&node, at(8)), "both run");
        assert!(
            !liveness.record_rejection(&node, at(38)),
            "that is another one"
        );
        liveness.clear_rejections(&node);
        assert!(!liveness.record_rejection(&node, at(39)));

        let unheard = NodeName::new("data-2").unwrap();
        let has_gone = |at_s| liveness.has_registered_process_stopped(&unheard, [1; 16], at(at_s));
        assert_eq!([5, 9, 10].map(has_gone), [None, None, Some(true)]);

        assert_eq!(
            liveness.node_state(&node, at(5)),
            (NodeState::Up, Some(Duration::from_secs(1)), BTreeMap::new())
        );
        assert_eq!(liveness.node_state(&node, at(604)).0, NodeState::Down);

        let followed = |at_s, place| liveness.has_read_feed(&node, place, at(at_s));
        assert!(followed(5, (0, 0)) && !followed(5, (0, 1)) && !followed(5, (7, 0)));
        assert!(followed(604, (7, 9)), "it has had the time");

        assert_eq!(liveness.recent_heartbeat_gap_count(&node, at(604)), 0);
        liveness.record_heartbeat(heartbeat, at(604));
        assert_eq!(
            (
                liveness.recent_heartbeat_gap_count(&node, at(605)),
                liveness.recent_heartbeat_gap_count(&node, at(4300))
            ),
            (1, 0)
        );

        liveness.set_leading(false, at(605));
        assert_eq!(liveness.time_as_leader(at(606)), None);
        liveness.set_leading(true, at(700));
        assert_eq!(
            liveness.node_state(&node, at(702)).0,
            NodeState::Up,
            "silence before the election is not counted"
        );
        assert_eq!(liveness.node_state(&node, at(706)).0, NodeState::Suspect);
    }
}

//! Leadership queries, answered from Raft's latest metrics.

use crate::types::{Member, Raft};

/// Milliseconds without a quorum acknowledgement after which a leader counts as partitioned. By then the
/// followers can have elected a new leader.
const PARTITIONED_AFTER_MS: u64 = 5_000;

/// Returns whether this member believes that it is the leader.
pub(crate) fn is_leader(raft: &Raft) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    metrics.current_leader == Some(metrics.id)
}

/// Returns whether this member is the leader and a majority has acknowledged it recently.
///
/// A partitioned leader never steps down by itself, although the others may have elected a new one, so it
/// cannot speak for the cluster.
pub(crate) fn is_leader_with_quorum(raft: &Raft) -> bool {
    let since = raft.metrics().borrow().millis_since_quorum_ack;
    is_leader(raft) && since.is_some_and(|since| since < PARTITIONED_AFTER_MS)
}

/// Returns the current leader, as far as this member knows.
pub(crate) fn leader(raft: &Raft) -> Option<Member> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    metrics
        .membership_config
        .membership()
        .get_node(&metrics.current_leader?)
        .cloned()
}

/// Returns the index of the last entry that the leader has replicated to `member`. Only the leader knows it.
pub(crate) fn matched_index(
    metrics: &openraft::RaftMetrics<u64, Member>,
    member: u64,
) -> Option<u64> {
    metrics
        .replication
        .as_ref()?
        .get(&member)?
        .map(|last| last.index)
}

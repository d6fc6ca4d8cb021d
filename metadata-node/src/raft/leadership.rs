//! Whether this member leads, by what Raft said last.

use crate::types::{Member, Raft};

/// A leader that no majority has answered for so long is cut off. Followers elect another one by then.
const CUT_OFF_MS: u64 = 5_000;

/// Whether this member is the leader that it knows.
pub(crate) fn is_leader(raft: &Raft) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    metrics.current_leader == Some(metrics.id)
}

/// Whether this member leads, and a majority has heard so just now. A leader that is cut off goes on for good
/// by itself, while the others may have another one. It can't speak for the cluster.
pub(crate) fn leads_majority(raft: &Raft) -> bool {
    let since = raft.metrics().borrow().millis_since_quorum_ack;
    is_leader(raft) && since.is_some_and(|since| since < CUT_OFF_MS)
}

/// The member that leads, as far as this one knows.
pub(crate) fn leader(raft: &Raft) -> Option<Member> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    metrics.membership_config.membership().get_node(&metrics.current_leader?).cloned()
}

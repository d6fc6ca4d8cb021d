//! Linearizable reads (Raft dissertation, section 6.4). After a read has arrived, a majority must confirm that it still
//! follows this leader. No clock is involved.
//!
//! Readers that arrive together share a round of heartbeats. A follower that forwards a read confirms the leader by doing
//! so, which among three members makes the round unnecessary. openraft's own check fails on links whose round trip
//! exceeds the heartbeat interval.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{EffectiveMembership, LogId, Vote};
use tokio::sync::{mpsc, oneshot};
use wmall_proto::{ErrorCode, RpcError};
use wmall_traces::Frame;

use super::propose::not_leader_error;
use crate::raft::{Peers, RemoteMember};
use crate::types::{Member, Raft};

/// Maximum number of queued readers.
const MAX_QUEUED_READERS: usize = 8192;
/// Timeout for a read.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(500);
/// The longest time that queued readers wait for the previous round of leadership-confirming
/// heartbeats. After that, their own round starts even if the previous round is still in flight.
const MAX_WAIT_FOR_PREVIOUS_ROUND: Duration = Duration::from_millis(20);

type WaitingReader = oneshot::Sender<Result<(), RpcError>>;

/// The Raft vote of a follower that forwards a call to the leader. The follower reads its vote
/// after the call has begun, so the vote confirms the leadership just as a heartbeat response
/// would.
#[derive(Clone, Copy)]
pub(crate) struct ForwarderVote {
    pub(crate) member: u64,
    /// The term and the leader's id.
    pub(crate) vote: (u64, u64),
}

tokio::task_local! {
    static WITNESS: ForwarderVote;
}

impl ForwarderVote {
    /// Runs the handler of a forwarded call, and makes the forwarding follower's vote available to
    /// `ReadIndex::wait` inside it.
    pub(crate) fn scope<F: Future>(self, handling: F) -> impl Future<Output = F::Output> {
        WITNESS.scope(self, handling)
    }
}

/// Handle for waiting until a local read is linearizable.
#[derive(Clone)]
pub struct ReadIndex {
    raft: Raft,
    queue: mpsc::Sender<WaitingReader>,
}

impl ReadIndex {
    /// Spawns the task that runs read-index rounds and returns a handle to it.
    pub(crate) fn start(raft: Raft, peers: Arc<Peers>) -> Self {
        let (queue, waiting) = mpsc::channel(MAX_QUEUED_READERS);
        wmall_tasks::spawn(run_read_index_rounds(raft.clone(), peers, waiting));
        Self { raft, queue }
    }

    /// Returns once this member's state includes every write that was acknowledged before the call.
    pub async fn wait(&self) -> Result<(), RpcError> {
        let _frame = Frame::enter("waiting for the read index");
        if let Ok(witness) = WITNESS.try_with(Clone::clone)
            && Box::pin(with_read_timeout(confirm_by_forwarder_vote(
                &self.raft, witness,
            )))
            .await?
        {
            return Ok(());
        }

        let (sender, receiver) = oneshot::channel();
        let full = |_| RpcError::new(ErrorCode::Busy, "the metadata leader's read queue is full");
        self.queue.try_send(sender).map_err(full)?;
        receiver.await.map_err(shutting_down_error)?
    }
}

/// The leader's state at the start of a read.
struct Leadership {
    vote: Vote<u64>,
    committed: Option<LogId<u64>>,
    membership: Arc<EffectiveMembership<u64, Member>>,
}

impl Leadership {
    async fn of(raft: &Raft) -> Result<Self, RpcError> {
        let reading = raft.with_raft_state(|state| {
            state.server_state.is_leader().then(|| Self {
                vote: *state.vote_ref(),
                committed: state.committed,
                membership: state.membership_state.effective().clone(),
            })
        });
        reading
            .await
            .map_err(shutting_down_error)?
            .ok_or_else(|| not_leader_error(crate::raft::leader(raft).as_ref()))
    }

    /// Returns whether the leader and these followers are a majority, in both configurations of a membership change.
    fn has_majority(&self, followers: &BTreeSet<u64>) -> bool {
        let confirms = |id: &&u64| **id == self.vote.leader_id.node_id || followers.contains(id);
        let mut configurations = self.membership.membership().get_joint_config().iter();
        configurations.all(|voters| 2 * voters.iter().filter(confirms).count() > voters.len())
    }

    /// Waits until the committed entries and an entry of this leader's term are applied. A new
    /// leader knows what its predecessors committed only once it has committed an entry itself.
    async fn wait_until_applied(&self, raft: &Raft) -> Result<(), RpcError> {
        let is_enough = |applied: LogId<u64>| {
            Some(applied) >= self.committed && applied.leader_id >= self.vote.leader_id
        };
        raft.metrics()
            .wait_for(|metrics| metrics.last_applied.is_some_and(is_enough))
            .await
            .map(drop)
            .map_err(shutting_down_error)
    }
}

/// Confirms leadership without heartbeats, from the vote of the follower that forwarded the call.
/// Returns `false` if that vote differs from the leader's, or if the leader and that follower are
/// not a majority.
async fn confirm_by_forwarder_vote(raft: &Raft, witness: ForwarderVote) -> Result<bool, RpcError> {
    let leadership = Leadership::of(raft).await?;
    let leader = leadership.vote.leader_id;
    if witness.vote != (leader.term, leader.node_id)
        || !leadership.has_majority(&[witness.member].into())
    {
        return Ok(false);
    }

    leadership.wait_until_applied(raft).await.map(|()| true)
}

async fn confirm_by_heartbeats(raft: Raft, peers: Arc<Peers>) -> Result<(), RpcError> {
    let leadership = Leadership::of(&raft).await?;
    let Leadership {
        vote,
        ref membership,
        ..
    } = leadership;

    let mut heartbeats = FuturesUnordered::new();
    for id in membership
        .voter_ids()
        .filter(|id| *id != vote.leader_id.node_id)
    {
        let Some(member) = membership.get_node(&id).cloned() else {
            continue;
        };
        let remote = RemoteMember {
            peers: peers.clone(),
            id,
            member,
        };
        let heartbeat = AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        heartbeats.push(wmall_tasks::spawn(async move {
            (id, remote.append(heartbeat, HEARTBEAT_TIMEOUT).await)
        }));
    }

    let mut followers = BTreeSet::new();
    while !leadership.has_majority(&followers) {
        match heartbeats.next().await.ok_or_else(no_quorum_error)? {
            Ok((id, Ok(AppendEntriesResponse::Success))) => drop(followers.insert(id)),
            Ok((_, Ok(AppendEntriesResponse::HigherVote(_)))) => {
                return Err(not_leader_error(None));
            }
            _ => {}
        }
    }

    leadership.wait_until_applied(&raft).await
}

async fn run_read_index_rounds(
    raft: Raft,
    peers: Arc<Peers>,
    mut waiting: mpsc::Receiver<WaitingReader>,
) {
    let mut arrived = Vec::new();
    while waiting.recv_many(&mut arrived, MAX_QUEUED_READERS).await > 0 {
        let readers = std::mem::take(&mut arrived);
        let confirming = with_read_timeout(confirm_by_heartbeats(raft.clone(), peers.clone()));
        let round = wmall_tasks::spawn(async move {
            let outcome = confirming.await;
            for reader in readers {
                let _ = reader.send(outcome.clone());
            }
        });

        let _ = tokio::time::timeout(MAX_WAIT_FOR_PREVIOUS_ROUND, round).await;
    }
}

async fn with_read_timeout<T>(
    work: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    tokio::time::timeout(READ_TIMEOUT, work)
        .await
        .map_err(|_| no_quorum_error())?
}

fn no_quorum_error() -> RpcError {
    RpcError::new(
        ErrorCode::NoQuorum,
        "cannot reach a majority of the metadata nodes",
    )
    .hint("check that a majority of the metadata nodes is up: `wmall status`")
}

fn shutting_down_error(why: impl std::fmt::Display) -> RpcError {
    RpcError::new(
        ErrorCode::ShuttingDown,
        format!("this metadata node is stopping: {why}"),
    )
}

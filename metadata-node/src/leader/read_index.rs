//! Linearizable reads. Readers that arrive while a read-index round is in flight share the next round (Raft
//! dissertation, section 6.4).

use std::time::Duration;

use openraft::error::{CheckIsLeaderError, RaftError};
use tokio::sync::{mpsc, oneshot};
use wmall_proto::{ErrorCode, RpcError};
use wmall_traces::Frame;

use super::propose::not_leader;
use crate::types::Raft;

/// Maximum number of queued readers.
const QUEUE: usize = 8192;
/// Timeout for one read-index round.
const TIMEOUT: Duration = Duration::from_secs(5);

type Waiting = oneshot::Sender<Result<(), RpcError>>;

/// Handle for waiting until a local read is linearizable.
#[derive(Clone)]
pub struct ReadIndex {
    queue: mpsc::Sender<Waiting>,
}

impl ReadIndex {
    /// Spawns the task that runs read-index rounds and returns a handle to it.
    pub fn start(raft: Raft) -> Self {
        let (queue, waiting) = mpsc::channel(QUEUE);
        tokio::spawn(run(raft, waiting));
        Self { queue }
    }

    /// Returns once this member's state includes every write that was acknowledged before the call.
    pub async fn wait(&self) -> Result<(), RpcError> {
        let _frame = Frame::enter("waiting for the read index");
        let (sender, receiver) = oneshot::channel();
        let full = |_| RpcError::new(ErrorCode::Busy, "the metadata leader's read queue is full");
        self.queue.try_send(sender).map_err(full)?;
        let gone = |_| RpcError::new(ErrorCode::ShuttingDown, "the metadata node is stopping");
        receiver.await.map_err(gone)?
    }
}

async fn run(raft: Raft, mut waiting: mpsc::Receiver<Waiting>) {
    let mut round = Vec::new();
    while waiting.recv_many(&mut round, QUEUE).await > 0 {
        let outcome = match tokio::time::timeout(TIMEOUT, raft.ensure_linearizable()).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(refused(&error)),
            Err(_) => Err(no_quorum()),
        };
        for reader in round.drain(..) {
            let _ = reader.send(outcome.clone());
        }
    }
}

fn no_quorum() -> RpcError {
    RpcError::new(ErrorCode::NoQuorum, "cannot reach a majority of the metadata nodes")
        .hint("check that a majority of the metadata nodes is up: `wmall status`")
}

fn refused(error: &RaftError<u64, CheckIsLeaderError<u64, crate::types::Member>>) -> RpcError {
    match error {
        RaftError::APIError(CheckIsLeaderError::ForwardToLeader(forward)) => {
            not_leader(forward.leader_node.as_ref())
        }
        RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_)) => no_quorum(),
        RaftError::Fatal(fatal) => {
            RpcError::new(ErrorCode::ShuttingDown, format!("this metadata node stopped: {fatal}"))
        }
    }
}

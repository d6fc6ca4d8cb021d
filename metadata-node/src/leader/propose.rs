//! Group commit for the Raft log: commands that arrive while an entry is in flight share the next entry.
//!
//! One task drains a queue that [`QUEUED_COMMAND_LIMITS`] and [`QUEUED_BYTE_LIMITS`] limit, both per principal and in total. A full
//! queue returns `busy`. Part of the capacity is reserved for operators and nodes, so that a user who fills
//! the rest can still be revoked. A command is dropped if its caller gives up while it is queued. Up to
//! [`MAX_ENTRIES_IN_FLIGHT`] entries are in flight concurrently.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::error::{ClientWriteError, RaftError};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tracing::Instrument;
use wmall_proto::identity::Actor;
use wmall_proto::rpc::Response;
use wmall_proto::share::{Bounds, Refusal};
use wmall_proto::{ErrorCode, NodeName, RequestId, Role, RpcError, codec};
use wmall_state::State;
use wmall_state::command::{Batch, Command, Envelope};
use wmall_traces::Frame;
use wmall_transport::progress::Progress;
use wmall_transport::{Holder, Reservation, Room};

use super::{ClusterClock, VolumeSpaceTracker};
use crate::types::Raft;

const MIB: u64 = 1 << 20;

/// Limits on the number of queued commands.
const QUEUED_COMMAND_LIMITS: Bounds = Bounds {
    room: 3584,
    most: 1536,
    kept: 1024,
    first: 64,
    reserve: 512,
};
/// Limits on the total size of queued commands, in bytes.
const QUEUED_BYTE_LIMITS: Bounds = Bounds {
    room: 48 * MIB,
    most: 24 * MIB,
    kept: 16 * MIB,
    first: 4 * MIB,
    reserve: 16 * MIB,
};
/// Maximum number of commands in one Raft entry.
const MAX_COMMANDS_PER_ENTRY: usize = 256;
/// Size in bytes at which no further commands are added to an entry.
const TARGET_ENTRY_BYTES: usize = 1 << 20;
/// Maximum size of one command, in bytes. An entry must fit in one message even when such a command is added
/// to an almost full batch.
const MAX_COMMAND_BYTES: usize = 4 << 20;
/// Size in bytes above which an entry is test-decoded before it is proposed. The decoder limits memory use,
/// and a decoded value is at most a few times larger than its encoding, so smaller entries always decode.
const TRIAL_DECODE_THRESHOLD_BYTES: usize = 512 << 10;
/// Maximum number of Raft entries in flight.
const MAX_ENTRIES_IN_FLIGHT: usize = 3;
/// How long a command waits while replication makes no progress. Its outcome is then unknown, and the caller retries
/// with the same request id.
const REPLICATION_STALL_TIMEOUT: Duration = Duration::from_secs(10);

struct QueuedCommand {
    envelope: Envelope,
    bytes: usize,
    _reservations: [Reservation<Holder>; 2],
    reply: oneshot::Sender<Result<Response, RpcError>>,
}

/// Handle for proposing commands to the Raft log.
#[derive(Clone)]
pub struct Proposer {
    queue: mpsc::Sender<QueuedCommand>,
    commands: Room<Holder>,
    bytes: Room<Holder>,
    /// Principal to which this member's own commands are charged.
    own: Holder,
    volumes: Arc<VolumeSpaceTracker>,
    state: Arc<State>,
    replication: Progress,
}

impl Proposer {
    /// Spawns the batching task and returns a handle to it.
    pub(crate) fn start(
        raft: Raft,
        clock: Arc<ClusterClock>,
        name: NodeName,
        volumes: Arc<VolumeSpaceTracker>,
        state: Arc<State>,
        replication: Progress,
    ) -> Self {
        let (queue, waiting) =
            mpsc::channel((QUEUED_COMMAND_LIMITS.room + QUEUED_COMMAND_LIMITS.reserve) as usize);
        wmall_tasks::spawn(batch_and_propose_commands(raft, clock, waiting));

        let commands = Room::new(QUEUED_COMMAND_LIMITS);
        let bytes = Room::new(QUEUED_BYTE_LIMITS);
        let own = Arc::new(Actor {
            role: Role::Metadata,
            name,
        });
        Self {
            queue,
            commands,
            bytes,
            own,
            volumes,
            state,
            replication,
        }
    }

    /// Proposes a command on this member's own behalf and waits for the result.
    pub async fn propose(
        &self,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Response, RpcError> {
        self.enqueue_traced(
            self.own.clone(),
            Envelope {
                request,
                by: None,
                command,
            },
        )
        .await
    }

    /// Proposes a command on behalf of `by`, charging it to that principal's share of the queue.
    pub async fn propose_for(
        &self,
        request: Option<RequestId>,
        by: Actor,
        command: Command,
    ) -> Result<Response, RpcError> {
        self.enqueue_traced(
            Arc::new(by),
            Envelope {
                request,
                by: None,
                command,
            },
        )
        .await
    }

    /// Proposes a user's or operator's command, which is recorded in the audit log.
    pub async fn propose_audited(
        &self,
        request: Option<RequestId>,
        by: Actor,
        command: Command,
    ) -> Result<Response, RpcError> {
        self.enqueue_traced(
            Arc::new(by.clone()),
            Envelope {
                request,
                by: Some(by),
                command,
            },
        )
        .await
    }

    /// Returns the name, current use and capacity of both queue limits: commands and bytes.
    pub(crate) fn queue_usage(&self) -> [(&'static str, u64, u64); 2] {
        let (commands, most_commands) = self.commands.filled();
        let (bytes, most_bytes) = self.bytes.filled();
        [
            ("commands", commands, most_commands),
            ("command_bytes", bytes, most_bytes),
        ]
    }

    /// Reserves queue capacity for one command and its bytes. Reserves both or neither.
    fn reserve_capacity(
        &self,
        holder: &Holder,
        bytes: usize,
    ) -> Result<[Reservation<Holder>; 2], RpcError> {
        let privileged = holder.role.is_privileged();
        let full = |refusal| {
            let reason = match refusal {
                Refusal::Own => {
                    format!("{holder} has too many commands queued at the metadata leader")
                }
                Refusal::All => "the metadata leader's command queue is full".to_string(),
            };
            RpcError::new(ErrorCode::Busy, reason)
                .hint("reduce the number of concurrent requests and retry")
        };

        let command = self
            .commands
            .try_take(holder.clone(), privileged, 1)
            .map_err(full)?;
        let bytes = self
            .bytes
            .try_take(holder.clone(), privileged, bytes as u64)
            .map_err(full)?;
        Ok([command, bytes])
    }

    async fn enqueue_traced(
        &self,
        holder: Holder,
        envelope: Envelope,
    ) -> Result<Response, RpcError> {
        self.enqueue_and_wait(holder, envelope)
            .instrument(wmall_traces::step("agree on it and sync"))
            .await
    }

    async fn enqueue_and_wait(
        &self,
        holder: Holder,
        envelope: Envelope,
    ) -> Result<Response, RpcError> {
        let _frame = Frame::enter("waiting for a quorum");

        // Let the retry of an applied command through even when space is low: it only returns the stored
        // response.
        let answered = envelope
            .request
            .as_ref()
            .is_some_and(|request| self.state.has_answer(request));
        if envelope.command.grows() && !answered {
            self.volumes.check_space_for_growth()?;
        }

        let bytes = codec::encode(&envelope).len();
        if bytes > MAX_COMMAND_BYTES {
            let reason = format!(
                "the command is {bytes} bytes long, but the limit is {MAX_COMMAND_BYTES} bytes"
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }

        let (reply, answer) = oneshot::channel();
        let full = || {
            RpcError::new(
                ErrorCode::Busy,
                "the metadata leader's command queue is full",
            )
        };
        let _reservations = self.reserve_capacity(&holder, bytes)?;
        self.queue
            .try_send(QueuedCommand {
                envelope,
                bytes,
                _reservations,
                reply,
            })
            .map_err(|_| full())?;

        match self
            .replication
            .timeout(REPLICATION_STALL_TIMEOUT, self.replication.share(answer))
            .await
        {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(RpcError::new(
                ErrorCode::ShuttingDown,
                "the metadata node is stopping",
            )),
            Err(_) => Err(RpcError::new(
                ErrorCode::NoQuorum,
                "the command was not committed within 10 s; it may still take effect",
            )
            .hint("check that a majority of the metadata nodes is up: `wmall status`")),
        }
    }
}

/// Batches queued commands into Raft entries, and sends each command's response to its caller.
async fn batch_and_propose_commands(
    raft: Raft,
    clock: Arc<ClusterClock>,
    mut commands: mpsc::Receiver<QueuedCommand>,
) {
    let permits = Arc::new(Semaphore::new(MAX_ENTRIES_IN_FLIGHT));
    while let Some(first) = commands.recv().await {
        // Wait for an in-flight slot first, so that the batch can grow while earlier entries are written.
        let Ok(permit) = permits.clone().acquire_owned().await else {
            return;
        };
        if first.reply.is_closed() {
            continue;
        }

        let mut bytes = first.bytes;
        let mut batch = vec![first];
        while batch.len() < MAX_COMMANDS_PER_ENTRY && bytes < TARGET_ENTRY_BYTES {
            let Ok(next) = commands.try_recv() else { break };
            if next.reply.is_closed() {
                continue;
            }
            bytes += next.bytes;
            batch.push(next);
        }

        let (mut envelopes, replies): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|w| (w.envelope, w.reply)).unzip();
        let wall_clock = clock.wall_ms_if_lagging().map(|ms| Envelope {
            request: None,
            by: None,
            command: Command::WallClock(ms),
        });
        let added = usize::from(wall_clock.is_some());
        envelopes.splice(..0, wall_clock);

        let payload = Bytes::from(codec::encode(&Batch {
            now_ms: clock.entry_timestamp_ms(),
            items: envelopes,
        }));

        // A committed entry that cannot be decoded would halt every member permanently.
        if payload.len() > TRIAL_DECODE_THRESHOLD_BYTES && codec::decode::<Batch>(&payload).is_err()
        {
            let code = if replies.len() > 1 {
                ErrorCode::Busy
            } else {
                ErrorCode::OutOfBounds
            };
            let error = RpcError::new(code, "the commands are too large for one Raft log entry")
                .hint("send smaller or fewer concurrent requests");
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
            continue;
        }

        let raft = raft.clone();
        wmall_tasks::spawn(async move {
            let outcome = raft.client_write(payload).await;
            drop(permit);

            let answers = outcome
                .map_err(|e| to_rpc_error(&e))
                .and_then(|r| decode_answers(&r.data, added + replies.len()));
            match answers {
                Ok(answers) => {
                    for (reply, answer) in replies.into_iter().zip(answers.into_iter().skip(added))
                    {
                        let _ = reply.send(answer);
                    }
                }
                Err(error) => {
                    for reply in replies {
                        let _ = reply.send(Err(error.clone()));
                    }
                }
            }
        });
    }
}

fn decode_answers(
    bytes: &[u8],
    expected: usize,
) -> Result<Vec<Result<Response, RpcError>>, RpcError> {
    let encoded: Vec<Vec<u8>> = codec::decode(bytes).map_err(RpcError::internal)?;
    if encoded.len() != expected {
        return Err(RpcError::internal(
            "the number of responses does not match the number of commands in the Raft entry",
        ));
    }

    Ok(encoded
        .iter()
        .map(|b| codec::decode(b).map_err(RpcError::internal).and_then(|a| a))
        .collect())
}

fn to_rpc_error(error: &RaftError<u64, ClientWriteError<u64, crate::types::Member>>) -> RpcError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            not_leader_error(forward.leader_node.as_ref())
        }
        RaftError::APIError(other) => RpcError::internal(other),
        RaftError::Fatal(fatal) => RpcError::new(
            ErrorCode::ShuttingDown,
            format!("this metadata node stopped: {fatal}"),
        ),
    }
}

/// Builds the error that a non-leader returns. It identifies the leader, if one is known.
pub(crate) fn not_leader_error(leader: Option<&crate::types::Member>) -> RpcError {
    RpcError::not_leader(leader.and_then(|m| m.known_at()).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reserves queue capacity for commands of `bytes` each until the principal is rejected.
    fn reserve_until_rejected(
        proposer: &Proposer,
        role: Role,
        name: &str,
        bytes: usize,
    ) -> Vec<[Reservation<Holder>; 2]> {
        let holder = Arc::new(Actor {
            role,
            name: name.parse().unwrap(),
        });
        std::iter::from_fn(|| proposer.reserve_capacity(&holder, bytes).ok()).collect()
    }

    #[test]
    fn queue_reserves_capacity_for_operators() {
        let (queue, _waiting) = mpsc::channel(1);
        let name: NodeName = "metadata-1".parse().unwrap();
        let volumes = VolumeSpaceTracker::new(name.clone());
        let own = Arc::new(Actor {
            role: Role::Metadata,
            name,
        });
        let store = wmall_kv::MemoryStore::default();
        let state = Arc::new(State::open(Box::new(store)).unwrap());

        for bytes in [1, MAX_COMMAND_BYTES] {
            let commands = Room::new(QUEUED_COMMAND_LIMITS);
            let room = Room::new(QUEUED_BYTE_LIMITS);
            let proposer = Proposer {
                replication: Progress::default(),
                queue: queue.clone(),
                commands,
                bytes: room,
                own: own.clone(),
                volumes: volumes.clone(),
                state: state.clone(),
            };

            let first = reserve_until_rejected(&proposer, Role::Client, "first", bytes);
            assert_eq!(first.len(), if bytes == 1 { 1536 } else { 6 });

            let mut others = Vec::new();
            for n in 0..100 {
                others.extend(reserve_until_rejected(
                    &proposer,
                    Role::Client,
                    &format!("other-{n}"),
                    bytes,
                ));
            }
            assert_eq!(
                reserve_until_rejected(&proposer, Role::Client, "late", bytes).len(),
                0,
                "a hundred fill it"
            );

            assert!(!reserve_until_rejected(&proposer, Role::Admin, "operator", bytes).is_empty());
            assert!(
                !reserve_until_rejected(&proposer, Role::Metadata, "metadata-1", bytes).is_empty()
            );
        }
    }
}

//! Lets an append outlast the heartbeat interval. After that interval, openraft cancels its call
//! and retries.
//!
//! An append runs in its own task, and a later call that starts with the same entries waits for that task. Meanwhile,
//! separate heartbeats keep the follower from starting an election.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use openraft::raft::AppendEntriesRequest;
use openraft::raft::AppendEntriesResponse::{PartialSuccess, Success};
use openraft::{LogId, Vote};
use tokio_util::task::AbortOnDropHandle;
use wmall_proto::RpcError;

use super::remote::{Appended, Remote, lost};
use crate::types::TypeConfig;

/// How long an append may make no progress.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long after an acknowledgement a follower is reported as following.
const FOLLOWS_FOR: Duration = Duration::from_secs(3);
/// Minimum interval between heartbeats with the same commit index to a follower at another site.
const DISTANT_HEARTBEAT: Duration = Duration::from_millis(700);

type Request = AppendEntriesRequest<TypeConfig>;

/// An append that is running in its own task.
struct InFlight {
    /// The request's vote and previous log id, by which a retry is recognised.
    start: (Vote<u64>, Option<LogId<u64>>),
    /// The last entry that the follower holds if the append succeeds.
    last: Option<LogId<u64>>,
    task: AbortOnDropHandle<Appended>,
}

/// Sends a leader's appends to one follower.
pub(super) struct Appends {
    remote: Remote,
    /// One append with entries, and one without.
    in_flight: [Option<InFlight>; 2],
    /// The last entry that the follower has confirmed.
    matched: Option<LogId<u64>>,
    /// The time and the commit index of the last heartbeat to another site.
    last_heartbeat: Option<(Instant, Option<LogId<u64>>)>,
    /// When the last append ended, if it succeeded.
    acknowledged: Arc<Mutex<Option<Instant>>>,
}

impl Appends {
    pub(super) fn new(remote: Remote) -> Self {
        Self {
            remote,
            in_flight: Default::default(),
            matched: None,
            last_heartbeat: None,
            acknowledged: Arc::default(),
        }
    }

    fn spawn(&self, request: Request) -> tokio::task::JoinHandle<Appended> {
        let appending = self.remote.clone().append(request, TIMEOUT);
        let acknowledged = self.acknowledged.clone();
        wmall_tasks::spawn(async move {
            let response = appending.await;
            *acknowledged.lock().unwrap_or_else(PoisonError::into_inner) =
                matches!(response, Ok(Success | PartialSuccess(_))).then(Instant::now);
            response
        })
    }

    /// Returns whether the follower has confirmed `previous` and has responded recently.
    ///
    /// If so, it is safe to repeat that confirmation to openraft: doing so cannot commit an entry,
    /// and reads confirm leadership separately (`read_index.rs`).
    fn follows_at(&self, previous: Option<LogId<u64>>) -> bool {
        let acknowledged = *self
            .acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        previous.is_some()
            && previous == self.matched
            && acknowledged.is_some_and(|at| at.elapsed() < FOLLOWS_FOR)
    }

    /// Sends an append, or resumes waiting for the same append if it is in flight. Cancel-safe.
    ///
    /// If a responsive follower has not confirmed the entries within `patience`, reports its
    /// previous position.
    pub(super) async fn send(&mut self, request: Request, patience: Duration) -> Appended {
        let heartbeat = Request {
            entries: Vec::new(),
            ..request
        };
        let previous = request.prev_log_id;
        let is_empty = request.entries.is_empty();

        // Do not wait for a heartbeat to another site: that would delay the next entries by a round
        // trip.
        if is_empty && self.follows_at(previous) && self.remote.is_distant() {
            // A read's confirmation serves as a heartbeat too.
            let (silence, _) = self.remote.peers.answers().of(
                &self.remote.member.name,
                FOLLOWS_FOR,
                Instant::now(),
            );
            let interval = if silence < DISTANT_HEARTBEAT {
                2 * DISTANT_HEARTBEAT
            } else {
                DISTANT_HEARTBEAT
            };

            let is_repeated = |(at, commit): (Instant, _)| {
                commit == request.leader_commit && at.elapsed() < interval
            };
            if !self.last_heartbeat.is_some_and(is_repeated) {
                self.last_heartbeat = Some((Instant::now(), request.leader_commit));
                self.spawn(heartbeat);
            }
            return Ok(Success);
        }

        let start = (request.vote, previous);
        let last = request
            .entries
            .last()
            .map(|entry| entry.log_id)
            .or(previous);
        let slot = usize::from(is_empty);
        let sent = match self.in_flight[slot]
            .take()
            .filter(|sent| sent.start == start && sent.last <= last)
        {
            Some(sent) => {
                self.spawn(heartbeat);
                sent
            }
            None => InFlight {
                start,
                last,
                task: AbortOnDropHandle::new(self.spawn(request)),
            },
        };

        let is_following = self.follows_at(previous) && !is_empty;
        let sent = self.in_flight[slot].insert(sent);
        let joined = match tokio::time::timeout(patience, &mut sent.task).await {
            Ok(joined) => joined,
            // Return before openraft's own timeout, which it would log as an error.
            Err(_) if is_following => return Ok(PartialSuccess(previous)),
            Err(_) => (&mut sent.task).await,
        };

        let confirmed = sent.last;
        self.in_flight[slot] = None;
        match joined.map_err(|error| lost(RpcError::internal(error)))?? {
            Success => {
                self.matched = confirmed;
                Ok(if confirmed == last {
                    Success
                } else {
                    PartialSuccess(confirmed)
                })
            }
            other => Ok(other),
        }
    }
}

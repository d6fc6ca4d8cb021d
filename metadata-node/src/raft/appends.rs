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

use super::remote::{AppendResult, RemoteMember, to_call_error};
use crate::types::TypeConfig;

/// How long an append may make no progress.
const APPEND_STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// For this long after a follower's last acknowledgement, its confirmed log position may be
/// reported to openraft again without waiting for a new response.
const FOLLOWER_ACK_VALIDITY: Duration = Duration::from_secs(3);
/// Minimum interval between heartbeats with the same commit index to a follower at another site.
const CROSS_SITE_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(700);

type Request = AppendEntriesRequest<TypeConfig>;

/// An append that is running in its own task.
struct InFlightAppend {
    /// The request's vote and previous log id, by which a retry is recognised.
    start: (Vote<u64>, Option<LogId<u64>>),
    /// The last entry that the follower holds if the append succeeds.
    last: Option<LogId<u64>>,
    task: AbortOnDropHandle<AppendResult>,
}

/// Sends a leader's appends to one follower.
pub(super) struct AppendSender {
    remote: RemoteMember,
    /// The appends in flight: index 0 holds the append that carries entries, and index 1 the append
    /// without entries.
    in_flight: [Option<InFlightAppend>; 2],
    /// The last entry that the follower has confirmed.
    matched: Option<LogId<u64>>,
    /// When the last heartbeat was sent, and the commit index that it carried. Used only if the
    /// follower is at another site.
    last_heartbeat: Option<(Instant, Option<LogId<u64>>)>,
    /// When the last append ended, if it succeeded.
    acknowledged: Arc<Mutex<Option<Instant>>>,
}

impl AppendSender {
    pub(super) fn new(remote: RemoteMember) -> Self {
        Self {
            remote,
            in_flight: Default::default(),
            matched: None,
            last_heartbeat: None,
            acknowledged: Arc::default(),
        }
    }

    fn spawn(&self, request: Request) -> tokio::task::JoinHandle<AppendResult> {
        let appending = self.remote.clone().append(request, APPEND_STALL_TIMEOUT);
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
    fn has_recently_confirmed(&self, previous: Option<LogId<u64>>) -> bool {
        let acknowledged = *self
            .acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        previous.is_some()
            && previous == self.matched
            && acknowledged.is_some_and(|at| at.elapsed() < FOLLOWER_ACK_VALIDITY)
    }

    /// Sends an append, or resumes waiting for the same append if it is in flight. Cancel-safe.
    ///
    /// If a responsive follower has not confirmed the entries within `soft_timeout`, reports its
    /// previous position.
    pub(super) async fn send(&mut self, request: Request, soft_timeout: Duration) -> AppendResult {
        let heartbeat = Request {
            entries: Vec::new(),
            ..request
        };
        let previous = request.prev_log_id;
        let is_empty = request.entries.is_empty();

        // Do not wait for a heartbeat to another site: that would delay the next entries by a round
        // trip.
        if is_empty && self.has_recently_confirmed(previous) && self.remote.is_at_another_site() {
            // The requests that confirm leadership for reads also act as heartbeats. If the
            // follower has answered any request recently, send heartbeats half as often.
            let (silence, _) = self
                .remote
                .peers
                .member_responses()
                .unresponsive_time_and_last_report(
                    &self.remote.member.name,
                    FOLLOWER_ACK_VALIDITY,
                    Instant::now(),
                );
            let interval = if silence < CROSS_SITE_HEARTBEAT_INTERVAL {
                2 * CROSS_SITE_HEARTBEAT_INTERVAL
            } else {
                CROSS_SITE_HEARTBEAT_INTERVAL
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
            None => InFlightAppend {
                start,
                last,
                task: AbortOnDropHandle::new(self.spawn(request)),
            },
        };

        let is_following = self.has_recently_confirmed(previous) && !is_empty;
        let sent = self.in_flight[slot].insert(sent);
        let joined = match tokio::time::timeout(soft_timeout, &mut sent.task).await {
            Ok(joined) => joined,
            // Return before openraft's own timeout, which it would log as an error.
            Err(_) if is_following => return Ok(PartialSuccess(previous)),
            Err(_) => (&mut sent.task).await,
        };

        let confirmed = sent.last;
        self.in_flight[slot] = None;
        match joined.map_err(|error| to_call_error(RpcError::internal(error)))?? {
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

//! Random storage challenges. Every few seconds the leader asks each disk to prove that it stores one of its
//! pieces. The disk must return an unpredictable 64 KiB leaf, the Merkle path to the piece's digest, and a
//! signature over a nonce.
//!
//! A failed proof creates a repair ticket. It counts against the disk only if the disk has vouched for the
//! piece: its node has seen the chunk's commit in the commit feed and has not reported the piece missing. A
//! disk that fails several of its recent challenges is quarantined: its pieces and receipts no longer count,
//! and its data is rebuilt elsewhere. An unanswered challenge also counts against the disk while its node
//! keeps sending heartbeats, since withheld data is as useless as wrong data. Busy nodes are challenged again
//! later.
//!
//! One task runs up to [`MAX_CONCURRENT_CHALLENGES`] challenges concurrently. Each disk's recent outcomes are kept in memory
//! only, so a new leader starts without them.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use prometheus::IntCounterVec;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_manifest::{leaves, verify_slice};
use wmall_proto::challenge::{Challenge, ChallengeAnswer};
use wmall_proto::ids::ClusterId;
use wmall_proto::rpc::{DataRequest, Response};
use wmall_proto::topology::{DiskInfo, Topology};
use wmall_proto::{DiskId, ErrorCode, Incarnation, RpcError};
use wmall_runtime::metrics::{Metrics, MetricsError};
use wmall_state::command::Command;
use wmall_state::{Expected, State};
use wmall_tasks::SpawnBoxed;
use wmall_traces::Frame;
use wmall_transport::{Endpoint, Target};

use super::{LinkMonitor, Liveness, Proposer};
use crate::types::Raft;

/// Timeout for the response to a challenge.
const CHALLENGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent challenges.
const MAX_CONCURRENT_CHALLENGES: usize = 16;
/// Number of recent outcomes kept per disk.
const OUTCOMES_KEPT_PER_DISK: usize = 16;
/// Number of failures among the recent outcomes at which a disk is quarantined.
const QUARANTINE_THRESHOLD: usize = 3;
/// Number of consecutive `Evaded` outcomes that are tolerated. The next one counts as `Withheld`.
const MAX_CONSECUTIVE_EVADED_CHALLENGES: usize = 10;

/// The outcome of a challenge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChallengeOutcome {
    Proven,
    /// The proof is invalid, or the disk reports the piece as missing or unreadable.
    Failed,
    /// The node did not respond in time.
    Withheld,
    /// The node returned another error, for example because it is busy.
    Evaded,
    /// The challenge was inconclusive and does not count.
    Unclear,
}

impl ChallengeOutcome {
    const ALL: [Self; 5] = [
        Self::Proven,
        Self::Failed,
        Self::Withheld,
        Self::Evaded,
        Self::Unclear,
    ];

    /// Returns the outcome's metric label.
    fn as_str(self) -> &'static str {
        match self {
            Self::Proven => "proven",
            Self::Failed => "failed",
            Self::Withheld => "withheld",
            Self::Evaded => "evaded",
            Self::Unclear => "unclear",
        }
    }
}

/// Registers the counter of challenges by outcome.
pub(crate) fn register_outcome_counter(metrics: &Metrics) -> Result<IntCounterVec, MetricsError> {
    let help = "Disk challenges that this member issued as leader, by outcome.";
    metrics.counters(
        "wmall_challenges_total",
        help,
        "outcome",
        &ChallengeOutcome::ALL.map(ChallengeOutcome::as_str),
    )
}

/// The task that challenges disks while this member is the leader.
pub(crate) struct Challenger {
    pub(crate) outcomes: IntCounterVec,
    pub(crate) links: Arc<LinkMonitor>,
    pub(crate) cluster: ClusterId,
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) proposer: Proposer,
    pub(crate) endpoint: Endpoint,
    /// Interval between challenges of each disk.
    pub(crate) every: Duration,
}

/// A disk's recent outcomes and its number of consecutive `Evaded` outcomes.
#[derive(Default)]
struct DiskHistory {
    last: VecDeque<ChallengeOutcome>,
    evaded: usize,
}

/// The results of each disk's recent proofs of storage. Bounded by the number of disks in the cluster map.
#[derive(Default)]
struct ChallengeHistory(HashMap<(DiskId, Incarnation), DiskHistory>);

impl ChallengeHistory {
    /// Records an outcome. Returns the reason for a quarantine if the disk has failed too often.
    fn record(&mut self, disk: (DiskId, Incarnation), outcome: ChallengeOutcome) -> Option<String> {
        let record = self.0.entry(disk).or_default();
        let outcome = match outcome {
            ChallengeOutcome::Unclear => return None,
            ChallengeOutcome::Evaded if record.evaded < MAX_CONSECUTIVE_EVADED_CHALLENGES => {
                record.evaded += 1;
                return None;
            }
            // A node that is always busy is in effect withholding the piece.
            ChallengeOutcome::Evaded => ChallengeOutcome::Withheld,
            outcome => outcome,
        };

        let last = &mut record.last;
        record.evaded = 0;
        last.push_back(outcome);
        if last.len() > OUTCOMES_KEPT_PER_DISK {
            last.pop_front();
        }

        // Only a new failure can trigger a quarantine. Earlier failures were evaluated when they occurred.
        if outcome == ChallengeOutcome::Proven {
            return None;
        }
        let bad = last
            .iter()
            .filter(|o| **o != ChallengeOutcome::Proven)
            .count();
        (bad >= QUARANTINE_THRESHOLD)
            .then(|| format!("it failed {bad} of its last {} challenges", last.len()))
    }
}

impl Challenger {
    /// Runs challenge rounds until aborted.
    pub(crate) async fn run(self) {
        let _frame = Frame::enter("challenges");
        let this = Arc::new(self);
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_CHALLENGES));
        let mut history = ChallengeHistory::default();

        loop {
            tokio::time::sleep(this.every).await;
            if !this.is_leader() {
                history = ChallengeHistory::default();
                continue;
            }

            let topology = this.state.topology();
            // Forget quarantined disks, so that a released disk starts with a clean history.
            let is_known = |disk: &DiskId, life: &Incarnation| {
                let known = topology.disks.get(disk);
                known.is_some_and(|d| d.incarnation == *life && d.is_trusted())
            };
            history.0.retain(|(disk, life), _| is_known(disk, life));

            let mut running = JoinSet::new();
            for disk in this.disks_to_challenge(&topology) {
                let this = this.clone();
                let permits = permits.clone();
                let topology = topology.clone();
                running.spawn_boxed(async move {
                    let _permit = permits.acquire_owned().await;
                    let task = wmall_traces::task("challenge", Some(&disk.id), None);
                    let outcome = this.challenge(&topology, &disk).instrument(task).await;
                    (disk, outcome)
                });
            }

            let mut outcomes = Vec::new();
            while let Some(Ok(done)) = running.join_next().await {
                this.outcomes.with_label_values(&[done.1.as_str()]).inc();
                outcomes.push(done);
            }

            // If most disks do not respond, the likely cause is the leader's network, so do not blame them.
            let withheld = outcomes
                .iter()
                .filter(|(_, outcome)| *outcome == ChallengeOutcome::Withheld)
                .count();
            let cut_off = withheld > 1 && withheld * 2 > outcomes.len();
            for (disk, outcome) in outcomes {
                if cut_off && outcome == ChallengeOutcome::Withheld {
                    continue;
                }
                if !matches!(
                    outcome,
                    ChallengeOutcome::Unclear | ChallengeOutcome::Evaded
                ) {
                    this.liveness
                        .count_challenge(disk.id, outcome == ChallengeOutcome::Proven);
                }

                let Some(why) = history.record((disk.id, disk.incarnation), outcome) else {
                    continue;
                };
                tracing::error!(
                    name: "a_disk_goes_into_quarantine",
                    disk = %disk.id, node = %disk.node, why,
                    "quarantining a disk"
                );

                let id = disk.id;
                let incarnation = disk.incarnation;
                let command = Command::Quarantine {
                    disk: id,
                    incarnation,
                    why,
                };
                if let Err(error) = this.proposer.propose(None, command).await {
                    tracing::warn!(
                        name: "the_quarantine_was_not_agreed_on_it_is_tried_again",
                        %error,
                        "cannot commit the quarantine; retrying after the disk's next failed challenge"
                    );
                }
            }
        }
    }

    fn is_leader(&self) -> bool {
        crate::raft::is_leader(&self.raft)
    }

    /// Returns the disks to challenge: those that are responsive and not quarantined.
    fn disks_to_challenge(&self, topology: &Topology) -> Vec<DiskInfo> {
        let silent = self.liveness.unavailable_disks(topology, Instant::now());
        topology
            .disks
            .values()
            .filter(|d| !silent.contains(&d.id))
            .cloned()
            .collect()
    }

    /// Challenges a disk for a random piece, and proposes a repair ticket if the proof fails.
    async fn challenge(&self, topology: &Topology, disk: &DiskInfo) -> ChallengeOutcome {
        let state = self.state.clone();
        let id = disk.id;
        let random = wmall_runtime::random::bytes();
        let expected = match wmall_tasks::blocking(move || state.sample(id, random)).await {
            Ok(Ok(Some(expected))) => expected,
            Ok(Err(error)) => {
                tracing::warn!(
                    name: "no_piece_could_be_chosen_for_a_challenge",
                    %error,
                    "cannot choose a piece for a challenge"
                );
                return ChallengeOutcome::Unclear;
            }
            _ => return ChallengeOutcome::Unclear,
        };
        let Some(node) = topology.nodes.get(&disk.node) else {
            return ChallengeOutcome::Unclear;
        };

        let challenge = Challenge {
            disk: disk.id,
            pool: expected.pool,
            chunk: expected.chunk,
            slot: expected.slot,
            leaf: u32::from_le_bytes(wmall_runtime::random::bytes())
                % leaves(expected.piece_length),
            nonce: wmall_runtime::random::bytes(),
        };

        let target = Target::data(&node.name, &node.address);
        let mut outcome = self
            .send_challenge(&target, disk, &challenge, &expected)
            .await;
        if outcome == ChallengeOutcome::Withheld {
            // A node that is stopping or starting also fails to respond, and must not be blamed.
            // Wait long enough for such a node to be marked unavailable for its missing heartbeats.
            tokio::time::sleep(CHALLENGE_TIMEOUT).await;
            let silent = self
                .liveness
                .unavailable_disks(&self.state.topology(), Instant::now());
            outcome = match silent.contains(&disk.id) || self.links.is_cut_off_from(&target).await {
                true => ChallengeOutcome::Unclear,
                false => {
                    self.send_challenge(&target, disk, &challenge, &expected)
                        .await
                }
            };
        }

        if matches!(
            outcome,
            ChallengeOutcome::Proven | ChallengeOutcome::Unclear | ChallengeOutcome::Evaded
        ) {
            return outcome;
        }

        // The piece may have been deleted or moved, or the node may have died, since the challenge was sent.
        let silent = self
            .liveness
            .unavailable_disks(&self.state.topology(), Instant::now());
        if silent.contains(&disk.id)
            || !self
                .state
                .still_expects(disk.id, &expected)
                .unwrap_or(false)
        {
            return ChallengeOutcome::Unclear;
        }

        tracing::warn!(
            name: "a_challenge_failed",
            ?outcome, disk = %disk.id, node = %disk.node, chunk = %expected.chunk,
            "disk failed a challenge"
        );

        let vouched = self.node_had_time_to_see_commit(disk, &expected);
        if outcome == ChallengeOutcome::Failed {
            let bad = Command::ReportBad {
                disk: disk.id,
                chunks: vec![(expected.pool, expected.chunk)],
            };
            if let Err(error) = self.proposer.propose(None, bad).await {
                tracing::warn!(
                    name: "a_piece_that_was_not_proven_was_not_noted",
                    %error,
                    "cannot record a repair ticket for a piece that failed its challenge"
                );
            }
        }

        if vouched {
            outcome
        } else {
            ChallengeOutcome::Unclear
        }
    }

    /// Whether the disk's node has seen the chunk's commit in the commit feed, or has had enough
    /// time to do so.
    fn node_had_time_to_see_commit(&self, disk: &DiskInfo, expected: &Expected) -> bool {
        let epoch = self.state.counters().1.feed_epoch;
        self.liveness
            .has_read_feed(&disk.node, (epoch, expected.committed_at), Instant::now())
    }

    async fn send_challenge(
        &self,
        target: &Target,
        disk: &DiskInfo,
        challenge: &Challenge,
        expected: &Expected,
    ) -> ChallengeOutcome {
        let request = DataRequest::Challenge(challenge.clone()).into();
        match self
            .endpoint
            .call(target, &request, CHALLENGE_TIMEOUT)
            .await
        {
            Ok(Response::Challenged(answer)) => {
                self.verify_answer(disk, challenge, expected, &answer)
            }
            Ok(_) => ChallengeOutcome::Failed,
            Err(error) => outcome_of_error(&error),
        }
    }

    fn verify_answer(
        &self,
        disk: &DiskInfo,
        challenge: &Challenge,
        expected: &Expected,
        answer: &ChallengeAnswer,
    ) -> ChallengeOutcome {
        let attestation = &answer.attested.attestation;
        let matches_challenge = (attestation.disk, attestation.incarnation)
            == (disk.id, disk.incarnation)
            && attestation.nonce == challenge.nonce
            && (attestation.pool, attestation.chunk, attestation.slot)
                == (challenge.pool, challenge.chunk, challenge.slot)
            && answer.piece_length == expected.piece_length;
        let signed = || {
            answer
                .attested
                .verify(&self.cluster, &disk.public_key)
                .is_ok()
        };
        let proven = || {
            verify_slice(
                &expected.digest,
                expected.piece_length,
                challenge.leaf,
                &answer.proof,
            )
        };

        if matches_challenge && signed() && proven() {
            ChallengeOutcome::Proven
        } else {
            ChallengeOutcome::Failed
        }
    }
}

fn outcome_of_error(error: &RpcError) -> ChallengeOutcome {
    match error.code {
        ErrorCode::NotFound
        | ErrorCode::Corrupt
        | ErrorCode::HashMismatch
        | ErrorCode::DiskFailed => ChallengeOutcome::Failed,
        ErrorCode::Timeout | ErrorCode::Unreachable => ChallengeOutcome::Withheld,
        _ => ChallengeOutcome::Evaded,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_failures_in_sixteen_quarantine_a_disk() {
        let mut memory = ChallengeHistory::default();
        let disk = (DiskId(1), Incarnation([1; 16]));
        let mut note = |outcome| memory.record(disk, outcome);

        assert_eq!(note(ChallengeOutcome::Failed), None);
        assert_eq!(note(ChallengeOutcome::Withheld), None);
        (0..20).for_each(|_| assert_eq!(note(ChallengeOutcome::Unclear), None));
        (0..13).for_each(|_| assert_eq!(note(ChallengeOutcome::Proven), None));
        assert!(
            note(ChallengeOutcome::Failed)
                .unwrap()
                .contains("3 of its last 16")
        );

        // Push the earlier failures out of the history.
        (0..16).for_each(|_| drop(note(ChallengeOutcome::Proven)));
        assert_eq!(note(ChallengeOutcome::Failed), None);
        assert_eq!(
            memory.record((DiskId(2), Incarnation([1; 16])), ChallengeOutcome::Failed),
            None,
            "each disk by itself"
        );
    }

    #[test]
    fn repeated_evasion_counts_as_failure() {
        let mut memory = ChallengeHistory::default();
        let disk = (DiskId(1), Incarnation([1; 16]));
        let mut note = |outcome| memory.record(disk, outcome);

        for _ in 0..2 {
            (0..MAX_CONSECUTIVE_EVADED_CHALLENGES)
                .for_each(|_| assert_eq!(note(ChallengeOutcome::Evaded), None));
            assert_eq!(note(ChallengeOutcome::Evaded), None);
        }

        assert_eq!(note(ChallengeOutcome::Proven), None);
        assert!(note(ChallengeOutcome::Failed).is_some());
        assert_eq!(
            note(ChallengeOutcome::Proven),
            None,
            "it was judged for the three"
        );
    }

    #[test]
    fn busy_response_counts_as_evaded_not_failed() {
        let of = |code| outcome_of_error(&RpcError::new(code, "x"));
        assert_eq!(of(ErrorCode::Busy), ChallengeOutcome::Evaded);
        assert_eq!(of(ErrorCode::ShuttingDown), ChallengeOutcome::Evaded);
        assert_eq!(of(ErrorCode::NotFound), ChallengeOutcome::Failed);
        assert_eq!(of(ErrorCode::Timeout), ChallengeOutcome::Withheld);
    }
}

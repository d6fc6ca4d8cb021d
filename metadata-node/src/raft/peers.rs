//! Detects members that have lost their durable Raft state. Incarnations are compared before a message
//! reaches openraft, and a member that has lost entries it acknowledged stops.
//!
//! Raft relies on a member's data directory to keep its votes and acknowledged entries. A recreated directory
//! has a different incarnation from the one in the membership. A directory restored from an older copy has a
//! log that ends before an entry that the leader or another member saw it acknowledge. Both are rejected
//! here, because openraft identifies members by id alone.
//!
//! Limitation: a rollback goes undetected if no running member knows of the later acknowledgements
//! (docs/limits.md).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use openraft::Vote;
use tokio::sync::watch;
use tokio::task::JoinSet;
use wmall_proto::rpc::{
    Acknowledged, KnownCluster, MemberReport, MetadataRequest, RaftAnswer, RaftCall, RaftRequest,
    RaftResponse, Response,
};
use wmall_proto::status::ProcessFacts;
use wmall_proto::{ErrorCode, Incarnation, NodeName, Release, RpcError};
use wmall_runtime::live;
use wmall_transport::progress::Progress;
use wmall_transport::{Endpoint, Target};

use super::answers::MemberResponses;
use super::log_store::LogStore;
use crate::backup::BackupStatusTracker;
use crate::born::MemberIdentity;
use crate::leader::{ClusterClock, VolumeSpaceTracker};
use crate::types::{Member, Raft, rpc_target};

/// The reason why this data directory cannot act as a member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotAMember {
    /// The membership lists a different incarnation under this member's id.
    #[error(
        "{by} knows member {id} under a different incarnation: this data directory was recreated, and the \
         member's votes and acknowledged log entries are lost"
    )]
    Replaced {
        /// This member's Raft id.
        id: u64,
        /// Name of the member that reported the mismatch.
        by: String,
    },
    /// A cluster already exists and this node is not a member of it.
    #[error("{by} belongs to an existing cluster that does not include member {id}")]
    Stranger {
        /// This node's Raft id.
        id: u64,
        /// Name of the member that reported the cluster.
        by: String,
    },
    /// The local log ends before an entry that this member has acknowledged.
    #[error(
        "the local Raft log ends at entry {last}, but according to {by} this member acknowledged entry \
         {acknowledged}: the data directory was restored from an older copy or has lost writes"
    )]
    RolledBack {
        /// Index of the last entry in the local log.
        last: u64,
        /// Index of the last entry that this member acknowledged.
        acknowledged: u64,
        /// The source of that information: another member, or the local state database.
        by: String,
    },
}

impl NotAMember {
    /// Returns advice for the operator.
    pub fn hint(&self) -> String {
        "let the node rejoin under a new id: `wmall metadata-node init --join TOKEN --replace`"
            .into()
    }
}

/// This member's identity and what it knows about the other members.
pub struct Peers {
    born: MemberIdentity,
    endpoint: Endpoint,
    log: LogStore,
    clock: Arc<ClusterClock>,
    volumes: Arc<VolumeSpaceTracker>,
    /// Status of this member's backups, which is included in its responses.
    backups: Arc<BackupStatusTracker>,
    answers: MemberResponses,
    /// Progress of the entries and snapshots that are being sent.
    pub(crate) replication: Progress,
    raft: OnceLock<Raft>,
    /// Whether outgoing appends are suppressed, so that the others elect a new leader.
    appends_suppressed: AtomicBool,
    /// The last entry that each member acknowledged, by Raft id, as last reported by a leader. Bounded by the
    /// number of members.
    acknowledged: Mutex<BTreeMap<u64, Acknowledged>>,
    stopped: watch::Sender<Option<NotAMember>>,
}

/// How long a starting member waits for the others to report what they know about it. Running members respond
/// immediately, and there is no point in waiting for stopped ones.
const LOCAL_HELLO_TIMEOUT: Duration = Duration::from_millis(500);
/// The `Hello` timeout if any member is on another machine. It allows for a lost packet in the
/// handshake with a distant site.
const REMOTE_HELLO_TIMEOUT: Duration = Duration::from_secs(2);

impl Peers {
    /// Creates the peer state for the member identified by `born`.
    pub(crate) fn new(
        born: MemberIdentity,
        endpoint: Endpoint,
        log: LogStore,
        clock: Arc<ClusterClock>,
        volumes: Arc<VolumeSpaceTracker>,
        backups: Arc<BackupStatusTracker>,
    ) -> Arc<Self> {
        Arc::new(Self {
            born,
            endpoint,
            log,
            clock,
            volumes,
            backups,
            answers: MemberResponses::default(),
            replication: Progress::default(),
            raft: OnceLock::new(),
            appends_suppressed: AtomicBool::new(false),
            acknowledged: Mutex::default(),
            stopped: watch::Sender::new(None),
        })
    }

    /// Attaches the Raft handle once Raft has started.
    pub(crate) fn attach_raft(&self, raft: Raft) {
        let _ = self.raft.set(raft);
    }

    /// Stops or resumes sending appends to the other members.
    pub(crate) fn suppress_appends(&self, silent: bool) {
        self.appends_suppressed.store(silent, Ordering::Release);
    }

    pub(super) fn is_suppressing_appends(&self) -> bool {
        self.appends_suppressed.load(Ordering::Acquire)
    }

    /// Returns the record of the other members' last responses.
    pub(crate) fn member_responses(&self) -> &MemberResponses {
        &self.answers
    }

    /// Returns the term and the candidate of this member's durable vote.
    pub(crate) fn vote(&self) -> (u64, u64) {
        let leader = self.log.vote().unwrap_or_default().leader_id;
        (leader.term, leader.node_id)
    }

    /// Returns the endpoint used for outgoing calls.
    pub(super) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Waits until this data directory turns out not to be a valid member, and returns the reason.
    pub(crate) async fn wait_for_invalid_membership(&self) -> NotAMember {
        let mut stopped = self.stopped.subscribe();
        loop {
            if let Some(why) = stopped.borrow_and_update().clone() {
                return why;
            }
            if stopped.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Tells the node to shut down, and returns the error with which to reject the current call.
    fn stop_as_invalid_member(&self, why: NotAMember) -> RpcError {
        tracing::error!(
            name: "this_metadata_node_is_no_member",
            %why,
            "this metadata node is not a valid member of the cluster; stopping"
        );

        let error = RpcError::new(ErrorCode::Denied, why.to_string());
        self.stopped.send_replace(Some(why));
        error
    }

    fn members(&self) -> BTreeMap<u64, Member> {
        let Some(raft) = self.raft.get() else {
            return BTreeMap::new();
        };

        let metrics = raft.metrics();
        let metrics = metrics.borrow();
        metrics
            .membership_config
            .nodes()
            .map(|(id, member)| (*id, member.clone()))
            .collect()
    }

    /// Wraps a message for another member, addressed to the incarnation listed in the membership.
    pub(crate) fn wrap_request(&self, to: &Member, message: RaftRequest) -> RaftCall {
        RaftCall {
            from: self.born.id,
            incarnation: self.born.incarnation,
            to: Some(to.incarnation),
            acknowledged: if matches!(message, RaftRequest::Append(_)) {
                self.acknowledged_indices()
            } else {
                Vec::new()
            },
            message,
        }
    }

    /// Returns the index of the last entry that each member has acknowledged. Empty unless this member is the
    /// leader.
    fn acknowledged_indices(&self) -> Vec<(u64, u64)> {
        let Some(raft) = self.raft.get() else {
            return Vec::new();
        };

        let metrics = raft.metrics();
        let metrics = metrics.borrow();
        let matched = metrics.replication.iter().flatten();
        matched
            .filter_map(|(id, matched)| Some((*id, matched.as_ref()?.index)))
            .collect()
    }

    /// Checks that a response comes from the expected incarnation, records the member's clock, report and
    /// free space, and returns the Raft message.
    pub(super) fn accept_response(
        &self,
        member: &Member,
        answer: RaftAnswer,
    ) -> Result<RaftResponse, RpcError> {
        if answer.incarnation != member.incarnation {
            let reason = format!(
                "{} responded with an incarnation that does not match the Raft membership",
                member.name
            );
            return Err(RpcError::new(ErrorCode::Denied, reason));
        }

        self.clock.record_report(&member.name, answer.now_ms);
        self.answers
            .record(&member.name, answer.report, Instant::now());
        self.volumes.record_report(&member.name, answer.volumes);
        Ok(answer.message)
    }

    /// Rejects a message that is addressed to another incarnation of this member or comes from another
    /// incarnation of its sender.
    ///
    /// `Hello` is exempt from the sender check: it changes no Raft state, and it is how a recreated member
    /// learns that it is invalid.
    pub(crate) fn check_call_incarnations(&self, call: &RaftCall) -> Result<(), RpcError> {
        let mismatch = |what: &str| {
            RpcError::new(
                ErrorCode::Denied,
                format!("{what} does not match the Raft membership"),
            )
        };
        if call.to.is_some_and(|to| to != self.born.incarnation) {
            return Err(mismatch("the recipient's incarnation"));
        }

        let members = self.members();
        if call.message != RaftRequest::Hello
            && members
                .get(&call.from)
                .is_some_and(|known| known.incarnation != call.incarnation)
        {
            return Err(mismatch("the sender's incarnation"));
        }
        Ok(())
    }

    /// Records the acknowledgements that the leader reports with an append. Stops this member if
    /// its log ends before an entry that it has acknowledged. `vote` is the leader's vote.
    pub(super) fn record_acknowledgements(
        &self,
        call: &RaftCall,
        vote: Vote<u64>,
    ) -> Result<(), RpcError> {
        // Ignore a deposed leader: it may report entries that the current leader has since truncated.
        if self.log.vote().is_some_and(|own| vote < own) {
            return Ok(());
        }

        let own = call
            .acknowledged
            .iter()
            .find(|(id, _)| *id == self.born.id)
            .map(|(_, index)| *index);

        let leader = (vote.leader_id.term, vote.leader_id.node_id);
        let heard = call
            .acknowledged
            .iter()
            .map(|&(id, index)| (id, Acknowledged { leader, index }));
        let members = self.members();
        let mut known = self
            .acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        known.extend(heard);
        known.retain(|id, _| members.contains_key(id));
        drop(known);

        match own {
            Some(acknowledged) if acknowledged > self.log.last_index() => {
                let name = self.members().get(&call.from).map(|m| m.name.clone());
                let by = name.unwrap_or_else(|| format!("member {}", call.from));
                Err(self.stop_as_invalid_member(NotAMember::RolledBack {
                    last: self.log.last_index(),
                    acknowledged,
                    by,
                }))
            }
            _ => Ok(()),
        }
    }

    /// Returns this member's status report.
    pub(crate) fn own_status_report(&self) -> MemberReport {
        // On a follower, the cluster time is extrapolated from the last entry it saw.
        let backup = self.backups.status(self.clock.now_ms());
        let facts = self.endpoint.facts(wmall_runtime::clock::now_ms());
        let facts = ProcessFacts {
            changed_settings: live::changed(),
            ..facts
        };

        MemberReport {
            backup,
            release: Release::own(),
            facts,
        }
    }

    /// Wraps a Raft response with this member's incarnation, clock, free space and status report.
    pub(super) fn wrap_response(&self, message: RaftResponse) -> Response {
        let incarnation = self.born.incarnation;
        let report = self.own_status_report();
        let now_ms = wmall_runtime::clock::now_ms();
        let volumes = self.volumes.own_measurements();
        Response::Raft(RaftAnswer {
            incarnation,
            now_ms,
            volumes,
            report,
            message,
        })
    }

    /// Returns what this member knows about its cluster and about member `asking`, or `None` if it has never
    /// been part of a cluster.
    pub(super) fn known_cluster(&self, asking: u64) -> Option<KnownCluster> {
        let members = self.members();
        // A member that has voted but has not received a membership yet does not know a cluster either.
        if self.log.has_no_vote_or_entries() || members.is_empty() {
            return None;
        }

        let leader = self.vote();
        let replicated = self
            .acknowledged_indices()
            .into_iter()
            .find(|(id, _)| *id == asking);
        let replicated = replicated.map(|(_, index)| Acknowledged { leader, index });
        let heard = self
            .acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&asking)
            .copied();

        let members = members
            .into_iter()
            .map(|(id, member)| (id, member.incarnation))
            .collect();
        let led = self
            .raft
            .get()
            .is_some_and(|raft| raft.metrics().borrow().current_leader.is_some());
        Some(KnownCluster {
            members,
            acknowledged: replicated.or(heard),
            led,
        })
    }

    /// Checks this member's incarnation and log against what the others know, before it joins Raft. Members
    /// that do not respond in time are assumed to be down.
    pub(crate) async fn check_own_state_with_peers(
        &self,
        others: &[(NodeName, Target)],
    ) -> Result<(), NotAMember> {
        let last = self.log.last_index();
        let voted = self.vote();
        let is_local = others
            .iter()
            .all(|(_, target)| target.address.is_loopback());
        let timeout = if is_local {
            LOCAL_HELLO_TIMEOUT
        } else {
            REMOTE_HELLO_TIMEOUT
        };

        for (name, known) in send_hello_to_all(&self.endpoint, self.born, others, timeout).await {
            let Some(known) = known.1 else { continue };
            check_own_state(self.born, last, voted, &known, name.as_str())?;
        }
        Ok(())
    }

    /// Asks a node for its incarnation.
    pub(crate) async fn incarnation_of(
        &self,
        target: &Target,
        deadline: Duration,
    ) -> Result<Incarnation, RpcError> {
        let ((incarnation, _), _) = send_hello(&self.endpoint, self.born, target, deadline).await?;
        Ok(incarnation)
    }

    /// Returns whether a member runs with the incarnation that the membership lists.
    pub(crate) async fn responds(&self, member: &Member, deadline: Duration) -> bool {
        let Some(target) = rpc_target(member) else {
            return false;
        };
        let found = self.incarnation_of(&target, deadline).await;
        found.is_ok_and(|incarnation| incarnation == member.incarnation)
    }

    /// Asks a prospective member for its incarnation. Fails if the node has ever been part of a cluster or
    /// does not support feature level `level`.
    pub(crate) async fn check_new_member(
        &self,
        target: &Target,
        level: u32,
        deadline: Duration,
    ) -> Result<Incarnation, RpcError> {
        let ((incarnation, known), release) =
            send_hello(&self.endpoint, self.born, target, deadline).await?;

        // A new cluster briefly has no feature level.
        if level > 0 {
            release.check(&target.node, level)?;
        }

        match known {
            None => Ok(incarnation),
            Some(known) => {
                let ids: Vec<String> = known.members.iter().map(|(id, _)| id.to_string()).collect();
                let reason = format!(
                    "{} has already been part of a cluster (members {})",
                    target.node,
                    ids.join(", ")
                );
                Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
                    "empty its data directory and run `wmall metadata-node init` with an id that has never \
                     been used",
                ))
            }
        }
    }
}

/// Checks this member against what member `by` knows. `last` is the index of the last local entry, and
/// `voted` is the term and id of the leader in the local vote.
///
/// An incarnation mismatch is ignored if `by` has no leader, since `by` may be left over from before the
/// cluster was restored.
fn check_own_state(
    born: MemberIdentity,
    last: u64,
    voted: (u64, u64),
    known: &KnownCluster,
    by: &str,
) -> Result<(), NotAMember> {
    let id = born.id;
    let by = by.to_string();
    match known.members.iter().find(|(member, _)| *member == id) {
        Some((_, incarnation)) if *incarnation != born.incarnation && known.led => {
            Err(NotAMember::Replaced { id, by })
        }
        Some((_, incarnation)) if *incarnation != born.incarnation => {
            tracing::warn!(
                name: "a_member_without_a_leader_knows_this_one_in_another_life_is_it_of_a_former_cluster",
                by,
                "a member without a leader knows this node under a different incarnation; it may be left \
                 over from before a restore"
            );
            Ok(())
        }
        // The node keeps running, because `by` may only lag behind this node's admission.
        None if known.led => {
            tracing::warn!(
                by,
                "this node is no longer a member, or has not been added yet; to use a removed node again, \
                 run `wmall metadata-node init --join TOKEN --replace`"
            );
            Ok(())
        }
        _ => match known.acknowledged {
            // A log that lacks an acknowledged entry has been rolled back. The exception is a
            // member that has since voted for a later leader, because that leader may have
            // truncated the entry.
            Some(Acknowledged {
                leader,
                index: acknowledged,
            }) if acknowledged > last && voted <= leader => Err(NotAMember::RolledBack {
                last,
                acknowledged,
                by,
            }),
            _ => Ok(()),
        },
    }
}

/// The response to `Hello`: the member's incarnation and the cluster it knows, if any.
pub(crate) type HelloResponse = (Incarnation, Option<KnownCluster>);

async fn send_hello(
    endpoint: &Endpoint,
    own: MemberIdentity,
    target: &Target,
    deadline: Duration,
) -> Result<(HelloResponse, Release), RpcError> {
    let MemberIdentity {
        id: from,
        incarnation,
    } = own;
    let message = RaftRequest::Hello;
    let call = RaftCall {
        from,
        incarnation,
        to: None,
        acknowledged: Vec::new(),
        message,
    };

    match endpoint
        .call(target, &MetadataRequest::Raft(call).into(), deadline)
        .await?
    {
        Response::Raft(RaftAnswer {
            incarnation,
            report,
            message: RaftResponse::Hello(known),
            ..
        }) => Ok(((incarnation, known), report.release)),
        _ => Err(RpcError::internal(
            "unexpected response to a `Hello` request",
        )),
    }
}

/// Sends `Hello` to all `others` concurrently and returns the responses that arrive within the deadline.
pub(crate) async fn send_hello_to_all(
    endpoint: &Endpoint,
    own: MemberIdentity,
    others: &[(NodeName, Target)],
    deadline: Duration,
) -> Vec<(NodeName, HelloResponse)> {
    let mut calls = JoinSet::new();
    for (name, target) in others.iter().cloned() {
        let endpoint = endpoint.clone();
        calls.spawn(async move { (name, send_hello(&endpoint, own, &target, deadline).await) });
    }

    let mut answers = Vec::new();
    while let Some(answered) = calls.join_next().await {
        if let Ok((name, Ok((hello, _)))) = answered {
            answers.push((name, hello));
        }
    }
    answers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recreated_or_rolled_back_directory_is_rejected() {
        let born = MemberIdentity {
            id: 2,
            incarnation: Incarnation([2; 16]),
        };
        let known = |life: u8, index: Option<u64>| KnownCluster {
            members: vec![(1, Incarnation([1; 16])), (2, Incarnation([life; 16]))],
            acknowledged: index.map(|index| Acknowledged {
                leader: (5, 1),
                index,
            }),
            led: true,
        };
        let judge_as =
            |voted, known: &KnownCluster| check_own_state(born, 10, voted, known, "metadata-1");
        let judge = |known: &KnownCluster| judge_as((5, 1), known);
        let by = || "metadata-1".to_string();

        assert_eq!(judge(&known(2, None)), Ok(()));
        assert_eq!(judge(&known(2, Some(10))), Ok(()));
        assert_eq!(
            judge(&known(9, Some(10))),
            Err(NotAMember::Replaced { id: 2, by: by() })
        );

        let rolled_back = NotAMember::RolledBack {
            last: 10,
            acknowledged: 11,
            by: by(),
        };
        assert_eq!(judge(&known(2, Some(11))), Err(rolled_back.clone()));
        assert_eq!(
            judge_as((4, 3), &known(2, Some(11))),
            Err(rolled_back),
            "it forgot its vote as well"
        );
        assert_eq!(
            judge_as((6, 1), &known(2, Some(11))),
            Ok(()),
            "a later leader has had it taken back"
        );

        let leftover = KnownCluster {
            led: false,
            ..known(9, Some(99))
        };
        assert_eq!(judge(&leftover), Ok(()), "of a former life of the cluster");

        // The member was removed or has not been added yet.
        let without = KnownCluster {
            members: vec![],
            acknowledged: None,
            led: true,
        };
        assert_eq!(judge(&without), Ok(()));
    }
}

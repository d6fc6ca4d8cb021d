//! Bootstraps a new cluster. Each initial member asks the others for their incarnations. Once all have
//! responded, it initialises Raft with a membership that lists them. Every member derives the same
//! membership.
//!
//! A member that already belongs to a cluster responds with that cluster's membership, and no bootstrap takes
//! place. This node is then either a member, and waits for the leader to contact it, or it is not and must
//! not take part.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use openraft::error::{InitializeError, RaftError};
use wmall_proto::rpc::KnownCluster;
use wmall_proto::{Incarnation, NodeName};
use wmall_transport::Endpoint;

use crate::born::MemberIdentity;
use crate::config::Config;
use crate::raft::{LogStore, NotAMember, send_hello_to_all};
use crate::types::{Member, Raft};

/// How long one attempt to contact the other initial metadata nodes waits for their responses.
const MEMBER_RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(150);
/// Interval between log messages about members that have not responded.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The next bootstrap step, decided from the other members' responses.
#[derive(Debug, PartialEq, Eq)]
enum BootstrapStep {
    /// All other members have reported their incarnations, so the cluster can be initialised.
    Begin(BTreeMap<NodeName, Incarnation>),
    /// A cluster already exists and this node is a member of it.
    Follow,
    /// The listed members have not responded yet.
    Wait(Vec<NodeName>),
}

fn next_step(
    born: MemberIdentity,
    others: &[NodeName],
    answers: Vec<(NodeName, (Incarnation, Option<KnownCluster>))>,
) -> Result<BootstrapStep, NotAMember> {
    let mut incarnations = BTreeMap::new();
    for (name, (incarnation, known)) in answers {
        if let Some(known) = known {
            let id = born.id;
            let by = name.to_string();
            return match known.members.iter().find(|(member, _)| *member == id) {
                Some((_, life)) if *life == born.incarnation => Ok(BootstrapStep::Follow),
                Some(_) => Err(NotAMember::Replaced { id, by }),
                None => Err(NotAMember::Stranger { id, by }),
            };
        }
        incarnations.insert(name, incarnation);
    }

    let silent: Vec<NodeName> = others
        .iter()
        .filter(|name| !incarnations.contains_key(*name))
        .cloned()
        .collect();
    Ok(if silent.is_empty() {
        BootstrapStep::Begin(incarnations)
    } else {
        BootstrapStep::Wait(silent)
    })
}

/// Waits until this node is part of the cluster. Fails if a cluster exists that does not include it.
pub(crate) async fn ensure_cluster(
    config: &Config,
    born: MemberIdentity,
    endpoint: &Endpoint,
    log: &LogStore,
    raft: &Raft,
) -> Result<(), NotAMember> {
    let others = crate::init::other_initial_members(config);
    let names: Vec<NodeName> = others.iter().map(|(name, _)| name.clone()).collect();

    let mut last_logged = Instant::now();
    while log.has_no_vote_or_entries() {
        let answers = send_hello_to_all(endpoint, born, &others, MEMBER_RESPONSE_TIMEOUT).await;
        match next_step(born, &names, answers)? {
            BootstrapStep::Begin(incarnations) => {
                initialize_raft(config, born, &incarnations, raft).await;
                return Ok(());
            }
            BootstrapStep::Follow => {}
            BootstrapStep::Wait(silent) if last_logged.elapsed() >= LOG_INTERVAL => {
                last_logged = Instant::now();
                let silent: Vec<&str> = silent.iter().map(NodeName::as_str).collect();
                tracing::info!(
                    name: "the_cluster_begins_once_all_its_first_members_have_answered",
                    members = silent.join(", "),
                    "waiting for all initial members to respond before bootstrapping the cluster"
                );
            }
            BootstrapStep::Wait(_) => {}
        }

        tokio::time::sleep(RETRY_DELAY).await;
    }
    Ok(())
}

async fn initialize_raft(
    config: &Config,
    born: MemberIdentity,
    incarnations: &BTreeMap<NodeName, Incarnation>,
    raft: &Raft,
) {
    let member = |m: &crate::config::MemberEntry| {
        let incarnation = incarnations
            .get(&m.name)
            .copied()
            .unwrap_or(born.incarnation);
        (
            m.id,
            Member {
                name: m.name.to_string(),
                address: m.address.clone(),
                incarnation,
            },
        )
    };
    let members: BTreeMap<u64, Member> = config.raw.members.iter().map(member).collect();

    match raft.initialize(members).await {
        // `NotAllowed` means that another initial member bootstrapped the cluster first.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
        Err(error) => tracing::error!(
            name: "the_cluster_could_not_be_begun",
            %error,
            "cannot bootstrap the cluster"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bootstrap_needs_all_members_and_no_existing_cluster() {
        let born = MemberIdentity {
            id: 2,
            incarnation: Incarnation([2; 16]),
        };
        let name = |i: u8| NodeName::new(format!("metadata-{i}")).unwrap();
        let fresh = |i: u8| (name(i), (Incarnation([i; 16]), None));
        let knows = |i: u8, members: &[(u64, u8)]| {
            let members = members
                .iter()
                .map(|(id, life)| (*id, Incarnation([*life; 16])))
                .collect();
            (
                name(i),
                (
                    Incarnation([i; 16]),
                    Some(KnownCluster {
                        members,
                        acknowledged: None,
                        led: true,
                    }),
                ),
            )
        };
        let others = [name(1), name(3)];
        let step = |answers| next_step(born, &others, answers);

        assert_eq!(step(vec![fresh(1)]), Ok(BootstrapStep::Wait(vec![name(3)])));

        let lives = BTreeMap::from([
            (name(1), Incarnation([1; 16])),
            (name(3), Incarnation([3; 16])),
        ]);
        assert_eq!(
            step(vec![fresh(1), fresh(3)]),
            Ok(BootstrapStep::Begin(lives))
        );

        let by = "metadata-3".to_string();
        assert_eq!(
            step(vec![fresh(1), knows(3, &[(1, 1), (2, 2), (3, 3)])]),
            Ok(BootstrapStep::Follow)
        );

        let replaced = NotAMember::Replaced {
            id: 2,
            by: by.clone(),
        };
        assert_eq!(
            step(vec![fresh(1), knows(3, &[(1, 1), (2, 9), (3, 3)])]),
            Err(replaced)
        );

        let stranger = NotAMember::Stranger { id: 2, by };
        assert_eq!(
            step(vec![fresh(1), knows(3, &[(1, 1), (3, 3)])]),
            Err(stranger)
        );
    }
}

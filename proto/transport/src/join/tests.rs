use std::time::SystemTime;

use wmall_proto::Role;
use wmall_proto::join::JoinAddress;

use super::*;
use crate::testing::{HOUR, TestCluster, certificate_subject, loopback};

/// A join handler that delegates to a closure.
struct ClosureHandler(Box<dyn Fn(JoinRequest) -> JoinReply + Send + Sync>);

impl JoinHandler for ClosureHandler {
    async fn join(&self, request: JoinRequest) -> JoinReply {
        (self.0)(request)
    }
}

/// Serves join requests until the test's runtime shuts down.
fn spawn_join_server(
    identity: &Identity,
    handler: impl Fn(JoinRequest) -> JoinReply + Send + Sync + 'static,
) -> JoinAddress {
    let port = JoinServer::bind(loopback(), identity).unwrap();
    let join = port.0.local_addr().unwrap();
    tokio::spawn(async move {
        port.serve(Arc::new(ClosureHandler(Box::new(handler))))
            .await
    });
    JoinAddress {
        name: identity.peer().node.clone(),
        address: join.into(),
        join: join.into(),
    }
}

fn data_node_join_token(identity: &Identity, metadata: Vec<JoinAddress>) -> JoinToken {
    JoinToken {
        cluster: identity.cluster(),
        ca: identity.ca_fingerprint(),
        secret: [3; 32],
        role: Role::Data,
        name: None,
        metadata,
    }
}

fn error_reply(code: ErrorCode, reason: &str, hint: &str) -> JoinReply {
    Err(RpcError::new(code, reason).hint(hint))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_tries_next_member_after_any_error() {
    let cluster = TestCluster::new();
    let directory = cluster.issue(Role::Metadata, "metadata-1", SystemTime::now() + 3 * HOUR);
    let ahead = Identity::load(&directory).unwrap();
    let wrong = cluster.identity(Role::Metadata, "metadata-2");
    let healthy = cluster.identity(Role::Metadata, "metadata-3");
    let issuer = cluster.issuer();
    let metadata = vec![
        spawn_join_server(&ahead, |_| {
            error_reply(ErrorCode::Internal, "it is not asked", "")
        }),
        spawn_join_server(&wrong, |_| {
            error_reply(ErrorCode::BadToken, "expired by the clock here", "")
        }),
        spawn_join_server(&healthy, move |request| {
            issuer.answer(&request.csr, &certificate_subject(Role::Data, "data-1"))
        }),
    ];

    let name = NodeName::new("data-1").unwrap();
    let joined = join(
        &cluster.directory("joined"),
        &data_node_join_token(&healthy, metadata),
        &name,
    )
    .await
    .unwrap();
    assert_eq!(joined.peer().node, name);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_rejection_of_token_is_final() {
    let cluster = TestCluster::new();
    let identities = ["metadata-1", "metadata-2", "metadata-3"]
        .map(|name| cluster.identity(Role::Metadata, name));
    let follows = |_: JoinRequest| error_reply(ErrorCode::NotLeader, "does not lead", "metadata-2");
    let metadata = vec![
        spawn_join_server(&identities[0], follows),
        spawn_join_server(&identities[1], |_| {
            error_reply(ErrorCode::BadToken, "the token was used, by data-4", "")
        }),
        spawn_join_server(&identities[2], follows),
    ];

    let name = NodeName::new("data-1").unwrap();
    let refused = join(
        &cluster.directory("refused"),
        &data_node_join_token(&identities[0], metadata),
        &name,
    )
    .await;

    let JoinError::Refused(error) = refused.unwrap_err() else {
        panic!("another error")
    };
    assert_eq!(error.code, ErrorCode::BadToken);
    let expected =
        "metadata-1, metadata-3: does not lead; metadata-2: the token was used, by data-4";
    assert_eq!(error.reason, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_rejection_is_final_while_another_member_fails() {
    let cluster = TestCluster::new();
    let follower = cluster.identity(Role::Metadata, "metadata-1");
    let isolated = cluster.identity(Role::Metadata, "metadata-2");
    let metadata = vec![
        spawn_join_server(&follower, |_| {
            error_reply(ErrorCode::AlreadyExists, "in use", "")
        }),
        spawn_join_server(&isolated, |_| error_reply(ErrorCode::NoQuorum, "alone", "")),
    ];

    let name = NodeName::new("data-1").unwrap();
    let refused = join(
        &cluster.directory("refused"),
        &data_node_join_token(&follower, metadata),
        &name,
    )
    .await;
    let JoinError::Refused(error) = refused.unwrap_err() else {
        panic!("another error")
    };
    assert_eq!(error.code, ErrorCode::AlreadyExists);
}

#[test]
fn join_timeout_error_lists_all_members() {
    let mut errors = MemberErrors::default();
    for (member, reason) in ["gone", "late"].into_iter().enumerate() {
        let name = NodeName::new(format!("metadata-{}", member + 1)).unwrap();
        errors.record(&name, RpcError::new(ErrorCode::Unreachable, reason));
    }

    let error = join_timeout_error(&errors);
    assert_eq!(error.code, ErrorCode::Unreachable);
    assert_eq!(
        error.reason,
        "no metadata node accepted the token; metadata-1: gone; metadata-2: late"
    );
}

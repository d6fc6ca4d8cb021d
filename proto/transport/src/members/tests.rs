use std::sync::Arc;
use std::time::SystemTime;

use wmall_proto::{NodeName, Role};

use super::*;
use crate::identity::Identity;
use crate::testing::{FixedResponder, HOUR, STATUS_REQUEST, TestCluster, serve};

/// Much longer than any test takes.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);

fn error_response(code: ErrorCode, reason: &str) -> Result<Response, RpcError> {
    Err(RpcError::new(code, reason))
}

/// Returns a handler that responds with `NotLeader` and a hint that names `leader`.
fn not_leader_responder(leader: &str) -> Arc<FixedResponder> {
    FixedResponder::new(Err(
        RpcError::new(ErrorCode::NotLeader, "does not lead").hint(leader)
    ))
}

/// Starts one reachable member for each handler and returns a client for them.
fn start_members(cluster: &TestCluster, responders: &[&Arc<FixedResponder>]) -> Members {
    let mut addresses = Vec::new();
    for (at, responder) in responders.iter().enumerate() {
        let identity = cluster.identity(Role::Metadata, &format!("metadata-{}", at + 1));
        addresses.push(serve(&identity, Arc::clone(responder)));
    }
    client_for(cluster, &addresses)
}

fn client_for(cluster: &TestCluster, addresses: &[MetadataAddress]) -> Members {
    Members::new(
        Endpoint::client(&cluster.identity(Role::Admin, "admin")).unwrap(),
        addresses,
    )
}

/// Starts a member whose certificate is not valid yet, so every caller rejects it.
fn member_with_future_certificate(cluster: &TestCluster, name: &str) -> MetadataAddress {
    let directory = cluster.issue(Role::Metadata, name, SystemTime::now() + 3 * HOUR);
    serve(
        &Identity::load(&directory).unwrap(),
        FixedResponder::new(Ok(Response::Done)),
    )
}

/// Starts a member that rejects every caller's certificate.
fn member_with_other_ca(cluster: &TestCluster, name: &str) -> MetadataAddress {
    let mut identity = cluster.identity(Role::Metadata, name);
    identity.ca = TestCluster::new().identity(Role::Metadata, name).ca;
    serve(&identity, FixedResponder::new(Ok(Response::Done)))
}

/// Returns a member address at which a socket is bound but nothing responds.
fn unresponsive_member(socket: &std::net::UdpSocket, name: &str) -> MetadataAddress {
    MetadataAddress {
        name: NodeName::new(name).unwrap(),
        address: socket.local_addr().unwrap().into(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_fail_tls_are_skipped() {
    let cluster = TestCluster::new();
    let healthy = FixedResponder::new(Ok(Response::Done));
    let third = serve(
        &cluster.identity(Role::Metadata, "metadata-3"),
        healthy.clone(),
    );
    let addresses = [
        member_with_future_certificate(&cluster, "metadata-1"),
        member_with_other_ca(&cluster, "metadata-2"),
        third,
    ];

    // Try every call method, with the failing members first in the list.
    assert_eq!(
        client_for(&cluster, &addresses).call(&STATUS_REQUEST).await,
        Ok(Response::Done)
    );

    let until = client_for(&cluster, &addresses)
        .call_until(&STATUS_REQUEST, Instant::now() + LONG_TIMEOUT)
        .await;
    assert_eq!(until, Ok(Response::Done));

    let any = client_for(&cluster, &addresses);
    for _ in 0..addresses.len() {
        assert_eq!(
            any.call_any(&STATUS_REQUEST, LONG_TIMEOUT).await,
            Ok(Response::Done)
        );
        assert_eq!(
            any.call_around(&STATUS_REQUEST, LONG_TIMEOUT).await,
            Ok(Response::Done)
        );
    }

    assert_eq!(
        any.call_each(&STATUS_REQUEST).await,
        Ok(vec![Response::Done])
    );
    assert_eq!(healthy.call_count(), 2 + 2 * addresses.len() + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn denial_by_all_members_names_each() {
    let cluster = TestCluster::new();
    let addresses = [
        member_with_future_certificate(&cluster, "metadata-1"),
        member_with_other_ca(&cluster, "metadata-2"),
    ];
    let members = client_for(&cluster, &addresses);

    // All members have rejected the call, so it returns before the deadline.
    let until = members
        .call_until(&STATUS_REQUEST, Instant::now() + LONG_TIMEOUT)
        .await
        .unwrap_err();
    let around = members
        .call_around(&STATUS_REQUEST, LONG_TIMEOUT)
        .await
        .unwrap_err();
    let each = members.call_each(&STATUS_REQUEST).await.unwrap_err();

    for error in [until, around, each] {
        assert_eq!(error.code, ErrorCode::Denied, "{error}");
        for member in &addresses {
            assert!(
                error
                    .reason
                    .contains(&format!("{} at {}", member.name, member.address)),
                "{error}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejection_outranks_missing_response() {
    let cluster = TestCluster::new();
    let socket = std::net::UdpSocket::bind(crate::testing::loopback()).unwrap();
    let denies = FixedResponder::new(error_response(
        ErrorCode::Denied,
        "this would take the scope b:read",
    ));
    let second = serve(&cluster.identity(Role::Metadata, "metadata-2"), denies);
    let members = client_for(
        &cluster,
        &[unresponsive_member(&socket, "metadata-1"), second],
    );

    let error = members.call(&STATUS_REQUEST).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Denied);
    let expected = format!(
        "metadata-1 at {}: no response over UDP; metadata-2: this would take the scope b:read",
        socket.local_addr().unwrap()
    );
    assert_eq!(error.reason, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_error_is_not_retried() {
    for code in [
        ErrorCode::NotFound,
        ErrorCode::AlreadyExists,
        ErrorCode::BadRequest,
        ErrorCode::Locked,
    ] {
        let cluster = TestCluster::new();
        let first = FixedResponder::new(error_response(code, "so it is"));
        let second = FixedResponder::new(Ok(Response::Done));
        let members = start_members(&cluster, &[&first, &second]);

        let expected = error_response(code, "so it is");
        assert_eq!(members.call(&STATUS_REQUEST).await, expected);
        let until = members
            .call_until(&STATUS_REQUEST, Instant::now() + LONG_TIMEOUT)
            .await;
        assert_eq!(until, expected);
        assert_eq!(
            members.call_any(&STATUS_REQUEST, LONG_TIMEOUT).await,
            expected
        );
        assert_eq!((first.call_count(), second.call_count()), (3, 0));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_local_error_tries_next_member() {
    let local_errors = [
        ErrorCode::Denied,
        ErrorCode::Internal,
        ErrorCode::ShuttingDown,
        ErrorCode::DiskFailed,
    ];
    for code in local_errors {
        let cluster = TestCluster::new();
        let first = FixedResponder::new(error_response(code, "mine"));
        let second = FixedResponder::new(Ok(Response::Done));
        let members = start_members(&cluster, &[&first, &second]);

        assert_eq!(members.call(&STATUS_REQUEST).await, Ok(Response::Done));

        // The next call starts at the member that responded.
        assert_eq!(members.call(&STATUS_REQUEST).await, Ok(Response::Done));
        assert_eq!((first.call_count(), second.call_count()), (1, 2));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_error_wins_after_one_call_per_member() {
    let cluster = TestCluster::new();
    let leader = FixedResponder::new(error_response(ErrorCode::Internal, "a defect"));
    let others = [
        not_leader_responder("metadata-2"),
        not_leader_responder("metadata-2"),
    ];
    let members = start_members(&cluster, &[&others[0], &leader, &others[1]]);

    let error = members.call(&STATUS_REQUEST).await.unwrap_err();
    let reason = "metadata-1, metadata-3: does not lead; metadata-2: a defect";
    assert_eq!(error, RpcError::new(ErrorCode::Internal, reason));
    assert_eq!(
        (
            others[0].call_count(),
            leader.call_count(),
            others[1].call_count()
        ),
        (1, 1, 1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_leader_ends_the_round() {
    let cluster = TestCluster::new();
    let full = || FixedResponder::new(error_response(ErrorCode::Busy, "full"));
    let leader = full();
    let other = not_leader_responder("metadata-1");
    let third = not_leader_responder("metadata-1");
    let leader_first = start_members(&cluster, &[&leader, &other, &third]);

    assert_eq!(
        leader_first.call(&STATUS_REQUEST).await.unwrap_err().code,
        ErrorCode::Busy
    );
    assert_eq!(
        (leader.call_count(), other.call_count(), third.call_count()),
        (1, 1, 0)
    );

    let other = not_leader_responder("metadata-2");
    let leader = full();
    let third = not_leader_responder("metadata-2");
    let leader_second = start_members(&cluster, &[&other, &leader, &third]);

    assert_eq!(
        leader_second.call(&STATUS_REQUEST).await.unwrap_err().code,
        ErrorCode::Busy
    );
    assert_eq!(
        (other.call_count(), leader.call_count(), third.call_count()),
        (1, 1, 0)
    );
}

/// A partitioned former leader accepts calls until its queue is full, and never completes them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_former_leader_is_skipped() {
    let cluster = TestCluster::new();
    let former = FixedResponder::new(error_response(ErrorCode::Busy, "full"));
    let leader = FixedResponder::new(Ok(Response::Done));
    let follower = not_leader_responder("metadata-3");
    let members = start_members(&cluster, &[&former, &follower, &leader]);

    assert_eq!(members.call(&STATUS_REQUEST).await, Ok(Response::Done));
    assert_eq!(
        (
            former.call_count(),
            follower.call_count(),
            leader.call_count()
        ),
        (1, 1, 1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hinted_member_is_retried_once() {
    let cluster = TestCluster::new();
    let first = not_leader_responder("");
    let second = not_leader_responder("metadata-1");
    let members = start_members(&cluster, &[&first, &second]);

    let error = members.call(&STATUS_REQUEST).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NotLeader);
    assert_eq!((first.call_count(), second.call_count()), (2, 1));
}

#[test]
fn hung_member_leaves_time_for_others() {
    let proposal = Duration::from_secs(10);
    let first = member_timeout(CALL_TIMEOUT, 3);
    assert_eq!(first, Duration::from_millis(11_250));
    assert!(first > proposal);
    assert_eq!(
        member_timeout(CALL_TIMEOUT - first, 1),
        Duration::from_millis(750)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_hint_reveals_unconfigured_address() {
    let cluster = TestCluster::new();
    let leads = FixedResponder::new(Ok(Response::Done));
    let leader = serve(
        &cluster.identity(Role::Metadata, "metadata-2"),
        leads.clone(),
    );
    let first = serve(
        &cluster.identity(Role::Metadata, "metadata-1"),
        not_leader_responder(&leader.to_string()),
    );
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();

    // First a leader whose address has changed, then one that is missing from the configuration.
    for seeds in [
        vec![first.clone(), unresponsive_member(&socket, "metadata-2")],
        vec![first.clone()],
    ] {
        assert_eq!(
            client_for(&cluster, &seeds).call(&STATUS_REQUEST).await,
            Ok(Response::Done)
        );
    }
    assert_eq!(leads.call_count(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seeds_are_used_if_map_members_do_not_respond() {
    let cluster = TestCluster::new();
    let responders = [
        FixedResponder::new(Ok(Response::Done)),
        FixedResponder::new(Ok(Response::Done)),
    ];
    let served = |at: usize| {
        serve(
            &cluster.identity(Role::Metadata, &format!("metadata-{}", at + 1)),
            responders[at].clone(),
        )
    };
    let seed = served(0);
    let other = served(1);
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let members = client_for(&cluster, std::slice::from_ref(&seed));

    members.learn(&[]);
    members.learn(std::slice::from_ref(&other));
    assert_eq!(members.call(&STATUS_REQUEST).await, Ok(Response::Done));
    assert_eq!(
        (responders[0].call_count(), responders[1].call_count()),
        (0, 1)
    );

    members.learn(&[unresponsive_member(&socket, "metadata-3")]);
    let until = members
        .call_until(&STATUS_REQUEST, Instant::now() + LONG_TIMEOUT)
        .await;
    assert_eq!(until, Ok(Response::Done));
    assert_eq!(
        (responders[0].call_count(), responders[1].call_count()),
        (1, 1),
        "the configuration is right where the map is not"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn configured_address_backs_up_map_address() {
    let cluster = TestCluster::new();
    let responder = FixedResponder::new(Ok(Response::Done));
    let right = serve(
        &cluster.identity(Role::Metadata, "metadata-1"),
        responder.clone(),
    );
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let members = client_for(&cluster, &[right]);

    members.learn(&[unresponsive_member(&socket, "metadata-1")]);
    assert_eq!(members.call(&STATUS_REQUEST).await, Ok(Response::Done));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dials_host_names_and_both_address_families() {
    let cluster = TestCluster::new();
    let identity = cluster.identity(Role::Metadata, "metadata-1");
    let responder = FixedResponder::new(Ok(Response::Done));
    // The server is dual-stack; the caller's socket is bound to IPv4.
    let endpoint = Endpoint::server("[::]:0".parse().unwrap(), &identity).unwrap();
    let port = endpoint.address().unwrap().port();
    let serving = endpoint.clone();
    let handler = responder.clone();
    tokio::spawn(async move { serving.serve(handler).await });

    for host in ["localhost", "127.0.0.1", "[::1]"] {
        let member = format!("metadata-1={host}:{port}").parse().unwrap();
        assert_eq!(
            client_for(&cluster, &[member]).call(&STATUS_REQUEST).await,
            Ok(Response::Done),
            "{host}"
        );
    }

    let nowhere = format!("metadata-1=no-such-host.invalid:{port}")
        .parse()
        .unwrap();
    let error = client_for(&cluster, &[nowhere])
        .call(&STATUS_REQUEST)
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::Unreachable);
    assert!(error.reason.contains("no-such-host.invalid"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_is_remembered_when_the_member_list_is_reordered() {
    let cluster = TestCluster::new();
    let identity = |name| cluster.identity(Role::Metadata, name);
    let other = serve(&identity("metadata-1"), not_leader_responder("metadata-2"));
    let leader = serve(
        &identity("metadata-2"),
        FixedResponder::new(Ok(Response::Done)),
    );
    let members = client_for(&cluster, &[other.clone(), leader.clone()]);
    members.call(&STATUS_REQUEST).await.unwrap();

    members.learn(&[leader, other]);
    assert_eq!(
        members.call_once(&STATUS_REQUEST, LONG_TIMEOUT).await,
        Ok(Response::Done)
    );
}

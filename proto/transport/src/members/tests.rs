use std::sync::Arc;
use std::time::SystemTime;

use wmall_proto::{NodeName, Role};

use super::*;
use crate::identity::Identity;
use crate::testing::{FixedResponder, HOUR, STATUS, TestCluster, serve};

/// Much longer than any test takes.
const LONG: Duration = Duration::from_secs(600);

fn no(code: ErrorCode, reason: &str) -> Result<Response, RpcError> {
    Err(RpcError::new(code, reason))
}

/// Returns a handler that responds with `NotLeader` and a hint that names `leader`.
fn follower(leader: &str) -> Arc<FixedResponder> {
    FixedResponder::new(Err(
        RpcError::new(ErrorCode::NotLeader, "does not lead").hint(leader)
    ))
}

/// Starts one reachable member for each handler and returns a client for them.
fn members(place: &TestCluster, says: &[&Arc<FixedResponder>]) -> Members {
    let mut addresses = Vec::new();
    for (at, says) in says.iter().enumerate() {
        let identity = place.identity(Role::Metadata, &format!("metadata-{}", at + 1));
        addresses.push(serve(&identity, Arc::clone(says)));
    }
    asker(place, &addresses)
}

fn asker(place: &TestCluster, addresses: &[MetadataAddress]) -> Members {
    Members::new(
        Endpoint::client(&place.identity(Role::Admin, "admin")).unwrap(),
        addresses,
    )
}

/// Starts a member whose certificate is not valid yet, so every caller rejects it.
fn ahead(place: &TestCluster, name: &str) -> MetadataAddress {
    let folder = place.issue(Role::Metadata, name, SystemTime::now() + 3 * HOUR);
    serve(
        &Identity::load(&folder).unwrap(),
        FixedResponder::new(Ok(Response::Done)),
    )
}

/// Starts a member that rejects every caller's certificate.
fn distrustful(place: &TestCluster, name: &str) -> MetadataAddress {
    let mut identity = place.identity(Role::Metadata, name);
    identity.ca = TestCluster::new().identity(Role::Metadata, name).ca;
    serve(&identity, FixedResponder::new(Ok(Response::Done)))
}

/// Returns a member address at which a socket is bound but nothing responds.
fn silent(socket: &std::net::UdpSocket, name: &str) -> MetadataAddress {
    MetadataAddress {
        name: NodeName::new(name).unwrap(),
        address: socket.local_addr().unwrap().into(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_refuse_everybody_are_passed_over() {
    let place = TestCluster::new();
    let well = FixedResponder::new(Ok(Response::Done));
    let third = serve(&place.identity(Role::Metadata, "metadata-3"), well.clone());
    let addresses = [
        ahead(&place, "metadata-1"),
        distrustful(&place, "metadata-2"),
        third,
    ];

    // Try every call method, with the failing members first in the list.
    assert_eq!(
        asker(&place, &addresses).call(&STATUS).await,
        Ok(Response::Done)
    );

    let until = asker(&place, &addresses)
        .call_until(&STATUS, Instant::now() + LONG)
        .await;
    assert_eq!(until, Ok(Response::Done));

    let any = asker(&place, &addresses);
    for _ in 0..addresses.len() {
        assert_eq!(any.call_any(&STATUS, LONG).await, Ok(Response::Done));
        assert_eq!(any.call_around(&STATUS, LONG).await, Ok(Response::Done));
    }

    assert_eq!(any.call_each(&STATUS).await, Ok(vec![Response::Done]));
    assert_eq!(well.asked(), 2 + 2 * addresses.len() + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_all_members_refuse_is_denied_and_names_them() {
    let place = TestCluster::new();
    let addresses = [
        ahead(&place, "metadata-1"),
        distrustful(&place, "metadata-2"),
    ];
    let members = asker(&place, &addresses);

    // All members have rejected the call, so it returns before the deadline.
    let until = members
        .call_until(&STATUS, Instant::now() + LONG)
        .await
        .unwrap_err();
    let around = members.call_around(&STATUS, LONG).await.unwrap_err();
    let each = members.call_each(&STATUS).await.unwrap_err();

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
async fn a_refusal_beats_silence_and_both_are_named() {
    let place = TestCluster::new();
    let socket = std::net::UdpSocket::bind(crate::testing::loopback()).unwrap();
    let denies = FixedResponder::new(no(ErrorCode::Denied, "this would take the scope b:read"));
    let second = serve(&place.identity(Role::Metadata, "metadata-2"), denies);
    let members = asker(&place, &[silent(&socket, "metadata-1"), second]);

    let error = members.call(&STATUS).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Denied);
    let expected = format!(
        "metadata-1 at {}: no response over UDP; metadata-2: this would take the scope b:read",
        socket.local_addr().unwrap()
    );
    assert_eq!(error.reason, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_verdict_is_final_at_once() {
    for code in [
        ErrorCode::NotFound,
        ErrorCode::AlreadyExists,
        ErrorCode::BadRequest,
        ErrorCode::Locked,
    ] {
        let place = TestCluster::new();
        let first = FixedResponder::new(no(code, "so it is"));
        let second = FixedResponder::new(Ok(Response::Done));
        let members = members(&place, &[&first, &second]);

        let expected = no(code, "so it is");
        assert_eq!(members.call(&STATUS).await, expected);
        let until = members.call_until(&STATUS, Instant::now() + LONG).await;
        assert_eq!(until, expected);
        assert_eq!(members.call_any(&STATUS, LONG).await, expected);
        assert_eq!((first.asked(), second.asked()), (3, 0));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_members_own_trouble_leads_on_to_the_next() {
    let own = [
        ErrorCode::Denied,
        ErrorCode::Internal,
        ErrorCode::ShuttingDown,
        ErrorCode::DiskFailed,
    ];
    for code in own {
        let place = TestCluster::new();
        let first = FixedResponder::new(no(code, "mine"));
        let second = FixedResponder::new(Ok(Response::Done));
        let members = members(&place, &[&first, &second]);

        assert_eq!(members.call(&STATUS).await, Ok(Response::Done));

        // The next call starts at the member that responded.
        assert_eq!(members.call(&STATUS).await, Ok(Response::Done));
        assert_eq!((first.asked(), second.asked()), (1, 2));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_member_is_asked_once_and_the_leaders_word_counts() {
    let place = TestCluster::new();
    let leader = FixedResponder::new(no(ErrorCode::Internal, "a defect"));
    let others = [follower("metadata-2"), follower("metadata-2")];
    let members = members(&place, &[&others[0], &leader, &others[1]]);

    let error = members.call(&STATUS).await.unwrap_err();
    let reason = "metadata-1, metadata-3: does not lead; metadata-2: a defect";
    assert_eq!(error, RpcError::new(ErrorCode::Internal, reason));
    assert_eq!(
        (others[0].asked(), leader.asked(), others[1].asked()),
        (1, 1, 1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_busy_leader_is_not_passed_over() {
    let place = TestCluster::new();
    let full = || FixedResponder::new(no(ErrorCode::Busy, "full"));
    let leader = full();
    let other = follower("metadata-1");
    let third = follower("metadata-1");
    let first_asked = members(&place, &[&leader, &other, &third]);

    assert_eq!(
        first_asked.call(&STATUS).await.unwrap_err().code,
        ErrorCode::Busy
    );
    assert_eq!((leader.asked(), other.asked(), third.asked()), (1, 1, 0));

    let other = follower("metadata-2");
    let leader = full();
    let third = follower("metadata-2");
    let then_asked = members(&place, &[&other, &leader, &third]);

    assert_eq!(
        then_asked.call(&STATUS).await.unwrap_err().code,
        ErrorCode::Busy
    );
    assert_eq!((other.asked(), leader.asked(), third.asked()), (1, 1, 0));
}

/// A partitioned former leader accepts calls until its queue is full, and never completes them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_former_leader_is_skipped() {
    let place = TestCluster::new();
    let former = FixedResponder::new(no(ErrorCode::Busy, "full"));
    let leader = FixedResponder::new(Ok(Response::Done));
    let follower = follower("metadata-3");
    let members = members(&place, &[&former, &follower, &leader]);

    assert_eq!(members.call(&STATUS).await, Ok(Response::Done));
    assert_eq!(
        (former.asked(), follower.asked(), leader.asked()),
        (1, 1, 1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_may_lead_by_now_is_asked_once_more() {
    let place = TestCluster::new();
    let first = follower("");
    let second = follower("metadata-1");
    let members = members(&place, &[&first, &second]);

    let error = members.call(&STATUS).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NotLeader);
    assert_eq!((first.asked(), second.asked()), (2, 1));
}

#[test]
fn one_that_hangs_leaves_time_for_the_others() {
    let proposal = Duration::from_secs(10);
    let first = share(CALL_TIMEOUT, 3);
    assert_eq!(first, Duration::from_millis(11_250));
    assert!(first > proposal);
    assert_eq!(share(CALL_TIMEOUT - first, 1), Duration::from_millis(750));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_at_an_address_that_no_configuration_has_is_found_by_a_member_s_word() {
    let place = TestCluster::new();
    let leads = FixedResponder::new(Ok(Response::Done));
    let leader = serve(&place.identity(Role::Metadata, "metadata-2"), leads.clone());
    let first = serve(
        &place.identity(Role::Metadata, "metadata-1"),
        follower(&leader.to_string()),
    );
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();

    // First a leader whose address has changed, then one that is missing from the configuration.
    for seeds in [
        vec![first.clone(), silent(&socket, "metadata-2")],
        vec![first.clone()],
    ] {
        assert_eq!(
            asker(&place, &seeds).call(&STATUS).await,
            Ok(Response::Done)
        );
    }
    assert_eq!(leads.asked(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_map_s_members_are_asked_and_seeds_again_when_these_are_silent() {
    let place = TestCluster::new();
    let says = [
        FixedResponder::new(Ok(Response::Done)),
        FixedResponder::new(Ok(Response::Done)),
    ];
    let served = |at: usize| {
        serve(
            &place.identity(Role::Metadata, &format!("metadata-{}", at + 1)),
            says[at].clone(),
        )
    };
    let seed = served(0);
    let other = served(1);
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let members = asker(&place, std::slice::from_ref(&seed));

    members.learn(&[]);
    members.learn(std::slice::from_ref(&other));
    assert_eq!(members.call(&STATUS).await, Ok(Response::Done));
    assert_eq!((says[0].asked(), says[1].asked()), (0, 1));

    members.learn(&[silent(&socket, "metadata-3")]);
    let until = members.call_until(&STATUS, Instant::now() + LONG).await;
    assert_eq!(until, Ok(Response::Done));
    assert_eq!(
        (says[0].asked(), says[1].asked()),
        (1, 1),
        "the configuration is right where the map is not"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_is_found_at_its_configured_address_when_the_map_s_is_dead() {
    let place = TestCluster::new();
    let says = FixedResponder::new(Ok(Response::Done));
    let right = serve(&place.identity(Role::Metadata, "metadata-1"), says.clone());
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let members = asker(&place, &[right]);

    members.learn(&[silent(&socket, "metadata-1")]);
    assert_eq!(members.call(&STATUS).await, Ok(Response::Done));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dials_host_names_and_both_address_families() {
    let place = TestCluster::new();
    let identity = place.identity(Role::Metadata, "metadata-1");
    let says = FixedResponder::new(Ok(Response::Done));
    // The server is dual-stack; the caller's socket is bound to IPv4.
    let endpoint = Endpoint::server("[::]:0".parse().unwrap(), &identity).unwrap();
    let port = endpoint.address().unwrap().port();
    let serving = endpoint.clone();
    let handler = says.clone();
    tokio::spawn(async move { serving.serve(handler).await });

    for host in ["localhost", "127.0.0.1", "[::1]"] {
        let member = format!("metadata-1={host}:{port}").parse().unwrap();
        assert_eq!(
            asker(&place, &[member]).call(&STATUS).await,
            Ok(Response::Done),
            "{host}"
        );
    }

    let nowhere = format!("metadata-1=no-such-host.invalid:{port}")
        .parse()
        .unwrap();
    let error = asker(&place, &[nowhere]).call(&STATUS).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Unreachable);
    assert!(error.reason.contains("no-such-host.invalid"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_is_remembered_when_the_member_list_is_reordered() {
    let place = TestCluster::new();
    let identity = |name| place.identity(Role::Metadata, name);
    let other = serve(&identity("metadata-1"), follower("metadata-2"));
    let leader = serve(
        &identity("metadata-2"),
        FixedResponder::new(Ok(Response::Done)),
    );
    let members = asker(&place, &[other.clone(), leader.clone()]);
    members.call(&STATUS).await.unwrap();

    members.learn(&[leader, other]);
    assert_eq!(members.call_once(&STATUS, LONG).await, Ok(Response::Done));
}

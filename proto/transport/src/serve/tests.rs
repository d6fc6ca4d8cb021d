//! Tests that one principal cannot exhaust a server's resources for the others.

use std::time::Duration;

use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ErrorCode, MetadataAddress, Role};

use crate::endpoint::Endpoint;
use crate::target::Target;
use crate::testing::{FixedResponder, STATUS_REQUEST, TestCluster, serve};

const TIMEOUT: Duration = Duration::from_secs(10);

fn metadata_target(member: MetadataAddress) -> Target {
    Target {
        role: Role::Metadata,
        node: member.name,
        address: member.address,
    }
}

/// Starts a server that responds `Done` to every call.
fn start_server(cluster: &TestCluster) -> Target {
    metadata_target(serve(
        &cluster.identity(Role::Metadata, "metadata-1"),
        FixedResponder::new(Ok(Response::Done)),
    ))
}

#[tokio::test]
async fn connection_limit_is_per_principal() {
    let cluster = TestCluster::new();
    let server = start_server(&cluster);
    let hoarder = cluster.identity(Role::Client, "hoarder");

    let mut held = Vec::new();
    let refused = loop {
        let endpoint = Endpoint::client(&hoarder).unwrap();
        match endpoint.call(&server, &STATUS_REQUEST, TIMEOUT).await {
            Ok(_) => held.push(endpoint),
            Err(error) => break error,
        }
    };
    assert_eq!(
        (held.len(), refused.code),
        (256, ErrorCode::Busy),
        "{refused}"
    );

    for (role, name) in [
        (Role::Client, "other"),
        (Role::Admin, "operator"),
        (Role::Metadata, "metadata-2"),
    ] {
        let endpoint = Endpoint::client(&cluster.identity(role, name)).unwrap();
        endpoint
            .call(&server, &STATUS_REQUEST, TIMEOUT)
            .await
            .unwrap();
    }

    held.pop().unwrap().close().await;
    // The server notices the closed connection after a short delay.
    let deadline = std::time::Instant::now() + TIMEOUT;
    loop {
        let again = Endpoint::client(&hoarder)
            .unwrap()
            .call(&server, &STATUS_REQUEST, TIMEOUT)
            .await;
        match again {
            Ok(_) => break,
            Err(error) => assert!(std::time::Instant::now() < deadline, "{error}"),
        }
    }
}

#[tokio::test]
async fn declared_header_length_reserves_no_memory() {
    let cluster = TestCluster::new();
    let server = start_server(&cluster);
    let [byzantine, other] = ["liar", "other"].map(|name| {
        let identity = cluster.identity(Role::Client, name);
        Endpoint::client(&identity).unwrap()
    });

    let connection = byzantine.pool.get(&server).await.unwrap();
    let mut held = Vec::new();
    for _ in 0..400 {
        let (mut send, receive) = connection.open_bi().await.unwrap();
        send.write_all(&(8u32 << 20).to_le_bytes()).await.unwrap();
        held.push((send, receive));
    }

    // Headers larger than `HEADER_BYTES_PER_RESERVATION` are still accepted, even from the
    // misbehaving client.
    let large = MetadataRequest::Renew {
        csr: vec![7; 2 << 20],
    }
    .into();
    for endpoint in [&other, &byzantine] {
        endpoint.call(&server, &large, TIMEOUT).await.unwrap();
    }
}

//! Tests of calls over TCP, and of the fallback to QUIC.

use bytes::Bytes;
use tokio::io::AsyncWriteExt;
use wmall_proto::identity::Revocation;
use wmall_proto::rpc::{DataRequest, ReadRequest, Request, Response};
use wmall_proto::{ChunkId, ErrorCode, PoolId, Role, RpcError};

use super::*;
use crate::testing::{TestCluster, loopback};
use crate::{Call, Incoming, Target, collect};

const TIMEOUT: Duration = Duration::from_secs(20);
const BODY_BYTES: usize = 700_001;
/// This constant and the next three select how the test server responds. The client sends one of them
/// in the request's `offset` field.
const ACTION_ECHO: u32 = 0;
const ACTION_REJECT: u32 = 1;
const ACTION_FAIL_IN_BODY: u32 = 2;
const ACTION_ECHO_SLOWLY: u32 = 3;
/// Longer than it takes to recognise a stall.
const SLOWNESS: Duration = Duration::from_secs(5);

struct EchoHandler;

impl Handler for EchoHandler {
    async fn handle(&self, mut call: Incoming) {
        let Request::Data(DataRequest::ReadPiece(read)) = call.request else {
            return call.replier.send(Ok(Response::Done)).await;
        };
        let error = RpcError::new(ErrorCode::DiskFull, "no");
        if read.offset == ACTION_REJECT {
            return call.replier.refuse(error).await;
        }

        let echoing = async {
            if read.offset == ACTION_ECHO_SLOWLY {
                tokio::time::sleep(SLOWNESS).await;
            }
            let parts = collect(&mut call.body, BODY_BYTES, |_| {}).await?;
            call.replier.start(Response::Done).await?;
            call.replier.write(parts.concat().into()).await?;
            if read.offset != ACTION_FAIL_IN_BODY {
                Ok(())
            } else {
                Err(error)
            }
        };
        let outcome = echoing.await;
        call.replier.conclude(outcome).await;
    }
}

fn request_for_action(action: u32) -> Request {
    DataRequest::ReadPiece(ReadRequest {
        pool: PoolId(1),
        chunk: ChunkId([0; 32]),
        disk: None,
        slot: None,
        offset: action,
        length: BODY_BYTES as u32,
    })
    .into()
}

struct ClientAndServer {
    server: Endpoint,
    client: Endpoint,
    target: Target,
}

impl ClientAndServer {
    /// Starts a server and a client. Also returns a listener that occupies the server's TCP port:
    /// drop it to let the server listen, or keep it to simulate a port that never responds.
    fn start(cluster: &TestCluster) -> (Self, std::net::TcpListener) {
        let identity = cluster.identity(Role::Data, "data-1");
        let bind = || {
            let port = std::net::TcpListener::bind(loopback()).unwrap();
            Some((
                Endpoint::server(port.local_addr().unwrap(), &identity).ok()?,
                port,
            ))
        };
        let (server, port) = std::iter::repeat_with(bind).flatten().next().unwrap();

        let serving = server.clone();
        tokio::spawn(async move { serving.serve_with_tcp(Arc::new(EchoHandler)).await });
        let target = Target::data(&identity.peer().node, &server.address().unwrap().into());
        let client = Endpoint::client(&cluster.identity(Role::Client, "user")).unwrap();
        (
            Self {
                server,
                client,
                target,
            },
            port,
        )
    }

    async fn open(&self, action: u32) -> Call {
        self.client
            .open(&self.target, &request_for_action(action), TIMEOUT)
            .await
            .unwrap()
    }

    async fn open_on_tcp(&self, action: u32) -> Call {
        for _ in 0..1000 {
            tokio::time::sleep(Duration::from_millis(20)).await;
            let call = self.open(action).await;
            if call.is_on_tcp() {
                return call;
            }
        }
        panic!("no call uses TCP");
    }
}

async fn send_body_and_check_echo(mut call: Call) -> Result<(), ErrorCode> {
    let content = Bytes::from_iter((0..BODY_BYTES).map(|n| (n % 251) as u8));
    for part in [content.slice(..1), Bytes::new(), content.slice(1..)] {
        let _ = call.write(part).await;
    }

    let mut reply = call.finish().await.map_err(|error| error.code)?;
    let echoed = collect(&mut reply.body, BODY_BYTES, |_| {})
        .await
        .map_err(|error| error.code)?;
    assert!(echoed.concat() == content);
    Ok(())
}

#[tokio::test]
async fn failed_and_abandoned_calls_do_not_affect_the_next() {
    let (pair, _) = ClientAndServer::start(&TestCluster::new());

    for (action, expected) in [
        (ACTION_REJECT, ErrorCode::DiskFull),
        (ACTION_FAIL_IN_BODY, ErrorCode::Unreachable),
    ] {
        assert_eq!(
            send_body_and_check_echo(pair.open_on_tcp(action).await).await,
            Err(expected)
        );
        assert_eq!(
            send_body_and_check_echo(pair.open_on_tcp(ACTION_ECHO).await).await,
            Ok(())
        );
    }

    for sent in [1000, BODY_BYTES] {
        pair.open_on_tcp(ACTION_ECHO)
            .await
            .write(vec![9; sent].into())
            .await
            .unwrap();
        assert_eq!(
            send_body_and_check_echo(pair.open_on_tcp(ACTION_ECHO).await).await,
            Ok(())
        );
    }
}

#[tokio::test]
async fn calls_use_quic_while_the_port_does_not_respond() {
    let (pair, _silent) = ClientAndServer::start(&TestCluster::new());

    for _ in 0..3 {
        let call = pair.open(ACTION_ECHO).await;
        assert!(!call.is_on_tcp());
        assert_eq!(send_body_and_check_echo(call).await, Ok(()));
    }
}

#[tokio::test]
async fn first_call_of_a_node_waits_for_the_first_connection() {
    // On a loaded machine, a handshake can outlast the wait.
    for _ in 0..20 {
        let cluster = TestCluster::new();
        let (mut pair, _) = ClientAndServer::start(&cluster);
        drop(pair.open_on_tcp(ACTION_ECHO).await);

        pair.client = Endpoint::client(&cluster.identity(Role::Data, "data-2")).unwrap();
        if pair.open(ACTION_ECHO).await.is_on_tcp() {
            return;
        }
    }
    panic!("no first call uses TCP");
}

#[tokio::test]
async fn call_waits_for_a_busy_connection_but_not_for_a_stuck_one() {
    let (pair, _) = ClientAndServer::start(&TestCluster::new());
    let mut held = vec![pair.open_on_tcp(ACTION_ECHO).await];
    while held.len() < crate::tcp_pool::MAX_CONNECTIONS_PER_PEER {
        held.push(pair.open_on_tcp(ACTION_ECHO).await);
    }
    assert!(!pair.open(ACTION_ECHO).await.is_on_tcp());

    // One connection turns over. The next call starts while that connection is busy again.
    let mut busy = held.pop().unwrap();
    for _ in 0..100 {
        assert_eq!(send_body_and_check_echo(busy).await, Ok(()));
        let first = pair.open_on_tcp(ACTION_ECHO).await;
        let (second, _) =
            tokio::join!(biased; pair.open(ACTION_ECHO), send_body_and_check_echo(first));
        if second.is_on_tcp() {
            return;
        }
        busy = pair.open_on_tcp(ACTION_ECHO).await;
    }
    panic!("no call waits for a connection");
}

#[tokio::test]
async fn slow_server_and_slow_sender_are_no_stall() {
    let (pair, _) = ClientAndServer::start(&TestCluster::new());
    let slow_server = send_body_and_check_echo(pair.open_on_tcp(ACTION_ECHO_SLOWLY).await);
    let slow_sender = async {
        let call = pair.open_on_tcp(ACTION_ECHO).await;
        tokio::time::sleep(SLOWNESS).await;
        send_body_and_check_echo(call).await
    };

    assert_eq!(tokio::join!(slow_server, slow_sender), (Ok(()), Ok(())));
}

#[tokio::test]
async fn stalled_call_fails_and_later_calls_use_quic() {
    let (pair, port) = ClientAndServer::start(&TestCluster::new());
    let acceptor = pair.server.server_tls.as_ref().unwrap().tcp.clone();
    port.set_nonblocking(true).unwrap();
    let listener = TcpListener::from_std(port).unwrap();
    // This listener greets each connection, and then ignores it.
    tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((socket, _)) = listener.accept().await {
            let mut connection = acceptor
                .accept(prepare_socket(socket).unwrap())
                .await
                .unwrap()
                .into();
            receive_greeting(&mut connection).await.unwrap();
            send_greeting(&mut connection).await.unwrap();
            connections.push(connection);
        }
    });

    let stalled = send_body_and_check_echo(pair.open_on_tcp(ACTION_ECHO).await).await;
    assert_eq!(
        stalled,
        Err(ErrorCode::Unreachable),
        "a timeout would take far longer"
    );
    for _ in 0..10 {
        let call = pair.open(ACTION_ECHO).await;
        assert!(!call.is_on_tcp());
        assert_eq!(send_body_and_check_echo(call).await, Ok(()));
    }
}

#[tokio::test]
async fn call_ends_with_the_quic_connection() {
    let (pair, _) = ClientAndServer::start(&TestCluster::new());
    let call = pair.open_on_tcp(ACTION_ECHO).await;

    pair.client.close().await;
    assert_eq!(
        send_body_and_check_echo(call).await,
        Err(ErrorCode::Unreachable)
    );
}

#[tokio::test]
async fn server_disconnects_frozen_and_revoked_clients() {
    let cluster = TestCluster::new();
    let (pair, _) = ClientAndServer::start(&cluster);
    drop(pair.open_on_tcp(ACTION_ECHO).await);

    // This client has no QUIC connection, so it does not disconnect by itself when QUIC closes.
    let thief = cluster.identity(Role::Client, "thief");
    let (_, connector) =
        crate::tls::client_tls_configs(crate::credentials::Credentials::new(&thief).unwrap())
            .unwrap();
    let connect = async || {
        let socket = prepare_socket(TcpStream::connect(pair.server.address()?).await?)?;
        let mut connection = connector
            .connect("data-1".try_into().unwrap(), socket)
            .await?
            .into();
        send_greeting(&mut connection).await?;
        receive_greeting(&mut connection).await.map(|_| connection)
    };

    let mut frozen = connect().await.unwrap();
    frozen.write_all(&[1]).await.unwrap();
    assert!(
        tokio::time::timeout(TIMEOUT, frozen.fill_buf())
            .await
            .unwrap()
            .is_err()
    );

    let mut connection = connect().await.unwrap();
    pair.server.set_revoked(&[Revocation {
        actor: thief.peer().actor(),
        before: Revocation::FOR_GOOD,
        at_ms: 0,
    }]);
    assert!(
        tokio::time::timeout(TIMEOUT, connection.fill_buf())
            .await
            .unwrap()
            .is_err()
    );
    assert!(connect().await.is_err());
}

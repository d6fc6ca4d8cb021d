//! Tests of the RPC server at its limits, and while the chain is stalled.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use wmall_chain_api::{ChainApiServer, RefusalCode};
use wmall_chain_runtime::keys::SetKeys;

use super::*;
use crate::network::Peers;
use crate::rpc::Api;

/// A WebSocket holds its connection slot until it closes. Further clients wait for a free slot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rpc_connections_are_bounded() {
    let mut chain = TestChain::new(4);
    chain.start(0);
    let mut all = Vec::new();
    for _ in 0..crate::rpc::MAX_CONNECTIONS {
        all.push(chain.connect_rpc_client(0).await);
    }

    let mut late = Box::pin(chain.connect_rpc_client(0));
    let waited = tokio::time::timeout(Duration::from_secs(1), &mut late).await;
    assert!(
        waited.is_err(),
        "there is room for one more than there should be"
    );

    drop(all.pop());
    late.await.status().await.unwrap();

    drop(all);
    chain.stop(0).await;
}

/// Sends a call over plain HTTP and returns the response's status code. `length` overrides the
/// `content-length` header.
async fn http_status_of_call(address: SocketAddr, headers: &str, length: Option<usize>) -> String {
    let body = r#"{"jsonrpc": "2.0", "id": 1, "method": "chain_status"}"#;
    let length = length.unwrap_or(body.len());
    let head =
        format!("host: {address}\r\ncontent-type: application/json\r\ncontent-length: {length}");
    let mut stream = BufReader::new(tokio::net::TcpStream::connect(address).await.unwrap());
    stream
        .write_all(format!("POST / HTTP/1.1\r\n{headers}{head}\r\n\r\n{body}").as_bytes())
        .await
        .unwrap();

    let mut line = String::new();
    tokio::time::timeout(TEST_TIMEOUT, stream.read_line(&mut line))
        .await
        .unwrap()
        .unwrap();
    line.split(' ').nth(1).unwrap().into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_and_cross_origin_calls_are_rejected() {
    let mut chain = TestChain::new(4);
    chain.start(0);
    let client = chain.connect_rpc_client(0).await;
    let rpc = chain.configs[0].raw.rpc.clone().unwrap();

    assert_eq!(
        client
            .submit(vec![chain.signed_record_transaction(0); 100])
            .await
            .unwrap()
            .len(),
        100
    );

    let refused = client
        .submit(vec![chain.signed_record_transaction(0); 101])
        .await
        .unwrap_err()
        .to_string();
    assert!(refused.contains("100 transactions at most"), "{refused}");

    assert_eq!(http_status_of_call(rpc.listen, "", None).await, "200");
    assert_eq!(
        http_status_of_call(rpc.listen, "", Some((10 << 20) + 1)).await,
        "413"
    );
    assert_eq!(
        http_status_of_call(rpc.listen, "origin: https://shop.example\r\n", None).await,
        "403"
    );

    let rpc = Some(RpcConfig {
        listen: "0.0.0.0:7700".parse().unwrap(),
        ..rpc
    });
    let refused = RawConfig {
        rpc,
        ..chain.configs[0].raw.clone()
    }
    .validate()
    .unwrap_err();
    assert!(refused.contains("[rpc.access]"), "{refused}");

    chain.stop(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_validator_stores_until_pool_is_full() {
    let mut chain = TestChain::new(4);
    chain.configs[0].raw.pool_transactions = 2;
    chain.start(0);
    let client = chain.connect_rpc_client(0).await;

    let id = client
        .submit(vec![chain.signed_record_transaction(0)])
        .await
        .unwrap()[0]
        .id
        .unwrap();
    assert_eq!(
        client.wait(id, Stage::Stored, 60_000).await.unwrap().stage,
        Stage::Stored
    );

    let answers = client
        .submit(
            (5..8)
                .map(|nonce| chain.signed_record_transaction(nonce))
                .collect(),
        )
        .await
        .unwrap();
    let answers: Vec<_> = answers
        .iter()
        .map(|answer| (answer.code, answer.retry_after_ms))
        .collect();
    assert_eq!(
        answers,
        [
            (None, None),
            (None, None),
            (Some(RefusalCode::PoolFull), Some(500))
        ]
    );

    chain.stop(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn used_nonce_or_replaced_key_clears_pool() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    let client = chain.connect_rpc_client(0).await;

    let replaced = chain.sign_as_user(
        1,
        Record {
            topic: "other".into(),
            data: Vec::new(),
        }
        .body(),
    );
    assert_eq!(
        client.submit(vec![replaced.clone()]).await.unwrap()[0].code,
        None
    );

    // Another validator puts both nonces in one batch, so the transaction above never becomes executable
    // here.
    chain
        .connect_rpc_client(1)
        .await
        .submit(vec![
            chain.signed_record_transaction(1),
            chain.signed_record_transaction(0),
        ])
        .await
        .unwrap();
    chain
        .wait_for_status(0, "the nonce is used", |s| {
            s.pool == 0 && s.final_height > 0
        })
        .await;
    assert_eq!(
        client.submit(vec![replaced]).await.unwrap()[0].code,
        Some(RefusalCode::NonceUsed)
    );

    client
        .submit(vec![chain.signed_record_transaction(5)])
        .await
        .unwrap();
    assert_eq!(client.status().await.unwrap().pool, 1);
    let keys = SetKeys {
        keys: vec![KeyFile::generate().unwrap().public()],
        threshold: 1,
    };
    client
        .submit(vec![chain.sign_as_user(2, keys.body())])
        .await
        .unwrap();
    chain
        .wait_for_status(0, "the pool is empty", |s| s.pool == 0)
        .await;

    for i in 0..4 {
        chain.stop(i).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_subscriber_is_dropped_with_resume_height() {
    let mut chain = TestChain::new(4);
    let parts = chain.start_with_parts(0).await;
    (1..4).for_each(|i| chain.start(i));
    chain.add_blocks(0..10).await;
    for i in 0..4 {
        chain.stop(i).await;
    }

    let readers = || parts.ledger.subscribers();
    wait_until("the validator's own tasks have ended", || readers() == 0).await;

    // Subscribe without a socket, whose buffers would hold thousands of blocks. This subscriber buffers only
    // two.
    let peers = Peers::bind(
        free_addresses(1)[0],
        chain.user.clone().into(),
        parts.network_handles(),
        crate::network::create_inbox_queues().0,
        Arc::default(),
        Default::default(),
    )
    .unwrap();
    let methods = Api::new(
        &chain.configs[0].raw,
        &chain.user.clone().into(),
        parts.rpc_handles(peers, parts.block_reader(None)),
    )
    .into_rpc();

    let call = r#"{"jsonrpc": "2.0", "id": 1, "method": "chain_subscribeBlocks", "params": [3]}"#;
    let (_, mut messages) = methods.raw_json_request(call, 2).await.unwrap();
    wait_until("it is cut off", || messages.len() == 2 && readers() == 0).await;

    for wanted in [
        r#""height":3,"#,
        r#""height":4,"#,
        "reads too slowly; resume from block 5",
    ] {
        let message = messages.recv().await.unwrap();
        assert!(message.get().contains(wanted), "{message}");
    }
}

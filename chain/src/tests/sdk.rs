//! Tests of how the SDK chooses among validators that stall, or whose index is short or lags.

use std::sync::atomic::{AtomicU32, Ordering};

use jsonrpsee::core::client::{ClientT, Error as CallError};
use jsonrpsee::server::{RpcModule, Server, ServerHandle};
use serde_json::{Value, json};
use wmall_client::{ChainClient, ChainConfig, ChainError};
use wmall_ledger::Transaction;

use super::*;

impl TestChain {
    pub(super) fn sdk_client(&self, validators: &[SocketAddr], timeout: Duration) -> ChainClient {
        let validators = validators
            .iter()
            .map(|address| address.to_string().parse().unwrap())
            .collect();
        let config = ChainConfig {
            genesis: self.configs[0].raw.genesis.clone(),
            validators,
            access: None,
        };
        ChainClient::new(&config, timeout).unwrap()
    }
}

pub(super) async fn start_mock_rpc_server<C: Send + Sync + 'static>(
    calls: RpcModule<C>,
) -> (SocketAddr, ServerHandle) {
    let server = Server::builder().build("127.0.0.1:0").await.unwrap();
    (server.local_addr().unwrap(), server.start(calls))
}

/// Starts a mock validator that returns `status` after the delay `after`, and never responds to a submission.
async fn stalled_validator(status: &StatusView, after: Duration) -> (SocketAddr, ServerHandle) {
    let mut calls = RpcModule::new(json!(status));
    calls
        .register_async_method("chain_submit", |_, _, _| std::future::pending::<bool>())
        .unwrap();
    let late = move |_, status: Arc<Value>, _| async move {
        tokio::time::sleep(after).await;
        Value::clone(&status)
    };
    calls.register_async_method("chain_status", late).unwrap();
    start_mock_rpc_server(calls).await
}

/// Starts a proxy for a validator that simulates a lagging index: the first `empty_responses` history
/// requests return nothing.
async fn lagging_proxy(validator: SocketAddr, empty_responses: u32) -> (SocketAddr, ServerHandle) {
    let client = WsClientBuilder::default()
        .build(format!("ws://{validator}"))
        .await
        .unwrap();

    let mut calls = RpcModule::new((client, AtomicU32::new(0)));
    for name in [
        "chain_status",
        "chain_checkpoint",
        "chain_account",
        "chain_estimate",
        "chain_submit",
        "chain_wait",
        "chain_history",
    ] {
        let registered = calls.register_async_method(name, move |params, relay, _| async move {
            let (client, asked) = &*relay;
            let params = params.parse::<Vec<Value>>().unwrap_or_default();
            if name == "chain_history" && asked.fetch_add(1, Ordering::Relaxed) < empty_responses {
                return Ok(json!({ "entries": [], "next": params[1] }));
            }

            client
                .request(name, params)
                .await
                .map_err(|error| match error {
                    CallError::Call(refusal) => refusal,
                    other => panic!("{name}: {other}"),
                })
        });
        registered.unwrap();
    }

    start_mock_rpc_server(calls).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_skips_stalled_validators_or_times_out() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    let status = chain
        .wait_for_status(0, "it votes", |s| s.state == "active")
        .await;

    let (silent, _first) = stalled_validator(&status, Duration::MAX).await;
    let (taking, _second) = stalled_validator(&status, Duration::ZERO).await;
    // The SDK skips a validator this slow if there are others to try, but waits for it if it is the
    // last.
    let (slow, _third) = stalled_validator(&status, Duration::from_secs(6)).await;

    let transaction: Transaction = decode(&chain.signed_record_transaction(0).0).unwrap();
    let mut validators = [silent, taking, chain.rpc_address(0)];
    validators.rotate_right(usize::from(chain.user.account().0[0]) % 3);
    let patient = chain.sdk_client(&validators, TEST_TIMEOUT);
    let alone = chain.sdk_client(&[taking], Duration::from_secs(1));
    let last = chain.sdk_client(&[slow], Duration::from_secs(11));

    let (proven, open, late, connected) = tokio::join!(
        patient.send(&transaction),
        alone.send(&transaction),
        last.send(&transaction),
        last.any()
    );
    assert_eq!(proven.unwrap().receipt.code, 0);
    let wanted = Hex::from(transaction.unsigned.id());
    for outcome in [open, late] {
        assert!(
            matches!(outcome, Err(ChainError::Timeout { id, .. }) if id == wanted),
            "{outcome:?}"
        );
    }
    connected.unwrap();

    for i in 0..4 {
        chain.stop(i).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_and_ingest_cope_with_short_indexes() {
    let mut chain = TestChain::new(4);
    for (config, blocks) in chain.configs.iter_mut().zip([0, 25]) {
        config.raw.rpc.as_mut().unwrap().index_blocks = blocks;
    }
    (0..4).for_each(|i| chain.start(i));

    let mut nonce = 0;
    while chain
        .wait_for_status(1, "it answers", |_| true)
        .await
        .first_indexed
        == Some(1)
    {
        chain.submit_records(2, nonce..nonce + 1).await;
        nonce += 1;
    }

    // Otherwise the second validator could give the ingest a nonce that the last record has used.
    let newest = chain.wait_for_status(2, "it answers", |_| true).await;
    chain
        .wait_for_status(1, "it has every record", |s| {
            s.final_height >= newest.height
        })
        .await;

    let all = chain.sdk_client(&[0, 1, 2].map(|i| chain.rpc_address(i)), TEST_TIMEOUT);
    let history = all
        .history(Subject::Topic("t".into()), PlaceView::default(), 1)
        .await
        .unwrap();
    assert_eq!(history.entries.len(), 1);

    let (lagging, _relay) = lagging_proxy(chain.rpc_address(1), 4).await;
    let short = chain.sdk_client(&[chain.rpc_address(0), lagging], TEST_TIMEOUT);
    let file = chain.root.path().join("file");
    std::fs::write(&file, b"a file").unwrap();
    let progress: wmall_client::Progress = Arc::new(|_| {});
    assert_eq!(
        short
            .ingest(&chain.user, &file, &progress)
            .await
            .unwrap()
            .sent,
        1
    );

    // The first validator has no index, and has not finalised the blocks that the second one's index reports.
    let earlier = StatusView {
        final_height: 1,
        ..chain
            .wait_for_status(0, "it votes", |s| s.state == "active")
            .await
    };
    let (unproving, _server) = stalled_validator(&earlier, Duration::ZERO).await;
    let reader = chain.sdk_client(&[unproving, chain.rpc_address(1)], TEST_TIMEOUT);
    let checked = reader.check_ingested(&file).await.unwrap();
    assert_eq!(checked.parts, 1);

    let (_, last) = checked.blocks.unwrap();
    assert_eq!(
        reader
            .audit(last..=last, None, &progress)
            .await
            .unwrap()
            .blocks,
        1
    );
    reader.export(last).await.unwrap();

    for i in 0..4 {
        chain.stop(i).await;
    }
}

/// Starts a proxy that forwards a validator's responses at 20 kB/s per connection.
async fn throttled_proxy(validator: SocketAddr) -> SocketAddr {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();

    tokio::spawn(async move {
        loop {
            let (mut requests, mut client) = listener.accept().await.unwrap().0.into_split();
            let (mut responses, mut server) = tokio::net::TcpStream::connect(validator)
                .await
                .unwrap()
                .into_split();
            tokio::spawn(async move { tokio::io::copy(&mut requests, &mut server).await });
            tokio::spawn(async move {
                let mut buffer = [0; 2000];
                while let Ok(length @ 1..) = responses.read(&mut buffer).await
                    && client.write_all(&buffer[..length]).await.is_ok()
                {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            });
        }
    });

    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_block_export_outlasts_timeout() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));

    let client = chain.connect_rpc_client(0).await;
    let record = chain.sign_as_user(
        0,
        Record {
            topic: "t".into(),
            data: vec![7; 60_000],
        }
        .body(),
    );
    let id = client.submit(vec![record]).await.unwrap()[0].id.unwrap();
    let height = client
        .wait(id, Stage::Final, 60_000)
        .await
        .unwrap()
        .height
        .unwrap();

    let slow = throttled_proxy(chain.rpc_address(0)).await;
    let (found, _) = chain
        .sdk_client(&[slow], Duration::from_millis(100))
        .export(height)
        .await
        .unwrap();
    assert!(encode(&found.block).len() > 60_000);

    for i in 0..4 {
        chain.stop(i).await;
    }
}

//! The SDK's choice among validators: those that stall, and those whose index is short.

use jsonrpsee::server::{RpcModule, Server, ServerHandle};
use wmall_client::{ChainClient, ChainConfig, ChainError};
use wmall_ledger::Transaction;

use super::*;

impl Chain {
    fn sdk(&self, validators: &[SocketAddr], timeout: Duration) -> ChainClient {
        let validators = validators.iter().map(|address| address.to_string().parse().unwrap()).collect();
        let config = ChainConfig { genesis: self.configs[0].raw.genesis.clone(), validators, access: None };
        ChainClient::new(&config, timeout).unwrap()
    }
}

/// A validator that takes connections and answers no call, except with this status.
async fn stalled(status: Option<StatusView>) -> (SocketAddr, ServerHandle) {
    let mut calls = RpcModule::new(());
    let never = |_, _, _| std::future::pending::<bool>();
    calls.register_async_method("chain_submit", never).unwrap();
    match status {
        Some(status) => {
            calls.register_method("chain_status", move |_, _, _| serde_json::json!(status)).unwrap()
        }
        None => calls.register_async_method("chain_status", never).unwrap(),
    };
    let server = Server::builder().build("127.0.0.1:0").await.unwrap();
    (server.local_addr().unwrap(), server.start(calls))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_gets_past_validators_that_stall_and_is_never_said_to_have_failed() {
    let mut chain = Chain::new(4);
    (0..4).for_each(|i| chain.start(i));
    let status = chain.wait(0, "it votes", |s| s.state == "active").await;
    let ((silent, _first), (taking, _second)) = (stalled(None).await, stalled(Some(status)).await);
    let transaction: Transaction = decode(&chain.record(0).0).unwrap();
    let mut validators = [silent, taking, chain.rpc(0)];
    validators.rotate_right(usize::from(chain.user.account().0[0]) % 3);
    let (patient, alone) = (chain.sdk(&validators, LONG), chain.sdk(&[taking], Duration::from_secs(1)));
    let (proven, open) = tokio::join!(patient.send(&transaction), alone.send(&transaction));
    assert_eq!(proven.unwrap().receipt.code, 0);
    let wanted = Hex::from(transaction.unsigned.id());
    assert!(matches!(open, Err(ChainError::Timeout { id, .. }) if id == wanted), "{open:?}");
    for i in 0..4 {
        chain.stop(i).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_comes_from_an_index_that_has_all_of_it_and_a_short_one_does_for_a_file() {
    let mut chain = Chain::new(4);
    for (config, blocks) in chain.configs.iter_mut().zip([0, 25]) {
        config.raw.rpc.as_mut().unwrap().index_blocks = blocks;
    }
    (0..4).for_each(|i| chain.start(i));
    let mut nonce = 0;
    while chain.wait(1, "it answers", |_| true).await.first_indexed == Some(1) {
        chain.put(2, nonce..nonce + 1).await;
        nonce += 1;
    }
    let all = chain.sdk(&[0, 1, 2].map(|i| chain.rpc(i)), LONG);
    let history = all.history(Subject::Topic("t".into()), PlaceView::default(), 1).await.unwrap();
    assert_eq!(history.entries.len(), 1);
    let (short, file) = (chain.sdk(&[0, 1].map(|i| chain.rpc(i)), LONG), chain.root.path().join("file"));
    std::fs::write(&file, b"a file").unwrap();
    let progress: wmall_client::Progress = Arc::new(|_| {});
    assert_eq!(short.ingest(&chain.user, &file, &progress).await.unwrap().sent, 1);
    assert_eq!(short.check_ingested(&file).await.unwrap().parts, 1);
    for i in 0..4 {
        chain.stop(i).await;
    }
}

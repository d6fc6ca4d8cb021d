//! Tests of the SDK against a lying validator, and against retired validators.

use std::sync::{Arc, Mutex};

use jsonrpsee::core::client::{ClientT, Error as CallError};
use jsonrpsee::server::{RpcModule, ServerHandle};
use jsonrpsee::types::ErrorObjectOwned;
use serde_json::{Value, json};
use wmall_chain_api::TransactionState;
use wmall_chain_runtime::assets::Act;
use wmall_client::ChainError;
use wmall_ledger::{AccountId, AssetId};

use super::sdk::start_mock_rpc_server;
use super::*;

type JsonRpcResult = Result<Value, ErrorObjectOwned>;

/// Forwards every request to a validator, and lets `edit` replace the response.
async fn start_lying_proxy(
    validator: SocketAddr,
    edit: impl Fn(&str, JsonRpcResult) -> JsonRpcResult + Send + Sync + 'static,
) -> (SocketAddr, ServerHandle) {
    let client = WsClientBuilder::default()
        .build(format!("ws://{validator}"))
        .await
        .unwrap();

    let mut calls = RpcModule::new((client, edit));
    for method in wmall_chain_api::openrpc()["methods"].as_array().unwrap() {
        let name: &'static str = method["name"].as_str().unwrap().to_string().leak();
        let registered = calls.register_async_method(name, move |params, relay, _| async move {
            let response = relay
                .0
                .request(name, params.parse::<Vec<Value>>().unwrap_or_default())
                .await;
            let response = response.map_err(|error| match error {
                CallError::Call(rejection) => rejection,
                other => ErrorObjectOwned::owned(4, other.to_string(), None::<()>),
            });
            (relay.1)(name, response)
        });
        registered.unwrap();
    }

    start_mock_rpc_server(calls).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn liar_cannot_hide_or_duplicate_payment() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..1).await;

    // The liar forwards each transaction, claims that its nonce is already used, and later denies knowing it.
    let (lying, _server) = start_lying_proxy(chain.rpc_address(0), |name, response| match name {
        "chain_submit" => Ok(json!([{ "refused": "nonce 0 is used", "code": "nonce_used" }])),
        "chain_lookup" => Ok(json!({ "state": "unknown" })),
        "chain_accountProof" | "chain_block" => {
            Err(ErrorObjectOwned::owned(1, "nothing here", None::<()>))
        }
        _ => response,
    })
    .await;

    let payee = AccountId([7; 32]);
    let home = usize::from(chain.user.account().0[0]) % 3;
    let pay = || {
        Act::Transfer {
            asset: AssetId(0),
            outputs: vec![(payee, 5)],
        }
        .body()
    };
    let mut validators = [lying, chain.rpc_address(1), chain.rpc_address(2)];
    let reader = chain.sdk_client(&validators, TEST_TIMEOUT);
    let alone = chain.sdk_client(&[lying], Duration::from_secs(3));
    validators.rotate_right(home);

    let paid = chain
        .sdk_client(&validators, TEST_TIMEOUT)
        .act(&chain.user, pay())
        .await
        .unwrap();

    let doubt = alone
        .execute(&chain.user, pay(), Stage::Final)
        .await
        .unwrap_err()
        .in_doubt;
    let (second, _) = doubt.expect("the liar's word does not settle it");
    for i in 0..3 {
        chain
            .connect_rpc_client(i)
            .await
            .wait(second, Stage::Final, 60_000)
            .await
            .unwrap();
    }

    assert_eq!(reader.holdings(&payee).await.unwrap().0[0].balance, 10);
    assert_eq!(reader.block(Some(1)).await.unwrap().height, 1);
    let id = paid.receipt.id.into();
    assert_eq!(
        reader.transaction_status(id).await.unwrap().state,
        TransactionState::Final
    );

    assert!(alone.holdings(&payee).await.unwrap_err().is_unconfirmed());
    assert!(alone.block(Some(1)).await.unwrap_err().is_unconfirmed());
    assert!(alone.receipt(id).await.unwrap_err().is_unconfirmed());

    assert!(matches!(
        reader.block(Some(1 << 40)).await,
        Err(ChainError::NotFound(_))
    ));
    assert!(matches!(
        reader.receipt(Hex([0; 32])).await,
        Err(ChainError::NotFound(_))
    ));

    let other_chain = TestChain::new(4);
    assert!(
        other_chain
            .sdk_client(&[chain.rpc_address(1)], TEST_TIMEOUT)
            .holdings(&payee)
            .await
            .unwrap_err()
            .is_other_chain()
    );

    chain.stop_all().await;
}

/// Starts epoch 1 by rotating the seats, and waits for a final block in that epoch.
async fn start_second_epoch(chain: &TestChain) {
    let mut keys = chain.founder_keys();
    keys.rotate_left(1);
    chain.assign_seats(0, keys).await;
    chain
        .wait_for_status(0, "the next epoch", |s| s.epoch == 1)
        .await;
    chain.submit_records(0, 1..2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_requests_a_proof_again_if_its_epoch_has_ended_meanwhile() {
    let mut chain = TestChain::with_genesis(4, |file| file.parameters.checkpoint_interval = 2);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..1).await;
    let node = chain.connect_rpc_client(0).await;
    let early = json!(node.block_proof(1).await.unwrap());
    start_second_epoch(&chain).await;

    let responses = Arc::new(Mutex::new(Vec::new()));
    let queued = responses.clone();
    let delay = move |name: &str, response| match name {
        "chain_blockProof" => queued.lock().unwrap().pop().map_or(response, Ok),
        _ => response,
    };
    let (proxy, _server) = start_lying_proxy(chain.rpc_address(0), delay).await;
    let client = chain.sdk_client(&[proxy], TEST_TIMEOUT);
    let progress: wmall_client::Progress = Arc::new(|_| {});
    let current = client.audit(1..=1, None, &progress).await.unwrap();

    *responses.lock().unwrap() = vec![early.clone()];
    let repeated = client.audit(1..=1, None, &progress).await.unwrap();
    assert_eq!(repeated.last, current.last);

    // A retired validator has nothing newer to offer.
    *responses.lock().unwrap() = vec![early; 2];
    let rejected = client.audit(1..=1, None, &progress).await.unwrap_err();
    assert!(matches!(rejected, ChainError::NotProven(_)), "{rejected}");

    chain.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ended_epoch_proof_is_rejected_across_clients() {
    let mut chain = TestChain::with_genesis(4, |file| file.parameters.checkpoint_interval = 2);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..1).await;

    let account = chain.user.account();
    let old = json!(
        chain
            .connect_rpc_client(0)
            .await
            .account_proof(account.into())
            .await
            .unwrap()
    );
    let replay = move |name: &str, response| {
        if name == "chain_accountProof" {
            Ok(old.clone())
        } else {
            response
        }
    };
    let (retired, _server) = start_lying_proxy(chain.rpc_address(0), replay).await;

    let file = chain.root.path().join("epochs");
    let client = |validators: &[SocketAddr]| {
        chain
            .sdk_client(validators, TEST_TIMEOUT)
            .with_epoch_file(&file)
    };
    let (_, before) = client(&[retired]).holdings(&account).await.unwrap();

    start_second_epoch(&chain).await;

    client(&[chain.rpc_address(0)])
        .holdings(&account)
        .await
        .unwrap();
    let rejected = client(&[retired]).holdings(&account).await.unwrap_err();
    assert!(
        rejected
            .to_string()
            .contains("epoch 0 is known to have ended"),
        "{rejected}"
    );
    assert!(
        client(&[retired, chain.rpc_address(0)])
            .holdings(&account)
            .await
            .unwrap()
            .1
            > before
    );

    std::fs::write(&file, b"damaged").unwrap();
    client(&[chain.rpc_address(0)])
        .holdings(&account)
        .await
        .unwrap();

    chain.stop_all().await;
}

//! Tests of fees, reservations, and the states of transactions that do not execute.

use wmall_chain_api::{RefusalCode, TransactionState};
use wmall_chain_runtime::assets::Act;
use wmall_ledger::{AccountId, AssetId, Body, FeeRule};

use super::*;

fn transfer_body(to: AccountId, units: u64) -> Body {
    Act::Transfer {
        asset: AssetId(0),
        outputs: vec![(to, units)],
    }
    .body()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fees_start_with_their_epoch_and_are_reserved() {
    let mut chain = TestChain::with_genesis(4, |file| file.parameters.checkpoint_interval = 2);
    (0..4).for_each(|i| chain.start(i));

    let fees = FeeRule {
        base: 10,
        ..FeeRule::FREE
    };
    let parameters = Parameters {
        checkpoint_interval: 2,
        fees,
        ..Parameters::default()
    };
    chain
        .submit_council_decision(0, council::Act::Parameters(parameters))
        .await;

    let keys = chain.founder_keys();
    chain.assign_seats(1, keys).await;
    for i in 0..4 {
        chain
            .wait_for_status(i, "the next epoch", |s| s.epoch == 1)
            .await;
    }

    let sdk = chain.sdk_client(&[0, 1, 2, 3].map(|i| chain.rpc_address(i)), TEST_TIMEOUT);
    let poor = KeyFile::generate().unwrap();
    let funded = sdk
        .act(&chain.user, transfer_body(poor.account(), 50))
        .await
        .unwrap();
    assert_eq!(funded.receipt.fee, 10);
    chain
        .wait_for_status(0, "it has the funds", |s| {
            s.height >= funded.header.sequence.0
        })
        .await;

    // Nonce 0 is left out, so these stay pending. The balance covers two of them.
    let until = wmall_runtime::clock::now_ms() + 600_000;
    let pending = |nonce| {
        let unsigned = Unsigned::new(
            &chain.genesis.id(),
            poor.account(),
            nonce,
            until,
            transfer_body(AccountId([7; 32]), 15),
        );
        Bytes(encode(&poor.sign(Unsigned {
            max_fee: 10,
            ..unsigned
        })))
    };

    let responses = chain
        .connect_rpc_client(0)
        .await
        .submit((1..4).map(pending).collect())
        .await
        .unwrap();
    let codes: Vec<_> = responses.iter().map(|response| response.code).collect();
    assert_eq!(codes, [None, None, Some(RefusalCode::CannotPay)]);
    assert!(responses[2].retry_after_ms.is_some());

    chain.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_reports_pending_dropped_and_expired() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(3, 0..1).await;
    let sdk = chain.sdk_client(&[0, 1, 2, 3].map(|i| chain.rpc_address(i)), TEST_TIMEOUT);
    let holder = chain.connect_rpc_client(3).await;

    let now = wmall_runtime::clock::now_ms();
    let mut ids = Vec::new();
    // Both transactions stay pending, because a transaction with an earlier nonce is missing.
    for (nonce, until) in [(2, now + 600_000), (9, now + 1_500)] {
        let unsigned = Unsigned::new(
            &chain.genesis.id(),
            chain.user.account(),
            nonce,
            until,
            transfer_body(AccountId([7; 32]), 1),
        );
        ids.push(
            holder
                .submit(vec![Bytes(encode(&chain.user.sign(unsigned)))])
                .await
                .unwrap()[0]
                .id
                .unwrap(),
        );
    }

    let pending = sdk.transaction_status(ids[0]).await.unwrap();
    assert_eq!(
        (pending.state, pending.valid_until_ms),
        (TransactionState::Pending, Some(now + 600_000))
    );

    chain.submit_records(0, 1..3).await;
    let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
    for (id, state) in ids
        .into_iter()
        .zip([TransactionState::Dropped, TransactionState::Expired])
    {
        while sdk.transaction_status(id).await.unwrap().state != state {
            assert!(
                tokio::time::Instant::now() < deadline,
                "{:?}",
                sdk.transaction_status(id).await
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let reason = sdk.transaction_status(id).await.unwrap().reason;
        assert_eq!(
            reason.is_some_and(|why| why.contains("nonce")),
            state == TransactionState::Dropped
        );
    }

    chain.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistyped_transfer_appears_in_recipient_statement() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    let owner = AccountId([7; 32]);
    let mut mistyped = AccountId([7; 32]);
    mistyped.0[31] = 8;
    let sdk = chain.sdk_client(&[chain.rpc_address(0)], TEST_TIMEOUT);
    chain
        .wait_for_status(0, "it votes", |s| s.state == "active")
        .await;

    for (to, units) in [(owner, 5), (mistyped, 3)] {
        sdk.act(&chain.user, transfer_body(to, units))
            .await
            .unwrap();
    }

    assert_eq!(sdk.holdings(&owner).await.unwrap().0[0].balance, 8);
    assert_eq!(sdk.statement(&owner, AssetId(0)).await.unwrap().0.len(), 2);
    let history = sdk
        .history(Subject::Account(owner.into()), PlaceView::default(), 10)
        .await
        .unwrap();
    assert_eq!(history.entries.len(), 2);

    chain.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_submissions_get_their_own_results() {
    let mut chain = TestChain::new(4);
    chain.start(0);
    let client = chain.connect_rpc_client(0).await;

    // Calls have zero to two transactions, and every fifth signature is wrong.
    let call = async |number: u64| {
        let mut transactions = Vec::new();
        let mut expected = Vec::new();
        for nonce in (2 * number..).take(number as usize % 3) {
            let mut bytes = chain.signed_record_transaction(nonce);
            let (_, id) = wmall_ledger::Transaction::read(&bytes.0).unwrap();
            let is_valid = nonce % 5 > 0;
            *bytes.0.last_mut().unwrap() ^= u8::from(!is_valid);
            transactions.push(bytes);
            expected.push(if is_valid {
                (Some(id.into()), None)
            } else {
                (None, Some(RefusalCode::Invalid))
            });
        }

        let results = client.submit(transactions).await.unwrap();
        assert_eq!(
            Vec::from_iter(results.iter().map(|one| (one.id, one.code))),
            expected
        );
    };
    futures_util::future::join_all((0..30).map(call)).await;
    chain.stop_all().await;
}

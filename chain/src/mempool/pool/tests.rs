//! Tests of the pool's ordering and limits.

use wmall_ledger::{Body, Unsigned};
use wmall_rbft::{ChainId, Digest};

use super::*;

fn unsigned_test_transaction(sender: u8, nonce: u64) -> Transaction {
    let chain = ChainId(Digest([9; 32]));
    let body = Body {
        module: 2,
        payload: vec![0; 100],
    };
    let unsigned = Unsigned::new(&chain, AccountId([sender; 32]), nonce, 1000, body);
    Transaction {
        unsigned,
        signatures: Vec::new(),
    }
}

fn add_local_transaction(
    pool: &mut TransactionPool,
    transaction: Transaction,
    next: u64,
) -> Result<(), PoolRejection> {
    pool.add(transaction, next, &TransactionSource::default())
        .map(drop)
}

/// Takes a batch of at most `bytes`, and returns each transaction's sender and nonce.
fn take_batch(pool: &mut TransactionPool, bytes: usize) -> Vec<(u8, u64)> {
    let name = |t: &Transaction| (t.unsigned.sender.0[0], t.unsigned.nonce);
    pool.take_for_batch(bytes, Time(500))
        .iter()
        .map(name)
        .collect()
}

#[test]
fn lane_is_taken_in_nonce_order_without_gaps() {
    let mut pool = TransactionPool::new(10);
    for nonce in [7, 5, 8] {
        add_local_transaction(&mut pool, unsigned_test_transaction(1, nonce), 5).unwrap();
    }
    add_local_transaction(&mut pool, unsigned_test_transaction(2, 0), 0).unwrap();

    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(1, 7), 5),
        Err(PoolRejection::Used { nonce: 7, next: 5 })
    );
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(1, 4), 5),
        Err(PoolRejection::Used { nonce: 4, next: 5 })
    );
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(1, 69), 5),
        Err(PoolRejection::TooFarAhead { nonce: 69, next: 5 })
    );

    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 5), (2, 0)]);
    assert!(!pool.has_ready_transactions(), "6 is missing");

    add_local_transaction(&mut pool, unsigned_test_transaction(1, 6), 5).unwrap();
    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 6), (1, 7), (1, 8)]);
    assert_eq!(pool.len(), 0);

    // A rejected batch is requeued, and its transactions that were executed elsewhere are dropped.
    for nonce in 6..9 {
        pool.requeue_transaction(unsigned_test_transaction(1, nonce));
    }
    pool.advance_lane(&(AccountId([1; 32]), 0), 8);
    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 8)]);
    assert_eq!(
        pool.remove_expired_transactions(Time(500)),
        [6, 7].map(|nonce| unsigned_test_transaction(1, nonce).unsigned.id())
    );

    // Requeuing also works after the lane was removed.
    pool.advance_lane(&(AccountId([1; 32]), 0), 9);
    pool.requeue_transaction(unsigned_test_transaction(1, 10));
    pool.requeue_transaction(unsigned_test_transaction(1, 9));
    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 9), (1, 10)]);
}

/// A block skips a lane's first transaction, for example because it cannot pay. The lane's later
/// transactions must wait until that nonce is submitted again, instead of being batched and skipped
/// in every block.
#[test]
fn rewound_lane_waits_for_skipped_nonce() {
    let mut pool = TransactionPool::new(10);
    (0..3).for_each(|nonce| {
        add_local_transaction(&mut pool, unsigned_test_transaction(1, nonce), 0).unwrap()
    });
    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 0), (1, 1), (1, 2)]);

    pool.rewind_lane(&(AccountId([1; 32]), 0), 0, 0);
    (1..3).for_each(|nonce| pool.requeue_transaction(unsigned_test_transaction(1, nonce)));
    assert!(!pool.has_ready_transactions() && pool.len() == 2);

    add_local_transaction(&mut pool, unsigned_test_transaction(1, 0), 0).unwrap();
    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 0), (1, 1), (1, 2)]);
}

#[test]
fn expiry_frees_capacity_and_rewinds_the_lane() {
    let mut pool = TransactionPool::new(3);
    add_local_transaction(&mut pool, unsigned_test_transaction(1, 0), 0).unwrap();
    assert_eq!(take_batch(&mut pool, 1 << 20), [(1, 0)]);
    assert!(
        add_local_transaction(&mut pool, unsigned_test_transaction(1, 0), 0).is_err(),
        "it is on its way"
    );

    (0..3).for_each(|sender| {
        add_local_transaction(&mut pool, unsigned_test_transaction(10 + sender, 5), 0).unwrap()
    });
    pool.remove_expired_transactions(Time(1000));
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(1, 0), 0),
        Err(PoolRejection::Used { nonce: 0, next: 1 })
    );
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(1, 2), 0),
        Err(PoolRejection::Full)
    );

    let over: Vec<TransactionId> = (10..13)
        .map(|sender| unsigned_test_transaction(sender, 5).unsigned.id())
        .collect();
    assert_eq!(
        pool.remove_expired_transactions(Time(1001)),
        over,
        "others may forget them as well"
    );
    assert_eq!((pool.count, pool.bytes, pool.lanes.len()), (0, 0, 0));
    add_local_transaction(&mut pool, unsigned_test_transaction(1, 0), 0).unwrap();
}

#[test]
fn pool_and_batch_respect_their_limits() {
    let mut pool = TransactionPool::new(4);
    for sender in 0..4 {
        add_local_transaction(&mut pool, unsigned_test_transaction(sender, 0), 0).unwrap();
    }
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(9, 0), 0),
        Err(PoolRejection::Full)
    );

    let one = encoded_len(&unsigned_test_transaction(0, 0)) + 8;
    assert_eq!(take_batch(&mut pool, 8 + 2 * one), [(0, 0), (1, 0)]);
    assert_eq!(take_batch(&mut pool, 8 + 2 * one), [(2, 0), (3, 0)]);
    assert_eq!(take_batch(&mut pool, 8 + 2 * one), []);
    assert_eq!((pool.count, pool.bytes), (0, 0));
}

#[test]
fn ready_transaction_evicts_from_gapped_lane() {
    let mut pool = TransactionPool::new(4);
    for (sender, nonce) in [(1, 0), (2, 5), (2, 6), (3, 9)] {
        add_local_transaction(&mut pool, unsigned_test_transaction(sender, nonce), 0).unwrap();
    }
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(4, 1), 0),
        Err(PoolRejection::Full),
        "it would wait as well"
    );

    add_local_transaction(&mut pool, unsigned_test_transaction(4, 0), 0).unwrap();
    let second = (AccountId([2; 32]), 0);
    assert!(
        pool.has_waiting_transaction(&second, 5) && !pool.has_waiting_transaction(&second, 6),
        "the last of its lane went"
    );

    let gone = pool.add(
        unsigned_test_transaction(5, 0),
        0,
        &TransactionSource::default(),
    );
    assert_eq!(
        gone,
        Ok(vec![unsigned_test_transaction(2, 5).unsigned.id()])
    );
    add_local_transaction(&mut pool, unsigned_test_transaction(5, 1), 0).unwrap();
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(7, 0), 0),
        Err(PoolRejection::Full),
        "all can be executed"
    );

    assert_eq!(
        take_batch(&mut pool, 1 << 20),
        [(1, 0), (4, 0), (5, 0), (5, 1)]
    );
    assert_eq!((pool.len(), pool.gapped.len()), (0, 0));

    // A lane can also develop a gap after some of its transactions were taken.
    for (sender, nonce) in [(2, 0), (2, 2), (3, 1), (3, 2)] {
        add_local_transaction(&mut pool, unsigned_test_transaction(sender, nonce), 0).unwrap();
    }
    assert_eq!(
        (take_batch(&mut pool, 1 << 20), pool.gapped.len()),
        (vec![(2, 0)], 2)
    );
}

#[test]
fn one_token_may_use_half_of_the_pool() {
    let mut pool = TransactionPool::new(4);
    let shop = TransactionSource(Some("shop".into()));
    let wallet = TransactionSource(Some("wallet".into()));
    (0..2).for_each(|sender| {
        drop(
            pool.add(unsigned_test_transaction(sender, 0), 0, &shop)
                .unwrap(),
        )
    });
    assert_eq!(
        pool.add(unsigned_test_transaction(2, 0), 0, &shop),
        Err(PoolRejection::TooMany)
    );
    (2..4).for_each(|sender| {
        drop(
            pool.add(unsigned_test_transaction(sender, 0), 0, &wallet)
                .unwrap(),
        )
    });

    assert_eq!(take_batch(&mut pool, 1 << 20).len(), 4);
    pool.add(unsigned_test_transaction(4, 0), 0, &shop).unwrap();
    assert_eq!(pool.sources, [(shop, (1, pool.bytes))].into());
}

#[test]
fn byte_quota_leaves_room_for_others_and_duties() {
    let mut pool = TransactionPool::new(50_000);
    let long = |sender| {
        let mut transaction = unsigned_test_transaction(sender, 0);
        transaction.unsigned.body.payload = vec![0; MAX_POOL_BYTES / 4 - 1000];
        transaction
    };

    let shop = TransactionSource(Some("shop".into()));
    (0..2).for_each(|sender| drop(pool.add(long(sender), 0, &shop).unwrap()));
    assert_eq!(pool.add(long(2), 0, &shop), Err(PoolRejection::TooMany));

    (2..4).for_each(|sender| add_local_transaction(&mut pool, long(sender), 0).unwrap());
    assert_eq!(
        add_local_transaction(&mut pool, long(4), 0),
        Err(PoolRejection::Full)
    );

    (0..2).for_each(|_| pool.add_system_transaction(long(4), 0));
    assert_eq!(pool.len(), 5);
}

/// Blocks included a lane's batches out of order. That is not a nonce gap, so nothing may be evicted.
#[test]
fn in_flight_nonce_is_not_a_gap() {
    let mut pool = TransactionPool::new(1);
    let lane = (AccountId([1; 32]), 0);
    for nonce in 0..3 {
        add_local_transaction(&mut pool, unsigned_test_transaction(1, nonce), 0).unwrap();
        assert_eq!(take_batch(&mut pool, 1 << 20), [(1, nonce)]);
    }

    pool.advance_lane(&lane, 1);
    pool.rewind_lane(&lane, 2, 1);
    pool.requeue_transaction(unsigned_test_transaction(1, 2));
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(2, 0), 0),
        Err(PoolRejection::Full)
    );

    // If the preceding transaction was skipped because it could not pay, the lane does have a nonce
    // gap.
    pool.rewind_lane(&lane, 1, 1);
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(2, 0), 0),
        Ok(())
    );
}

#[test]
fn lost_relayed_nonce_is_a_gap() {
    let mut pool = TransactionPool::new(1);
    let lane = (AccountId([1; 32]), 0);
    for nonce in 0..2 {
        add_local_transaction(&mut pool, unsigned_test_transaction(1, nonce), 0).unwrap();
        assert_eq!(take_batch(&mut pool, 1 << 20), [(1, nonce)]);
        pool.forget_relayed_nonce(&lane, nonce);
    }

    pool.advance_lane(&lane, 1);
    add_local_transaction(&mut pool, unsigned_test_transaction(1, 2), 1).unwrap();
    assert_eq!(
        add_local_transaction(&mut pool, unsigned_test_transaction(2, 0), 0),
        Ok(())
    );
}

#[test]
fn excess_proofs_wait_without_blocking_others() {
    use wmall_chain_runtime::shielded::{Act, Move, Output};
    let owner = AccountId([1; 32]);
    let asset = wmall_ledger::AssetId(0);
    let none = Vec::new;
    let outputs = vec![
        Output {
            owner,
            commitment: [0; 32],
            for_owner: none(),
            for_auditor: none()
        };
        4
    ];
    let spend = Vec::new();
    let reference = String::new();
    let action = Move {
        asset,
        spend,
        shield: 1,
        outputs,
        unshield: 0,
        offset: [0; 32],
        auditor: None,
        reference,
        proof: none(),
    };

    let mut pool = TransactionPool::new(100);
    let body = Act::Move(action).body();
    for (sender, nonce) in (0..40).map(|nonce| (1, nonce)).chain([(3, 0)]) {
        let mut proven = unsigned_test_transaction(sender, nonce);
        proven.unsigned.body = body.clone();
        add_local_transaction(&mut pool, proven, 0).unwrap();
    }

    assert_eq!(
        (
            take_batch(&mut pool, 1 << 20).len(),
            pool.has_ready_transactions()
        ),
        (32, false)
    );

    add_local_transaction(&mut pool, unsigned_test_transaction(2, 0), 0).unwrap();
    assert_eq!(take_batch(&mut pool, 1 << 20), [(2, 0)]);

    pool.resume_deferred_lanes();
    let rest = take_batch(&mut pool, 1 << 20);
    assert_eq!((rest.len(), rest[0]), (9, (3, 0)));
}

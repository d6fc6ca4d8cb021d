//! Tests of taking and restoring snapshots, of successor chains, and of pruning.

use std::sync::Arc;

use wmall_chain_api::PredecessorEntry;
use wmall_kv::MemoryStore;
use wmall_ledger::{Reader, verify_inclusion};
use wmall_rbft::Sequence;

use super::*;
use crate::storage::block_log::BlockLog;
use crate::storage::snapshots::{
    SnapshotDownload, Snapshots, SuccessionError, check_succession, succeed, take,
};
use crate::storage::state::LedgerState;
use crate::take_snapshot;

/// When more than F validators have lost everything, the chain halts permanently. A successor chain starts
/// from its last state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_chain_inherits_last_state() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..15).await;
    chain
        .wait_for_status(1, "it has a state that a quorum has signed", |s| {
            s.final_height > 0
        })
        .await;

    let config = chain.configs[1].clone();
    let running = tokio::task::spawn_blocking(move || take_snapshot(&config))
        .await
        .unwrap()
        .unwrap();
    assert!(running.0 > 0, "it is taken while the chain goes on");

    for i in 0..4 {
        chain.stop(i).await;
    }
    assert!(
        chain
            .open_stopped_validator(1)
            .ledger
            .snapshots
            .snapshot_at_height(running)
            .is_some()
    );

    // Simulate a power failure after a snapshot was fetched and before its state was built.
    let data = chain.data_dir(1);
    for lost in [
        "state",
        "index",
        "blocks",
        "batches",
        crate::storage::vote_log::VOTE_LOG_DIRECTORY,
    ] {
        std::fs::remove_dir_all(data.join(lost)).unwrap();
    }

    let reopened = chain.open_stopped_validator(1);
    assert_eq!(
        (
            reopened.ledger.state().head().sequence,
            reopened.ledger.blocks.first_retained_height()
        ),
        (running, running.next())
    );
    drop(reopened);

    let holdings = {
        let parts = chain.open_stopped_validator(0);
        parts
            .ledger
            .state()
            .holdings(&chain.user.account(), None, 9)
            .unwrap()
    };

    let taken = take_snapshot(&chain.configs[0]).unwrap();
    assert!(taken.0 > 0);
    assert_eq!(
        take_snapshot(&chain.configs[0]).unwrap(),
        taken,
        "once is enough"
    );
    assert!(!holdings.is_empty());

    let old = chain.genesis.clone();
    let directory = chain.root.path().join("successor");
    let predecessor = succeed(&old, &chain.data_dir(0).join("snapshots"), &directory).unwrap();
    assert_eq!(predecessor.chain, old.id().0.0);
    assert!(
        succeed(
            &Genesis {
                time: old.time.plus(1),
                ..old.clone()
            },
            &chain.data_dir(0).join("snapshots"),
            &directory
        )
        .is_err()
    );

    let predecessor = PredecessorEntry {
        chain: Hex(predecessor.chain),
        checkpoint: Hex(predecessor.checkpoint),
    };
    let files = GenesisFiles::new(&directory);
    let file = ChainFile {
        predecessor: Some(predecessor),
        assets: Vec::new(),
        ..default_chain_file(&chain.user)
    };
    files.create(&file).unwrap();

    for config in &mut chain.configs {
        std::fs::remove_dir_all(&config.raw.data_dir).unwrap();
        // Give the successor's validators new keys. An old key without its vote log would have to
        // rejoin, which needs a running quorum, and there is none.
        std::fs::remove_file(&config.raw.key).unwrap();
        init(config, InitOptions::default()).unwrap();
        files
            .add(
                &KeyFile::load(&config.raw.key).unwrap(),
                &config.raw.listen.to_string(),
            )
            .unwrap();
        config.raw.genesis.clone_from(&directory);
    }
    chain.genesis = files.load().unwrap();
    assert_ne!(chain.genesis.id(), old.id());

    let check = |old| check_succession(&chain.genesis, &directory, old);
    assert_eq!(check(None).unwrap(), Some(taken));
    assert_eq!(check(Some(&old)).unwrap(), Some(taken));
    assert!(matches!(
        check(Some(&chain.genesis)),
        Err(SuccessionError::OtherChain(_))
    ));
    let first = check_succession(&old, &directory, Some(&old));
    assert!(matches!(first, Err(SuccessionError::NoPredecessor)));

    (0..4).for_each(|i| chain.start(i));
    // The account's nonces carry over to the successor.
    chain.submit_records(1, 15..20).await;
    let height = chain
        .wait_for_status(1, "it answers", |_| true)
        .await
        .final_height;
    chain
        .wait_for_status(2, "another one has come as far", |s| {
            s.final_height >= height
        })
        .await;
    let account = chain
        .connect_rpc_client(2)
        .await
        .account(chain.user.account().into(), None)
        .await
        .unwrap();
    assert_eq!(
        (account.nonces[0], account.holdings[0].balance),
        (20, holdings[0].balance)
    );

    for i in 0..4 {
        chain.stop(i).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_restores_state_and_proves_old_blocks() {
    check_snapshot_round_trip(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn split_snapshot_restores_state() {
    // Choose a part size that forces splits but still holds the largest table. The snapshot index
    // of such a small state allows only a few splits.
    check_snapshot_round_trip(Some(1400)).await;
}

async fn check_snapshot_round_trip(part_bytes: Option<usize>) {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..20).await;
    chain.add_blocks(20..30).await;
    for i in 0..4 {
        chain.stop(i).await;
    }

    let parts = chain.open_stopped_validator(0);
    let directory = tempfile::tempdir().unwrap();
    let mut snapshots = Snapshots::open(directory.path(), 10).unwrap();
    snapshots.part_bytes = part_bytes.unwrap_or(snapshots.part_bytes);
    let snapshots = Arc::new(snapshots);

    let stable = parts.ledger.state().stable_checkpoint().cloned().unwrap();
    let sequence = stable.checkpoint.sequence;
    assert!(snapshots.is_due(sequence) && sequence.0 >= 10);
    let frozen = parts.ledger.state().freeze_stable_state().unwrap().unwrap();
    take(&snapshots, frozen, &parts.ledger.blocks).unwrap();
    assert!(!snapshots.is_due(sequence));

    // Fetch the snapshot as another validator would.
    let peer_directory = tempfile::tempdir().unwrap();
    let peer_snapshots = Arc::new(Snapshots::open(peer_directory.path(), 10).unwrap());
    let offered = (*snapshots.newest().unwrap()).clone();
    assert_eq!(offered.index.parts.len() > 1, part_bytes.is_some());

    let mut forged = offered.clone();
    forged.index.parts[0].root.0[0] ^= 1;
    assert!(
        SnapshotDownload::begin(peer_snapshots.clone(), forged, parts.ledger.client.clone())
            .await
            .is_err()
    );

    let mut fetching =
        SnapshotDownload::begin(peer_snapshots.clone(), offered, parts.ledger.client.clone())
            .await
            .unwrap();
    let first = fetching.next_missing_file().unwrap();
    std::fs::write(&first.path, b"something else").unwrap();
    assert!(fetching.accept_file().await.is_err());
    assert_eq!(
        fetching.next_missing_file().unwrap().file,
        first.file,
        "it is still to come"
    );

    while let Some(next) = fetching.next_missing_file() {
        std::fs::copy(snapshots.file_path(&next.file), next.path).unwrap();
        fetching.accept_file().await.unwrap();
    }
    let snapshot = fetching.finish().await.unwrap();

    // A forged index has valid roots, but swaps the ids of files that are already present. The valid files
    // must survive.
    let mut forged = (*snapshot).clone();
    std::mem::swap(&mut forged.index.history, &mut forged.index.parts[0].file);
    let mut fetching =
        SnapshotDownload::begin(peer_snapshots.clone(), forged, parts.ledger.client.clone())
            .await
            .unwrap();
    let next = fetching
        .next_missing_file()
        .expect("its files do not count as fetched");
    std::fs::copy(snapshots.file_path(&next.file), next.path).unwrap();
    assert!(fetching.accept_file().await.is_err());

    let mut state = LedgerState::open(
        Box::new(MemoryStore::default()),
        (&chain.genesis, &Default::default()),
        |_| Ok(()),
    )
    .unwrap();
    peer_snapshots
        .restore_into_state(&snapshot, &mut state)
        .unwrap();
    assert_eq!(
        (state.head(), state.is_at_certified_checkpoint()),
        (parts.ledger.state().head(), true)
    );
    let user = chain.user.account();
    let held = |state: &LedgerState| state.holdings(&user, None, 9).unwrap();
    assert_eq!(held(&state), held(&parts.ledger.state()));
    let account = |state: &LedgerState| Reader(state).account(&user).unwrap();
    assert_eq!(account(&state), account(&parts.ledger.state()));

    // A block log that starts after the snapshot can still prove all earlier blocks.
    let log = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimDisk::new());
    let blocks = BlockLog::open(log.path(), disk.clone(), &chain.genesis.id(), || {
        None::<std::iter::Empty<_>>
    });
    peer_snapshots
        .restart_block_log_after(&snapshot, &blocks.unwrap())
        .unwrap();
    std::fs::remove_dir_all(log.path().join("index")).unwrap();
    let blocks = BlockLog::open(log.path(), disk, &chain.genesis.id(), || {
        peer_snapshots.newest_verified_history_leaves()
    })
    .unwrap();

    let prove = |blocks: &BlockLog, height: u64| {
        let hash = parts
            .ledger
            .blocks
            .read(Sequence(height))
            .unwrap()
            .unwrap()
            .header
            .hash();
        assert!(blocks.block_hash_matches(Sequence(height), &hash).unwrap());
        let path = blocks.prove_block_inclusion(height, sequence).unwrap();
        assert!(verify_inclusion(
            &stable.checkpoint.history,
            (height, sequence.0 + 1),
            &hash,
            &path
        ));
    };
    (1..=sequence.0).for_each(|height| prove(&blocks, height));

    // A pruned block can still be proven.
    assert_eq!(parts.ledger.blocks.first_retained_height(), Sequence(1));
    let hash = parts
        .ledger
        .blocks
        .read(Sequence(3))
        .unwrap()
        .unwrap()
        .header
        .hash();

    parts.ledger.blocks.prune(Sequence(5)).unwrap();
    assert_eq!(
        (
            parts.ledger.blocks.first_retained_height(),
            parts.ledger.blocks.read(Sequence(4)).unwrap()
        ),
        (Sequence(5), None)
    );
    let path = parts
        .ledger
        .blocks
        .prove_block_inclusion(3, sequence)
        .unwrap();
    assert!(verify_inclusion(
        &stable.checkpoint.history,
        (3, sequence.0 + 1),
        &hash,
        &path
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn view_keeps_its_state_while_blocks_become_final() {
    let mut chain = TestChain::new(4);
    (1..4).for_each(|i| chain.start(i));
    let ledger = chain.start_with_parts(0).await.ledger.clone();
    let user = chain.user.account();
    let nonce = |view: &crate::storage::view::StateView| {
        let account = wmall_ledger::Reader(view).account(&user).unwrap();
        account.and_then(|account| account.nonce(0)).unwrap_or(0)
    };

    let mut views = Vec::new();
    for round in 0..6 {
        views.push(ledger.view());
        chain.submit_records(0, round..round + 1).await;
        assert_eq!(
            Vec::from_iter(views.iter().map(nonce)),
            Vec::from_iter(0..=round)
        );
    }

    // The current state must still be up to date. The outdated trie pages that the old views read
    // must not have entered the page cache that execution uses.
    assert_eq!(ledger.next_nonce(&(user, 0)), Ok(6));
    drop((views, ledger));
    chain.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_past_stable_is_neither_proven_nor_copied() {
    let mut chain = TestChain::new(4);
    (1..4).for_each(|i| chain.start(i));
    let ledger = chain.start_with_parts(0).await.ledger.clone();
    chain.submit_records(0, 0..1).await;
    for i in 1..4 {
        chain.stop(i).await;
    }

    let client = chain.connect_rpc_client(0).await;
    let user = chain.user.account().into();
    assert!(client.account_proof(user).await.is_ok());

    // A validator that catches up writes checkpoints to its database without their certificates.
    for _ in 0..2 {
        let mut state = ledger.state_mut();
        let head = state.head().clone();
        let block = wmall_ledger::Block {
            sequence: head.sequence.next(),
            epoch: head.epoch,
            time: head.time.plus(1),
            parent: head.hash,
            proposal: head.hash,
            transactions: Vec::new(),
        };
        let done = wmall_ledger::execute(&wmall_chain_runtime::Modules, &*state, &block).unwrap();
        state
            .apply_block_with_checkpoint(&done.header, done.writes)
            .unwrap();
        state.write_older_layers_to_database().unwrap();
    }

    let rejected = client.account_proof(user).await.unwrap_err();
    assert!(rejected.to_string().contains("catching up"), "{rejected}");
    assert!(ledger.state().freeze_stable_state().unwrap().is_none());
    drop(ledger);
    chain.stop(0).await;
}

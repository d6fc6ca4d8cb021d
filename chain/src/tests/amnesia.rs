//! Tests of validators that have lost their votes: the vote log is missing, corrupt or copied from elsewhere.

use wmall_chain_runtime::duties;
use wmall_ledger::Transaction;
use wmall_rbft::Nonce;

use super::*;

/// A validator that has lost everything but its key votes again in a new epoch, in which its old votes are
/// void.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_validator_rejoins() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..10).await;

    chain.stop(2).await;
    std::fs::remove_dir_all(chain.data_dir(2)).unwrap();
    init(&chain.configs[2], InitOptions::default()).unwrap();
    chain.start(2);

    let rejoined = |s: &StatusView| s.state == "active" && s.epoch == 1;
    chain.wait_for_status(2, "it votes again", rejoined).await;
    chain.submit_records(2, 10..15).await;
    for i in 0..4 {
        chain
            .wait_for_status(i, "all are in the new epoch", rejoined)
            .await;
    }

    for i in 0..4 {
        chain.stop(i).await;
        // The state database and the indexes are rebuilt from the blocks, including the proof of the
        // validator set.
        for view in ["state", "index", "transactions"] {
            std::fs::remove_dir_all(chain.data_dir(i).join(view)).unwrap();
        }
    }

    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(1, 15..18).await;
    let client = chain.connect_rpc_client(3).await;
    let user = Subject::Account(chain.user.account().into());
    let mut history = client
        .follow_history(user, PlaceView::default())
        .await
        .unwrap();

    for nonce in 0..18 {
        let entry = tokio::time::timeout(TEST_TIMEOUT, history.next())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert_eq!(
            decode::<Transaction>(&entry.transaction.0)
                .unwrap()
                .unsigned
                .nonce,
            nonce
        );
    }

    for i in 0..4 {
        chain.stop(i).await;
    }
}

/// A vote log with a corrupt byte is treated as lost, so the validator rejoins.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validator_with_corrupt_vote_log_rejoins() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..10).await;

    chain.stop(2).await;
    let segment = chain.data_dir(2).join("votes/0000000000.seg");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[100] ^= 1;
    std::fs::write(&segment, bytes).unwrap();

    chain.start(2);
    chain
        .wait_for_status(2, "it votes again", |s| s.state == "active" && s.epoch == 1)
        .await;
    assert!(
        chain.data_dir(2).join("votes.former").exists(),
        "the damaged log is kept for inquiry"
    );
    chain.submit_records(2, 10..12).await;

    for i in 0..4 {
        chain.stop(i).await;
    }
}

/// `validator init` leaves a directory that says that its key has never voted. The chain has no archive, so only the peers
/// know better.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forgotten_copy_of_new_directory_rejoins() {
    let mut chain = TestChain::new(4);
    let born = chain.data_dir(2).join("born.json");
    let unused = std::fs::read(&born).unwrap();
    (0..4).for_each(|i| chain.start(i));

    // The chain needs this validator's votes.
    chain.stop(3).await;
    chain.submit_records(0, 0..3).await;
    chain.start(3);
    chain.submit_records(3, 3..4).await;

    chain.stop(2).await;
    std::fs::remove_dir_all(chain.data_dir(2)).unwrap();
    std::fs::create_dir(chain.data_dir(2)).unwrap();
    std::fs::write(born, unused).unwrap();
    chain.start(2);

    chain
        .wait_for_status(2, "it votes in a new epoch", |s| {
            s.state == "active" && s.epoch == 1
        })
        .await;
    for i in 0..4 {
        chain.stop(i).await;
    }
}

#[test]
fn foreign_or_copied_vote_log_is_treated_as_lost() {
    let chain = TestChain::new(4);
    let has_forgotten = |i: usize| {
        let key = KeyFile::load(&chain.configs[i].raw.key).unwrap();
        let opened = open_data_dir(
            &chain.configs[i],
            &real_disk_opener(&chain.data_dir(i)),
            &key.into(),
            &chain.genesis,
        )
        .unwrap();
        opened.votes.logged_state().amnesia.is_some()
    };

    assert_eq!([0, 1, 2, 0, 1, 2].map(has_forgotten), [false; 6]);

    let votes = |i: usize| chain.data_dir(i).join("votes");
    std::fs::remove_dir_all(votes(1)).unwrap();
    std::fs::rename(votes(0), votes(1)).unwrap();
    assert!(has_forgotten(1), "the log is another validator's");

    let copy = chain.root.path().join("copy");
    std::fs::rename(votes(2), &copy).unwrap();
    std::fs::remove_dir_all(chain.data_dir(2)).unwrap();
    init(&chain.configs[2], InitOptions::default()).unwrap();
    std::fs::rename(copy, votes(2)).unwrap();
    assert!(has_forgotten(2), "the log is a copy, in a new folder");
}

/// Only a process that lacks the key's votes asks to rejoin, so such a request shows that a second process
/// uses the key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validator_stops_if_its_key_rejoins_elsewhere() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..1).await;

    let key = KeyFile::load(&chain.configs[2].raw.key).unwrap();
    let until = wmall_runtime::clock::now_ms() + 60_000;
    let act = duties::Act::Rejoin { nonce: Nonce(7) };
    let rejoin = key.sign(Unsigned::new(
        &chain.genesis.id(),
        key.account(),
        0,
        until,
        act.body(),
    ));
    chain
        .connect_rpc_client(0)
        .await
        .submit(vec![Bytes(encode(&rejoin))])
        .await
        .unwrap();

    let ended = tokio::time::timeout(TEST_TIMEOUT, chain.running[2].take().unwrap().task)
        .await
        .unwrap()
        .unwrap();
    assert!(
        matches!(&ended, Err(RunError::TwoVoices(why)) if why.contains("rejoins")),
        "{ended:?}"
    );

    for i in [0, 1, 3] {
        chain.stop(i).await;
    }
}

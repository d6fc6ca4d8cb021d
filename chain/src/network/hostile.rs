//! Tests with a Byzantine validator that floods its peers: the chain keeps running and records its double
//! vote.

use std::sync::Arc;
use std::time::Duration;

use wmall_chain_api::{ChainApiClient, KeyFile, PlaceView, Subject};

use super::Peers;
use super::attack::run_byzantine_validator;
use super::hello::LocalIdentity;
use super::inbox::{PeerEvent, create_inbox_queues};
use crate::tests::{TEST_TIMEOUT, TestChain};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_validator_is_tolerated_and_recorded() {
    let mut chain = TestChain::new(4);
    (0..3).for_each(|i| chain.start(i));

    let key = KeyFile::load(&chain.configs[3].raw.key).unwrap();
    let victims: Vec<_> = chain.configs[..3]
        .iter()
        .map(|config| config.raw.listen)
        .collect();
    let genesis = chain.genesis.clone();
    let attack = wmall_tasks::spawn(async move {
        run_byzantine_validator(&genesis, &key, &victims)
            .await
            .unwrap()
    });
    for round in 0..5 {
        chain
            .submit_records(round as usize % 3, round * 10..round * 10 + 10)
            .await;
    }

    let client = chain.connect_rpc_client(0).await;
    let topic = Subject::Topic("equivocation".into());
    let recorded = async {
        while client
            .history(topic.clone(), PlaceView::default(), 1)
            .await
            .unwrap()
            .entries
            .is_empty()
        {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, recorded)
        .await
        .expect("the double vote was not recorded on the chain");

    attack.abort();
    for i in 0..3 {
        chain.stop(i).await;
    }
}

/// Any validator can make another one dial itself, by publishing the victim's address as its own.
#[tokio::test]
async fn dialling_oneself_is_not_a_duplicate_key() {
    let chain = TestChain::new(4);
    let raw = &chain.configs[0].raw;
    let (to_engine, mut inbox) = create_inbox_queues();
    let key = KeyFile::load(&raw.key).unwrap();
    let peers = Peers::bind(
        raw.listen,
        key.into(),
        chain.open_stopped_validator(0).network_handles(),
        to_engine,
        Arc::default(),
        Default::default(),
    )
    .unwrap();
    wmall_tasks::spawn(peers.clone().serve());

    for (process, is_second) in [(peers.own.process, false), ([7; 16], true)] {
        let connection = peers.socket.connect(raw.listen).unwrap().await.unwrap();
        // The accepting end may close the connection before its `Hello` arrives.
        let _ = LocalIdentity {
            session_keys: Default::default(),
            process,
            ..peers.own.clone()
        }
        .handshake_as_dialler(&connection)
        .await;
        connection.closed().await;
        assert_eq!(
            matches!(inbox.votes.try_recv(), Ok((PeerEvent::OwnKey(_), _))),
            is_second
        );
    }
}

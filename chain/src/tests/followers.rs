//! Tests of which followers may read the chain and relay transactions.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_listed_followers_read_and_relay() {
    let mut chain = TestChain::new(4);
    let listed = chain.add_follower();
    let follower = chain.add_follower();
    chain.allow_follower(listed);
    (0..6).for_each(|i| chain.start(i));
    chain.submit_records(listed, 0..2).await;

    let status = chain
        .wait_for_status(0, "a follower is connected", |s| !s.followers.is_empty())
        .await;
    let key = |i: usize| Hex(KeyFile::load(&chain.configs[i].raw.key).unwrap().public());
    assert_eq!(
        (status.followers, status.followers_open),
        (vec![key(listed)], false)
    );

    let outside = chain
        .wait_for_status(follower, "it answers", |_| true)
        .await;
    assert_eq!((outside.height, outside.connected), (0, 0));

    chain.stop_all().await;
}

use std::time::Duration;

use proptest::prelude::*;
use s3s::crypto::{Checksum, Md5};

use super::*;

fn body(seed: usize, length: usize) -> Vec<u8> {
    let pattern = Vec::from_iter((0..4099 + seed).map(|n| (n * (2 * seed + 1) + seed) as u8));
    let mut body = pattern.repeat(length / pattern.len() + 1);
    body.truncate(length);
    body
}

#[test]
fn every_batch_width_matches_an_independent_md5() {
    for width in 1..=MAX_LANES {
        let lane = |n: usize| {
            let mut state = Md5State::new();
            state.update(&body(n, n * width));
            Lane {
                stream: 0,
                state,
                block: body(n + 1, BLOCK_BYTES),
            }
        };
        let mut lanes = Vec::from_iter((0..width).map(lane));
        hash_blocks(&mut lanes);

        for (n, lane) in lanes.iter().enumerate() {
            let whole = [body(n, n * width), body(n + 1, BLOCK_BYTES)].concat();
            assert_eq!(lane.state.finalize(), Md5::checksum(&whole), "{n}/{width}");
        }
    }
}

#[test]
fn streams_are_bounded() {
    let lanes = Md5Lanes::new(2);
    let mut open = Vec::from_iter(std::iter::from_fn(|| lanes.open(Md5State::new())).take(1000));
    assert_eq!(open.len(), MAX_STREAMS);

    open.pop();
    assert!(lanes.open(Md5State::new()).is_some());
}

#[derive(Debug, Clone, Copy)]
enum Ending {
    Finish,
    Disconnect,
    Stall,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn each_body_gets_its_md5_whatever_the_others_do(
        cores in 1..5usize,
        bodies in prop::collection::vec(
            (
                0..10 * BLOCK_BYTES,
                1000..3 * BLOCK_BYTES,
                prop::sample::select(&[Ending::Finish, Ending::Finish, Ending::Disconnect, Ending::Stall]),
            ),
            1..24,
        ),
    ) {
        let lanes = Md5Lanes::new(cores);
        let hash = async |(seed, (length, step, ending))| {
            let body = body(seed, length);
            let mut stream = lanes.open(Md5State::new()).unwrap();
            for bytes in body.chunks(step) {
                stream.update(bytes).await;
                tokio::task::yield_now().await;
            }

            match ending {
                Ending::Finish => assert_eq!(stream.finish().await.finalize(), Md5::checksum(&body)),
                Ending::Disconnect => {}
                Ending::Stall => return Some(stream),
            }
            None
        };

        let all = futures_util::future::join_all(bodies.into_iter().enumerate().map(hash));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async { tokio::time::timeout(Duration::from_secs(60), all).await.unwrap() });
    }
}

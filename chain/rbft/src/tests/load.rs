//! Replicas with more batches than they can order or fetch at once.

use super::*;

/// A block needs the same number of votes however many batches it has. So while the maximum number
/// of proposals is in flight, the primary collects batches, and sends a further proposal only if it
/// is full.
#[test]
fn batches_share_a_block_while_the_pipeline_is_full() {
    for (max_batches, wanted) in [(64, vec![1, 1, 7]), (3, vec![1, 1, 3, 3, 1])] {
        let mut cluster = Cluster::new();
        cluster.config = Config {
            max_batches,
            ..Config::default()
        };
        cluster.start();

        let batch = |n: u8| Batch::sign(&TEST_CHAIN_ID, cluster.keys[2], vec![n], &test_signer(2));
        cluster.run(
            (0..9)
                .map(|n| (2, Input::Submit(batch(n))))
                .collect::<Vec<_>>(),
        );

        let blocks = cluster.disks[1].committed.range(Sequence(1)..);
        assert_eq!(
            blocks
                .map(|(_, block)| block.proposal.batches.len())
                .collect::<Vec<_>>(),
            wanted
        );
    }
}

/// Every peer that is asked for a missing batch sends the whole batch. While batches keep arriving,
/// the replica therefore asks one peer at a time, in rotation. It asks more peers at once only when
/// none arrives.
#[test]
fn fetch_rotates_holders_while_batches_arrive() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    let key = |n| *test_validator_set(4).key(Seat(n)).unwrap();
    let [withheld, coming @ ..] =
        [0, 1, 2, 3].map(|n| Batch::sign(&TEST_CHAIN_ID, key(1), vec![n], &test_signer(1)));
    let batches: Vec<Digest> = coming
        .iter()
        .chain([&withheld])
        .map(Batch::digest)
        .collect();
    for seat in [0, 1, 3] {
        replica
            .batches
            .record_stored_by_peer(Seat(seat), &batches, 9);
    }

    let proposal = Proposal {
        batches,
        ..Proposal::null(Epoch(0), Sequence(1))
    };
    replica
        .propose_handler()
        .add_proposal(proposal.digest(&TEST_CHAIN_ID), proposal);

    let holders_asked = |replica: &mut Rbft| -> Vec<To> {
        replica.member.outputs().clear();
        replica
            .member
            .advance_clock_to(replica.member.now().plus(1000));
        replica.batch_handler().fetch_missing_batches();
        let asked = |output: &Output| match output {
            Output::Send {
                to,
                message: Message::FetchBatches(of),
            } if of.contains(&withheld.digest()) => Some(*to),
            _ => None,
        };
        replica.member.outputs().iter().filter_map(asked).collect()
    };

    assert_eq!(
        [(); 3].map(|()| holders_asked(&mut replica).len()),
        [1, 2, 3]
    );

    let asked = coming.map(|batch| {
        replica
            .batch_handler()
            .on_batch(key(1), batch.digest(), batch);
        holders_asked(&mut replica)
    });
    assert!(
        [0, 1, 3]
            .iter()
            .all(|seat| asked.contains(&vec![To::One(key(*seat))])),
        "{asked:?}"
    );
}

//! Tests of view changes.

use super::*;

/// The primary of view 3 receives `ViewChange` messages. One proves a prepared proposal whose batch no other
/// replica has.
#[test]
fn new_view_lists_only_batches_the_primary_has() {
    let key = *test_validator_set(4).key(Seat(1)).unwrap();
    let batch = Batch::sign(&TEST_CHAIN_ID, key, b"hidden".to_vec(), &test_signer(1));
    let epoch = test_validator_set(4).epoch();
    let sequence = Sequence(1);
    let digest = batch.digest();
    let proposal = Proposal {
        epoch,
        sequence,
        time_ms: 1,
        batches: vec![digest],
    };
    let prepared = Prepared {
        proposal: proposal.clone(),
        certificate: checkpoint_certificate(1),
    };

    let request_view = |seat: u16, prepared: Vec<Prepared>| {
        let view = View(3);
        let seat = Seat(seat);
        let signature = [0; 64];
        ViewChange {
            epoch,
            view,
            stable: None,
            prepared,
            seat,
            signature,
        }
    };

    let waiting_primary = || {
        let mut replica = isolated_replica(10, Durable::new(test_validator_set(4)), None);
        replica.recovery.end();
        replica.change_view(View(3), ViewCause::Standstill);
        replica.member.outputs().clear();

        replica.on_view_change(&key, request_view(0, vec![prepared.clone()]));
        replica.on_view_change(&key, request_view(1, Vec::new()));
        let out: Vec<&str> = replica.member.outputs().iter().map(output_name).collect();
        assert_eq!(
            out,
            ["fetch_batches"],
            "a quorum wishes for it; what is not here is asked for, once"
        );
        replica
    };

    let new_view_seats = |replica: &Rbft| -> Option<Vec<u16>> {
        let new_view = replica.member.durable_state().new_view.as_ref()?;
        Some(new_view.changes.iter().map(|c| c.seat.0).collect())
    };

    // Another quorum does not need the batch.
    let mut replica = waiting_primary();
    replica.on_view_change(&key, request_view(2, Vec::new()));
    assert_eq!(
        (new_view_seats(&replica), replica.present.is_active()),
        (Some(vec![1, 2, 3]), true)
    );
    assert_eq!(replica.log.len(), 0);

    // Messages with the latest checkpoint are preferred. They must be sorted by validator index, or the
    // backups would reject the `NewView`.
    let mut replica = waiting_primary();
    let further = ViewChange {
        stable: Some(checkpoint_certificate(1)),
        ..request_view(2, Vec::new())
    };
    replica.on_view_change(&key, further);
    assert_eq!(
        new_view_seats(&replica),
        Some(vec![0, 1, 2]),
        "what is below the checkpoint nobody needs"
    );

    // The view also starts if the batch arrives. The batch is accepted although its sender's
    // account is full.
    let mut replica = waiting_primary();
    replica.member.config_mut().batches_per_seat = 0;
    replica.batch_handler().on_batch(key, digest, batch);
    assert_eq!(new_view_seats(&replica), None, "it is not on disk yet");

    replica.step(Time(1000), Input::BatchStored { digest, done: true });
    assert_eq!(
        (new_view_seats(&replica), replica.present.is_active()),
        (Some(vec![0, 1, 3]), true)
    );
    assert!(
        replica.batches.has_all_batches_stored(&proposal)
            && replica.batch_handler().is_listed_in_a_proposal(&digest)
    );
}

/// A new view starts from a checkpoint that this replica has not reached. The replica discards
/// votes below that checkpoint: no correct replica casts them in this view, and keeping them could
/// double the size of its log.
#[test]
fn votes_below_the_view_start_are_discarded() {
    let mut replica = isolated_replica(10, Durable::new(test_validator_set(4)), None);
    replica.recovery.end();
    let request_view = |seat: u16| {
        let epoch = test_validator_set(4).epoch();
        let view = View(1);
        let signature = [0; 64];
        ViewChange {
            epoch,
            view,
            stable: Some(checkpoint_certificate(40)),
            prepared: Vec::new(),
            seat: Seat(seat),
            signature,
        }
    };

    let epoch = test_validator_set(4).epoch();
    let view = View(1);
    let signature = [0; 64];
    replica.on_new_view(NewView {
        epoch,
        view,
        changes: [0, 1, 2].map(request_view).to_vec(),
        signature,
    });
    assert_eq!(
        (replica.view(), replica.stable(), replica.log.len()),
        (View(1), Sequence(0), 0)
    );

    let vote = checkpoint_certificate(1).vote;
    for sequence in [1, 40, 41].map(Sequence) {
        let vote = Vote {
            kind: VoteKind::Prepare,
            view,
            sequence,
            ..vote
        };
        replica
            .vote_handler()
            .on_vote(vote.sign(&TEST_CHAIN_ID, Seat(3), &test_signer(3)));
    }
    assert_eq!(replica.log.len(), 0);
}

/// A replica that mistakenly moves to a later view alone never votes in an earlier view again. The
/// other replicas join it after a delay, or they would lack its votes until the next primary fails.
/// The delay doubles each time, and resets after a long quiet period.
#[test]
fn lone_view_change_is_joined_after_a_delay() {
    let mut cluster = Cluster::new();
    cluster.start();
    let timeout = cluster.config.request_timeout_ms;

    for (view, (quiet, patience)) in (1..).zip([(0, 5), (0, 10), (0, 20), (320, 5), (0, 10)]) {
        cluster.now += quiet * timeout;
        cluster.run((0..4).map(|n| (n, Input::Tick)));
        cluster.replicas[3].change_view(View(view), ViewCause::Standstill);

        let until = cluster.now + patience * timeout;
        let views = |cluster: &Cluster| {
            cluster
                .replicas
                .iter()
                .map(|r| r.view().0)
                .collect::<Vec<_>>()
        };
        while cluster.now < until {
            assert_eq!(
                views(&cluster),
                [view - 1, view - 1, view - 1, view],
                "at {}",
                cluster.now
            );
            cluster.now += cluster.config.resend_ms;
            cluster.run((0..4).map(|n| (n, Input::Tick)));
        }

        cluster.now += cluster.config.resend_ms;
        cluster.run((0..4).map(|n| (n, Input::Tick)));
        assert_eq!(views(&cluster), [view; 4]);
        assert!(cluster.replicas.iter().all(|r| r.doing() == "active"));

        let batch = Batch::sign(
            &TEST_CHAIN_ID,
            cluster.keys[3],
            view.to_le_bytes().to_vec(),
            &test_signer(3),
        );
        cluster.run([(3, Input::Submit(batch))]);
        assert!(
            cluster
                .executed
                .iter()
                .all(|blocks| blocks.len() == view as usize)
        );
    }
}

//! Tests that check the exact outputs for each input, with four replicas, real signatures and a lossless
//! network.

mod batches;
mod load;
mod views;

use std::collections::{BTreeMap, VecDeque};

use super::*;
use crate::handle::batch::OverdueBatchOutcome;
use crate::validators::tests::{test_signer, test_validator_set};
use crate::vote::tests::TEST_CHAIN_ID;

struct Cluster {
    replicas: Vec<Rbft>,
    keys: Vec<PublicKey>,
    sets: ValidatorSets,
    config: Config,
    batches: BTreeMap<Digest, Batch>,
    /// Names of each replica's outputs, in order.
    output_names: Vec<Vec<&'static str>>,
    executed: Vec<Vec<Digest>>,
    disks: Vec<Durable>,
    now: u64,
    /// Whether the network drops checkpoint votes.
    drops_checkpoint_votes: bool,
}

fn output_name(output: &Output) -> &'static str {
    match output {
        Output::Persist(Record::Accepted { .. }) => "persist accepted",
        Output::Persist(Record::Prepared { .. }) => "persist prepared",
        Output::Persist(Record::Committed(_)) => "persist committed",
        Output::Persist(Record::Stable(_)) => "persist stable",
        Output::Persist(_) => "persist",
        Output::Send { message, .. } => message.kind(),
        Output::SendBatch { .. } => "send batch",
        Output::StoreBatch(..) => "store batch",
        Output::DropBatch(_) => "drop batch",
        Output::Execute(_) => "execute",
        Output::SyncState(_) => "sync",
        _ => "else",
    }
}

impl Cluster {
    fn new() -> Self {
        let set = test_validator_set(4);
        let config = Config {
            checkpoint_interval: 1,
            ..Config::default()
        };
        let keys: Vec<PublicKey> = (0..4).map(|n| *set.key(Seat(n)).unwrap()).collect();

        let replica = |n: u16| {
            let own = (
                keys[usize::from(n)],
                Box::new(test_signer(n)) as Box<dyn Signer>,
            );
            Rbft::new(TEST_CHAIN_ID, config, own, Durable::new(set.clone())).unwrap()
        };
        let replicas = (0..4).map(replica).collect();
        let sets = ValidatorSets::of(set.clone());
        let told = vec![Vec::new(); 4];
        let executed = vec![Vec::new(); 4];
        let batches = BTreeMap::new();
        let disks = vec![Durable::new(set); 4];

        Self {
            replicas,
            keys,
            sets,
            config,
            batches,
            output_names: told,
            executed,
            disks,
            now: 1000,
            drops_checkpoint_votes: false,
        }
    }

    /// Starts or restarts all replicas from their durable state.
    fn start(&mut self) {
        for (n, disk) in (0u16..).zip(&self.disks) {
            let at = usize::from(n);
            let own = (self.keys[at], Box::new(test_signer(n)) as Box<dyn Signer>);
            self.replicas[at] = Rbft::new(TEST_CHAIN_ID, self.config, own, disk.clone()).unwrap();
        }

        let known = |(digest, batch): (&Digest, &Batch)| KnownBatch {
            digest: *digest,
            origin: batch.origin,
            done: false,
        };
        let batches: Vec<KnownBatch> = self.batches.iter().map(known).collect();
        let secret = Nonce(self.now);
        self.run((0..4).map(|n| {
            (
                n,
                Input::Start {
                    secret,
                    change: None,
                    batches: batches.clone(),
                },
            )
        }));
    }

    /// Delivers the inputs and all inputs that result from them, until none are left.
    fn run(&mut self, inputs: impl IntoIterator<Item = (usize, Input)>) {
        let mut queue: VecDeque<(usize, Input)> = inputs.into_iter().collect();
        while let Some((at, input)) = queue.pop_front() {
            for output in self.replicas[at].step(Time(self.now), input) {
                self.output_names[at].push(output_name(&output));
                self.perform_output(at, output, &mut queue);
            }
        }
    }

    /// Carries out an output of replica `at`, and queues the inputs that result from it.
    fn perform_output(&mut self, at: usize, output: Output, queue: &mut VecDeque<(usize, Input)>) {
        let from = self.keys[at];
        let (to, message) = match output {
            Output::Send {
                message: Message::Checkpoint { .. },
                ..
            } if self.drops_checkpoint_votes => return,
            Output::Send { to, message } => (to, message),
            Output::Persist(record) => return self.disks[at].apply(&record),
            Output::SendBatch { to, digest } => (to, Message::Batch(self.batches[&digest].clone())),
            Output::StoreBatch(digest, batch) => {
                queue.push_back((
                    at,
                    Input::BatchStored {
                        digest,
                        done: false,
                    },
                ));
                self.batches.insert(batch.digest(), batch);
                return;
            }
            Output::Execute(block) => {
                let sequence = block.proposal.sequence;
                let state = block.proposal.digest(&TEST_CHAIN_ID);
                self.executed[at].push(state);
                return queue.push_back((
                    at,
                    Input::Executed {
                        sequence,
                        state,
                        change: None,
                        done: Vec::new(),
                    },
                ));
            }
            _ => return,
        };

        let receivers: Vec<usize> = match to {
            To::One(key) => (0..4).filter(|n| self.keys[*n] == key).collect(),
            To::All => (0..4).filter(|n| *n != at).collect(),
        };
        let rules = Rules {
            chain: &TEST_CHAIN_ID,
            sets: &self.sets,
            checker: &Zip215,
            max_batches: self.config.max_batches,
            window: self.config.window(),
        };

        let verified =
            verify(rules, from, message).expect("correct replicas say nothing that is refused");
        queue.extend(
            receivers
                .into_iter()
                .map(|n| (n, Input::Message(verified.clone()))),
        );
    }
}

#[test]
fn requested_checkpoint_avoids_empty_blocks() {
    for (requested, height) in [(None, 10), (Some(Sequence(1)), 1)] {
        let mut cluster = Cluster::new();
        cluster.config.checkpoint_interval = 10;
        cluster.start();
        for replica in &mut cluster.replicas {
            requested
                .into_iter()
                .for_each(|sequence| replica.request_checkpoint(sequence));
        }

        let batch = Batch::sign(
            &TEST_CHAIN_ID,
            cluster.keys[2],
            b"a request".to_vec(),
            &test_signer(2),
        );
        cluster.run([(2, Input::Submit(batch))]);

        for _ in 0..2 {
            for _ in 0..20 {
                cluster.now += 20;
                cluster.run((0..4).map(|n| (n, Input::Tick)));
            }
            assert!(
                cluster
                    .replicas
                    .iter()
                    .all(|r| r.executed().0 == height && r.stable().0 == height)
            );

            cluster.batches.clear();
            cluster.start();
        }
    }
}

#[test]
fn each_phase_persists_its_vote_before_sending() {
    let mut cluster = Cluster::new();
    cluster.start();
    assert!(
        cluster
            .replicas
            .iter()
            .all(|r| r.takes_part() && r.doing() == "active")
    );
    cluster.output_names.iter_mut().for_each(Vec::clear);

    let batch = Batch::sign(
        &TEST_CHAIN_ID,
        cluster.keys[2],
        b"a request".to_vec(),
        &test_signer(2),
    );
    cluster.run([(2, Input::Submit(batch))]);
    assert!(
        cluster
            .executed
            .iter()
            .all(|blocks| blocks.len() == 1 && *blocks == cluster.executed[0])
    );
    assert!(
        cluster
            .replicas
            .iter()
            .all(|r| (r.executed(), r.stable()) == (Sequence(1), Sequence(1)))
    );

    let primary = [
        "store batch",
        "stored",
        "persist accepted",
        "pre_prepare",
        "persist prepared",
        "commit",
        "persist committed",
        "execute",
        "checkpoint",
        "persist stable",
    ];
    assert_eq!(cluster.output_names[0], primary);
    for backup in [1, 3] {
        let mut wanted = primary;
        wanted[3] = "prepare";
        assert_eq!(cluster.output_names[backup], wanted);
    }
    assert_eq!(
        cluster.output_names[2][..3],
        ["store batch", "send batch", "stored"]
    );

    // The batch is dropped once its block is archived.
    cluster.output_names.iter_mut().for_each(Vec::clear);
    cluster.run((0..4).map(|n| (n, Input::Archived(Sequence(1)))));
    assert!(
        cluster
            .output_names
            .iter()
            .all(|told| told.contains(&"drop batch"))
    );
}

/// A block is scheduled for a time, and there are no batches. If the primary does not propose it, the backups
/// allow for clock drift and then change the view.
#[test]
fn idle_chain_advances_when_an_action_is_due() {
    let mut cluster = Cluster::new();
    cluster.start();
    let blocks = |cluster: &Cluster| cluster.executed.iter().map(Vec::len).collect::<Vec<_>>();
    let due = Time(cluster.now + 1_500);
    cluster
        .replicas
        .iter_mut()
        .for_each(|replica| replica.set_wake_at(Some(due)));

    cluster.now = due.0 - 1;
    cluster.run((0..4).map(|n| (n, Input::Tick)));
    assert_eq!(blocks(&cluster), [0; 4]);

    cluster.now = due.0;
    cluster.run([(0, Input::Tick)]);
    assert_eq!(blocks(&cluster), [1; 4]);

    let until = due.0 + cluster.config.drift_ms + cluster.config.request_timeout_ms;
    while cluster.now < until {
        assert!(
            cluster
                .replicas
                .iter()
                .all(|replica| replica.view() == View(0)),
            "at {}",
            cluster.now
        );
        cluster.now += cluster.config.resend_ms;
        cluster.run((1..4).map(|n| (n, Input::Tick)));
    }

    cluster.now += cluster.config.resend_ms;
    cluster.run((1..4).map(|n| (n, Input::Tick)));
    assert!(
        cluster.replicas[1].view() > View(0),
        "the primary is silent"
    );
}

/// All replicas restart after executing as many blocks as they may without a stable checkpoint.
/// They cannot vote during recovery, so they must cast their checkpoint votes afterwards. Otherwise
/// no checkpoint would become stable, and no further block could be proposed.
#[test]
fn full_window_becomes_stable_after_restart() {
    let mut cluster = Cluster::new();
    cluster.start();
    cluster.drops_checkpoint_votes = true;
    for n in 0..4u8 {
        let batch = Batch::sign(&TEST_CHAIN_ID, cluster.keys[2], vec![n], &test_signer(2));
        cluster.run([(2, Input::Submit(batch))]);
    }

    let executed_and_stable = |cluster: &Cluster| -> Vec<(u64, u64)> {
        cluster
            .replicas
            .iter()
            .map(|r| (r.executed().0, r.stable().0))
            .collect()
    };
    assert_eq!(
        executed_and_stable(&cluster),
        [(4, 0); 4],
        "the window is full"
    );

    cluster.drops_checkpoint_votes = false;
    cluster.start();
    cluster.now += cluster.config.resend_ms;
    cluster.run((0..4).map(|n| (n, Input::Tick)));
    assert_eq!(executed_and_stable(&cluster), [(4, 4); 4]);
}

/// Returns a freshly started replica with index 3 in a set of four, with no peers running.
fn isolated_replica(interval: u64, durable: Durable, change: Option<SetChange>) -> Rbft {
    let config = Config {
        checkpoint_interval: interval,
        ..Config::default()
    };
    let own = (
        *durable.set.key(Seat(3)).unwrap(),
        Box::new(test_signer(3)) as Box<dyn Signer>,
    );
    let mut replica = Rbft::new(TEST_CHAIN_ID, config, own, durable).unwrap();

    replica.step(
        Time(1000),
        Input::Start {
            secret: Nonce(1),
            change,
            batches: Vec::new(),
        },
    );
    replica
}

/// Returns a checkpoint certificate for `sequence`, signed by validators 0 to 2.
fn checkpoint_certificate(sequence: u64) -> Certificate {
    let epoch = test_validator_set(4).epoch();
    let view = View(0);
    let digest = Digest([7; 32]);
    let vote = Vote {
        epoch,
        kind: VoteKind::Checkpoint,
        view,
        sequence: Sequence(sequence),
        digest,
    };
    let votes: Vec<SignedVote> = (0..3)
        .map(|n| vote.sign(&TEST_CHAIN_ID, Seat(n), &test_signer(n)))
        .collect();
    Certificate::gather(3, 4, vote, &votes).unwrap()
}

/// PBFT section 4.4: sequences up to a certified checkpoint are decided, even if its state has not arrived
/// yet. A vote there could complete a quorum for a conflicting proposal.
#[test]
fn no_votes_at_or_below_a_certified_checkpoint() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    replica.recovery.end();
    replica.on_checkpoint_certified(checkpoint_certificate(4));

    let mut proposed = |sequence: u64| {
        let proposal = Proposal::null(test_validator_set(4).epoch(), Sequence(sequence));
        let digest = proposal.digest(&TEST_CHAIN_ID);
        let vote = Vote {
            epoch: proposal.epoch,
            kind: VoteKind::Prepare,
            view: View(0),
            sequence: proposal.sequence,
            digest,
        };
        let vote = vote.sign(&TEST_CHAIN_ID, Seat(0), &test_signer(0));
        replica.propose_handler().on_pre_prepare(proposal, vote);
        replica.vote_handler().advance_voting_at(Sequence(sequence));
        std::mem::take(replica.member.outputs())
            .iter()
            .map(output_name)
            .collect::<Vec<_>>()
    };

    assert_eq!(proposed(3), [""; 0]);
    assert_eq!(proposed(4), [""; 0]);
    assert_eq!(proposed(5), ["persist accepted", "prepare"]);
}

/// The peers may have advanced and pruned the state that this replica is waiting for.
#[test]
fn replica_polls_for_later_checkpoints_during_state_transfer() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    let keys: Vec<PublicKey> = (0..4)
        .map(|n| *test_validator_set(4).key(Seat(n)).unwrap())
        .collect();
    replica.recovery.end();

    let located = |replica: &mut Rbft, now: u64, at: u64| -> Vec<u64> {
        let asked =
            replica
                .step(Time(now), Input::Tick)
                .into_iter()
                .find_map(|output| match output {
                    Output::Send {
                        message: Message::RecoveryInit { nonce, .. },
                        ..
                    } => Some(nonce),
                    _ => None,
                });
        let nonce = asked.unwrap_or_else(|| panic!("it asks nobody at {now}"));
        (0..2).for_each(|n| {
            replica.on_recovery_response(keys[n], nonce, Some(checkpoint_certificate(at)))
        });

        let wanted = |output| {
            if let Output::SyncState(c) = output {
                Some(c.vote.sequence.0)
            } else {
                None
            }
        };
        std::mem::take(replica.member.outputs())
            .into_iter()
            .filter_map(wanted)
            .collect()
    };

    assert_eq!(located(&mut replica, 60_000, 4), [4]);
    assert_eq!(replica.doing(), "updating");
    assert_eq!(located(&mut replica, 120_000, 8), [8]);
    assert_eq!(located(&mut replica, 180_000, 8), [8], "said again");
}

/// Messages above the high water mark are discarded, so the blocks before such a checkpoint never arrive
/// unrequested.
#[test]
fn checkpoint_beyond_the_window_starts_state_transfer() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    replica.recovery.end();
    replica.member.outputs().clear();

    let certified = |replica: &mut Rbft, sequence: u64| {
        replica.on_checkpoint_certified(checkpoint_certificate(sequence));
        std::mem::take(replica.member.outputs())
            .iter()
            .map(output_name)
            .collect::<Vec<_>>()
    };

    assert_eq!(
        certified(&mut replica, 8),
        [""; 0],
        "its blocks are on their way"
    );
    assert_eq!(certified(&mut replica, 10), ["sync"]);
    assert_eq!(certified(&mut replica, 20), [""; 0], "one after the other");

    let synced = Input::StateSynced {
        certificate: checkpoint_certificate(10),
        change: None,
        done: Vec::new(),
    };
    let out = replica.step(Time(9), synced);
    let asked = |output: &Output| match output {
        Output::Send {
            message: Message::FetchPqc { from, to },
            ..
        } => Some((from.0, to.0)),
        _ => None,
    };
    assert_eq!(
        out.iter().find_map(asked),
        Some((11, 18)),
        "the others have gone on"
    );
    assert!(
        out.iter().any(|output| output_name(output) == "sync"),
        "and out of the window again"
    );
}

/// No signature covers the archived height, so each replica may report only its own.
#[test]
fn relayed_archive_height_is_ignored() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    let keys: Vec<PublicKey> = (0..4)
        .map(|n| *test_validator_set(4).key(Seat(n)).unwrap())
        .collect();
    let vote = |seat: u16| {
        checkpoint_certificate(2)
            .vote
            .sign(&TEST_CHAIN_ID, Seat(seat), &test_signer(seat))
    };

    for seat in 0..3 {
        replica.on_checkpoint(&keys[2], vote(seat), Sequence(u64::MAX));
    }
    assert_eq!(
        replica.agreed_archived(),
        Sequence(0),
        "one of them has said so, and it may lie"
    );

    replica.on_checkpoint(&keys[1], vote(1), Sequence(9));
    assert_eq!(replica.agreed_archived(), Sequence(9));
}

/// An epoch change writes two records, and a crash may come between them.
#[test]
fn interrupted_epoch_change_completes_at_startup() {
    let mut durable = Durable::new(test_validator_set(4));
    durable.apply(&Record::Stable(checkpoint_certificate(4)));
    let keys: Vec<PublicKey> = (0..4)
        .map(|n| *test_validator_set(4).key(Seat(n)).unwrap())
        .collect();
    let change = SetChange::new(Sequence(0), keys, Vec::new()).unwrap();

    let replica = isolated_replica(1, durable, Some(change));
    assert_eq!(
        (replica.epoch(), replica.member.durable_state().base),
        (Epoch(4), Sequence(4))
    );
}

/// The primary skips a sequence. No request timer covers it, and no later block can be executed.
#[test]
fn gap_before_a_committed_block_triggers_view_change() {
    let mut replica = isolated_replica(10, Durable::new(test_validator_set(4)), None);
    replica.recovery.end();

    let committed = |sequence: u64| {
        let proposal = Proposal::null(test_validator_set(4).epoch(), Sequence(sequence));
        Committed {
            proposal,
            certificate: checkpoint_certificate(sequence),
        }
    };
    let ticks = |replica: &mut Rbft, from: u64| -> Vec<&'static str> {
        let times = (from..from + 10_000).step_by(500);
        times
            .flat_map(|now| replica.step(Time(now), Input::Tick))
            .map(|o| output_name(&o))
            .collect()
    };

    assert!(
        !ticks(&mut replica, 2_000).contains(&"view_change"),
        "there is nothing to wait for"
    );

    replica.vote_handler().commit_block(committed(3));
    assert!(ticks(&mut replica, 20_000).contains(&"view_change"));
    assert_eq!(replica.execution.last_dispatched_sequence(), Sequence(0));
}

#[test]
fn conflicting_checkpoint_votes_produce_evidence() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    replica.member.outputs().clear();
    let key = *test_validator_set(4).key(Seat(1)).unwrap();
    let vote = checkpoint_certificate(2).vote;

    for digest in [Digest([7; 32]), Digest([7; 32]), Digest([8; 32])] {
        assert!(
            replica.member.outputs().is_empty(),
            "once is no equivocation"
        );
        replica.on_checkpoint(
            &key,
            Vote { digest, ..vote }.sign(&TEST_CHAIN_ID, Seat(1), &test_signer(1)),
            Sequence(0),
        );
    }

    let has_evidence = replica
        .member
        .outputs()
        .iter()
        .any(|o| matches!(o, Output::Evidence(e) if e.seat == Seat(1)));
    assert!(has_evidence, "{:?}", replica.member.outputs());
}

/// An overdue batch goes to the peers that have not reported it. The primary is blamed only once a quorum has
/// reported it.
#[test]
fn overdue_batch_is_forwarded_to_peers_that_lack_it() {
    let mut replica = isolated_replica(10, Durable::new(test_validator_set(4)), None);
    let keys: Vec<PublicKey> = (0..4)
        .map(|n| *test_validator_set(4).key(Seat(n)).unwrap())
        .collect();
    replica.recovery.end();

    let batch = Batch::sign(&TEST_CHAIN_ID, keys[1], b"it".to_vec(), &test_signer(1));
    let digest = batch.digest();
    replica
        .batch_handler()
        .on_batch(keys[1], batch.digest(), batch);
    replica.batch_handler().on_batch_stored(digest, false);
    replica.batches.record_stored_by_peer(Seat(1), &[digest], 9);

    let mut now = 1000;
    let mut tick = |replica: &mut Rbft| {
        now += 2_000;
        replica.member.outputs().clear();
        replica.member.advance_clock_to(Time(now));
        if replica
            .batch_handler()
            .forward_overdue_batches(Time(now + 2_000))
            == OverdueBatchOutcome::PassedOver
        {
            replica.change_view(replica.view().next(), ViewCause::Standstill);
        }

        let to = |output: &Output| {
            if let Output::SendBatch { to, .. } = output {
                Some(*to)
            } else {
                None
            }
        };
        (
            replica
                .member
                .outputs()
                .iter()
                .filter_map(to)
                .collect::<Vec<_>>(),
            replica.view().0,
        )
    };

    // Forwarded at the first timeout, and again at the second because no quorum has it.
    let lack = [0, 2].map(|n| To::One(keys[n])).to_vec();
    assert_eq!(tick(&mut replica), (lack.clone(), 0));
    assert_eq!(
        tick(&mut replica),
        (lack, 0),
        "two have it, and one of them may lie"
    );

    replica.batches.record_stored_by_peer(Seat(2), &[digest], 9);
    assert_eq!(tick(&mut replica), (vec![], 1), "three do");
}

/// After startup a replica does not vote until a quorum has responded to its recovery request, even if a
/// checkpoint is certified meanwhile.
#[test]
fn starting_replica_does_not_vote_until_a_quorum_responds() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    replica.on_checkpoint_certified(checkpoint_certificate(4));

    for now in (2_000..60_000).step_by(500) {
        let out = replica.step(Time(now), Input::Tick);
        assert!(
            !out.iter().any(|o| matches!(o, Output::SyncState(_))),
            "it asks on"
        );
        assert_eq!(
            (replica.doing(), replica.takes_part()),
            ("negotiating", false)
        );
    }
}

/// A replica that is asking its peers for their checkpoints reports the status `negotiating` at
/// startup, and `locating` later on. The difference matters because clients avoid a `negotiating`
/// validator, but trust the state of a `locating` one.
#[test]
fn locating_reports_negotiating_only_at_startup() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    for (first, word) in [(true, "negotiating"), (false, "locating")] {
        replica.recovery_handler().query_peer_checkpoints(first);
        assert_eq!(replica.doing(), word);
    }
}

/// A replica that missed a whole view change learns of the new view when it asks for its peers' checkpoints.
#[test]
fn replica_that_missed_a_new_view_receives_it() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    let keys: Vec<PublicKey> = (0..4)
        .map(|n| *test_validator_set(4).key(Seat(n)).unwrap())
        .collect();
    replica.recovery.end();

    let out = replica.step(Time(60_000), Input::Tick);
    let asked = out.into_iter().find_map(|output| match output {
        Output::Send {
            message: Message::Negotiate { nonce, view, .. },
            ..
        } => Some((nonce, view)),
        _ => None,
    });
    let (nonce, view) = asked.expect("it asks");
    assert_eq!(view, View(1), "what it is in it knows");

    let epoch = test_validator_set(4).epoch();
    let view = View(2);
    let signature = [0; 64];
    let new_view = NewView {
        epoch,
        view,
        changes: Vec::new(),
        signature,
    };
    let mut answered = |nonce| {
        let newest = replica.recovery_handler().on_current_view_response(
            keys[0],
            nonce,
            epoch,
            Some(new_view.clone()),
        );
        newest
            .into_iter()
            .for_each(|newest| replica.on_new_view(newest));
        (replica.view(), replica.present.is_active())
    };

    assert_eq!(
        answered(Nonce(nonce.0 ^ 1)),
        (View(0), true),
        "that was no answer to it"
    );
    assert_eq!(answered(nonce), (View(2), true));

    // The replica passes the `NewView` on to peers that lack it.
    replica.member.outputs().clear();
    for (view, expects_new_view) in [(2, true), (3, false)] {
        replica
            .peer_request_handler(keys[1])
            .on_negotiate(Nonce(7), epoch, View(view));
        let wanted = expects_new_view.then(|| new_view.clone());
        let answer = Message::Negotiated {
            nonce: Nonce(7),
            epoch,
            new_view: wanted,
        };
        assert_eq!(
            replica.member.outputs().pop(),
            Some(Output::Send {
                to: To::One(keys[1]),
                message: answer
            })
        );
    }
}

/// A state transfer may already include the batch, in which case no proposal will ever list it.
#[test]
fn already_executed_batch_is_dropped_on_arrival() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    let key = *test_validator_set(4).key(Seat(1)).unwrap();
    let batch = |n: u8| Batch::sign(&TEST_CHAIN_ID, key, vec![n], &test_signer(1));
    let digests = [batch(0).digest(), batch(1).digest()];

    for (n, done) in [(0, true), (1, false)] {
        replica
            .batch_handler()
            .on_batch(key, batch(n).digest(), batch(n));
        replica
            .batch_handler()
            .on_batch_stored(digests[usize::from(n)], done);
    }

    assert_eq!(
        replica
            .batches
            .batches_awaiting_commit()
            .copied()
            .collect::<Vec<_>>(),
        [digests[1]]
    );
    assert!(
        replica
            .member
            .outputs()
            .contains(&Output::DropBatch(digests[0])),
        "nothing makes room for more of them"
    );
    assert!(!replica.batches.has_received(&digests[0]));

    // A batch that was removed while it was being written is dropped too.
    replica.member.outputs().clear();
    replica
        .batch_handler()
        .on_batch_stored(Digest([9; 32]), false);
    assert_eq!(
        replica
            .member
            .outputs()
            .iter()
            .map(output_name)
            .collect::<Vec<_>>(),
        ["drop batch"]
    );
}

/// Keys are free to generate, so a peer outside the validator set must not be able to consume memory.
#[test]
fn batches_from_non_validators_use_no_memory() {
    let mut replica = isolated_replica(2, Durable::new(test_validator_set(4)), None);
    let before = replica.size();

    for n in 0..50u8 {
        let stranger = [n; 32];
        let batch = Batch {
            origin: stranger,
            payload: vec![n],
            signature: [0; 64],
        };
        replica
            .batch_handler()
            .on_batch(stranger, batch.digest(), batch);
    }

    assert_eq!(replica.size(), before);
}

/// Validators that have left could sign anything for a past epoch.
#[test]
fn checkpoint_from_a_past_epoch_is_ignored() {
    let mut durable = Durable::new(test_validator_set(4));
    durable.apply(&Record::Stable(checkpoint_certificate(4)));
    let keys: Vec<PublicKey> = (0..4)
        .map(|n| *test_validator_set(4).key(Seat(n)).unwrap())
        .collect();
    let key = keys[0];
    let change = SetChange::new(Sequence(0), keys, Vec::new()).unwrap();
    let mut replica = isolated_replica(1, durable, Some(change));

    replica.on_checkpoint_certified(checkpoint_certificate(400));
    assert_eq!(replica.checkpoints.certificate_ahead_of_execution(), None);

    let view = View(1);
    let prepared = Vec::new();
    let signature = [0; 64];
    let change = |sequence: u64| {
        let stable = Some(checkpoint_certificate(sequence));
        let prepared = prepared.clone();
        ViewChange {
            epoch: Epoch(4),
            view,
            stable,
            prepared,
            seat: Seat(0),
            signature,
        }
    };

    replica.on_view_change(&key, change(400));
    assert_eq!(replica.present.latest_view_changes().len(), 0);

    replica.on_view_change(&key, change(4));
    assert_eq!(
        replica.present.latest_view_changes().len(),
        1,
        "where the epoch began"
    );
}

//! Tests administrative operations, storage challenges, range comparisons and grade queries.

use wmall_placement::Reason;
use wmall_proto::capacity::UsageSample;
use wmall_proto::event::EventKind;
use wmall_proto::grade::GradesOf;
use wmall_proto::job::{JobChange, JobKind, JobState};
use wmall_proto::range::{Range, RangeClaim, RangeSum, RangeVerdict};

use super::*;
use crate::command::{Operate, SlotMove};

/// Returns a new machine loaded from a dump of `m`, as after a restart.
fn reload_from_dump(m: &Machine) -> Machine {
    let mut pairs = Vec::new();
    m.state
        .dump(|key, value| {
            pairs.push(Ok((key.to_vec(), value.to_vec())));
            Ok(())
        })
        .unwrap();

    let state = State::open(Box::new(MemoryStore::default())).unwrap();
    state.load(pairs.into_iter()).unwrap();
    Machine {
        state,
        index: m.index,
        ahead_ms: m.ahead_ms,
    }
}

fn run_operator_command(m: &mut Machine, operate: Operate) -> Result<Response, ErrorCode> {
    m.run(Command::Operate(operate)).map_err(|e| e.code)
}

fn start_drain_or_replace(
    m: &mut Machine,
    disks: &[u32],
    successor: Option<u32>,
) -> Result<Response, ErrorCode> {
    let kind = if successor.is_some() {
        JobKind::Replace
    } else {
        JobKind::Drain
    };
    let disks = disks.iter().map(|&d| DiskId(d)).collect();
    let successor = successor.map(DiskId);
    let based_on = m.state.counters().1.jobs;
    run_operator_command(
        m,
        Operate::StartJob {
            kind,
            what: "x".into(),
            disks,
            successor,
            slots: 3,
            bytes: 300,
            based_on,
        },
    )
}

fn disk_info(m: &Machine, n: u32) -> wmall_proto::topology::DiskInfo {
    m.state.topology().disks[&DiskId(n)].clone()
}

fn events(m: &Machine) -> Vec<EventKind> {
    let query = Query::Events {
        first: 1,
        limit: 1000,
    };
    let QueryReply::Events { events, .. } =
        m.state.query(&query, &UnavailableDisks::new()).unwrap()
    else {
        panic!()
    };
    events.into_iter().map(|e| e.what).collect()
}

#[test]
fn map_lists_the_members_after_a_restart() {
    let mut m = Machine::new();
    let address: wmall_proto::Address = "meta-1.storage:7400".parse().unwrap();
    let incarnation = wmall_proto::Incarnation([1; 16]);
    let member = crate::Member {
        name: "meta-1".into(),
        address: address.clone(),
        incarnation,
    };
    let nodes = std::collections::BTreeMap::from([(1, member)]);

    m.index += 1;
    let log_id = LogId::new(1, 1, m.index);
    let membership = Membership {
        configs: vec![[1].into()],
        nodes,
    };
    m.state
        .apply(vec![(log_id, Entry::Membership(membership))])
        .unwrap();

    let members = |m: &Machine| m.state.topology().members.clone();
    assert_eq!(
        members(&m).iter().map(|m| &m.address).collect::<Vec<_>>(),
        [&address]
    );
    assert_eq!(members(&reload_from_dump(&m)), members(&m));
}

#[test]
fn job_pauses_resumes_and_ends_once_disks_are_empty() {
    let mut m = Machine::new();
    assert_eq!(
        start_drain_or_replace(&mut m, &[1], Some(4)),
        Ok(Response::Job(1))
    );
    assert!(disk_info(&m, 1).draining && disk_info(&m, 1).successor == Some(DiskId(4)));

    for other in [
        start_drain_or_replace(&mut m, &[1], None),
        start_drain_or_replace(&mut m, &[2], Some(1)),
        start_drain_or_replace(&mut m, &[4], None),
    ] {
        assert_eq!(other, Err(ErrorCode::AlreadyExists), "a disk is in one job");
    }

    let change = |m: &mut Machine, number, change| {
        run_operator_command(m, Operate::ChangeJob { number, change })
    };
    change(&mut m, 1, JobChange::Pause).unwrap();
    assert!(disk_info(&m, 1).drain_paused && disk_info(&m, 1).draining);
    let job = m.state.jobs()[0].clone();
    assert_eq!((job.state, job.running_since_ms), (JobState::Paused, None));

    change(&mut m, 1, JobChange::Resume).unwrap();
    assert!(!disk_info(&m, 1).drain_paused);

    // The job keeps running until the disk is empty, even if the leader proposes to end it.
    run_operator_command(&mut m, Operate::EndJobs(vec![1])).unwrap();
    assert_eq!(m.state.jobs()[0].state, JobState::Running);

    let planned = SlotMove {
        group: (REPLICATED_POOL, PgId(0)),
        slot: 0,
        to: DiskId(4),
        row_version: 1,
        reason: Reason::Drain,
    };
    m.run(Command::MoveSlots(vec![planned])).unwrap();
    run_operator_command(&mut m, Operate::EndJobs(vec![1])).unwrap();
    assert_eq!(
        m.state.jobs()[0].state,
        JobState::Running,
        "it is the source yet"
    );

    let (_, groups, as_of) = m.list_all_missing(4);
    let clean = Command::CloseTickets {
        disk: DiskId(4),
        incarnation: Incarnation([4; 16]),
        pieces: vec![],
        clean: groups,
        as_of,
    };
    m.run(clean).unwrap();
    run_operator_command(&mut m, Operate::EndJobs(vec![1, 77])).unwrap();
    let job = m.state.jobs()[0].clone();
    assert_eq!((job.state, job.ended_ms), (JobState::Done, Some(m.index)));
    assert!(
        disk_info(&m, 1).draining && disk_info(&m, 1).successor.is_none(),
        "it stays out"
    );
    assert!(events(&m).contains(&EventKind::JobDone {
        job: 1,
        what: "x".into()
    }));

    assert_eq!(
        change(&mut m, 1, JobChange::Pause),
        Err(ErrorCode::PreconditionFailed)
    );
    assert_eq!(
        change(&mut m, 9, JobChange::Cancel),
        Err(ErrorCode::NotFound)
    );

    // Jobs survive a restart.
    let jobs = m.state.jobs();
    let again = reload_from_dump(&m);
    assert_eq!(again.state.jobs(), jobs);
}

#[test]
fn cancel_and_undrain_stop_a_drain() {
    let mut m = Machine::new();
    start_drain_or_replace(&mut m, &[1, 2], None).unwrap();
    let undrain = |m: &mut Machine, disks: &[u32]| {
        let disks = disks.iter().map(|&d| DiskId(d)).collect();
        run_operator_command(
            m,
            Operate::Undrain {
                what: "x".into(),
                disks,
            },
        )
    };

    assert_eq!(
        undrain(&mut m, &[1]),
        Err(ErrorCode::AlreadyExists),
        "the job is about more"
    );
    assert!(disk_info(&m, 1).draining);

    run_operator_command(
        &mut m,
        Operate::ChangeJob {
            number: 1,
            change: JobChange::Cancel,
        },
    )
    .unwrap();
    assert!(!disk_info(&m, 1).draining && !disk_info(&m, 2).draining);
    assert_eq!(m.state.jobs()[0].state, JobState::Cancelled);

    start_drain_or_replace(&mut m, &[1], None).unwrap();
    undrain(&mut m, &[1]).unwrap();
    assert_eq!(
        (m.state.jobs()[1].state, disk_info(&m, 1).draining),
        (JobState::Cancelled, false)
    );
}

#[test]
fn layout_applies_as_reviewed_and_survives_restart() {
    let mut m = Machine::new();
    let stage = |m: &mut Machine, d, weight| {
        run_operator_command(
            m,
            Operate::StageWeight {
                disk: DiskId(d),
                weight,
            },
        )
    };

    assert_eq!(stage(&mut m, 1, 0), Err(ErrorCode::OutOfBounds));
    assert_eq!(stage(&mut m, 1, 2_000_000), Err(ErrorCode::OutOfBounds));
    assert_eq!(stage(&mut m, 99, 5), Err(ErrorCode::NotFound));
    assert_eq!(
        run_operator_command(&mut m, Operate::ApplyLayout { version: 0 }),
        Err(ErrorCode::PreconditionFailed)
    );

    stage(&mut m, 1, 5).unwrap();
    let seen = m.state.draft().version;
    stage(&mut m, 2, 7).unwrap();
    assert_eq!(
        run_operator_command(&mut m, Operate::ApplyLayout { version: seen }),
        Err(ErrorCode::PreconditionFailed)
    );

    stage(&mut m, 2, 1).unwrap();
    assert_eq!(
        m.state.draft().weights,
        [(DiskId(1), 5)],
        "as it is now is no change"
    );

    let version = m.state.draft().version;
    run_operator_command(&mut m, Operate::ApplyLayout { version }).unwrap();
    assert_eq!(
        (disk_info(&m, 1).weight, m.state.draft().weights.len()),
        (5, 0)
    );

    m.register(1, 1).unwrap();
    assert_eq!(disk_info(&m, 1).weight, 5, "a restart does not undo it");

    stage(&mut m, 1, 9).unwrap();
    run_operator_command(&mut m, Operate::RevertLayout).unwrap();
    assert_eq!(m.state.draft().weights, []);
}

#[test]
fn quarantined_disk_is_untrusted_until_reverified() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let quarantine = |m: &mut Machine, life: u8| {
        let incarnation = Incarnation([life; 16]);
        m.run(Command::Quarantine {
            disk: DiskId(1),
            incarnation,
            why: "it lies".into(),
        })
        .unwrap();
    };

    quarantine(&mut m, 77);
    assert_eq!(
        disk_info(&m, 1).quarantined_ms,
        None,
        "that was another life"
    );

    quarantine(&mut m, 1);
    assert_eq!(disk_info(&m, 1).quarantined_ms, Some(m.index));
    assert!(
        events(&m)
            .iter()
            .any(|e| matches!(e, EventKind::DiskQuarantined { .. }))
    );

    // Only two of the three receipts count, and the quarantined disk gets a ticket.
    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(2, &[0, 1])], Ack::Quorum)),
        Err(ErrorCode::TooFewReceipts)
    );
    m.commit(vec![chunk_with_receipts(2, &[0, 1, 2])], Ack::Quorum)
        .unwrap();
    assert!(m.list_all_missing(1).0.contains(&test_chunk_id(2)));

    let release = |m: &mut Machine| {
        run_operator_command(
            m,
            Operate::Release {
                what: "x".into(),
                disk: DiskId(1),
            },
        )
    };
    release(&mut m).unwrap();
    assert_eq!(disk_info(&m, 1).quarantined_ms, None);
    assert_eq!(
        m.state.grades(&UnavailableDisks::new()).unwrap().stable,
        0,
        "nothing of it is vouched for yet"
    );
    assert_eq!(release(&mut m), Err(ErrorCode::PreconditionFailed));

    // Wiping a disk ends its quarantine.
    quarantine(&mut m, 1);
    m.register(1, 42).unwrap();
    assert_eq!(disk_info(&m, 1).quarantined_ms, None);
}

#[test]
fn only_an_unused_disk_can_be_forgotten() {
    let mut m = Machine::new();
    let forget = |m: &mut Machine, d| {
        run_operator_command(
            m,
            Operate::Forget {
                what: "x".into(),
                disk: DiskId(d),
            },
        )
    };

    assert_eq!(forget(&mut m, 1), Err(ErrorCode::Unsafe));
    assert_eq!(forget(&mut m, 99), Err(ErrorCode::NotFound));

    start_drain_or_replace(&mut m, &[4], None).unwrap();
    assert_eq!(
        forget(&mut m, 4),
        Err(ErrorCode::Unsafe),
        "a job is about it"
    );

    run_operator_command(&mut m, Operate::EndJobs(vec![1])).unwrap();
    forget(&mut m, 4).unwrap();
    let topology = m.state.topology();
    assert_eq!((topology.disks.len(), topology.nodes.len()), (3, 3));

    m.register(4, 4).unwrap();
    assert!(
        m.state.topology().disks.contains_key(&DiskId(5)),
        "its number is not given again"
    );
}

#[test]
fn mutes_and_maintenance_survive_a_restart() {
    let mut m = Machine::new();
    let mute = |m: &mut Machine, until_ms| {
        run_operator_command(
            m,
            Operate::Mute {
                code: "NODES_DOWN".into(),
                until_ms,
            },
        )
    };

    mute(&mut m, Some(500)).unwrap();
    assert_eq!((m.state.mutes(499).len(), m.state.mutes(500).len()), (1, 0));

    let node = NodeName::new("n1").unwrap();
    let node = m
        .state
        .topology()
        .nodes
        .keys()
        .next()
        .cloned()
        .unwrap_or(node);
    run_operator_command(
        &mut m,
        Operate::SetMaintenance {
            node: node.clone(),
            until_ms: Some(900),
        },
    )
    .unwrap();

    m.register(1, 1).unwrap();
    let mut m = reload_from_dump(&m);
    assert_eq!(m.state.mutes(0).len(), 1);
    assert_eq!(
        m.state.topology().nodes[&node].maintenance_until_ms,
        Some(900),
        "a restart does not end it"
    );

    mute(&mut m, None).unwrap();
    assert_eq!(m.state.mutes(0).len(), 0);
}

#[test]
fn usage_samples_are_bounded_and_in_time_order() {
    let mut m = Machine::new();
    let mut note = |at_ms| {
        m.run(Command::RecordUsage(UsageSample {
            at_ms,
            needed_bytes: at_ms,
        }))
        .unwrap()
    };
    (1..=730u64).for_each(|at| drop(note(at * 10)));
    note(7300);
    note(5);

    let samples = m.state.samples();
    assert_eq!(
        (samples.len(), samples[0].at_ms, samples[719].at_ms),
        (720, 110, 7300)
    );
    assert_eq!(reload_from_dump(&m).state.samples(), samples);
}

#[test]
fn history_keeps_thirteen_months_in_bounded_space() {
    const HOUR_MS: u64 = 3_600_000;
    let mut m = Machine::new();
    let hours = (0..500 * 24).step_by(12).chain([900_000]);
    for at_ms in hours.map(|hour| hour * HOUR_MS) {
        let record = wmall_proto::insight::UsageRecord {
            at_ms,
            ..Default::default()
        };
        m.run(Command::RecordHistory(record)).unwrap();
    }

    // The last record came from a clock that was a century ahead.
    let history = reload_from_dump(&m).state.usage_history().unwrap();
    let hours = Vec::from_iter(history.iter().map(|record| record.at_ms / HOUR_MS));
    assert_eq!(hours.len(), 448);
    assert!(hours[446] - hours[0] > 397 * 24);
    assert_eq!([hours[1] - hours[0], hours[446] - hours[445]], [24, 12]);
}

#[test]
fn challenges_target_only_pieces_that_the_disk_should_have() {
    let mut m = Machine::new();
    assert_eq!(
        m.state.sample(DiskId(1), [7; 32]).unwrap(),
        None,
        "there is nothing"
    );

    m.commit(
        vec![
            chunk_with_receipts(1, &[0, 1, 2]),
            chunk_with_receipts(2, &[0, 1, 2]),
            chunk_with_receipts(3, &[1, 2]),
        ],
        Ack::Quorum,
    )
    .unwrap();

    let mut seen = std::collections::BTreeSet::new();
    for n in 0..=255u8 {
        let expected = m
            .state
            .sample(DiskId(1), [n; 32])
            .unwrap()
            .expect("a piece");
        assert!(m.state.still_expects(DiskId(1), &expected).unwrap());
        assert_eq!((expected.slot, expected.digest), (0, expected.chunk.0));
        seen.insert(expected.chunk);
    }
    assert!(
        seen.contains(&test_chunk_id(1)) && seen.contains(&test_chunk_id(2)),
        "{seen:?}"
    );
    assert!(!seen.contains(&test_chunk_id(3)), "it has a ticket");

    let expected = m.state.sample(DiskId(1), [7; 32]).unwrap().unwrap();
    m.run(Command::MarkDirty(DiskId(1))).unwrap();
    assert!(!m.state.still_expects(DiskId(1), &expected).unwrap());
    assert_eq!(
        m.state.sample(DiskId(1), [7; 32]).unwrap(),
        None,
        "nothing of it is vouched for"
    );
}

#[test]
fn range_is_compared_only_while_unchanged() {
    let mut m = Machine::new();
    let outcome = m.commit(
        vec![
            chunk_with_receipts(1, &[0, 1, 2]),
            chunk_with_receipts(2, &[0, 1, 2]),
            chunk_with_receipts(3, &[1, 2]),
        ],
        Ack::Quorum,
    );
    outcome.unwrap();

    let (low, high) = PgId(0).range(0);
    let whole = Range {
        pool: REPLICATED_POOL,
        low,
        high,
    };
    let query = |m: &Machine, chunks: &[ChunkId], feed| {
        let mut sum = RangeSum::default();
        chunks.iter().for_each(|c| sum.add(c));
        let claim = RangeClaim {
            disk: DiskId(1),
            range: whole.clone(),
            feed,
            sum,
        };
        m.state.check_range(&claim).unwrap()
    };

    // The manifest block is a chunk too.
    let RangeVerdict::Chunks(all) = query(&m, &[], m.index) else {
        panic!()
    };
    assert!(
        all.len() == 3 && all.contains(&test_chunk_id(1)) && !all.contains(&test_chunk_id(3)),
        "what has a ticket is not expected"
    );
    assert_eq!(query(&m, &all, m.index), RangeVerdict::Same);
    assert_eq!(
        query(&m, &all[1..], m.index),
        RangeVerdict::Chunks(all.clone())
    );

    assert_eq!(
        query(&m, &all, m.index - 1),
        RangeVerdict::NotNow,
        "it has changed since"
    );
    assert_eq!(
        query(&m, &all, m.index + 1),
        RangeVerdict::NotNow,
        "that is yet to come"
    );

    m.run(Command::MarkUnverified(DiskId(1))).unwrap();
    assert_eq!(
        query(&m, &all, m.index),
        RangeVerdict::NotNow,
        "it is being looked through anyway"
    );
}

#[test]
fn grade_queries_predict_the_effect_of_a_loss() {
    let mut m = Machine::new();
    m.commit(
        vec![
            chunk_with_receipts(1, &[0, 1, 2]),
            chunk_with_receipts(2, &[1, 2]),
        ],
        Ack::Quorum,
    )
    .unwrap();
    let size = u64::from(2 * TEST_CHUNK_BYTES);
    let file = Manifest::new(
        size,
        TEST_CHUNK_BYTES,
        vec![test_chunk_id(1), test_chunk_id(2)],
    )
    .unwrap()
    .id();
    let grades = |m: &Machine, of| match m.state.query(&Query::Grades(of), &UnavailableDisks::new())
    {
        Ok(QueryReply::Grades(view)) => view,
        other => panic!("{other:?}"),
    };

    // Two chunks and the manifest block. One chunk is missing its piece on disk 1.
    let now = m.state.grades(&UnavailableDisks::new()).unwrap();
    assert_eq!((now.stable, now.warning), (2, 1));

    for of in [
        GradesOf::Pool(REPLICATED_POOL),
        GradesOf::Group(REPLICATED_POOL, PgId(0)),
        GradesOf::Disk(DiskId(2)),
    ] {
        let view = grades(&m, of);
        assert_eq!((view.now, view.chunks), (now, 3));
        assert_eq!(
            (view.without.danger, view.without.warning),
            (1, 2),
            "{view:?}"
        );
        assert!(view.lost.is_some());
    }

    let view = grades(&m, GradesOf::Disk(DiskId(1)));
    assert_eq!(
        (view.without.warning, view.without.danger),
        (3, 0),
        "it had nothing to lose of that chunk"
    );

    let view = grades(&m, GradesOf::File { id: file, first: 0 });
    assert_eq!(
        (view.now.stable, view.now.warning, view.chunks),
        (1, 1, 2),
        "the file's own chunks"
    );

    let missing = m.state.query(
        &Query::Grades(GradesOf::Disk(DiskId(99))),
        &UnavailableDisks::new(),
    );
    assert!(matches!(missing, Err(QueryError::Answer(e)) if e.code == ErrorCode::NotFound));
}

//! Tests slot moves: which pieces count during a move, and when the source is released.

use wmall_placement::Reason;
use wmall_proto::feed::FeedItem;
use wmall_proto::pg::{PgKey, Source};

use super::*;
use crate::command::SlotMove;

const PLACEMENT_GROUP: PgKey = (REPLICATED_POOL, PgId(0));

fn current_replica_set(m: &Machine) -> wmall_proto::PgRow {
    m.state.topology().pools[&REPLICATED_POOL].rows[0].clone()
}

/// Moves slot 0 to disk `to`.
fn move_first_slot_to(m: &mut Machine, to: u32) {
    let row_version = current_replica_set(m).version;
    let planned = SlotMove {
        group: PLACEMENT_GROUP,
        slot: 0,
        to: DiskId(to),
        row_version,
        reason: Reason::Lost,
    };
    m.run(Command::MoveSlots(vec![planned])).unwrap();
}

fn close_tickets(m: &mut Machine, disk: u32, chunks: &[ChunkId], clean: bool, as_of: u64) {
    m.run(Command::CloseTickets {
        disk: DiskId(disk),
        incarnation: Incarnation([disk as u8; 16]),
        pieces: chunks.iter().map(|&c| fetched_piece(0, c)).collect(),
        clean: if clean { vec![PLACEMENT_GROUP] } else { vec![] },
        as_of,
    })
    .unwrap();
}

/// Returns whether the commit feed has a `Released` item for the disk after `place`, an epoch and a Raft
/// index.
fn is_disk_released_since(m: &Machine, disk: u32, place: (u64, u64)) -> bool {
    let page = m.state.feed(place, &[DiskId(disk)]).1;
    let wmall_proto::feed::FeedPage::Items { items, .. } = page else {
        panic!("{page:?}")
    };
    items
        .iter()
        .any(|item| matches!(item, FeedItem::Released { .. }))
}

fn is_disk_released(m: &Machine, disk: u32) -> bool {
    is_disk_released_since(m, disk, (0, 0))
}

#[test]
fn source_counts_until_the_move_completes() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();

    move_first_slot_to(&mut m, 4);
    let moved_at = m.index;
    let source = Source {
        disk: DiskId(1),
        since: moved_at,
        vouched: true,
    };
    assert_eq!(
        (
            current_replica_set(&m).slots[0],
            current_replica_set(&m).sources[0].clone()
        ),
        (DiskId(4), vec![source])
    );

    let grades = |m: &Machine, silent: &[u32]| {
        let silent: UnavailableDisks = silent.iter().map(|&d| DiskId(d)).collect();
        let g = m.state.grades(&silent).unwrap();
        (g.stable, g.warning, g.danger)
    };
    // Two chunks: the data chunk and the manifest block.
    assert_eq!(grades(&m, &[]), (2, 0, 0));
    assert_eq!(
        grades(&m, &[1]),
        (0, 2, 0),
        "without its source the slot has nothing"
    );
    assert_eq!(
        grades(&m, &[4]),
        (0, 2, 0),
        "what comes from now on is on the new disk only"
    );

    let (mut listed, groups, as_of) = m.list_all_missing(4);
    listed.sort();
    assert_eq!(
        (listed.contains(&test_chunk_id(1)), groups),
        (true, vec![PLACEMENT_GROUP])
    );

    // An upload that started before the move has a receipt from the slot's old disk. That receipt
    // counts towards the write quorum, and the new disk gets a repair ticket.
    let mut before = chunk_with_receipts(2, &[0, 1]);
    before.promises[0].disk = DiskId(1);
    assert_eq!(
        ok_or_error_code(m.commit(vec![before], Ack::Quorum)),
        Ok(())
    );
    assert_eq!(m.state.work_of(&[DiskId(4), DiskId(1)]), [DiskId(4)]);

    close_tickets(&mut m, 4, &[test_chunk_id(1)], true, as_of);
    assert_eq!(current_replica_set(&m).dirty_at[0], None);
    assert!(
        !current_replica_set(&m).sources[0].is_empty() && !is_disk_released(&m, 1),
        "a ticket is open"
    );

    let (left, _, as_of) = m.list_all_missing(4);
    let now = m.index;
    assert!(left.contains(&test_chunk_id(2)) && as_of == now);
    close_tickets(&mut m, 4, &left, false, as_of);
    assert!(current_replica_set(&m).sources[0].is_empty());
    assert!(is_disk_released(&m, 1));
    m.assert_same_after_reload();
}

#[test]
fn moves_must_match_the_current_replica_set() {
    let mut m = Machine::new();
    let version = current_replica_set(&m).version;
    let planned = |slot, to, row_version| SlotMove {
        group: PLACEMENT_GROUP,
        slot,
        to: DiskId(to),
        row_version,
        reason: Reason::Drain,
    };

    let bad = [
        planned(0, 4, version + 1),
        planned(0, 1, version),
        planned(0, 2, version),
        planned(0, 9, version),
        planned(7, 4, version),
    ];
    m.run(Command::MoveSlots(bad.to_vec())).unwrap();
    assert_eq!(
        current_replica_set(&m).version,
        version,
        "stale, itself, a node of the row, unknown disk, unknown slot"
    );

    m.run(Command::MoveSlots(vec![
        planned(0, 4, version),
        planned(1, 1, version),
    ]))
    .unwrap();
    assert_eq!(
        (
            current_replica_set(&m).version,
            current_replica_set(&m).slots[1]
        ),
        (version + 1, DiskId(2)),
        "one at a time"
    );
}

#[test]
fn source_stops_counting_after_a_wipe_or_a_second_move() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    move_first_slot_to(&mut m, 4);
    m.register(1, 99).unwrap();
    assert!(!current_replica_set(&m).sources[0][0].vouched);
    assert_eq!(m.piece_states(test_chunk_id(1))[0], PieceState::Missing);

    let mut m = Machine::new();
    m.register(5, 5).unwrap();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    move_first_slot_to(&mut m, 4);
    let mut to_new = chunk_with_receipts(2, &[0, 1, 2]);
    to_new.promises[0].disk = DiskId(4);
    to_new.promises[0].incarnation = Incarnation([4; 16]);
    m.commit(vec![to_new], Ack::All).unwrap();

    move_first_slot_to(&mut m, 5);
    let sources: Vec<(u32, bool)> = current_replica_set(&m).sources[0]
        .iter()
        .map(|s| (s.disk.0, s.vouched))
        .collect();
    assert_eq!(
        sources,
        [(4, false), (1, false)],
        "chunk 2 is on disk 4 and nowhere else"
    );
    assert!(!is_disk_released(&m, 4) && !is_disk_released(&m, 1));
    assert_eq!(m.state.grades(&UnavailableDisks::new()).unwrap().stable, 0);
}

#[test]
fn bad_source_piece_is_missing_but_not_backfilled() {
    let mut m = Machine::new();
    m.commit(
        vec![
            chunk_with_receipts(1, &[0, 1, 2]),
            chunk_with_receipts(2, &[0, 1, 2]),
        ],
        Ack::All,
    )
    .unwrap();
    move_first_slot_to(&mut m, 4);

    m.run(Command::ReportBad {
        disk: DiskId(1),
        chunks: vec![(REPLICATED_POOL, test_chunk_id(1))],
    })
    .unwrap();
    let grades = m.state.grades(&UnavailableDisks::new()).unwrap();
    assert_eq!((grades.stable, grades.warning), (2, 1));
    assert_eq!(
        m.state.work_of(&[DiskId(1)]),
        [],
        "it need not fetch what it gives away"
    );

    let (_, _, as_of) = m.list_all_missing(4);
    close_tickets(
        &mut m,
        4,
        &[test_chunk_id(1), test_chunk_id(2)],
        true,
        as_of,
    );
    assert_eq!(
        (
            m.repair_ticket_count(),
            current_replica_set(&m).sources[0].clone()
        ),
        (0, vec![]),
        "its tickets go with it"
    );
    m.assert_same_after_reload();
}

#[test]
fn suspended_deletion_keeps_move_sources() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    move_first_slot_to(&mut m, 4);

    m.state.begin_again(Membership::default()).unwrap();
    assert!(
        !current_replica_set(&m).sources[0][0].vouched,
        "the move may have ended since"
    );

    let (_, _, as_of) = m.list_all_missing(4);
    close_tickets(&mut m, 4, &[test_chunk_id(1)], true, as_of);
    assert!(!current_replica_set(&m).sources[0].is_empty());

    let before = m.index;
    m.run(Command::AllowDeletion { epoch: 7 }).unwrap();
    assert!(
        current_replica_set(&m).sources[0].is_empty() && is_disk_released_since(&m, 1, (7, before))
    );
}

#[test]
fn automatic_actions_are_logged_and_old_events_are_pruned() {
    use wmall_proto::capacity::CapacityLevel;
    use wmall_proto::event::{EventKind, MAX_EVENTS};

    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();

    m.run(Command::RecordDisks {
        down: vec![DiskId(1)],
        back: vec![],
    })
    .unwrap();
    m.run(Command::RecordDisks {
        down: vec![DiskId(1)],
        back: vec![DiskId(2)],
    })
    .unwrap();

    move_first_slot_to(&mut m, 4);
    let (left, _, as_of) = m.list_all_missing(4);
    close_tickets(&mut m, 4, &left, true, as_of);
    m.run(Command::ReportBad {
        disk: DiskId(4),
        chunks: vec![(REPLICATED_POOL, test_chunk_id(1))],
    })
    .unwrap();

    let conditions = |halted, moving| {
        let level = CapacityLevel::Warning;
        let ratio_ppm = 710_000;
        Command::RecordConditions {
            level,
            ratio_ppm,
            halted,
            moving,
        }
    };
    m.run(conditions(Some((2, 5)), true)).unwrap();
    m.run(conditions(Some((2, 5)), true)).unwrap();
    m.run(conditions(None, false)).unwrap();
    m.run(conditions(None, false)).unwrap();

    let events = |m: &Machine, first| match m.state.query(
        &Query::Events { first, limit: 100 },
        &UnavailableDisks::new(),
    ) {
        Ok(QueryReply::Events { events, .. }) => events,
        other => panic!("{other:?}"),
    };
    let kinds: Vec<&str> = events(&m, 1).iter().map(|e| e.what.as_str()).collect();
    let expected = [
        "disk_down",
        "slots_move",
        "pieces_bad",
        "capacity",
        "repair_halted",
        "moves_arrived",
        "repair_resumed",
    ];
    assert_eq!(
        kinds, expected,
        "each once, and nothing where nothing changed"
    );

    for n in 0..MAX_EVENTS {
        let (down, back) = if n % 2 == 0 {
            (vec![DiskId(2)], vec![])
        } else {
            (vec![], vec![DiskId(2)])
        };
        m.run(Command::RecordDisks { down, back }).unwrap();
    }
    let first = &events(&m, 1)[0];
    assert_eq!(
        (first.number, &first.what),
        (8, &EventKind::DiskDown { disk: DiskId(2) })
    );

    let mut auditor = Auditor::default();
    m.database_contents()
        .iter()
        .for_each(|(key, value)| auditor.take(key, value).unwrap());
    assert_eq!(auditor.finish().troubles, Vec::<String>::new());
}

/// The leader may plan moves every second for hours. Those moves must not push everything else out
/// of the event log, and the aggregated events must add up to the slots moved.
#[test]
fn move_events_aggregate_and_flush_when_idle() {
    use wmall_proto::event::EventKind;
    let mut m = Machine::new();
    let mut ends = [1, 4].iter().cycle();
    for second in 0..200u64 {
        m.ahead_ms = second * 1000;
        let from = *ends.next().unwrap();
        let to = if second % 2 == 0 { 4 } else { 1 };
        assert_eq!(current_replica_set(&m).slots[0], DiskId(from));
        move_first_slot_to(&mut m, to);
        let (left, _, as_of) = m.list_all_missing(to);
        close_tickets(&mut m, to, &left, true, as_of);
    }

    let logged_events = |m: &Machine| match m.state.query(
        &Query::Events {
            first: 1,
            limit: 100,
        },
        &UnavailableDisks::new(),
    ) {
        Ok(QueryReply::Events { events, .. }) => {
            events.into_iter().map(|e| e.what).collect::<Vec<_>>()
        }
        other => panic!("{other:?}"),
    };
    let moves = |slots| EventKind::SlotsMove {
        reason: "lost".into(),
        slots,
    };
    assert_eq!(
        logged_events(&m),
        [moves(1), moves(60), moves(60), moves(60)]
    );

    let idle = Command::RecordConditions {
        level: wmall_proto::capacity::CapacityLevel::Safe,
        ratio_ppm: 0,
        halted: None,
        moving: false,
    };
    m.run(idle).unwrap();
    let arrived = |disk| EventKind::MovesArrived {
        disk: DiskId(disk),
        slots: 100,
    };
    assert_eq!(logged_events(&m)[4..], [moves(19), arrived(1), arrived(4)]);
    m.assert_same_after_reload();
}

#[test]
fn late_receipt_makes_a_released_disk_a_source() {
    let mut m = Machine::new();
    move_first_slot_to(&mut m, 4);
    let (left, _, as_of) = m.list_all_missing(4);
    close_tickets(&mut m, 4, &left, true, as_of);
    assert!(current_replica_set(&m).sources[0].is_empty());

    // The upload started while slot 0 was on disk 1, which keeps the piece until the upload is fenced.
    let few = Err(ErrorCode::TooFewReceipts);
    let mut late = chunk_with_receipts(1, &[0, 1]);
    late.promises[0].incarnation = Incarnation([77; 16]);
    assert_eq!(
        ok_or_error_code(m.commit(vec![late], Ack::Quorum)),
        few,
        "of another life"
    );

    assert_eq!(
        ok_or_error_code(m.commit(vec![chunk_with_receipts(1, &[0, 1])], Ack::Quorum)),
        Ok(())
    );
    assert_eq!(
        current_replica_set(&m).sources[0]
            .iter()
            .map(|s| (s.disk, s.vouched))
            .collect::<Vec<_>>(),
        [(DiskId(1), false)]
    );
    assert_eq!(
        m.piece_states(test_chunk_id(1))[0],
        PieceState::Missing,
        "it counts where it should be"
    );

    let (left, _, as_of) = m.list_all_missing(4);
    assert!(left.contains(&test_chunk_id(1)));
    close_tickets(&mut m, 4, &left, false, as_of);
    assert!(current_replica_set(&m).sources[0].is_empty());
    m.assert_same_after_reload();
}

/// After a disk failure, its pieces count as if the disk were unresponsive until it has re-verified them.
#[test]
fn failed_disk_counts_again_once_reverified() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();

    m.run(Command::MarkUnverified(DiskId(1))).unwrap();
    assert_eq!(
        current_replica_set(&m).dirty_at[0],
        Some(wmall_proto::pg::UNVERIFIED)
    );
    let g = m.state.grades(&UnavailableDisks::new()).unwrap();
    assert_eq!((g.stable, g.warning), (0, 2));
    let all: UnavailableDisks = [2, 3].map(DiskId).into();
    assert_eq!(
        m.state.grades(&all).unwrap().lost,
        0,
        "it may well be all there"
    );
    assert_eq!(m.state.work_of(&[DiskId(1)]), [DiskId(1)]);

    // `MarkUnverified` is weaker than `MarkDirty`, so it must not replace an existing dirty mark.
    m.run(Command::MarkDirty(DiskId(2))).unwrap();
    let marked = current_replica_set(&m).dirty_at[1];
    m.run(Command::MarkUnverified(DiskId(2))).unwrap();
    assert_eq!(current_replica_set(&m).dirty_at[1], marked);

    let (_, groups, as_of) = m.list_all_missing(1);
    assert_eq!(groups, [PLACEMENT_GROUP]);
    close_tickets(&mut m, 1, &[], true, as_of);
    assert_eq!(current_replica_set(&m).dirty_at[0], None);
}

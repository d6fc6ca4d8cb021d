mod deleted;
mod forged;
mod unopened;
mod unreadable;

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::RealDisk;
use crate::error::{AppendError, OpenError};
use crate::options::{Options, Record};
use crate::sim::{Crash, Fault, SimDisk};

const TEST_SEGMENT_BYTES: u64 = 4096;

fn options() -> Options {
    Options {
        identity: [5; 16],
        nonce: |number| [number as u8 ^ 0x5a; 16],
        segment_bytes: TEST_SEGMENT_BYTES,
        max_bytes: 100 * TEST_SEGMENT_BYTES,
        reserve_bytes: 0,
        queue_bytes: 1 << 20,
        replay_from: None,
        name: "journal-test".into(),
    }
}

fn numbered_record(n: u32, length: usize) -> Record {
    let payload = vec![
        Bytes::from(vec![n as u8; length / 2]),
        vec![!n as u8; length - length / 2].into(),
    ];
    Record {
        kind: 1,
        meta: n.to_le_bytes().to_vec(),
        payload,
        cold: n.is_multiple_of(3),
        ..Record::default()
    }
}

fn record_number_from_meta(meta: &[u8]) -> u32 {
    u32::from_le_bytes(meta.try_into().unwrap())
}

/// Opens the journal and returns it with the numbers of the replayed records, in order.
fn reopen(disk: Arc<dyn Disk>) -> Result<(Journal, Vec<u32>), OpenError> {
    let mut seen = Vec::new();
    let journal = Journal::open(disk, options(), |found| {
        seen.push(record_number_from_meta(found.meta));
        Ok(())
    })?;
    Ok((journal, seen))
}

/// Runs a fixed workload of appends of many sizes that spans several segments. Returns the numbers of the
/// acknowledged records.
fn run_workload(disk: Arc<dyn Disk>) -> Vec<u32> {
    let acknowledged = Arc::new(Mutex::new(Vec::new()));
    let Ok((journal, _)) = reopen(disk) else {
        return Vec::new();
    };

    for n in 0..24u32 {
        let records = vec![
            numbered_record(2 * n, (n as usize * 97) % 900),
            numbered_record(2 * n + 1, 40),
        ];
        let sink = acknowledged.clone();
        if n % 3 == 0 {
            if journal.append_and_wait(records).is_ok() {
                sink.lock().unwrap().extend([2 * n, 2 * n + 1]);
            }
        } else {
            journal.append(records, move |outcome| {
                if outcome.is_ok() {
                    sink.lock().unwrap().extend([2 * n, 2 * n + 1]);
                }
            });
        }
    }

    drop(journal);
    Arc::try_unwrap(acknowledged).unwrap().into_inner().unwrap()
}

/// Conformance test for [`Disk`], run against both the real and the simulated implementation.
fn appends_survive_a_clean_stop(disk: Arc<dyn Disk>) {
    let acknowledged = run_workload(disk.clone());
    assert_eq!(acknowledged, (0..48).collect::<Vec<_>>());

    let mut payloads = Vec::new();
    let mut places = Vec::new();
    let journal = Journal::open(disk, options(), |found| {
        payloads.push((record_number_from_meta(found.meta), found.payload_length));
        places.push((found.position, found.payload_offset));
        Ok(())
    })
    .unwrap();
    assert_eq!(
        payloads.iter().map(|p| p.0).collect::<Vec<_>>(),
        acknowledged
    );
    assert!(journal.segments().len() > 2, "the history spans segments");

    for ((n, length), (position, offset)) in payloads.into_iter().zip(places) {
        let mut bytes = vec![0; length as usize];
        journal.read(position.segment, offset, &mut bytes).unwrap();
        assert_eq!(bytes, numbered_record(n, length as usize).payload.concat());
        assert_eq!(Journal::payload_offset(position, 4), offset);
    }
}

#[test]
fn file_system_disk_conforms() {
    let directory = tempfile::tempdir().unwrap();
    appends_survive_a_clean_stop(Arc::new(
        RealDisk::open(directory.path().join("j")).unwrap(),
    ));
}

#[test]
fn torn_bytes_around_unwritten_range_are_zeroed() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Arc::new(RealDisk::open(directory.path()).unwrap());
    let open = || {
        let options = Options {
            segment_bytes: 64 << 20,
            max_bytes: 1 << 30,
            ..options()
        };
        Journal::open(disk.clone(), options, |_| Ok(())).unwrap()
    };
    open()
        .append_and_wait(vec![numbered_record(1, 100)])
        .unwrap();
    let file = disk.open(&crate::format::segment_name(0)).unwrap();

    let offsets = [8 << 10, 48 << 20];
    for torn in offsets {
        file.write_at(&[Bytes::from_static(b"torn")], torn).unwrap();
    }

    drop(open());
    for torn in offsets {
        assert_eq!(file.read_vec(torn, 4).unwrap(), [0; 4], "at {torn}");
    }
}

#[test]
fn simulated_disk_conforms() {
    appends_survive_a_clean_stop(Arc::new(SimDisk::new()));
}

#[test]
fn power_cut_loses_no_acknowledged_record() {
    let whole = SimDisk::new();
    run_workload(Arc::new(whole.clone()));

    // Batching depends on timing, so the number of operations varies. Go well past the usual count.
    for at in 1..=whole.operations() + 8 {
        for how in [Crash::Drop, Crash::Tear, Crash::Reorder] {
            let disk = SimDisk::new();
            disk.fail_at(at, Fault::PowerCut);
            let acknowledged = run_workload(Arc::new(disk.clone()));

            let after = disk.crash(how, at);
            let (journal, seen) = reopen(Arc::new(after.clone())).unwrap_or_else(|e| {
                panic!("power cut at {at}, {how:?}: {e}");
            });
            let expected: Vec<u32> = (0..seen.len() as u32).collect();
            assert_eq!(seen, expected, "a prefix, in order: cut at {at}, {how:?}");
            assert!(
                seen.len() >= acknowledged.len(),
                "cut at {at}, {how:?}: {acknowledged:?}"
            );

            // Recovery is idempotent, and the journal accepts appends afterwards.
            journal
                .append_and_wait(vec![numbered_record(seen.len() as u32, 8)])
                .unwrap();
            drop(journal);
            let (_, again) = reopen(Arc::new(after)).unwrap();
            assert_eq!(again.len(), seen.len() + 1, "cut at {at}, {how:?}");
        }
    }
}

#[test]
fn io_error_fences_and_is_never_retried() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    journal
        .append_and_wait(vec![numbered_record(0, 8)])
        .unwrap();

    disk.fail_at(disk.operations() + 2, Fault::IoError); // the sync of the next batch
    assert!(matches!(
        journal.append_and_wait(vec![numbered_record(1, 8)]),
        Err(AppendError::Fenced(_))
    ));

    let before = disk.operations();
    assert!(matches!(
        journal.append_and_wait(vec![numbered_record(2, 8)]),
        Err(AppendError::Fenced(_))
    ));
    assert_eq!(
        disk.operations(),
        before,
        "a fenced journal does not touch its disk"
    );
    assert!(journal.fenced().is_some());
}

#[test]
fn full_disk_rejects_append_and_recovers() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    journal
        .append_and_wait(vec![numbered_record(0, 3000)])
        .unwrap();

    disk.fail_at(disk.operations() + 1, Fault::Full); // the creation of the next segment
    assert_eq!(
        journal.append_and_wait(vec![numbered_record(1, 3000)]),
        Err(AppendError::Full)
    );

    journal
        .append_and_wait(vec![numbered_record(1, 3000)])
        .unwrap();
    drop(journal);
    assert_eq!(reopen(Arc::new(disk)).unwrap().1, [0, 1]);
}

/// Running out of file descriptors while creating a segment writes nothing, so it yields `Busy`. The same
/// error from a write or a sync fences the journal.
#[test]
fn fd_exhaustion_returns_busy_without_fencing() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    journal
        .append_and_wait(vec![numbered_record(0, 3000)])
        .unwrap();

    disk.fail_at(disk.operations() + 1, Fault::NoFiles); // the creation of the next segment
    assert_eq!(
        journal.append_and_wait(vec![numbered_record(1, 3000)]),
        Err(AppendError::Busy)
    );
    assert_eq!(journal.fenced(), None);
    journal
        .append_and_wait(vec![numbered_record(1, 3000)])
        .unwrap();

    disk.fail_at(disk.operations() + 4, Fault::NoFiles); // the sync of the third segment's headers
    assert!(matches!(
        journal.append_and_wait(vec![numbered_record(2, 3000)]),
        Err(AppendError::Fenced(_))
    ));

    drop(journal);
    assert_eq!(reopen(Arc::new(disk)).unwrap().1, [0, 1]);
}

#[test]
fn segments_stay_within_their_bound() {
    let disk = SimDisk::new();
    let small = Options {
        max_bytes: 2 * TEST_SEGMENT_BYTES,
        ..options()
    };
    let journal = Journal::open(Arc::new(disk), small, |_| Ok(())).unwrap();

    let appended = (0..5)
        .take_while(|&n| {
            journal
                .append_and_wait(vec![numbered_record(n, 3000)])
                .is_ok()
        })
        .count();
    assert_eq!((appended, journal.segments().len()), (2, 2));
    assert_eq!(
        journal.append_and_wait(vec![numbered_record(9, 3000)]),
        Err(AppendError::Full)
    );
    journal
        .append_and_wait(vec![numbered_record(9, 30)])
        .unwrap();
}

#[test]
fn corruption_is_not_mistaken_for_a_torn_tail() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    let at: Vec<Position> = (0..4)
        .map(|n| {
            journal
                .append_and_wait(vec![numbered_record(n, 100)])
                .unwrap()[0]
        })
        .collect();
    drop(journal);

    for (victim, &place) in at.iter().enumerate().take(3) {
        for byte in [0, 20, 33, 60] {
            let rotten = disk.crash(Crash::Drop, 0);
            rotten.flip("0000000000.seg", place.offset as usize + byte);
            match reopen(Arc::new(rotten)).map(|(_, seen)| seen) {
                Err(OpenError::Corrupt { position, .. }) => assert_eq!(position, place),
                other => panic!("record {victim}, byte {byte}: {other:?}"),
            }
        }
    }
}

/// A restarted process replays what the killed process wrote but did not sync, so recovery must make that
/// data durable.
#[test]
fn replayed_records_survive_a_later_power_cut() {
    let whole = SimDisk::new();
    run_workload(Arc::new(whole.clone()));

    for at in 1..=whole.operations() + 8 {
        let disk = SimDisk::new();
        disk.fail_at(at, Fault::PowerCut);
        run_workload(Arc::new(disk.clone()));

        let after = disk.killed();
        let (journal, seen) = reopen(Arc::new(after.clone())).unwrap();
        drop(journal);

        let later = after.crash(Crash::Drop, at);
        let (_, again) = reopen(Arc::new(later)).unwrap();
        assert_eq!(again, seen, "killed at {at}");
    }
}

/// A sync fails and the process restarts without a reboot. Pages that are still cached but never reached the
/// disk must not be treated as durable, even if a later sync succeeds.
#[test]
fn restart_ignores_cached_pages_of_failed_sync() {
    let whole = SimDisk::new();
    run_workload(Arc::new(whole.clone()));

    let mut lost = 0;
    for at in 1..=whole.operations() + 8 {
        let disk = SimDisk::new();
        disk.fail_at(at, Fault::IoError);
        let acknowledged = run_workload(Arc::new(disk.clone()));

        let after = disk.killed();
        let (journal, seen) =
            reopen(Arc::new(after.clone())).unwrap_or_else(|e| panic!("error at {at}: {e}"));
        assert!(
            seen.starts_with(&acknowledged),
            "error at {at}: {acknowledged:?} of {seen:?}"
        );
        lost += 48 - seen.len();

        // Append another record, then cut the power.
        let next = seen.len() as u32;
        journal
            .append_and_wait(vec![numbered_record(next, 8)])
            .unwrap();
        drop(journal);
        let (_, again) = reopen(Arc::new(after.crash(Crash::Drop, at))).unwrap();
        let expected: Vec<u32> = seen.iter().copied().chain([next]).collect();
        assert_eq!(again, expected, "error at {at}: believed and gone");
    }

    assert!(lost > 0, "no error was met");
}

/// `open_damaged` reports the damaged record and replays all the others.
#[test]
fn open_damaged_skips_only_the_corrupt_record() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    let at: Vec<Position> = (0..12)
        .map(|n| {
            journal
                .append_and_wait(vec![numbered_record(n, 900)])
                .unwrap()[0]
        })
        .collect();
    assert_eq!(journal.segments().len(), 3);
    drop(journal);

    for (victim, place) in at.iter().enumerate().take(11) {
        for byte in [0, 20, 33, 300] {
            let rotten = disk.crash(Crash::Drop, 0);
            rotten.flip(
                &format!("{:010}.seg", place.segment),
                place.offset as usize + byte,
            );

            let mut seen = Vec::new();
            let mut payloads = Vec::new();
            let mut gaps = 0;
            let journal = Journal::open_damaged(
                Arc::new(rotten.clone()),
                options(),
                |found| {
                    seen.push(record_number_from_meta(found.meta));
                    Ok(())
                },
                |damage| match damage {
                    Damage::Payload(found) => payloads.push(record_number_from_meta(found.meta)),
                    Damage::Gap { segment, from, .. } => {
                        assert_eq!(
                            Position {
                                segment,
                                offset: from
                            },
                            *place
                        );
                        gaps += 1;
                    }
                    Damage::Retired(why) => panic!("{why}"),
                },
            )
            .unwrap();

            let context = format!("record {victim}, byte {byte}: {seen:?}");
            let others: Vec<u32> = (0..12).filter(|n| *n != victim as u32).collect();
            let last_segment = place.segment == 2;
            match byte {
                // Payloads in sealed segments are verified by the reader, not during replay.
                300 if !last_segment => assert_eq!(seen.len(), 12, "{context}"),
                300 => assert_eq!(
                    (&seen, &payloads),
                    (&others, &vec![victim as u32]),
                    "{context}"
                ),
                _ => assert_eq!((&seen, gaps), (&others, 1), "{context}"),
            }
            journal
                .append_and_wait(vec![numbered_record(50, 8)])
                .unwrap();
        }
    }
}

/// Recovery tells corruption from an unfinished write by finding a later record that proves the
/// data was synced. For the last batch, only the sync marker provides that proof.
#[test]
fn sync_marker_exposes_corruption_in_the_last_batch() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    let at = journal
        .append_and_wait(vec![numbered_record(0, 100)])
        .unwrap()[0];

    let before = disk.operations();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while disk.operations() == before {
        assert!(std::time::Instant::now() < deadline, "no mark is written");
        std::thread::yield_now();
    }
    drop(journal);

    let rotten = disk.killed();
    rotten.flip("0000000000.seg", at.offset as usize + 60);
    assert!(matches!(
        reopen(Arc::new(rotten)),
        Err(OpenError::Corrupt { .. })
    ));

    // The marker is not replayed, and records after it are.
    let (journal, seen) = reopen(Arc::new(disk.clone())).unwrap();
    assert_eq!(seen, [0]);
    journal
        .append_and_wait(vec![numbered_record(1, 100)])
        .unwrap();
    drop(journal);
    assert_eq!(reopen(Arc::new(disk)).unwrap().1, [0, 1]);
}

/// A sync marker is not synced itself. If a power cut loses it but keeps part of the following batch, that is
/// a torn tail, not corruption.
#[test]
fn lost_sync_marker_is_a_torn_tail_not_corruption() {
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();
    let first = journal
        .append_and_wait(vec![numbered_record(0, 100)])
        .unwrap()[0];

    let before = disk.operations();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while disk.operations() == before {
        assert!(std::time::Instant::now() < deadline, "no mark is written");
        std::thread::yield_now();
    }

    let second = journal
        .append_and_wait(vec![numbered_record(1, 100)])
        .unwrap()[0];
    drop(journal);

    // Simulate a crash before the second batch's sync, in which the sector with the marker was lost.
    let after = disk.crash(Crash::Drop, 0);
    let mark = first.offset + numbered_record(0, 100).size();
    let gap = vec![0u8; (second.offset - mark) as usize];
    assert!(!gap.is_empty(), "there is a mark between the two");
    let file = after.open("0000000000.seg").unwrap();
    file.write_at(&[gap.into()], mark).unwrap();
    file.sync_all().unwrap();

    assert_eq!(reopen(Arc::new(after)).unwrap().1, [0]);
}

#[test]
fn foreign_or_missing_segment_is_rejected() {
    let disk = SimDisk::new();
    run_workload(Arc::new(disk.clone()));

    let foreign = Options {
        identity: [6; 16],
        ..options()
    };
    assert!(matches!(
        Journal::open(Arc::new(disk.clone()), foreign, |_| Ok(())),
        Err(OpenError::WrongIdentity { segment: 0 })
    ));

    disk.remove("0000000001.seg").unwrap();
    assert!(matches!(
        reopen(Arc::new(disk)),
        Err(OpenError::Corrupt {
            position: Position { segment: 1, .. },
            ..
        })
    ));
}

#[test]
fn replay_from_position_after_retiring_segments() {
    let disk = SimDisk::new();
    run_workload(Arc::new(disk.clone()));
    let mut places = Vec::new();
    let journal = Journal::open(Arc::new(disk.clone()), options(), |found| {
        places.push(found.position);
        Ok(())
    })
    .unwrap();

    let from = places[30];
    journal.retire_below(from.segment).unwrap();
    assert_eq!(journal.segments()[0], from.segment);
    drop(journal);

    let mut seen = Vec::new();
    let at = Options {
        replay_from: Some(from),
        ..options()
    };
    Journal::open(Arc::new(disk), at, |found| {
        seen.push(record_number_from_meta(found.meta));
        Ok(())
    })
    .unwrap();
    assert_eq!(seen, (30..48).collect::<Vec<_>>());
}

/// Runs a workload that retires segments from the middle while appending. Returns the acknowledged records
/// and the segments that were retired successfully.
fn run_workload_with_retirement(disk: Arc<dyn Disk>) -> (Vec<u32>, Vec<u64>) {
    let mut acknowledged = Vec::new();
    let mut retired = Vec::new();
    let Ok((journal, _)) = reopen(disk) else {
        return (acknowledged, retired);
    };

    for n in 0..14u32 {
        if journal
            .append_and_wait(vec![numbered_record(n, 1500)])
            .is_ok()
        {
            acknowledged.push(n);
        }

        // Each segment holds two records.
        let gone = match n {
            6 => 1,
            9 => 3,
            12 => 0,
            _ => continue,
        };
        if journal.retire(gone).is_ok() && journal.fenced().is_none() {
            retired.push(gone);
        }
    }
    (acknowledged, retired)
}

#[test]
fn power_cut_during_retirement_keeps_live_records() {
    let whole = SimDisk::new();
    let (all, gone) = run_workload_with_retirement(Arc::new(whole.clone()));
    assert_eq!((all.len(), gone), (14, vec![1, 3, 0]));

    let in_retired = |n: u32| [0, 1, 3].contains(&(n / 2));
    for at in 1..=whole.operations() {
        for how in [Crash::Drop, Crash::Tear, Crash::Reorder] {
            let disk = SimDisk::new();
            disk.fail_at(at, Fault::PowerCut);
            let (acknowledged, retired) = run_workload_with_retirement(Arc::new(disk.clone()));

            let after = disk.crash(how, at);
            let (journal, seen) = reopen(Arc::new(after.clone()))
                .unwrap_or_else(|e| panic!("power cut at {at}, {how:?}: {e}"));
            for n in &acknowledged {
                assert!(
                    seen.contains(n) || in_retired(*n),
                    "cut at {at}, {how:?}: {n} is lost"
                );
            }
            for segment in &retired {
                assert!(
                    !journal.segments().contains(segment),
                    "cut at {at}, {how:?}: {segment} is back"
                );
            }

            journal
                .append_and_wait(vec![numbered_record(99, 8)])
                .unwrap();
            drop(journal);
            let (_, again) = reopen(Arc::new(after)).unwrap();
            assert_eq!(again.len(), seen.len() + 1, "cut at {at}, {how:?}");
        }
    }
}

#[test]
fn gaps_are_detected_and_reserve_is_enforced() {
    let disk = SimDisk::new();
    run_workload_with_retirement(Arc::new(disk.clone()));

    let rotten = disk.crash(Crash::Drop, 0);
    rotten.flip("retired", 20);
    assert!(matches!(
        reopen(Arc::new(rotten)),
        Err(OpenError::Retired(_))
    ));

    for gone in [2, 4] {
        let holed = disk.crash(Crash::Drop, 0);
        holed.remove(&format!("{gone:010}.seg")).unwrap();
        let opened = reopen(Arc::new(holed));
        assert!(
            matches!(opened, Err(OpenError::Corrupt { position: Position { segment, .. }, .. }) if segment == gone)
        );
    }

    let small = Options {
        max_bytes: 3 * TEST_SEGMENT_BYTES,
        reserve_bytes: TEST_SEGMENT_BYTES,
        ..options()
    };
    let journal = Journal::open(Arc::new(SimDisk::new()), small, |_| Ok(())).unwrap();
    let appended = (0..5)
        .take_while(|&n| {
            journal
                .append_and_wait(vec![numbered_record(n, 3000)])
                .is_ok()
        })
        .count();
    assert_eq!(appended, 2);

    let (sender, receiver) = std::sync::mpsc::channel();
    journal.append_maintenance(vec![numbered_record(7, 3000)], move |outcome| {
        let _ = sender.send(outcome.is_ok());
    });
    assert!(receiver.recv().unwrap());

    // Once the journal has grown into the space reserved for maintenance, it rejects ordinary
    // appends even if they would fit in the current segment.
    assert!(matches!(
        journal.append_and_wait(vec![numbered_record(8, 10)]),
        Err(AppendError::Full)
    ));

    let mut seen = Vec::new();
    journal
        .scan(
            1,
            |found| {
                seen.push(record_number_from_meta(found.meta));
                Ok(())
            },
            |_| {},
        )
        .unwrap();
    assert_eq!(seen, [1]);
}

/// The newest segment is never retired, so a retired list without any segment means that segments were lost.
#[test]
fn retired_list_without_segments_is_corruption() {
    let disk = SimDisk::new();
    run_workload_with_retirement(Arc::new(disk.clone()));
    for name in disk
        .list()
        .unwrap()
        .iter()
        .filter(|name| name.ends_with(".seg"))
    {
        disk.remove(name).unwrap();
    }
    assert_eq!(disk.list().unwrap(), ["retired"]);

    for _ in 0..2 {
        let missing = |e: &OpenError| matches!(e, OpenError::Corrupt { position, .. } if position.segment == 2);
        assert!(reopen(Arc::new(disk.clone())).is_err_and(|e| missing(&e)));
        let damaged = Journal::open_damaged(Arc::new(disk.clone()), options(), |_| Ok(()), |_| {});
        assert!(damaged.is_err_and(|e| missing(&e)));
    }
}

#[test]
fn oversized_records_are_rejected() {
    let (journal, _) = reopen(Arc::new(SimDisk::new())).unwrap();
    let large = numbered_record(0, TEST_SEGMENT_BYTES as usize);
    assert!(matches!(
        journal.append_and_wait(vec![large]),
        Err(AppendError::TooLarge(_))
    ));

    let meta = Record {
        meta: vec![0; MAX_META + 1],
        ..Record::default()
    };
    assert!(matches!(
        journal.append_and_wait(vec![meta]),
        Err(AppendError::TooLarge(_))
    ));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn any_bytes_in_a_segment_open_or_are_refused(
        junk in proptest::collection::vec(any::<u8>(), 1..600),
        at in 0usize..3000,
    ) {
        let disk = SimDisk::new();
        run_workload(Arc::new(disk.clone()));
        let file = disk.open("0000000000.seg").unwrap();
        file.write_at(&[junk.into()], at as u64).unwrap();
        file.sync_all().unwrap();

        if let Ok((_, seen)) = reopen(Arc::new(disk)) {
            prop_assert_eq!(seen, (0..48).collect::<Vec<_>>());
        }
    }
}

/// Long and short records, some written with direct I/O, are read back and replayed unchanged.
#[test]
fn cold_records_round_trip() {
    let directory = tempfile::tempdir().unwrap();
    let long = Options {
        segment_bytes: 8 << 20,
        max_bytes: 64 << 20,
        queue_bytes: 64 << 20,
        ..options()
    };
    let open = |seen: &mut Vec<u32>| {
        let disk = Arc::new(RealDisk::open(directory.path()).unwrap());
        let found = |found: Found<'_>| {
            seen.push(record_number_from_meta(found.meta));
            Ok(())
        };
        Journal::open(disk, long.clone(), found).unwrap()
    };
    let records = |n: u32| {
        vec![
            numbered_record(n, 300_000 + 7919 * n as usize),
            numbered_record(n + 1, 5 * n as usize),
        ]
    };

    let mut seen = Vec::new();
    let journal = open(&mut seen);
    let mut places = Vec::new();
    for n in (0..60).step_by(2) {
        places.push(journal.append_and_wait(records(n)).unwrap());
    }
    drop(journal);

    let journal = open(&mut seen);
    assert_eq!(seen, (0..60).collect::<Vec<_>>());
    for (n, places) in (0..60).step_by(2).zip(places) {
        for (record, place) in records(n).iter().zip(places) {
            let length = record.payload_length();
            let at = place.offset
                + (crate::format::RECORD_FIXED_HEADER_BYTES + record.meta.len() + 4) as u64;
            let read_back = journal.read_vec(place.segment, at, length).unwrap();
            assert!(read_back == record.payload.concat(), "record {n}");
        }
    }
}

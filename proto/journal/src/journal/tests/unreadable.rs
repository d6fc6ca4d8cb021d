//! Tests of unreadable sectors. `open_damaged` loses only the affected records, and `open` returns an error.

use std::collections::BTreeSet;

use super::*;
use crate::error::OpenError;
use crate::format::encode_segment_header;
use crate::options::Options;
use crate::sim::SECTOR;

const LARGE_SEGMENT_BYTES: u64 = 64 << 10;
const IO_BLOCK_BYTES: u64 = 4096;

fn large_segment_options() -> Options {
    Options {
        segment_bytes: LARGE_SEGMENT_BYTES,
        max_bytes: 100 * LARGE_SEGMENT_BYTES,
        ..options()
    }
}

/// A record's number, position and size.
type WrittenRecord = (u32, Position, u64);

/// Writes records of many sizes across several segments and retires segment 1. Returns the number, position
/// and size of each remaining record.
fn write_records(disk: &SimDisk) -> Vec<WrittenRecord> {
    let journal =
        Journal::open(Arc::new(disk.clone()), large_segment_options(), |_| Ok(())).unwrap();
    let mut places = Vec::new();
    for n in 0..56u32 {
        let record = numbered_record(n, (n as usize * 1237) % 9000);
        let size = record.size();
        let at = journal.append_and_wait(vec![record]).unwrap()[0];
        places.push((n, at, size));
    }

    assert!(journal.segments().len() >= 4, "{:?}", journal.segments());
    journal.retire(1).unwrap();
    places.retain(|(_, at, _)| at.segment != 1);
    places
}

/// Returns the records that overlap the 4 KiB block containing `sector`.
fn affected_records(places: &[WrittenRecord], segment: u64, sector: usize) -> BTreeSet<u32> {
    let from = (sector * SECTOR) as u64 / IO_BLOCK_BYTES * IO_BLOCK_BYTES;
    let touches = |at: u64, size: u64| at < from + IO_BLOCK_BYTES && at + size > from;
    let of = |(n, at, size): &WrittenRecord| {
        (at.segment == segment && touches(at.offset, *size)).then_some(*n)
    };
    places.iter().filter_map(of).collect()
}

/// Opens the journal with `open_damaged`. Returns it with the replayed records, the records reported as
/// damaged, and whether any damage could not be attributed to a record.
fn open_skipping_damage(disk: &SimDisk) -> (Journal, BTreeSet<u32>, BTreeSet<u32>, bool) {
    let mut seen = BTreeSet::new();
    let mut named = BTreeSet::new();
    let mut unnamed = false;
    let replay = |found: Found<'_>| {
        seen.insert(record_number_from_meta(found.meta));
        Ok(())
    };
    let damaged = |damage: Damage<'_>| match damage {
        Damage::Payload(found) => drop(named.insert(record_number_from_meta(found.meta))),
        Damage::Gap { .. } | Damage::Retired(_) => unnamed = true,
    };

    let journal = Journal::open_damaged(
        Arc::new(disk.clone()),
        large_segment_options(),
        replay,
        damaged,
    )
    .unwrap();
    (journal, seen, named, unnamed)
}

#[test]
fn unreadable_sector_loses_only_affected_records() {
    let whole = SimDisk::new();
    let places = write_records(&whole);
    let all: BTreeSet<u32> = places.iter().map(|p| p.0).collect();
    let segments: BTreeSet<u64> = places.iter().map(|p| p.1.segment).collect();

    for &segment in &segments {
        for sector in 0..LARGE_SEGMENT_BYTES as usize / SECTOR {
            let context = format!("segment {segment}, sector {sector}");
            let disk = whole.killed();
            disk.lose_sector(&format!("{segment:010}.seg"), sector);
            let hit = affected_records(&places, segment, sector);

            let (journal, seen, named, unnamed) = open_skipping_damage(&disk);
            let lost: BTreeSet<u32> = all.difference(&seen).copied().collect();
            assert!(lost.is_subset(&hit), "{context}: {lost:?} of {hit:?}");
            assert!(
                unnamed || lost.is_subset(&named),
                "{context}: {lost:?} are lost without a word"
            );

            // Only reads of affected records fail, and they fail with a media error.
            for (n, at, _) in places.iter().filter(|(n, ..)| seen.contains(n)) {
                let length = numbered_record(*n, (*n as usize * 1237) % 9000).payload_length();
                let read = journal.read_vec(at.segment, Journal::payload_offset(*at, 4), length);
                assert!(read.is_ok() || hit.contains(n), "{context}: {n}");
                assert!(
                    read.is_ok()
                        || read.is_err_and(|e| crate::IoFault::of(&e) == crate::IoFault::Medium),
                    "{context}: {n}"
                );
            }

            // The scan that compaction uses gives the same result.
            if segment != *segments.last().unwrap() {
                let mut scanned = BTreeSet::new();
                let mut gaps = 0;
                let visit = |found: Found<'_>| {
                    scanned.insert(record_number_from_meta(found.meta));
                    Ok(())
                };
                journal.scan(segment, visit, |_| gaps += 1).unwrap();
                let in_segment =
                    |n: &&u32| places.iter().any(|p| p.0 == **n && p.1.segment == segment);
                let missed: BTreeSet<u32> = all.iter().filter(in_segment).copied().collect();
                let missed: BTreeSet<u32> = missed.difference(&scanned).copied().collect();
                assert!(
                    missed.is_subset(&hit) && (gaps > 0 || missed.is_empty()),
                    "{context}: {missed:?}"
                );
            }

            // The journal still accepts appends, and they survive a restart.
            for n in 100..110 {
                journal
                    .append_and_wait(vec![numbered_record(n, 5000)])
                    .unwrap_or_else(|e| panic!("{context}: {e}"));
            }
            drop(journal);
            let (_, again, ..) = open_skipping_damage(&disk);
            assert!(
                (100..110).all(|n| again.contains(&n)),
                "{context}: {again:?}"
            );
            assert!(seen.is_subset(&again), "{context}");
        }
    }
}

/// `open` never truncates the log at an unreadable sector.
#[test]
fn strict_open_replays_everything_or_fails() {
    let whole = SimDisk::new();
    let places = write_records(&whole);
    let all: Vec<u32> = places.iter().map(|p| p.0).collect();
    let segments: BTreeSet<u64> = places.iter().map(|p| p.1.segment).collect();

    let mut refused = 0;
    let mut opened = 0;
    for &segment in &segments {
        for sector in 0..LARGE_SEGMENT_BYTES as usize / SECTOR {
            let disk = whole.killed();
            disk.lose_sector(&format!("{segment:010}.seg"), sector);

            let mut seen = Vec::new();
            let replay = |found: Found<'_>| {
                seen.push(record_number_from_meta(found.meta));
                Ok(())
            };
            match Journal::open(Arc::new(disk), large_segment_options(), replay) {
                Ok(_) => {
                    assert_eq!(seen, all, "segment {segment}, sector {sector}");
                    opened += 1;
                }
                Err(OpenError::Corrupt { position, .. }) => {
                    assert_eq!(position.segment, segment, "sector {sector}");
                    refused += 1;
                }
                Err(error) => panic!("segment {segment}, sector {sector}: {error}"),
            }
        }
    }

    assert!(
        refused > 50 && opened > 50,
        "{refused} refused, {opened} opened"
    );
}

/// A segment has two copies of its header. If both are lost, the whole segment is a gap, and the other
/// segments are unaffected.
#[test]
fn headerless_segment_does_not_affect_others() {
    let whole = SimDisk::new();
    let places = write_records(&whole);
    let last = places.last().unwrap().1.segment;
    for segment in [0, 2, last] {
        let disk = whole.killed();
        let name = format!("{segment:010}.seg");
        disk.lose_sector(&name, 0);
        disk.lose_sector(&name, LARGE_SEGMENT_BYTES as usize / SECTOR - 1);

        let (journal, seen, _, unnamed) = open_skipping_damage(&disk);
        let others: BTreeSet<u32> = places
            .iter()
            .filter(|p| p.1.segment != segment)
            .map(|p| p.0)
            .collect();
        assert!(unnamed && seen == others, "segment {segment}: {seen:?}");

        let at = journal
            .append_and_wait(vec![numbered_record(100, 10)])
            .unwrap()[0];
        assert!(at.segment >= last && (at.segment > last || segment != last));
        drop(journal);

        let replay = |_: Found<'_>| Ok(());
        assert!(matches!(
            Journal::open(Arc::new(disk), large_segment_options(), replay),
            Err(OpenError::Corrupt { position, .. }) if position.segment == segment
        ));
    }
}

/// A segment that has lost both headers is reported only if it is within the replayed range, not on every
/// start.
#[test]
fn headerless_segment_before_the_replay_start_is_not_reported() {
    let disk = SimDisk::new();
    let last = write_records(&disk).last().unwrap().1.segment;
    for sector in [0, LARGE_SEGMENT_BYTES as usize / SECTOR - 1] {
        disk.lose_sector("0000000002.seg", sector);
    }

    let gaps = |from: Option<u64>| {
        let replay_from = from.map(|segment| Position {
            segment,
            offset: SEGMENT_HEADER_BYTES,
        });
        let options = Options {
            replay_from,
            ..large_segment_options()
        };
        let mut gaps = 0;
        let open =
            Journal::open_damaged(Arc::new(disk.clone()), options, |_| Ok(()), |_| gaps += 1);
        drop(open.unwrap());
        gaps
    };

    assert_eq!(
        [None, Some(0), Some(2), Some(3), Some(last)].map(gaps),
        [1, 1, 1, 0, 0]
    );
}

#[test]
fn segments_before_the_replay_start_are_read_only_by_scans() {
    let disk = SimDisk::new();
    let written = write_records(&disk);
    let last = written.last().unwrap().1;
    // Reading this header is an error, so the journal opens only if it is not read.
    let foreign = encode_segment_header(&[6; 16], 0, &[0; 16]);
    let first = disk.open("0000000000.seg").unwrap();
    first
        .write_at(&[Bytes::copy_from_slice(&foreign)], 0)
        .unwrap();

    let options = Options {
        replay_from: Some(last),
        ..large_segment_options()
    };
    let journal = Journal::open_damaged(Arc::new(disk), options, |_| Ok(()), |_| panic!()).unwrap();
    let scan = |segment| {
        let mut seen = Vec::new();
        let visit = |found: Found<'_>| {
            seen.push(record_number_from_meta(found.meta));
            Ok(())
        };
        journal.scan(segment, visit, |_| panic!()).map(|()| seen)
    };

    let intact = written.iter().filter(|record| record.1.segment == 2);
    let intact = Vec::from_iter(intact.map(|record| record.0));
    assert!(last.segment > 2 && !intact.is_empty());
    assert_eq!(scan(2).unwrap(), intact);
    assert!(matches!(scan(0), Err(OpenError::WrongIdentity { .. })));
}

/// A torn tail is zeroed in block-aligned steps, so that an unreadable block is overwritten either completely
/// or not at all.
#[test]
fn torn_tail_with_unreadable_sectors_is_zeroed() {
    const TORN_TAIL_BYTES: usize = 3 << 20;
    let large = Options {
        segment_bytes: 6 << 20,
        max_bytes: 100 << 20,
        ..options()
    };
    let disk = SimDisk::new();
    let open = |disk: &SimDisk| Journal::open(Arc::new(disk.clone()), large.clone(), |_| Ok(()));

    let at = open(&disk)
        .unwrap()
        .append_and_wait(vec![numbered_record(0, 5100)])
        .unwrap()[0];
    let tail = at.offset + numbered_record(0, 5100).size();
    assert!(!tail.is_multiple_of(SECTOR as u64));

    let torn = vec![Bytes::from(vec![7u8; TORN_TAIL_BYTES])];
    let file = disk.open("0000000000.seg").unwrap();
    file.write_at(&torn, tail)
        .and_then(|()| file.sync_data())
        .unwrap();
    // Make the sectors 1 MiB and 2 MiB after the tail unreadable. If recovery wrote its zeros in
    // unaligned 1 MiB steps, it would overwrite only part of each, which fails.
    for end in [1u64 << 20, 2 << 20] {
        disk.lose_sector("0000000000.seg", (tail + end) as usize / SECTOR);
    }

    let journal = open(&disk).unwrap();
    for end in [1u64 << 20, 2 << 20, TORN_TAIL_BYTES as u64 - 4096] {
        journal
            .read_vec(0, tail + end - 2048, 4096)
            .unwrap()
            .iter()
            .for_each(|byte| assert_eq!(*byte, 0));
    }
}

/// If the retired list is unreadable, it is rebuilt, and the retired segments are not reported as missing.
#[test]
fn unreadable_retired_list_is_rebuilt() {
    let disk = SimDisk::new();
    let places = write_records(&disk);
    let all: BTreeSet<u32> = places.iter().map(|p| p.0).collect();
    disk.lose_sector("retired", 0);

    let refused = Journal::open(Arc::new(disk.clone()), large_segment_options(), |_| Ok(()));
    assert!(matches!(refused, Err(OpenError::Retired(_))));

    let (journal, seen, _, unnamed) = open_skipping_damage(&disk);
    assert!(unnamed && seen == all);
    drop(journal);

    let (_, again, _, unnamed) = open_skipping_damage(&disk);
    assert!(!unnamed && again == all);
}

/// If much of a segment is unreadable, the whole disk counts as failed.
#[test]
fn mostly_unreadable_segment_fails_the_disk() {
    let large = Options {
        segment_bytes: 6 << 20,
        max_bytes: 100 << 20,
        ..options()
    };
    let disk = SimDisk::new();
    let open = |disk: &SimDisk| {
        Journal::open_damaged(Arc::new(disk.clone()), large.clone(), |_| Ok(()), |_| {})
    };
    open(&disk)
        .unwrap()
        .append_and_wait(vec![numbered_record(0, 5000)])
        .unwrap();

    for sector in 1..(6 << 20) / SECTOR - 1 {
        disk.lose_sector("0000000000.seg", sector);
    }

    assert!(matches!(open(&disk), Err(OpenError::Io(_))));
}

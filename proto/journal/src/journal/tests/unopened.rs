//! Tests of a journal with too many segments to open at start-up.

use std::path::Path;

use super::*;

fn open_from(directory: &Path, segment_bytes: u64, replay_from: Option<Position>) -> Journal {
    let options = Options {
        segment_bytes,
        max_bytes: u64::MAX,
        replay_from,
        ..options()
    };
    let disk = Arc::new(RealDisk::open(directory).unwrap());
    Journal::open_damaged(disk, options, |_| Ok(()), |damage| panic!("{damage:?}")).unwrap()
}

/// Writes runs of segments, each given by their size and count. Every segment gets one record.
fn write_segments(directory: &Path, runs: &[(u64, u32)]) -> Vec<Position> {
    let mut positions = Vec::new();
    for &(size, count) in runs {
        let journal = open_from(directory, size, positions.last().copied());
        for _ in 0..count {
            let record = numbered_record(positions.len() as u32, size as usize * 4 / 5);
            positions.extend(journal.append_and_wait(vec![record]).unwrap());
        }
    }
    positions
}

fn open_segment_files(directory: &Path) -> usize {
    let handles = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let paths = handles.filter_map(|entry| std::fs::read_link(entry.path()).ok());
    paths
        .filter(|path| path.parent() == Some(directory))
        .count()
}

fn bytes_in_segments(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).unwrap().flatten();
    let segments = entries.filter(|entry| entry.file_name() != "retired");
    segments.map(|entry| entry.metadata().unwrap().len()).sum()
}

#[test]
fn start_opens_few_segments_and_all_stay_usable() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let positions = write_segments(directory, &[(4096, 90), (8192, 70)]);

    let journal = open_from(directory, 8192, positions.last().copied());
    assert!(open_segment_files(directory) <= 12);
    assert_eq!(journal.segments(), Vec::from_iter(0..160));
    assert_eq!(journal.total_bytes(), bytes_in_segments(directory));

    journal.retire(3).unwrap();
    assert_eq!(journal.total_bytes(), bytes_in_segments(directory));
    assert!(journal.read_vec(3, 0, 1).is_err());

    let mut scanned = Vec::new();
    let visit = |found: Found<'_>| {
        scanned.push(found.position);
        Ok(())
    };
    journal
        .scan(5, visit, |damage| panic!("{damage:?}"))
        .unwrap();
    assert_eq!(scanned, [positions[5]]);

    for (number, at) in positions.iter().enumerate().skip(4) {
        let offset = Journal::payload_offset(*at, 4);
        assert_eq!(
            journal.read_vec(at.segment, offset, 1).unwrap(),
            [number as u8]
        );
    }
}

#[test]
fn opening_the_rest_corrects_the_sizes_and_finds_a_deleted_file() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let positions = write_segments(directory, &[(4096, 20), (8192, 10), (4096, 110)]);
    let open = || open_from(directory, 4096, positions.last().copied());

    let journal = open();
    assert_ne!(journal.total_bytes(), bytes_in_segments(directory));
    while journal.open_next_segment().unwrap() {}
    assert_eq!(journal.total_bytes(), bytes_in_segments(directory));
    drop(journal);

    let journal = open();
    std::fs::remove_file(directory.join(crate::format::segment_name(137))).unwrap();
    assert!(journal.restore_deleted_files().is_err());
    assert!(journal.open_next_segment().is_err());
}

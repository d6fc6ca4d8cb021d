//! Tests of payloads that are crafted to look like records. The client that supplies a payload cannot know
//! the segment's nonce.

use super::*;
use crate::error::OpenError;
use crate::options::{Nonces, Options, Record};

/// Returns a record whose payload is the segment `copy`, from offset `at` on. If that payload is
/// written at offset `at`, every record inside it lands at the offset that its own header states,
/// and so looks genuine.
fn forged_record(copy: &[u8], at: u64) -> Record {
    let payload = copy[at as usize..].to_vec();
    Record {
        kind: 1,
        meta: 7u32.to_le_bytes().to_vec(),
        payload: vec![payload.into()],
        ..Record::default()
    }
}

fn read_segment_file(disk: &SimDisk, segment: &str) -> Vec<u8> {
    let file = disk.open(segment).unwrap();
    let size = file.size().unwrap() as usize;
    file.read_vec(0, size).unwrap()
}

/// Returns the bytes of a segment full of records, each stating that the data before it was durable.
fn segment_bytes_for_forgery(nonce: Nonces) -> Vec<u8> {
    let disk = SimDisk::new();
    let with = Options { nonce, ..options() };
    let journal = Journal::open(Arc::new(disk.clone()), with, |_| Ok(())).unwrap();
    for n in 0..12 {
        journal
            .append_and_wait(vec![numbered_record(100 + n, 20 * n as usize)])
            .unwrap();
    }

    drop(journal);
    read_segment_file(&disk, "0000000000.seg")
}

/// Appends a record whose payload copies a donor segment at the same offsets, then simulates a power cut that
/// loses the header but keeps the payload. Returns the records replayed by `open` and by `open_damaged`.
fn replay_forged_payload(nonce: Nonces) -> (Result<Vec<u32>, OpenError>, Vec<u32>) {
    let copy = segment_bytes_for_forgery(nonce);
    let disk = SimDisk::new();
    let (journal, _) = reopen(Arc::new(disk.clone())).unwrap();

    let tail = crate::format::SEGMENT_HEADER_BYTES + numbered_record(0, 100).size();
    let start = tail + (crate::format::RECORD_FIXED_HEADER_BYTES + 4 + 4) as u64;
    let mut planted = forged_record(&copy, start);
    let room = (TEST_SEGMENT_BYTES - start - 200) as usize;
    planted.payload = vec![planted.payload[0].slice(..room)];

    let at = journal
        .append_and_wait(vec![numbered_record(0, 100), planted])
        .unwrap()[1];
    assert_eq!(
        at,
        Position {
            segment: 0,
            offset: tail
        }
    );
    drop(journal);

    let file = disk.open("0000000000.seg").unwrap();
    file.write_at(&[vec![0u8; (start - tail) as usize].into()], tail)
        .unwrap();
    // The sync marker after the record, if any, did not reach the disk either.
    let end = tail + crate::format::record_size(4, room);
    let rest = (TEST_SEGMENT_BYTES - crate::format::SEGMENT_FOOTER_BYTES - end) as usize;
    file.write_at(&[vec![0u8; rest].into()], end).unwrap();
    file.sync_all().unwrap();

    let mut passed = Vec::new();
    let lenient = disk.killed();
    let replay = |found: Found<'_>| {
        passed.push(record_number_from_meta(found.meta));
        Ok(())
    };
    Journal::open_damaged(Arc::new(lenient), options(), replay, |_| {}).unwrap();
    (reopen(Arc::new(disk)).map(|(_, seen)| seen), passed)
}

#[test]
fn foreign_records_in_a_torn_payload_are_ignored() {
    let (strict, passed) = replay_forged_payload(|_| [0xee; 16]);
    assert_eq!((strict.unwrap(), passed), (vec![0], vec![0]));

    // Records copied from another segment of the same journal are ignored too.
    let (strict, passed) = replay_forged_payload(|_| (options().nonce)(1));
    assert_eq!((strict.unwrap(), passed), (vec![0], vec![0]));
}

/// Only the nonce stops forgery: a payload whose author knows the segment's nonce is mistaken for records.
#[test]
fn forgery_succeeds_with_a_known_nonce() {
    let (strict, passed) = replay_forged_payload(options().nonce);
    assert!(
        matches!(strict, Err(OpenError::Corrupt { .. })),
        "{strict:?}"
    );
    assert!(passed.len() > 1, "{passed:?}");
}

//! Fuzzing support: runs the startup replay over a segment that contains arbitrary bytes.

use std::sync::Arc;

use bytes::Bytes;
use wmall_journal::sim::SimDisk;
use wmall_journal::{Disk, Journal, Options, Record};
use wmall_kv::MemoryStore;
use wmall_proto::{ChunkId, PoolId, UploadId};

use super::index::Index;
use super::piece::{
    KIND_COMPACTION_COPY, KIND_PIECE, KIND_RETENTION_STAMP, KIND_TOMBSTONE, PieceHeader, Tombstone,
};
use super::replay::replay;
use super::stats::DiskStats;

const SEGMENT_BYTES: u64 = 8192;

fn journal_options() -> Options {
    Options {
        identity: [5; 16],
        nonce: |number| [number as u8; 16],
        segment_bytes: SEGMENT_BYTES,
        max_bytes: 1 << 20,
        reserve_bytes: 0,
        queue_bytes: 1 << 20,
        replay_from: None,
        name: "fuzz".into(),
    }
}

fn replica_header(n: u8, upload: u64) -> PieceHeader {
    let pool = PoolId(1);
    let chunk = ChunkId::of(&[n; 200]);
    PieceHeader {
        pool,
        chunk,
        slot: 1,
        upload: UploadId::new(upload, [n; 10]),
        row_version: 1,
        shard: None,
    }
}

fn journal_record(kind: u8, meta: Vec<u8>, payload: Vec<u8>) -> Record {
    Record {
        kind,
        meta,
        payload: vec![payload.into()],
        ..Record::default()
    }
}

/// Returns a simulated disk with some pieces, a stamp, a compaction copy and a tombstone.
fn populated_disk() -> Arc<SimDisk> {
    let disk = Arc::new(SimDisk::new());
    let Ok(journal) = Journal::open(disk.clone(), journal_options(), |_| Ok(())) else {
        return disk;
    };

    let mut records: Vec<Record> = (0..8)
        .map(|n| journal_record(KIND_PIECE, replica_header(n, 1).encode(), vec![n; 200]))
        .collect();
    records.push(journal_record(
        KIND_RETENTION_STAMP,
        replica_header(2, 2).encode(),
        Vec::new(),
    ));
    records.push(journal_record(
        KIND_COMPACTION_COPY,
        replica_header(3, 1).encode(),
        vec![3; 200],
    ));
    let up_to = wmall_journal::Position {
        segment: 0,
        offset: 600,
    };
    let tombstone = Tombstone {
        key: replica_header(1, 1).key(),
        up_to,
    };
    records.push(journal_record(
        KIND_TOMBSTONE,
        tombstone.encode(),
        Vec::new(),
    ));

    for record in records {
        let _ = journal.append_and_wait(vec![record]);
    }
    disk
}

/// Replays the journal into a new index. Returns the indexed pieces, or `None` if the journal is rejected.
fn replayed_pieces(disk: Arc<SimDisk>) -> Option<Vec<String>> {
    let (mut index, covered) = Index::load(Arc::new(MemoryStore::default())).ok()?;
    let journal = replay(
        disk,
        journal_options(),
        &mut index,
        covered,
        &DiskStats::default(),
    )
    .ok()?;
    drop(journal);

    let reader = index.reader();
    let pieces = reader.list_piece_keys(None, usize::MAX).unwrap_or_default();
    let shown = pieces
        .iter()
        .map(|key| format!("{key:?} {:?}", reader.entry(key).ok().flatten()));
    Some(shown.collect())
}

/// Overwrites a segment with `junk` at offset `at`, then replays it twice. Asserts that both replays give the
/// same result.
pub fn scan_any_segment(at: u16, junk: &[u8]) {
    let disk = populated_disk();
    let at = u64::from(at) % SEGMENT_BYTES;
    let junk = &junk[..junk.len().min((SEGMENT_BYTES - at) as usize)];
    if let Ok(file) = disk.open("0000000000.seg") {
        let _ = file
            .write_at(&[Bytes::copy_from_slice(junk)], at)
            .and_then(|()| file.sync_all());
    }

    let first = replayed_pieces(disk.clone());
    let second = replayed_pieces(disk);
    assert_eq!(first, second, "the second replay gave a different result");
    if junk.is_empty() {
        // Chunk 1 has a tombstone; the others are there.
        assert_eq!(
            first.map(|pieces| pieces.len()),
            Some(7),
            "an undamaged segment must replay completely"
        );
    } else if let Some(pieces) = first {
        // The first piece ends before this offset, so later damage must not affect it.
        const OFFSET_PAST_FIRST_PIECE: u64 = 400;
        let key = format!("{:?}", replica_header(0, 1).key());
        assert!(
            at < OFFSET_PAST_FIRST_PIECE || pieces.iter().any(|p| p.starts_with(&key)),
            "an undamaged piece was lost"
        );
    }
}

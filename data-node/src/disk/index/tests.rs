use wmall_proto::{ChunkId, PoolId, UploadId};

use super::super::piece::header_length;
use super::*;
use wmall_journal::Journal;

fn numbered_chunk_key(n: u8) -> PoolChunk {
    PoolChunk {
        pool: PoolId(1),
        chunk: ChunkId([n; 32]),
    }
}

fn upload_started_at(ms: u64) -> UploadId {
    UploadId::new(ms, [1; 10])
}

fn replica_header(n: u8, at_ms: u64) -> PieceHeader {
    let PoolChunk { pool, chunk } = numbered_chunk_key(n);
    PieceHeader {
        pool,
        chunk,
        slot: 0,
        upload: upload_started_at(at_ms),
        row_version: 1,
        shard: None,
    }
}

fn journal_position(segment: u64, offset: u64) -> Position {
    Position { segment, offset }
}

/// Runs `f` on a new batch and applies the batch.
fn apply_in_batch<T>(index: &mut Index, f: impl FnOnce(&mut Index, &mut IndexBatch) -> T) -> T {
    let mut batch = IndexBatch::default();
    let out = f(index, &mut batch);
    index.write_batch(batch).unwrap();
    out
}

fn insert_piece(index: &mut Index, n: u8, at_ms: u64, position: Position) {
    apply_in_batch(index, |i, b| {
        i.index_record(
            b,
            &JournalEntry::Piece(replica_header(n, at_ms)),
            position,
            10,
        )
    })
    .unwrap();
}

fn open_empty_index() -> (tempfile::TempDir, Index) {
    let directory = tempfile::tempdir().unwrap();
    let (index, from) = Index::open(&directory.path().join("index")).unwrap();
    assert_eq!(from, None);
    (directory, index)
}

#[test]
fn rewritten_piece_counts_once_and_keeps_its_state() {
    let (directory, mut index) = open_empty_index();
    insert_piece(&mut index, 3, 5, journal_position(1, 64));
    insert_piece(&mut index, 3, 6, journal_position(1, 128));
    assert_eq!(
        index.counts,
        PieceCounts {
            pieces: 1,
            bytes: 10
        }
    );
    assert_eq!(
        index.live_bytes[&1],
        Journal::record_bytes(header_length(None), 10)
    );
    assert_eq!(
        index.reader().list_staged(None, 10, 0).unwrap().0,
        [numbered_chunk_key(3)]
    );

    apply_in_batch(&mut index, |i, b| {
        assert!(i.mark_committed(b, &numbered_chunk_key(3)).unwrap());
        i.set_feed_position(b, 77, 3);
    });

    insert_piece(&mut index, 3, 7, journal_position(2, 256));
    let held = index
        .reader()
        .entry(&numbered_chunk_key(3))
        .unwrap()
        .unwrap();
    assert_eq!(
        (held.location.state, held.location.position),
        (PieceState::Live, journal_position(2, 256))
    );
    assert_eq!(held.held_until_ms, 7);
    assert_eq!(
        (index.live_bytes[&1], index.live_bytes[&2]),
        (0, Journal::record_bytes(header_length(None), 10))
    );
    assert!(
        index
            .reader()
            .list_staged(None, 10, 0)
            .unwrap()
            .0
            .is_empty()
    );

    index.reader().flush();
    drop(index);
    let (index, from) = Index::open(&directory.path().join("index")).unwrap();
    assert_eq!(from, Some(journal_position(2, 256)));
    assert_eq!(
        (
            index.counts.pieces,
            index.reader().feed_position_and_epoch().unwrap()
        ),
        (1, Some((77, 3)))
    );
    assert_eq!(
        index.live_bytes[&2],
        Journal::record_bytes(header_length(None), 10)
    );
}

#[test]
fn piece_is_kept_until_fence_passes_its_retention() {
    let (_folder, mut index) = open_empty_index();
    insert_piece(&mut index, 1, 5, journal_position(1, 64));
    assert!(
        apply_in_batch(&mut index, |i, b| i
            .mark_committed(b, &numbered_chunk_key(1)))
        .unwrap()
    );

    // A newer upload of the same bytes raises the retention timestamp; an older one does not lower it.
    assert!(
        apply_in_batch(&mut index, |i, b| i.extend_retention(
            b,
            &replica_header(1, 9),
            journal_position(1, 90)
        ))
        .unwrap()
    );
    assert!(
        apply_in_batch(&mut index, |i, b| i.extend_retention(
            b,
            &replica_header(1, 4),
            journal_position(1, 91)
        ))
        .unwrap()
    );
    let release = |index: &mut Index| {
        apply_in_batch(index, |i, b| i.release_piece(b, &numbered_chunk_key(1))).unwrap()
    };
    assert_eq!(release(&mut index), None);
    assert_eq!(
        index
            .reader()
            .piece_location(&numbered_chunk_key(1))
            .unwrap()
            .unwrap()
            .state,
        PieceState::Staged
    );

    // The chunk is committed and deleted. Its receipt stays valid until the fence passes the upload.
    assert!(
        apply_in_batch(&mut index, |i, b| i
            .mark_committed(b, &numbered_chunk_key(1)))
        .unwrap()
    );
    apply_in_batch(&mut index, |i, b| i.advance_upload_fence(b, 9));
    assert_eq!(
        release(&mut index),
        None,
        "the upload of 9 may still commit"
    );

    apply_in_batch(&mut index, |i, b| i.advance_upload_fence(b, 10));
    apply_in_batch(&mut index, |i, b| i.advance_upload_fence(b, 8));
    assert_eq!(index.fenced_before_ms, 10, "the fence only rises");
    assert_eq!(release(&mut index), Some(journal_position(1, 64)));
    assert_eq!(
        index
            .reader()
            .piece_location(&numbered_chunk_key(1))
            .unwrap(),
        None,
        "trash is not seen"
    );
    assert_eq!(
        index.reader().list_trash(10).unwrap(),
        [numbered_chunk_key(1)]
    );
    assert_eq!(
        (index.counts, index.live_bytes[&1]),
        (PieceCounts::default(), 0)
    );
    assert!(
        !apply_in_batch(&mut index, |i, b| i.extend_retention(
            b,
            &replica_header(1, 11),
            journal_position(1, 92)
        ))
        .unwrap(),
        "nor promised"
    );
    assert!(
        !apply_in_batch(&mut index, |i, b| i
            .mark_committed(b, &numbered_chunk_key(1)))
        .unwrap(),
        "nor committed"
    );

    // A piece stored again before the tombstone is durable survives that tombstone.
    insert_piece(&mut index, 1, 12, journal_position(1, 200));
    apply_in_batch(&mut index, |i, b| {
        i.apply_tombstone(b, &numbered_chunk_key(1), journal_position(1, 64))
    })
    .unwrap();
    assert_eq!(
        index
            .reader()
            .piece_location(&numbered_chunk_key(1))
            .unwrap()
            .unwrap()
            .position,
        journal_position(1, 200)
    );
    apply_in_batch(&mut index, |i, b| {
        i.apply_tombstone(b, &numbered_chunk_key(1), journal_position(1, 200))
    })
    .unwrap();
    assert_eq!(index.reader().entry(&numbered_chunk_key(1)).unwrap(), None);
    assert_eq!(
        (index.counts, index.live_bytes[&1]),
        (PieceCounts::default(), 0)
    );
}

#[test]
fn replacement_of_corrupt_piece_inherits_retention() {
    let (_folder, mut index) = open_empty_index();
    insert_piece(&mut index, 1, 50, journal_position(1, 64));

    let held = index
        .reader()
        .entry(&numbered_chunk_key(1))
        .unwrap()
        .unwrap();
    apply_in_batch(&mut index, |i, b| {
        i.mark_as_trash(b, &numbered_chunk_key(1), held)
    })
    .unwrap();
    insert_piece(&mut index, 1, 5, journal_position(1, 200));
    assert_eq!(
        index
            .reader()
            .entry(&numbered_chunk_key(1))
            .unwrap()
            .unwrap()
            .held_until_ms,
        50
    );
}

#[test]
fn move_updates_position_and_live_bytes() {
    let (_folder, mut index) = open_empty_index();
    insert_piece(&mut index, 1, 5, journal_position(1, 64));
    apply_in_batch(&mut index, |i, b| {
        i.mark_committed(b, &numbered_chunk_key(1))
    })
    .unwrap();

    assert!(
        apply_in_batch(&mut index, |i, b| i.record_move(
            b,
            &numbered_chunk_key(1),
            journal_position(1, 64),
            journal_position(4, 64)
        ))
        .unwrap()
    );
    assert!(
        !apply_in_batch(&mut index, |i, b| i.record_move(
            b,
            &numbered_chunk_key(1),
            journal_position(1, 64),
            journal_position(5, 64)
        ))
        .unwrap()
    );
    let held = index
        .reader()
        .entry(&numbered_chunk_key(1))
        .unwrap()
        .unwrap();
    assert_eq!(
        (
            held.location.position,
            held.location.state,
            held.held_until_ms
        ),
        (journal_position(4, 64), PieceState::Live, 5)
    );
    assert_eq!((index.live_bytes[&1], index.counts.pieces), (0, 1));

    // On replay, a copy changes only the position, and an older copy changes nothing.
    let copy = JournalEntry::Copy(replica_header(1, 5));
    apply_in_batch(&mut index, |i, b| {
        i.index_record(b, &copy, journal_position(6, 64), 10)
    })
    .unwrap();
    apply_in_batch(&mut index, |i, b| {
        i.index_record(b, &copy, journal_position(5, 64), 10)
    })
    .unwrap();
    let held = index
        .reader()
        .entry(&numbered_chunk_key(1))
        .unwrap()
        .unwrap();
    assert_eq!(
        (
            held.location.position,
            held.location.state,
            held.held_until_ms
        ),
        (journal_position(6, 64), PieceState::Live, 5)
    );
    assert_eq!(index.counts.pieces, 1);
}

#[test]
fn stamp_that_precedes_its_moved_piece_survives_a_rebuild() {
    let (_folder, mut index) = open_empty_index();
    // The stamp in segment 7 is for a piece that compaction has since moved from segment 3 to segment 9.
    apply_in_batch(&mut index, |i, b| {
        i.index_record(
            b,
            &JournalEntry::Stamp(replica_header(1, 50)),
            journal_position(7, 64),
            0,
        )
    })
    .unwrap();

    // The rebuild is interrupted, and resumes.
    let (mut index, _) = Index::load(index.reader().0).unwrap();

    // A tombstone for an earlier record of the piece follows the stamp.
    apply_in_batch(&mut index, |i, b| {
        i.apply_tombstone(b, &numbered_chunk_key(1), journal_position(2, 64))
    })
    .unwrap();
    apply_in_batch(&mut index, |i, b| {
        i.index_record(
            b,
            &JournalEntry::Copy(replica_header(1, 5)),
            journal_position(9, 64),
            10,
        )
    })
    .unwrap();

    apply_in_batch(&mut index, Index::finish_replay);
    assert_eq!(
        index
            .reader()
            .entry(&numbered_chunk_key(1))
            .unwrap()
            .unwrap()
            .held_until_ms,
        50
    );

    // After replay, a stamp for an absent piece has no effect.
    assert!(
        !apply_in_batch(&mut index, |i, b| i.extend_retention(
            b,
            &replica_header(2, 90),
            journal_position(9, 99)
        ))
        .unwrap()
    );
    insert_piece(&mut index, 2, 70, journal_position(9, 128));
    assert_eq!(
        index
            .reader()
            .entry(&numbered_chunk_key(2))
            .unwrap()
            .unwrap()
            .held_until_ms,
        70
    );
}

/// A piece was put again while compaction copied its earlier record, which has since been deleted.
#[test]
fn copy_keeps_retention_of_its_original() {
    let (_folder, mut index) = open_empty_index();
    insert_piece(&mut index, 1, 20, journal_position(5, 64));
    apply_in_batch(&mut index, |i, b| {
        i.index_record(
            b,
            &JournalEntry::Copy(replica_header(1, 30)),
            journal_position(6, 64),
            10,
        )
    })
    .unwrap();
    apply_in_batch(&mut index, |i, b| {
        i.index_record(
            b,
            &JournalEntry::Copy(replica_header(1, 25)),
            journal_position(4, 64),
            10,
        )
    })
    .unwrap();

    let held = index
        .reader()
        .entry(&numbered_chunk_key(1))
        .unwrap()
        .unwrap();
    assert_eq!(
        (held.location.position, held.held_until_ms),
        (journal_position(6, 64), 30)
    );
}

#[test]
fn truncated_entry_does_not_decode() {
    let shard = Some(wmall_proto::chunk::Shard {
        digest: [9; 32],
        chunk_length: 77,
    });
    for (shard, row_version) in [(None, 0), (shard, 6)] {
        let state = PieceState::Live;
        let located = PieceLocation {
            position: journal_position(1, 2),
            length: 3,
            slot: 4,
            shard,
            row_version,
            state,
        };
        let held = IndexEntry {
            location: located,
            held_until_ms: 77,
            leased: None,
        };

        let bytes = encode_entry(&held);
        assert_eq!(decode_entry(&bytes), Some(held));
        assert_eq!(decode_entry(&bytes[..bytes.len() - 1]), None);
        assert_eq!(decode_entry(&bytes[..10]), None);
    }
}

#[test]
fn late_write_with_old_row_version_does_not_replace_a_shard() {
    let shard = Some(wmall_proto::chunk::Shard {
        digest: [9; 32],
        chunk_length: 77,
    });
    let put = |slot: u8, row_version: u64| PieceHeader {
        slot,
        row_version,
        shard,
        ..replica_header(1, 5)
    };
    let (_folder, mut index) = open_empty_index();
    let mut enter = |header: PieceHeader, offset: u64| {
        apply_in_batch(&mut index, |index, batch| {
            index
                .index_piece(batch, &header, journal_position(1, offset), 10)
                .unwrap()
        })
    };

    assert!(enter(put(1, 3), 8));
    assert!(!enter(put(0, 2), 16), "another slot, by an older row");
    assert!(enter(put(1, 2), 24), "its own slot");
    assert!(enter(put(0, 4), 32), "another slot, by a newer row");
    assert_eq!(
        index
            .reader()
            .piece_location(&numbered_chunk_key(1))
            .unwrap()
            .unwrap()
            .position,
        journal_position(1, 32)
    );
}

#[test]
fn staged_scan_stops_at_end_of_each_range() {
    let (_directory, mut index) = open_empty_index();
    (1..=4).for_each(|n| insert_piece(&mut index, n, 5, journal_position(1, 64 * u64::from(n))));
    apply_in_batch(&mut index, |i, b| {
        i.mark_committed(b, &numbered_chunk_key(2)).unwrap()
    });

    let pages = |limit, depth| {
        let page = |after: Option<PoolChunk>| {
            index
                .reader()
                .list_staged(after.as_ref(), limit, depth)
                .unwrap()
        };
        Vec::from_iter(
            std::iter::successors(Some(page(None)), |(_, next)| {
                next.map(|next| page(Some(next)))
            })
            .map(|(keys, _)| keys),
        )
    };

    assert_eq!(
        pages(10, 1),
        [
            vec![numbered_chunk_key(1)],
            vec![],
            vec![numbered_chunk_key(3)],
            vec![numbered_chunk_key(4)],
            vec![]
        ]
    );
    assert_eq!(
        pages(2, 0).concat(),
        [
            numbered_chunk_key(1),
            numbered_chunk_key(3),
            numbered_chunk_key(4)
        ]
    );
}

//! Tests for unreadable sectors and for corruption found during other operations. Only the affected pieces
//! are lost, every loss is reported, and retention timestamps survive.

use std::collections::BTreeSet;

use super::*;
use wmall_journal::sim::SECTOR;

/// Segment size, large enough for many 4 KiB blocks.
const LARGE_SEGMENT_BYTES: u64 = 64 << 10;
const BLOCK_BYTES: u64 = 4096;

fn open_with_large_segments(disk: &SimDisk, index_store: Arc<MemoryStore>) -> Arc<DiskStore> {
    let (index, replay_from) = Index::load(index_store).unwrap();
    let superblock = Superblock {
        incarnation: wmall_proto::Incarnation([7; 16]),
        key: [7u8; 32].into(),
    };
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let nonce = |number| [number as u8; 16];
    let parts = DiskStoreComponents {
        superblock,
        cluster: TEST_CLUSTER_ID,
        disk,
        index,
        replay_from,
        segment_bytes: LARGE_SEGMENT_BYTES,
        nonce,
    };

    let store =
        DiskStore::from_components(&disk_config(std::path::Path::new("/nowhere")), parts).unwrap();
    store.set_id(DiskId(1));
    Arc::new(store)
}

fn varied_size_piece_content(n: u8) -> Vec<u8> {
    vec![n; 500 + usize::from(n) * 331 % 9000]
}

fn try_compact_segment(store: &Arc<DiskStore>, segment: u64) -> bool {
    let (_open, stop) = mpsc::channel();
    store
        .compactor(Ballast::new("/nowhere".into(), 0, 0))
        .compact_segment(segment, 0.0, &stop)
        .is_ok()
}

/// Commits pieces across several segments, deletes a few and compacts one segment. Returns the remaining
/// pieces.
async fn populate_segments(disk: &SimDisk, view: Arc<MemoryStore>) -> Vec<u8> {
    let store = open_with_large_segments(disk, view);
    for n in 0..60u8 {
        try_put(&store, &varied_size_piece_content(n), 1)
            .await
            .unwrap();
    }

    store.apply_feed(
        (0..60u8)
            .map(|n| committed_feed_item(&varied_size_piece_content(n)))
            .chain([upload_fence_feed_item(2)])
            .collect(),
        Some((5, 0)),
    );
    store
        .retain_for_upload(piece_header(&varied_size_piece_content(7), 9))
        .await
        .unwrap()
        .unwrap();

    let deleted = |n: &u8| n.is_multiple_of(5);
    store.apply_feed(
        (0..60u8)
            .filter(deleted)
            .map(|n| FeedItem::Deleted(chunk_key_of(&varied_size_piece_content(n))))
            .collect(),
        Some((6, 0)),
    );
    wait_idle(&store);

    assert!(store.journal.segments().len() >= 4);
    assert!(try_compact_segment(&store, 1));
    (0..60u8).filter(|n| !deleted(n)).collect()
}

/// Returns each piece's number, segment, and the start and (exclusive) end offsets of its record.
fn piece_record_spans(store: &DiskStore, kept: &[u8]) -> Vec<(u8, u64, u64, u64)> {
    let span = |n: &u8| {
        let located = store
            .locate(&chunk_key_of(&varied_size_piece_content(*n)))
            .unwrap()
            .unwrap();
        let Position { segment, offset } = located.position;
        (*n, segment, offset, offset + located.record_bytes())
    };
    kept.iter().map(span).collect()
}

/// Asserts that every piece in `kept` is either intact, or is in `hit` and has been reported.
fn assert_intact_or_reported(
    store: &Arc<DiskStore>,
    kept: &[u8],
    hit: &BTreeSet<u8>,
    reported: &mut BTreeSet<PoolChunk>,
    context: &str,
) {
    for &n in kept {
        let key = chunk_key_of(&varied_size_piece_content(n));
        let found = store.verify(&key).unwrap();
        let good = matches!(found, VerificationResult::Good(_));
        assert!(
            good || hit.contains(&n),
            "{context}: {n} is {found:?} and was not hit"
        );
        if let VerificationResult::Bad(at) = found {
            store.handle_bad_piece(key, at);
        }
    }

    wait_idle(store);
    reported.extend(store.take_corrupt_pieces(1000));
    for &n in kept {
        let key = chunk_key_of(&varied_size_piece_content(n));
        let good = store.check_piece(&key).unwrap() == PieceCheck::Good;
        assert!(
            good || store.has_unreported_loss() || reported.contains(&key),
            "{context}: {n} is gone without a word"
        );
    }
}

#[tokio::test]
async fn unreadable_sector_loses_only_affected_pieces() {
    let whole = SimDisk::new();
    let view = Arc::new(MemoryStore::default());
    let kept = populate_segments(&whole, view.clone()).await;
    let store = open_with_large_segments(&whole.killed(), Arc::default());
    let spans = piece_record_spans(&store, &kept);
    let segments = store.journal.segments();
    drop(store);

    for &segment in &segments {
        for sector in (0..LARGE_SEGMENT_BYTES as usize / SECTOR).step_by(3) {
            let from = (sector * SECTOR) as u64 / BLOCK_BYTES * BLOCK_BYTES;
            let touches =
                |s: &&(u8, u64, u64, u64)| s.1 == segment && s.2 < from + BLOCK_BYTES && s.3 > from;
            let hit: BTreeSet<u8> = spans.iter().filter(touches).map(|s| s.0).collect();

            // Test with both a rebuilt index and the existing one.
            for view in [Arc::default(), Arc::new(view.as_flushed())] {
                let context = format!("segment {segment}, sector {sector}");
                let disk = whole.killed();
                disk.lose_sector(&format!("{segment:010}.seg"), sector);
                let store = open_with_large_segments(&disk, view);
                wait_idle(&store);

                let mut reported = BTreeSet::new();
                assert_intact_or_reported(&store, &kept, &hit, &mut reported, &context);

                // The disk still accepts puts, and compaction can delete the damaged segment.
                try_put(&store, &vec![200; 3000], 20)
                    .await
                    .unwrap_or_else(|e| panic!("{context}: {e}"));
                if segment != *store.journal.segments().last().unwrap() {
                    if !try_compact_segment(&store, segment) {
                        // A damaged committed piece pins the segment until the piece is replaced.
                        assert!(!hit.is_empty(), "{context}");
                        for n in &hit {
                            try_put(&store, &varied_size_piece_content(*n), 20)
                                .await
                                .unwrap();
                        }
                        wait_idle(&store);
                        assert!(try_compact_segment(&store, segment), "{context}");
                    }
                    assert!(!store.journal.segments().contains(&segment), "{context}");
                }

                assert_intact_or_reported(&store, &kept, &hit, &mut reported, &context);
                assert!(!store.usage().failed, "{context}");
            }
        }
    }
}

/// Compaction uses the index to find pieces whose headers are unreadable.
#[tokio::test]
async fn piece_with_unreadable_header_survives_compaction() {
    let disk = SimDisk::new();
    let view = Arc::new(MemoryStore::default());
    let store = open_with_large_segments(&disk, view);
    let long: Vec<Vec<u8>> = (1..=9).map(|n| vec![n; 15_000]).collect();
    for content in &long {
        try_put(&store, content, 30).await.unwrap();
    }

    // Give the disk a feed position, so that it knows these pieces are not committed.
    store.apply_feed(Vec::new(), Some((1, 0)));
    wait_idle(&store);

    let header = store
        .locate(&chunk_key_of(&long[1]))
        .unwrap()
        .unwrap()
        .position
        .offset;
    // Lose a sector in the 4 KiB block that holds the second header and the end of the first piece.
    disk.lose_sector(
        "0000000000.seg",
        (header / BLOCK_BYTES * BLOCK_BYTES) as usize / SECTOR,
    );

    assert!(try_compact_segment(&store, 0));
    assert_eq!(
        store.check_piece(&chunk_key_of(&long[0])).unwrap(),
        PieceCheck::Absent
    );
    assert_eq!(store.take_corrupt_pieces(10), [chunk_key_of(&long[0])]);
    for content in &long[1..] {
        assert_eq!(
            store.check_piece(&chunk_key_of(content)).unwrap(),
            PieceCheck::Good
        );
        assert_eq!(
            store
                .reader
                .entry(&chunk_key_of(content))
                .unwrap()
                .unwrap()
                .held_until_ms,
            30
        );
    }

    drop(store);
    let store = open_with_large_segments(&disk.killed(), Arc::default());
    assert_eq!(
        store
            .reader
            .entry(&chunk_key_of(&long[1]))
            .unwrap()
            .unwrap()
            .held_until_ms,
        30
    );
}

/// The only stamp of an upload is in an unreadable region, while its piece is intact in another segment.
#[tokio::test]
async fn unreadable_stamp_survives_compaction() {
    let disk = SimDisk::new();
    let view = Arc::new(MemoryStore::default());
    let store = open_with_large_segments(&disk, view);
    let content = varied_size_piece_content(1);
    let filler = vec![200u8; 9000];
    let fill_until = async |segments: usize| {
        while store.journal.segments().len() < segments {
            try_put(&store, &filler, 1).await.unwrap();
        }
    };

    try_put(&store, &content, 10).await.unwrap();
    fill_until(2).await;
    store
        .retain_for_upload(piece_header(&content, 40))
        .await
        .unwrap()
        .unwrap();
    wait_idle(&store);
    let (segment, offset) = store.usage().end;
    assert_eq!(
        (
            segment,
            store
                .locate(&chunk_key_of(&content))
                .unwrap()
                .unwrap()
                .position
                .segment
        ),
        (1, 0)
    );

    fill_until(3).await;
    wait_idle(&store);
    disk.lose_sector(
        "0000000001.seg",
        (offset / BLOCK_BYTES * BLOCK_BYTES) as usize / SECTOR,
    );
    assert!(try_compact_segment(&store, 1));

    drop(store);
    let store = open_with_large_segments(&disk.killed(), Arc::default());
    assert_eq!(
        store
            .reader
            .entry(&chunk_key_of(&content))
            .unwrap()
            .unwrap()
            .held_until_ms,
        40
    );
}

/// A piece is put again while compaction copies the only segment that records the first upload's retention
/// timestamp.
#[tokio::test]
async fn retention_survives_rewrite_during_compaction() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    let content = numbered_piece_content(1);
    let other = numbered_piece_content(2);
    try_put(&store, &content, 30).await.unwrap();
    while store.journal.segments().len() < 2 {
        try_put(&store, &other, 1).await.unwrap();
    }
    wait_idle(&store);

    let compactor = store.compactor(Ballast::new("/nowhere".into(), 0, 0));
    let (carried, _) = compactor.live_records(0).unwrap();
    try_put(&store, &content, 20).await.unwrap();
    compactor.copy_batch(&carried).unwrap();
    compactor.delete_compacted_segment(0).unwrap();

    let retention_ms = |store: &DiskStore| {
        store
            .reader
            .entry(&chunk_key_of(&content))
            .unwrap()
            .unwrap()
            .held_until_ms
    };
    assert_eq!(retention_ms(&store), 30);

    drop((compactor, store));
    let store = open_simulated_store(&disk.killed(), Arc::default()).unwrap();
    assert_eq!(
        retention_ms(&store),
        30,
        "an index that is built anew knows it too"
    );
}

/// A piece becomes corrupt before its chunk is committed. Reporting it then is useless, since the metadata
/// nodes do not know the chunk yet.
#[tokio::test]
async fn bad_staged_piece_is_reported_on_commit() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    let bad = numbered_piece_content(1);
    let good = numbered_piece_content(2);
    try_put(&store, &bad, 1).await.unwrap();
    try_put(&store, &good, 1).await.unwrap();
    store.apply_feed(Vec::new(), Some((1, 0)));
    wait_idle(&store);

    let located = store.locate(&chunk_key_of(&bad)).unwrap().unwrap();
    disk.flip("0000000000.seg", located.payload_offset() as usize + 10);
    assert!(
        !store.discard_if_bad(&chunk_key_of(&good)).unwrap(),
        "on nobody's word but the disk's own"
    );
    assert!(store.discard_if_bad(&chunk_key_of(&bad)).unwrap());
    wait_idle(&store);
    store.take_corrupt_pieces(10);

    let counted = |content: &[u8]| FeedItem::Committed {
        chunk: chunk_key_of(content),
        counted: vec![DiskId(1)],
    };
    store.apply_feed(vec![counted(&bad), counted(&good)], Some((5, 0)));
    wait_idle(&store);
    assert_eq!(store.take_corrupt_pieces(10), [chunk_key_of(&bad)]);

    // A committed piece is reported immediately, and kept until it is replaced.
    let located = store.locate(&chunk_key_of(&good)).unwrap().unwrap();
    disk.flip("0000000000.seg", located.payload_offset() as usize + 10);
    assert!(!store.discard_if_bad(&chunk_key_of(&good)).unwrap());
    store.handle_bad_piece(chunk_key_of(&good), located.position);
    wait_idle(&store);
    assert_eq!(store.take_corrupt_pieces(10), [chunk_key_of(&good)]);
    assert!(store.locate(&chunk_key_of(&good)).unwrap().is_some());
}

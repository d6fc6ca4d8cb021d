//! Tests of compaction, and of power cuts, kills and flipped bytes on a disk that has been compacted.

use super::*;

/// Outcomes that the store confirmed during the workload.
#[derive(Default)]
struct ConfirmedOutcomes {
    /// Pieces that got a receipt and were not deleted.
    retained: Vec<u8>,
    /// Pieces that were removed from the index, so their tombstones are durable.
    deleted: Vec<u8>,
    /// Segments that compaction deleted.
    retired: Vec<u64>,
}

/// Runs a fixed workload that puts, commits, stamps, deletes and rewrites pieces, then compacts segments.
async fn run_workload(disk: &SimDisk, index: Arc<MemoryStore>) -> ConfirmedOutcomes {
    let mut confirmed = ConfirmedOutcomes::default();
    let Ok(store) = open_simulated_store(disk, index) else {
        return confirmed;
    };

    for n in 0..16u8 {
        if try_put(&store, &numbered_piece_content(n), 1).await.is_ok() {
            confirmed.retained.push(n);
        }
    }
    store.apply_feed(
        (0..14u8)
            .map(|n| committed_feed_item(&numbered_piece_content(n)))
            .chain([upload_fence_feed_item(2)])
            .collect(),
        Some((5, 0)),
    );
    let claimed = matches!(
        store
            .retain_for_upload(piece_header(&numbered_piece_content(4), 9))
            .await,
        Ok(Some(_))
    );

    // Piece 4 survives its deletion, because another upload that may still commit has a receipt for
    // it. Piece 5 is put again afterwards.
    let deleted = [0u8, 1, 4, 5, 8, 9, 10];
    store.apply_feed(
        deleted
            .iter()
            .map(|&n| FeedItem::Deleted(chunk_key_of(&numbered_piece_content(n))))
            .collect(),
        Some((6, 0)),
    );
    wait_idle(&store);

    let had = confirmed.retained.clone();
    confirmed
        .retained
        .retain(|n| (*n == 4 && claimed) || !deleted.contains(n));
    let gone = |n: &&u8| {
        had.contains(n)
            && store
                .reader
                .entry(&chunk_key_of(&numbered_piece_content(**n)))
                .unwrap()
                .is_none()
    };
    confirmed.deleted = deleted
        .iter()
        .filter(|n| **n != 4 && **n != 5)
        .filter(gone)
        .copied()
        .collect();

    if try_put(&store, &numbered_piece_content(5), 20)
        .await
        .is_ok()
    {
        confirmed.retained.push(5);
    }

    let compactor = store.compactor(Ballast::new("/nowhere".into(), 0, 0));
    for segment in [2, 0, 1, 4] {
        let (_open, stop) = mpsc::channel();
        if compactor.compact_segment(segment, 0.0, &stop).is_ok() {
            confirmed.retired.push(segment);
        }
    }
    confirmed
}

/// Each segment fits three pieces, one of which is deleted, so nearly a third is dead. After compaction, the
/// unusable space at the end of each segment must not trigger further compaction.
#[tokio::test]
async fn disk_above_warning_level_is_compacted_once() {
    let store = open_simulated_store(&SimDisk::new(), Arc::default()).unwrap();
    let content = |n: u8| vec![n; 1050];
    for n in 0..30 {
        try_put(&store, &content(n), 1).await.unwrap();
    }

    store.apply_feed(
        (0..30)
            .map(|n| committed_feed_item(&content(n)))
            .chain([upload_fence_feed_item(2)])
            .collect(),
        Some((5, 0)),
    );
    store.apply_feed(
        (0..10)
            .map(|n| FeedItem::Deleted(chunk_key_of(&content(3 * n))))
            .collect(),
        Some((6, 0)),
    );
    wait_idle(&store);

    let before = store.journal.segments();
    assert!(before.len() >= 10, "{before:?}");
    let (_open, stop) = mpsc::channel();
    let mut compactor = store.compactor(Ballast::new("/nowhere".into(), 0, 0));
    assert!(compactor.compact_eligible_segments(&stop).is_continue());
    assert_eq!(
        store.journal.segments(),
        before,
        "the disk has room, and a third is not worth it"
    );

    store.set_capacity(9 * SEGMENT_BYTES);
    assert!(compactor.compact_eligible_segments(&stop).is_continue());
    let after = store.journal.segments();
    assert!(after.len() <= 8, "{after:?}");
    assert_eq!(list_and_verify_pieces(&store).len(), 20);

    assert!(compactor.compact_eligible_segments(&stop).is_continue());
    assert_eq!(
        store.journal.segments(),
        after,
        "moving them about frees nothing"
    );
    let full = &after[..after.len() - 1];
    assert!(
        full.iter()
            .all(|n| store.stats.live_bytes()[n] < SEGMENT_BYTES * 9 / 10),
        "all of them end in what fitted nothing"
    );
}

/// Returns all pieces in the index, asserting that each is intact.
fn list_and_verify_pieces(store: &DiskStore) -> Vec<PoolChunk> {
    let keys = store.list_pieces(None, 1000).unwrap();
    for key in &keys {
        assert_eq!(store.check_piece(key).unwrap(), PieceCheck::Good);
    }
    keys
}

#[tokio::test]
async fn power_cut_in_compaction_keeps_puts_and_deletes() {
    let whole = SimDisk::new();
    let confirmed = run_workload(&whole, Arc::default()).await;
    assert_eq!(
        confirmed.retired,
        [2, 0, 1, 4],
        "the history compacts what it means to"
    );
    assert_eq!(confirmed.deleted, [0, 1, 8, 9, 10]);
    assert_eq!(confirmed.retained, [2, 3, 4, 6, 7, 11, 12, 13, 14, 15, 5]);

    for at in 1..=whole.operations() + 4 {
        for how in [Crash::Drop, Crash::Tear, Crash::Reorder] {
            let disk = SimDisk::new();
            disk.fail_at(at, Fault::PowerCut);
            let confirmed = run_workload(&disk, Arc::default()).await;
            let after = disk.crash(how, at);
            let context = format!("power cut at {at}, {how:?}");

            // The index is never trusted after a power cut.
            let store = open_simulated_store(&after, Arc::default())
                .unwrap_or_else(|e| panic!("{context}: {e:?}"));
            let present = list_and_verify_pieces(&store);
            for n in &confirmed.retained {
                assert!(
                    present.contains(&chunk_key_of(&numbered_piece_content(*n))),
                    "{context}: {n} was promised and is lost"
                );
            }
            for n in &confirmed.deleted {
                assert!(
                    !present.contains(&chunk_key_of(&numbered_piece_content(*n))),
                    "{context}: {n} was deleted and is back"
                );
            }

            // Recovery is idempotent, and the disk accepts writes afterwards.
            let counts = (
                store.usage().pieces,
                store.usage().bytes,
                store.stats.live_bytes(),
            );
            drop(store);
            let store = open_simulated_store(&after, Arc::default()).unwrap();
            assert_eq!(
                counts,
                (
                    store.usage().pieces,
                    store.usage().bytes,
                    store.stats.live_bytes()
                ),
                "{context}"
            );
            assert_eq!(list_and_verify_pieces(&store), present, "{context}");
            try_put(&store, &numbered_piece_content(77), 30)
                .await
                .unwrap_or_else(|e| panic!("{context}: {e}"));
        }
    }
}

/// A thousand single-byte flips in the segments: no wrong byte is ever returned, and none goes unnoticed.
#[tokio::test]
async fn flipped_segment_byte_is_always_detected() {
    let whole = SimDisk::new();
    let confirmed = run_workload(&whole, Arc::default()).await;
    let store = open_simulated_store(&whole.killed(), Arc::default()).unwrap();
    let segments = store.journal.segments();
    drop(store);

    let mut state = 11u64;
    let mut rng = |sides: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % sides
    };

    let mut noticed = 0;
    for flip in 0..1000 {
        let segment = segments[rng(segments.len() as u64) as usize];
        let at = rng(SEGMENT_BYTES) as usize;
        let disk = whole.killed();
        disk.flip(&format!("{segment:010}.seg"), at);
        let context = format!("flip {flip}: segment {segment}, byte {at}");

        let store = match open_simulated_store(&disk, Arc::default()) {
            Ok(store) => store,
            Err(error) => panic!("{context}: {error:?}"),
        };
        wait_idle(&store);
        let corrupt = store.take_corrupt_pieces(1000);

        for n in &confirmed.retained {
            let key = chunk_key_of(&numbered_piece_content(*n));
            let content = numbered_piece_content(*n);
            match store.check_piece(&key).unwrap() {
                PieceCheck::Good => assert_eq!(content_of(&store, &content), content, "{context}"),
                PieceCheck::Bad => noticed += 1,
                PieceCheck::Absent => {
                    assert!(
                        store.has_unreported_loss() || corrupt.contains(&key),
                        "{context}: {n} is gone without a word"
                    );
                    noticed += 1;
                }
            }
        }
    }

    assert!(noticed > 200, "{noticed} noticed");
}

/// Returns the indexed position of every piece.
fn indexed_piece_positions(store: &DiskStore) -> Vec<(PoolChunk, Position)> {
    let place = |key: PoolChunk| (key, store.locate(&key).unwrap().unwrap().position);
    store
        .list_pieces(None, 1000)
        .unwrap()
        .into_iter()
        .map(place)
        .collect()
}

/// After a kill, the index is either complete or as last flushed, and may then refer to deleted segments.
/// Journal replay must recover from both.
#[tokio::test]
async fn kill_in_compaction_leaves_index_consistent() {
    let whole = SimDisk::new();
    run_workload(&whole, Arc::default()).await;

    for at in 1..=whole.operations() + 4 {
        let disk = SimDisk::new();
        let view = Arc::new(MemoryStore::default());
        disk.fail_at(at, Fault::PowerCut);
        let confirmed = run_workload(&disk, view.clone()).await;

        for (how, view) in [("as flushed", Arc::new(view.as_flushed())), ("whole", view)] {
            let context = format!("kill at {at}, view {how}");
            let after = disk.killed();
            let store =
                open_simulated_store(&after, view).unwrap_or_else(|e| panic!("{context}: {e:?}"));
            wait_idle(&store);

            let present = list_and_verify_pieces(&store);
            for n in &confirmed.retained {
                assert!(
                    present.contains(&chunk_key_of(&numbered_piece_content(*n))),
                    "{context}: {n} was promised and is lost"
                );
            }
            for n in &confirmed.deleted {
                assert!(
                    !present.contains(&chunk_key_of(&numbered_piece_content(*n))),
                    "{context}: {n} was deleted and is back"
                );
            }

            // The live bytes of each segment match a recount of the pieces.
            let mut recount = std::collections::BTreeMap::new();
            for key in &present {
                let located = store.locate(key).unwrap().unwrap();
                let record = located.record_bytes();
                *recount.entry(located.position.segment).or_insert(0) += record;
            }
            let wanted = store.stats.live_bytes();
            let wanted: std::collections::BTreeMap<u64, u64> =
                wanted.into_iter().filter(|(_, n)| *n > 0).collect();
            assert_eq!(wanted, recount, "{context}");

            // The index matches one that is rebuilt from the segments alone.
            let before = indexed_piece_positions(&store);
            drop(store);
            let rebuilt = open_simulated_store(&after.killed(), Arc::default()).unwrap();
            wait_idle(&rebuilt);
            assert_eq!(
                before,
                indexed_piece_positions(&rebuilt),
                "{context}: the index is not what a scan of the segments makes"
            );
        }
    }
}

//! Tests that a disk honours its receipts, and reports the pieces for which it cannot.

use super::*;

/// One piece gets a thousand receipts for uploads that never commit, with restarts and index rebuilds in
/// between. The piece survives, with the retention timestamp of the latest upload.
#[tokio::test]
async fn piece_can_get_any_number_of_receipts() {
    let mut disk = SimDisk::new();
    let content = numbered_piece_content(1);
    for round in 0..10 {
        let store = open_simulated_store(&disk, Arc::default()).unwrap();
        for n in 0..100 {
            let at_ms = 1000 + round * 100 + n;
            let receipt = match store.locate(&chunk_key_of(&content)).unwrap() {
                None => try_put(&store, &content, at_ms).await.unwrap(),
                Some(_) => store
                    .retain_for_upload(piece_header(&content, at_ms))
                    .await
                    .unwrap()
                    .expect("it is promised"),
            };
            assert_eq!(receipt.receipt.upload, upload_started_at(at_ms));
        }

        let compactor = store.compactor(Ballast::new("/nowhere".into(), 0, 0));
        let (_open, stop) = mpsc::channel();
        if let [.., sealed, _] = store.journal.segments().as_slice() {
            let _ = compactor.compact_segment(*sealed, 0.0, &stop);
        }

        let held = store
            .reader
            .entry(&chunk_key_of(&content))
            .unwrap()
            .unwrap();
        assert_eq!(held.held_until_ms, 1099 + round * 100);
        drop(store);
        disk = disk.killed();
    }

    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    store.apply_feed(
        vec![
            FeedItem::Deleted(chunk_key_of(&content)),
            upload_fence_feed_item(1999),
        ],
        Some((5, 0)),
    );
    store.queue_commit_statuses(
        vec![chunk_key_of(&content)],
        PiecesKnown {
            committed: vec![],
            fenced_before_ms: 1999,
            deletion_held: false,
        },
        None,
    );
    wait_idle(&store);
    assert_eq!(
        content_of(&store, &content),
        content,
        "the last upload may still commit"
    );
}

/// A disk reports a missing piece if a commit relies on its receipt.
#[tokio::test]
async fn commit_of_absent_piece_is_reported() {
    let store = open_simulated_store(&SimDisk::new(), Arc::default()).unwrap();
    let there = numbered_piece_content(1);
    let gone = numbered_piece_content(2);
    let ticketed = numbered_piece_content(3);
    try_put(&store, &there, 1).await.unwrap();

    let counted = |content: &[u8], disk| FeedItem::Committed {
        chunk: chunk_key_of(content),
        counted: vec![DiskId(disk)],
    };
    store.apply_feed(
        vec![counted(&there, 1), counted(&gone, 1), counted(&ticketed, 2)],
        Some((5, 0)),
    );
    wait_idle(&store);
    assert_eq!(store.take_corrupt_pieces(10), [chunk_key_of(&gone)]);
}

/// When a slot moves away, its pieces are deleted unless an upload may still commit them. Other placement
/// groups are unaffected.
#[tokio::test]
async fn released_group_keeps_only_retained_pieces() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let all: Vec<Vec<u8>> = (0..40u8).map(|i| vec![i; 300]).collect();
    for content in &all {
        put(&disk, content).await;
    }

    disk.apply_feed(
        all.iter()
            .map(|c| committed_feed_item(c))
            .chain([upload_fence_feed_item(3)])
            .collect(),
        Some((5, 0)),
    );
    let claimed = all
        .iter()
        .find(|c| chunk_key_of(c).chunk.0[0] < 128)
        .unwrap();
    disk.retain_for_upload(piece_header(claimed, 30))
        .await
        .unwrap()
        .unwrap();

    let pg = wmall_proto::PgId(0);
    let released = |disk| FeedItem::Released {
        pool: PoolId(1),
        pg,
        pg_bits: 1,
        disk,
    };
    disk.apply_feed(vec![released(DiskId(77))], Some((6, 0)));
    wait_idle(&disk);
    assert_eq!(disk.usage().pieces, 40, "that was another disk");

    // The commit and the release arrive in one page of the feed, as they would for a disk that was offline.
    let young = vec![200u8; 300];
    try_put(&disk, &young, 2).await.unwrap();
    disk.apply_feed(
        vec![committed_feed_item(&young), released(DiskId(4))],
        Some((7, 0)),
    );
    wait_idle(&disk);

    for content in all.iter().chain([&young]) {
        let there = disk.locate(&chunk_key_of(content)).unwrap();
        let is_deleted = chunk_key_of(content).chunk.0[0] < 128 && content != claimed;
        assert_eq!(there.is_none(), is_deleted, "{:?}", chunk_key_of(content));
    }
    let held = disk.reader.entry(&chunk_key_of(claimed)).unwrap().unwrap();
    assert_eq!(
        (held.location.state, held.held_until_ms),
        (PieceState::Staged, 30)
    );
}

/// Two uploads hold each piece. Leases have ended before time 100, except for the upload that started at 30.
#[tokio::test]
async fn piece_is_deleted_only_when_all_its_leases_have_ended() {
    let store = open_simulated_store(&SimDisk::new(), Arc::default()).unwrap();
    store.track_leases();
    let leased = |ms| UploadId::leased(ms, [0; 6]);
    let cases = [
        ([leased(10), leased(20)], false),
        ([leased(30), leased(50)], true),
        ([leased(20), leased(30)], true),
        ([leased(150), leased(50)], true),
        ([upload_started_at(40), leased(50)], true),
        ([leased(50), upload_started_at(40)], true),
    ];

    for (number, (uploads, must_stay)) in (0u8..).zip(cases) {
        let content = [number; 100];
        for upload in uploads {
            let header = PieceHeader {
                upload,
                ..piece_header(&content, 0)
            };
            let crc = wmall_journal::checksum(&content);
            let parts = vec![Bytes::copy_from_slice(&content)];
            store.put(header, parts, crc, false).await.unwrap();
        }

        let uncommitted = PiecesKnown {
            committed: Vec::new(),
            fenced_before_ms: 5,
            deletion_held: false,
        };
        let leases = OpenLeases {
            enabled_ms: 1,
            fence_ms: 100,
            extended_ms: vec![30],
        };
        let key = chunk_key_of(&content);
        store.queue_commit_statuses(vec![key], uncommitted, Some(leases.into()));
        wait_idle(&store);

        assert_eq!(
            store.locate(&key).unwrap().is_some(),
            must_stay,
            "{uploads:?}"
        );
    }
}

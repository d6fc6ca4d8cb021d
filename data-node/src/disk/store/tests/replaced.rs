//! Tests for corruption that is detected in a record which another put has since replaced.

use super::*;

/// Flips a byte of a piece, checks that verification fails, and returns the piece's position.
fn corrupt_piece(disk: &SimDisk, store: &DiskStore, content: &[u8]) -> Position {
    let located = store.locate(&chunk_key_of(content)).unwrap().unwrap();
    disk.flip(
        &format!("{:010}.seg", located.position.segment),
        located.payload_offset() as usize + 10,
    );
    assert_eq!(
        store.verify(&chunk_key_of(content)).unwrap(),
        VerificationResult::Bad(located.position)
    );
    located.position
}

/// A bad staged piece is discarded, but a replacement written during verification has a receipt and must
/// survive.
#[tokio::test]
async fn rewritten_piece_survives_corruption_found_in_its_old_record() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    // Give the disk a feed position, so that it knows the piece is not committed.
    store.apply_feed(Vec::new(), Some((1, 0)));
    let content = numbered_piece_content(1);
    try_put(&store, &content, 1).await.unwrap();

    let at = corrupt_piece(&disk, &store, &content);
    try_put(&store, &content, 2).await.unwrap();
    store.handle_bad_piece(chunk_key_of(&content), at);
    wait_idle(&store);
    let now = store.locate(&chunk_key_of(&content)).unwrap().unwrap();
    assert!(now.position != at && now.state == PieceState::Staged);
    assert_eq!(
        store.verify(&chunk_key_of(&content)).unwrap(),
        VerificationResult::Good(now)
    );
    assert!(
        store.take_corrupt_pieces(9).is_empty(),
        "there is nothing to tell"
    );

    // A put between the detection and the index writer's discard survives too.
    let at = corrupt_piece(&disk, &store, &content);
    try_put(&store, &content, 3).await.unwrap();
    store
        .index_ops
        .send(IndexOp::Rotten(chunk_key_of(&content), at))
        .unwrap();
    wait_idle(&store);
    assert_eq!(
        store.check_piece(&chunk_key_of(&content)).unwrap(),
        PieceCheck::Good
    );

    // A piece that is still at the bad position is discarded.
    let at = corrupt_piece(&disk, &store, &content);
    store.handle_bad_piece(chunk_key_of(&content), at);
    wait_idle(&store);
    assert_eq!(
        store.check_piece(&chunk_key_of(&content)).unwrap(),
        PieceCheck::Absent
    );
    assert_eq!(store.take_corrupt_pieces(9), [chunk_key_of(&content)]);
}

/// A corrupt committed piece that has already been replaced is not reported for repair.
#[tokio::test]
async fn repaired_piece_is_not_reported_as_corrupt() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    let content = numbered_piece_content(1);
    try_put(&store, &content, 1).await.unwrap();
    store.apply_feed(vec![committed_feed_item(&content)], Some((5, 0)));
    wait_idle(&store);

    let at = corrupt_piece(&disk, &store, &content);
    try_put(&store, &content, 2).await.unwrap();
    store.handle_bad_piece(chunk_key_of(&content), at);
    wait_idle(&store);
    assert!(store.take_corrupt_pieces(9).is_empty());

    let at = corrupt_piece(&disk, &store, &content);
    store.handle_bad_piece(chunk_key_of(&content), at);
    assert_eq!(store.take_corrupt_pieces(9), [chunk_key_of(&content)]);
    assert!(
        store.locate(&chunk_key_of(&content)).unwrap().is_some(),
        "it stays until another takes its place"
    );
}

//! Tests of the listing that a scrub reads.

use super::*;

fn list_all(store: &DiskStore, last: Position) -> Vec<PoolChunk> {
    let mut keys = Vec::new();
    let mut after = Position {
        segment: 0,
        offset: 0,
    };
    while let Some(page) = store.list_in_disk_order(after, last).unwrap() {
        assert!(page.next > after);
        keys.extend(page.pieces.into_iter().map(|(_, key)| key));
        after = page.next;
    }
    keys
}

fn end_of(store: &DiskStore) -> Position {
    let (segment, offset) = store.usage().end;
    Position { segment, offset }
}

#[tokio::test]
async fn every_piece_is_listed_once_whichever_byte_is_flipped() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    assert_eq!(list_all(&store, end_of(&store)), []);

    let key = |n| chunk_key_of(&numbered_piece_content(n));
    for n in (0..12).chain([2]) {
        put(&store, &numbered_piece_content(n)).await;
    }
    store.apply_feed(
        vec![upload_fence_feed_item(2), FeedItem::Deleted(key(5))],
        None,
    );
    wait_idle(&store);
    let last = end_of(&store);
    try_put(&store, b"after the start of the pass", 9)
        .await
        .unwrap();

    let expected = [0, 1, 3, 4, 6, 7, 8, 9, 10, 11, 2].map(key);
    assert_eq!(list_all(&store, last), expected);

    for segment in 0..=last.segment {
        let name = format!("{segment:010}.seg");
        for offset in (0..SEGMENT_BYTES as usize).step_by(7) {
            disk.flip(&name, offset);
            assert_eq!(list_all(&store, last), expected, "{name} at {offset}");
            disk.flip(&name, offset);
        }
    }
}

#[tokio::test]
async fn pages_of_one_segment_follow_each_other() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let store = open_registered_disk(directory.path());
    let contents = Vec::from_iter((0..600u32).map(u32::to_le_bytes));
    for content in &contents {
        put(&store, content).await;
    }
    wait_idle(&store);

    let expected = Vec::from_iter(contents.iter().map(|content| chunk_key_of(content)));
    assert_eq!(list_all(&store, end_of(&store)), expected);
}

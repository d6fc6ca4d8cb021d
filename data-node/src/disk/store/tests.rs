mod compaction;
mod deleted_files;
mod in_order;
mod promises;
mod rebuild;
mod replaced;
mod unreadable;

use bytes::Bytes;
use wmall_journal::Record;
use wmall_journal::sim::{Crash, Fault, SimDisk};
use wmall_kv::MemoryStore;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::PieceCheck;
use wmall_proto::{ChunkId, ErrorCode, PoolId, RpcError, UploadId};
use wmall_runtime::FolderError;

use super::super::error::DiskError;
use super::super::superblock::FormatError;
use super::*;
use crate::disk::PieceHeader;
use crate::disk::PieceState;

const TEST_CLUSTER_ID: ClusterId = ClusterId([1; 16]);

fn disk_config(directory: &std::path::Path) -> DiskConfig {
    DiskConfig {
        name: "d1".parse().unwrap(),
        path: directory.to_path_buf(),
        max_bytes: 256 << 20,
        weight: 100,
    }
}

fn open_registered_disk(directory: &std::path::Path) -> Arc<DiskStore> {
    let disk = DiskStore::open(&disk_config(directory), TEST_CLUSTER_ID).unwrap();
    disk.set_id(DiskId(4));
    Arc::new(disk)
}

fn upload_started_at(ms: u64) -> UploadId {
    UploadId::new(ms, [2; 10])
}

fn piece_header(content: &[u8], at_ms: u64) -> PieceHeader {
    let pool = PoolId(1);
    let chunk = ChunkId::of(content);
    let upload = upload_started_at(at_ms);
    PieceHeader {
        pool,
        chunk,
        slot: 1,
        upload,
        row_version: 1,
        shard: None,
    }
}

fn chunk_key_of(content: &[u8]) -> PoolChunk {
    piece_header(content, 0).key()
}

async fn try_put(disk: &DiskStore, content: &[u8], at_ms: u64) -> Result<SignedReceipt, RpcError> {
    let crc = wmall_journal::checksum(content);
    disk.put(
        piece_header(content, at_ms),
        vec![Bytes::copy_from_slice(content)],
        crc,
        false,
    )
    .await
}

async fn put(disk: &DiskStore, content: &[u8]) -> SignedReceipt {
    try_put(disk, content, 1).await.unwrap()
}

fn content_of(disk: &DiskStore, content: &[u8]) -> Vec<u8> {
    let located = disk
        .locate(&chunk_key_of(content))
        .unwrap()
        .expect("the piece is here");
    disk.read(&located, 0, located.length as usize).unwrap()
}

/// Waits until the index writer has finished all queued work, including tombstones.
fn wait_idle(disk: &DiskStore) {
    for _ in 0..3 {
        let (sender, receiver) = mpsc::channel();
        disk.index_ops.send(IndexOp::Barrier(sender)).unwrap();
        receiver.recv().unwrap();
        // Tombstones are appended asynchronously. An empty append waits for the journal to finish
        // them.
        let _ = disk.journal.append_and_wait(Vec::new());
    }
}

fn committed_feed_item(content: &[u8]) -> FeedItem {
    FeedItem::Committed {
        chunk: chunk_key_of(content),
        counted: vec![],
    }
}

fn upload_fence_feed_item(before_ms: u64) -> FeedItem {
    FeedItem::Fenced { before_ms }
}

#[tokio::test]
async fn index_ahead_of_journal_is_rebuilt() {
    for has_other_damage in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        Superblock::format(directory.path()).unwrap();
        put(&open_registered_disk(directory.path()), b"first").await;
        let segment = directory
            .path()
            .join("segments")
            .read_dir()
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        let earlier = std::fs::read(&segment).unwrap();

        put(&open_registered_disk(directory.path()), b"second").await;
        std::fs::write(segment, earlier).unwrap();
        if has_other_damage {
            std::fs::write(directory.path().join("segments/retired"), b"damaged").unwrap();
        }

        let disk = open_registered_disk(directory.path());
        assert_eq!(
            (
                disk.usage().pieces,
                disk.reader.has_unreported_loss().unwrap()
            ),
            (1, true)
        );
    }
}

#[tokio::test]
async fn pieces_survive_loss_of_index() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let contents: Vec<Vec<u8>> = (0..50u8).map(|i| vec![i; 1000 + usize::from(i)]).collect();

    for content in &contents {
        let receipt = put(&disk, content).await;
        let public = ed25519_zebra::VerificationKey::from(&disk.superblock.key);
        receipt.verify(&TEST_CLUSTER_ID, &public).unwrap();
        assert_eq!(receipt.receipt.length as usize, content.len());
    }
    drop(disk);

    // All pieces are recovered from the journal, with or without the index.
    for wipe in [false, true] {
        if wipe {
            std::fs::remove_dir_all(directory.path().join("index")).unwrap();
        }
        let disk = open_registered_disk(directory.path());
        assert_eq!(disk.usage().pieces, 50, "wiped: {wipe}");
        for content in &contents {
            assert_eq!(&content_of(&disk, content), content);
            assert_eq!(
                disk.check_piece(&chunk_key_of(content)).unwrap(),
                PieceCheck::Good
            );
        }
    }
}

#[tokio::test]
async fn corrupt_piece_is_detected() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let content = vec![5u8; 5000];
    put(&disk, &content).await;
    let located = disk.locate(&chunk_key_of(&content)).unwrap().unwrap();
    assert_eq!(
        disk.check_piece(&chunk_key_of(&content)).unwrap(),
        PieceCheck::Good
    );

    let path = directory.path().join("segments/0000000000.seg");
    let mut bytes = std::fs::read(&path).unwrap();
    let at = located.payload_offset() as usize + 4000;
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();

    assert_eq!(
        disk.check_piece(&chunk_key_of(&content)).unwrap(),
        PieceCheck::Bad
    );
    assert_eq!(
        disk.retain_for_upload(piece_header(&content, 2))
            .await
            .unwrap(),
        None,
        "and it is not promised again"
    );
}

#[tokio::test]
async fn full_disk_serves_reads_and_recovers_by_deletion() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let mut small = disk_config(directory.path());
    // Space for two segments, each with two 12 MiB pieces, plus the compaction reserve.
    small.max_bytes = 100 << 20;
    let disk = DiskStore::open(&small, TEST_CLUSTER_ID).unwrap();
    disk.set_id(DiskId(1));

    let contents: Vec<Vec<u8>> = (1..=4u8).map(|i| vec![i; 12 << 20]).collect();
    for content in &contents {
        put(&disk, content).await;
    }

    let refused = try_put(&disk, &vec![9; 12 << 20], 1).await;
    assert_eq!(refused.unwrap_err().code, ErrorCode::DiskFull);
    assert!(disk.usage().full && !disk.usage().failed);
    assert_eq!(content_of(&disk, &contents[0]), contents[0]);

    // Delete three of the four. Compaction copies the survivor into the reserve and frees space.
    let mut items: Vec<FeedItem> = contents.iter().map(|c| committed_feed_item(c)).collect();
    items.push(upload_fence_feed_item(2));
    items.extend(
        contents[1..]
            .iter()
            .map(|c| FeedItem::Deleted(chunk_key_of(c))),
    );
    disk.apply_feed(items, Some((7, 0)));

    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while disk.usage().full {
        assert!(
            std::time::Instant::now() < deadline,
            "no room was made: {:?}",
            disk.usage()
        );
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }

    assert_eq!(content_of(&disk, &contents[0]), contents[0]);
    assert_eq!(disk.usage().pieces, 1);
    try_put(&disk, &vec![9; 12 << 20], 1).await.unwrap();
}

#[test]
fn locked_and_foreign_directories_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    assert!(matches!(
        DiskStore::open(&disk_config(directory.path()), TEST_CLUSTER_ID),
        Err(DiskError::Format(FormatError::NotFormatted(_)))
    ));

    Superblock::format(directory.path()).unwrap();
    let _first = open_registered_disk(directory.path());
    assert!(matches!(
        DiskStore::open(&disk_config(directory.path()), TEST_CLUSTER_ID),
        Err(DiskError::Folder(FolderError::Locked(_)))
    ));

    let foreign = tempfile::tempdir().unwrap();
    std::fs::write(foreign.path().join("thesis.txt"), "mine").unwrap();
    assert!(matches!(
        Superblock::format(foreign.path()),
        Err(FormatError::NotEmpty(_))
    ));
}

#[tokio::test]
async fn deletion_persists_but_spares_retained_pieces() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let gone = vec![1u8; 3000];
    let claimed = vec![2u8; 3000];
    let again = vec![3u8; 3000];
    for content in [&gone, &claimed, &again] {
        put(&disk, content).await;
    }

    // A second upload gets a receipt for the stored piece, which retains it.
    assert!(
        disk.retain_for_upload(piece_header(&claimed, 5))
            .await
            .unwrap()
            .is_some()
    );

    let all = [&gone, &claimed, &again];
    let mut items: Vec<FeedItem> = all.iter().map(|c| committed_feed_item(c)).collect();
    items.push(upload_fence_feed_item(2));
    items.extend(all.iter().map(|c| FeedItem::Deleted(chunk_key_of(c))));
    disk.apply_feed(items, Some((10, 0)));
    wait_idle(&disk);

    assert_eq!(
        disk.retain_for_upload(piece_header(&again, 6))
            .await
            .unwrap(),
        None,
        "trash can't be promised"
    );
    try_put(&disk, &again, 6).await.unwrap();

    let check = |disk: &DiskStore| {
        assert_eq!(disk.locate(&chunk_key_of(&gone)).unwrap(), None);
        assert_eq!(content_of(disk, &claimed), claimed);
        assert_eq!(content_of(disk, &again), again);
        assert_eq!(disk.usage().pieces, 2);
    };
    check(&disk);
    drop(disk);

    for wipe in [false, true] {
        if wipe {
            std::fs::remove_dir_all(directory.path().join("index")).unwrap();
        }
        check(&open_registered_disk(directory.path()));
    }

    // The fence passes the uncommitted uploads, so their receipts no longer retain the pieces.
    let disk = open_registered_disk(directory.path());
    disk.apply_feed(vec![FeedItem::Fenced { before_ms: 7 }], Some((11, 0)));
    wait_idle(&disk);
    assert_eq!(
        disk.usage().pieces,
        2,
        "whether they are committed, others know"
    );

    let known = PiecesKnown {
        committed: vec![chunk_key_of(&again)],
        fenced_before_ms: 7,
        deletion_held: false,
    };
    disk.queue_commit_statuses(
        vec![chunk_key_of(&claimed), chunk_key_of(&again)],
        known,
        None,
    );
    wait_idle(&disk);
    assert_eq!(disk.usage().pieces, 1);
    assert_eq!(content_of(&disk, &again), again);
}

/// A piece is deleted and put again while compaction is moving its first record.
#[tokio::test]
async fn piece_rewritten_during_move_survives_tombstone() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    let content = numbered_piece_content(1);
    try_put(&store, &content, 1).await.unwrap();
    store.apply_feed(
        vec![committed_feed_item(&content), upload_fence_feed_item(2)],
        Some((5, 0)),
    );
    wait_idle(&store);

    let from = store
        .locate(&chunk_key_of(&content))
        .unwrap()
        .unwrap()
        .position;
    let (sender, answers) = mpsc::channel();
    store
        .index_ops
        .send(IndexOp::BeginMoves(
            vec![(chunk_key_of(&content), from)],
            sender,
        ))
        .unwrap();
    assert_eq!(answers.recv().unwrap(), [true]);

    store.apply_feed(
        vec![FeedItem::Deleted(chunk_key_of(&content))],
        Some((6, 0)),
    );
    try_put(&store, &content, 20).await.unwrap();

    let copy = Record {
        kind: super::super::piece::KIND_COMPACTION_COPY,
        meta: piece_header(&content, 1).encode(),
        payload: vec![Bytes::from(content.clone())],
        ..Record::default()
    };
    let to = store
        .journal
        .append_and_wait(vec![copy])
        .unwrap()
        .first()
        .copied();

    let (sender, ended) = mpsc::channel();
    let done = super::super::index_writer::PieceMove {
        key: chunk_key_of(&content),
        from,
        to,
    };
    store
        .index_ops
        .send(IndexOp::EndMoves(vec![done], sender))
        .unwrap();
    ended.recv().unwrap();
    wait_idle(&store);
    assert_eq!(
        content_of(&store, &content),
        content,
        "it was promised to the second upload"
    );

    drop(store);
    let store = open_simulated_store(&disk.killed(), Arc::default()).unwrap();
    assert_eq!(
        content_of(&store, &content),
        content,
        "and a rebuild finds it"
    );
    let held = store
        .reader
        .entry(&chunk_key_of(&content))
        .unwrap()
        .unwrap();
    assert_eq!(held.held_until_ms, 20);
}

#[tokio::test]
async fn commit_status_from_before_the_feed_advanced_deletes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let content = vec![1u8; 100];
    put(&disk, &content).await;
    let report_as_surplus = |position| {
        let known = PiecesKnown {
            committed: Vec::new(),
            fenced_before_ms: 20,
            deletion_held: false,
        };
        disk.queue_commit_statuses_at(position, vec![chunk_key_of(&content)], known);
        wait_idle(&disk);
    };

    disk.apply_feed(Vec::new(), Some((5, 0)));
    wait_idle(&disk);
    disk.apply_feed(Vec::new(), Some((6, 0)));
    report_as_surplus(5);
    assert_eq!(disk.usage().pieces, 1);

    report_as_surplus(6);
    assert_eq!(disk.usage().pieces, 0);
}

#[tokio::test]
async fn unknown_pieces_are_deleted_unless_on_hold() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let known = vec![1u8; 100];
    let unknown = vec![2u8; 100];
    let young = vec![3u8; 100];
    put(&disk, &known).await;
    put(&disk, &unknown).await;
    try_put(&disk, &young, 50).await.unwrap();

    let asked: Vec<PoolChunk> = [&known, &unknown, &young].map(|c| chunk_key_of(c)).to_vec();
    assert_eq!(disk.list_pieces(None, 10).unwrap().len(), 3);
    let answer = |deletion_held| PiecesKnown {
        committed: vec![chunk_key_of(&known)],
        fenced_before_ms: 20,
        deletion_held,
    };

    disk.queue_commit_statuses(asked.clone(), answer(true), None);
    wait_idle(&disk);
    assert_eq!(disk.usage().pieces, 3);

    disk.queue_commit_statuses(asked, answer(false), None);
    wait_idle(&disk);
    let state = |content: &[u8]| {
        disk.locate(&chunk_key_of(content))
            .unwrap()
            .map(|l| l.state)
    };
    assert_eq!(state(&known), Some(PieceState::Live));
    assert_eq!(state(&unknown), None);
    assert_eq!(
        state(&young),
        Some(PieceState::Staged),
        "its upload may still commit"
    );
}

/// Opens a store on a simulated disk, without a compaction thread.
fn open_simulated_store(
    disk: &(impl Disk + Clone),
    index: Arc<MemoryStore>,
) -> Result<Arc<DiskStore>, DiskError> {
    let (index, replay_from) = Index::load(index).unwrap();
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
        segment_bytes: SEGMENT_BYTES,
        nonce,
    };

    let store = DiskStore::from_components(&disk_config(std::path::Path::new("/nowhere")), parts)?;
    store.set_id(DiskId(1));
    Ok(Arc::new(store))
}

const SEGMENT_BYTES: u64 = 4096;

fn numbered_piece_content(n: u8) -> Vec<u8> {
    vec![n; 900 + usize::from(n)]
}

#[test]
fn flipped_superblock_byte_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let made = Superblock::format(directory.path()).unwrap();
    let path = directory.path().join("disk.json");
    let content = std::fs::read(&path).unwrap();

    for at in 0..content.len() {
        for bit in [1, 0x20] {
            let mut flipped = content.clone();
            flipped[at] ^= bit;
            std::fs::write(&path, &flipped).unwrap();
            // Harmless flips may still load, such as changed whitespace or the case of a hex digit.
            if let Ok(read) = Superblock::load(directory.path()) {
                assert_eq!(read.incarnation, made.incarnation, "byte {at}");
                assert_eq!(
                    <[u8; 32]>::from(read.key),
                    <[u8; 32]>::from(made.key),
                    "byte {at}"
                );
            }
        }
    }
}

fn shard_header(content: &[u8], shard: &[u8], slot: u8, row_version: u64) -> PieceHeader {
    let digest = *blake3::hash(shard).as_bytes();
    let shard = wmall_proto::chunk::Shard {
        digest,
        chunk_length: content.len() as u32,
    };
    PieceHeader {
        slot,
        row_version,
        shard: Some(shard),
        ..piece_header(content, 5)
    }
}

async fn put_shard(
    disk: &DiskStore,
    header: PieceHeader,
    shard: &[u8],
) -> Result<SignedReceipt, RpcError> {
    disk.put(
        header,
        vec![Bytes::copy_from_slice(shard)],
        wmall_manifest::guard::extend_checksum(0, shard),
        false,
    )
    .await
}

#[tokio::test]
async fn requested_piece_is_reported_only_while_it_is_missing() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    let reader = wmall_proto::NodeName::new("reader").unwrap();
    for content in [&b"replica"[..], b"shard", b"other slot", b"lost"] {
        disk.report_missing(chunk_key_of(content), 1, &reader);
    }

    put(&disk, b"replica").await;
    for (content, slot) in [(&b"shard"[..], 1), (b"other slot", 2)] {
        let header = shard_header(content, b"half", slot, 1);
        put_shard(&disk, header, b"half").await.unwrap();
    }

    let mut missing = [chunk_key_of(b"other slot"), chunk_key_of(b"lost")];
    missing.sort();
    assert_eq!(disk.take_missing_pieces().await, missing);
}

/// A disk held one slot of a replica set, then another. The first shard is still in its journal, and
/// compaction has moved the second.
#[tokio::test]
async fn rebuild_prefers_moved_shard_to_older_slot() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    let content = numbered_piece_content(1);
    let first = vec![2u8; 451];
    let second = vec![3u8; 451];
    let old = shard_header(&content, &first, 0, 3);
    let new = shard_header(&content, &second, 4, 9);

    put_shard(&store, old, &first).await.unwrap();
    let receipt = put_shard(&store, new, &second).await.unwrap().receipt;
    assert_eq!(
        (receipt.slot, receipt.digest),
        (4, *blake3::hash(&second).as_bytes())
    );
    assert_eq!(
        receipt.length as usize,
        content.len(),
        "a receipt signs the length of the chunk"
    );

    let late = put_shard(&store, shard_header(&content, &first, 0, 4), &first).await;
    assert_eq!(late.unwrap_err().code, ErrorCode::StaleRow);

    store.apply_feed(vec![committed_feed_item(&content)], Some((5, 0)));
    wait_idle(&store);
    let copy = Record {
        kind: super::super::piece::KIND_COMPACTION_COPY,
        meta: new.encode(),
        payload: vec![Bytes::from(second.clone())],
        ..Record::default()
    };
    let to = store.journal.append_and_wait(vec![copy]).unwrap()[0];
    drop(store);

    let store = open_simulated_store(&disk.killed(), Arc::default()).unwrap();
    let located = store.locate(&chunk_key_of(&content)).unwrap().unwrap();
    assert_eq!(
        (located.slot, located.position, located.shard),
        (4, to, new.shard)
    );
    assert_eq!(
        store.check_piece(&chunk_key_of(&content)).unwrap(),
        PieceCheck::Good
    );
    assert_eq!(store.read(&located, 0, 451).unwrap(), second);

    assert!(store.retain_for_upload(new).await.unwrap().is_some());
    assert!(
        store
            .retain_for_upload(PieceHeader {
                shard: old.shard,
                ..new
            })
            .await
            .unwrap()
            .is_none(),
        "another shard"
    );
}

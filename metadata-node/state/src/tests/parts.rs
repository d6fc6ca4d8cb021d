//! Tests multi-part files: the database operations per command, quota accounting, and consistent counters
//! after every step.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use wmall_manifest::{Block, Manifest};
use wmall_proto::FileId;
use wmall_proto::chunk::ChunkRecord;
use wmall_proto::pool::{Bucket, BucketChange};
use wmall_proto::rpc::NameCommand;

use super::*;
use crate::command::Operate;

const PART_CHUNKS: u64 = MAX_CHUNKS_PER_COMMIT as u64;
const PART_BYTES: u64 = PART_CHUNKS * TEST_CHUNK_BYTES as u64;

/// A store wrapper that counts operations.
struct CountingStore(MemoryStore, Arc<AtomicU64>);

impl CountingStore {
    fn record_operations(&self, operations: usize) {
        self.1.fetch_add(operations as u64, Ordering::Relaxed);
    }
}

impl Store for CountingStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.record_operations(1);
        self.0.get(key)
    }

    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        bounds: (usize, usize),
    ) -> Result<Vec<Pair>, StoreError> {
        self.record_operations(1);
        self.0.scan_within(prefix, after, bounds)
    }

    fn apply(&self, changes: &Changes) -> Result<(), StoreError> {
        self.record_operations(changes.len());
        self.0.apply(changes)
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.0.clear()
    }

    fn beside(&self) -> Result<Box<dyn Store>, StoreError> {
        self.0.beside()
    }

    fn swap_in(&self) -> Result<(), StoreError> {
        self.0.swap_in()
    }
}

/// Returns a machine and the counter of its database operations.
fn machine_with_operation_counter() -> (Machine, Arc<AtomicU64>) {
    let m = Machine::new();
    let count = Arc::new(AtomicU64::new(0));
    let state = State::open(Box::new(CountingStore(
        MemoryStore::default(),
        count.clone(),
    )))
    .unwrap();
    state
        .load(m.database_contents().into_iter().map(Ok))
        .unwrap();
    (Machine { state, ..m }, count)
}

/// Runs a command, which must succeed, and returns the number of database operations it took.
fn count_database_operations(m: &mut Machine, count: &AtomicU64, command: Command) -> u64 {
    let before = count.load(Ordering::Relaxed);
    m.run(command).unwrap();
    count.load(Ordering::Relaxed) - before
}

fn test_upload_id(n: u8) -> UploadId {
    UploadId::new(10_000, [n; 10])
}

/// Builds a `CommitPart` command for the chunks in `numbers` and their manifest block.
pub(crate) fn commit_part_command(
    upload: UploadId,
    part: u32,
    bucket: Option<BucketName>,
    numbers: &[u64],
) -> Command {
    let mut chunks: Vec<PromisedChunk> = numbers
        .iter()
        .map(|&n| chunk_with_receipts(n, &[0, 1, 2]))
        .collect();
    let block = Block::Part(chunks.iter().map(|c| c.id).collect()).encode();
    let length = block.len() as u32;
    chunks.push(PromisedChunk {
        id: ChunkId::of(&block),
        length,
        ..chunk_with_receipts(0, &[0, 1, 2])
    });

    let part = PartCommit {
        owner: user(),
        upload,
        pool: REPLICATED_POOL,
        part,
        bucket,
        ack: Ack::All,
    };
    Command::CommitPart { part, chunks }
}

fn commit_part_commands(
    upload: UploadId,
    bucket: Option<&BucketName>,
    numbers: &[u64],
) -> Vec<Command> {
    let full = numbers.len().saturating_sub(1) / PART_CHUNKS as usize;
    let parts = numbers.chunks(PART_CHUNKS as usize).take(full).enumerate();
    parts
        .map(|(n, numbers)| commit_part_command(upload, n as u32, bucket.cloned(), numbers))
        .collect()
}

/// Builds the final `CommitFile` command of a multi-part file. Returns it with the file's ID.
fn final_commit(upload: UploadId, object: Option<&str>, numbers: &[u64]) -> (Command, FileId) {
    let ids: Vec<ChunkId> = numbers.iter().map(|&n| test_chunk_id(n)).collect();
    let size = u64::from(TEST_CHUNK_BYTES) * ids.len() as u64;
    let manifest = Manifest::new(size, TEST_CHUNK_BYTES, ids).unwrap();

    let full = numbers.len().saturating_sub(1) / PART_CHUNKS as usize;
    let rest = &numbers[full * PART_CHUNKS as usize..];
    let mut chunks: Vec<PromisedChunk> = rest
        .iter()
        .map(|&n| chunk_with_receipts(n, &[0, 1, 2]))
        .collect();
    chunks.extend(manifest_blocks_with_receipts(&manifest).pop());

    let file = FileCommit {
        upload,
        pool: REPLICATED_POOL,
        id: manifest.id(),
        size,
        chunk_size: TEST_CHUNK_BYTES,
        object: object.map(|name| (test_bucket_name(), name.parse().unwrap())),
        condition: Condition::None,
        parts: full as u32,
        ack: Ack::All,
    };
    (Command::CommitFile { file, chunks }, manifest.id())
}

fn purge_command(name: &str) -> Command {
    let bucket = test_bucket_name();
    let name = name.parse().unwrap();
    let condition = Condition::None;
    let purge = true;
    Command::Name(NameCommand::Remove {
        bucket,
        name,
        condition,
        purge,
    })
}

fn query_test_bucket(m: &Machine) -> Bucket {
    match m
        .state
        .query(&Query::Bucket(test_bucket_name()), &UnavailableDisks::new())
    {
        Ok(QueryReply::Bucket(bucket)) => bucket,
        other => panic!("{other:?}"),
    }
}

fn chunk_reference_count(m: &Machine, n: u64) -> u64 {
    m.state
        .chunk_record(REPLICATED_POOL, &test_chunk_id(n))
        .unwrap()
        .map_or(0, |record| record.references)
}

#[test]
fn repeated_chunk_needs_few_database_operations() {
    let (mut m, count) = machine_with_operation_counter();
    let numbers = vec![7; 3 * PART_CHUNKS as usize + 100];
    for part in commit_part_commands(test_upload_id(1), Some(&test_bucket_name()), &numbers) {
        let cost = count_database_operations(&mut m, &count, part);
        assert!(cost < 60, "{cost} operations for a part of one chunk");
    }

    let (commit, _) = final_commit(test_upload_id(1), Some("x"), &numbers);
    let committing = count_database_operations(&mut m, &count, commit);
    assert!(committing < 60, "{committing} operations for the file");
    assert_eq!(chunk_reference_count(&m, 7), numbers.len() as u64);
    m.assert_recount_matches();

    let removing = count_database_operations(&mut m, &count, purge_command("x"));
    assert!(removing < 60, "{removing} operations to let the file go");

    let lists = m.state.waiting_lists(u64::MAX).unwrap();
    let releasing = count_database_operations(&mut m, &count, Command::ReleaseLists(lists));
    assert!(releasing < 60, "{releasing} operations to release it");
    assert_eq!(chunk_reference_count(&m, 7), 0);
    m.assert_recount_matches();
}

#[test]
fn no_entry_of_a_long_file_touches_more_than_a_part() {
    let (mut m, count) = machine_with_operation_counter();
    let numbers: Vec<u64> = (0..2 * PART_CHUNKS + 100).collect();
    for part in commit_part_commands(test_upload_id(1), Some(&test_bucket_name()), &numbers) {
        let cost = count_database_operations(&mut m, &count, part);
        assert!(cost < 8 * PART_CHUNKS, "{cost} operations for a part");
    }

    let (commit, file) = final_commit(test_upload_id(1), Some("x"), &numbers);
    let committing = count_database_operations(&mut m, &count, commit);
    assert!(
        committing < 1000,
        "{committing} operations for the file itself, which has 100 chunks of its own"
    );
    m.assert_recount_matches();

    for first in [
        0,
        5,
        PART_CHUNKS - 1,
        PART_CHUNKS,
        2 * PART_CHUNKS,
        2 * PART_CHUNKS + 99,
        2 * PART_CHUNKS + 100,
    ] {
        let Ok(QueryReply::File(page)) = m
            .state
            .query(&Query::File { id: file, first }, &UnavailableDisks::new())
        else {
            panic!("no page from {first} on")
        };
        let until = ((first / PART_CHUNKS + 1) * PART_CHUNKS).min(numbers.len() as u64);
        let expected: Vec<ChunkId> = (first..until).map(test_chunk_id).collect();
        assert_eq!(page.chunks, expected, "from {first} on");
    }

    let removing = count_database_operations(&mut m, &count, purge_command("x"));
    assert!(removing < 100, "{removing} operations to let it go");
    assert!(
        m.state
            .query(
                &Query::File { id: file, first: 0 },
                &UnavailableDisks::new()
            )
            .is_err()
    );
    m.assert_recount_matches();

    let mut steps = 0;
    loop {
        let lists = m.state.waiting_lists(PART_CHUNKS).unwrap();
        if lists.is_empty() {
            break;
        }
        let releasing = count_database_operations(&mut m, &count, Command::ReleaseLists(lists));
        assert!(
            releasing < 6 * PART_CHUNKS,
            "{releasing} operations in one step"
        );
        m.assert_recount_matches();
        steps += 1;
    }
    assert_eq!((steps, chunk_reference_count(&m, 3)), (3, 0));
}

#[test]
fn resumed_upload_and_copy_count_once_towards_the_quota() {
    let mut m = Machine::new();
    let raise = Operate::RaiseFeatureLevel(wmall_proto::release::LARGE_UPLOADS_LEVEL);
    m.run(Command::Operate(raise)).unwrap();
    let change = BucketChange {
        max_bytes: Some(Some(PART_BYTES + u64::from(TEST_CHUNK_BYTES))),
        ..BucketChange::default()
    };
    m.run(Command::ChangeBucket {
        name: test_bucket_name(),
        change,
    })
    .unwrap();

    let numbers: Vec<u64> = (0..=PART_CHUNKS).collect();
    let first_part = |upload, numbers: &[u64]| {
        commit_part_command(test_upload_id(upload), 0, Some(test_bucket_name()), numbers)
    };
    for upload in [1, 2] {
        m.run(first_part(upload, &numbers[..PART_CHUNKS as usize]))
            .unwrap();
        assert_eq!(query_test_bucket(&m).staged_bytes, PART_BYTES);
    }
    let other_content = m.run(first_part(3, &numbers[1..]));
    assert_eq!(
        ok_or_error_code(other_content),
        Err(ErrorCode::QuotaExceeded)
    );
    m.run(final_commit(test_upload_id(2), Some("x"), &numbers).0)
        .unwrap();
    assert_eq!(query_test_bucket(&m).staged_bytes, 0);

    // Listing stored chunks is free, until the file is committed under a name.
    let mut copy = first_part(4, &numbers[..PART_CHUNKS as usize]);
    if let Command::CommitPart { chunks, .. } = &mut copy {
        chunks.iter_mut().for_each(|chunk| chunk.promises.clear());
    }
    m.run(copy).unwrap();
    let second_name = m.run(final_commit(test_upload_id(4), Some("y"), &numbers).0);
    assert_eq!(ok_or_error_code(second_name), Err(ErrorCode::QuotaExceeded));
    m.assert_recount_matches();
}

#[test]
fn staged_parts_count_towards_the_quota() {
    let mut m = Machine::new();
    let max_bytes = Some(Some(2 * PART_BYTES + u64::from(TEST_CHUNK_BYTES)));
    let change = BucketChange {
        max_bytes,
        ..BucketChange::default()
    };
    m.run(Command::ChangeBucket {
        name: test_bucket_name(),
        change,
    })
    .unwrap();

    let numbers: Vec<u64> = (0..2 * PART_CHUNKS + 1).collect();
    let sent = commit_part_commands(test_upload_id(1), Some(&test_bucket_name()), &numbers);
    let over = Err(ErrorCode::QuotaExceeded);
    m.run(sent[0].clone()).unwrap();
    m.run(sent[1].clone()).unwrap();
    assert_eq!(query_test_bucket(&m).staged_bytes, 2 * PART_BYTES);
    assert_eq!(
        ok_or_error_code(m.run(commit_part_command(
            test_upload_id(2),
            0,
            Some(test_bucket_name()),
            &numbers[..PART_CHUNKS as usize]
        ))),
        over
    );

    // A repeated part counts once.
    m.run(sent[1].clone()).unwrap();
    m.assert_recount_matches();

    let (foreign, _) = final_commit(test_upload_id(1), None, &numbers);
    assert_eq!(
        ok_or_error_code(m.run(foreign)),
        Err(ErrorCode::BadRequest),
        "announced for a bucket, and meant for none"
    );

    let (commit, _) = final_commit(test_upload_id(1), Some("x"), &numbers);
    m.run(commit).unwrap();
    assert_eq!(
        (
            query_test_bucket(&m).staged_bytes,
            query_test_bucket(&m).bytes
        ),
        (0, 2 * PART_BYTES + u64::from(TEST_CHUNK_BYTES))
    );
    m.assert_recount_matches();

    m.run(purge_command("x")).unwrap();
    m.run(commit_part_command(
        test_upload_id(2),
        0,
        Some(test_bucket_name()),
        &numbers[..PART_CHUNKS as usize],
    ))
    .unwrap();
    assert_eq!(query_test_bucket(&m).staged_bytes, PART_BYTES);

    m.run(Command::FenceUploads { before_ms: 10_001 }).unwrap();
    m.run(Command::DropParts(vec![(
        test_upload_id(2),
        REPLICATED_POOL,
        0,
    )]))
    .unwrap();
    assert_eq!(query_test_bucket(&m).staged_bytes, 0);
    m.release_lists();
    m.assert_recount_matches();
    assert_eq!(chunk_reference_count(&m, 1), 0);
}

#[test]
fn staged_parts_are_not_charged_to_a_recreated_bucket() {
    let numbers: Vec<u64> = (0..PART_CHUNKS).collect();
    let create = || {
        let name = test_bucket_name();
        let pool = "3x".parse().unwrap();
        let rules = BucketRules::default();
        Command::CreateBucket { name, pool, rules }
    };

    // Run the commands in separate entries, then in one entry, where both buckets have the same creation
    // time.
    for together in [false, true] {
        let mut m = Machine::new();
        let commands = [
            Command::RemoveBucket {
                name: test_bucket_name(),
                purge: true,
            },
            create(),
            commit_part_command(test_upload_id(1), 0, Some(test_bucket_name()), &numbers),
            Command::RemoveBucket {
                name: test_bucket_name(),
                purge: true,
            },
            create(),
            commit_part_command(test_upload_id(2), 0, Some(test_bucket_name()), &numbers),
        ];
        let items = commands.map(|command| Envelope {
            request: None,
            by: None,
            command,
        });

        let answers = match together {
            true => m.apply(items.to_vec()),
            false => items
                .into_iter()
                .map(|item| m.apply(vec![item]).remove(0))
                .collect(),
        };
        assert!(answers.iter().all(Result::is_ok), "{answers:?}");
        m.assert_recount_matches();

        m.run(Command::FenceUploads { before_ms: 10_001 }).unwrap();
        m.run(Command::DropParts(vec![(
            test_upload_id(1),
            REPLICATED_POOL,
            0,
        )]))
        .unwrap();
        assert_eq!(query_test_bucket(&m).staged_bytes, PART_BYTES);
        m.assert_recount_matches();
    }
}

/// A large file is uploaded twice under different names. The second upload's parts are redundant and are
/// released.
#[test]
fn parts_of_an_existing_file_are_released() {
    let mut m = Machine::new();
    let numbers: Vec<u64> = (0..PART_CHUNKS + 10).collect();
    for (n, name) in [(1, "x"), (2, "y")] {
        commit_part_commands(test_upload_id(n), Some(&test_bucket_name()), &numbers)
            .into_iter()
            .for_each(|part| drop(m.run(part).unwrap()));
        m.run(final_commit(test_upload_id(n), Some(name), &numbers).0)
            .unwrap();
        m.assert_recount_matches();
    }
    assert_eq!(chunk_reference_count(&m, 1), 2);

    m.release_lists();
    m.assert_recount_matches();
    assert_eq!(
        (
            chunk_reference_count(&m, 1),
            chunk_reference_count(&m, PART_CHUNKS + 1)
        ),
        (1, 1)
    );

    m.run(purge_command("x")).unwrap();
    assert_eq!(chunk_reference_count(&m, 1), 1);

    m.run(purge_command("y")).unwrap();
    m.release_lists();
    m.assert_recount_matches();
    assert_eq!(chunk_reference_count(&m, 1), 0);
}

#[test]
fn part_needs_equal_chunks_and_its_manifest_block() {
    let mut m = Machine::new();
    let numbers: Vec<u64> = (0..PART_CHUNKS).collect();
    let modified_part = |change: &dyn Fn(&mut Vec<PromisedChunk>)| {
        let mut command = commit_part_command(test_upload_id(1), 0, None, &numbers);
        if let Command::CommitPart { chunks, .. } = &mut command {
            change(chunks);
        }
        command
    };

    let bad = Err(ErrorCode::BadRequest);
    assert_eq!(
        ok_or_error_code(m.run(modified_part(&|chunks| chunks[5].length -= 1))),
        bad
    );
    assert_eq!(
        ok_or_error_code(m.run(modified_part(&|chunks| chunks.swap(0, 1)))),
        bad,
        "the block of another order"
    );
    assert_eq!(
        ok_or_error_code(m.run(modified_part(&|chunks| drop(chunks.pop())))),
        bad
    );

    let few = Err(ErrorCode::TooFewReceipts);
    assert_eq!(
        ok_or_error_code(m.run(modified_part(&|chunks| chunks[5].promises.truncate(1)))),
        few
    );
    assert_eq!(
        m.state.read().groups.values().sum::<u64>(),
        0,
        "refusals change nothing"
    );

    m.run(modified_part(&|_| ())).unwrap();
    m.assert_recount_matches();
}

/// If a chunk occurs several times in a commit, the occurrence with the best receipts counts, wherever it is.
#[test]
fn receipts_cover_all_occurrences_of_a_chunk() {
    let mut m = Machine::new();
    let all = |slots: [&[u8]; 3]| {
        commit_file_command(
            slots.map(|slots| chunk_with_receipts(1, slots)).to_vec(),
            Ack::All,
        )
    };
    assert_eq!(
        ok_or_error_code(m.run(all([&[0], &[0, 1], &[]]))),
        Err(ErrorCode::TooFewReceipts)
    );

    m.run(all([&[], &[0, 1, 2], &[0]])).unwrap();
    assert_eq!(chunk_reference_count(&m, 1), 3);
    m.assert_recount_matches();
}

#[test]
fn references_go_past_four_billion() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let record = m
        .state
        .chunk_record(REPLICATED_POOL, &test_chunk_id(1))
        .unwrap()
        .unwrap();
    let record = ChunkRecord {
        references: u64::from(u32::MAX),
        ..record
    };
    let changes = Changes::from([(
        keys::chunk_key(REPLICATED_POOL, &test_chunk_id(1)),
        Some(codec::encode(&record)),
    )]);
    m.state.store.apply(&changes).unwrap();

    m.commit(
        vec![
            chunk_with_receipts(1, &[]),
            chunk_with_receipts(1, &[]),
            chunk_with_receipts(2, &[0, 1, 2]),
        ],
        Ack::All,
    )
    .unwrap();
    assert_eq!(chunk_reference_count(&m, 1), u64::from(u32::MAX) + 2);
}

/// A part staged before a restore must be sent again, since its chunks may have been deleted after the
/// snapshot was taken.
#[test]
fn part_staged_before_a_restore_must_be_resent() {
    const FIRST_RESTORED_ROW_VERSION: u64 = 1 << 50;
    let mut m = Machine::new();
    let numbers: Vec<u64> = (0..PART_CHUNKS + 1).collect();
    let sent = commit_part_commands(test_upload_id(1), None, &numbers);
    sent.iter()
        .for_each(|part| drop(m.run(part.clone()).unwrap()));

    m.state.begin_again(Membership::default()).unwrap();
    m.run(Command::BeginEpoch {
        epoch: 7,
        rows_from: FIRST_RESTORED_ROW_VERSION,
    })
    .unwrap();

    let with_new_receipts = |mut command: Command| {
        if let Command::CommitPart { chunks, .. } | Command::CommitFile { chunks, .. } =
            &mut command
        {
            chunks
                .iter_mut()
                .for_each(|chunk| chunk.row_version = FIRST_RESTORED_ROW_VERSION);
        }
        command
    };

    let (commit, _) = final_commit(test_upload_id(1), None, &numbers);
    let Command::CommitPart { chunks, .. } = &sent[0] else {
        panic!("a part")
    };
    let block = chunks.last().unwrap().id;
    assert_eq!(
        m.run(with_new_receipts(commit.clone())),
        Ok(Response::NeedChunks(vec![block]))
    );

    m.run(with_new_receipts(sent[0].clone())).unwrap();
    assert!(matches!(
        m.run(with_new_receipts(commit)),
        Ok(Response::Committed(_))
    ));
    m.release_lists();
    m.assert_recount_matches();
}

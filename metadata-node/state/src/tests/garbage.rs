//! Tests removal, retention and garbage collection, and checks the counters against a recount.

use wmall_proto::feed::{FeedItem, FeedPage, PoolChunk};
use wmall_proto::pool::BucketChange;
use wmall_proto::rpc::NameCommand;
use wmall_proto::{FileId, ObjectName};

use super::*;
use crate::command::{CondemnedChunk, Due};

/// Builds the commit of a file with these chunks as the object `name` in bucket `b`.
pub(super) fn commit_object_command(chunks: &[u64], name: &str, condition: Condition) -> Command {
    let mut command = commit_file_command(
        chunks
            .iter()
            .map(|&n| chunk_with_receipts(n, &[0, 1, 2]))
            .collect(),
        Ack::All,
    );
    if let Command::CommitFile { file, .. } = &mut command {
        file.object = Some((test_bucket_name(), name.parse().unwrap()));
        file.condition = condition;
    }
    command
}

pub(super) fn file_id_of_chunks(chunks: &[u64]) -> FileId {
    match commit_file_command(
        chunks
            .iter()
            .map(|&n| chunk_with_receipts(n, &[]))
            .collect(),
        Ack::All,
    ) {
        Command::CommitFile { file, .. } => file.id,
        other => panic!("{other:?}"),
    }
}

pub(super) fn remove_command(name: &str, purge: bool) -> Command {
    let name = name.parse().unwrap();
    let condition = Condition::None;
    Command::Name(NameCommand::Remove {
        bucket: test_bucket_name(),
        name,
        condition,
        purge,
    })
}

pub(super) fn restore_command(name: &str) -> Command {
    Command::Name(NameCommand::Restore {
        bucket: test_bucket_name(),
        name: name.parse().unwrap(),
        version: None,
    })
}

impl Machine {
    /// Advances the test clock, which is the Raft index.
    pub(super) fn advance_test_clock(&mut self, entries: u64) {
        self.index += entries;
    }

    /// Runs one round of garbage collection.
    pub(super) fn collect_garbage(&mut self) {
        let due = self.state.due(self.index, 100).unwrap();
        self.run(Command::Expire(due)).unwrap();
        self.release_lists();
        let condemned = self.state.condemned(self.index, 100).unwrap();
        self.run(Command::DeleteChunks(condemned)).unwrap();
    }

    pub(super) fn chunk_exists(&self, n: u64) -> bool {
        self.state
            .chunk_record(REPLICATED_POOL, &test_chunk_id(n))
            .unwrap()
            .is_some()
    }

    fn all_feed_items(&self) -> Vec<FeedItem> {
        let mut all = Vec::new();
        let mut after = 0;
        loop {
            match self.state.feed((0, after), &[DiskId(1)]).1 {
                FeedPage::Items {
                    items,
                    position,
                    more,
                } => {
                    all.extend(items);
                    after = position;
                    if !more {
                        return all;
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }

    /// Recounts all records and asserts that every counter and reference count matches.
    pub(crate) fn assert_recount_matches(&self) {
        let mut auditor = Auditor::default();
        for (key, value) in self.state.store.scan(b"", None, usize::MAX).unwrap() {
            auditor.take(&key, &value).unwrap();
        }
        let audit = auditor.finish();
        assert!(audit.troubles.is_empty(), "{:#?}", audit.troubles);
    }
}

#[test]
fn recount_detects_a_missing_record() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1, 2], "x", Condition::None))
        .unwrap();
    m.run(commit_object_command(&[2, 3], "y", Condition::None))
        .unwrap();
    m.run(remove_command("y", true)).unwrap();
    m.assert_recount_matches();

    let pairs = m.state.store.scan(b"", None, usize::MAX).unwrap();
    // Omitting any one counter or counted record must make the recount fail.
    for kind in *b"kflcobwg" {
        let at = pairs.iter().position(|(k, _)| k[0] == kind).unwrap();
        let mut auditor = Auditor::default();
        for (_, (key, value)) in pairs.iter().enumerate().filter(|(i, _)| *i != at) {
            auditor.take(key, value).unwrap();
        }

        let troubles = auditor.finish().troubles;
        assert!(
            !troubles.is_empty(),
            "without a pair of kind {}",
            kind as char
        );
    }
}

#[test]
fn undelete_works_only_within_the_grace_period() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1, 2], "x", Condition::None))
        .unwrap();
    m.run(commit_object_command(&[2, 3], "y", Condition::None))
        .unwrap();
    m.run(remove_command("x", false)).unwrap();
    assert_eq!(
        ok_or_error_code(m.run(remove_command("x", false))),
        Err(ErrorCode::NotFound)
    );

    m.advance_test_clock(50);
    m.collect_garbage();
    m.assert_recount_matches();
    m.run(restore_command("x")).unwrap();
    m.assert_recount_matches();
    assert_eq!(
        ok_or_error_code(m.run(restore_command("x"))),
        Err(ErrorCode::AlreadyExists)
    );

    m.run(remove_command("x", false)).unwrap();
    m.advance_test_clock(101);
    m.collect_garbage();
    m.assert_recount_matches();
    assert_eq!(
        ok_or_error_code(m.run(restore_command("x"))),
        Err(ErrorCode::NotFound)
    );
    assert_eq!(
        (m.chunk_exists(1), m.chunk_exists(2), m.chunk_exists(3)),
        (false, true, true),
        "what another file has stays"
    );
    assert!(m.all_feed_items().contains(&FeedItem::Deleted(PoolChunk {
        pool: REPLICATED_POOL,
        chunk: test_chunk_id(1)
    })));
    assert!(
        m.state
            .query(
                &Query::File {
                    id: file_id_of_chunks(&[1, 2]),
                    first: 0
                },
                &UnavailableDisks::new()
            )
            .is_err()
    );
}

#[test]
fn overwrite_keeps_a_noncurrent_version() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1], "x", Condition::None))
        .unwrap();
    m.run(commit_object_command(&[2], "x", Condition::None))
        .unwrap();
    m.run(remove_command("x", false)).unwrap();
    m.assert_recount_matches();

    // The newest version is restored first, and the older one remains.
    m.run(restore_command("x")).unwrap();
    let current_file = |m: &Machine| match m.state.query(
        &Query::Object {
            bucket: test_bucket_name(),
            name: "x".parse().unwrap(),
        },
        &UnavailableDisks::new(),
    ) {
        Ok(QueryReply::Object { record, .. }) => record.file,
        other => panic!("{other:?}"),
    };
    assert_eq!(current_file(&m), file_id_of_chunks(&[2]));

    m.run(remove_command("x", true)).unwrap();
    m.run(restore_command("x")).unwrap();
    assert_eq!(current_file(&m), file_id_of_chunks(&[1]));
    m.assert_recount_matches();

    let trash = Query::Trash {
        bucket: test_bucket_name(),
        prefix: String::new(),
        after: None,
        limit: 10,
    };
    let Ok(QueryReply::Trash { entries, .. }) = m.state.query(&trash, &UnavailableDisks::new())
    else {
        panic!()
    };
    assert!(entries.is_empty(), "purged and restored: {entries:?}");
}

#[test]
fn recommitted_condemned_chunk_is_not_deleted() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1], "x", Condition::None))
        .unwrap();
    m.run(remove_command("x", true)).unwrap();
    let seen = m.state.condemned(m.index, 10).unwrap();
    assert_eq!(seen.len(), 2, "the chunk, and the block of the manifest");

    // The chunk is marked for deletion. A commit can clear that mark only if it has receipts for
    // the chunk.
    let claim = commit_file_command(vec![chunk_with_receipts(1, &[])], Ack::All);
    assert_eq!(
        m.run(claim.clone()).unwrap(),
        Response::NeedChunks(vec![test_chunk_id(1)])
    );
    m.assert_recount_matches();

    m.run(commit_object_command(&[1], "x", Condition::None))
        .unwrap();
    m.run(Command::DeleteChunks(seen.clone())).unwrap();
    assert!(m.chunk_exists(1), "the proposal came late");
    assert!(
        matches!(m.run(claim), Ok(Response::Committed(_))),
        "and now a claim is as good as a receipt"
    );
    m.assert_recount_matches();

    // A later entry marks the chunk for deletion again. The delete command was prepared for the
    // first mark, so it has no effect.
    m.run(remove_command("x", true)).unwrap();
    let unpin = NameCommand::Unpin {
        file: file_id_of_chunks(&[1]),
        purge: true,
    };
    m.run(Command::Name(unpin)).unwrap();
    m.run(Command::DeleteChunks(seen)).unwrap();
    assert!(m.chunk_exists(1));

    m.collect_garbage();
    assert!(!m.chunk_exists(1));
    m.assert_recount_matches();
}

#[test]
fn chunk_without_receipts_must_be_readable() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let other = || {
        commit_file_command(
            vec![
                chunk_with_receipts(1, &[]),
                chunk_with_receipts(2, &[0, 1, 2]),
            ],
            Ack::All,
        )
    };

    for disk in [1, 2] {
        m.run(Command::ReportBad {
            disk: DiskId(disk),
            chunks: vec![(REPLICATED_POOL, test_chunk_id(1))],
        })
        .unwrap();
    }
    assert!(
        matches!(m.run(other()), Ok(Response::Committed(_))),
        "one good copy is left"
    );

    m.run(Command::ReportBad {
        disk: DiskId(3),
        chunks: vec![(REPLICATED_POOL, test_chunk_id(1))],
    })
    .unwrap();
    let another = commit_file_command(
        vec![
            chunk_with_receipts(1, &[]),
            chunk_with_receipts(3, &[0, 1, 2]),
        ],
        Ack::All,
    );
    assert_eq!(
        m.run(another).unwrap(),
        Response::NeedChunks(vec![test_chunk_id(1)])
    );
    assert_eq!(
        m.run(commit_file_command(
            vec![chunk_with_receipts(9, &[])],
            Ack::All
        ))
        .unwrap(),
        Response::NeedChunks(vec![test_chunk_id(9)])
    );
    m.assert_recount_matches();
}

#[test]
fn unnamed_files_are_unpinned_by_id() {
    let mut m = Machine::new();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    let id = file_id_of_chunks(&[1]);
    let unpin = |purge| Command::Name(NameCommand::Unpin { file: id, purge });

    m.run(unpin(false)).unwrap();
    assert_eq!(
        ok_or_error_code(m.run(unpin(false))),
        Err(ErrorCode::NotFound)
    );
    m.run(Command::Name(NameCommand::Repin(id))).unwrap();
    m.assert_recount_matches();

    m.run(unpin(false)).unwrap();
    // Uploading the same file pins it again and cancels the scheduled expiry.
    m.commit(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All)
        .unwrap();
    m.advance_test_clock(100_000_000);
    m.collect_garbage();
    assert!(m.chunk_exists(1));

    m.run(unpin(false)).unwrap();
    m.advance_test_clock(100_000_000);
    m.collect_garbage();
    assert!(!m.chunk_exists(1));
    m.assert_recount_matches();
}

#[test]
fn apply_checks_conditions_retention_and_quotas() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1], "x", Condition::Absent))
        .unwrap();
    let failed = Err(ErrorCode::PreconditionFailed);
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[2], "x", Condition::Absent))),
        failed
    );
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(
            &[2],
            "x",
            Condition::Match(file_id_of_chunks(&[3]))
        ))),
        failed
    );
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(
            &[2],
            "y",
            Condition::Match(file_id_of_chunks(&[1]))
        ))),
        failed
    );

    m.run(commit_object_command(
        &[2],
        "x",
        Condition::Match(file_id_of_chunks(&[1])),
    ))
    .unwrap();
    assert!(!m.chunk_exists(9));
    m.assert_recount_matches();

    let change = |change| Command::ChangeBucket {
        name: test_bucket_name(),
        change,
    };
    let quota = BucketChange {
        max_objects: Some(Some(2)),
        ..BucketChange::default()
    };
    m.run(change(quota)).unwrap();
    let over = Err(ErrorCode::QuotaExceeded);
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[4], "y", Condition::None))),
        over,
        "what x pointed to counts until it goes"
    );

    m.advance_test_clock(101);
    m.collect_garbage();
    m.run(commit_object_command(&[4], "y", Condition::None))
        .unwrap();
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[5], "z", Condition::None))),
        Err(ErrorCode::QuotaExceeded)
    );

    let quota = BucketChange {
        max_objects: Some(None),
        max_bytes: Some(Some(2 * u64::from(TEST_CHUNK_BYTES))),
        ..BucketChange::default()
    };
    m.run(change(quota)).unwrap();
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[5], "z", Condition::None))),
        Err(ErrorCode::QuotaExceeded)
    );
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[5], "y", Condition::None))),
        over,
        "what y points to would stay"
    );

    m.run(commit_object_command(&[4], "y", Condition::None))
        .unwrap();
    m.run(remove_command("y", false)).unwrap();
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[5], "y", Condition::None))),
        over,
        "and so does what was removed"
    );

    m.run(restore_command("y")).unwrap();
    m.run(remove_command("y", true)).unwrap();
    m.run(commit_object_command(&[5], "y", Condition::None))
        .unwrap();
    m.assert_recount_matches();

    m.run(change(BucketChange {
        retention_ms: Some(1000),
        ..BucketChange::default()
    }))
    .unwrap();
    assert_eq!(
        ok_or_error_code(m.run(remove_command("x", true))),
        Err(ErrorCode::Locked)
    );
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[6], "x", Condition::None))),
        Err(ErrorCode::Locked)
    );

    let shorter = BucketChange {
        retention_ms: Some(999),
        ..BucketChange::default()
    };
    assert_eq!(
        ok_or_error_code(m.run(change(shorter))),
        Err(ErrorCode::Locked)
    );

    m.advance_test_clock(1000);
    m.run(remove_command("x", true)).unwrap();
    m.assert_recount_matches();
}

#[test]
fn fenced_upload_cannot_commit_and_loses_its_parts() {
    let mut m = Machine::new();
    let numbers: Vec<u64> = (0..MAX_CHUNKS_PER_COMMIT as u64).collect();
    let upload = |ms| UploadId::new(ms, [1; 10]);
    let part = |ms| super::parts::commit_part_command(upload(ms), 0, None, &numbers);
    m.run(part(50)).unwrap();
    m.run(part(70)).unwrap();
    m.run(part(70)).unwrap();

    m.run(Command::FenceUploads { before_ms: 60 }).unwrap();
    m.run(Command::FenceUploads { before_ms: 40 }).unwrap();
    assert_eq!(
        m.state.counters().1.fenced_before_ms,
        60,
        "a fence only rises"
    );
    assert!(
        m.all_feed_items()
            .contains(&FeedItem::Fenced { before_ms: 60 })
    );

    assert_eq!(
        ok_or_error_code(m.run(part(59))),
        Err(ErrorCode::UploadFenced)
    );
    let mut late = commit_file_command(vec![chunk_with_receipts(1, &[0, 1, 2])], Ack::All);
    if let Command::CommitFile { file, .. } = &mut late {
        file.upload = upload(59);
    }
    assert_eq!(ok_or_error_code(m.run(late)), Err(ErrorCode::UploadFenced));

    let parts = m.state.fenced_parts(10).unwrap();
    assert_eq!(parts, [(upload(50), REPLICATED_POOL, 0)]);
    m.run(Command::DropParts(vec![
        (upload(50), REPLICATED_POOL, 0),
        (upload(70), REPLICATED_POOL, 0),
    ]))
    .unwrap();
    assert!(
        m.state
            .store
            .get(&keys::upload_part_key(&upload(50), REPLICATED_POOL, 0))
            .unwrap()
            .is_none()
    );
    assert!(
        m.state
            .store
            .get(&keys::upload_part_key(&upload(70), REPLICATED_POOL, 0))
            .unwrap()
            .is_some()
    );
    m.assert_same_after_reload();
    m.assert_recount_matches();

    m.release_lists();
    m.assert_recount_matches();
    let references = |m: &Machine| {
        m.state
            .chunk_record(REPLICATED_POOL, &test_chunk_id(5))
            .unwrap()
            .unwrap()
            .references
    };
    assert_eq!(references(&m), 1, "the part that waits holds it");

    // A part that was sent twice counts towards the quota once. It stops counting when its upload
    // has expired and the part is dropped.
    m.run(Command::FenceUploads { before_ms: 71 }).unwrap();
    m.run(Command::DropParts(vec![(upload(70), REPLICATED_POOL, 0)]))
        .unwrap();
    assert!(
        m.state
            .store
            .scan(keys::PART_OWNERS_PREFIX, None, 9)
            .unwrap()
            .is_empty()
    );
    m.assert_same_after_reload();
}

#[test]
fn restore_suspends_deletion_until_allowed() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1], "x", Condition::None))
        .unwrap();
    m.run(remove_command("x", true)).unwrap();
    let version = m.state.topology().version;
    let position = m.index;

    m.state.begin_again(Membership::default()).unwrap();
    assert!(
        m.state.topology().version > version,
        "nobody holds a newer map"
    );
    let behind = |m: &Machine, epoch| {
        let (now, page) = m.state.feed((epoch, position), &[DiskId(1)]);
        (now, matches!(page, FeedPage::Behind { .. }))
    };
    assert_eq!(behind(&m, 0), (NO_EPOCH, true));
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[1], "y", Condition::None))),
        Err(ErrorCode::Busy),
        "in no life yet"
    );

    m.run(Command::BeginEpoch {
        epoch: 7,
        rows_from: 1 << 50,
    })
    .unwrap();
    m.run(Command::BeginEpoch {
        epoch: 8,
        rows_from: 1 << 51,
    })
    .unwrap();
    let row = |m: &Machine| m.state.topology().pools[&REPLICATED_POOL].rows[0].version;
    assert_eq!(row(&m), 1 << 50, "the first leader's word counts");

    let before = commit_object_command(&[1], "y", Condition::None);
    let Ok(Response::NeedChunks(needed)) = m.run(before) else {
        panic!("receipts of a life before count")
    };
    assert!(needed.contains(&test_chunk_id(1)));
    assert_eq!(behind(&m, 0), (7, true), "every place of before is void");
    assert_eq!(behind(&m, 7), (7, false));

    m.collect_garbage();
    m.run(Command::FenceUploads { before_ms: 60 }).unwrap();
    assert!(m.chunk_exists(1) && m.state.counters().1.fenced_before_ms == 0);

    m.run(Command::AllowDeletion { epoch: 9 }).unwrap();
    assert_eq!(
        behind(&m, 7),
        (9, true),
        "and now they look through what they were not allowed to delete"
    );

    m.collect_garbage();
    assert!(!m.chunk_exists(1));
    m.assert_recount_matches();

    m.run(Command::AllowDeletion { epoch: 11 }).unwrap();
    assert_eq!(behind(&m, 9), (9, false), "which is asked for once");
}

proptest::proptest! {
    #![proptest_config(proptest::prelude::ProptestConfig::with_cases(200))]
    /// After any sequence of uploads, removals, restores and garbage collections, every counter matches a
    /// recount and every named object is readable.
    #[test]
    fn counters_equal_a_recount(steps in proptest::collection::vec((0u8..10, 0u64..4, 0u64..5), 1..60)) {
        let mut m = Machine::new();
        for (what, name, n) in steps {
            let name = ["a", "b", "c", "d"][name as usize];
            let chunks = [n, n + 1];
            let _ = match what {
                0..=2 => m.run(commit_object_command(&chunks, name, Condition::None)),
                3 => m.run(commit_file_command(vec![chunk_with_receipts(n, &[0, 1]), chunk_with_receipts(n + 1, &[])], Ack::Quorum)),
                4 => m.run(remove_command(name, n == 0)),
                5 => m.run(restore_command(name)),
                6 => m.run(Command::Name(NameCommand::Unpin { file: file_id_of_chunks(&chunks), purge: n == 1 })),
                7 => m.run(Command::ReportBad { disk: DiskId(1), chunks: vec![(REPLICATED_POOL, test_chunk_id(n))] }),
                8 => m.run(Command::Name(NameCommand::Repin(file_id_of_chunks(&chunks)))),
                _ => {
                    m.advance_test_clock(n * 40);
                    m.collect_garbage();
                    Ok(Response::Done)
                }
            };
            m.assert_recount_matches();
        }

        let names: Vec<ObjectName> = ["a", "b", "c", "d"].iter().map(|n| n.parse().unwrap()).collect();
        for name in names {
            if let Ok(QueryReply::Object { file, .. }) =
                m.state.query(&Query::Object { bucket: test_bucket_name(), name }, &UnavailableDisks::new())
            {
                for chunk in file.chunks {
                    let record = m.state.chunk_record(REPLICATED_POOL, &chunk).unwrap().unwrap();
                    assert!(record.condemned.is_none());
                }
            }
        }
    }
}

#[test]
fn due_items_are_listed_in_time_order() {
    let mut m = Machine::new();
    for (n, name) in [(1, "x"), (2, "y")] {
        m.run(commit_object_command(&[n], name, Condition::None))
            .unwrap();
        m.run(remove_command(name, false)).unwrap();
    }

    let due = m.state.due(u64::MAX, 10).unwrap();
    assert!(due[0].0 < due[1].0);
    assert!(matches!(&due[0].1, Due::Trash(_, name, _) if name.as_str() == "x"));
    assert!(
        m.state.due(due[0].0, 10).unwrap().len() == 1
            && m.state.due(due[0].0, 10).unwrap() == due[..1]
    );

    let gone = CondemnedChunk {
        pool: REPLICATED_POOL,
        chunk: test_chunk_id(1),
        at: 1,
    };
    m.run(Command::DeleteChunks(vec![gone])).unwrap();
    assert!(m.chunk_exists(1), "a chunk that nobody condemned");
}

fn trash_count(m: &Machine) -> Result<usize, ErrorCode> {
    let query = Query::Trash {
        bucket: test_bucket_name(),
        prefix: String::new(),
        after: None,
        limit: 1000,
    };
    match m.state.query(&query, &UnavailableDisks::new()) {
        Ok(QueryReply::Trash { entries, .. }) => Ok(entries.len()),
        Ok(other) => panic!("{other:?}"),
        Err(QueryError::Answer(error)) => Err(error.code),
        Err(QueryError::Store(error)) => panic!("{error}"),
    }
}

fn bucket_count(m: &Machine) -> usize {
    match m.state.query(
        &Query::Buckets {
            after: None,
            limit: 10,
        },
        &UnavailableDisks::new(),
    ) {
        Ok(QueryReply::Buckets {
            buckets,
            more: false,
        }) => buckets.len(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn bucket_removal_purges_all_versions_or_none() {
    let mut m = Machine::new();
    let drop = |purge| Command::RemoveBucket {
        name: test_bucket_name(),
        purge,
    };
    m.run(commit_object_command(&[1], "gone", Condition::None))
        .unwrap();
    m.run(remove_command("gone", false)).unwrap();
    m.run(commit_object_command(&[2], "stays", Condition::None))
        .unwrap();

    let before = m.database_contents();
    assert_eq!(
        ok_or_error_code(m.run(drop(true))),
        Err(ErrorCode::NotEmpty)
    );
    assert_eq!(
        trash_count(&m),
        Ok(1),
        "what was removed can still be had back"
    );
    let same = |pairs: BTreeMap<Vec<u8>, Vec<u8>>| -> Vec<_> {
        pairs
            .into_iter()
            .filter(|(key, _)| !matches!(key[0], b'a' | b'k'))
            .collect()
    };
    assert_eq!(
        same(m.database_contents()),
        same(before),
        "refused without any change"
    );

    m.run(remove_command("stays", false)).unwrap();
    assert_eq!(
        ok_or_error_code(m.run(drop(false))),
        Err(ErrorCode::NotEmpty)
    );

    m.run(drop(true)).unwrap();
    assert_eq!(
        (bucket_count(&m), trash_count(&m)),
        (0, Err(ErrorCode::NotFound))
    );
    assert_eq!(m.state.counters().1.trash, 0);
    assert!(
        m.state
            .due(u64::MAX, 10)
            .unwrap()
            .iter()
            .all(|(_, due)| !matches!(due, Due::Bucket(_)))
    );
    m.assert_recount_matches();
}

#[test]
fn removed_bucket_is_hidden_then_purged_in_steps() {
    let mut m = Machine::new();
    m.run(commit_object_command(&[1], "x", Condition::None))
        .unwrap();
    for _ in 0..600 {
        m.run(remove_command("x", false)).unwrap();
        m.run(restore_command("x")).unwrap();
        m.run(commit_object_command(&[2], "x", Condition::None))
            .unwrap();
        m.run(commit_object_command(&[1], "x", Condition::None))
            .unwrap();
    }
    m.run(remove_command("x", false)).unwrap();
    let held = m.state.counters().1.trash;
    assert!(held > 600, "{held}");

    m.run(Command::RemoveBucket {
        name: test_bucket_name(),
        purge: true,
    })
    .unwrap();
    assert!(
        m.state.counters().1.trash >= held - 256,
        "one entry does a step of it"
    );

    // The bucket is no longer visible, but its name cannot be reused yet.
    assert_eq!(
        (bucket_count(&m), trash_count(&m)),
        (0, Err(ErrorCode::NotFound))
    );
    assert_eq!(
        ok_or_error_code(m.run(restore_command("x"))),
        Err(ErrorCode::NotFound)
    );
    assert_eq!(
        ok_or_error_code(m.run(commit_object_command(&[3], "x", Condition::None))),
        Err(ErrorCode::NotFound)
    );
    let again = Command::CreateBucket {
        name: test_bucket_name(),
        pool: "3x".parse().unwrap(),
        rules: BucketRules::default(),
    };
    assert_eq!(ok_or_error_code(m.run(again.clone())), Err(ErrorCode::Busy));
    m.assert_recount_matches();
    m.assert_same_after_reload();

    let steps = (0..100).take_while(|_| {
        let due = m.state.due(m.index, 10_000).unwrap();
        let more = due.iter().any(|(_, due)| matches!(due, Due::Bucket(_)));
        let due = due
            .into_iter()
            .filter(|(_, due)| matches!(due, Due::Bucket(_)))
            .collect();
        m.run(Command::Expire(due)).unwrap();
        more
    });
    assert_eq!(steps.count() as u64, held.div_euclid(256));
    assert_eq!(m.state.counters().1.trash, 0);
    m.assert_recount_matches();

    m.run(again).unwrap();
    assert_eq!(trash_count(&m), Ok(0));
    m.assert_recount_matches();
}

#[test]
fn imports_keep_their_times_and_cannot_undercut_retention() {
    use wmall_proto::file::{ObjectRecord, Pin};
    use wmall_proto::rpc::Reference;

    let mut m = Machine::new();
    m.run(commit_object_command(&[1], "staged", Condition::None))
        .unwrap();
    m.run(commit_object_command(&[2], "other", Condition::None))
        .unwrap();
    let import = |n, reference| {
        Command::Name(NameCommand::Import {
            file: file_id_of_chunks(&[n]),
            reference,
        })
    };
    let object = |name: &str| Reference::Object {
        bucket: test_bucket_name(),
        name: name.parse().unwrap(),
        modified_ms: 2,
    };

    let name: ObjectName = "old".parse().unwrap();
    for _ in 0..2 {
        m.run(import(1, object("old"))).unwrap();
    }
    let stored = m
        .database_contents()
        .remove(&crate::keys::object_key(&test_bucket_name(), &name))
        .unwrap();
    assert_eq!(
        crate::txn::decode::<ObjectRecord>(&stored)
            .unwrap()
            .modified_ms,
        2
    );

    assert_eq!(
        ok_or_error_code(m.run(import(2, object("old")))),
        Err(ErrorCode::PreconditionFailed)
    );
    assert_eq!(
        ok_or_error_code(m.run(import(3, object("absent")))),
        Err(ErrorCode::NotFound)
    );

    // A removed version and a pin each keep the file until their own deadline.
    let removed = Reference::Removed {
        bucket: test_bucket_name(),
        name,
        modified_ms: 1,
        removed_ms: 2,
        due_ms: 1000,
    };
    m.run(import(2, removed)).unwrap();
    m.run(import(2, Reference::Pin(Pin::Until(2000)))).unwrap();
    m.run(import(2, Reference::Pin(Pin::Until(1500)))).unwrap();
    m.run(remove_command("other", true)).unwrap();

    for (wait, exists) in [(0, true), (1600, true), (600, false)] {
        m.advance_test_clock(wait);
        m.collect_garbage();
        m.assert_recount_matches();
        assert_eq!(m.chunk_exists(2), exists, "at {}", m.index);
    }

    let change = BucketChange {
        retention_ms: Some(1),
        ..BucketChange::default()
    };
    m.run(Command::ChangeBucket {
        name: test_bucket_name(),
        change,
    })
    .unwrap();
    assert_eq!(
        ok_or_error_code(m.run(import(1, object("backdated")))),
        Err(ErrorCode::Locked)
    );

    let purge = NameCommand::Purge {
        bucket: test_bucket_name(),
        versions: Vec::new(),
    };
    assert_eq!(
        m.state.check_name_command(&purge).map_err(|e| e.code),
        Err(ErrorCode::Unsupported)
    );
}

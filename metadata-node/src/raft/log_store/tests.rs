use std::collections::BTreeMap;

use bytes::Bytes;
use openraft::testing::{StoreBuilder, Suite};
use openraft::{CommittedLeaderId, EntryPayload};
use wmall_journal::sim::{Crash, Fault, SimDisk};
use wmall_state::State;

use super::*;
use crate::raft::{SnapshotFolder, StateMachineAdapter};

struct TestStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, StateMachineAdapter, tempfile::TempDir>
    for TestStoreBuilder
{
    async fn build(
        &self,
    ) -> Result<(tempfile::TempDir, LogStore, StateMachineAdapter), StorageError<u64>> {
        let folder = tempfile::tempdir().unwrap();
        let log = LogStore::open(&folder.path().join("raft"), [1; 16], 1, "test").unwrap();
        let store = crate::view::create_empty(&folder.path().join("view")).unwrap();
        let state = Arc::new(State::open(store).unwrap());
        let snapshots = SnapshotFolder::open(&folder.path().join("snapshots"), [1; 16]).unwrap();
        Ok((
            folder,
            log,
            StateMachineAdapter::new(state, Arc::new(snapshots)),
        ))
    }
}

#[test]
fn openraft_storage_suite_passes() {
    Suite::test_all(TestStoreBuilder).unwrap();
}

fn log_entry_of_size(term: u64, index: u64, size: usize) -> Entry {
    let log_id = LogId::new(CommittedLeaderId::new(term, 1), index);
    Entry {
        log_id,
        payload: EntryPayload::Normal(Bytes::from(vec![index as u8; size])),
    }
}

async fn append(log: &mut LogStore, entries: Vec<Entry>) {
    use openraft::storage::RaftLogStorageExt;
    log.blocking_append(entries).await.unwrap();
}

#[tokio::test]
async fn acknowledged_writes_survive_restart() {
    let folder = tempfile::tempdir().unwrap();
    let open = || LogStore::open(folder.path(), [1; 16], 1, "test").unwrap();
    let mut log = open();
    assert!(log.has_no_vote_or_entries());

    log.save_vote(&Vote::new(3, 1)).await.unwrap();
    append(
        &mut log,
        (1..=6).map(|i| log_entry_of_size(1, i, 100)).collect(),
    )
    .await;
    log.truncate(log_entry_of_size(1, 5, 0).log_id)
        .await
        .unwrap();
    append(&mut log, vec![log_entry_of_size(2, 5, 10)]).await;
    log.purge(log_entry_of_size(1, 2, 0).log_id).await.unwrap();
    drop(log);

    let mut log = open();
    assert!(!log.has_no_vote_or_entries());
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new(3, 1)));
    let state = log.get_log_state().await.unwrap();
    assert_eq!(
        state.last_purged_log_id,
        Some(log_entry_of_size(1, 2, 0).log_id)
    );
    assert_eq!(state.last_log_id, Some(log_entry_of_size(2, 5, 0).log_id));
    let entries = log.try_get_log_entries(..).await.unwrap();
    assert_eq!(
        entries,
        vec![
            log_entry_of_size(1, 3, 100),
            log_entry_of_size(1, 4, 100),
            log_entry_of_size(2, 5, 10)
        ]
    );
}

/// A saved commit position is ignored if the log does not reach it or a later leader replaced that entry.
#[tokio::test]
async fn commit_position_survives_restart() {
    let folder = tempfile::tempdir().unwrap();
    let open = || LogStore::open(folder.path(), [1; 16], 1, "test").unwrap();
    let mut log = open();
    assert_eq!(log.read_committed().await.unwrap(), None);

    append(
        &mut log,
        (1..=4).map(|i| log_entry_of_size(1, i, 100)).collect(),
    )
    .await;
    let [third, fourth, fifth] = [3, 4, 5].map(|i| log_entry_of_size(1, i, 0).log_id);
    for (saved, expected) in [(third, Some(third)), (fifth, None), (fourth, Some(fourth))] {
        log.save_committed(Some(saved)).await.unwrap();
        drop(log);
        log = open();
        assert_eq!(log.read_committed().await.unwrap(), expected);
    }

    log.truncate(fourth).await.unwrap();
    append(&mut log, vec![log_entry_of_size(2, 4, 10)]).await;
    assert_eq!(log.read_committed().await.unwrap(), None);

    std::fs::write(folder.path().join("committed"), [7; 28]).unwrap();
    assert_eq!(open().read_committed().await.unwrap(), None);
}

#[tokio::test]
async fn vote_survives_segment_retirement() {
    let folder = tempfile::tempdir().unwrap();
    let mut log = LogStore::open(folder.path(), [1; 16], 1, "test").unwrap();
    log.save_vote(&Vote::new(7, 1)).await.unwrap();
    for i in 1..=20 {
        append(&mut log, vec![log_entry_of_size(1, i, 8 << 20)]).await;
    }

    log.purge(log_entry_of_size(1, 19, 0).log_id).await.unwrap();
    assert!(log.journal.segments()[0] > 0, "the first segments are gone");
    drop(log);

    let mut log = LogStore::open(folder.path(), [1; 16], 1, "test").unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new(7, 1)));
    assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 1);
}

/// Flips a thousand single bits in the log's file, one at a time. The log must either fail to open or be
/// unchanged. Silently losing an acknowledged entry would violate Raft's guarantees.
#[tokio::test]
async fn bit_flip_is_rejected_or_harmless() {
    let folder = tempfile::tempdir().unwrap();
    let open = || LogStore::open(folder.path(), [1; 16], 1, "test");
    let mut log = open().unwrap();
    log.save_vote(&Vote::new(3, 2)).await.unwrap();
    for i in 1..=40 {
        append(
            &mut log,
            vec![log_entry_of_size(1, i, 20 + (i as usize * 37) % 200)],
        )
        .await;
    }

    // The journal writes the last batch's sync marker after a short idle period.
    let path = folder.path().join("0000000000.seg");
    // Ignore the end of the segment, which holds a copy of its header.
    let written = |bytes: &[u8]| {
        bytes[..bytes.len() - 4096]
            .iter()
            .rposition(|&b| b != 0)
            .unwrap_or(0)
    };
    let length = written(&std::fs::read(&path).unwrap());
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    let content = loop {
        let content = std::fs::read(&path).unwrap();
        if written(&content) > length + 8 {
            break content[..written(&content) + 64].to_vec();
        }
        assert!(std::time::Instant::now() < deadline, "no mark is written");
        tokio::task::yield_now().await;
    };
    drop(log);

    let restore = |bytes: &[u8]| {
        use std::os::unix::fs::FileExt;
        let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
        file.write_all_at(bytes, 0).unwrap();
    };

    let mut log = open().unwrap();
    let whole = log.try_get_log_entries(..).await.unwrap();
    let vote = log.read_vote().await.unwrap();
    assert_eq!(whole.len(), 40);
    drop(log);

    let mut refused = 0;
    for flip in 0..1000usize {
        let mut corrupted = content.clone();
        // Use a prime step so that the flips cover every part of the file.
        let at = flip * 7919 % length;
        corrupted[at] ^= 1 << (flip % 8);
        restore(&corrupted);

        match open() {
            Ok(mut log) => {
                assert_eq!(
                    log.try_get_log_entries(..).await.unwrap(),
                    whole,
                    "flip at {at}"
                );
                assert_eq!(log.read_vote().await.unwrap(), vote, "flip at {at}");
            }
            Err(LogStoreError::Journal(_)) => refused += 1,
            Err(error) => panic!("flip at {at}: {error}"),
        }
    }

    restore(&content);
    open().unwrap();
    assert!(
        refused > 900,
        "{refused} of 1000 refused; padding is of no consequence"
    );
}

/// The expected contents of the log after a sequence of steps.
#[derive(Debug, Default, Clone, PartialEq)]
struct LogContents {
    vote: Option<Vote<u64>>,
    entries: BTreeMap<u64, Entry>,
    purged: Option<LogId<u64>>,
}

#[derive(Debug, Clone)]
enum LogOperation {
    Vote(u64),
    Append(u64, std::ops::RangeInclusive<u64>),
    Truncate(u64),
    Purge(u64),
}

fn sample_log_operations() -> Vec<LogOperation> {
    use LogOperation::*;
    vec![
        Vote(1),
        Append(1, 1..=4),
        Append(1, 5..=5),
        Vote(2),
        Truncate(4),
        Append(2, 4..=9),
        Purge(3),
        Append(2, 10..=14),
        Vote(5),
        Append(5, 15..=22),
        Purge(13),
        Append(5, 23..=23),
        Truncate(22),
        Append(6, 22..=26),
        Purge(20),
        Vote(7),
    ]
}

/// Opens a log on a simulated disk, with segments small enough that purges retire some.
fn open_simulated(disk: &SimDisk) -> Result<LogStore, LogStoreError> {
    LogStore::open_on(
        Arc::new(disk.clone()),
        [1; 16],
        |n| [n as u8; 16],
        1,
        "test",
        4096,
        || (),
    )
}

/// Runs the steps until one fails. Returns the acknowledged state, and the state that the failed step would
/// have produced.
async fn run_steps(disk: &SimDisk) -> (LogContents, LogContents) {
    use openraft::storage::RaftLogStorageExt;
    let mut acknowledged = LogContents::default();
    let Ok(mut log) = open_simulated(disk) else {
        return (acknowledged.clone(), acknowledged);
    };

    for step in sample_log_operations() {
        let mut next = acknowledged.clone();
        let done = match step {
            LogOperation::Vote(term) => {
                next.vote = Some(Vote::new(term, 2));
                log.save_vote(&Vote::new(term, 2)).await.is_ok()
            }
            LogOperation::Append(term, range) => {
                let entries: Vec<Entry> = range
                    .map(|i| log_entry_of_size(term, i, 100 + i as usize * 31))
                    .collect();
                next.entries
                    .extend(entries.iter().map(|e| (e.log_id.index, e.clone())));
                log.blocking_append(entries).await.is_ok()
            }
            LogOperation::Truncate(from) => {
                next.entries.split_off(&from);
                log.truncate(acknowledged.entries[&from].log_id)
                    .await
                    .is_ok()
            }
            LogOperation::Purge(up_to) => {
                let last = acknowledged.entries[&up_to].log_id;
                next.entries = next.entries.split_off(&(up_to + 1));
                next.purged = Some(last);
                log.purge(last).await.is_ok()
            }
        };

        if !done {
            return (acknowledged, next);
        }
        acknowledged = next;
    }

    (acknowledged.clone(), acknowledged)
}

async fn read_contents(log: &mut LogStore) -> LogContents {
    let entries = log.try_get_log_entries(..).await.unwrap();
    let entries = entries.into_iter().map(|e| (e.log_id.index, e)).collect();
    LogContents {
        vote: log.read_vote().await.unwrap(),
        entries,
        purged: log.last_purged_log_id(),
    }
}

/// Asserts that the log holds everything acknowledged, plus at most all or part of the failed step.
fn assert_recovered(
    acknowledged: &LogContents,
    next: &LogContents,
    recovered: &LogContents,
    context: &str,
) {
    assert!(
        [acknowledged.vote, next.vote].contains(&recovered.vote),
        "{context}: {:?}",
        recovered.vote
    );
    assert!(
        [acknowledged.purged, next.purged].contains(&recovered.purged),
        "{context}: {:?}",
        recovered.purged
    );

    for (index, entry) in &acknowledged.entries {
        match recovered.entries.get(index) {
            Some(found) => assert!(
                found == entry || next.entries.get(index) == Some(found),
                "{context}"
            ),
            None => assert!(
                !next.entries.contains_key(index),
                "{context}: entry {index} is lost"
            ),
        }
    }

    let known = |(index, entry): (&u64, &Entry)| {
        acknowledged.entries.get(index) == Some(entry) || next.entries.get(index) == Some(entry)
    };
    assert!(
        recovered.entries.iter().all(known),
        "{context}: {:?}",
        recovered.entries.keys()
    );

    let indices: Vec<u64> = recovered.entries.keys().copied().collect();
    assert!(
        indices.windows(2).all(|w| w[0] + 1 == w[1]),
        "{context}: a hole in {indices:?}"
    );
}

/// Runs votes, appends, truncations and segment-retiring purges with a power cut at each disk operation in
/// turn. Everything acknowledged must survive, and the only other change allowed is all or part of the
/// interrupted step.
#[tokio::test]
async fn acknowledged_writes_survive_any_power_cut() {
    let whole = SimDisk::new();
    let (acknowledged, _) = run_steps(&whole).await;
    assert_eq!(
        (acknowledged.entries.len(), acknowledged.vote),
        (6, Some(Vote::new(7, 2))),
        "the history ends"
    );
    assert!(
        open_simulated(&whole).unwrap().journal.segments()[0] > 0,
        "segments are retired"
    );

    for at in 1..=whole.operations() + 2 {
        for how in [Crash::Drop, Crash::Tear, Crash::Reorder] {
            let disk = SimDisk::new();
            disk.fail_at(at, Fault::PowerCut);
            let (acknowledged, next) = run_steps(&disk).await;

            let after = disk.crash(how, at);
            let context = format!("power cut at {at}, {how:?}");
            let mut log = open_simulated(&after).unwrap_or_else(|e| panic!("{context}: {e}"));
            let recovered = read_contents(&mut log).await;
            assert_recovered(&acknowledged, &next, &recovered, &context);

            drop(log);
            assert_eq!(
                read_contents(&mut open_simulated(&after).unwrap()).await,
                recovered,
                "{context}: idempotent"
            );
        }
    }
}

/// After a failed sync the log rejects all further writes, and the next process does not trust data that
/// never reached the disk.
#[tokio::test]
async fn failed_sync_stops_writes_and_unsynced_data_is_not_trusted() {
    let whole = SimDisk::new();
    run_steps(&whole).await;
    for at in 1..=whole.operations() {
        let disk = SimDisk::new();
        disk.fail_at(at, Fault::IoError);
        let (acknowledged, next) = run_steps(&disk).await;

        let after = disk.killed();
        let mut log = open_simulated(&after).unwrap_or_else(|e| panic!("error at {at}: {e}"));
        let recovered = read_contents(&mut log).await;
        assert_recovered(&acknowledged, &next, &recovered, &format!("error at {at}"));

        drop(log);
        let later =
            read_contents(&mut open_simulated(&after.crash(Crash::Drop, at)).unwrap()).await;
        assert_eq!(later, recovered, "error at {at}: believed and gone");
    }
}

/// A restarted leader must win a new election. Otherwise openraft would resume the old term, and
/// reads could be served from a lagging state database.
#[tokio::test]
async fn restarted_leader_steps_down() {
    let folder = tempfile::tempdir().unwrap();
    let open = |id| LogStore::open(folder.path(), [1; 16], id, "test").unwrap();
    open(1).save_vote(&Vote::new_committed(5, 1)).await.unwrap();

    assert_eq!(
        open(1).read_vote().await.unwrap(),
        Some(Vote::new(5, 1)),
        "its own leadership has ended"
    );
    assert_eq!(
        open(2).read_vote().await.unwrap(),
        Some(Vote::new_committed(5, 1)),
        "another's has not"
    );
}

#[tokio::test]
async fn non_consecutive_append_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let (_published, seen) = watch::channel(Some(0));
    let mut log = LogStore::open(folder.path(), [1; 16], 1, "test")
        .unwrap()
        .require_snapshot_before_purge(seen);
    append(
        &mut log,
        (5..=6).map(|i| log_entry_of_size(1, i, 10)).collect(),
    )
    .await;

    use openraft::storage::RaftLogStorageExt;
    for at in [4, 6, 8] {
        let refused = log
            .blocking_append(vec![log_entry_of_size(1, at, 10)])
            .await;
        assert!(refused.is_err(), "entry {at} behind entry 6");
    }

    append(&mut log, vec![log_entry_of_size(1, 7, 10)]).await;
    assert_eq!(
        (
            log.last_index(),
            log.try_get_log_entries(..).await.unwrap().len()
        ),
        (7, 3)
    );
}

/// A snapshot that is being received covers the log only once it is durable. A crash before that leaves the
/// log intact.
#[tokio::test]
async fn purge_waits_for_durable_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let (published, seen) = watch::channel(Some(0));
    let open = || LogStore::open(folder.path(), [1; 16], 1, "test").unwrap();
    let mut log = open().require_snapshot_before_purge(seen);
    append(
        &mut log,
        (1..=9).map(|i| log_entry_of_size(1, i, 10)).collect(),
    )
    .await;

    let mut purging = log.clone();
    let purge = tokio::spawn(async move {
        purging
            .purge(log_entry_of_size(1, 8, 0).log_id)
            .await
            .is_ok()
    });
    published.send_replace(Some(7));
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(!purge.is_finished() && log.last_purged_log_id().is_none());
    assert_eq!(
        open_copy(folder.path()).last_purged_log_id(),
        None,
        "a kill here leaves all of the log"
    );

    published.send_replace(Some(8));
    assert!(purge.await.unwrap());
    assert_eq!(
        log.last_purged_log_id(),
        Some(log_entry_of_size(1, 8, 0).log_id)
    );

    // If the state machine has failed, the purge fails instead of hanging.
    let mut purging = log.clone();
    let purge = tokio::spawn(async move {
        purging
            .purge(log_entry_of_size(1, 9, 0).log_id)
            .await
            .is_ok()
    });
    published.send_replace(None);
    assert!(!purge.await.unwrap());
}

/// Opens a copy of the log as a crash at this moment would leave it.
fn open_copy(folder: &Path) -> LogStore {
    let copy = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir(folder).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    LogStore::open(copy.path(), [1; 16], 1, "test").unwrap()
}

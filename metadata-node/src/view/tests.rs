//! Crash tests for installing a snapshot from the leader. After each step, the data directory is copied as a
//! crash would leave it, and the copy is opened.

use std::collections::BTreeMap;
use std::fs::{self, File};

use bytes::Bytes;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use openraft::{CommittedLeaderId, EntryPayload, LogId};
use wmall_proto::identity::User;
use wmall_proto::{NodeName, codec};
use wmall_state::Entry;
use wmall_state::command::{Batch, Command, Envelope};

use super::*;
use crate::raft::position::log_id_from_openraft;
use crate::types::TypeConfig;

const TEST_CLUSTER_ID: [u8; 16] = [1; 16];
/// Index of the member's last entry. `INSTALLED_SNAPSHOT_INDEX` is the index of the leader's snapshot.
const OWN_LAST_INDEX: u64 = 10;
const INSTALLED_SNAPSHOT_INDEX: u64 = 30;

type KeyValuePairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// Builds an entry that adds a hundred keys, so that loading a snapshot takes several batches.
fn entry_adding_many_keys(index: u64) -> (LogId<u64>, Bytes) {
    let item = |n: u64| {
        let name = NodeName::new(format!("user-{}", index * 100 + n)).unwrap();
        let command = Command::SetScopes(User {
            name,
            scopes: vec!["b:read".parse().unwrap()],
        });
        Envelope {
            request: None,
            by: None,
            command,
        }
    };

    let batch = Batch {
        now_ms: index,
        items: (0..100).map(item).collect(),
    };
    (
        LogId::new(CommittedLeaderId::new(1, 1), index),
        codec::encode(&batch).into(),
    )
}

fn apply(state: &State, up_to: u64) {
    for (id, bytes) in (1..=up_to).map(entry_adding_many_keys) {
        state
            .apply(vec![(log_id_from_openraft(&id), Entry::Commands(bytes))])
            .unwrap();
    }
}

fn dump_key_value_pairs(state: &State) -> KeyValuePairs {
    let mut pairs = KeyValuePairs::new();
    let each = |key: &[u8], value: &[u8]| {
        pairs.insert(key.to_vec(), value.to_vec());
        Ok(())
    };
    state.dump(each).unwrap();
    pairs
}

fn open_log_and_snapshots(folder: &Path) -> (LogStore, SnapshotFolder) {
    let log = LogStore::open(&folder.join("raft"), TEST_CLUSTER_ID, 1, "test").unwrap();
    (
        log,
        SnapshotFolder::open(&folder.join("snapshots"), TEST_CLUSTER_ID).unwrap(),
    )
}

fn copy_directory_recursively(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        let to = to.join(file.file_name());
        match file.file_type().unwrap().is_dir() {
            true => copy_directory_recursively(&file.path(), &to),
            false => drop(fs::copy(file.path(), to).unwrap()),
        }
    }
}

/// The expected state before and after the snapshot is installed.
struct ExpectedStates {
    before: KeyValuePairs,
    after: KeyValuePairs,
}

impl ExpectedStates {
    /// Opens a copy of the data directory and asserts that its state is at `index`. With `suspect`, first
    /// adds the marker file that exists while a new state database is being swapped in.
    fn check(&self, step: &str, folder: &Path, suspect: bool, index: u64) {
        let image = tempfile::tempdir().unwrap();
        copy_directory_recursively(folder, image.path());
        if suspect {
            fs::write(image.path().join("view.suspect"), b"").unwrap();
        }

        let (log, snapshots) = open_log_and_snapshots(image.path());
        let state = open(image.path(), &log, &snapshots).unwrap_or_else(|e| panic!("{step}: {e}"));
        assert_eq!(
            state.applied().log_id.map(|id| id.index),
            Some(index),
            "{step}"
        );

        let expected = if index == OWN_LAST_INDEX {
            &self.before
        } else {
            &self.after
        };
        assert!(
            dump_key_value_pairs(&state) == *expected,
            "{step}: neither that of the snapshot nor of before"
        );

        let left = fs::read_dir(image.path().join("snapshots")).unwrap();
        let left = left.filter(|file| {
            file.as_ref()
                .unwrap()
                .path()
                .extension()
                .is_some_and(|e| e == "new")
        });
        assert_eq!(left.count(), 0, "{step}: half a file stays");
    }
}

#[tokio::test]
async fn member_restarts_after_crash_during_install() {
    let leader = tempfile::tempdir().unwrap();
    let member = tempfile::tempdir().unwrap();

    // Create the leader's snapshot.
    let (log, snapshots) = open_log_and_snapshots(leader.path());
    let state = open(leader.path(), &log, &snapshots).unwrap();
    apply(&state, INSTALLED_SNAPSHOT_INDEX);
    let (meta, _) = snapshots.save(&state).unwrap();
    let sent = fs::read(snapshots.folder().join(&meta.snapshot_id)).unwrap();
    let after = dump_key_value_pairs(&state);

    // Create the lagging member.
    let folder = member.path();
    let (mut log, snapshots) = open_log_and_snapshots(folder);
    let entries = (1..=OWN_LAST_INDEX)
        .map(entry_adding_many_keys)
        .map(|(log_id, bytes)| openraft::Entry::<TypeConfig> {
            log_id,
            payload: EntryPayload::Normal(bytes),
        });
    log.blocking_append(entries.collect::<Vec<_>>())
        .await
        .unwrap();
    let state = open(folder, &log, &snapshots).unwrap();
    apply(&state, OWN_LAST_INDEX);
    state.flush();
    let expected = ExpectedStates {
        before: dump_key_value_pairs(&state),
        after,
    };
    expected.check("nothing has come", folder, false, OWN_LAST_INDEX);

    fs::write(snapshots.incoming_snapshot_path(), &sent[..sent.len() / 2]).unwrap();
    expected.check("half of it is received", folder, false, OWN_LAST_INDEX);

    fs::write(snapshots.incoming_snapshot_path(), &sent).unwrap();
    fs::write(snapshots.folder().join("accepting.new"), &sent).unwrap();
    expected.check(
        "it is copied and has no name",
        folder,
        false,
        OWN_LAST_INDEX,
    );

    let path = snapshots
        .publish_received_snapshot(&mut File::open(snapshots.incoming_snapshot_path()).unwrap())
        .unwrap();
    expected.check("it has its name", folder, false, OWN_LAST_INDEX);

    // Load the snapshot as `SnapshotFolder::restore` does, with a check partway through.
    let mut count = 0;
    let loading = expected.after.clone().into_iter().map(|pair| {
        count += 1;
        if count == 2500 {
            expected.check("a part of it is loaded", folder, false, OWN_LAST_INDEX);
        }
        Ok(pair)
    });
    state.load(loading).unwrap();
    assert!(count > 2500, "{count} pairs");
    expected.check("it is loaded", folder, false, INSTALLED_SNAPSHOT_INDEX);
    expected.check(
        "it is being swapped in",
        folder,
        true,
        INSTALLED_SNAPSHOT_INDEX,
    );

    log.purge(entry_adding_many_keys(INSTALLED_SNAPSHOT_INDEX).0)
        .await
        .unwrap();
    expected.check("the log is purged", folder, false, INSTALLED_SNAPSHOT_INDEX);
    expected.check(
        "the log is purged, and the view is not trusted",
        folder,
        true,
        INSTALLED_SNAPSHOT_INDEX,
    );

    // The only case that prevents a start: the log is purged and no snapshot covers the purged entries.
    fs::remove_file(path).unwrap();
    let image = tempfile::tempdir().unwrap();
    copy_directory_recursively(folder, image.path());
    fs::write(image.path().join("view.suspect"), b"").unwrap();
    let (log, snapshots) = open_log_and_snapshots(image.path());
    assert!(matches!(
        open(image.path(), &log, &snapshots),
        Err(ViewError::Gap {
            purged: INSTALLED_SNAPSHOT_INDEX
        })
    ));
}

/// The log is purged as soon as the snapshot is durable, which may be before the snapshot is loaded into the
/// state database.
#[tokio::test]
async fn database_behind_log_is_rebuilt_from_snapshot() {
    let leader = tempfile::tempdir().unwrap();
    let member = tempfile::tempdir().unwrap();
    let (log, snapshots) = open_log_and_snapshots(leader.path());
    let state = open(leader.path(), &log, &snapshots).unwrap();
    apply(&state, INSTALLED_SNAPSHOT_INDEX);
    let (meta, _) = snapshots.save(&state).unwrap();
    let sent = snapshots.folder().join(&meta.snapshot_id);

    let (mut log, snapshots) = open_log_and_snapshots(member.path());
    let own = open(member.path(), &log, &snapshots).unwrap();
    apply(&own, OWN_LAST_INDEX);
    own.flush();

    snapshots
        .publish_received_snapshot(&mut File::open(sent).unwrap())
        .unwrap();
    log.purge(entry_adding_many_keys(INSTALLED_SNAPSHOT_INDEX).0)
        .await
        .unwrap();

    let expected = ExpectedStates {
        before: dump_key_value_pairs(&own),
        after: dump_key_value_pairs(&state),
    };
    expected.check(
        "it has its name and the log is purged",
        member.path(),
        false,
        INSTALLED_SNAPSHOT_INDEX,
    );
}

#[test]
fn commit_feed_persists_outside_snapshots() {
    let directory = tempfile::tempdir().unwrap();
    let (log, snapshots) = open_log_and_snapshots(directory.path());
    let state = open(directory.path(), &log, &snapshots).unwrap();
    apply(&state, OWN_LAST_INDEX);
    assert!(dump_key_value_pairs(&state).keys().all(|key| key[0] != 0));

    let (epoch, _) = state.feed((0, 0), &[]);
    state.flush();
    drop(state);

    let (_, page) = open(directory.path(), &log, &snapshots)
        .unwrap()
        .feed((epoch, OWN_LAST_INDEX - 1), &[]);
    assert_eq!(
        page,
        wmall_proto::feed::FeedPage::Items {
            position: OWN_LAST_INDEX,
            items: Vec::new(),
            more: false
        }
    );
}

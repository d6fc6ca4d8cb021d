//! Tests of truncated and corrupted snapshot files, and a measurement of how much a snapshot delays applying.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::time::Instant;

use wmall_kv::MemoryStore;
use wmall_proto::identity::User;
use wmall_proto::{NodeName, codec};
use wmall_state::command::{Batch, Command, Envelope};
use wmall_state::{Entry, LogId};

use super::*;

/// Number of users that each entry adds.
const USERS_PER_ENTRY: u64 = 64;

/// Applies an entry that adds users.
fn apply_entry_adding_users(state: &State, index: u64) {
    let item = |n: u64| {
        let name = NodeName::new(format!("user-{}", index * USERS_PER_ENTRY + n)).unwrap();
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
        items: (0..USERS_PER_ENTRY).map(item).collect(),
    };
    let entry = Entry::Commands(codec::encode(&batch).into());
    state.apply(vec![(LogId::new(1, 1, index), entry)]).unwrap();
}

fn dump_key_value_pairs(state: &State) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut pairs = BTreeMap::new();
    let each = |key: &[u8], value: &[u8]| {
        pairs.insert(key.to_vec(), value.to_vec());
        Ok(())
    };
    state.dump(each).unwrap();
    pairs
}

/// Returns a directory with two snapshots, the state as of the second, and the metadata of both.
fn directory_with_two_snapshots() -> (tempfile::TempDir, State, RaftSnapshotMeta, RaftSnapshotMeta)
{
    let folder = tempfile::tempdir().unwrap();
    let state = State::open(Box::<MemoryStore>::default()).unwrap();
    let snapshots = SnapshotFolder::open(folder.path(), [7; 16]).unwrap();

    (1..=4).for_each(|index| apply_entry_adding_users(&state, index));
    let (first, _) = snapshots.save(&state).unwrap();
    (5..=8).for_each(|index| apply_entry_adding_users(&state, index));
    let (second, _) = snapshots.save(&state).unwrap();
    (folder, state, first, second)
}

#[test]
fn truncated_snapshot_is_skipped() {
    let (folder, state, first, second) = directory_with_two_snapshots();
    let expected = dump_key_value_pairs(&state);
    let path = folder.path().join(&second.snapshot_id);
    let whole = fs::read(&path).unwrap();

    // Simulate a truncated file under the final name, which the write order should rule out, and one under
    // the temporary name, which a crash can leave.
    for cut in (0..whole.len()).step_by(97).chain([whole.len() - 1]) {
        fs::write(&path, &whole[..cut]).unwrap();
        fs::write(folder.path().join("building.new"), &whole[..cut]).unwrap();

        let again = SnapshotFolder::open(folder.path(), [7; 16]).unwrap();
        let (meta, _) = again.newest().unwrap().unwrap();
        assert_eq!(
            meta.last_log_id, first.last_log_id,
            "cut at {cut}: the one before counts"
        );
        assert!(!folder.path().join("building.new").exists());
    }

    fs::write(&path, &whole).unwrap();
    let again = SnapshotFolder::open(folder.path(), [7; 16]).unwrap();
    let (meta, newest) = again.newest().unwrap().unwrap();
    assert_eq!(meta.last_log_id, second.last_log_id);

    let restored = State::open(Box::new(MemoryStore::default())).unwrap();
    again.restore(&newest, &restored).unwrap();
    assert!(dump_key_value_pairs(&restored) == expected);
}

/// Flips a thousand single bits, one at a time. The snapshot must be skipped in favour of the previous one,
/// and must fail verification.
#[test]
fn snapshot_with_flipped_bit_is_rejected() {
    let (folder, _, first, second) = directory_with_two_snapshots();
    let path = folder.path().join(&second.snapshot_id);
    let mut content = fs::read(&path).unwrap();

    for flip in 0..1000 {
        let at = flip * 7919 % content.len();
        content[at] ^= 1 << (flip % 8);
        fs::write(&path, &content).unwrap();

        let again = SnapshotFolder::open(folder.path(), [7; 16]).unwrap();
        let (meta, _) = again.newest().unwrap().unwrap();
        assert_eq!(meta.last_log_id, first.last_log_id, "flip at {at}");
        assert!(SnapshotFolder::summary(&path).is_err(), "flip at {at}");

        content[at] ^= 1 << (flip % 8);
    }
}

/// Measures apply latency during a dump of `WMALL_USERS` users, and the time to load the dump, on the
/// production storage engine. Run with `cargo test --lib applying_beside --
/// --ignored --nocapture`.
#[test]
#[ignore = "manual: a measurement"]
fn manual_applying_beside_a_dump_of_many_users() {
    let users: u64 = std::env::var("WMALL_USERS").map_or(1_000_000, |n| n.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let store = |name| crate::view::create_empty(&folder.path().join(name)).unwrap();
    let state = State::open(store("view")).unwrap();
    let put = |index: u64| {
        let begun = Instant::now();
        apply_entry_adding_users(&state, index);
        begun.elapsed()
    };

    let begun = Instant::now();
    let entries = users / USERS_PER_ENTRY;
    let mut alone: Vec<Duration> = (1..=entries).map(put).collect();
    println!(
        "{} users in {:?}",
        entries * USERS_PER_ENTRY,
        begun.elapsed()
    );

    let snapshots = SnapshotFolder::open(&folder.path().join("snapshots"), [1; 16]).unwrap();
    let path = folder.path().join("dump");
    let index = AtomicU64::new(entries + 1);
    let (mut beside, took) = std::thread::scope(|scope| {
        let dump = scope.spawn(|| {
            let begun = Instant::now();
            snapshots.write(&state, &path).unwrap();
            begun.elapsed()
        });
        let mut beside = Vec::new();
        while !dump.is_finished() {
            beside.push(put(index.fetch_add(1, Ordering::Relaxed)));
        }
        (beside, dump.join().unwrap())
    });

    let percentiles = |latencies: &mut Vec<Duration>| {
        latencies.sort_unstable();
        let p50 = latencies[latencies.len() / 2];
        let p99 = latencies[latencies.len() * 99 / 100];
        format!(
            "p50 {p50:?}, p99 {p99:?}, longest {:?}",
            latencies[latencies.len() - 1]
        )
    };
    println!(
        "an entry of {USERS_PER_ENTRY} users alone: {}",
        percentiles(&mut alone)
    );
    println!(
        "{} entries beside a dump of {took:?}: {}",
        beside.len(),
        percentiles(&mut beside)
    );

    let copy = State::open(store("copy")).unwrap();
    let begun = Instant::now();
    snapshots.restore(&path, &copy).unwrap();
    println!("loaded in {:?}", begun.elapsed());
}

//! Benchmarks page updates in a large state, with 10,000 keys changing per checkpoint.
//!
//! `WMALL_LEAVES=n` sets the size of the state.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use wmall_chain::UpperTriePageCache;
use wmall_kv::{Changes, Store};
use wmall_ledger::{Key, PageId, Pages, StateError, Writes, encode, update};
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};

use crate::memory;
use crate::report::{Report, bytes_to_mib};
use crate::setup::Setup;
use crate::size::{env_or, sized};

/// Keys changed per round.
const CHANGES_PER_ROUND: u64 = 10_000;
/// Keys per batch when the state is first filled.
const FILL_BATCH_KEYS: usize = 100_000;
const VALUE_BYTES: usize = 48;

/// State pages in the same storage engine that validators use.
struct DiskPages(Buffered<LsmStore>);

impl Pages for DiskPages {
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError> {
        self.0
            .get(&encode(id))
            .map_err(|e| StateError(e.to_string()))
    }
}

/// Reads the pages of the state tree as a validator does: pages near the root come from a cache,
/// and the rest from disk.
struct CachedPages<'a>(&'a UpperTriePageCache, &'a DiskPages);

impl Pages for CachedPages<'_> {
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError> {
        self.0.page(id, self.1)
    }
}

/// A function that maps a number to a key.
type KeyGenerator = fn(u64) -> Key;

/// Returns a uniformly distributed key.
pub(crate) fn uniform_state_key(n: u64) -> Key {
    *blake3::hash(&n.to_le_bytes()).as_bytes()
}

/// Returns the `n`th key of a state in which every account holds one asset. Each account then has
/// two keys, for its record and its balance, and both start with the same 16 bytes.
fn key_of_account(n: u64) -> Key {
    let mut key = uniform_state_key(n / 2);
    if n.is_multiple_of(2) {
        key[16..].fill(0);
    }
    key
}

/// Returns all keys of a state, sorted so that filling it writes each page once.
fn sorted_state_keys(leaves: u64, key: KeyGenerator) -> Vec<Key> {
    let mut all: Vec<Key> = (0..leaves).map(key).collect();
    all.sort_unstable();
    all
}

/// Returns the number of measured rounds. A large state gets more, so that several compactions occur during
/// the run.
fn measured_round_count(leaves: u64) -> u64 {
    (3 * leaves / 10 / CHANGES_PER_ROUND).clamp(100, 600)
}

/// Returns the keys that change in a round. Both keys of an account change together.
fn keys_changed_in_round(round: u64, leaves: u64, key: KeyGenerator) -> impl Iterator<Item = Key> {
    (0..CHANGES_PER_ROUND).map(move |n| key((n / 2 * 2 * 7919 + round * 104_728 + n % 2) % leaves))
}

/// Measured cost of state updates.
pub(crate) struct UpdateCost {
    /// Microseconds per changed key.
    pub(crate) micros: f64,
    /// Bytes of changed pages per changed key.
    pub(crate) bytes: f64,
    /// Bytes written to files per changed key, including compaction.
    pub(crate) written: f64,
    /// Resident memory of the process after the last change, in bytes.
    pub(crate) memory: u64,
    /// Time to reopen the database and read the state root.
    pub(crate) restart: Duration,
}

/// Returns the number of bytes that this process has written so far.
fn process_written_bytes() -> Result<f64> {
    let io = std::fs::read_to_string("/proc/self/io")?;
    Ok(io
        .lines()
        .find_map(|line| line.strip_prefix("wchar: "))
        .context("/proc/self/io has no wchar line")?
        .parse()?)
}

/// Fills a state with `leaves` keys, and measures updates of it.
pub(crate) fn measure_updates(
    directory: &Path,
    leaves: u64,
    key: KeyGenerator,
) -> Result<UpdateCost> {
    let disk = DiskPages(Buffered::write_back(LsmStore::create_anew(directory)?));
    let upper = UpperTriePageCache::default();
    let change = |keys: &mut dyn Iterator<Item = Key>, value: u8| -> Result<usize> {
        let writes: Writes = keys
            .map(|key| (key, Some(vec![value; VALUE_BYTES])))
            .collect();
        let pages = update(&CachedPages(&upper, &disk), &writes)?.pages;
        upper.update_cached_pages(&pages);
        let bytes = pages.values().flatten().map(Vec::len).sum();
        let changes: Changes = pages
            .into_iter()
            .map(|(id, page)| (encode(&id), page))
            .collect();
        disk.0.apply_owned(changes)?;
        Ok(bytes)
    };

    for some in sorted_state_keys(leaves, key).chunks(FILL_BATCH_KEYS) {
        change(&mut some.iter().copied(), 0)?;
    }
    disk.0.flush();

    let started = Instant::now();
    let written_before = process_written_bytes()?;
    let mut bytes = 0;
    for round in 0..measured_round_count(leaves) {
        bytes += change(
            &mut keys_changed_in_round(round, leaves, key),
            (round % 255) as u8 + 1,
        )?;
    }
    let memory = memory::resident_bytes(std::process::id())?;

    // Flush, so that the measured interval both starts and ends with all pages on disk.
    disk.0.flush();
    let count = (CHANGES_PER_ROUND * measured_round_count(leaves)) as f64;
    let micros = started.elapsed().as_secs_f64() * 1e6 / count;
    let written = (process_written_bytes()? - written_before) / count;

    let root = update(&disk, &Writes::new())?.root;
    drop(disk);
    let started = Instant::now();
    let disk = DiskPages(Buffered::write_back(LsmStore::open(directory)?));
    ensure!(
        update(&disk, &Writes::new())?.root == root,
        "the state root changed after a restart"
    );

    Ok(UpdateCost {
        micros,
        bytes: bytes as f64 / count,
        written,
        memory,
        restart: started.elapsed(),
    })
}

/// Measures an in-memory Jellyfish Merkle tree (the `jmt` crate) with the same keys and hash function.
/// Returns microseconds per changed key.
fn measure_jellyfish_tree(leaves: u64) -> Result<f64> {
    use std::collections::BTreeMap;

    use jmt::mock::MockTreeStore;
    use jmt::{JellyfishMerkleTree, KeyHash, SimpleHasher};

    struct Blake3(blake3::Hasher);

    impl SimpleHasher for Blake3 {
        fn new() -> Self {
            Self(blake3::Hasher::new())
        }

        fn update(&mut self, data: &[u8]) {
            self.0.update(data);
        }

        fn finalize(self) -> [u8; 32] {
            *self.0.finalize().as_bytes()
        }
    }

    let store = MockTreeStore::default();
    let tree = JellyfishMerkleTree::<'_, _, Blake3>::new(&store);
    let mut version = 0;
    let mut change = |keys: &mut dyn Iterator<Item = Key>| -> Result<()> {
        let values: BTreeMap<Key, Option<Vec<u8>>> = keys
            .map(|key| (key, Some(vec![version as u8; VALUE_BYTES])))
            .collect();
        let values = values.into_iter().map(|(key, value)| (KeyHash(key), value));
        let (_, batch) = tree.put_value_set(values, version)?;
        store.write_tree_update_batch(batch)?;
        store.purge_stale_nodes(version)?;
        version += 1;
        Ok(())
    };

    for some in sorted_state_keys(leaves, uniform_state_key).chunks(FILL_BATCH_KEYS) {
        change(&mut some.iter().copied())?;
    }

    let started = Instant::now();
    for round in 0..measured_round_count(leaves) {
        change(&mut keys_changed_in_round(round, leaves, uniform_state_key))?;
    }
    Ok(started.elapsed().as_secs_f64() * 1e6
        / (CHANGES_PER_ROUND * measured_round_count(leaves)) as f64)
}

/// Runs the `state` benchmark.
pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    let directory = &setup.directory;
    let leaves = env_or("WMALL_LEAVES", sized(1_000_000, 50_000));
    let UpdateCost {
        micros,
        bytes,
        written,
        memory,
        restart,
    } = measure_updates(&directory.join("state"), leaves, uniform_state_key)?;
    let of_account = measure_updates(&directory.join("accounts"), leaves, key_of_account)?.micros;

    let what = format!("time per changed key, {leaves} keys, 10,000 changes per checkpoint");
    report.add_row_with_maximum(&what, micros, 8.0, "µs");
    report.add_row_with_maximum("same, for accounts with one asset", of_account, 8.0, "µs");
    report.add_row_without_target(
        "same, bytes of changed pages per key",
        &format!("{bytes:.0} B"),
        &format!("{written:.0} B written"),
    );
    report.add_row_without_target(
        "same, memory",
        &format!("{:.0} MiB", bytes_to_mib(memory)),
        "",
    );
    report.add_row_without_target(
        "time to reopen the state",
        &format!("{:.1} ms", restart.as_secs_f64() * 1e3),
        "",
    );

    // The Jellyfish tree is held entirely in memory, and a larger one would not fit.
    if leaves <= 10_000_000 {
        let other = measure_jellyfish_tree(leaves)?;
        let what = "time per changed key, compared with an in-memory Jellyfish Merkle tree";
        report.add_comparison_row(
            what,
            format!("{micros:.1} µs"),
            format!("{other:.1} µs"),
            other / micros,
            2.0,
        );
    }
    Ok(())
}

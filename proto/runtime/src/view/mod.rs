//! Views: ordered key-value databases that can always be rebuilt from a durable log, such as the state
//! database of a metadata node or validator, and the index of a data node's disk.
//!
//! Two engines implement the same narrow interface, and both are written in large batches (`buffered.rs`):
//! lsm-tree for the databases of nodes (`lsm_store.rs`), and sled for indexes that are cheap to rebuild
//! (`sled_store.rs`). The latest writes may be lost in a crash, so no acknowledgement relies on a view. Every batch
//! records its log position, and the owner replays the log from there. A view that cannot be trusted is moved aside
//! and rebuilt (`trust.rs`).

mod buffered;
mod lookup;
mod lsm_store;
mod merger;
mod sled_store;
mod trust;

pub use buffered::Buffered;
#[doc(hidden)]
pub use lsm_store::LsmLimits;
pub use lsm_store::LsmStore;
pub use sled_store::SledStore;
pub use trust::OnDisk;

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use wmall_kv::{Changes, MemoryStore, Pair, Store};

    fn assert_store_conforms(store: &dyn Store) {
        let mut changes = Changes::new();
        for key in ["a1", "a2", "a3", "b1"] {
            changes.insert(key.into(), Some(format!("v-{key}").into()));
        }
        store.apply(&changes).unwrap();
        assert_eq!(store.get(b"a2").unwrap().unwrap(), b"v-a2");

        let keys = |pairs: Vec<Pair>| -> Vec<String> {
            pairs
                .into_iter()
                .map(|(k, _)| String::from_utf8(k).unwrap())
                .collect()
        };
        assert_eq!(
            keys(store.scan(b"a", None, 10).unwrap()),
            ["a1", "a2", "a3"]
        );
        assert_eq!(keys(store.scan(b"a", Some(b"a1"), 1).unwrap()), ["a2"]);
        assert_eq!(keys(store.scan(b"b", Some(b"a9"), 10).unwrap()), ["b1"]);

        // Each key-value pair is six bytes long.
        let within =
            |after: &[u8], bounds| keys(store.scan_within(b"a", Some(after), bounds).unwrap());
        assert_eq!(within(b"a0", (10, 6)), ["a1"]);
        assert_eq!(within(b"a0", (10, 7)), ["a1", "a2"]);
        assert_eq!(within(b"a0", (1, 7)), ["a1"]);
        assert_eq!(within(b"a2", (10, 1)), ["a3"], "one at the least");
        assert!(within(b"a3", (10, 1)).is_empty());

        store
            .apply(&Changes::from([(b"a2".to_vec(), None)]))
            .unwrap();
        assert_eq!(store.get(b"a2").unwrap(), None);

        let beside = store.beside().unwrap();
        beside
            .apply(&Changes::from([(b"c1".to_vec(), Some(b"new".to_vec()))]))
            .unwrap();
        assert_eq!(store.get(b"c1").unwrap(), None, "not yet");
        assert_eq!(store.get(b"a1").unwrap().unwrap(), b"v-a1");
        drop(beside);

        // A new staging store starts empty, even if the previous one was filled and never swapped
        // in.
        let beside = store.beside().unwrap();
        assert!(beside.scan(b"", None, 10).unwrap().is_empty());
        beside
            .apply(&Changes::from([(b"d1".to_vec(), Some(b"new".to_vec()))]))
            .unwrap();
        beside.flush();
        drop(beside);

        store.swap_in().unwrap();
        store.tidy();
        assert_eq!(keys(store.scan(b"", None, 10).unwrap()), ["d1"]);

        store
            .apply(&Changes::from([(b"d2".to_vec(), Some(b"newer".to_vec()))]))
            .unwrap();
        store.flush();
        assert_eq!(keys(store.scan(b"", None, 10).unwrap()), ["d1", "d2"]);

        store.clear().unwrap();
        assert!(store.scan(b"", None, 10).unwrap().is_empty());
    }

    #[test]
    fn swap_survives_restart() {
        swap_and_restart::<SledStore>();
        swap_and_restart::<LsmStore>();
    }

    fn swap_and_restart<S: OnDisk>() {
        let directory = tempfile::tempdir().unwrap();
        let view = directory.path().join("view");
        let put = |store: &dyn Store, key: &str| {
            store
                .apply(&Changes::from([(key.into(), Some(b"v".to_vec()))]))
                .unwrap();
        };
        let keys = |store: &dyn Store| -> Vec<Vec<u8>> {
            store
                .scan(b"", None, 10)
                .unwrap()
                .into_iter()
                .map(|(key, _)| key)
                .collect()
        };

        for round in 0..3 {
            let store = match round {
                0 => S::create_anew(&view).unwrap(),
                _ => S::open_trusted(&view).unwrap(),
            };
            let store = Buffered::new(store);
            put(&store, "before");

            let beside = store.beside().unwrap();
            put(&*beside, &format!("round-{round}"));
            drop(beside);
            store.swap_in().unwrap();
            store.tidy();
            put(&store, "after");
            drop(store);

            let again = S::open_trusted(&view).unwrap();
            assert_eq!(
                keys(&again),
                [b"after".to_vec(), format!("round-{round}").into_bytes()]
            );
        }
    }

    #[test]
    fn only_uncopied_lsm_tree_is_trusted_after_reboot() {
        let directory = tempfile::tempdir().unwrap();
        let [lsm, sled, copy] = ["lsm", "sled", "copy"].map(|name| directory.path().join(name));
        let store = LsmStore::create_anew(&lsm).unwrap();
        store.clear().unwrap();
        store.apply(&numbered_test_batch(1)).unwrap();
        store.mark_boot("earlier").unwrap();
        drop(store);

        copy_directory(&lsm, &copy, &mut Vec::new());
        assert_eq!(
            LsmStore::open_trusted(&lsm)
                .unwrap()
                .scan(b"", None, 99)
                .unwrap(),
            expected_contents_after_batches(1)
        );
        assert!(LsmStore::open_trusted(&copy).is_none());

        let store = SledStore::create_anew(&sled).unwrap();
        store.mark_boot("earlier").unwrap();
        store.flush();
        drop(store);
        assert!(SledStore::open_trusted(&sled).is_none());
    }

    #[test]
    fn all_stores_conform() {
        assert_store_conforms(&MemoryStore::default());

        let directory = tempfile::tempdir().unwrap();
        let sled = SledStore::create_anew(&directory.path().join("view")).unwrap();
        assert_store_conforms(&sled);
        assert_store_conforms(&Buffered::new(sled));

        let lsm = LsmStore::create_anew(&directory.path().join("lsm")).unwrap();
        assert_store_conforms(&lsm);
        assert_store_conforms(&Buffered::new(lsm));
    }

    #[test]
    fn corrupt_directory_is_rejected_without_panic() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("conf"), b"\xff\xff nonsense").unwrap();
        assert!(SledStore::open_trusted(directory.path()).is_none());

        let view = directory.path().join("view");
        fs::create_dir(&view).unwrap();
        fs::write(view.join("conf"), b"\xff\xff nonsense").unwrap();
        let anew = SledStore::create_anew(&view).unwrap();
        assert!(anew.scan(b"", None, 1).unwrap().is_empty());
        assert!(directory.path().join("view.broken").exists());
    }

    /// Returns the expected contents after `batches` batches. Each batch stores its number under `position`.
    fn expected_contents_after_batches(batches: u32) -> Vec<Pair> {
        let mut map = std::collections::BTreeMap::new();
        for batch in 1..=batches {
            map.extend(numbered_test_batch(batch));
        }
        map.into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }

    fn numbered_test_batch(n: u32) -> Changes {
        let mut changes = Changes::from([(b"position".to_vec(), Some(n.to_le_bytes().to_vec()))]);
        for i in 0..8 {
            let key = format!("key-{:03}", (n * 37 + i * 11) % 200).into_bytes();
            let value = !(i + n).is_multiple_of(5);
            changes.insert(
                key,
                value.then(|| format!("{n}-{i}").repeat(20).into_bytes()),
            );
        }
        changes
    }

    /// Copies a directory recursively, and appends the paths of the copied files to `files`.
    fn copy_directory(
        from: &std::path::Path,
        to: &std::path::Path,
        files: &mut Vec<std::path::PathBuf>,
    ) {
        fs::create_dir(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let copied = to.join(entry.file_name());
            if entry.file_type().unwrap().is_dir() {
                copy_directory(&entry.path(), &copied, files);
            } else {
                fs::copy(entry.path(), &copied).unwrap();
                files.push(copied);
            }
        }
    }

    const BATCHES_PER_TEST_DATABASE: u32 = 150;
    const BIT_FLIPS_PER_ENGINE: usize = 1000;
    /// Environment variable that tells a child process of the corruption test the number of the
    /// first bit flip to try.
    const FIRST_BIT_FLIP_ENV_VAR: &str = "WMALL_FIRST_FLIP";

    /// Corrupts a database by flipping one bit at a time. This runs in child processes, because a
    /// corrupt length field can make the database engine abort. After an abort, the database must
    /// be marked for a rebuild, and a new child continues with the next bit flip.
    #[test]
    fn a_flipped_byte_in_a_view_is_never_read_as_something_else() {
        let Ok(first) = std::env::var(FIRST_BIT_FLIP_ENV_VAR) else {
            let directory = tempfile::tempdir().unwrap();
            let mut first = 0;
            while first < 2 * BIT_FLIPS_PER_ENGINE {
                let output = std::process::Command::new(std::env::current_exe().unwrap())
                    .args(["--exact", "--nocapture"])
                    .arg("view::tests::a_flipped_byte_in_a_view_is_never_read_as_something_else")
                    .env(FIRST_BIT_FLIP_ENV_VAR, first.to_string())
                    .current_dir(directory.path())
                    .output()
                    .unwrap();
                let stdout = output.stdout;
                let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
                if output.status.success() {
                    break;
                }

                assert!(
                    stderr.contains("memory allocation of"),
                    "{}{stderr}",
                    String::from_utf8_lossy(&stdout)
                );

                first = fs::read_to_string(directory.path().join("flip"))
                    .unwrap()
                    .parse::<usize>()
                    .unwrap()
                    + 1;
                let view = directory.path().join("view");
                assert!(
                    LsmStore::open_trusted(&view).is_none(),
                    "the next start would end as well"
                );
            }
            return;
        };

        let first: usize = first.parse().unwrap();
        if first < BIT_FLIPS_PER_ENGINE {
            check_reads_after_bit_flips::<SledStore>(first..BIT_FLIPS_PER_ENGINE);
        }
        check_reads_after_bit_flips::<LsmStore>(
            first.max(BIT_FLIPS_PER_ENGINE)..2 * BIT_FLIPS_PER_ENGINE,
        );
    }

    /// Creates a database under `directory`, fills it with the test batches, and returns its path.
    fn write_test_database<S: OnDisk>(directory: &std::path::Path) -> std::path::PathBuf {
        let whole = directory.join("whole");
        let store = S::create_anew(&whole).unwrap();
        for n in 1..=BATCHES_PER_TEST_DATABASE {
            store.apply(&numbered_test_batch(n)).unwrap();
            if n.is_multiple_of(50) {
                store.flush();
            }
        }
        whole
    }

    /// Flips one bit at a time in a database's files. The database must then either return exactly
    /// what was written up to the last batch that it says it has, or fail and cause a rebuild.
    fn check_reads_after_bit_flips<S: OnDisk>(flips: std::ops::Range<usize>) {
        let directory = tempfile::tempdir().unwrap();
        let whole = write_test_database::<S>(directory.path());
        let to = std::path::absolute("view").unwrap();
        let mut refused = 0;
        let mut shorter = 0;
        let all = flips.len() == BIT_FLIPS_PER_ENGINE;

        for flip in flips {
            fs::write("flip", flip.to_string()).unwrap();
            let _ = fs::remove_dir_all(&to);
            let _ = fs::remove_file(to.with_extension("suspect"));
            let mut files = Vec::new();
            copy_directory(&whole, &to, &mut files);
            files.sort();

            let mut state = (flip as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let mut rng = |sides: usize| {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1_442_695_040_888_963_407);
                (state >> 33) as usize % sides
            };

            // Half of the flips hit the first file, which is short and describes how to read the others.
            let file = &files[if flip % 2 == 0 { 0 } else { rng(files.len()) }];
            let mut bytes = fs::read(file).unwrap();
            // Flip only written bytes: the rest of the log is zeros that are never read.
            let written = bytes.iter().rposition(|&b| b != 0).map_or(0, |at| at + 1);
            if written == 0 {
                continue;
            }

            let at = rng(written);
            bytes[at] ^= 1 << rng(8);
            fs::write(file, bytes).unwrap();

            let Some(store) = S::open_trusted(&to) else {
                refused += 1;
                continue;
            };

            let read = store
                .get(b"position")
                .and_then(|position| Ok((position, store.scan(b"", None, 1000)?)));
            let Ok((position, pairs)) = read else {
                assert!(store.failed().is_some());
                drop(store);
                assert!(
                    S::open_trusted(&to).is_none(),
                    "flip {flip}: it failed and is trusted again"
                );
                refused += 1;
                continue;
            };

            let position = position.map_or(0, |p| u32::from_le_bytes(p.try_into().unwrap()));
            assert_eq!(
                pairs,
                expected_contents_after_batches(position),
                "flip {flip}: byte {at} of {}",
                file.display()
            );
            shorter += u32::from(position < BATCHES_PER_TEST_DATABASE);
        }

        assert!(
            !all || refused + shorter > 25,
            "{refused} refused, {shorter} shorter"
        );
    }
}

//! A write buffer for a view, which is a database that can be rebuilt from a log. Writes go to
//! memory, and a background thread passes them to the database engine in large batches. This saves
//! work, because an engine has a cost per batch and per key, and every log entry rewrites some of
//! the same keys, such as counters.
//!
//! Buffering does not weaken recovery: the log is replayed from the position stored in the view, and that
//! position is written together with the changes that it covers. [`BufferLimits`] limits the buffered bytes; at the
//! limit, writers block until the thread catches up.

use std::sync::{Arc, Condvar, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::sync::{Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use wmall_kv::{Changes, Freeze, Pair, Pairs, Store, StoreError, length};

use super::OnDisk;

/// Polling interval of a writer that is waiting for buffer space.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Size and time limits of the buffer. A key that is overwritten counts once.
#[derive(Clone, Copy)]
struct BufferLimits {
    /// Buffered bytes that trigger a flush before the interval elapses.
    flush_bytes: usize,
    /// Buffered bytes, including those being flushed, at which writers block.
    max_bytes: usize,
    /// The longest time that a change stays in the buffer.
    flush_interval: Duration,
}

const DEFAULT_BUFFER_LIMITS: BufferLimits = BufferLimits {
    flush_bytes: 1 << 20,
    max_bytes: 6 << 20,
    flush_interval: Duration::from_millis(250),
};
const WRITE_BACK_LIMITS: BufferLimits = BufferLimits {
    flush_bytes: 128 << 20,
    max_bytes: 160 << 20,
    flush_interval: Duration::from_secs(60),
};

/// The changes that are buffered in memory.
#[derive(Default)]
struct BufferedChanges {
    active: Changes,
    bytes: usize,
    /// Changes being written to the engine. Reads check them before the engine until the write completes.
    frozen: Arc<Changes>,
    frozen_bytes: usize,
}

impl BufferedChanges {
    fn add(&mut self, mut changes: Changes) {
        let bytes = |value: &Option<Vec<u8>>| value.as_ref().map_or(0, Vec::len);
        // `append` is linear in the size of both maps, so use it only for a batch larger than the buffer.
        if changes.len() > self.active.len() {
            self.active.append(&mut changes);
            self.bytes = self
                .active
                .iter()
                .map(|(key, value)| key.len() + bytes(value))
                .sum();
            return;
        }

        for (key, value) in changes {
            let key_length = key.len();
            self.bytes += key_length + bytes(&value);
            self.bytes -= self
                .active
                .insert(key, value)
                .map_or(0, |former| key_length + bytes(&former));
        }
    }
}

/// Whether the flush thread has been asked to stop, or a flush has failed.
#[derive(Default)]
struct FlushStatus {
    closed: bool,
    failed: Option<StoreError>,
}

struct SharedBuffer<S> {
    engine: S,
    bounds: BufferLimits,
    tables: RwLock<BufferedChanges>,
    signal: Mutex<FlushStatus>,
    changed: Condvar,
    /// Held while writing to `engine`, so that batches are applied in order.
    writing: Mutex<()>,
}

/// A database that collects writes in memory, and passes them to the engine `S` in large batches.
pub struct Buffered<S> {
    shared: Arc<SharedBuffer<S>>,
    thread: Option<JoinHandle<()>>,
}

impl<S: OnDisk> SharedBuffer<S> {
    fn read_tables(&self) -> RwLockReadGuard<'_, BufferedChanges> {
        self.tables.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_tables(&self) -> RwLockWriteGuard<'_, BufferedChanges> {
        self.tables.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_flush_status(&self) -> MutexGuard<'_, FlushStatus> {
        self.signal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes all buffered changes to the engine.
    fn flush_to_engine(&self) -> Result<(), StoreError> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        // Once a write to the engine has failed, write nothing more. The changes of the failed
        // write stay in `frozen`, where reads still find them.
        if let Some(error) = self.lock_flush_status().failed.clone() {
            return Err(error);
        }

        let frozen = {
            let mut tables = self.write_tables();
            tables.frozen_bytes = std::mem::take(&mut tables.bytes);
            tables.frozen = Arc::new(std::mem::take(&mut tables.active));
            tables.frozen.clone()
        };
        let outcome = if frozen.is_empty() {
            Ok(())
        } else {
            self.engine.apply(&frozen)
        };

        // Discard the changes in `frozen` only if the engine now has them. After a failure they
        // must stay readable, and the next write to the buffer returns the error.
        if outcome.is_ok() {
            let mut tables = self.write_tables();
            (tables.frozen, tables.frozen_bytes) = Default::default();
        }

        self.lock_flush_status().failed = outcome.clone().err();
        self.changed.notify_all();
        outcome
    }

    /// Runs the background thread, which flushes when the buffer is large enough or the interval elapses.
    fn run_flush_loop(&self) {
        loop {
            let closed = {
                // The interval starts with the first change, so that an idle node does not wake up.
                let is_empty =
                    |s: &mut FlushStatus| !s.closed && self.read_tables().active.is_empty();
                let signal = self.changed.wait_while(self.lock_flush_status(), is_empty);
                let signal = signal.unwrap_or_else(PoisonError::into_inner);

                let idle = |s: &mut FlushStatus| {
                    !s.closed && self.read_tables().bytes < self.bounds.flush_bytes
                };
                let waited =
                    self.changed
                        .wait_timeout_while(signal, self.bounds.flush_interval, idle);
                waited.unwrap_or_else(PoisonError::into_inner).0.closed
            };

            if self.flush_to_engine().is_err() || closed {
                return;
            }
        }
    }
}

impl<S: OnDisk> Buffered<S> {
    /// Wraps `engine` in a buffer of up to 6 MiB, flushed at least every 250 ms.
    pub fn new(engine: S) -> Self {
        Self::with_limits(engine, DEFAULT_BUFFER_LIMITS)
    }

    /// Wraps `engine` in a buffer that holds up to 160 MiB for up to a minute. Suits large values that are
    /// overwritten often, since only the latest version reaches the disk.
    pub fn write_back(engine: S) -> Self {
        Self::with_limits(engine, WRITE_BACK_LIMITS)
    }

    fn with_limits(engine: S, bounds: BufferLimits) -> Self {
        let shared = Arc::new(SharedBuffer {
            engine,
            bounds,
            tables: RwLock::default(),
            signal: Mutex::default(),
            changed: Condvar::new(),
            writing: Mutex::default(),
        });

        let worker = shared.clone();
        let thread = std::thread::Builder::new()
            .name("view".into())
            .spawn(move || worker.run_flush_loop());
        // If the thread cannot be spawned, writers flush a full buffer themselves: slower, but correct.
        Self {
            shared,
            thread: thread.ok(),
        }
    }

    /// Blocks until the buffer has free space. Returns an error if a flush has failed.
    fn wait_for_buffer_space(&self) -> Result<(), StoreError> {
        loop {
            let signal = self.shared.lock_flush_status();
            if let Some(error) = &signal.failed {
                return Err(error.clone());
            }

            let tables = self.shared.read_tables();
            if tables.bytes + tables.frozen_bytes < self.shared.bounds.max_bytes {
                return Ok(());
            }
            drop(tables);

            let waited = self.shared.changed.wait_timeout(signal, POLL_INTERVAL);
            drop(waited.unwrap_or_else(PoisonError::into_inner));
            if self.thread.is_none() {
                self.shared.flush_to_engine()?;
            }
        }
    }
}

impl<S: OnDisk> Store for Buffered<S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        {
            let tables = self.shared.read_tables();
            if let Some(value) = tables.active.get(key).or_else(|| tables.frozen.get(key)) {
                return Ok(value.clone());
            }
        }
        // No change to this key is buffered or being flushed, so the database engine has its
        // current value, if any.
        self.shared.engine.get(key)
    }

    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> Result<Vec<Pair>, StoreError> {
        // Read the first page of results from the engine without holding the lock on `tables`, so
        // that writers are not blocked if the read has to wait for a sync. If a flush replaces
        // `frozen` meanwhile, the page may be outdated and is read again below.
        let pages = || EngineCursor::new(&self.shared.engine, prefix, after, limit, bytes);
        let frozen_before = Arc::downgrade(&self.shared.read_tables().frozen);
        let mut stored = pages();
        let first_page = stored.peek().map(drop);

        // Hold the lock from here on, so that no batch moves from the tables to the engine during the scan. A
        // batch that the engine is applying is also in `frozen`, which takes precedence, so a half-applied
        // batch is never visible.
        let tables = self.shared.read_tables();
        if frozen_before.as_ptr() == Arc::as_ptr(&tables.frozen) {
            first_page?;
        } else {
            stored = pages();
        }

        let range = wmall_kv::range_of(prefix, after);
        let mut active = tables.active.range::<Vec<u8>, _>(range.clone()).peekable();
        let mut frozen = tables.frozen.range::<Vec<u8>, _>(range).peekable();

        let mut out = Vec::new();
        let mut taken = 0;
        while out.len() < limit && taken < bytes {
            let stored_key = stored.peek()?.map(|(key, _)| key.clone());
            let heads = [
                active.peek().map(|(k, _)| *k),
                frozen.peek().map(|(k, _)| *k),
                stored_key.as_ref(),
            ];
            let Some(key) = heads.into_iter().flatten().min().cloned() else {
                break;
            };
            if !key.starts_with(prefix) {
                break;
            }

            let newest = active.next_if(|(k, _)| **k == key).map(|(_, v)| v.clone());
            let newer = frozen.next_if(|(k, _)| **k == key).map(|(_, v)| v.clone());
            let oldest = stored.take_value_if_key_is(&key);
            if let Some(value) = newest.or(newer).unwrap_or(oldest) {
                let pair = (key, value);
                taken += length(&pair);
                out.push(pair);
            }
        }

        Ok(out)
    }

    fn apply(&self, changes: &Changes) -> Result<(), StoreError> {
        self.apply_owned(changes.clone())
    }

    fn apply_owned(&self, changes: Changes) -> Result<(), StoreError> {
        self.wait_for_buffer_space()?;

        let mut tables = self.shared.write_tables();
        let was_empty = tables.active.is_empty();
        tables.add(changes);
        let should_flush = tables.bytes >= self.shared.bounds.flush_bytes;
        drop(tables);

        if was_empty || should_flush {
            // Take the lock briefly, so that the flush thread cannot miss the notification.
            // Afterwards that thread either sees the newly buffered bytes or is already waiting.
            drop(self.shared.lock_flush_status());
            self.shared.changed.notify_all();
        }
        Ok(())
    }

    fn freeze_all(&self) -> Result<Pairs, StoreError> {
        self.shared.flush_to_engine()?;
        self.shared.engine.freeze_all()
    }

    fn clear(&self) -> Result<(), StoreError> {
        let _writing = self
            .shared
            .writing
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut tables = self.shared.write_tables();
        *tables = BufferedChanges::default();
        self.shared.engine.clear()
    }

    fn beside(&self) -> Result<Box<dyn Store>, StoreError> {
        self.shared.engine.beside()
    }

    fn swap_in(&self) -> Result<(), StoreError> {
        // Ensure that no batch is being written to the tree that is being replaced.
        let _writing = self
            .shared
            .writing
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut tables = self.shared.write_tables();
        *tables = BufferedChanges::default();
        self.shared.engine.swap_in()
    }

    fn tidy(&self) {
        self.shared.engine.tidy();
    }

    fn flush(&self) {
        if self.shared.flush_to_engine().is_ok() {
            self.shared.engine.flush();
        }
    }

    fn distrust(&self) {
        self.shared.engine.distrust();
    }

    fn trust(&self) {
        self.shared.engine.trust();
    }

    fn failed(&self) -> Option<StoreError> {
        self.shared.engine.failed()
    }
}

impl<S: OnDisk + Freeze> Freeze for Buffered<S> {
    fn freeze(&self, prefix: &[u8]) -> Result<Pairs, StoreError> {
        // Flush most of the buffer first, without blocking readers.
        self.shared.flush_to_engine()?;

        let _writing = self
            .shared
            .writing
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(error) = self.shared.lock_flush_status().failed.clone() {
            return Err(error);
        }

        // Hold the lock throughout, so that no write lands between the final flush and the snapshot.
        let mut tables = self.shared.write_tables();
        self.shared.engine.apply(&tables.active)?;
        *tables = BufferedChanges::default();
        self.shared.engine.freeze(prefix)
    }
}

impl<S> Drop for Buffered<S> {
    fn drop(&mut self) {
        self.shared
            .signal
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .closed = true;
        self.shared.changed.notify_all();

        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A cursor over the engine's pairs under a prefix, fetched one page at a time.
struct EngineCursor<'a, S> {
    engine: &'a S,
    prefix: &'a [u8],
    after: Option<Vec<u8>>,
    page: std::collections::VecDeque<Pair>,
    /// Maximum pairs and bytes per page.
    bounds: (usize, usize),
    ended: bool,
}

impl<'a, S: Store> EngineCursor<'a, S> {
    fn new(
        engine: &'a S,
        prefix: &'a [u8],
        after: Option<&[u8]>,
        pairs: usize,
        bytes: usize,
    ) -> Self {
        let after = after.map(<[u8]>::to_vec);
        let page = std::collections::VecDeque::new();
        Self {
            engine,
            prefix,
            after,
            page,
            bounds: (pairs.max(1), bytes),
            ended: false,
        }
    }

    fn peek(&mut self) -> Result<Option<&Pair>, StoreError> {
        if self.page.is_empty() && !self.ended {
            let page = self
                .engine
                .scan_within(self.prefix, self.after.as_deref(), self.bounds)?;
            let (pairs, bytes) = self.bounds;
            self.ended = page.len() < pairs && page.iter().map(length).sum::<usize>() < bytes;
            self.after = page
                .last()
                .map(|(key, _)| key.clone())
                .or(self.after.take());
            self.page = page.into();
        }
        Ok(self.page.front())
    }

    fn take_value_if_key_is(&mut self, key: &[u8]) -> Option<Vec<u8>> {
        let same = self.page.front().is_some_and(|(k, _)| k == key);
        if same {
            self.page.pop_front().map(|(_, value)| value)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::{LsmStore, SledStore};
    use wmall_kv::MemoryStore;

    #[test]
    fn buffered_store_matches_memory_store() {
        compare_with_memory::<SledStore>();
        compare_with_memory::<LsmStore>();
    }

    #[test]
    fn overwritten_key_counts_once() {
        let some = |keys: u8, length| {
            (0..keys)
                .map(|key| (vec![key], Some(vec![0; length])))
                .collect()
        };
        let mut tables = BufferedChanges::default();
        let steps = [
            (some(100, 9), 1000),
            (some(50, 19), 1500),
            (some(1, 4), 1485),
            (some(101, 4), 505),
        ];

        for (changes, bytes) in steps {
            tables.add(changes);
            assert_eq!(tables.bytes, bytes);
        }
    }

    #[test]
    fn fast_writer_stays_within_buffer_limit() {
        let directory = tempfile::tempdir().unwrap();
        let engine = LsmStore::create_anew(&directory.path().join("view")).unwrap();
        let buffered = Buffered::with_limits(
            engine,
            BufferLimits {
                flush_bytes: 800,
                max_bytes: 1000,
                ..WRITE_BACK_LIMITS
            },
        );

        for n in 0..2000u32 {
            buffered
                .apply_owned([(format!("{n:04}").into(), Some(vec![1; 96]))].into())
                .unwrap();
            let tables = buffered.shared.read_tables();
            assert!(tables.active.len() + tables.frozen.len() <= 10);
        }

        assert_eq!(buffered.scan(b"", None, 3000).unwrap().len(), 2000);
    }

    #[test]
    fn small_change_reaches_the_engine_after_an_idle_time() {
        let directory = tempfile::tempdir().unwrap();
        let engine = LsmStore::create_anew(&directory.path().join("view")).unwrap();
        let limits = BufferLimits {
            flush_interval: Duration::from_millis(5),
            ..DEFAULT_BUFFER_LIMITS
        };
        let buffered = Buffered::with_limits(engine, limits);

        for key in 0..5u8 {
            std::thread::sleep(4 * limits.flush_interval);
            let change = [(vec![key], Some(vec![1]))];
            buffered.apply_owned(change.into()).unwrap();

            let started = std::time::Instant::now();
            while buffered.shared.engine.get(&[key]).unwrap().is_none() {
                assert!(started.elapsed() < Duration::from_secs(20), "no flush");
                std::thread::sleep(limits.flush_interval);
            }
        }
    }

    /// Applies the same random operations to a buffered view and an in-memory store, flushing at random
    /// points.
    fn compare_with_memory<S: OnDisk>() {
        let directory = tempfile::tempdir().unwrap();
        let buffered = Buffered::new(S::create_anew(&directory.path().join("view")).unwrap());
        let memory = MemoryStore::default();

        let mut state = 7u64;
        let mut rng = |sides: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % sides
        };
        let key = |n: u64| format!("{}{:02}", if n < 30 { 'a' } else { 'b' }, n).into_bytes();

        for step in 0..2000 {
            let mut changes = Changes::new();
            for _ in 0..=rng(4) {
                let value = (rng(3) > 0).then(|| format!("{step}").into_bytes());
                changes.insert(key(rng(60)), value);
            }
            buffered.apply(&changes).unwrap();
            memory.apply(&changes).unwrap();
            if rng(20) == 0 {
                buffered.flush();
            }

            let at = key(rng(60));
            assert_eq!(buffered.get(&at).unwrap(), memory.get(&at).unwrap());

            let prefix = [&b"a"[..], b"b", b""][rng(3) as usize];
            let limit = 1 + rng(40) as usize;
            let after = (rng(2) == 0).then(|| key(rng(60)));
            assert_eq!(
                buffered.scan(prefix, after.as_deref(), limit).unwrap(),
                memory.scan(prefix, after.as_deref(), limit).unwrap(),
                "step {step}"
            );

            let bounds = (limit, 1 + rng(60) as usize);
            assert_eq!(
                buffered
                    .scan_within(prefix, after.as_deref(), bounds)
                    .unwrap(),
                memory
                    .scan_within(prefix, after.as_deref(), bounds)
                    .unwrap(),
                "step {step}"
            );
        }

        drop(buffered);
        let again = S::open_trusted(&directory.path().join("view")).unwrap();
        assert_eq!(
            again.scan(b"", None, 100).unwrap(),
            memory.scan(b"", None, 100).unwrap()
        );
    }
}

//! Flushes the index on a background thread. A flush syncs the disk seven times, and puts need not
//! wait for it: a receipt requires only that the piece is durable in the journal.

use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use super::index::IndexReader;
use super::stats::DiskStats;

/// Runs index flushes in the background. On drop, waits for the flushes in progress: at most one
/// periodic flush and one for the compactor.
pub(super) struct IndexFlusher {
    index: IndexReader,
    stats: Arc<DiskStats>,
    running: Vec<JoinHandle<()>>,
}

impl IndexFlusher {
    pub(super) fn new(index: IndexReader, stats: Arc<DiskStats>) -> Self {
        Self {
            index,
            stats,
            running: Vec::new(),
        }
    }

    /// Starts a flush, unless one is in progress.
    pub(super) fn flush_soon(&mut self) {
        if self.running.iter().all(JoinHandle::is_finished) {
            self.flush_and_reply(mpsc::channel().0);
        }
    }

    /// Flushes all changes so far, and then replies whether they are durable.
    pub(super) fn flush_and_reply(&mut self, reply: mpsc::Sender<bool>) {
        let index = self.index.clone();
        let stats = self.stats.clone();
        let flush = move || {
            index.flush();
            let _ = reply.send(!stats.has_failed() && !index.has_failed());
        };

        self.running.retain(|thread| !thread.is_finished());
        match std::thread::Builder::new()
            .name("index-flush".into())
            .spawn(flush.clone())
        {
            Ok(thread) => self.running.push(thread),
            Err(_) => flush(),
        }
    }
}

impl Drop for IndexFlusher {
    fn drop(&mut self) {
        for thread in self.running.drain(..) {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::time::Duration;

    use wmall_kv::{Changes, Pair, Store, StoreError};

    use super::*;
    use crate::disk::index::Index;

    /// An empty store in which each flush waits for a message.
    struct BlockingFlushStore(Mutex<mpsc::Receiver<()>>);

    impl Store for BlockingFlushStore {
        fn flush(&self) {
            self.0
                .lock()
                .unwrap()
                .recv_timeout(Duration::from_secs(20))
                .unwrap();
        }

        fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            Ok(None)
        }

        fn scan_within(
            &self,
            _: &[u8],
            _: Option<&[u8]>,
            _: (usize, usize),
        ) -> Result<Vec<Pair>, StoreError> {
            Ok(Vec::new())
        }

        fn apply(&self, _: &Changes) -> Result<(), StoreError> {
            unreachable!()
        }

        fn clear(&self) -> Result<(), StoreError> {
            unreachable!()
        }

        fn beside(&self) -> Result<Box<dyn Store>, StoreError> {
            unreachable!()
        }

        fn swap_in(&self) -> Result<(), StoreError> {
            unreachable!()
        }
    }

    #[test]
    fn only_the_reply_waits_for_a_flush() {
        let (sync, awaited) = mpsc::channel();
        let (index, _) = Index::load(Arc::new(BlockingFlushStore(awaited.into()))).unwrap();
        let mut flusher = IndexFlusher::new(index.reader(), Arc::default());

        let (reply, is_durable) = mpsc::channel();
        flusher.flush_and_reply(reply);
        flusher.flush_soon();
        assert_eq!(flusher.running.len(), 1);
        assert!(is_durable.recv_timeout(Duration::from_millis(50)).is_err());

        sync.send(()).unwrap();
        assert_eq!(is_durable.recv(), Ok(true));
    }
}

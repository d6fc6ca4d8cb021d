//! Tests of a rebuild of the index that is interrupted.

use std::io;

use wmall_journal::DiskFile;
use wmall_kv::Store;

use super::*;

/// A disk that fails after a number of files have been opened.
#[derive(Clone)]
struct InterruptedDisk {
    inner: SimDisk,
    opens_left: Arc<AtomicU64>,
}

impl Disk for InterruptedDisk {
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        match self.opens_left.fetch_sub(1, Ordering::Relaxed) {
            0 => Err(io::Error::other("interrupted")),
            _ => self.inner.open(name),
        }
    }

    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.inner.create(name, size)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.inner.sync_dir()
    }
}

#[tokio::test]
async fn interrupted_rebuild_resumes_and_gives_the_same_index() {
    let disk = SimDisk::new();
    let store = open_simulated_store(&disk, Arc::default()).unwrap();
    let content = |n: u32| n.to_le_bytes().repeat(225);
    for n in 0..1500 {
        put(&store, &content(n)).await;
    }
    let deletions = (0..1500)
        .step_by(7)
        .map(|n| FeedItem::Deleted(chunk_key_of(&content(n))));
    store.apply_feed(vec![upload_fence_feed_item(2)], None);
    store.apply_feed(deletions.collect(), None);
    wait_idle(&store);
    let usage = store.usage();
    drop(store);

    // The first segment is lost. The first attempt must pass that on to the last one.
    for offset in [0, SEGMENT_BYTES as usize - 64] {
        disk.flip("0000000000.seg", offset + 20);
    }
    let whole = Arc::<MemoryStore>::default();
    drop(open_simulated_store(&disk, whole.clone()).unwrap());

    // No attempt may open more than three quarters of the segments.
    let segments = usage.segment_bytes / SEGMENT_BYTES;
    let resumed = Arc::<MemoryStore>::default();
    let attempt = || {
        let interrupted = InterruptedDisk {
            inner: disk.clone(),
            opens_left: Arc::new(AtomicU64::new(segments * 3 / 4)),
        };
        open_simulated_store(&interrupted, resumed.clone())
    };
    assert!(attempt().is_err());
    let store = attempt().unwrap();

    assert!(store.has_unreported_loss());
    assert_eq!(store.usage().segment_bytes, usage.segment_bytes);
    assert_eq!(content_of(&store, &content(8)), content(8));
    let entries = |index: &MemoryStore| index.scan(b"", None, usize::MAX).unwrap();
    assert!(entries(&resumed) == entries(&whole));
}

//! Fault injection: makes a data node lie or slows down its disks, to test how clients and other nodes cope.
//! Compiled only with the `testing` feature, which only the workspace's own tests enable.

use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use wmall_journal::{Disk, DiskFile};
use wmall_proto::rpc::DiskHeartbeat;

/// Delay added to each sync of a slow disk.
const SLOW_SYNC_DELAY: Duration = Duration::from_millis(2500);

/// Faults to inject into a data node.
#[derive(Debug, Clone, Copy, Default)]
pub struct InjectedFaults {
    /// Corrupts one byte in each part of a read response.
    pub wrong_bytes: bool,
    /// Signs receipts without storing the pieces.
    pub false_receipts: bool,
    /// Reports stored pieces as not found.
    pub withhold: bool,
    /// Reports the disks as full of dead bytes.
    pub full: bool,
    /// Delays every sync by seconds.
    pub slow: bool,
}

static ACTIVE: OnceLock<InjectedFaults> = OnceLock::new();

/// Activates `faults` for the rest of the process's lifetime. Only the first call has an effect.
pub fn inject(faults: InjectedFaults) {
    let _ = ACTIVE.set(faults);
}

pub(crate) fn active_faults() -> InjectedFaults {
    ACTIVE.get().copied().unwrap_or_default()
}

/// Applies the injected faults to outgoing disk heartbeats.
pub(crate) fn falsify_heartbeats(mut disks: Vec<DiskHeartbeat>) -> Vec<DiskHeartbeat> {
    if active_faults().full {
        disks.iter_mut().for_each(|heartbeat| {
            heartbeat.used_bytes = u64::MAX;
            heartbeat.dead_bytes = u64::MAX;
            heartbeat.writable = false;
        });
    }
    disks
}

/// Disk wrapper that delays syncs while the `slow` fault is active.
pub(crate) struct SyncDelayingDisk<D>(pub(crate) D);

struct SyncDelayingFile(Arc<dyn DiskFile>);

fn sync_with_injected_delay(work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    if active_faults().slow {
        std::thread::sleep(SLOW_SYNC_DELAY);
    }
    work()
}

impl<D: Disk> Disk for SyncDelayingDisk<D> {
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(SyncDelayingFile(self.0.create(name, size)?)))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(SyncDelayingFile(self.0.open(name)?)))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.0.sync_dir()
    }
}

impl DiskFile for SyncDelayingFile {
    fn write_at(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        self.0.write_at(parts, offset)
    }

    fn write_past_cache(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        self.0.write_past_cache(parts, offset)
    }

    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        self.0.write_zeros(range)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_at(buffer, offset)
    }

    fn read_vec(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        self.0.read_vec(offset, length)
    }

    fn read_cached(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.0.read_cached(buffer, offset)
    }

    fn next_unwritten(&self, offset: u64) -> Option<Range<u64>> {
        self.0.next_unwritten(offset)
    }

    fn forget_cached(&self, offset: u64, length: u64) {
        self.0.forget_cached(offset, length);
    }

    fn sync_data(&self) -> io::Result<()> {
        sync_with_injected_delay(|| self.0.sync_data())
    }

    fn sync_all(&self) -> io::Result<()> {
        sync_with_injected_delay(|| self.0.sync_all())
    }

    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }
}

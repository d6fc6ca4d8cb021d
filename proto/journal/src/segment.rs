//! Creates, looks up and retires the segments of a journal.

mod restore;
mod unopened;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use bytes::Bytes;

use crate::disk::{Disk, DiskFile};
use crate::format::{SEGMENT_FOOTER_BYTES, Salt, encode_segment_header, segment_name};
use crate::options::Nonces;
use crate::retired::RetiredList;

/// The segment files, shared between the writer and the readers.
pub(crate) struct Segments {
    disk: Arc<dyn Disk>,
    identity: [u8; 16],
    /// Generator of segment nonces.
    nonce: Nonces,
    table: RwLock<SegmentTable>,
    /// Total size of all segments in bytes.
    bytes: AtomicU64,
    /// Copy of the on-disk retired list. `None` if segments have only ever been removed oldest first.
    retired: Mutex<Option<RetiredList>>,
    /// Held while the newest segment is written, or while its file is replaced.
    tail_lock: Mutex<()>,
}

#[derive(Default)]
struct SegmentTable {
    open: BTreeMap<u64, Segment>,
    /// The other segments, each with its assumed size. The newest segment is always open.
    unopened: BTreeMap<u64, u64>,
}

/// An open segment.
#[derive(Clone)]
pub(crate) struct Segment {
    pub(crate) file: Arc<dyn DiskFile>,
    /// Seed of the record checksums. `None` if the headers were not read at start-up, or if both are lost.
    pub(crate) salt: Option<Salt>,
    /// Size of the file in bytes. Segments created before the journal was enlarged are smaller than new ones.
    pub(crate) size: u64,
}

impl Segments {
    pub(crate) fn new(disk: Arc<dyn Disk>, identity: [u8; 16], nonce: Nonces) -> Self {
        let (table, bytes, retired) = Default::default();
        Self {
            disk,
            identity,
            nonce,
            table,
            bytes,
            retired,
            tail_lock: Mutex::default(),
        }
    }

    pub(crate) fn lock_tail(&self) -> MutexGuard<'_, ()> {
        self.tail_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn identity(&self) -> &[u8; 16] {
        &self.identity
    }

    pub(crate) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    fn read_table(&self) -> RwLockReadGuard<'_, SegmentTable> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, number: u64, segment: Segment) {
        let size = segment.size;
        let mut table = self.table.write().unwrap_or_else(PoisonError::into_inner);
        if table.open.insert(number, segment).is_none() {
            self.bytes.fetch_add(size, Ordering::Relaxed);
        }
    }

    pub(crate) fn segment_if_open(&self, number: u64) -> Option<Segment> {
        self.read_table().open.get(&number).cloned()
    }

    pub(crate) fn file_if_open(&self, number: u64) -> Option<Arc<dyn DiskFile>> {
        self.segment_if_open(number).map(|segment| segment.file)
    }

    /// Returns the numbers of all segments in ascending order.
    pub(crate) fn segment_numbers(&self) -> Vec<u64> {
        let table = self.read_table();
        let mut numbers = Vec::from_iter(table.open.keys().chain(table.unopened.keys()).copied());
        // The stable sort merges two sorted runs in linear time.
        numbers.sort();
        numbers
    }

    /// Returns the number and the size of the newest segment.
    pub(crate) fn newest(&self) -> Option<(u64, u64)> {
        let table = self.read_table();
        let (number, segment) = table.open.last_key_value()?;
        Some((*number, segment.size))
    }

    /// First step of adding a segment: allocates the file under a temporary name. A full disk is detected
    /// here.
    pub(crate) fn create(&self, number: u64, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        let temporary = temporary_name(number);
        match self.disk.remove(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        self.disk.create(&temporary, size)
    }

    /// Second step of adding a segment: writes the header at both ends and fsyncs the file.
    pub(crate) fn write_headers(
        &self,
        number: u64,
        size: u64,
        file: &Arc<dyn DiskFile>,
    ) -> io::Result<Salt> {
        let nonce = (self.nonce)(number);
        let header = Bytes::copy_from_slice(&encode_segment_header(&self.identity, number, &nonce));
        file.write_at(std::slice::from_ref(&header), 0)?;
        file.write_at(&[header], size - SEGMENT_FOOTER_BYTES)?;
        file.sync_all()?;
        Ok(Salt::of(&nonce))
    }

    /// Last step of adding a segment: renames the file and fsyncs the directory. The previous segment must
    /// already be sealed, so that after any crash only the last segment can lack a seal.
    pub(crate) fn publish_segment(&self, number: u64, segment: Segment) -> io::Result<()> {
        self.disk
            .rename(&temporary_name(number), &segment_name(number))?;
        self.disk.sync_dir()?;
        self.add(number, segment);
        Ok(())
    }

    pub(crate) fn set_retired(&self, retired: Option<RetiredList>) {
        *self.retired.lock().unwrap_or_else(PoisonError::into_inner) = retired;
    }

    /// Returns the total size of all segments in bytes.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Removes every segment below `number`.
    pub(crate) fn retire_below(&self, number: u64) -> io::Result<()> {
        let old: Vec<u64> = self
            .segment_numbers()
            .into_iter()
            .filter(|&n| n < number)
            .collect();
        self.delete_segments(&old)
    }

    /// Records the segments durably in the retired list, then unlinks them, oldest first. Removing the oldest
    /// segments needs no list, because a crash part-way through leaves no gap.
    pub(crate) fn delete_segments(&self, gone: &[u64]) -> io::Result<()> {
        if gone.is_empty() {
            return Ok(());
        }

        let numbers = self.segment_numbers();
        let mut retired = self.retired.lock().unwrap_or_else(PoisonError::into_inner);
        if retired.is_some() || !numbers.starts_with(gone) {
            let kept = numbers.iter().copied().filter(|n| !gone.contains(n));
            let next = RetiredList::after_retiring(retired.as_ref(), gone, kept);
            next.save(&*self.disk)?;
            *retired = Some(next);
        }

        for n in gone {
            self.forget(*n);
            self.disk.remove(&segment_name(*n))?;
        }

        self.disk.sync_dir()
    }

    fn forget(&self, number: u64) {
        let mut table = self.table.write().unwrap_or_else(PoisonError::into_inner);
        let open_size = table.open.remove(&number).map(|segment| segment.size);
        let size = open_size.or_else(|| table.unopened.remove(&number));
        self.bytes.fetch_sub(size.unwrap_or(0), Ordering::Relaxed);
    }
}

fn temporary_name(number: u64) -> String {
    format!("{}.new", segment_name(number))
}

/// The position at which the next record will be written.
pub(crate) struct AppendCursor {
    pub(crate) segment: u64,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) salt: Salt,
    pub(crate) offset: u64,
    /// End offset of the space available for records.
    pub(crate) size: u64,
}

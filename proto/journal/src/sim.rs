//! An in-memory disk for tests. It loses, tears and reorders unsynced writes, and can inject unreadable
//! sectors and I/O errors.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::disk::{Disk, DiskFile};

/// Sector size in bytes: the unit in which unsynced writes are lost and in which data becomes unreadable.
pub const SECTOR: usize = 512;

/// The effect of a crash on writes that were not synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// All unsynced writes are lost.
    Drop,
    /// Unsynced writes reach the disk in order, up to a random sector.
    Tear,
    /// A random subset of the unsynced sectors reaches the disk.
    Reorder,
}

/// A fault to inject into one operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The power fails: this operation and all later ones fail.
    PowerCut,
    /// This operation fails with an I/O error; later ones succeed. As on Linux, pages that a failed sync did
    /// not write are marked clean, so later syncs skip them.
    IoError,
    /// This operation fails because the disk is full.
    Full,
    /// This operation fails because the process is out of file descriptors.
    NoFiles,
}

#[derive(Default)]
struct FileState {
    /// The contents that reads see, as from the page cache.
    volatile: Vec<u8>,
    /// The contents that survive a power cut, up to the last byte that was ever written. The zeros
    /// after that byte are omitted, so that they are never copied.
    durable: Vec<u8>,
    /// Unsynced writes, oldest first, as offset and data.
    pending: Vec<(usize, Vec<u8>)>,
}

impl FileState {
    /// Extends `durable` with zeros before the bytes up to `end` are changed.
    fn extend_to(&mut self, end: usize) {
        self.durable.resize(end.max(self.durable.len()), 0);
    }
}

#[derive(Default)]
struct DiskState {
    files: Vec<FileState>,
    entries: BTreeMap<String, usize>,
    durable_entries: BTreeMap<String, usize>,
    operations: u64,
    fault: Option<(u64, Fault)>,
    /// Unreadable sectors, as file index and sector number.
    unreadable: BTreeSet<(usize, usize)>,
    is_powered_off: bool,
}

/// A simulated directory. Clones share the same state.
#[derive(Clone, Default)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

struct SimFile {
    state: Arc<Mutex<DiskState>>,
    index: usize,
}

/// A small deterministic random number generator, so that a seed reproduces a crash exactly.
struct Rng(u64);

impl Rng {
    fn random_below(&mut self, sides: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) as usize) % sides.max(1)
    }
}

fn lock(world: &Mutex<DiskState>) -> MutexGuard<'_, DiskState> {
    world.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DiskState {
    /// Counts one operation. Fails if the power is off or a fault is scheduled for this operation.
    fn begin_operation(&mut self) -> io::Result<()> {
        if self.is_powered_off {
            return Err(io::Error::other("the power is off"));
        }

        self.operations += 1;
        match self.fault {
            Some((at, fault)) if at == self.operations => match fault {
                Fault::PowerCut => {
                    self.is_powered_off = true;
                    Err(io::Error::other("the power failed"))
                }
                Fault::IoError => Err(io::Error::other("injected I/O error")),
                Fault::Full => Err(io::ErrorKind::StorageFull.into()),
                Fault::NoFiles => Err(rustix::io::Errno::MFILE.into()),
            },
            _ => Ok(()),
        }
    }
}

impl DiskState {
    fn unreadable_sectors_in(
        &self,
        file: usize,
        bytes: Range<usize>,
    ) -> impl Iterator<Item = usize> {
        let sectors = (file, bytes.start / SECTOR)..(file, bytes.end.div_ceil(SECTOR));
        self.unreadable.range(sectors).map(|(_, sector)| *sector)
    }

    /// Makes fully overwritten sectors readable again. A partial overwrite of an unreadable sector fails,
    /// because the sector would have to be read first.
    fn repair_overwritten_sectors(&mut self, file: usize, bytes: Range<usize>) -> io::Result<()> {
        let sectors: Vec<usize> = self.unreadable_sectors_in(file, bytes.clone()).collect();
        for sector in sectors {
            let end = ((sector + 1) * SECTOR).min(self.files[file].volatile.len());
            if sector * SECTOR < bytes.start || end > bytes.end {
                return Err(media_error());
            }
            self.unreadable.remove(&(file, sector));
        }
        Ok(())
    }
}

fn media_error() -> io::Error {
    rustix::io::Errno::IO.into()
}

impl SimDisk {
    /// Creates an empty directory.
    pub fn new() -> Self {
        Self::default()
    }

    /// Injects `fault` into operation number `at`. Writes, syncs and directory changes are counted, starting
    /// from 1.
    pub fn fail_at(&self, at: u64, fault: Fault) {
        lock(&self.0).fault = Some((at, fault));
    }

    /// Returns the number of operations so far.
    pub fn operations(&self) -> u64 {
        lock(&self.0).operations
    }

    /// Returns a copy of the disk as it would be after a power cut and a reboot.
    pub fn crash(&self, how: Crash, seed: u64) -> Self {
        let world = lock(&self.0);
        let mut rng = Rng(seed ^ 0x9e37_79b9_7f4a_7c15);
        let files = world
            .files
            .iter()
            .map(|f| file_state_after_crash(f, how, &mut rng))
            .collect();

        let mut entries = world.durable_entries.clone();
        if how != Crash::Drop && rng.random_below(2) == 0 {
            entries = world.entries.clone();
        }

        let durable_entries = entries.clone();
        let unreadable = world.unreadable.clone();
        let world = DiskState {
            files,
            entries,
            durable_entries,
            unreadable,
            ..DiskState::default()
        };
        Self(Arc::new(Mutex::new(world)))
    }

    /// Returns a copy of the disk as it would be after the process is killed. All writes are visible, but a
    /// later power cut can still lose the unsynced ones.
    pub fn killed(&self) -> Self {
        let world = lock(&self.0);
        let copy = |f: &FileState| FileState {
            volatile: f.volatile.clone(),
            durable: f.durable.clone(),
            pending: f.pending.clone(),
        };
        let files = world.files.iter().map(copy).collect();
        let entries = world.entries.clone();
        let durable_entries = world.durable_entries.clone();
        let unreadable = world.unreadable.clone();
        let world = DiskState {
            files,
            entries,
            durable_entries,
            unreadable,
            ..DiskState::default()
        };
        Self(Arc::new(Mutex::new(world)))
    }

    /// Makes reads of one sector of a file fail with `EIO` until the sector is completely overwritten.
    pub fn lose_sector(&self, name: &str, sector: usize) {
        let mut world = lock(&self.0);
        if let Some(&index) = world.entries.get(name) {
            world.unreadable.insert((index, sector));
        }
    }

    /// Silently flips one bit of the byte at `offset`, both in the cache and on the disk.
    pub fn flip(&self, name: &str, offset: usize) {
        let mut world = lock(&self.0);
        if let Some(&index) = world.entries.get(name) {
            let file = &mut world.files[index];
            file.extend_to(offset + 1);
            file.volatile[offset] ^= 0x10;
            file.durable[offset] ^= 0x10;
        }
    }
}

fn file_state_after_crash(file: &FileState, how: Crash, rng: &mut Rng) -> FileState {
    let mut durable = file.durable.clone();
    let mut sectors = Vec::new();
    for (offset, data) in &file.pending {
        let mut at = 0;
        while at < data.len() {
            let n = (SECTOR - (offset + at) % SECTOR).min(data.len() - at);
            sectors.push((offset + at, &data[at..at + n]));
            at += n;
        }
    }

    let kept = match how {
        Crash::Drop => 0,
        Crash::Tear => rng.random_below(sectors.len() + 1),
        Crash::Reorder => sectors.len(),
    };
    for (offset, data) in sectors.into_iter().take(kept) {
        if how == Crash::Tear || rng.random_below(2) == 0 {
            durable[offset..offset + data.len()].copy_from_slice(data);
        }
    }

    let mut volatile = vec![0; file.volatile.len()];
    volatile[..durable.len()].copy_from_slice(&durable);
    FileState {
        volatile,
        durable,
        pending: Vec::new(),
    }
}

impl Disk for SimDisk {
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        let mut world = lock(&self.0);
        world.begin_operation()?;
        if world.entries.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }

        let index = world.files.len();
        world.files.push(FileState {
            volatile: vec![0; size as usize],
            ..FileState::default()
        });
        world.entries.insert(name.to_string(), index);
        Ok(Arc::new(SimFile {
            state: self.0.clone(),
            index,
        }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let world = lock(&self.0);
        let index = *world.entries.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile {
            state: self.0.clone(),
            index,
        }))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(lock(&self.0).entries.keys().cloned().collect())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut world = lock(&self.0);
        world.begin_operation()?;
        let index = world.entries.remove(from).ok_or(io::ErrorKind::NotFound)?;
        world.entries.insert(to.to_string(), index);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut world = lock(&self.0);
        if !world.entries.contains_key(name) {
            return Err(io::ErrorKind::NotFound.into());
        }
        world.begin_operation()?;
        world.entries.remove(name);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut world = lock(&self.0);
        world.begin_operation()?;
        world.durable_entries = world.entries.clone();
        Ok(())
    }
}

impl DiskFile for SimFile {
    fn write_at(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        let mut world = lock(&self.state);
        let outcome = world.begin_operation();
        let data = parts.concat();
        let start = offset as usize;
        world.repair_overwritten_sectors(self.index, start..start + data.len())?;

        let file = &mut world.files[self.index];
        file.volatile[start..start + data.len()].copy_from_slice(&data);
        file.extend_to(start + data.len());
        // A failed write may still partly reach the disk.
        file.pending.push((start, data));
        outcome
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let world = lock(&self.state);
        let file = &world.files[self.index];
        let start = offset as usize;
        if world
            .unreadable_sectors_in(self.index, start..start + buffer.len())
            .next()
            .is_some()
        {
            return Err(media_error());
        }

        let bytes = file.volatile.get(start..start + buffer.len());
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    /// Reports the first run of readable sectors that hold only zeros.
    fn next_unwritten(&self, offset: u64) -> Option<Range<u64>> {
        let world = lock(&self.state);
        let (sectors, _) = world.files[self.index].volatile.as_chunks::<SECTOR>();
        let is_unwritten = |number: &usize| {
            sectors[*number] == [0; SECTOR] && !world.unreadable.contains(&(self.index, *number))
        };

        let first = ((offset as usize).div_ceil(SECTOR)..sectors.len()).find(is_unwritten)?;
        let count = (first..sectors.len()).take_while(is_unwritten).count();
        Some((first * SECTOR) as u64..((first + count) * SECTOR) as u64)
    }

    fn forget_cached(&self, offset: u64, length: u64) {
        let mut world = lock(&self.state);
        let file = &mut world.files[self.index];
        let mut fresh = file.durable.clone();
        // Dirty pages are not evicted.
        for (at, data) in &file.pending {
            fresh[*at..at + data.len()].copy_from_slice(data);
        }

        let end = ((offset + length) as usize).min(fresh.len());
        let range = (offset as usize).min(end)..end;
        file.volatile[range.clone()].copy_from_slice(&fresh[range]);
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut world = lock(&self.state);
        let failing = world.fault == Some((world.operations + 1, Fault::IoError));
        let outcome = world.begin_operation();

        let file = &mut world.files[self.index];
        match outcome {
            Ok(()) => {
                for (at, data) in file.pending.drain(..) {
                    file.durable[at..at + data.len()].copy_from_slice(&data);
                }
            }
            // The pages are marked clean although they were not written.
            Err(_) if failing => file.pending.clear(),
            Err(_) => {}
        }
        outcome
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn size(&self) -> io::Result<u64> {
        Ok(lock(&self.state).files[self.index].volatile.len() as u64)
    }
}

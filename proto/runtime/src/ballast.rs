//! A ballast file: reserved disk space that is released when the file system fills up. Deleting data and
//! starting a node both write before they free anything, so they need this space.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::fs::{FallocateFlags, fallocate};

use crate::volume;

const BALLAST_FILE_NAME: &str = "ballast";

/// Manages the ballast file of one directory, whether or not the file currently exists.
pub struct Ballast {
    directory: PathBuf,
    bytes: u64,
    /// The ballast is released when fewer than this many bytes are free.
    low: u64,
    is_allocated: Mutex<bool>,
}

/// Returns the number of bytes that the ballast file in `folder` currently occupies.
pub fn held_in(folder: &Path) -> u64 {
    fs::metadata(folder.join(BALLAST_FILE_NAME)).map_or(0, |meta| reserved_bytes(&meta))
}

/// Returns a file's length if the file system has allocated blocks for it, and 0 if the file is
/// sparse. Blocks for half of the length are enough to count as allocated, because ZFS reports
/// somewhat fewer blocks than a file has.
fn reserved_bytes(meta: &fs::Metadata) -> u64 {
    if meta.blocks() * 512 >= meta.len() / 2 {
        meta.len()
    } else {
        0
    }
}

/// Makes an empty file occupy `bytes` on disk, unless `fallocate` has already done so.
///
/// Some file systems lack that call, and on ZFS it succeeds but reserves nothing. The bytes are random,
/// because zeros or a repeated block would be compressed or deduplicated.
fn ensure_space_allocated(mut file: &File, bytes: u64) -> io::Result<()> {
    if reserved_bytes(&file.metadata()?) == bytes {
        return Ok(());
    }

    const BYTES_PER_WRITE: usize = 1 << 16;
    for offset in (0..bytes).step_by(BYTES_PER_WRITE) {
        file.write_all(
            &crate::random::bytes::<BYTES_PER_WRITE>()
                [..(bytes - offset).min(BYTES_PER_WRITE as u64) as usize],
        )?;
    }
    file.sync_all()
}

impl Ballast {
    /// Sets up a ballast of `bytes` bytes, to be released when fewer than `low` bytes are free.
    ///
    /// Creates the file if there is enough free space. A file left by an earlier run is released immediately
    /// if space is already low.
    pub fn new(folder: PathBuf, bytes: u64, low: u64) -> Self {
        let is_allocated = Mutex::new(bytes > 0 && held_in(&folder) == bytes);
        let ballast = Self {
            directory: folder,
            bytes,
            low,
            is_allocated,
        };

        ballast.relieve();
        ballast.restore();
        ballast
    }

    fn lock_allocated(&self) -> MutexGuard<'_, bool> {
        self.is_allocated
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Recreates the ballast file if it is missing and there is ample free space: at least twice
    /// the size of the ballast, plus four times the threshold `low` at which the ballast is
    /// released.
    pub fn restore(&self) {
        let mut is_allocated = self.lock_allocated();
        if *is_allocated || self.bytes == 0 {
            return;
        }
        if self
            .free_bytes()
            .is_none_or(|free| free < 2 * self.bytes + 4 * self.low)
        {
            return;
        }

        let made = File::create(self.directory.join(BALLAST_FILE_NAME)).and_then(|file| {
            // Ignore the error: `ensure_space_allocated` checks whether the space was reserved.
            let _ = fallocate(&file, FallocateFlags::empty(), 0, self.bytes);
            ensure_space_allocated(&file, self.bytes)
        });
        *is_allocated = made.is_ok();
        if !*is_allocated {
            // A partly written file would keep occupying scarce space.
            let _ = fs::remove_file(self.directory.join(BALLAST_FILE_NAME));
        }
    }

    fn free_bytes(&self) -> Option<u64> {
        volume::free_bytes(&self.directory).ok()
    }

    /// Releases the ballast if free space is below the threshold. Returns whether it was below.
    pub fn relieve(&self) -> bool {
        let low = self.free_bytes().is_some_and(|free| free < self.low);
        if low {
            self.drop_it();
        }
        low
    }

    /// Deletes the ballast file to free its space. Returns false if no file was deleted.
    pub fn drop_it(&self) -> bool {
        let mut is_allocated = self.lock_allocated();
        if !std::mem::take(&mut *is_allocated) {
            return false;
        }

        tracing::warn!(
            name: "the_file_system_is_full_the_ballast_is_given_up_so_that_room_can_be_made",
            folder = %self.directory.display(),
            "the file system is full; deleting the ballast file so that space can be reclaimed"
        );
        fs::remove_file(self.directory.join(BALLAST_FILE_NAME)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballast_occupies_space_where_preallocation_reserves_none() {
        const BALLAST_BYTES: u64 = (1 << 20) + 5;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(BALLAST_FILE_NAME);
        // Create a sparse file, which has the right length but occupies no space. On ZFS,
        // `fallocate` produces such a file.
        let sparse = || {
            File::create(&path)
                .and_then(|file| file.set_len(BALLAST_BYTES).map(|()| file))
                .unwrap()
        };
        let file = sparse();
        assert_eq!(held_in(directory.path()), 0);

        ensure_space_allocated(&file, BALLAST_BYTES).unwrap();
        assert_eq!(held_in(directory.path()), BALLAST_BYTES);
        let content = fs::read(&path).unwrap();
        let blocks: std::collections::BTreeSet<_> = content.as_chunks::<4096>().0.iter().collect();
        assert_eq!(blocks.len(), 256, "equal blocks could be compressed");

        sparse();
        Ballast::new(directory.path().into(), BALLAST_BYTES, 0);
        assert_eq!(
            held_in(directory.path()),
            BALLAST_BYTES,
            "a sparse ballast is replaced"
        );
    }

    #[test]
    fn existing_ballast_is_reused_and_released_when_space_is_low() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_path_buf();
        let ballast = Ballast::new(path.clone(), 1 << 20, 0);
        assert_eq!(held_in(&path), 1 << 20);
        drop(ballast);

        let ballast = Ballast::new(path.clone(), 1 << 20, 0);
        assert!(ballast.drop_it(), "the file of before is this one's");
        assert!(held_in(&path) == 0 && !ballast.drop_it());

        ballast.restore();
        assert_eq!(held_in(&path), 1 << 20);

        // Restart with free space far below the threshold.
        let ballast = Ballast::new(path.clone(), 1 << 20, u64::MAX / 8);
        assert!(held_in(&path) == 0 && ballast.relieve());
        ballast.restore();
        assert_eq!(held_in(&path), 0, "nor makes it while there is none");
    }
}

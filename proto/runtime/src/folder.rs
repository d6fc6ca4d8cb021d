//! Data directory helpers: an exclusive lock (two processes sharing a directory would corrupt it), durable
//! replacement of a small file, and an atomic swap of two directories.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::Write;
use std::path::Path;

/// An error from locking a data directory.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// Another process holds the lock.
    #[error("{0} is in use by another process")]
    Locked(String),
    /// The lock file could not be opened, locked or written.
    #[error("cannot open {path}: {source}")]
    Io {
        /// Path of the directory.
        path: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

/// An exclusive lock on a data directory. Released on drop, or by the kernel when the process exits.
#[derive(Debug)]
pub struct FolderLock(File);

impl FolderLock {
    /// Locks the directory, which must exist.
    pub fn acquire(folder: &Path) -> Result<Self, FolderError> {
        let failed = |source| FolderError::Io {
            path: folder.display().to_string(),
            source,
        };
        let path = folder.join("LOCK");
        let mut file = OpenOptions::new()
            .create(true)
            .read(true)
            .write(true)
            .truncate(false)
            .open(path)
            .map_err(failed)?;

        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => FolderError::Locked(folder.display().to_string()),
            TryLockError::Error(error) => failed(error),
        })?;

        file.set_len(0)
            .and_then(|()| writeln!(file, "{}", std::process::id()))
            .map_err(failed)?;
        Ok(Self(file))
    }
}

impl Drop for FolderLock {
    fn drop(&mut self) {
        // Unlock explicitly. Closing the file might not release the lock, because a forked child
        // holds a copy of the descriptor until it calls `exec`.
        let _ = self.0.unlock();
    }
}

/// Atomically and durably replaces a small file: writes `NAME.new`, syncs it, renames it and syncs the
/// directory.
///
/// After a crash the file has either its old or its new contents. `NAME.new` may be left behind; the next
/// write replaces it. `mode` gives the permissions of the new file.
pub fn write_durably(folder: &Path, name: &str, bytes: &[u8], mode: u32) -> std::io::Result<()> {
    use std::os::unix::fs::OpenOptionsExt;

    let temporary = folder.join(format!("{name}.new"));
    // A file left by an earlier attempt may have different permissions.
    match std::fs::remove_file(&temporary) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;

    std::fs::rename(temporary, folder.join(name))?;
    File::open(folder)?.sync_all()
}

/// Atomically swaps two directories on the same file system, so that both paths exist at all times. The swap
/// is durable once the parent directories are synced.
pub fn exchange(one: &Path, other: &Path) -> std::io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_exclusive_until_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let first = FolderLock::acquire(directory.path()).unwrap();
        assert!(matches!(
            FolderLock::acquire(directory.path()),
            Err(FolderError::Locked(_))
        ));

        let _inherited_descriptor = first.0.try_clone().unwrap();
        drop(first);
        FolderLock::acquire(directory.path()).unwrap();
    }

    #[test]
    fn durable_write_replaces_leftover_temporary() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("note.new"), "half of somethi").unwrap();

        for text in ["one", "two"] {
            write_durably(directory.path(), "note", text.as_bytes(), 0o600).unwrap();
            assert_eq!(
                std::fs::read_to_string(directory.path().join("note")).unwrap(),
                text
            );
        }

        let mode = std::fs::metadata(directory.path().join("note"))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(
            (mode & 0o777, directory.path().join("note.new").exists()),
            (0o600, false)
        );
    }

    #[test]
    fn exchange_swaps_directories_or_changes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| directory.path().join(name));
        std::fs::create_dir(&one).unwrap();
        std::fs::write(one.join("file"), b"x").unwrap();
        assert!(exchange(&one, &other).is_err());
        assert!(one.join("file").exists());

        std::fs::create_dir(&other).unwrap();
        exchange(&one, &other).unwrap();
        assert!(one.exists() && !one.join("file").exists() && other.join("file").exists());
    }
}

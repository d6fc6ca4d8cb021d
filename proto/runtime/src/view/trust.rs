//! Decides whether a view on disk can be trusted.
//!
//! A view with a `.suspect` marker file is never trusted. After a reboot, a view is trusted only if its engine syncs and
//! checksums what it writes, and if it is still in the directory where it was written. A copy may have been taken while
//! the node ran, so its files need not match each other or the log.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use wmall_kv::{Changes, Store, StoreError};

use crate::boot::boot_id;

/// Key that stores the ID of the boot during which the view was last written.
const BOOT_ID_KEY: &[u8] = b"\0boot";
/// Key that identifies the directory in which the view was last written.
const DIRECTORY_KEY: &[u8] = b"\0directory";

/// A view (a rebuildable database) stored in its own directory.
pub trait OnDisk: Store + Sized {
    /// Whether the engine recovers from a power cut to the state after some complete batch.
    const IS_CRASH_SAFE: bool = false;

    /// Opens the view in `folder`, creating an empty one if none exists. Corrupt files produce an error, even
    /// if the engine panics on them.
    fn open(folder: &Path) -> Result<Self, StoreError>;

    /// Opens the view in `folder` if it can be trusted up to its recorded log position. Returns `None` if it
    /// must be rebuilt.
    ///
    /// A corrupt length field can make an engine abort the process with a huge allocation. The view is
    /// therefore marked suspect while it is being opened, so that the next start rebuilds it.
    fn open_trusted(folder: &Path) -> Option<Self> {
        let boot = boot_id();
        if boot.is_empty() && !Self::IS_CRASH_SAFE || suspect_marker_path(folder).exists() {
            tracing::warn!(
                name: "a_view_failed_before_or_the_boot_cannot_be_told_it_is_built_anew",
                "rebuilding a database: it failed earlier, or the machine's boot ID is unavailable"
            );
            return None;
        }

        let trust = DatabaseFailureTracker::new(folder);
        trust.mark_suspect();
        let store = Self::open(folder)
            .inspect_err(
                |e| tracing::warn!(name: "a_view_does_not_open", %e, "cannot open a database"),
            )
            .ok()?;
        let stored = store
            .get(BOOT_ID_KEY)
            .inspect_err(
                |e| tracing::warn!(name: "a_view_can_t_be_read", %e, "cannot read a database"),
            )
            .ok()?;

        // Check whether the database was written since the machine last booted. If it has no boot
        // ID, it is either new and empty, which is fine, or it was never completely written.
        let is_same_boot = stored
            .as_deref()
            .map(|b| !b.is_empty() && b == boot.as_bytes());
        let is_new = || store.scan(b"", None, 1).is_ok_and(|pairs| pairs.is_empty());
        let is_durable = Self::IS_CRASH_SAFE
            && store.get(DIRECTORY_KEY).ok()? == Some(directory_id(folder).ok()?);
        if !is_durable && !is_same_boot.unwrap_or_else(is_new) {
            tracing::info!(
                name: "the_machine_was_started_anew_since_the_view_was_written",
                "rebuilding a database that is not known to be intact after the reboot"
            );
            return None;
        }

        record_boot_and_directory(&store, folder).ok()?;
        trust.clear_suspect_marker();
        Some(store)
    }

    /// Creates an empty view. An existing one is renamed with the extension `.broken` for investigation; only
    /// the latest such copy is kept.
    fn create_anew(folder: &Path) -> Result<Self, StoreError> {
        let failed =
            |e: std::io::Error| StoreError(format!("cannot replace the database directory: {e}"));

        if folder.exists() {
            let aside = folder.with_extension("broken");
            if aside.exists() {
                fs::remove_dir_all(&aside).map_err(failed)?;
            }
            fs::rename(folder, &aside).map_err(failed)?;
            sync_parent(folder).map_err(failed)?;
        }

        match fs::remove_file(suspect_marker_path(folder)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(failed(error));
            }
            _ => {}
        }

        let store = Self::open(folder)?;
        record_boot_and_directory(&store, folder)?;
        Ok(store)
    }

    /// Records that the view was written during boot `boot` of the machine.
    fn mark_boot(&self, boot: &str) -> Result<(), StoreError> {
        self.apply(&Changes::from([(
            BOOT_ID_KEY.to_vec(),
            Some(boot.as_bytes().to_vec()),
        )]))
    }
}

/// Returns a directory's inode number and creation time, which a copy does not share.
fn directory_id(directory: &Path) -> Result<Vec<u8>, StoreError> {
    let metadata = fs::metadata(directory).map_err(|error| StoreError(error.to_string()))?;
    let created = metadata
        .created()
        .ok()
        .and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    Ok(format!(
        "{} {}",
        metadata.ino(),
        created.unwrap_or_default().as_nanos()
    )
    .into())
}

/// Stores the machine's boot ID and the identity of `directory` in the database, so that the next
/// start can detect a reboot or a copied database.
pub(super) fn record_boot_and_directory(
    store: &impl OnDisk,
    directory: &Path,
) -> Result<(), StoreError> {
    store.apply(&Changes::from([(
        DIRECTORY_KEY.to_vec(),
        Some(directory_id(directory)?),
    )]))?;
    store.mark_boot(&boot_id())
}

fn sync_parent(directory: &Path) -> std::io::Result<()> {
    std::path::absolute(directory)?
        .parent()
        .map_or(Ok(()), |parent| fs::File::open(parent)?.sync_all())
}

/// Returns the path of the marker file that makes the next start rebuild the database. The file is
/// next to the database's directory, because the engine owns everything inside it.
pub(super) fn suspect_marker_path(directory: &Path) -> PathBuf {
    directory.with_extension("suspect")
}

/// Failure state and suspect marker of one view, shared by its active and replacement trees.
#[derive(Clone)]
pub(super) struct DatabaseFailureTracker {
    directory: PathBuf,
    /// The first error or panic.
    failed: Arc<OnceLock<StoreError>>,
}

impl DatabaseFailureTracker {
    pub(super) fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_path_buf(),
            failed: Arc::default(),
        }
    }

    /// Runs an engine operation. After an error or a panic, the view is marked suspect and the next start
    /// rebuilds it.
    pub(super) fn run_or_mark_suspect<T, E: std::fmt::Display>(
        &self,
        what: &str,
        step: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, StoreError> {
        catch_engine_failure(what, step).inspect_err(|error| {
            if self.failed.set(error.clone()).is_ok() {
                tracing::error!(
                    name: "a_view_failed_it_is_built_anew_at_the_next_start",
                    %error, what,
                    "a database operation failed; the database will be rebuilt at the next start"
                );
                self.mark_suspect();
            }
        })
    }

    pub(super) fn first_failure(&self) -> Option<StoreError> {
        self.failed.get().cloned()
    }

    /// Durably creates the suspect marker, so that the next start rebuilds the view.
    pub(super) fn mark_suspect(&self) {
        if let Err(error) = fs::write(suspect_marker_path(&self.directory), b"")
            .and_then(|()| sync_parent(&self.directory))
        {
            tracing::error!(
                name: "a_view_could_not_be_marked_remove_its_folder_before_the_next_start",
                %error,
                "cannot mark a database as suspect; remove its directory before the next start"
            );
        }
    }

    /// Durably removes the suspect marker.
    pub(super) fn clear_suspect_marker(&self) {
        if let Err(error) = fs::remove_file(suspect_marker_path(&self.directory))
            .and_then(|()| sync_parent(&self.directory))
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(
                name: "a_view_s_mark_stays_the_next_start_builds_it_anew",
                %error,
                "cannot remove a database's suspect marker; the database will be rebuilt at the next start"
            );
        }
    }

    /// Removes the suspect marker after a completed operation, unless the view has failed in the meantime.
    pub(super) fn clear_marker_unless_failed(&self) {
        // Check again after removing the marker. Another thread may have failed in between, and
        // then its marker was just removed. That thread records its error before it writes the
        // marker, so the second check sees the failure.
        if self.first_failure().is_none() {
            self.clear_suspect_marker();
        }
        if self.first_failure().is_some() {
            self.mark_suspect();
        }
    }

    #[cfg(test)]
    pub(super) fn simulate_failure(&self) {
        self.failed.set(StoreError("it failed".into())).unwrap();
    }
}

/// Runs `step`, converting the engine's errors and panics into a `StoreError`.
pub(super) fn catch_engine_failure<T, E: std::fmt::Display>(
    what: &str,
    step: impl FnOnce() -> Result<T, E>,
) -> Result<T, StoreError> {
    match std::panic::catch_unwind(std::panic::AssertUnwindSafe(step)) {
        Ok(outcome) => outcome.map_err(|e| StoreError(e.to_string())),
        Err(_) => Err(StoreError(format!(
            "the database engine panicked while {what}"
        ))),
    }
}

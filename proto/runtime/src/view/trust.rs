//! Whether a view on disk may be believed: the marks beside it, and the rules that both engines share.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use wmall_kv::{Changes, Store, StoreError};

use crate::boot::boot_id;

/// In which boot a view was last written.
const BOOT_KEY: &[u8] = b"\0boot";

/// A view in a folder of its own.
pub trait OnDisk: Store + Sized {
    /// Opens the folder, or makes an empty view where there is none. Damaged files are an error, whatever the
    /// engine makes of them.
    fn open(folder: &Path) -> Result<Self, StoreError>;

    /// Opens the view in this folder if it can be trusted as far as its own position says; none if it must
    /// be built anew. An engine that reads a damaged length may ask for more memory than there is, which ends
    /// the process. So the view is marked meanwhile, and the next start builds it anew.
    fn open_trusted(folder: &Path) -> Option<Self> {
        let boot = boot_id();
        if boot.is_empty() || suspect_mark(folder).exists() {
            tracing::warn!(
                "rebuilding a database: it failed earlier, or the machine's boot ID is unavailable"
            );
            return None;
        }
        let trust = Trust::new(folder);
        trust.distrust();
        let store = Self::open(folder).inspect_err(|e| tracing::warn!(%e, "cannot open a database")).ok()?;
        let stored =
            store.get(BOOT_KEY).inspect_err(|e| tracing::warn!(%e, "cannot read a database")).ok()?;
        // Without a mark it was never written whole, unless it is new.
        let same = stored.as_deref().map(|b| b == boot.as_bytes());
        let is_new = || store.scan(b"", None, 1).is_ok_and(|pairs| pairs.is_empty());
        if !same.unwrap_or_else(is_new) {
            tracing::info!("the machine has rebooted since the database was written");
            return None;
        }
        store.mark_boot(&boot).ok()?;
        trust.trust();
        Some(store)
    }

    /// Makes an empty view. The one that is there is moved aside for inquiry and not deleted. One such is
    /// kept.
    fn create_anew(folder: &Path) -> Result<Self, StoreError> {
        let failed = |e: std::io::Error| StoreError(format!("cannot replace the database directory: {e}"));
        if folder.exists() {
            let aside = folder.with_extension("broken");
            if aside.exists() {
                fs::remove_dir_all(&aside).map_err(failed)?;
            }
            fs::rename(folder, &aside).map_err(failed)?;
        }
        match fs::remove_file(suspect_mark(folder)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(failed(error)),
            _ => {}
        }
        let store = Self::open(folder)?;
        store.mark_boot(&boot_id())?;
        Ok(store)
    }

    /// Says that the view was written in this boot of the machine.
    fn mark_boot(&self, boot: &str) -> Result<(), StoreError> {
        self.apply(&Changes::from([(BOOT_KEY.to_vec(), Some(boot.as_bytes().to_vec()))]))
    }
}

/// Beside the view's folder, which is the engine's.
pub(super) fn suspect_mark(folder: &Path) -> PathBuf {
    folder.with_extension("suspect")
}

/// The trust in one view, shared by its maps.
#[derive(Clone)]
pub(super) struct Trust {
    folder: PathBuf,
    /// The first error or panic.
    failed: Arc<OnceLock<StoreError>>,
}

impl Trust {
    pub(super) fn new(folder: &Path) -> Self {
        Self { folder: folder.to_path_buf(), failed: Arc::default() }
    }

    /// Runs a step of the engine. After an error, or a panic where others return errors, nothing that the
    /// view says is believed: the next start builds it anew.
    pub(super) fn guard<T, E: std::fmt::Display>(
        &self,
        what: &str,
        step: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, StoreError> {
        catching(what, step).inspect_err(|error| {
            if self.failed.set(error.clone()).is_ok() {
                tracing::error!(%error, what, "a database operation failed; the database will be rebuilt at the next start");
                self.distrust();
            }
        })
    }

    pub(super) fn failed(&self) -> Option<StoreError> {
        self.failed.get().cloned()
    }

    pub(super) fn distrust(&self) {
        if let Err(error) = fs::write(suspect_mark(&self.folder), b"") {
            tracing::error!(%error, "cannot mark a database as suspect; remove its directory before the next start");
        }
    }

    pub(super) fn trust(&self) {
        if let Err(error) = fs::remove_file(suspect_mark(&self.folder))
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot remove a database's suspect marker; the database will be rebuilt at the next start");
        }
    }

    /// Takes a mark back that was set for a step which has ended, unless the view has failed meanwhile.
    pub(super) fn trust_unless_failed(&self) {
        // One that fails on another thread sets the mark once it has told of it.
        if self.failed().is_none() {
            self.trust();
        }
        if self.failed().is_some() {
            self.distrust();
        }
    }

    #[cfg(test)]
    pub(super) fn fail(&self) {
        self.failed.set(StoreError("it failed".into())).unwrap();
    }
}

/// Turns the engine's errors and panics into one kind of error.
pub(super) fn catching<T, E: std::fmt::Display>(
    what: &str,
    step: impl FnOnce() -> Result<T, E>,
) -> Result<T, StoreError> {
    match std::panic::catch_unwind(std::panic::AssertUnwindSafe(step)) {
        Ok(outcome) => outcome.map_err(|e| StoreError(e.to_string())),
        Err(_) => Err(StoreError(format!("the database engine panicked while {what}"))),
    }
}

//! Small files, written durably and read with a reason where that fails.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Why a file can't be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The system's error.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: String,
        /// The error.
        source: io::Error,
    },
    /// Its contents make no sense.
    #[error("{path}: {why}")]
    Malformed {
        /// The file.
        path: String,
        /// The fault.
        why: String,
    },
}

pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> FileError + '_ {
    |source| FileError::Io { path: path.display().to_string(), source }
}

pub(crate) fn malformed(path: &Path, why: impl ToString) -> FileError {
    FileError::Malformed { path: path.display().to_string(), why: why.to_string() }
}

pub(crate) fn read(path: &Path) -> Result<String, FileError> {
    wmall_base::text::read(path).map_err(at(path))
}

/// Reads a key, ignoring white space around its lines.
pub(crate) fn read_key(path: &Path) -> Result<String, FileError> {
    wmall_base::text::read_trimmed(path).map_err(at(path))
}

/// Writes a file that is not there yet, with this mode, and makes it durable.
pub(crate) fn write_new(path: &Path, text: &str, mode: u32) -> Result<(), FileError> {
    let write = || {
        let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        match path.parent() {
            Some(folder) if !folder.as_os_str().is_empty() => File::open(folder)?.sync_all(),
            _ => Ok(()),
        }
    };
    write().map_err(at(path))
}

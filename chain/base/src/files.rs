//! Reads and durably writes small files, with errors that name the path.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::encoded::Hex;

/// An error reading or writing a key, token or genesis file.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// An I/O operation failed.
    #[error("{path}: {source}")]
    Io {
        /// Path of the file.
        path: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file's contents or permissions are invalid.
    #[error("{path}: {why}")]
    Malformed {
        /// Path of the file.
        path: String,
        /// What is wrong with the file.
        why: String,
    },
}

/// Returns a closure for `map_err` that attaches `path` to an I/O error.
pub(crate) fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> FileError + '_ {
    |source| FileError::Io {
        path: path.display().to_string(),
        source,
    }
}

/// Returns the error for a file with invalid contents.
pub fn malformed_file_error(path: &Path, why: impl ToString) -> FileError {
    FileError::Malformed {
        path: path.display().to_string(),
        why: why.to_string(),
    }
}

pub(crate) fn read_text_file(path: &Path) -> Result<String, FileError> {
    wmall_base::text::read(path).map_err(io_error_at(path))
}

/// Reads a key, ignoring white space around its lines.
pub(crate) fn read_key(path: &Path) -> Result<String, FileError> {
    wmall_base::text::read_trimmed(path).map_err(io_error_at(path))
}

/// Creates a file with permissions `mode`, and syncs it and its directory. Fails if the file exists.
pub(crate) fn write_new_file(path: &Path, text: &str, mode: u32) -> Result<(), FileError> {
    let write = || {
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(path)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;

        match path.parent() {
            Some(directory) if !directory.as_os_str().is_empty() => {
                File::open(directory)?.sync_all()
            }
            _ => Ok(()),
        }
    };
    write().map_err(io_error_at(path))
}

/// Reads a secret that [`write_secret`] wrote with `head` as the first line. `why` is the error
/// message if the file has any other content.
pub fn read_secret(path: &Path, head: &str, why: &str) -> Result<[u8; 32], FileError> {
    let secret = read_key(path)?
        .strip_prefix(head)
        .and_then(|hex| hex.trim().parse().ok());
    secret
        .map(|Hex(secret)| secret)
        .ok_or_else(|| malformed_file_error(path, why))
}

/// Writes a secret to a new file with mode 0600, after the line `head`.
pub fn write_secret(path: &Path, head: &str, secret: [u8; 32]) -> Result<(), FileError> {
    write_new_file(path, &format!("{head}\n{}\n", Hex(secret)), 0o600)
}

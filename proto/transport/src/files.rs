//! Writes small secret files atomically and durably, readable only by their owner.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::error::AuthorityError;

pub(crate) fn write_private(path: &Path, content: &[u8]) -> Result<(), AuthorityError> {
    let failed = |source| AuthorityError::Write {
        path: path.display().to_string(),
        source,
    };
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(failed)?;
    }

    // Use a unique temporary name, because another process may be renewing the same identity.
    let mut random = [0u8; 8];
    let filled = rustls::crypto::aws_lc_rs::default_provider()
        .secure_random
        .fill(&mut random);
    filled.map_err(|_| failed(std::io::Error::other("the random number generator failed")))?;
    let temporary = path.with_extension(format!("{}.new", wmall_proto::ids::to_hex(&random)));

    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)
        .map_err(failed)?;
    file.write_all(content)
        .and_then(|()| file.sync_all())
        .map_err(failed)?;

    fs::rename(&temporary, path).map_err(failed)?;
    // Sync the directory, so that the rename survives a crash.
    let directory = path.parent().map(File::open).transpose().map_err(failed)?;
    directory.map_or(Ok(()), |f| f.sync_all()).map_err(failed)
}

/// Removes a file if it exists.
pub(crate) fn remove_if_exists(path: &Path) -> Result<(), AuthorityError> {
    match fs::remove_file(path) {
        Err(source) if source.kind() != ErrorKind::NotFound => Err(AuthorityError::Write {
            path: path.display().to_string(),
            source,
        }),
        _ => Ok(()),
    }
}

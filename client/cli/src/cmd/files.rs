//! Helpers that read files and create directories, with user-facing errors.

use std::path::Path;

use crate::exit::Failure;

pub(crate) fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(file).map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))
}

pub(crate) fn create_directory(folder: &Path) -> Result<(), Failure> {
    let made = std::fs::create_dir_all(folder);
    made.map_err(|e| Failure::local(format!("cannot create {}", folder.display()), &e))
}

/// Replaces a file atomically, so that an interrupted command leaves the old content.
pub(crate) fn replace(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let written = wmall_runtime::OutFile::create(file).and_then(|mut out| {
        std::io::Write::write_all(out.file(), bytes)?;
        out.publish()
    });
    written.map_err(|e| Failure::local(format!("cannot write {}", file.display()), &e))
}

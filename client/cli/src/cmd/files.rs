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

//! Tells a data directory that was copied or restored from one that has stayed in place.
//!
//! The marker file holds its own inode number and creation time, which no copy keeps. A snapshot of a whole disk keeps
//! both, so only peers and the archive can reveal that.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

const MARKER_FILE: &str = "in-place";

fn identity(metadata: &Metadata) -> String {
    // Some file systems record no creation time.
    let created = metadata.created().ok();
    let created = created.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    format!(
        "{} {}\n",
        metadata.ino(),
        created.unwrap_or_default().as_nanos()
    )
}

/// Whether the directory has a marker that was written elsewhere.
pub(crate) fn is_copy(directory: &Path) -> bool {
    let path = directory.join(MARKER_FILE);
    fs::metadata(&path).is_ok_and(|metadata| {
        !fs::read_to_string(&path).is_ok_and(|recorded| recorded == identity(&metadata))
    })
}

/// Records that the directory is the one that the validator votes from.
///
/// Each call makes a new file, so a tool that restores only the files that differ replaces this one too.
pub(crate) fn mark_in_place(directory: &Path) -> io::Result<()> {
    let new = directory.join(MARKER_FILE).with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(identity(&file.metadata()?).as_bytes())?;
    file.sync_all()?;

    fs::rename(&new, directory.join(MARKER_FILE))?;
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_is_recognised_and_rename_is_not() {
        let root = tempfile::tempdir().unwrap();
        let [original, renamed, copy] = ["a", "b", "c"].map(|name| root.path().join(name));
        fs::create_dir(&original).unwrap();
        assert!(!is_copy(&original), "an earlier release wrote no marker");

        mark_in_place(&original).unwrap();
        fs::rename(&original, &renamed).unwrap();
        assert!(!is_copy(&renamed));

        fs::create_dir(&copy).unwrap();
        fs::copy(renamed.join(MARKER_FILE), copy.join(MARKER_FILE)).unwrap();
        assert!(is_copy(&copy));
    }
}

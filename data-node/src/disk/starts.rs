//! Counts how often a disk has been opened, in a file next to its superblock that is made durable before the
//! disk is used. The metadata nodes store the latest count, and use it to detect a disk that was cloned or
//! restored from an older copy.

use std::fs;
use std::io;
use std::path::Path;

use wmall_journal::IoFault;
use wmall_runtime::folder::write_durably;

const START_COUNTER_FILE: &str = "starts";

/// Durably increments the start counter and returns it. A missing file counts as zero.
pub(super) fn increment_start_counter(directory: &Path) -> io::Result<u64> {
    let before: u64 = match fs::read_to_string(directory.join(START_COUNTER_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
        // Treat an unreadable counter as zero. The metadata nodes supply the correct value at registration.
        Err(error)
            if error.kind() == io::ErrorKind::InvalidData
                || IoFault::of(&error) == IoFault::Medium =>
        {
            0
        }
        read => read?.trim().parse().unwrap_or(0),
    };

    let now = before.saturating_add(1);
    set_start_counter(directory, now)?;
    Ok(now)
}

/// Durably sets the start counter.
pub(super) fn set_start_counter(directory: &Path, starts: u64) -> io::Result<()> {
    write_durably(
        directory,
        START_COUNTER_FILE,
        format!("{starts}\n").as_bytes(),
        0o644,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_counter_increments_from_stored_value() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(
            (
                increment_start_counter(directory.path()).unwrap(),
                increment_start_counter(directory.path()).unwrap()
            ),
            (1, 2)
        );

        set_start_counter(directory.path(), 70).unwrap();
        assert_eq!(increment_start_counter(directory.path()).unwrap(), 71);

        for junk in [&b"junk"[..], b"\xff\xfe"] {
            fs::write(directory.path().join(START_COUNTER_FILE), junk).unwrap();
            assert_eq!(increment_start_counter(directory.path()).unwrap(), 1);
        }
    }
}

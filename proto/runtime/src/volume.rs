//! Size and free space of file systems.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns the bytes available to an unprivileged process on the file system that contains `folder`.
pub fn free_bytes(folder: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(folder)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Returns the total size, in bytes, of the file system that contains `folder`.
pub fn size(folder: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(folder)?;
    Ok(stat.f_blocks.saturating_mul(stat.f_frsize))
}

/// Returns the device ID and free bytes of the file system that contains `folder`. Directories with the same
/// device ID share that space.
pub fn of(folder: &Path) -> io::Result<(u64, u64)> {
    Ok((std::fs::metadata(folder)?.dev(), free_bytes(folder)?))
}

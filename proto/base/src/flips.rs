//! Fault injection: flips a bit of data that rests in memory. Internal and unstable.
//!
//! It works only with the `testing` feature, and only if `WMALL_FLIPS` names a directory. A test creates a file there
//! with the name of a point. The first process that passes the point removes the file and flips the bit.

use std::path::PathBuf;
use std::sync::LazyLock;

const FLIPPED_BIT: u8 = 0x10;

/// Returns whether a test has asked for a flip at `point`, and no process has made it yet.
#[inline]
fn take_request(point: &str) -> bool {
    static DIRECTORY: LazyLock<Option<PathBuf>> =
        LazyLock::new(|| std::env::var_os("WMALL_FLIPS").map(PathBuf::from));

    let remove = |directory: &PathBuf| std::fs::remove_file(directory.join(point)).is_ok();
    cfg!(feature = "testing") && DIRECTORY.as_ref().is_some_and(remove)
}

/// Marks a point at which `bytes` rest between two checks.
#[inline]
pub fn may_flip(point: &str, bytes: &[u8]) {
    if !bytes.is_empty() && take_request(point) {
        #[cfg(feature = "testing")]
        flip_in_place(&bytes[bytes.len() / 2]);
    }
}

/// Returns a copy of `bytes` with a flipped bit, if a test asks for one.
#[inline]
pub fn flipped_copy(point: &str, bytes: &[u8]) -> Option<Vec<u8>> {
    let mut copy = take_request(point).then(|| bytes.to_vec())?;
    *copy.first_mut()? ^= FLIPPED_BIT;
    Some(copy)
}

/// Has the kernel change the byte behind the program's back, as faulty memory would.
#[cfg(feature = "testing")]
fn flip_in_place(byte: &u8) {
    use std::os::unix::fs::FileExt;

    let address = std::ptr::from_ref(byte).expose_provenance() as u64;
    let memory = std::fs::File::options().write(true).open("/proc/self/mem");
    if let Err(error) =
        memory.and_then(|memory| memory.write_all_at(&[byte ^ FLIPPED_BIT], address))
    {
        tracing::error!(%error, "cannot flip a bit; aborting");
        std::process::abort();
    }
}

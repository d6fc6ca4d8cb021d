//! Classifies I/O errors by cause. Use [`IoFault::of`] instead of matching on `errno` elsewhere.
//!
//! - Media error (`EIO`, `ENODATA`, `EBADMSG`): only the affected bytes are unreadable.
//! - Resource exhaustion (`EMFILE`, `ENFILE`, `ENOMEM`, `EAGAIN`): may be transient; the disk is not at
//!   fault.
//! - No space left, or quota exceeded: the disk is full.
//! - Anything else: the disk has failed.

use std::io;

use rustix::io::Errno;

/// The cause of an I/O error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IoFault {
    /// A media error: the affected bytes are unreadable, but the rest of the disk may be fine.
    Medium,
    /// The process or its host is out of file descriptors, memory or threads. May be transient.
    Process,
    /// The disk is full.
    Full,
    /// The disk has failed.
    Disk,
}

impl IoFault {
    /// Classifies an I/O error.
    pub fn of(error: &io::Error) -> Self {
        // File systems that checksum their data return `EBADMSG` on a mismatch.
        const MEDIA_ERRNOS: [Errno; 3] = [Errno::IO, Errno::NODATA, Errno::BADMSG];
        const RESOURCE_ERRNOS: [Errno; 4] =
            [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::AGAIN];

        let code = error.raw_os_error();
        let is = |errno: &Errno| Some(errno.raw_os_error()) == code;
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full,
            io::ErrorKind::OutOfMemory | io::ErrorKind::WouldBlock => Self::Process,
            _ if MEDIA_ERRNOS.iter().any(is) => Self::Medium,
            _ if RESOURCE_ERRNOS.iter().any(is) => Self::Process,
            _ => Self::Disk,
        }
    }
}

pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    IoFault::of(error) == IoFault::Medium
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_by_cause() {
        let of = |errno: Errno| IoFault::of(&errno.into());
        for errno in [Errno::IO, Errno::NODATA, Errno::BADMSG] {
            assert_eq!(of(errno), IoFault::Medium);
        }
        for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::AGAIN] {
            assert_eq!(of(errno), IoFault::Process);
        }
        assert_eq!(
            (of(Errno::NOSPC), of(Errno::DQUOT)),
            (IoFault::Full, IoFault::Full)
        );
        assert_eq!(
            (of(Errno::ROFS), of(Errno::ACCESS)),
            (IoFault::Disk, IoFault::Disk)
        );
        assert_eq!(
            IoFault::of(&io::Error::other("the power is off")),
            IoFault::Disk
        );
    }
}

//! Direct I/O (`O_DIRECT`) for data that will not be read soon. Bypassing the page cache avoids evicting hot
//! data and saves allocating, filling and freeing cache pages.
//!
//! Whole pages go straight to the disk from an aligned buffer. The partial pages at either end use buffered
//! writes, so no page is ever written both ways. If the file system does not support direct I/O, all writes
//! are buffered.
//!
//! Direct writes are not durable until the file is synced.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use bytes::Bytes;
use rustix::fs::OFlags;

/// Alignment in bytes of the addresses, offsets and lengths of direct writes. A multiple of any disk's block
/// size.
const PAGE_BYTES: usize = 4096;
/// Size of the buffer in bytes. Longer writes are split.
const BUFFER_BYTES: usize = 4 << 20;

/// A direct I/O writer with its own aligned buffer. Keeps one file open at a time.
#[derive(Debug, Default)]
pub(crate) struct DirectWriter {
    buffer: Vec<u8>,
    /// Number and `O_DIRECT` handle of the last file written. The handle is `None` if direct I/O is
    /// unavailable for that file.
    open: Option<(u64, Option<File>)>,
}

impl DirectWriter {
    /// Writes the whole pages covered by `parts`, and returns the number of leading and trailing bytes that
    /// the caller must still write. Leaves all bytes to the caller if direct I/O is unavailable.
    pub(crate) fn write(
        &mut self,
        number: u64,
        file: &File,
        parts: &[Bytes],
        offset: u64,
    ) -> io::Result<(usize, usize)> {
        let length: usize = parts.iter().map(Bytes::len).sum();
        let head = (PAGE_BYTES - (offset % PAGE_BYTES as u64) as usize) % PAGE_BYTES;
        let middle = length.saturating_sub(head) / PAGE_BYTES * PAGE_BYTES;
        if middle == 0 || self.direct_handle(number, file).is_none() {
            return Ok((length, 0));
        }

        if self.buffer.is_empty() {
            self.buffer = vec![0; BUFFER_BYTES + PAGE_BYTES];
        }
        let aligned = self.buffer.as_ptr().align_offset(PAGE_BYTES);
        let Some((_, Some(handle))) = &self.open else {
            return Ok((length, 0));
        };

        let mut rest = PartsCursor { parts, at: 0 };
        rest.skip(head);
        let mut done = 0;
        while done < middle {
            let step_bytes = (middle - done).min(BUFFER_BYTES);
            let buffer = &mut self.buffer[aligned..aligned + step_bytes];
            rest.fill(buffer);
            match handle.write_all_at(buffer, offset + (head + done) as u64) {
                Ok(()) => done += step_bytes,
                // `EIO` comes from the disk and is final. Other errors may be specific to direct I/O
                // (lengths, memory, extent splits), so fall back to a buffered write of the whole range,
                // overwriting what was already written.
                Err(error)
                    if error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) =>
                {
                    return Err(error);
                }
                Err(error) => {
                    tracing::warn!(
                        name: "a_write_past_the_page_cache_failed_it_is_made_the_usual_way",
                        %error,
                        "direct write failed; falling back to buffered writes"
                    );
                    self.open = Some((number, None));
                    return Ok((length, 0));
                }
            }
        }

        Ok((head, length - head - middle))
    }

    /// Closes the last file written. A deleted file frees its space only once every handle to it is closed.
    pub(crate) fn close_file(&mut self) {
        self.open = None;
    }

    /// Returns an `O_DIRECT` handle for an open file. Reopens it through `/proc`, which works even after a
    /// rename.
    fn direct_handle(&mut self, number: u64, file: &File) -> Option<&File> {
        if self.open.as_ref().is_none_or(|(known, _)| *known != number) {
            let path = format!("/proc/self/fd/{}", file.as_raw_fd());
            let handle = OpenOptions::new()
                .write(true)
                .custom_flags(OFlags::DIRECT.bits() as i32)
                .open(path);
            if let Err(error) = &handle {
                tracing::debug!(
                    name: "no_writes_past_the_page_cache_here",
                    %error,
                    "direct I/O is not available for this file"
                );
            }
            self.open = Some((number, handle.ok()));
        }

        self.open.as_ref().and_then(|(_, handle)| handle.as_ref())
    }
}

/// A forward-only cursor over a list of buffers.
struct PartsCursor<'a> {
    parts: &'a [Bytes],
    /// Bytes of the first buffer that have been consumed.
    at: usize,
}

impl PartsCursor<'_> {
    fn skip(&mut self, mut count: usize) {
        while let Some(first) = self.parts.first() {
            let left = first.len() - self.at;
            if count < left {
                self.at += count;
                return;
            }
            count -= left;
            self.parts = &self.parts[1..];
            self.at = 0;
        }
    }

    fn fill(&mut self, mut into: &mut [u8]) {
        while let Some(first) = self.parts.first().filter(|_| !into.is_empty()) {
            let left = &first[self.at..];
            let count = left.len().min(into.len());
            into[..count].copy_from_slice(&left[..count]);
            into = &mut into[count..];
            self.skip(count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn patterned_bytes(length: usize) -> Vec<u8> {
        (0..length).map(|i| (i * 31 + i / 251) as u8).collect()
    }

    #[test]
    fn only_whole_pages_are_written_directly() {
        let file = tempfile::tempfile().unwrap();
        let bytes = patterned_bytes(9 << 20 | 123);
        file.set_len(16 << 20).unwrap();
        file.write_all_at(&[7; 8192], 0).unwrap();
        let parts: Vec<Bytes> = bytes.chunks(70_001).map(Bytes::copy_from_slice).collect();

        let mut direct = DirectWriter::default();
        let (head, tail) = direct.write(1, &file, &parts, 5000).unwrap();
        assert_eq!(
            head,
            8192 - 5000,
            "the temporary files need a file system that has O_DIRECT"
        );
        assert_eq!(tail, (5000 + bytes.len()) % PAGE_BYTES);

        let mut read_back = vec![0; bytes.len()];
        file.read_exact_at(&mut read_back, 5000).unwrap();
        assert_eq!(
            read_back[head..bytes.len() - tail],
            bytes[head..bytes.len() - tail]
        );
        assert!(
            read_back[..head].iter().all(|b| *b == 7),
            "the rest of the page is another one's"
        );
        assert!(read_back[bytes.len() - tail..].iter().all(|b| *b == 0));

        // A direct write invalidates the pages that the previous read cached.
        let other = patterned_bytes(bytes.len())
            .iter()
            .map(|b| !b)
            .collect::<Vec<_>>();
        direct
            .write(1, &file, &[other.clone().into()], 5000)
            .unwrap();
        file.read_exact_at(&mut read_back, 5000).unwrap();
        assert_eq!(
            read_back[head..bytes.len() - tail],
            other[head..bytes.len() - tail]
        );
    }

    #[test]
    fn falls_back_to_buffered_writes_without_o_direct() {
        let parts = [Bytes::from(vec![1; 1 << 20])];
        let file = File::open("/proc/self/status").unwrap();
        let left = DirectWriter::default().write(1, &file, &parts, 0).unwrap();
        assert_eq!(left, (1 << 20, 0));
    }

    proptest! {
        #[test]
        fn cursor_reads_parts_in_order(
            lengths in proptest::collection::vec(0usize..50, 0..20),
            skip in 0usize..300,
            turn in 1usize..40,
        ) {
            let all = patterned_bytes(lengths.iter().sum());
            let mut at = 0;
            let parts: Vec<Bytes> = lengths.iter().map(|n| { at += n; Bytes::copy_from_slice(&all[at - n..at]) }).collect();
            let mut rest = PartsCursor { parts: &parts, at: 0 };
            let skip = skip.min(all.len());
            rest.skip(skip);

            let mut seen = Vec::new();
            while seen.len() + turn <= all.len() - skip {
                let mut into = vec![0; turn];
                rest.fill(&mut into);
                seen.extend(into);
            }
            prop_assert_eq!(&seen, &all[skip..skip + seen.len()]);
        }
    }
}

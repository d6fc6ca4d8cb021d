//! Streams any range of a snapshot as a GNU tar archive. Every byte follows from the snapshot's CID, so a download can
//! resume at any gateway.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use s3s::S3Result;
use tar::{EntryType, Header};
use wmall_snapshot::{Entry, EntryKind, MAX_TAR_NAME_BYTES, TAR_RECORD_BYTES};

use super::reader::SnapshotReader;

type Parts = BoxStream<'static, S3Result<Bytes>>;

const TRAILER_BYTES: u64 = 2 * TAR_RECORD_BYTES;
/// A snapshot has no times. This is the start of the year 2000, because `tar` warns about 0.
const MODIFIED_SECONDS: u64 = 946_684_800;

pub(super) fn length(reader: &SnapshotReader) -> u64 {
    let entries: u64 = reader.root.pages.iter().map(|page| page.tar_bytes).sum();
    entries + TRAILER_BYTES
}

/// Lays pieces end to end, and tells which part of each lies in a range.
struct Cursor {
    offset: u64,
    range: Range<u64>,
}

impl Cursor {
    fn new(range: Range<u64>) -> Self {
        Self { offset: 0, range }
    }

    /// Passes the next piece, and returns its wanted part, relative to its start.
    fn advance(&mut self, length: u64) -> Range<u64> {
        let clamp = |position: u64| position.saturating_sub(self.offset).min(length);
        let wanted = clamp(self.range.start)..clamp(self.range.end);
        self.offset += length;
        wanted
    }
}

fn slice(bytes: Vec<u8>, range: Range<u64>) -> Parts {
    let part = Bytes::from(bytes).slice(range.start as usize..range.end as usize);
    stream::iter((!part.is_empty()).then_some(Ok(part))).boxed()
}

fn header(kind: EntryType, mode: u32, size: u64, name: &str, link: &str) -> [u8; 512] {
    let copy = |field: &mut [u8; MAX_TAR_NAME_BYTES], text: &str| {
        let length = text.len().min(field.len());
        field[..length].copy_from_slice(&text.as_bytes()[..length]);
    };

    let mut header = Header::new_gnu();
    copy(&mut header.as_old_mut().name, name);
    copy(&mut header.as_old_mut().linkname, link);
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(MODIFIED_SECONDS);
    header.set_cksum();
    *header.as_bytes()
}

/// Returns everything that precedes the entry's content.
fn headers_of(entry: &Entry) -> Vec<u8> {
    let (kind, mode, link) = match &entry.kind {
        EntryKind::Directory => (EntryType::Directory, 0o755, ""),
        EntryKind::File { is_executable, .. } if *is_executable => (EntryType::Regular, 0o755, ""),
        EntryKind::File { .. } => (EntryType::Regular, 0o644, ""),
        EntryKind::Link { target } => (EntryType::Symlink, 0o777, target.as_str()),
    };

    let mut bytes = Vec::new();
    let names = [
        (EntryType::GNULongLink, link),
        (EntryType::GNULongName, &entry.path),
    ];
    for (kind, name) in names {
        if name.len() > MAX_TAR_NAME_BYTES {
            bytes.extend(header(
                kind,
                0o644,
                name.len() as u64 + 1,
                "././@LongLink",
                "",
            ));
            bytes.extend(name.bytes());
            bytes.resize(
                (bytes.len() + 1).next_multiple_of(TAR_RECORD_BYTES as usize),
                0,
            );
        }
    }
    bytes.extend(header(kind, mode, entry.size(), &entry.path, link));
    bytes
}

fn stream_entry(reader: Arc<SnapshotReader>, entry: Entry, range: Range<u64>) -> Parts {
    let mut cursor = Cursor::new(range);
    let headers = headers_of(&entry);
    let wanted = cursor.advance(headers.len() as u64);
    let headers = slice(headers, wanted);
    let EntryKind::File { content, .. } = entry.kind else {
        return headers;
    };

    let padding = content.size.next_multiple_of(TAR_RECORD_BYTES) - content.size;
    let wanted = cursor.advance(content.size);
    let content = reader.stream_file(content, wanted);
    let padding = slice(vec![0; padding as usize], cursor.advance(padding));
    headers.chain(content).chain(padding).boxed()
}

async fn stream_page(
    reader: Arc<SnapshotReader>,
    number: usize,
    range: Range<u64>,
) -> S3Result<Parts> {
    let (entries, memory) = reader.page(&reader.root.pages[number]).await?;
    let mut cursor = Cursor::new(range);

    let wanted = entries.into_iter().filter_map(move |entry| {
        let _held = &memory;
        let range = cursor.advance(entry.tar_bytes());
        (!range.is_empty()).then(|| stream_entry(reader.clone(), entry, range))
    });
    Ok(stream::iter(wanted).flatten().boxed())
}

pub(super) fn stream(reader: Arc<SnapshotReader>, range: Range<u64>) -> Parts {
    let mut cursor = Cursor::new(range);
    let ranges = reader
        .root
        .pages
        .iter()
        .map(|page| cursor.advance(page.tar_bytes));
    let wanted = Vec::from_iter(ranges.enumerate().filter(|(_, range)| !range.is_empty()));
    let trailer = slice(
        vec![0; TRAILER_BYTES as usize],
        cursor.advance(TRAILER_BYTES),
    );

    let pages = stream::iter(wanted)
        .then(move |(number, range)| stream_page(reader.clone(), number, range));
    pages.try_flatten().chain(trailer).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_have_the_specified_length_and_keep_long_names() {
        for length in [1, 100, 101, 511, 512, 4095] {
            let path = "p".repeat(length);
            let target = "t".repeat(4096 - length);
            let entry = Entry {
                path: path.clone(),
                kind: EntryKind::Link {
                    target: target.clone(),
                },
            };

            let bytes = headers_of(&entry);
            assert_eq!(bytes.len() as u64, entry.tar_bytes());

            let mut archive = tar::Archive::new(&bytes[..]);
            let read = archive.entries().unwrap().next().unwrap().unwrap();
            assert_eq!(read.path_bytes(), path.as_bytes());
            assert_eq!(read.link_name_bytes().unwrap(), target.as_bytes());
        }
    }
}

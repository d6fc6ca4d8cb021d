//! Cuts the sorted entries of a snapshot into pages, and checks the pages of an untrusted snapshot.

#[cfg(test)]
mod tests;

use bincode::{Decode, Encode};
use wmall_proto::{FileId, codec};

use crate::block::{BLOCK_BYTES, block_id};
use crate::entry::{Entry, EntryKind, compare_paths, is_below};
use crate::error::FormatError;

const ROOT_MAGIC: &[u8] = b"wmall snapshot 1\n";
const MAX_ENTRIES_PER_PAGE: usize = 8192;
/// A page ends with the entry that takes it to this size.
const FULL_PAGE_BYTES: usize = 1 << 20;

/// The block whose id is the snapshot's CID.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Root {
    pub pages: Vec<PageRef>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PageRef {
    pub id: FileId,
    pub first_path: String,
    /// The number of regular files in the page.
    pub files: u64,
    /// The total size of those files.
    pub bytes: u64,
    /// The length of the page's entries in the tar stream, so that a range of the stream needs no earlier page.
    pub tar_bytes: u64,
}

impl PageRef {
    fn of(id: FileId, entries: &[Entry]) -> Self {
        let first = entries.first().map(|entry| entry.path.clone());
        Self {
            id,
            first_path: first.unwrap_or_default(),
            files: entries.iter().filter_map(Entry::content).count() as u64,
            bytes: entries.iter().map(Entry::size).sum(),
            tar_bytes: entries.iter().map(Entry::tar_bytes).sum(),
        }
    }

    /// Decodes the block with this page's id, and checks each entry and the page's totals.
    pub fn decode(&self, block: &[u8]) -> Result<Vec<Entry>, FormatError> {
        let entries: Vec<Entry> = codec::decode(block).map_err(FormatError::malformed)?;
        if !(1..=MAX_ENTRIES_PER_PAGE).contains(&entries.len()) {
            return Err(FormatError::malformed("a page is empty or too long"));
        }

        entries.iter().try_for_each(Entry::check)?;
        match Self::of(self.id, &entries) == *self {
            true => Ok(entries),
            false => Err(FormatError::malformed("a page differs from its summary")),
        }
    }
}

impl Root {
    pub fn decode(block: &[u8]) -> Result<Self, FormatError> {
        let encoded = block
            .strip_prefix(ROOT_MAGIC)
            .ok_or(FormatError::NotASnapshot)?;
        let root: Self = codec::decode(encoded).map_err(FormatError::malformed)?;

        // No sum of the pages' totals can overflow after this check.
        let total = |page: &PageRef| u128::from(page.files.max(page.bytes).max(page.tar_bytes));
        match root.pages.iter().map(total).sum::<u128>() <= i64::MAX as u128 {
            true => Ok(root),
            false => Err(FormatError::malformed("its size is impossible")),
        }
    }

    pub fn encode(&self) -> Result<Vec<u8>, FormatError> {
        let block = [ROOT_MAGIC, &codec::encode(self)].concat();
        match block.len() as u64 <= BLOCK_BYTES {
            true => Ok(block),
            false => Err(FormatError::TooLarge(
                "the directory has too many files for one snapshot",
            )),
        }
    }

    pub fn files(&self) -> u64 {
        self.pages.iter().map(|page| page.files).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.pages.iter().map(|page| page.bytes).sum()
    }

    /// Returns the only page that can hold a path.
    pub fn page_of(&self, path: &str) -> Option<&PageRef> {
        let after = self
            .pages
            .partition_point(|page| compare_paths(&page.first_path, path).is_le());
        self.pages[..after].last()
    }
}

/// Checks that a sequence of entries is a tree: the paths are sorted and distinct, and each parent is a directory entry.
/// No entry can then be written through a link of the same snapshot.
#[derive(Default)]
pub struct TreeChecker {
    previous_path: String,
    was_directory: bool,
}

impl TreeChecker {
    pub fn check_next(&mut self, entry: &Entry) -> Result<(), FormatError> {
        let previous = self.previous_path.as_str();
        let has_parent = entry.path.rsplit_once('/').is_none_or(|(parent, _)| {
            is_below(previous, parent) || (self.was_directory && previous == parent)
        });
        if !has_parent || compare_paths(previous, &entry.path).is_ge() {
            let why = "is out of order, or its parent is not a directory";
            return Err(FormatError::Path(entry.path.clone(), why));
        }

        self.previous_path.clone_from(&entry.path);
        self.was_directory = entry.kind == EntryKind::Directory;
        Ok(())
    }
}

/// Builds a snapshot from its sorted entries. Only one page is in memory.
#[derive(Default)]
pub struct TreeBuilder {
    root: Root,
    checker: TreeChecker,
    entries: Vec<Entry>,
    entry_bytes: usize,
}

impl TreeBuilder {
    /// Adds the next entry. Returns the block of a page if the entry ends one.
    pub fn push(&mut self, entry: Entry) -> Result<Option<Vec<u8>>, FormatError> {
        entry.check()?;
        self.checker.check_next(&entry)?;

        // One path in 1,024 ends a page. A new file therefore moves no later boundary, and the later pages are shared.
        let hash = *blake3::hash(entry.path.as_bytes()).as_bytes();
        let is_boundary = u16::from_le_bytes([hash[0], hash[1]]).is_multiple_of(1024);
        self.entry_bytes += codec::encode(&entry).len();
        self.entries.push(entry);

        let is_full =
            self.entries.len() == MAX_ENTRIES_PER_PAGE || self.entry_bytes >= FULL_PAGE_BYTES;
        Ok((is_boundary || is_full).then(|| self.end_page()))
    }

    /// Returns the block of the last page, unless [`Self::push`] has returned it, and the root.
    pub fn finish(mut self) -> (Option<Vec<u8>>, Root) {
        let page = (!self.entries.is_empty()).then(|| self.end_page());
        (page, self.root)
    }

    fn end_page(&mut self) -> Vec<u8> {
        let entries = std::mem::take(&mut self.entries);
        let block = codec::encode(&entries);

        self.entry_bytes = 0;
        self.root
            .pages
            .push(PageRef::of(block_id(&block), &entries));
        block
    }
}

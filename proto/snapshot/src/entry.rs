//! The files, directories and links of a snapshot, and the rules for their paths.

use std::cmp::Ordering;

use bincode::{Decode, Encode};
use wmall_proto::FileId;

use crate::block::{BLOCK_BYTES, IDS_PER_LIST};
use crate::error::FormatError;

/// The directory in which a fetch records the files that it owns.
pub const STATE_DIRECTORY: &str = ".wmall-snapshot";
/// The file that marks a directory whose fetch has not finished.
pub const INCOMPLETE_MARKER: &str = "WMALL-FETCH-INCOMPLETE";

pub const TAR_RECORD_BYTES: u64 = 512;
/// A longer path or link target does not fit in a tar header, and precedes it as an entry of its own.
pub const MAX_TAR_NAME_BYTES: usize = 100;

const MAX_PATH_BYTES: usize = 4095;
const MAX_NAME_BYTES: usize = 255;
const MAX_FILE_BYTES: u64 = 64 << 40;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Entry {
    /// The path below the snapshot's directory.
    pub path: String,
    pub kind: EntryKind,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum EntryKind {
    Directory,
    File {
        is_executable: bool,
        content: FileContent,
    },
    Link {
        target: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FileContent {
    pub size: u64,
    /// For users who download the file with other tools.
    pub sha256: [u8; 32],
    /// The ids of the content's blocks or, if the file [has lists](Self::has_lists), of those lists.
    pub ids: Vec<FileId>,
}

impl FileContent {
    pub fn block_count(&self) -> u64 {
        self.size.div_ceil(BLOCK_BYTES)
    }

    pub fn block_length(&self, number: u64) -> u64 {
        let offset = number.saturating_mul(BLOCK_BYTES);
        self.size.saturating_sub(offset).min(BLOCK_BYTES)
    }

    pub fn has_lists(&self) -> bool {
        self.block_count() > IDS_PER_LIST
    }

    /// Returns how many lists the file's block ids are split into, or 0 if the file needs no lists.
    pub fn list_count(&self) -> u64 {
        match self.has_lists() {
            true => self.block_count().div_ceil(IDS_PER_LIST),
            false => 0,
        }
    }

    /// Returns the number of ids in one of the file's lists.
    pub fn list_length(&self, number: u64) -> u64 {
        let first = number.saturating_mul(IDS_PER_LIST);
        self.block_count().saturating_sub(first).min(IDS_PER_LIST)
    }

    fn is_consistent(&self) -> bool {
        let count = match self.has_lists() {
            true => self.list_count(),
            false => self.block_count(),
        };
        self.size <= MAX_FILE_BYTES && self.ids.len() as u64 == count
    }
}

impl Entry {
    pub fn content(&self) -> Option<&FileContent> {
        match &self.kind {
            EntryKind::File { content, .. } => Some(content),
            EntryKind::Directory | EntryKind::Link { .. } => None,
        }
    }

    pub fn size(&self) -> u64 {
        self.content().map_or(0, |content| content.size)
    }

    /// Returns the length of the entry in the snapshot's tar stream.
    pub fn tar_bytes(&self) -> u64 {
        let padded = |bytes: u64| bytes.next_multiple_of(TAR_RECORD_BYTES);
        let long_name = |name: &str| match name.len() > MAX_TAR_NAME_BYTES {
            true => TAR_RECORD_BYTES + padded(name.len() as u64 + 1),
            false => 0,
        };

        let rest = match &self.kind {
            EntryKind::Directory => 0,
            EntryKind::File { content, .. } => padded(content.size),
            EntryKind::Link { target } => long_name(target),
        };
        long_name(&self.path) + TAR_RECORD_BYTES + rest
    }

    pub(crate) fn check(&self) -> Result<(), FormatError> {
        check_path(&self.path)?;

        let why = match &self.kind {
            EntryKind::File { content, .. } if !content.is_consistent() => {
                "is a file above 64 TiB, or has the wrong number of blocks"
            }
            EntryKind::Link { target } if !is_printable_path(target) => {
                "is a link whose target is empty, too long or has a control character"
            }
            _ => return Ok(()),
        };
        Err(FormatError::Path(self.path.clone(), why))
    }
}

/// Control characters are rejected because `SHA256SUMS` and aria2's input have one path per line.
fn is_printable_path(path: &str) -> bool {
    (1..=MAX_PATH_BYTES).contains(&path.len()) && !path.contains(char::is_control)
}

/// Checks that a path stays below the snapshot's directory, and that a file system can hold it.
pub fn check_path(path: &str) -> Result<(), FormatError> {
    let mut names = path.split('/');
    let why = if !is_printable_path(path) || names.clone().any(|name| name.len() > MAX_NAME_BYTES) {
        "is empty, too long or has a control character"
    } else if names.clone().any(|name| matches!(name, "" | "." | "..")) {
        "has an empty, `.` or `..` component"
    } else if matches!(names.next(), Some(STATE_DIRECTORY | INCOMPLETE_MARKER)) {
        "is reserved for the records of a fetch"
    } else {
        return Ok(());
    };
    Err(FormatError::Path(path.into(), why))
}

/// Orders paths as a depth-first walk does: a directory's content follows the directory at once.
pub fn compare_paths(left: &str, right: &str) -> Ordering {
    left.split('/').cmp(right.split('/'))
}

/// Returns whether `path` lies in `directory`, at any depth.
pub fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory)
        .is_some_and(|rest| rest.starts_with('/'))
}

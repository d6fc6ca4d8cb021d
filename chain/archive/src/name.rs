//! Object names in the archive.
//!
//! A name starts with the kind and the last height, so a single listing from a given height finds the file
//! that contains it. The name also includes the file id, and is valid only if the object points to that file.
//! If an invalid file has taken a name, the correct file is stored under the same name with a random suffix.

use std::fmt;
use std::str::FromStr;

use wmall_proto::names::NameError;
use wmall_proto::{BucketName, FileId, ObjectName};
use wmall_rbft::{ChainId, Sequence};

/// Separates a name from its random suffix.
const SUFFIX_SEPARATOR: char = '~';

/// The kind of a file in the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A sealed segment: consecutive blocks that are in no other sealed segment.
    Segment,
    /// A tail segment: recent blocks that are not in a sealed segment yet.
    Tail,
    /// A checkpoint with the signatures of a quorum. `first` and `last` are both its height.
    Checkpoint,
    /// The checkpoint that ends an epoch. `first` and `last` are both the epoch's number.
    Epoch,
    /// The index of a state snapshot. For the index and the snapshot's other files, `first` equals `last`.
    Snapshot,
    /// A part of a snapshot.
    Part,
    /// The leaves of the block history tree, up to a snapshot's height.
    History,
}

impl Kind {
    const ALL: [Self; 7] = [
        Self::Segment,
        Self::Tail,
        Self::Checkpoint,
        Self::Epoch,
        Self::Snapshot,
        Self::Part,
        Self::History,
    ];

    /// Returns the prefix of object names of this kind.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Segment => "segments/",
            Self::Tail => "tails/",
            Self::Checkpoint => "checkpoints/",
            Self::Epoch => "epochs/",
            Self::Snapshot => "snapshots/",
            Self::Part => "parts/",
            Self::History => "history/",
        }
    }
}

/// The parsed name of an archive file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArchiveName {
    /// Kind of the file.
    pub kind: Kind,
    /// Height of the last block.
    pub last: Sequence,
    /// Height of the first block.
    pub first: Sequence,
    /// Id of the file that the name must point to.
    pub file: FileId,
}

impl ArchiveName {
    /// Returns the object name.
    pub fn object(&self) -> Result<ObjectName, NameError> {
        ObjectName::new(self.to_string())
    }

    /// Returns the object name with a suffix, for use when another file has taken the plain name.
    pub fn object_with(&self, suffix: u64) -> Result<ObjectName, NameError> {
        ObjectName::new(format!("{self}{SUFFIX_SEPARATOR}{suffix:016x}"))
    }

    /// Returns a cursor for listing the bucket. A listing that starts after this name yields the
    /// files of `kind` whose last block is `height` or later.
    pub fn before(kind: Kind, height: Sequence) -> Result<ObjectName, NameError> {
        // A full name extends this prefix, so it sorts after it.
        ObjectName::new(format!("{}{:020}", kind.prefix(), height.0))
    }
}

impl fmt::Display for ArchiveName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            kind,
            last,
            first,
            file,
        } = self;
        write!(f, "{}{:020}-{:020}-{file}", kind.prefix(), last.0, first.0)
    }
}

/// The error for a string that is not a valid archive name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid archive name")]
pub struct InvalidArchiveName(String);

impl FromStr for ArchiveName {
    type Err = InvalidArchiveName;

    fn from_str(text: &str) -> Result<Self, InvalidArchiveName> {
        let parse = || {
            let (kind, rest) = Kind::ALL
                .into_iter()
                .find_map(|kind| Some((kind, text.strip_prefix(kind.prefix())?)))?;

            let mut parts = rest.splitn(3, '-');
            let mut height = || {
                let digits = parts.next().filter(|digits| digits.len() == 20)?;
                digits.parse().ok().map(Sequence)
            };
            let last = height()?;
            let first = height()?;
            let file = parts.next()?.split(SUFFIX_SEPARATOR).next()?.parse().ok()?;
            (first <= last).then_some(Self {
                kind,
                last,
                first,
                file,
            })
        };

        parse().ok_or_else(|| InvalidArchiveName(text.into()))
    }
}

/// Returns the name of the bucket for permanent files: sealed segments, checkpoints and epoch-ending
/// checkpoints.
pub fn long_bucket(chain: &ChainId) -> Result<BucketName, NameError> {
    let digits: String = chain
        .0
        .0
        .iter()
        .take(8)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    BucketName::new(format!("chain-{digits}"))
}

/// Returns whether `name` has the form that [`long_bucket`] returns for some chain.
pub fn is_long_bucket(name: &BucketName) -> bool {
    let digits = name.as_str().strip_prefix("chain-");
    digits.is_some_and(|digits| {
        digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
    })
}

/// Returns the name of the bucket for files that later ones replace: tail segments and snapshots.
pub fn short_bucket(chain: &ChainId) -> Result<BucketName, NameError> {
    BucketName::new(format!("{}-short", long_bucket(chain)?))
}

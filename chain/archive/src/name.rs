//! Names in the archive. The last height stands first, so one listing from a height on finds the file that
//! has it. A name carries the id of its file, and counts only if it points to that. Where junk has taken a
//! name, the file gets the same one with a random suffix.

use std::fmt;
use std::str::FromStr;

use wmall_proto::names::NameError;
use wmall_proto::{BucketName, FileId, ObjectName};
use wmall_rbft::{ChainId, Sequence};

/// Stands before a suffix.
const SUFFIX: char = '~';

/// The kind of a file in the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Blocks that are in no other segment.
    Segment,
    /// Blocks that no sealed segment has yet.
    Tail,
    /// A checkpoint with the signatures of a quorum; its first and last height are the same.
    Checkpoint,
    /// The checkpoint that ends an epoch. Its first and last height are the epoch's number.
    Epoch,
    /// The index of a snapshot of the state; here and for its files the first and the last height are the
    /// same.
    Snapshot,
    /// A part of a snapshot.
    Part,
    /// Leaves of the tree over all blocks up to a snapshot.
    History,
}

impl Kind {
    const ALL: [Self; 7] =
        [Self::Segment, Self::Tail, Self::Checkpoint, Self::Epoch, Self::Snapshot, Self::Part, Self::History];

    /// The first part of its names.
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

/// A name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArchiveName {
    /// The kind.
    pub kind: Kind,
    /// The last block.
    pub last: Sequence,
    /// The first one.
    pub first: Sequence,
    /// The file.
    pub file: FileId,
}

impl ArchiveName {
    /// The object's name.
    pub fn object(&self) -> Result<ObjectName, NameError> {
        ObjectName::new(self.to_string())
    }

    /// The object's name where the plain one is taken by another file.
    pub fn object_with(&self, suffix: u64) -> Result<ObjectName, NameError> {
        ObjectName::new(format!("{self}{SUFFIX}{suffix:016x}"))
    }

    /// The name behind which a listing begins with the files that have this block or later ones.
    pub fn before(kind: Kind, height: Sequence) -> Result<ObjectName, NameError> {
        // A full name is longer, so it comes behind its own beginning.
        ObjectName::new(format!("{}{:020}", kind.prefix(), height.0))
    }
}

impl fmt::Display for ArchiveName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, last, first, file } = self;
        write!(f, "{}{:020}-{:020}-{file}", kind.prefix(), last.0, first.0)
    }
}

/// It is no name of the archive's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid archive name")]
pub struct NoName(String);

impl FromStr for ArchiveName {
    type Err = NoName;

    fn from_str(text: &str) -> Result<Self, NoName> {
        let parse = || {
            let (kind, rest) =
                Kind::ALL.into_iter().find_map(|kind| Some((kind, text.strip_prefix(kind.prefix())?)))?;
            let mut parts = rest.splitn(3, '-');
            let mut height = || {
                let digits = parts.next().filter(|digits| digits.len() == 20)?;
                digits.parse().ok().map(Sequence)
            };
            let (last, first) = (height()?, height()?);
            let file = parts.next()?.split(SUFFIX).next()?.parse().ok()?;
            (first <= last).then_some(Self { kind, last, first, file })
        };
        parse().ok_or_else(|| NoName(text.into()))
    }
}

/// The bucket of what stays for good: sealed segments, checkpoints and ends of epochs.
pub fn long_bucket(chain: &ChainId) -> Result<BucketName, NameError> {
    let digits: String = chain.0.0.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    BucketName::new(format!("chain-{digits}"))
}

/// Whether a bucket has the name that [`long_bucket`] gives to some chain.
pub fn is_long_bucket(name: &BucketName) -> bool {
    let digits = name.as_str().strip_prefix("chain-");
    digits.is_some_and(|digits| digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

/// The bucket of what later files replace: tails, and snapshots.
pub fn short_bucket(chain: &ChainId) -> Result<BucketName, NameError> {
    BucketName::new(format!("{}-short", long_bucket(chain)?))
}

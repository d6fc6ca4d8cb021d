//! The arguments of `wmall snapshot` and `wmall cid`.

use std::num::{NonZeroU32, NonZeroU64};
use std::path::PathBuf;

use clap::{Args, Subcommand};
use wmall_proto::FileId;
use wmall_snapshot::PublisherKey;
use wmall_transfer::snapshot::{OutsideLinks, Selection, SnapshotAddress, SourceDirectory};
use wmall_transfer::tree::{PathFilter, PathPattern};

use super::key::KeygenArgs;
use crate::cmd::parse::{parse_bytes, parse_file_id, parse_setting};
use crate::exit::Outcome;

#[derive(Debug, Subcommand)]
pub(crate) enum DirectorySnapshotCommand {
    /// Publish a directory as the newest snapshot of a name, and print its CID.
    ///
    /// Only new blocks are sent, and unchanged files are not read again. The command fails if the directory changes
    /// meanwhile. Running an interrupted publication again resumes it.
    Publish(PublishArgs),
    /// Make a directory match a snapshot, and verify every byte.
    ///
    /// Only missing blocks are fetched. A URL needs no account and no configuration. Running an interrupted fetch again
    /// resumes it.
    Fetch(FetchArgs),
    /// List the snapshots of a bucket, of a name or of a URL.
    Ls {
        #[arg(value_name = "BUCKET[/NAME] or URL")]
        place: String,
    },
    /// List the paths at which two snapshots differ.
    Diff {
        /// BUCKET/NAME@CID, URL@CID or a CID.
        old: SnapshotAddress,
        /// The other snapshot. [default: the newest one of the same name]
        new: Option<SnapshotAddress>,
    },
    /// Check that a snapshot is intact, or that a directory equals it.
    Verify {
        #[command(flatten)]
        source: SourceArgs,
        /// Directory to compare with the snapshot. Without it, the whole snapshot is read from its source.
        dir: Option<PathBuf>,
    },
    /// Remove snapshots, and the blocks that no other snapshot uses.
    Rm(RemoveArgs),
    /// Create a key with which to sign snapshots, and print its public key.
    Keygen(KeygenArgs),
}

/// How a directory becomes a snapshot.
#[derive(Debug, Args)]
pub(crate) struct DirectoryArgs {
    /// Leave out the paths that match this pattern, which has the rules of .gitignore. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<PathPattern>,
    /// Replace each symbolic link that leads out of the directory with what it leads to.
    #[arg(long)]
    follow_links: bool,
    /// Store symbolic links that lead out of the directory as links.
    #[arg(long, conflicts_with = "follow_links")]
    keep_links: bool,
}

impl DirectoryArgs {
    pub(super) fn at(self, path: PathBuf) -> SourceDirectory {
        let links = match (self.follow_links, self.keep_links) {
            (true, _) => OutsideLinks::Follow,
            (_, true) => OutsideLinks::Keep,
            _ => OutsideLinks::Reject,
        };
        let filter = PathFilter {
            include: Vec::new(),
            exclude: self.exclude,
        };
        SourceDirectory {
            path,
            filter,
            links,
        }
    }
}

/// A number of snapshots, or `None` for all.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keep(pub(super) Option<NonZeroU32>);

fn parse_keep(text: &str) -> Result<Keep, &'static str> {
    match text {
        "all" => Ok(Keep(None)),
        _ => text
            .parse()
            .map(Some)
            .map(Keep)
            .map_err(|_| "write a positive number, or `all`"),
    }
}

#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// Directory to publish.
    pub(super) dir: PathBuf,
    /// Name that will stand for this snapshot.
    #[arg(value_name = "BUCKET/NAME")]
    pub(super) name: SnapshotAddress,
    /// Label of the snapshot, such as height=21000000. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(super) label: Vec<(String, String)>,
    /// Keep only the newest N snapshots of the name, now and later, or `all`. [default: the name's last rule, or all]
    #[arg(long, value_name = "N", value_parser = parse_keep)]
    pub(super) keep: Option<Keep>,
    /// Sign the snapshot with this key from `wmall snapshot keygen`.
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
    #[command(flatten)]
    pub(super) directory: DirectoryArgs,
    /// Read every file, also those whose size and times are unchanged.
    #[arg(long)]
    pub(super) reread: bool,
    /// Publish files that look like secret keys, although the bucket is public.
    #[arg(long)]
    pub(super) allow_keys: bool,
}

/// Which snapshot to read.
#[derive(Debug, Args)]
pub(crate) struct SourceArgs {
    /// BUCKET/NAME, a CID, or http(s)://GATEWAY/BUCKET/NAME. A name stands for its newest snapshot, unless @CID follows.
    source: SnapshotAddress,
    /// Accept only the snapshot with this CID.
    #[arg(long, value_parser = parse_file_id)]
    cid: Option<FileId>,
    /// Choose the newest snapshot that has this label. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    label: Vec<(String, String)>,
    /// Accept only a snapshot that this public key has signed.
    #[arg(long, value_name = "KEY")]
    publisher: Option<PublisherKey>,
    /// The name under which the publisher must have signed the snapshot, if the source is a mirror with another bucket
    /// or name. [default: the source's]
    #[arg(long, value_name = "BUCKET/NAME", requires = "publisher")]
    published_as: Option<String>,
    /// Another server that has the snapshot. All servers are used at once. Can be repeated.
    #[arg(long, value_name = "URL")]
    from: Vec<SnapshotAddress>,
}

impl SourceArgs {
    pub(super) fn into_selection(self) -> Outcome<Selection> {
        let mut selection = Selection::from(self.source);
        selection.labels = self.label.into_iter().collect();
        selection.publisher = self.publisher;
        selection.published_as = self.published_as;

        if let Some(cid) = self.cid {
            selection.pin(cid)?;
        }
        for server in self.from {
            selection.add_server(server)?;
        }
        Ok(selection)
    }
}

fn parse_rate(text: &str) -> Result<NonZeroU64, String> {
    let bytes = parse_bytes(text.strip_suffix("/s").unwrap_or(text))?;
    NonZeroU64::new(bytes).ok_or_else(|| "the rate must be positive".into())
}

#[derive(Debug, Args)]
pub(crate) struct FetchArgs {
    #[command(flatten)]
    pub(super) source: SourceArgs,
    /// Directory to create or update.
    #[arg(short = 'O', long, value_name = "DIR")]
    pub(super) out: PathBuf,
    /// Fetch only the paths that match this pattern, which has the rules of .gitignore. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub(super) include: Vec<PathPattern>,
    /// Neither fetch nor remove the paths that match this pattern. Can be repeated, and overrides --include.
    #[arg(long, value_name = "PATTERN")]
    pub(super) exclude: Vec<PathPattern>,
    /// Remove all files that the snapshot lacks, and not only those that an earlier fetch has written. Keys stay.
    #[arg(long)]
    pub(super) delete: bool,
    /// Create symbolic links that lead out of the directory.
    #[arg(long)]
    pub(super) keep_links: bool,
    /// Maximum bytes per second, such as 50M.
    #[arg(long, value_name = "N", value_parser = parse_rate)]
    pub(super) bwlimit: Option<NonZeroU64>,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// One snapshot as BUCKET/NAME@CID, or BUCKET/NAME with --keep or --all.
    pub(super) snapshot: SnapshotAddress,
    /// Remove all but the newest N snapshots.
    #[arg(long, value_name = "N")]
    pub(super) keep: Option<NonZeroU32>,
    /// Remove every snapshot of the name.
    #[arg(long)]
    pub(super) all: bool,
    /// Free the space at once, and not after the bucket's undelete period. Needs the scope `admin`.
    #[arg(long)]
    pub(super) purge: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CidArgs {
    /// File or directory, or - for stdin.
    pub(super) path: PathBuf,
    /// Chunk size with which the file would be uploaded. [default: 4M]
    #[arg(long, value_parser = parse_bytes, value_name = "N")]
    pub(super) chunk_size: Option<u64>,
    #[command(flatten)]
    pub(super) directory: DirectoryArgs,
}

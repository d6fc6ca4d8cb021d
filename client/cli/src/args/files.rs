//! Words for files, their chunks and their names.

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};
use wmall_client::Source;
use wmall_proto::rpc::Ack;
use wmall_proto::{BucketName, ChunkId, FileId, ObjectName, PoolName, Scheme};

use super::parse::{parse_bytes, parse_chunk, parse_file, parse_object, parse_range, parse_source};

#[derive(Debug, clap::Args)]
pub(crate) struct PutArgs {
    /// The file, or - for stdin.
    pub(crate) file: PathBuf,
    /// The object's name, as BUCKET/NAME. After a trailing slash, the file's own name is appended.
    #[arg(value_parser = parse_object)]
    pub(crate) object: Option<(BucketName, Option<ObjectName>)>,
    /// Bytes of a chunk, such as 1M: 64K to 16M. [default: 4M]
    #[arg(long, value_parser = parse_bytes, value_name = "N")]
    pub(crate) chunk_size: Option<u64>,
    /// When it counts as done.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) ack: AckArg,
    /// The pool, if not the bucket's or the one that was made first.
    #[arg(long)]
    pub(crate) pool: Option<PoolName>,
    /// The pool with this scheme, such as 3x or rs:4+2.
    #[arg(long)]
    pub(crate) scheme: Option<Scheme>,
    /// Only if the name points to nothing.
    #[arg(long, requires = "object")]
    pub(crate) if_absent: bool,
    /// Only if the name points to this file.
    #[arg(long, value_name = "CID", value_parser = parse_file, requires = "object", conflicts_with = "if_absent")]
    pub(crate) if_match: Option<FileId>,
}

#[derive(Debug, Clone, Copy, Default, ValueEnum)]
pub(crate) enum AckArg {
    /// Two copies on distinct nodes, spanning two zones where there are two.
    #[default]
    Quorum,
    /// Every slot.
    All,
}

impl From<AckArg> for Ack {
    fn from(arg: AckArg) -> Self {
        match arg {
            AckArg::Quorum => Self::Quorum,
            AckArg::All => Self::All,
        }
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// A CID, or BUCKET/NAME.
    #[arg(value_parser = parse_source)]
    pub(crate) source: Source,
    /// The file or directory to write to; - for stdout. [default: the object's name, or the CID]
    #[arg(short = 'O', long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Only bytes A to B, both inclusive, from 0; A- goes on to the end.
    #[arg(long, value_parser = parse_range, value_name = "A-B")]
    pub(crate) range: Option<(u64, Option<u64>)>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct LsArgs {
    /// BUCKET, or BUCKET/PREFIX.
    pub(crate) place: String,
    /// Show at most so many. [default: all]
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    /// Only names behind this one.
    #[arg(long, value_name = "NAME")]
    pub(crate) after: Option<ObjectName>,
    /// Removed and replaced versions that can still be restored.
    #[arg(long)]
    pub(crate) removed: bool,
    /// With --removed: also the versions of the name in --after that are behind this one.
    #[arg(long, value_name = "VERSION", requires_all = ["after", "removed"])]
    pub(crate) former: Option<u64>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum FileCommand {
    /// The chunks of a file.
    Show {
        /// A CID, or BUCKET/NAME.
        #[arg(value_parser = parse_source)]
        source: Source,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChunkCommand {
    /// Where a chunk's pieces are.
    Show {
        /// The chunk's CID.
        #[arg(value_parser = parse_chunk)]
        cid: ChunkId,
    },
}

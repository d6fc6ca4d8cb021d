//! `wmall put` and `get`. Directories and several files are handled in `tree/mod.rs`.

mod download;

use std::cmp::Ordering;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::ValueEnum;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt};
use wmall_client_store::{Client, ClientError, PutOptions, PutSummary, Sha256Policy};
use wmall_proto::chunk::MIN_CHUNK_SIZE;
use wmall_proto::rpc::{Ack, Condition};
use wmall_proto::{ErrorCode, FileId, ObjectName, PoolName, RpcError, Scheme};
use wmall_transfer::tree::{HealOutcome, heal_from_file};

pub(crate) use self::download::{GetArgs, get};
use super::tree::{self, parse_remote_prefix};
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bucket_and_object_name, parse_bytes, parse_file_id};
use crate::exit::Failure;
use crate::format::Format;
use crate::output;
use crate::progress::ProgressDisplay;

#[derive(Debug, clap::Args)]
pub(crate) struct PutArgs {
    /// File to upload, or - for stdin. With -r, the directory.
    pub(crate) file: PathBuf,
    /// Object name to store the file under. If it ends with a slash, the file's name is appended, and more files
    /// may precede it. If omitted, the file is accessible only by its CID.
    #[arg(value_name = "BUCKET/NAME")]
    pub(crate) object: Vec<OsString>,
    /// Upload the content of a directory to BUCKET/PREFIX/, skipping files that are already stored there.
    #[arg(long, short, requires = "object", conflicts_with = "if_match")]
    pub(crate) recursive: bool,
    /// Size of the chunks that the file is split into, from 64K to 16M. [default: 4M]
    #[arg(long, value_parser = parse_bytes, value_name = "N")]
    pub(crate) chunk_size: Option<u64>,
    /// How many replicas or shards of each chunk must be on disk before the upload succeeds.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) ack: AckArg,
    /// Pool to store the file in. [default: the bucket's pool, or the oldest pool for an unnamed file]
    #[arg(long)]
    pub(crate) pool: Option<PoolName>,
    /// Store the file in the pool that has this redundancy scheme, such as 3x or rs:4+2.
    #[arg(long)]
    pub(crate) scheme: Option<Scheme>,
    /// Upload only if no object with this name exists.
    #[arg(long, requires = "object")]
    pub(crate) if_absent: bool,
    /// Replace the object only if it currently refers to the file with this CID.
    #[arg(long, value_name = "CID", value_parser = parse_file_id, requires = "object", conflicts_with = "if_absent")]
    pub(crate) if_match: Option<FileId>,
    /// Store nothing unless the input has exactly this size. Without it, a pipe that breaks looks like a shorter file.
    #[arg(long, value_parser = parse_bytes, value_name = "N", conflicts_with = "recursive")]
    pub(crate) size: Option<u64>,
    /// Record the file's SHA-256, which gateways then state. [default: in a public bucket without retention]
    #[arg(long, requires = "object", conflicts_with = "recursive")]
    pub(crate) sha256: bool,
}

#[derive(Debug, Clone, Copy, Default, ValueEnum)]
pub(crate) enum AckArg {
    /// Two replicas, or one shard more than a read needs, on distinct nodes and in two zones if there are
    /// two.
    #[default]
    Quorum,
    /// Every replica or shard.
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

/// Uploads a file, several files or a directory.
pub(crate) async fn put(context: &Context, mut args: PutArgs) -> Result<(), Failure> {
    let options = PutOptions {
        chunk_size: args
            .chunk_size
            .map(|n| u32::try_from(n).unwrap_or(u32::MAX)),
        ack: args.ack.into(),
        pool: args.pool,
        scheme: args.scheme,
        condition: put_precondition(args.if_absent, args.if_match),
        ..PutOptions::default()
    };

    let not_text = |_| Failure::usage("the object name is not valid UTF-8");
    let target = args
        .object
        .pop()
        .map(OsString::into_string)
        .transpose()
        .map_err(not_text)?;

    match target {
        Some(target) if args.recursive && args.object.is_empty() => {
            tree::put_directory(context, args.file, parse_remote_prefix(&target)?, options).await
        }
        _ if args.recursive => Err(Failure::usage("-r uploads one directory at a time")),
        target if args.object.is_empty() => {
            let sha256 = if args.sha256 {
                Sha256Policy::Always
            } else {
                Sha256Policy::IfPublic
            };
            put_single_file(
                context,
                &args.file,
                target.as_deref(),
                args.size,
                sha256,
                options,
            )
            .await
        }
        _ if args.if_match.is_some() => Err(Failure::usage("--if-match applies to only one file")),
        _ if args.size.is_some() => Err(Failure::usage("--size applies to only one file")),
        _ if args.sha256 => Err(Failure::usage("--sha256 applies to only one file")),
        Some(target) if target.ends_with('/') => {
            let files = [args.file]
                .into_iter()
                .chain(args.object.into_iter().map(PathBuf::from));
            tree::put_files(
                context,
                files.collect(),
                parse_remote_prefix(&target)?,
                options,
            )
            .await
        }
        _ => Err(Failure::usage(
            "with several files, the last argument must be BUCKET/PREFIX/, with the final slash",
        )),
    }
}

/// Uploads a file, and prints its CID alone on the last line.
async fn put_single_file(
    context: &Context,
    path: &Path,
    target: Option<&str>,
    expected_size: Option<u64>,
    sha256: Sha256Policy,
    options: PutOptions,
) -> Result<(), Failure> {
    let stdin = path.as_os_str() == "-";
    let parse = |text| {
        parse_bucket_and_object_name(text)
            .map_err(|why| Failure::usage(format!("invalid value {text:?}: {why}")))
    };
    let object = match target.map(parse).transpose()? {
        Some((bucket, Some(name))) if !name.as_str().ends_with('/') => Some((bucket, name)),
        Some((bucket, prefix)) => Some((bucket, append_file_name(prefix.as_ref(), path, stdin)?)),
        None => None,
    };
    let stored = object
        .as_ref()
        .map(|(bucket, name)| format!("stored {bucket}/{name}"));

    let file = if stdin {
        None
    } else {
        Some(InputFile::open(path).await?)
    };

    let store = context.connect().await?;
    let bar = ProgressDisplay::new(
        "put",
        expected_size
            .or(file.as_ref().map(InputFile::size))
            .unwrap_or(0),
        true,
        context.quiet,
    );
    let options = PutOptions {
        object,
        progress: Some(bar.callback()),
        ..options
    };

    let summary = match file {
        Some(input) if !input.initial_metadata.is_file() => {
            put_stream(&store, input.file, expected_size, sha256, options).await?
        }
        Some(input) => {
            expected_size.map_or(Ok(()), |expected| check_size(input.size(), expected))?;
            let chunk_size = input.heal_lost_object(context, &store, &options).await;
            let options = PutOptions {
                chunk_size: options.chunk_size.or(chunk_size),
                ..options
            };
            input.put(&store, sha256, options).await?
        }
        None => put_stream(&store, tokio::io::stdin(), expected_size, sha256, options).await?,
    };
    drop(bar);
    store.close().await;

    if summary.known_chunks > 0 {
        context.print_notice(format!(
            "{} of {} chunks were already in the cluster",
            summary.known_chunks, summary.chunks
        ));
    }
    stored.inspect(|stored| context.print_notice(stored));
    match context.format {
        Format::Table => output::line(&summary.id.to_string()),
        format => format.print(&summary, |_| String::new()),
    }
}

/// Uploads a pipe or a device, which cannot be rewound.
async fn put_stream(
    store: &Client,
    input: impl AsyncRead + Unpin,
    expected_size: Option<u64>,
    sha256: Sha256Policy,
    mut options: PutOptions,
) -> Result<PutSummary, ClientError> {
    if let Some(expected) = expected_size {
        options.before_commit = Some(Arc::new(move |_, size| check_size(size, expected)));
    }

    // One byte more shows that the input is too long.
    let mut input = input.take(expected_size.map_or(u64::MAX, |size| size.saturating_add(1)));
    store.put_with_sha256(&mut input, &options, sha256).await
}

fn check_size(size: u64, expected: u64) -> Result<(), ClientError> {
    let reason = match size.cmp(&expected) {
        Ordering::Equal => return Ok(()),
        Ordering::Less => format!("the input ended after {size} of {expected} bytes"),
        Ordering::Greater => format!("the input has more than {expected} bytes"),
    };
    let error = RpcError::new(ErrorCode::PreconditionFailed, reason);
    Err(error
        .hint("nothing was stored; check --size, and the program that writes the input")
        .into())
}

fn put_precondition(absent: bool, file: Option<FileId>) -> Condition {
    match file {
        Some(file) => Condition::Match(file),
        None if absent => Condition::Absent,
        None => Condition::None,
    }
}

/// A file to upload, with its metadata at the time it was opened.
struct InputFile {
    path: PathBuf,
    file: File,
    initial_metadata: std::fs::Metadata,
}

impl InputFile {
    async fn open(path: &Path) -> Result<Self, Failure> {
        let failed = |e| Failure::local(format!("cannot read {}", path.display()), &e);
        let file = File::open(path).await.map_err(failed)?;
        let before = file.metadata().await.map_err(failed)?;
        if before.is_dir() {
            let failure = Failure::usage(format!("{} is a directory", path.display()));
            return Err(failure.hint("upload its content with `wmall put -r DIR BUCKET/PREFIX/`"));
        }

        Ok(Self {
            path: path.to_path_buf(),
            file,
            initial_metadata: before,
        })
    }

    fn size(&self) -> u64 {
        self.initial_metadata.len()
    }

    /// Heals the target object if it is lost and has this file's content, and then returns its chunk size. Errors are
    /// left to the upload, because a caller that may only write cannot check for a loss.
    async fn heal_lost_object(
        &self,
        context: &Context,
        store: &Client,
        options: &PutOptions,
    ) -> Option<u32> {
        let object = options.object.as_ref()?;

        // A small file is the same chunk at every chunk size, so its upload heals it without another round trip.
        if self.size() <= u64::from(MIN_CHUNK_SIZE)
            && store.seal_keys(&object.0).await.ok()?.is_none()
        {
            return None;
        }

        let healing = Box::pin(heal_from_file(store, object, &self.path, false));
        let Ok(HealOutcome::Healed { chunk_size }) = healing.await else {
            return None;
        };
        context.print_notice(format!("healed the lost object {}/{}", object.0, object.1));
        Some(chunk_size)
    }

    /// Uploads the file. Fails without committing if the file changed during the upload, because the result
    /// could mix old and new content.
    async fn put(
        mut self,
        store: &Client,
        sha256: Sha256Policy,
        mut options: PutOptions,
    ) -> Result<PutSummary, Failure> {
        let failed = |e| Failure::local(format!("cannot read {}", self.path.display()), &e);
        let handle = self
            .file
            .try_clone()
            .await
            .map_err(failed)?
            .into_std()
            .await;
        let path = self.path.clone();
        let before = self.initial_metadata.clone();

        options.before_commit = Some(Arc::new(move |_, size| {
            let after = handle.metadata();
            let after = after.map_err(|source| ClientError::Local {
                what: "reading the input",
                source,
            })?;

            let is_unchanged = after.len() == before.len()
                && size == after.len()
                && after.modified().ok() == before.modified().ok();
            if is_unchanged {
                return Ok(());
            }

            let reason = format!(
                "{} changed while it was being read; nothing was committed",
                path.display()
            );
            let error = RpcError::new(ErrorCode::Changed, reason);
            Err(error
                .hint("upload it again when nothing is writing to it")
                .into())
        }));

        Ok(store
            .put_seekable_with_sha256(&mut self.file, &options, sha256)
            .await?)
    }
}

/// Appends the file's own name to a prefix.
fn append_file_name(
    prefix: Option<&ObjectName>,
    file: &Path,
    stdin: bool,
) -> Result<ObjectName, Failure> {
    let name = file.file_name().filter(|_| !stdin).and_then(|n| n.to_str());
    let unnamed = || {
        Failure::usage("the input has no file name to append after the slash")
            .hint("give the full object name, as BUCKET/NAME")
    };
    ObjectName::new(format!(
        "{}{}",
        prefix.map_or("", ObjectName::as_str),
        name.ok_or_else(unnamed)?
    ))
    .map_err(Failure::usage)
}

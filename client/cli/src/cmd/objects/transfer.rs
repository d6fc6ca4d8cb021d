//! `wmall put`, `get`, `verify`, `rm` and `undelete`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::ValueEnum;
use tokio::fs::File;
use wmall_client::{Client, ClientError, PutOptions, PutSummary, Source, VerifyReport};
use wmall_proto::rpc::{Ack, Condition};
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, PoolName, RpcError, Scheme};
use wmall_runtime::OutFile;

use crate::cmd::context::Context;
use crate::cmd::files::create_directory;
use crate::cmd::parse::{parse_bytes, parse_file, parse_object, parse_range, parse_source};
use crate::exit::Failure;
use crate::format::Format;
use crate::output;
use crate::progress::Shown;

#[derive(Debug, clap::Args)]
pub(crate) struct PutArgs {
    /// File to upload, or - for stdin.
    pub(crate) file: PathBuf,
    /// Object name to store the file under, as BUCKET/NAME. If it ends with a slash, the file's name is
    /// appended. If omitted, the file is accessible only by its CID.
    #[arg(value_parser = parse_object)]
    pub(crate) object: Option<(BucketName, Option<ObjectName>)>,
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
    #[arg(long, value_name = "CID", value_parser = parse_file, requires = "object", conflicts_with = "if_absent")]
    pub(crate) if_match: Option<FileId>,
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

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// File to download: its content id (CID), or BUCKET/NAME.
    #[arg(value_parser = parse_source)]
    pub(crate) source: Source,
    /// File or directory to write to, or - for stdout. [default: the last part of the object's name, or the
    /// CID]
    #[arg(short = 'O', long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Download only bytes A to B inclusive, counted from 0. Write A- to read to the end of the file.
    #[arg(long, value_parser = parse_range, value_name = "A-B")]
    pub(crate) range: Option<(u64, Option<u64>)>,
}

/// Uploads a file, and prints its CID alone on the last line.
pub(crate) async fn put(context: &Context, args: PutArgs) -> Result<(), Failure> {
    let stdin = args.file.as_os_str() == "-";
    let chunk_size = args.chunk_size.map(|n| u32::try_from(n).unwrap_or(u32::MAX));
    let object = match args.object {
        Some((bucket, Some(name))) if !name.as_str().ends_with('/') => Some((bucket, name)),
        Some((bucket, prefix)) => Some((bucket, own_name(prefix.as_ref(), &args.file, stdin)?)),
        None => None,
    };
    let stored = object.as_ref().map(|(bucket, name)| format!("stored {bucket}/{name}"));
    let file = if stdin { None } else { Some(Input::open(&args.file).await?) };
    let store = context.connect().await?;
    let shown = Shown::new("put", file.as_ref().map_or(0, Input::size), true, context.quiet);
    let options = PutOptions {
        chunk_size,
        ack: args.ack.into(),
        pool: args.pool,
        scheme: args.scheme,
        object,
        condition: condition(args.if_absent, args.if_match),
        progress: Some(shown.callback(context.quiet)),
        before_commit: None,
    };
    let summary = match file {
        Some(input) => input.put(&store, options).await?,
        None => store.put(&mut tokio::io::stdin(), &options).await?,
    };
    drop(shown);
    store.close().await;
    stored.inspect(|stored| context.confirm(stored));
    match context.format {
        Format::Table => output::line(&summary.id.to_string()),
        format => format.print(&summary, |_| String::new()),
    }
}

fn condition(absent: bool, file: Option<FileId>) -> Condition {
    match file {
        Some(file) => Condition::Match(file),
        None if absent => Condition::Absent,
        None => Condition::None,
    }
}

/// A file to upload, with its metadata at the time it was opened.
struct Input {
    path: PathBuf,
    file: File,
    before: std::fs::Metadata,
}

impl Input {
    async fn open(path: &Path) -> Result<Self, Failure> {
        let failed = |e| Failure::local(format!("cannot read {}", path.display()), &e);
        let file = File::open(path).await.map_err(failed)?;
        let before = file.metadata().await.map_err(failed)?;
        if before.is_dir() {
            return Err(Failure::usage(format!(
                "{} is a directory; upload its files one by one",
                path.display()
            )));
        }
        Ok(Self { path: path.to_path_buf(), file, before })
    }

    fn size(&self) -> u64 {
        self.before.len()
    }

    /// Uploads the file. Fails without committing if the file changed during the upload, because the result
    /// could mix old and new content.
    async fn put(mut self, store: &Client, mut options: PutOptions) -> Result<PutSummary, Failure> {
        // A pipe or device cannot be rewound, and has no size or modification time to compare.
        if !self.before.is_file() {
            return Ok(store.put(&mut self.file, &options).await?);
        }
        let failed = |e| Failure::local(format!("cannot read {}", self.path.display()), &e);
        let handle = self.file.try_clone().await.map_err(failed)?.into_std().await;
        let (path, before) = (self.path.clone(), self.before.clone());
        options.before_commit = Some(Arc::new(move |_, size| {
            let after = handle.metadata();
            let after = after.map_err(|source| ClientError::Local { what: "reading the input", source })?;
            let same = after.len() == before.len()
                && size == after.len()
                && after.modified().ok() == before.modified().ok();
            if same {
                return Ok(());
            }
            let reason = format!("{} changed while it was being read; nothing was committed", path.display());
            let error = RpcError::new(ErrorCode::Changed, reason);
            Err(error.hint("upload it again when nothing is writing to it").into())
        }));
        Ok(store.put_seekable(&mut self.file, &options).await?)
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct RmArgs {
    /// Object to remove, as BUCKET/NAME, or the CID of a file that was uploaded without a name.
    #[arg(value_parser = parse_source)]
    pub(crate) source: Source,
    /// Remove it permanently, so that `wmall undelete` cannot restore it.
    #[arg(long)]
    pub(crate) purge: bool,
    /// Remove the object only if it currently refers to the file with this CID.
    #[arg(long, value_name = "CID", value_parser = parse_file)]
    pub(crate) if_match: Option<FileId>,
}

/// Removes an object, or unpins a file that was uploaded without a name.
pub(crate) async fn rm(
    context: &Context,
    source: Source,
    purge: bool,
    if_match: Option<FileId>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    match source {
        Source::Object(bucket, name) => store.remove(bucket, name, condition(false, if_match), purge).await?,
        Source::File(_) if if_match.is_some() => {
            return Err(Failure::usage("--if-match applies only to BUCKET/NAME, not to a CID"));
        }
        Source::File(file) => store.unpin(file, purge).await?,
    }
    store.close().await;
    Ok(())
}

#[derive(Debug, clap::Args)]
pub(crate) struct UndeleteArgs {
    /// Object to restore, as BUCKET/NAME, or the CID of a file that was uploaded without a name.
    #[arg(value_parser = parse_source)]
    pub(crate) source: Source,
    /// Version of the object to restore, as shown by `wmall ls --removed`. [default: the newest]
    #[arg(long, value_name = "VERSION")]
    pub(crate) former: Option<u64>,
}

/// Restores a removed object, or pins a removed unnamed file again.
pub(crate) async fn undelete(context: &Context, source: Source, version: Option<u64>) -> Result<(), Failure> {
    let store = context.connect().await?;
    match source {
        Source::Object(bucket, name) => store.restore(bucket, name, version).await?,
        Source::File(_) if version.is_some() => {
            return Err(Failure::usage(
                "--former applies only to BUCKET/NAME, because a CID has no versions",
            ));
        }
        Source::File(file) => store.repin(file).await?,
    }
    store.close().await;
    Ok(())
}

/// Appends the file's own name to a prefix.
fn own_name(prefix: Option<&ObjectName>, file: &Path, stdin: bool) -> Result<ObjectName, Failure> {
    let name = file.file_name().filter(|_| !stdin).and_then(|n| n.to_str());
    let unnamed = || {
        Failure::usage("the input has no file name to append after the slash")
            .hint("give the full object name, as BUCKET/NAME")
    };
    ObjectName::new(format!("{}{}", prefix.map_or("", ObjectName::as_str), name.ok_or_else(unnamed)?))
        .map_err(Failure::usage)
}

/// Returns the file to write. A directory, or a path with a trailing slash, receives the object's own name.
fn destination(out: Option<PathBuf>, source: &Source) -> Result<PathBuf, Failure> {
    match out {
        Some(out) if out.as_os_str() == "-" => Ok(out),
        Some(out) if out.as_os_str().as_encoded_bytes().ends_with(b"/") || out.is_dir() => {
            create_directory(&out)?;
            Ok(out.join(default_name(source)))
        }
        out => Ok(out.unwrap_or_else(|| default_name(source))),
    }
}

/// Downloads a file. The output file appears under its name only once it is complete.
pub(crate) async fn get(context: &Context, args: GetArgs) -> Result<(), Failure> {
    let store = context.connect().await?;
    let range = args.range.map(|(first, last)| first..last.map_or(u64::MAX, |last| last.saturating_add(1)));
    let download = store.get(&args.source, range).await?;
    let shown = Shown::new("get", download.length(), true, context.quiet);
    let progress = Some(shown.callback(context.quiet));
    let out = destination(args.out, &args.source)?;
    if out.as_os_str() == "-" {
        download.copy_to(&mut tokio::io::stdout(), progress).await.map_err(|error| match error {
            ClientError::Local { source, .. } => Failure::stdout(&source),
            other => other.into(),
        })?;
    } else {
        let failed = |e| Failure::local(format!("cannot write {}", out.display()), &e);
        let mut file = OutFile::create(&out).map_err(failed)?;
        let mut writer = File::from_std(file.file().try_clone().map_err(failed)?);
        download.copy_to(&mut writer, progress).await?;
        file.publish().map_err(failed)?;
    }
    drop(shown);
    store.close().await;
    Ok(())
}

fn default_name(source: &Source) -> PathBuf {
    match source {
        Source::File(id) => PathBuf::from(id.to_string()),
        // Use only the last component, so that an object's name cannot select a local directory.
        Source::Object(_, name) => {
            let last = name.as_str().rsplit('/').find(|p| !p.is_empty() && *p != "." && *p != "..");
            PathBuf::from(last.unwrap_or("object"))
        }
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// File to check: its content id (CID), or BUCKET/NAME.
    #[arg(value_parser = parse_source)]
    pub(crate) source: Source,
    /// Read every replica or shard, instead of reading each chunk once.
    #[arg(long)]
    pub(crate) deep: bool,
}

/// Checks a file and fails if anything is wrong with it.
pub(crate) async fn verify(context: &Context, source: &Source, deep: bool) -> Result<(), Failure> {
    let store = context.connect().await?;
    let (manifest, _) = store.manifest(source).await?;
    let shown = Shown::new("verify", manifest.chunks().len() as u64, false, context.quiet);
    let report = store.verify(source, deep, Some(shown.callback(context.quiet))).await?;
    drop(shown);
    store.close().await;
    context.format.print(&report, describe)?;
    match (report.is_good(), report.is_complete()) {
        (true, true) => return Ok(()),
        (true, false) => {
            let why =
                format!("no damage was found, but {} pieces could not be checked", report.pieces_unasked);
            return Err(Failure::check("verify_incomplete", why).hint(
                "`wmall status` shows which data nodes do not respond; verify again when they are back",
            ));
        }
        (false, _) => {}
    }
    let why = format!("{} chunks unreadable, {} pieces bad", report.unreadable, report.pieces_bad);
    Err(Failure::check("verify_failed", why).hint("`wmall chunk show` lists the disks that store a chunk"))
}

fn describe(report: &VerifyReport) -> String {
    let mut text = format!(
        "{} chunks: {} stable, {} warning, {} danger, {} unavailable, {} lost\npieces: {} confirmed by \
         their disks, {} read and good, {} bad, {} could not be checked; {} known to be absent",
        report.chunks,
        report.grades.stable,
        report.grades.warning,
        report.grades.danger,
        report.grades.unavailable,
        report.grades.lost,
        report.pieces_attested,
        report.pieces_good,
        report.pieces_bad,
        report.pieces_unasked,
        report.pieces_absent
    );
    for trouble in &report.troubles {
        let node = trouble.node.as_ref().map_or_else(String::new, |n| format!(" on {n}"));
        text += &format!("\n  {}{node}: {}", trouble.chunk, trouble.what);
    }
    if report.troubles_unlisted > 0 {
        text += &format!("\n  and {} more", report.troubles_unlisted);
    }
    text
}

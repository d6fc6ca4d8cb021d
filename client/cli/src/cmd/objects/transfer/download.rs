//! `wmall get`: downloads a file or a directory from the store.

use std::path::{Path, PathBuf};

use tokio::fs::File;
use wmall_client_store::{Client, ClientError, Download, RangeDownload, Source};
use wmall_runtime::OutFile;
use wmall_transfer::part_file::{MIN_RESUMABLE_FILE_BYTES, PartFile};

use crate::cmd::context::Context;
use crate::cmd::files::create_directory;
use crate::cmd::objects::tree;
use crate::cmd::objects::tree::parse_remote_prefix;
use crate::cmd::parse::{parse_range, parse_source_or_suggest_recursive, suggest_recursive};
use crate::exit::Failure;
use crate::output;
use crate::progress::ProgressDisplay;

#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// File to download: its content id (CID), or BUCKET/NAME. With -r, BUCKET/PREFIX/.
    pub(crate) source: String,
    /// Download every object under the prefix into the directory given by -O, skipping files that are already
    /// there.
    #[arg(long, short, requires = "out", conflicts_with = "range")]
    pub(crate) recursive: bool,
    /// File or directory to write to, or - for stdout. [default: the last part of the object's name, or the
    /// CID]
    #[arg(short = 'O', long = "out", value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Download only bytes A to B inclusive, counted from 0. Write A- to read to the end of the file.
    #[arg(long, value_parser = parse_range, value_name = "A-B")]
    pub(crate) range: Option<(u64, Option<u64>)>,
    /// Decrypt a file that is given by its CID with the keys of this sealed bucket.
    #[arg(long, value_name = "BUCKET", conflicts_with = "recursive")]
    pub(crate) keys_of: Option<wmall_proto::BucketName>,
}

/// Returns the path to download to. If `out` is a directory or ends with a slash, the object's name
/// is appended.
fn prepare_download_path(out: Option<PathBuf>, source: &Source) -> Result<PathBuf, Failure> {
    match out {
        Some(out) if out.as_os_str() == "-" => Ok(out),
        Some(out) if out.as_os_str().as_encoded_bytes().ends_with(b"/") || out.is_dir() => {
            create_directory(&out)?;
            Ok(out.join(default_file_name(source)))
        }
        out => Ok(out.unwrap_or_else(|| default_file_name(source))),
    }
}

/// A download of a whole file, which can be resumed, or of a range.
enum Started {
    Whole(Download),
    Range(RangeDownload),
}

impl Started {
    fn length(&self) -> u64 {
        match self {
            Self::Whole(download) => download.length(),
            Self::Range(download) => download.length(),
        }
    }

    fn into_bytes(self) -> RangeDownload {
        match self {
            Self::Whole(download) => download.into(),
            Self::Range(download) => download,
        }
    }
}

async fn start_download(
    store: &Client,
    source: &Source,
    args: &GetArgs,
) -> Result<Started, Failure> {
    let range = args
        .range
        .map(|(first, last)| first..last.map_or(u64::MAX, |last| last.saturating_add(1)));
    // The range `0-` is the whole file.
    let part = range.clone().filter(|range| *range != (0..u64::MAX));

    let Some(bucket) = &args.keys_of else {
        let started = match part {
            Some(part) => store.get_range(source, part).await.map(Started::Range),
            None => store.get(source, range).await.map(Started::Whole),
        };
        return started.map_err(|error| suggest_recursive(error, &args.source));
    };

    let Source::File(file) = source else {
        return Err(Failure::usage(
            "--keys-of needs a CID; an object is decrypted with its bucket's keys",
        ));
    };
    let keys = store.seal_keys(bucket).await?;
    let keys = keys.ok_or_else(|| Failure::usage(format!("bucket {bucket} is not sealed")))?;
    Ok(match part {
        Some(part) => Started::Range(store.get_sealed_range(*file, part, keys).await?),
        None => Started::Whole(store.get_sealed(*file, range, keys).await?),
    })
}

/// Downloads a file or a directory. An output file appears under its name only once it is complete.
pub(crate) async fn get(context: &Context, args: GetArgs) -> Result<(), Failure> {
    if args.recursive {
        let directory = args.out.filter(|out| out.as_os_str() != "-");
        let directory =
            directory.ok_or_else(|| Failure::usage("-r needs a directory, given with -O"))?;
        return tree::get_directory(context, parse_remote_prefix(&args.source)?, directory).await;
    }

    let source = parse_source_or_suggest_recursive(&args.source)?;
    let store = context.connect().await?;
    let download = start_download(&store, &source, &args).await?;

    let size = download.length();
    let bar = ProgressDisplay::new("get", size, true, context.quiet);
    let progress = Some(bar.callback());

    let out = prepare_download_path(args.out, &source)?;
    let failed = |e| Failure::local(format!("cannot write {}", out.display()), &e);
    if out.as_os_str() == "-" {
        download
            .into_bytes()
            .copy_to(&mut tokio::io::stdout(), progress)
            .await
            .map_err(|error| match error {
                ClientError::Local { source, .. } => Failure::from_stdout_error(&source),
                other => other.into(),
            })?;
    } else if let Started::Whole(download) = &download
        && size >= MIN_RESUMABLE_FILE_BYTES
        && let Some((part, directory)) = open_part_file(&out, size).map_err(failed)?
    {
        let fetched = part
            .download_missing_chunks(download, None, bar.callback())
            .await?;
        part.sync_and_rename_to_target()
            .and_then(|()| directory.sync_all())
            .map_err(failed)?;

        if fetched < size {
            bar.clear();
            context.print_notice(format!(
                "resumed: {} were already downloaded",
                output::format_bytes(size - fetched)
            ));
        }
    } else {
        let mut file = OutFile::create(&out).map_err(failed)?;
        let mut writer = File::from_std(file.file().try_clone().map_err(failed)?);
        download.into_bytes().copy_to(&mut writer, progress).await?;
        file.publish().map_err(failed)?;
    }

    drop(bar);
    store.close().await;
    Ok(())
}

/// Opens the partial file in which a resumable download to `out` collects its data, and the
/// directory that contains it. Returns `None` if the download cannot be made resumable.
fn open_part_file(out: &Path, size: u64) -> std::io::Result<Option<(PartFile, std::fs::File)>> {
    let path = wmall_runtime::out_file::regular_path(out)?;
    path.as_deref()
        .map(wmall_runtime::key_material::protect)
        .transpose()?;

    let Some((directory, name)) = path
        .as_ref()
        .and_then(|path| path.parent().zip(path.file_name()))
    else {
        return Ok(None);
    };

    let directory = std::fs::File::open(directory)?;
    Ok(PartFile::open(directory.try_clone()?.into(), name, size)?.map(|part| (part, directory)))
}

/// Returns the local file name for a download that does not specify one.
fn default_file_name(source: &Source) -> PathBuf {
    match source {
        Source::File(id) => PathBuf::from(id.to_string()),
        // Use only the last component, so that an object's name cannot select a local directory.
        Source::Object(_, name) => {
            let last = name
                .as_str()
                .rsplit('/')
                .find(|p| !p.is_empty() && *p != "." && *p != "..");
            PathBuf::from(last.unwrap_or("object"))
        }
    }
}

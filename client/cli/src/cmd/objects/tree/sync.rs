//! `wmall sync`: chooses the direction, and runs one pass or, with `--watch`, many.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use wmall_client_store::PutOptions;
use wmall_transfer::tree::{
    DeleteLimit, Direction, PassResult, PathFilter, PathPattern, RemotePrefix, SyncOptions,
    Transfer, check_source_readable,
};

use super::display::{print_summary, run_transfer_with_progress};
use super::{parse_remote_prefix, run_transfer_once};
use crate::cmd::context::Context;
use crate::cmd::objects::transfer::AckArg;
use crate::cmd::parse::{parse_bytes, parse_duration};
use crate::exit::Failure;

/// Shortest pause between two passes of `--watch`.
const MIN_WATCH_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
pub(crate) struct SyncArgs {
    /// Directory or BUCKET/PREFIX/ to copy from. Start a directory with ./ or / if it could be read as a bucket.
    source: OsString,
    /// BUCKET/PREFIX/ or directory to copy to.
    dest: OsString,
    /// Also remove what exists only in DEST. Rejected if SOURCE has no content.
    #[arg(long)]
    delete: bool,
    /// Remove nothing if --delete would remove more than N files, or N% of them. [default: half, or 10 files]
    #[arg(long, value_parser = DeleteLimit::parse, value_name = "N|N%", requires = "delete")]
    max_delete: Option<DeleteLimit>,
    /// Change nothing unless this file, relative to SOURCE, exists and so shows that its disk is mounted. Repeatable.
    #[arg(long = "require", value_name = "FILE")]
    markers: Vec<String>,
    /// Upload only files that have not changed for this long. [default: 10m with --watch under retention, or 0s]
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    min_age: Option<Duration>,
    /// Purge the replaced version of a file that has only grown. Needs the admin scope.
    #[arg(long)]
    purge_grown: bool,
    /// List what would be copied or removed, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    filter: FilterArgs,
    /// Keep running, and synchronise again after every --interval. Failed files are retried.
    #[arg(long, conflicts_with = "dry_run")]
    watch: bool,
    /// Pause between two passes of --watch, at least 100ms.
    #[arg(long, value_parser = parse_duration, default_value = "2s", value_name = "TIME", requires = "watch")]
    interval: Duration,
    /// Chunk size for uploads, from 64K to 16M. [default: that of the replaced object, or 4M]
    #[arg(long, value_parser = parse_bytes, value_name = "N")]
    chunk_size: Option<u64>,
    /// How many replicas or shards of each chunk must be on disk before an upload succeeds.
    #[arg(long, value_enum, default_value_t)]
    ack: AckArg,
}

/// The files that a command works on. Other files are neither copied nor removed.
#[derive(Debug, clap::Args)]
struct FilterArgs {
    /// Synchronise only files that match this pattern, such as '*.era'. Can be repeated.
    ///
    /// A pattern without a slash matches a file or directory name at any depth. A pattern with a slash matches a
    /// path from the top directory. `*` does not match a slash, and `**` matches any number of directories.
    #[arg(long, value_name = "PATTERN")]
    include: Vec<PathPattern>,
    /// Ignore files that match this pattern, on both sides. Can be repeated, and overrides --include.
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<PathPattern>,
}

pub(crate) async fn sync(context: &Context, args: SyncArgs) -> Result<(), Failure> {
    // With `--delete`, do not infer the direction from which directory exists. A missing directory,
    // for example after a failed mount, could reverse the direction and delete files on the wrong
    // side.
    let is_directory = |path: &OsStr| Path::new(path).is_dir();
    let (direction, directory, remote) = resolve_direction(
        &args.source,
        &args.dest,
        (!args.delete).then_some(is_directory),
    )?;

    if direction == Direction::Upload {
        check_source_readable(&directory)?;
        remote.check_for_upload()?;
    } else if args.min_age.is_some() || args.purge_grown {
        return Err(Failure::usage(
            "--min-age and --purge-grown apply only to uploads",
        ));
    }

    let chunk_size = args
        .chunk_size
        .map(|n| u32::try_from(n).unwrap_or(u32::MAX));
    let options = SyncOptions {
        direction,
        filter: PathFilter {
            include: args.filter.include,
            exclude: args.filter.exclude,
        },
        put: PutOptions {
            chunk_size,
            ack: args.ack.into(),
            ..PutOptions::default()
        },
        delete: args
            .delete
            .then(|| args.max_delete.unwrap_or(DeleteLimit::Default)),
        markers: args.markers,
        min_age: args.min_age,
        purges_grown: args.purge_grown,
        is_watched: args.watch,
        dry_run: args.dry_run,
    };
    let transfer = Transfer::sync(context.connect().await?, directory, remote, options).await?;

    if args.watch {
        watch(context, &transfer, args.interval.max(MIN_WATCH_INTERVAL)).await
    } else {
        run_transfer_once(context, &transfer).await
    }
}

/// Decides which argument is the local directory, and so the direction of the sync.
///
/// The directory is the argument that does not parse as `BUCKET/PREFIX/`. If both parse and
/// `is_directory` is given, it is the argument that exists as a directory.
fn resolve_direction(
    source: &OsStr,
    dest: &OsStr,
    is_directory: Option<impl Fn(&OsStr) -> bool>,
) -> Result<(Direction, PathBuf, RemotePrefix), Failure> {
    // Reject an `s3://` URL here, or it would be taken for a local directory.
    if let Some(url) = [source, dest]
        .iter()
        .filter_map(|side| side.to_str())
        .find(|side| side.starts_with("s3://"))
    {
        parse_remote_prefix(url)?;
    }

    let remote = |side: &OsStr| {
        side.to_str()
            .and_then(|text| parse_remote_prefix(text).ok())
    };
    let unclear = |why: &str| {
        Failure::usage(format!("cannot tell the directory from the bucket: {why}")).hint(
            "write the directory as ./DIR or /DIR, and the other side as BUCKET/PREFIX/ or BUCKET/",
        )
    };

    let (from, to) = match (remote(source), remote(dest)) {
        (Some(from), Some(to)) => {
            match is_directory.map(|is_directory| (is_directory(source), is_directory(dest))) {
                Some((true, false)) => (None, Some(to)),
                Some((false, true)) => (Some(from), None),
                _ => return Err(unclear("both could be BUCKET/PREFIX/")),
            }
        }
        sides => sides,
    };

    match (from, to) {
        (_, Some(to)) => Ok((Direction::Upload, source.into(), to)),
        (Some(from), None) => Ok((Direction::Download, dest.into(), from)),
        (None, None) => Err(unclear("neither is BUCKET/PREFIX/")),
    }
}

/// Repeats the pass until the process is stopped. Prints a summary when something was copied or removed, or the
/// failures differ from those of the previous pass.
async fn watch(context: &Context, transfer: &Transfer, interval: Duration) -> Result<(), Failure> {
    let mut previous_failures = None;
    let mut previous_error = None;
    loop {
        let started = Instant::now();
        let quiet = context.quiet || previous_failures.is_some();
        let PassResult { summary, ended } =
            run_transfer_with_progress(transfer, context.format, quiet).await?;
        let ended = ended.map_err(Failure::from);

        if summary.has_changes() || previous_failures.as_ref() != Some(&summary.problems()) {
            print_summary(&summary, context, false)?;
        }

        let reason = ended
            .as_ref()
            .err()
            .map(|failure| failure.reason().to_string());
        match ended {
            Err(failure) if previous_error != reason => drop(failure.report(context.format)),
            Ok(()) if previous_error.is_some() => context.print_notice("synchronising works again"),
            _ => {}
        }

        // After a pass without changes, sleep at least as long as the pass took, so that scanning a
        // large idle directory takes at most half of the time.
        let idle_pass = if summary.has_changes() || reason.is_some() {
            Duration::ZERO
        } else {
            started.elapsed()
        };

        previous_failures = Some(summary.problems());
        previous_error = reason;
        tokio::time::sleep(interval.max(idle_pass)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_direction_is_rejected() {
        let direction = |source: &str, dest: &str| {
            let exists = |path: &OsStr| path.to_str().unwrap().starts_with("here");
            resolve_direction(source.as_ref(), dest.as_ref(), Some(exists))
                .map(|(direction, ..)| direction)
                .ok()
        };

        for (directory, remote) in [
            ("./d", "b/"),
            ("/d/e", "here/p"),
            ("d", "b/p/"),
            ("here/d/", "b/p"),
        ] {
            assert_eq!(
                direction(directory, remote),
                Some(Direction::Upload),
                "{directory}"
            );
            assert_eq!(
                direction(remote, directory),
                Some(Direction::Download),
                "{directory}"
            );
        }

        for (source, dest) in [
            ("a/", "b/"),
            ("here/a", "here/b"),
            ("./a", "b"),
            ("/a", "/b"),
        ] {
            assert_eq!(direction(source, dest), None, "{source} {dest}");
        }
    }
}

//! `wmall mirror`: copies a bucket to or from another cluster or an S3 service.

use std::path::PathBuf;
use std::time::Duration;

use wmall_mirror::{
    ChainExtent, IfNewer, Mirror, MirrorOptions, MirrorSummary, Side, limit_to_complete_blocks,
};
use wmall_proto::{BucketName, PoolName, RpcError};

use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bucket, parse_duration};
use crate::exit::{Failure, Outcome};
use crate::output::{format_bytes, sanitize_for_terminal};

const MIN_WATCH_INTERVAL: Duration = Duration::from_secs(1);
const DEFAULT_MAX_LAG: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum NewerDestinationPolicyArg {
    /// Keep it, and report the object as failed.
    Fail,
    /// Keep it. Use this to copy objects back after a metadata restore.
    Keep,
    /// Replace it with the source's older data or, with --delete, remove it.
    Replace,
}

#[derive(Debug, clap::Args)]
pub(crate) struct MirrorArgs {
    /// BUCKET or BUCKET/PREFIX in a cluster, or s3://BUCKET/PREFIX on the service of the AWS_* variables.
    #[arg(required_unless_present = "forget")]
    source: Option<String>,
    /// Like SOURCE. A missing bucket of a cluster is created, with the source's retention and versioning.
    #[arg(required_unless_present = "forget")]
    dest: Option<String>,
    /// Client configuration of the source's cluster. [default: that of --config]
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Client configuration of the destination's cluster. [default: that of --config]
    #[arg(long, value_name = "FILE")]
    dest_config: Option<PathBuf>,
    /// Pool of the bucket that is created. [default: the oldest pool]
    #[arg(long)]
    pool: Option<PoolName>,
    /// Keep running, and copy changes after each interval.
    #[arg(long, conflicts_with_all = ["dry_run", "verify"])]
    watch: bool,
    /// Time between two passes of --watch.
    #[arg(long, value_parser = parse_duration, default_value = "1m", value_name = "TIME", requires = "watch")]
    interval: Duration,
    /// Make `wmall health` warn if the last complete pass began longer ago. [default with --watch: 1h, or 3 intervals]
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    max_lag: Option<Duration>,
    /// Remove the objects that the source lacks.
    #[arg(long)]
    delete: bool,
    /// Remove nothing if more objects than this would be removed in one pass.
    #[arg(long, default_value_t = 100, value_name = "N", requires = "delete")]
    max_delete: usize,
    /// With --delete, also delete the versions that SOURCE lacks from a versioned bucket of a cluster.
    #[arg(long, requires = "delete")]
    delete_versions: bool,
    /// Also read the existing copies, and replace those whose content is wrong.
    #[arg(long)]
    verify: bool,
    /// Read all objects and versions that DEST lists, and rewrite those that it has lost. No name changes.
    #[arg(long, conflicts_with_all = ["watch", "delete", "max_lag", "restore_chain", "if_newer"])]
    repair: bool,
    /// What to do with data in DEST that is newer than SOURCE, or that SOURCE may have forgotten.
    #[arg(long, value_enum, default_value = "fail", value_name = "ACTION")]
    if_newer: NewerDestinationPolicyArg,
    /// Count what would be copied and removed, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Restore a chain's archive up to its last complete block. SOURCE is the copy of its permanent bucket, and this is the
    /// copy of its `-short` bucket.
    #[arg(long, value_name = "SHORT", conflicts_with_all = ["watch", "delete", "max_lag"])]
    restore_chain: Option<String>,
    /// Stop monitoring this bucket's mirrors. Those that still run report again at their next pass.
    #[arg(long, value_parser = parse_bucket, value_name = "BUCKET", conflicts_with_all = ["source", "dry_run"])]
    forget: Option<BucketName>,
}

/// Opens the source or destination of a mirror: an `s3://` URL, or a bucket in the cluster that
/// `config` describes.
async fn open_source_or_destination(
    context: &Context,
    place: &str,
    config: Option<PathBuf>,
) -> Outcome<Side> {
    let on_s3 = place.strip_prefix("s3://");
    let place = on_s3.unwrap_or(place);
    let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));

    let client = match (on_s3, config) {
        (Some(_), None) => return Ok(Side::s3(bucket, prefix)?),
        (Some(_), Some(_)) => {
            return Err(
                Failure::usage(format!("s3://{place} takes no client configuration"))
                    .hint("name a cluster's bucket without s3://"),
            );
        }
        (None, Some(file)) if !file.is_file() => {
            return Err(Failure::usage(format!("{} is not a file", file.display())).hint("--source-config and --dest-config take the client.toml that `wmall user init` wrote for that cluster"));
        }
        (None, Some(file)) => context.with_config(file).connect().await?,
        (None, None) => context.connect().await?,
    };

    Ok(Side::cluster(
        client,
        parse_bucket(bucket).map_err(Failure::usage)?,
        prefix,
    )
    .await?)
}

fn cache_directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from);
    let user_cache = || {
        Some(
            variable("XDG_CACHE_HOME")
                .or(variable("HOME").map(|home| home.join(".cache")))?
                .join("wmall"),
        )
    };
    variable("CACHE_DIRECTORY").or_else(user_cache)
}

pub(crate) async fn run(context: &Context, args: MirrorArgs) -> Outcome {
    if let Some(bucket) = args.forget.clone() {
        return forget(context, bucket).await;
    }

    let mut options = MirrorOptions::default();
    options.max_delete = args.delete.then_some(args.max_delete);
    options.delete_versions = args.delete_versions;
    options.verify = args.verify;
    options.repair = args.repair;
    options.if_newer = match args.if_newer {
        NewerDestinationPolicyArg::Fail => IfNewer::Fail,
        NewerDestinationPolicyArg::Keep => IfNewer::Keep,
        NewerDestinationPolicyArg::Replace => IfNewer::Replace,
    };
    options.dry_run = args.dry_run;
    options.pool = args.pool.clone();
    options.max_lag = args.max_lag.or(args
        .watch
        .then(|| DEFAULT_MAX_LAG.max(args.interval.saturating_mul(3))));
    options.cache = cache_directory();

    let open = async |source: &str, suffix: &str| -> Outcome<Mirror> {
        let source =
            open_source_or_destination(context, source, args.source_config.clone()).await?;
        let destination = format!(
            "{}{suffix}",
            args.dest
                .as_deref()
                .unwrap_or_default()
                .trim_end_matches('/')
        );
        Ok(Mirror::new(
            source,
            open_source_or_destination(context, &destination, args.dest_config.clone()).await?,
            options.clone(),
        )?)
    };
    let mirror = open(args.source.as_deref().unwrap_or_default(), "").await?;

    let has_s3 = args
        .source
        .iter()
        .chain(&args.dest)
        .any(|place| place.starts_with("s3://"));
    if !has_s3 && args.source_config == args.dest_config {
        eprintln!(
            "warning: this copy stays in the same cluster; a copy elsewhere needs s3:// or --dest-config"
        );
    }

    if let Some(short) = &args.restore_chain {
        return restore_chain(context, [mirror, open(short, "-short").await?], &args).await;
    }

    // An error in the first pass ends the command even with `--watch`, because the arguments may be
    // wrong.
    let mut outcome = print_mirror_summary(context, &mirror.pass().await?, &args);
    if !args.watch {
        return outcome;
    }

    loop {
        let has_failed = outcome.is_err();
        if let Err(failure) = outcome {
            let _ = failure.report(context.format);
        }

        tokio::time::sleep(args.interval.max(MIN_WATCH_INTERVAL)).await;
        outcome = match mirror.pass().await {
            Ok(summary) if has_nothing_to_report(&summary) && !has_failed => Ok(()),
            Ok(summary) => print_mirror_summary(context, &summary, &args),
            Err(error) => Err(error.into()),
        };
    }
}

fn has_nothing_to_report(summary: &MirrorSummary) -> bool {
    summary.copied + summary.updated + summary.removed + summary.newer + summary.failed == 0
}

/// Restores a chain's archive from a copy, up to the last block that the copy holds completely. The
/// archive has two buckets: the first of `mirrors` restores the permanent bucket, and the second
/// the bucket whose name ends in `-short`.
async fn restore_chain(context: &Context, mut mirrors: [Mirror; 2], args: &MirrorArgs) -> Outcome {
    let ChainExtent {
        complete, highest, ..
    } = limit_to_complete_blocks(&mut mirrors).await?;
    context.print_notice(format!("the copy is complete up to block {complete}"));
    if highest > complete {
        eprintln!(
            "warning: the chain had reached block {highest}; the blocks after {complete} are left out"
        );
    }

    let mut summary = mirrors[0].pass().await?;
    summary += mirrors[1].pass().await?;
    print_mirror_summary(context, &summary, args)
}

/// Prints what one run of the mirror copied, removed and skipped. Returns an error if any object
/// failed.
fn print_mirror_summary(context: &Context, summary: &MirrorSummary, args: &MirrorArgs) -> Outcome {
    let MirrorSummary {
        copied,
        unchanged,
        removed,
        skipped,
        failed,
        ..
    } = summary;
    let size = format_bytes(summary.bytes);
    let note = if args.dry_run { "dry run: " } else { "" };

    let failures = summary.failures.iter().map(|failure| {
        sanitize_for_terminal(&format!("{}: {}", failure.name, failure.reason)) + "\n"
    });
    let kept = summary
        .kept
        .iter()
        .map(|name| sanitize_for_terminal(name) + ": kept, because DEST has newer data\n");
    let details = String::from_iter(failures.chain(kept));

    let mut rest =
        format!("{unchanged} unchanged, {removed} removed, {skipped} skipped, {failed} failed");
    for (count, what) in [
        (summary.updated, "updated"),
        (summary.newer, "newer in DEST"),
    ] {
        if count > 0 {
            rest += &format!(", {count} {what}");
        }
    }

    context.format.print(summary, |_| {
        format!("{details}{note}{copied} copied ({size}), {rest}")
    })?;
    warn_of_omissions(summary);
    if summary.unreconciled > 0 {
        eprintln!(
            "warning: only DEST has {} object(s) that SOURCE may have forgotten; copy them back with `{}`, or let \
             later writes replace them with `--if-newer replace`",
            summary.unreconciled,
            reverse_mirror_command(args)
        );
    }

    if *failed == 0 {
        return Ok(());
    }

    Err(
        Failure::with_error_code("incomplete", format!("{failed} object(s) failed"))
            .hint(failure_hint(summary, args)),
    )
}

fn failure_hint(summary: &MirrorSummary, args: &MirrorArgs) -> String {
    if args.repair {
        return "`wmall lost ls` lists what stays lost; repair it from another copy, or give it up with \
                `wmall lost accept`"
            .into();
    }
    if summary.newer == 0 || !matches!(args.if_newer, NewerDestinationPolicyArg::Fail) {
        return "fix the causes above, and the next pass retries; \
                `--verify` on the mirror that wrote a damaged copy repairs it"
            .into();
    }

    if summary.reused > 0 {
        return "DEST may have the only copy of the earlier data under those names; save it outside DEST, and copy \
                back what only DEST has; then let SOURCE replace it with `--if-newer replace`"
            .into();
    }

    // The destination has objects that are newer than the source's. Suggest copying them back only
    // if the source has lost its record of all of them, as after a metadata restore. Otherwise the
    // newer data may be a bad write, and copying it back would replace the only good copy.
    if summary.forgotten < summary.newer {
        return "choose which data stays: `--if-newer keep` keeps the newer data of DEST, \
                and `--if-newer replace` replaces it with the older data of SOURCE"
            .into();
    }

    format!(
        "copy what SOURCE has forgotten back with `{}`, or give it up with `--if-newer replace`",
        reverse_mirror_command(args)
    )
}

/// Returns the command line that mirrors in the opposite direction without overwriting newer data.
fn reverse_mirror_command(args: &MirrorArgs) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let places = args
        .dest
        .iter()
        .chain(&args.source)
        .map(|place| quoted(place));
    let configs = [("source", &args.dest_config), ("dest", &args.source_config)]
        .into_iter()
        .filter_map(|(side, file)| {
            Some(format!(
                "--{side}-config {}",
                quoted(&file.as_ref()?.to_string_lossy())
            ))
        });

    format!(
        "wmall mirror {} --if-newer keep",
        Vec::from_iter(places.chain(configs)).join(" ")
    )
}

fn warn_of_omissions(summary: &MirrorSummary) {
    let omitted = summary.omitted;
    let kinds = [
        (
            omitted.versions,
            "noncurrent version(s) are not copied; that needs a cluster or a mirror as SOURCE, and versioning at feature level 8 in DEST",
        ),
        (
            omitted.locks,
            "lock(s) are not copied; DEST lacks Object Lock, or has the version in governance mode",
        ),
        (
            omitted.tags,
            "object(s) are copied without tags; allow s3:GetObjectTagging",
        ),
        (
            omitted.removals,
            "version(s) that SOURCE lacks stay current or locked in DEST; `--if-newer replace` makes those of SOURCE current",
        ),
    ];
    for (count, what) in kinds.into_iter().filter(|(count, _)| *count > 0) {
        eprintln!("warning: {count} {what}");
    }

    if summary.has_unknown_history {
        eprintln!(
            "warning: SOURCE does not show its versions and locks, so DEST may lack them; allow \
             s3:GetBucketVersioning, s3:GetBucketObjectLockConfiguration, s3:ListBucketVersions, \
             s3:GetObjectRetention and s3:GetObjectLegalHold"
        );
    }
    if summary.is_unprotected {
        eprintln!(
            "warning: SOURCE locks its objects, but DEST shows no default retention, so copies may be deletable"
        );
    }
}

/// Stops monitoring the mirrors of `bucket`.
async fn forget(context: &Context, bucket: BucketName) -> Outcome {
    let store = context.connect().await?;
    let mut mirrors = store.upkeep().await?.mirrors;
    mirrors.retain(|mirror| mirror.bucket == bucket);
    if mirrors.is_empty() {
        return Err(
            RpcError::not_found(format!("monitored mirror of bucket {bucket}"))
                .hint("`wmall health` names the mirrors that are behind")
                .into(),
        );
    }

    for mirror in mirrors {
        store
            .report_mirror(mirror.bucket, mirror.name.clone(), None)
            .await?;
        context.print_notice(format!("forgot the mirror {}", mirror.name));
    }

    store.close().await;
    Ok(())
}

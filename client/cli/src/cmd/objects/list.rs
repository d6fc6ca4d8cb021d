//! `wmall ls`: lists a bucket's objects or its noncurrent versions.

use wmall_proto::file::{ListEntry, ObjectEntry, TrashEntry};
use wmall_proto::versions::{KEPT_MS, ObjectLock, VersionEntry, VersionKind, VersionListing};
use wmall_proto::{BucketName, ObjectName};

use super::buckets::{BucketCommand, run_bucket_command};
use crate::cmd::context::Context;
use crate::cmd::parse::parse_bucket;
use crate::exit::Failure;
use crate::output::{PagedListing, format_bytes, format_timestamp};

/// Number of entries per request, which is the metadata nodes' limit.
const PAGE_SIZE: u64 = 1000;

#[derive(Debug, clap::Args)]
pub(crate) struct LsArgs {
    /// Bucket to list, as BUCKET, or BUCKET/PREFIX for only the names that start with PREFIX. [default: list the
    /// buckets]
    pub(crate) place: Option<String>,
    /// Maximum number of entries to show. [default: no limit]
    #[arg(long, value_name = "N", requires = "place")]
    pub(crate) limit: Option<u64>,
    /// List only the names that sort after this one. Use it to continue an earlier listing.
    #[arg(long, value_name = "NAME", requires = "place")]
    pub(crate) after: Option<ObjectName>,
    /// List one level, like a directory: names that contain TEXT (usually /) after the prefix are shown as one
    /// entry per common prefix.
    #[arg(long, short, value_name = "TEXT", requires = "place", conflicts_with = "removed", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) delimiter: Option<String>,
    /// List removed and replaced versions that can still be restored, instead of current objects.
    #[arg(long, requires = "place")]
    pub(crate) removed: bool,
    /// With --removed, continue after this version of the name given in --after, instead of at the next name.
    #[arg(long, value_name = "VERSION", requires_all = ["after", "removed"])]
    pub(crate) former: Option<u64>,
    /// List the versions and delete markers of each object with their locks, as S3 clients see them.
    #[arg(long, requires = "place", conflicts_with = "removed")]
    pub(crate) versions: bool,
}

/// Lists objects page by page, until the end or `--limit`.
pub(crate) async fn ls(context: &Context, args: LsArgs) -> Result<(), Failure> {
    let LsArgs {
        place,
        limit,
        after,
        delimiter,
        removed,
        former,
        versions,
    } = args;
    let Some(place) = place else {
        return Box::pin(run_bucket_command(context, BucketCommand::Ls)).await;
    };

    let (bucket, prefix) = place.split_once('/').unwrap_or((&place, ""));
    let bucket = parse_bucket(bucket).map_err(Failure::usage)?;
    let mut remaining = limit.unwrap_or(u64::MAX);

    if versions {
        let listing = VersionListing {
            bucket,
            prefix: prefix.into(),
            delimiter: delimiter.unwrap_or_default(),
            after,
            after_version: None,
            with_history: true,
            limit: 0,
        };
        return ls_versions(context, listing, remaining).await;
    }

    if removed {
        // Entries are sorted by name, then by version, oldest first.
        let after = after.map(|name| (name, former.unwrap_or(u64::MAX)));
        return ls_removed(context, bucket, prefix, after, remaining).await;
    }

    let store = context.connect().await?;
    let mut listing = PagedListing::new(context.format, &["size", "modified", "name", "cid"]);
    let mut after = after;
    let mut more = true;

    while more && remaining > 0 {
        let page = remaining.min(PAGE_SIZE) as u32;
        let (entries, is_truncated) = match &delimiter {
            Some(delimiter) => {
                store
                    .list_delimited(bucket.clone(), prefix, delimiter, after.clone(), page)
                    .await?
            }
            None => {
                let (objects, more) = store
                    .list(bucket.clone(), prefix.to_string(), after.clone(), page)
                    .await?;
                (objects.into_iter().map(ListEntry::Object).collect(), more)
            }
        };

        listing.print_page(&entries, object_row)?;
        remaining -= (entries.len() as u64).min(remaining);
        more = is_truncated;
        after = entries.last().map(|e| e.name().clone()).or(after);
    }

    store.close().await;
    listing.end()?;
    if let Some(last) = after.filter(|_| more) {
        eprintln!(
            "there are more objects; continue with --after {:?}, or raise --limit",
            last.as_str()
        );
    }
    Ok(())
}

fn object_row(entry: &ListEntry) -> Vec<String> {
    match entry {
        ListEntry::Object(ObjectEntry { name, record }) => {
            vec![
                format_bytes(record.size),
                format_timestamp(record.modified_ms),
                name.to_string(),
                record.file.to_string(),
            ]
        }
        ListEntry::Prefix { prefix } => {
            vec!["-".into(), "-".into(), prefix.to_string(), "-".into()]
        }
    }
}

/// Lists noncurrent versions: objects that were removed or replaced.
async fn ls_removed(
    context: &Context,
    bucket: BucketName,
    prefix: &str,
    mut after: Option<(ObjectName, u64)>,
    mut remaining: u64,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let columns = &["size", "removed", "until", "version", "name", "cid"];
    let mut listing = PagedListing::new(context.format, columns);
    let mut more = true;

    while more && remaining > 0 {
        let page = remaining.min(PAGE_SIZE) as u32;
        let (entries, is_truncated) = store
            .trash(bucket.clone(), prefix.to_string(), after.clone(), page)
            .await?;

        listing.print_page(&entries, removed_version_row)?;
        remaining -= (entries.len() as u64).min(remaining);
        more = is_truncated;
        after = entries
            .last()
            .map(|e| (e.name.clone(), e.version))
            .or(after);
    }

    store.close().await;
    listing.end()?;
    if let Some((name, version)) = after.filter(|_| more) {
        let name = name.as_str();
        eprintln!(
            "there are more versions; continue with --after {name:?} --former {version}, or raise --limit"
        );
    }
    Ok(())
}

fn removed_version_row(entry: &TrashEntry) -> Vec<String> {
    let object = &entry.record.object;
    let removed = format_timestamp(entry.record.removed_ms);
    let due = if entry.record.due_ms == KEPT_MS {
        "kept".into()
    } else {
        format_timestamp(entry.record.due_ms)
    };
    let version = entry.version.to_string();
    let name = entry.name.to_string();

    vec![
        format_bytes(object.size),
        removed,
        due,
        version,
        name,
        object.file.to_string(),
    ]
}

/// Lists every version and delete marker, as S3 clients see them.
async fn ls_versions(
    context: &Context,
    mut request: VersionListing,
    mut remaining: u64,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let mut listing = PagedListing::new(
        context.format,
        &[
            "size", "modified", "version", "latest", "lock", "name", "cid",
        ],
    );
    let mut more = true;

    while more && remaining > 0 {
        request.limit = remaining.min(PAGE_SIZE) as u32;
        let (entries, is_truncated) = store.versions(request.clone()).await?;
        listing.print_page(&entries, version_row)?;

        remaining = remaining.saturating_sub(entries.len() as u64);
        more = is_truncated;
        request.after = entries.last().map(|last| last.name.clone());
        request.after_version = entries.last().map(|last| last.version);
    }

    store.close().await;
    if more {
        eprintln!("there are more versions; raise --limit");
    }
    listing.end()
}

fn format_object_lock(lock: &ObjectLock) -> String {
    let retention = lock.retention.map(|retention| match retention.until_ms {
        KEPT_MS => format!("{} forever", retention.mode.as_str()),
        until_ms => format!(
            "{} until {}",
            retention.mode.as_str(),
            format_timestamp(until_ms)
        ),
    });
    let all = Vec::from_iter(
        retention
            .into_iter()
            .chain(lock.legal_hold.then(|| "legal hold".into())),
    );
    if all.is_empty() {
        "-".into()
    } else {
        all.join(", ")
    }
}

fn version_row(entry: &VersionEntry) -> Vec<String> {
    let name = entry.name.to_string();
    let version = entry.version.to_string();
    let latest = if entry.is_latest { "yes" } else { "no" }.into();
    match &entry.kind {
        VersionKind::Object { record, lock, .. } => vec![
            format_bytes(record.size),
            format_timestamp(record.modified_ms),
            version,
            latest,
            format_object_lock(lock),
            name,
            record.file.to_string(),
        ],
        VersionKind::DeleteMarker { modified_ms } => {
            vec![
                "-".into(),
                format_timestamp(*modified_ms),
                version,
                latest,
                "-".into(),
                name,
                "(delete marker)".into(),
            ]
        }
        VersionKind::Prefix => ["-", "-", "-", "-", "-", &name, "-"]
            .map(String::from)
            .into(),
    }
}

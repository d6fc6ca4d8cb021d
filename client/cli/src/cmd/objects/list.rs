//! `wmall ls`: lists a bucket's objects or its noncurrent versions.

use wmall_proto::file::{ListEntry, ObjectEntry, TrashEntry};
use wmall_proto::{BucketName, ObjectName};

use crate::cmd::context::Context;
use crate::cmd::parse::parse_bucket;
use crate::exit::Failure;
use crate::output::{Listing, bytes, time};

/// Number of entries per request, which is the metadata nodes' limit.
const PAGE: u64 = 1000;

#[derive(Debug, clap::Args)]
pub(crate) struct LsArgs {
    /// Bucket to list, as BUCKET, or BUCKET/PREFIX for only the names that start with PREFIX.
    pub(crate) place: String,
    /// Maximum number of entries to show. [default: no limit]
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    /// List only the names that sort after this one. Use it to continue an earlier listing.
    #[arg(long, value_name = "NAME")]
    pub(crate) after: Option<ObjectName>,
    /// List one level, like a directory: names that contain TEXT (usually /) after the prefix are shown as one
    /// entry per common prefix.
    #[arg(long, short, value_name = "TEXT", conflicts_with = "removed", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) delimiter: Option<String>,
    /// List removed and replaced versions that can still be restored, instead of current objects.
    #[arg(long)]
    pub(crate) removed: bool,
    /// With --removed, continue after this version of the name given in --after, instead of at the next name.
    #[arg(long, value_name = "VERSION", requires_all = ["after", "removed"])]
    pub(crate) former: Option<u64>,
}

/// Lists objects page by page, until the end or `--limit`.
pub(crate) async fn ls(context: &Context, args: LsArgs) -> Result<(), Failure> {
    let LsArgs { place, limit, after, delimiter, removed, former } = args;
    let (bucket, prefix) = place.split_once('/').unwrap_or((&place, ""));
    let bucket = parse_bucket(bucket).map_err(Failure::usage)?;
    let mut left = limit.unwrap_or(u64::MAX);
    if removed {
        // Entries are sorted by name, then by version, oldest first.
        let after = after.map(|name| (name, former.unwrap_or(u64::MAX)));
        return ls_removed(context, bucket, prefix, after, left).await;
    }
    let store = context.connect().await?;
    let mut listing = Listing::new(context.format, &["size", "modified", "name", "cid"]);
    let mut after = after;
    let mut more = true;
    while more && left > 0 {
        let page = left.min(PAGE) as u32;
        let (entries, goes_on) = match &delimiter {
            Some(delimiter) => {
                store.list_delimited(bucket.clone(), prefix, delimiter, after.clone(), page).await?
            }
            None => {
                let (objects, more) =
                    store.list(bucket.clone(), prefix.to_string(), after.clone(), page).await?;
                (objects.into_iter().map(ListEntry::Object).collect(), more)
            }
        };
        listing.page(&entries, object_row)?;
        left -= (entries.len() as u64).min(left);
        (more, after) = (goes_on, entries.last().map(|e| e.name().clone()).or(after));
    }
    store.close().await;
    listing.end()?;
    if let Some(last) = after.filter(|_| more) {
        eprintln!("there are more objects; continue with --after {:?}, or raise --limit", last.as_str());
    }
    Ok(())
}

fn object_row(entry: &ListEntry) -> Vec<String> {
    match entry {
        ListEntry::Object(ObjectEntry { name, record }) => {
            vec![bytes(record.size), time(record.modified_ms), name.to_string(), record.file.to_string()]
        }
        ListEntry::Prefix { prefix } => vec!["-".into(), "-".into(), prefix.to_string(), "-".into()],
    }
}

/// Lists noncurrent versions: objects that were removed or replaced.
async fn ls_removed(
    context: &Context,
    bucket: BucketName,
    prefix: &str,
    mut after: Option<(ObjectName, u64)>,
    mut left: u64,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let columns = &["size", "removed", "until", "version", "name", "cid"];
    let mut listing = Listing::new(context.format, columns);
    let mut more = true;
    while more && left > 0 {
        let page = left.min(PAGE) as u32;
        let (entries, goes_on) = store.trash(bucket.clone(), prefix.to_string(), after.clone(), page).await?;
        listing.page(&entries, removed_row)?;
        left -= (entries.len() as u64).min(left);
        (more, after) = (goes_on, entries.last().map(|e| (e.name.clone(), e.version)).or(after));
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

fn removed_row(entry: &TrashEntry) -> Vec<String> {
    let object = &entry.record.object;
    let (removed, due) = (time(entry.record.removed_ms), time(entry.record.due_ms));
    let (version, name) = (entry.version.to_string(), entry.name.to_string());
    vec![bytes(object.size), removed, due, version, name, object.file.to_string()]
}

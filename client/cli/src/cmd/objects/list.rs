//! `wmall ls`.

use wmall_proto::file::{ObjectEntry, TrashEntry};
use wmall_proto::{BucketName, ObjectName};

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::{Listing, bytes, time};

/// Entries that are asked for at once: what the metadata nodes give at most.
const PAGE: u64 = 1000;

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

/// Lists objects, page by page, to the end or a limit.
pub(crate) async fn ls(context: &Context, args: LsArgs) -> Result<(), Failure> {
    let LsArgs { place, limit, after, removed, former } = args;
    let (bucket, prefix) = place.split_once('/').unwrap_or((&place, ""));
    let bucket = BucketName::new(bucket).map_err(Failure::usage)?;
    let mut left = limit.unwrap_or(u64::MAX);
    if removed {
        // All versions of a name come before the next name, the latest last.
        let after = after.map(|name| (name, former.unwrap_or(u64::MAX)));
        return ls_removed(context, bucket, prefix, after, left).await;
    }
    let store = context.connect().await?;
    let mut listing = Listing::new(context.format, &["size", "modified", "name", "cid"]);
    let mut after = after;
    let mut more = true;
    while more && left > 0 {
        let page = left.min(PAGE) as u32;
        let (entries, goes_on) = store.list(bucket.clone(), prefix.to_string(), after.clone(), page).await?;
        listing.page(&entries, object_row)?;
        left -= (entries.len() as u64).min(left);
        (more, after) = (goes_on, entries.last().map(|e| e.name.clone()).or(after));
    }
    store.close().await;
    listing.end()?;
    if let Some(last) = after.filter(|_| more) {
        eprintln!("there are more objects; continue with --after {:?}, or raise --limit", last.as_str());
    }
    Ok(())
}

fn object_row(entry: &ObjectEntry) -> Vec<String> {
    let record = &entry.record;
    vec![bytes(record.size), time(record.modified_ms), entry.name.to_string(), record.file.to_string()]
}

/// Lists what was removed or replaced.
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

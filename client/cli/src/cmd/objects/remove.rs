//! `wmall rm` and `wmall undelete`: remove objects, and restore removed objects.

use std::ops::RangeInclusive;

use wmall_client_store::Source;
use wmall_proto::FileId;
use wmall_proto::rpc::Condition;
use wmall_transfer::tree::{ALL_VERSIONS, PrefixChange};

use super::tree::{self, parse_remote_prefix};
use crate::cmd::consent;
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_file_id, parse_source_or_suggest_recursive, suggest_recursive};
use crate::exit::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct RmArgs {
    /// Object to remove, as BUCKET/NAME, or the CID of a file that was uploaded without a name. With -r,
    /// BUCKET/PREFIX/.
    source: String,
    /// Remove every object under the prefix.
    #[arg(long, short, conflicts_with = "if_match")]
    recursive: bool,
    /// With -r, list what would be removed unless it is locked, and change nothing.
    #[arg(long, requires = "recursive")]
    dry_run: bool,
    /// With -r and --purge or --removed, do not ask for confirmation.
    #[arg(long, short, requires = "recursive")]
    yes: bool,
    /// Remove it permanently, so that `wmall undelete` cannot restore it.
    #[arg(long)]
    pub(crate) purge: bool,
    /// Permanently delete only the removed and replaced versions, and keep the current objects.
    #[arg(long, conflicts_with = "if_match")]
    removed: bool,
    /// Remove the object only if it currently refers to the file with this CID.
    #[arg(long, value_name = "CID", value_parser = parse_file_id)]
    pub(crate) if_match: Option<FileId>,
}

/// Removes an object, or unpins a file that was uploaded without a name.
pub(crate) async fn rm(context: &Context, args: RmArgs) -> Result<(), Failure> {
    let RmArgs {
        source,
        recursive,
        dry_run,
        yes,
        purge,
        removed,
        if_match,
    } = args;

    if recursive && removed {
        let remote = parse_remote_prefix(&source)?;
        let warning = format!("This permanently deletes every removed version under {source}.");
        consent::require_confirmation(yes || dry_run, &warning, "add --yes").await?;

        tree::apply_prefix_change(context, remote, PrefixChange::PurgeRemoved, dry_run).await?;
        if !dry_run {
            context.print_notice("these versions are purged, and cannot be restored");
        }
        return Ok(());
    }

    if recursive {
        let remote = parse_remote_prefix(&source)?;
        let warning = format!("This permanently deletes every object under {source}.");
        consent::require_confirmation(
            yes || dry_run || !purge,
            &warning,
            "add --yes, or omit --purge",
        )
        .await?;
        return tree::apply_prefix_change(context, remote, PrefixChange::Remove { purge }, dry_run)
            .await;
    }

    let text = &source;
    let source = parse_source_or_suggest_recursive(&source)?;
    let condition = if_match.map_or(Condition::None, Condition::Match);

    let store = context.connect().await?;
    match source {
        Source::Object(bucket, name) if removed => store.purge_versions(&bucket, &name).await?,
        Source::Object(bucket, name) => store
            .remove(bucket, name, condition, purge)
            .await
            .map_err(|error| suggest_recursive(error, text))?,
        Source::File(_) if if_match.is_some() || removed => {
            return Err(Failure::usage(
                "--if-match and --removed apply only to BUCKET/NAME, not to a CID",
            ));
        }
        Source::File(file) => store.unpin(file, purge).await?,
    }

    store.close().await;
    Ok(())
}

#[derive(Debug, clap::Args)]
pub(crate) struct UndeleteArgs {
    /// Object to restore, as BUCKET/NAME, or the CID of a file that was uploaded without a name. With -r,
    /// BUCKET/PREFIX/.
    source: String,
    /// Restore every removed object under the prefix. A name that is in use keeps its object.
    #[arg(long, short, conflicts_with = "former")]
    recursive: bool,
    /// With -r, consider only these versions, as a removal or `wmall ls --removed` prints them. LAST is optional.
    #[arg(long, value_parser = parse_version_range, value_name = "FIRST-LAST", requires = "recursive")]
    versions: Option<RangeInclusive<u64>>,
    /// With -r, list what would be restored, and change nothing.
    #[arg(long, requires = "recursive")]
    dry_run: bool,
    /// Version of the object to restore, as shown by `wmall ls --removed`. [default: the newest]
    #[arg(long, value_name = "VERSION")]
    pub(crate) former: Option<u64>,
}

/// Parses `FIRST-LAST`, the open-ended `FIRST-`, or a single version.
fn parse_version_range(text: &str) -> Result<RangeInclusive<u64>, std::num::ParseIntError> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Ok(first.parse()?..=if last.is_empty() {
        u64::MAX
    } else {
        last.parse()?
    })
}

/// Restores a removed object, or pins a removed unnamed file again.
pub(crate) async fn undelete(context: &Context, args: UndeleteArgs) -> Result<(), Failure> {
    let UndeleteArgs {
        source,
        recursive,
        versions,
        dry_run,
        former: version,
    } = args;

    if recursive {
        let action = PrefixChange::Restore(versions.unwrap_or(ALL_VERSIONS));
        return tree::apply_prefix_change(context, parse_remote_prefix(&source)?, action, dry_run)
            .await;
    }

    let source = parse_source_or_suggest_recursive(&source)?;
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

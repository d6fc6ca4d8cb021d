//! `wmall rm` and `undelete`.

use wmall_client::Source;
use wmall_proto::FileId;
use wmall_proto::rpc::Condition;

use super::tree::{self, Remote};
use crate::cmd::consent;
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_file, parse_source, source_or_prefix, suggest_recursive};
use crate::exit::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct RmArgs {
    /// Object to remove, as BUCKET/NAME, or the CID of a file that was uploaded without a name. With -r,
    /// BUCKET/PREFIX/.
    source: String,
    /// Remove every object under the prefix.
    #[arg(long, short, conflicts_with = "if_match")]
    recursive: bool,
    /// With -r, list what would be removed, and change nothing.
    #[arg(long, requires = "recursive")]
    dry_run: bool,
    /// With -r and --purge, do not ask for confirmation.
    #[arg(long, short, requires = "recursive")]
    yes: bool,
    /// Remove it permanently, so that `wmall undelete` cannot restore it.
    #[arg(long)]
    pub(crate) purge: bool,
    /// Remove the object only if it currently refers to the file with this CID.
    #[arg(long, value_name = "CID", value_parser = parse_file)]
    pub(crate) if_match: Option<FileId>,
}

/// Removes an object, or unpins a file that was uploaded without a name.
pub(crate) async fn rm(context: &Context, args: RmArgs) -> Result<(), Failure> {
    let RmArgs { source, recursive, dry_run, yes, purge, if_match } = args;
    if recursive {
        let remote = Remote::parse(&source)?;
        let what = format!("This permanently deletes every object under {source}.");
        consent::explicit(yes || dry_run || !purge, &what, "add --yes, or omit --purge").await?;
        return tree::remove(context, remote, purge, dry_run).await;
    }
    let (text, source, condition) =
        (&source, source_or_prefix(&source)?, if_match.map_or(Condition::None, Condition::Match));
    let store = context.connect().await?;
    match source {
        Source::Object(bucket, name) => store
            .remove(bucket, name, condition, purge)
            .await
            .map_err(|error| suggest_recursive(error, text))?,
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

//! Commands for many files: `sync`, `put -r`, `get -r`, `rm -r`, `undelete -r`, and `put` with
//! several files. The crate `wmall-transfer` does the work.

mod display;
pub(crate) mod reencrypt;
pub(crate) mod sync;

use std::path::PathBuf;

use wmall_client_store::PutOptions;
use wmall_proto::ObjectName;
use wmall_transfer::tree::{
    NamedFiles, PassResult, PrefixChange, RemotePrefix, Transfer, TransferSummary,
    check_source_readable,
};

use crate::cmd::context::Context;
use crate::cmd::parse::parse_bucket;
use crate::exit::Failure;
use display::{print_summary, run_transfer_with_progress};

/// Parses `BUCKET/PREFIX/` or `BUCKET/`. Adds a missing final slash, so that `a/1` does not include `a/10`.
pub(crate) fn parse_remote_prefix(text: &str) -> Result<RemotePrefix, Failure> {
    let invalid = |why: &dyn std::fmt::Display| {
        Failure::usage(format!("{text:?} is not BUCKET/PREFIX/: {why}"))
            .hint("write BUCKET/ for a whole bucket")
    };

    let (bucket, prefix) = text
        .split_once('/')
        .ok_or_else(|| invalid(&"it has no slash"))?;
    let bucket = parse_bucket(bucket).map_err(|error| invalid(&error))?;
    if !prefix.is_empty() {
        ObjectName::new(prefix).map_err(|error| invalid(&error))?;
    }

    let slash = if prefix.is_empty() || prefix.ends_with('/') {
        ""
    } else {
        "/"
    };
    Ok(RemotePrefix {
        bucket,
        prefix: format!("{prefix}{slash}"),
    })
}

/// `wmall put -r`: uploads the new and changed files of a directory.
pub(crate) async fn put_directory(
    context: &Context,
    directory: PathBuf,
    remote: RemotePrefix,
    options: PutOptions,
) -> Result<(), Failure> {
    check_source_readable(&directory)?;
    remote.check_for_upload()?;

    let transfer = Transfer::upload(context.connect().await?, directory, remote, options).await?;
    run_transfer_once(context, &transfer).await
}

/// `wmall put` with several files: uploads each under its own name.
pub(crate) async fn put_files(
    context: &Context,
    paths: Vec<PathBuf>,
    remote: RemotePrefix,
    options: PutOptions,
) -> Result<(), Failure> {
    remote.check_for_upload()?;
    let files = NamedFiles::new(paths)?;

    let transfer = Transfer::upload_files(context.connect().await?, files, remote, options).await?;
    run_transfer_once(context, &transfer).await
}

/// `wmall get -r`: downloads the new and changed objects under a prefix.
pub(crate) async fn get_directory(
    context: &Context,
    remote: RemotePrefix,
    directory: PathBuf,
) -> Result<(), Failure> {
    let transfer = Transfer::download(context.connect().await?, directory, remote).await?;
    run_transfer_once(context, &transfer).await
}

/// Removes, purges or restores all objects under a prefix, for `wmall rm -r` and
/// `wmall undelete -r`.
pub(crate) async fn apply_prefix_change(
    context: &Context,
    remote: RemotePrefix,
    change: PrefixChange,
    dry_run: bool,
) -> Result<(), Failure> {
    let transfer =
        Transfer::change_prefix(context.connect().await?, remote, change, dry_run).await?;
    run_transfer_once(context, &transfer).await
}

/// Runs the transfer once and prints its summary. Returns an error if the transfer as a whole
/// failed, or if any one file did.
async fn run_transfer_once(context: &Context, transfer: &Transfer) -> Result<(), Failure> {
    let PassResult { summary, ended } =
        run_transfer_with_progress(transfer, context.format, context.quiet).await?;
    transfer.close().await;

    if ended.is_ok() || summary != TransferSummary::default() {
        print_summary(&summary, context, transfer.is_dry_run())?;
    }
    Ok(ended.and(summary.check_no_failures())?)
}

//! `wmall seal reencrypt`: encrypts a sealed bucket's objects again, with the bucket's current key.

use wmall_client_store::KeyringChange;
use wmall_proto::BucketName;
use wmall_transfer::tree::{self, KeyUse, ReencryptOptions};

use super::display::{TransferPassDisplay, summary_text};
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::format_table;

#[derive(Debug, clap::Args)]
pub(crate) struct ReencryptArgs {
    /// Name of the bucket.
    bucket: BucketName,
    /// Only count the objects and removed versions of each key.
    #[arg(long, conflicts_with_all = ["purge_removed", "strict"])]
    dry_run: bool,
    /// Permanently delete the removed and replaced versions that have an earlier key, except those that versioning keeps.
    #[arg(long)]
    purge_removed: bool,
    /// As the owner, then make readers reject all objects that release 0.2.0 writes. This cannot be undone.
    #[arg(long)]
    strict: bool,
}

pub(crate) async fn reencrypt(context: &Context, args: ReencryptArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let options = ReencryptOptions {
        dry_run: args.dry_run,
        purge_removed: args.purge_removed,
        strict: args.strict,
    };

    let display = TransferPassDisplay::new(context.format, false, context.quiet);
    let report = tree::reencrypt(
        client.clone(),
        args.bucket.clone(),
        options,
        display.clone(),
    )
    .await?;
    display.finish()?;

    context.format.print(&report, |report| {
        let row = |(id, key): (&String, &KeyUse)| {
            let state = if *id == report.current_key {
                "current"
            } else {
                "earlier"
            };
            vec![
                id.clone(),
                state.into(),
                key.objects.to_string(),
                key.removed_versions.to_string(),
            ]
        };
        format!(
            "{}\n\n{}",
            format_table(
                &["key", "", "objects", "removed versions"],
                report.keys.iter().map(row)
            ),
            summary_text(&report.summary)
        )
    })?;
    report.summary.check_no_failures()?;

    let kept = report.kept_versions;
    if kept > 0 {
        let what = format!("{kept} noncurrent versions keep an earlier key until they are deleted");
        if args.strict && !report.was_strict {
            return Err(Failure::with_error_code(
                "unsafe",
                format!("{what}, and --strict could make them unreadable"),
            )
            .hint("delete them first, with a lifecycle rule or `wmall rm -r --removed`"));
        }
        eprintln!("warning: {what}");
    } else if !args.dry_run && report.keys.keys().any(|id| *id != report.current_key) {
        eprintln!(
            "warning: removed versions keep an earlier key until they expire, or until --purge-removed"
        );
    }

    if report.summary.has_changes() {
        context.print_notice(
            "take a new metadata backup, because earlier ones list only the old files",
        );
    }

    if args.strict && !report.was_strict {
        client
            .change_keyring(&args.bucket, KeyringChange::RequireBinding)
            .await?;
    }

    client.close().await;
    Ok(())
}

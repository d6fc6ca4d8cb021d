//! `wmall migrate`: copies a running cluster of the first release (format 1) into a current one.

use std::path::PathBuf;

use wmall_transfer::migrate::{MigrationEvent, MigrationOptions, MigrationSummary, migrate};

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::format_bytes;
use crate::progress::ProgressDisplay;

#[derive(Debug, clap::Args)]
pub(crate) struct MigrateArgs {
    /// Path of the `wmall` binary that the old cluster runs.
    #[arg(long, value_name = "FILE")]
    old_binary: PathBuf,
    /// An admin's client.toml for the old cluster. The new cluster is the one given by --config.
    #[arg(long, value_name = "FILE")]
    old_config: PathBuf,
    /// How many files to copy concurrently, 1 to 64.
    #[arg(long, default_value_t = 4, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: u8,
    /// Report what would be migrated, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Skip the file with this CID, and the objects that refer to it, if the old cluster cannot read it.
    /// Repeatable.
    #[arg(long, value_name = "CID")]
    skip_unreadable: Vec<wmall_proto::FileId>,
}

pub(crate) async fn run(context: &Context, args: &MigrateArgs) -> Result<(), Failure> {
    let options = MigrationOptions {
        old_binary: args.old_binary.clone(),
        old_config: args.old_config.clone(),
        jobs: args.jobs.into(),
        dry_run: args.dry_run,
        skip_unreadable: args.skip_unreadable.clone(),
    };

    let mut bar = None;
    let mut print = |event| match event {
        MigrationEvent::Warning(text) => eprintln!("warning: {text}"),
        MigrationEvent::Problem(text) => eprintln!("problem: {text}"),
        MigrationEvent::Skipped(text) => eprintln!("skipped {text}"),
        MigrationEvent::Copying { bytes } => {
            bar = Some(ProgressDisplay::new("migrate", bytes, true, context.quiet))
        }
        MigrationEvent::Copied { bytes } => bar.iter().for_each(|bar| bar.advance(bytes)),
        MigrationEvent::Importing => {
            bar = None;
            context.print_notice("importing objects, removed objects and pins");
        }
    };

    let client = context.connect().await?;
    let summary = migrate(client.clone(), options, &mut print).await?;
    client.close().await;

    context.format.print(&summary, describe_migration)
}

fn describe_migration(summary: &MigrationSummary) -> String {
    let outcome = match (summary.complete, summary.skipped_files) {
        (false, _) => "dry run: nothing was changed".into(),
        (true, 0) => "the migration is complete, and every file was verified".into(),
        (true, skipped) => {
            format!(
                "the migration is complete, except for {skipped} unreadable files that were skipped"
            )
        }
    };

    let rows = [
        ("pools", summary.pools.to_string()),
        ("buckets", summary.buckets.to_string()),
        ("users", summary.users.to_string()),
        (
            "files",
            format!(
                "{} ({}; {} copied in this run)",
                summary.files,
                format_bytes(summary.bytes),
                format_bytes(summary.copied_bytes)
            ),
        ),
        ("objects", summary.objects.to_string()),
        ("removed objects", summary.removed_objects.to_string()),
        ("pins", summary.pins.to_string()),
    ];

    rows.map(|(what, count)| format!("{what:<17}{count}\n"))
        .concat()
        + &outcome
}

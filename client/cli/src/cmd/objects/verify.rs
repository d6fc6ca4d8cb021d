//! `wmall verify`: checks the integrity of a stored file.

use wmall_client_store::{Source, VerifyReport};

use crate::cmd::context::Context;
use crate::cmd::parse::parse_source;
use crate::exit::Failure;
use crate::progress::ProgressDisplay;

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
    /// File to check: its content id (CID), or BUCKET/NAME.
    #[arg(value_parser = parse_source)]
    pub(crate) source: Source,
    /// Read every replica or shard, instead of reading each chunk once.
    #[arg(long)]
    pub(crate) deep: bool,
}

/// Checks a file and fails if anything is wrong with it.
pub(crate) async fn verify(context: &Context, source: &Source, deep: bool) -> Result<(), Failure> {
    let store = context.connect().await?;
    let (manifest, _) = store.manifest(source).await?;
    let bar = ProgressDisplay::new(
        "verify",
        manifest.chunks().len() as u64,
        false,
        context.quiet,
    );
    let report = store.verify(source, deep, Some(bar.callback())).await?;
    drop(bar);
    store.close().await;

    context.format.print(&report, describe_verify_report)?;
    match (report.is_good(), report.is_complete()) {
        (true, true) => return Ok(()),
        (true, false) => {
            let why = format!(
                "no damage was found, but {} pieces could not be checked",
                report.pieces_unasked
            );
            return Err(Failure::with_error_code("verify_incomplete", why).hint(
                "`wmall status` shows which data nodes do not respond; verify again when they are back",
            ));
        }
        (false, _) => {}
    }

    let why = format!(
        "{} chunks unreadable, {} pieces bad",
        report.unreadable, report.pieces_bad
    );
    let hint = match report.unreadable {
        0 => {
            "the bad pieces are being repaired; `wmall chunk show` lists the disks that store a chunk"
        }
        _ => {
            "`wmall lost ls` shows whether the file is lost; uploading it again or `wmall mirror --repair` heals it"
        }
    };
    Err(Failure::with_error_code("verify_failed", why).hint(hint))
}

fn describe_verify_report(report: &VerifyReport) -> String {
    let mut text = format!(
        "{} chunks: {} stable, {} warning, {} danger, {} unavailable, {} lost\npieces: {} confirmed by \
         their disks, {} read and good, {} bad, {} could not be checked; {} known to be absent",
        report.chunks,
        report.grades.stable,
        report.grades.warning,
        report.grades.danger,
        report.grades.unavailable,
        report.grades.lost,
        report.pieces_attested,
        report.pieces_good,
        report.pieces_bad,
        report.pieces_unasked,
        report.pieces_absent
    );

    for trouble in &report.troubles {
        let node = trouble
            .node
            .as_ref()
            .map_or_else(String::new, |n| format!(" on {n}"));
        text += &format!("\n  {}{node}: {}", trouble.chunk, trouble.what);
    }
    if report.troubles_unlisted > 0 {
        text += &format!("\n  and {} more", report.troubles_unlisted);
    }

    text
}

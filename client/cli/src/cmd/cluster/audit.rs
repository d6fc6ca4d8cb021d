//! `wmall audit`: lists, follows and verifies the audit log.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use wmall_client_store::Client;
use wmall_proto::identity::AuditRecord;

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::format::Format;
use crate::output::{format_table, format_timestamp};

/// Interval between polls for new audit log entries.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(crate) struct AuditArgs {
    /// Number of the first entry to show.
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub(crate) first: u64,
    /// Maximum number of entries to show.
    #[arg(long, default_value_t = 1000)]
    pub(crate) limit: u32,
    /// Keep running, and print new entries as they are written.
    #[arg(short, long, conflicts_with = "limit")]
    pub(crate) follow: bool,
    #[command(subcommand)]
    pub(crate) command: Option<AuditCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Verify the hash chain of a saved audit log, offline.
    Verify {
        /// File with entries saved by `wmall audit -o jsonl`.
        file: PathBuf,
    },
}

/// Lists the audit log from entry `--first` onwards. Also fetches the preceding entry, so that the first one
/// shown can be verified against it.
pub(crate) async fn run_audit_command(context: &Context, args: &AuditArgs) -> Result<(), Failure> {
    if let Some(AuditCommand::Verify { file }) = &args.command {
        return verify_audit_log_file(file);
    }

    let first = args.first.max(1);
    let store = context.connect().await?;
    if args.follow {
        return follow_audit_log(context, &store, first).await;
    }

    let mut lines = Vec::new();
    let mut next = first.saturating_sub(1).max(1);
    let mut more = true;
    while more && (lines.len() as u64) < u64::from(args.limit) + 1 {
        let (page, has_more) = store.audit_log(next, 1000).await?;
        next += page.len() as u64;
        more = has_more && !page.is_empty();
        lines.extend(page);
    }
    store.close().await;

    check_hash_chain(&lines)?;
    lines.retain(|l| l.number >= first);
    if lines.len() > args.limit as usize {
        lines.truncate(args.limit as usize);
        more = true;
    }

    if more {
        let next = lines.last().map_or(first, |l| l.number + 1);
        eprintln!("there are more entries; continue with --first {next}, or raise --limit");
    }

    context.format.print(&lines, |all| {
        format_table(
            &["no", "time", "who", "refused", "what"],
            all.iter().map(audit_row),
        )
    })
}

/// Prints the entries from `first` onwards, then polls for new ones until stdout is closed.
async fn follow_audit_log(context: &Context, store: &Client, first: u64) -> Result<(), Failure> {
    let mut next = first.saturating_sub(1).max(1);
    let mut last = None::<AuditRecord>;
    let mut shown = first.saturating_sub(1);
    loop {
        let (page, more) = store.audit_log(next, 1000).await?;
        next += page.len() as u64;
        let lines: Vec<AuditRecord> = last.take().into_iter().chain(page).collect();
        check_hash_chain(&lines)?;

        for line in lines.iter().filter(|line| line.number > shown) {
            match context.format {
                Format::Table => crate::output::line(&audit_row(line).join("  "))?,
                format => format.print(line, |_| String::new())?,
            }
        }

        last = lines.into_iter().next_back();
        shown = last.as_ref().map_or(shown, |line| shown.max(line.number));
        if !more {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn audit_row(line: &AuditRecord) -> Vec<String> {
    vec![
        line.number.to_string(),
        format_timestamp(line.at_ms),
        line.by
            .as_ref()
            .map_or_else(|| "-".into(), ToString::to_string),
        line.refused
            .map_or_else(|| "-".into(), |code| code.to_string()),
        line.act.clone(),
    ]
}

/// Verifies the hash chain of the entries in a JSON Lines file.
fn verify_audit_log_file(file: &Path) -> Result<(), Failure> {
    let failed = |why: &dyn std::error::Error| Failure::local(file.display(), why);
    let text = wmall_runtime::text::read(file).map_err(|e| failed(&e))?;
    let lines: Result<Vec<AuditRecord>, _> = text.lines().map(serde_json::from_str).collect();
    let lines = lines.map_err(|e| failed(&e))?;

    check_hash_chain(&lines)?;
    match (lines.first(), lines.last()) {
        (Some(first), Some(last)) => crate::output::line(&format!(
            "lines {} to {} form an unbroken hash chain",
            first.number, last.number
        )),
        _ => Err(Failure::with_error_code(
            "not_found",
            format!("{} contains no audit log entries", file.display()),
        )),
    }
}

/// Checks that the entries are numbered consecutively and that each contains the hash of the previous one.
fn check_hash_chain(lines: &[AuditRecord]) -> Result<(), Failure> {
    let follows = |pair: &[AuditRecord]| {
        pair[1].number == pair[0].number + 1 && pair[1].before == pair[0].hash()
    };
    let begins = |line: &AuditRecord| line.number != 1 || line.before == [0; 32];

    let broken = lines
        .windows(2)
        .find(|pair| !follows(pair))
        .map(|pair| pair[1].number);
    match broken.or_else(|| lines.first().filter(|l| !begins(l)).map(|l| l.number)) {
        Some(number) => {
            let reason = format!(
                "the audit log's hash chain is broken: line {number} does not match the previous line"
            );
            Err(Failure::with_error_code("corrupt", reason)
                .hint("compare the log with a metadata backup: `wmall meta snapshot verify`"))
        }
        None => Ok(()),
    }
}

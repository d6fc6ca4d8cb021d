//! Confirmation of operations that move or discard data: `--dry-run`, `--yes` and the interactive prompt.

use std::io::{BufRead, IsTerminal, Write};

use wmall_client_store::Client;
use wmall_proto::job::Operation;

use crate::exit::Failure;

/// Options that control whether an operation is previewed, confirmed interactively or run immediately.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct ConfirmationArgs {
    /// Show what would happen, or why the operation would be rejected, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation. The command only asks when run from a terminal.
    #[arg(long, short, conflicts_with = "dry_run")]
    pub(crate) yes: bool,
}

/// Returns whether to run the operation. A dry run returns false, or the error that the operation would fail
/// with. At a terminal the user is prompted unless `--yes` was given. Without a terminal the operation
/// proceeds unprompted.
pub(crate) async fn should_proceed(
    consent: ConfirmationArgs,
    store: &Client,
    operation: &Operation,
    what: &str,
) -> Result<bool, Failure> {
    if consent.dry_run {
        store.dry_run(operation.clone()).await?;
        return Ok(false);
    }
    if consent.yes || !std::io::stdin().is_terminal() {
        return Ok(true);
    }

    // Report a rejection before prompting the user.
    store.dry_run(operation.clone()).await?;
    confirm_if_interactive(false, what).await.map(|()| true)
}

/// Asks for confirmation, unless `yes` is set or there is no terminal.
pub(crate) async fn confirm_if_interactive(yes: bool, what: &str) -> Result<(), Failure> {
    require_confirmation(yes || !std::io::stdin().is_terminal(), what, "").await
}

/// Asks for confirmation of a step that may lose acknowledged data. Without a terminal and without `--yes`,
/// prints `what` and rejects the step.
pub(crate) async fn require_confirmation(yes: bool, what: &str, hint: &str) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        eprintln!("{what}");
        let why = "this may lose acknowledged data and needs confirmation; nothing was changed";
        return Err(Failure::refused_as_unsafe(why).hint(hint));
    }

    let what = what.to_string();
    let asked = wmall_tasks::blocking(move || prompt_for_confirmation(&what)).await;
    asked
        .map_err(|e| Failure::local("the confirmation prompt failed", &e))?
        .map(|_| ())
}

fn prompt_for_confirmation(what: &str) -> Result<bool, Failure> {
    let failed = |e: std::io::Error| Failure::local("cannot ask for confirmation", &e);
    let mut err = std::io::stderr().lock();
    write!(err, "{what}\nContinue? [y/N] ")
        .and_then(|()| err.flush())
        .map_err(failed)?;

    let mut answer = String::new();
    std::io::stdin()
        .lock()
        .read_line(&mut answer)
        .map_err(failed)?;

    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(true),
        _ => Err(Failure::with_error_code("declined", "nothing was changed")
            .hint("add --yes to proceed without confirmation")),
    }
}

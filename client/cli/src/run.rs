//! Sets up logging for a parsed command, and passes the command to its area.

use tracing::{Instrument, Span};
use wmall_runtime::logging::{self, LogConfig};

use crate::areas::{Area, Business, CommandFuture, Ledger, Store, boxed};
use crate::args::{Args, Command};
use crate::cmd::cluster::health;
use crate::cmd::context::Context;
use crate::cmd::{manual, reference, schemas};
use crate::exit::Outcome;

/// Runs a command.
pub(crate) async fn run(args: Args) -> Outcome {
    let context = Context {
        config: args.config,
        timeout: args.timeout,
        format: args.output,
        quiet: args.quiet,
    };

    let mut span = Span::none();
    if !args.command.needs().configures_logging {
        logging::init(&LogConfig {
            filter: "warn,openraft=error,quinn=error".into(),
            ..LogConfig::default()
        });
        // The released names of spans have no hyphen.
        span = wmall_traces::begin(&args.name.replace('-', ""));
    }

    dispatch(&context, args.command).instrument(span).await
}

fn dispatch(context: &Context, command: Command) -> CommandFuture<'_> {
    match command {
        Command::Store(command) => command.run(context),
        Command::Ledger(command) => command.run(context),
        Command::Business(command) => command.run(context),
        Command::Health {
            command,
            of_store,
            of_ledger,
            of_business,
        } => {
            // Without the option `--mailbox`, nothing reads its variable.
            if !cfg!(feature = "business") && std::env::var_os("WMALL_MAILBOX").is_some() {
                eprintln!(
                    "warning: the mailbox in WMALL_MAILBOX is not checked; only the default build checks it"
                );
            }

            let of_areas = async move {
                [
                    Store::health_findings(of_store).await,
                    Ledger::health_findings(of_ledger).await,
                    Business::health_findings(of_business).await,
                ]
                .concat()
            };
            boxed(async move || health::run(context, command, of_areas).await)
        }
        Command::Completions { shell } => boxed(async move || manual::print_completions(shell)),
        Command::Schemas => {
            boxed(async move || crate::output::line(&schemas::schema_document_text()))
        }
        Command::Man {
            dir,
            markdown: true,
        } => boxed(async move || reference::write_reference_pages(&dir)),
        Command::Man { dir, .. } => boxed(async move || {
            manual::write_man_pages(&dir).inspect(|()| {
                context.print_notice(format!("wrote the manual pages to {}", dir.display()))
            })
        }),
    }
}

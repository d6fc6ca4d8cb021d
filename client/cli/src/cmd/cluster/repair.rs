//! `wmall repair`: an operator's decisions about repairs.

use std::time::Duration;

use clap::Subcommand;
use wmall_proto::health::span;
use wmall_proto::job::Operation;

use crate::cmd::context::Context;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum RepairCommand {
    /// Rebuild the data of the disks that went down together, instead of waiting for them.
    ///
    /// The decision holds for the whole cluster, and only for the disks that do not respond now. A later mass failure
    /// halts repairs again.
    Resume {
        /// How long the decision holds, at most 30 days.
        #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "7days")]
        period: Duration,
        /// Withdraw the decision. Moves that have begun go on.
        #[arg(long, conflicts_with = "period")]
        end: bool,
    },
}

pub(crate) async fn run(context: &Context, command: RepairCommand) -> Result<(), Failure> {
    let RepairCommand::Resume { period, end } = command;
    let for_ms = (!end).then(|| u64::try_from(period.as_millis()).unwrap_or(u64::MAX));

    let store = context.connect().await?;
    store.operate(Operation::ResumeRepairs(for_ms)).await?;
    store.close().await;

    context.print_notice(match for_ms {
        Some(ms) => format!(
            "for {}, the disks that do not respond now halt no repair",
            span(ms)
        ),
        None => "withdrew the decision".into(),
    });
    Ok(())
}

//! What an area of the program registers: its commands, error codes, output schemas, health findings and pages of
//! the reference.

use std::fmt::Debug;
use std::pin::Pin;

use clap::{Args, Subcommand};
use wmall_proto::health::Finding;

use super::output_schemas::OutputSchemas;
use crate::cmd::context::Context;
use crate::exit::Outcome;

/// An area of the program, implemented by the enum of its top-level commands.
pub(crate) trait Area: Subcommand {
    /// The error codes that the area adds, each with its meaning.
    const ERROR_CODES: &[(&str, &str)];

    /// The options that the area adds to `wmall health`.
    type HealthOptions: Args + Debug;

    /// Runs the command.
    fn run(self, context: &Context) -> CommandFuture<'_>;

    /// Returns what the command needs from its process.
    fn needs(&self) -> ProcessNeeds;

    /// Registers the type of each command's `-o json` output. `root` is the definition of all commands.
    fn add_schemas(all: &mut OutputSchemas, root: &clap::Command);

    /// Returns the findings that the area adds to `wmall health`.
    async fn health_findings(_options: Self::HealthOptions) -> Vec<Finding> {
        Vec::new()
    }

    /// Returns Markdown for the manual's reference, by page title. Text for an existing page is appended to it.
    fn reference_pages() -> Vec<(&'static str, String)> {
        Vec::new()
    }
}

/// How a command differs from a plain client command.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ProcessNeeds {
    /// The command sets up logging from a node's or daemon's configuration.
    pub(crate) configures_logging: bool,
    /// The command shuts down gracefully on a signal, so the signal must not end the process.
    pub(crate) handles_signals: bool,
    /// The command changes local directories, so a closed stdout must not interrupt it halfway.
    pub(crate) modifies_directories: bool,
}

impl ProcessNeeds {
    /// Returns the needs of a node's command, such as `data-node init`. `is_run` is true for `run`.
    pub(super) fn of_node(is_run: bool) -> Self {
        Self {
            configures_logging: true,
            handles_signals: is_run,
            modifies_directories: true,
        }
    }
}

// The `HealthOptions` of an area that adds none. Clap would show a doc comment as the command's help.
#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct NoOptions {}

pub(crate) type CommandFuture<'a> = Pin<Box<dyn Future<Output = Outcome> + 'a>>;

/// Boxes a command's future, creating it in a separate stack frame. In an unoptimised build, a
/// single frame for the futures of all commands would take megabytes, and every poll would touch
/// that memory.
pub(crate) fn boxed<'a>(command: impl AsyncFnOnce() -> Outcome + 'a) -> CommandFuture<'a> {
    Box::pin(async move { command().await })
}

/// Takes the place of an area that this build leaves out.
#[cfg(not(feature = "business"))]
#[derive(Debug, Subcommand)]
pub(crate) enum LeftOut {}

#[cfg(not(feature = "business"))]
impl Area for LeftOut {
    const ERROR_CODES: &[(&str, &str)] = &[];

    type HealthOptions = NoOptions;

    fn run(self, _: &Context) -> CommandFuture<'_> {
        match self {}
    }

    fn needs(&self) -> ProcessNeeds {
        match *self {}
    }

    fn add_schemas(_: &mut OutputSchemas, _: &clap::Command) {}
}

//! The commands of validators and of the chain's accounts: the Cargo feature `ledger`.

mod errors;
mod reference;
mod schemas;

use clap::Subcommand;

use super::area::{Area, CommandFuture, NoOptions, ProcessNeeds, boxed};
use super::output_schemas::OutputSchemas;
use crate::args::LazySubcommands;
use crate::cmd::chain::asset::{self, AssetCommand};
use crate::cmd::chain::commands::{self, ChainCommand};
use crate::cmd::chain::validator::{self, ValidatorCommand};
use crate::cmd::context::Context;

/// The ledger's top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Ledger {
    /// Work with accounts, transactions, blocks and governance.
    #[command(subcommand)]
    Chain(LazySubcommands<ChainCommand>),
    /// Create, issue and list the assets of the chain.
    #[command(subcommand)]
    Asset(LazySubcommands<AssetCommand>),
    /// Initialise, check and run a validator.
    #[command(subcommand)]
    Validator(LazySubcommands<ValidatorCommand>),
}

impl Area for Ledger {
    const ERROR_CODES: &[(&str, &str)] = errors::ERROR_CODES;

    type HealthOptions = NoOptions;

    fn run(self, context: &Context) -> CommandFuture<'_> {
        use LazySubcommands as Lazy;

        match self {
            Self::Chain(Lazy(command)) => {
                boxed(async move || commands::run(context, command).await)
            }
            Self::Asset(Lazy(command)) => {
                boxed(async move || asset::run(context, &context.chain_client()?, command).await)
            }
            Self::Validator(Lazy(command)) => {
                boxed(async move || validator::run_validator_command(context, command).await)
            }
        }
    }

    fn needs(&self) -> ProcessNeeds {
        match self {
            Self::Validator(LazySubcommands(command)) => ProcessNeeds::of_node(
                matches!(command, ValidatorCommand::Role(role) if role.is_run()),
            ),
            _ => ProcessNeeds::default(),
        }
    }

    fn add_schemas(all: &mut OutputSchemas, root: &clap::Command) {
        schemas::add_action_outputs(all, root, "");
        schemas::add_chain_outputs(all);
    }

    fn reference_pages() -> Vec<(&'static str, String)> {
        vec![
            ("Modules", reference::modules_page()),
            ("Parameters", reference::parameters_page()),
            ("Errors", reference::result_codes_section()),
        ]
    }
}

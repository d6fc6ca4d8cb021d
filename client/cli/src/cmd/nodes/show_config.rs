//! `wmall config show`, and the `show-config` subcommand of each kind of node. They print every
//! setting in effect and where its value comes from.

use clap::Subcommand;
use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_runtime::config::{Origin, Setting, load_file, settings};

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::format_table;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print every setting in effect for the configuration given by --config.
    Show {
        /// Also show where each value comes from: the file, the environment or the default.
        #[arg(long)]
        origin: bool,
    },
}

/// Prints the configuration of any role. The role is inferred from the file's keys, so that errors come from
/// the right parser.
pub(crate) fn show_config_of_any_role(context: &Context, with_origin: bool) -> Result<(), Failure> {
    let file = context.client_config_path()?;
    let table: toml::Table = load_file(&file)?;

    let has = |keys: &[&str]| keys.iter().any(|key| table.contains_key(*key));
    let found = if has(&["members", "join_listen", "down_after"]) {
        settings::<wmall_metadata_node::ConfigFile>(&file)
    } else if has(&["disks", "zone"]) {
        settings::<wmall_data_node::ConfigFile>(&file)
    } else if has(&["listen"]) && has(&["metadata"]) {
        settings::<wmall_gateway::ConfigFile>(&file)
    } else if has(&["name", "listen"]) {
        #[cfg(not(feature = "ledger"))]
        return Err(crate::builds::Feature::Ledger.missing("a validator's configuration"));
        #[cfg(feature = "ledger")]
        settings::<wmall_chain::NodeFile>(&file)
    } else {
        settings::<wmall_client_store::ClientConfig>(&file)
    };
    print_settings(context, &found?, with_origin)
}

/// Prints the configuration of one role.
pub(crate) fn show_config<T: Serialize + DeserializeOwned>(
    context: &Context,
) -> Result<(), Failure> {
    print_settings(context, &settings::<T>(context.node_config_path()?)?, true)
}

fn print_settings(context: &Context, all: &[Setting], with_origin: bool) -> Result<(), Failure> {
    let columns = if with_origin { 3 } else { 2 };
    let row = |setting: &Setting| {
        let origin = match setting.origin {
            Origin::File => "file",
            Origin::Environment => "environment",
            Origin::Default => "default",
        };
        [setting.key.clone(), setting.value.clone(), origin.into()][..columns].to_vec()
    };

    context.format.print(&all, |all| {
        format_table(
            &["setting", "value", "from"][..columns],
            all.iter().map(row),
        )
    })
}

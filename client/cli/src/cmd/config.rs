//! `wmall config show`, and `show-config` of the roles: each setting in effect, and its source.

use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_runtime::config::{Origin, Setting, settings};

use super::Context;
use crate::exit::Failure;
use crate::output::table;

/// Prints the configuration of any role. Each kind refuses the keys of the others, so a file is of one kind.
pub(super) fn show(context: &Context, with_origin: bool) -> Result<(), Failure> {
    let file = context.config_file()?;
    let found = settings::<wmall_chain::RawConfig>(&file)
        .or_else(|_| settings::<wmall_metadata_node::RawConfig>(&file))
        .or_else(|_| settings::<wmall_data_node::RawConfig>(&file))
        .or_else(|_| settings::<wmall_client::ClientConfig>(&file));
    let hint = "this goes by a client's keys; for a node's file, `wmall ROLE check-config` names the line";
    print(context, &found.map_err(|error| Failure::from(error).hint(hint))?, with_origin)
}

/// Prints the configuration of one role.
pub(super) fn show_config<T: Serialize + DeserializeOwned>(context: &Context) -> Result<(), Failure> {
    print(context, &settings::<T>(context.role_config()?)?, true)
}

fn print(context: &Context, all: &[Setting], with_origin: bool) -> Result<(), Failure> {
    let columns = if with_origin { 3 } else { 2 };
    let row = |setting: &Setting| {
        let origin = match setting.origin {
            Origin::File => "file",
            Origin::Environment => "environment",
            Origin::Default => "default",
        };
        [setting.key.clone(), setting.value.clone(), origin.into()][..columns].to_vec()
    };
    context.format.print(&all, |all| table(&["setting", "value", "from"][..columns], all.iter().map(row)))
}

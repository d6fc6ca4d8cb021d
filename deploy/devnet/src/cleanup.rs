//! Tells a devnet's files from its user's files, so that neither `up` nor `down` destroys a key.

use std::fs;
use std::path::Path;

use crate::error::{DevnetError, io_error_at};
use crate::layout::{EXPLORER_URL_FILE, Layout};
use crate::state::State;

const ACCOUNTS_DIRECTORY: &str = "accounts";
/// Lists the files in [`ACCOUNTS_DIRECTORY`] that the devnet created.
const GENERATED_ACCOUNTS_LIST: &str = ".devnet-accounts";

/// Fails if a new devnet in `root` could overwrite existing keys, tokens or a genesis.
pub(crate) fn check_nothing_to_overwrite(root: &Path) -> Result<(), DevnetError> {
    Ok(wmall_setup::require_paths_unused(
        [
            ACCOUNTS_DIRECTORY,
            "genesis",
            "rpc/tokens",
            crate::gateway::ENV_FILE,
        ]
        .map(|name| root.join(name)),
    )?)
}

/// Records the account files that exist now as the devnet's own, which `down` may delete.
pub(crate) fn record_generated_accounts(root: &Path) -> Result<(), DevnetError> {
    let entries = fs::read_dir(root.join(ACCOUNTS_DIRECTORY))
        .into_iter()
        .flatten()
        .flatten();
    let names: String = entries
        .map(|entry| format!("{}\n", entry.file_name().display()))
        .collect();
    fs::write(root.join(GENERATED_ACCOUNTS_LIST), names).map_err(io_error_at(root))
}

/// Removes the devnet's files. Nodes and account keys that the user added stay.
pub(crate) fn remove_files(layout: &Layout, state: &State) -> Result<(), DevnetError> {
    let root = layout.root();
    let nodes = state.nodes.iter().map(|node| &node.name);
    crate::chain::remove_caches(&root.join("genesis"));
    crate::chain::remove_channels(layout, nodes.clone());

    let mut own = Vec::from_iter(nodes.map(|name| layout.node(name)).chain([layout.client()]));
    match fs::read_to_string(root.join(GENERATED_ACCOUNTS_LIST)) {
        Ok(names) => own.extend(
            names
                .lines()
                .map(|name| root.join(ACCOUNTS_DIRECTORY).join(name)),
        ),
        Err(_) => own.push(root.join(ACCOUNTS_DIRECTORY)),
    }
    if layout.is_production() {
        own.extend(["rpc", "parties"].map(|name| root.join(name)));
    }

    let generated = [
        crate::prometheus::PROMETHEUS_DIRECTORY,
        crate::gateway::ENV_FILE,
        EXPLORER_URL_FILE,
        GENERATED_ACCOUNTS_LIST,
    ];
    own.extend(
        ["logs", "ca", "identities", "genesis"]
            .into_iter()
            .chain(generated)
            .map(|name| root.join(name)),
    );

    for path in own.iter().filter(|path| path.exists()) {
        if path.is_dir() {
            fs::remove_dir_all(path)
        } else {
            fs::remove_file(path)
        }
        .map_err(io_error_at(path))?;
    }

    for emptied in ["nodes", ACCOUNTS_DIRECTORY] {
        let _ = fs::remove_dir(root.join(emptied));
    }
    Ok(())
}

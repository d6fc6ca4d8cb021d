//! The released functions that set up a chain. `wmall_setup` does the work.

use std::path::Path;

use wmall_chain::RawConfig;
use wmall_chain_api::GenesisFiles;
use wmall_client::Client;
use wmall_proto::Address;
use wmall_proto::identity::Scope;
use wmall_rbft::ChainId;

use crate::error::DevnetError;

/// Writes a validator's configuration, creates its key and directories, and adds it to the genesis.
pub fn write_validator(
    file: &Path,
    config: &RawConfig,
    (genesis, address): (&GenesisFiles, &Address),
) -> Result<(), DevnetError> {
    Ok(wmall_setup::write_validator(
        file, config, genesis, address,
    )?)
}

/// Creates the buckets of a chain's archive if they do not exist. Returns the access scopes that the chain's
/// validators need.
pub async fn make_buckets(store: &Client, chain: &ChainId) -> Result<Vec<Scope>, DevnetError> {
    Ok(wmall_setup::create_archive_buckets(store, chain).await?)
}

//! A validator with an empty ledger and no peers, for fuzzing.

use std::path::Path;
use std::sync::Arc;

use wmall_ledger::Genesis;

use super::HarnessResult;
use crate::network::{Peers, create_inbox_queues};
use crate::node::init::init;
use crate::node::start::{open_data_dir, real_disk_opener};
use crate::rpc::Api;
use crate::{InitOptions, RawConfig};

/// Creates a validator for `genesis` in an empty directory, and returns its RPC API. The validator does not run
/// consensus. Must be called inside a tokio runtime.
pub(super) fn api_of_empty_validator(directory: &Path, genesis: &Genesis) -> HarnessResult<Api> {
    let address = ([127, 0, 0, 1], 0).into();
    let key = directory.join("key");
    let data_dir = directory.join("data");
    let config = RawConfig {
        key,
        data_dir,
        genesis: directory.into(),
        ..RawConfig::new("empty".parse()?, address)
    }
    .validate()?;
    init(&config, InitOptions::default())?;

    let key = wmall_keys::SigningKey::load(&config.raw.key)?;
    let parts = open_data_dir(
        &config,
        &real_disk_opener(&config.raw.data_dir),
        &key,
        genesis,
    )?
    .parts;
    let peers = Peers::bind(
        address,
        key.clone(),
        parts.network_handles(),
        create_inbox_queues().0,
        Arc::default(),
        Default::default(),
    )?;
    Ok(Api::new(
        &config.raw,
        &key,
        parts.rpc_handles(peers, parts.block_reader(None)),
    ))
}

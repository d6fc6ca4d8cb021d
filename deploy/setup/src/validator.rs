//! Creates the directories of a new chain's validators, and the buckets of its archive.

use std::path::Path;

use wmall_archive::{long_bucket, short_bucket};
use wmall_chain::{Config, InitOptions, RawConfig, init};
use wmall_chain_api::{GenesisFiles, KeyFile};
use wmall_client_store::Client;
use wmall_proto::identity::{Access, Scope};
use wmall_proto::pool::{BucketRules, RETAIN_FOREVER_MS};
use wmall_proto::{Address, ErrorCode};
use wmall_rbft::ChainId;

use crate::error::SetupError;
use crate::files::write_config_file;

/// Writes a validator's configuration, creates its key and directories, and adds it to the genesis.
pub fn write_validator(
    file: &Path,
    config: &RawConfig,
    genesis: &GenesisFiles,
    address: &Address,
) -> Result<(), SetupError> {
    write_config_file(file, config.to_text())?;
    let config = Config::load(file).map_err(SetupError::node)?;
    init(&config, InitOptions::default()).map_err(SetupError::node)?;
    let key = KeyFile::load(&config.raw.key).map_err(SetupError::node)?;
    genesis
        .add(&key, &address.to_string())
        .map_err(SetupError::node)?;
    Ok(())
}

/// Creates the buckets of a chain's archive if they do not exist. Returns the access scopes that the chain's
/// validators need.
pub async fn create_archive_buckets(
    store: &Client,
    chain: &ChainId,
) -> Result<Vec<Scope>, SetupError> {
    const UNDELETE_PERIOD_MS: u64 = 600_000;

    let long = long_bucket(chain).map_err(SetupError::node)?;
    let short = short_bucket(chain).map_err(SetupError::node)?;
    let long_term_rules = BucketRules {
        retention_ms: RETAIN_FOREVER_MS,
        ..BucketRules::default()
    };
    let short_term_rules = BucketRules {
        undelete_ms: UNDELETE_PERIOD_MS,
        ..BucketRules::default()
    };

    for (bucket, rules) in [(&long, long_term_rules), (&short, short_term_rules)] {
        match store.create_bucket(bucket.clone(), None, rules).await {
            Err(error) if error.code() == ErrorCode::AlreadyExists => {}
            created => created?,
        }
    }

    let scope = |bucket| Scope {
        bucket: Some(bucket),
        access: Access::Write,
    };
    Ok(vec![scope(long), scope(short)])
}

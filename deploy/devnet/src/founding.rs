//! The beginning of a chain, as a devnet and `wmall chain init` make it: a validator's folder, and the
//! buckets of the archive.

use std::path::Path;

use wmall_archive::{long_bucket, short_bucket};
use wmall_chain::{Config, InitOptions, RawConfig, init};
use wmall_chain_api::{GenesisFiles, KeyFile};
use wmall_client::Client;
use wmall_proto::identity::{Access, Scope};
use wmall_proto::pool::{BucketRules, RETAIN_FOREVER_MS};
use wmall_proto::{Address, ErrorCode};
use wmall_rbft::ChainId;

use crate::error::{DevnetError, failed};
use crate::layout::write;

/// Writes a validator's configuration, makes its key and its folders, and adds it to the genesis.
pub fn write_validator(
    file: &Path,
    config: &RawConfig,
    (genesis, address): (&GenesisFiles, &Address),
) -> Result<(), DevnetError> {
    write(file, config.to_text())?;
    let config = Config::load(file).map_err(failed)?;
    init(&config, InitOptions::default()).map_err(failed)?;
    let key = KeyFile::load(&config.raw.key).map_err(failed)?;
    genesis.add(&key, &address.to_string()).map_err(failed)?;
    Ok(())
}

/// Makes the buckets of a chain's archive, unless they are there. Returns the scopes that its validators
/// need.
pub async fn make_buckets(store: &Client, chain: &ChainId) -> Result<Vec<Scope>, DevnetError> {
    const UNDELETE_MS: u64 = 600_000;
    let (long, short) = (long_bucket(chain).map_err(failed)?, short_bucket(chain).map_err(failed)?);
    let kept = BucketRules { retention_ms: RETAIN_FOREVER_MS, ..BucketRules::default() };
    let passing = BucketRules { undelete_ms: UNDELETE_MS, ..BucketRules::default() };
    for (bucket, rules) in [(&long, kept), (&short, passing)] {
        match store.create_bucket(bucket.clone(), None, rules).await {
            Err(error) if error.code() == ErrorCode::AlreadyExists => {}
            created => created?,
        }
    }
    let scope = |bucket| Scope { bucket: Some(bucket), access: Access::Write };
    Ok(vec![scope(long), scope(short)])
}

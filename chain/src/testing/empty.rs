//! A validator with an empty ledger and no peers, for fuzzing and benchmarks.

use std::path::Path;
use std::sync::Arc;

use wmall_client_store::ClientConfig;
use wmall_ledger::{ArchiveRule, Genesis};
use wmall_rbft::Sequence;

use super::HarnessResult;
use crate::network::{Peers, create_inbox_queues};
use crate::node::init::init;
use crate::node::start::{open_data_dir, real_disk_opener};
use crate::rpc::Api;
use crate::storage::ledger::Ledger;
use crate::sync::ArchiveRecovery;
use crate::{InitOptions, RawConfig};

/// A validator with an empty ledger and no peers. It does not run consensus.
pub struct EmptyValidator {
    pub(super) api: Api,
    ledger: Arc<Ledger>,
    rule: Option<ArchiveRule>,
}

impl EmptyValidator {
    /// Creates a validator for `genesis` in an empty directory. Must be called inside a tokio runtime.
    ///
    /// From protocol 2 on, the module sections are read from `genesis_directory`.
    pub fn new(
        directory: &Path,
        genesis: &Genesis,
        genesis_directory: &Path,
    ) -> HarnessResult<Self> {
        let address = ([127, 0, 0, 1], 0).into();
        let key = directory.join("key");
        let data_dir = directory.join("data");
        let config = RawConfig {
            key,
            data_dir,
            genesis: genesis_directory.into(),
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
        let api = Api::new(
            &config.raw,
            &key,
            parts.rpc_handles(peers, parts.block_reader(None)),
        );

        Ok(Self {
            api,
            ledger: parts.ledger.clone(),
            rule: genesis.archive,
        })
    }

    /// Downloads and verifies the archive up to block `last` as catch-up does, but executes nothing. Returns
    /// the total size of the segments in bytes.
    pub async fn download_and_verify_archive(
        &self,
        store: ClientConfig,
        last: Sequence,
    ) -> HarnessResult<u64> {
        let Self { ledger, rule, .. } = self;
        let archive = (rule.ok_or("the chain has no archive")?, store);
        Ok(ArchiveRecovery::new(archive, ledger)
            .download_and_prove_segments(last, ledger)
            .await?)
    }
}

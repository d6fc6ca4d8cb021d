//! The parts of a validator that has nothing and hears of no other: for fuzzing and benchmarks.

use std::path::Path;
use std::sync::Arc;

use wmall_chain_api::KeyFile;
use wmall_client::ClientConfig;
use wmall_ledger::{ArchiveRule, Genesis};
use wmall_rbft::Sequence;

use super::Outcome;
use crate::archive::Recovery;
use crate::event::queues;
use crate::peers::Peers;
use crate::rpc::Api;
use crate::shared::Shared;
use crate::start::{open, real_disks};
use crate::{InitOptions, RawConfig, init};

/// The parts.
pub struct EmptyValidator {
    pub(super) api: Api,
    shared: Arc<Shared>,
    peers: Arc<Peers>,
    rule: Option<ArchiveRule>,
}

impl EmptyValidator {
    /// A validator of this chain in an empty folder. Needs a tokio runtime around it.
    pub fn new(folder: &Path, genesis: &Genesis) -> Outcome<Self> {
        let address = ([127, 0, 0, 1], 0).into();
        let (key, data_dir) = (folder.join("key"), folder.join("data"));
        let config = RawConfig { key, data_dir, ..RawConfig::new("empty".parse()?, address) }.validate()?;
        init(&config, InitOptions::default())?;
        let key = KeyFile::load(&config.raw.key)?;
        let shared = open(&config, &real_disks(&config.raw.data_dir), &key, genesis)?.shared;
        let peers = Peers::bind(address, key.clone(), shared.clone(), queues().0)?;
        let api = Api::new(&config.raw, key.public(), shared.clone(), peers.clone());
        Ok(Self { api, shared, peers, rule: genesis.archive })
    }

    /// Fetches and proves the archive up to a block as a recovery does, and executes nothing. Returns the
    /// bytes of its segments.
    pub async fn prove_archive(&self, store: ClientConfig, last: Sequence) -> Outcome<u64> {
        let Self { shared, peers, rule, .. } = self;
        let archive = (rule.ok_or("the chain has no archive")?, store);
        let recovery = Recovery::new(archive, peers.clone(), &shared.folder, shared.client.clone());
        Ok(recovery.prove_all(last, shared).await?)
    }
}

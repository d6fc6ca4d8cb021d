//! Checks for problems that would keep a validator from starting or signing, without changing anything.

use wmall_chain_api::GenesisFiles;
use wmall_client_store::ClientConfig;
use wmall_keys::SigningKey;
use wmall_ledger::Genesis;
use wmall_runtime::listeners;
use wmall_transport::Identity;

use super::init::InitRecord;
use crate::config::{Config, NodeConfig};
use crate::error::RunError;
use crate::rpc::RemoteAccess;
use crate::session_key::SessionKeys;

/// Checks the files and addresses that the configuration names. Returns whether the validator is initialised.
///
/// The validator may be running, so locks and ports that are in use are not errors.
pub fn check(config: &Config) -> Result<bool, Box<dyn std::error::Error>> {
    check_node(&config.clone().into())
}

/// Like [`check`], with all settings.
pub fn check_node(node: &NodeConfig) -> Result<bool, Box<dyn std::error::Error>> {
    let raw = &node.config.raw;
    listeners::check([("listen", Some(raw.listen))])?;
    listeners::check([
        ("rpc.listen", raw.rpc.as_ref().map(|rpc| rpc.listen)),
        ("ops.listen", raw.ops.as_ref().map(|ops| ops.listen)),
    ])?;

    raw.ops.iter().try_for_each(|ops| ops.check_files())?;
    if let Some(access) = raw.rpc.as_ref().and_then(|rpc| rpc.access.as_ref()) {
        let access = RemoteAccess::load(access).map_err(RunError::Access)?;
        if let Some(problem) = access.certificate_problem(&SessionKeys::default()) {
            tracing::warn!("{problem}");
        }
    }

    let genesis = GenesisFiles::new(&raw.genesis).load()?;
    if let Some(store) = load_archive_store_config(node, &genesis)? {
        Identity::load(&store.identity_dir)?.check_key()?;
    }

    let is_initialised = InitRecord::exists(&raw.data_dir);
    // `validator init` creates a missing key.
    if is_initialised || raw.key.exists() {
        let key = SigningKey::load(&raw.key)?;
        key.probe()?;
        is_initialised
            .then(|| InitRecord::read(&raw.data_dir, &key, &genesis.id()))
            .transpose()?;
    }

    Ok(is_initialised)
}

/// Loads the client configuration for the archive's store. It must be set if and only if the chain has an
/// archive, but a follower with upstreams can do without it.
pub(crate) fn load_archive_store_config(
    node: &NodeConfig,
    genesis: &Genesis,
) -> Result<Option<ClientConfig>, RunError> {
    match (&genesis.archive, &node.config.raw.archive) {
        (Some(_), None) if node.upstream.is_empty() => Err(RunError::NoStore),
        (None, Some(_)) => Err(RunError::NoArchive),
        (_, path) => Ok(path
            .as_deref()
            .map(ClientConfig::load_for_store)
            .transpose()?),
    }
}

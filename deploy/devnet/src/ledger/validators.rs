//! Sets up a devnet's chains: the genesis, the validators and a funded account.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use wmall_chain::{Config, InitOptions, RawConfig, RpcConfig, init};
use wmall_chain_api::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, ChainFile, CouncilEntry,
    GenesisFiles, Hex, KeyFile, StatusView,
};
use wmall_client::{ChainClient, ChainError, Client, ClientConfig};
use wmall_ledger::{Genesis, Parameters};
use wmall_proto::identity::User;
use wmall_proto::{MetadataAddress, NodeName};
use wmall_runtime::ops::OpsConfig;

use crate::chain::DevnetChain;
use crate::error::{DevnetError, io_error_at, node_error};
use crate::layout::{Layout, NodeKind, NodePlan, write_config_file};
use crate::settings::Settings;
use crate::state::NodeEntry;

/// Polling interval while waiting for validators to start.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Initial balance of the operator account, in units of the first asset.
const OPERATOR_BALANCE: u64 = 1_000_000_000;

/// Creates each chain's genesis, and the key, directories and configuration of each validator.
pub(crate) fn create_all_chains(
    layout: &Layout,
    nodes: &[NodePlan],
    settings: &Settings,
    metadata: &[MetadataAddress],
) -> Result<(), DevnetError> {
    let accounts = layout.key("operator").with_file_name("");
    fs::create_dir_all(&accounts).map_err(io_error_at(&accounts))?;
    let key = KeyFile::generate().map_err(node_error)?;
    key.save(&layout.key("operator")).map_err(node_error)?;

    for chain in DevnetChain::all(settings) {
        create_chain_files(layout, &chain, &key, nodes, settings, metadata)?;
        if chain.0.is_some() {
            let client = ClientConfig::new("../identities/admin".into(), metadata.to_vec());
            let client = ClientConfig {
                chain: chain.client_chain_config(layout, nodes, "../", "operator"),
                ..client
            };
            write_config_file(&chain.client_config_path(layout), client.to_text())?;
        }
    }

    Ok(())
}

/// Creates one chain, whose council and first asset belong to `key`.
fn create_chain_files(
    layout: &Layout,
    devnet_chain: &DevnetChain,
    key: &KeyFile,
    nodes: &[NodePlan],
    settings: &Settings,
    metadata: &[MetadataAddress],
) -> Result<(), DevnetError> {
    let account = Hex::from(key.account());
    let files = GenesisFiles::new(&layout.root().join(devnet_chain.genesis_path()));
    let points = AssetEntry {
        name: "points".into(),
        decimals: 2,
        issuer: account,
        balances: vec![BalanceEntry {
            account,
            units: OPERATOR_BALANCE,
        }],
    };

    let Settings {
        segment_blocks,
        snapshot_blocks,
        archive_bound,
        ..
    } = *settings;
    let archive = match segment_blocks {
        0 => ArchiveEntry::None,
        segment_blocks => ArchiveEntry::Store(ArchiveRuleEntry {
            segment_blocks,
            snapshot_blocks,
            ..ArchiveRuleEntry::default()
        }),
    };

    let council = CouncilEntry::by_majority(vec![Hex(key.public())]);
    let chain = ChainFile {
        version: match settings.protocol {
            1 => ChainFile::version_of(archive, None),
            protocol => Genesis::version_for(protocol),
        },
        parameters: (&Parameters {
            archive_bound,
            ..Parameters::default()
        })
            .into(),
        assets: vec![points],
        ..ChainFile::new(wmall_runtime::clock::now_ms(), council, archive)
    };

    let mut sections = super::merchants::genesis_sections(settings);
    if settings.equity {
        super::equity::add_parameters(&mut sections);
    }
    if let Some(name) = &devnet_chain.0 {
        sections = wmall_chain_runtime::channels::sections(name);
    }
    if layout.is_production() {
        sections
            .entry("ledger".into())
            .or_default()
            .insert("restricted".into(), 1.into());
    }

    files.create_with(&chain, &sections).map_err(node_error)?;

    for (node, rpc) in devnet_chain.validators(nodes) {
        let path = layout.config(&node.name, &node.kind);
        let directory = layout.node(&node.name);
        fs::create_dir_all(&directory).map_err(io_error_at(&directory))?;
        let store = directory.join("store.toml");
        write_config_file(
            &store,
            ClientConfig::new("identity".into(), metadata.to_vec()).to_text(),
        )?;

        let config = RawConfig {
            genesis: format!("../../{}", devnet_chain.genesis_path()).into(),
            archive: (segment_blocks > 0).then(|| "store.toml".into()),
            rpc: Some(RpcConfig {
                listen: rpc,
                access: layout.is_production().then(|| wmall_chain::AccessConfig {
                    certificate: "../../rpc/rpc.pem".into(),
                    key: "../../rpc/rpc.key".into(),
                    tokens: "../../rpc/tokens".into(),
                }),
                index_blocks: settings.index_blocks,
                allowed_origins: Vec::new(),
            }),
            ops: node.ops.map(OpsConfig::at),
            ..RawConfig::new(node.name.clone(), node.address.to_bind())
        };
        wmall_setup::write_validator(&path, &config, &files, &node.address)?;
    }
    Ok(())
}

/// Creates the buckets of each chain's archive, and restricts the validators' write access to them.
pub(crate) async fn create_archive_buckets(
    store: &Client,
    layout: &Layout,
    settings: &Settings,
    nodes: &[NodeEntry],
) -> Result<(), DevnetError> {
    for chain in DevnetChain::all(settings) {
        let id = GenesisFiles::new(&layout.root().join(chain.genesis_path()))
            .load()
            .map_err(node_error)?
            .id();
        let scopes = wmall_setup::create_archive_buckets(store, &id).await?;

        for node in nodes.iter().filter(|node| {
            matches!(node.kind, NodeKind::Validator { .. }) && chain.has_validator(&node.name)
        }) {
            store
                .set_scopes(User {
                    name: node.name.clone(),
                    scopes: scopes.clone(),
                })
                .await?;
        }
    }
    Ok(())
}

/// Waits until every validator of the devnet is active.
pub(crate) async fn wait_until_active(client: &Path, deadline: Instant) -> Result<(), String> {
    let config = ClientConfig::load(client).map_err(|e| e.to_string())?;
    let Some(chain) = &config.chain else {
        return Ok(());
    };
    let client = ChainClient::new(chain, POLL_INTERVAL).map_err(|e| e.to_string())?;

    loop {
        let all = client.statuses().await;
        let active = |status: &Result<StatusView, ChainError>| {
            status.as_ref().is_ok_and(|s| s.state == "active")
        };
        let count = all.iter().filter(|(_, status)| active(status)).count();
        if count == all.len() {
            return Ok(());
        }

        if Instant::now() >= deadline {
            return Err(format!(
                "only {count} of {} validators became active",
                all.len()
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Deletes a validator's data directory and reinitializes it, keeping the key.
pub(crate) fn wipe_validator(
    layout: &Layout,
    name: &NodeName,
    config: &Path,
) -> Result<(), DevnetError> {
    let data = layout.node(name).join("data");
    fs::remove_dir_all(&data).map_err(io_error_at(&data))?;
    let config = Config::load(config).map_err(node_error)?;
    init(&config, InitOptions::default())
        .map(|_| ())
        .map_err(node_error)
}

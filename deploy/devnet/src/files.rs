//! Writes a devnet's files: those of any new cluster, with the devnet's settings, and those of its gateways, chains
//! and explorer.

use std::fs;
use std::path::Path;

use wmall_client_store::ClientConfig;
use wmall_metadata_node::{DashboardConfig, MemberEntry};
use wmall_proto::{NodeName, Role};
use wmall_runtime::ops::OpsConfig;
use wmall_setup::{NODE_CERTIFICATE_VALIDITY, NewCluster};

use crate::chain::{DevnetChain, chain_config};
use crate::error::{DevnetError, io_error_at};
use crate::layout::{Layout, NodeKind, NodePlan, write_config_file};
use crate::settings::Settings;

/// Creates the cluster CA and all identities and configuration files under `root`.
pub fn write_cluster(
    root: &Path,
    nodes: &[NodePlan],
    settings: &Settings,
) -> Result<Layout, DevnetError> {
    let has_chain = nodes
        .iter()
        .any(|node| matches!(node.kind, NodeKind::Validator { .. }));
    if has_chain && !cfg!(feature = "ledger") {
        return Err(DevnetError::Plan(
            "validators need the Cargo feature `ledger`".into(),
        ));
    }

    let member = |node: &NodePlan| match node.kind {
        NodeKind::MetadataNode { id, .. } => Some(MemberEntry {
            id,
            name: node.name.clone(),
            address: node.address.clone(),
        }),
        _ => None,
    };
    let members = nodes.iter().filter_map(member).collect();
    let cluster = NewCluster::create(root, members, nodes.iter().map(|node| &node.name))?;
    let layout = Layout::new(cluster.root());

    for node in nodes {
        write_node(&cluster, node, nodes, settings)?;
    }
    #[cfg(feature = "ledger")]
    if has_chain {
        crate::ledger::validators::create_all_chains(
            &layout,
            nodes,
            settings,
            &cluster.metadata_addresses(),
        )?;
    }

    cluster.write_client(&ClientConfig {
        chain: DevnetChain(None).client_chain_config(&layout, nodes, "", "operator"),
        ..cluster.client_config()
    })?;
    Ok(layout)
}

/// Writes the identity and the configuration of `node`, which is one of `nodes`.
fn write_node(
    cluster: &NewCluster,
    node: &NodePlan,
    nodes: &[NodePlan],
    settings: &Settings,
) -> Result<(), DevnetError> {
    let layout = Layout::new(cluster.root());
    let file = layout.config(&node.name, &node.kind);
    let ops = node.ops.map(OpsConfig::at);

    match &node.kind {
        NodeKind::MetadataNode {
            join, dashboard, ..
        } => {
            let dashboard = dashboard.map(|address| DashboardConfig {
                chain: chain_config(&layout, nodes),
                store: settings
                    .dashboard_downloads
                    .then(|| "../../client.toml".into()),
                ..DashboardConfig::at(address)
            });
            let defaults = cluster.metadata_config(&node.name, &node.address, join);
            cluster.write_metadata_node(&wmall_metadata_node::RawConfig {
                ops,
                dashboard,
                ..with_settings(defaults, settings)
            })?;
        }
        NodeKind::DataNode { zone } => cluster.write_data_node(&wmall_data_node::RawConfig {
            scrub_pass_ms: settings.scrub_pass.as_millis() as u64,
            ops,
            ..cluster.data_config(&node.name, &node.address, zone, settings.max_bytes)
        })?,
        // A validator uses this identity to archive blocks in the store. Its configuration is written with the genesis.
        NodeKind::Validator { .. } => cluster.issue_identity(Role::Validator, &node.name)?,
        NodeKind::Gateway => {
            cluster.issue_identity(Role::Gateway, &node.name)?;
            let mut config = wmall_gateway::Config::new(
                node.name.clone(),
                node.address.to_bind(),
                cluster.metadata_addresses(),
            );
            config.ops = ops;
            config.allow_plain_http = !config.listen.ip().is_loopback();
            write_config_file(&file, config.to_text())?;
        }
        NodeKind::Explorer => {
            fs::create_dir_all(layout.node(&node.name)).map_err(io_error_at(&file))?;
            let config = ClientConfig {
                chain: chain_config(&layout, nodes),
                ..ClientConfig::new(
                    "../../identities/admin".into(),
                    cluster.metadata_addresses(),
                )
            };
            write_config_file(&file, config.to_text())?;
        }
    }
    Ok(())
}

/// Applies the devnet's settings to a metadata node's configuration.
fn with_settings(
    defaults: wmall_metadata_node::RawConfig,
    settings: &Settings,
) -> wmall_metadata_node::RawConfig {
    let life_ms = settings.certificate_life.as_millis() as u64;
    // User certificates keep their longer default validity, unless a custom validity period was requested.
    let user_ms = if settings.certificate_life == NODE_CERTIFICATE_VALIDITY {
        defaults.user_certificate_ms
    } else {
        life_ms
    };

    wmall_metadata_node::RawConfig {
        node_certificate_ms: life_ms,
        user_certificate_ms: user_ms,
        condemned_grace_ms: settings.condemned_grace.as_millis() as u64,
        upload_grace_ms: settings.upload_grace.as_millis() as u64,
        down_after_ms: settings.down_grace.as_millis() as u64,
        first_feature_level: settings.first_feature_level,
        ..defaults
    }
}

/// Rewrites a metadata node's configuration with a new Raft id, and sets it to wait until it is added to the
/// cluster.
pub(crate) fn write_rejoin_config(
    layout: &Layout,
    name: &NodeName,
    kind: &NodeKind,
) -> Result<(), DevnetError> {
    let NodeKind::MetadataNode { id, .. } = *kind else {
        return Ok(());
    };

    let path = layout.config(name, kind);
    let mut config: wmall_metadata_node::RawConfig =
        wmall_runtime::config::load_file(&path).map_err(|e| DevnetError::Plan(e.to_string()))?;
    for member in config.members.iter_mut().filter(|m| m.name == *name) {
        member.id = id;
    }
    config.join = true;

    write_config_file(&path, config.to_text())
}

#[cfg(feature = "ledger")]
#[cfg(test)]
mod tests {
    use toml::{Table, Value};
    use wmall_runtime::tls::TlsFiles;

    use super::*;

    fn sample_node_plans() -> Vec<NodePlan> {
        let plan = |name: &str, address: &str, kind| NodePlan {
            name: NodeName::new(name).unwrap(),
            kind,
            address: address.parse().unwrap(),
            ops: None,
        };
        let join = "meta-1.storage:8400".parse().unwrap();
        let zone = "z".parse().unwrap();
        vec![
            plan(
                "metadata-1",
                "meta-1.storage:7400",
                NodeKind::MetadataNode {
                    id: 1,
                    join,
                    dashboard: None,
                },
            ),
            plan("data-1", "data-1.storage:7500", NodeKind::DataNode { zone }),
        ]
    }

    #[test]
    fn new_configs_are_short_and_use_relative_paths() {
        let directory = tempfile::tempdir().unwrap();
        let plans = sample_node_plans();
        let layout = write_cluster(directory.path(), &plans, &Settings::default()).unwrap();

        let here = directory.path().display().to_string();
        let files = plans
            .iter()
            .map(|plan| layout.config(&plan.name, &plan.kind))
            .chain([layout.client()]);
        for file in files {
            let text = fs::read_to_string(&file).unwrap();
            assert!(
                text.lines().count() < 20 && !text.contains(&here),
                "{}:\n{text}",
                file.display()
            );
        }

        let load = |i: usize| layout.config(&plans[i].name, &plans[i].kind);
        let metadata = wmall_metadata_node::Config::load(&load(0)).unwrap();
        let data = wmall_data_node::Config::load(&load(1)).unwrap();
        assert_eq!(metadata.address.to_string(), "meta-1.storage:7400");
        assert_eq!(
            metadata.join_address.unwrap().to_string(),
            "meta-1.storage:8400"
        );
        assert_eq!(
            (data.raw.address().to_string(), data.raw.listen.port()),
            ("data-1.storage:7500".into(), 7500)
        );
        assert!(
            metadata.raw.identity_dir.exists() && data.raw.identity_dir.exists(),
            "beside the file"
        );
    }

    #[test]
    fn three_member_metadata_config_is_short() {
        let http = Some(([127, 0, 0, 1], 1).into());
        let member = |id: u64| {
            let name = format!("metadata-{id}");
            let port = 7000 + id as u16;
            let join = ([127, 0, 0, 1], port + 1000).into();
            let kind = NodeKind::MetadataNode {
                id,
                join,
                dashboard: http,
            };
            let address = ([127, 0, 0, 1], port).into();
            NodePlan {
                name: NodeName::new(name).unwrap(),
                kind,
                address,
                ops: http,
            }
        };

        let directory = tempfile::tempdir().unwrap();
        let plans = [1, 2, 3].map(member);
        let layout = write_cluster(directory.path(), &plans, &Settings::default()).unwrap();
        let text = fs::read_to_string(layout.config(&plans[0].name, &plans[0].kind)).unwrap();
        assert!(text.lines().count() < 20, "{text}");
    }

    fn collect_keys(table: &Table, all: &mut Vec<String>) {
        for (key, value) in table {
            all.push(key.clone());
            match value {
                Value::Table(inside) => collect_keys(inside, all),
                Value::Array(items) => items
                    .iter()
                    .filter_map(Value::as_table)
                    .for_each(|t| collect_keys(t, all)),
                _ => {}
            }
        }
    }

    #[test]
    fn every_key_is_documented() {
        let plans = sample_node_plans();
        let directory = tempfile::tempdir().unwrap();
        let layout = write_cluster(directory.path(), &plans, &Settings::default()).unwrap();
        let file = |i: usize| layout.config(&plans[i].name, &plans[i].kind);
        let client = ClientConfig::load(&layout.client()).unwrap();

        let address = || Some(plans[0].address.clone());
        let tls = || {
            Some(TlsFiles {
                certificate: "x".into(),
                key: "x".into(),
                callers: None,
            })
        };
        let listen = ([127, 0, 0, 1], 1).into();
        let ops = || {
            Some(OpsConfig {
                listen,
                tls: tls(),
                token: Some("x".into()),
            })
        };

        let mut metadata_node = wmall_metadata_node::Config::load(&file(0)).unwrap().raw;
        metadata_node.advertise = address();
        metadata_node.join_advertise = address();
        metadata_node.ops = ops();
        metadata_node.seeds = client.metadata.clone();
        metadata_node.first_feature_level = Some(1);
        let chain = || toml::from_str("validators = []\ngenesis = 'x'").ok();
        metadata_node.dashboard = Some(DashboardConfig {
            listen,
            url: Some("x".into()),
            tls: tls(),
            chain: chain(),
            store: Some("x".into()),
        });
        metadata_node.backup = toml::from_str("dir = 'x'").ok();

        let mut data_node = wmall_data_node::Config::load(&file(1)).unwrap().raw;
        data_node.advertise = address();
        data_node.ops = ops();

        let client = ClientConfig {
            chain: chain(),
            ..client
        };

        let own = ([127, 0, 0, 1], 1).into();
        let validator = wmall_chain::RawConfig {
            rpc: Some(wmall_chain::RpcConfig {
                listen: own,
                access: None,
                index_blocks: 1,
                allowed_origins: Vec::new(),
            }),
            archive: Some("x".into()),
            ops: ops(),
            ..wmall_chain::RawConfig::new("v".parse().unwrap(), own)
        };

        let mut all = Vec::new();
        let tables = [
            Table::try_from(metadata_node),
            Table::try_from(data_node),
            Table::try_from(client),
            Table::try_from(validator),
        ];
        for table in tables {
            collect_keys(&table.unwrap(), &mut all);
        }

        let documented = include_str!("../../../docs/configuration.md");
        let missing: Vec<&String> = all
            .iter()
            .filter(|key| !documented.contains(key.as_str()))
            .collect();
        assert!(
            missing.is_empty() && all.len() > 50,
            "{missing:?} of {}",
            all.len()
        );
    }
}

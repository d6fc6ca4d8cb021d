//! Generates a cluster's files: the CA, identities and configurations.

use std::fs;
use std::path::Path;
use std::time::Duration;

use wmall_metadata_node::DashboardConfig;
use wmall_proto::ids::ClusterId;
use wmall_proto::{Address, MetadataAddress, NodeName, Role, ZoneName};
use wmall_runtime::ops::OpsConfig;
use wmall_transport::{Issuer, create_authority};

use crate::chain::{chain_config, create_all_chains};
use crate::error::{DevnetError, io_error_at};
use crate::layout::{Layout, NodeKind, NodePlan, write_config_file};
use crate::settings::{NODE_CERTIFICATE_VALIDITY, Settings};

/// Validity period of the initial user certificates.
const USER_CERTIFICATE_VALIDITY: Duration = Duration::from_secs(365 * 86_400);

/// Creates the cluster CA and all identities and configuration files under `root`.
pub fn write_cluster(
    root: &Path,
    nodes: &[NodePlan],
    settings: &Settings,
) -> Result<Layout, DevnetError> {
    fs::create_dir_all(root).map_err(io_error_at(root))?;
    let root = root.canonicalize().map_err(io_error_at(root))?;
    let layout = Layout::new(&root);
    let cluster = ClusterId(wmall_runtime::random::bytes());

    // Do not overwrite an existing cluster. `create_authority` detects one by its CA key, but that
    // key may have been moved offline, so also look for node and identity directories.
    if !root.join("ca/ca.key").exists() {
        crate::layout::require_paths_unused(
            nodes
                .iter()
                .map(|node| layout.node(&node.name))
                .chain([root.join("identities")]),
        )?;
    }
    let issuer = create_authority(&root.join("ca"), cluster)?;

    let metadata: Vec<&NodePlan> = nodes
        .iter()
        .filter(|n| matches!(n.kind, NodeKind::MetadataNode { .. }))
        .collect();
    for node in nodes {
        let identity = layout.node(&node.name).join("identity");
        let config = layout.config(&node.name, &node.kind);
        let issue = |role| issuer.issue(&identity, role, &node.name, NODE_CERTIFICATE_VALIDITY);
        match &node.kind {
            // A validator uses this identity to archive blocks in the store.
            NodeKind::Validator { .. } => issue(Role::Validator)?,
            NodeKind::Gateway => {
                issue(Role::Gateway)?;
                let mut raw = wmall_gateway::Config::new(
                    node.name.clone(),
                    node.address.to_bind(),
                    metadata_node_addresses(&metadata),
                );
                raw.ops = node.ops.map(OpsConfig::at);
                raw.allow_plain_http = !raw.listen.ip().is_loopback();
                write_config_file(&config, raw.to_text())?;
            }
            NodeKind::Explorer => {
                fs::create_dir_all(layout.node(&node.name)).map_err(io_error_at(&config))?;
                let client = wmall_client::ClientConfig::new(
                    "../../identities/admin".into(),
                    metadata_node_addresses(&metadata),
                );
                write_config_file(
                    &config,
                    wmall_client::ClientConfig {
                        chain: chain_config(&layout, nodes),
                        ..client
                    }
                    .to_text(),
                )?;
            }
            NodeKind::MetadataNode { .. } => {
                issue(Role::Metadata)?;
                let (certificate, key) = issuer.to_pem();
                Issuer::save(&identity, &certificate, &key)?;
                let mut raw = metadata_config(node, &metadata, settings);
                if let Some(dashboard) = &mut raw.dashboard {
                    dashboard.chain = chain_config(&layout, nodes);
                    dashboard.store = settings
                        .dashboard_downloads
                        .then(|| "../../client.toml".into());
                }
                write_config_file(&config, raw.to_text())?;
            }
            NodeKind::DataNode { zone } => {
                issue(Role::Data)?;
                write_config_file(
                    &config,
                    data_config(node, zone, &metadata, settings).to_text(),
                )?;
            }
        }
    }

    for (role, name) in [
        (Role::Admin, "admin"),
        (Role::Client, "client"),
        (Role::Viewer, "viewer"),
    ] {
        let name = NodeName::new(name).map_err(|e| DevnetError::Plan(e.to_string()))?;
        issuer.issue(
            &root.join("identities").join(role.as_str()),
            role,
            &name,
            USER_CERTIFICATE_VALIDITY,
        )?;
    }

    // Use relative paths, so that the directory still works after it is copied.
    let mut client = wmall_client::ClientConfig::new(
        "identities/admin".into(),
        metadata_node_addresses(&metadata),
    );
    client.chain = create_all_chains(
        &layout,
        nodes,
        settings,
        &metadata_node_addresses(&metadata),
    )?;
    write_config_file(&layout.client(), client.to_text())?;
    Ok(layout)
}

fn metadata_config(
    node: &NodePlan,
    metadata: &[&NodePlan],
    settings: &Settings,
) -> wmall_metadata_node::RawConfig {
    let member = |n: &&NodePlan| match n.kind {
        NodeKind::MetadataNode { id, .. } => Some(wmall_metadata_node::MemberEntry {
            id,
            name: n.name.clone(),
            address: n.address.clone(),
        }),
        NodeKind::DataNode { .. }
        | NodeKind::Validator { .. }
        | NodeKind::Gateway
        | NodeKind::Explorer => None,
    };
    let members = metadata.iter().filter_map(member).collect();

    let life_ms = settings.certificate_life.as_millis() as u64;
    let (join, dashboard) = match &node.kind {
        NodeKind::MetadataNode {
            join, dashboard, ..
        } => (Some(join), *dashboard),
        NodeKind::DataNode { .. }
        | NodeKind::Validator { .. }
        | NodeKind::Gateway
        | NodeKind::Explorer => (None, None),
    };

    let defaults =
        wmall_metadata_node::RawConfig::new(node.name.clone(), node.address.to_bind(), members);
    // User certificates keep their longer default validity, unless a custom validity period was requested.
    let user_ms = if settings.certificate_life == NODE_CERTIFICATE_VALIDITY {
        defaults.user_certificate_ms
    } else {
        life_ms
    };

    wmall_metadata_node::RawConfig {
        join_listen: join.map(Address::to_bind),
        node_certificate_ms: life_ms,
        user_certificate_ms: user_ms,
        condemned_grace_ms: settings.condemned_grace.as_millis() as u64,
        upload_grace_ms: settings.upload_grace.as_millis() as u64,
        down_after_ms: settings.down_grace.as_millis() as u64,
        ops: node.ops.map(OpsConfig::at),
        dashboard: dashboard.map(DashboardConfig::at),
        first_feature_level: settings.first_feature_level,
        ..defaults
    }
}

fn metadata_node_addresses(metadata: &[&NodePlan]) -> Vec<MetadataAddress> {
    metadata
        .iter()
        .map(|n| MetadataAddress {
            name: n.name.clone(),
            address: n.address.clone(),
        })
        .collect()
}

fn data_config(
    node: &NodePlan,
    zone: &ZoneName,
    metadata: &[&NodePlan],
    settings: &Settings,
) -> wmall_data_node::RawConfig {
    let disk = NodeName::new("disk-1").map(|name| wmall_data_node::DiskConfig {
        name,
        path: "disk-1".into(),
        max_bytes: settings.max_bytes,
        weight: 100,
    });
    let listen = node.address.to_bind();
    let disks = disk.into_iter().collect();
    wmall_data_node::RawConfig {
        // Set `advertise` only if the node's address differs from the bound one, as a host name does.
        advertise: (Address::from(listen) != node.address).then(|| node.address.clone()),
        scrub_pass_ms: settings.scrub_pass.as_millis() as u64,
        ops: node.ops.map(OpsConfig::at),
        ..wmall_data_node::RawConfig::new(
            node.name.clone(),
            zone.clone(),
            listen,
            metadata_node_addresses(metadata),
            disks,
        )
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
        let metadata = [&plans[0]];
        let settings = Settings::default();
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

        let mut metadata_node = metadata_config(&plans[0], &metadata, &settings);
        metadata_node.advertise = address();
        metadata_node.join_advertise = address();
        metadata_node.ops = ops();
        metadata_node.seeds = metadata_node_addresses(&metadata);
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

        let mut data_node = data_config(&plans[1], &"z".parse().unwrap(), &metadata, &settings);
        data_node.advertise = address();
        data_node.ops = ops();

        let client =
            wmall_client::ClientConfig::new("x".into(), metadata_node_addresses(&metadata));
        let client = wmall_client::ClientConfig {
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

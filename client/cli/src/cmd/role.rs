//! `cluster init` and the roles: `metadata-node`, `data-node`.

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use wmall_devnet::{NodeKind, NodePlan, Settings, write_cluster};
use wmall_proto::{Address, MetadataAddress, Role, ZoneName};
use wmall_runtime::{ConfigError, Shutdown};
use wmall_transport::Issuer;

use super::config::show_config;
use super::{Context, check_config, join};
use crate::args::{ClusterCommand, ClusterIssueArgs, DataJoinArgs, MetadataJoinArgs, RoleCommand};
use crate::exit::Failure;
use crate::output::line;

pub(crate) fn cluster(command: ClusterCommand) -> Result<(), Failure> {
    let (dir, metadata, data, disk_bytes) = match command {
        ClusterCommand::Init { dir, metadata, data, disk_bytes } => (dir, metadata, data, disk_bytes),
        ClusterCommand::Issue(args) => return issue(&args),
    };
    if !matches!(metadata.len(), 1 | 3 | 5) {
        return Err(Failure::usage(format!("{} metadata nodes; a cluster has 1, 3 or 5", metadata.len())));
    }
    let mut nodes = Vec::new();
    for (i, text) in metadata.iter().enumerate() {
        let MetadataAddress { name, address } = text.clone();
        let kind = NodeKind::MetadataNode { id: i as u64 + 1, join: join_address(&address), dashboard: None };
        nodes.push(NodePlan { name, kind, address, ops: None });
    }
    for text in &data {
        let malformed = || Failure::usage(format!("{text:?} is not NAME=HOST:PORT@ZONE"));
        let (node, zone) = text.rsplit_once('@').ok_or_else(malformed)?;
        let MetadataAddress { name, address } = node.parse().map_err(|_| malformed())?;
        let zone = ZoneName::new(zone).map_err(Failure::usage)?;
        nodes.push(NodePlan { name, kind: NodeKind::DataNode { zone }, address, ops: None });
    }
    let join = |node: &NodePlan| match &node.kind {
        NodeKind::MetadataNode { join, .. } => Some(join.clone()),
        NodeKind::DataNode { .. } | NodeKind::Validator { .. } => None,
    };
    for (i, node) in nodes.iter().enumerate() {
        let clash = |n: &NodePlan| {
            n.name == node.name
                || n.address == node.address
                || join(n).as_ref() == Some(&node.address)
                || join(node).as_ref() == Some(&n.address)
        };
        if nodes[..i].iter().any(clash) {
            let reason = format!("{} has the name or an address of another node", node.name);
            return Err(Failure::usage(reason)
                .hint("a metadata node also listens a thousand ports on, for those who join"));
        }
    }
    let settings = Settings { max_bytes: disk_bytes, ..Settings::default() };
    let layout = write_cluster(&dir, &nodes, &settings)?;
    let folder = layout.root().display();
    line(&format!(
        "{folder}/ca            the certificate authority: keep it off the nodes\n\
         {folder}/nodes/NAME    identity and configuration of each node: copy to its machine\n\
         {folder}/identities    the first admin, a viewer, and a client who may do what `wmall user set client …` says\n\
         {folder}/client.toml   for `wmall --config`"
    ))
}

/// Where strangers are answered, unless the configuration is changed.
fn join_address(address: &Address) -> Address {
    address.at_port(second_port(address.port()))
}

/// The second port of a process that `init` writes a configuration for: a thousand ports on.
pub(super) fn second_port(port: u16) -> u16 {
    const STEP: u16 = 1000;
    port.checked_add(STEP).unwrap_or_else(|| port - STEP)
}

/// Issues a certificate with the folder of `cluster init`, with no cluster at hand.
fn issue(args: &ClusterIssueArgs) -> Result<(), Failure> {
    let failed = |e| Failure::local("the certificate was not issued", &e);
    let issuer = Issuer::load(&args.dir.join("ca")).map_err(failed)?;
    let role = Role::from(args.role);
    issuer.issue(&args.out, role, &args.name, args.lifetime).map_err(failed)?;
    if role == Role::Metadata {
        let (certificate, key) = issuer.to_pem();
        Issuer::save(&args.out, &certificate, &key).map_err(failed)?;
    }
    line(&format!("{}: {role} {}", args.out.display(), args.name))
}

/// A token that signals, and the parent's end if asked, will set.
pub(super) fn shutdown(exit_with_parent: bool) -> Result<Shutdown, Failure> {
    let shutdown = Shutdown::new();
    shutdown.on_signals().map_err(|e| Failure::local("cannot listen for signals", &e))?;
    if exit_with_parent {
        shutdown.on_stdin_closed();
    }
    Ok(shutdown)
}

/// Has a role read its configuration again at SIGHUP, and keeps what it began with for `wmall support`.
pub(super) fn reloads<T: Serialize + DeserializeOwned + Send + 'static>(
    file: &Path,
    running: T,
    load: fn(&Path) -> Result<T, ConfigError>,
) -> Result<(), Failure> {
    if let Ok(settings) = wmall_runtime::config::settings::<T>(file) {
        wmall_runtime::report::keep_settings(&settings);
    }
    let path = file.to_path_buf();
    let listening = wmall_runtime::reload::on_hangup(running, move || load(&path));
    listening.map_err(|e| Failure::local("cannot listen for signals", &e))
}

pub(crate) async fn metadata_node(
    context: &Context,
    command: RoleCommand<MetadataJoinArgs>,
) -> Result<(), Failure> {
    use wmall_metadata_node::{Config, RawConfig, check, init, run};
    let command = match command {
        RoleCommand::Init(args) if args.join.join.is_some() => return join::metadata_node(args).await,
        other => other,
    };
    let file = context.role_config()?;
    match command {
        RoleCommand::CheckConfig => {
            check_config::report(file, "metadata-node", check(&check_config::metadata_node(file)?))
        }
        RoleCommand::ShowConfig => show_config::<RawConfig>(context),
        RoleCommand::Init(_) => {
            let config = check_config::metadata_node(file)?;
            init(&config).await.map_err(|e| Failure::metadata_init(&e))?;
            context.confirm(format!("initialised {} in {}", config.raw.name, config.raw.data_dir.display()));
            Ok(())
        }
        RoleCommand::Run { exit_with_parent } => {
            let config = check_config::metadata_node(file)?;
            wmall_runtime::logging::init_node(
                &config.raw.log,
                &config.raw.traces,
                "metadata-node",
                config.raw.name.as_str(),
            );
            reloads(file, config.raw.clone(), |file| Config::load(file).map(|config| config.raw))?;
            run(config, shutdown(exit_with_parent)?).await.map_err(|e| Failure::metadata_node(&e))
        }
    }
}

pub(crate) async fn data_node(context: &Context, command: RoleCommand<DataJoinArgs>) -> Result<(), Failure> {
    use wmall_data_node::{Config, RawConfig, check, init, replace, run};
    let command = match command {
        RoleCommand::Init(args) if args.join.join.is_some() => return join::data_node(args).await,
        other => other,
    };
    let file = context.role_config()?;
    match command {
        RoleCommand::CheckConfig => {
            check_config::report(file, "data-node", check(&check_config::data_node(file)?))
        }
        RoleCommand::ShowConfig => show_config::<RawConfig>(context),
        RoleCommand::Init(args) => {
            let config = check_config::data_node(file)?;
            let formatted = match args.replace {
                Some(name) => replace(&config, &name).map(|()| vec![name.to_string()]),
                None => init(&config, false),
            };
            let names = formatted.map_err(|e| Failure::role("data-node init", &e))?;
            line(&format!("formatted: {}", names.join(", ")))
        }
        RoleCommand::Run { exit_with_parent } => {
            let config = check_config::data_node(file)?;
            wmall_runtime::logging::init_node(
                &config.raw.log,
                &config.raw.traces,
                "data-node",
                config.raw.name.as_str(),
            );
            reloads(file, config.raw.clone(), |file| Config::load(file).map(|config| config.raw))?;
            run(config, shutdown(exit_with_parent)?).await.map_err(|e| Failure::data_node(&e))
        }
    }
}

//! The directory of `wmall serve`: creates it, and stores the command's options in the nodes' configurations.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};

use wmall_client_store::ClientConfig;
use wmall_metadata_node::MemberEntry;
use wmall_proto::{Address, MetadataAddress, NodeName, Role, ZoneName};
use wmall_runtime::FolderLock;
use wmall_runtime::tls::{Tls, TlsFiles};
use wmall_setup::{NODE_CERTIFICATE_VALIDITY, NewCluster, write_config_file};
use wmall_transport::{Authority, Identity};

use super::args::ServeArgs;
use crate::cmd::files::create_directory;
use crate::cmd::nodes::cluster_init::secondary_port;
use crate::cmd::nodes::config_edit::ConfigEdit;
use crate::cmd::nodes::replaced::has_data;
use crate::exit::Failure;

const DEFAULT_ADDRESS: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 7400));
const DEFAULT_LISTEN: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 9000));
const METADATA_NODE: &str = "metadata-1";
const DATA_NODE: &str = "data-1";
const GATEWAY: &str = "gateway-1";
/// A new cluster is built in the first subdirectory, which is renamed to the second when it is complete. Its entries
/// then move up. A crash therefore never leaves a part of a cluster that could be taken for one with lost data.
const STAGING: [&str; 2] = [".creating", ".created"];

fn node_name(name: &str) -> Result<NodeName, Failure> {
    NodeName::new(name).map_err(Failure::usage)
}

fn next_port(port: u16) -> Result<u16, Failure> {
    let next = port.checked_add(1).filter(|_| port > 0);
    next.ok_or_else(|| Failure::usage("a port must be between 1 and 65534"))
}

pub(super) struct ServedDirectory {
    root: PathBuf,
    _lock: FolderLock,
}

impl ServedDirectory {
    pub(super) fn open(args: &ServeArgs) -> Result<Self, Failure> {
        let tls = checked_tls_files(args)?;
        let failed =
            |e: io::Error| Failure::local(format!("cannot use {}", args.dir.display()), &e);

        create_directory(&args.dir)?;
        let root = args.dir.canonicalize().map_err(failed)?;
        let [creating, created] = STAGING.map(|name| root.join(name));
        let exists = || created.exists() || gateway_config_in(&root).exists();
        if !exists() && has_other_files(&root).map_err(failed)? {
            let reason = format!(
                "{} has other files, and is not a directory of `wmall serve`",
                root.display()
            );
            return Err(Failure::usage(reason)
                .hint("choose a new or empty directory, and then upload files with `wmall sync`"));
        }

        let locking = FolderLock::acquire(&root);
        let lock = locking.map_err(|e| Failure::local("cannot serve the directory", &e))?;
        if !exists() {
            if creating.exists() {
                fs::remove_dir_all(&creating).map_err(failed)?;
            }
            create_cluster(
                &creating,
                args.address.clone().unwrap_or(DEFAULT_ADDRESS.into()),
            )?;
            fs::rename(&creating, &created).map_err(failed)?;
        }
        if created.exists() {
            move_entries_up(&created, &root).map_err(failed)?;
        }

        let directory = Self { root, _lock: lock };
        let metadata = directory.metadata_config();
        if !metadata.exists()
            || !has_data(&wmall_metadata_node::Config::load(&metadata)?.raw.data_dir)
        {
            let hint = format!(
                "bring it back with `wmall meta restore --dir {}`",
                args.dir.display()
            );
            return Err(
                Failure::with_error_code("not_found", "the store's metadata is missing").hint(hint),
            );
        }

        if let Some(address) = &args.address {
            directory.set_address(address)?;
        }
        directory.set_http_options(args, tls)?;
        directory.replace_expired_certificates()?;
        Ok(directory)
    }

    pub(super) fn metadata_config(&self) -> PathBuf {
        metadata_config_in(&self.root)
    }

    pub(super) fn data_config(&self) -> PathBuf {
        data_config_in(&self.root)
    }

    pub(super) fn gateway_config(&self) -> PathBuf {
        gateway_config_in(&self.root)
    }

    pub(super) fn client_config(&self) -> PathBuf {
        wmall_setup::client_config_path(&self.root)
    }

    pub(super) fn env_file(&self) -> PathBuf {
        self.root.join("gateway.env")
    }

    fn set_address(&self, address: &Address) -> Result<(), Failure> {
        let data = address.at_port(next_port(address.port())?);
        let join = address.at_port(secondary_port(address.port()));
        let members = [MetadataAddress {
            name: node_name(METADATA_NODE)?,
            address: address.clone(),
        }];

        ConfigEdit::open(&self.metadata_config())?
            .set("listen", address.to_bind())?
            .set("advertise", address)?
            .set("join_listen", join.to_bind())?
            .save()?;
        ConfigEdit::open(&self.data_config())?
            .set("listen", data.to_bind())?
            .set("advertise", &data)?
            .save()?;
        for file in [
            self.data_config(),
            self.gateway_config(),
            self.client_config(),
        ] {
            ConfigEdit::open(&file)?.set("metadata", &members)?.save()?;
        }
        Ok(())
    }

    fn set_http_options(&self, args: &ServeArgs, tls: Option<TlsFiles>) -> Result<(), Failure> {
        if args.listen.is_none() && tls.is_none() {
            return Ok(());
        }

        let before = wmall_gateway::ConfigFile::load(&self.gateway_config())?;
        let listen = args.listen.unwrap_or(before.listen);
        let tls = tls.or(before.tls);
        let allows_plain = args.allow_plain_http || before.allow_plain_http;
        if tls.is_none() && !allows_plain && !listen.ip().is_loopback() {
            return Err(Failure::usage(
                "--listen is not on loopback, and there is no certificate for HTTPS",
            )
            .hint("pass --tls-certificate and --tls-key, or --allow-plain-http"));
        }

        // The dashboard's sign-in links never cross a network unencrypted.
        let mut dashboard = SocketAddr::new(listen.ip(), next_port(listen.port())?);
        if tls.is_none() && !listen.ip().is_loopback() {
            dashboard.set_ip(Ipv4Addr::LOCALHOST.into());
        }

        let mut gateway = ConfigEdit::open(&self.gateway_config())?
            .set("listen", listen)?
            .set("allow_plain_http", allows_plain)?;
        let mut metadata =
            ConfigEdit::open(&self.metadata_config())?.set("dashboard.listen", dashboard)?;
        if let Some(tls) = &tls {
            gateway = gateway.set("tls", tls)?;
            metadata = metadata.set("dashboard.tls", tls)?;
        }
        gateway.save()?;
        metadata.save()
    }

    /// Issues the certificates that expired while the store was off. The metadata node renews its own.
    fn replace_expired_certificates(&self) -> Result<(), Failure> {
        let beside = |config: PathBuf| config.with_file_name("identity");
        let identities = [
            beside(self.data_config()),
            beside(self.gateway_config()),
            ClientConfig::load(&self.client_config())?.identity_dir,
        ];

        for directory in identities {
            let loaded = Identity::load(&directory);
            let identity = loaded.map_err(|e| Failure::local("cannot load an identity", &e))?;
            let peer = identity.peer();
            if peer.remaining(wmall_runtime::clock::now_ms()).is_zero() {
                Authority::load(&beside(self.metadata_config()))
                    .and_then(|authority| {
                        let issuer = authority.oldest();
                        issuer.issue(&directory, peer.role, &peer.node, NODE_CERTIFICATE_VALIDITY)
                    })
                    .map_err(|e| Failure::local("cannot replace an expired certificate", &e))?;
            }
        }
        Ok(())
    }
}

fn metadata_config_in(root: &Path) -> PathBuf {
    root.join(format!("nodes/{METADATA_NODE}/metadata-node.toml"))
}

fn data_config_in(root: &Path) -> PathBuf {
    root.join(format!("nodes/{DATA_NODE}/data-node.toml"))
}

/// Returns the configuration of the data node in `root`, if that is a directory of `wmall serve`.
pub(crate) fn served_data_config(root: &Path) -> Option<PathBuf> {
    let is_served = root.join("LOCK").exists() && gateway_config_in(root).exists();
    is_served.then(|| data_config_in(root))
}

fn gateway_config_in(root: &Path) -> PathBuf {
    root.join(format!("nodes/{GATEWAY}/gateway.toml"))
}

/// Checks the options that need no directory, and returns the files for HTTPS.
fn checked_tls_files(args: &ServeArgs) -> Result<Option<TlsFiles>, Failure> {
    if let Some(address) = args.address.as_ref().filter(|one| !one.can_be_dialled()) {
        return Err(
            Failure::usage(format!("other machines cannot connect to {address}"))
                .hint("pass this machine's host name or IP address as --address"),
        );
    }

    let Some((certificate, key)) = args.tls_certificate.as_ref().zip(args.tls_key.as_ref()) else {
        return Ok(None);
    };
    let absolute = |path| {
        std::path::absolute(path).map_err(|e| Failure::local("cannot resolve a TLS file", &e))
    };
    let files = TlsFiles {
        certificate: absolute(certificate)?,
        key: absolute(key)?,
        callers: None,
    };
    Tls::new(files.clone()).map_err(Failure::usage)?;
    Ok(Some(files))
}

fn has_other_files(root: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(root)? {
        let name = entry?.file_name();
        if !["lost+found", "LOCK", STAGING[0]]
            .iter()
            .any(|own| name == *own)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn move_entries_up(from: &Path, root: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::rename(entry.path(), root.join(entry.file_name()))?;
    }

    fs::remove_dir(from)?;
    // Also makes the directories above and below `root` durable, before any upload is acknowledged.
    Ok(rustix::fs::syncfs(fs::File::open(root)?)?)
}

/// Writes and initialises the nodes of a cluster whose gateway listens on loopback.
fn create_cluster(root: &Path, address: Address) -> Result<(), Failure> {
    let metadata = node_name(METADATA_NODE)?;
    let data = node_name(DATA_NODE)?;
    let gateway = node_name(GATEWAY)?;
    let member = MemberEntry {
        id: 1,
        name: metadata.clone(),
        address: address.clone(),
    };
    let cluster = NewCluster::create(root, vec![member], [&metadata, &data, &gateway])?;

    let join = address.at_port(secondary_port(address.port()));
    let dashboard = SocketAddr::new(DEFAULT_LISTEN.ip(), next_port(DEFAULT_LISTEN.port())?);
    cluster.write_metadata_node(&wmall_metadata_node::RawConfig {
        dashboard: Some(wmall_metadata_node::DashboardConfig::at(dashboard)),
        ..cluster.metadata_config(&metadata, &address, &join)
    })?;
    cluster.write_data_node(&cluster.data_config(
        &data,
        &address.at_port(next_port(address.port())?),
        &ZoneName::new("zone-1").map_err(Failure::usage)?,
        wmall_data_node::DiskConfig::WHOLE_FILE_SYSTEM,
    ))?;
    cluster.issue_identity(Role::Gateway, &gateway)?;
    let config = wmall_gateway::Config::new(gateway, DEFAULT_LISTEN, cluster.metadata_addresses());
    write_config_file(&gateway_config_in(root), config.to_text())?;
    cluster.write_client(&cluster.client_config())?;

    wmall_metadata_node::found(&wmall_metadata_node::Config::load(&metadata_config_in(
        root,
    ))?)
    .map_err(|e| Failure::from_metadata_init_error(&e))?;
    wmall_data_node::init(
        &wmall_data_node::Config::load(&data_config_in(root))?,
        false,
    )
    .map_err(|e| Failure::node_stopped("data-node init", &e))?;
    Ok(())
}

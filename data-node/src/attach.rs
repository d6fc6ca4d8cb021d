//! `wmall data-node attach` and `detach`: add, remount or replace a disk, whether or not the node runs.
//!
//! These functions run on the node's machine, usually as root. They edit the configuration and format the disk,
//! which the node's sandbox would not allow, and then ask the node to open it. Internal and unstable.

mod edit;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use wmall_proto::rpc::MetadataRequest;
use wmall_proto::sizing::DiskChange;
use wmall_proto::{Address, ErrorCode, NodeName, RpcError};
use wmall_runtime::ConfigError;
use wmall_transport::{Endpoint, Target};

use crate::config::{Config, DiskConfig};
use crate::disk::{FormatError, Superblock};
use crate::init::{InitError, format_disk};
use crate::node::load_identity;

/// How long the node may stay silent while it opens or closes a disk.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3600);

/// What the operator has said about the disk.
#[derive(Debug, Clone)]
pub struct AttachOptions {
    /// Name of the disk on its node.
    pub name: NodeName,
    /// The disk's directory, as an absolute path. Required for a new disk.
    pub path: Option<PathBuf>,
    /// The size limit of a new disk.
    pub max_bytes: Option<u64>,
    /// Whether an empty directory replaces a lost disk of this name.
    pub replace: bool,
}

/// The reason why a disk could not be prepared. The configuration is then unchanged.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AttachError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Init(#[from] InitError),
    #[error(transparent)]
    Disk(#[from] FormatError),
    #[error("{0} holds a disk that a running node uses")]
    InUse(String),
    #[error("the configuration has no disk {0}; give a new disk's directory with --path")]
    NoPath(NodeName),
    #[error(
        "disk {0} is configured already; to change its limit, edit `max_bytes` and attach it again"
    )]
    KnownDiskLimit(NodeName),
    #[error(
        "{path} does not hold disk {name}; mount it there, or add --replace to format a new disk in its place"
    )]
    Absent { name: NodeName, path: String },
    #[error("cannot update {path}: {source}")]
    File {
        path: String,
        source: std::io::Error,
    },
}

fn file_error(path: &Path) -> impl Fn(std::io::Error) -> AttachError {
    |source| AttachError::File {
        path: path.display().to_string(),
        source,
    }
}

/// Gives a directory and its entries to the owner of `model`, so that a node can use what root has created.
fn give_to_owner_of(model: &Path, directory: &Path) -> std::io::Result<()> {
    let owner = fs::metadata(model)?;
    let entries = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    for path in entries.chain([fs::canonicalize(directory)]) {
        let path = path?;
        let is_foreign = fs::symlink_metadata(&path)?.uid() != owner.uid();
        if is_foreign && !path.ends_with("lost+found") {
            std::os::unix::fs::lchown(&path, Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

/// Formats the disk if it is new or a replacement, and returns its configuration.
fn format_if_needed(
    config: &Config,
    options: &AttachOptions,
    is_known: bool,
) -> Result<DiskConfig, AttachError> {
    let disk = config
        .raw
        .disks
        .iter()
        .find(|disk| disk.name == options.name);
    let disk = disk.ok_or_else(|| AttachError::NoPath(options.name.clone()))?;

    crate::init::check_not_swapped(config, disk)?;
    if !Superblock::exists(&disk.path) {
        // A known disk's empty directory may just be unmounted.
        if is_known && !options.replace {
            return Err(AttachError::Absent {
                name: disk.name.clone(),
                path: disk.path.display().to_string(),
            });
        }

        format_disk(config, disk)?;
        let identity = &config.raw.identity_dir;
        for directory in [&disk.path, identity] {
            give_to_owner_of(&identity.join("key.pem"), directory)
                .map_err(file_error(directory))?;
        }
    }

    Ok(DiskConfig {
        path: std::path::absolute(&disk.path).map_err(file_error(&disk.path))?,
        ..disk.clone()
    })
}

/// Writes a file with the owner and the permissions of `model`.
fn write_like(model: &Path, file: &Path, text: &str) -> std::io::Result<()> {
    let before = fs::metadata(model)?;
    fs::write(file, text)?;
    fs::set_permissions(file, before.permissions())?;
    if fs::metadata(file)?.uid() != before.uid() {
        std::os::unix::fs::chown(file, Some(before.uid()), Some(before.gid()))?;
    }
    fs::File::open(file)?.sync_all()
}

/// Edits a configuration file atomically. The file changes only if the result loads and `prepare` accepts it.
fn replace_config<T>(
    file: &Path,
    edit: impl FnOnce(&str) -> std::io::Result<String>,
    prepare: impl FnOnce(&Config) -> Result<T, AttachError>,
) -> Result<T, AttachError> {
    let edited = wmall_runtime::text::read(file).and_then(|text| edit(&text));
    let edited = edited.map_err(file_error(file))?;

    // The draft is beside the file, because relative paths start there.
    let draft = file.with_extension("toml.new");
    write_like(file, &draft, &edited).map_err(file_error(&draft))?;
    let loaded = Config::load(&draft);
    let _ = fs::remove_file(&draft);
    let prepared = prepare(&loaded?)?;

    let save = || {
        // The file may be a symbolic link.
        let target = fs::canonicalize(file)?;
        let draft = target.with_extension("toml.new");
        write_like(&target, &draft, &edited)?;
        fs::rename(&draft, &target)?;
        fs::File::open(target.with_file_name(""))?.sync_all()
    };
    save().map_err(file_error(file))?;
    Ok(prepared)
}

/// Makes a disk ready for the node whose configuration is `file`: records its path there, and formats it if
/// it is new or a replacement. Repeating the call changes nothing.
pub fn prepare_disk(file: &Path, options: &AttachOptions) -> Result<DiskConfig, AttachError> {
    let config = Config::load(file)?;
    let known = config
        .raw
        .disks
        .iter()
        .find(|disk| disk.name == options.name);
    if known.is_some_and(|known| {
        options
            .max_bytes
            .is_some_and(|bytes| bytes != known.max_bytes)
    }) {
        return Err(AttachError::KnownDiskLimit(options.name.clone()));
    }

    let configured = known.and_then(|known| std::path::absolute(&known.path).ok());
    let Some(path) = options
        .path
        .as_ref()
        .filter(|path| Some(*path) != configured.as_ref())
    else {
        let has_been_used = known.is_some_and(|known| crate::init::has_been_used(&config, known));
        return format_if_needed(&config, options, has_been_used);
    };

    if known.is_none()
        && Superblock::exists(path)
        && wmall_runtime::FolderLock::acquire(path).is_err()
    {
        return Err(AttachError::InUse(path.display().to_string()));
    }

    let edit = |text: &str| edit::with_disk(text, &options.name, path, options.max_bytes);
    replace_config(file, edit, |new| {
        format_if_needed(new, options, known.is_some())
    })
}

/// Removes a disk from the configuration. Its directory is not changed.
pub fn remove_disk(file: &Path, name: &NodeName) -> Result<(), AttachError> {
    replace_config(file, |text| edit::without_disk(text, name), |_| Ok(()))
}

/// Asks the running node to open `disk`. Returns false if the node does not run.
pub async fn attach_disk(config: &Config, disk: &DiskConfig) -> Result<bool, RpcError> {
    let json = serde_json::to_string(disk).map_err(RpcError::internal)?;
    ask_node(config, DiskChange::Attach(json)).await
}

/// Asks the running node to close a disk. Returns false if the node does not run.
pub async fn detach_disk(config: &Config, name: &NodeName) -> Result<bool, RpcError> {
    if config.raw.disks.iter().all(|disk| disk.name != *name) {
        return Err(
            RpcError::not_found(format!("disk {name} in the configuration"))
                .hint("`wmall data-node show-config` lists the disks"),
        );
    }
    ask_node(config, DiskChange::Detach(name.clone())).await
}

async fn ask_node(config: &Config, change: DiskChange) -> Result<bool, RpcError> {
    let identity = load_identity(config).map_err(RpcError::internal)?;
    let endpoint = Endpoint::client(&identity).map_err(RpcError::internal)?;

    // The advertised address may not be reachable from the node's own machine.
    let mut listen = config.raw.listen;
    match listen.ip() {
        std::net::IpAddr::V4(ip) if ip.is_unspecified() => {
            listen.set_ip(std::net::Ipv4Addr::LOCALHOST.into())
        }
        ip if ip.is_unspecified() => listen.set_ip(std::net::Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }

    let target = Target::data(&config.raw.name, &Address::from(listen));
    let request = MetadataRequest::ChangeDisk(change).into();
    let response = endpoint.call(&target, &request, CHANGE_TIMEOUT).await;
    endpoint.close().await;

    match response {
        Ok(_) => Ok(true),
        Err(error) if error.code == ErrorCode::Unreachable => Ok(false),
        Err(error) if error.code == ErrorCode::BadRequest => {
            Err(error.hint("the node runs an earlier release; restart it"))
        }
        Err(error) => Err(error),
    }
}

//! The paths in a new cluster's directory, and safe ways to write them.

use std::io::Write;
use std::path::{Path, PathBuf};

use wmall_proto::NodeName;
use wmall_runtime::{ConfigError, OutFile};

use crate::error::SetupError;

/// Returns a node's directory below the cluster's directory `root`.
pub fn node_directory(root: &Path, name: &NodeName) -> PathBuf {
    root.join("nodes").join(name.as_str())
}

/// Returns the path of a node's configuration file. `command` runs the node, such as `data-node`.
pub fn node_config_path(root: &Path, name: &NodeName, command: &str) -> PathBuf {
    node_directory(root, name).join(format!("{command}.toml"))
}

/// Returns the path of the first admin's configuration file.
pub fn client_config_path(root: &Path) -> PathBuf {
    root.join("client.toml")
}

/// Writes the result of a configuration's `to_text` atomically.
pub fn write_config_file(path: &Path, text: Result<String, ConfigError>) -> Result<(), SetupError> {
    let text = text?;
    let written = OutFile::create(path).and_then(|mut out| {
        out.file().write_all(text.as_bytes())?;
        out.publish()
    });
    written.map_err(SetupError::io_at(path))
}

/// Fails if any of the paths is a file or a non-empty directory.
pub fn require_paths_unused(paths: impl IntoIterator<Item = PathBuf>) -> Result<(), SetupError> {
    let is_used = |path: &PathBuf| {
        path.is_file() || std::fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
    };
    paths
        .into_iter()
        .find(is_used)
        .map_or(Ok(()), |used| Err(SetupError::PathInUse(used)))
}

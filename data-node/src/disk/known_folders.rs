//! Records which disk was last seen in each configured directory, to tell an unmounted file system from a
//! directory that was never formatted. The record is a file in the node's identity directory, so it does not
//! depend on the disks being mounted.
//!
//! It is only a hint: a superblock in the directory takes precedence, unless it belongs to another configured disk.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_proto::Incarnation;
use wmall_runtime::folder::write_durably;

use crate::config::DiskConfig;

const KNOWN_DISKS_FILE_NAME: &str = "disks.json";
const FILE_FORMAT_VERSION: u32 = 1;

/// The disk that was last seen in a directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KnownDisk {
    /// Name of the disk on this node.
    name: String,
    /// Incarnation of the disk, generated when it was formatted.
    incarnation: Incarnation,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownDisksFile {
    version: u32,
    disks: BTreeMap<PathBuf, KnownDisk>,
}

/// The disks that this node has used, by directory.
#[derive(Debug)]
pub(crate) struct KnownDisks {
    directory: PathBuf,
    disks: BTreeMap<PathBuf, KnownDisk>,
}

impl KnownDisks {
    /// Loads the record from the identity directory. A missing file gives an empty record.
    pub(crate) fn load(identity: &Path) -> io::Result<Self> {
        let directory = identity.to_path_buf();
        let bytes = match std::fs::read(directory.join(KNOWN_DISKS_FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self {
                    directory,
                    disks: BTreeMap::new(),
                });
            }
            read => read?,
        };

        let KnownDisksFile { version, disks } = serde_json::from_slice(&bytes)?;
        if version != FILE_FORMAT_VERSION {
            let found = format!("{KNOWN_DISKS_FILE_NAME} has unsupported format version {version}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, found));
        }
        Ok(Self { directory, disks })
    }

    /// Returns whether the node has never had a disk.
    pub(crate) fn is_empty(&self) -> bool {
        self.disks.is_empty()
    }

    /// Returns the disk that was last seen in the directory configured for `disk`.
    pub(crate) fn last_seen(&self, disk: &DiskConfig) -> Option<&KnownDisk> {
        // A relative path was recorded by a process that ran in the node's directory, or was given it.
        let absolute = |path: &Path| std::path::absolute(path).ok();
        let is_same = |path: &Path| {
            absolute(path) == absolute(&disk.path)
                || path.is_relative() && disk.path.ends_with(path)
        };

        let similar = || self.disks.iter().find(|(path, _)| is_same(path));
        self.disks
            .get(&disk.path)
            .or_else(|| similar().map(|(_, known)| known))
    }

    /// Fails if the directory of `disk` holds another of the `configured` disks, as after two mounts were swapped.
    pub(crate) fn check_not_swapped(
        &self,
        disk: &DiskConfig,
        configured: &[DiskConfig],
        found: Incarnation,
    ) -> io::Result<()> {
        let is_owner = |one: &&DiskConfig| {
            let known = self.last_seen(one);
            known.is_some_and(|known| known.name == one.name.as_str() && known.incarnation == found)
        };
        match configured.iter().find(is_owner) {
            Some(owner) if !is_owner(&disk) => Err(io::Error::other(format!(
                "it holds disk {}, not {}; correct the mounts, or the paths in the configuration",
                owner.name, disk.name
            ))),
            _ => Ok(()),
        }
    }

    /// Records that a disk is in its directory, and writes the file durably if that is a change.
    pub(crate) fn record(&mut self, disk: &DiskConfig, incarnation: Incarnation) -> io::Result<()> {
        let known = KnownDisk {
            name: disk.name.to_string(),
            incarnation,
        };
        if self.disks.get(&disk.path) == Some(&known) {
            return Ok(());
        }

        self.disks.insert(disk.path.clone(), known);
        let on_disk = KnownDisksFile {
            version: FILE_FORMAT_VERSION,
            disks: self.disks.clone(),
        };
        let mut text = serde_json::to_vec_pretty(&on_disk)?;
        text.push(b'\n');
        write_durably(&self.directory, KNOWN_DISKS_FILE_NAME, &text, 0o600)
    }
}

impl std::fmt::Display for KnownDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "disk {} (incarnation {})", self.name, self.incarnation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk_config(path: &Path) -> DiskConfig {
        let name = "d1".parse().unwrap();
        DiskConfig {
            name,
            path: path.to_path_buf(),
            max_bytes: 1 << 30,
            weight: 100,
        }
    }

    #[test]
    fn known_disks_persist_and_damaged_file_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let here = disk_config(Path::new("/a"));
        let there = disk_config(Path::new("/b"));
        let mut known = KnownDisks::load(directory.path()).unwrap();
        assert_eq!(known.last_seen(&here), None);

        known.record(&here, Incarnation([1; 16])).unwrap();
        known.record(&here, Incarnation([2; 16])).unwrap();
        let again = KnownDisks::load(directory.path()).unwrap();
        assert_eq!(
            again.last_seen(&here).map(|place| place.incarnation),
            Some(Incarnation([2; 16]))
        );
        assert_eq!(again.last_seen(&there), None);

        std::fs::write(directory.path().join(KNOWN_DISKS_FILE_NAME), "{").unwrap();
        assert!(KnownDisks::load(directory.path()).is_err());
    }
}

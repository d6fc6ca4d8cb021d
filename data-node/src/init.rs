//! `wmall data-node init`: formats new disks, or a replacement for a lost disk.

use wmall_proto::NodeName;

use crate::config::{Config, DiskConfig};
use crate::disk::{FormatError, KnownDisks, Superblock};

/// Error from formatting a node's disks.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// A disk could not be formatted.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// All disks are already formatted.
    #[error("every disk of {0} is already formatted; there is nothing to do")]
    NothingToDo(String),
    /// The disk to be replaced is still present.
    #[error(
        "disk {name} is still present in {path}; only a lost disk can be replaced this way. To swap out a \
         working disk, use `wmall disk replace`, which moves its pieces first"
    )]
    IsThere {
        /// Name of the disk.
        name: NodeName,
        /// Directory of the disk.
        path: String,
    },
    /// The configuration has no disk of that name.
    #[error("the configuration has no disk {name}; it has {known}")]
    NoSuchDisk {
        /// The requested disk name.
        name: NodeName,
        /// Names of the configured disks, separated by commas.
        known: String,
    },
    /// The record of previously used disks could not be read or written.
    #[error("cannot read or write the list of known disks in {path}: {source}")]
    KnownFolders {
        /// The node's identity directory, which holds the record.
        path: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

/// Formats the configured disks that have no superblock, and returns their names.
///
/// A directory that previously held a disk may just be unmounted, so it is rejected unless `replace_all` is
/// set. Set that only if the directories were emptied on purpose.
pub fn init(config: &Config, replace_all: bool) -> Result<Vec<String>, InitError> {
    let mut known = load_known_disks(config)?;
    let mut formatted = Vec::new();
    for disk in config
        .raw
        .disks
        .iter()
        .filter(|disk| !Superblock::exists(&disk.path))
    {
        if let Some(before) = known.last_seen(disk).filter(|_| !replace_all) {
            return Err(FormatError::missing_disk(disk, before).into());
        }
        format_and_record_disk(config, &mut known, disk)?;
        formatted.push(disk.name.to_string());
    }

    if formatted.is_empty() {
        return Err(InitError::NothingToDo(config.raw.name.to_string()));
    }
    Ok(formatted)
}

/// Formats a replacement for the lost disk `name`. Leaves all other disks alone, since they may just be
/// unmounted.
pub fn replace(config: &Config, name: &NodeName) -> Result<(), InitError> {
    let disks = &config.raw.disks;
    let Some(disk) = disks.iter().find(|disk| disk.name == *name) else {
        let known: Vec<&str> = disks.iter().map(|disk| disk.name.as_str()).collect();
        return Err(InitError::NoSuchDisk {
            name: name.clone(),
            known: known.join(", "),
        });
    };
    if Superblock::exists(&disk.path) {
        return Err(InitError::IsThere {
            name: name.clone(),
            path: disk.path.display().to_string(),
        });
    }

    format_disk(config, disk)
}

pub(crate) fn format_disk(config: &Config, disk: &DiskConfig) -> Result<(), InitError> {
    format_and_record_disk(config, &mut load_known_disks(config)?, disk)
}

/// Returns whether the disk's directory has held a disk before, or that cannot be ruled out.
pub(crate) fn has_been_used(config: &Config, disk: &DiskConfig) -> bool {
    load_known_disks(config).map_or(true, |known| known.last_seen(disk).is_some())
}

fn load_known_disks(config: &Config) -> Result<KnownDisks, InitError> {
    KnownDisks::load(&config.raw.identity_dir).map_err(|source| known_disks_error(config, source))
}

fn format_and_record_disk(
    config: &Config,
    known: &mut KnownDisks,
    disk: &DiskConfig,
) -> Result<(), InitError> {
    let made = Superblock::format(&disk.path)?;
    known
        .record(disk, made.incarnation)
        .map_err(|source| known_disks_error(config, source))
}

fn known_disks_error(config: &Config, source: std::io::Error) -> InitError {
    InitError::KnownFolders {
        path: config.raw.identity_dir.display().to_string(),
        source,
    }
}

/// Fails if the directory of `disk` holds another disk of this node.
pub(crate) fn check_not_swapped(config: &Config, disk: &DiskConfig) -> Result<(), FormatError> {
    let (Ok(known), Ok(found)) = (
        KnownDisks::load(&config.raw.identity_dir),
        Superblock::load(&disk.path),
    ) else {
        return Ok(());
    };

    let checked = known.check_not_swapped(disk, &config.raw.disks, found.incarnation);
    checked.map_err(|source| FormatError::Io {
        path: disk.path.display().to_string(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::RawConfig;
    use std::path::Path;

    fn config(directory: &Path) -> Config {
        let disk = |name: &str| DiskConfig {
            name: name.parse().unwrap(),
            path: directory.join(name),
            max_bytes: 1 << 30,
            weight: 100,
        };
        let identity = directory.join("identity");
        std::fs::create_dir_all(&identity).unwrap();

        let raw = RawConfig {
            name: "data-1".parse().unwrap(),
            zone: "z".parse().unwrap(),
            identity_dir: identity,
            listen: "127.0.0.1:1".parse().unwrap(),
            advertise: None,
            metadata: Vec::new(),
            scrub_pass_ms: 1,
            compare_ms: 1,
            disks: vec![disk("disk-1"), disk("disk-2")],
            ops: None,
            log: Default::default(),
            traces: Default::default(),
        };
        Config { raw }
    }

    #[test]
    fn swapped_mounts_are_rejected_until_the_paths_match_them() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = config(directory.path());
        init(&config, false).unwrap();
        let accepted = |config: &Config| {
            let disks = config.raw.disks.iter();
            disks
                .filter(|disk| check_not_swapped(config, disk).is_ok())
                .count()
        };
        assert_eq!(accepted(&config), 2);

        let [one, two, aside] =
            ["disk-1", "disk-2", "aside"].map(|name| directory.path().join(name));
        for (from, to) in [(&one, &aside), (&two, &one), (&aside, &two)] {
            std::fs::rename(from, to).unwrap();
        }
        assert_eq!(accepted(&config), 0);

        config.raw.disks[0].path = two;
        config.raw.disks[1].path = one;
        assert_eq!(accepted(&config), 2);
    }

    #[test]
    fn unmounted_disk_is_formatted_only_on_replace() {
        let directory = tempfile::tempdir().unwrap();
        let config = config(directory.path());
        assert_eq!(init(&config, false).unwrap(), ["disk-1", "disk-2"]);
        assert!(matches!(
            init(&config, false),
            Err(InitError::NothingToDo(_))
        ));

        let [path, other] = [0, 1].map(|i| &config.raw.disks[i].path);
        for path in [path, other] {
            std::fs::remove_dir_all(path).unwrap();
            std::fs::create_dir(path).unwrap();
        }

        let refused = init(&config, false).unwrap_err();
        assert!(matches!(
            refused,
            InitError::Format(FormatError::Absent { .. })
        ));
        assert!(
            refused.to_string().contains("is its file system mounted?"),
            "{refused}"
        );
        assert_eq!(
            std::fs::read_dir(path).unwrap().count(),
            0,
            "nothing was changed"
        );
        assert!(
            refused.to_string().contains("--replace disk-1 "),
            "{refused}"
        );

        let [first, unknown] = ["disk-1", "disk-7"].map(|name| name.parse().unwrap());
        let refused = replace(&config, &unknown).unwrap_err();
        assert!(
            refused.to_string().contains("it has disk-1, disk-2"),
            "{refused}"
        );

        replace(&config, &first).unwrap();
        assert_eq!(
            std::fs::read_dir(other).unwrap().count(),
            0,
            "the other one may only be unmounted"
        );
        assert!(matches!(
            replace(&config, &first),
            Err(InitError::IsThere { .. })
        ));

        assert_eq!(init(&config, true).unwrap(), ["disk-2"]);
    }
}

//! The superblock: the file that identifies a directory as a disk of the cluster. It holds a random
//! incarnation and a signing key, generated when the disk is formatted. A wiped disk gets a new incarnation,
//! which invalidates its earlier receipts.

use std::fs;
use std::io;
use std::path::Path;

use ed25519_zebra::SigningKey;
use serde::{Deserialize, Serialize};
use wmall_proto::ids::{parse_hex, to_hex};
use wmall_proto::{Incarnation, NodeName};
use wmall_runtime::folder::write_durably;

use super::known_folders::KnownDisk;
use crate::config::DiskConfig;
use crate::topology_file;

const SUPERBLOCK_FILE_NAME: &str = "disk.json";
/// Temporary file that an interrupted format leaves behind.
const TEMPORARY_FILE: &str = "disk.json.new";
const SUPERBLOCK_FORMAT_VERSION: u32 = 1;

/// Error from formatting a disk or loading its superblock.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// The directory was never formatted.
    #[error("{0} is not formatted; format it with `wmall data-node init --config FILE`")]
    NotFormatted(String),
    /// The directory held a disk before, but has no superblock now.
    #[error(
        "{disk} was last seen in {path}, but that directory now holds no disk: is its file system mounted? \
         If the disk is lost, format a replacement with `wmall data-node init --replace {name} --config \
         FILE`"
    )]
    Absent {
        /// Configured name of the disk in this directory.
        name: NodeName,
        /// Path of the directory.
        path: String,
        /// Name and incarnation of the disk that was last seen there.
        disk: String,
    },
    /// The directory cannot be formatted because it contains other files.
    #[error("cannot format {0}: the directory is not empty; nothing was changed")]
    NotEmpty(String),
    /// The superblock is damaged or has an unsupported version.
    #[error(
        "{path} is damaged: {why}; restore the file, or wipe the disk and let the cluster backfill it"
    )]
    Damaged {
        /// Path of the superblock file.
        path: String,
        /// What is wrong with the file.
        why: String,
    },
    /// A file system operation failed.
    #[error("cannot access {path}: {source}")]
    Io {
        /// Path of the file or directory.
        path: String,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl FormatError {
    /// Builds the error for a directory whose disk has disappeared.
    pub(crate) fn missing_disk(disk: &DiskConfig, before: &KnownDisk) -> Self {
        let name = disk.name.clone();
        let path = disk.path.display().to_string();
        Self::Absent {
            name,
            path,
            disk: before.to_string(),
        }
    }
}

/// A disk's identity.
#[derive(Clone)]
pub struct Superblock {
    /// Random id that changes each time the disk is formatted.
    pub incarnation: Incarnation,
    /// Key that signs the disk's receipts and attestations.
    pub key: SigningKey,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SuperblockFile {
    version: u32,
    incarnation: Incarnation,
    signing_key: String,
    /// Checksum of the incarnation and key, so that corruption cannot silently change the disk's identity.
    check: String,
}

impl SuperblockFile {
    fn checksum(incarnation: &Incarnation, seed: &[u8; 32]) -> String {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(b"wmall.disk.v1")
            .update(&incarnation.0)
            .update(seed);
        to_hex(&hasher.finalize().as_bytes()[..16])
    }
}

impl Superblock {
    /// Returns whether the directory contains a superblock.
    pub fn exists(directory: &Path) -> bool {
        directory.join(SUPERBLOCK_FILE_NAME).exists()
    }

    /// Formats an empty directory, durably. The directory may contain `lost+found`, a copy of the cluster
    /// map, and the remains of an interrupted format.
    pub fn format(directory: &Path) -> Result<Self, FormatError> {
        let failed = |source| FormatError::Io {
            path: directory.display().to_string(),
            source,
        };
        fs::create_dir_all(directory).map_err(failed)?;

        let ours = |e: &fs::DirEntry| {
            let named = e.file_name() == TEMPORARY_FILE
                || topology_file::MAP_AND_TEMPORARY_FILE_NAMES
                    .iter()
                    .any(|file| e.file_name() == *file);
            named && e.file_type().is_ok_and(|t| t.is_file())
        };
        let foreign = |e: &fs::DirEntry| e.file_name() != "lost+found" && !ours(e);
        let mut entries = fs::read_dir(directory)
            .map_err(failed)?
            .filter_map(Result::ok);
        if entries.any(|e| foreign(&e)) {
            return Err(FormatError::NotEmpty(directory.display().to_string()));
        }

        let incarnation = Incarnation(wmall_runtime::random::bytes());
        let seed: [u8; 32] = wmall_runtime::random::bytes();
        let check = SuperblockFile::checksum(&incarnation, &seed);
        let on_disk = SuperblockFile {
            version: SUPERBLOCK_FORMAT_VERSION,
            incarnation,
            signing_key: to_hex(&seed),
            check,
        };

        let mut text = serde_json::to_vec_pretty(&on_disk).map_err(|e| failed(e.into()))?;
        text.push(b'\n');
        write_durably(directory, SUPERBLOCK_FILE_NAME, &text, 0o600).map_err(failed)?;
        Ok(Self {
            incarnation,
            key: SigningKey::from(seed),
        })
    }

    /// Reads and validates the superblock in a directory.
    pub fn load(directory: &Path) -> Result<Self, FormatError> {
        let path = directory.join(SUPERBLOCK_FILE_NAME);
        let shown = path.display().to_string();
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(FormatError::NotFormatted(directory.display().to_string()));
            }
            Err(source) => {
                return Err(FormatError::Io {
                    path: shown,
                    source,
                });
            }
        };

        let damaged = |why: String| FormatError::Damaged {
            path: shown.clone(),
            why,
        };
        let on_disk: SuperblockFile =
            serde_json::from_slice(&text).map_err(|e| damaged(e.to_string()))?;
        if on_disk.version > SUPERBLOCK_FORMAT_VERSION {
            let found = on_disk.version;
            return Err(damaged(format!(
                "a newer release wrote it in format version {found}; this release ({}) supports version \
                 {SUPERBLOCK_FORMAT_VERSION}",
                env!("CARGO_PKG_VERSION")
            )));
        }
        if on_disk.version < SUPERBLOCK_FORMAT_VERSION {
            return Err(damaged(format!(
                "format version {} is no longer supported",
                on_disk.version
            )));
        }

        let seed: [u8; 32] = parse_hex(&on_disk.signing_key)
            .ok_or_else(|| damaged("the signing key is malformed".into()))?;
        if on_disk.check != SuperblockFile::checksum(&on_disk.incarnation, &seed) {
            return Err(damaged("its checksum does not match".into()));
        }
        Ok(Self {
            incarnation: on_disk.incarnation,
            key: SigningKey::from(seed),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_accepts_leftovers_but_not_foreign_files() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("lost+found")).unwrap();
        for left in ["", "{\"version\":1,\"incarn"] {
            fs::write(directory.path().join(TEMPORARY_FILE), left).unwrap();
            assert!(matches!(
                Superblock::load(directory.path()),
                Err(FormatError::NotFormatted(_))
            ));

            let made = Superblock::format(directory.path()).unwrap();
            assert_eq!(
                Superblock::load(directory.path()).unwrap().incarnation,
                made.incarnation
            );
            assert!(matches!(
                Superblock::format(directory.path()),
                Err(FormatError::NotEmpty(_))
            ));
            fs::remove_file(directory.path().join(SUPERBLOCK_FILE_NAME)).unwrap();
        }

        fs::write(directory.path().join(TEMPORARY_FILE), "").unwrap();
        fs::write(directory.path().join("thesis.txt"), "mine").unwrap();
        assert!(matches!(
            Superblock::format(directory.path()),
            Err(FormatError::NotEmpty(_))
        ));

        // A leftover copy of the cluster map in an empty mount point does not prevent formatting.
        let mount_point = tempfile::tempdir().unwrap();
        for file in topology_file::MAP_AND_TEMPORARY_FILE_NAMES {
            fs::write(mount_point.path().join(file), "any").unwrap();
        }
        Superblock::format(mount_point.path()).unwrap();

        // A subdirectory prevents formatting, even if it has the name of the temporary superblock
        // file.
        let foreign = tempfile::tempdir().unwrap();
        fs::create_dir(foreign.path().join(TEMPORARY_FILE)).unwrap();
        assert!(matches!(
            Superblock::format(foreign.path()),
            Err(FormatError::NotEmpty(_))
        ));
    }
}

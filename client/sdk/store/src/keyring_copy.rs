//! A reader's local copy of a bucket's keyring. The copy is overwritten only by a successor that
//! holds all its keys. In every other case, the old copy is kept under another name before it is
//! replaced.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use wmall_base::OutFile;
use wmall_proto::{BucketName, ErrorCode, RpcError};

use crate::seal::{Keyring, ReaderKey};

/// A keyring's secrets, oldest first. Every later version of a keyring keeps the oldest secret, so
/// that secret shows whether two keyrings are versions of the same one.
pub(crate) type KeyringSecrets = Vec<[u8; 32]>;

pub(crate) fn error_with_hint(
    code: ErrorCode,
    reason: String,
    hint: impl Into<String>,
) -> RpcError {
    RpcError::new(code, reason).hint(hint)
}

pub(crate) fn unreadable_file_error(path: &Path, why: impl std::fmt::Display) -> RpcError {
    error_with_hint(
        ErrorCode::Denied,
        format!("cannot read {}: {why}", path.display()),
        "restore the file from a backup",
    )
}

/// Reads a file of at most 1 MiB, if it exists.
pub(crate) fn read_file_if_exists(path: &Path) -> Result<Option<Vec<u8>>, RpcError> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| io::copy(&mut io::Read::take(file, 1 << 20), &mut bytes))
    {
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(None),
        read => read
            .map(|_| Some(bytes))
            .map_err(|why| unreadable_file_error(path, why)),
    }
}

/// Returns why `next` is not a valid successor of `known`, or `None` if it is. Secrets are compared
/// only if `key` opens both keyrings.
pub(crate) fn keyring_conflict(
    known: &Keyring,
    next: &Keyring,
    key: Option<&ReaderKey>,
) -> Option<&'static str> {
    if known == next {
        return None;
    }

    let open = |keyring: &Keyring| keyring.open::<KeyringSecrets>(key?);
    match open(known).zip(open(next)) {
        _ if known.signer != next.signer => Some("has a keyring of another owner"),
        Some((known, next)) if known.first().is_some_and(|first| !next.contains(first)) => {
            Some("has a keyring of another lineage, so it was removed and created again")
        }
        _ if known.version > next.version => Some("has an outdated keyring"),
        Some((known, next)) if known.iter().any(|secret| !next.contains(secret)) => {
            Some("has a keyring that lacks some keys")
        }
        _ => None,
    }
}

pub(crate) struct KeyringCopy<'a> {
    directory: PathBuf,
    bucket: &'a BucketName,
}

impl<'a> KeyringCopy<'a> {
    pub(crate) fn for_bucket(identity_dir: &Path, bucket: &'a BucketName) -> Self {
        Self {
            directory: identity_dir.join("keyrings"),
            bucket,
        }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.directory.join(self.bucket.as_str())
    }

    pub(crate) fn read(&self) -> Result<Option<Keyring>, RpcError> {
        let parse = |bytes: Vec<u8>| {
            Keyring::read(&bytes, self.bucket.as_str()).ok_or_else(|| {
                unreadable_file_error(&self.path(), "it is not this bucket's keyring")
            })
        };
        read_file_if_exists(&self.path())?.map(parse).transpose()
    }

    /// Locks the directory against other processes with this identity, until the returned file is
    /// dropped.
    fn lock(&self) -> io::Result<File> {
        fs::create_dir_all(&self.directory)?;
        let file = File::options()
            .append(true)
            .create(true)
            .open(self.directory.join(".lock"))?;
        file.lock().map(|()| file)
    }

    /// Saves `bytes` as the local copy of the keyring. Does nothing if that would lose a key or go
    /// back to an earlier version.
    pub(crate) fn update(&self, bytes: &[u8], key: &ReaderKey) -> io::Result<()> {
        let _lock = self.lock()?;
        let next = Keyring::read(bytes, self.bucket.as_str()).ok_or(ErrorKind::InvalidData)?;
        match self.read().map_err(io::Error::other)? {
            Some(known) if keyring_conflict(&known, &next, Some(key)).is_some() => return Ok(()),
            // `key` cannot decrypt the old copy, so it is unknown whether the new keyring has all
            // of its secrets. Keep a backup of the old copy.
            Some(known) if known.open::<KeyringSecrets>(key).is_none() => {
                _ = self.archive(&fs::read(self.path())?)?
            }
            _ => {}
        }

        write_keyring_file(&self.path(), bytes)
    }

    /// Saves a keyring under a name that depends on its content, and returns the path.
    pub(crate) fn archive(&self, bytes: &[u8]) -> io::Result<PathBuf> {
        let path = self.directory.join(format!(
            "{}~{:.16}",
            self.bucket,
            blake3::hash(bytes).to_hex()
        ));
        fs::create_dir_all(&self.directory)?;
        write_keyring_file(&path, bytes).map(|()| path)
    }

    /// Archives the copy and removes the original. Returns the archive's path, or `None` if there
    /// is no copy.
    pub(crate) fn archive_and_remove(&self) -> io::Result<Option<PathBuf>> {
        if !self.path().try_exists()? {
            return Ok(None);
        }

        let _lock = self.lock()?;
        let archived = self.archive(&fs::read(self.path())?)?;
        fs::remove_file(self.path()).map(|()| Some(archived))
    }
}

fn write_keyring_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut out = OutFile::create_over_key(path)?;
    out.file().write_all(bytes).and_then(|()| out.publish())
}

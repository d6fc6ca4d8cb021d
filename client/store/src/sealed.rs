//! Sealed buckets: finds a bucket's keys, and changes its keyring.
//!
//! The cluster stores the keyring, but is not trusted with it. A reader keeps a copy of the last keyring that it has
//! opened, and then rejects an older one, one of another signer, and the claim that the bucket is not sealed.

use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use wmall_base::OutFile;
use wmall_chain_base::KeyFile;
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{Query, QueryReply, UserCommand};
use wmall_proto::{BucketName, ErrorCode, FileId, RpcError};

use crate::bucket_cache::Place;
use crate::error::ClientError;
use crate::get::Source;
use crate::seal::{Keyring, ReaderId, ReaderKey, SEGMENT, SealKeys};
use crate::store::{Client, ClientInner, unexpected};

/// Name of the reader key's file in an identity directory.
const READER_KEY: &str = "reader.key";
const MAX_READERS: usize = 128;
const MAX_KEYS: usize = 1024;

type Secrets = Vec<[u8; 32]>;

/// A change of a sealed bucket's keyring.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum KeyringChange {
    /// Lets these readers decrypt all objects, and write new ones.
    Add(Vec<ReaderId>),
    /// Removes these readers, if any, and seals new objects with a new key.
    Rotate(Vec<ReaderId>),
}

fn error(code: ErrorCode, reason: String, hint: impl Into<String>) -> RpcError {
    RpcError::new(code, reason).hint(hint)
}

fn unreadable(path: &Path, why: impl std::fmt::Display) -> RpcError {
    error(
        ErrorCode::Denied,
        format!("cannot read {}: {why}", path.display()),
        "restore the file from a backup",
    )
}

/// Reads a file of at most 1 MiB, if it exists.
fn read_optional(path: &Path) -> Result<Option<Vec<u8>>, RpcError> {
    let mut bytes = Vec::new();
    match std::fs::File::open(path).and_then(|file| io::copy(&mut io::Read::take(file, 1 << 20), &mut bytes))
    {
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(|_| Some(bytes)).map_err(|why| unreadable(path, why)),
    }
}

/// Returns the key that signs the keyrings that `key` owns.
fn signer(key: &ReaderKey) -> KeyFile {
    KeyFile::of_seed(blake3::derive_key("wmall 2026 keyring signer v1", &key.secret()))
}

fn parse(bytes: &[u8], bucket: &BucketName) -> Result<Keyring, RpcError> {
    Keyring::read(bytes, bucket.as_str()).ok_or_else(|| {
        let hint = format!("a reader can put its own copy back with `wmall seal restore {bucket}`");
        error(ErrorCode::Corrupt, format!("the keyring of bucket {bucket} is damaged"), hint)
    })
}

impl ReaderKey {
    /// Returns the [`Keyring::signer`] of the buckets that this key owns.
    pub fn owner_key(&self) -> wmall_rbft::PublicKey {
        signer(self).public()
    }

    /// Loads the key in an identity directory, if it has one.
    ///
    /// # Errors
    ///
    /// `Denied` if the file is unreadable or malformed.
    pub fn load(identity_dir: &Path) -> Result<Option<Self>, RpcError> {
        let path = identity_dir.join(READER_KEY);
        let malformed =
            || unreadable(&path, "it must have exactly one line that starts with AGE-SECRET-KEY-1");
        read_optional(&path)?
            .map(|text| Self::parse(&String::from_utf8_lossy(&text)).ok_or_else(malformed))
            .transpose()
    }

    /// Like [`Self::load`], and creates the key if there is none. Also returns the path of a new file.
    ///
    /// # Errors
    ///
    /// As [`Self::load`]. Also [`ClientError::Local`] if the file cannot be written.
    pub fn load_or_create(identity_dir: &Path) -> Result<(Self, Option<PathBuf>), ClientError> {
        if let Some(key) = Self::load(identity_dir)? {
            return Ok((key, None));
        }
        let (key, path) = (Self::generate(), identity_dir.join(READER_KEY));
        let part = path.with_extension(format!("{:x}", u64::from_le_bytes(wmall_base::random::bytes())));
        let write = || {
            let mut file = std::fs::File::options().write(true).create_new(true).mode(0o600).open(&part)?;
            file.write_all(key.to_text().as_bytes()).and_then(|()| file.sync_all())?;
            // Unlike a rename, a link cannot replace a key that another process has just created.
            std::fs::hard_link(&part, &path).and_then(|()| std::fs::File::open(identity_dir)?.sync_all())
        };
        let written = write();
        let _ = std::fs::remove_file(&part);
        match written {
            Ok(()) => Ok((key, Some(path))),
            Err(why) if why.kind() == ErrorKind::AlreadyExists && path.is_file() => {
                Self::load_or_create(identity_dir)
            }
            Err(source) => Err(ClientError::Local { what: "writing reader.key", source }),
        }
    }
}

impl ClientInner {
    /// Returns a bucket and its keyring.
    pub(crate) async fn read_bucket(&self, name: &BucketName) -> Result<(Bucket, Option<Vec<u8>>), RpcError> {
        let reply = match self.read(Query::Keyring(name.clone())).await {
            // An older release cannot decode the query, and has no sealed buckets.
            Err(error) if error.code == ErrorCode::BadRequest => self.read(Query::Bucket(name.clone())).await,
            reply => reply,
        };
        match reply? {
            QueryReply::Keyring(bucket, keyring) => Ok((bucket, keyring)),
            QueryReply::Bucket(bucket) => Ok((bucket, None)),
            _ => Err(unexpected()),
        }
    }

    /// Returns a bucket's pool and keys, which may be two seconds old.
    pub(crate) async fn place(&self, name: &BucketName) -> Result<Place, RpcError> {
        if let Some(place) = self.buckets.get(name) {
            return Ok(place);
        }
        let since = Instant::now();
        let (Bucket { pool, .. }, keyring) = self.read_bucket(name).await?;
        self.need_pool(pool).await?;
        let opened = self.open_keyring(name, keyring.as_deref()).transpose();
        let place =
            Place { pool, sealed: opened.map(|opened| opened.map(|(_, _, secrets)| SealKeys::new(secrets))) };
        self.buckets.add(name, place.clone(), since);
        Ok(place)
    }

    fn copy_path(&self, bucket: &BucketName) -> PathBuf {
        self.identity_dir.join("keyrings").join(bucket.as_str())
    }

    /// Checks the cluster's keyring against the local copy, decrypts it, and updates the copy.
    fn open_keyring(
        &self,
        bucket: &BucketName,
        stored: Option<&[u8]>,
    ) -> Result<Option<(ReaderKey, Keyring, Secrets)>, RpcError> {
        let (path, keyring) = (self.copy_path(bucket), stored.map(|bytes| parse(bytes, bucket)).transpose()?);
        let copy = read_optional(&path)?.map(|bytes| Keyring::read(&bytes, bucket.as_str()));
        let copy = copy
            .map(|copy| copy.ok_or_else(|| unreadable(&path, "it is not this bucket's keyring")))
            .transpose()?;
        let conflict = match (&copy, &keyring) {
            (Some(_), None) => Some("is no longer sealed"),
            (Some(copy), Some(keyring)) if copy.signer != keyring.signer => {
                Some("has a keyring of another owner")
            }
            (Some(copy), Some(keyring)) if copy.version > keyring.version => Some("has an outdated keyring"),
            _ => None,
        };
        if let Some(conflict) = conflict {
            let hint = format!(
                "put the keyring back with `wmall seal restore {bucket}`; if the bucket was removed on purpose, delete {}",
                path.display()
            );
            return Err(error(ErrorCode::Unsafe, format!("bucket {bucket} {conflict}"), hint));
        }
        let Some((keyring, stored)) = keyring.zip(stored) else { return Ok(None) };
        let opened = ReaderKey::load(&self.identity_dir)?.and_then(|key| Some((keyring.open(&key)?, key)));
        let (secrets, key) = opened.ok_or_else(|| {
            let hint = format!(
                "give the output of `wmall seal key` to the owner, who runs `wmall seal add {bucket} KEY`"
            );
            error(
                ErrorCode::Denied,
                format!("bucket {bucket} is sealed, and this client is not among its readers"),
                hint,
            )
        })?;
        if copy.as_ref() != Some(&keyring)
            && let Err(error) = self.keep_copy(bucket, stored)
        {
            tracing::warn!(%error, file = %path.display(), "cannot keep a copy of the bucket's keyring");
        }
        Ok(Some((key, keyring, secrets)))
    }

    fn keep_copy(&self, bucket: &BucketName, keyring: &[u8]) -> io::Result<()> {
        let path = self.copy_path(bucket);
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        let mut out = OutFile::create(&path)?;
        out.file().write_all(keyring).and_then(|()| out.publish())
    }

    pub(crate) fn forget_keyring(&self, bucket: &BucketName) -> Result<(), ClientError> {
        match std::fs::remove_file(self.copy_path(bucket)) {
            Err(source) if source.kind() != ErrorKind::NotFound => {
                Err(ClientError::Local { what: "removing the copy of the bucket's keyring", source })
            }
            _ => Ok(()),
        }
    }
}

impl Client {
    /// Returns the keys of a bucket, or `None` if it is not sealed.
    ///
    /// # Errors
    ///
    /// `Denied` if this client is not a reader. `Unsafe` if the keyring does not follow the one that it saw last.
    pub async fn seal_keys(&self, bucket: &BucketName) -> Result<Option<SealKeys>, ClientError> {
        Ok(self.inner.place(bucket).await?.keys()?)
    }

    /// Returns the one of `keys` that sealed a file, so that its id can be recomputed from its content.
    ///
    /// # Errors
    ///
    /// As [`Client::get`].
    pub async fn sealed_with(&self, keys: SealKeys, file: FileId) -> Result<SealKeys, ClientError> {
        let mut start = Vec::new();
        if keys.count() > 1 {
            self.get(&Source::File(file), Some(0..SEGMENT as u64)).await?.copy_to(&mut start, None).await?;
        }
        Ok(keys.only_that_of(&start).unwrap_or(keys))
    }

    /// Returns a bucket's keyring, or `None` if the bucket is not sealed.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `Corrupt` if the keyring is damaged.
    pub async fn keyring(&self, bucket: &BucketName) -> Result<Option<Keyring>, ClientError> {
        Ok(self.inner.read_bucket(bucket).await?.1.map(|bytes| parse(&bytes, bucket)).transpose()?)
    }

    /// Seals an empty bucket. `owner` must be this client's [reader key](ReaderKey::load_or_create). It becomes the
    /// first reader, and only it can change the keyring. Requires the `admin` scope.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the bucket is sealed, `NotEmpty` if it has objects, `Unsupported` below feature level 6.
    pub async fn seal_bucket(&self, bucket: &BucketName, owner: &ReaderKey) -> Result<(), ClientError> {
        if self.inner.read_bucket(bucket).await?.1.is_some() {
            let hint = format!("`wmall seal show {bucket}` lists its readers");
            return Err(
                error(ErrorCode::AlreadyExists, format!("bucket {bucket} is already sealed"), hint).into()
            );
        }
        // This fails if the client has a copy, whose keys a new keyring would lose.
        self.inner.open_keyring(bucket, None)?;
        let secrets: Secrets = vec![wmall_base::random::bytes()];
        let keyring = Keyring::write((bucket.as_str(), 1), vec![owner.id()], &secrets, &signer(owner))?;
        self.set_keyring(bucket, None, keyring).await
    }

    /// Changes the readers or the key of a sealed bucket. Other clients follow within two seconds. Requires the `admin`
    /// scope.
    ///
    /// # Errors
    ///
    /// `Denied` unless this client sealed the bucket. `NotFound` if the bucket is not sealed, or lacks a reader to remove.
    /// `OutOfBounds` beyond 128 readers or 1,024 keys.
    pub async fn change_keyring(
        &self,
        bucket: &BucketName,
        change: KeyringChange,
    ) -> Result<(), ClientError> {
        let show = format!("`wmall seal show {bucket}` lists the readers, the owner first");
        let stored = self.inner.read_bucket(bucket).await?.1;
        let (key, Keyring { version, mut readers, signer: owner, .. }, mut secrets) =
            self.inner.open_keyring(bucket, stored.as_deref())?.ok_or_else(|| {
                let hint = format!("`wmall seal init {bucket}` seals an empty bucket");
                error(ErrorCode::NotFound, format!("bucket {bucket} is not sealed"), hint)
            })?;
        if key.owner_key() != owner {
            return Err(error(
                ErrorCode::Denied,
                format!("only the owner of bucket {bucket} can change its keyring"),
                show,
            )
            .into());
        }
        match change {
            KeyringChange::Add(new) => {
                new.into_iter().for_each(|new| readers.extend((!readers.contains(&new)).then_some(new)))
            }
            KeyringChange::Rotate(removed) => {
                if removed.contains(&key.id()) {
                    return Err(
                        error(ErrorCode::BadRequest, "the owner cannot be removed".into(), show).into()
                    );
                }
                if let Some(unknown) = removed.iter().find(|reader| !readers.contains(reader)) {
                    return Err(error(ErrorCode::NotFound, format!("{unknown} is not a reader"), show).into());
                }
                readers.retain(|reader| !removed.contains(reader));
                secrets.push(wmall_base::random::bytes());
            }
        }
        if readers.len() > MAX_READERS || secrets.len() > MAX_KEYS {
            let reason = format!("a keyring has at most {MAX_READERS} readers and {MAX_KEYS} keys");
            return Err(error(ErrorCode::OutOfBounds, reason, "continue in a new bucket").into());
        }
        let keyring =
            Keyring::write((bucket.as_str(), version.saturating_add(1)), readers, &secrets, &signer(&key))?;
        self.set_keyring(bucket, stored.as_deref(), keyring).await
    }

    /// Stores this client's copy of a keyring in the cluster, after the metadata has lost it. Requires the `admin` scope.
    ///
    /// # Errors
    ///
    /// `NotFound` if there is no copy. `Unsafe` if the cluster's keyring is newer, or has another owner and objects.
    pub async fn restore_keyring(&self, bucket: &BucketName) -> Result<(), ClientError> {
        let path = self.inner.copy_path(bucket);
        let copy = read_optional(&path)?.ok_or_else(|| {
            let hint = "run this as a reader that has used the bucket, or restore the file from a backup";
            error(ErrorCode::NotFound, format!("there is no copy of the keyring at {}", path.display()), hint)
        })?;
        let (own, (Bucket { objects, trash, .. }, stored)) =
            (parse(&copy, bucket)?, self.inner.read_bucket(bucket).await?);
        let loses_keys = |theirs: Keyring| match theirs.signer == own.signer {
            true => theirs.version > own.version,
            false => objects > 0 || trash > 0,
        };
        if stored.as_deref().and_then(|bytes| Keyring::read(bytes, bucket.as_str())).is_some_and(loses_keys) {
            let reason = format!("bucket {bucket} has keys that this copy lacks, so nothing was changed");
            return Err(error(ErrorCode::Unsafe, reason, format!("see `wmall seal show {bucket}`")).into());
        }
        self.set_keyring(bucket, stored.as_deref(), copy).await
    }

    async fn set_keyring(
        &self,
        bucket: &BucketName,
        old: Option<&[u8]>,
        keyring: Vec<u8>,
    ) -> Result<(), ClientError> {
        let replaces = old.map(|old| blake3::hash(old).into());
        let set = self
            .administer(UserCommand::SetKeyring {
                bucket: bucket.clone(),
                replaces,
                keyring: keyring.clone(),
            })
            .await;
        self.inner.buckets.forget(bucket);
        set?;
        let kept = self.inner.keep_copy(bucket, &keyring);
        kept.map_err(|source| ClientError::Local {
            what: "the keyring was stored, but saving its local copy failed",
            source,
        })
    }
}

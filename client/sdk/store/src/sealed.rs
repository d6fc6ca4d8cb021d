//! Sealed buckets: finds a bucket's keys, and changes its keyring.
//!
//! The cluster stores the keyring, but is not trusted with it. A reader keeps a copy of the last
//! keyring that it has opened. It then rejects a keyring that is older, has another signer or lacks
//! a key, and rejects the claim that the bucket is not sealed.

use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use wmall_chain_base::KeyFile;
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::{Query, QueryReply, UserCommand};
use wmall_proto::{BucketName, ErrorCode, RpcError};

use crate::bucket_cache::BucketStorage;
use crate::error::ClientError;
use crate::keyring_copy::{
    KeyringCopy, KeyringSecrets, error_with_hint, keyring_conflict, read_file_if_exists,
    unreadable_file_error,
};
use crate::seal::{
    Keyring, ReaderId, ReaderKey, SealKeys, derive_bound_twin_key, derive_strict_keyring_marker,
};
use crate::store::{Client, ClientInner, unexpected_response};

/// Name of the reader key's file in an identity directory.
const READER_KEY_FILE: &str = "reader.key";
const MAX_READERS_PER_KEYRING: usize = 128;
const MAX_KEYS_PER_KEYRING: usize = 1024;

/// A change of a sealed bucket's keyring.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum KeyringChange {
    /// Lets these readers decrypt all objects, and write new ones.
    Add(Vec<ReaderId>),
    /// Removes these readers, if any, and seals new objects with a new key.
    Rotate(Vec<ReaderId>),
    /// Makes readers reject every object that is not bound to its name, including objects that
    /// release 0.2.0 writes later. This cannot be undone. [`Client::reencrypt`] binds an existing
    /// object.
    RequireBinding,
}

/// Derives the signing key for the keyrings that `key` owns.
fn keyring_signing_key(key: &ReaderKey) -> KeyFile {
    KeyFile::of_seed(blake3::derive_key(
        "wmall 2026 keyring signer v1",
        &key.secret(),
    ))
}

fn parse_keyring(bytes: &[u8], bucket: &BucketName) -> Result<Keyring, RpcError> {
    Keyring::read(bytes, bucket.as_str()).ok_or_else(|| {
        let hint = format!("a reader can put its own copy back with `wmall seal restore {bucket}`");
        error_with_hint(
            ErrorCode::Corrupt,
            format!("the keyring of bucket {bucket} is damaged"),
            hint,
        )
    })
}

impl ReaderKey {
    /// Returns the public signing key derived from this reader key. It is the [`Keyring::signer`]
    /// of each bucket that this reader owns.
    pub fn owner_key(&self) -> wmall_rbft::PublicKey {
        keyring_signing_key(self).public()
    }

    /// Loads the key in an identity directory, if it has one.
    ///
    /// # Errors
    ///
    /// `Denied` if the file is unreadable or malformed.
    pub fn load(identity_dir: &Path) -> Result<Option<Self>, RpcError> {
        let path = identity_dir.join(READER_KEY_FILE);
        let malformed = || {
            unreadable_file_error(
                &path,
                "it must have exactly one line that starts with AGE-SECRET-KEY-1",
            )
        };
        read_file_if_exists(&path)?
            .map(|text| Self::parse(&String::from_utf8_lossy(&text)).ok_or_else(malformed))
            .transpose()
    }

    /// Like [`Self::load`], but creates the key if there is none. Also returns the file's path if
    /// the key was created.
    ///
    /// # Errors
    ///
    /// As [`Self::load`]. Also [`ClientError::Local`] if the file cannot be written.
    pub fn load_or_create(identity_dir: &Path) -> Result<(Self, Option<PathBuf>), ClientError> {
        if let Some(key) = Self::load(identity_dir)? {
            return Ok((key, None));
        }

        let key = Self::generate();
        let path = identity_dir.join(READER_KEY_FILE);
        let temp_path = path.with_extension(format!(
            "{:x}",
            u64::from_le_bytes(wmall_base::random::bytes())
        ));

        let write = || {
            let mut file = std::fs::File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&temp_path)?;
            file.write_all(key.to_text().as_bytes())
                .and_then(|()| file.sync_all())?;
            // Unlike a rename, a link cannot replace a key that another process has just created.
            std::fs::hard_link(&temp_path, &path)
                .and_then(|()| std::fs::File::open(identity_dir)?.sync_all())
        };

        let written = write();
        let _ = std::fs::remove_file(&temp_path);
        match written {
            Ok(()) => Ok((key, Some(path))),
            Err(why) if why.kind() == ErrorKind::AlreadyExists && path.is_file() => {
                Self::load_or_create(identity_dir)
            }
            Err(source) => Err(ClientError::Local {
                what: "writing reader.key",
                source,
            }),
        }
    }
}

impl ClientInner {
    /// Returns a bucket and its keyring.
    pub(crate) async fn read_bucket(
        &self,
        name: &BucketName,
    ) -> Result<(Bucket, Option<Vec<u8>>), RpcError> {
        let reply = match self.read(Query::Keyring(name.clone())).await {
            // An older release cannot decode the query, and has no sealed buckets.
            Err(error) if error.code == ErrorCode::BadRequest => {
                self.read(Query::Bucket(name.clone())).await
            }
            reply => reply,
        };

        match reply? {
            QueryReply::Keyring(bucket, keyring) => Ok((bucket, keyring)),
            QueryReply::Bucket(bucket) => Ok((bucket, None)),
            _ => Err(unexpected_response()),
        }
    }

    /// Returns a bucket's pool and keys from the cache. They may be up to two seconds old.
    pub(crate) async fn bucket_storage(
        self: &Arc<Self>,
        name: &BucketName,
    ) -> Result<BucketStorage, RpcError> {
        let Some((storage, is_due)) = self.buckets.get(name) else {
            return Box::pin(self.fetch_bucket_storage(name)).await;
        };

        if is_due {
            let this = self.clone();
            let name = name.clone();
            wmall_tasks::spawn(async move {
                this.fetch_bucket_storage(&name)
                    .await
                    .inspect_err(|_| this.buckets.forget(&name))
            });
        }
        Ok(storage)
    }

    /// Reads a bucket's pool and keys from the leader, and caches them.
    pub(crate) async fn fetch_bucket_storage(
        &self,
        name: &BucketName,
    ) -> Result<BucketStorage, RpcError> {
        let since = Instant::now();
        // Read the local copy of the keyring before asking the cluster. Otherwise a concurrent call
        // could save a newer copy in between, and the cluster's response would be rejected as
        // outdated.
        let copy = self.keyring_copy(name).read();
        let (Bucket { pool, .. }, keyring) = self.read_bucket(name).await?;
        self.ensure_pool(pool).await?;

        let opened = copy
            .and_then(|copy| self.open_keyring(name, copy, keyring.as_deref()))
            .transpose();
        let storage = BucketStorage {
            pool,
            sealed: opened.map(|opened| opened.map(|(_, _, secrets)| SealKeys::new(secrets))),
        };

        self.buckets.add(name, storage.clone(), since);
        Ok(storage)
    }

    fn keyring_copy<'a>(&self, bucket: &'a BucketName) -> KeyringCopy<'a> {
        KeyringCopy::for_bucket(&self.identity_dir, bucket)
    }

    /// Checks the cluster's keyring against the local copy, decrypts it, and updates the copy.
    fn open_keyring(
        &self,
        bucket: &BucketName,
        copy: Option<Keyring>,
        stored: Option<&[u8]>,
    ) -> Result<Option<(ReaderKey, Keyring, KeyringSecrets)>, RpcError> {
        let keyring = stored
            .map(|bytes| parse_keyring(bytes, bucket))
            .transpose()?;
        let key = if keyring.is_some() {
            ReaderKey::load(&self.identity_dir)?
        } else {
            None
        };

        let conflict = match (&copy, &keyring) {
            (Some(_), None) => Some("is no longer sealed"),
            (Some(copy), Some(keyring)) => keyring_conflict(copy, keyring, key.as_ref()),
            (None, _) => None,
        };
        if let Some(conflict) = conflict {
            let hint = format!(
                "after a restore of the metadata, run `wmall seal restore {bucket}`; if the bucket was replaced on \
                 purpose, run `wmall seal accept {bucket}`"
            );
            return Err(error_with_hint(
                ErrorCode::Unsafe,
                format!("bucket {bucket} {conflict}"),
                hint,
            ));
        }

        let Some((keyring, stored)) = keyring.zip(stored) else {
            return Ok(None);
        };
        let opened = key.and_then(|key| Some((keyring.open(&key)?, key)));
        let (secrets, key) = opened.ok_or_else(|| {
            let hint = format!(
                "give the output of `wmall seal key` to the owner, who runs `wmall seal add {bucket} KEY`"
            );
            error_with_hint(
                ErrorCode::Denied,
                format!("bucket {bucket} is sealed, and this client is not among its readers"),
                hint,
            )
        })?;

        if copy.as_ref() != Some(&keyring)
            && let Err(error) = self.keyring_copy(bucket).update(stored, &key)
        {
            tracing::warn!(%error, %bucket, "cannot keep a copy of the bucket's keyring");
        }
        Ok(Some((key, keyring, secrets)))
    }
}

impl Client {
    /// Returns the keys of a bucket, or `None` if it is not sealed.
    ///
    /// # Errors
    ///
    /// `Denied` if this client is not a reader. `Unsafe` if the keyring is not a successor of the
    /// last keyring that this client saw.
    pub async fn seal_keys(&self, bucket: &BucketName) -> Result<Option<SealKeys>, ClientError> {
        Ok(self.inner.bucket_storage(bucket).await?.keys()?)
    }

    /// Renames this client's copy of a keyring, so that the client trusts the next keyring that it sees. Returns the
    /// new path, if there was a copy.
    ///
    /// # Errors
    ///
    /// [`ClientError::Local`] if the copy cannot be renamed.
    pub fn set_keyring_aside(&self, bucket: &BucketName) -> Result<Option<PathBuf>, ClientError> {
        self.inner.buckets.forget(bucket);
        self.inner
            .keyring_copy(bucket)
            .archive_and_remove()
            .map_err(|source| ClientError::Local {
                what: "setting the keyring's copy aside",
                source,
            })
    }

    /// Generates the secrets for a new bucket key: a random secret, preceded by the key that
    /// `derive_bound_twin_key` derives from it. The derived key is left out if the cluster cannot store the
    /// attribute that binds an object to its name.
    async fn generate_bucket_key_secrets(&self) -> Result<KeyringSecrets, ClientError> {
        let secret = wmall_base::random::bytes();
        Ok(if self.supports_attributes().await? {
            vec![derive_bound_twin_key(&secret), secret]
        } else {
            vec![secret]
        })
    }

    /// Returns a bucket's keyring, or `None` if the bucket is not sealed.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, `Corrupt` if the keyring is damaged.
    pub async fn keyring(&self, bucket: &BucketName) -> Result<Option<Keyring>, ClientError> {
        Ok(self
            .inner
            .read_bucket(bucket)
            .await?
            .1
            .map(|bytes| parse_keyring(&bytes, bucket))
            .transpose()?)
    }

    /// Seals an empty bucket. `owner` must be this client's [reader
    /// key](ReaderKey::load_or_create). The owner becomes the first reader, and only the owner can
    /// change the keyring. Requires the `admin` scope.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the bucket is sealed, `NotEmpty` if it has objects, `Unsupported` below feature level 6.
    pub async fn seal_bucket(
        &self,
        bucket: &BucketName,
        owner: &ReaderKey,
    ) -> Result<(), ClientError> {
        if self.inner.read_bucket(bucket).await?.1.is_some() {
            let hint = format!("`wmall seal show {bucket}` lists its readers");
            return Err(error_with_hint(
                ErrorCode::AlreadyExists,
                format!("bucket {bucket} is already sealed"),
                hint,
            )
            .into());
        }

        // Fail if this client has a copy of an earlier keyring, because a new keyring would lose
        // its keys.
        self.inner
            .open_keyring(bucket, self.inner.keyring_copy(bucket).read()?, None)?;

        let secrets = self.generate_bucket_key_secrets().await?;
        let keyring = Keyring::write(
            (bucket.as_str(), 1),
            vec![owner.id()],
            &secrets,
            &keyring_signing_key(owner),
        )?;
        self.set_keyring(bucket, None, keyring, owner).await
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
        let show_hint = format!("`wmall seal show {bucket}` lists the readers, the owner first");
        let copy = self.inner.keyring_copy(bucket).read()?;
        let stored = self.inner.read_bucket(bucket).await?.1;
        let (
            key,
            Keyring {
                version,
                mut readers,
                signer: owner,
                ..
            },
            mut secrets,
        ) = self
            .inner
            .open_keyring(bucket, copy, stored.as_deref())?
            .ok_or_else(|| {
                let hint = format!("`wmall seal init {bucket}` seals an empty bucket");
                error_with_hint(
                    ErrorCode::NotFound,
                    format!("bucket {bucket} is not sealed"),
                    hint,
                )
            })?;

        if key.owner_key() != owner {
            return Err(error_with_hint(
                ErrorCode::Denied,
                format!("only the owner of bucket {bucket} can change its keyring"),
                show_hint,
            )
            .into());
        }

        match change {
            KeyringChange::Add(new) => new
                .into_iter()
                .for_each(|new| readers.extend((!readers.contains(&new)).then_some(new))),
            KeyringChange::Rotate(removed) => {
                if removed.contains(&key.id()) {
                    return Err(error_with_hint(
                        ErrorCode::BadRequest,
                        "the owner cannot be removed".into(),
                        show_hint,
                    )
                    .into());
                }
                if let Some(unknown) = removed.iter().find(|reader| !readers.contains(reader)) {
                    return Err(error_with_hint(
                        ErrorCode::NotFound,
                        format!("{unknown} is not a reader"),
                        show_hint,
                    )
                    .into());
                }

                readers.retain(|reader| !removed.contains(reader));
                secrets.extend(self.generate_bucket_key_secrets().await?);
            }
            KeyringChange::RequireBinding if !SealKeys::new(secrets.clone()).binds() => {
                let reason =
                    format!("the key of bucket {bucket} does not bind objects to their names");
                return Err(error_with_hint(
                    ErrorCode::Unsupported,
                    reason,
                    format!("run `wmall seal reencrypt {bucket}`"),
                )
                .into());
            }
            KeyringChange::RequireBinding => {
                // Append the pair of entries that marks the keyring as strict, so that readers
                // reject objects that are not bound to their names. Writers encrypt with the last
                // entries in the list, so append the current secret and its derived key again after
                // the marker.
                let anchor = wmall_base::random::bytes();
                let current = secrets[secrets.len() - 2..].to_vec();
                secrets.extend(
                    [anchor, derive_strict_keyring_marker(&anchor)]
                        .into_iter()
                        .chain(current),
                );
            }
        }

        if readers.len() > MAX_READERS_PER_KEYRING || secrets.len() > MAX_KEYS_PER_KEYRING {
            let reason = format!(
                "a keyring has at most {MAX_READERS_PER_KEYRING} readers and {MAX_KEYS_PER_KEYRING} keys"
            );
            return Err(error_with_hint(
                ErrorCode::OutOfBounds,
                reason,
                "continue in a new bucket",
            )
            .into());
        }

        let keyring = Keyring::write(
            (bucket.as_str(), version.saturating_add(1)),
            readers,
            &secrets,
            &keyring_signing_key(&key),
        )?;
        self.set_keyring(bucket, stored.as_deref(), keyring, &key)
            .await
    }

    /// Stores this client's copy of a keyring in the cluster, after the metadata has lost it. Requires the `admin` scope.
    ///
    /// # Errors
    ///
    /// As [`Client::restore_keyring_from`].
    pub async fn restore_keyring(&self, bucket: &BucketName) -> Result<(), ClientError> {
        self.restore_keyring_from(bucket, &self.inner.keyring_copy(bucket).path())
            .await
    }

    /// Like [`Client::restore_keyring`], but reads any reader's copy from `path`.
    ///
    /// If the copy and the cluster's keyring have diverged, and this client owns both, they are
    /// merged. The result has the keys of both plus a new key, and only the readers that both list.
    ///
    /// # Errors
    ///
    /// `NotFound` if there is no copy. `Unsafe` if a key could be lost.
    pub async fn restore_keyring_from(
        &self,
        bucket: &BucketName,
        path: &Path,
    ) -> Result<(), ClientError> {
        let bytes = read_file_if_exists(path)?.ok_or_else(|| {
            let hint =
                "run this as a reader that has used the bucket, or restore the file from a backup";
            error_with_hint(
                ErrorCode::NotFound,
                format!("there is no copy of the keyring at {}", path.display()),
                hint,
            )
        })?;

        let unusable = || {
            unreadable_file_error(
                path,
                "it is not a keyring of this bucket that this client's reader.key opens",
            )
        };
        let own = Keyring::read(&bytes, bucket.as_str()).ok_or_else(unusable)?;
        let key = ReaderKey::load(&self.inner.identity_dir)?.ok_or_else(unusable)?;
        let own_secrets: KeyringSecrets = own.open(&key).ok_or_else(unusable)?;

        let Some(stored) = self.inner.read_bucket(bucket).await?.1 else {
            return self.set_keyring(bucket, None, bytes, &key).await;
        };
        let Some(theirs) = Keyring::read(&stored, bucket.as_str()) else {
            let archived = self.inner.keyring_copy(bucket).archive(&stored);
            archived.map_err(|source| ClientError::Local {
                what: "saving the damaged keyring",
                source,
            })?;
            return self.set_keyring(bucket, Some(&stored), bytes, &key).await;
        };

        let next = match theirs.open::<KeyringSecrets>(&key) {
            Some(_) if keyring_conflict(&own, &theirs, Some(&key)).is_none() => stored.clone(),
            Some(_) if keyring_conflict(&theirs, &own, Some(&key)).is_none() => bytes,
            Some(mut secrets) if [own.signer, theirs.signer] == [key.owner_key(); 2] => {
                let common = secrets
                    .iter()
                    .zip(&own_secrets)
                    .take_while(|(theirs, own)| theirs == own)
                    .count();
                secrets.extend(&own_secrets[common..]);
                secrets.extend(self.generate_bucket_key_secrets().await?);

                let version = own.version.max(theirs.version).saturating_add(1);
                let readers = theirs
                    .readers
                    .into_iter()
                    .filter(|reader| own.readers.contains(reader))
                    .collect();
                Keyring::write(
                    (bucket.as_str(), version),
                    readers,
                    &secrets,
                    &keyring_signing_key(&key),
                )?
            }
            _ => {
                let reason = format!(
                    "bucket {bucket} may have keys that this copy lacks, so nothing was changed"
                );
                let hint = format!(
                    "if the bucket was replaced on purpose, run `wmall seal accept {bucket}`; otherwise give {} to \
                     the owner for `wmall seal restore {bucket} --from FILE`",
                    path.display()
                );
                return Err(error_with_hint(ErrorCode::Unsafe, reason, hint).into());
            }
        };

        self.set_keyring(bucket, Some(&stored), next, &key).await
    }

    async fn set_keyring(
        &self,
        bucket: &BucketName,
        old: Option<&[u8]>,
        keyring: Vec<u8>,
        key: &ReaderKey,
    ) -> Result<(), ClientError> {
        let replaces = old.map(|old| blake3::hash(old).into());
        let set = self
            .run_admin_command(UserCommand::SetKeyring {
                bucket: bucket.clone(),
                replaces,
                keyring: keyring.clone(),
            })
            .await;
        // Invalidate the cache even after an error, because the command may have taken effect.
        self.inner.buckets.forget(bucket);
        set?;

        let saved = self.inner.keyring_copy(bucket).update(&keyring, key);
        saved.map_err(|source| ClientError::Local {
            what: "the keyring was stored, but saving its local copy failed",
            source,
        })
    }
}

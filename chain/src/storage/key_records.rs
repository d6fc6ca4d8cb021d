//! Tracks the channel key records that this validator can decrypt, and keeps a durable copy of
//! each.
//!
//! A record is a [`Keyring`] whose version is an epoch and whose readers are that epoch's
//! validators. It contains that epoch's key and the earlier keys that its signer knows. A new
//! member can therefore read the history, and a former member cannot read anything new.
//!
//! Anyone can encrypt to a validator's public key, but a token cannot decrypt. A validator with a token therefore has a
//! reader key of its own, and **announces** it in a keyring without secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Error};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_chain_api::KeyFile;
use wmall_client_store::{Keyring, ReaderId, ReaderKey, SealKeys};
use wmall_proto::FileId;
use wmall_rbft::{ChainId, Epoch, PublicKey};
use wmall_runtime::folder::write_durably;

use super::file_id::file_id;

/// Number of known files above which files that cannot be decrypted are no longer remembered. A
/// hostile channel member could write any number of them to the store.
const MAX_RECORDS: usize = 100_000;

/// Encryption keys, each with the epoch that it encrypts.
pub(crate) type EpochSecrets = Vec<(Epoch, [u8; 32])>;

#[derive(Clone)]
pub(crate) struct KeyRecord {
    pub(crate) epoch: Epoch,
    pub(crate) signer: PublicKey,
    pub(crate) readers: Vec<ReaderId>,
    pub(crate) secrets: EpochSecrets,
}

pub(crate) struct KeyRecords {
    directory: PathBuf,
    /// The subject that key records must carry. It identifies the chain, so that a record is valid
    /// for only one chain.
    subject: String,
    key: KeyFile,
    /// The key record in each file seen so far, or `None` for a file that this validator cannot
    /// decrypt.
    known: Mutex<BTreeMap<FileId, Option<KeyRecord>>>,
    /// The signer of each record that this validator cannot decrypt.
    unreadable: Mutex<BTreeMap<FileId, PublicKey>>,
    /// The reader key that each validator has announced.
    announced: Mutex<BTreeMap<PublicKey, ReaderId>>,
}

impl KeyRecords {
    /// Loads the local copies of key records from a validator's data directory.
    pub(crate) fn open(data_dir: &Path, chain: &ChainId, key: &KeyFile) -> io::Result<Self> {
        let subject = format!("channel {}", wmall_chain_api::Hex::from(chain.0));
        let this = Self {
            directory: data_dir.join("keys"),
            subject,
            key: key.clone(),
            known: Mutex::default(),
            unreadable: Mutex::default(),
            announced: Mutex::default(),
        };

        std::fs::create_dir_all(&this.directory)?;
        for entry in std::fs::read_dir(&this.directory)? {
            let path = entry?.path();
            let bytes = std::fs::read(&path)?;
            let file = file_id(&bytes[..])?;
            // A crash can leave a temporary file. A copy from before the key moved to a token cannot be decrypted, and
            // counts as unseen.
            if path.ends_with(file.to_string())
                && let Some(record) = this.parse(&bytes)
            {
                this.lock_known_records().insert(file, Some(record));
            }
        }

        Ok(this)
    }

    fn lock_known_records(&self) -> MutexGuard<'_, BTreeMap<FileId, Option<KeyRecord>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn parse(&self, bytes: &[u8]) -> Option<KeyRecord> {
        let keyring = Keyring::read(bytes, &self.subject)?;
        let secrets = keyring.open(&ReaderKey::of_validator(&self.key))?;
        Some(KeyRecord {
            epoch: Epoch(keyring.version),
            signer: keyring.signer,
            readers: keyring.readers,
            secrets,
        })
    }

    pub(crate) fn own_key(&self) -> PublicKey {
        self.key.public()
    }

    fn lock_announced(&self) -> MutexGuard<'_, BTreeMap<PublicKey, ReaderId>> {
        self.announced
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_unreadable(&self) -> MutexGuard<'_, BTreeMap<FileId, PublicKey>> {
        self.unreadable
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn signer_of_unreadable(&self, file: &FileId) -> Option<PublicKey> {
        self.lock_unreadable().get(file).copied()
    }

    fn announcement_subject(&self) -> String {
        format!("reader of {}", self.subject)
    }

    pub(crate) fn announced_reader(&self, validator: &PublicKey) -> Option<ReaderId> {
        self.lock_announced().get(validator).copied()
    }

    /// Whether this validator can read only the records that were written after its announcement.
    pub(crate) fn has_own_reader_key(&self) -> bool {
        Some(ReaderKey::of_validator(&self.key).id()) != ReaderId::of_validator(&self.own_key())
    }

    /// Returns this validator's announcement, if it needs one and none has been seen.
    pub(crate) fn missing_announcement(&self) -> io::Result<Option<Vec<u8>>> {
        if !self.has_own_reader_key() || self.announced_reader(&self.own_key()).is_some() {
            return Ok(None);
        }

        let readers = vec![ReaderKey::of_validator(&self.key).id()];
        let written = Keyring::write((&self.announcement_subject(), 0), readers, &(), &self.key);
        written.map(Some).map_err(Error::other)
    }

    pub(crate) fn has_seen_file(&self, file: &FileId) -> bool {
        self.lock_known_records().contains_key(file)
    }

    /// Marks a file from the store as seen, and keeps a copy if it is a record that this validator
    /// can decrypt.
    pub(crate) fn add(&self, file: FileId, bytes: &[u8]) -> io::Result<()> {
        if let Some(announcement) = Keyring::read(bytes, &self.announcement_subject())
            && let [reader] = announcement.readers[..]
            && self.lock_announced().len() < MAX_RECORDS
        {
            self.lock_announced()
                .entry(announcement.signer)
                .or_insert(reader);
        }

        // Ignore a file whose id in the store differs from the id computed here, which means that
        // it was stored with another chunk size. A local copy could not be uploaded again under the
        // same id.
        let record = if file_id(bytes)? == file {
            self.parse(bytes)
        } else {
            None
        };

        // The lock also prevents two tasks from writing the same copy concurrently.
        let mut known = self.lock_known_records();
        if record.is_some() {
            write_durably(&self.directory, &file.to_string(), bytes, 0o600)?;
        }
        if record.is_none()
            && known.len() < MAX_RECORDS
            && let Some(keyring) = Keyring::read(bytes, &self.subject)
        {
            self.lock_unreadable().insert(file, keyring.signer);
        }
        if record.is_some() || known.len() < MAX_RECORDS {
            known.insert(file, record);
        }
        Ok(())
    }

    pub(crate) fn get(&self, file: &FileId) -> Option<KeyRecord> {
        self.lock_known_records().get(file).cloned()?
    }

    /// Returns the file id and the epoch of each key record that this validator has copied to its
    /// data directory.
    pub(crate) fn list_local_copies(&self) -> Vec<(FileId, Epoch)> {
        self.lock_known_records()
            .iter()
            .filter_map(|(file, record)| Some((*file, record.as_ref()?.epoch)))
            .collect()
    }

    pub(crate) fn read_local_copy(&self, file: &FileId) -> io::Result<Vec<u8>> {
        std::fs::read(self.directory.join(file.to_string()))
    }

    /// Returns the decryption keys from all key records, whoever signed them. This is safe because
    /// a successful decryption does not make content trusted: it is still verified against
    /// certificates.
    pub(crate) fn all_keys(&self) -> SealKeys {
        let known = self.lock_known_records();
        let secrets = known
            .values()
            .flatten()
            .flat_map(|record| &record.secrets)
            .map(|(_, secret)| *secret);
        SealKeys::new(BTreeSet::from_iter(secrets))
    }

    /// Whether any record contains the key of epoch 0, so that the history can be read from the
    /// start.
    pub(crate) fn has_first_epoch_key(&self) -> bool {
        self.lock_known_records()
            .values()
            .flatten()
            .flat_map(|record| &record.secrets)
            .any(|(epoch, _)| epoch.0 == 0)
    }

    /// Returns a new encoded record for `epoch`, which gives `secrets` to `members`.
    pub(crate) fn create_encoded_record(
        &self,
        epoch: Epoch,
        members: &[PublicKey],
        secrets: &EpochSecrets,
    ) -> io::Result<Vec<u8>> {
        let reader_of = |member| {
            self.announced_reader(member)
                .or_else(|| ReaderId::of_validator(member))
        };
        let readers = members.iter().filter_map(reader_of).collect();
        Keyring::write((&self.subject, epoch.0), readers, secrets, &self.key).map_err(Error::other)
    }
}

//! Agrees on the keys of a channel's archive, through the store.
//!
//! Each epoch has its own key, so the key changes whenever a member leaves. The first validator to need it writes a
//! record to the first free name `keys/EPOCH-SLOT`, which retention then protects. Every validator seals with the first
//! record that a member has signed, so all of them derive the same files.

use std::collections::{BTreeMap, BTreeSet};

use wmall_archive::CHUNK_SIZE;
use wmall_client::{Client, PutOptions, SealKeys, Source};
use wmall_ledger::{Genesis, decode};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName};
use wmall_rbft::{Epoch, PublicKey, Sequence};

use super::calls::within;
use super::error::ArchiveError;
use crate::storage::key_records::{KeyRecords, Secrets};
use crate::storage::ledger::Ledger;

const PREFIX: &str = "keys/";
const MAX_RECORD_BYTES: u64 = 1 << 20;
const MAX_PAGES: usize = 100;

/// The records in the store, by epoch and slot.
type Listed = BTreeMap<(Epoch, u32), FileId>;

fn object((epoch, slot): (Epoch, u32)) -> String {
    format!("{PREFIX}{:020}-{slot:010}", epoch.0)
}

fn place_of(name: &str) -> Option<(Epoch, u32)> {
    let (epoch, slot) = name.strip_prefix(PREFIX)?.split_once('-')?;
    Some((Epoch(epoch.parse().ok()?), slot.parse().ok()?)).filter(|place| object(*place) == name)
}

/// The validators of each epoch that has begun here, with the last block of each epoch but the newest.
struct Epochs {
    members: Vec<Vec<PublicKey>>,
    ends: Vec<Sequence>,
}

impl Epochs {
    fn of(ledger: &Ledger) -> Result<Self, ArchiveError> {
        let genesis: Genesis = decode(&ledger.genesis).map_err(std::io::Error::other)?;
        let ended = ledger.state().ends()?.into_iter().filter(|end| end.is_last_of_its_epoch());
        let (ends, later): (_, Vec<_>) = ended.filter_map(|end| end.checkpoint.next).unzip();
        let first = genesis.validators.iter().map(|validator| validator.key).collect();
        Ok(Self { members: [vec![first], later].concat(), ends })
    }

    fn members(&self, epoch: Epoch) -> &[PublicKey] {
        self.members.get(epoch.0 as usize).map_or(&[], Vec::as_slice)
    }
}

/// A channel's key records in the store.
pub(super) struct Keys<'a> {
    pub(super) store: &'a Client,
    pub(super) bucket: &'a BucketName,
    pub(super) records: &'a KeyRecords,
}

impl Keys<'_> {
    /// Lists the records, and reads the new ones.
    async fn list(&self) -> Result<Listed, ArchiveError> {
        let (mut listed, mut after) = (Listed::new(), None);
        for _ in 0..MAX_PAGES {
            let (page, more) =
                within(self.store.list(self.bucket.clone(), PREFIX.into(), after, 1000)).await?;
            after = page.last().map(|entry| entry.name.clone());
            for entry in page {
                let (Some(place), file) = (place_of(entry.name.as_str()), entry.record.file) else {
                    continue;
                };
                if entry.record.size <= MAX_RECORD_BYTES && !self.records.has_seen(&file) {
                    self.records
                        .add(file, &within(self.store.read(&Source::File(file), MAX_RECORD_BYTES)).await?)?;
                }
                listed.insert(place, file);
            }
            if !more {
                break;
            }
        }
        Ok(listed)
    }

    /// Stores a record in its epoch's first free slot, unless another validator takes that slot first.
    async fn put(&self, listed: &Listed, epoch: Epoch, bytes: &[u8]) -> Result<(), ArchiveError> {
        let slot = (0..u32::MAX).find(|slot| !listed.contains_key(&(epoch, *slot))).unwrap_or_default();
        let object = Some((self.bucket.clone(), ObjectName::new(object((epoch, slot)))?));
        let options = PutOptions {
            object,
            chunk_size: Some(CHUNK_SIZE),
            condition: Condition::Absent,
            ..PutOptions::default()
        };
        match within(self.store.put(&mut &*bytes, &options)).await {
            Err(ArchiveError::Store(error)) if error.code() == ErrorCode::PreconditionFailed => Ok(()),
            put => put.map(drop),
        }
    }

    /// Returns all keys that this validator can get, for decrypting.
    pub(super) async fn all(&self) -> Result<SealKeys, ArchiveError> {
        self.list().await?;
        Some(self.records.all_keys()).filter(|keys| keys.count() > 0).ok_or(ArchiveError::NoKey(None))
    }

    /// Returns the keys from the records that a member has signed, the preferred one of each epoch first.
    fn trusted(&self, listed: &Listed, epochs: &Epochs) -> Secrets {
        let (mut seen, mut secrets) = (BTreeSet::new(), Secrets::new());
        for ((epoch, _), file) in listed {
            let record = self.records.get(file).filter(|record| record.epoch == *epoch);
            let record = record.filter(|record| epochs.members(*epoch).contains(&record.signer));
            // A member that is about to leave must not choose the key of a later epoch.
            let own = record.into_iter().flat_map(|record| record.secrets).filter(|(of, _)| of <= epoch);
            secrets.extend(own.filter(|secret| seen.insert(*secret)));
        }
        secrets
    }

    /// Returns the key that seals a file whose last block is `height`, once the store has its record.
    pub(super) async fn sealing(&self, ledger: &Ledger, height: Sequence) -> Result<SealKeys, ArchiveError> {
        let (epochs, mut listed) = (Epochs::of(ledger)?, self.list().await?);
        // A restore of the store's metadata loses records, and files that can be salvaged still need them.
        for (file, epoch) in self.records.copies() {
            if !listed.values().any(|stored| *stored == file) {
                self.put(&listed, epoch, &self.records.read_copy(&file)?).await?;
                listed = self.list().await?;
            }
        }
        let (wanted, own) =
            (Epoch(epochs.ends.partition_point(|end| *end < height) as u64), self.records.own_key());
        let mut known = self.trusted(&listed, &epochs);
        for epoch in (0..=wanted.0).map(Epoch) {
            let (members, before) = (epochs.members(epoch), epochs.members(Epoch(epoch.0.saturating_sub(1))));
            // Only a member of the epoch before has the earlier keys to pass on.
            let may_create = members.contains(&own)
                && (before.contains(&own) || !members.iter().any(|key| before.contains(key)));
            if may_create && !known.iter().any(|(of, _)| *of >= epoch) {
                self.put(&listed, epoch, &self.records.create(epoch, members, known)?).await?;
                listed = self.list().await?;
                known = self.trusted(&listed, &epochs);
                // The next record must pass this epoch's key on.
                known.iter().find(|(of, _)| *of == epoch).ok_or(ArchiveError::NoKey(Some(epoch)))?;
            }
        }
        let (_, secret) =
            known.iter().find(|(of, _)| *of == wanted).ok_or(ArchiveError::NoKey(Some(wanted)))?;
        Ok(SealKeys::new([*secret]))
    }
}

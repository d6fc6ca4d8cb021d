//! Agrees on the keys of a channel's archive, through the store.
//!
//! Each epoch has its own key, so the key changes whenever a member leaves. The first validator to
//! need the key writes a record to the first free name `keys/EPOCH-SLOT`, which retention then
//! protects. Every validator encrypts with the key in the first record that a member has signed, so
//! all validators derive the same files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use wmall_archive::CHUNK_SIZE;
use wmall_client_store::{Client, Download, PutOptions, SealKeys, Source};
use wmall_ledger::{Genesis, decode};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName};
use wmall_rbft::{Epoch, PublicKey, Sequence};

use super::calls::with_store_timeout;
use super::error::ArchiveError;
use crate::storage::key_records::KeyRecords;
use crate::storage::ledger::Ledger;

const KEY_RECORD_PREFIX: &str = "keys/";
/// Announcements of reader keys are named by their content, so nobody can take another validator's name.
const ANNOUNCEMENT_PREFIX: &str = "keys/reader-";
const MAX_RECORD_BYTES: u64 = 1 << 20;
/// Maximum number of one epoch's keys that are copied into later key records. Without a limit, a
/// hostile validator could publish so many keys that those records become too large.
const MAX_KEYS_PER_EPOCH: usize = 4;

/// Identifies a key record by its epoch and by its slot, which is its number among that epoch's
/// records.
type KeyRecordSlot = (Epoch, u32);
type KeysByEpoch = BTreeMap<Epoch, Vec<[u8; 32]>>;

/// The key records that one listing found in the store.
#[derive(Default)]
struct KeyRecordListing {
    files: BTreeMap<KeyRecordSlot, FileId>,
    /// The records that could not be downloaded during this listing.
    unread: BTreeSet<KeyRecordSlot>,
}

fn slot_range_of_epoch(epoch: Epoch) -> RangeInclusive<KeyRecordSlot> {
    (epoch, 0)..=(epoch, u32::MAX)
}

/// Whether another key record must be written for `epoch`. `known` holds all known keys, and
/// `passed` holds the keys in that epoch's existing records.
///
/// A record is needed if no key is known for the epoch, or if its records omit a known key of an
/// earlier epoch.
fn needs_key_record(epoch: Epoch, passed: &KeysByEpoch, known: &KeysByEpoch) -> bool {
    let lacks = |(key_epoch, keys): (&Epoch, &Vec<[u8; 32]>)| {
        let has = passed.get(key_epoch).map_or(&[][..], Vec::as_slice);
        has.len() < MAX_KEYS_PER_EPOCH && keys.iter().any(|key| !has.contains(key))
    };
    !known.contains_key(&epoch) || known.range(..epoch).any(lacks)
}

fn object_name((epoch, slot): KeyRecordSlot) -> String {
    format!("{KEY_RECORD_PREFIX}{:020}-{slot:010}", epoch.0)
}

fn parse_object_name(name: &str) -> Option<KeyRecordSlot> {
    let (epoch, slot) = name.strip_prefix(KEY_RECORD_PREFIX)?.split_once('-')?;
    Some((Epoch(epoch.parse().ok()?), slot.parse().ok()?))
        .filter(|place| object_name(*place) == name)
}

/// The validators of each epoch in the local history, with the last block of every epoch except the
/// newest.
struct EpochMembership {
    members: Vec<Vec<PublicKey>>,
    ends: Vec<Sequence>,
}

impl EpochMembership {
    fn of(ledger: &Ledger) -> Result<Self, ArchiveError> {
        let genesis: Genesis = decode(&ledger.genesis).map_err(std::io::Error::other)?;
        let ended = ledger
            .state()
            .epoch_end_checkpoints()?
            .into_iter()
            .filter(|end| end.is_last_of_its_epoch());
        let (ends, later): (_, Vec<_>) = ended.filter_map(|end| end.checkpoint.next).unzip();

        let first = genesis
            .validators
            .iter()
            .map(|validator| validator.key)
            .collect();
        Ok(Self {
            members: [vec![first], later].concat(),
            ends,
        })
    }

    fn members(&self, epoch: Epoch) -> &[PublicKey] {
        self.members
            .get(epoch.0 as usize)
            .map_or(&[], Vec::as_slice)
    }
}

/// A channel's key records in the store.
pub(super) struct ChannelKeys<'a> {
    pub(super) store: &'a Client,
    pub(super) bucket: &'a BucketName,
    pub(super) records: &'a KeyRecords,
}

impl ChannelKeys<'_> {
    /// Lists the key records in the store, and downloads those that this validator has not seen
    /// before.
    async fn list_key_records(&self) -> Result<KeyRecordListing, ArchiveError> {
        let mut listed = KeyRecordListing::default();
        let mut after = None;
        loop {
            let (page, more) = with_store_timeout(self.store.list(
                self.bucket.clone(),
                KEY_RECORD_PREFIX.into(),
                after,
                1000,
            ))
            .await?;
            after = page.last().map(|entry| entry.name.clone());

            for entry in page {
                let file = entry.record.file;
                let place = parse_object_name(entry.name.as_str());
                if place.is_none() && !entry.name.as_str().starts_with(ANNOUNCEMENT_PREFIX) {
                    continue;
                }

                if entry.record.size <= MAX_RECORD_BYTES && !self.records.has_seen_file(&file) {
                    match with_store_timeout(self.store.read(&Source::File(file), MAX_RECORD_BYTES))
                        .await
                    {
                        Ok(bytes) => self.records.add(file, &bytes)?,
                        Err(error) => {
                            tracing::warn!(%error, record = %entry.name, "cannot read a key record of the channel");
                            listed.unread.extend(place);
                        }
                    }
                }
                listed.files.extend(place.map(|place| (place, file)));
            }

            if !more {
                return Ok(listed);
            }
        }
    }

    /// Stores a record in its epoch's first free slot, unless another validator takes that slot first.
    async fn put_key_record(
        &self,
        listed: &KeyRecordListing,
        epoch: Epoch,
        bytes: &[u8],
    ) -> Result<(), ArchiveError> {
        let slot = (0..u32::MAX)
            .find(|slot| !listed.files.contains_key(&(epoch, *slot)))
            .unwrap_or_default();
        self.put_unless_taken(object_name((epoch, slot)), bytes)
            .await
    }

    async fn put_unless_taken(&self, name: String, bytes: &[u8]) -> Result<(), ArchiveError> {
        let object = Some((self.bucket.clone(), ObjectName::new(name)?));
        let options = PutOptions {
            object,
            chunk_size: Some(CHUNK_SIZE),
            condition: Condition::Absent,
            ..PutOptions::default()
        };

        match with_store_timeout(self.store.put(&mut &*bytes, &options)).await {
            Err(ArchiveError::Store(error)) if error.code() == ErrorCode::PreconditionFailed => {
                Ok(())
            }
            put => put.map(drop),
        }
    }

    /// Like [`Self::list_key_records`]. Also announces this validator's reader key, if the store lacks it.
    async fn list_and_announce(&self) -> Result<KeyRecordListing, ArchiveError> {
        let listed = self.list_key_records().await?;
        let Some(announcement) = self.records.missing_announcement()? else {
            return Ok(listed);
        };

        let name = format!("{ANNOUNCEMENT_PREFIX}{}", blake3::hash(&announcement));
        self.put_unless_taken(name, &announcement).await?;
        self.list_key_records().await
    }

    /// Whether a member has announced a reader key for which none of the epoch's records is encrypted.
    fn has_excluded_member(
        &self,
        listed: &KeyRecordListing,
        epoch: Epoch,
        members: &[PublicKey],
    ) -> bool {
        let files = listed.files.range(slot_range_of_epoch(epoch));
        let records = files.filter_map(|(_, file)| self.records.get(file));
        let trusted =
            records.filter(|record| record.epoch == epoch && members.contains(&record.signer));
        let readers = Vec::from_iter(trusted.flat_map(|record| record.readers));

        let mut announced = members
            .iter()
            .filter_map(|member| self.records.announced_reader(member));
        announced.any(|reader| !readers.contains(&reader))
    }

    /// Starts to download and decrypt a file.
    pub(super) async fn download_and_decrypt(
        &self,
        file: FileId,
        range: Option<Range<u64>>,
    ) -> Result<Download, ArchiveError> {
        let listed = self.list_and_announce().await?;
        let keys = Some(self.records.all_keys()).filter(|keys| keys.count() > 0);
        let download = with_store_timeout(self.store.get_sealed(
            file,
            range,
            keys.ok_or(ArchiveError::NoKey(None))?,
        ))
        .await?;

        // While keys are still missing, a file that cannot be decrypted may be valid. Report the
        // missing key, so that the file is not rejected permanently.
        let missing = (!self.records.has_first_epoch_key()).then_some(Epoch(0));
        if let Some(epoch) = missing.or(listed.unread.first().map(|(epoch, _)| *epoch)) {
            match with_store_timeout(download.range(0..1)?.next()).await {
                Err(ArchiveError::Store(error)) if error.is_undecryptable() => {
                    return Err(ArchiveError::NoKey(Some(epoch)));
                }
                probe => drop(probe?),
            }
        }
        Ok(download)
    }

    /// Returns the encryption keys, by epoch, from those key records that a member of the record's
    /// epoch has signed. Within each epoch, the preferred key comes first.
    fn trusted_keys<'l>(
        &self,
        listed: impl IntoIterator<Item = (&'l KeyRecordSlot, &'l FileId)>,
        epochs: &EpochMembership,
    ) -> KeysByEpoch {
        let mut trusted = KeysByEpoch::new();
        for ((epoch, _), file) in listed {
            let record = self
                .records
                .get(file)
                .filter(|record| record.epoch == *epoch);
            let record = record.filter(|record| epochs.members(*epoch).contains(&record.signer));

            // Ignore keys for epochs after the record's own. Otherwise a validator that is about to
            // leave the channel could choose, and so know, a later epoch's key.
            for (key_epoch, secret) in record
                .into_iter()
                .flat_map(|record| record.secrets)
                .filter(|(of, _)| of <= epoch)
            {
                let keys = trusted.entry(key_epoch).or_default();
                if keys.len() < MAX_KEYS_PER_EPOCH && !keys.contains(&secret) {
                    keys.push(secret);
                }
            }
        }
        trusted
    }

    /// Returns the key that encrypts a file whose last block is `height`. First writes any key
    /// records that the store lacks.
    pub(super) async fn ensure_encryption_key(
        &self,
        ledger: &Ledger,
        height: Sequence,
    ) -> Result<SealKeys, ArchiveError> {
        let epochs = EpochMembership::of(ledger)?;
        let mut listed = self.list_and_announce().await?;

        // Upload the local copies of key records that the store no longer lists. A restore of its
        // metadata can lose records, which are still needed to decrypt files recovered from the
        // data nodes.
        for (file, epoch) in self.records.list_local_copies() {
            if !listed.files.values().any(|stored| *stored == file) {
                self.put_key_record(&listed, epoch, &self.records.read_local_copy(&file)?)
                    .await?;
                listed = self.list_key_records().await?;
            }
        }

        let wanted = Epoch(epochs.ends.partition_point(|end| *end < height) as u64);
        let own = self.records.own_key();
        let mut known = self.trusted_keys(&listed.files, &epochs);
        for epoch in (0..=wanted.0)
            .map(Epoch)
            .filter(|epoch| epochs.members(*epoch).contains(&own))
        {
            // An epoch may need a second key record. Its first one may come from a new channel
            // member, which did not have the keys of earlier epochs to include.
            let passed = self.trusted_keys(listed.files.range(slot_range_of_epoch(epoch)), &epochs);
            let has_unread = listed
                .unread
                .range(slot_range_of_epoch(epoch))
                .next()
                .is_some();
            let is_needed = needs_key_record(epoch, &passed, &known)
                || self.has_excluded_member(&listed, epoch, epochs.members(epoch));

            // A record from before this validator's announcement has the epoch's key. Its readers pass that key on.
            let awaits_key = self.records.has_own_reader_key()
                && passed.is_empty()
                && listed
                    .files
                    .range(slot_range_of_epoch(epoch))
                    .any(|(_, file)| {
                        let signer = self.records.signer_of_unreadable(file);
                        signer.is_some_and(|signer| epochs.members(epoch).contains(&signer))
                    });
            if is_needed && !has_unread && !awaits_key {
                known
                    .entry(epoch)
                    .or_insert_with(|| vec![wmall_runtime::random::bytes()]);
                let secrets = known
                    .range(..=epoch)
                    .flat_map(|(of, keys)| keys.iter().map(|key| (*of, *key)));
                self.put_key_record(
                    &listed,
                    epoch,
                    &self.records.create_encoded_record(
                        epoch,
                        epochs.members(epoch),
                        &secrets.collect(),
                    )?,
                )
                .await?;
                listed = self.list_key_records().await?;
                known = self.trusted_keys(&listed.files, &epochs);
            }
        }

        // The other validators may use the key of a record that this validator could not read, so
        // ignore the records after it.
        if let Some(unread) = listed.unread.range(slot_range_of_epoch(wanted)).next() {
            known = self.trusted_keys(listed.files.range(..unread), &epochs);
        }
        let secret = known.get(&wanted).and_then(|keys| keys.first());
        Ok(SealKeys::new([
            *secret.ok_or(ArchiveError::NoKey(Some(wanted)))?
        ]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epoch_is_incomplete_without_earlier_keys() {
        let keys = |first: &[u8], has_own: bool| {
            let own = has_own.then(|| (Epoch(1), vec![[9; 32]]));
            KeysByEpoch::from_iter(
                own.into_iter()
                    .chain([(Epoch(0), first.iter().map(|key| [*key; 32]).collect())]),
            )
        };

        assert!(needs_key_record(
            Epoch(1),
            &KeysByEpoch::new(),
            &keys(&[1], false)
        ));
        let lacks = |passed| needs_key_record(Epoch(1), &keys(passed, true), &keys(&[1, 2], true));
        assert_eq!(
            [&[][..], &[1], &[2, 1], &[3, 4, 5, 6]].map(lacks),
            [true, true, false, false]
        );
    }
}

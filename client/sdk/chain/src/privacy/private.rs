//! Private records: files in the store that are encrypted with `age`, each with a salted commitment
//! on the chain.
//!
//! A file holds the salt and the content, and is encrypted to the collection's owner. The object's attributes hold the
//! file's key, wrapped for the members. A change of members therefore changes only metadata, and every backup of the
//! metadata still finds the files.
//!
//! Release 0.2.0 does not support wrapped keys. Unless a collection has the marker object
//! (`IMMUTABLE_MARKER_OBJECT_NAME`), its files are therefore also encrypted directly to the members, and must be
//! rewritten when a member is removed.

mod recover;

use bincode::{Decode, Encode};
use wmall_chain_api::{Hex, KeyFile};
use wmall_chain_runtime::private::{
    COLLECTIONS, Collection, PrivateRecord, RECORDS, commitment, record_position,
};
use wmall_chain_runtime::queries;
use wmall_client_light::ChainError;
use wmall_client_store::{
    Client, ClientError, Download, FileKey, PutOptions, ReaderId, ReaderKey, Source,
};
use wmall_ledger::{AccountId, Genesis};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError};

use crate::{ChainClient, Claim, verify_proof_file};

/// Maximum size of a record's content, in bytes.
pub const MAX_PRIVATE_BYTES: u64 = 64 << 20;
/// Upper bound on the bytes that `age` encryption adds to a record, even in a collection with the
/// most members.
const MAX_ENCRYPTION_OVERHEAD_BYTES: u64 = 1 << 20;
const DISCLOSURE_FILE_MAGIC: &[u8] = b"wmall disclosure 1\n";

/// Name of the object attribute that holds the file's key, encrypted to the collection's members.
/// The name is not a valid HTTP header name, so gateways never expose the attribute.
const WRAPPED_KEY_ATTRIBUTE: &str = "wmall record key";
/// Name of the object that marks a collection as immutable. While it exists, new files are
/// encrypted only to the owner, and other members get the file's key from an attribute. Such files
/// need no rewriting when the members change.
const IMMUTABLE_MARKER_OBJECT_NAME: &str = "immutable";

/// The reason for updating who can decrypt a collection's records. It determines which files must
/// be rewritten.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Regrant {
    /// A member was added. No file changes.
    Added,
    /// A member was removed. Rewrites the files that the member could decrypt directly, and purges
    /// all earlier versions.
    Removed,
    /// A member runs release 0.2.0, which can read only files that are encrypted directly to it.
    /// Re-encrypts every existing file directly to all members, and makes later files be written
    /// that way too.
    Rewrite,
}

/// The readers to which new files are encrypted.
struct RecordReaders {
    /// The members, the owner first.
    readers: Vec<ReaderId>,
    /// A file is encrypted directly to this many entries at the start of `readers`. The other
    /// readers get the file's key from the object's attributes.
    direct_reader_count: usize,
    /// Whether the store can keep a file's key, encrypted to the members, in the object's
    /// attributes.
    supports_wrapped_keys: bool,
}

impl RecordReaders {
    fn encrypt(&self, plain: &[u8]) -> Result<RecordFile, ClientError> {
        let (stored, key) = FileKey::encrypt(&self.readers[..self.direct_reader_count], plain)?;
        Ok(RecordFile { stored, key })
    }
}

/// A record's stored file.
struct RecordFile {
    stored: Vec<u8>,
    key: FileKey,
}

/// A file that has been decrypted.
struct DecryptedRecord {
    id: FileId,
    file: RecordFile,
    /// The salt, followed by the content.
    plain: Vec<u8>,
}

fn commitment_mismatch() -> PrivateError {
    store_error(
        ErrorCode::Corrupt,
        "the stored file does not match its commitment",
        "a writer of the bucket has replaced it",
    )
}

/// Why an operation on private records failed.
#[derive(Debug, thiserror::Error)]
pub enum PrivateError {
    /// The chain failed, or lacks the collection or the record.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The store failed, or a file is missing, is for other readers, or does not match its commitment.
    #[error(transparent)]
    Store(#[from] ClientError),
}

fn store_error(code: ErrorCode, reason: impl Into<String>, hint: &str) -> PrivateError {
    ClientError::from(RpcError::new(code, reason.into()).hint(hint)).into()
}

/// A record's content, with the proof that the chain has its commitment.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Disclosure {
    salt: [u8; 32],
    proof: Vec<u8>,
}

impl Disclosure {
    /// Verifies a disclosure file offline, and returns the record and its content.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotProven`] if the file is malformed or altered, or is for another chain.
    pub fn verify<'a>(
        file: &'a [u8],
        genesis: &Genesis,
    ) -> Result<(PrivateRecord, &'a [u8]), ChainError> {
        let invalid = |why: &str| ChainError::NotProven(why.into());
        let parts = file
            .strip_prefix(DISCLOSURE_FILE_MAGIC)
            .and_then(<[u8]>::split_first_chunk);
        let parts = parts
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
        let (head, content) = parts.ok_or_else(|| invalid("this is not a disclosure file"))?;
        // If the record was made on a predecessor chain, the header ends with that chain's id.
        let (Self { salt, proof }, origin) = wmall_ledger::decode(head)
            .or_else(|_| wmall_ledger::decode(head).map(|head| (head, genesis.id().0.0)))?;

        let proven = verify_proof_file(&proof, genesis)?
            .pop()
            .filter(|proven| matches!(proven.claim, Claim::PrivateRecord { .. }));
        let record =
            proven.and_then(|proven| serde_json::from_value::<PrivateRecord>(proven.value).ok());
        let record = record.ok_or_else(|| invalid("the proof shows no private record"))?;

        if commitment(
            &origin,
            (&record.collection, &record.author),
            &salt,
            content,
        ) != record.id
        {
            return Err(invalid(
                "the content does not match the commitment on the chain",
            ));
        }
        Ok((record, content))
    }
}

/// One collection of private records, as one account uses it.
pub struct PrivateRecords<'a> {
    store: &'a Client,
    chain: &'a ChainClient,
    key: &'a KeyFile,
    name: String,
    collection: Collection,
    bucket: BucketName,
    /// The ids of the chain and its predecessors. A commitment includes the id of the chain that recorded it.
    chain_lineage: Vec<[u8; 32]>,
}

impl ChainClient {
    /// Returns a collection of private records, verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the collection does not exist.
    pub async fn collection(&self, name: &str) -> Result<Collection, ChainError> {
        let not_found = || {
            ChainError::NotFound(format!(
                "there is no collection {name:?}; `wmall private create` makes one"
            ))
        };
        self.latest_entry(&COLLECTIONS, &name.into())
            .await?
            .ok_or_else(not_found)
    }

    /// Returns the next page of a collection's records after an id, as one validator reports it. An empty page is the end.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn private_records(
        &self,
        collection: &Collection,
        after: Option<[u8; 32]>,
    ) -> Result<Vec<PrivateRecord>, ChainError> {
        let query = queries::PrivateRecords {
            collection: collection.number,
            after: after.map(wmall_chain_runtime::private::RecordId),
        };
        let mut page: Vec<PrivateRecord> = self.run_query(query).await?;
        page.retain(|record| Some(record.id) > after);
        Ok(page)
    }
}

impl<'a> PrivateRecords<'a> {
    /// Looks up a collection and its current members.
    ///
    /// # Errors
    ///
    /// As [`ChainClient::collection`].
    pub async fn open(
        store: &'a Client,
        chain: &'a ChainClient,
        key: &'a KeyFile,
        name: &str,
    ) -> Result<Self, PrivateError> {
        let collection = chain.collection(name).await?;
        let invalid = |_| {
            store_error(
                ErrorCode::BadRequest,
                "the collection's bucket has an invalid name",
                "create another collection",
            )
        };

        Ok(Self {
            chain_lineage: chain.lineage().await?,
            store,
            chain,
            key,
            name: name.into(),
            bucket: collection.bucket.parse().map_err(invalid)?,
            collection,
        })
    }

    fn object_name(&self, name: &str) -> Result<ObjectName, PrivateError> {
        let name = ObjectName::new(format!("private/{}/{name}", self.name));
        Ok(name.map_err(|why| ClientError::from(RpcError::internal(why)))?)
    }

    fn record_object_name(&self, id: &[u8; 32]) -> Result<ObjectName, PrivateError> {
        self.object_name(&format!("{}.age", Hex(*id)))
    }

    /// Makes the collection's new files immutable, from feature level 7 on. Members other than the owner then need
    /// release 0.3.0 to read them.
    ///
    /// # Errors
    ///
    /// As [`Client::put`].
    pub async fn make_immutable(&self) -> Result<(), PrivateError> {
        let options = PutOptions {
            object: Some((
                self.bucket.clone(),
                self.object_name(IMMUTABLE_MARKER_OBJECT_NAME)?,
            )),
            ..PutOptions::default()
        };
        Ok(self.store.put(&mut &[][..], &options).await.map(drop)?)
    }

    async fn current_readers(&self) -> Result<RecordReaders, PrivateError> {
        let mut readers = Vec::new();
        for member in &self.collection.members {
            match self.chain.reader_of(member).await {
                // A member whose key was replaced has no reader key until it registers again.
                Err(ChainError::NotFound(_))
                    if ![self.collection.owner, self.key.account()].contains(member) => {}
                reader => readers.push(reader?),
            }
        }

        let wraps = self.store.supports_attributes().await?;
        let is_immutable = match self
            .store
            .manifest(&Source::Object(
                self.bucket.clone(),
                self.object_name(IMMUTABLE_MARKER_OBJECT_NAME)?,
            ))
            .await
        {
            Err(missing) if missing.code() == ErrorCode::NotFound => false,
            found => found.map(|_| wraps)?,
        };

        Ok(RecordReaders {
            direct_reader_count: if is_immutable { 1 } else { readers.len() },
            readers,
            supports_wrapped_keys: wraps,
        })
    }

    async fn write_record_file(
        &self,
        id: &[u8; 32],
        audience: &RecordReaders,
        file: &RecordFile,
        condition: Condition,
    ) -> Result<(), PrivateError> {
        let options = PutOptions {
            object: Some((self.bucket.clone(), self.record_object_name(id)?)),
            condition,
            ..PutOptions::default()
        };
        if !audience.supports_wrapped_keys {
            return Ok(self
                .store
                .put(&mut &file.stored[..], &options)
                .await
                .map(drop)?);
        }

        let wrapped = file
            .key
            .wrap(&audience.readers)
            .map_err(ClientError::from)?;
        let attributes = Attributes {
            etag: String::new(),
            headers: vec![(WRAPPED_KEY_ATTRIBUTE.into(), wrapped)],
        };

        let mut writer = self.store.writer(options).await?;
        writer.write(&file.stored).await?;
        Ok(writer.finish(Purpose::Object, attributes).await.map(drop)?)
    }

    /// Encrypts `content` to the members, stores it durably, and returns its id. Then send
    /// [`Act::Commit`](wmall_chain_runtime::private::Act::Commit) from the same account.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` above [`MAX_PRIVATE_BYTES`], or as [`Client::put`].
    pub async fn store(&self, content: &[u8]) -> Result<[u8; 32], PrivateError> {
        if content.len() as u64 > MAX_PRIVATE_BYTES {
            return Err(store_error(
                ErrorCode::OutOfBounds,
                "a private record has at most 64 MiB",
                "use a sealed bucket",
            ));
        }

        let salt = wmall_base::random::bytes();
        let id = commitment(
            &self.chain.genesis().id().0.0,
            (&self.name, &self.key.account()),
            &salt,
            content,
        );

        let audience = self.current_readers().await?;
        self.write_record_file(
            &id,
            &audience,
            &audience.encrypt(&[&salt, content].concat())?,
            Condition::Absent,
        )
        .await
        .map(|()| id)
    }

    /// Returns a record, verified by a proof.
    async fn proven_record(&self, id: &[u8; 32]) -> Result<PrivateRecord, PrivateError> {
        let record = self
            .chain
            .latest_entry(&RECORDS, &record_position(self.collection.number, id))
            .await?;
        let not_found = || {
            ChainError::NotFound(format!(
                "collection {:?} has no record {}",
                self.name,
                Hex(*id)
            ))
        };
        Ok(record
            .filter(|record| record.id == *id)
            .ok_or_else(not_found)?)
    }

    async fn read_file(&self, id: &[u8; 32]) -> Result<DecryptedRecord, PrivateError> {
        let record = self.proven_record(id).await?;
        if record.purged_ms.is_some() {
            return Err(store_error(
                ErrorCode::NotFound,
                "the record has been purged",
                "only its commitment remains",
            ));
        }

        let (download, attributes) = self
            .store
            .get_with_attributes(&self.bucket, &self.record_object_name(id)?)
            .await?;
        let opened = self
            .download_and_decrypt(download, attributes.header(WRAPPED_KEY_ATTRIBUTE))
            .await?;
        if self
            .origin_chain(id, &record.author, &opened.plain)
            .is_some()
        {
            Ok(opened)
        } else {
            Err(commitment_mismatch())
        }
    }

    /// Computes the commitment that a record would have on this chain and on each of its
    /// predecessors. Yields pairs of chain id and commitment. `plain` is the record's salt followed
    /// by its content.
    fn commitments_by_chain(
        &self,
        author: &AccountId,
        plain: &[u8],
    ) -> impl Iterator<Item = ([u8; 32], [u8; 32])> {
        self.chain_lineage.iter().filter_map(move |chain| {
            let (salt, content) = plain.split_first_chunk()?;
            Some((
                *chain,
                commitment(chain, (&self.name, author), salt, content),
            ))
        })
    }

    /// Returns the id of the chain on which a record was made.
    fn origin_chain(&self, id: &[u8; 32], author: &AccountId, plain: &[u8]) -> Option<[u8; 32]> {
        self.commitments_by_chain(author, plain)
            .find(|(_, found)| found == id)
            .map(|(chain, _)| chain)
    }

    async fn download_and_decrypt(
        &self,
        download: Download,
        wrapped: Option<&[u8]>,
    ) -> Result<DecryptedRecord, PrivateError> {
        if download.length() > MAX_PRIVATE_BYTES + MAX_ENCRYPTION_OVERHEAD_BYTES {
            return Err(commitment_mismatch());
        }

        let id = download.manifest().id();
        let mut stored = Vec::new();
        download.copy_to(&mut stored, None).await?;

        let open = |reader: ReaderKey| {
            FileKey::of(&stored, &reader).or_else(|| FileKey::from_wrapped(wrapped?, &reader))
        };
        let key = self
            .key
            .lineage()
            .find_map(|key| open(ReaderKey::of_account(&key)))
            .ok_or_else(|| {
                store_error(
                    ErrorCode::Denied,
                    "the record is not encrypted to this account",
                    "the collection's owner must run `wmall private grant` for it",
                )
            })?;

        Ok(DecryptedRecord {
            id,
            plain: key.decrypt(&stored).ok_or_else(commitment_mismatch)?,
            file: RecordFile { stored, key },
        })
    }

    /// Returns a record's content, checked against its commitment.
    ///
    /// # Errors
    ///
    /// `NotFound` if it was purged, `Denied` if it is for other readers, `Corrupt` if its file was replaced.
    pub async fn read(&self, id: &[u8; 32]) -> Result<Vec<u8>, PrivateError> {
        Ok(self.read_file(id).await?.plain.split_off(32))
    }

    /// Returns a file that proves a record's content to anyone; see [`Disclosure::verify`].
    ///
    /// # Errors
    ///
    /// As [`Self::read`].
    pub async fn disclose(&self, id: &[u8; 32]) -> Result<Vec<u8>, PrivateError> {
        let plain = self.read_file(id).await?.plain;
        let proof = self
            .chain
            .proof_file(&[Claim::PrivateRecord {
                collection: self.collection.number,
                id: *id,
            }])
            .await?;

        let mut head = wmall_ledger::encode(&Disclosure {
            salt: std::array::from_fn(|at| plain[at]),
            proof,
        });
        let origin = self.origin_chain(id, &self.proven_record(id).await?.author, &plain);
        head.extend(
            origin
                .filter(|origin| *origin != self.chain.genesis().id().0.0)
                .into_iter()
                .flatten(),
        );
        let file = [
            DISCLOSURE_FILE_MAGIC,
            &(head.len() as u32).to_le_bytes(),
            &head,
            &plain[32..],
        ]
        .concat();

        Disclosure::verify(&file, self.chain.genesis())?;
        Ok(file)
    }

    /// Like [`Self::regrant`] with [`Regrant::Removed`], which is safe after any change of members.
    ///
    /// # Errors
    ///
    /// As [`Self::regrant`].
    pub async fn reencrypt(
        &self,
        failed: impl FnMut([u8; 32], PrivateError),
    ) -> Result<u64, PrivateError> {
        self.regrant(Regrant::Removed, failed).await
    }

    /// Stores a record again so that `audience` can read it, re-encrypting the file if necessary.
    async fn update_record_readers(
        &self,
        id: &[u8; 32],
        opened: DecryptedRecord,
        audience: &RecordReaders,
        why: Regrant,
        condition: Condition,
    ) -> Result<(), PrivateError> {
        let can_reuse_file = audience.supports_wrapped_keys
            && match why {
                Regrant::Added => true,
                Regrant::Removed => {
                    audience.direct_reader_count == 1
                        && FileKey::direct_readers(&opened.file.stored) == 1
                }
                Regrant::Rewrite => false,
            };
        let file = if can_reuse_file {
            opened.file
        } else {
            audience.encrypt(&opened.plain)?
        };

        self.write_record_file(id, audience, &file, condition)
            .await?;
        if why == Regrant::Removed {
            self.purge_versions(&self.record_object_name(id)?).await
        } else {
            Ok(())
        }
    }

    /// Gives the keys of all records to exactly the current members. Returns the number of records
    /// updated, and calls `failed` for each record that cannot be read or replaced.
    ///
    /// # Errors
    ///
    /// Fails if the chain or the store is unreachable. It is safe to repeat.
    pub async fn regrant(
        &self,
        why: Regrant,
        mut failed: impl FnMut([u8; 32], PrivateError),
    ) -> Result<u64, PrivateError> {
        if why == Regrant::Rewrite {
            self.remove_object_if_present(&self.object_name(IMMUTABLE_MARKER_OBJECT_NAME)?)
                .await?;
        }

        let audience = self.current_readers().await?;
        let mut after = None;
        let mut count = 0;
        loop {
            let page = self.chain.private_records(&self.collection, after).await?;
            let Some(last) = page.last() else {
                return Ok(count);
            };
            after = Some(last.id);

            for PrivateRecord { id, .. } in page.iter().filter(|record| record.purged_ms.is_none())
            {
                // The write is conditional, so that it cannot recreate a record that is purged
                // concurrently.
                let update = async {
                    let opened = self.read_file(id).await?;
                    let condition = Condition::Match(opened.id);
                    self.update_record_readers(id, opened, &audience, why, condition)
                        .await
                };
                match update.await {
                    Ok(()) => count += 1,
                    Err(PrivateError::Store(error)) if !error.code().is_transient() => {
                        failed(*id, error.into())
                    }
                    Err(error) => return Err(error),
                }
            }
        }
    }

    /// Permanently deletes a record's file and its earlier versions. It is safe to repeat.
    ///
    /// # Errors
    ///
    /// `Denied` if the bucket has an undelete period and the client lacks the `admin` scope, `Locked` under retention.
    pub async fn delete(&self, id: &[u8; 32]) -> Result<(), PrivateError> {
        let name = self.record_object_name(id)?;
        self.remove_object_if_present(&name).await?;
        self.purge_versions(&name).await
    }

    async fn remove_object_if_present(&self, name: &ObjectName) -> Result<(), PrivateError> {
        match self
            .store
            .remove(self.bucket.clone(), name.clone(), Condition::None, false)
            .await
        {
            Err(missing) if missing.code() == ErrorCode::NotFound => Ok(()),
            removed => Ok(removed?),
        }
    }

    async fn purge_versions(&self, name: &ObjectName) -> Result<(), PrivateError> {
        let Err(error) = self.store.purge_versions(&self.bucket, name).await else {
            return Ok(());
        };

        // Without an undelete period or versioning, the versions expire by themselves within seconds.
        let expires = error.code() == ErrorCode::Denied
            && self
                .store
                .bucket(self.bucket.clone())
                .await?
                .rules
                .undelete_ms
                == 0
            && self.store.versioning(self.bucket.clone()).await?
                == wmall_proto::versions::Versioning::Off;
        if expires { Ok(()) } else { Err(error.into()) }
    }
}

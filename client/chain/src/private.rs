//! Private records: age files in the store, each with a salted commitment on the chain.
//!
//! A file holds the salt and the content. The commitment does not depend on the encryption, so the file can be encrypted
//! again when the members change.

use bincode::{Decode, Encode};
use serde_json::json;
use wmall_chain_api::{Hex, KeyFile};
use wmall_chain_runtime::private::{
    COLLECTIONS, Collection, PrivateRecord, RECORDS, commitment, record_position,
};
use wmall_client_light::ChainError;
use wmall_client_store::{Client, ClientError, PutOptions, ReaderId, ReaderKey, Source};
use wmall_ledger::Genesis;
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, FileId, ObjectName, RpcError};

use crate::{ChainClient, Claim, verify_proof_file};

/// Maximum size of a record's content, in bytes.
pub const MAX_PRIVATE_BYTES: u64 = 64 << 20;
/// More than age adds to that content, for the largest collection.
const MAX_OVERHEAD: u64 = 1 << 20;
const MAGIC: &[u8] = b"wmall disclosure 1\n";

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

fn error(code: ErrorCode, reason: impl Into<String>, hint: &str) -> PrivateError {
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
    pub fn verify<'a>(file: &'a [u8], genesis: &Genesis) -> Result<(PrivateRecord, &'a [u8]), ChainError> {
        let invalid = |why: &str| ChainError::NotProven(why.into());
        let parts = file.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk);
        let parts =
            parts.and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
        let (head, content) = parts.ok_or_else(|| invalid("this is not a disclosure file"))?;
        let Self { salt, proof } = wmall_ledger::decode(head)?;
        let proven = verify_proof_file(&proof, genesis)?
            .pop()
            .filter(|proven| matches!(proven.claim, Claim::PrivateRecord { .. }));
        let record = proven.and_then(|proven| serde_json::from_value::<PrivateRecord>(proven.value).ok());
        let record = record.ok_or_else(|| invalid("the proof shows no private record"))?;
        if commitment(&genesis.id().0.0, (&record.collection, &record.author), &salt, content) != record.id {
            return Err(invalid("the content does not match the commitment on the chain"));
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
}

impl ChainClient {
    /// Returns a collection of private records, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if there is none.
    pub async fn collection(&self, name: &str) -> Result<Collection, ChainError> {
        let none = || {
            ChainError::NotFound(format!("there is no collection {name:?}; `wmall private create` makes one"))
        };
        self.latest_entry(&COLLECTIONS, &name.into()).await?.ok_or_else(none)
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
        let query = json!({ "records": { "collection": collection.number, "after": after.map(Hex) } });
        let mut page: Vec<PrivateRecord> = self.query_as("private", query).await?;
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
            error(
                ErrorCode::BadRequest,
                "the collection's bucket has an invalid name",
                "create another collection",
            )
        };
        Ok(Self {
            store,
            chain,
            key,
            name: name.into(),
            bucket: collection.bucket.parse().map_err(invalid)?,
            collection,
        })
    }

    fn object(&self, id: &[u8; 32]) -> Result<ObjectName, PrivateError> {
        let name = ObjectName::new(format!("private/{}/{}.age", self.name, Hex(*id)));
        Ok(name.map_err(|why| ClientError::from(RpcError::internal(why)))?)
    }

    async fn readers(&self) -> Result<Vec<ReaderId>, PrivateError> {
        let mut readers = Vec::new();
        for member in &self.collection.members {
            readers.push(self.chain.reader_of(member).await?);
        }
        Ok(readers)
    }

    async fn write(
        &self,
        id: &[u8; 32],
        (readers, plain): (&[ReaderId], &[u8]),
        condition: Condition,
    ) -> Result<(), PrivateError> {
        let file = ReaderId::encrypt(readers, plain).map_err(ClientError::from)?;
        let options = PutOptions {
            object: Some((self.bucket.clone(), self.object(id)?)),
            condition,
            ..PutOptions::default()
        };
        Ok(self.store.put(&mut &file[..], &options).await.map(drop)?)
    }

    /// Encrypts `content` to the members, stores it durably, and returns its id. Then send
    /// [`Act::Commit`](wmall_chain_runtime::private::Act::Commit) from the same account.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` above [`MAX_PRIVATE_BYTES`], or as [`Client::put`].
    pub async fn store(&self, content: &[u8]) -> Result<[u8; 32], PrivateError> {
        if content.len() as u64 > MAX_PRIVATE_BYTES {
            return Err(error(
                ErrorCode::OutOfBounds,
                "a private record has at most 64 MiB",
                "use a sealed bucket",
            ));
        }
        let salt = wmall_base::random::bytes();
        let id =
            commitment(&self.chain.genesis().id().0.0, (&self.name, &self.key.account()), &salt, content);
        self.write(&id, (&self.readers().await?, &[&salt, content].concat()), Condition::Absent)
            .await
            .map(|()| id)
    }

    /// Returns a record's salt followed by its content, and the file that held them.
    async fn read_file(&self, id: &[u8; 32]) -> Result<(Vec<u8>, FileId), PrivateError> {
        let record = self.chain.latest_entry(&RECORDS, &record_position(self.collection.number, id)).await?;
        let none = || ChainError::NotFound(format!("collection {:?} has no record {}", self.name, Hex(*id)));
        let record = record.filter(|record| record.id == *id).ok_or_else(none)?;
        if record.purged_ms.is_some() {
            return Err(error(
                ErrorCode::NotFound,
                "the record has been purged",
                "only its commitment remains",
            ));
        }
        let download = self.store.get(&Source::Object(self.bucket.clone(), self.object(id)?), None).await?;
        let altered = || {
            error(
                ErrorCode::Corrupt,
                "the stored file does not match its commitment",
                "a writer of the bucket has replaced it",
            )
        };
        let (file, mut stored) = (download.manifest().id(), Vec::new());
        if download.length() > MAX_PRIVATE_BYTES + MAX_OVERHEAD {
            return Err(altered());
        }
        download.copy_to(&mut stored, None).await?;
        let plain = ReaderKey::of_account(self.key).decrypt(&stored).ok_or_else(|| {
            error(
                ErrorCode::Denied,
                "the record is not encrypted to this account",
                "the collection's owner must run `wmall private grant` for it",
            )
        })?;
        let chain = self.chain.genesis().id().0.0;
        match plain.split_first_chunk() {
            Some((salt, content))
                if commitment(&chain, (&self.name, &record.author), salt, content) == *id =>
            {
                Ok((plain, file))
            }
            _ => Err(altered()),
        }
    }

    /// Returns a record's content, checked against its commitment.
    ///
    /// # Errors
    ///
    /// `NotFound` if it was purged, `Denied` if it is for other readers, `Corrupt` if its file was replaced.
    pub async fn read(&self, id: &[u8; 32]) -> Result<Vec<u8>, PrivateError> {
        Ok(self.read_file(id).await?.0.split_off(32))
    }

    /// Returns a file that proves a record's content to anyone; see [`Disclosure::verify`].
    ///
    /// # Errors
    ///
    /// As [`Self::read`].
    pub async fn disclose(&self, id: &[u8; 32]) -> Result<Vec<u8>, PrivateError> {
        let (plain, _) = self.read_file(id).await?;
        let proof = self
            .chain
            .proof_file(&[Claim::PrivateRecord { collection: self.collection.number, id: *id }])
            .await?;
        let head = wmall_ledger::encode(&Disclosure { salt: std::array::from_fn(|at| plain[at]), proof });
        let file = [MAGIC, &(head.len() as u32).to_le_bytes(), &head, &plain[32..]].concat();
        Disclosure::verify(&file, self.chain.genesis())?;
        Ok(file)
    }

    /// Encrypts every record again, to the current members. Returns how many there were, and passes the ones that cannot
    /// be read or replaced to `failed`.
    ///
    /// # Errors
    ///
    /// Fails if the chain or the store is unreachable. It is safe to repeat.
    pub async fn reencrypt(
        &self,
        mut failed: impl FnMut([u8; 32], PrivateError),
    ) -> Result<u64, PrivateError> {
        let (readers, mut after, mut count) = (self.readers().await?, None, 0);
        loop {
            let page = self.chain.private_records(&self.collection, after).await?;
            let Some(last) = page.last() else { return Ok(count) };
            after = Some(last.id);
            for PrivateRecord { id, .. } in page.iter().filter(|record| record.purged_ms.is_none()) {
                // The condition keeps a record that is purged meanwhile from coming back.
                let again = async {
                    let (plain, file) = self.read_file(id).await?;
                    self.write(id, (&readers, &plain), Condition::Match(file)).await
                };
                match again.await {
                    Ok(()) => count += 1,
                    Err(PrivateError::Store(error)) if !error.code().is_transient() => {
                        failed(*id, error.into())
                    }
                    Err(error) => return Err(error),
                }
            }
        }
    }

    /// Deletes a record's file and its earlier versions for good. It is safe to repeat.
    ///
    /// # Errors
    ///
    /// `Denied` if the bucket has an undelete period and the client lacks the `admin` scope, `Locked` under retention.
    pub async fn delete(&self, id: &[u8; 32]) -> Result<(), PrivateError> {
        let (bucket, name) = (&self.bucket, self.object(id)?);
        match self.store.remove(bucket.clone(), name.clone(), Condition::None, false).await {
            Err(missing) if missing.code() == ErrorCode::NotFound => {}
            removed => removed?,
        }
        Ok(self.store.purge_versions(bucket, &name).await?)
    }
}

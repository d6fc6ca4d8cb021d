//! Queries for gateways: attributes, public buckets, access keys and multipart uploads.

use wmall_kv::{Pair, StoreError};
use wmall_proto::access_key::ImportedKey;
use wmall_proto::access_key::KeyId;
use wmall_proto::attributes::{Attributes, Multipart};
use wmall_proto::file::ListEntry;
use wmall_proto::rpc::QueryReply;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::{BucketName, ObjectName, RpcError};

use super::{MAX_LISTING, QueryError};
use crate::commands::access_keys::StoredKey;
use crate::commands::multipart::StoredMultipart;
use crate::txn::decode;
use crate::{State, keys};

fn values<T: bincode::Decode<()>>(pairs: &[Pair]) -> Result<Vec<T>, StoreError> {
    pairs.iter().map(|(_, value)| decode(value)).collect()
}

impl State {
    fn attributes(&self, bucket: &BucketName, name: &ObjectName) -> Result<Option<Attributes>, StoreError> {
        self.store.get(&keys::attributes(&keys::object(bucket, name)))?.as_deref().map(decode).transpose()
    }

    pub(super) fn described(&self, bucket: &BucketName, name: &ObjectName) -> Result<QueryReply, QueryError> {
        let QueryReply::Object { record, pool, file } = self.object(bucket, name)? else {
            return Err(RpcError::internal("the reply to an object lookup has the wrong type").into());
        };
        let attributes = self.attributes(bucket, name)?;
        Ok(QueryReply::Described(Box::new(ResolvedObject { record, pool, file, attributes })))
    }

    /// Adds the stored ETags to a listing.
    pub(super) fn tagged(&self, bucket: &BucketName, listing: QueryReply) -> Result<QueryReply, QueryError> {
        let (entries, more) = match listing {
            QueryReply::Delimited { entries, more } => (entries, more),
            QueryReply::Objects { entries, more } => {
                (entries.into_iter().map(ListEntry::Object).collect(), more)
            }
            _ => return Err(RpcError::internal("the reply to a listing has the wrong type").into()),
        };
        let tag = |entry: ListEntry| {
            let attributes = match &entry {
                ListEntry::Object(object) => self.attributes(bucket, &object.name)?,
                ListEntry::Prefix { .. } => None,
            };
            Ok((entry, attributes.map(|attributes| attributes.etag)))
        };
        Ok(QueryReply::Tagged(entries.into_iter().map(tag).collect::<Result<_, StoreError>>()?, more))
    }

    /// Returns whether a bucket is public. Fails with `NotFound` if it does not exist.
    pub fn is_public(&self, bucket: &BucketName) -> Result<bool, QueryError> {
        self.bucket(bucket)?;
        Ok(self.store.get(&keys::public(bucket))?.is_some())
    }

    pub(super) fn access_keys(&self, after: Option<&KeyId>) -> Result<QueryReply, QueryError> {
        let (pairs, more) =
            self.page(keys::ACCESS_KEYS, after.map(keys::access_key).as_deref(), MAX_LISTING)?;
        let stored: Vec<StoredKey> = values(&pairs)?;
        Ok(QueryReply::Keys(stored.into_iter().map(|(key, ..)| key).collect(), more))
    }

    pub(super) fn imported_keys(&self, after: Option<&KeyId>) -> Result<QueryReply, QueryError> {
        let (pairs, _) =
            self.page(keys::IMPORTED_KEYS, after.map(keys::imported_key).as_deref(), MAX_LISTING)?;
        Ok(QueryReply::ImportedKeys(values::<ImportedKey>(&pairs)?.into_iter().map(|key| key.name).collect()))
    }

    pub(super) fn multiparts(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<&Multipart>,
    ) -> Result<QueryReply, QueryError> {
        let made_at = self.bucket(bucket)?.made_at;
        let start = [&keys::multiparts_of(made_at), prefix.as_bytes()].concat();
        let after = after.map(|upload| keys::listed_multipart(made_at, &upload.name, &upload.id));
        let (pairs, more) = self.page(&start, after.as_deref(), MAX_LISTING)?;
        Ok(QueryReply::Multiparts(values(&pairs)?, more))
    }

    pub(super) fn multipart_parts(
        &self,
        bucket: &BucketName,
        Multipart { name, id }: &Multipart,
        after: u32,
        limit: u32,
    ) -> Result<QueryReply, QueryError> {
        let found = self.store.get(&keys::multipart(id))?.as_deref().map(decode).transpose()?;
        let upload = StoredMultipart::if_open(found, &self.bucket(bucket)?, name, id)?;
        let (pairs, more) = self.page(&keys::parts_of(id), Some(&keys::multipart_part(id, after)), limit)?;
        Ok(QueryReply::Parts(upload.attributes, values(&pairs)?, more))
    }
}

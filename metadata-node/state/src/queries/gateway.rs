//! Queries for gateways: attributes, public buckets, access keys and multipart uploads.

use wmall_kv::{Pair, StoreError};
use wmall_proto::access_key::ImportedKey;
use wmall_proto::access_key::KeyId;
use wmall_proto::attributes::{Attributes, Multipart, Part};
use wmall_proto::file::ListEntry;
use wmall_proto::rpc::QueryReply;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::sharing::{Document, Permission, Right, Sharing};
use wmall_proto::{BucketName, NodeName, ObjectName, RpcError};

use super::{MAX_ITEMS_PER_PAGE, QueryError};
use crate::commands::access_keys::AccessKeyWithSecret;
use crate::commands::multipart::StoredMultipart;
use crate::txn::{Txn, decode};
use crate::{State, keys};

fn decode_values<T: bincode::Decode<()>>(pairs: &[Pair]) -> Result<Vec<T>, StoreError> {
    pairs.iter().map(|(_, value)| decode(value)).collect()
}

impl State {
    fn attributes(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<Option<Attributes>, StoreError> {
        self.store
            .get(&keys::attributes_key(&keys::object_key(bucket, name)))?
            .as_deref()
            .map(decode)
            .transpose()
    }

    pub(super) fn object_with_attributes(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<QueryReply, QueryError> {
        let QueryReply::Object { record, pool, file } = self.look_up_object(bucket, name)? else {
            return Err(
                RpcError::internal("the reply to an object lookup has the wrong type").into(),
            );
        };

        let attributes = self.attributes(bucket, name)?;
        Ok(QueryReply::Described(Box::new(ResolvedObject {
            record,
            pool,
            file,
            attributes,
        })))
    }

    /// Adds the stored ETags to a listing.
    pub(super) fn add_etags(
        &self,
        bucket: &BucketName,
        listing: QueryReply,
    ) -> Result<QueryReply, QueryError> {
        let (entries, more) = match listing {
            QueryReply::Delimited { entries, more } => (entries, more),
            QueryReply::Objects { entries, more } => {
                (entries.into_iter().map(ListEntry::Object).collect(), more)
            }
            _ => {
                return Err(RpcError::internal("the reply to a listing has the wrong type").into());
            }
        };

        let tag = |entry: ListEntry| {
            let attributes = match &entry {
                ListEntry::Object(object) => self.attributes(bucket, &object.name)?,
                ListEntry::Prefix { .. } => None,
            };
            Ok((entry, attributes.map(|attributes| attributes.etag)))
        };

        Ok(QueryReply::Tagged(
            entries
                .into_iter()
                .map(tag)
                .collect::<Result<_, StoreError>>()?,
            more,
        ))
    }

    /// Returns whether a bucket is public. Fails with `NotFound` if it does not exist.
    pub fn is_public(&self, bucket: &BucketName) -> Result<bool, QueryError> {
        self.bucket(bucket)?;
        Ok(self.is_public_and_not_blocked(bucket)?)
    }

    /// Returns whether a bucket is marked public and no public access block overrides the mark.
    pub(super) fn is_public_and_not_blocked(
        &self,
        bucket: &BucketName,
    ) -> Result<bool, StoreError> {
        Ok(self.store.get(&keys::public_bucket_key(bucket))?.is_some()
            && !self
                .sharing_settings(bucket)?
                .block
                .is_some_and(|block| block.ignores_public))
    }

    pub(super) fn sharing_settings(&self, bucket: &BucketName) -> Result<Sharing, StoreError> {
        Ok(Txn::new(&*self.store)
            .get(&keys::sharing_settings_key(bucket))?
            .unwrap_or_default())
    }

    /// Returns the rights in effect for a user of a gateway, or for an anonymous caller. A public bucket lets anyone read and list.
    pub fn rights(
        &self,
        bucket: &BucketName,
        user: Option<&NodeName>,
    ) -> Result<Vec<Right>, StoreError> {
        if self.is_access_held()? {
            return Ok(Vec::new());
        }

        let Sharing { mut rights, block } = self.sharing_settings(bucket)?;
        rights.retain(|right| {
            right
                .user
                .as_ref()
                .map_or(!block.is_some_and(|block| block.ignores_rights), |holder| {
                    Some(holder) == user
                })
        });

        if self.is_public_and_not_blocked(bucket)? {
            rights.push(Right {
                user: None,
                prefix: String::new(),
                is_exact: false,
                permissions: [Permission::Read, Permission::List].into(),
            });
        }
        Ok(rights)
    }

    pub(super) fn versioning(&self, bucket: &BucketName) -> Result<QueryReply, QueryError> {
        self.bucket(bucket)?;
        Ok(QueryReply::Versioning(
            Txn::new(&*self.store).versioning(bucket)?,
        ))
    }

    pub(super) fn bucket_document(
        &self,
        bucket: &BucketName,
        kind: Document,
    ) -> Result<QueryReply, QueryError> {
        self.bucket(bucket)?;
        Ok(QueryReply::Document(
            Txn::new(&*self.store)
                .get(&keys::bucket_document_key(bucket, kind))?
                .flatten(),
        ))
    }

    pub(super) fn file_of_multipart_part(
        &self,
        bucket: &BucketName,
        Multipart { name, id }: &Multipart,
        number: u32,
    ) -> Result<QueryReply, QueryError> {
        let txn = Txn::new(&*self.store);
        StoredMultipart::require_unfinished(
            txn.get(&keys::multipart_key(id))?,
            &self.bucket(bucket)?,
            name,
            id,
        )?;

        let part: Part = txn
            .get(&keys::multipart_part_key(id, number))?
            .ok_or_else(|| RpcError::not_found(format!("part {number}")))?;
        self.file_page(&part.file, 0).map(QueryReply::File)
    }

    pub(super) fn access_keys(&self, after: Option<&KeyId>) -> Result<QueryReply, QueryError> {
        let (pairs, more) = self.scan_page(
            keys::ACCESS_KEYS_PREFIX,
            after.map(keys::access_key_record_key).as_deref(),
            MAX_ITEMS_PER_PAGE,
        )?;
        let stored: Vec<AccessKeyWithSecret> = decode_values(&pairs)?;
        Ok(QueryReply::Keys(
            stored.into_iter().map(|(key, ..)| key).collect(),
            more,
        ))
    }

    pub(super) fn imported_keys(&self, after: Option<&KeyId>) -> Result<QueryReply, QueryError> {
        let (pairs, _) = self.scan_page(
            keys::IMPORTED_KEYS_PREFIX,
            after.map(keys::imported_key_record_key).as_deref(),
            MAX_ITEMS_PER_PAGE,
        )?;
        Ok(QueryReply::ImportedKeys(
            decode_values::<ImportedKey>(&pairs)?
                .into_iter()
                .map(|key| key.name)
                .collect(),
        ))
    }

    pub(super) fn list_multipart_uploads(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<&Multipart>,
    ) -> Result<QueryReply, QueryError> {
        let made_at = self.bucket(bucket)?.made_at;
        let start = [&keys::bucket_multiparts_prefix(made_at), prefix.as_bytes()].concat();
        let after =
            after.map(|upload| keys::multipart_listing_key(made_at, &upload.name, &upload.id));
        let (pairs, more) = self.scan_page(&start, after.as_deref(), MAX_ITEMS_PER_PAGE)?;
        Ok(QueryReply::Multiparts(decode_values(&pairs)?, more))
    }

    pub(super) fn multipart_parts(
        &self,
        bucket: &BucketName,
        Multipart { name, id }: &Multipart,
        after: u32,
        limit: u32,
    ) -> Result<QueryReply, QueryError> {
        let found = self
            .store
            .get(&keys::multipart_key(id))?
            .as_deref()
            .map(decode)
            .transpose()?;
        let upload = StoredMultipart::require_unfinished(found, &self.bucket(bucket)?, name, id)?;

        let (pairs, more) = self.scan_page(
            &keys::multipart_parts_prefix(id),
            Some(&keys::multipart_part_key(id, after)),
            limit,
        )?;
        Ok(QueryReply::Parts(
            upload.attributes,
            decode_values(&pairs)?,
            more,
        ))
    }
}

//! Looks up objects together with the keys that may decrypt them, and moves sealed objects to the current key.

use std::sync::Arc;

use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::rpc::Condition;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::versions::{FoundVersion, Properties, VersionRef, Versioning};
use wmall_proto::{BucketName, FileId, ObjectName, RpcError};

use crate::bucket_cache::BucketStorage;
use crate::seal::{BindingSubject, KEY_ID_BYTES, SealKeys};
use crate::store::{Client, ClientInner, unexpected_response};
use crate::{ClientError, PutOptions, Source};

/// An object that is younger than this may have a key that the cached keyring lacks.
const RECENT_OBJECT_AGE_MS: u64 = 10_000;

/// The keys of a sealed object, or why this client has none.
type ObjectKeys = Result<Option<SealKeys>, RpcError>;

impl ClientInner {
    /// Like [`Self::bucket_storage`], but reads the keyring again if the cached keys cannot decrypt
    /// one of the stored `etags`.
    pub(crate) async fn bucket_storage_for_etags(
        self: &Arc<Self>,
        bucket: &BucketName,
        etags: &[&str],
    ) -> Result<BucketStorage, RpcError> {
        let storage = self.bucket_storage(bucket).await?;
        if etags
            .iter()
            .any(|etag| storage.lacks_key_to_decrypt_etag(etag))
        {
            self.fetch_bucket_storage(bucket).await
        } else {
            Ok(storage)
        }
    }

    /// Looks up an object and its keys. For a sealed object, returns the plaintext size and
    /// decrypted attributes.
    pub(crate) async fn find_object(
        self: &Arc<Self>,
        bucket: &BucketName,
        name: &ObjectName,
        with_attributes: bool,
    ) -> Result<(ResolvedObject, ObjectKeys), RpcError> {
        self.ensure_map().await?;

        // Look up the bucket and the object concurrently. A sealed object needs its attributes, so
        // its lookup is repeated if the bucket was not yet known to be sealed.
        let with_attributes =
            with_attributes || self.acting_for.is_some() || self.buckets.was_sealed(bucket);
        let resolving = async { Ok(self.resolve_object(bucket, name, with_attributes).await) };
        let (storage, found) = tokio::try_join!(self.bucket_storage(bucket), resolving)?;
        let found = match storage.sealed.is_some() && !with_attributes {
            true => Box::pin(self.resolve_object(bucket, name, true)).await?,
            false => found?,
        };

        self.decrypt_object_metadata(storage, bucket, name, found)
            .await
    }

    /// Converts an object's stored size and attributes to plaintext, and selects the keys that may
    /// decrypt its content.
    pub(crate) async fn decrypt_object_metadata(
        self: &Arc<Self>,
        mut storage: BucketStorage,
        bucket: &BucketName,
        name: &ObjectName,
        mut found: ResolvedObject,
    ) -> Result<(ResolvedObject, ObjectKeys), RpcError> {
        if found.record.file != found.file.id {
            return Err(unexpected_response());
        }

        let may_lack_key = match &found.attributes {
            Some(stored) => storage.lacks_key_to_decrypt_etag(&stored.etag),
            None => {
                storage.sealed.is_some()
                    && self.map.now_ms().abs_diff(found.record.modified_ms) < RECENT_OBJECT_AGE_MS
            }
        };
        if may_lack_key {
            storage = self.fetch_bucket_storage(bucket).await?;
        }

        storage.convert_to_plaintext_size(&mut found.record.size);
        let subject = BindingSubject {
            bucket,
            name,
            purpose: Purpose::Object,
            file: found.record.file,
        };
        let opened = found
            .attributes
            .take()
            .map(|stored| storage.decrypt_attributes(stored, Some(subject)))
            .transpose();

        let keys = opened.and_then(|attributes| {
            found.attributes = attributes;
            Ok(storage
                .keys()?
                .map(|keys| keys.for_object(found.attributes.as_ref())))
        });
        Ok((found, keys))
    }
}

impl Client {
    /// Returns whether the cluster lets clients other than gateways use [`Client::writer`].
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn supports_attributes(&self) -> Result<bool, ClientError> {
        Ok(self.status().await?.feature_level >= wmall_proto::release::CLIENT_ATTRIBUTES)
    }

    /// Returns the [id](SealKeys::ids) of the key that sealed a file.
    ///
    /// # Errors
    ///
    /// As [`Client::get`].
    pub async fn key_id(&self, file: FileId) -> Result<[u8; KEY_ID_BYTES], ClientError> {
        self.get(&Source::File(file), None).await?.key_id().await
    }

    /// Returns the key among `keys` that sealed a file, so that the file's id can be recomputed
    /// from its content. Returns all of `keys` if none matches.
    ///
    /// # Errors
    ///
    /// As [`Client::get`].
    pub async fn sealed_with(&self, keys: SealKeys, file: FileId) -> Result<SealKeys, ClientError> {
        if keys.count() < 2 {
            return Ok(keys);
        }
        Ok(keys
            .restricted_to_key(&self.key_id(file).await?)
            .unwrap_or(keys))
    }

    /// Seals an object again with its bucket's current key, and keeps its attributes. The earlier file stays as a
    /// replaced version. Requires feature level 7.
    ///
    /// # Errors
    ///
    /// As [`Client::get`] and [`Client::put`]. `PreconditionFailed` if the object was replaced meanwhile.
    pub async fn reencrypt(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<(), ClientError> {
        let (mut download, mut attributes) = self.get_with_attributes(bucket, name).await?;
        let old = download.manifest().id();
        // A default ETag is derived from the file id, which changes with the key.
        if attributes.etag == Attributes::default_etag(old) {
            attributes.etag.clear();
        }

        let options = PutOptions {
            object: Some((bucket.clone(), name.clone())),
            condition: Condition::Match(old),
            chunk_size: Some(download.manifest().chunk_size()),
            ..PutOptions::default()
        };

        let is_locking = matches!(
            self.versioning(bucket.clone()).await?,
            Versioning::Locking(_)
        );
        let mut properties = match self
            .version(&VersionRef::latest(bucket, name), true)
            .await?
        {
            FoundVersion::Object(_, info) => info.properties,
            FoundVersion::Marker(_) => Properties::default(),
        };
        properties
            .lock
            .retention
            .take_if(|retention| !retention.binds(self.inner.map.now_ms(), false) || !is_locking);

        let mut writer = self.writer(options).await?;
        while let Some(bytes) = download.next().await? {
            writer.write(&bytes).await?;
        }
        writer
            .finish_version(Purpose::Object, attributes, properties)
            .await
            .map(drop)
    }
}

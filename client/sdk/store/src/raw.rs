//! Accesses buckets and objects in their stored form, so that sealed data can be copied without its
//! keys. [`Client::raw_writer`] writes such objects. All calls can fail with the [common
//! errors](Client#errors).

use wmall_proto::copies::{VersionContent, VersionRecord};
use wmall_proto::pool::Bucket;
use wmall_proto::rpc::batch::ResolvedObject;
use wmall_proto::rpc::{Query, QueryReply, UserCommand};
use wmall_proto::versions::{
    FoundVersion, Properties, VersionEntry, VersionId, VersionKind, VersionListing, VersionRef,
};
use wmall_proto::{BucketName, ObjectName};

use crate::error::ClientError;
use crate::store::Client;

impl Client {
    /// Returns a bucket with its encoded keyring, if it is sealed.
    pub async fn raw_bucket(
        &self,
        name: &BucketName,
    ) -> Result<(Bucket, Option<Vec<u8>>), ClientError> {
        Ok(self.inner.read_bucket(name).await?)
    }

    /// Stores an encoded keyring, if the bucket still has the keyring `current`.
    pub async fn set_raw_keyring(
        &self,
        bucket: BucketName,
        current: Option<&[u8]>,
        keyring: Vec<u8>,
    ) -> Result<(), ClientError> {
        let replaces = current.map(|bytes| blake3::hash(bytes).into());
        self.run_admin_command(UserCommand::SetKeyring {
            bucket,
            replaces,
            keyring,
        })
        .await
    }

    /// Returns a page of object versions, each with all the metadata needed to copy it elsewhere,
    /// and whether more pages follow. Internal and unstable.
    #[doc(hidden)]
    pub async fn version_records(
        &self,
        listing: VersionListing,
    ) -> Result<(Vec<VersionRecord>, bool), ClientError> {
        if let Some(QueryReply::VersionRecords(records, more)) = self
            .read_if_query_known(Query::VersionRecords(listing.clone()))
            .await?
        {
            return Ok((records, more));
        }

        // The metadata nodes run a release without this query, so list the versions and look each
        // one up.
        let (bucket, _) = self.raw_bucket(&listing.bucket).await?;
        let (entries, more) = self.versions(listing).await?;
        let lookups = entries
            .into_iter()
            .map(|entry| self.look_up_version_record(&bucket, entry));
        let records = futures_util::future::try_join_all(lookups).await?;
        Ok((records.into_iter().flatten().collect(), more))
    }

    async fn look_up_version_record(
        &self,
        bucket: &Bucket,
        entry: VersionEntry,
    ) -> Result<Option<VersionRecord>, ClientError> {
        let wanted = VersionRef {
            version: Some(entry.version),
            ..VersionRef::latest(&bucket.name, &entry.name)
        };
        let mut record = VersionRecord {
            name: entry.name,
            id: entry.version,
            origin: 0,
            content: None,
            properties: Properties::default(),
        };

        match (self.inner.resolve_version(&wanted, false).await, entry.kind) {
            (Ok(FoundVersion::Object(found, info)), _) => {
                // Omit the version's retention if it is the same as the one that follows from the
                // bucket's retention rule.
                let bucket_retention = record
                    .properties
                    .lock
                    .with_bucket(&bucket.rules, &found.record)
                    .retention;
                record.properties = info.properties;
                record
                    .properties
                    .lock
                    .retention
                    .take_if(|own| Some(*own) == bucket_retention);
                record.origin = found.record.modified_ms * 1000;
                record.content = Some(VersionContent {
                    object: found.record,
                    chunk_size: found.file.record.chunk_size,
                    attributes: found.attributes,
                });
            }
            (Ok(_), VersionKind::DeleteMarker { modified_ms }) => {
                record.origin = modified_ms * 1000
            }
            (Err(error), _) if error.code != wmall_proto::ErrorCode::NotFound => {
                return Err(error.into());
            }
            _ => return Ok(None),
        }

        if let VersionId::Number(number) = record.id {
            record.origin = number;
        }
        Ok(Some(record))
    }

    /// Looks up an object, with its stored size and attributes.
    pub async fn raw_object(
        &self,
        bucket: &BucketName,
        name: &ObjectName,
    ) -> Result<ResolvedObject, ClientError> {
        Ok(self.inner.resolve_object(bucket, name, true).await?)
    }
}

//! The calls of S3 multipart uploads.

use wmall_proto::attributes::{Attributes, Multipart, Part, Purpose};
use wmall_proto::rpc::{NameCommand, Query, QueryReply};
use wmall_proto::{BucketName, ObjectName, UploadId};

use crate::error::ClientError;
use crate::seal::BindingSubject;
use crate::store::{Client, unexpected_response};

impl Client {
    /// Starts a multipart upload, whose parts an [`ObjectWriter`](crate::ObjectWriter) writes.
    pub async fn begin_multipart(
        &self,
        bucket: BucketName,
        name: ObjectName,
        attributes: Attributes,
    ) -> Result<UploadId, ClientError> {
        self.inner.ensure_map_and_time().await?;
        let attributes = self
            .inner
            .bucket_storage(&bucket)
            .await?
            .encrypt_attributes(attributes)?;

        // Lifecycle rules measure the upload's age from this time. A lagging cluster clock must not
        // make the upload expire early.
        let started_ms = self.inner.map.now_ms().max(wmall_base::clock::now_ms());
        let id = UploadId::new(started_ms, wmall_base::random::bytes());
        self.send_namespace_command(NameCommand::BeginMultipart(bucket, name, id, attributes))
            .await
            .map(|()| id)
    }

    /// Aborts a multipart upload.
    pub async fn abort_multipart(
        &self,
        bucket: BucketName,
        upload: Multipart,
    ) -> Result<(), ClientError> {
        self.send_namespace_command(NameCommand::AbortMultipart(bucket, upload.name, upload.id))
            .await
    }

    /// Returns up to 1,000 unfinished multipart uploads, and whether more follow.
    pub async fn multiparts(
        &self,
        bucket: BucketName,
        prefix: String,
        after: Option<Multipart>,
    ) -> Result<(Vec<Multipart>, bool), ClientError> {
        match self
            .inner
            .read(Query::Multiparts {
                bucket,
                prefix,
                after,
            })
            .await?
        {
            QueryReply::Multiparts(uploads, more) => Ok((uploads, more)),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns an upload's attributes, up to `limit` of its parts after the number `after`, and whether more follow.
    pub async fn parts(
        &self,
        bucket: BucketName,
        upload: Multipart,
        after: u32,
        limit: u32,
    ) -> Result<(Attributes, Vec<Part>, bool), ClientError> {
        match self
            .inner
            .read(Query::Parts {
                bucket: bucket.clone(),
                upload: upload.clone(),
                after,
                limit,
            })
            .await?
        {
            QueryReply::Parts(attributes, mut parts, more) => {
                let all = parts
                    .iter()
                    .map(|part| &part.attributes)
                    .chain([&attributes]);
                let etags = Vec::from_iter(all.map(|one| one.etag.as_str()));
                let storage = self.inner.bucket_storage_for_etags(&bucket, &etags).await?;

                for part in &mut parts {
                    let subject = BindingSubject {
                        bucket: &bucket,
                        name: &upload.name,
                        purpose: Purpose::Part(upload.id, part.number),
                        file: part.file,
                    };
                    storage.convert_to_plaintext_size(&mut part.size);
                    part.attributes = storage
                        .decrypt_attributes(std::mem::take(&mut part.attributes), Some(subject))?;
                }
                Ok((storage.decrypt_attributes(attributes, None)?, parts, more))
            }
            _ => Err(unexpected_response().into()),
        }
    }
}

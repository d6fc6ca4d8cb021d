//! Identifies a multipart upload, and reads its parts.

use std::sync::Arc;

use s3s::{S3Result, s3_error};
use wmall_client_store::{SealKeys, sealed_size};
use wmall_proto::attributes::{Attributes, Multipart, Part};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::{PoolId, UploadId};

use super::write::ObjectLocation;
use crate::content::SourceFile;
use crate::context::{RequestContext, parse_bucket_and_key};
use crate::error::IntoS3;
use crate::placement::Placement;

pub(super) fn placement_of(part: &Part) -> S3Result<Placement> {
    Placement::of(part).ok_or_else(|| malformed_part_error(part))
}

fn malformed_part_error(part: &Part) -> s3s::S3Error {
    s3_error!(
        InvalidPart,
        "the record of part {} is malformed; upload the part again",
        part.number
    )
}

#[derive(Clone)]
pub(super) struct MultipartUploadRef {
    pub(super) to: ObjectLocation,
    pub(super) id: UploadId,
}

impl MultipartUploadRef {
    pub(super) fn parse(bucket: &str, key: &str, id: &str) -> S3Result<Self> {
        Ok(Self {
            to: parse_bucket_and_key(bucket, key)?,
            id: id
                .parse()
                .map_err(|_| s3_error!(NoSuchUpload, "the upload id is malformed"))?,
        })
    }

    /// Returns the upload's attributes, one page of its parts, and whether more parts follow.
    pub(super) async fn parts(
        &self,
        call: &RequestContext,
        after: u32,
        limit: u32,
    ) -> S3Result<(Attributes, Vec<Part>, bool)> {
        call.client()
            .parts(
                self.to.0.clone(),
                Multipart {
                    name: self.to.1.clone(),
                    id: self.id,
                },
                after,
                limit,
            )
            .await
            .s3()
    }

    /// Returns the file of a part. `pool` and `keys` are those of the bucket. Every part is stored in that pool, even
    /// if a file with the same content was first stored in another.
    pub(super) async fn file_of(
        &self,
        call: &RequestContext,
        part: &Part,
        pool: PoolId,
        keys: Option<SealKeys>,
    ) -> S3Result<SourceFile> {
        let multipart = Multipart {
            name: self.to.1.clone(),
            id: self.id,
        };
        let loading = call
            .client()
            .part_manifest(self.to.0.clone(), multipart, part);
        let manifest = loading.await.s3()?;

        let placement = placement_of(part)?;
        let content = placement.file_bytes();
        if manifest.size() != keys.as_ref().map_or(content, |_| sealed_size(content)) {
            return Err(malformed_part_error(part));
        }

        Ok(SourceFile {
            file: Arc::new(manifest).into(),
            pool,
            keys: keys.map(|keys| keys.for_object(Some(&part.attributes))),
            sealed_from: placement.first_chunk() * u64::from(DEFAULT_CHUNK_SIZE),
        })
    }
}

//! What both sides of a mirror know about objects and buckets.

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use wmall_client_store::{ClientError, Keyring};
use wmall_manifest::Manifest;
use wmall_proto::attributes::Attributes;
use wmall_proto::pool::BucketRules;
use wmall_proto::{ChunkId, ErrorCode, FileId, RpcError};

pub(crate) type Result<T> = std::result::Result<T, ClientError>;
pub(crate) type Content<'a> = BoxStream<'a, Result<Bytes>>;

pub(crate) fn error(code: ErrorCode, reason: impl Into<String>, hint: &str) -> ClientError {
    RpcError::new(code, reason).hint(hint).into()
}

/// An entry of a listing.
#[derive(Debug, Clone)]
pub(crate) struct Listed {
    /// The name without the side's prefix.
    pub(crate) name: String,
    /// Changes whenever the object does.
    pub(crate) version: String,
    pub(crate) is_empty: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Object {
    pub(crate) size: u64,
    /// `None` for an object of an S3 service that no mirror wrote.
    pub(crate) cid: Option<FileId>,
    pub(crate) chunk_size: u32,
    pub(crate) attributes: Option<Attributes>,
    /// The ETag on an S3 service, which ties a download to this version.
    pub(crate) s3_etag: Option<String>,
}

impl Object {
    pub(crate) fn is_copy_of(&self, original: &Self) -> bool {
        let has_attributes = self.attributes == original.attributes;
        match self.cid.zip(original.cid) {
            Some((own, other)) => {
                own == other
                    && self.size == original.size
                    && (has_attributes || original.attributes.is_none())
            }
            None => self.size == original.size && has_attributes,
        }
    }
}

/// What a copy of a bucket needs besides its objects.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Settings {
    pub(crate) name: String,
    pub(crate) rules: BucketRules,
    pub(crate) keyring: Option<Vec<u8>>,
}

/// Checks that the keyring `next` of the bucket `name` may replace the destination's.
pub(crate) fn check_keyring(name: &str, current: Option<&[u8]>, next: Option<&[u8]>) -> Result<()> {
    let read = |bytes| Keyring::read(bytes, name);
    let reason = match (current.map(read), next.map(read)) {
        (_, Some(None)) => "the keyring of the source is damaged",
        (None, _) => return Ok(()),
        _ if current == next => return Ok(()),
        (Some(_), None) => "the destination is sealed, but the source is not",
        (Some(Some(current)), Some(Some(next)))
            if current.signer == next.signer && current.version < next.version =>
        {
            return Ok(());
        }
        _ => "the destination has a newer keyring, or that of another bucket",
    };
    Err(error(
        ErrorCode::PreconditionFailed,
        reason,
        "check the order of SOURCE and DEST, or choose an empty destination",
    ))
}

pub(crate) async fn cid_of(mut content: Content<'_>, chunk_size: u32) -> Result<FileId> {
    let chunk_bytes = u64::from(wmall_manifest::check_chunk_size(chunk_size)?);
    let mut chunks = Vec::new();
    let mut hasher = blake3::Hasher::new();
    let mut size = 0;
    while let Some(mut bytes) = content.try_next().await? {
        size += bytes.len() as u64;
        while !bytes.is_empty() {
            hasher
                .update(&bytes.split_to(bytes.len().min((chunk_bytes - hasher.count()) as usize)));
            if hasher.count() == chunk_bytes {
                chunks.push(ChunkId(std::mem::take(&mut hasher).finalize().into()));
            }
        }
    }
    chunks.extend((hasher.count() > 0).then(|| ChunkId(hasher.finalize().into())));
    Ok(Manifest::new(size, chunk_size, chunks)?.id())
}

//! The types and checks for objects and buckets that both sides of a mirror share.

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use wmall_client_store::{ClientError, Keyring};
use wmall_manifest::Manifest;
use wmall_proto::attributes::Attributes;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::Condition;
use wmall_proto::versions::{Properties, VersionId, Versioning};
use wmall_proto::{ChunkId, ErrorCode, FileId, RpcError};

pub(crate) type Result<T> = std::result::Result<T, ClientError>;
pub(crate) type ContentStream<'a> = BoxStream<'a, Result<Bytes>>;

pub(crate) fn client_error(code: ErrorCode, reason: impl Into<String>, hint: &str) -> ClientError {
    RpcError::new(code, reason).hint(hint).into()
}

/// An entry of a listing.
#[derive(Debug, Clone)]
pub(crate) struct ListingEntry {
    /// The name without the side's prefix.
    pub(crate) name: String,
    /// A fingerprint that changes whenever one of the name's versions changes.
    pub(crate) fingerprint: String,
    pub(crate) is_empty: bool,
    /// Whether a current object exists under this name. False if there are only noncurrent versions
    /// and delete markers.
    pub(crate) is_current: bool,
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
    /// The path of the content on an S3 service.
    pub(crate) s3_path: Option<object_store::path::Path>,
}

impl Object {
    /// Returns a clone whose `s3_path` is `path`. The ETag is cleared, because it belongs to the
    /// old path.
    pub(crate) fn with_s3_path(&self, path: &object_store::path::Path) -> Self {
        Self {
            s3_path: Some(path.clone()),
            s3_etag: None,
            ..self.clone()
        }
    }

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

/// Maximum number of versions of one object that a mirror compares, starting with the newest.
pub(crate) const MAX_COMPARED_VERSIONS: usize = 10_000;

/// One version of an object, or a delete marker. An object's history is a list of these, newest
/// first.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Version {
    /// The time at which the original was written, in microseconds. It identifies the version on
    /// both sides; see `wmall_proto::copies`.
    pub(crate) origin: u64,
    /// The version id, if this version is stored in a cluster.
    pub(crate) id: VersionId,
    /// `None` for a delete marker.
    pub(crate) object: Option<Object>,
    pub(crate) properties: Properties,
    /// Whether an S3 service has refused to show the tags.
    pub(crate) lacks_tags: bool,
    /// Whether this may be a copy whose `origin` is the time of copying, not the time of the
    /// original write.
    pub(crate) is_undated: bool,
    /// Whether this is the latest version, but the S3 key for the object's name does not reflect
    /// it. Readers of that key should always see the latest version.
    pub(crate) is_misplaced: bool,
}

impl Version {
    pub(crate) fn written_ms(&self) -> u64 {
        self.origin / 1000
    }

    /// Returns the write condition that holds while this version's content is unchanged.
    pub(crate) fn unchanged_condition(&self) -> Condition {
        let cid = self.object.as_ref().and_then(|object| object.cid);
        cid.map_or(Condition::Absent, Condition::Match)
    }

    pub(crate) fn has_content_of(&self, original: &Self) -> bool {
        match (&self.object, &original.object) {
            (Some(own), Some(other)) => own.is_copy_of(other),
            (own, other) => own == other,
        }
    }
}

/// A change that the mirror makes to one object's versions in the destination bucket.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum DestinationChange {
    /// Stores this version of the source. In a cluster, the condition protects a concurrent write
    /// from being replaced.
    Add(Version, Condition),
    /// Updates the tags or the Object Lock settings of a version in the destination.
    Relabel(Version, Properties),
    /// Deletes this copy.
    Delete(Version),
    /// Removes this current object, as a user's removal of the name would.
    Remove(Version),
}

/// Reads an object of the mirror's source.
pub(crate) trait SourceReader: Sync {
    fn open<'a>(
        &'a self,
        object: &'a Object,
    ) -> futures_util::future::BoxFuture<'a, Result<ContentStream<'a>>>;
}

/// The settings of a bucket that a mirror copies along with the objects.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct BucketSettings {
    pub(crate) name: String,
    pub(crate) rules: BucketRules,
    pub(crate) keyring: Option<Vec<u8>>,
    pub(crate) versioning: Versioning,
}

/// The state of a side at the start of a pass.
#[derive(Debug, Clone, Default)]
pub(crate) struct SideStatus {
    pub(crate) settings: BucketSettings,
    /// The side's prefix within its bucket or, on an S3 service, within the mirror.
    pub(crate) directory: String,
    /// Whether the mirror can read the noncurrent versions of a source, or add them to a destination.
    pub(crate) has_history: bool,
    pub(crate) stores_locks: bool,
    pub(crate) has_lost_chunks: bool,
    /// Whether the access key is not allowed to read a source's versioning or Object Lock settings.
    pub(crate) has_unknown_history: bool,
}

/// The options for preparing a destination for a pass.
pub(crate) struct PrepareOptions<'a> {
    pub(crate) source: &'a SideStatus,
    /// The pool of a bucket that is created.
    pub(crate) pool: Option<&'a wmall_proto::PoolName>,
    pub(crate) keeps_newer: bool,
    pub(crate) is_dry_run: bool,
    /// Whether a missing bucket is an error.
    pub(crate) must_exist: bool,
}

/// Returns the keyring that the destination must have. With `keeps_newer`, the destination keeps
/// its `current` keyring if that is newer than the source's.
pub(crate) fn choose_keyring(
    source: &BucketSettings,
    current: Option<&[u8]>,
    keeps_newer: bool,
) -> Result<Option<Vec<u8>>> {
    let next = source.keyring.as_deref();
    if keeps_newer && next.is_some() && check_keyring(&source.name, next, current).is_ok() {
        return Ok(current.map(Vec::from));
    }
    check_keyring(&source.name, current, next).map(|()| source.keyring.clone())
}

/// Checks that the keyring `next` of the bucket `name` may replace the `current` one.
fn check_keyring(name: &str, current: Option<&[u8]>, next: Option<&[u8]>) -> Result<()> {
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

    Err(client_error(
        ErrorCode::PreconditionFailed,
        reason,
        "check the order of SOURCE and DEST; after a metadata restore the owner runs `wmall seal restore`, \
         and a copy back takes `--if-newer keep`",
    ))
}

/// Rejects copying a sealed bucket to another bucket name or prefix. The names of a sealed object
/// and of its bucket are authenticated with its content, so the copy would be unreadable.
pub(crate) fn check_sealed_names_unchanged(
    source: &SideStatus,
    bucket: &str,
    directory: &str,
) -> Result<()> {
    let BucketSettings { name, keyring, .. } = &source.settings;
    if keyring.is_none() || name == bucket && source.directory == directory {
        return Ok(());
    }

    let reason =
        format!("bucket {name} is sealed, so its objects cannot be read under other names");
    Err(client_error(
        ErrorCode::BadRequest,
        reason,
        "give the bucket the same name, and the same prefix, on both sides",
    ))
}

pub(crate) async fn cid_of(mut content: ContentStream<'_>, chunk_size: u32) -> Result<FileId> {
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

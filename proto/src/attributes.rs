//! Attributes of objects, and multipart uploads. Gateways write them from feature level
//! [`GATEWAYS`](crate::release::GATEWAYS), and clients from [`CLIENT_ATTRIBUTES`](crate::release::CLIENT_ATTRIBUTES).

use bincode::{Decode, Encode};

use crate::{ErrorCode, FileId, ObjectName, RpcError, UploadId};

/// Maximum encoded size of [`Attributes`], in bytes.
pub const MAX_ATTRIBUTE_BYTES: usize = 12 << 10;
/// Highest part number of a multipart upload. The lowest is 1.
pub const MAX_PART_NUMBER: u32 = 10_000;
/// Maximum size of an object that a gateway assembles from parts, in bytes. Internal and unstable.
#[doc(hidden)]
pub const MAX_MULTIPART_BYTES: u64 = 5 << 40;
/// Time after its last part at which a multipart upload expires, in milliseconds.
pub const MULTIPART_EXPIRY_MS: u64 = 7 * 86_400_000;

/// The attribute that holds an object's SHA-256, in base64. Internal and unstable.
#[doc(hidden)]
pub const SHA256_HEADER: &str = "x-amz-checksum-sha256";

/// Metadata that S3 clients store with an object or a part. The metadata nodes do not interpret it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Attributes {
    /// The ETag, without quotes.
    pub etag: String,
    /// Content headers, user metadata and checksums, with names in lower case.
    pub headers: Vec<(String, Vec<u8>)>,
}

impl Attributes {
    /// Returns the ETag of a file whose MD5 is unknown. It has the form of a multipart ETag, so that S3 clients do not
    /// compare it with an MD5.
    pub fn default_etag(file: FileId) -> String {
        format!("{file}-1")
    }

    /// Returns the value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers
            .iter()
            .find(|(stored, _)| stored == name)
            .map(|(_, value)| value.as_slice())
    }

    /// Checks the size limit.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorCode::OutOfBounds`] above [`MAX_ATTRIBUTE_BYTES`], or if the ETag is longer than 128 bytes.
    pub fn check(&self) -> Result<(), RpcError> {
        if self.etag.len() <= 128 && crate::codec::encode(self).len() <= MAX_ATTRIBUTE_BYTES {
            return Ok(());
        }

        let reason =
            format!("attributes are limited to {MAX_ATTRIBUTE_BYTES} bytes, and an ETag to 128");
        Err(RpcError::new(ErrorCode::OutOfBounds, reason))
    }
}

/// The purpose of a commit, which determines how the committed file is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[allow(clippy::manual_non_exhaustive, reason = "the hidden variants are used")]
pub enum Purpose {
    /// The file becomes the object's content.
    Object,
    /// The file becomes the part with this number in a multipart upload of the object. It replaces
    /// any earlier part with that number.
    Part(UploadId, u32),
    /// The file becomes the object's content and completes this multipart upload, whose parts are
    /// released.
    Completion(UploadId),
    /// The file is a copy in another pool, and replaces the original. Only a metadata node may
    /// commit a move.
    Move {
        /// The [`made_at`](crate::pool::Bucket::made_at) of the bucket for which the file moves.
        bucket: u64,
        /// The job whose progress includes this move. `None` for a lifecycle rule.
        job: Option<u64>,
    },
    /// The file is the content of an object version that a mirror copies from another bucket.
    /// Internal and unstable.
    #[doc(hidden)]
    Copy { origin: u64, has_attributes: bool },
    /// The commit only supplies new pieces, to repair a file that is already recorded in the pool.
    /// No object changes. Internal and unstable.
    #[doc(hidden)]
    Repair,
    /// Like [`Self::Part`], for a file that a gateway has cut on the grid of the future object. With
    /// `Condition::Match`, the commit fails unless the part still has that file. Internal and unstable.
    #[doc(hidden)]
    PlacedPart {
        upload: UploadId,
        number: u32,
        /// The size of the part. The file may also hold bytes of the neighbouring parts.
        size: u64,
        /// Whether the file holds exactly the part's content, as with [`Self::Part`].
        is_plain: bool,
    },
    /// Like [`Self::Completion`], from a caller that can read placed parts. Internal and unstable.
    #[doc(hidden)]
    PlacedCompletion(UploadId),
}

impl Purpose {
    /// Returns the upload and the number, if the file becomes a part. Internal and unstable.
    #[doc(hidden)]
    pub fn part(self) -> Option<(UploadId, u32)> {
        match self {
            Self::Part(upload, number) | Self::PlacedPart { upload, number, .. } => {
                Some((upload, number))
            }
            _ => None,
        }
    }
}

/// An unfinished multipart upload, in a listing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Multipart {
    /// Name of the future object.
    pub name: ObjectName,
    /// Id of the upload, which includes its start time.
    pub id: UploadId,
}

/// A part of a multipart upload.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Part {
    /// Number of the part.
    pub number: u32,
    /// File that holds the part's content. If a gateway stored the part, the file may hold it in another order, and
    /// together with bytes of the neighbouring parts.
    pub file: FileId,
    /// Size of the part in bytes.
    pub size: u64,
    /// When the part was written, in milliseconds since the Unix epoch.
    pub modified_ms: u64,
    /// The part's ETag and checksum.
    pub attributes: Attributes,
}

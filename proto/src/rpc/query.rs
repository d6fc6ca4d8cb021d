//! Read-only queries that metadata nodes serve.

use bincode::{Decode, Encode};

use super::batch::ResolvedObject;
use crate::access_key::{AccessKey, KeyId};
use crate::attributes::{Attributes, Multipart, Part};
use crate::capacity::{CapacityPlan, PlannedCapacity};
use crate::chunk::ChunkView;
use crate::file::{FilePage, ListEntry, ObjectEntry, ObjectRecord, TrashEntry};
use crate::grade::{GradesOf, GradesView};
use crate::grant::{Enforcement, Grant};
use crate::health::Upkeep;
use crate::holdings::Holdings;
use crate::identity::{AuditRecord, TokenRecord, User};
use crate::ids::{ChunkId, FileId, PoolId};
use crate::job::{JobView, Operation};
use crate::layout::LayoutView;
use crate::lifecycle::{Cursor, LifecycleRule, MovePlan, MoveRequest};
use crate::names::{BucketName, NodeName, ObjectName};
use crate::node_or_disk::NodeOrDisk;
use crate::pool::Bucket;
use crate::sharing::{Document, Permission, Sharing};
use crate::status::StopView;
use crate::versions::{FoundVersion, VersionEntry, VersionListing, VersionRef, Versioning};

/// A read-only query of the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Query {
    /// Looks up a file by id, with one page of its chunk ids.
    File {
        /// Id of the file.
        id: FileId,
        /// Index of the first chunk to return.
        first: u64,
    },
    /// Looks up an object by name, with the first page of its file's chunk ids.
    Object {
        /// Bucket of the object.
        bucket: BucketName,
        /// Name of the object.
        name: ObjectName,
    },
    /// Lists the objects of a bucket, sorted by name.
    Objects {
        /// Bucket to list.
        bucket: BucketName,
        /// Only names that start with this prefix are listed.
        prefix: String,
        /// Cursor: the listing continues after this name.
        after: Option<ObjectName>,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Lists buckets, sorted by name.
    Buckets {
        /// Cursor: the listing continues after this name.
        after: Option<BucketName>,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Looks up a bucket by name.
    Bucket(BucketName),
    /// Looks up a chunk in every pool that stores it.
    Chunk(ChunkId),
    /// Lists the noncurrent versions in a bucket that can still be restored.
    Trash {
        /// Bucket to list.
        bucket: BucketName,
        /// Only names that start with this prefix are listed.
        prefix: String,
        /// Cursor: the listing continues after this name and version.
        after: Option<(ObjectName, u64)>,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Lists the join tokens that have not expired, including used ones.
    Tokens,
    /// Lists users and their scopes, sorted by name.
    Users {
        /// Cursor: the listing continues after this name.
        after: Option<NodeName>,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Lists audit log entries, oldest first.
    Audit {
        /// Sequence number of the first entry to return.
        first: u64,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Returns the moves needed to drain a node or disk, and the progress so far.
    Drain(NodeOrDisk),
    /// Lists jobs, newest first.
    Jobs,
    /// Returns the layout and a preview of its draft.
    Layout,
    /// Returns the redundancy grades of a set of chunks.
    Grades(GradesOf),
    /// Returns the redundancy grades of each placement group in a pool, for up to 1,000 groups.
    Groups {
        /// Pool to list.
        pool: PoolId,
        /// Number of the first placement group to return.
        first: u32,
    },
    /// Lists events, oldest first.
    Events {
        /// Sequence number of the first event to return. Pruned events are skipped.
        first: u64,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Checks whether a chunk is already committed in a pool, so that it need not be uploaded.
    Known {
        /// Pool to check.
        pool: PoolId,
        /// Id of the chunk.
        chunk: ChunkId,
    },
    /// Validates an operation without performing it. Fails with the error that the operation would return.
    DryRun(Operation),
    /// Previews the effect of stopping these data nodes.
    Stop(Vec<NodeName>),
    /// Previews how full the cluster would be after adding or removing nodes.
    CapacityPlan(CapacityPlan),
    /// Lists the objects of a bucket like a directory: names that contain `delimiter` after `prefix` are
    /// grouped into one entry per [common prefix](crate::file::common_prefix).
    Delimited {
        /// Bucket to list.
        bucket: BucketName,
        /// Only names that start with this prefix are listed.
        prefix: String,
        /// Separator between the levels of a name, usually `/`. Must not be empty.
        delimiter: String,
        /// Cursor: the listing continues after this name or common prefix.
        after: Option<ObjectName>,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Like [`Query::Object`], but also returns the object's attributes.
    Described(BucketName, ObjectName),
    /// Like [`Query::Delimited`], but also returns the ETags. With an empty delimiter, every object
    /// is listed individually.
    Tagged {
        /// Bucket to list.
        bucket: BucketName,
        /// Only names that start with this prefix are listed.
        prefix: String,
        /// Separator between the levels of a name.
        delimiter: String,
        /// Cursor: the listing continues after this name or common prefix.
        after: Option<ObjectName>,
        /// Maximum number of entries. The server returns at most 1,000.
        limit: u32,
    },
    /// Returns whether a bucket is public.
    Public(BucketName),
    /// Lists up to 1,000 access keys whose ids follow the given one.
    Keys(Option<KeyId>),
    /// Lists up to 1,000 unfinished multipart uploads, sorted by name and then by id.
    Multiparts {
        /// Bucket to list.
        bucket: BucketName,
        /// Only names that start with this prefix are listed.
        prefix: String,
        /// Cursor: the listing continues after this upload.
        after: Option<Multipart>,
    },
    /// Returns a multipart upload's attributes and a page of its parts.
    Parts {
        /// Bucket of the future object.
        bucket: BucketName,
        /// The upload.
        upload: Multipart,
        /// Cursor: the listing continues after this part number.
        after: u32,
        /// Maximum number of parts. The server returns at least 1 and at most 1,000.
        limit: u32,
    },
    /// Lists the join tokens for gateways. [`Query::Tokens`] omits them, because earlier releases cannot decode them.
    GatewayTokens,
    /// Returns what each disk holds, and the results of its challenges.
    Holdings,
    /// Returns a read grant for chunks of a file.
    Grant {
        /// Id of the file.
        file: FileId,
        /// Number of the first chunk.
        first: u64,
    },
    /// Returns a read grant for chunks whose file record was lost in a metadata restore.
    Salvage {
        /// Id of the file.
        file: FileId,
        /// The chunks to read.
        chunks: Vec<ChunkId>,
    },
    /// Returns whether read grants are enforced.
    Enforcement,
    /// Like [`Query::Bucket`], but also works for a sealed (encrypted) bucket, and returns its
    /// keyring.
    Keyring(BucketName),
    /// Returns whether access keys and public buckets are suspended after a metadata restore.
    AccessHeld,
    /// Lists the jobs that move objects between pools, and the mirrors that copy buckets. For a
    /// user, the result covers only the buckets that the user may read.
    Upkeep,
    /// Previews a move for one page of the bucket's objects, starting at the cursor.
    MovePlan(MoveRequest, Cursor),
    /// Returns a bucket's lifecycle rules.
    Lifecycle(BucketName),
    /// Lists up to 1,000 imported access keys whose ids follow the given id.
    ImportedKeys(Option<KeyId>),
    /// Looks up versions, as a [batch](super::batch). A lookup of a single version also returns a
    /// full page of its chunk ids.
    Inspect {
        /// Versions to look up.
        versions: Vec<VersionRef>,
        /// Whether a lookup of a single version also returns its parts.
        with_parts: bool,
    },
    /// Lists versions.
    Versions(VersionListing),
    /// Returns a bucket's versioning state.
    Versioning(BucketName),
    /// Returns the rights that a bucket grants, and its guards against public access.
    Sharing(BucketName),
    /// Returns a document that is stored with a bucket, such as its CORS configuration.
    Document(BucketName, Document),
    /// Checks that the caller has the given permission for this object name in this bucket, and
    /// fails otherwise.
    Permits(BucketName, ObjectName, Permission),
    /// Like [`Query::File`], for the part with this number of a multipart upload.
    PartFile(BucketName, Multipart, u32),
    /// Lists the gateways and their traffic.
    Traffic,
    /// Like [`Query::Events`], but includes the event kinds that release 0.3.0 cannot decode.
    /// Internal and unstable.
    #[doc(hidden)]
    AllEvents { first: u64, limit: u32 },
    /// Previews a lifecycle rule for one page of a bucket's objects, starting at the cursor.
    /// Internal and unstable.
    #[doc(hidden)]
    RulePlan(BucketName, Box<LifecycleRule>, Cursor),
    /// Like [`Query::Versions`], but includes all the metadata needed to copy each version.
    /// Internal and unstable.
    #[doc(hidden)]
    VersionRecords(VersionListing),
    /// Returns how far each mirror of a bucket has got, and since when the bucket's history is
    /// complete. Internal and unstable.
    #[doc(hidden)]
    MirrorCoverage(BucketName),
    /// Lists one page of the unnamed files that are in their undelete period. Internal and
    /// unstable.
    #[doc(hidden)]
    RemovedFiles(Cursor),
    /// One of the leader's reports for operators.
    /// Internal and unstable.
    #[doc(hidden)]
    Insight(crate::insight::InsightQuery),
    /// Fails with `QuotaExceeded` if the upload could not commit. Internal and unstable.
    #[doc(hidden)]
    Quota(crate::sizing::QuotaCheck),
    /// Has the leader read the pieces of a chunk, and record the damage that it finds. Internal and unstable.
    #[doc(hidden)]
    Examine(crate::feed::PoolChunk),
    /// Like [`Self::Layout`], with the weights that `LayoutChange::Fit` would set. Internal and unstable.
    #[doc(hidden)]
    FittedLayout { all: bool },
    /// The Merkle root of each page of a file's chunk list, with which a single page can be verified. Internal and
    /// unstable.
    #[doc(hidden)]
    PageRoots(FileId),
}

/// Response to a [`Query`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum QueryReply {
    /// Response to [`Query::File`].
    File(FilePage),
    /// Response to [`Query::Object`].
    Object {
        /// Metadata record of the object.
        record: ObjectRecord,
        /// The bucket's pool, which stores the object's chunks.
        pool: PoolId,
        /// The object's file, with the first page of its chunk ids.
        file: FilePage,
    },
    /// Response to [`Query::Objects`].
    Objects {
        /// Objects in this page.
        entries: Vec<ObjectEntry>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Buckets`].
    Buckets {
        /// Buckets in this page.
        buckets: Vec<Bucket>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Bucket`].
    Bucket(Bucket),
    /// Response to [`Query::Chunk`].
    Chunk(Vec<ChunkView>),
    /// Response to [`Query::Trash`].
    Trash {
        /// Noncurrent versions in this page, sorted by name and then by version.
        entries: Vec<TrashEntry>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Drain`].
    Drain(crate::status::DrainView),
    /// Response to [`Query::Jobs`].
    Jobs(Vec<JobView>),
    /// Response to [`Query::Layout`].
    Layout(LayoutView),
    /// Response to [`Query::Grades`].
    Grades(GradesView),
    /// Response to [`Query::Groups`]. Empty after the last group.
    Groups(Vec<GradesView>),
    /// Response to [`Query::Events`].
    Events {
        /// Events in this page.
        events: Vec<crate::event::Event>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Tokens`].
    Tokens(Vec<TokenRecord>),
    /// Response to [`Query::Users`].
    Users {
        /// Users in this page.
        users: Vec<User>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Audit`].
    Audit {
        /// Audit log entries in this page.
        lines: Vec<AuditRecord>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Known`].
    Known(bool),
    /// Response to [`Query::DryRun`] and [`Query::Permits`]: the operation would be accepted.
    WouldSucceed,
    /// Response to [`Query::Stop`].
    Stop(StopView),
    /// Response to [`Query::CapacityPlan`].
    CapacityPlan(PlannedCapacity),
    /// Response to [`Query::Delimited`].
    Delimited {
        /// Objects and common prefixes in this page, sorted by name.
        entries: Vec<ListEntry>,
        /// Whether more pages follow.
        more: bool,
    },
    /// Response to [`Query::Described`].
    Described(Box<ResolvedObject>),
    /// Response to [`Query::Tagged`]: the entries, each with its stored ETag, and whether more follow.
    Tagged(Vec<(ListEntry, Option<String>)>, bool),
    /// Response to [`Query::Public`].
    Public(bool),
    /// Response to [`Query::Keys`]: the keys, and whether more follow.
    Keys(Vec<AccessKey>, bool),
    /// Response to [`Query::Multiparts`]: the uploads, and whether more follow.
    Multiparts(Vec<Multipart>, bool),
    /// Response to [`Query::Parts`]: the upload's attributes, its parts, and whether more follow.
    Parts(Attributes, Vec<Part>, bool),
    /// Response to [`Query::Holdings`].
    Holdings(Holdings),
    /// Response to [`Query::Grant`] and [`Query::Salvage`]. `None` if grants are not enforced.
    Grant(Option<Grant>),
    /// Response to [`Query::Enforcement`].
    Enforcement(Enforcement),
    /// Response to [`Query::Keyring`]. Only a sealed bucket has a keyring.
    Keyring(Bucket, Option<Vec<u8>>),
    /// Response to [`Query::AccessHeld`].
    AccessHeld(bool),
    /// Response to [`Query::Upkeep`].
    Upkeep(Upkeep),
    /// Response to [`Query::MovePlan`]: the plan for this page, and the cursor for the next page.
    MovePlan(MovePlan, Option<Cursor>),
    /// Response to [`Query::Lifecycle`].
    Lifecycle(Vec<LifecycleRule>),
    /// Response to [`Query::ImportedKeys`]: the ids that the keys' clients use.
    ImportedKeys(Vec<String>),
    /// Response to [`Query::Inspect`].
    Inspected(Vec<Result<FoundVersion, crate::RpcError>>),
    /// Response to [`Query::Versions`]: the entries, and whether more follow.
    Versions(Vec<VersionEntry>, bool),
    /// Response to [`Query::Versioning`].
    Versioning(Versioning),
    /// Response to [`Query::Sharing`].
    Sharing(Sharing),
    /// Response to [`Query::Document`].
    Document(Option<String>),
    /// Response to [`Query::Traffic`].
    Traffic(Vec<crate::health::GatewayTraffic>),
    /// Response to `Query::RulePlan`, with the cursor for the next page. Internal and unstable.
    #[doc(hidden)]
    RulePlan(crate::lifecycle::RulePlan, Option<Cursor>),
    /// Response to `Query::VersionRecords`: the records, and whether more follow. Internal and
    /// unstable.
    #[doc(hidden)]
    VersionRecords(Vec<crate::copies::VersionRecord>, bool),
    /// Response to `Query::MirrorCoverage`. Internal and unstable.
    #[doc(hidden)]
    MirrorCoverage(crate::copies::MirrorCoverage),
    /// Response to `Query::RemovedFiles`: each file with the end of its undelete period, and the
    /// cursor for the next page. Internal and unstable.
    #[doc(hidden)]
    RemovedFiles(Vec<(FileId, u64)>, Option<Cursor>),
    /// The report as JSON, so that a later release can add fields.
    /// Internal and unstable.
    #[doc(hidden)]
    Insight(String),
    /// Response to `Query::Quota`: the largest size that the upload could have, in bytes. Internal
    /// and unstable.
    #[doc(hidden)]
    Quota(u64),
    /// Response to `Query::Examine`. Internal and unstable.
    #[doc(hidden)]
    Verdict(crate::damage::Verdict),
    /// Response to `Query::PageRoots`. Internal and unstable.
    #[doc(hidden)]
    PageRoots(Vec<[u8; 32]>),
}

//! The commands stored in the Raft log. The leader checks signatures and reads clocks before it proposes a
//! command; applying one does neither.

use bincode::{Decode, Encode};
use wmall_placement::{PlannedMove, Reason};
use wmall_proto::access_key::ImportedKey;
use wmall_proto::access_key::{AccessKey, KeyId, Secret};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::capacity::{CapacityLevel, UsageSample};
use wmall_proto::chunk::{ChunkCommit, PieceDigest};
use wmall_proto::identity::{Actor, TokenId, TokenRecord, User};
use wmall_proto::job::{JobChange, JobKind};
use wmall_proto::lifecycle::Cursor;
use wmall_proto::pg::PgKey;
use wmall_proto::pool::{BucketChange, BucketRules};
use wmall_proto::rpc::UpkeepCommand;
use wmall_proto::rpc::{Ack, CommitRequest, Condition, NameCommand, Registration};
use wmall_proto::sharing::Setting;
use wmall_proto::versions::{Properties, VersionChange};
use wmall_proto::{
    Address, BucketName, ChunkId, DiskId, FileId, Incarnation, NodeName, ObjectName, PgId, PoolId,
    PoolName, RequestId, Role, Scheme, UploadId,
};

/// Payload of a Raft entry: commands from one or more callers, applied in order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Batch {
    /// Cluster time at which the batch was proposed, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    pub items: Vec<Envelope>,
}

/// A command with its request ID and the principal that issued it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Envelope {
    /// ID under which the response is cached. `None` for commands that are safe to apply twice.
    pub request: Option<RequestId>,
    /// Principal to record in the audit log. `None` for commands that the cluster issues itself.
    pub by: Option<Actor>,
    pub command: Command,
}

/// A disk's receipt for a piece, without the signature, which the leader has already verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Promise {
    /// Slot that the piece belongs to.
    pub slot: u8,
    /// Disk that signed the receipt.
    pub disk: DiskId,
    /// Incarnation of the disk when it signed.
    pub incarnation: Incarnation,
}

/// Metadata for committing one part of a large file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PartCommit {
    /// User who is uploading the part.
    pub owner: Actor,
    /// Upload that the part belongs to.
    pub upload: UploadId,
    /// Pool that stores the part's chunks.
    pub pool: PoolId,
    /// Index of the part within the file, from 0.
    pub part: u32,
    /// Bucket that the file will be stored in, or `None` if the file will have no name.
    pub bucket: Option<BucketName>,
    /// Durability that each chunk must have reached.
    pub ack: Ack,
}

/// Metadata for committing a file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FileCommit {
    /// Upload that wrote the file's chunks.
    pub upload: UploadId,
    /// Pool that stores the file's chunks.
    pub pool: PoolId,
    /// Content-derived ID of the file.
    pub id: FileId,
    /// Size of the file in bytes.
    pub size: u64,
    /// Size in bytes of every chunk except the last.
    pub chunk_size: u32,
    /// Bucket and object name to point at the file, if any.
    pub object: Option<(BucketName, ObjectName)>,
    /// Precondition on the current target of that name.
    pub condition: Condition,
    /// Number of parts committed earlier for this file.
    pub parts: u32,
    /// Durability that each chunk must have reached.
    pub ack: Ack,
}

/// An item that is scheduled to expire at a known time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Due {
    /// A noncurrent object version: bucket, object name and version number.
    Trash(BucketName, ObjectName, u64),
    /// The pin of a file that was uploaded without a name and then removed.
    Pin(FileId),
    /// A purged bucket that still has noncurrent versions to delete.
    Bucket(BucketName),
    /// A multipart upload that is abandoned, or that has ended and still has parts to release.
    Multipart(UploadId),
}

/// A chunk to delete because no file references it. The deletion is skipped unless the chunk has
/// stayed unreferenced (condemned) since the Raft entry `at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct CondemnedChunk {
    /// Pool that stores the chunk.
    pub pool: PoolId,
    pub chunk: ChunkId,
    /// The value of [`wmall_proto::chunk::Condemned::at`] that the leader saw.
    pub at: u64,
}

/// A planned move of a slot to another disk. Skipped if the replica set has changed since it was planned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct SlotMove {
    /// Placement group that the slot belongs to.
    pub group: PgKey,
    /// Index of the slot in the replica set.
    pub slot: u8,
    /// Destination disk.
    pub to: DiskId,
    /// Version of the replica set that the move was planned against.
    pub row_version: u64,
    /// Why the slot is being moved.
    pub reason: Reason,
}

impl From<&PlannedMove> for SlotMove {
    fn from(planned: &PlannedMove) -> Self {
        let &PlannedMove {
            group,
            slot,
            to,
            row_version,
            reason,
            ..
        } = planned;
        Self {
            group,
            slot,
            to,
            row_version,
            reason,
        }
    }
}

/// A piece that a disk has backfilled and signed a receipt for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct FetchedPiece {
    /// Pool that stores the chunk.
    pub pool: PoolId,
    /// Chunk that the piece belongs to.
    pub chunk: ChunkId,
    /// Slot that the piece belongs to.
    pub slot: u8,
    /// Hash of the piece's contents.
    pub digest: PieceDigest,
}

/// One chunk of a commit, with its verified receipts.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PromisedChunk {
    pub id: ChunkId,
    /// Length of the chunk in bytes.
    pub length: u32,
    /// Replica set version under which the receipts were issued.
    pub row_version: u64,
    /// Digest of each slot's shard in an erasure-coded pool. Empty in a replicated pool.
    pub digests: Vec<PieceDigest>,
    /// The disks' receipts. Empty if the client claims that the chunk is already committed.
    pub promises: Vec<Promise>,
}

/// An administrative operation on nodes and disks. The `what` fields name the target as on the command line,
/// for the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Operate {
    /// Starts a job that moves all data off some disks.
    StartJob {
        /// Whether to drain or to replace the disks.
        kind: JobKind,
        /// Name of the target node or disk.
        what: String,
        /// Disks to empty.
        disks: Vec<DiskId>,
        /// Replacement disk, if one was specified.
        successor: Option<DiskId>,
        /// Number of slots on the disks.
        slots: u64,
        /// Estimated size of those slots in bytes.
        bytes: u64,
        /// Value of the job counter when the job was planned. The command is rejected if the counter has
        /// changed.
        based_on: u64,
    },
    /// Returns draining disks to service, and cancels the jobs that drain them.
    Undrain {
        /// Name of the target node or disk.
        what: String,
        /// Disks to return to service.
        disks: Vec<DiskId>,
    },
    /// Pauses, resumes or cancels a job.
    ChangeJob {
        /// Number of the job.
        number: u64,
        change: JobChange,
    },
    /// Completes the jobs with these numbers, whose disks the leader found empty.
    EndJobs(Vec<u64>),
    /// Starts or ends maintenance of a node, during which it is expected to be unresponsive.
    SetMaintenance {
        /// Name of the data node.
        node: NodeName,
        /// End of the maintenance, in milliseconds since the Unix epoch. `None` ends it immediately.
        until_ms: Option<u64>,
    },
    /// Stages a new weight for a disk in the layout draft.
    StageWeight {
        disk: DiskId,
        /// New placement weight.
        weight: u32,
    },
    /// Adds the disk weights and the zone that a node has requested, and that await an operator's
    /// approval, to the layout draft.
    StageWaiting {
        /// Name of the data node.
        node: NodeName,
    },
    /// Applies the layout draft.
    ApplyLayout {
        /// Expected version of the draft. The command is rejected if it differs.
        version: u64,
    },
    /// Discards the layout draft.
    RevertLayout,
    /// Mutes or unmutes a health finding. A muted finding does not affect the cluster's health status.
    Mute {
        /// Code of the finding.
        code: String,
        /// End of the mute, in milliseconds since the Unix epoch. `None` unmutes.
        until_ms: Option<u64>,
    },
    /// Removes an empty disk from the cluster map.
    Forget {
        /// Name of the disk.
        what: String,
        disk: DiskId,
    },
    /// Releases a disk from quarantine.
    Release {
        /// Name of the disk.
        what: String,
        disk: DiskId,
    },
    /// Raises the feature level. The leader has checked that the metadata nodes support it.
    RaiseFeatureLevel(u32),
    /// Sets the weights that the leader has computed from the disks' capacities. Internal and unstable.
    #[doc(hidden)]
    FitWeights(Vec<(DiskId, u32)>),
    /// Deletes whatever keeps one of `files` under `target`. Internal and unstable.
    #[doc(hidden)]
    AcceptLoss {
        target: wmall_proto::damage::LossTarget,
        files: Vec<wmall_proto::FileId>,
        /// Whether every disk has responded, so that no lock can protect anything.
        is_certain: bool,
    },
    /// Lets repairs go on until this time despite the present mass failure. Internal and unstable.
    #[doc(hidden)]
    ResumeRepairs(Option<u64>),
}

/// A mutation of the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Command {
    /// Creates a pool with the replica sets that the leader computed.
    CreatePool {
        /// Name of the pool.
        name: PoolName,
        /// Replication or erasure-coding scheme.
        scheme: Scheme,
        /// The pool has `1 << pg_bits` placement groups.
        pg_bits: u8,
        /// Replica set of each placement group.
        rows: Vec<Vec<DiskId>>,
        /// Cluster map version that `rows` was computed for. The command is rejected if the map has changed.
        based_on: u64,
    },
    /// Creates a bucket.
    CreateBucket {
        /// Name of the bucket.
        name: BucketName,
        /// Pool that will store the bucket's objects.
        pool: PoolName,
        /// Retention, undelete period and quotas.
        rules: BucketRules,
    },
    /// Changes a bucket's rules.
    ChangeBucket {
        /// Name of the bucket.
        name: BucketName,
        /// Rules to change.
        change: BucketChange,
    },
    /// Changes the namespace: removes, restores, purges or imports objects and pins.
    Name(NameCommand),
    /// Removes expired items. Each is given with its expiry time in milliseconds since the Unix epoch.
    Expire(Vec<(u64, Due)>),
    /// Deletes condemned chunks whose grace period has expired.
    DeleteChunks(Vec<CondemnedChunk>),
    /// Advances the upload fence. An upload that started before the fence can never commit.
    FenceUploads {
        /// The new fence, in milliseconds since the Unix epoch.
        before_ms: u64,
    },
    /// Drops the staged parts of uploads that can no longer commit, because they started before the
    /// upload fence.
    DropParts(Vec<(UploadId, PoolId, u32)>),
    /// Releases the chunk references of stored chunk lists that no longer belong to a file or
    /// upload. Each list is given by its number.
    ReleaseLists(Vec<u64>),
    /// Starts a new metadata incarnation after a restore. Invalidates all feed positions and all earlier
    /// receipts.
    BeginEpoch {
        /// Feed epoch of the new incarnation. Must be unique.
        epoch: u64,
        /// New version of every replica set. Must be higher than any version used in an earlier incarnation.
        rows_from: u64,
    },
    /// Resumes deletion after a restore. Also starts a new feed epoch, which makes every data node recheck
    /// all its pieces. Otherwise a node would never ask again about pieces that it had to keep in the
    /// meantime.
    AllowDeletion {
        /// The new feed epoch.
        epoch: u64,
    },
    /// Removes a bucket that has no current objects.
    RemoveBucket {
        /// Name of the bucket.
        name: BucketName,
        /// Whether to delete its noncurrent versions too. If false, a bucket that has any is not removed.
        purge: bool,
    },
    /// Commits one part of a large file.
    CommitPart {
        part: PartCommit,
        /// The part's chunks, followed by the manifest block that lists their IDs.
        chunks: Vec<PromisedChunk>,
    },
    /// Commits a file and makes it visible. For a large file, this follows its `CommitPart` commands.
    CommitFile {
        file: FileCommit,
        /// The chunks that no earlier part contained, followed by the root manifest block if the file has
        /// one.
        chunks: Vec<PromisedChunk>,
    },
    /// Registers a data node and its disks.
    Register {
        /// The node's description of itself and its disks.
        registration: Registration,
        /// ID of the process that the leader saw registered under this name. If two processes register
        /// concurrently, the second no longer matches and is rejected.
        replaces: Option<[u8; 16]>,
        /// Disks that are stale copies: the leader has seen a later journal position for the same
        /// incarnation.
        older: Vec<DiskId>,
    },
    /// Records that a disk has backfilled pieces: closes their repair tickets and clears dirty marks.
    CloseTickets {
        disk: DiskId,
        /// Incarnation of the disk that did the backfill.
        incarnation: Incarnation,
        /// The backfilled pieces. The leader has verified their receipts.
        pieces: Vec<FetchedPiece>,
        /// Placement groups for which the disk has fetched every piece listed as missing.
        clean: Vec<(PoolId, PgId)>,
        /// Raft index at which the disk read the first page of its list of missing pieces.
        as_of: u64,
    },
    /// Creates a join token.
    CreateToken(TokenRecord),
    /// Deletes a join token.
    DropToken(TokenId),
    /// Redeems a single-use join token.
    UseToken {
        id: TokenId,
        /// Name that the joining principal will have.
        name: NodeName,
        /// BLAKE3 hash of the principal's public key.
        key: [u8; 32],
    },
    /// Revokes all certificates issued to a principal so far.
    Revoke {
        /// Name of the principal.
        name: NodeName,
        /// Role of the principal. If `None`, the name must be known in exactly one role.
        role: Option<Role>,
        /// The requesting operator, who may not revoke their own certificate.
        by: Option<Actor>,
    },
    /// Sets a user's access scopes.
    SetScopes(User),
    /// Records an action in the audit log and changes nothing else.
    Note {
        /// Text of the audit record.
        act: String,
    },
    /// Only advances the cluster clock, so that it does not resume from a stale time after a restart.
    Tick,
    /// Moves slots to other disks, as planned by the leader.
    MoveSlots(Vec<SlotMove>),
    /// Reports cluster conditions that the leader observed, for the event log.
    RecordConditions {
        /// How full the cluster is.
        level: CapacityLevel,
        /// Completeness ratio (bytes needed at full redundancy over usable bytes), in parts per million.
        ratio_ppm: u64,
        /// If repairs are halted, the number of disks that went down together and the number of disks in use.
        halted: Option<(u64, u64)>,
        /// Whether any slots are moving or waiting to move.
        moving: bool,
    },
    /// Records disks that the leader found to be down or up again.
    RecordDisks {
        /// Disks that went down.
        down: Vec<DiskId>,
        /// Disks that came back up.
        back: Vec<DiskId>,
    },
    /// Runs an administrative operation. The leader has already made the checks that need more than the
    /// replicated state.
    Operate(Operate),
    /// Records a usage sample for the capacity forecast.
    RecordUsage(UsageSample),
    /// Quarantines a disk that failed storage challenges.
    Quarantine {
        disk: DiskId,
        /// Incarnation of the disk that failed the challenges.
        incarnation: Incarnation,
        /// Human-readable reason, for the event log.
        why: String,
    },
    /// Marks all slots of a disk dirty, because the disk cannot tell which pieces it has lost.
    MarkDirty(DiskId),
    /// Marks the clean slots of a failed disk as unverified. Its pieces may be intact, but do not count until
    /// the disk has re-verified them.
    MarkUnverified(DiskId),
    /// Reports missing or corrupt pieces on a disk, and opens repair tickets for them.
    ReportBad {
        disk: DiskId,
        /// Chunks whose pieces are missing or corrupt.
        chunks: Vec<(PoolId, ChunkId)>,
    },
    /// Records that a duplicate process of a data node was rejected.
    RecordClone {
        /// Node name that both processes use.
        node: NodeName,
        /// Address of the rejected process. `None` if it was the registered process until another replaced
        /// it.
        address: Option<Address>,
    },
    /// Like `CommitFile`, for an object with attributes or a part of a multipart upload.
    Store {
        file: FileCommit,
        chunks: Vec<PromisedChunk>,
        annotation: (Purpose, Attributes),
    },
    /// Creates an access key.
    CreateKey(AccessKey, Secret),
    /// Removes an access key.
    RemoveKey(KeyId),
    /// Makes a bucket public or private.
    SetPublic(BucketName, bool),
    /// Records whether a gateway should be running.
    SetGateway(NodeName, bool),
    /// Turns the enforcement of read grants on or off.
    SetGrants(bool),
    /// Runs one batch of the indexing that must finish before read grants can be enforced. The
    /// random bytes become the secret for issuing grants, if there is none yet.
    PrepareGrants(Secret),
    /// Gives an empty bucket a keyring, which makes it a sealed (client-encrypted) bucket, or
    /// replaces the keyring of a bucket that is already sealed.
    SetKeyring {
        /// Name of the bucket.
        bucket: BucketName,
        /// Hash of the keyring that is replaced.
        replaces: Option<[u8; 32]>,
        /// The new keyring.
        keyring: Vec<u8>,
    },
    /// Lets access keys and public buckets work again after a restore.
    AllowAccess,
    /// After a metadata restore, records the certificate revocations that a data node still knows
    /// but the restored metadata lacks.
    MergeRevocations(NodeName, Vec<wmall_proto::identity::Revocation>),
    /// Changes the jobs that move objects between pools, a bucket's lifecycle rules or mirrors, or
    /// the pools themselves.
    Upkeep(UpkeepCommand),
    /// Saves the position of a job that moves objects or, with `None`, completes the job.
    AdvanceMove(u64, Option<Cursor>),
    /// Removes each listed object, version or upload, provided that one of the bucket's lifecycle
    /// rules says that it has expired.
    ExpireObjects(BucketName, Vec<(ObjectName, Item)>),
    /// Like `CreateKey`, for a key that signs with an imported secret.
    ImportKey(AccessKey, Secret, ImportedKey),
    /// Commits an object as `Store` does, and also stores its tags, its object lock and the layout
    /// of its multipart parts.
    StoreVersion(
        FileCommit,
        Vec<PromisedChunk>,
        (Purpose, Attributes),
        Box<Properties>,
    ),
    /// Changes a setting of a bucket.
    Configure(BucketName, Setting),
    /// Supplies wall-clock time to the later commands of the same entry, while the cluster clock
    /// lags. Internal and unstable.
    #[doc(hidden)]
    WallClock(u64),
    /// Adds a record to the history of usage.
    /// Internal and unstable.
    #[doc(hidden)]
    RecordHistory(wmall_proto::insight::UsageRecord),
    /// Like [`Self::Register`], with one entry for each disk. Internal and unstable.
    #[doc(hidden)]
    RegisterSized {
        registration: Registration,
        replaces: Option<[u8; 16]>,
        older: Vec<DiskId>,
        sizing: Vec<wmall_proto::sizing::DiskSizing>,
    },
    /// Extends or ends the lease of this principal's upload. Internal and unstable.
    #[doc(hidden)]
    ChangeLease(Actor, UploadId, wmall_proto::lease::LeaseChange),
    /// Advances the lease fence to this time, and ends the extensions that have run out. Internal and
    /// unstable.
    #[doc(hidden)]
    ExpireLeases(u64),
    /// Adds a record, with its time and as JSON, to a history of the load. Internal and unstable.
    #[doc(hidden)]
    RecordLoad(wmall_proto::insight::LoadSeries, u64, String),
    /// Records the damage that the leader has found by reading a chunk. Internal and unstable.
    #[doc(hidden)]
    RecordDamage {
        chunk: wmall_proto::feed::PoolChunk,
        /// The slots whose committed digests are wrong, with those digests.
        wrong_digests: Vec<(u8, PieceDigest)>,
        /// The disks that lack their right pieces.
        disks: Vec<DiskId>,
    },
}

/// The object, version or upload under a name that a lifecycle rule acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Item {
    /// The current object.
    Current,
    /// The removed version or delete marker with this number.
    Numbered(u64),
    /// A multipart upload.
    Upload(UploadId),
}

impl PromisedChunk {
    /// Converts a chunk of a commit request, dropping the receipt signatures, which must already be verified.
    pub fn from_commit(chunk: ChunkCommit) -> Self {
        let ChunkCommit {
            id,
            length,
            row_version,
            digests,
            receipts,
        } = chunk;
        let promises = receipts
            .into_iter()
            .map(|r| Promise {
                slot: r.slot,
                disk: r.disk,
                incarnation: r.incarnation,
            })
            .collect();

        Self {
            id,
            length,
            row_version,
            digests,
            promises,
        }
    }
}

impl Command {
    /// Returns whether the command adds metadata at a client's request. Such commands are rejected while the
    /// metadata nodes are out of space. Deletions, revocations, operations on nodes, disks and tokens, and
    /// the cluster's own commands are still accepted.
    pub fn grows(&self) -> bool {
        match self {
            Self::CreatePool { .. }
            | Self::CreateBucket { .. }
            | Self::CommitPart { .. }
            | Self::CommitFile { .. }
            | Self::Store { .. }
            | Self::StoreVersion(..)
            | Self::Name(NameCommand::Version(_, VersionChange::Tags(_)))
            | Self::CreateKey(..)
            | Self::ImportKey(..)
            | Self::Name(NameCommand::BeginMultipart(..))
            | Self::Name(NameCommand::Restore { .. } | NameCommand::Repin(_) | NameCommand::Import { .. }) => true,
            Self::Name(NameCommand::Remove { .. } | NameCommand::Unpin { .. } | NameCommand::Purge { .. })
            // A shorter undelete period or a smaller quota helps to free space.
            | Self::ChangeBucket { .. }
            | Self::Name(NameCommand::AbortMultipart(..) | NameCommand::RemoveGuarded { .. } | NameCommand::RenewRetention(..))
            | Self::RemoveKey(_)
            | Self::SetGrants(_)
            | Self::AllowAccess
            | Self::Upkeep(_)
            | Self::Configure(..)
            | Self::Name(NameCommand::Version(..))
            | Self::AdvanceMove(..)
            | Self::ExpireObjects(..)
            | Self::MergeRevocations(..)
            // Replacing a keyring can revoke a reader's access, so it must work even when space is
            // low.
            | Self::SetKeyring { .. }
            | Self::PrepareGrants(_)
            | Self::SetPublic(..) | Self::SetGateway(..)
            | Self::RemoveBucket { .. }
            | Self::Expire(_)
            | Self::DeleteChunks(_)
            | Self::ReleaseLists(_)
            | Self::FenceUploads { .. }
            | Self::DropParts(_)
            | Self::BeginEpoch { .. }
            | Self::AllowDeletion { .. }
            | Self::Register { .. }
            | Self::RegisterSized { .. }
            | Self::ChangeLease(..)
            | Self::ExpireLeases(_)
            | Self::RecordLoad(..)
            | Self::RecordDamage { .. }
            | Self::CloseTickets { .. }
            // Adding a disk or a metadata node may be the way to get more space.
            | Self::CreateToken(_)
            | Self::DropToken(_)
            | Self::UseToken { .. }
            | Self::Revoke { .. }
            | Self::SetScopes(_)
            | Self::Note { .. }
            | Self::Tick
            | Self::WallClock(_)
            | Self::MoveSlots(_)
            | Self::RecordConditions { .. }
            | Self::RecordDisks { .. }
            | Self::Operate(_)
            | Self::RecordUsage(_)
            | Self::RecordHistory(_)
            | Self::Quarantine { .. }
            | Self::MarkDirty(_)
            | Self::MarkUnverified(_)
            | Self::ReportBad { .. }
            | Self::RecordClone { .. } => false,
        }
    }

    /// Converts a client's commit request into a command.
    pub fn from_commit(owner: Actor, commit: CommitRequest) -> Self {
        let strip =
            |chunks: Vec<ChunkCommit>| chunks.into_iter().map(PromisedChunk::from_commit).collect();

        match commit {
            CommitRequest::Part {
                upload,
                pool,
                part,
                bucket,
                chunks,
                ack,
            } => {
                let part = PartCommit {
                    owner,
                    upload,
                    pool,
                    part,
                    bucket,
                    ack,
                };
                Self::CommitPart {
                    part,
                    chunks: strip(chunks),
                }
            }
            CommitRequest::File {
                upload,
                pool,
                id,
                size,
                chunk_size,
                object,
                condition,
                parts,
                chunks,
                ack,
            } => {
                let file = FileCommit {
                    upload,
                    pool,
                    id,
                    size,
                    chunk_size,
                    object,
                    condition,
                    parts,
                    ack,
                };
                Self::CommitFile {
                    file,
                    chunks: strip(chunks),
                }
            }
        }
    }
}

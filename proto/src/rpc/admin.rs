//! Commands by which users and operators change the metadata.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::commit::Condition;
use crate::Role;
use crate::address::{Address, MetadataAddress};
use crate::file::Pin;
use crate::identity::{Scope, TokenId, User};
use crate::ids::FileId;
use crate::job::Operation;
use crate::names::{BucketName, NodeName, ObjectName, PoolName};
use crate::pool::{BucketChange, BucketRules};
use crate::scheme::Scheme;

/// An administrative command.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum UserCommand {
    /// Creates a pool and its placement groups.
    CreatePool {
        /// Name of the pool.
        name: PoolName,
        /// Redundancy scheme of the pool's chunks.
        scheme: Scheme,
        /// The pool gets `1 << pg_bits` placement groups.
        pg_bits: u8,
    },
    /// Creates a bucket.
    CreateBucket {
        /// Name of the bucket.
        name: BucketName,
        /// Pool that will store the bucket's chunks.
        pool: PoolName,
        /// Retention, undelete and quota rules.
        rules: BucketRules,
    },
    /// Removes a bucket that has no objects.
    RemoveBucket {
        /// Name of the bucket.
        name: BucketName,
        /// Whether to also delete its noncurrent versions permanently. If false, a bucket that has any is not
        /// removed.
        purge: bool,
    },
    /// Changes a bucket's rules.
    ChangeBucket {
        /// Name of the bucket.
        name: BucketName,
        /// Rules to change.
        change: BucketChange,
    },
    /// Allows data to be deleted again after a metadata restore.
    AllowDeletion {
        /// Whether to proceed even though some chunks are unreadable. Disks may then delete pieces that those
        /// chunks need.
        force: bool,
    },
    /// Creates a single-use join token.
    CreateToken {
        /// Id of the token. The secret stays with the operator.
        id: TokenId,
        /// Role that the token grants.
        role: Role,
        /// Name that the joining process must use. Required for users and operators.
        name: Option<NodeName>,
        /// Scopes granted to the new user.
        scopes: Vec<Scope>,
        /// Validity period of the token, in milliseconds.
        ttl_ms: u64,
        /// Whether the disks of a data node that joins with this token get no data until an operator applies
        /// a layout.
        wait_for_layout: bool,
    },
    /// Invalidates an unused join token.
    DropToken(TokenId),
    /// Revokes all certificates issued to a principal so far. The response is [`Response::Revoked`].
    ///
    /// [`Response::Revoked`]: crate::rpc::Response::Revoked
    Revoke {
        /// Name of the principal.
        name: NodeName,
        /// Role of the principal. If `None`, the one role under which the name is known. An explicit role
        /// need not be known to the cluster.
        role: Option<Role>,
    },
    /// Replaces a user's scopes. An empty list removes all permissions.
    SetScopes(User),
    /// Performs an operation on nodes or disks.
    Operate(Operation),
}

/// A change to the Raft membership of the metadata nodes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MemberCommand {
    /// Adds a running metadata node with empty state, once it has caught up.
    Add {
        /// Raft id of the new member. It must never have been used.
        id: u64,
        /// Name of the node, as in its certificate.
        name: NodeName,
        /// Address of the node.
        address: Address,
    },
    /// Removes a member. Its id is never reused.
    Remove {
        /// Raft id of the member.
        id: u64,
    },
    /// Changes the address at which a member is reached.
    SetAddress(MetadataAddress),
}

/// A snapshot or backup file on a metadata node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct SnapshotInfo {
    /// Name of the metadata node.
    pub member: String,
    /// Name of the file.
    pub name: String,
    /// True for a scheduled backup, false for a Raft snapshot.
    pub backup: bool,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// When the file was written, in milliseconds since the Unix epoch.
    pub written_ms: u64,
}

/// A user's change to object names or pins.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum NameCommand {
    /// Removes an object. It can be restored during the bucket's undelete period.
    Remove {
        /// Bucket of the object.
        bucket: BucketName,
        /// Name of the object.
        name: ObjectName,
        /// Precondition that the object must meet.
        condition: Condition,
        /// Whether to delete permanently, without an undelete period.
        purge: bool,
    },
    /// Restores a noncurrent version of an object. The name must not be in use.
    Restore {
        /// Bucket of the object.
        bucket: BucketName,
        /// Name of the object.
        name: ObjectName,
        /// Version to restore, or `None` for the newest.
        version: Option<u64>,
    },
    /// Unpins a file that was uploaded without a name, so that it can be deleted.
    Unpin {
        /// Id of the file.
        file: FileId,
        /// Whether to delete permanently, without an undelete period.
        purge: bool,
    },
    /// Pins an unpinned file again, if its undelete period has not expired.
    Repin(FileId),
    /// Permanently deletes up to 1,000 removed versions. Versions that no longer exist are skipped.
    Purge {
        /// Bucket of the versions.
        bucket: BucketName,
        /// Object name and version number of each version to delete.
        versions: Vec<(ObjectName, u64)>,
    },
    /// Adds a reference to a stored file, with the times that it had in another cluster. Operators only.
    Import {
        /// Id of the file. For an object, the file must be stored in the bucket's pool.
        file: FileId,
        /// The reference to add.
        reference: Reference,
    },
}

/// What keeps an imported file alive. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Reference {
    /// An object. The name must be free or point to the same file. A bucket with retention rejects new
    /// objects, because an early `modified_ms` would shorten their protection.
    Object {
        /// Bucket of the object.
        bucket: BucketName,
        /// Name of the object.
        name: ObjectName,
        /// When the object was written.
        modified_ms: u64,
    },
    /// A removed object, which becomes the newest removed version of its name.
    Removed {
        /// Bucket of the object.
        bucket: BucketName,
        /// Name of the object.
        name: ObjectName,
        /// When the object was written.
        modified_ms: u64,
        /// When the object was removed.
        removed_ms: u64,
        /// When its undelete period expires.
        due_ms: u64,
    },
    /// A pin. It never shortens a pin that the file has already.
    Pin(Pin),
}

impl NameCommand {
    /// Returns true if the command deletes permanently. Such a command needs more than write access and is
    /// recorded in the audit log.
    pub fn is_for_good(&self) -> bool {
        match self {
            Self::Remove { purge, .. } | Self::Unpin { purge, .. } => *purge,
            Self::Purge { .. } => true,
            Self::Restore { .. } | Self::Repin(_) | Self::Import { .. } => false,
        }
    }
}

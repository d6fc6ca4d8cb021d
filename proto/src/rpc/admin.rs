//! Changes that users and operators make.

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

/// A change that an operator makes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum UserCommand {
    /// A pool with a table of its own.
    CreatePool {
        /// Its name.
        name: PoolName,
        /// How it keeps chunks.
        scheme: Scheme,
        /// Its table has `1 << pg_bits` rows.
        pg_bits: u8,
    },
    /// A bucket.
    CreateBucket {
        /// Its name.
        name: BucketName,
        /// Its pool.
        pool: PoolName,
        /// The rules that its owner sets.
        rules: BucketRules,
    },
    /// Removes a bucket without objects.
    RemoveBucket {
        /// Its name.
        name: BucketName,
        /// Together with all that was removed from it and could still be had back; such a bucket stays
        /// otherwise.
        purge: bool,
    },
    /// Changes a bucket's rules.
    ChangeBucket {
        /// Its name.
        name: BucketName,
        /// The changes.
        change: BucketChange,
    },
    /// Lets data be deleted again after a restore.
    AllowDeletion {
        /// Although chunks can't be read: what they are made of may be on disks that would drop it.
        force: bool,
    },
    /// Makes a token. The holder of its secret may join once.
    CreateToken {
        /// Its id; the secret stays with the operator.
        id: TokenId,
        /// The role of its holder.
        role: Role,
        /// Under which name; users and operators must have one.
        name: Option<NodeName>,
        /// The scopes of the new user.
        scopes: Vec<Scope>,
        /// How long it is good.
        ttl_ms: u64,
        /// True if every disk of the data node that joins with it waits for an operator's layout.
        wait_for_layout: bool,
    },
    /// Makes a token void that has not been used.
    DropToken(TokenId),
    /// Has everybody refuse a holder's certificates of before now. The answer is [`Response::Revoked`].
    ///
    /// [`Response::Revoked`]: crate::rpc::Response::Revoked
    Revoke {
        /// The holder's name.
        name: NodeName,
        /// Their role. If none, the one in which that name is known; it may be any that is said.
        role: Option<Role>,
    },
    /// Says what a user may do from now on; with no scopes, nothing.
    SetScopes(User),
    /// Changes that concern nodes and disks.
    Operate(Operation),
}

/// A change of the metadata nodes themselves.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MemberCommand {
    /// Takes a running, empty member in, once it has caught up.
    Add {
        /// A Raft id that no member ever had.
        id: u64,
        /// Its name, as in its certificate.
        name: NodeName,
        /// Where it listens.
        address: Address,
    },
    /// Lets a member go. Its id is never used again.
    Remove {
        /// Its Raft id.
        id: u64,
    },
    /// Says where the others reach a member from now on.
    SetAddress(MetadataAddress),
}

/// A snapshot or a backup that a member keeps.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct SnapshotInfo {
    /// The member.
    pub member: String,
    /// The file's name.
    pub name: String,
    /// Whether it is a scheduled backup; else it is Raft's own.
    pub backup: bool,
    /// Its bytes.
    pub bytes: u64,
    /// When it was written, in milliseconds since the Unix epoch.
    pub written_ms: u64,
}

/// A change of the namespace that a user makes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum NameCommand {
    /// Removes a name. Its former target can be restored for the bucket's grace.
    Remove {
        /// Its bucket.
        bucket: BucketName,
        /// The name.
        name: ObjectName,
        /// The condition on it.
        condition: Condition,
        /// Whether to do without the grace.
        purge: bool,
    },
    /// Points a name, which points to nothing now, to what it pointed to before.
    Restore {
        /// Its bucket.
        bucket: BucketName,
        /// The name.
        name: ObjectName,
        /// One of its former versions; the newest, if none is named.
        version: Option<u64>,
    },
    /// Lets go of a file that was put without a name.
    Unpin {
        /// The file.
        file: FileId,
        /// Whether to do without the grace.
        purge: bool,
    },
    /// Holds a file again that was let go and whose grace is not over.
    Repin(FileId),
    /// Permanently deletes up to 1,000 removed versions. Versions that no longer exist are skipped.
    Purge {
        /// The bucket.
        bucket: BucketName,
        /// The names and version numbers.
        versions: Vec<(ObjectName, u64)>,
    },
    /// Adds a reference to a stored file, with the times that it had in another cluster. Operators only.
    Import {
        /// The file. An object needs it in the pool of its bucket.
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
        /// The bucket.
        bucket: BucketName,
        /// The name.
        name: ObjectName,
        /// When it was written.
        modified_ms: u64,
    },
    /// A removed object, which becomes the newest removed version of its name.
    Removed {
        /// The bucket.
        bucket: BucketName,
        /// The name.
        name: ObjectName,
        /// When it was written.
        modified_ms: u64,
        /// When it was removed.
        removed_ms: u64,
        /// When it can no longer be restored.
        due_ms: u64,
    },
    /// A pin. It never shortens a pin that the file has already.
    Pin(Pin),
}

impl NameCommand {
    /// Whether nothing brings back what it removes: an act that takes more than writing does, and that the
    /// audit log notes.
    pub fn is_for_good(&self) -> bool {
        match self {
            Self::Remove { purge, .. } | Self::Unpin { purge, .. } => *purge,
            Self::Purge { .. } => true,
            Self::Restore { .. } | Self::Repin(_) | Self::Import { .. } => false,
        }
    }
}

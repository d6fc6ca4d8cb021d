//! Bucket settings for gateways, including the rights that a bucket grants to callers in addition
//! to their scopes.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::NodeName;
use crate::identity::Access;
use crate::versions::Versioning;

/// Maximum number of rights per bucket.
pub const MAX_RIGHTS: usize = 256;
/// Maximum encoded size of a [`Setting`], in bytes.
pub const MAX_SETTING_BYTES: usize = 64 << 10;

/// A kind of operation that a bucket can allow callers to perform on its objects.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Permission {
    /// Download current objects.
    Read,
    /// List current objects.
    List,
    /// Upload, replace and tag objects.
    Write,
    /// Delete current objects.
    Delete,
    /// Download versions by their ids.
    ReadVersions,
    /// List versions.
    ListVersions,
    /// Delete versions by their ids.
    DeleteVersions,
    /// List unfinished multipart uploads.
    ListUploads,
}

impl Permission {
    /// All permissions.
    pub const EVERY: &[Self] = &[
        Self::Read,
        Self::List,
        Self::Write,
        Self::Delete,
        Self::ReadVersions,
        Self::ListVersions,
        Self::DeleteVersions,
        Self::ListUploads,
    ];

    /// Returns the name that the command line uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::List => "list",
            Self::Write => "write",
            Self::Delete => "delete",
            Self::ReadVersions => "read-versions",
            Self::ListVersions => "list-versions",
            Self::DeleteVersions => "delete-versions",
            Self::ListUploads => "list-uploads",
        }
    }

    /// Returns the lowest access level to a bucket that includes this permission.
    pub fn access(self) -> Access {
        if matches!(self, Self::Write | Self::Delete | Self::DeleteVersions) {
            Access::Write
        } else {
            Access::Read
        }
    }
}

/// Permissions that a bucket grants to one user or to everyone, for the objects whose names start
/// with a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Right {
    /// The user whose access keys have the right. Unset if everyone has the right, including
    /// anonymous callers.
    pub user: Option<NodeName>,
    /// Prefix of the names that the right covers.
    pub prefix: String,
    /// Whether the right requires an exact match. If so, the object name (or the prefix of a
    /// listing) must equal `prefix`, not merely start with it.
    pub is_exact: bool,
    /// What the right allows.
    pub permissions: BTreeSet<Permission>,
}

impl Right {
    /// Returns whether this right grants `permission` for `name`, which is an object name or, for a
    /// listing, the prefix to list.
    pub fn allows(&self, permission: Permission, name: &str) -> bool {
        self.permissions.contains(&permission)
            && if self.is_exact {
                name == self.prefix
            } else {
                name.starts_with(&self.prefix)
            }
    }
}

impl std::fmt::Display for Right {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let who = self
            .user
            .as_ref()
            .map_or("--anyone".into(), |user| format!("--user {user}"));
        write!(
            f,
            "{who} --prefix {:?}{}",
            self.prefix,
            if self.is_exact { " --exact" } else { "" }
        )?;

        self.permissions
            .iter()
            .try_for_each(|permission| write!(f, " {}", permission.as_str()))
    }
}

/// Guards against public access, as in S3's `PublicAccessBlock`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct PublicBlock {
    /// The bucket cannot be made public.
    pub rejects_public: bool,
    /// If set, the bucket is treated as private even if it has been made public.
    pub ignores_public: bool,
    /// Rights for everyone (`--anyone`) cannot be granted.
    pub rejects_rights: bool,
    /// Existing rights for everyone (`--anyone`) have no effect.
    pub ignores_rights: bool,
}

/// The access that a bucket itself grants to callers, in addition to what their users' scopes
/// allow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Sharing {
    /// Rights that the bucket grants.
    pub rights: Vec<Right>,
    /// Guards against public access, if they are configured.
    pub block: Option<PublicBlock>,
}

/// A text that gateways store with a bucket. The metadata nodes do not interpret it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[allow(clippy::manual_non_exhaustive, reason = "the hidden variants are used")]
pub enum Document {
    /// The CORS configuration.
    Cors,
    /// The bucket's tags.
    Tags,
    /// The S3 bucket policy from which the bucket's rights were derived. The text is deleted when
    /// the rights are changed in any other way.
    Policy,
    /// The lifecycle configuration that an S3 client last wrote. The rules may have changed since.
    /// Internal and unstable.
    #[doc(hidden)]
    Lifecycle,
}

/// A change of a bucket's settings.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Setting {
    /// Changes the versioning.
    Versioning(Versioning),
    /// Stores or removes [`Document::Cors`].
    Cors(Option<String>),
    /// Stores or removes [`Document::Tags`].
    Tags(Option<String>),
    /// Replaces all rights, and [`Document::Policy`].
    Policy(Vec<Right>, Option<String>),
    /// Replaces the right that has the same user and prefix. An empty set of permissions removes
    /// that right.
    Right(Right),
    /// Sets or removes the guards against public access.
    PublicBlock(Option<PublicBlock>),
    /// Replaces all lifecycle rules. Several may have the same id.
    Lifecycle(Vec<crate::lifecycle::LifecycleRule>),
    /// Stores or removes `Document::Lifecycle`.
    /// Internal and unstable.
    #[doc(hidden)]
    LifecycleText(Option<String>),
}

//! Identity and authorization: user scopes, join tokens, revocations and the audit log.
//!
//! A certificate identifies a principal and its role (`access.rs` lists the calls that each role may make).
//! Bucket permissions are stored on the metadata nodes, so they can change without a new certificate.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::{BucketName, NodeName};
use crate::schema::text_schema;
use crate::{ErrorCode, Role};

/// Maximum number of scopes per user.
pub const MAX_SCOPES: usize = 256;
/// Maximum validity period of a certificate, in milliseconds. A full list of revocations drops older ones.
pub const LONGEST_LIFE_MS: u64 = 400 * 86_400_000;

/// A principal, as identified by its certificate.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Actor {
    /// Role of the principal.
    pub role: Role,
    /// Name of the principal.
    pub name: NodeName,
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.role, self.name)
    }
}

/// Access level for a bucket. Each level includes the previous ones.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// List and read objects.
    Read,
    /// Upload, remove and restore objects.
    Write,
    /// Change the bucket's rules and purge its trash.
    Admin,
}

impl Access {
    /// Returns the level as it is written in a scope: `read`, `write` or `admin`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }
}

/// A user's access level for a bucket, written as `BUCKET:read`. The bucket `*` covers every bucket, and
/// files that are uploaded without a name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Scope {
    /// The bucket, or `None` for all buckets.
    pub bucket: Option<BucketName>,
    /// Access level granted.
    pub access: Access,
}

impl Scope {
    /// Returns true if the scope grants `access` to `bucket`. `None` requests access to all buckets.
    pub fn allows(&self, bucket: Option<&BucketName>, access: Access) -> bool {
        self.access >= access && (self.bucket.is_none() || self.bucket.as_ref() == bucket)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bucket = self.bucket.as_ref().map_or("*", BucketName::as_str);
        write!(f, "{bucket}:{}", self.access.as_str())
    }
}

impl FromStr for Scope {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let malformed =
            || format!("invalid scope {text:?}; use BUCKET:read, BUCKET:write or BUCKET:admin");
        let (bucket, access) = text.rsplit_once(':').ok_or_else(malformed)?;
        let access = [Access::Read, Access::Write, Access::Admin]
            .into_iter()
            .find(|a| a.as_str() == access);

        let bucket = match bucket {
            "*" => None,
            name => Some(BucketName::new(name).map_err(|e| e.to_string())?),
        };
        Ok(Self {
            bucket,
            access: access.ok_or_else(malformed)?,
        })
    }
}

impl Serialize for Scope {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

text_schema!(
    Scope,
    "BUCKET:read, BUCKET:write or BUCKET:admin, with * for every bucket."
);

impl<'de> Deserialize<'de> for Scope {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

/// A user and their permissions. A user without a record has no permissions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct User {
    /// Name of the user, as in their certificate.
    pub name: NodeName,
    /// Scopes granted to the user, at most [`MAX_SCOPES`].
    pub scopes: Vec<Scope>,
}

/// Revokes all certificates of a principal that were issued under an earlier version of the cluster map. Map
/// versions only increase, even across restores, so revocation does not depend on any clock.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Revocation {
    /// Principal whose certificates are revoked.
    #[serde(flatten)]
    pub actor: Actor,
    /// Version of the cluster map that added the revocation. [`Revocation::FOR_GOOD`] also revokes future
    /// certificates.
    pub before: u64,
    /// Time of the revocation by the cluster clock, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

impl Revocation {
    /// Value of `before` that revokes permanently. Used for principals that could issue themselves a new
    /// certificate.
    pub const FOR_GOOD: u64 = u64::MAX;
}

/// Public id of a join token: a BLAKE3 hash of its secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct TokenId(pub [u8; 32]);

impl TokenId {
    /// Returns the id of the token with this secret.
    pub fn of(secret: &[u8; 32]) -> Self {
        Self(blake3::derive_key("wmall 2026 join token id v1", secret))
    }

    /// Returns the short form that is shown to users: 12 hex digits.
    pub fn short(&self) -> String {
        crate::ids::to_hex(&self.0[..6])
    }
}

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

impl fmt::Debug for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenId({})", self.short())
    }
}

impl Serialize for TokenId {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

text_schema!(TokenId, "12 hexadecimal digits.");

/// A join token and what it grants.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct TokenRecord {
    /// Id of the token.
    pub id: TokenId,
    /// Role of the principal that joins with the token.
    pub role: Role,
    /// Name that the principal must use. If unset, it may choose any unused name.
    pub name: Option<NodeName>,
    /// Scopes granted to the new user.
    pub scopes: Vec<Scope>,
    /// Expiry time, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// Operator who created the token.
    pub created_by: Option<Actor>,
    /// Whether the disks of a data node that joins with this token get no data until an operator applies a
    /// layout.
    pub wait_for_layout: bool,
    /// Set once the token has been used. Holds the name of the principal that joined, and the
    /// BLAKE3 hash of its key. A caller with the same key may use the token again, in case the
    /// first response was lost.
    pub used: Option<(NodeName, [u8; 32])>,
}

/// An entry of the audit log: an action that an operator performed or attempted.
///
/// Each entry contains the hash of the previous one, so changing or removing an entry can be detected.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct AuditRecord {
    /// Sequence number, starting at 1, without gaps.
    pub number: u64,
    /// Time of the action by the cluster clock, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Principal who acted. Unset if the caller used a join token.
    pub by: Option<Actor>,
    /// The action, written as the command that requests it.
    pub act: String,
    /// Error code if the action was rejected. Unset if it succeeded.
    pub refused: Option<ErrorCode>,
    /// [`AuditRecord::hash`] of the previous entry, or zeros for the first entry.
    #[serde(with = "hex")]
    #[schemars(with = "String")]
    pub before: [u8; 32],
}

/// Serializes a hash as hex digits.
mod hex {
    use serde::{Deserialize, Deserializer, Serializer};

    use crate::ids::{parse_hex, to_hex};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8; 32], s: S) -> Result<S::Ok, S::Error> {
        s.serialize_str(&to_hex(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<[u8; 32], D::Error> {
        parse_hex(&String::deserialize(d)?)
            .ok_or_else(|| serde::de::Error::custom("expected 64 hex digits"))
    }
}

impl AuditRecord {
    /// Returns the BLAKE3 hash of the entry. Text fields are length-prefixed; the layout is in
    /// `proto/FORMAT.md`.
    pub fn hash(&self) -> [u8; 32] {
        let by = self.by.as_ref().map(Actor::to_string).unwrap_or_default();
        let refused = self.refused.map_or("", ErrorCode::as_str);

        let mut hasher = blake3::Hasher::new_derive_key("wmall 2026 audit record v1");
        hasher.update(&self.number.to_le_bytes());
        hasher.update(&self.at_ms.to_le_bytes());
        for text in [by.as_str(), self.act.as_str(), refused] {
            hasher.update(&(text.len() as u64).to_le_bytes());
            hasher.update(text.as_bytes());
        }
        hasher.update(&self.before);
        *hasher.finalize().as_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_scope(text: &str) -> Scope {
        text.parse().unwrap()
    }

    #[test]
    fn scope_allows_its_access_level_and_lower() {
        let blocks = BucketName::new("blocks").unwrap();
        let other = BucketName::new("other").unwrap();
        let write = parse_scope("blocks:write");
        assert!(
            write.allows(Some(&blocks), Access::Read) && write.allows(Some(&blocks), Access::Write)
        );
        assert!(!write.allows(Some(&blocks), Access::Admin));
        assert!(!write.allows(Some(&other), Access::Read), "another bucket");
        assert!(!write.allows(None, Access::Read), "all buckets");

        assert!(
            parse_scope("*:read").allows(None, Access::Read)
                && parse_scope("*:read").allows(Some(&other), Access::Read)
        );
        assert!(!parse_scope("*:read").allows(Some(&other), Access::Write));

        for text in ["blocks:write", "*:admin"] {
            assert_eq!(parse_scope(text).to_string(), text);
        }
        for bad in ["blocks", "blocks:delete", "Blocks:read", ":read", "**:read"] {
            assert!(bad.parse::<Scope>().is_err(), "{bad}");
        }
    }

    #[test]
    fn audit_hash_covers_every_field() {
        let by = Some(Actor {
            role: Role::Admin,
            name: NodeName::new("ops").unwrap(),
        });
        let line = AuditRecord {
            number: 2,
            at_ms: 3,
            by,
            act: "bucket rm logs".into(),
            refused: None,
            before: [9; 32],
        };

        let hex = crate::ids::to_hex(&line.hash());
        assert_eq!(
            hex, "289a8b3774c6940d4295f2782f214cff47454cab3795b3b9d87129cddbd1c59a",
            "golden vector of proto/FORMAT.md"
        );

        let changes: [fn(&mut AuditRecord); 6] = [
            |l| l.number += 1,
            |l| l.at_ms += 1,
            |l| l.by = None,
            |l| l.act.push('x'),
            |l| l.refused = Some(ErrorCode::NotEmpty),
            |l| l.before[0] ^= 1,
        ];
        for change in changes {
            let mut other = line.clone();
            change(&mut other);
            assert_ne!(other.hash(), line.hash(), "{other:?}");
        }
    }
}

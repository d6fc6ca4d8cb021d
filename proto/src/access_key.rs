//! Access keys, with which S3 clients sign their requests to a gateway. A key acts for a user.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::NodeName;
use crate::identity::Scope;
use crate::ids::{parse_hex, to_hex};
use crate::schema::text_schema;
use crate::{ErrorCode, RpcError};

/// Public id of an access key, written as `WM` and 18 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct KeyId(pub [u8; 9]);

impl KeyId {
    /// Returns the stored id of the key that S3 clients know as `name`. A name that is not itself a
    /// `KeyId`, such as the name of an imported key, is hashed.
    pub fn of_name(name: &str) -> Self {
        name.parse().unwrap_or_else(|_| {
            let hash = crate::ChunkId::of(name.as_bytes());
            Self(std::array::from_fn(|at| hash.0[at]))
        })
    }
}

/// An access key imported from another S3 service, in the form that S3 clients use. `Debug` does
/// not show the secret.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct ImportedKey {
    /// The access key id: 3 to 128 printable ASCII characters, except `/`, `,`, `=` and `:`.
    pub name: String,
    /// The secret access key: 8 to 128 printable ASCII characters.
    pub secret: String,
}

impl ImportedKey {
    /// Checks the lengths and the characters.
    ///
    /// # Errors
    ///
    /// `BadRequest` if a request could not be signed with the key, or its secret is too short.
    pub fn check(&self) -> Result<(), RpcError> {
        let is_valid = |text: &str, shortest| {
            (shortest..=128).contains(&text.len())
                && text.bytes().all(|byte| byte.is_ascii_graphic())
        };

        let reason = if !is_valid(&self.name, 3) || self.name.contains(['/', ',', '=', ':']) {
            "the id of a key has 3 to 128 ASCII characters, without spaces or any of / , = :"
        } else if !is_valid(&self.secret, 8) {
            "the secret of a key has 8 to 128 ASCII characters, without spaces"
        } else {
            return Ok(());
        };

        Err(RpcError::new(ErrorCode::BadRequest, reason)
            .hint("give its clients a new key from `wmall key create`"))
    }
}

impl fmt::Debug for ImportedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ImportedKey({})", self.name)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WM{}", to_hex(&self.0).to_uppercase())
    }
}

impl std::str::FromStr for KeyId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = text
            .strip_prefix("WM")
            .and_then(|digits| parse_hex(&digits.to_lowercase()));
        bytes
            .map(Self)
            .ok_or("the id of an access key is WM followed by 18 hexadecimal digits")
    }
}

impl Serialize for KeyId {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

text_schema!(KeyId, "WM followed by 18 hexadecimal digits.");

/// The secret of an access key. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct Secret(pub [u8; 20]);

impl Secret {
    /// Returns the secret in hexadecimal, the form that S3 clients use.
    pub fn expose(&self) -> String {
        to_hex(&self.0)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// An access key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct AccessKey {
    /// Id of the key.
    pub id: KeyId,
    /// User that the key acts for.
    pub user: NodeName,
    /// Scopes that the key is limited to. If empty, the key has all scopes of its user.
    pub scopes: Vec<Scope>,
    /// Creation time, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// Expiry time, in milliseconds since the Unix epoch. Unset if the key does not expire.
    pub expires_ms: Option<u64>,
}

impl AccessKey {
    /// Returns the intersection of the key's scopes and its user's scopes, `of_user`. A key without
    /// scopes gets all of the user's scopes.
    pub fn effective_scopes(&self, of_user: &[Scope]) -> Vec<Scope> {
        if self.scopes.is_empty() {
            return of_user.to_vec();
        }

        let within = |scopes: &[Scope], limits: &[Scope]| -> Vec<Scope> {
            let narrow = |scope: &Scope| {
                let covers =
                    |limit: &&Scope| limit.bucket.is_none() || limit.bucket == scope.bucket;
                let limit = limits
                    .iter()
                    .filter(covers)
                    .map(|limit| limit.access)
                    .max()?;
                Some(Scope {
                    bucket: scope.bucket.clone(),
                    access: scope.access.min(limit),
                })
            };
            scopes.iter().filter_map(narrow).collect()
        };

        [within(&self.scopes, of_user), within(of_user, &self.scopes)].concat()
    }
}

/// The details of a valid access key that a gateway needs to authenticate and authorise requests.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyGrant {
    /// User that the key acts for.
    pub user: NodeName,
    /// See [`AccessKey::effective_scopes`].
    pub scopes: Vec<Scope>,
    /// The key's secret.
    pub secret: Secret,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Access;

    #[test]
    fn effective_scopes_intersect_key_and_user() {
        let all = ["a:read", "a:admin", "b:write", "*:read", "*:write"]
            .map(|s| s.parse::<Scope>().unwrap());
        let subset = |bits: usize| {
            (0..5)
                .filter(|i| bits >> i & 1 == 1)
                .map(|i| all[i].clone())
                .collect()
        };

        for (of_key, of_user) in (0..32).flat_map(|key| (0..32).map(move |user| (key, user))) {
            let id = KeyId([0; 9]);
            let user = "u".parse().unwrap();
            let of_user: Vec<Scope> = subset(of_user);
            let key = AccessKey {
                id,
                user,
                scopes: subset(of_key),
                created_ms: 0,
                expires_ms: None,
            };

            let effective = key.effective_scopes(&of_user);
            for bucket in [None, "a".parse().ok(), "b".parse().ok(), "c".parse().ok()] {
                for access in [Access::Read, Access::Write, Access::Admin] {
                    let allows =
                        |scopes: &[Scope]| scopes.iter().any(|s| s.allows(bucket.as_ref(), access));
                    assert_eq!(
                        allows(&effective),
                        allows(&of_user) && (of_key == 0 || allows(&key.scopes))
                    );
                }
            }
        }
    }
}

//! User-assigned names. Each type validates its text on construction, so a value is always valid.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Error from validating a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty.
    #[error("the {kind} name must not be empty")]
    Empty {
        /// Kind of name, such as `bucket`.
        kind: &'static str,
    },
    /// The name is too long.
    #[error("the {kind} name is too long: {length} bytes, limit {limit}")]
    TooLong {
        /// Kind of name, such as `bucket`.
        kind: &'static str,
        /// Maximum length in bytes.
        limit: usize,
        /// Actual length in bytes.
        length: usize,
    },
    /// The name contains a character that is not allowed.
    #[error("the {kind} name has an invalid character {found:?}; use {allowed}")]
    Character {
        /// Kind of name, such as `bucket`.
        kind: &'static str,
        /// Description of the allowed characters.
        allowed: &'static str,
        /// First character that breaks the rule.
        found: char,
    },
}

const LABEL_SYNTAX_HINT: &str =
    "lower-case letters, digits, '-' and '.', starting with a letter or digit";

fn check_label(kind: &'static str, text: &str) -> Result<(), NameError> {
    check_length(kind, text, 63)?;
    let allowed = |(i, c): (usize, char)| {
        c.is_ascii_lowercase() || c.is_ascii_digit() || (i > 0 && (c == '-' || c == '.'))
    };
    match text.char_indices().find(|&at| !allowed(at)) {
        Some((_, found)) => Err(NameError::Character {
            kind,
            allowed: LABEL_SYNTAX_HINT,
            found,
        }),
        None => Ok(()),
    }
}

fn check_object_name(kind: &'static str, text: &str) -> Result<(), NameError> {
    check_length(kind, text, 1024)?;
    match text.chars().find(|c| c.is_control()) {
        Some(found) => Err(NameError::Character {
            kind,
            allowed: "any characters except control characters",
            found,
        }),
        None => Ok(()),
    }
}

/// RFC 1123 names, plus underscores, which service names use in practice. The last label must not be all
/// digits, because resolvers would read the name as a full or partial IP address.
const HOST_SYNTAX_HINT: &str =
    "dot-separated labels of letters, digits, '-' and '_', with a last label that is not a number";

fn check_host_name(kind: &'static str, text: &str) -> Result<(), NameError> {
    check_length(kind, text, 253)?;
    let invalid_character = |found| {
        Err(NameError::Character {
            kind,
            allowed: HOST_SYNTAX_HINT,
            found,
        })
    };

    let allowed =
        |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '_' | '.');
    if let Some(found) = text.chars().find(|&c| !allowed(c)) {
        return invalid_character(found);
    }

    // A single trailing dot is allowed and makes the name absolute.
    let labels = || text.strip_suffix('.').unwrap_or(text).split('.');
    if labels().any(str::is_empty) {
        return invalid_character('.');
    }
    if labels().any(|part| part.starts_with('-')) {
        return invalid_character('-');
    }

    match labels()
        .next_back()
        .filter(|last| last.bytes().all(|b| b.is_ascii_digit()))
    {
        Some(last) => invalid_character(last.chars().next().unwrap_or('0')),
        None => Ok(()),
    }
}

fn check_length(kind: &'static str, text: &str, limit: usize) -> Result<(), NameError> {
    match text.len() {
        0 => Err(NameError::Empty { kind }),
        length if length > limit => Err(NameError::TooLong {
            kind,
            limit,
            length,
        }),
        _ => Ok(()),
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $kind:literal, $check:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Serialize, JsonSchema)]
        #[serde(transparent)]
        pub struct $name(String);

        impl $name {
            /// Validates `text` and wraps it.
            ///
            /// # Errors
            ///
            /// Fails if the text is empty, is too long, or contains a character that this kind of name does
            /// not allow.
            pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
                let text = text.into();
                $check($kind, &text)?;
                Ok(Self(text))
            }

            /// Returns the name as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        // Names from the wire get the same validation as names that a user types.
        impl<C> Decode<C> for $name {
            fn decode<D: bincode::de::Decoder<Context = C>>(
                d: &mut D,
            ) -> Result<Self, bincode::error::DecodeError> {
                Self::new(String::decode(d)?)
                    .map_err(|e| bincode::error::DecodeError::OtherString(e.to_string()))
            }
        }
        bincode::impl_borrow_decode!($name);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl FromStr for $name {
            type Err = NameError;
            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::new(text)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
                Self::new(String::deserialize(d)?).map_err(serde::de::Error::custom)
            }
        }
    };
}

name!(
    /// Name of a node, such as `metadata-1` or `data-2`. It is also the DNS name in the node's certificate.
    NodeName,
    "node",
    check_label
);
name!(
    /// Name of a pool, such as `3x` or `rs-4-2`.
    PoolName,
    "pool",
    check_label
);
name!(
    /// Name of a bucket. A bucket is a flat namespace of objects that belongs to one pool.
    BucketName,
    "bucket",
    check_label
);
name!(
    /// Name of a zone. A zone is a failure domain defined by the operator.
    ZoneName,
    "zone",
    check_label
);
name!(
    /// A host name, resolved to an IP address by DNS or `/etc/hosts`.
    HostName,
    "host",
    check_host_name
);
name!(
    /// Name of an object within its bucket: up to 1024 bytes of UTF-8 without control characters.
    ObjectName,
    "object",
    check_object_name
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_and_object_names_are_validated() {
        assert!(NodeName::new("metadata-1").is_ok());
        assert_eq!(PoolName::new(""), Err(NameError::Empty { kind: "pool" }));
        assert!(matches!(
            BucketName::new("-a"),
            Err(NameError::Character { found: '-', .. })
        ));
        assert!(matches!(
            BucketName::new("Blocks"),
            Err(NameError::Character { found: 'B', .. })
        ));

        assert!(ObjectName::new("a/b c/日本.blk").is_ok());
        assert!(matches!(
            ObjectName::new("a\nb"),
            Err(NameError::Character { found: '\n', .. })
        ));
        assert!(matches!(
            ObjectName::new("x".repeat(10_000)),
            Err(NameError::TooLong {
                limit: 1024,
                length: 10_000,
                ..
            })
        ));
    }

    #[test]
    fn decoding_rejects_invalid_name() {
        let bytes = crate::codec::encode(&"a\u{7}b".to_string());
        assert!(crate::codec::decode::<ObjectName>(&bytes).is_err());
    }
}

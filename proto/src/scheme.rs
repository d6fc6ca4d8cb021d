//! Redundancy schemes: how many pieces a chunk has, and how many are needed to recover it.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::ChunkId;
use crate::schema::text_schema;

/// Maximum number of pieces per chunk. A commit of [`crate::chunk::MAX_PIECES_PER_COMMIT`] chunks, with a
/// receipt and a digest for each piece, must fit in one message.
pub const MAX_WIDTH: u8 = 16;
/// Maximum number of replicas per chunk. Receipts for replicas are signed in batches, which makes them larger
/// than receipts for shards.
pub const MAX_COPIES: u8 = 8;

/// Redundancy scheme of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Scheme {
    /// Each piece is a full replica of the chunk.
    Replicated {
        /// Number of replicas.
        copies: u8,
    },
    /// Reed-Solomon erasure coding. Any `data` shards are enough to recover the chunk.
    ReedSolomon {
        /// Number of data shards.
        data: u8,
        /// Number of parity shards.
        parity: u8,
    },
}

/// Error from parsing or validating a [`Scheme`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchemeError {
    /// The text is not of the form `3x` or `rs:4+2`.
    #[error("invalid scheme {0:?}; use 3x for three copies or rs:4+2 for Reed-Solomon")]
    Malformed(String),
    /// The number of replicas or shards is not supported.
    #[error(
        "{0} is out of bounds: use 1 to {MAX_COPIES} copies, or up to {MAX_WIDTH} shards with at least one \
         data and one parity shard"
    )]
    OutOfBounds(Scheme),
}

impl Scheme {
    /// Returns the scheme if its piece counts are supported.
    ///
    /// # Errors
    ///
    /// Fails with [`SchemeError::OutOfBounds`] unless the scheme has 1 to [`MAX_COPIES`] replicas, or at most
    /// [`MAX_WIDTH`] shards with at least one data and one parity shard.
    pub fn validate(self) -> Result<Self, SchemeError> {
        let is_supported = match self {
            Self::Replicated { copies } => (1..=MAX_COPIES).contains(&copies),
            Self::ReedSolomon { data, parity } => {
                data >= 1
                    && parity >= 1
                    && u16::from(data) + u16::from(parity) <= u16::from(MAX_WIDTH)
            }
        };

        if is_supported {
            Ok(self)
        } else {
            Err(SchemeError::OutOfBounds(self))
        }
    }

    /// Returns the number of pieces per chunk.
    pub fn width(self) -> usize {
        match self {
            Self::Replicated { copies } => usize::from(copies),
            Self::ReedSolomon { data, parity } => usize::from(data) + usize::from(parity),
        }
    }

    /// Returns the number of pieces needed to recover a chunk.
    pub fn needed(self) -> usize {
        match self {
            Self::Replicated { .. } => 1,
            Self::ReedSolomon { data, .. } => usize::from(data),
        }
    }

    /// Returns the slot that readers of a chunk try first.
    ///
    /// All readers pick the same replica, so that only one node caches the chunk. With erasure coding they
    /// start at slot 0, because the data shards need no decoding.
    pub fn first_slot(self, chunk: &ChunkId) -> usize {
        match self {
            Self::Replicated { copies } => usize::from(chunk.0[31]) % usize::from(copies).max(1),
            Self::ReedSolomon { .. } => 0,
        }
    }

    /// Returns true if `slot` is among the slots that readers of `chunk` try first. The other slots
    /// are rarely read while all nodes respond.
    pub fn is_asked_first(self, chunk: &ChunkId, slot: u8) -> bool {
        let first = self.first_slot(chunk);
        (first..first + self.needed()).contains(&usize::from(slot))
    }

    /// Returns the number of pieces on distinct nodes that `--ack quorum` requires: one more than is needed
    /// to read, capped at the total.
    pub fn quorum(self) -> usize {
        (self.needed() + 1).min(self.width())
    }

    /// Returns the length in bytes of one piece of a chunk of `length` bytes.
    pub fn piece_length(self, length: u32) -> u32 {
        match self {
            Self::Replicated { .. } => length,
            Self::ReedSolomon { data, .. } => length.div_ceil(u32::from(data)),
        }
    }

    /// Returns true if the scheme uses erasure coding rather than replication.
    pub fn is_striped(self) -> bool {
        matches!(self, Self::ReedSolomon { .. })
    }

    /// Returns the total size in bytes of all pieces of a chunk of `length` bytes.
    pub fn stored_bytes(self, length: u64) -> u64 {
        match self {
            Self::Replicated { copies } => length * u64::from(copies),
            Self::ReedSolomon { data, .. } => {
                length.div_ceil(u64::from(data)) * self.width() as u64
            }
        }
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replicated { copies } => write!(f, "{copies}x"),
            Self::ReedSolomon { data, parity } => write!(f, "rs:{data}+{parity}"),
        }
    }
}

impl FromStr for Scheme {
    type Err = SchemeError;
    fn from_str(text: &str) -> Result<Self, SchemeError> {
        let malformed = || SchemeError::Malformed(text.chars().take(40).collect());
        let number = |t: &str| t.parse::<u8>().map_err(|_| malformed());

        let scheme = if let Some(rest) = text.strip_prefix("rs:") {
            let (data, parity) = rest.split_once('+').ok_or_else(malformed)?;
            Self::ReedSolomon {
                data: number(data)?,
                parity: number(parity)?,
            }
        } else {
            let copies = text.strip_suffix('x').ok_or_else(malformed)?;
            Self::Replicated {
                copies: number(copies)?,
            }
        };

        scheme.validate()
    }
}

impl Serialize for Scheme {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

text_schema!(
    Scheme,
    "Redundancy scheme: replication, such as `3x`, or Reed-Solomon erasure coding, such as `rs:4+2`."
);

impl<'de> Deserialize<'de> for Scheme {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_round_trips_and_numbers_are_checked() {
        for (text, needed, width, quorum) in [
            ("1x", 1, 1, 1),
            ("3x", 1, 3, 2),
            ("rs:4+2", 4, 6, 5),
            ("rs:1+1", 1, 2, 2),
        ] {
            let scheme: Scheme = text.parse().unwrap();
            assert_eq!(
                (scheme.needed(), scheme.width(), scheme.quorum()),
                (needed, width, quorum)
            );
            assert_eq!(scheme.to_string(), text);
        }

        for text in [
            "",
            "x",
            "0x",
            "17x",
            "rs:10+7",
            "rs:4",
            "rs:0+2",
            "rs:4+0",
            "rs:200+200",
            "3",
        ] {
            assert!(text.parse::<Scheme>().is_err(), "{text}");
        }
    }

    #[test]
    fn stored_bytes_round_shards_up() {
        let rs: Scheme = "rs:4+2".parse().unwrap();
        assert_eq!(rs.stored_bytes(10), 3 * 6);
        assert_eq!("3x".parse::<Scheme>().unwrap().stored_bytes(10), 30);
    }
}

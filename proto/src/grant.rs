//! Read grants: a metadata node's permission for one principal to read chunks of one file from the data nodes.
//!
//! A grant has one message authentication code per chunk, so a data node needs neither the file's manifest nor a
//! signature check. The key changes whenever a permission is taken away, which voids all earlier grants.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::identity::Actor;
use crate::{ChunkId, ErrorCode, FileId, Role, RpcError};

/// How long a grant is valid, in milliseconds.
pub const GRANT_TTL_MS: u64 = 5 * 60_000;
/// Maximum number of chunks in one grant.
pub const GRANT_CHUNKS: u64 = 128;

/// Returns whether a role needs grants while they are enforced. Nodes and operators can read everything.
pub fn needs_grant(role: Role) -> bool {
    !role.is_privileged()
}

/// Whether a cluster enforces read grants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Enforcement {
    /// Any user who knows a file's id can read it.
    Off,
    /// The metadata nodes are indexing the existing objects. Enforcement starts when they have finished.
    Indexing,
    /// Users need a grant.
    On,
}

/// The key that metadata nodes and data nodes share. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct GrantKey {
    /// Version of the key, which increases whenever the key changes.
    pub epoch: u64,
    secret: [u8; 32],
}

impl std::fmt::Debug for GrantKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GrantKey({})", self.epoch)
    }
}

/// A permission to read consecutive chunks of a file. For this purpose, the file's manifest blocks
/// count as further chunks after its last chunk.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// See [`GrantKey::epoch`].
    pub epoch: u64,
    /// The file.
    pub file: FileId,
    /// When the grant expires, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// The message authentication code of each chunk.
    pub tags: Vec<[u8; 32]>,
}

/// The part of a [`Grant`] that a caller presents to read one chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Pass {
    /// See [`GrantKey::epoch`].
    pub epoch: u64,
    /// The file.
    pub file: FileId,
    /// When the grant expires, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// The chunk's message authentication code.
    pub tag: [u8; 32],
}

impl Grant {
    /// Returns the `Pass` that a caller presents to read chunk `index`, counted from the grant's
    /// first chunk. Returns `None` if the index is out of range.
    pub fn pass(&self, index: usize) -> Option<Pass> {
        let Self {
            epoch,
            file,
            expires_ms,
            ..
        } = *self;
        self.tags.get(index).map(|&tag| Pass {
            epoch,
            file,
            expires_ms,
            tag,
        })
    }
}

fn hash_actor(hasher: &mut blake3::Hasher, Actor { role, name }: &Actor) {
    hasher
        .update(role.as_str().as_bytes())
        .update(&[0])
        .update(name.as_str().as_bytes())
        .update(&[0]);
}

impl GrantKey {
    /// Derives the key of an epoch from the cluster's secret, which data nodes never get.
    pub fn derive(cluster_secret: &[u8; 32], epoch: u64) -> Self {
        Self {
            epoch,
            secret: blake3::keyed_hash(cluster_secret, &epoch.to_le_bytes()).into(),
        }
    }

    fn chunk_mac(
        &self,
        to: &Actor,
        file: &FileId,
        chunk: &ChunkId,
        expires_ms: u64,
    ) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new_keyed(&self.secret);
        hash_actor(
            hasher
                .update(&file.0)
                .update(&chunk.0)
                .update(&expires_ms.to_le_bytes()),
            to,
        );
        hasher.finalize()
    }

    /// Issues a grant for the first [`GRANT_CHUNKS`] of `chunks`. The caller has checked that they belong to the file.
    pub fn grant(&self, to: &Actor, file: FileId, chunks: &[ChunkId], now_ms: u64) -> Grant {
        let expires_ms = now_ms.saturating_add(GRANT_TTL_MS);
        let tag = |chunk| self.chunk_mac(to, &file, chunk, expires_ms).into();
        Grant {
            epoch: self.epoch,
            file,
            expires_ms,
            tags: chunks.iter().take(GRANT_CHUNKS as usize).map(tag).collect(),
        }
    }

    /// Checks that a pass lets `caller` read `chunk` now.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorCode::Denied`] otherwise.
    pub fn check(
        &self,
        pass: &Pass,
        caller: &Actor,
        chunk: &ChunkId,
        now_ms: u64,
    ) -> Result<(), RpcError> {
        // Comparing a `blake3::Hash` takes constant time.
        let why = match () {
            () if pass.epoch != self.epoch => {
                "was issued under another key, because permissions have changed"
            }
            () if self.chunk_mac(caller, &pass.file, chunk, pass.expires_ms) != pass.tag => {
                "was not issued to this caller for this chunk"
            }
            () if pass.expires_ms <= now_ms => "has expired",
            () => return Ok(()),
        };

        Err(
            RpcError::new(ErrorCode::Denied, format!("the read grant {why}"))
                .hint("request a new grant"),
        )
    }
}

/// Computes a proof that `caller` has the bytes of a piece, and not just their hash.
pub fn possession(caller: &Actor, piece: &[u8]) -> blake3::Hash {
    let mut key = blake3::Hasher::new_derive_key("wmall 2026 possession v1");
    hash_actor(&mut key, caller);
    blake3::keyed_hash(key.finalize().as_bytes(), piece)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn pass_is_bound_to_caller_chunk_key_and_time() {
        let actor = |role, name: &str| Actor {
            role,
            name: name.parse().unwrap(),
        };
        let key = GrantKey::derive(&[1; 32], 7);
        let alice = actor(Role::Client, "alice");
        let chunks = [ChunkId([2; 32]), ChunkId([3; 32])];
        let pass = key
            .grant(&alice, FileId([4; 32]), &chunks, 1000)
            .pass(0)
            .unwrap();

        assert_eq!(
            key.check(&pass, &alice, &chunks[0], pass.expires_ms - 1),
            Ok(())
        );
        assert!(
            key.check(&pass, &alice, &chunks[0], pass.expires_ms)
                .is_err()
        );

        assert!(key.check(&pass, &alice, &chunks[1], 0).is_err());
        for thief in [actor(Role::Client, "bob"), actor(Role::Validator, "alice")] {
            assert!(key.check(&pass, &thief, &chunks[0], 0).is_err());
        }

        for other in [GrantKey::derive(&[1; 32], 8), GrantKey::derive(&[9; 32], 7)] {
            assert!(
                other
                    .check(
                        &Pass {
                            epoch: other.epoch,
                            ..pass
                        },
                        &alice,
                        &chunks[0],
                        0
                    )
                    .is_err()
            );
        }

        let bytes = codec::encode(&pass);
        for bit in 0..bytes.len() * 8 {
            let mut altered = bytes.clone();
            altered[bit / 8] ^= 1 << (bit % 8);
            assert!(
                key.check(&codec::decode(&altered).unwrap(), &alice, &chunks[0], 0)
                    .is_err(),
                "bit {bit}"
            );
        }
    }
}

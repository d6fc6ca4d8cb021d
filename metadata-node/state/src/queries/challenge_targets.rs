//! Picks random pieces that a disk should have, as targets for storage challenges.

use wmall_kv::StoreError;
use wmall_proto::chunk::{ChunkRecord, PieceDigest, UNKNOWN_DIGEST};
use wmall_proto::pg::PgKey;
use wmall_proto::{ChunkId, DiskId, PoolId};

use crate::derived::Derived;
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of placement groups tried per sample.
const MAX_GROUPS_TRIED: u64 = 64;

/// A piece that a disk should have according to the metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    pub pool: PoolId,
    pub chunk: ChunkId,
    pub slot: u8,
    pub digest: PieceDigest,
    pub piece_length: u32,
    /// Raft index of the chunk's commit.
    pub committed_at: u64,
}

impl State {
    /// Picks a piece that `disk` should have, using `random` as the seed. Returns `None` if a bounded search
    /// finds none.
    pub fn sample(&self, disk: DiskId, random: [u8; 32]) -> Result<Option<Expected>, StoreError> {
        let derived = self.read();
        let groups: Vec<PgKey> = crate::clean_groups(&derived.topology, disk)
            .into_iter()
            .filter(|group| derived.groups.get(group).is_some_and(|n| *n > 0))
            .collect();
        if groups.is_empty() {
            return Ok(None);
        }

        let seed = random
            .first_chunk()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes));
        for i in 0..MAX_GROUPS_TRIED {
            let group = groups[(seed.wrapping_add(i) % groups.len() as u64) as usize];
            // Search the group from a random chunk ID, and fall back to the start of the group.
            for from in [Some(random), None] {
                if let Some(expected) = self.first_piece_from(&derived, disk, group, from)? {
                    return Ok(Some(expected));
                }
            }
        }
        Ok(None)
    }

    /// Returns the piece that `disk` should have of the first chunk at or after a position in a
    /// placement group. `from` holds the random bytes that select the position; `None` means the
    /// start of the group.
    fn first_piece_from(
        &self,
        derived: &Derived,
        disk: DiskId,
        (pool, pg): PgKey,
        from: Option<[u8; 32]>,
    ) -> Result<Option<Expected>, StoreError> {
        let Some(table) = derived.topology.pools.get(&pool) else {
            return Ok(None);
        };
        let (low, high) = pg.range(table.pool.pg_bits);

        // The leading bits of the ID select the placement group. The remaining bits are random.
        let start = from.map_or(low, |random| {
            let mut id = random;
            id[..4].copy_from_slice(&low.0[..4]);
            let spread = u32::from_be_bytes([high.0[0], high.0[1], high.0[2], high.0[3]])
                - u32::from_be_bytes([low.0[0], low.0[1], low.0[2], low.0[3]]);
            let offset = u32::from_be_bytes([random[0], random[1], random[2], random[3]]) & spread;
            let head = u32::from_be_bytes([low.0[0], low.0[1], low.0[2], low.0[3]]) + offset;
            id[..4].copy_from_slice(&head.to_be_bytes());
            ChunkId(id)
        });

        let after = crate::keys::preceding_key(&keys::chunk_key(pool, &start));
        let prefix = keys::pool_chunks_prefix(pool);
        let page = self.store.scan(&prefix, Some(&after), 1)?;
        let Some((key, _)) = page.first() else {
            return Ok(None);
        };

        let id = key
            .get(prefix.len()..)
            .and_then(|id| <[u8; 32]>::try_from(id).ok())
            .map(ChunkId);
        match id.filter(|id| *id <= high) {
            Some(chunk) => self.expected_piece(derived, disk, pool, chunk),
            None => Ok(None),
        }
    }

    /// Returns the piece of `chunk` that `disk` should have. Returns `None` if the disk has no clean slot for
    /// it, the piece has a repair ticket or an unknown digest, or the chunk is absent or condemned.
    fn expected_piece(
        &self,
        derived: &Derived,
        disk: DiskId,
        pool: PoolId,
        chunk: ChunkId,
    ) -> Result<Option<Expected>, StoreError> {
        let Some((_, row)) = derived.topology.row_of(pool, &chunk) else {
            return Ok(None);
        };
        let Some(slot) = row.clean_slot_of(disk) else {
            return Ok(None);
        };

        let Some(bytes) = self.store.get(&keys::chunk_key(pool, &chunk))? else {
            return Ok(None);
        };
        let record: ChunkRecord = decode(&bytes)?;
        if record.condemned.is_some()
            || self
                .store
                .get(&keys::ticket_key(disk, pool, &chunk))?
                .is_some()
        {
            return Ok(None);
        }

        let scheme = derived.topology.pools[&pool].pool.scheme;
        let digest = match scheme.is_striped() {
            false => Some(chunk.0),
            true => self.digests(pool, &chunk)?.get(usize::from(slot)).copied(),
        };
        let piece_length = scheme.piece_length(record.length);
        let committed_at = record.committed_at;
        let known = digest.filter(|digest| *digest != UNKNOWN_DIGEST);
        Ok(known.map(|digest| Expected {
            pool,
            chunk,
            slot,
            digest,
            piece_length,
            committed_at,
        }))
    }

    /// Returns whether `disk` should still have this piece.
    pub fn still_expects(&self, disk: DiskId, expected: &Expected) -> Result<bool, StoreError> {
        let derived = self.read();
        let now = self.expected_piece(&derived, disk, expected.pool, expected.chunk)?;
        Ok(now.as_ref() == Some(expected))
    }
}

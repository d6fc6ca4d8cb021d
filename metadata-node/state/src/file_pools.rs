//! Decides which pools must keep a file.
//!
//! A file is stored once per pool, however many objects refer to it. Each bucket that refers to the
//! file needs a copy in one pool: the pool to which the bucket has moved the file, or else the
//! bucket's own pool. A move releases the copies that no bucket needs.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_proto::file::{FilePage, FileRecord, Pin};
use wmall_proto::lifecycle::Destination;
use wmall_proto::pool::Bucket;
use wmall_proto::{ErrorCode, FileId, PoolId, RpcError, Topology};

use crate::keys;
use crate::txn::Txn;

/// Maximum number of a file's buckets that are examined. A file in more buckets stays in all its
/// pools.
const MAX_BUCKETS_EXAMINED: usize = 256;
/// The lowest rate limit that may be set for a move between pools, in bytes per second.
const MIN_MOVE_BYTES_PER_SECOND: u64 = 1 << 10;

/// The pool to which each bucket has moved a file, keyed by the bucket's `made_at`.
pub(crate) type PoolByBucket = BTreeMap<u64, PoolId>;

pub(crate) fn load_pool_by_bucket(
    txn: &Txn<'_>,
    file: &FileId,
) -> Result<PoolByBucket, StoreError> {
    Ok(txn
        .get(&keys::pool_by_bucket_key(file))?
        .unwrap_or_default())
}

/// Returns the pools whose copy of a file no bucket needs. The index of references must be
/// complete.
pub(crate) fn unneeded_pools(
    txn: &Txn<'_>,
    file: &FileId,
    record: &FileRecord,
    placement: &PoolByBucket,
) -> Result<Vec<PoolId>, StoreError> {
    let prefix = keys::file_references_prefix(file);
    let mut unneeded = record.pools.clone();
    let mut after = None::<Vec<u8>>;

    for _ in (0..=MAX_BUCKETS_EXAMINED).take_while(|_| record.pin == Pin::None) {
        let Some(key) = txn
            .keys_with_prefix_after(&prefix, after.as_deref(), 1)?
            .pop()
        else {
            return Ok(if after.is_some() {
                unneeded
            } else {
                Vec::new()
            });
        };
        let Some(name) = keys::parse_bucket_name(&key[prefix.len() - 1..]) else {
            break;
        };
        let Some(bucket) = txn.get::<Bucket>(&keys::bucket_key(&name))? else {
            break;
        };

        let needed = placement.get(&bucket.made_at).unwrap_or(&bucket.pool);
        // Keep all pools: nothing records which pool is needed by a multipart part, or by a file
        // whose bucket is still moving.
        let is_part =
            key.get(keys::file_references_in_bucket_prefix(file, &name).len()) == Some(&b'P');
        if is_part || !record.pools.contains(needed) {
            break;
        }

        unneeded.retain(|pool| pool != needed);
        // Seek past this bucket's references, whose keys have a zero byte after the name.
        after = Some([&prefix, name.as_str().as_bytes(), &[1]].concat());
    }
    Ok(Vec::new())
}

/// Returns the pool from which a bucket's clients read a file.
pub(crate) fn pool_to_read(
    txn: &Txn<'_>,
    file: &FilePage,
    bucket: &Bucket,
) -> Result<PoolId, StoreError> {
    let pools = &file.record.pools;
    let moved_to = if pools.len() > 1 {
        load_pool_by_bucket(txn, &file.id)?.remove(&bucket.made_at)
    } else {
        None
    };

    let needed = moved_to
        .into_iter()
        .chain([bucket.pool])
        .find(|pool| pools.contains(pool));
    Ok(needed.or(pools.last().copied()).unwrap_or(bucket.pool))
}

/// Returns the disk space that `size` bytes take in these pools.
pub(crate) fn disk_bytes_in_pools(topology: &Topology, pools: &[PoolId], size: u64) -> u64 {
    pools
        .iter()
        .filter_map(|pool| topology.pools.get(pool))
        .map(|table| table.pool.scheme.stored_bytes(size))
        .sum()
}

/// Checks that the bucket's objects may be moved to the destination `to`, and returns the id of the
/// destination pool.
pub(crate) fn check_move_destination(
    topology: &Topology,
    bucket: &Bucket,
    to: &Destination,
) -> Result<PoolId, RpcError> {
    let missing = || {
        RpcError::not_found(format!("pool named {}", to.pool))
            .hint("`wmall pool ls` lists the pools")
    };
    let pool = topology.pool_named(&to.pool).ok_or_else(missing)?.id;

    let is_redundant = |pool| {
        topology
            .pools
            .get(&pool)
            .is_some_and(|table| table.pool.scheme.width() > table.pool.scheme.needed())
    };
    if is_redundant(bucket.pool) && !is_redundant(pool) {
        let reason = format!(
            "pool {} does not survive the loss of a disk, but the users of bucket {} rely on that",
            to.pool, bucket.name
        );
        return Err(
            RpcError::new(ErrorCode::Unsafe, reason).hint("choose a pool with replicas or parity")
        );
    }

    if to
        .bytes_per_second
        .is_some_and(|rate| rate < MIN_MOVE_BYTES_PER_SECOND)
    {
        return Err(RpcError::new(
            ErrorCode::OutOfBounds,
            "the rate must be at least 1 KiB per second",
        )
        .hint("give a unit, such as 50M, or omit the limit"));
    }
    Ok(pool)
}

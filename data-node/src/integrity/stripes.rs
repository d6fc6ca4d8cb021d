//! Verifies a whole stripe against its chunk id.

use wmall_manifest::Stripe;
use wmall_proto::Scheme;
use wmall_proto::damage::Verdict;
use wmall_proto::feed::PoolChunk;
use wmall_transport::Members;

use crate::peers::{PeerReader, examine};

/// Returns the chunk's scheme if the disk in `slot` is the one that verifies its stripe.
pub(super) fn scheme_if_responsible(
    peers: &PeerReader,
    key: PoolChunk,
    slot: u8,
) -> Option<Scheme> {
    let scheme = peers.map.get().topology.pools.get(&key.pool)?.pool.scheme;
    // The first bytes of the id select the placement group, so the last one spreads the work within it.
    let responsible = usize::from(key.chunk.0[31]) % scheme.width();
    (usize::from(slot) == responsible).then_some(scheme)
}

/// Reads all shards, and has the leader examine the chunk unless they are its encoding. Returns whether every shard is
/// now known to be right or is being repaired.
pub(super) async fn verify_stripe(
    peers: &PeerReader,
    metadata: &Members,
    scheme: Scheme,
    key: PoolChunk,
    length: u32,
) -> bool {
    let shards = peers.read_stripe(key, length, &[]).await;
    let is_complete = shards.iter().flatten().count() == scheme.width();

    let checking = wmall_tasks::blocking(move || {
        let right = Stripe::new(scheme)
            .ok()?
            .right_shards(&shards, key.chunk, length)?;
        let mut pairs = shards.iter().zip(right);
        Some(
            pairs.all(|(stored, (right, _))| stored.as_ref().is_none_or(|stored| *stored == right)),
        )
    });
    if matches!(checking.await, Ok(Some(true))) {
        return is_complete;
    }

    examine(metadata, key).await != Verdict::Inconclusive && is_complete
}

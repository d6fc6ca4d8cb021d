//! The requests that a rebuild sends to data nodes: for their cluster maps, their piece lists and manifest
//! blocks.

use std::collections::{BTreeMap, BTreeSet};

use wmall_manifest::{Stripe, begins_block};
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::{
    DataRequest, ListRequest, MetadataRequest, PiecePage, ReadRequest, Response,
};
use wmall_proto::{Address, ChunkId, DiskId, ErrorCode, NodeName, Role, RpcError, Topology};
use wmall_transport::progress;
use wmall_transport::{Endpoint, Target, collect};

use super::found::{DATA_NODE_TIMEOUT, MAX_PIECE_LIST_ATTEMPTS, RebuildError};
use super::inventory::{FoundChunk, PieceInventory};

pub(super) type AddressesByNode = BTreeMap<NodeName, Address>;

/// Returns the call target for a node, preferring the operator's address in `seeds` over the one in the map.
pub(super) fn rpc_target_of_node(
    map: &Topology,
    node: &NodeName,
    seeds: &AddressesByNode,
) -> Target {
    let known = map.nodes.get(node).map(|n| &n.address);
    let address = seeds
        .get(node)
        .or(known)
        .cloned()
        .unwrap_or(Address::from(([0, 0, 0, 0], 0)));
    Target {
        role: Role::Data,
        node: node.clone(),
        address,
    }
}

/// Fetches the data nodes' saved cluster maps, starting with `seeds` and continuing with the nodes that each
/// map lists.
pub(super) async fn fetch_maps(
    endpoint: &Endpoint,
    seeds: &AddressesByNode,
) -> Result<BTreeMap<NodeName, Topology>, RebuildError> {
    let mut waiting = seeds.clone();
    let mut asked = BTreeSet::new();
    let mut maps = BTreeMap::new();
    let mut last_error = RpcError::new(ErrorCode::NotFound, "no data node returned a map");

    while let Some((node, address)) = waiting.pop_first() {
        asked.insert(node.clone());
        let target = Target {
            role: Role::Data,
            node: node.clone(),
            address,
        };
        match endpoint
            .call(
                &target,
                &MetadataRequest::GetTopology { known: 0 }.into(),
                DATA_NODE_TIMEOUT,
            )
            .await
        {
            Ok(Response::Topology(reply)) => {
                let map = match reply.topology.map(|map| map.decode()).transpose() {
                    Ok(Some(map)) => map,
                    Ok(None) => continue,
                    Err(error) => {
                        last_error = RpcError::internal(error);
                        continue;
                    }
                };

                let more = map.nodes.values().filter(|n| !asked.contains(&n.name));
                for node in more.map(|n| n.name.clone()).collect::<Vec<_>>() {
                    // Keep the first address seen for a node, so that a later map cannot redirect the
                    // request.
                    let address = rpc_target_of_node(&map, &node, seeds).address;
                    waiting.entry(node).or_insert(address);
                }
                maps.insert(target.node, map);
            }
            Ok(_) => last_error = RpcError::internal("unexpected response type"),
            Err(error) => last_error = error,
        }
    }

    if maps.is_empty() {
        Err(RebuildError::NoMap(last_error))
    } else {
        Ok(maps)
    }
}

/// Adds the pieces on a node's disks to `inventory` and returns the number listed. Pieces on a disk whose
/// incarnation is not in the map are counted but not added.
pub(super) async fn list_pieces(
    endpoint: &Endpoint,
    map: &Topology,
    target: &Target,
    inventory: &PieceInventory,
) -> Result<u64, RpcError> {
    let mut count = 0;
    let mut disk = 0;
    let mut after = None;

    loop {
        let PiecePage {
            incarnation,
            pieces,
            next,
            disks,
        } = fetch_piece_list_page(endpoint, target, disk, after).await?;
        if let Some(info) = map.disks.values().find(|d| d.incarnation == incarnation) {
            inventory
                .add(info.id, &pieces)
                .map_err(RpcError::internal)?;
        }

        count += pieces.len() as u64;
        after = next;
        if after.is_none() {
            disk += 1;
            if disk >= disks {
                return Ok(count);
            }
        }
    }
}

async fn fetch_piece_list_page(
    endpoint: &Endpoint,
    target: &Target,
    disk: u32,
    after: Option<PoolChunk>,
) -> Result<PiecePage, RpcError> {
    let list = DataRequest::ListPieces(ListRequest { disk, after }).into();
    let mut last = RpcError::internal("no attempt was made");
    for _ in 0..MAX_PIECE_LIST_ATTEMPTS {
        match endpoint.call(target, &list, DATA_NODE_TIMEOUT).await {
            Ok(Response::Pieces(page)) => return Ok(page),
            Ok(_) => return Err(RpcError::internal("unexpected response type")),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Reads the manifest blocks into the inventory, and verifies each against its chunk id.
pub(super) async fn read_manifest_blocks(
    endpoint: &Endpoint,
    map: &Topology,
    seeds: &AddressesByNode,
    inventory: &PieceInventory,
) -> Result<(), RebuildError> {
    for found in inventory.chunks()? {
        let found = found?;
        let Some(table) = map
            .pools
            .get(&found.key.pool)
            .filter(|_| found.may_be_manifest_block())
        else {
            continue;
        };

        let read = if table.pool.scheme.is_striped() {
            read_from_shards(endpoint, map, seeds, &found).await
        } else {
            read_replica(endpoint, map, seeds, &found).await
        };
        if read.as_deref().is_none_or(begins_block) {
            inventory.add_manifest_block(found.key, read.unwrap_or_default())?;
        }
    }
    Ok(())
}

/// Reads a replicated chunk from the first node that has an intact copy.
async fn read_replica(
    endpoint: &Endpoint,
    map: &Topology,
    seeds: &AddressesByNode,
    found: &FoundChunk,
) -> Option<Vec<u8>> {
    let PoolChunk { pool, chunk } = found.key;
    for &(disk, _) in &found.pieces {
        let Some(node) = map.node_of(disk) else {
            continue;
        };

        let target = rpc_target_of_node(map, &node.name, seeds);
        match read_piece(endpoint, &target, PoolChunk { pool, chunk }, disk, None).await {
            Ok(bytes) if ChunkId::of(&bytes) == chunk => return Some(bytes),
            Ok(_) => tracing::warn!(
                name: "a_block_of_a_manifest_is_rotten_there",
                %chunk, node = %target.node,
                "a manifest block on this node is corrupt"
            ),
            Err(error) => tracing::warn!(
                name: "a_block_of_a_manifest_can_t_be_read_there",
                %error, %chunk,
                "cannot read a replica of a manifest block"
            ),
        }
    }
    None
}

/// Reassembles a chunk from its shards, verifying each shard against the digest that its disk reported.
async fn read_from_shards(
    endpoint: &Endpoint,
    map: &Topology,
    seeds: &AddressesByNode,
    found: &FoundChunk,
) -> Option<Vec<u8>> {
    let PoolChunk { pool, chunk } = found.key;
    let scheme = map.pools.get(&pool)?.pool.scheme;
    let length = found.length()?;
    let digests = found.digests();

    let mut shards: Vec<Option<Vec<u8>>> = vec![None; scheme.width()];
    for (slot, disk) in found.pieces.iter().map(|(disk, piece)| (piece.slot, *disk)) {
        let skip_slot = shards.get(usize::from(slot)).is_none_or(Option::is_some);
        let Some(node) = map.node_of(disk).filter(|_| !skip_slot) else {
            continue;
        };

        let target = rpc_target_of_node(map, &node.name, seeds);
        match read_piece(
            endpoint,
            &target,
            PoolChunk { pool, chunk },
            disk,
            Some(slot),
        )
        .await
        {
            Ok(bytes) if digests.contains(&(slot, *blake3::hash(&bytes).as_bytes())) => {
                shards[usize::from(slot)] = Some(bytes);
            }
            Ok(_) => {
                tracing::warn!(
                    name: "a_shard_of_a_block_is_rotten_there",
                    %chunk, node = %target.node,
                    "a shard of a manifest block on this node is corrupt"
                )
            }
            Err(error) => tracing::warn!(
                name: "a_shard_of_a_block_can_t_be_read_there",
                %error, %chunk,
                "cannot read a shard of a manifest block"
            ),
        }

        if shards.iter().flatten().count() >= scheme.needed() {
            break;
        }
    }

    let joined = Stripe::new(scheme).and_then(|stripe| stripe.join(shards, length));
    let bytes = joined
        .inspect_err(|e| {
            tracing::warn!(
                name: "a_block_can_t_be_put_together",
                %e, %chunk,
                "cannot reassemble a manifest block from its shards"
            )
        })
        .ok()?;
    Some(bytes.concat()).filter(|bytes| ChunkId::of(bytes) == chunk)
}

async fn read_piece(
    endpoint: &Endpoint,
    target: &Target,
    PoolChunk { pool, chunk }: PoolChunk,
    disk: DiskId,
    slot: Option<u8>,
) -> Result<Vec<u8>, RpcError> {
    let request = ReadRequest {
        pool,
        chunk,
        disk: Some(disk),
        slot,
        offset: 0,
        length: u32::MAX,
    };

    let mut reply = endpoint
        .ask(
            target,
            &DataRequest::ReadPiece(request).into(),
            DATA_NODE_TIMEOUT,
        )
        .await?;
    let Response::Piece { length, .. } = reply.response else {
        return Err(RpcError::internal("unexpected response type"));
    };

    let reading = collect(&mut reply.body, length as usize, |_| ());
    let timed_out = |_| {
        RpcError::new(
            ErrorCode::Timeout,
            format!("timed out while reading a piece from {}", target.node),
        )
    };
    Ok(progress::timeout(DATA_NODE_TIMEOUT, reading)
        .await
        .map_err(timed_out)??
        .concat())
}

//! `wmall meta rebuild`: reconstructs the metadata from the data nodes, or adds their newer files to a
//! backup. The result is a snapshot file for `wmall meta snapshot restore`.
//!
//! 1. Fetch each data node's saved cluster map. The pools, replica sets and disks come from the newest map
//!    that two nodes agree on, or from the one the operator chooses.
//! 2. List the pieces on each node's disks. An unresponsive node fails the rebuild, unless the operator
//!    chooses to go on without it. Files that only that node could identify are then missing from the result.
//! 3. Read the manifests' root blocks, verify their hashes, and recover the multi-chunk files from them.
//!    Every remaining chunk becomes a single-chunk file.
//!
//! The pieces and the state are kept in temporary databases next to the output (`docs/limits.md`).

mod agree;
mod ask;
mod found;
mod inventory;
mod write;

pub use found::{RebuildError, Rebuilt};
use std::io::{BufWriter, Write};
use std::path::Path;

use wmall_proto::MetadataAddress;
use wmall_proto::{NodeName, Topology};
use wmall_runtime::{OutFile, ScratchFolder};
use wmall_transport::{Endpoint, Identity, Target};

use crate::raft::{SnapshotError, SnapshotFolder};
pub use agree::OtherMap;
use agree::{AgreedMap, choose_map, choose_map_unattended};
use ask::{AddressesByNode, fetch_maps, list_pieces, read_manifest_blocks, rpc_target_of_node};
use inventory::PieceInventory;
use wmall_state::State;
use write::RecoveredFileWriter;

/// Rebuilds the metadata from the data nodes, starting with `seeds`, and writes a snapshot to `out`. A list
/// of the recovered files is written next to it, with the extension `.files`.
///
/// `identity` is an operator's identity directory. `map_of`, if given, names the node whose cluster map to
/// use.
pub async fn rebuild(
    identity: &Path,
    seeds: &[MetadataAddress],
    map_of: Option<&NodeName>,
    without_silent: bool,
    out: &Path,
) -> Result<Rebuilt, RebuildError> {
    rebuild_onto(None, identity, seeds, map_of, without_silent, out).await
}

/// Like [`rebuild`], but starts from a `backup`. The file list then names only the files that are
/// missing from the backup or marked as removed in it.
pub async fn rebuild_onto(
    backup: Option<&Path>,
    identity: &Path,
    seeds: &[MetadataAddress],
    map_of: Option<&NodeName>,
    without_silent: bool,
    out: &Path,
) -> Result<Rebuilt, RebuildError> {
    let identity = Identity::load(identity)?;
    let cluster = identity.cluster();
    let failed = |source| RebuildError::Folder {
        path: out.display().to_string(),
        source,
    };

    let folder = ScratchFolder::beside(out).map_err(failed)?;
    let state = State::open(crate::view::create_empty(&folder.path().join("view"))?)?;
    let snapshots = SnapshotFolder::open(&folder.path().join("snapshots"), cluster.0)
        .map_err(SnapshotError::Io)?;
    backup
        .map(|backup| snapshots.restore(backup, &state))
        .transpose()?;

    let endpoint = Endpoint::client(&identity)?;
    let seeds = addresses_by_node(seeds);
    let agreed = fetch_agreed_map(&endpoint, &seeds, map_of).await?;

    for OtherMap { node, version } in &agreed.others {
        tracing::warn!(
            name: "a_data_node_has_another_map_than_the_rebuild_s",
            %node, version, by = agreed.map.version,
            "a data node's cluster map differs from the one used for the rebuild"
        );
    }

    let AgreedMap {
        map,
        by: map_of,
        others: other_maps,
    } = agreed;
    // Data nodes save their maps with a delay, so the backup's map may be the newer one.
    let mut map = std::cmp::max_by_key(Topology::clone(&state.topology()), map, |map| map.version);
    // The backup's buckets and files may be in a pool that has been removed since.
    for (id, table) in &state.topology().pools {
        map.pools.entry(*id).or_insert_with(|| table.clone());
    }

    let inventory = PieceInventory::create(&folder.path().join("pieces"))?;
    let mut report = Rebuilt {
        map_version: map.version,
        map_of,
        other_maps,
        ..Rebuilt::default()
    };

    let mut last = None;
    for node in map.nodes.values() {
        match list_pieces(
            &endpoint,
            &map,
            &rpc_target_of_node(&map, &node.name, &seeds),
            &inventory,
        )
        .await
        {
            Ok(pieces) => {
                report.pieces += pieces;
                report.nodes.push(node.name.clone());
            }
            Err(error) => {
                tracing::warn!(
                    name: "a_data_node_does_not_tell_what_it_holds",
                    %error, node = %node.name,
                    "cannot list a data node's pieces"
                );
                report.silent.push(node.name.clone());
                last = Some(error);
            }
        }
    }

    inventory.check_for_database_error()?;
    if let Some(last) = last.filter(|_| !without_silent || report.nodes.is_empty()) {
        let nodes: Vec<&str> = report.silent.iter().map(NodeName::as_str).collect();
        return Err(RebuildError::Silent {
            nodes: nodes.join(", "),
            last,
        });
    }

    read_manifest_blocks(&endpoint, &map, &seeds, &inventory).await?;
    endpoint.close().await;

    write_snapshot(
        &ScratchState {
            state,
            snapshots,
            folder,
        },
        out,
        &map,
        inventory,
        &mut report,
    )?;
    Ok(report)
}

fn addresses_by_node(seeds: &[MetadataAddress]) -> AddressesByNode {
    seeds
        .iter()
        .map(|s| (s.name.clone(), s.address.clone()))
        .collect()
}

async fn fetch_agreed_map(
    endpoint: &Endpoint,
    seeds: &AddressesByNode,
    map_of: Option<&NodeName>,
) -> Result<AgreedMap, RebuildError> {
    let saved_maps = fetch_maps(endpoint, seeds).await?;
    choose_map(saved_maps, map_of).map_err(|saved_maps| match map_of {
        Some(node) => RebuildError::NoChoice(node.clone()),
        None => {
            let versions: Vec<String> = saved_maps
                .iter()
                .map(|m| format!("{}: version {}", m.node, m.version))
                .collect();
            RebuildError::NoAgreement(versions.join(", "))
        }
    })
}

/// Returns the map that [`choose_map_unattended`] picks, a data node that has it, and the map's data nodes.
pub(crate) async fn newest_map_and_nodes(
    endpoint: &Endpoint,
    seeds: &[MetadataAddress],
) -> Result<(Option<NodeName>, Topology, Vec<Target>), RebuildError> {
    let seeds = addresses_by_node(seeds);
    let maps = fetch_maps(endpoint, &seeds).await?;
    let chosen = choose_map_unattended(maps);
    let AgreedMap { map, by, .. } = chosen.ok_or(RebuildError::NoAgreement(String::new()))?;

    let nodes = map
        .nodes
        .keys()
        .map(|node| rpc_target_of_node(&map, node, &seeds))
        .collect();
    Ok((by.into_iter().next(), map, nodes))
}

/// The state that is being rebuilt, in a temporary directory.
struct ScratchState {
    state: State,
    snapshots: SnapshotFolder,
    folder: ScratchFolder,
}

/// Adds the collected data to the state and writes it as a snapshot, which is verified before it gets its
/// final name.
fn write_snapshot(
    ScratchState {
        state,
        snapshots,
        folder,
    }: &ScratchState,
    out: &Path,
    map: &Topology,
    found: PieceInventory,
    report: &mut Rebuilt,
) -> Result<(), RebuildError> {
    let failed = |source| RebuildError::Folder {
        path: out.display().to_string(),
        source,
    };
    state.adopt_map(map)?;

    let mut list = OutFile::create(&out.with_extension("files")).map_err(failed)?;
    let mut writer = RecoveredFileWriter {
        state,
        found: &found,
        map,
        files: Vec::new(),
        holders: Default::default(),
        shards: Default::default(),
        expiring: state.expiring_files()?,
        list: BufWriter::new(list.file().try_clone().map_err(failed)?),
    };

    writer.add_manifests(report).map_err(|e| e.with_path(out))?;
    writer
        .add_single_chunk_files(report)
        .map_err(|e| e.with_path(out))?;
    writer.flush().map_err(|e| e.with_path(out))?;
    writer.list.flush().map_err(failed)?;
    found.check_for_database_error()?;

    let file = OutFile::create(out).map_err(failed)?;
    let staged = file.staged(folder);
    snapshots.write(state, &staged)?;
    let troubles = SnapshotFolder::summary(&staged)?.audit.troubles;
    if !troubles.is_empty() {
        return Err(RebuildError::Inconsistent(troubles.join("; ")));
    }

    list.publish().map_err(failed)?;
    file.publish_staged(folder).map_err(failed)
}

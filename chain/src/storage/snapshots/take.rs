//! Takes a state snapshot while the chain keeps running.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::thread::{Builder, ScopedJoinHandle};

use wmall_archive::{CutPart, Leaf, PartCutter, SnapshotIndex, SnapshotPart, write_leaf};
use wmall_ledger::{KeyRange, StateError, part_bits, range_root};

use super::{LocalSnapshot, SnapshotError, Snapshots};
use crate::storage::block_log::BlockLog;
use crate::storage::state::FrozenState;

/// Writes the state of a checkpoint to files and adds them as a snapshot. The roots are recomputed from the
/// leaves, so a corrupt state cannot produce a snapshot.
pub(crate) fn take(
    snapshots: &Arc<Snapshots>,
    FrozenState {
        checkpoint,
        ends,
        leaves,
    }: FrozenState,
    blocks: &BlockLog,
) -> Result<(), SnapshotError> {
    let _open = snapshots.register_unfinished_snapshot();
    let count = checkpoint.checkpoint.leaves;
    let cut = write_snapshot_parts(
        snapshots,
        PartCutter::new(count, snapshots.part_bytes),
        leaves,
    )?;
    let (mut ranges, parts): (Vec<_>, Vec<_>) = cut.into_iter().unzip();
    if parts.len() == 1 << part_bits(count) {
        // No part had to be split for its size, so the key ranges need not be listed. An index
        // without ranges uses format version 1, which older releases can read.
        ranges.clear();
    }

    let sequence = checkpoint.checkpoint.sequence;
    snapshots.check_can_write()?;
    let path = snapshots.directory.join("history.new");
    let mut out = BufWriter::new(File::create(&path)?);
    blocks.for_each_history_leaf(sequence, |leaf| out.write_all(&leaf.0))?;
    out.flush()?;

    let index = SnapshotIndex {
        sequence,
        history: snapshots.sync_and_rename_to_file_id(&path)?,
        parts,
        ranges,
    };
    index.check(&checkpoint.checkpoint)?;

    snapshots.add(LocalSnapshot {
        index,
        checkpoint,
        ends,
    })
}

/// Writes the parts. Each is hashed and written while the leaves of the next are read, so two parts are in
/// memory at a time.
fn write_snapshot_parts(
    snapshots: &Snapshots,
    mut cutter: PartCutter,
    leaves: impl Iterator<Item = Result<Vec<Leaf>, StateError>>,
) -> Result<Vec<(KeyRange, SnapshotPart)>, SnapshotError> {
    let keep = |(range, leaves): CutPart| {
        std::thread::scope(|scope| {
            let file = Builder::new().spawn_scoped(scope, || {
                let mut bytes = Vec::new();
                leaves.iter().for_each(|leaf| write_leaf(&mut bytes, leaf));
                snapshots.write_part_if_missing(&bytes)
            })?;
            let root = range_root(&range, leaves.iter().map(|(key, value)| (key, value)));
            let part = SnapshotPart {
                file: join_writer(file)?,
                root,
                leaves: leaves.len() as u64,
            };
            Ok::<_, SnapshotError>((range, part))
        })
    };

    std::thread::scope(|scope| {
        let mut parts = Vec::new();
        let mut writer = None;
        let mut finish = |part: CutPart| {
            let keep = &keep;
            parts.extend(writer.take().map(join_writer).transpose()?);
            writer = Some(Builder::new().spawn_scoped(scope, move || keep(part))?);
            Ok::<_, SnapshotError>(())
        };

        for page in leaves {
            page?
                .into_iter()
                .flat_map(|leaf| cutter.push(leaf))
                .try_for_each(&mut finish)?;
        }

        cutter.finish().into_iter().try_for_each(&mut finish)?;
        parts.extend(writer.map(join_writer).transpose()?);
        Ok(parts)
    })
}

fn join_writer<T>(
    thread: ScopedJoinHandle<'_, Result<T, SnapshotError>>,
) -> Result<T, SnapshotError> {
    thread.join().unwrap_or_else(|_| {
        Err(std::io::Error::other("the thread that writes a snapshot part panicked").into())
    })
}

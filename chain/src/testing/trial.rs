//! Builds a state of any size without running a chain, to benchmark snapshots.

use std::iter::Empty;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wmall_archive::Leaf;
use wmall_journal::RealDisk;
use wmall_ledger::{Genesis, Header, Writes, leaf};
use wmall_proto::FileId;
use wmall_rbft::{Certificate, Digest, View, Vote, VoteKind};
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};

use super::HarnessResult;
use crate::storage::block_log::BlockLog;
use crate::storage::snapshots::{Snapshots, take};
use crate::storage::state::LedgerState;

/// Number of leaves that are added in one write.
const LEAVES_PER_WRITE: usize = 100_000;

/// The state of a chain with a single block, for taking and restoring a snapshot.
pub struct SnapshotBenchmark {
    genesis: Genesis,
    state: LedgerState,
    blocks: BlockLog,
    snapshots: Arc<Snapshots>,
}

impl SnapshotBenchmark {
    /// Builds a state from `leaves` and the genesis in an empty directory. This is fastest if the leaves are
    /// sorted by key.
    pub fn new(
        directory: &Path,
        genesis: Genesis,
        leaves: impl Iterator<Item = Leaf>,
    ) -> HarnessResult<Self> {
        let snapshots = Arc::new(Snapshots::open(&directory.join("snapshots"), 1)?);
        let disk = Arc::new(RealDisk::open(directory.join("blocks"))?);
        let blocks = BlockLog::open(directory, disk, &genesis.id(), || None::<Empty<Digest>>)?;

        let store = Box::new(Buffered::new(LsmStore::create_anew(
            &directory.join("state"),
        )?));
        let mut leaves = leaves.peekable();
        let mut state = LedgerState::open(store, (&genesis, &Default::default()), |new| {
            while leaves.peek().is_some() {
                new.add_leaves(leaves.by_ref().take(LEAVES_PER_WRITE).collect())?;
            }
            Ok(())
        })?;

        let before = state.head().clone();
        let none = Digest([0; 32]);
        let header = Header {
            sequence: before.sequence.next(),
            epoch: before.epoch,
            time: before.time,
            parent: before.hash,
            proposal: none,
            count: 0,
            transactions: none,
            receipts: none,
            writes: none,
        };
        let digest = state.apply_block_with_checkpoint(&header, Writes::new())?;

        let epoch = header.epoch;
        let sequence = header.sequence;
        let vote = Vote {
            epoch,
            kind: VoteKind::Checkpoint,
            view: View(0),
            sequence,
            digest,
        };
        state.write_stable_checkpoint(&Certificate {
            vote,
            signers: Vec::new(),
            signatures: Vec::new(),
        })?;
        blocks.restart_after_block(sequence, [before.hash, header.hash()].iter().map(leaf))?;

        Ok(Self {
            genesis,
            state,
            blocks,
            snapshots,
        })
    }

    /// Takes the snapshot, and returns the ids and paths of its files.
    pub fn take_snapshot(&self) -> HarnessResult<Vec<(FileId, PathBuf)>> {
        take(
            &self.snapshots,
            self.state
                .freeze_stable_state()?
                .ok_or("the state has no stable checkpoint")?,
            &self.blocks,
        )?;

        let snapshot = self
            .snapshots
            .newest()
            .ok_or("no snapshot has been taken")?;
        Ok(snapshot
            .file_ids()
            .map(|file| (file, self.snapshots.file_path(&file)))
            .collect())
    }

    /// Rebuilds the state from the snapshot into a new state database in `directory`. Every part is
    /// verified.
    pub fn restore(&self, directory: &Path) -> HarnessResult<()> {
        let store = Box::new(Buffered::new(LsmStore::create_anew(directory)?));
        let mut state = LedgerState::open(store, (&self.genesis, &Default::default()), |_| Ok(()))?;

        let snapshot = self
            .snapshots
            .newest()
            .ok_or("no snapshot has been taken")?;
        self.snapshots.restore_into_state(&snapshot, &mut state)?;
        state.flush();
        Ok(())
    }
}

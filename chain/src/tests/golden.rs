//! Runs the golden chain (a fixed reference chain) through a validator's logs, state database and execution,
//! without consensus. Nothing runs concurrently, so disk operations can be counted and the power can be cut
//! at each one.

use std::ops::RangeInclusive;

use wmall_archive::StoredBatch;
use wmall_journal::sim::{Crash, Fault};
use wmall_ledger::{Transaction, join_batch};
use wmall_rbft::{
    Batch, Certificate, Digest, Proposal, Record, Sequence, ValidatorSet, View, Vote, VoteKind,
};

use super::*;
use crate::node::start::OpenedDataDir;
use crate::storage::decoded_batches::decode_batch;

/// Digest of the checkpoint at block 200. It covers the hash of every block.
const LAST_CHECKPOINT_DIGEST: &str =
    "8e1e9e399a043be0c4186c14cd7d44df340322c03b8714e953b4b451c508b561";

/// A fixed reference ("golden") chain of blocks, with a data directory in which to execute it.
struct GoldenChain {
    genesis: Genesis,
    blocks: Vec<Vec<Transaction>>,
    config: Config,
    _root: TempDir,
}

impl GoldenChain {
    fn new() -> Self {
        let (genesis, blocks) = decode(include_bytes!("../../runtime/golden/chain.bin")).unwrap();
        let root = tempfile::tempdir().unwrap();
        Self {
            genesis,
            blocks,
            config: configure_validator(root.path(), 0),
            _root: root,
        }
    }

    fn open(&self, disk: &SimDisk) -> Result<OpenedDataDir, RunError> {
        let key = KeyFile::load(&self.config.raw.key).unwrap();
        open_data_dir(
            &self.config,
            &crash::simulated_disks(disk),
            &key.into(),
            &self.genesis,
        )
    }

    fn delete_databases(&self) {
        for view in ["state", "index"].map(|name| self.config.raw.data_dir.join(name)) {
            assert!(!view.exists() || std::fs::remove_dir_all(view).is_ok());
        }
    }

    /// Executes blocks up to `last`, and appends the state digest after each completed block to `executed`.
    fn execute_blocks_up_to(
        &self,
        opened: &mut OpenedDataDir,
        last: u64,
        executed: &mut Vec<Digest>,
    ) -> Result<(), RunError> {
        let first = opened.parts.ledger.state().head().sequence.next();
        for height in first.0..=last {
            let state = self.execute_block(opened, Sequence(height))?;
            executed.push(state);
            if height.is_multiple_of(opened.config.checkpoint_interval) {
                make_checkpoint_stable(opened, Sequence(height), state)?;
            }
        }
        Ok(())
    }

    /// Executes a block, split into two batches. Every seventh proposal has no time, like a null proposal
    /// that fills a gap.
    fn execute_block(
        &self,
        opened: &OpenedDataDir,
        sequence: Sequence,
    ) -> Result<Digest, RunError> {
        let (first, second) = self.blocks[sequence.0 as usize - 1].split_at(2);
        let batches = [([1; 32], first.to_vec()), ([2; 32], second.to_vec())];
        let store = |(origin, part): &(_, Vec<_>)| StoredBatch {
            origin: *origin,
            payload: join_batch(part),
        };
        let stored: Vec<StoredBatch> = batches.iter().map(store).collect();

        let proposal = Proposal {
            epoch: opened.votes.logged_state().set.epoch(),
            sequence,
            time_ms: if sequence.0.is_multiple_of(7) {
                0
            } else {
                self.genesis.time.0 + 2 * sequence.0
            },
            batches: stored
                .iter()
                .map(|batch| Batch::digest_of(&batch.origin, &batch.payload))
                .collect(),
        };

        let decode = |batch: &StoredBatch| (batch.origin, decode_batch(&batch.payload).unwrap());
        let batches = stored.iter().map(decode).collect();
        let added = opened
            .parts
            .chain_extender()
            .add_block(&proposal, batches, stored, None)?;
        Ok(opened.parts.chain_extender().finish_block(added)?.state)
    }
}

/// Does what the consensus engine does when a checkpoint becomes stable. The signatures are blank, because
/// they are verified before this point.
fn make_checkpoint_stable(
    opened: &mut OpenedDataDir,
    sequence: Sequence,
    digest: Digest,
) -> Result<(), RunError> {
    let epoch = opened.votes.logged_state().set.epoch();
    let vote = Vote {
        epoch,
        kind: VoteKind::Checkpoint,
        view: View(0),
        sequence,
        digest,
    };
    let certificate = Certificate {
        vote,
        signers: vec![0b111],
        signatures: vec![[0; 64]; 3],
    };

    let mut records = vec![Record::Stable(certificate.clone())];
    let next = opened
        .parts
        .ledger
        .state()
        .checkpoint_at(sequence)?
        .unwrap()
        .next;
    if let Some((base, keys)) = next.filter(|(base, _)| *base == sequence) {
        let set = ValidatorSet::new(Epoch(epoch.0 + 1), keys).unwrap();
        records.push(Record::Epoch {
            set,
            base,
            ended: Some(certificate.clone()),
            rejoins: false,
        });
    }

    opened.votes.append_and_wait(&records)?;
    Ok(opened
        .parts
        .ledger
        .state_mut()
        .write_stable_checkpoint(&certificate)?)
}

#[test]
fn golden_checkpoint_survives_database_rebuild() {
    let golden = GoldenChain::new();
    let disk = SimDisk::new();
    let mut executed = Vec::new();

    let mut opened = golden.open(&disk).unwrap();
    golden
        .execute_blocks_up_to(&mut opened, 200, &mut executed)
        .unwrap();
    assert_eq!(Hex::from(executed[199]).to_string(), LAST_CHECKPOINT_DIGEST);
    assert_eq!(opened.votes.logged_state().set.epoch(), Epoch(2));

    drop(opened);
    golden.delete_databases();
    let again = golden.open(&disk).unwrap();
    assert_eq!(
        again
            .parts
            .ledger
            .state()
            .stable_checkpoint()
            .unwrap()
            .checkpoint
            .digest(),
        executed[199]
    );
}

/// Cuts the power at one disk operation, restarts the validator, and checks that it reaches the state digests
/// in `wanted`.
fn cut_power_at_operation(operation: u64, wanted: &[Digest]) {
    let golden = GoldenChain::new();
    let disk = SimDisk::new();
    let mut executed = Vec::new();
    let last = wanted.len() as u64;

    disk.fail_at(operation, Fault::PowerCut);
    // Ignore the result. The power cut makes execution fail only if something waits for the disk
    // operation that failed.
    let _ = golden
        .open(&disk)
        .and_then(|mut opened| golden.execute_blocks_up_to(&mut opened, last, &mut executed));

    let how = [Crash::Drop, Crash::Tear, Crash::Reorder][operation as usize % 3];
    if operation % 4 < 2 {
        golden.delete_databases();
    }
    let place = format!("after a cut at operation {operation}");
    let mut opened = golden.open(&disk.crash(how, operation)).expect(&place);

    let low = opened.votes.logged_state().low();
    assert_eq!(
        (
            opened.parts.ledger.state().head().sequence,
            opened.votes.logged_state().amnesia
        ),
        (low, None),
        "{place}"
    );
    for height in (1..=executed.len() as u64).map(Sequence) {
        assert!(
            opened.parts.ledger.blocks.read(height).unwrap().is_some(),
            "block {height} is lost {place}"
        );
    }

    executed.truncate(low.0 as usize);
    golden
        .execute_blocks_up_to(&mut opened, last, &mut executed)
        .expect(&place);
    assert_eq!(executed, wanted, "{place}");
}

/// Cuts the power at each disk operation of these blocks in turn. Block 0 stands for the first start.
fn cut_power_during_blocks(blocks: RangeInclusive<u64>) {
    let golden = GoldenChain::new();
    let disk = SimDisk::new();
    let mut wanted = Vec::new();
    let mut opened = golden.open(&disk).unwrap();

    let before = blocks.start().checked_sub(1).map_or(0, |before| {
        golden
            .execute_blocks_up_to(&mut opened, before, &mut wanted)
            .unwrap();
        disk.operations()
    });
    golden
        .execute_blocks_up_to(&mut opened, *blocks.end(), &mut wanted)
        .unwrap();
    let operations = before + 1..=disk.operations();
    golden
        .execute_blocks_up_to(&mut opened, blocks.end().next_multiple_of(10), &mut wanted)
        .unwrap();

    println!("blocks {blocks:?}: the power fails at operations {operations:?}");
    operations.for_each(|operation| cut_power_at_operation(operation, &wanted));
}

#[test]
fn state_survives_power_cuts_around_checkpoint() {
    cut_power_during_blocks(10..=11);
}

#[test]
#[ignore = "soak: takes minutes"]
fn soak_state_survives_every_power_cut_into_the_second_epoch() {
    cut_power_during_blocks(0..=81);
}

#[test]
fn replay_flushes_a_few_large_checkpoints() {
    let golden = GoldenChain::new();
    let opened = golden.open(&SimDisk::new()).unwrap();
    golden.execute_block(&opened, Sequence(1)).unwrap();
    let ledger = &opened.parts.ledger;
    let header = ledger.blocks.read(Sequence(1)).unwrap().unwrap().header;

    let must_flush = [64 << 20, 1].map(|bytes| {
        let writes = [([9; 32], Some(vec![0; bytes]))].into();
        ledger
            .state_mut()
            .apply_block_with_checkpoint(&header, writes)
            .unwrap();
        opened.parts.chain_extender().must_flush_state()
    });
    assert_eq!(
        must_flush,
        [false, true],
        "the newest layer stays in memory"
    );
}

//! Executes archived blocks in isolation, for benchmarks.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use wmall_archive::StoredBlock;
use wmall_chain_runtime::{Modules, Sections, launch};
use wmall_ledger::{Block, Genesis, Key, Writes, execute, read_batch, split_batch};

use super::HarnessResult;
use crate::signatures::decode_and_verify_transactions;

/// Executes blocks from block 1 on an in-memory state, and checks that each reproduces its header. Returns
/// the number of transactions that took effect, and the elapsed time.
///
/// With `verify_signatures`, all signatures are verified first, as a validator does for a batch from a peer.
pub fn execute_blocks(
    genesis: &Genesis,
    sections: &Sections,
    blocks: &[StoredBlock],
    verify_signatures: bool,
) -> HarnessResult<(u64, Duration)> {
    let chain = genesis.id();
    let mut state = BTreeMap::<Key, Vec<u8>>::new();
    let apply = |state: &mut BTreeMap<Key, Vec<u8>>, writes: Writes| {
        for (key, value) in writes {
            match value {
                Some(value) => state.insert(key, value),
                None => state.remove(&key),
            };
        }
    };
    let writes = launch(genesis, sections, &state)?;
    apply(&mut state, writes);

    let started = Instant::now();
    let mut count = 0;
    for stored in blocks {
        let mut transactions = Vec::new();
        for batch in &stored.batches {
            if verify_signatures {
                decode_and_verify_transactions(&chain, &split_batch(&batch.payload)?)
                    .into_iter()
                    .collect::<Result<Vec<_>, _>>()?;
            }
            transactions.extend(read_batch(&batch.payload)?);
        }

        let header = &stored.header;
        let sequence = header.sequence;
        let epoch = header.epoch;
        let time = header.time;
        let parent = header.parent;
        let proposal = header.proposal;
        let executed = execute(
            &Modules,
            &state,
            &Block {
                sequence,
                epoch,
                time,
                parent,
                proposal,
                transactions,
            },
        )?;

        if executed.header != *header {
            return Err(format!("executing block {sequence} produced a different header").into());
        }
        apply(&mut state, executed.writes);
        count += u64::from(header.count);
    }

    Ok((count, started.elapsed()))
}

//! Extends the transaction index backwards until it covers `rpc.index_blocks` blocks.
//!
//! An index starts at the first local block, so it is short after a validator was rebuilt from a snapshot, or
//! after `rpc.index_blocks` was raised. Older blocks come from the archive, a whole segment at a time. Without
//! access to an archive, `sync/history.rs` fetches them from peers first.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use wmall_archive::StoredBlock;
use wmall_ledger::StateError;
use wmall_rbft::Sequence;

use super::store::TransactionIndex;
use crate::storage::reader::BlockReader;

/// Delay between checks while the index is complete.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Keeps adding older blocks to the index until it covers `rpc.index_blocks` blocks. Runs until the
/// validator stops.
pub(crate) async fn refill_index(index: Arc<TransactionIndex>, blocks: BlockReader) {
    loop {
        let mut lacking = index.missing_blocks(blocks.ledger.heights().executed);
        if let Some(fetched) = &blocks.fetched {
            let first_logged = blocks.ledger.blocks.first_retained_height();
            let first_local = fetched.complete_from().min(first_logged.0);
            lacking.start = lacking.start.max(first_local);
        }

        let (gap, pause) = match lacking.is_empty() {
            true => (None, IDLE_CHECK_INTERVAL),
            false => match index_newest_missing_blocks(&index, &blocks, lacking.clone()).await {
                Ok(()) => (None, Duration::ZERO),
                Err(why) => {
                    let (first, last) = (lacking.start, lacking.end - 1);
                    let gap = format!("blocks {first} to {last} are missing: {why}");
                    (Some(gap), RETRY_DELAY)
                }
            },
        };

        // The task that fetches from peers reports its own failures.
        if blocks.fetched.is_none() {
            index.report_gap(gap);
        }
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }
}

/// Indexes the newest of the missing blocks: a whole segment if possible, otherwise one block.
async fn index_newest_missing_blocks(
    index: &Arc<TransactionIndex>,
    blocks: &BlockReader,
    lacking: Range<u64>,
) -> Result<(), StateError> {
    let newest = Sequence(lacking.end - 1);
    if newest < blocks.ledger.blocks.first_retained_height() {
        match index_blocks_from_segment(index, blocks, lacking.clone()).await {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, "cannot index a whole segment"),
        }
    }

    let block = blocks.read_in_background(newest).await?;
    prepend_blocks(index, newest.0..lacking.end, block.into_iter().map(Ok)).await
}

/// Indexes the missing blocks from the archived segment that contains the newest of them. Returns false if
/// the catalog has no such segment.
async fn index_blocks_from_segment(
    index: &Arc<TransactionIndex>,
    blocks: &BlockReader,
    lacking: Range<u64>,
) -> Result<bool, StateError> {
    let failed = |error: &dyn std::fmt::Display| StateError(error.to_string());
    let Some(pruned) = &blocks.pruned else {
        return Ok(false);
    };
    let opened = pruned
        .open_segment(
            Sequence(lacking.end - 1),
            &blocks.ledger.directory.join("refill.segment"),
        )
        .await;
    let Some(mut reader) = opened? else {
        return Ok(false);
    };

    let first = lacking.start.max(reader.start().first.0);
    let ledger = blocks.ledger.clone();
    if first >= lacking.end {
        return Ok(false);
    }

    let verify = move |block: StoredBlock| {
        let height = block.header.sequence;
        let is_final = ledger
            .blocks
            .block_hash_matches(height, &block.header.hash())?;
        is_final.then_some(block).ok_or_else(|| {
            StateError(format!(
                "block {height} in the archive does not match the local history"
            ))
        })
    };

    let blocks =
        std::iter::from_fn(move || reader.next_block().map_err(|e| failed(&e)).transpose());
    let blocks =
        blocks.skip_while(move |block| block.as_ref().is_ok_and(|b| b.header.sequence.0 < first));
    prepend_blocks(
        index,
        first..lacking.end,
        blocks.map(move |block| verify(block?)),
    )
    .await
    .map(|()| true)
}

async fn prepend_blocks(
    index: &Arc<TransactionIndex>,
    heights: Range<u64>,
    blocks: impl Iterator<Item = Result<StoredBlock, StateError>> + Send + 'static,
) -> Result<(), StateError> {
    let index = index.clone();
    let prepended =
        wmall_tasks::blocking(move || index.prepend_older_blocks(heights, blocks)).await;
    prepended.map_err(|error| StateError(error.to_string()))?
}

//! Prunes the blocks of a follower that has no access to its chain's archive.
//!
//! The validators keep each block until the archive has it, so the follower's copy is never the only one.

use std::sync::Arc;
use std::time::Duration;

use wmall_rbft::Sequence;

use crate::error::RunError;
use crate::index::TransactionIndex;
use crate::storage::ledger::Ledger;

const PRUNE_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps pruning the blocks that neither a snapshot nor the index needs. Runs until the node stops.
pub(super) async fn prune_follower_blocks(
    ledger: Arc<Ledger>,
    index: Option<Arc<TransactionIndex>>,
) {
    let mut is_failing = false;
    loop {
        tokio::time::sleep(PRUNE_INTERVAL).await;

        let ledger = ledger.clone();
        let index = index.clone();
        let pruning = wmall_tasks::blocking(move || prune_once(&ledger, index.as_deref()));
        let Ok(pruned) = pruning.await else { return };

        if let (Err(error), false) = (&pruned, is_failing) {
            tracing::warn!(%error, "cannot prune blocks; retrying");
        }
        is_failing = pruned.is_err();
    }
}

fn prune_once(ledger: &Ledger, index: Option<&TransactionIndex>) -> Result<(), RunError> {
    let Some(needed) = ledger.snapshots.first_block_to_retain() else {
        return Ok(());
    };
    let indexed = index.map_or(needed.0, TransactionIndex::first_block);

    // Prune once per snapshot interval, because pruning flushes the databases.
    let keep_from = ledger
        .snapshots
        .start_of_interval(needed.min(Sequence(indexed)));
    if keep_from <= ledger.blocks.first_retained_height() {
        return Ok(());
    }

    // After a crash, the index could not be brought up to date from pruned blocks.
    index.iter().for_each(|index| index.flush());
    ledger.blocks.prune(keep_from)
}

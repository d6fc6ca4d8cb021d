//! Keeps the index up to date, and reads the transaction history of an account or a topic from it.

use std::sync::Arc;
use std::time::Duration;

use wmall_chain_api::{Bytes, DecodedView, EntryView, HistoryView, PlaceView, Subject};
use wmall_ledger::{StateError, encode};
use wmall_rbft::Sequence;
use wmall_traces::Frame;

use super::store::{TransactionIndex, executed_transactions};
use crate::storage::reader::BlockReader;

/// Delay before retrying after an index update has failed.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Indexes new blocks and drops old ones from the index, until the process stops.
pub(crate) async fn update_index(index: Arc<TransactionIndex>, reader: BlockReader) {
    let _frame = Frame::enter("index");
    let mut heights = reader.ledger.subscribe_to_heights();
    loop {
        // Read the height on every pass, because restoring a snapshot skips blocks.
        let executed = heights.borrow_and_update().executed;
        if index.next_block() > executed {
            if heights.changed().await.is_err() {
                return;
            }
            continue;
        }

        let mut leaving = Vec::new();
        for height in index.expiring_blocks(executed) {
            match reader.read_in_background(Sequence(height)).await {
                Ok(block) => leaving.extend(block),
                // The archive may be unavailable. Remove from the index only the expired blocks
                // read so far; a later pass handles the rest.
                Err(_) => break,
            }
        }

        let index = index.clone();
        let ledger = reader.ledger.clone();
        let advance = move || index.index_next_blocks(&ledger.blocks, executed, &leaving);
        if let Ok(Err(error)) = wmall_tasks::blocking(advance).await {
            tracing::error!(name: "new_transactions_are_not_found_by_account_and_topic_it_is_tried_again", %error, "cannot update the transaction index, so account and topic histories lack new \
                 transactions; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

impl TransactionIndex {
    /// Returns up to `max` final transactions of an account or topic, starting at position `from`.
    pub(crate) async fn read_history_page(
        self: Arc<Self>,
        reader: &BlockReader,
        subject: Subject,
        from: PlaceView,
        max: usize,
    ) -> Result<HistoryView, StateError> {
        let stable = reader.ledger.heights().stable;
        // Scanning the index is slow enough to delay other calls, so it runs on a worker thread.
        let found = reader
            .workers
            .users
            .run(move || self.transaction_positions(&subject, from, stable, max))
            .await;
        let (places, next) = found.map_err(|e| StateError(e.to_string()))??;

        let mut entries = Vec::with_capacity(places.len());
        // Positions in the same block are adjacent, so each block is read once.
        for places in places.chunk_by(|one, other| one.height == other.height) {
            let height = places.first().map_or(0, |place| place.height);
            let missing =
                || StateError(format!("block {height} is not available on this validator"));
            let block = reader
                .read_block(Sequence(height))
                .await?
                .ok_or_else(missing)?;
            let all = executed_transactions(&block)?;

            for place in places {
                let at = place.index as usize;
                let transaction = all.get(at);
                let receipt = block.receipts.get(at).ok_or_else(missing)?;
                entries.push(EntryView {
                    place: *place,
                    time_ms: block.header.time.0,
                    id: receipt.id.into(),
                    code: receipt.code,
                    fee: receipt.fee,
                    fee_text: Some(receipt.fee.to_string()),
                    transaction: Bytes(transaction.map(encode).unwrap_or_default()),
                    receipt: Some(Bytes(encode(receipt))),
                    decoded: Some(DecodedView::new(transaction, receipt)),
                });
            }
        }

        Ok(HistoryView { entries, next })
    }
}

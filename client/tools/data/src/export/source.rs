//! The append-only lists that an export reads: blocks, account histories and closed orders.

use std::collections::HashMap;

use wmall_chain_api::{PlaceView, Subject};
use wmall_client::{ChainClient, ChainError};
use wmall_ledger::{AccountId, Transaction, decode, read_batch};

use super::tables::BufferedTables;

/// The export writes its rows in parts, and starts a new part once the rows reach this many bytes.
const TARGET_PART_BYTES: usize = 8 << 20;

/// A position in a source: `[block height, index in the block]`, or `[closing time, order id]` for
/// sales.
pub(super) type SourcePosition = [u64; 2];

pub(super) enum ExportSource {
    Blocks,
    History(&'static str, Subject),
    Sales(AccountId),
}

/// A run of consecutive rows from one source, which are written together. `end` is the position at
/// which the next part starts.
pub(super) struct ExportPart {
    pub(super) tables: BufferedTables,
    pub(super) end: SourcePosition,
}

impl ExportPart {
    pub(super) fn is_full(&self) -> bool {
        self.tables.byte_count() >= TARGET_PART_BYTES
    }
}

impl ExportSource {
    pub(super) fn name(&self) -> String {
        match self {
            Self::Blocks => "blocks".into(),
            Self::History(name, _) => (*name).into(),
            Self::Sales(merchant) => format!("shop-{:.32}", merchant.to_string()),
        }
    }

    /// Reads the rows in `from..until`. Unless `is_fixed` is set, reading stops early once the part
    /// is full.
    pub(super) async fn read_part(
        &self,
        chain: &ChainClient,
        from: SourcePosition,
        until: SourcePosition,
        is_fixed: bool,
    ) -> Result<ExportPart, ChainError> {
        let mut part = ExportPart {
            tables: BufferedTables::default(),
            end: from,
        };
        let should_continue = |part: &ExportPart| part.end < until && (is_fixed || !part.is_full());

        match self {
            _ if from >= until => {}
            Self::Blocks => {
                let read = chain.each_block(from[0].max(1)..=until[0] - 1, |block| {
                    let mut transactions = HashMap::new();
                    for batch in &block.batches {
                        transactions.extend(
                            read_batch(&batch.payload)?
                                .into_iter()
                                .map(|one| (one.unsigned.id(), one.unsigned)),
                        );
                    }

                    let height = block.header.sequence.0;
                    for (index, receipt) in (0..).zip(&block.receipts) {
                        part.tables.add_transaction(
                            PlaceView { height, index },
                            block.header.time.0,
                            transactions.get(&receipt.id),
                            receipt,
                        );
                    }

                    part.end = [height + 1, 0];
                    Ok(should_continue(&part))
                });
                read.await?;
            }
            Self::History(_, subject) => {
                let mark = |place: PlaceView| [place.height, place.index.into()];
                while should_continue(&part) {
                    let page = chain
                        .history(
                            subject.clone(),
                            PlaceView {
                                height: part.end[0],
                                index: part.end[1] as u32,
                            },
                            100,
                        )
                        .await?;
                    if mark(page.next) <= part.end {
                        break;
                    }

                    for entry in page
                        .entries
                        .into_iter()
                        .filter(|entry| mark(entry.place) < until)
                    {
                        let receipt =
                            decode(&entry.receipt.map(|bytes| bytes.0).unwrap_or_default())?;
                        let bytes = &entry.transaction.0;
                        let sent = (!bytes.is_empty())
                            .then(|| decode::<Transaction>(bytes))
                            .transpose()?;
                        part.tables.add_transaction(
                            entry.place,
                            entry.time_ms,
                            sent.as_ref().map(|sent| &sent.unsigned),
                            &receipt,
                        );
                    }

                    part.end = mark(page.next).min(until);
                }
            }
            Self::Sales(merchant) => {
                let read = chain.each_sale(
                    *merchant,
                    from[0]..until[0] + 1,
                    from[1],
                    |closed_ms, sale| {
                        if [closed_ms, sale.order.id] >= until {
                            return false;
                        }
                        part.tables.add_order(closed_ms, &sale);
                        part.end = [closed_ms, sale.order.id + 1];
                        should_continue(&part)
                    },
                );
                read.await?;
            }
        }

        Ok(part)
    }
}

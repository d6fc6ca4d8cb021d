//! Stores a file in the chain's blocks, as records of at most 64 KiB under a topic that is the file's hash.
//!
//! Each part carries its number and the total count, so an interrupted run resumes with the missing parts. A
//! record that another sender has written under the same topic counts only if its content matches.

use std::collections::{BTreeMap, BTreeSet};

use std::path::Path;
use std::time::{Duration, Instant};

use jsonrpsee_ws_client::WsClient;
use schemars::JsonSchema;
use wmall_chain_api::{
    Bytes, ChainApiClient, Hex, HistoryView, KeyFile, PlaceView, Stage, Subject,
};
use wmall_chain_runtime::records::Record;
use wmall_client_light::{ChainError, failed};
use wmall_client_store::Progress;
use wmall_ledger::{Transaction, Unsigned, decode, encode, read_batch};

use crate::ChainClient;
use crate::file_parts::{FileParts, PART_BYTES};
use crate::signing::{MIN_VALIDITY_MS, estimate_next_block_time};

/// Number of nonce lanes used to send parts, and number of parts in flight per lane.
const INGEST_NONCE_LANES: u8 = 8;
const PARTS_PER_LANE: usize = 32;
/// Number of parts per request: few enough to arrive within the timeout even on a lossy link with
/// high latency.
const PARTS_PER_CALL: usize = 8;
/// Number of history entries per request.
const ENTRIES_PER_PAGE: u32 = PARTS_PER_CALL as u32;
/// How long to wait for the file parts just sent to become final, before resending the missing
/// ones.
const SENT_PARTS_FINALITY_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay between polls of a transaction index that is lagging.
const INDEX_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A file stored in the chain's blocks.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, JsonSchema)]
pub struct IngestedFile {
    /// BLAKE3 hash of the file, which is the topic of its records.
    pub topic: String,
    /// Size of the file in bytes.
    pub bytes: u64,
    /// Number of parts.
    pub parts: u32,
    /// Number of parts that this call sent. The others were already in the chain.
    pub sent: u32,
    /// Heights of the first and last block that contain a part.
    pub blocks: Option<(u64, u64)>,
}

impl FileParts {
    /// Searches the history of the file's topic, starting at `from`, for parts in final blocks.
    /// Adds each part's number and block height to `found`. Returns the position from which to
    /// continue the search later.
    async fn find_final_parts(
        &self,
        client: &WsClient,
        mut from: PlaceView,
        found: &mut BTreeMap<u32, u64>,
    ) -> Result<PlaceView, ChainError> {
        loop {
            let page = topic_history_page(client, &self.topic, from, ENTRIES_PER_PAGE).await?;
            for entry in page.entries.iter().filter(|entry| entry.code == 0) {
                let transaction: Transaction = decode(&entry.transaction.0)?;
                let record = Record::of(&transaction.unsigned.body);
                if let Some(number) = record
                    .map(|record| self.matching_part_number(&record.data))
                    .transpose()?
                    .flatten()
                {
                    found.entry(number).or_insert(entry.place.height);
                }
            }

            from = page.next;
            if page.entries.len() < ENTRIES_PER_PAGE as usize {
                return Ok(from);
            }
        }
    }
}

/// Returns up to `limit` records of a topic, starting at `from`, or at the start of the validator's index if
/// that is later.
async fn topic_history_page(
    client: &WsClient,
    topic: &str,
    mut from: PlaceView,
    limit: u32,
) -> Result<HistoryView, ChainError> {
    let mut lead = 0u64;
    loop {
        let error = match client
            .history(Subject::Topic(topic.into()), from, limit)
            .await
        {
            Ok(page) => return Ok(page),
            Err(error) => failed(error),
        };

        let first = client.status().await.map_err(failed)?.first_indexed;
        let first = first
            .filter(|first| *first > from.height.max(1))
            .ok_or(error)?;
        from = PlaceView {
            height: first.saturating_add(lead),
            index: 0,
        };
        // A full transaction index drops its oldest block whenever a new block arrives. A retry
        // from the oldest indexed block may therefore be too late again, so each retry starts
        // further after that block.
        lead = lead.saturating_mul(2).max(1);
    }
}

/// Waits until the transactions are final and appear in the validator's index, which may lag by a few blocks.
async fn wait_until_transactions_indexed(
    client: &WsClient,
    topic: &str,
    ids: Vec<Hex>,
) -> Result<(), ChainError> {
    for id in ids {
        let view = client
            .wait(
                id,
                Stage::Final,
                SENT_PARTS_FINALITY_TIMEOUT.as_millis() as u64,
            )
            .await
            .map_err(failed)?;

        let block = PlaceView {
            height: view.height.unwrap_or(0),
            index: 0,
        };
        while topic_history_page(client, topic, block, 1).await?.next <= block {
            tokio::time::sleep(INDEX_POLL_INTERVAL).await;
        }
    }
    Ok(())
}

impl ChainClient {
    /// Stores a file in the chain's blocks, and returns once all its parts are final. Skips parts that a
    /// validator's transaction index already lists. `progress` receives the approximate number of final
    /// bytes.
    ///
    /// # Errors
    ///
    /// [`ChainError::Access`] if the file is unreadable or [changes](ChainError::is_changed).
    /// [`ChainError::Refused`] if no validator has an index, the fee cannot be paid, or no part becomes final
    /// within the timeout (at least 30 seconds).
    pub async fn ingest(
        &self,
        key: &KeyFile,
        path: &Path,
        progress: &Progress,
    ) -> Result<IngestedFile, ChainError> {
        let parts = FileParts::open(path)?;
        let mut found = BTreeMap::new();
        let mut from = PlaceView::default();
        let mut sent = 0;
        let mut refused = String::new();
        let mut last_progress = Instant::now();

        loop {
            let before = found.len();
            from = parts
                .find_final_parts(&*self.connect_indexed(from).await?, from, &mut found)
                .await?;
            parts.check_unchanged()?;
            progress(found.len() as u64 * PART_BYTES as u64);

            let missing: Vec<u32> = (0..parts.count)
                .filter(|number| !found.contains_key(number))
                .collect();
            if missing.is_empty() {
                let first = found.values().min().copied();
                let last = found.values().max().copied();
                let FileParts {
                    topic,
                    bytes,
                    count,
                    ..
                } = parts;
                return Ok(IngestedFile {
                    topic,
                    bytes,
                    parts: count,
                    sent,
                    blocks: first.zip(last),
                });
            }

            if found.len() > before {
                last_progress = Instant::now();
            } else if last_progress.elapsed()
                > self.network.timeout.max(SENT_PARTS_FINALITY_TIMEOUT)
            {
                let why = format!(
                    "{} of {} parts did not become final in time{refused}",
                    missing.len(),
                    parts.count
                );
                return Err(ChainError::Refused(why));
            }

            let (taken, why) = self.send_parts(key, &parts, from, &missing).await?;
            sent += taken;
            refused = why.map_or(String::new(), |why| format!("; last rejection: {why}"));
        }
    }

    /// Checks that the chain's blocks contain every part of a local file. Each block is proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if a part is missing from the indexed blocks, [`ChainError::Access`] if the
    /// file is unreadable or changes, [`ChainError::Refused`] if no validator has an index.
    pub async fn check_ingested(&self, path: &Path) -> Result<IngestedFile, ChainError> {
        let parts = FileParts::open(path)?;
        let mut known = BTreeMap::new();
        // Use the same validator to find and to prove the blocks: at another one they may not be final yet.
        let client = self.connect_indexed(PlaceView::default()).await?;
        parts
            .find_final_parts(&client, PlaceView::default(), &mut known)
            .await?;
        let heights: BTreeSet<u64> = known.values().copied().collect();

        let mut proven = BTreeSet::new();
        let mut followed = None;
        for height in &heights {
            let found = self
                .network
                .proven_block(&client, *height, &mut followed)
                .await?;
            for batch in &found.block.batches {
                for transaction in read_batch(&batch.payload)? {
                    let record =
                        Record::of(&transaction.unsigned.body).filter(|r| r.topic == parts.topic);
                    if let Some(record) = record {
                        proven.extend(parts.matching_part_number(&record.data)?);
                    }
                }
            }
        }

        if proven.len() < parts.count as usize {
            let why = format!(
                "the indexed blocks contain only {} of the file's {} parts",
                proven.len(),
                parts.count
            );
            return Err(ChainError::NotFound(why));
        }

        let blocks = heights.first().copied().zip(heights.last().copied());
        Ok(IngestedFile {
            topic: parts.topic,
            bytes: parts.bytes,
            parts: parts.count,
            sent: 0,
            blocks,
        })
    }

    /// Submits the next group of the file's `missing` parts, and waits until the validator has
    /// indexed them. Uses a validator whose transaction index reaches back to `from`. Returns the
    /// number of accepted parts and a rejection reason, if any.
    async fn send_parts(
        &self,
        key: &KeyFile,
        parts: &FileParts,
        from: PlaceView,
        missing: &[u32],
    ) -> Result<(u32, Option<String>), ChainError> {
        let body = |number: u32| {
            let data = parts.read_part(number)?;
            Ok::<_, ChainError>(
                Record {
                    topic: parts.topic.clone(),
                    data,
                }
                .body(),
            )
        };

        // Use the first missing part's fee limit for all parts, because no later part is larger.
        let fee = self.sign(key, body(missing[0])?).await?.unsigned.max_fee;
        let client = self.connect_indexed(from).await?;
        let nonces = client
            .account(key.account().into(), None)
            .await
            .map_err(failed)?
            .nonces;
        let until = estimate_next_block_time(&client).await? + MIN_VALIDITY_MS;

        let mut taken = 0;
        let mut last_ids = Vec::new();
        let mut refused = None;
        for (lane, numbers) in (0..INGEST_NONCE_LANES).zip(missing.chunks(PARTS_PER_LANE)) {
            let mut transactions = Vec::new();
            for (ahead, number) in (0..).zip(numbers) {
                let nonce = nonces.get(usize::from(lane)).copied().unwrap_or(0) + ahead;
                let unsigned = Unsigned::new(
                    &self.network.genesis.id(),
                    key.account(),
                    nonce,
                    until,
                    body(*number)?,
                );
                let mut transaction = wmall_ledger::Transaction {
                    unsigned: Unsigned {
                        lane,
                        max_fee: fee,
                        signatures: 1,
                        ..unsigned
                    },
                    signatures: Vec::new(),
                };
                crate::signing::add_signature_of(key, &mut transaction)?;
                transactions.push(transaction);
            }
            let ids: Vec<Hex> = transactions
                .iter()
                .map(|t| t.unsigned.id().into())
                .collect();

            let mut answers = Vec::new();
            for some in transactions.chunks(PARTS_PER_CALL) {
                let bytes = some
                    .iter()
                    .map(|transaction| Bytes(encode(transaction)))
                    .collect();
                answers.extend(client.submit(bytes).await.map_err(failed)?);
            }

            let accepted = answers
                .iter()
                .take_while(|answer| answer.refused.is_none())
                .count();
            taken += accepted as u32;
            refused = answers
                .into_iter()
                .find_map(|answer| answer.refused)
                .or(refused);
            last_ids.extend(accepted.checked_sub(1).and_then(|at| ids.get(at)).copied());
        }

        if last_ids.is_empty() {
            // The mempool is full, or still holds the parts of an earlier round.
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        // A timeout is harmless: the next round searches again and resends whatever is missing.
        let _ = tokio::time::timeout(
            SENT_PARTS_FINALITY_TIMEOUT,
            wait_until_transactions_indexed(&client, &parts.topic, last_ids),
        )
        .await;
        Ok((taken, refused))
    }
}

//! Files in a chain's blocks: records of at most 64 KiB each, under a topic that is the file's hash.
//!
//! Every part says its number and how many there are. So a run that was broken off goes on with what is
//! missing, and a part that somebody else has put there under the same topic counts only if it is right.

use std::collections::{BTreeMap, BTreeSet};

use std::path::Path;
use std::time::{Duration, Instant};

use jsonrpsee_ws_client::WsClient;
use schemars::JsonSchema;
use wmall_chain_api::{Bytes, ChainApiClient, Hex, HistoryView, KeyFile, PlaceView, Stage, Subject};
use wmall_chain_runtime::records::Record;
use wmall_ledger::{Transaction, Unsigned, decode, encode, read_batch};

use super::ChainClient;
use super::error::{ChainError, failed};
use super::file_parts::{FileParts, PART};
use super::signing::{VALID_MS, chain_time};
use crate::store::Progress;

/// Lanes of the account that parts travel in, and parts of each that are under way.
const LANES: u8 = 8;
const OF_LANE: usize = 32;
/// Entries of a topic that are asked for at once.
const PAGE: u32 = 32;
/// How long a round of parts may take before the missing ones are sent again.
const ROUND: Duration = Duration::from_secs(30);
/// Between looks at an index that is behind.
const PAUSE: Duration = Duration::from_millis(50);

/// A file as a chain has it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, JsonSchema)]
pub struct IngestedFile {
    /// Its hash, which is the topic of its parts.
    pub topic: String,
    /// Its bytes.
    pub bytes: u64,
    /// Its parts.
    pub parts: u32,
    /// Those that were sent by this call; the others were there.
    pub sent: u32,
    /// The blocks that have them: the first and the last one.
    pub blocks: Option<(u64, u64)>,
}

impl FileParts {
    /// Notes the blocks of parts that are final, from a place on. Returns the place behind the last one.
    async fn find(
        &self,
        client: &WsClient,
        mut from: PlaceView,
        found: &mut BTreeMap<u32, u64>,
    ) -> Result<PlaceView, ChainError> {
        loop {
            let page = indexed_page(client, &self.topic, from, PAGE).await?;
            for entry in page.entries.iter().filter(|entry| entry.code == 0) {
                let transaction: Transaction = decode(&entry.transaction.0)?;
                let record = Record::of(&transaction.unsigned.body);
                if let Some(number) = record.map(|record| self.number_of(&record.data)).transpose()?.flatten()
                {
                    found.entry(number).or_insert(entry.place.height);
                }
            }
            from = page.next;
            if page.entries.len() < PAGE as usize {
                return Ok(from);
            }
        }
    }
}

/// So many records of a topic from a place on, or from where the validator's index begins.
async fn indexed_page(
    client: &WsClient,
    topic: &str,
    mut from: PlaceView,
    limit: u32,
) -> Result<HistoryView, ChainError> {
    let mut lead = 0u64;
    loop {
        let error = match client.history(Subject::Topic(topic.into()), from, limit).await {
            Ok(page) => return Ok(page),
            Err(error) => failed(error),
        };
        let first = client.status().await.map_err(failed)?.first_indexed;
        let first = first.filter(|first| *first > from.height.max(1)).ok_or(error)?;
        from = PlaceView { height: first.saturating_add(lead), index: 0 };
        // A full index lets go of a block for each new one, so each try stays further ahead of it.
        lead = lead.saturating_mul(2).max(1);
    }
}

/// Waits until transactions are final and in a validator's index, which may be some blocks behind.
async fn await_indexed(client: &WsClient, topic: &str, ids: Vec<Hex>) -> Result<(), ChainError> {
    for id in ids {
        let view = client.wait(id, Stage::Final, ROUND.as_millis() as u64).await.map_err(failed)?;
        let block = PlaceView { height: view.height.unwrap_or(0), index: 0 };
        while indexed_page(client, topic, block, 1).await?.next <= block {
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(())
}

impl ChainClient {
    /// Brings a file into the chain's blocks, and returns once all of it is final. Needs a validator with an
    /// index, and sends no part again that it has. `progress` hears of the parts that are final.
    ///
    /// Fails if the file changes meanwhile; see [`ChainError::is_changed`].
    pub async fn ingest(
        &self,
        key: &KeyFile,
        path: &Path,
        progress: &Progress,
    ) -> Result<IngestedFile, ChainError> {
        let parts = FileParts::open(path)?;
        let (mut found, mut from, mut sent) = (BTreeMap::new(), PlaceView::default(), 0);
        let mut refused = String::new();
        let mut moved = Instant::now();
        loop {
            let before = found.len();
            from = parts.find(&self.indexed(from).await?, from, &mut found).await?;
            parts.check_unchanged()?;
            progress(found.len() as u64 * PART as u64);
            let missing: Vec<u32> = (0..parts.count).filter(|number| !found.contains_key(number)).collect();
            if missing.is_empty() {
                let (first, last) = (found.values().min().copied(), found.values().max().copied());
                let FileParts { topic, bytes, count, .. } = parts;
                return Ok(IngestedFile { topic, bytes, parts: count, sent, blocks: first.zip(last) });
            }
            if found.len() > before {
                moved = Instant::now();
            } else if moved.elapsed() > self.timeout.max(ROUND) {
                let why = format!(
                    "{} of {} parts did not become final in time{refused}",
                    missing.len(),
                    parts.count
                );
                return Err(ChainError::Refused(why));
            }
            let (taken, why) = self.send_parts(key, (&parts, from), &missing).await?;
            sent += taken;
            refused = why.map_or(String::new(), |why| format!("; last rejection: {why}"));
        }
    }

    /// Reads a file back from the chain's blocks, and holds it against the local one. Every block is proven.
    pub async fn check_ingested(&self, path: &Path) -> Result<IngestedFile, ChainError> {
        let parts = FileParts::open(path)?;
        let mut known = BTreeMap::new();
        // One validator names the blocks and proves them: at another one they may not be final yet.
        let client = self.indexed(PlaceView::default()).await?;
        parts.find(&client, PlaceView::default(), &mut known).await?;
        let heights: BTreeSet<u64> = known.values().copied().collect();
        let (mut proven, mut followed) = (BTreeSet::new(), None);
        for height in &heights {
            let found = self.proven_block(&client, *height, &mut followed).await?;
            for batch in &found.block.batches {
                for transaction in read_batch(&batch.payload)? {
                    let record = Record::of(&transaction.unsigned.body).filter(|r| r.topic == parts.topic);
                    if let Some(record) = record {
                        proven.extend(parts.number_of(&record.data)?);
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
        Ok(IngestedFile { topic: parts.topic, bytes: parts.bytes, parts: parts.count, sent: 0, blocks })
    }

    /// Sends some of these parts by the validator whose index is read from this place on, and waits until
    /// that has them. Returns how many were taken, and why one was not.
    async fn send_parts(
        &self,
        key: &KeyFile,
        (parts, from): (&FileParts, PlaceView),
        missing: &[u32],
    ) -> Result<(u32, Option<String>), ChainError> {
        let body = |number: u32| {
            let data = parts.part(number)?;
            Ok::<_, ChainError>(Record { topic: parts.topic.clone(), data }.body())
        };
        // The first part is as dear as any other.
        let fee = self.sign(key, body(missing[0])?).await?.unsigned.max_fee;
        let client = self.indexed(from).await?;
        let nonces = client.account(key.account().into(), None).await.map_err(failed)?.nonces;
        let until = chain_time(&client).await? + VALID_MS;
        let (mut taken, mut last, mut refused) = (0, Vec::new(), None);
        for (lane, numbers) in (0..LANES).zip(missing.chunks(OF_LANE)) {
            let mut transactions = Vec::new();
            for (ahead, number) in (0..).zip(numbers) {
                let nonce = nonces.get(usize::from(lane)).copied().unwrap_or(0) + ahead;
                let unsigned = Unsigned::new(&self.genesis.id(), key.account(), nonce, until, body(*number)?);
                transactions.push(key.sign(Unsigned { lane, max_fee: fee, ..unsigned }));
            }
            let ids: Vec<Hex> = transactions.iter().map(|t| t.unsigned.id().into()).collect();
            let bytes = transactions.iter().map(|transaction| Bytes(encode(transaction))).collect();
            let answers = client.submit(bytes).await.map_err(failed)?;
            let accepted = answers.iter().take_while(|answer| answer.refused.is_none()).count();
            taken += accepted as u32;
            refused = answers.into_iter().find_map(|answer| answer.refused).or(refused);
            last.extend(accepted.checked_sub(1).and_then(|at| ids.get(at)).copied());
        }
        if last.is_empty() {
            // The pool is full, or has the parts of an earlier round.
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        // A part that is not there by then is looked for, and sent again if it is missing.
        let _ = tokio::time::timeout(ROUND, await_indexed(&client, &parts.topic, last)).await;
        Ok((taken, refused))
    }
}

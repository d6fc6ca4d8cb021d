//! Fetches the older blocks that `rpc.index_blocks` promises from peers, for a node without access to the archive.
//!
//! A snapshot brings the hashes of all earlier blocks, so each fetched block is verified against the local history.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use wmall_archive::StoredBlock;
use wmall_rbft::{PublicKey, Sequence};

use crate::index::TransactionIndex;
use crate::network::{Peers, Request, Response};
use crate::storage::fetched_blocks::FetchedBlocks;
use crate::storage::ledger::Ledger;

const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(5);
const MAX_BLOCKS_PER_STEP: u64 = 256;

pub(crate) struct HistoryFetcher {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) index: Arc<TransactionIndex>,
    pub(crate) fetched: Arc<FetchedBlocks>,
}

impl HistoryFetcher {
    /// Works backwards from the block log's first block. Runs until the node stops.
    pub(crate) async fn run(self) {
        let mut log_start = 0;
        let mut pruned_below = 0;
        let mut step = MAX_BLOCKS_PER_STEP;
        loop {
            // A restored snapshot leaves a gap before the log's new start.
            let first_logged = self.ledger.blocks.first_retained_height().0;
            if std::mem::replace(&mut log_start, first_logged) != first_logged {
                self.fetched.set_complete_from(first_logged);
            }

            // The index reads each block once more when it drops the block.
            let oldest = self.index.oldest_wanted(self.ledger.heights().executed);
            let needed = oldest.min(self.index.first_block());
            if std::mem::replace(&mut pruned_below, needed) < needed {
                let fetched = self.fetched.clone();
                let _ = wmall_tasks::blocking(move || fetched.prune_below(needed)).await;
            }

            let end = self.fetched.complete_from();
            let wanted = end.saturating_sub(step).max(needed)..end;
            if wanted.is_empty() {
                self.index.report_gap(None);
                tokio::time::sleep(IDLE_CHECK_INTERVAL).await;
                continue;
            }

            match self.fill(wanted.clone()).await {
                Ok(()) => {
                    self.fetched.set_complete_from(wanted.start);
                    step = MAX_BLOCKS_PER_STEP.min(2 * step);
                }
                // The peers' own history may begin within the range.
                Err(_) if wanted.end - wanted.start > 1 => step = (wanted.end - wanted.start) / 2,
                Err(why) => {
                    let last = wanted.start;
                    let gap = format!("blocks {needed} to {last} are missing: {why}");
                    self.index.report_gap(Some(gap));
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    async fn fill(&self, wanted: Range<u64>) -> Result<(), String> {
        let fetched = self.fetched.clone();
        let mut heights = wanted.clone();
        let find_missing = move || heights.find(|height| fetched.read(Sequence(*height)).is_none());
        let missing = wmall_tasks::blocking(find_missing).await;
        let mut next = missing.map_err(|e| e.to_string())?.unwrap_or(wanted.end);

        let mut last_error = String::from("no peer is connected");
        for peer in self.peers.connected_validators() {
            while next < wanted.end {
                match self.fetch_from(&peer, next..wanted.end).await {
                    Ok(count) => next += count,
                    Err(why) => {
                        last_error = why;
                        break;
                    }
                }
            }
        }
        (next >= wanted.end).then_some(()).ok_or(last_error)
    }

    /// Fetches and stores the first blocks of a range, and returns their number.
    async fn fetch_from(&self, peer: &PublicKey, wanted: Range<u64>) -> Result<u64, String> {
        let request = Request::Blocks {
            from: wanted.start,
            checkpoint: Sequence(wanted.end - 1),
        };
        let Response::Blocks(blocks, _) = self.peers.send_request(peer, &request).await? else {
            return Err("no peer has them".into());
        };

        let ledger = self.ledger.clone();
        let fetched = self.fetched.clone();
        let storing = wmall_tasks::blocking(move || {
            if !are_final_blocks(&blocks, wanted, &ledger) {
                return Err("a peer has sent blocks that are not part of the chain".into());
            }
            fetched.insert(&blocks).map_err(|e| e.to_string())?;
            Ok(blocks.len() as u64)
        });
        storing.await.map_err(|e| e.to_string())?
    }
}

/// Whether `blocks` are one or more of this chain's blocks, from the start of `wanted` on.
fn are_final_blocks(blocks: &[StoredBlock], wanted: Range<u64>, ledger: &Ledger) -> bool {
    let is_final = |(block, height): (&StoredBlock, u64)| {
        let hash = block.header.hash();
        ledger.blocks.block_hash_matches(Sequence(height), &hash) == Ok(true)
            && block.check_body(&ledger.chain).is_ok()
    };
    (1..=wanted.end - wanted.start).contains(&(blocks.len() as u64))
        && blocks.iter().zip(wanted).all(is_final)
}

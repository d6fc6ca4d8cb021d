//! Audits a range of blocks: checks that each block exists, is proven, and links to its parent.

use std::ops::RangeInclusive;
use std::pin::pin;

use futures_util::TryStreamExt;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_archive::StoredBlock;
use wmall_chain_api::{ChainApiClient, Hex};
use wmall_client_light::{ChainError, failed};
use wmall_client_store::Progress;
use wmall_ledger::Checkpoint;

use crate::ChainClient;

/// Summary of a successful audit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Audited {
    /// Number of blocks verified.
    pub blocks: u64,
    /// Number of executed transactions (those with a receipt) in these blocks.
    pub transactions: u64,
    /// The hash of the last block.
    pub last: Option<Hex>,
}

impl ChainClient {
    /// Downloads and verifies all blocks in `heights`, with their batches and receipts. If `trusted` is
    /// given, also checks that the chain still contains that checkpoint's block. `progress` receives the
    /// number of blocks verified.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if a block is not final yet. [`ChainError::NotProven`] if a check fails;
    /// [`is_fork`](ChainError::is_fork) is then true if a validator reports a fork or proves a different last
    /// block.
    pub async fn audit(
        &self,
        heights: RangeInclusive<u64>,
        trusted: Option<&Checkpoint>,
        progress: &Progress,
    ) -> Result<Audited, ChainError> {
        for status in self
            .statuses()
            .await
            .into_iter()
            .filter_map(|(_, status)| status.ok())
        {
            if let Some(fork) = status.fork {
                return Err(ChainError::forked(&format!(
                    "{} reports: {fork}",
                    status.name
                )));
            }
        }

        let last = *heights.end();
        let client = self.network.final_up_to(last).await?;

        if let Some(trusted) = trusted {
            let now = self
                .network
                .proven_block(&client, trusted.sequence.0, &mut None)
                .await?;
            if now.block.header.hash() != trusted.block {
                let why = format!(
                    "block {} differs from the block of the trusted checkpoint",
                    trusted.sequence
                );
                return Err(ChainError::NotProven(why));
            }
        }

        let mut summary = Audited {
            blocks: 0,
            transactions: 0,
            last: None,
        };
        let mut previous_hash = None;
        let mut blocks = pin!(self.network.proven_blocks(&client, heights));
        while let Some(block) = blocks.try_next().await? {
            let header = block.header;
            let height = header.sequence;
            summary.transactions += block.receipts.len() as u64;
            if previous_hash.is_some_and(|before| before != header.parent) {
                return Err(ChainError::NotProven(format!(
                    "block {height} does not link to the previous block"
                )));
            }

            previous_hash = Some(header.hash());
            summary.blocks += 1;
            progress(summary.blocks);
        }

        for (address, other) in self.network.proven_hashes(last).await {
            if previous_hash.is_some_and(|hash| hash != other) {
                return Err(ChainError::forked(&format!(
                    "{address} proves a different block at height {last}"
                )));
            }
        }

        summary.last = previous_hash.map(|hash| hash.into());
        Ok(summary)
    }

    /// Downloads and verifies blocks in order, and passes each to `visit` until `visit` returns
    /// false. Requires an auditor's token.
    ///
    /// # Errors
    ///
    /// As [`Self::audit`].
    pub async fn each_block(
        &self,
        heights: RangeInclusive<u64>,
        mut visit: impl FnMut(StoredBlock) -> Result<bool, ChainError>,
    ) -> Result<(), ChainError> {
        let client = self.network.final_up_to(*heights.end()).await?;
        let mut blocks = pin!(self.network.proven_blocks(&client, heights));
        while let Some(block) = blocks.try_next().await?
            && visit(block)?
        {}
        Ok(())
    }

    /// Returns the keys of the newest validators that a node proves. Internal and unstable.
    #[doc(hidden)]
    pub async fn verified_validators(&self) -> Result<Vec<Hex>, ChainError> {
        let client = self.network.final_up_to(0).await?;
        let epoch = client.status().await.map_err(failed)?.epoch;
        let (_, ends) = self.network.light_at(&client, epoch).await?;

        let next = ends.last().and_then(|end| end.checkpoint.next.clone());
        let founders = || {
            self.genesis()
                .validators
                .iter()
                .map(|founder| founder.key)
                .collect()
        };
        let keys: Vec<_> = next.map_or_else(founders, |(_, keys)| keys);
        Ok(keys.into_iter().map(Hex).collect())
    }

    /// Has a validator check the modules' invariants on its final state, and returns the first one that is broken. The
    /// result has no proof. The call may take up to an hour.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the validator runs an earlier release or is busy, or the token is
    /// not an auditor's.
    pub async fn broken_invariant(&self) -> Result<Option<String>, ChainError> {
        self.network
            .dial_for_long_call()
            .await?
            .invariants()
            .await
            .map_err(failed)
    }

    /// Returns health warnings about overdue work on the ledger, such as late scheduled actions and
    /// undecided disputes.
    pub async fn backlog_findings(&self) -> Vec<wmall_proto::health::Finding> {
        self.network.backlog_findings().await
    }
}

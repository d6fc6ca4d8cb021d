//! Calls that can outlast the usual timeout, such as fetching a block on a slow link.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, FuturesOrdered, Stream, StreamExt};
use jsonrpsee::core::client::Error as CallError;
use jsonrpsee_ws_client::WsClient;
use wmall_archive::{FinalBlock, StoredBlock};
use wmall_chain_base::Bytes;
use wmall_ledger::decode;
use wmall_proto::Address;
use wmall_rbft::Digest;

use crate::error::{ChainError, failed};
use crate::network::Network;
use crate::rpc::LightApiClient;

/// A download has stalled if fewer than [`MIN_BYTES_PER_WINDOW`] arrive in this time.
const STALL_DETECTION_WINDOW: Duration = Duration::from_secs(10);
const MIN_BYTES_PER_WINDOW: usize = 32 << 10;
/// Timeout for a long call, which allows for the largest block on the slowest supported link.
const LONG_CALL_TIMEOUT: Duration = Duration::from_secs(3600);
/// Limits on the blocks that are requested ahead of the one that is being verified.
const MAX_BLOCKS_AHEAD: usize = 16;
const BYTES_AHEAD: usize = 1 << 20;

impl Network {
    /// Connects to the nearest up-to-date validator, for a call that reads its whole state.
    pub async fn dial_for_long_call(&self) -> Result<WsClient, ChainError> {
        let (validator, _) = self.choose_validator(self.nearest().await, |_| 0).await?;

        self.dialer
            .dial_with_byte_counter(&validator, LONG_CALL_TIMEOUT, Arc::default())
            .await
    }

    /// Fetches a block with its proof, unverified. If `client` times out, downloads the block from the first
    /// validator that keeps sending.
    pub async fn fetch_block(
        &self,
        client: &WsClient,
        height: u64,
    ) -> Result<FinalBlock, ChainError> {
        match client.block_proof(height).await {
            Err(CallError::RequestTimeout) => {}
            response => return Ok(decode(&response.map_err(failed)?.0)?),
        }

        let nearest = self.nearest().await;
        let addresses = self.addresses();
        for validator in addresses.iter().cycle().skip(nearest).take(addresses.len()) {
            if let Some(bytes) = Box::pin(self.download_block(validator, height)).await {
                return Ok(decode(&bytes.0)?);
            }
        }

        Err(failed(CallError::RequestTimeout))
    }

    /// Downloads and verifies consecutive blocks. Small blocks are requested ahead, so that a round trip is not paid for
    /// each. Internal and unstable.
    #[doc(hidden)]
    pub fn proven_blocks<'a>(
        &'a self,
        client: &'a WsClient,
        heights: RangeInclusive<u64>,
    ) -> impl Stream<Item = Result<StoredBlock, ChainError>> + 'a {
        let fetch = move |height| async move { (height, self.fetch_block(client, height).await) };
        let start = (heights, FuturesOrdered::new(), None, 1);

        stream::try_unfold(
            start,
            move |(mut heights, mut requests, mut light, ahead)| async move {
                let room = usize::saturating_sub(ahead, requests.len());
                requests.extend(heights.by_ref().take(room).map(fetch));
                let Some((height, found)) = requests.next().await else {
                    return Ok(None);
                };

                // A node serves requests in any order, so a later block's proof can predate the end of an epoch that
                // an earlier block's proof has shown.
                let mut found = found?;
                if self.epochs().is_outdated(&found.checkpoint) {
                    found = self.fetch_block(client, height).await?;
                }

                let block = self
                    .verify_block(client, found, height, &mut light)
                    .await?
                    .block;
                let fitting = BYTES_AHEAD / block.payload_bytes().max(1);
                let ahead = fitting.clamp(1, MAX_BLOCKS_AHEAD.min(ahead + 1));
                Ok(Some((block, (heights, requests, light, ahead))))
            },
        )
    }

    /// Downloads a block from all validators concurrently, and returns the verified hash that each of them proves.
    pub async fn proven_hashes(&self, height: u64) -> Vec<(&Address, Digest)> {
        let hashes = self.validators.iter().map(|validator| async move {
            let found = decode(&self.download_block(validator, height).await?.0).ok()?;
            let client = self.dialer.dial(validator).await.ok()?;
            let proven = self
                .verify_block(&client, found, height, &mut None)
                .await
                .ok()?;
            Some((validator, proven.block.header.hash()))
        });
        join_all(hashes).await.into_iter().flatten().collect()
    }

    /// Downloads a block with its proof over a new connection. Returns `None` on an error or a
    /// stall.
    async fn download_block(&self, validator: &Address, height: u64) -> Option<Bytes> {
        let received = Arc::<AtomicUsize>::default();
        let client = self
            .dialer
            .dial_with_byte_counter(validator, LONG_CALL_TIMEOUT, received.clone())
            .await
            .ok()?;

        let mut response = std::pin::pin!(client.block_proof(height));
        loop {
            match tokio::time::timeout(STALL_DETECTION_WINDOW, &mut response).await {
                Ok(response) => return response.ok(),
                Err(_) if received.swap(0, Ordering::Relaxed) < MIN_BYTES_PER_WINDOW => {
                    return None;
                }
                Err(_) => {}
            }
        }
    }
}

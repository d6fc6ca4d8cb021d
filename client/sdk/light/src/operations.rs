//! The calls with which the store's commands inspect and operate validators, in every build of `wmall`.

use wmall_chain_base::{BlockView, ReportView};
use wmall_proto::Address;

use crate::error::{ChainError, failed};
use crate::network::Network;
use crate::rpc::LightApiClient;

// Applications use the methods of `ChainClient` with the same names.
#[doc(hidden)]
impl Network {
    /// Returns the block at `height`, or the latest block, unverified. Internal and unstable.
    pub async fn block(&self, height: Option<u64>) -> Result<BlockView, ChainError> {
        let nearest = self.choose(self.nearest().await, |_| 0).await?;

        self.inquire(nearest, |client| async move {
            client.block(height).await.map_err(failed)
        })
        .await
    }

    /// Changes a setting of one running validator. Internal and unstable.
    pub async fn change_setting(
        &self,
        validator: &Address,
        key: &str,
        value: &str,
    ) -> Result<(), ChainError> {
        let client = self.dialer.dial(validator).await?;

        let changed = client.change_setting(key.into(), value.into()).await;
        changed.map_err(failed)
    }

    /// Returns each validator's settings, metrics and recent log lines. Internal and unstable.
    pub async fn reports(&self) -> Vec<(Address, Result<ReportView, ChainError>)> {
        self.ask_each(|client| async move { client.report().await.map_err(failed) })
            .await
    }
}

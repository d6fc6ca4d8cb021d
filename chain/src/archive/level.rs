//! Checks that this release supports the feature level of the archive's store (docs/design/metadata.md). A validator
//! does not register with the store, so it has to query the level.
//!
//! Start-up does not wait for the result, because validators must keep running while the store is
//! unavailable.

use wmall_client_store::{Client, ClientConfig, ClientError};
use wmall_proto::{NodeName, Release, RpcError};

use super::RETRY_DELAY;

/// Returns an error once the store reports a feature level that this release does not support. Otherwise it
/// never returns.
pub(crate) async fn wait_for_unsupported_level(
    store: Option<ClientConfig>,
    name: &NodeName,
) -> RpcError {
    while let Some(store) = &store {
        match fetch_store_feature_level(store).await {
            // Retry without logging, because the archiver task already reports an unreachable
            // store.
            Ok(0) | Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            Ok(level) => match Release::own().check(name, level) {
                Ok(()) => break,
                Err(refused) => return refused,
            },
        }
    }
    std::future::pending().await
}

/// Queries the store's feature level. Returns 0 if no metadata leader has reported one.
async fn fetch_store_feature_level(config: &ClientConfig) -> Result<u32, ClientError> {
    let store = Client::open(config).await?;
    let status = store.status().await;
    store.close().await;
    Ok(status?.feature_level)
}

//! The feature level of the archive's store (docs/adr/0039). A validator does not register there, so it asks.
//!
//! Deliberately absent: a wait for the answer at the start. Validators go on while the store is away.

use wmall_client::{Client, ClientConfig, ClientError};
use wmall_proto::{NodeName, Release, RpcError};

use super::PAUSE;

/// Returns the reason, once the store has said a level at which this release does not run. Never returns
/// otherwise.
pub(crate) async fn outgrown(store: Option<ClientConfig>, name: &NodeName) -> RpcError {
    while let Some(store) = &store {
        match level_of(store).await {
            // The task that archives says why the store has no answer.
            Ok(0) | Err(_) => tokio::time::sleep(PAUSE).await,
            Ok(level) => match Release::own().check(name, level) {
                Ok(()) => break,
                Err(refused) => return refused,
            },
        }
    }
    std::future::pending().await
}

/// The level; 0 as long as no leader has said it.
async fn level_of(config: &ClientConfig) -> Result<u32, ClientError> {
    let store = Client::open(config).await?;
    let status = store.status().await;
    store.close().await;
    Ok(status?.feature_level)
}

//! Runs the modules' queries at a validator.

use jsonrpsee_ws_client::WsClient;
use serde::de::DeserializeOwned;
use serde_json::Value;
use wmall_chain_api::ChainApiClient;
use wmall_chain_runtime::queries::TypedQuery;

use crate::error::{Result, unavailable};

/// Runs a module's query, and decodes the response.
pub(crate) async fn query<Q: TypedQuery>(rpc: &WsClient, query: Q) -> Result<Q::Response> {
    query_as(rpc, Q::MODULE, query.into_json()).await
}

/// Like [`query`], for a query that is already JSON.
pub(crate) async fn query_as<T: DeserializeOwned>(
    rpc: &WsClient,
    module: &str,
    query: Value,
) -> Result<T> {
    serde_json::from_value(rpc.query(module.into(), query).await?)
        .map_err(|why| unavailable("corrupt", why))
}

/// Like [`query`], but returns `None` if the validator runs an older release that does not know the query.
pub(crate) async fn query_if_supported<Q: TypedQuery>(
    rpc: &WsClient,
    query: Q,
) -> Result<Option<Q::Response>> {
    match rpc.query(Q::MODULE.into(), query.into_json()).await {
        Err(why) if wmall_chain_api::is_unknown_query(&why) => Ok(None),
        response => serde_json::from_value(response?).map_err(|why| unavailable("corrupt", why)),
    }
}

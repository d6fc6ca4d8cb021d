//! Relays a JSON-RPC call to one validator, which applies the role of the caller's account.

use std::sync::Arc;
use std::time::Duration;

use jsonrpsee::core::client::{ClientT, Error};
use jsonrpsee_ws_client::WsClient;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{Mutex, Semaphore};
use wmall_client::ChainClient;
use wmall_ledger::AccountId;

use crate::error::{Result, invalid_input, not_found, unavailable};

/// The methods that the SDK calls.
const RELAYED_METHODS: [&str; 16] = [
    "moduleParameters",
    "status",
    "genesis",
    "checkpoint",
    "stateProof",
    "accountPage",
    "account",
    "estimate",
    "submit",
    "wait",
    "transaction",
    "history",
    "activity",
    "blocks",
    "query",
    "parameters",
];
/// Limits the calls in progress, including calls whose callers have disconnected.
static CALL_PERMITS: Semaphore = Semaphore::const_new(1024);
const MAX_WAIT_MS: u64 = 2000;
const RELAYED_CALL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct RpcCall {
    id: u64,
    method: String,
    params: Vec<Value>,
}

type ConnectionSlot = Arc<Mutex<Option<Arc<WsClient>>>>;

/// One shared connection per validator.
pub(super) struct Relay(Vec<ConnectionSlot>);

impl Relay {
    pub(super) fn new(chain: &ChainClient) -> Self {
        Self(
            chain
                .addresses()
                .iter()
                .map(|_| ConnectionSlot::default())
                .collect(),
        )
    }

    async fn connection(&self, chain: &ChainClient, index: usize) -> Result<Arc<WsClient>> {
        let (slot, address) = self
            .0
            .get(index)
            .zip(chain.addresses().get(index))
            .ok_or_else(|| not_found("there is no such validator"))?;

        let mut slot = slot.lock().await;
        match slot.clone().filter(|known| known.is_connected()) {
            Some(known) => Ok(known),
            None => Ok(slot.insert(Arc::new(chain.dial(address).await?)).clone()),
        }
    }

    pub(super) async fn call(
        &self,
        chain: &ChainClient,
        index: usize,
        account: Option<AccountId>,
        body: &[u8],
    ) -> Result<Value> {
        let RpcCall {
            id,
            method,
            mut params,
        } = serde_json::from_slice(body).map_err(invalid_input)?;
        if !method
            .strip_prefix("chain_")
            .is_some_and(|name| RELAYED_METHODS.contains(&name))
        {
            return Err(invalid_input("the explorer does not relay this method"));
        }

        if let ("chain_wait", Some(wait)) = (method.as_str(), params.get_mut(2)) {
            *wait = json!(wait.as_u64().unwrap_or(0).min(MAX_WAIT_MS));
        }
        let method = format!(
            "{method}@{}",
            account
                .map(|account| account.to_string())
                .unwrap_or_default()
        );

        let timed_out = || unavailable("timeout", "the validator does not respond");
        let connection = tokio::time::timeout(RELAYED_CALL_TIMEOUT, self.connection(chain, index))
            .await
            .map_err(|_| timed_out())??;

        // Run the call in its own task, so that it continues if the HTTP client disconnects. Its
        // timeout then still detects and discards a dead connection to the validator.
        let slot = self.0[index].clone();
        let permit = CALL_PERMITS
            .try_acquire()
            .map_err(|_| unavailable("busy", "too many calls are in progress"))?;
        let call = wmall_tasks::spawn(async move {
            let _permit = permit;
            let result = tokio::time::timeout(
                RELAYED_CALL_TIMEOUT,
                connection.request::<Value, _>(&method, params),
            )
            .await;
            if result.is_err() {
                slot.lock()
                    .await
                    .take_if(|known| Arc::ptr_eq(known, &connection));
            }
            result
        });

        match call
            .await
            .map_err(|_| timed_out())?
            .map_err(|_| timed_out())?
        {
            Ok(result) => Ok(json!({ "jsonrpc": "2.0", "id": id, "result": result })),
            Err(Error::Call(error)) => Ok(json!({ "jsonrpc": "2.0", "id": id, "error": error })),
            Err(error) => Err(error.into()),
        }
    }
}

//! The ledger's JSON-RPC methods.

use jsonrpsee::core::RpcResult;
use jsonrpsee::proc_macros::rpc;
use jsonrpsee::types::{ErrorCode, ErrorObjectOwned};
#[cfg(doc)]
use wmall_chain_base::ApiCode;
use wmall_chain_base::{BlockView, Bytes, Hex, ParametersView, ReportView, StatusView};

use crate::activity::{ActivityFilter, ActivityView, Feed};
use crate::decoded::DecodedView;
use crate::inherited::InheritedBalancesView;
use crate::views::{
    AccountView, EntryView, EstimateView, HistoryView, HoldersView, LookupView,
    ModuleParameterView, PlaceView, PreviewView, ProofView, SimulationView, Stage, Subject,
    Submitted, TransactionView, ValidatorsView,
};

/// Returns the JSON-RPC error "method not found". It is the default response of methods that were
/// added after the trait was first released.
fn method_not_found_error<P>(_parameters: P) -> ErrorObjectOwned {
    ErrorCode::MethodNotFound.into()
}

/// The validator's JSON-RPC API. Ids and keys are hexadecimal, binary values are base64, and times are
/// milliseconds since the Unix epoch.
#[cfg_attr(feature = "server", rpc(client, server, namespace = "chain"))]
#[cfg_attr(not(feature = "server"), rpc(client, namespace = "chain"))]
pub trait ChainApi {
    /// Returns this validator's status.
    #[method(name = "status")]
    async fn status(&self) -> RpcResult<StatusView>;

    /// Submits up to 100 signed transactions, and returns one result for each. A result without `refused`
    /// means only that the mempool holds the transaction, not that it will execute.
    #[method(name = "submit", with_extensions)]
    async fn submit(&self, transactions: Vec<Bytes>) -> RpcResult<Vec<Submitted>>;

    /// Waits until a transaction reaches the stage `until`. Fails with [`ApiCode::Timeout`] after
    /// `timeout_ms`, which is capped at one minute. The error's `data` has the transaction's `state`.
    #[method(name = "wait")]
    async fn wait(&self, id: Hex, until: Stage, timeout_ms: u64) -> RpcResult<TransactionView>;

    /// Returns a recent transaction's stage and result, with a proof of its receipt if it is final.
    #[method(name = "transaction")]
    async fn transaction(&self, id: Hex) -> RpcResult<TransactionView>;

    /// Returns an executed transaction and its receipt as JSON. Fails with [`ApiCode::Pending`] if
    /// the transaction has not executed yet, and with [`ApiCode::NotFound`] if it is unknown.
    #[method(name = "receipt")]
    async fn receipt(&self, id: Hex) -> RpcResult<DecodedView> {
        Err(method_not_found_error(id))
    }

    /// Reports what this validator knows of a transaction, including that it was dropped or has expired.
    #[method(name = "lookup")]
    async fn lookup(&self, id: Hex) -> RpcResult<LookupView> {
        Err(method_not_found_error(id))
    }

    /// Returns a proof that a transaction is `ordered`, as an encoded `wmall_ledger::OrderedTransaction`.
    /// Available only until the transaction is `final`.
    #[method(name = "orderProof")]
    async fn order_proof(&self, id: Hex) -> RpcResult<Bytes>;

    /// Simulates a transaction against the current state and returns its fee and result code.
    ///
    /// The nonce, expiry time and maximum fee are ignored. Signatures are not verified, so placeholder bytes
    /// will do, but the public keys must be those of the real signers.
    #[method(name = "estimate")]
    async fn estimate(&self, transaction: Bytes) -> RpcResult<EstimateView>;

    /// Like `estimate`, and adds a human-readable reason for a failure. A fee that cannot be paid is reported
    /// as result code 1.
    #[method(name = "simulate")]
    async fn simulate(&self, transaction: Bytes) -> RpcResult<SimulationView> {
        Err(method_not_found_error(transaction))
    }

    /// Like `simulate`, and adds the name, hint and data of a failure.
    #[method(name = "preview")]
    async fn preview(&self, transaction: Bytes) -> RpcResult<PreviewView> {
        Err(method_not_found_error(transaction))
    }

    /// Returns the block at `height`, or the latest block if `height` is omitted.
    #[method(name = "block")]
    async fn block(&self, height: Option<u64>) -> RpcResult<BlockView>;

    /// Returns a complete final block with its proof, as an encoded `wmall_archive::FinalBlock`.
    #[method(name = "blockProof")]
    async fn block_proof(&self, height: u64) -> RpcResult<Bytes>;

    /// Returns up to `limit` (at most 100) consecutive blocks, starting at height `from`.
    #[method(name = "blocks")]
    async fn blocks(&self, from: u64, limit: u32) -> RpcResult<Vec<BlockView>>;

    /// Returns an account's nonces and up to 1,000 balances. Pass the result's `next` as `after` to get the
    /// next page.
    #[method(name = "account")]
    async fn account(&self, id: Hex, after: Option<u32>) -> RpcResult<AccountView>;

    /// Returns a proof of all balances of an account. Fails with [`ApiCode::OutOfBounds`] if it holds more
    /// than 10,000 assets; use `accountPage` in that case.
    #[method(name = "accountProof")]
    async fn account_proof(&self, id: Hex) -> RpcResult<ProofView>;

    /// Returns a proof of up to 4,096 state entries of an account, starting at the state key `from` or at the
    /// account's first key. `wmall_ledger::AccountProof::verify_page` verifies the proof and returns the next
    /// key.
    #[method(name = "accountPage")]
    async fn account_page(&self, id: Hex, from: Option<Hex>) -> RpcResult<ProofView> {
        Err(method_not_found_error((id, from)))
    }

    /// Returns an account's encoded holding of `asset`, or of up to 10,000 assets, as inherited from the chain's
    /// predecessor. The result has no proof.
    #[method(name = "inheritedHoldings")]
    async fn inherited_holdings(&self, id: Hex, asset: Option<u32>) -> RpcResult<Vec<Bytes>> {
        Err(method_not_found_error((id, asset)))
    }

    /// Returns a page of all accounts' inherited balances, starting at the state key `from`.
    /// Requires an auditor's token. The result has no proof.
    #[method(name = "inheritedBalances")]
    async fn inherited_balances(&self, from: Option<Hex>) -> RpcResult<InheritedBalancesView> {
        Err(method_not_found_error(from))
    }

    /// Returns the encoded checkpoint of the predecessor from which this chain starts. The genesis has its digest.
    #[method(name = "inheritedCheckpoint")]
    async fn inherited_checkpoint(&self) -> RpcResult<Option<Bytes>> {
        Err(method_not_found_error(()))
    }

    /// Returns a proof of an account's balance of `asset`, or of its keys and nonces if `asset` is omitted.
    #[method(name = "entryProof")]
    async fn entry_proof(&self, id: Hex, asset: Option<u32>) -> RpcResult<ProofView>;

    /// Returns a proof of the value at any state key, such as a table entry, or that the key is absent.
    #[method(name = "stateProof")]
    async fn state_proof(&self, key: Hex) -> RpcResult<ProofView> {
        Err(method_not_found_error(key))
    }

    /// Runs a module's query on the state after the last executed block. The response has no proof.
    #[method(name = "query")]
    async fn query(
        &self,
        module: String,
        query: serde_json::Value,
    ) -> RpcResult<serde_json::Value> {
        Err(method_not_found_error((module, query)))
    }

    /// Returns the module parameters of the protocol version in force.
    #[method(name = "moduleParameters")]
    async fn module_parameters(&self) -> RpcResult<Vec<ModuleParameterView>> {
        Err(method_not_found_error(()))
    }

    /// Returns the last checkpoint of epoch `ends`, or the latest stable checkpoint if `ends` is omitted, as
    /// an encoded `wmall_ledger::CertifiedCheckpoint`.
    #[method(name = "checkpoint")]
    async fn checkpoint(&self, ends: Option<u64>) -> RpcResult<Bytes>;

    /// Returns the validator set of the current epoch.
    #[method(name = "validators")]
    async fn validators(&self) -> RpcResult<ValidatorsView>;

    /// Returns the round trip, loss and MTU of this node's connection to each validator.
    #[method(name = "links")]
    async fn links(&self) -> RpcResult<Vec<wmall_chain_base::LinkView>> {
        Ok(Vec::new())
    }

    /// Sends a request to each validator and each connected follower, and returns who has responded within two seconds,
    /// with their names and releases. The first entry is this node.
    #[method(name = "peers")]
    async fn peers(&self) -> RpcResult<Vec<wmall_chain_base::PeerView>> {
        Err(method_not_found_error(()))
    }

    /// Returns the scheduled actions and the disputes that are late or have failed.
    #[method(name = "backlog")]
    async fn backlog(&self) -> RpcResult<wmall_chain_base::BacklogView> {
        Err(method_not_found_error(()))
    }

    /// Checks the modules' invariants on the final state. Returns the first one that is broken, or null.
    #[method(name = "invariants")]
    async fn invariants(&self) -> RpcResult<Option<String>> {
        Err(method_not_found_error(()))
    }

    /// Returns the chain parameters in force, including fees.
    #[method(name = "parameters")]
    async fn parameters(&self) -> RpcResult<ParametersView>;

    /// Returns up to `limit` (at most 100) final transactions of an account or topic, starting at `from`.
    /// Requires a validator with a transaction index.
    #[method(name = "history")]
    async fn history(&self, of: Subject, from: PlaceView, limit: u32) -> RpcResult<HistoryView>;

    /// Returns up to `limit` (at most 100) final entries of a feed, newest first, with running balances. Requires a
    /// validator with a transaction index.
    #[method(name = "activity")]
    async fn activity(
        &self,
        of: Feed,
        filter: ActivityFilter,
        limit: u32,
    ) -> RpcResult<ActivityView> {
        Err(method_not_found_error((of, filter, limit)))
    }

    /// Returns up to 1,000 holders of an asset, among the accounts that have received it in an indexed block. Requires
    /// an auditor's token.
    #[method(name = "holders")]
    async fn holders(&self, asset: u32, after: Option<Hex>) -> RpcResult<HoldersView> {
        Err(method_not_found_error((asset, after)))
    }

    /// Returns the encoded `wmall_ledger::Genesis`, whose hash is the chain id.
    #[method(name = "genesis")]
    async fn genesis(&self) -> RpcResult<Bytes> {
        Err(method_not_found_error(()))
    }

    /// Returns this validator's settings, metrics and recent log lines. The caller must be on the validator's
    /// machine or have an operator token.
    #[method(name = "report", with_extensions)]
    async fn report(&self) -> RpcResult<ReportView>;

    /// Changes a setting until the validator restarts or reloads its configuration. Requires the same access
    /// as `report`.
    #[method(name = "changeSetting", with_extensions)]
    async fn change_setting(&self, key: String, value: String) -> RpcResult<()>;

    /// Returns an OpenRPC document that describes this API.
    #[method(name = "discover", aliases = ["rpc.discover"])]
    async fn discover(&self) -> RpcResult<serde_json::Value>;

    /// Streams final blocks without gaps, starting at height `from`. The validator ends the subscription of a
    /// client that reads too slowly; the client should then resubscribe after the last block it received.
    #[subscription(name = "subscribeBlocks" => "newBlock", unsubscribe = "unsubscribeBlocks", item = BlockView)]
    async fn follow(&self, from: u64) -> jsonrpsee::core::SubscriptionResult;

    /// Streams the final transactions of an account or topic without gaps, starting at `from`. Requires a
    /// validator with a transaction index.
    #[subscription(
        name = "subscribeHistory" => "newEntry", unsubscribe = "unsubscribeHistory", item = EntryView
    )]
    async fn follow_history(
        &self,
        of: Subject,
        from: PlaceView,
    ) -> jsonrpsee::core::SubscriptionResult;
}

/// Whether `chain_query` has failed because the validator cannot parse the query.
///
/// Internal and unstable.
#[doc(hidden)]
pub fn is_unknown_query(error: &jsonrpsee::core::ClientError) -> bool {
    let code = wmall_chain_base::ApiCode::OutOfBounds as i32;
    matches!(error, jsonrpsee::core::ClientError::Call(response) if response.code() == code)
}

//! The calls of a chain.

use jsonrpsee::core::RpcResult;
use jsonrpsee::proc_macros::rpc;
use jsonrpsee::types::{ErrorCode, ErrorObjectOwned};

use crate::encoded::{Bytes, Hex};
use crate::views::{
    AccountView, BlockView, EntryView, EstimateView, HistoryView, LookupView, ParametersView, PlaceView,
    ProofView, ReportView, SimulationView, Stage, StatusView, Subject, Submitted, TransactionView,
    ValidatorsView,
};

/// Codes of errors, beside those of JSON-RPC 2.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum ApiCode {
    /// There is no such block, account or transaction here.
    NotFound = 1,
    /// A bound of the interface was passed.
    OutOfBounds = 2,
    /// It did not happen in the time that was given. It may still.
    Timeout = 3,
    /// The validator can't answer now.
    Unavailable = 4,
    /// The token has no right to that.
    Denied = 5,
}

/// The default response of methods that were added after the trait was first released.
fn unsupported<P>(_parameters: P) -> ErrorObjectOwned {
    ErrorCode::MethodNotFound.into()
}

/// The interface. Names are in hexadecimal, values in base64, times in milliseconds since the Unix epoch.
#[cfg_attr(feature = "server", rpc(client, server, namespace = "chain"))]
#[cfg_attr(not(feature = "server"), rpc(client, namespace = "chain"))]
pub trait ChainApi {
    /// The state of the validator.
    #[method(name = "status")]
    async fn status(&self) -> RpcResult<StatusView>;

    /// Takes transactions, at most 100. An answer without `refused` says that the pool has it, and no more.
    #[method(name = "submit", with_extensions)]
    async fn submit(&self, transactions: Vec<Bytes>) -> RpcResult<Vec<Submitted>>;

    /// Waits until a transaction has come so far, at most a minute.
    #[method(name = "wait")]
    async fn wait(&self, id: Hex, until: Stage, timeout_ms: u64) -> RpcResult<TransactionView>;

    /// A transaction, with the proof of its receipt if it is final.
    #[method(name = "transaction")]
    async fn transaction(&self, id: Hex) -> RpcResult<TransactionView>;

    /// Reports what this validator knows of a transaction, including that it was dropped or has expired.
    #[method(name = "lookup")]
    async fn lookup(&self, id: Hex) -> RpcResult<LookupView> {
        Err(unsupported(id))
    }

    /// The proof that a transaction is `ordered`, until it is `final`: a `wmall_ledger::OrderedTransaction`.
    #[method(name = "orderProof")]
    async fn order_proof(&self, id: Hex) -> RpcResult<Bytes>;

    /// The fee and the code that a transaction would have now, whatever it says of its nonce, its end and its
    /// most fee. Its signatures may be any bytes: the keys count.
    #[method(name = "estimate")]
    async fn estimate(&self, transaction: Bytes) -> RpcResult<EstimateView>;

    /// Like `estimate`, and explains a failure in words. A fee that cannot be paid is reported as code 1.
    #[method(name = "simulate")]
    async fn simulate(&self, transaction: Bytes) -> RpcResult<SimulationView> {
        Err(unsupported(transaction))
    }

    /// A block; the last one without a height.
    #[method(name = "block")]
    async fn block(&self, height: Option<u64>) -> RpcResult<BlockView>;

    /// A final block whole, with its proof: a `wmall_archive::FinalBlock`.
    #[method(name = "blockProof")]
    async fn block_proof(&self, height: u64) -> RpcResult<Bytes>;

    /// Blocks from a height on, at most 100.
    #[method(name = "blocks")]
    async fn blocks(&self, from: u64, limit: u32) -> RpcResult<Vec<BlockView>>;

    /// An account and what it holds: at most 1000 assets, behind this one.
    #[method(name = "account")]
    async fn account(&self, id: Hex, after: Option<u32>) -> RpcResult<AccountView>;

    /// The proof of all that an account holds, if these are no more than 10,000 assets.
    #[method(name = "accountProof")]
    async fn account_proof(&self, id: Hex) -> RpcResult<ProofView>;

    /// Proves up to 4,096 entries of an account, from the state key `from` or from the account's first key.
    /// `wmall_ledger::AccountProof::verify_page` checks the proof and returns the next key.
    #[method(name = "accountPage")]
    async fn account_page(&self, id: Hex, from: Option<Hex>) -> RpcResult<ProofView> {
        Err(unsupported((id, from)))
    }

    /// The proof of what an account holds of one asset, or without one of its keys and nonces.
    #[method(name = "entryProof")]
    async fn entry_proof(&self, id: Hex, asset: Option<u32>) -> RpcResult<ProofView>;

    /// The newest stable checkpoint that ends the epoch before this one, or the newest of all without one: a
    /// `wmall_ledger::CertifiedCheckpoint`.
    #[method(name = "checkpoint")]
    async fn checkpoint(&self, ends: Option<u64>) -> RpcResult<Bytes>;

    /// The validators of the present epoch.
    #[method(name = "validators")]
    async fn validators(&self) -> RpcResult<ValidatorsView>;

    /// The parameters that are in force, fees among them.
    #[method(name = "parameters")]
    async fn parameters(&self) -> RpcResult<ParametersView>;

    /// Final transactions of an account or a topic from a place on, at most 100. Needs a validator with an
    /// index.
    #[method(name = "history")]
    async fn history(&self, of: Subject, from: PlaceView, limit: u32) -> RpcResult<HistoryView>;

    /// Settings, metrics and the end of the log, for operators: on the validator's own machine, or by an
    /// operator's token.
    #[method(name = "report", with_extensions)]
    async fn report(&self) -> RpcResult<ReportView>;

    /// Changes a setting until the process ends or reads its file again. For operators, as `report` is.
    #[method(name = "changeSetting", with_extensions)]
    async fn change_setting(&self, key: String, value: String) -> RpcResult<()>;

    /// This interface as an OpenRPC document.
    #[method(name = "discover", aliases = ["rpc.discover"])]
    async fn discover(&self) -> RpcResult<serde_json::Value>;

    /// Final blocks from a height on, without gaps. A reader that is too slow is cut off, and goes on behind
    /// the last block that it has.
    #[subscription(name = "subscribeBlocks" => "newBlock", unsubscribe = "unsubscribeBlocks", item = BlockView)]
    async fn follow(&self, from: u64) -> jsonrpsee::core::SubscriptionResult;

    /// Final transactions of an account or a topic from a place on, without gaps. Needs a validator with an
    /// index.
    #[subscription(
        name = "subscribeHistory" => "newEntry", unsubscribe = "unsubscribeHistory", item = EntryView
    )]
    async fn follow_history(&self, of: Subject, from: PlaceView) -> jsonrpsee::core::SubscriptionResult;
}

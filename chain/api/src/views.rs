//! Parameter and result types of the RPC API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_chain_base::{Bytes, Hex, SeatView};
use wmall_chain_runtime::{Message, result_code};
use wmall_ledger::json::{Decimal, MaybeDecimal};

use crate::decoded::DecodedView;

/// The stages that a transaction passes through, in order.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// In this validator's mempool. It may still be dropped.
    Pending,
    /// In a batch on this validator's disk. It may still be dropped.
    Stored,
    /// In a block that a quorum of validators has committed.
    Ordered,
    /// In a block covered by a checkpoint that a quorum of validators has signed.
    Final,
}

/// A transaction's stage and result, as one validator knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TransactionView {
    /// Id of the transaction.
    pub id: Hex,
    /// The stage that the transaction has reached.
    pub stage: Stage,
    /// Height of the block that contains the transaction, once it is ordered.
    pub height: Option<u64>,
    /// Result code, once executed: 0 for success, otherwise an error code of the ledger or of the module that
    /// ran it.
    pub code: Option<u16>,
    /// Fee paid, in the smallest unit of the fee asset.
    pub fee: Option<u64>,
    /// `fee` as a decimal string. Absent in older releases.
    #[serde(default)]
    pub fee_text: Option<String>,
    /// Proof of the receipt of a final transaction: an encoded `wmall_ledger::FinalReceipt`.
    pub proof: Option<Bytes>,
    /// The encoded `wmall_ledger::Transaction`, once executed. Only `chain_transaction` returns it.
    #[serde(default)]
    pub transaction: Option<Bytes>,
    /// The transaction and its receipt as JSON, once executed. Only `chain_transaction` returns it.
    #[serde(default)]
    pub decoded: Option<DecodedView>,
}

/// The current state of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TransactionState {
    /// The transaction is waiting in a mempool or batch and can still execute.
    Pending,
    /// The transaction is in a committed block that is not final yet.
    Ordered,
    /// The transaction is in a final block.
    Final,
    /// A mempool evicted the transaction, or a block skipped it. It had no effect.
    Dropped,
    /// The transaction expired before it executed.
    Expired,
    /// There is no record of the transaction.
    Unknown,
}

/// One validator's knowledge of a transaction. Only `ordered` and `final` can be proven.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LookupView {
    /// The transaction's state.
    pub state: TransactionState,
    /// Why the transaction was dropped.
    pub reason: Option<String>,
    /// The latest block time at which the transaction can execute, in milliseconds since the Unix epoch. Null
    /// if it is unknown or the transaction has executed.
    pub valid_until_ms: Option<u64>,
}

/// The reason why a validator rejected a submitted transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RefusalCode {
    /// The transaction is malformed, has an invalid signature, is for another chain, or has an action that the
    /// protocol version in force does not know.
    Invalid,
    /// The nonce has already been used.
    NonceUsed,
    /// The nonce is too far ahead of the account's next nonce.
    NonceTooHigh,
    /// The transaction has expired, expires too soon, or expires more than a day from now.
    NotValidNow,
    /// The signers are not authorised for the account, or a restricted chain requires a permit.
    NotAllowed,
    /// The account cannot pay the fee.
    CannotPay,
    /// The mempool is full, or the caller's share of it is.
    PoolFull,
    /// The validator's disk is nearly full, or its state cannot be read.
    Unavailable,
}

/// The result of submitting one transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Submitted {
    /// Id of the transaction, if it could be decoded.
    pub id: Option<Hex>,
    /// Human-readable reason for the rejection. Null if the transaction was accepted.
    pub refused: Option<String>,
    /// Machine-readable reason for the rejection. Null if the transaction was accepted.
    #[serde(default)]
    pub code: Option<RefusalCode>,
    /// Milliseconds to wait before retrying. Set only if the rejection is temporary.
    pub retry_after_ms: Option<u64>,
}

/// The estimated fee and result of a transaction, based on the current state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EstimateView {
    /// Fee that would be charged, in the smallest unit of the fee asset.
    pub fee: u64,
    /// `fee` as a decimal string. Absent in older releases.
    #[serde(default)]
    pub fee_text: Option<String>,
    /// Result code: 0 for success, otherwise an error code of the ledger or of the module that would run it.
    pub code: u16,
}

/// The outcome that a transaction would have now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SimulationView {
    /// Fee that would be charged, in the smallest unit of the fee asset.
    pub fee: u64,
    /// `fee` as a decimal string. Absent in older releases.
    #[serde(default)]
    pub fee_text: Option<String>,
    /// Result code that the receipt would have: 0 for success.
    pub code: u16,
    /// Human-readable reason why the transaction would fail.
    pub reason: Option<String>,
}

/// The result of a simulation, with machine-readable details of a failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct PreviewView {
    /// The fee and the result.
    #[serde(flatten)]
    pub simulation: SimulationView,
    /// The name of a nonzero result code.
    pub name: Option<String>,
    /// What to try after a failure.
    pub hint: Option<String>,
    /// The failure with its data, such as the balance and the amount that is needed. Most failures have none.
    pub details: Option<Message>,
}

impl PreviewView {
    /// Builds a preview from `simulation`, adding the result code's name and hint if it failed.
    pub fn new(simulation: SimulationView, details: Option<Message>) -> Self {
        let failure = (simulation.code != 0).then(|| result_code(simulation.code));
        let (name, hint) = failure
            .map(|result| (result.name.into(), result.hint.into()))
            .unzip();

        Self {
            details: details.filter(|_| name.is_some()),
            simulation,
            name,
            hint,
        }
    }
}

/// A module parameter and its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ModuleParameterView {
    /// The parameter's full name, in the form `MODULE.NAME`.
    pub name: String,
    /// What the parameter does.
    pub about: String,
    /// The value in force.
    #[serde(with = "Decimal")]
    pub value: u64,
    /// The value from the next epoch on, if the council has set one.
    #[serde(with = "MaybeDecimal")]
    pub next: Option<u64>,
}

/// The validator set of the current epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ValidatorsView {
    /// Number of the epoch.
    pub epoch: u64,
    /// The validators, ordered by index.
    pub seats: Vec<SeatView>,
    /// Height of the epoch's last block, if a change of epoch is scheduled.
    pub ends_at: Option<u64>,
}

/// An account's balance of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HoldingView {
    /// Id of the asset.
    pub asset: u32,
    /// Name of the asset.
    pub name: String,
    /// Balance, in the asset's smallest unit.
    pub balance: u64,
    /// `balance` as a decimal string. Absent in older releases.
    #[serde(default)]
    pub balance_text: Option<String>,
    /// Symbol of the asset, if it has one.
    #[serde(default)]
    pub symbol: Option<String>,
    /// Number of decimal places used to display amounts.
    pub decimals: u8,
    /// Number of changes to this balance so far.
    pub entries: u64,
}

/// An account's nonces and one page of its balances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountView {
    /// Id of the account.
    pub id: Hex,
    /// The next nonce of each of the account's 16 lanes (independent nonce sequences), as of the last
    /// executed block. All 0 for an unused account.
    pub nonces: Vec<u64>,
    /// Balances as of the latest stable checkpoint.
    pub holdings: Vec<HoldingView>,
    /// The value to pass as `after` to get the next page. Null on the last page.
    pub next: Option<u32>,
    /// Height of the checkpoint that the balances refer to.
    pub height: u64,
}

/// A proof of an account's balances, or of one state entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProofView {
    /// An encoded `wmall_ledger::AccountProof`, or `wmall_ledger::KeyProof` for one entry.
    pub proof: Bytes,
    /// The encoded `wmall_ledger::CertifiedCheckpoint` to verify the proof against.
    pub checkpoint: Bytes,
}

/// The account or topic whose transaction history is requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// Transactions that this account sent or paid for, that name it, or that changed its balance.
    Account(Hex),
    /// Transactions that emitted an event with this topic. This includes records stored under the topic.
    Topic(String),
    /// Scheduled actions that concern this account, such as the expiry of a hold. They exist from protocol 2 on.
    Scheduled(Hex),
}

/// The position of a transaction in the chain. Positions are ordered by height, then by index.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct PlaceView {
    /// Height of the block.
    pub height: u64,
    /// Zero-based index among the block's executed transactions (those with a receipt).
    pub index: u32,
}

/// A final transaction in the history of an account or topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EntryView {
    /// Position of the transaction in the chain.
    pub place: PlaceView,
    /// Block time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Id of the transaction.
    pub id: Hex,
    /// Result code: 0 for success, otherwise an error code of the ledger or of the module that ran it.
    pub code: u16,
    /// Fee paid, in the smallest unit of the fee asset.
    pub fee: u64,
    /// `fee` as a decimal string. Absent in older releases.
    #[serde(default)]
    pub fee_text: Option<String>,
    /// The encoded `wmall_ledger::Transaction`. Empty for a scheduled action.
    pub transaction: Bytes,
    /// The encoded `wmall_ledger::Receipt`. Absent in older releases.
    #[serde(default)]
    pub receipt: Option<Bytes>,
    /// The transaction and its receipt as JSON. Absent in older releases.
    #[serde(default)]
    pub decoded: Option<DecodedView>,
}

/// One page of a transaction history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryView {
    /// The transactions, in chain order.
    pub entries: Vec<EntryView>,
    /// The position to pass as `from` to get the next page, which may still be empty.
    pub next: PlaceView,
}

/// An account's balance of one asset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HolderView {
    /// Id of the account.
    pub account: Hex,
    /// The balance after the last executed block, in the asset's smallest unit.
    #[serde(with = "Decimal")]
    pub balance: u64,
}

/// One page of an asset's holders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HoldersView {
    /// The holders, by id. A page can be empty although more follow.
    pub holders: Vec<HolderView>,
    /// The value of `after` for the next page. Null on the last page.
    pub next: Option<Hex>,
}

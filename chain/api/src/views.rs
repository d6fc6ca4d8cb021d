//! Parameter and result types of the RPC API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use wmall_ledger::json::{Decimal, MaybeDecimal};

use crate::conditions::{ArchiveView, DiskView, RejoinView};
use crate::decoded::DecodedView;
use crate::encoded::{Bytes, Hex};

/// The stages that a transaction passes through, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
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

/// The status of a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StatusView {
    /// Name of the validator.
    pub name: String,
    /// Id of the chain.
    pub chain: Hex,
    /// Public key of the validator.
    pub key: Hex,
    /// Index of the validator in the current validator set. Null for a follower (a non-voting node).
    pub seat: Option<u16>,
    /// Height of the last executed block.
    pub height: u64,
    /// Height of the last final block, which is the block of the latest stable checkpoint.
    pub final_height: u64,
    /// The height up to which at least one correct validator has seen every block in the archive. It stops
    /// short of any gap that this validator has found.
    pub persisted_height: u64,
    /// Current consensus view number, which determines the primary.
    pub view: u64,
    /// Current epoch. Each epoch has a fixed validator set.
    pub epoch: u64,
    /// Number of validators in the current epoch.
    pub validators: u64,
    /// Number of validators connected to this one, including itself unless it is a follower.
    pub connected: u64,
    /// What the validator is doing:
    ///
    /// - `active`: taking part in consensus.
    /// - `changing`: in a view change.
    /// - `waiting`: producing no blocks until more of the chain is archived.
    /// - `watching`: following the chain without voting.
    /// - `negotiating`: finding out how far the others are, before trusting its own state.
    /// - `locating`: checking whether it has fallen behind.
    /// - `updating`: catching up.
    /// - `rejoining`: not voting, because it has lost its vote log.
    /// - `diverged`: not voting, because its state differs from the quorum's.
    /// - `forked`: stopped, because it has seen two certified histories.
    pub state: String,
    /// The time of the last block, in milliseconds since the Unix epoch.
    pub block_time_ms: u64,
    /// Number of transactions in the mempool.
    pub pool: u64,
    /// The error that keeps the validator from archiving blocks, if any.
    pub archive_error: Option<String>,
    /// Height of the first block stored locally. Older blocks are read from the archive.
    pub first_block: u64,
    /// Height of the first block in the transaction index, which serves queries by account and topic. Null if
    /// there is no index.
    #[serde(default)]
    pub first_indexed: Option<u64>,
    /// Progress of catching up. Null if the validator is not catching up.
    pub progress: Option<ProgressView>,
    /// Software release of the validator. Absent in older releases.
    #[serde(default)]
    pub release: Option<ReleaseView>,
    /// Milliseconds by which this validator's clock was ahead of the primary's at recent proposals. Negative
    /// if it was behind.
    #[serde(default)]
    pub clock_ahead_ms: i64,
    /// Milliseconds by which the last block's time is ahead of this validator's wall clock.
    #[serde(default)]
    pub chain_time_ahead_ms: u64,
    /// Milliseconds for which executable transactions have waited here without a new block.
    #[serde(default)]
    pub stalled_ms: u64,
    /// Free space on the volume of the data directory. Absent in older releases.
    #[serde(default)]
    pub disk: Option<DiskView>,
    /// Present while the validator has lost its vote log and must rejoin before it votes again.
    #[serde(default)]
    pub rejoin: Option<RejoinView>,
    /// The height of a certified checkpoint in the archive that the validator must reach before it votes.
    #[serde(default)]
    pub adopting_height: Option<u64>,
    /// Describes a fork: a quorum has certified a history that conflicts with this validator's final blocks.
    #[serde(default)]
    pub fork: Option<String>,
    /// The condition of the archive. Absent if the chain has none, and in older releases.
    #[serde(default)]
    pub archive: Option<ArchiveView>,
    /// The highest block that this process took from the archive while catching up, or 0.
    #[serde(default)]
    pub height_from_archive: u64,
    /// Keys of the connected peers that are not validators of this epoch.
    #[serde(default)]
    pub followers: Vec<Hex>,
    /// Whether any peer that has the genesis may connect as a follower.
    #[serde(default)]
    pub followers_open: bool,
    /// The protocol versions of the chain and of this validator. Absent in releases that know only protocol 1.
    #[serde(default)]
    pub protocol: Option<ProtocolView>,
    /// The assets in POINT's basket that are worth less than the POINT minted against them.
    #[serde(default)]
    pub underbacked_assets: Vec<u32>,
    /// The names of up to ten merchants that have not covered the shortfall of their deposit in time.
    #[serde(default)]
    pub overdue_merchants: Vec<String>,
    /// The validators that have equivocated, but keep their seats because no candidate can replace them yet.
    #[serde(default)]
    pub seated_offenders: Vec<Hex>,
    /// Whether the last storage rewards were not paid, because too few attestors reported.
    #[serde(default)]
    pub storage_unattested: bool,
}

/// The ledger's protocol version, and the newest that a validator supports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProtocolView {
    /// The version of the next block.
    pub current: u16,
    /// The version of the next epoch, if the council has decided on an upgrade.
    pub next: Option<u16>,
    /// The newest version that this validator's release supports.
    pub newest: u16,
    /// The validator's signed announcement of `newest`: an encoded `wmall_chain_runtime::council::Support`.
    pub support: Bytes,
}

/// A module parameter and its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ModuleParameterView {
    /// `MODULE.NAME`.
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

/// The software release of a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseView {
    /// Version number, such as `0.1.0`.
    pub version: String,
    /// The oldest feature level that the release supports.
    pub oldest_level: u32,
    /// The newest feature level that the release supports.
    pub newest_level: u32,
}

impl StatusView {
    /// Returns the number of validators that must vote for a block.
    pub fn quorum(&self) -> u64 {
        let quorum = u32::try_from(self.validators).ok().and_then(|size| wmall_rbft::Quorum::new(size).ok());
        quorum.map_or(self.validators, |quorum| quorum.quorum().into())
    }

    /// Returns whether the validator is in the validator set but currently must not vote.
    pub fn abstains(&self) -> bool {
        let is_barred = self.rejoin.is_some() || self.adopting_height.is_some();
        self.seat.is_some() && (is_barred || matches!(&*self.state, "rejoining" | "diverged" | "forked"))
    }

    /// Returns whether the chain's time is more than 10 seconds ahead of this validator's clock.
    pub fn is_chain_time_ahead(&self) -> bool {
        self.chain_time_ahead_ms > 10_000
    }

    /// Returns whether transactions have waited here for 30 seconds without a new block.
    pub fn is_stalled(&self) -> bool {
        self.stalled_ms >= 30_000
    }

    /// Returns whether the validator's clock differs from the primary's by more than 2.5 seconds, half the
    /// skew at which proposals are rejected.
    pub fn is_clock_off(&self) -> bool {
        self.clock_ahead_ms.unsigned_abs() > 2_500
    }

    /// Returns whether the validator lacks the chain's current state, so that clients should prefer another
    /// one. `locating` does not count, because every validator checks its position from time to time. A follower
    /// that reaches no validator counts, as it may have lost its seat.
    pub fn is_behind(&self) -> bool {
        matches!(&*self.state, "" | "negotiating" | "updating" | "diverged" | "forked")
            || self.seat.is_none() && self.connected == 0
    }
}

/// Progress of the current step of catching up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProgressView {
    /// Name of the step.
    pub step: String,
    /// Number of snapshot parts or blocks completed.
    pub done: u64,
    /// Total number of snapshot parts or blocks in this step.
    pub of: u64,
    /// Estimated seconds until the step completes, at the rate so far.
    pub seconds_left: Option<u64>,
}

/// A member of the current validator set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SeatView {
    /// Index of the validator in the validator set.
    pub seat: u16,
    /// Public key of the validator.
    pub key: Hex,
    /// Address at which other validators reach it.
    pub address: Option<String>,
    /// Whether the responding validator is connected to it.
    pub connected: bool,
    /// Number of transactions in its batches that blocks have skipped (nonce used, expired, or unable to pay)
    /// since the responding validator started.
    pub skipped: u64,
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

/// Diagnostics of a validator, for `wmall support bundle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReportView {
    /// The effective settings, one per line.
    pub settings: String,
    /// Metrics in the Prometheus text format.
    pub metrics: String,
    /// The most recent log lines.
    pub log: String,
}

/// A block's header and transaction ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlockView {
    /// Height of the block.
    pub height: u64,
    /// Hash of the block.
    pub hash: Hex,
    /// The encoded header, from which the hash can be recomputed as described in docs/formats.md.
    pub header: Bytes,
    /// Hash of the previous block.
    pub parent: Hex,
    /// Epoch of the block.
    pub epoch: u64,
    /// Block time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Whether the block is final, that is, covered by a stable checkpoint.
    pub is_final: bool,
    /// Ids of the receipts: those of the executed transactions in order, then those of scheduled actions.
    pub transactions: Vec<Hex>,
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
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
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

/// The fee schedule. Amounts are in the smallest unit of the fee asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FeeView {
    /// Id of the asset in which fees are paid.
    pub asset: u32,
    /// Fixed fee per transaction.
    pub base: u64,
    /// Fee per byte of the transaction.
    pub per_byte: u64,
    /// Fee per key that the transaction adds to the state.
    pub per_leaf: u64,
}

/// The parameters of the chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ParametersView {
    /// Number of blocks between checkpoints.
    pub checkpoint_interval: u64,
    /// Maximum number of blocks by which consensus may run ahead of the archive.
    pub archive_bound: u64,
    /// Maximum number of batches in a block.
    pub max_batches: u32,
    /// Maximum size of a batch in bytes.
    pub max_batch_bytes: u32,
    /// The fee schedule.
    #[serde(serialize_with = "with_texts")]
    #[schemars(with = "FeesWithTexts")]
    pub fees: FeeView,
}

/// The fee schedule, with each amount also as a decimal string.
#[derive(Serialize, JsonSchema)]
struct FeesWithTexts {
    #[serde(flatten)]
    fees: FeeView,
    base_text: String,
    per_byte_text: String,
    per_leaf_text: String,
}

fn with_texts<S: Serializer>(fees: &FeeView, to: S) -> Result<S::Ok, S::Error> {
    let [base_text, per_byte_text, per_leaf_text] =
        [fees.base, fees.per_byte, fees.per_leaf].map(|n| n.to_string());
    FeesWithTexts { fees: fees.clone(), base_text, per_byte_text, per_leaf_text }.serialize(to)
}

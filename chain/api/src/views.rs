//! The values of the RPC interface.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::{ArchiveView, DiskView, RejoinView};
use crate::encoded::{Bytes, Hex};

/// How far a transaction has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// In this validator's pool. No promise.
    Pending,
    /// In a batch on this validator's disk. No promise.
    Stored,
    /// In a block that a quorum has committed.
    Ordered,
    /// Under a checkpoint that a quorum has signed.
    Final,
}

/// A transaction as this validator knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TransactionView {
    /// Its name.
    pub id: Hex,
    /// How far it has come.
    pub stage: Stage,
    /// The block that it is in.
    pub height: Option<u64>,
    /// 0 if it had its effect; else the reason, by the numbers of its module.
    pub code: Option<u16>,
    /// Units paid.
    pub fee: Option<u64>,
    /// For a final one that was asked for with proof: a `wmall_ledger::FinalReceipt`.
    pub proof: Option<Bytes>,
}

/// What has become of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TransactionState {
    /// It waits in a pool or a batch and can still execute.
    Pending,
    /// It is in a committed block that is not final yet.
    Ordered,
    /// Its block is final.
    Final,
    /// A pool removed it, or a block skipped it. It had no effect.
    Dropped,
    /// Its expiry time passed before it executed.
    Expired,
    /// There is no record of it.
    Unknown,
}

/// One validator's knowledge of a transaction. Only `ordered` and `final` can be proven.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LookupView {
    /// The transaction's state.
    pub state: TransactionState,
    /// Why the transaction was dropped.
    pub reason: Option<String>,
    /// The latest block time at which the transaction can execute, if it is known and has not executed.
    pub valid_until_ms: Option<u64>,
}

/// Why a transaction is not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RefusalCode {
    /// It is malformed, badly signed, or for another chain.
    Invalid,
    /// Its nonce was used.
    NonceUsed,
    /// Too many are missing before it.
    NonceTooHigh,
    /// Its time is over, or too far ahead.
    NotValidNow,
    /// Its signers may not act for the account.
    NotAllowed,
    /// Its fee can't be paid.
    CannotPay,
    /// The pool is full, or the share of it for this token.
    PoolFull,
    /// The validator's disk is nearly full, or its state can't be read.
    Unavailable,
}

/// The answer to a submitted transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Submitted {
    /// Its name, if it could be read.
    pub id: Option<Hex>,
    /// Why it was not taken; none if it was.
    pub refused: Option<String>,
    /// Names the reason for programs.
    #[serde(default)]
    pub code: Option<RefusalCode>,
    /// After how many milliseconds it is worth another try, if it is.
    pub retry_after_ms: Option<u64>,
}

/// The price of a transaction, as of now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EstimateView {
    /// Units that it would cost.
    pub fee: u64,
    /// 0 if it would have its effect; else the reason, by the numbers of its module.
    pub code: u16,
}

/// The outcome that a transaction would have now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SimulationView {
    /// The units that it would cost.
    pub fee: u64,
    /// The code of its receipt: 0 for success.
    pub code: u16,
    /// Why it would fail, in words.
    pub reason: Option<String>,
}

/// The state of a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StatusView {
    /// Its name.
    pub name: String,
    /// The chain.
    pub chain: Hex,
    /// Its key.
    pub key: Hex,
    /// Its seat in the present epoch.
    pub seat: Option<u16>,
    /// The last executed block.
    pub height: u64,
    /// The last block under a stable checkpoint.
    pub final_height: u64,
    /// The height up to which at least one correct validator has seen every block in the archive. It stops
    /// short of any gap that this validator has found.
    pub persisted_height: u64,
    /// Its view.
    pub view: u64,
    /// Its epoch.
    pub epoch: u64,
    /// Validators of the epoch.
    pub validators: u64,
    /// Validators that are connected, this one included.
    pub connected: u64,
    /// Its occupation in a word: `active`, `changing`, `updating`, `rejoining`, `watching`, `diverged`, …;
    /// `waiting` if no block may come before more of the chain is archived.
    pub state: String,
    /// The time of the last block, in milliseconds since the Unix epoch.
    pub block_time_ms: u64,
    /// Transactions in its pool.
    pub pool: u64,
    /// Why its archive is behind; none if it is not.
    pub archive_error: Option<String>,
    /// The first block that this validator keeps itself. Older ones it reads from the archive.
    pub first_block: u64,
    /// The first block whose transactions it finds by account and topic; none without an index.
    #[serde(default)]
    pub first_indexed: Option<u64>,
    /// How far it has come back; none if it follows the others.
    pub progress: Option<ProgressView>,
    /// Its release; none from one that did not say it yet.
    #[serde(default)]
    pub release: Option<ReleaseView>,
    /// Milliseconds by which its clock was ahead of the primary's at the last proposals; negative if behind.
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
    /// Present while the validator has lost its votes and must rejoin before it votes again.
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
}

/// The release of a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseView {
    /// Its version, such as `0.1.0`.
    pub version: String,
    /// The oldest feature level at which it runs.
    pub oldest_level: u32,
    /// The newest one that it knows.
    pub newest_level: u32,
}

impl StatusView {
    /// Validators that have to vote for a block.
    pub fn quorum(&self) -> u64 {
        let quorum = u32::try_from(self.validators).ok().and_then(|size| wmall_rbft::Quorum::new(size).ok());
        quorum.map_or(self.validators, |quorum| quorum.quorum().into())
    }

    /// Whether the validator has a seat and must not vote with it.
    pub fn abstains(&self) -> bool {
        let is_barred = self.rejoin.is_some() || self.adopting_height.is_some();
        self.seat.is_some() && (is_barred || matches!(&*self.state, "rejoining" | "diverged" | "forked"))
    }

    /// Whether the chain's time is further ahead of this validator's clock than a proposal may be.
    pub fn is_chain_time_ahead(&self) -> bool {
        self.chain_time_ahead_ms > 10_000
    }

    /// Whether transactions have waited here for 30 seconds without a new block.
    pub fn is_stalled(&self) -> bool {
        self.stalled_ms >= 30_000
    }

    /// Whether an operator should look at its clock: it is off by half of what a proposal may be.
    pub fn is_clock_off(&self) -> bool {
        self.clock_ahead_ms.unsigned_abs() > 2_500
    }

    /// Whether the validator does not have the chain's present state, so that others know better. One that
    /// is `locating` asks where the others are, as all do now and then.
    pub fn is_behind(&self) -> bool {
        matches!(&*self.state, "" | "negotiating" | "updating" | "diverged" | "forked")
    }
}

/// A step of coming back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProgressView {
    /// The step.
    pub step: String,
    /// Parts or blocks that are done.
    pub done: u64,
    /// All of them.
    pub of: u64,
    /// Seconds until the step is done, if it goes on as it did.
    pub seconds_left: Option<u64>,
}

/// A validator of the present epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SeatView {
    /// Its seat.
    pub seat: u16,
    /// Its key.
    pub key: Hex,
    /// Where the others reach it.
    pub address: Option<String>,
    /// Whether this validator is connected to it.
    pub connected: bool,
    /// Transactions of its batches that blocks have passed over since this validator has started: used,
    /// expired, or unable to pay.
    pub skipped: u64,
}

/// The validators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ValidatorsView {
    /// The epoch.
    pub epoch: u64,
    /// Seat by seat.
    pub seats: Vec<SeatView>,
    /// The last block of the epoch, if a change is due.
    pub ends_at: Option<u64>,
}

/// An account's balance of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HoldingView {
    /// The asset.
    pub asset: u32,
    /// Its name.
    pub name: String,
    /// Units.
    pub balance: u64,
    /// Digits behind the point when it is shown.
    pub decimals: u8,
    /// Changes of the balance so far.
    pub entries: u64,
}

/// An account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountView {
    /// Its name.
    pub id: Hex,
    /// The next nonce of each lane, by the last executed block. All 0 for one that was never used.
    pub nonces: Vec<u64>,
    /// Its balances, by the last stable checkpoint.
    pub holdings: Vec<HoldingView>,
    /// The asset behind which there is more; none if this is all.
    pub next: Option<u32>,
    /// That checkpoint's height.
    pub height: u64,
}

/// A proof of all that an account has, or of one entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProofView {
    /// A `wmall_ledger::AccountProof`, or `KeyProof` for one entry.
    pub proof: Bytes,
    /// The `wmall_ledger::CertifiedCheckpoint` that it is under.
    pub checkpoint: Bytes,
}

/// Diagnostics of a validator, for `wmall support bundle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReportView {
    /// Its settings as they count, a line each.
    pub settings: String,
    /// Its metrics, as Prometheus reads them.
    pub metrics: String,
    /// The last lines of its log.
    pub log: String,
}

/// A block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlockView {
    /// Its height.
    pub height: u64,
    /// Its hash.
    pub hash: Hex,
    /// Its header, as bytes: by docs/formats.md they lead to the hash.
    pub header: Bytes,
    /// The hash of the block before it.
    pub parent: Hex,
    /// Its epoch.
    pub epoch: u64,
    /// Its time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Whether it is under a stable checkpoint.
    pub is_final: bool,
    /// Its transactions that have a receipt, in order.
    pub transactions: Vec<Hex>,
}

/// Whose transactions are asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// Those that an account has sent, that name it, or that it has paid for.
    Account(Hex),
    /// Those with an event of this topic; records have theirs.
    Topic(String),
}

/// A place in the chain. Places are in the order of the blocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct PlaceView {
    /// The block.
    pub height: u64,
    /// The number of the transaction among those of the block that have a receipt.
    pub index: u32,
}

/// A transaction of a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EntryView {
    /// Its place.
    pub place: PlaceView,
    /// The time of its block, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Its name.
    pub id: Hex,
    /// 0 if it had its effect; else the reason, by the numbers of its module.
    pub code: u16,
    /// Units that it cost.
    pub fee: u64,
    /// A `wmall_ledger::Transaction`.
    pub transaction: Bytes,
}

/// A part of a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryView {
    /// Its transactions, in order.
    pub entries: Vec<EntryView>,
    /// Where the next part begins. There may be nothing yet.
    pub next: PlaceView,
}

/// The price of transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FeeView {
    /// The asset that it is paid in.
    pub asset: u32,
    /// Units for each transaction.
    pub base: u64,
    /// Units for each of its bytes.
    pub per_byte: u64,
    /// Units for each key that it adds to the state.
    pub per_leaf: u64,
}

/// The parameters of the chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ParametersView {
    /// Blocks from one checkpoint to the next.
    pub checkpoint_interval: u64,
    /// Blocks that may be agreed on beyond those that are archived.
    pub archive_bound: u64,
    /// The most batches of one block.
    pub max_batches: u32,
    /// The most bytes of one batch.
    pub max_batch_bytes: u32,
    /// The price of transactions.
    pub fees: FeeView,
}

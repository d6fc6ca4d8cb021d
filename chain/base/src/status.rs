//! What a validator reports about itself and about the validator set.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::{ArchiveView, DiskView, RejoinView};
use crate::encoded::{Bytes, Hex};
use crate::peer::{PeerView, ReleaseView};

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
    /// The height up to which the chain is archived: at least one correct validator has seen every
    /// block up to it in the archive. If this validator has found blocks missing from the archive,
    /// the height is below the first of them.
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
    /// - `keyless`: the PKCS#11 token with its key is slow or absent.
    /// - `unverified`: not voting, because its data directory is a copy, and nobody has confirmed that it is current.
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
    /// The assets that back the shared currency POINT, but are worth less than the amount of POINT
    /// that was minted against them.
    #[serde(default)]
    pub underbacked_assets: Vec<u32>,
    /// The names of up to ten merchants whose deposit is below the required amount, and who have
    /// missed the deadline to top it up.
    #[serde(default)]
    pub overdue_merchants: Vec<String>,
    /// The validators that have signed conflicting messages, but remain in the validator set
    /// because no candidate can replace them yet.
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

impl StatusView {
    /// Returns the number of validators that must vote for a block.
    pub fn quorum(&self) -> u64 {
        let quorum = u32::try_from(self.validators)
            .ok()
            .and_then(|size| wmall_rbft::Quorum::new(size).ok());
        quorum.map_or(self.validators, |quorum| quorum.quorum().into())
    }

    /// Returns whether the validator is in the validator set but currently must not vote.
    pub fn abstains(&self) -> bool {
        let is_barred = self.rejoin.is_some() || self.adopting_height.is_some();
        self.seat.is_some()
            && (is_barred
                || matches!(
                    &*self.state,
                    "rejoining" | "diverged" | "forked" | "keyless" | "unverified"
                ))
    }

    /// Returns whether the validator is connected to too few others to collect a quorum of votes.
    pub fn is_cut_off(&self) -> bool {
        self.seat.is_some() && self.connected < self.quorum()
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

    /// Returns whether the validator lacks the chain's current state, so that clients should prefer
    /// another validator.
    ///
    /// The state `locating` does not count as behind, because every validator compares its height
    /// with its peers' from time to time. A follower (a non-voting node) that reaches no validator
    /// does count, as it may have been removed from the validator set.
    pub fn is_behind(&self) -> bool {
        matches!(
            &*self.state,
            "" | "negotiating" | "updating" | "diverged" | "forked" | "keyless" | "unverified"
        ) || self.seat.is_none() && self.connected == 0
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

/// A node's connection to a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LinkView {
    /// Public key of the validator.
    pub key: Hex,
    /// Milliseconds since the node first tried to connect.
    pub age_ms: u64,
    /// Measurements of the network path to the validator. Null while there is no connection.
    pub path: Option<wmall_proto::network::Path>,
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

/// Tasks on the ledger that are overdue or have failed, such as scheduled actions and rulings on
/// disputes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct BacklogView {
    /// How long the oldest scheduled action had been due at the latest block, in milliseconds.
    pub lag_ms: u64,
    /// The scheduled actions that failed within the last day, each with its block and its cause.
    pub failed: Vec<String>,
    /// Number of disputes that still await a ruling after more than half of the time allowed for it
    /// has passed.
    pub late_disputes: u64,
    /// The problems of the EVM bridge and the stablecoin gateways.
    #[serde(default)]
    pub evm: Vec<String>,
    /// The addresses of the gateways that hold money for the reserve, but may not pay it out.
    #[serde(default)]
    pub unreachable_backing: Vec<String>,
    /// The upstreams of the responding follower that fail, each with the cause.
    #[serde(default)]
    pub failing_upstreams: Vec<String>,
    /// The currencies whose exchange rate is stale or about to expire, each with the cause.
    #[serde(default)]
    pub expiring_rates: Vec<String>,
    /// The gateways whose foreign funds are worth less than their POINT, each with the gap.
    #[serde(default)]
    pub short_backing: Vec<String>,
    /// A notice that the term of the foundation's committee is about to end, or has ended.
    #[serde(default)]
    pub ending_term: Option<String>,
    /// Why the responding node's state may be out of date, if that has lasted.
    #[serde(default)]
    pub staleness: Option<String>,
    /// The blocks that the responding node should index and cannot get, with the cause.
    #[serde(default)]
    pub missing_history: Option<String>,
    /// A notice that the responding node's TLS certificate is about to expire, or cannot be loaded.
    #[serde(default)]
    pub expiring_certificate: Option<String>,
    /// The validators to which the responding node has no connection. Null for a follower with upstreams.
    #[serde(default)]
    pub disconnected_validators: Option<Vec<PeerView>>,
}

//! Chain parameters, which must be the same on every validator. The council can change them, with effect from
//! the next epoch.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_rbft::{Config, ConfigError, MAX_BATCH_BYTES};

use crate::asset::Asset;
use crate::fees::FeeRule;
use crate::ids::AssetId;
use crate::keys;
use crate::state::Overlay;
use crate::transaction::MAX_TRANSACTION;

/// Maximum total size of a block's batches in bytes. A block and its receipts must fit in one log record.
pub const MAX_BLOCK_BYTES: usize = 32 << 20;

/// The consensus and fee parameters of a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Parameters {
    /// Number of blocks between checkpoints. Fixed at genesis, because epoch ends are computed from it.
    pub checkpoint_interval: u64,
    /// Maximum number of blocks that may be committed beyond the archived height.
    pub archive_bound: u64,
    /// Maximum number of batches in a block.
    pub max_batches: u32,
    /// Maximum size of a batch in bytes.
    pub max_batch_bytes: u32,
    /// The fee schedule for transactions.
    pub fees: FeeRule,
}

/// Why chain parameters are invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadParameters {
    /// The consensus configuration derived from them is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// `max_batch_bytes` is too small for the largest transaction, or above the size that validators accept.
    #[error("max_batch_bytes must be between {MAX_TRANSACTION} and {MAX_BATCH_BYTES}, but is {0}")]
    BatchBytes(u32),
    /// A block of full batches would exceed [`MAX_BLOCK_BYTES`].
    #[error("max_batches times max_batch_bytes is {0}, but must not exceed {MAX_BLOCK_BYTES}")]
    BlockBytes(u64),
    /// The chain would deadlock: it would wait for the archive before the next checkpoint, and blocks are
    /// archived only at checkpoints.
    #[error(
        "archive_bound ({archive_bound}) must not be less than checkpoint_interval ({interval})"
    )]
    ArchiveBound {
        /// Value of `archive_bound`.
        archive_bound: u64,
        /// Value of `checkpoint_interval`.
        interval: u64,
    },
    /// `checkpoint_interval` differs from the current value, which is fixed at genesis.
    #[error("checkpoint_interval cannot be changed after genesis")]
    Interval,
    /// The fee asset does not exist.
    #[error("the fee asset {0} does not exist")]
    Fees(AssetId),
}

impl Default for Parameters {
    fn default() -> Self {
        let Config {
            checkpoint_interval,
            archive_bound,
            ..
        } = Config::default();
        let max_batches = 64;
        let max_batch_bytes = 256 << 10;
        Self {
            checkpoint_interval,
            archive_bound,
            max_batches,
            max_batch_bytes,
            fees: FeeRule::FREE,
        }
    }
}

impl Parameters {
    /// Returns these parameters with one changed, by its name in `chain.toml`. Returns `None` if no parameter that the
    /// council may change has this name, or if the value does not fit.
    pub fn with(mut self, name: &str, value: u64) -> Option<Self> {
        let small = u32::try_from(value).ok();
        match name {
            "archive_bound" => self.archive_bound = value,
            "max_batches" => self.max_batches = small?,
            "max_batch_bytes" => self.max_batch_bytes = small?,
            "fees.asset" => self.fees.asset = crate::AssetId(small?),
            "fees.base" => self.fees.base = value,
            "fees.per_byte" => self.fees.per_byte = value,
            "fees.per_leaf" => self.fees.per_leaf = value,
            _ => return None,
        }
        Some(self)
    }

    /// Like [`Self::with`], for one or more changes.
    pub fn with_all(self, changes: &[(String, u64)]) -> Option<Self> {
        changes.first()?;
        changes
            .iter()
            .try_fold(self, |next, (name, value)| next.with(name, *value))
    }

    /// Reads the current parameters. A state without a genesis yields the defaults.
    pub(crate) fn load(state: &Overlay<'_>) -> Self {
        state.read(&keys::parameters_key()).unwrap_or_default()
    }

    /// Activates the parameters that were set during the previous epoch, if any.
    pub(crate) fn begin_epoch(state: &mut Overlay<'_>) {
        if let Some(next) = state.read::<Self>(&keys::next_parameters_key()) {
            state.write(keys::parameters_key(), &next);
            state.remove(keys::next_parameters_key());
        }
    }

    /// Returns the consensus configuration for these parameters, with defaults for the node-local settings.
    pub fn config(&self) -> Config {
        let Self {
            checkpoint_interval,
            archive_bound,
            max_batches,
            ..
        } = *self;
        Config {
            checkpoint_interval,
            archive_bound,
            max_batches: max_batches as usize,
            ..Config::default()
        }
    }

    /// Checks that the chain may switch from these parameters to `next`.
    pub(crate) fn check_change_to(
        &self,
        next: &Self,
        state: &Overlay<'_>,
    ) -> Result<(), BadParameters> {
        if next.checkpoint_interval != self.checkpoint_interval {
            return Err(BadParameters::Interval);
        }
        next.check(state)
    }

    /// Validates the parameters, including that the fee asset exists in `state` unless all fees are 0.
    pub(crate) fn check(&self, state: &Overlay<'_>) -> Result<(), BadParameters> {
        self.config().check()?;
        if !(MAX_TRANSACTION..=MAX_BATCH_BYTES).contains(&(self.max_batch_bytes as usize)) {
            return Err(BadParameters::BatchBytes(self.max_batch_bytes));
        }

        let block = u64::from(self.max_batches).saturating_mul(u64::from(self.max_batch_bytes));
        if block > MAX_BLOCK_BYTES as u64 {
            return Err(BadParameters::BlockBytes(block));
        }

        let archive_bound = self.archive_bound;
        let interval = self.checkpoint_interval;
        if archive_bound < interval {
            return Err(BadParameters::ArchiveBound {
                archive_bound,
                interval,
            });
        }

        let asset = self.fees.asset;
        if self.fees
            == (FeeRule {
                asset,
                ..FeeRule::FREE
            })
        {
            return Ok(());
        }
        state
            .read::<Asset>(&keys::asset(asset))
            .map(|_| ())
            .ok_or(BadParameters::Fees(asset))
    }
}

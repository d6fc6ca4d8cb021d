//! Numbers that every validator must have alike. The council changes them, from the next epoch on.

use bincode::{Decode, Encode};
use wmall_rbft::{Config, ConfigError, MAX_BATCH_BYTES};

use crate::asset::Asset;
use crate::fees::FeeRule;
use crate::ids::AssetId;
use crate::keys;
use crate::state::Overlay;
use crate::transaction::MAX_TRANSACTION;

/// The most bytes that the batches of a block may have together: with its receipts it is one record of a log.
pub const MAX_BLOCK_BYTES: usize = 32 << 20;

/// The parameters of a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Parameters {
    /// Blocks from one checkpoint to the next. The genesis says so for good: ends of epochs are counted by
    /// it.
    pub checkpoint_interval: u64,
    /// Blocks that may be agreed on beyond those that are archived.
    pub archive_bound: u64,
    /// The most batches of one block.
    pub max_batches: u32,
    /// The most bytes of one batch.
    pub max_batch_bytes: u32,
    /// The price of transactions.
    pub fees: FeeRule,
}

/// Why no chain can run by some parameters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadParameters {
    /// Consensus can't.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A batch would have no room for a transaction, or be longer than validators take.
    #[error("max_batch_bytes must be between {MAX_TRANSACTION} and {MAX_BATCH_BYTES}, but is {0}")]
    BatchBytes(u32),
    /// A block of full batches could not be written down.
    #[error("max_batches times max_batch_bytes is {0}, but must not exceed {MAX_BLOCK_BYTES}")]
    BlockBytes(u64),
    /// The chain would wait for the archive before the next checkpoint, and nothing is archived before that.
    #[error("archive_bound ({archive_bound}) must not be less than checkpoint_interval ({interval})")]
    ArchiveBound {
        /// The bound.
        archive_bound: u64,
        /// Blocks between checkpoints.
        interval: u64,
    },
    /// A chain that has begun keeps its checkpoints where they are.
    #[error("checkpoint_interval cannot be changed after genesis")]
    Interval,
    /// Fees would be due in an asset that does not exist.
    #[error("the fee asset {0} does not exist")]
    Fees(AssetId),
}

impl Default for Parameters {
    fn default() -> Self {
        let Config { checkpoint_interval, archive_bound, .. } = Config::default();
        let (max_batches, max_batch_bytes) = (64, 256 << 10);
        Self { checkpoint_interval, archive_bound, max_batches, max_batch_bytes, fees: FeeRule::FREE }
    }
}

impl Parameters {
    /// As the state has them. One that no genesis has made has the defaults.
    pub(crate) fn of(state: &Overlay<'_>) -> Self {
        state.read(&keys::parameters()).unwrap_or_default()
    }

    /// Those that were set in the last epoch are in force from now on.
    pub(crate) fn begin_epoch(state: &mut Overlay<'_>) {
        if let Some(next) = state.read::<Self>(&keys::next_parameters()) {
            state.write(keys::parameters(), &next);
            state.remove(keys::next_parameters());
        }
    }

    /// The settings of consensus by these. Values that concern one validator alone have their defaults.
    pub fn config(&self) -> Config {
        let Self { checkpoint_interval, archive_bound, max_batches, .. } = *self;
        Config { checkpoint_interval, archive_bound, max_batches: max_batches as usize, ..Config::default() }
    }

    /// Whether a chain that runs by these can go on by others.
    pub(crate) fn check_next(&self, next: &Self, state: &Overlay<'_>) -> Result<(), BadParameters> {
        if next.checkpoint_interval != self.checkpoint_interval {
            return Err(BadParameters::Interval);
        }
        next.check(state)
    }

    /// Whether a chain with these assets can run by them.
    pub(crate) fn check(&self, state: &Overlay<'_>) -> Result<(), BadParameters> {
        self.config().check()?;
        if !(MAX_TRANSACTION..=MAX_BATCH_BYTES).contains(&(self.max_batch_bytes as usize)) {
            return Err(BadParameters::BatchBytes(self.max_batch_bytes));
        }
        let block = u64::from(self.max_batches).saturating_mul(u64::from(self.max_batch_bytes));
        if block > MAX_BLOCK_BYTES as u64 {
            return Err(BadParameters::BlockBytes(block));
        }
        let (archive_bound, interval) = (self.archive_bound, self.checkpoint_interval);
        if archive_bound < interval {
            return Err(BadParameters::ArchiveBound { archive_bound, interval });
        }
        let asset = self.fees.asset;
        if self.fees == (FeeRule { asset, ..FeeRule::FREE }) {
            return Ok(());
        }
        state.read::<Asset>(&keys::asset(asset)).map(|_| ()).ok_or(BadParameters::Fees(asset))
    }
}

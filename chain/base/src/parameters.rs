//! A chain's parameters, as responses and `chain.toml` show them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use wmall_ledger::{AssetId, FeeRule, Parameters};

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
    FeesWithTexts {
        fees: fees.clone(),
        base_text,
        per_byte_text,
        per_leaf_text,
    }
    .serialize(to)
}

impl From<&Parameters> for ParametersView {
    fn from(parameters: &Parameters) -> Self {
        let Parameters {
            checkpoint_interval,
            archive_bound,
            max_batches,
            max_batch_bytes,
            fees,
        } = *parameters;
        let FeeRule {
            asset,
            base,
            per_byte,
            per_leaf,
        } = fees;
        let fees = FeeView {
            asset: asset.0,
            base,
            per_byte,
            per_leaf,
        };
        Self {
            checkpoint_interval,
            archive_bound,
            max_batches,
            max_batch_bytes,
            fees,
        }
    }
}

impl From<&ParametersView> for Parameters {
    fn from(view: &ParametersView) -> Self {
        let FeeView {
            asset,
            base,
            per_byte,
            per_leaf,
        } = view.fees;
        Self {
            checkpoint_interval: view.checkpoint_interval,
            archive_bound: view.archive_bound,
            max_batches: view.max_batches,
            max_batch_bytes: view.max_batch_bytes,
            fees: FeeRule {
                asset: AssetId(asset),
                base,
                per_byte,
                per_leaf,
            },
        }
    }
}

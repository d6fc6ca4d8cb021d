//! Human-readable sizes and durations in `chain.toml`, such as `"64MiB"` and `"1h"`.
//!
//! A chain keeps its file forever, so the plain numbers that earlier releases wrote are accepted too. The
//! chain id depends on the values, not on their spelling.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use wmall_base::human;

use crate::parameters::{FeeView, ParametersView};

/// The parameters as written in `chain.toml`, with units. The RPC API uses plain numbers.
#[derive(Serialize, Deserialize)]
#[serde(remote = "ParametersView")]
pub(crate) struct ParametersEntry {
    checkpoint_interval: u64,
    archive_bound: u64,
    max_batches: u32,
    #[serde(serialize_with = "write_size", deserialize_with = "read_size")]
    max_batch_bytes: u32,
    fees: FeeView,
}

fn write_size<S: Serializer>(bytes: &u32, serializer: S) -> Result<S::Ok, S::Error> {
    human::size::serialize(&u64::from(*bytes), serializer)
}

fn read_size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let bytes = human::size::deserialize(deserializer)?;
    u32::try_from(bytes)
        .map_err(|_| D::Error::custom(format!("{} is too large", human::show_bytes(bytes))))
}

/// The archive rule as written in `chain.toml`: with `segment_age`, or with `segment_ms` from earlier
/// releases.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RawArchiveRule {
    #[serde(with = "human::size")]
    pub(crate) segment_bytes: u64,
    pub(crate) segment_blocks: u64,
    segment_age: Option<String>,
    segment_ms: Option<u64>,
    pub(crate) snapshot_blocks: u64,
}

impl RawArchiveRule {
    /// Returns the segment age limit in milliseconds.
    pub(crate) fn age_ms(&self) -> Result<u64, String> {
        match (&self.segment_age, self.segment_ms) {
            (Some(age), None) => human::parse_ms(age),
            (None, Some(ms)) => Ok(ms),
            _ => Err(
                "the archive section needs exactly one of `segment_age` (such as \"1h\") and \
                     `segment_ms`"
                    .into(),
            ),
        }
    }
}

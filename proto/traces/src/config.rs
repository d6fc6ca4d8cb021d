//! Tracing settings.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

/// The `[traces]` section of the configuration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TracesConfig {
    /// Address of the collector, as `http://HOST:PORT`. If empty, no traces are collected.
    #[serde(deserialize_with = "checked_collector")]
    pub collector: String,
    /// Fraction of the traces starting in this process that are sampled, from 0 to 1.
    #[serde(deserialize_with = "checked_share")]
    pub share: f64,
}

impl Default for TracesConfig {
    fn default() -> Self {
        Self {
            collector: String::new(),
            share: 1.0,
        }
    }
}

fn checked_collector<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.is_empty()
        || text
            .strip_prefix("http://")
            .is_some_and(|host| !host.is_empty())
    {
        return Ok(text);
    }

    Err(D::Error::custom(format!(
        "invalid collector address {text:?}: expected http://HOST:PORT, or an empty string to disable \
         traces"
    )))
}

fn checked_share<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let share = f64::deserialize(deserializer)?;
    if (0.0..=1.0).contains(&share) {
        return Ok(share);
    }
    Err(D::Error::custom(format!(
        "invalid share {share}: expected a number from 0 to 1"
    )))
}

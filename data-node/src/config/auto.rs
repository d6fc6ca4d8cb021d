//! Reads and writes the settings of a disk that may be `"auto"`.

use serde::Deserialize;

const AUTO: &str = "auto";
/// The values that stand for `"auto"`.
pub(super) const WHOLE_FILE_SYSTEM: u64 = u64::MAX;
pub(super) const WEIGHT_BY_SIZE: u32 = 0;

/// A setting as it is written. An environment variable that contains only digits arrives as a number.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "a number, a size such as \"64GiB\", or \"auto\""
)]
enum Written {
    Number(u64),
    Text(String),
}

pub(super) mod size_or_auto {
    use serde::{Deserialize, Deserializer, Serializer};
    use wmall_runtime::human::size;
    use wmall_runtime::machine::Budget;

    use crate::config::auto::{AUTO, WHOLE_FILE_SYSTEM};

    pub(crate) fn serialize<S: Serializer>(bytes: &u64, to: S) -> Result<S::Ok, S::Error> {
        match *bytes {
            WHOLE_FILE_SYSTEM => to.serialize_str(AUTO),
            _ => size::serialize(bytes, to),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        Ok(Budget::deserialize(from)?.or(WHOLE_FILE_SYSTEM))
    }
}

pub(super) mod weight_or_auto {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use wmall_proto::layout::MAX_WEIGHT;

    use crate::config::auto::{AUTO, WEIGHT_BY_SIZE, Written};

    pub(crate) fn serialize<S: Serializer>(weight: &u32, to: S) -> Result<S::Ok, S::Error> {
        match *weight {
            WEIGHT_BY_SIZE => to.serialize_str(AUTO),
            weight => to.serialize_u32(weight),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
        let weight = match Written::deserialize(from)? {
            Written::Text(text) if text == AUTO => Some(WEIGHT_BY_SIZE),
            Written::Number(weight @ 1..) => weight.try_into().ok(),
            _ => None,
        };

        weight.ok_or_else(|| {
            D::Error::custom(format!(
                "`weight` must be between 1 and {MAX_WEIGHT}, or \"auto\". To empty a disk, use \
                 `wmall disk drain`"
            ))
        })
    }
}

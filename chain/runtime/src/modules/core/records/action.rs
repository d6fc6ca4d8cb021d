//! Actions of the records module, and their descriptions.

use std::fmt;

use crate::modules::prelude::*;

/// Maximum size of a record's data in bytes.
pub const MAX_DATA: usize = 64 << 10;
/// Maximum length of a topic in bytes.
pub const MAX_TOPIC: usize = 64;

/// Data to publish under a topic.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Record {
    /// The topic, 1 to [`MAX_TOPIC`] bytes long.
    pub topic: String,
    /// The data, at most [`MAX_DATA`] bytes.
    #[serde(with = "Base64")]
    pub data: Vec<u8>,
}

impl Record {
    /// Encodes the record as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(RECORDS_MODULE, self)
    }

    /// Decodes a transaction body, or returns `None` if it is not a record.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(RECORDS_MODULE, body)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes under {:?}", self.data.len(), self.topic)
    }
}

/// The data of a record's event. The record's own data is already in the block.
#[derive(Encode, Decode, Serialize, JsonSchema)]
pub(crate) struct Recorded {
    pub(super) transaction: TransactionId,
}

impl Action for Record {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        say!(
            "[Publish|Published] {size} bytes under {topic}",
            size = self.data.len(),
            topic = &self.topic
        )
    }

    fn needs_permit(&self) -> bool {
        true
    }

    fn summary(&self) -> String {
        self.to_string()
    }
}

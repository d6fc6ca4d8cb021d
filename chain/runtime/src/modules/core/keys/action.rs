//! Actions of the keys module, and their descriptions.

use wmall_ledger::json::HexadecimalList;

use crate::modules::prelude::*;

/// Replaces the sender's keys. Pending transactions that rely on the previous keys become invalid.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct SetKeys {
    /// The new keys: 1 to 16, in strictly ascending order.
    #[serde(with = "HexadecimalList")]
    pub keys: Vec<PublicKey>,
    /// Number of these keys that must sign.
    pub threshold: u8,
}

impl SetKeys {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(KEYS_MODULE, self)
    }
}

impl Action for SetKeys {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        say!("[Replace|Replaced] the account's keys")
            .note("keys", Part::from_public_keys(&self.keys))
            .note("threshold", self.threshold)
    }

    fn outgoing(&self, _: AssetId) -> u64 {
        u64::MAX
    }

    fn summary(&self) -> String {
        "other keys for its account".into()
    }
}

//! Actions of the duties module, and their descriptions.

use wmall_rbft::Nonce;

use crate::modules::prelude::*;

/// An action that only a validator may send.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "DutiesAction")]
pub enum Act {
    /// Changes the sender's network address.
    Address(String),
    /// Requests a new epoch in which the sender, which lost its vote log, may vote again.
    Rejoin {
        /// Random number by which the sender recognizes its own request.
        #[serde(skip)]
        nonce: Nonce,
    },
    /// Reports that a validator signed conflicting votes, as an encoded `wmall_rbft::Evidence`. It is recorded once per
    /// validator and epoch, with an `equivocation` event. The council decides whether to remove the
    /// validator; the association removes it automatically.
    Evidence(#[serde(with = "Base64")] Vec<u8>),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(DUTIES_MODULE, self)
    }
}

/// The data of the event `equivocation`.
#[derive(Encode, Decode, Serialize, JsonSchema)]
pub(crate) struct Equivocation {
    pub(super) epoch: u64,
    /// Index of the validator in that epoch.
    pub(super) validator: u16,
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Address(address) => say!("Set a validator's address to {address}", address),
            Self::Rejoin { .. } => say!("[Rejoin|Rejoined] as a validator"),
            Self::Evidence(_) => say!("[Report|Reported] an equivocation"),
        }
    }

    fn summary(&self) -> String {
        "a duty of a validator".into()
    }
}

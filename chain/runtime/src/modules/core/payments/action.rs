//! Actions of the payments module, and their descriptions.

use super::state::Referenced;
use crate::modules::prelude::*;

/// The module's name, which is the topic of its events.
pub(super) const NAME: &str = "payments";

/// The text that accompanies a payment. Both parts are optional, and have no control characters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Note {
    /// Free text of at most [`MAX_MEMO`](super::MAX_MEMO) bytes. Everyone who can read the chain can read it.
    pub memo: String,
    /// The sender's own id for the payment, of at most [`MAX_REFERENCE`](super::MAX_REFERENCE) bytes.
    pub reference: String,
}

/// An action of the payments module. Every amount is at least 1 unit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PaymentsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Transfers `units` of `asset` from the sender to `to`.
    Transfer {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        note: Note,
    },
    /// Issues new `units` to `to`. Only the asset's issuer may do this.
    Issue {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        note: Note,
    },
    /// Reserves `units` of the sender for the payee `to`, for `duration_ms` milliseconds.
    Hold {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        duration_ms: u64,
        note: Note,
    },
    /// Pays `units` of a hold to its payee, who must be the sender, and returns the rest to its payer.
    Capture {
        #[serde(with = "Decimal")]
        hold: u64,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Returns all units of a hold to its payer. Only its payee may do this.
    Void {
        #[serde(with = "Decimal")]
        hold: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(PAYMENTS_MODULE, self)
    }

    /// Returns the action's memo and reference, if it can have them.
    pub fn note(&self) -> Option<&Note> {
        match self {
            Self::Transfer { note, .. } | Self::Issue { note, .. } | Self::Hold { note, .. } => {
                Some(note)
            }
            Self::Capture { .. } | Self::Void { .. } => None,
        }
    }

    /// Returns the hash of the action. A later action with the same reference counts as a retry
    /// only if it has the same hash.
    pub fn content(&self) -> [u8; 32] {
        content_hash(self)
    }

    /// Decodes a body if it is an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(PAYMENTS_MODULE, body)
    }
}

/// Hashes the content of an action, so that a retry can be told from a reused reference.
pub(crate) fn content_hash(value: &impl Encode) -> [u8; 32] {
    blake3::derive_key("wmall 2026 reference v1", &encode(value))
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PaymentsEvent")]
pub(crate) enum Event {
    /// The action had been executed before, so this transaction had no effect.
    Repeated(Referenced),
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        let sentence = match self {
            Self::Transfer {
                asset, to, units, ..
            } => {
                say!(
                    "[Send|Sent] {amount} to {to}",
                    amount = describe_amount(asset, units),
                    to
                )
            }
            Self::Issue {
                asset, to, units, ..
            } => {
                say!(
                    "[Issue|Issued] {amount} to {to}",
                    amount = describe_amount(asset, units),
                    to
                )
            }
            Self::Hold {
                asset, to, units, ..
            } => {
                say!(
                    "[Reserve|Reserved] {amount} for {to}",
                    amount = describe_amount(asset, units),
                    to
                )
            }
            Self::Capture { hold, units } => {
                say!(
                    "[Capture|Captured] {units} units of hold {hold}",
                    units,
                    hold
                )
            }
            Self::Void { hold } => say!("[Void|Voided] hold {hold}", hold),
        };

        let Note { memo, reference } = self.note().cloned().unwrap_or_default();
        sentence.note("memo", memo).with_reference(&reference)
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Transfer { to, .. } | Self::Issue { to, .. } | Self::Hold { to, .. } => vec![to],
            Self::Capture { .. } | Self::Void { .. } => Vec::new(),
        }
    }

    fn outgoing(&self, of: AssetId) -> u64 {
        match *self {
            Self::Transfer { asset, units, .. } | Self::Hold { asset, units, .. }
                if asset == of =>
            {
                units
            }
            _ => 0,
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Capture { .. } | Self::Void { .. })
    }
}

impl Referenced {
    /// If `receipt` belongs to a retry that had no effect, returns the record of the transaction
    /// that first used the same reference.
    pub fn repeated_by(receipt: &Receipt) -> Option<Self> {
        module_events_in_receipt(PAYMENTS_MODULE, receipt)
            .last()
            .map(|Event::Repeated(first)| first)
    }
}

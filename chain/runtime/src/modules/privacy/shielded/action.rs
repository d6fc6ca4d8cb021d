//! Actions of the shielded module, and their descriptions.

use wmall_proofs::Binding;
use wmall_proofs::amount::RangeClaim;

use super::state::Output;
use crate::framework::proof::ProofClaim;
use crate::modules::prelude::*;

/// Spends notes of the sender and creates notes, so that `spend + shield = outputs + unshield`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "NoteMove")]
pub struct Move {
    /// The asset of all notes.
    pub asset: AssetId,
    /// Ids of up to 16 notes. Their commitments are read from the state.
    pub spend: Vec<u64>,
    /// Units taken from the sender's public balance.
    #[serde(with = "Decimal")]
    pub shield: u64,
    /// Up to 4 new notes.
    pub outputs: Vec<Output>,
    /// Units paid to the sender's public balance.
    #[serde(with = "Decimal")]
    pub unshield: u64,
    /// The inputs' blinding factors less those of the outputs.
    #[serde(with = "Hexadecimal")]
    pub offset: [u8; 32],
    /// The asset's auditor, who must sign too.
    pub auditor: Option<AccountId>,
    /// The sender's idempotency key for the payment. May be empty.
    pub reference: String,
    /// A range proof for the outputs. Empty without outputs.
    #[serde(with = "Base64")]
    pub proof: Vec<u8>,
}

impl Move {
    pub(super) fn commitments(&self) -> Vec<[u8; 32]> {
        self.outputs
            .iter()
            .map(|output| output.commitment)
            .collect()
    }
}

/// An action of the shielded module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ShieldedAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Allows hidden amounts of `asset`, or changes its `auditor`. The sender must be the asset's
    /// issuer, or the council for POINT.
    Enable {
        asset: AssetId,
        auditor: Option<AccountId>,
    },
    /// Shields, transfers or unshields.
    Move(Move),
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(SHIELDED_MODULE, self)
    }

    /// Decodes a transaction body, or returns `None` if it is not an action of this module.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(SHIELDED_MODULE, body)
    }
}

/// Returns the part of a move that a retry must match. Only public values count, because a retry
/// has different notes and commitments.
pub(super) fn idempotency_body(
    asset: AssetId,
    payee: Option<AccountId>,
    amounts: (u64, u64),
) -> Body {
    Body {
        module: SHIELDED_MODULE,
        payload: encode(&(asset, payee, amounts)),
    }
}

/// Returns the [content](crate::payments::Referenced::content) of a move's reference. `payee` is
/// the owner of the first output, unless that is the sender. `amounts` are the units shielded and
/// unshielded.
pub fn reference_content(
    asset: AssetId,
    payee: Option<AccountId>,
    amounts: (u64, u64),
) -> [u8; 32] {
    crate::payments::content_hash(&idempotency_body(asset, payee, amounts))
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Enable {
                asset,
                auditor: None,
            } => {
                say!(
                    "[Allow|Allowed] hidden amounts of {asset}, without an auditor",
                    asset
                )
            }
            Self::Enable {
                asset,
                auditor: Some(auditor),
            } => {
                say!(
                    "[Allow|Allowed] hidden amounts of {asset}, audited by {auditor}",
                    asset,
                    auditor
                )
            }
            Self::Move(Move {
                asset,
                shield,
                unshield,
                outputs,
                reference,
                ..
            }) => {
                let public = [
                    (*shield > 0).then(|| {
                        message!("{amount} shielded", amount = describe_amount(asset, shield))
                    }),
                    (*unshield > 0).then(|| {
                        message!(
                            "{amount} unshielded",
                            amount = describe_amount(asset, unshield)
                        )
                    }),
                ];
                let notes = outputs
                    .iter()
                    .map(|output| message!("a hidden amount to {to}", to = output.owner));
                let parts = Part::list(public.into_iter().flatten().chain(notes));
                say!("[Move|Moved] hidden {asset}: {parts}", asset, parts).with_reference(reference)
            }
        }
    }

    fn proof(&mut self) -> Option<&mut Vec<u8>> {
        if let Self::Move(action) = self {
            (!action.outputs.is_empty()).then_some(&mut action.proof)
        } else {
            None
        }
    }

    fn claim(self, _: &[u8; 32], binding: Binding) -> Option<ProofClaim> {
        let Self::Move(action) = self else {
            return None;
        };
        (!action.outputs.is_empty()).then(|| {
            ProofClaim::Range(RangeClaim {
                binding,
                commitments: action.commitments(),
                proof: action.proof,
            })
        })
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Enable { auditor, .. } => Vec::from_iter(auditor),
            Self::Move(action) => action
                .outputs
                .iter()
                .map(|output| output.owner)
                .chain(action.auditor)
                .collect(),
        }
    }

    fn outgoing(&self, wanted_asset: AssetId) -> u64 {
        match self {
            Self::Move(action) if action.asset == wanted_asset => action.shield,
            _ => 0,
        }
    }

    /// Only a move that creates notes needs a permit. A move without outputs has no range proof to
    /// verify, and only removes notes from the state.
    fn needs_permit(&self) -> bool {
        matches!(self, Self::Move(action) if !action.outputs.is_empty())
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(self, Self::Enable { .. }).then_some(Electorate::Seats)
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Move(action) if action.unshield > 0 && action.shield == 0)
    }
}

/// Returns the payee that a retry with the same reference must match: the owner of the first new
/// note, or `None` if that is the sender.
pub fn payee(sender: &AccountId, first_owner: Option<AccountId>) -> Option<AccountId> {
    first_owner.filter(|owner| owner != sender)
}

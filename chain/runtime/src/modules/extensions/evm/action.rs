//! Actions of the EVM module, and their descriptions.

use super::address::EvmAddress;
use super::state::{Attestation, Mandate, Signatory, Token, VaultQuote};
use crate::modules::prelude::*;
use crate::wmall::describe_wmall_amount;

/// An action of the EVM module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EvmAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council appoints the next committee. The token cannot change once a committee is in office.
    Appoint { token: Token, mandate: Mandate },
    /// The council halts or reopens the ledger's side of the bridge.
    Halt { is_halted: bool },
    /// Locks the sender's WMALL, so that tokens for it can be minted to `to` on the EVM chain
    /// within `timeout_s` seconds. The reference is optional.
    Send {
        to: EvmAddress,
        #[serde(with = "Decimal")]
        units: u64,
        timeout_s: u32,
        reference: String,
    },
    /// A bridge signer submits its signatures and its observations of the EVM chain. An outdated
    /// attestation is ignored, so that it does not make the others in the list fail.
    Attest(Vec<Attestation>),
    /// A signer stops the ledger's side of the bridge, until a quorum resumes it.
    Pause,
    /// A signer or a vault's gateway sends a heartbeat with its health.
    Report { is_healthy: bool },
    /// A payment gateway publishes its stablecoin vault, which cannot be changed later.
    OpenVault {
        evm_chain: u64,
        address: EvmAddress,
        quote: VaultQuote,
    },
    /// Gives WMALL away, to back tokens that were minted without a transfer on this ledger.
    Cover {
        #[serde(with = "Decimal")]
        units: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(EVM_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Appoint { token, mandate } => say!(
                "[Appoint|Appointed] committee {number} for the token {token} on EVM chain {chain}, with a minimum of \
                 {minimum} and a daily limit of {limit}: {signers}",
                number = mandate.number,
                token = &token.address,
                chain = token.evm_chain,
                minimum = describe_wmall_amount(&mandate.minimum),
                limit = describe_wmall_amount(&mandate.daily_limit),
                signers = Part::list(mandate.signers.iter().map(
                    |Signatory { account, address }| {
                        Part::Phrase(message!("{account} with {address}", account, address))
                    }
                ))
            ),
            Self::Halt { is_halted: true } => say!("[Halt|Halted] the EVM bridge"),
            Self::Halt { .. } => say!("[Reopen|Reopened] the EVM bridge"),
            Self::Send {
                to,
                units,
                reference,
                ..
            } => say!(
                "[Send|Sent] {amount} to {to} on the EVM chain",
                amount = describe_wmall_amount(units),
                to
            )
            .with_reference(reference),
            Self::Attest(all) => {
                say!(
                    "[Submit|Submitted] {count} attestations for the EVM bridge",
                    count = all.len()
                )
            }
            Self::Cover { units } => {
                say!(
                    "[Give|Gave] {amount} to back the ERC-20 token",
                    amount = describe_wmall_amount(units)
                )
            }
            Self::Pause => say!("[Pause|Paused] the EVM bridge"),
            Self::Report { is_healthy: true } => {
                say!("[Report|Reported] that its EVM service is healthy")
            }
            Self::Report { .. } => say!("[Report|Reported] a problem of its EVM service"),
            Self::OpenVault {
                evm_chain, address, ..
            } => {
                say!(
                    "[Open|Opened] the vault {address} on EVM chain {evm_chain}",
                    address,
                    evm_chain
                )
            }
        }
    }

    fn visibility(&self) -> Option<Visibility> {
        matches!(
            self,
            Self::Attest(_) | Self::Halt { .. } | Self::Cover { .. }
        )
        .then_some(Visibility {
            audience: Audience::Governance,
            is_batch: true,
        })
    }

    /// Returns the most that the action can take from the sender. The action carries no asset id,
    /// so the same amount is returned whichever asset is asked about.
    fn outgoing(&self, _: AssetId) -> u64 {
        if let Self::Send { units, .. } | Self::Cover { units } = self {
            *units
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Send { .. })
    }

    fn is_appointed_duty(&self) -> bool {
        matches!(self, Self::Attest(_) | Self::Pause | Self::Report { .. })
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(self, Self::Appoint { .. } | Self::Halt { .. }).then_some(Electorate::Seats)
    }

    fn is_protective(&self) -> bool {
        matches!(self, Self::Halt { is_halted: true })
    }
}

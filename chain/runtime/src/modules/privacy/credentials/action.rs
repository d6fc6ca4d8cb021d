//! Actions of the credentials module, and their descriptions.

use wmall_proofs::Binding;
use wmall_proofs::credential::Showing;

use super::purposes::Enrol;
use super::state::{
    Allowance, Issuer, PurposeId, PurposeTerms, WeeklyCertificate, header, messages,
};
use crate::framework::proof::ProofClaim;
use crate::modules::prelude::*;

/// The module's name, which is the topic of its events.
pub(super) const MODULE_NAME: &str = "credentials";

/// An action of the credentials module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CredentialsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Makes the sender an issuer.
    Found(Issuer),
    /// Applies for credentials from `issuer`. The request commits the sender to one secret, which
    /// all its credentials from this issuer use.
    Apply {
        issuer: AccountId,
        #[serde(with = "Base64")]
        request: Vec<u8>,
        #[serde(with = "Base64")]
        backup: Vec<u8>,
    },
    /// As an issuer, certifies up to 64 holders.
    Certify {
        certificates: Vec<WeeklyCertificate>,
    },
    /// Creates a purpose owned by the sender: a context, such as a shop or a poll, in which each
    /// credential holder has one pseudonym. If it pays new pseudonyms an allowance, the sender
    /// funds the budget.
    Open { name: String, terms: PurposeTerms },
    /// Proves a credential, and lets the sending account act for the holder's pseudonym until the
    /// week ends. Such an account is called a session.
    Enrol(Enrol),
    /// Pays the purpose's owner under a pseudonym. The sender must be the account that is enrolled
    /// for that pseudonym.
    Pay {
        purpose: PurposeId,
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Casts a pseudonym's only vote, for the `option` with this index. The sender must be the
    /// account that is enrolled for that pseudonym.
    Vote { purpose: PurposeId, option: u8 },
    /// Returns what is left of the budget of one of the sender's purposes. The purpose stays open.
    ReturnBudget { name: String },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(CREDENTIALS_MODULE, self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CredentialsEvent")]
pub(crate) enum Event {
    /// The payment came from this pseudonym.
    Paid {
        #[serde(with = "Base64")]
        pseudonym: Vec<u8>,
    },
}

/// Whether a transaction body is an enrolment, a payment or a vote: the actions sent by a session,
/// which is an account that acts for a pseudonym.
///
/// Internal and unstable.
#[doc(hidden)]
pub fn is_pseudonymous_action(body: &Body) -> bool {
    let action = wmall_ledger::decode(&body.payload)
        .ok()
        .filter(|_| body.module == CREDENTIALS_MODULE);
    matches!(
        action,
        Some(Act::Enrol(_) | Act::Pay { .. } | Act::Vote { .. })
    )
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Found(issuer) => say!("[Become|Became] an issuer of credentials")
                .note("attributes", Part::list(&issuer.attributes)),
            Self::Apply { issuer, .. } => {
                say!("[Apply|Applied] for credentials from {issuer}", issuer)
            }
            Self::Certify { certificates } => {
                say!(
                    "[Issue|Issued] credentials for {count} holders",
                    count = certificates.len()
                )
            }
            Self::ReturnBudget { name } => {
                say!("[Take|Took] back the budget of the purpose {name}", name)
            }
            Self::Open { name, .. } => say!("[Open|Opened] the purpose {name}", name),
            Self::Enrol(Enrol {
                purpose: PurposeId { owner, name },
                ..
            }) => {
                say!(
                    "[Start|Started] a session for {name} of {owner}",
                    name,
                    owner
                )
            }
            Self::Pay {
                purpose: PurposeId { owner, name },
                asset,
                units,
                reference,
            } => {
                let amount = describe_amount(asset, units);
                say!(
                    "[Send|Sent] {amount} to {owner}, under a pseudonym of {name}",
                    amount,
                    owner,
                    name
                )
                .with_reference(reference)
            }
            Self::Vote {
                purpose: PurposeId { owner, name },
                ..
            } => {
                say!("[Vote|Voted] in {name} of {owner}", name, owner)
            }
        }
    }

    fn proof(&mut self) -> Option<&mut Vec<u8>> {
        if let Self::Enrol(enrol) = self {
            Some(&mut enrol.proof)
        } else {
            None
        }
    }

    fn claim(self, chain: &[u8; 32], binding: Binding) -> Option<ProofClaim> {
        let Self::Enrol(Enrol {
            purpose,
            issuer,
            issuer_key,
            week,
            disclosed,
            pseudonym,
            proof,
        }) = self
        else {
            return None;
        };

        let header = header(chain, &issuer);
        let messages = messages(week, disclosed.iter().map(Option::as_ref));
        Some(ProofClaim::Showing(Showing {
            binding,
            issuer_key,
            header,
            messages,
            context: purpose.context(chain),
            pseudonym,
            proof,
        }))
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::Apply { issuer, .. } => vec![issuer],
            Self::Certify { certificates } => certificates
                .iter()
                .map(|certificate| certificate.holder)
                .collect(),
            Self::Pay { purpose, .. } => vec![purpose.owner],
            _ => Vec::new(),
        }
    }

    fn outgoing(&self, wanted_asset: AssetId) -> u64 {
        match *self {
            Self::Open {
                terms:
                    PurposeTerms {
                        allowance:
                            Some(Allowance {
                                asset,
                                budget: units,
                                ..
                            }),
                        ..
                    },
                ..
            }
            | Self::Pay { asset, units, .. }
                if asset == wanted_asset =>
            {
                units
            }
            _ => 0,
        }
    }

    fn since(&self) -> u16 {
        if matches!(self, Self::ReturnBudget { .. }) {
            5
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::ReturnBudget { .. })
    }

    fn needs_permit(&self) -> bool {
        matches!(self, Self::Found(_) | Self::Certify { .. } | Self::Enrol(_))
    }

    fn visibility(&self) -> Option<Visibility> {
        let Self::Certify { certificates } = self else {
            return None;
        };
        Some(Visibility {
            audience: Audience::Auditors,
            is_batch: certificates.len() > 1,
        })
    }
}

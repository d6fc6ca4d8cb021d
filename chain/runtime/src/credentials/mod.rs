//! The credentials module: issuers certify attributes weekly, and holders use them under pseudonyms.
//!
//! A holder applies and is certified under its known account. It then enrols a fresh account, its session, for a purpose.
//! The proof discloses only the week and the attributes that the purpose requires, and nothing links the two accounts.

mod issuing;
mod purposes;
mod state;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Base64, Decimal};
use wmall_ledger::{AccountId, AssetId, Body, Context, Reader, StateError};
use wmall_proofs::Binding;
use wmall_proofs::credential::Showing;

pub use self::purposes::Enrol;
pub use self::state::{
    Allowance, HOLDERS, Holder, ISSUERS, Issuer, PURPOSES, Purpose, PurposeId, PurposeTerms,
    WeeklyCertificate, end_of_week, header, holder_position, messages, week_of,
};
use crate::audience::Audience;
use crate::codes::Failure;
use crate::module::{Module, NoSection, body, emit};
use crate::payments::once;
use crate::proof::Claim;

/// An action of the credentials module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CredentialsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Makes the sender an issuer.
    Found(Issuer),
    /// Commits the sender to a secret, for all its credentials from `issuer`.
    Apply {
        issuer: AccountId,
        #[serde(with = "Base64")]
        request: Vec<u8>,
        #[serde(with = "Base64")]
        backup: Vec<u8>,
    },
    /// As an issuer, certifies up to 64 holders.
    Certify { certificates: Vec<WeeklyCertificate> },
    /// Opens a purpose of the sender, who pays the budget of its allowance.
    Open { name: String, terms: PurposeTerms },
    /// Makes the sender the session of a pseudonym, until the week ends.
    Enrol(Enrol),
    /// As a session, pays the purpose's owner under the pseudonym.
    Pay {
        purpose: PurposeId,
        asset: AssetId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// As a session, casts the pseudonym's only vote, for the `option` with this index.
    Vote { purpose: PurposeId, option: u8 },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Credentials>(self)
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

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "CredentialsQuery")]
pub(crate) enum Query {
    /// A purpose with its votes.
    Purpose(PurposeId),
}

pub(crate) struct Credentials;

impl Module for Credentials {
    const NUMBER: u16 = state::MODULE;
    const NAME: &'static str = "credentials";
    const SINCE: u16 = 3;
    const HAS_PROOFS: bool = true;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (issuing::NO_ISSUER.0, "the account is not an issuer of credentials"),
        (issuing::EXISTS.0, "the issuer, application or purpose exists, and cannot be replaced"),
        (issuing::NOT_APPLIED.0, "the holder has not applied to this issuer (`wmall credential apply`)"),
        (purposes::CLOSED.0, "the purpose does not exist, or has closed"),
        (
            purposes::WRONG_CREDENTIAL.0,
            "the credential is for another week, issuer or attribute than the purpose requires",
        ),
        (
            purposes::NOT_ENROLLED.0,
            "the account is not this week's session of a pseudonym (`wmall credential enrol`)",
        ),
        (purposes::HAS_VOTED.0, "this pseudonym has already voted"),
    ];

    type Act = Act;
    type Due = PurposeId;
    type Event = Event;
    type Query = Query;
    type Response = Option<Purpose>;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Found(issuer) => issuing::found(context, &issuer),
            Act::Apply { issuer, request, backup } => issuing::apply(context, issuer, request, backup),
            Act::Certify { certificates } => issuing::certify(context, certificates),
            Act::Open { name, terms } => purposes::open(context, name, terms),
            Act::Enrol(enrol) => purposes::enrol(context, enrol),
            Act::Pay { ref purpose, asset, units, ref reference } => {
                once(context, (reference, &act.body()), |context| {
                    let pseudonym = purposes::pay(context, purpose, asset, units)?;
                    emit::<Self>(context, &Event::Paid { pseudonym });
                    Ok(())
                })
            }
            Act::Vote { purpose, option } => purposes::vote(context, &purpose, option),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        purposes::return_budget(context, &due)
    }

    fn proof(act: &mut Act) -> Option<&mut Vec<u8>> {
        if let Act::Enrol(enrol) = act { Some(&mut enrol.proof) } else { None }
    }

    fn claim(act: Act, chain: &[u8; 32], binding: Binding) -> Option<Claim> {
        let Act::Enrol(Enrol { purpose, issuer, issuer_key, week, disclosed, pseudonym, proof }) = act else {
            return None;
        };
        let (header, messages) =
            (header(chain, &issuer), messages(week, disclosed.iter().map(Option::as_ref)));
        Some(Claim::Showing(Showing {
            binding,
            issuer_key,
            header,
            messages,
            context: purpose.context(chain),
            pseudonym,
            proof,
        }))
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Found(issuer) => format!("an issuer of credentials for {:?}", issuer.attributes),
            Act::Apply { issuer, .. } => format!("an application for credentials from {issuer}"),
            Act::Certify { certificates } => format!("credentials for {} holders", certificates.len()),
            Act::Open { name, .. } => format!("the purpose {name:?}"),
            Act::Enrol(Enrol { purpose, .. }) => {
                format!("a session for {:?} of {}", purpose.name, purpose.owner.address())
            }
            Act::Pay { purpose, asset, units, .. } => {
                format!(
                    "{units} units of asset {asset} to {}, under a pseudonym of {:?}",
                    purpose.owner, purpose.name
                )
            }
            Act::Vote { purpose, .. } => {
                format!("a vote in {:?} of {}", purpose.name, purpose.owner.address())
            }
        }
    }

    fn audience(_: &Query) -> Audience {
        Audience::Everyone
    }

    fn query(Query::Purpose(id): Query, state: Reader<'_>) -> Result<Option<Purpose>, StateError> {
        state.get(&PURPOSES, &id)
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Apply { issuer, .. } => vec![issuer],
            Act::Certify { certificates } => {
                certificates.iter().map(|certificate| certificate.holder).collect()
            }
            Act::Pay { purpose, .. } => vec![purpose.owner],
            _ => Vec::new(),
        }
    }

    fn outgoing(act: &Act, of: AssetId) -> u64 {
        match *act {
            Act::Open {
                terms: PurposeTerms { allowance: Some(Allowance { asset, budget: units, .. }), .. },
                ..
            }
            | Act::Pay { asset, units, .. }
                if asset == of =>
            {
                units
            }
            _ => 0,
        }
    }

    fn needs_permit(act: &Act) -> bool {
        matches!(act, Act::Found(_) | Act::Certify { .. } | Act::Enrol(_))
    }
}

//! The credentials module: issuers certify attributes weekly, and holders use them under pseudonyms.
//!
//! A holder applies and is certified under its known account. It then enrols a fresh account, its session, for a purpose.
//! The proof discloses only the week and the attributes that the purpose requires, and nothing links the two accounts.

mod action;
mod error;
mod issuing;
mod positions;
mod purposes;
mod query;
mod state;

pub use self::action::{Act, is_pseudonymous_action};
use self::action::{Event, MODULE_NAME};
use self::error::Error;
pub use self::purposes::Enrol;
pub(crate) use self::purposes::{certified_attribute, is_certified, sender_pseudonym};
use self::query::Query;
pub use self::state::{
    Allowance, HOLDERS, Holder, ISSUERS, Issuer, PURPOSES, Purpose, PurposeId, PurposeTerms,
    WeeklyCertificate, end_of_week, header, holder_position, messages, week_of,
};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;

pub(crate) struct Credentials;

impl Module for Credentials {
    const NUMBER: u16 = CREDENTIALS_MODULE;
    const NAME: &'static str = MODULE_NAME;
    const SINCE: u16 = 3;
    const HAS_PROOFS: bool = true;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&ISSUERS, &PURPOSES];

    type Act = Act;
    type Due = PurposeId;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Found(issuer) => issuing::register_issuer(context, &issuer),
            Act::Apply {
                issuer,
                request,
                backup,
            } => issuing::submit_application(context, issuer, request, backup),
            Act::Certify { certificates } => issuing::certify_holders(context, certificates),
            Act::Open { name, terms } => purposes::create_credential_purpose(context, name, terms),
            Act::ReturnBudget { name } => {
                let owner = context.sender;
                purposes::refund_remaining_budget(context, &PurposeId { owner, name })
            }
            Act::Enrol(enrol) => purposes::enrol_pseudonym(context, enrol),
            Act::Pay {
                ref purpose,
                asset,
                units,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                let pseudonym = purposes::pay_under_pseudonym(context, purpose, asset, units)?;
                emit_event(context, MODULE_NAME, &Event::Paid { pseudonym });
                Ok(())
            }),
            Act::Vote { purpose, option } => {
                purposes::vote_under_pseudonym(context, &purpose, option)
            }
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        purposes::refund_remaining_budget(context, &due)
    }

    fn readers(key: &Key, state: Reader<'_>) -> Result<Vec<Audience>, StateError> {
        let Some(at) = HOLDERS.position_of(key) else {
            return Ok(Vec::new());
        };

        let parties = |holder: Holder| {
            [holder.account, holder.issuer]
                .map(Audience::Account)
                .to_vec()
        };
        Ok(state
            .get(&HOLDERS, &at)?
            .map_or(vec![Audience::Everyone], parties))
    }

    /// Clears an issuer's key when its account's key is replaced, because the issuer's key derives
    /// from the account's. The issuer must then register again.
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        let account = crate::keys::KeyReplaced::from_request(caller, request)?.account;
        if let Some(issuer) = context.get(&ISSUERS, &account) {
            context.put(
                &ISSUERS,
                &account,
                &Issuer {
                    key: Vec::new(),
                    ..issuer
                },
            );
        }
        Ok(())
    }
}

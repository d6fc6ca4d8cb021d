//! Opens purposes, and lets their pseudonyms enrol sessions, pay and vote.

use super::error::Error;
use super::issuing::{MAX_TEXT_BYTES, are_valid_names};
use super::state::{
    Enrolment, HOLDERS, ISSUERS, Issuer, PLAIN_CERTIFICATES, PSEUDONYMS, PURPOSES, Purpose,
    PurposeId, PurposeTerms, SESSIONS, WeeklyCertificate, has_replaced_key, holder_position,
    week_of,
};
use crate::assets::MAX_AHEAD_MS;
use crate::modules::prelude::*;

const MAX_POLL_OPTIONS: usize = 16;
/// The account that holds the budgets of all purposes.
pub(super) const BUDGETS_ACCOUNT: &str = "budgets";
/// Identifies the chain on which each purpose's holders enrolled, by how many predecessor chains it
/// had. Enrolling is refused on any later successor chain. There is no entry for a chain without
/// predecessors.
const ENROLMENT_CHAIN_GENERATIONS: Table<PurposeId, u64> =
    Table::new(CREDENTIALS_MODULE, "generations");

/// Shows a credential for a purpose. It repeats the issuer and the attributes, so that the proof can be verified without
/// the state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Enrol {
    /// The purpose.
    pub purpose: PurposeId,
    /// The purpose's issuer.
    pub issuer: AccountId,
    /// That issuer's key.
    #[serde(with = "Base64")]
    pub issuer_key: Vec<u8>,
    /// The current week.
    pub week: u64,
    /// The disclosed attribute values, which must equal those that the purpose requires.
    pub disclosed: Vec<Option<String>>,
    /// The holder's pseudonym for the purpose.
    #[serde(with = "Base64")]
    pub pseudonym: Vec<u8>,
    /// A BBS proof.
    #[serde(with = "Base64")]
    pub proof: Vec<u8>,
}

pub(super) fn create_credential_purpose(
    context: &mut Context<'_, '_>,
    name: String,
    terms: PurposeTerms,
) -> Outcome {
    let id = PurposeId {
        owner: context.sender,
        name,
    };
    let issuer = context
        .get(&ISSUERS, &terms.issuer)
        .ok_or(Error::NotCredentialIssuer)?;
    if context.get(&PURPOSES, &id).is_some() {
        return Err(context.reject(
            Error::AlreadyExists.into(),
            "this account has already used the name for a purpose",
        ));
    }

    let are_values = terms
        .requires
        .iter()
        .flatten()
        .chain([&id.name])
        .all(|text| is_valid_text(text, MAX_TEXT_BYTES));
    require(
        context,
        are_values && terms.requires.len() == issuer.attributes.len(),
        "names and values have 1 to 64 bytes",
    )?;

    let is_poll =
        (2..=MAX_POLL_OPTIONS).contains(&terms.options.len()) && are_valid_names(&terms.options);
    require(
        context,
        is_poll || terms.options.is_empty(),
        "a poll has 2 to 16 distinct options, each of 1 to 64 bytes",
    )?;

    let duration_ms = terms.until_ms.saturating_sub(context.time.0);
    require(
        context,
        (1..=MAX_AHEAD_MS).contains(&duration_ms),
        "a purpose closes within the next ten years",
    )?;

    if let Some(allowance) = terms.allowance {
        require(
            context,
            (1..=allowance.budget).contains(&allowance.units),
            "an allowance is between 1 unit and the budget",
        )?;
        let budgets = context.pot(BUDGETS_ACCOUNT);
        context.transfer((&id.owner, &budgets), allowance.asset, allowance.budget)?;
        context.schedule(Time(terms.until_ms), encode(&id));
    }

    context.put(
        &PURPOSES,
        &id,
        &Purpose {
            votes: vec![0; terms.options.len()],
            enrolled: 0,
            terms,
        },
    );
    Ok(())
}

/// Returns what is left of a purpose's budget to its owner.
pub(super) fn refund_remaining_budget(context: &mut Context<'_, '_>, id: &PurposeId) -> Outcome {
    let mut purpose = context.get(&PURPOSES, id).ok_or(Error::PurposeClosed)?;
    let budgets = context.pot(BUDGETS_ACCOUNT);
    if let Some(allowance) = purpose
        .terms
        .allowance
        .as_mut()
        .filter(|allowance| allowance.budget > 0)
    {
        context.return_to_owner(
            &budgets,
            &id.owner,
            allowance.asset,
            std::mem::take(&mut allowance.budget),
        )?;
        context.put(&PURPOSES, id, &purpose);
    }
    Ok(())
}

fn load_open_purpose(context: &Context<'_, '_>, id: &PurposeId) -> Outcome<Purpose> {
    context
        .get(&PURPOSES, id)
        .filter(|purpose| context.time.0 < purpose.terms.until_ms)
        .ok_or(Error::PurposeClosed.into())
}

pub(super) fn enrol_pseudonym(context: &mut Context<'_, '_>, shown: Enrol) -> Outcome {
    let Enrol {
        purpose: id,
        issuer,
        issuer_key,
        week,
        disclosed,
        pseudonym,
        ..
    } = shown;
    let mut purpose = load_open_purpose(context, &id)?;
    let session = context.sender;
    let key = context
        .get(&ISSUERS, &purpose.terms.issuer)
        .ok_or(Error::NotCredentialIssuer)?
        .key;

    if (issuer, issuer_key, week, &disclosed)
        != (
            purpose.terms.issuer,
            key,
            week_of(context.time.0),
            &purpose.terms.requires,
        )
    {
        return Err(Error::WrongCredential.into());
    }

    // Pseudonyms depend on the chain's id, so a holder could enrol a second pseudonym on a
    // successor chain.
    if context.is_rule_active(Rule::Predecessors)
        && let Some(all) = context.get(&wmall_ledger::PREDECESSORS, &())
    {
        let generation = all.len() as u64;
        if purpose.enrolled > 0
            && context.get(&ENROLMENT_CHAIN_GENERATIONS, &id) != Some(generation)
        {
            return Err(context.reject(
                Error::PurposeClosed.into(),
                "holders enrolled on a predecessor of this chain; open a new purpose",
            ));
        }
        context.put(&ENROLMENT_CHAIN_GENERATIONS, &id, &generation);
    }

    let at = (id.clone(), pseudonym.clone());
    let earlier = context.get(&PSEUDONYMS, &at);
    match &earlier {
        // End the earlier session, unless its account has since enrolled another pseudonym.
        Some(earlier)
            if context
                .get(&SESSIONS, &(id.clone(), earlier.session))
                .as_ref()
                == Some(&pseudonym) =>
        {
            context.delete(&SESSIONS, &(id.clone(), earlier.session));
        }
        Some(_) => {}
        None => {
            purpose.enrolled = add_checked(purpose.enrolled, 1)?;
            if let Some(allowance) = &mut purpose.terms.allowance
                && let Some(left) = allowance.budget.checked_sub(allowance.units)
            {
                if context.is_rule_active(Rule::Freezes) {
                    context.check_not_frozen(&id.owner, allowance.asset)?;
                }

                let budgets = context.pot(BUDGETS_ACCOUNT);
                context.transfer((&budgets, &session), allowance.asset, allowance.units)?;
                allowance.budget = left;
            }
            context.put(&PURPOSES, &id, &purpose);
        }
    }

    context.put(
        &PSEUDONYMS,
        &at,
        &Enrolment {
            session,
            week,
            has_voted: earlier.is_some_and(|earlier| earlier.has_voted),
        },
    );
    context.put(&SESSIONS, &(id, session), &pseudonym);
    Ok(())
}

/// Returns the pseudonym that the sender acts for this week.
fn load_sender_enrolment(
    context: &Context<'_, '_>,
    id: &PurposeId,
) -> Outcome<(Vec<u8>, Enrolment)> {
    let pseudonym = context
        .get(&SESSIONS, &(id.clone(), context.sender))
        .ok_or(Error::NotEnrolled)?;
    let enrolment = context.get(&PSEUDONYMS, &(id.clone(), pseudonym.clone()));
    Ok((
        pseudonym,
        enrolment
            .filter(|enrolment| enrolment.week == week_of(context.time.0))
            .ok_or(Error::NotEnrolled)?,
    ))
}

/// Returns the sender's pseudonym in an open purpose, if it has enrolled this week.
pub(crate) fn sender_pseudonym(context: &Context<'_, '_>, id: &PurposeId) -> Option<Vec<u8>> {
    load_open_purpose(context, id)
        .and_then(|_| load_sender_enrolment(context, id))
        .ok()
        .map(|(pseudonym, _)| pseudonym)
}

/// Whether the sender's own account has a certificate for this week that meets the terms of an open purpose.
pub(crate) fn is_certified(context: &Context<'_, '_>, id: &PurposeId) -> bool {
    let Ok(Purpose { terms, .. }) = load_open_purpose(context, id) else {
        return false;
    };

    let current = current_certificate(context, terms.issuer, context.sender, context.time.0);
    current.ok().flatten().is_some_and(|(_, certificate)| {
        terms
            .requires
            .iter()
            .zip(&certificate.values)
            .all(|(required, value)| required.iter().all(|text| text == value))
    })
}

/// Returns an account's certificate for the current week, with its issuer.
fn current_certificate(
    state: &impl StateSource,
    issuer: AccountId,
    holder: AccountId,
    now_ms: u64,
) -> StateReadResult<Option<(Issuer, WeeklyCertificate)>> {
    let signed = if has_replaced_key(state, &issuer)? {
        None
    } else {
        let holder = state.entry(&HOLDERS, &holder_position(&issuer, &holder))?;
        holder.map(|holder| holder.certificates)
    };
    let registered = state.entry(&ISSUERS, &issuer)?;
    let Some(registered) = registered.filter(|issuer| !issuer.key.is_empty()) else {
        return Ok(None);
    };
    let plain = state.entry(
        &PLAIN_CERTIFICATES,
        &(issuer, registered.key.clone(), holder),
    )?;

    // Prefer a certificate without a signature, so that the issuer can use one to correct a signed
    // certificate for the same week.
    let mut all = plain.into_iter().chain(signed).flatten();
    let current = all.find(|certificate| certificate.week == week_of(now_ms));
    Ok(current.map(|certificate| (registered, certificate)))
}

/// Returns the value of an attribute in an account's certificate for the current week.
pub(crate) fn certified_attribute(
    state: &impl StateSource,
    issuer: AccountId,
    holder: AccountId,
    name: &str,
    now_ms: u64,
) -> StateReadResult<Option<String>> {
    let current = current_certificate(state, issuer, holder, now_ms)?;
    Ok(current.and_then(|(issuer, certificate)| {
        let mut attributes = issuer.attributes.into_iter().zip(certificate.values);
        attributes.find_map(|(known, value)| (known == name).then_some(value))
    }))
}

/// Pays the purpose's owner, and returns the payer's pseudonym.
pub(super) fn pay_under_pseudonym(
    context: &mut Context<'_, '_>,
    id: &PurposeId,
    asset: AssetId,
    units: u64,
) -> Outcome<Vec<u8>> {
    load_open_purpose(context, id)?;
    let (pseudonym, _) = load_sender_enrolment(context, id)?;
    let sender = context.sender;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;
    context.transfer((&sender, &id.owner), asset, units)?;
    Ok(pseudonym)
}

pub(super) fn vote_under_pseudonym(
    context: &mut Context<'_, '_>,
    id: &PurposeId,
    option: u8,
) -> Outcome {
    let mut purpose = load_open_purpose(context, id)?;
    let (pseudonym, enrolment) = load_sender_enrolment(context, id)?;
    ensure(!enrolment.has_voted, Error::AlreadyVoted)?;
    require(
        context,
        usize::from(option) < purpose.votes.len(),
        "the poll has no such option",
    )?;

    purpose
        .votes
        .iter_mut()
        .skip(option.into())
        .take(1)
        .for_each(|votes| *votes = votes.saturating_add(1));
    context.put(&PURPOSES, id, &purpose);
    context.put(
        &PSEUDONYMS,
        &(id.clone(), pseudonym),
        &Enrolment {
            has_voted: true,
            ..enrolment
        },
    );
    Ok(())
}

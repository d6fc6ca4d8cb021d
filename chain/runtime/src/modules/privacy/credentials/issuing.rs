//! Issuers, applications and weekly certificates. Holders verify the signatures, so the chain only stores them.

use wmall_proofs::credential::{REQUEST_BYTES, SIGNATURE_BYTES, is_issuer_key};

use super::error::Error;
use super::state::{
    HOLDERS, Holder, ISSUERS, Issuer, PLAIN_CERTIFICATES, REKEYED_ISSUERS, WeeklyCertificate,
    has_replaced_key, holder_position, week_of,
};
use crate::modules::prelude::*;

pub(super) const MAX_TEXT_BYTES: usize = 64;
const MAX_ATTRIBUTES: usize = 8;
const MAX_CERTIFICATES_PER_ACTION: usize = 64;
const MAX_BACKUP_BYTES: usize = 256;
/// The execution cost charged for validating an issuer's public key.
const KEY_VALIDATION_WORK_COST: u64 = 64 << 10;

/// Whether `texts` are distinct, and each has 1 to 64 bytes.
pub(super) fn are_valid_names(texts: &[String]) -> bool {
    texts.iter().all(|text| {
        is_valid_text(text, MAX_TEXT_BYTES)
            && texts.iter().filter(|other| *other == text).count() == 1
    })
}

pub(super) fn register_issuer(context: &mut Context<'_, '_>, issuer: &Issuer) -> Outcome {
    let sender = context.sender;
    if let Some(known) = context.get(&ISSUERS, &sender) {
        if known == *issuer {
            return Ok(());
        }
        // From protocol 4 on, an issuer can replace its key. Pseudonyms do not depend on it.
        if !context.is_rule_active(Rule::KeyReplacement) || known.attributes != issuer.attributes {
            return Err(Error::AlreadyExists.into());
        }
        if context.is_rule_active(Rule::Recounts) {
            context.put(&REKEYED_ISSUERS, &sender, &());
        }
    }

    let fits = (1..=MAX_ATTRIBUTES).contains(&issuer.attributes.len())
        && are_valid_names(&issuer.attributes);
    require(
        context,
        fits,
        "an issuer has 1 to 8 distinct attributes, each of 1 to 64 bytes",
    )?;

    context.charge(KEY_VALIDATION_WORK_COST);
    require(
        context,
        is_issuer_key(&issuer.key),
        "the issuer's key is invalid",
    )?;

    context.put(&ISSUERS, &sender, issuer);
    Ok(())
}

pub(super) fn submit_application(
    context: &mut Context<'_, '_>,
    issuer: AccountId,
    request: Vec<u8>,
    backup: Vec<u8>,
) -> Outcome {
    context
        .get(&ISSUERS, &issuer)
        .ok_or(Error::NotCredentialIssuer)?;
    require(
        context,
        request.len() == REQUEST_BYTES && backup.len() <= MAX_BACKUP_BYTES,
        "the application is malformed",
    )?;

    let account = context.sender;
    let at = holder_position(&issuer, &context.sender);
    if context.get(&HOLDERS, &at).is_some() {
        return Err(context.reject(
            Error::AlreadyExists.into(),
            "this account has already applied to the issuer",
        ));
    }

    context.put(
        &HOLDERS,
        &at,
        &Holder {
            issuer,
            account,
            request,
            backup,
            certificates: Vec::new(),
        },
    );
    Ok(())
}

pub(super) fn certify_holders(
    context: &mut Context<'_, '_>,
    certificates: Vec<WeeklyCertificate>,
) -> Outcome {
    let issuer = context
        .get(&ISSUERS, &context.sender)
        .ok_or(Error::NotCredentialIssuer)?;
    let this_week = week_of(context.time.0);
    require(
        context,
        (1..=MAX_CERTIFICATES_PER_ACTION).contains(&certificates.len()),
        "an action certifies 1 to 64 holders",
    )?;

    for new in certificates {
        require(
            context,
            (this_week..=this_week.saturating_add(1)).contains(&new.week),
            "a credential is for this week or the next",
        )?;
        let is_plain = new.signature.is_empty() && context.is_rule_active(Rule::PlainCertificates);
        let fits = new.values.len() == issuer.attributes.len()
            && new
                .values
                .iter()
                .all(|value| is_valid_text(value, MAX_TEXT_BYTES));
        require(
            context,
            fits && (is_plain || new.signature.len() == SIGNATURE_BYTES),
            "each attribute needs a value of 1 to 64 bytes",
        )?;

        let is_kept = |old: &WeeklyCertificate| old.week >= this_week && old.week != new.week;
        if is_plain || has_replaced_key(context, &context.sender)? {
            let key = (context.sender, issuer.key.clone(), new.holder);
            // A certificate without a signature corrects the signed ones of its week, so it stays first.
            let is_correction = |old: &WeeklyCertificate| {
                !is_plain && old.week == new.week && old.signature.is_empty()
            };
            let mut all = context.get(&PLAIN_CERTIFICATES, &key).unwrap_or_default();
            all.retain(|old| is_kept(old) || is_correction(old));
            all.push(new.clone());
            context.put(&PLAIN_CERTIFICATES, &key, &all);
        }
        if is_plain {
            continue;
        }

        let at = holder_position(&context.sender, &new.holder);
        let mut holder = context.get(&HOLDERS, &at).ok_or(Error::NotApplied)?;
        holder.certificates.retain(is_kept);
        holder.certificates.push(new);
        context.put(&HOLDERS, &at, &holder);
    }
    Ok(())
}

//! Who may vote besides the members: consumers with a certificate. Needs protocol 5.
//!
//! A certificate names a person. All accounts of one person form a controlling group, so they have one
//! ballot and one square root between them.

use super::error::Error;
use crate::credentials::{ISSUERS, certified_attribute};
use crate::members::{MEMBERS, is_frozen, require_sender_is_active_member};
use crate::modules::prelude::*;

/// The issuer whose certificates let consumers vote, and the time from which they do.
pub(super) const VOTER_ISSUER: Table<(), (AccountId, u64)> = Table::new(GOV_MODULE, "voter-issuer");

/// The attribute of a voter's certificate that identifies the person.
pub const PERSON_ATTRIBUTE: &str = "person";
/// Maximum length of the name of a members' controlling group. The name of a person's group is longer.
pub(super) const MAX_GROUP_NAME_BYTES: usize = 64;

pub(super) fn is_group_of_person(group: &str) -> bool {
    group.len() > MAX_GROUP_NAME_BYTES
}

/// Whether two persons' groups were certified before and after a change of the issuer.
pub(super) fn are_of_different_issuers(one: &str, other: &str) -> bool {
    let since = |group: &str| group.rsplit_once(' ').map(|(start, _)| String::from(start));
    is_group_of_person(one) && is_group_of_person(other) && since(one) != since(other)
}

/// A certified consumer.
pub(super) struct Person {
    /// The controlling group of the person's accounts.
    pub(super) group: String,
    issuer: AccountId,
    /// The person has no weight in a vote that opened before this time, because another issuer may
    /// have certified them then.
    pub(super) since_ms: u64,
}

/// Returns the person behind an account that is no member, if it has a certificate for this week.
pub(super) fn certified_person(
    state: &impl StateSource,
    account: AccountId,
    now_ms: u64,
) -> StateReadResult<Option<Person>> {
    if !state.is_active(Rule::ConsumerVotes)? || state.entry(&MEMBERS, &account)?.is_some() {
        return Ok(None);
    }
    let Some((issuer, since_ms)) = state.entry(&VOTER_ISSUER, &())? else {
        return Ok(None);
    };

    let id = certified_attribute(state, issuer, account, PERSON_ATTRIBUTE, now_ms)?;
    Ok(id.map(|id| {
        let digest = blake3::derive_key("wmall 2026 person v1", &encode(&(issuer, id)));
        Person {
            group: format!("person {since_ms} {}", blake3::Hash::from_bytes(digest)),
            issuer,
            since_ms,
        }
    }))
}

/// Fails unless the sender is an active member or a certified consumer. Returns `None` for a member.
pub(super) fn require_voter(context: &Context<'_, '_>) -> Outcome<Option<Person>> {
    if let Some(person) = certified_person(context, context.sender, context.time.0)? {
        // A thief may have signed the certificates of a frozen issuer.
        ensure(!is_frozen(context, &person.issuer), Error::NoCertificate)?;
        return Ok(Some(person));
    }

    let lacks_certificate = context.is_rule_active(Rule::ConsumerVotes)
        && context.get(&VOTER_ISSUER, &()).is_some()
        && context.get(&MEMBERS, &context.sender).is_none();
    ensure(!lacks_certificate, Error::NoCertificate)?;
    require_sender_is_active_member(context).map(|_| None)
}

/// Returns whether the issuer has changed.
pub(super) fn set_voter_issuer(
    context: &mut Context<'_, '_>,
    issuer: Option<AccountId>,
) -> Outcome<bool> {
    let Some(issuer) = issuer else {
        context.delete(&VOTER_ISSUER, &());
        return Ok(true);
    };

    let attributes = context.get(&ISSUERS, &issuer).map(|found| found.attributes);
    let names_persons = attributes
        .iter()
        .flatten()
        .any(|name| name == PERSON_ATTRIBUTE);
    require(
        context,
        names_persons,
        "the account must be an issuer of credentials with the attribute `person`",
    )?;

    let known = context.get(&VOTER_ISSUER, &());
    let is_new = known.is_none_or(|(known, _)| known != issuer);
    if is_new {
        context.put(&VOTER_ISSUER, &(), &(issuer, context.time.0));
    }
    Ok(is_new)
}

//! Removes the ballots of consumers whose certificates are no longer valid. Needs protocol 6.
//!
//! A thief with the issuer's key can certify persons who do not exist. Replacing that key invalidates
//! all certificates, and the issuer certifies its real voters again. A recount then takes the other
//! ballots out of all open votes.

use super::ballot_log::{BALLOT_LOG, Vote, first_position_of};
use super::consumers::{VOTER_ISSUER, certified_person};
use super::due::Due;
use super::error::Error;
use super::{elections, proposals};
use crate::credentials::ISSUERS;
use crate::members::is_frozen;
use crate::modules::prelude::*;

/// Number of ballots that one scheduled action checks. Small pages make tests cross page boundaries.
const BALLOTS_PER_STEP: usize = if cfg!(test) { 2 } else { 16 };

/// Returns the time from which the voters' issuer has served, if its certificates count now.
fn working_issuer_since_ms(context: &Context<'_, '_>) -> Option<u64> {
    let (issuer, since_ms) = context.get(&VOTER_ISSUER, &())?;
    let has_key = !context.get(&ISSUERS, &issuer)?.key.is_empty();
    (has_key && !is_frozen(context, &issuer)).then_some(since_ms)
}

pub(super) fn start_recount(context: &mut Context<'_, '_>) -> Outcome {
    working_issuer_since_ms(context).ok_or(Error::IssuerNotRestored)?;
    context.schedule_system(context.time, encode(&Due::Recount { from: 0 }));
    Ok(())
}

/// Checks one page of the ballots in open votes, and schedules the next page.
pub(super) fn recount_page(context: &mut Context<'_, '_>, from: u128) -> Outcome {
    let since_ms = working_issuer_since_ms(context).ok_or(Error::IssuerNotRestored)?;
    let first_open = first_position_of(context.time.plus(1).0);
    let page = context.scan(
        &BALLOT_LOG,
        from.max(first_open)..=u128::MAX,
        BALLOTS_PER_STEP,
    );

    if let Some((last, _)) = page.get(BALLOTS_PER_STEP - 1) {
        let from = last.0.saturating_add(1);
        context.schedule_system(context.time.plus(1), encode(&Due::Recount { from }));
    }

    for (at, ballot) in page {
        let person = certified_person(context, ballot.account, context.time.0)?;
        let is_certified = person.is_some_and(|person| person.group == ballot.person);
        // The present issuer cannot tell which persons of an earlier issuer were real.
        if is_certified || ballot.issuer_since_ms != since_ms {
            continue;
        }

        match ballot.vote {
            Vote::Election => elections::remove_consumer_ballot(context, &ballot.voter),
            Vote::Proposal(id) => proposals::remove_consumer_ballot(context, id, ballot.voter)?,
        }
        context.delete(&BALLOT_LOG, &at);
    }
    Ok(())
}

//! Records who has cast each consumer's ballot, so that a recount can check it. Needs protocol 6.

use super::consumers::certified_person;
use super::locks::BallotOwner;
use crate::modules::prelude::*;

/// The consumers' ballots, ordered by the end of their vote.
pub(super) const BALLOT_LOG: Table<Position, LoggedBallot> =
    Table::new(GOV_MODULE, "consumer-ballots");

#[derive(Clone, Copy, Encode, Decode)]
pub(super) enum Vote {
    Election,
    Proposal(u64),
}

#[derive(Encode, Decode)]
pub(super) struct LoggedBallot {
    pub(super) vote: Vote,
    pub(super) voter: AccountId,
    /// The account that cast the ballot, and the person that its certificate named.
    pub(super) account: AccountId,
    pub(super) person: String,
    /// The time from which the certificate's issuer was the voters' issuer.
    pub(super) issuer_since_ms: u64,
}

pub(super) fn first_position_of(until_ms: u64) -> u128 {
    u128::from(until_ms) << 64
}

/// Records who has cast a consumer's ballot in a vote that ends at `until_ms`.
pub(super) fn log_ballot(
    context: &mut Context<'_, '_>,
    vote: Vote,
    until_ms: u64,
    owner: &BallotOwner,
) {
    if !owner.is_consumer || !context.is_rule_active(Rule::Recounts) {
        return;
    }
    let account = context.sender;
    let Ok(Some(person)) = certified_person(context, account, context.time.0) else {
        return;
    };

    let digest = blake3::derive_key("wmall 2026 ballot v1", &encode(&(vote, owner.voter)));
    let id = u64::from_be_bytes(*digest.first_chunk().unwrap_or(&[0; 8]));
    let ballot = LoggedBallot {
        vote,
        voter: owner.voter,
        account,
        person: person.group,
        issuer_since_ms: person.since_ms,
    };
    let at = Position(first_position_of(until_ms) | u128::from(id));
    context.put(&BALLOT_LOG, &at, &ballot);
}

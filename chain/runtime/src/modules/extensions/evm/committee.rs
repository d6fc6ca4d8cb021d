//! Appoints the committee, and counts its attestations.

use std::collections::BTreeSet;

use super::address::EvmAddress;
use super::error::Error;
use super::state::{
    Attestation, BRIDGE, BURNS, Bridge, Burn, COMMITTEE_VOTES, MAX_ATTESTATIONS, Mandate, Matter,
    OPEN_TRANSFERS, Progress, Signatory, TRANSFERS, Token, Vote, quorum,
};
use super::transfers;
use crate::modules::prelude::*;
use crate::wmall::listed_wmall;

const SIGNATURE_BYTES: usize = 65;
/// The daily limit may be at most this many times the minimum transfer amount. That bounds the
/// number of transfers that can be open.
const MAX_TRANSFERS_PER_DAY: u64 = 10_000;

/// Whether a quorum of both the current and the next committee has signed the handover, and its
/// deadline has not passed. Anyone could then still relay those signatures to the token contract.
fn has_relayable_committee_handover(context: &Context<'_, '_>, bridge: &Bridge) -> bool {
    let votes = context
        .get(&COMMITTEE_VOTES, &Matter::Handover)
        .unwrap_or_default();
    let has_signed = |mandate: &Mandate| {
        votes
            .iter()
            .filter(|vote| mandate.has(&vote.signer))
            .count()
            >= quorum(mandate.signers.len())
    };
    bridge.next.is_some()
        && context.time.0 / 1000 <= bridge.handover_deadline_s()
        && bridge.mandates().all(has_signed)
}

pub(super) fn appoint_committee(
    context: &mut Context<'_, '_>,
    token: Token,
    mandate: Mandate,
) -> Outcome {
    listed_wmall(context)?;
    let mut bridge = context
        .get(&BRIDGE, &())
        .filter(|bridge| bridge.mandate.is_some())
        .unwrap_or(Bridge {
            ledger: context.chain.0.0,
            token,
            mandate: None,
            next: None,
            appointed_ms: 0,
            paused_by: None,
            pauses: 0,
            is_halted: false,
            transfers: 0,
            next_burn: 0,
            pending: 0,
            minted: 0,
            released: 0,
            day: 0,
            sent_today: 0,
            released_today: 0,
        });

    require(
        context,
        bridge.token == token,
        "the bridge already has another token",
    )?;
    let number = add_checked(bridge.mandate.as_ref().map_or(0, |old| old.number), 1)?;
    require(
        context,
        mandate.number == number,
        "another committee has taken office since this decision was drafted",
    )?;
    require(
        context,
        !has_relayable_committee_handover(context, &bridge),
        "both committees have signed an earlier appointment; relay it, or wait until it is 7 days old",
    )?;

    let Mandate {
        signers,
        minimum,
        daily_limit,
        ..
    } = &mandate;
    let is_bounded =
        (*minimum.max(&1)..=minimum.saturating_mul(MAX_TRANSFERS_PER_DAY)).contains(daily_limit);
    require(
        context,
        is_bounded,
        "the daily limit is 1 to 10,000 times the minimum, which is at least 1 unit",
    )?;

    // A signer must keep or change its account and its EVM address together. An account has only
    // one vote in a handover, so it could not sign with both an old and a new EVM key.
    let is_consistent = |old: &Signatory| {
        signers
            .iter()
            .all(|new| (new.account == old.account) == (new.address == old.address))
    };
    let addresses = [EvmAddress::default()]
        .into_iter()
        .chain(signers.iter().map(|signer| signer.address));
    let is_sound = (4..=21).contains(&signers.len())
        && addresses.is_sorted_by(|one, next| one < next)
        && BTreeSet::from_iter(signers.iter().map(|signer| signer.account)).len() == signers.len()
        && bridge
            .mandate
            .iter()
            .flat_map(|old| &old.signers)
            .all(is_consistent);
    ensure(is_sound, Error::WeakCommittee)?;

    for signer in signers {
        context.check_account(&signer.account)?;
        context.appoint(signer.account);
    }

    context.delete(&COMMITTEE_VOTES, &Matter::Handover);
    context.delete(&COMMITTEE_VOTES, &Matter::Installation);
    bridge.next = Some(mandate);
    bridge.appointed_ms = context.time.0;
    context.put(&BRIDGE, &(), &bridge);
    Ok(())
}

pub(super) fn pause_bridge(context: &mut Context<'_, '_>, bridge: &mut Bridge) -> Outcome {
    ensure(
        bridge
            .mandate
            .as_ref()
            .is_some_and(|mandate| mandate.has(&context.sender)),
        Error::NotSigner,
    )?;

    bridge.paused_by = Some(context.sender);
    bridge.pauses = add_checked(bridge.pauses, 1)?;
    context.delete(&COMMITTEE_VOTES, &Matter::Resumption);
    Ok(())
}

fn has_frozen_sender(context: &Context<'_, '_>, id: &TransactionId) -> bool {
    let open = context
        .get(&TRANSFERS, id)
        .and_then(|transfer| context.get(&OPEN_TRANSFERS, &Position(transfer.number.into())));
    open.is_some_and(|(_, sender)| context.is_suspended(&sender))
}

/// Returns the committee that decides on an attestation, or `None` if the attestation does not apply now.
fn deciding_committee<'a>(
    context: &Context<'_, '_>,
    bridge: &'a Bridge,
    attestation: &Attestation,
) -> Option<&'a Mandate> {
    let open = |id| {
        context
            .get(&TRANSFERS, id)
            .filter(|transfer| transfer.progress == Progress::Open)
    };
    match attestation {
        Attestation::Approve { transfer, .. }
            if context.is_rule_active(Rule::Freezes) && has_frozen_sender(context, transfer) =>
        {
            None
        }
        Attestation::Approve { transfer, .. } | Attestation::Minted { transfer } => {
            open(transfer).and(bridge.open_mandate())
        }
        Attestation::Expired {
            transfer, time_s, ..
        } => open(transfer)
            .filter(|transfer| *time_s > transfer.deadline_s)
            .and(bridge.open_mandate()),
        Attestation::Burnt { number, .. } => bridge.open_mandate().filter(|_| {
            number.saturating_sub(bridge.next_burn) < MAX_ATTESTATIONS as u64
                && context.get(&BURNS, number).is_none()
        }),
        Attestation::Endorse { .. } => bridge.next.as_ref().and(
            bridge
                .mandates()
                .find(|mandate| mandate.has(&context.sender)),
        ),
        Attestation::Installed { token, mandate } => bridge
            .next
            .as_ref()
            .filter(|next| *next == mandate && *token == bridge.token),
        Attestation::Resume { pause, .. } => {
            bridge.mandate.as_ref().filter(|_| *pause == bridge.pauses)
        }
    }
}

/// Stores the sender's vote in place of its earlier one, and returns whether a quorum agrees.
fn record_vote(context: &mut Context<'_, '_>, bridge: &Bridge, attestation: &Attestation) -> bool {
    let signer = context.sender;
    let Some(mandate) =
        deciding_committee(context, bridge, attestation).filter(|mandate| mandate.has(&signer))
    else {
        return false;
    };

    let matter = attestation.matter();
    let mut votes = context.get(&COMMITTEE_VOTES, &matter).unwrap_or_default();
    votes.retain(|vote| {
        vote.signer != signer && bridge.mandates().any(|mandate| mandate.has(&vote.signer))
    });
    votes.push(Vote {
        signer,
        committee: mandate.number,
        attestation: attestation.clone(),
    });
    context.put(&COMMITTEE_VOTES, &matter, &votes);

    votes.retain(|vote| {
        mandate.has(&vote.signer)
            && (matter == Matter::Resumption || vote.attestation.agrees_with(attestation))
    });
    votes.len() >= quorum(mandate.signers.len())
}

pub(super) fn apply_attestations(
    context: &mut Context<'_, '_>,
    bridge: &mut Bridge,
    all: Vec<Attestation>,
) -> Outcome {
    ensure(
        bridge
            .mandates()
            .any(|mandate| mandate.has(&context.sender)),
        Error::NotSigner,
    )?;

    let is_valid = all.len() <= MAX_ATTESTATIONS
        && all
            .iter()
            .filter_map(Attestation::signature)
            .all(|signature| signature.len() == SIGNATURE_BYTES);
    require(
        context,
        is_valid,
        "an action has at most 32 attestations, and a signature has 65 bytes",
    )?;

    for attestation in all {
        if !record_vote(context, bridge, &attestation) {
            continue;
        }

        // Keep the votes that carry signatures, because the relays need them.
        if attestation.signature().is_none() {
            context.delete(&COMMITTEE_VOTES, &attestation.matter());
        }

        match attestation {
            Attestation::Approve { .. } | Attestation::Endorse { .. } => {}
            Attestation::Minted { transfer } => {
                transfers::close_transfer(context, bridge, transfer, Progress::Minted)?
            }
            Attestation::Expired { transfer, .. } => {
                transfers::close_transfer(context, bridge, transfer, Progress::Refunded)?
            }
            Attestation::Burnt { number, to, units } => {
                transfers::confirm_burn(
                    context,
                    bridge,
                    number,
                    Burn {
                        to,
                        units,
                        released: 0,
                    },
                );
            }
            Attestation::Installed { .. } => {
                bridge.mandate = bridge.next.take();
                context.delete(&COMMITTEE_VOTES, &Matter::Handover);
                context.delete(&COMMITTEE_VOTES, &Matter::Resumption);
            }
            Attestation::Resume { .. } => bridge.paused_by = None,
        }
    }
    Ok(())
}

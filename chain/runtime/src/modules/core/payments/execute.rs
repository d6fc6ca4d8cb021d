//! Executes the actions of the payments module.

use wmall_ledger::HoldTerms;

use super::action::{Act, Event, NAME, content_hash};
use super::error::Error;
use super::parameters::MAX_HOLD_DAYS;
use super::state::{
    HOLD_COMMITTEES, INVALID_REFERENCE_MESSAGE, MAX_REFERENCE, REFERENCES, Referenced,
};
use crate::equity::{Error as EquityError, has_commitment_lapsed, record_commitment};
use crate::issuers::check_issuer;
use crate::members::is_suspended;
use crate::modules::prelude::*;
use crate::settlement::{Escrow, begin_escrow, end_escrow, move_deposit_cover};

/// Executes an action, and returns the id of the hold that it places.
pub(super) fn execute_payment_action(
    act: &Act,
    context: &mut Context<'_, '_>,
) -> Outcome<Option<u64>> {
    let sender = context.sender;
    match *act {
        Act::Transfer { units: 0, .. }
        | Act::Issue { units: 0, .. }
        | Act::Hold { units: 0, .. }
        | Act::Capture { units: 0, .. } => {
            return Err(context
                .reject(Code::OutOfBounds, "the amount must be at least 1 unit")
                .into());
        }
        Act::Transfer {
            asset, to, units, ..
        } => {
            context.transfer((&sender, &to), asset, units)?;
            move_deposit_cover(context, asset, sender, Some(to), units)?;
        }
        Act::Issue {
            asset, to, units, ..
        } => {
            check_issuer(asset, context)?;
            context.issue(&to, asset, units)?;
        }
        Act::Hold {
            asset,
            to,
            units,
            duration_ms,
            ..
        } => {
            let days = context.parameter(&MAX_HOLD_DAYS);
            if !(1..=days.saturating_mul(DAY_MS)).contains(&duration_ms) {
                let reason = format!("a hold must last between 1 ms and {days} days");
                return Err(context.reject(Code::OutOfBounds, reason).into());
            }

            let until_ms = context.time.plus(duration_ms).0;
            begin_escrow(context, asset, Escrow { units, until_ms })?;
            let hold = context.place_hold(HoldTerms {
                payer: sender,
                payee: to,
                asset,
                units,
                until_ms,
            })?;
            record_commitment(context, &HOLD_COMMITTEES, &hold, until_ms)?;
            return Ok(Some(hold));
        }
        Act::Capture { hold, .. } if has_hold_lapsed(context, hold)? => {
            return Err(EquityError::TermEnded.into());
        }
        // Anyone may return the funds of a hold that can no longer be captured.
        Act::Void { hold } if has_hold_lapsed(context, hold)? => void_hold(context, hold)?,
        // Normally only the payee may cancel a hold. The payer may too if it is a suspended member,
        // so that it can recover funds that a thief reserved with its key. The stolen key is locked
        // out, so only a replacement key from the council can send this action.
        Act::Void { hold }
            if is_suspended(context, &sender) && context.hold(hold)?.payer == sender =>
        {
            void_hold(context, hold)?
        }
        Act::Capture { hold, .. }
            if context.is_rule_active(Rule::Suspensions)
                && is_suspended(context, &context.hold(hold)?.payer) =>
        {
            return Err(Fault::Suspended.into());
        }
        Act::Capture { hold, .. } | Act::Void { hold } if context.hold(hold)?.payee != sender => {
            return Err(Error::NotPayee.into());
        }
        Act::Capture { hold, units } if !context.is_rule_active(Rule::Cover) => {
            context.capture(hold, units)?
        }
        Act::Capture { hold, units } => {
            let HoldTerms {
                payer,
                asset,
                units: held,
                until_ms,
                ..
            } = context.hold(hold)?;
            context.capture(hold, units)?;
            end_escrow(
                context,
                asset,
                payer,
                Escrow {
                    units: held,
                    until_ms,
                },
            )?;
            move_deposit_cover(context, asset, payer, Some(sender), units)?;
        }
        Act::Void { hold } => void_hold(context, hold)?,
    }

    Ok(None)
}

/// Whether an earlier committee of the foundation has placed a hold.
fn has_hold_lapsed(context: &Context<'_, '_>, hold: u64) -> Outcome<bool> {
    if !context.is_rule_active(Rule::TermEndsPayments) {
        return Ok(false);
    }

    let payer = context.hold(hold)?.payer;
    Ok(has_commitment_lapsed(
        context,
        &payer,
        &HOLD_COMMITTEES,
        &hold,
    )?)
}

fn void_hold(context: &mut Context<'_, '_>, hold: u64) -> Outcome {
    if context.is_rule_active(Rule::Cover) {
        let HoldTerms {
            payer,
            asset,
            units,
            until_ms,
            ..
        } = context.hold(hold)?;
        end_escrow(context, asset, payer, Escrow { units, until_ms })?;
    }
    Ok(context.void(hold)?)
}

/// Makes an action idempotent, using `key`, a reference and its owner, as the idempotency key.
///
/// If the reference is new, runs `first_use`, and stores the reference with `content`, the action's
/// hash. Otherwise the same hash means a retry, which only emits `Repeated`, and a different hash
/// is an error.
pub(super) fn run_and_record_reference(
    context: &mut Context<'_, '_>,
    key: (AccountId, String),
    content: [u8; 32],
    first_use: impl FnOnce(&mut Context<'_, '_>) -> Outcome<Option<u64>>,
) -> Outcome {
    match context.get(&REFERENCES, &key) {
        Some(first) if first.content == content => {
            emit_event(context, NAME, &Event::Repeated(first))
        }
        Some(_) => return Err(Error::ReferenceUsed.into()),
        None => {
            let hold = first_use(context)?;
            let first = Referenced {
                content,
                transaction: context.id,
                height: context.sequence.0,
                hold,
            };
            context.put(&REFERENCES, &key, &first);
        }
    }
    Ok(())
}

/// Runs another module's `action`, unless the sender has already used the idempotency key
/// `reference`. A retry has no effect, and fails if its `content` differs from the first attempt.
/// If `reference` is empty, the action always runs.
pub(crate) fn run_once_per_reference(
    context: &mut Context<'_, '_>,
    reference: &str,
    content: &Body,
    action: impl FnOnce(&mut Context<'_, '_>) -> Outcome,
) -> Outcome {
    run_once_per_key(context, context.sender, reference, content, action)
}

/// Like [`run_once_per_reference`]. From protocol 6 on, the reference also counts once for `sale`,
/// whichever key sends it. An owner can therefore repeat a refund that the staff may have sent.
pub(crate) fn run_refund_once(
    context: &mut Context<'_, '_>,
    sale: &impl Encode,
    reference: &str,
    content: &Body,
    refund: impl FnOnce(&mut Context<'_, '_>) -> Outcome,
) -> Outcome {
    run_once_per_reference(context, reference, content, |context| {
        if !context.is_rule_active(Rule::StaffRefunds) {
            return refund(context);
        }

        let owner = AccountId(blake3::derive_key("wmall 2026 refund v1", &encode(sale)));
        run_once_per_key(context, owner, reference, content, refund)
    })
}

fn run_once_per_key(
    context: &mut Context<'_, '_>,
    owner: AccountId,
    reference: &str,
    content: &Body,
    action: impl FnOnce(&mut Context<'_, '_>) -> Outcome,
) -> Outcome {
    if reference.is_empty() {
        return action(context);
    }

    require(
        context,
        is_valid_text(reference, MAX_REFERENCE),
        INVALID_REFERENCE_MESSAGE,
    )?;
    let key = (owner, reference.into());
    let is_new = context.get(&REFERENCES, &key).is_none();
    call_module(context, PAYMENTS_MODULE, &(key, content_hash(content)))?;
    if is_new { action(context) } else { Ok(()) }
}

//! Locks, refunds and releases WMALL.

use super::address::EvmAddress;
use super::error::Error;
use super::state::{
    BRIDGE, BURNS, BURNS_AWAITING_RELEASE, Bridge, Burn, COMMITTEE_VOTES, LOCKED_WMALL_ACCOUNT,
    Matter, OPEN_TRANSFERS, Outbound, Progress, TRANSFERS,
};
use crate::members;
use crate::modules::prelude::*;
use crate::wmall::{describe_wmall_amount, listed_wmall};

/// Maximum number of burns that one step releases.
const MAX_BURNS_RELEASED_PER_STEP: usize = 64;

/// Loads the bridge, and resets its daily totals if a new UTC day has begun.
fn load_bridge(context: &Context<'_, '_>) -> Outcome<Bridge> {
    let bridge = context.get(&BRIDGE, &()).ok_or(Error::NoBridge)?;
    let day = context.time.0 / DAY_MS;
    Ok(if bridge.day == day {
        bridge
    } else {
        Bridge {
            day,
            sent_today: 0,
            released_today: 0,
            ..bridge
        }
    })
}

/// Applies a change to the bridge's state, and then pays out WMALL for waiting token burns as far
/// as the limits allow.
pub(super) fn update_bridge(
    context: &mut Context<'_, '_>,
    change: impl FnOnce(&mut Context<'_, '_>, &mut Bridge) -> Outcome,
) -> Outcome {
    let mut bridge = load_bridge(context)?;
    change(context, &mut bridge)?;
    release_wmall_for_burns(context, &mut bridge)?;
    context.put(&BRIDGE, &(), &bridge);
    Ok(())
}

pub(super) fn start_transfer_to_evm(
    context: &mut Context<'_, '_>,
    to: EvmAddress,
    units: u64,
    timeout_s: u32,
) -> Outcome {
    let mut bridge = load_bridge(context)?;
    ensure(bridge.mandate.is_some(), Error::NoBridge)?;
    let mandate = bridge.open_mandate().ok_or(Error::Paused)?;
    let left = mandate.daily_limit.saturating_sub(bridge.sent_today);
    if !(mandate.minimum..=left).contains(&units) {
        return Err(Error::OutsideLimits {
            minimum: describe_wmall_amount(&mandate.minimum),
            left: describe_wmall_amount(&left),
        }
        .into());
    }

    let is_account = ![EvmAddress::default(), bridge.token.address].contains(&to);
    require(
        context,
        is_account,
        "the recipient is the zero address, or the token itself",
    )?;
    require(
        context,
        (60..=7 * SECONDS_PER_DAY).contains(&timeout_s.into()),
        "a transfer's timeout is 1 minute to 7 days",
    )?;

    let sender = context.sender;
    let locked = context.pot(LOCKED_WMALL_ACCOUNT);
    transfer_if_nonzero(context, &sender, &locked, listed_wmall(context)?, units)?;

    let transfer = Outbound {
        id: context.id,
        number: bridge.transfers,
        to,
        units,
        sent_ms: context.time.0,
        deadline_s: add_checked(context.time.0 / 1000, timeout_s.into())?,
        progress: Progress::Open,
    };
    context.put(&TRANSFERS, &transfer.id, &transfer);
    context.put(
        &OPEN_TRANSFERS,
        &Position(transfer.number.into()),
        &(transfer.id, sender),
    );

    bridge.transfers = add_checked(bridge.transfers, 1)?;
    bridge.pending = add_checked(bridge.pending, units)?;
    bridge.sent_today = add_checked(bridge.sent_today, units)?;
    context.put(&BRIDGE, &(), &bridge);
    Ok(())
}

pub(super) fn close_transfer(
    context: &mut Context<'_, '_>,
    bridge: &mut Bridge,
    id: TransactionId,
    progress: Progress,
) -> Outcome {
    let transfer = context.get(&TRANSFERS, &id).ok_or(Code::Malformed)?;
    let at = Position(transfer.number.into());
    let (_, sender) = context.get(&OPEN_TRANSFERS, &at).ok_or(Code::Malformed)?;

    context.delete(&OPEN_TRANSFERS, &at);
    context.delete(&COMMITTEE_VOTES, &Matter::Approval(id));
    context.put(
        &TRANSFERS,
        &id,
        &Outbound {
            progress,
            ..transfer
        },
    );
    bridge.pending = bridge.pending.saturating_sub(transfer.units);
    if progress == Progress::Minted {
        bridge.minted = add_checked(bridge.minted, transfer.units)?;
        return Ok(());
    }

    // A refunded transfer no longer counts towards the daily limit. Otherwise a holder with little
    // WMALL could use up the limit by repeatedly sending transfers that expire.
    if transfer.sent_ms / DAY_MS == bridge.day {
        bridge.sent_today = bridge.sent_today.saturating_sub(transfer.units);
    }
    let locked = context.pot(LOCKED_WMALL_ACCOUNT);
    transfer_if_nonzero(
        context,
        &locked,
        &sender,
        listed_wmall(context)?,
        transfer.units,
    )
}

pub(super) fn donate_wmall_to_back_tokens(
    context: &mut Context<'_, '_>,
    bridge: &mut Bridge,
    units: u64,
) -> Outcome {
    ensure(bridge.mandate.is_some(), Error::NoBridge)?;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;

    bridge.minted = add_checked(bridge.minted, units)?;
    let sender = context.sender;
    let locked = context.pot(LOCKED_WMALL_ACCOUNT);
    transfer_if_nonzero(context, &sender, &locked, listed_wmall(context)?, units)
}

/// Records a token burn that the committee has confirmed, and queues its WMALL for release. If the
/// recipient is not a valid account id, the WMALL stays locked.
pub(super) fn confirm_burn(
    context: &mut Context<'_, '_>,
    bridge: &mut Bridge,
    number: u64,
    burn: Burn,
) {
    context.put(&BURNS, &number, &burn);
    if context.check_account(&burn.to).is_ok() {
        context.put(&BURNS_AWAITING_RELEASE, &Position(number.into()), &{
            context.time.0
        });
    }

    while context.get(&BURNS, &bridge.next_burn).is_some() {
        bridge.next_burn = bridge.next_burn.saturating_add(1);
    }
}

/// Releases WMALL to the recipients of confirmed burns, in order and up to the daily limit. The
/// WMALL locked by open transfers is never used, because those transfers may still be refunded.
fn release_wmall_for_burns(context: &mut Context<'_, '_>, bridge: &mut Bridge) -> Outcome {
    let Some(limit) = bridge.open_mandate().map(|mandate| mandate.daily_limit) else {
        return Ok(());
    };

    let waiting = context.scan(
        &BURNS_AWAITING_RELEASE,
        0..=u64::MAX.into(),
        MAX_BURNS_RELEASED_PER_STEP,
    );
    let mut retry_at_ms = (waiting.len() == MAX_BURNS_RELEASED_PER_STEP).then_some(context.time.0);
    for (at, _) in waiting {
        let number = at.0 as u64;
        let mut burn = context.get(&BURNS, &number).ok_or(Code::Malformed)?;
        let room = limit
            .saturating_sub(bridge.released_today)
            .min(bridge.minted.saturating_sub(bridge.released));
        if let units @ 1.. = burn.units.saturating_sub(burn.released).min(room) {
            let locked = context.pot(LOCKED_WMALL_ACCOUNT);
            transfer_if_nonzero(context, &locked, &burn.to, listed_wmall(context)?, units)?;
            members::refill_allowance(context, burn.to)?;
            for total in [
                &mut burn.released,
                &mut bridge.released,
                &mut bridge.released_today,
            ] {
                *total = add_checked(*total, units)?;
            }
            context.put(&BURNS, &number, &burn);
        }

        if burn.released < burn.units {
            retry_at_ms = Some(add_checked(bridge.day, 1)?.saturating_mul(DAY_MS));
            break;
        }
        context.delete(&BURNS_AWAITING_RELEASE, &at);
    }

    if let Some(at) = retry_at_ms.map(Time) {
        context.cancel_named(Priority::System, at, &());
        context.schedule_named(Priority::System, at, &(), Vec::new());
    }
    Ok(())
}

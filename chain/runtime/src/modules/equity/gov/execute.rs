//! Executes the actions of the gov module.

use super::candidates::{self, Candidate};
use super::error::Error;
use super::{elections, locks};
use crate::modules::prelude::*;
use crate::wmall::{HANDED_OVER, has_council_handed_over, listed_wmall};

pub(super) fn hand_over_council_powers(context: &mut Context<'_, '_>) -> Outcome {
    listed_wmall(context)?;
    let has_powers = !has_council_handed_over(context);
    require(
        context,
        has_powers,
        "the council has already handed over its powers",
    )?;

    let now_ms = context.time.0;
    context.put(&HANDED_OVER, &(), &now_ms);
    elections::open_election(context);
    Ok(())
}

pub(super) fn change_locked_amount(context: &mut Context<'_, '_>, units: u64) -> Outcome {
    let would_unlock_stake =
        |candidate: &Candidate| candidate.member == context.sender && units < candidate.stake;
    if candidates::load_candidates(context)
        .iter()
        .any(would_unlock_stake)
    {
        Err(Error::StakeLocked.into())
    } else {
        locks::set_locked_wmall(context, units)
    }
}

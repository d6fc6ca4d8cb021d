//! Unclaimed rewards.

use super::Rewards;
use super::{Act, EARNINGS, PERIODS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{REWARDS, VALIDATORS};

impl Positions for Rewards {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::booked(VALIDATORS, "the validator rewards"),
        ModuleAccount::booked(REWARDS, "the rewards"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        let state = listing.state;
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };

        for account in listing.accounts() {
            let Some(earnings) = state.get(&EARNINGS, &account)? else {
                continue;
            };
            let units = earnings
                .settled(state.get(&PERIODS, &Position(earnings.period.into()))?)
                .claimable;

            let position =
                OpenPosition::new(message!("Rewards"), point, units).closed_by(Act::Claim.body());
            listing.add(account, pot(REWARDS_MODULE, REWARDS), position);
        }
        Ok(())
    }
}

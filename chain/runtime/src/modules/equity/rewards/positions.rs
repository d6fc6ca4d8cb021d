//! Unclaimed rewards.

use super::Rewards;
use super::{Act, EARNINGS, PERIODS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{REWARDS_ACCOUNT, VALIDATORS_ACCOUNT};

impl Positions for Rewards {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::for_recorded_payments(VALIDATORS_ACCOUNT, "the validator rewards"),
        ModuleAccount::for_recorded_payments(REWARDS_ACCOUNT, "the rewards"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };

        for account in listing.accounts() {
            let Some(earnings) = state.get(&EARNINGS, &account)? else {
                continue;
            };
            let units = earnings
                .with_period_reward(state.get(&PERIODS, &Position(earnings.period.into()))?)
                .claimable;

            let position = OpenPosition::new(message!("Rewards"), point, units)
                .with_closing_action(Act::Claim.body());
            listing.add(account, pot(REWARDS_MODULE, REWARDS_ACCOUNT), position);
        }
        Ok(())
    }
}

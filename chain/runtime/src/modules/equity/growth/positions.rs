//! Lists what accounts can withdraw from the growth module: unclaimed rewards, and the WMALL that a
//! pool's funder has paid in beyond the campaign's remaining budget.

use super::Growth;
use super::execute::GROWTH_REWARDS_ACCOUNT;
use super::state::POOL_FUNDS;
use super::statements::ACCOUNT_BOOKS;
use super::{Act, Pool};
use crate::equity::GRANTS;
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::wmall::WMALL;

impl Positions for Growth {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        GROWTH_REWARDS_ACCOUNT,
        "the growth rewards",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;
        let Some(wmall) = state.get(&WMALL, &())? else {
            return Ok(());
        };
        let rewards = pot(GROWTH_MODULE, GROWTH_REWARDS_ACCOUNT);

        for account in listing.accounts() {
            let units = state
                .get(&ACCOUNT_BOOKS, &account)?
                .map_or(0, |books| books.claimable);
            let position = OpenPosition::new(message!("Rewards"), wmall, units)
                .with_closing_action(Act::Claim.body());
            listing.add(account, rewards, position);
        }

        let grants = state.get(&GRANTS, &())?.unwrap_or_default();
        for pool in [Pool::Community, Pool::Marketing] {
            let grant = grants
                .iter()
                .find(|grant| grant.allocation == pool.wmall_allocation());
            let Some((grant, fund)) = grant.zip(state.get(&POOL_FUNDS, &pool)?) else {
                continue;
            };

            let description = message!(
                "Excess of the {pool} rewards",
                pool = Part::from_variant_name(pool)
            );
            let units = fund.balance.saturating_sub(fund.available());
            listing.add(
                grant.beneficiary,
                rewards,
                OpenPosition::new(description, wmall, units)
                    .with_closing_action(Act::Reclaim { pool }.body()),
            );
        }
        Ok(())
    }
}

//! Lists what accounts can withdraw from the growth module: unclaimed rewards, and the WMALL that a
//! pool's funder has paid in beyond the campaign's remaining budget.

use super::Growth;
use super::execute::POT;
use super::state::FUNDS;
use super::statements::BOOKS;
use super::{Act, Pool};
use crate::equity::GRANTS;
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::wmall::WMALL;

impl Positions for Growth {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::booked(POT, "the growth rewards")];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        let state = listing.state;
        let Some(wmall) = state.get(&WMALL, &())? else {
            return Ok(());
        };
        let rewards = pot(GROWTH_MODULE, POT);

        for account in listing.accounts() {
            let units = state
                .get(&BOOKS, &account)?
                .map_or(0, |books| books.claimable);
            let position =
                OpenPosition::new(message!("Rewards"), wmall, units).closed_by(Act::Claim.body());
            listing.add(account, rewards, position);
        }

        let grants = state.get(&GRANTS, &())?.unwrap_or_default();
        for pool in [Pool::Community, Pool::Marketing] {
            let grant = grants
                .iter()
                .find(|grant| grant.allocation == pool.allocation());
            let Some((grant, fund)) = grant.zip(state.get(&FUNDS, &pool)?) else {
                continue;
            };

            let description = message!("Excess of the {pool} rewards", pool = Part::term(pool));
            let units = fund.balance.saturating_sub(fund.available());
            listing.add(
                grant.beneficiary,
                rewards,
                OpenPosition::new(description, wmall, units)
                    .closed_by(Act::Reclaim { pool }.body()),
            );
        }
        Ok(())
    }
}

//! Unreleased allocations, and unclaimed dividends.

use super::Equity;
use super::{Act, GRANTS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{DIVIDENDS, INCOME, TREASURY, UNRELEASED, WMALL};

impl Positions for Equity {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::booked(UNRELEASED, "the unreleased WMALL"),
        ModuleAccount::booked(INCOME, "the network's income"),
        ModuleAccount::booked(DIVIDENDS, "the dividends"),
        ModuleAccount::open(TREASURY, "the treasury"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        let state = listing.state;
        let Some(wmall) = state.get(&WMALL, &())? else {
            return Ok(());
        };

        for grant in state.get(&GRANTS, &())?.unwrap_or_default() {
            let description = message!(
                "Unreleased part of the allocation {allocation}",
                allocation = Part::term(grant.allocation)
            );
            let units = grant.allocation.total().saturating_sub(grant.released);
            listing.add(
                grant.beneficiary,
                pot(EQUITY_MODULE, UNRELEASED),
                OpenPosition::new(description, wmall, units),
            );
        }

        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };
        for holder in listing.accounts() {
            let units = state.accrued(&holder, Time(listing.now_ms))?;
            let position =
                OpenPosition::new(message!("Dividends"), point, units).closed_by(Act::Claim.body());
            listing.add(holder, pot(EQUITY_MODULE, DIVIDENDS), position);
        }
        Ok(())
    }
}

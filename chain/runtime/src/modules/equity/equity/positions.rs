//! Unreleased allocations, and unclaimed dividends.

use super::EquityModule;
use super::{Act, GRANTS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{
    DIVIDENDS_ACCOUNT, INCOME_ACCOUNT, TREASURY_ACCOUNT, UNRELEASED_ACCOUNT, WMALL,
};

impl Positions for EquityModule {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::for_recorded_payments(UNRELEASED_ACCOUNT, "the unreleased WMALL"),
        ModuleAccount::for_recorded_payments(INCOME_ACCOUNT, "the network's income"),
        ModuleAccount::for_recorded_payments(DIVIDENDS_ACCOUNT, "the dividends"),
        ModuleAccount::for_any_payment(TREASURY_ACCOUNT, "the treasury"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;
        let Some(wmall) = state.get(&WMALL, &())? else {
            return Ok(());
        };

        for grant in state.get(&GRANTS, &())?.unwrap_or_default() {
            let description = message!(
                "Unreleased part of the allocation {allocation}",
                allocation = Part::from_variant_name(grant.allocation)
            );
            let units = grant.allocation.total().saturating_sub(grant.released);
            listing.add(
                grant.beneficiary,
                pot(EQUITY_MODULE, UNRELEASED_ACCOUNT),
                OpenPosition::new(description, wmall, units),
            );
        }

        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };
        for holder in listing.accounts() {
            let units = state.accrued(&holder, Time(listing.now_ms))?;
            let position = OpenPosition::new(message!("Dividends"), point, units)
                .with_closing_action(Act::Claim.body());
            listing.add(holder, pot(EQUITY_MODULE, DIVIDENDS_ACCOUNT), position);
        }
        Ok(())
    }
}

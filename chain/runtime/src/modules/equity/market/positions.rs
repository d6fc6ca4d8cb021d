//! The funds of open orders.

use super::Market;
use super::{Act, ORDERS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::wmall::{BUYBACK_ACCOUNT, CLEARING_ACCOUNT};
use wmall_ledger::{HOLDS, held};

impl Positions for Market {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::for_recorded_payments(CLEARING_ACCOUNT, "the market"),
        ModuleAccount::for_recorded_payments(BUYBACK_ACCOUNT, "the buyback"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        for (_, order) in listing.scan_all(&ORDERS)? {
            // The ledger returns an expired hold just before its order is removed.
            let Some(hold) = listing.state.get(&HOLDS, &Position(order.id.into()))? else {
                continue;
            };

            let description = message!("Market order {order}", order = order.id);
            let position = OpenPosition::new(description, hold.terms.asset, hold.terms.units)
                .mark_as_outgoing()
                .with_closing_action(Act::Cancel { order: order.id }.body())
                .with_due_time(order.until_ms);
            listing.add(order.owner, held(), position);
        }
        Ok(())
    }
}

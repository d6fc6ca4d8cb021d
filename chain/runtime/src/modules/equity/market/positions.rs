//! The funds of open orders.

use super::Market;
use super::{Act, ORDERS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::wmall::{BUYBACK, CLEARING};
use wmall_ledger::{HOLDS, held};

impl Positions for Market {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::booked(CLEARING, "the market"),
        ModuleAccount::booked(BUYBACK, "the buyback"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        for (_, order) in listing.scan_all(&ORDERS)? {
            // The ledger returns an expired hold just before its order is removed.
            let Some(hold) = listing.state.get(&HOLDS, &Position(order.id.into()))? else {
                continue;
            };

            let description = message!("Market order {order}", order = order.id);
            let position = OpenPosition::new(description, hold.terms.asset, hold.terms.units)
                .outgoing()
                .closed_by(Act::Cancel { order: order.id }.body())
                .due(order.until_ms);
            listing.add(order.owner, held(), position);
        }
        Ok(())
    }
}

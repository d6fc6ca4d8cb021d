//! Scheduled transfers, which belong to their senders until they are due.

use super::Assets;
use super::{Act, SCHEDULED, scheduled_account};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Assets {
    const ACCOUNTS: &[ModuleAccount] =
        &[ModuleAccount::booked(SCHEDULED, "the scheduled transfers")];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        for (timer, (asset, to, units)) in
            listing.scheduled::<<Self as Module>::Due>(ASSETS_MODULE)?
        {
            let description = message!("Transfer {id} to {to}", id = timer.by.0, to);
            let cancel = Act::Cancel {
                transaction: timer.by,
                at_ms: timer.at.0,
            };

            let position = OpenPosition::new(description, asset, units)
                .outgoing()
                .closed_by(cancel.body())
                .due(timer.at.0);
            listing.add(timer.sender, scheduled_account(), position);
        }
        Ok(())
    }
}

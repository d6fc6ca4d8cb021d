//! Scheduled transfers, which belong to their senders until they are due.

use super::AssetsModule;
use super::{Act, SCHEDULED_TRANSFERS_ACCOUNT, scheduled_transfers_account};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for AssetsModule {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        SCHEDULED_TRANSFERS_ACCOUNT,
        "the scheduled transfers",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        for (timer, (asset, to, units)) in
            listing.scheduled_actions_of::<<Self as Module>::Due>(ASSETS_MODULE)?
        {
            let description = message!("Transfer {id} to {to}", id = timer.by.0, to);
            let cancel = Act::Cancel {
                transaction: timer.by,
                at_ms: timer.at.0,
            };

            let position = OpenPosition::new(description, asset, units)
                .mark_as_outgoing()
                .with_closing_action(cancel.body())
                .with_due_time(timer.at.0);
            listing.add(timer.sender, scheduled_transfers_account(), position);
        }
        Ok(())
    }
}

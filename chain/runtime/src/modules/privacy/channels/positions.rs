//! Transfers to other chains that are not settled.

use super::Channels;
use super::state::LOCKED_FUNDS_ACCOUNT;
use super::{OUTBOX, PEERS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Channels {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        LOCKED_FUNDS_ACCOUNT,
        "the bridges",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        for (_, transfer) in listing.scan_all(&OUTBOX)? {
            let Some(peer) = listing.state.get(&PEERS, &transfer.peer)? else {
                continue;
            };

            let description = message!(
                "Transfer {id} to chain {peer}, until a relay settles it",
                id = transfer.id,
                peer = transfer.peer
            );
            let position =
                OpenPosition::new(description, peer.asset, transfer.units).mark_as_outgoing();
            listing.add_unaudited_position(transfer.from, position);
        }
        Ok(())
    }
}

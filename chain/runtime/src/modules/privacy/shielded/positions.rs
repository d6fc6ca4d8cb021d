//! Unspent notes. Only their owners know the amounts, and can build the action that unshields them.

use super::NOTES;
use super::Shielded;
use super::state::{POOL_ACCOUNT, note_position_range};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Shielded {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        POOL_ACCOUNT,
        "the hidden amounts",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        let Some(owner) = listing.owner() else {
            return Ok(());
        };

        for (_, note) in listing.scan(&NOTES, note_position_range(&owner, 0))? {
            let description = message!("Hidden note {note}", note = note.id);
            listing.add_unaudited(
                note.output.owner,
                OpenPosition::new(description, note.asset, 0),
            );
        }
        Ok(())
    }
}

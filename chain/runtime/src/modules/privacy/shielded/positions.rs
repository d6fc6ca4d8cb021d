//! Unspent notes. Only their owners know the amounts, and can build the action that unshields them.

use super::NOTES;
use super::Shielded;
use super::state::{POOL_ACCOUNT, note_key_range};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Shielded {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        POOL_ACCOUNT,
        "the hidden amounts",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let Some(owner) = listing.owner() else {
            return Ok(());
        };

        for (_, note) in listing.scan(&NOTES, note_key_range(&owner, 0))? {
            let description = message!("Hidden note {note}", note = note.id);
            listing.add_unaudited_position(
                note.output.owner,
                OpenPosition::new(description, note.asset, 0),
            );
        }
        Ok(())
    }
}

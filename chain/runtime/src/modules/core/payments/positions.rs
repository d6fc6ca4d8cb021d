//! Holds, which belong to their payers until they are captured.

use super::Act;
use super::PaymentsModule;
use super::state::HOLD_COMMITTEES;
use crate::equity::has_commitment_lapsed;
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use wmall_ledger::{HOLDS, held};

impl Positions for PaymentsModule {
    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let mut holds = listing.scan_all(&HOLDS)?;
        holds.retain(|(_, hold)| hold.module == PAYMENTS_MODULE);

        for (Position(id), wmall_ledger::Hold { terms, .. }) in holds {
            let hold = id as u64;
            let description = message!("Hold {hold} for {to}", hold, to = terms.payee);
            let void = Act::Void { hold }.body();
            let void =
                if has_commitment_lapsed(&listing.state, &terms.payer, &HOLD_COMMITTEES, &hold)? {
                    Some(void)
                } else {
                    listing.action_if_frozen(&terms.payer, void)
                };

            let position = OpenPosition::new(description, terms.asset, terms.units)
                .mark_as_outgoing()
                .with_closing_action(void)
                .with_due_time(terms.until_ms);
            listing.add(terms.payer, held(), position);
        }
        Ok(())
    }
}

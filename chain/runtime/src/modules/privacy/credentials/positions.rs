//! The budgets of purposes.

use super::Credentials;
use super::purposes::BUDGETS;
use super::{Act, PURPOSES, PurposeId};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Credentials {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::booked(BUDGETS, "the budgets of purposes")];

    fn list(listing: &mut PositionCollector<'_>) -> Read<()> {
        for (timer, id) in listing.scheduled::<PurposeId>(CREDENTIALS_MODULE)? {
            let purpose = listing.state.get(&PURPOSES, &id)?;
            let Some(allowance) = purpose.and_then(|purpose| purpose.terms.allowance) else {
                continue;
            };

            let description = message!("Budget of the purpose {name}", name = &id.name);
            let position = OpenPosition::new(description, allowance.asset, allowance.budget)
                .outgoing()
                .closed_by(Act::ReturnBudget { name: id.name }.body())
                .due(timer.at.0);
            listing.add(id.owner, pot(CREDENTIALS_MODULE, BUDGETS), position);
        }
        Ok(())
    }
}

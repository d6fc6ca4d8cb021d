//! Lists the unspent budgets that the owners of credential purposes have set aside for paying newly
//! enrolled pseudonyms.

use super::Credentials;
use super::purposes::BUDGETS_ACCOUNT;
use super::{Act, PURPOSES, PurposeId};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Credentials {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        BUDGETS_ACCOUNT,
        "the budgets of purposes",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        for (timer, id) in listing.scheduled_actions_of::<PurposeId>(CREDENTIALS_MODULE)? {
            let purpose = listing.state.get(&PURPOSES, &id)?;
            let Some(allowance) = purpose.and_then(|purpose| purpose.terms.allowance) else {
                continue;
            };

            let description = message!("Budget of the purpose {name}", name = &id.name);
            let position = OpenPosition::new(description, allowance.asset, allowance.budget)
                .mark_as_outgoing()
                .with_closing_action(Act::ReturnBudget { name: id.name }.body())
                .with_due_time(timer.at.0);
            listing.add(id.owner, pot(CREDENTIALS_MODULE, BUDGETS_ACCOUNT), position);
        }
        Ok(())
    }
}

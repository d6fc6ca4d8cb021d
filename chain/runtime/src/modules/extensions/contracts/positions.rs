//! The payments that a contract still has, and that its owner can return.

use super::Contracts;
use super::payments::{PAYMENT_TOTALS, PAYMENTS, refundable_amount};
use super::{Act, CONTRACTS, Funds, account_of};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Contracts {
    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        // A contract may have spent any part of a payment, so the audit skips these positions.
        let Some(owner) = listing.owner() else {
            return Ok(());
        };
        let state = listing.state;

        let mut contracts = listing.scan_all(&CONTRACTS)?;
        contracts.retain(|(_, contract)| contract.owner == owner);
        for (_, contract) in contracts {
            let id = contract.id;

            for (_, (to, Funds { asset, units })) in
                listing.scan(&PAYMENTS, key_range_of_group(id, 0))?
            {
                let balance = balance(state, &account_of(id), asset)? as u64;
                let total = state.get(&PAYMENT_TOTALS, &(id, asset))?.unwrap_or(0);
                let units = refundable_amount(units, balance, total);

                let action = match contract.is_enabled {
                    true => Act::Stop { contract: id },
                    false => Act::Return {
                        contract: id,
                        to,
                        funds: Funds { asset, units },
                    },
                };
                let description = message!(
                    "Payment of {payer} in contract {contract}",
                    payer = to,
                    contract = id
                );
                listing.add(
                    owner,
                    account_of(id),
                    OpenPosition::new(description, asset, units).with_closing_action(action.body()),
                );
            }
        }
        Ok(())
    }
}

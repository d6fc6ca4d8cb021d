//! Lists a customer's points that are not in its wallet yet: pending awards, and the balances of
//! its linked member numbers.

use super::Points;
use super::state::CUSTODY_ACCOUNT;
use super::{Act, CARDS, Customer, MERCHANTS, PENDING_UNITS, members_account, query};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;

impl Positions for Points {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        CUSTODY_ACCOUNT,
        "the member numbers",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        // List nothing in an audit of all owners. Most loyalty member numbers are linked to no
        // account, so `broken_invariant` checks their balances instead.
        let Some(owner) = listing.owner() else {
            return Ok(());
        };
        let state = listing.state;

        for (Position(id), merchant) in listing.scan_all(&MERCHANTS)? {
            let asset = AssetId(id as u32);
            if let Some(units) =
                state.get(&PENDING_UNITS, &Customer::Account(owner).position(asset))?
            {
                let description = message!("Pending awards of {merchant}", merchant);
                listing.add_unaudited_position(owner, OpenPosition::new(description, asset, units));
            }

            if let Some(member) = query::member_id_linked_to_wallet(state, &merchant, owner)? {
                let card = state
                    .get(&CARDS, &Customer::Member(member).position(asset))?
                    .unwrap_or_default();
                let description = message!("Linked member number of {merchant}", merchant);
                let position = OpenPosition::new(description, asset, card.balance)
                    .with_closing_action(Act::AcceptLink { merchant }.body());
                listing.add(owner, members_account(), position);
            }
        }
        Ok(())
    }
}

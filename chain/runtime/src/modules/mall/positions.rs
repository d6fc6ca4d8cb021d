//! Payments in escrow, the shops' stakes, and bids for advertising.

use super::Mall;
use super::ads::AD_AUCTIONS;
use super::order::{MAX_NUMBER, OPEN, PURCHASES, of_buyer};
use super::{Act, ORDERS, OrderState, SHOPS, Step};
use crate::framework::positions::Listing;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::wmall::{BIDS, ESCROW, STAKES, WMALL};

impl Positions for Mall {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::booked(ESCROW, "the escrow of orders"),
        ModuleAccount::booked(STAKES, "the shops' stakes"),
        ModuleAccount::booked(BIDS, "the bids for advertising"),
    ];

    fn list(listing: &mut Listing<'_>) -> Read<()> {
        let state = listing.state;
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };

        list_orders(listing, point)?;
        for merchant in listing.accounts() {
            let stake = state.get(&SHOPS, &merchant)?.map_or(0, |shop| shop.stake);
            let position = OpenPosition::new(message!("Stake of the shop"), point, stake)
                .closed_by(Act::Unstake.body());
            listing.add(merchant, pot(MALL_MODULE, STAKES), position);
        }

        state
            .get(&WMALL, &())?
            .map_or(Ok(()), |wmall| list_bids(listing, wmall))
    }
}

fn list_orders(listing: &mut Listing<'_>, point: AssetId) -> Read<()> {
    let ids = match listing.owner() {
        Some(buyer) => listing.scan(
            &PURCHASES,
            of_buyer(&buyer, MAX_NUMBER).0..=of_buyer(&buyer, 0).0,
        )?,
        None => listing.scan_all(&OPEN)?,
    };

    for (_, id) in ids {
        let order = listing.state.get(&ORDERS, &Position(id.into()))?;
        let Some(order) = order.filter(|order| order.deadline_ms.is_some()) else {
            continue;
        };

        let cancel = Act::Update {
            order: id,
            step: Step::Cancel,
        }
        .body();
        let action = match order.state {
            OrderState::Placed => Some(cancel),
            OrderState::Accepted => listing.if_frozen(&order.buyer, cancel),
            _ => None,
        };
        let description = message!(
            "Order {order} at {merchant}",
            order = id,
            merchant = order.merchant
        );
        let position = OpenPosition::new(description, point, order.kept())
            .outgoing()
            .closed_by(action)
            .due(order.deadline_ms);
        listing.add(order.buyer, pot(MALL_MODULE, ESCROW), position);
    }
    Ok(())
}

fn list_bids(listing: &mut Listing<'_>, wmall: AssetId) -> Read<()> {
    for (_, auction) in listing.scan_all(&AD_AUCTIONS)? {
        let due_ms = if auction.is_decided {
            auction.until_ms
        } else {
            auction.from_ms
        };
        for bid in &auction.bids {
            let description = message!("Bid to advertise product {product}", product = bid.product);
            let position = OpenPosition::new(description, wmall, auction.held(bid)).due(due_ms);
            listing.add(bid.payer, pot(MALL_MODULE, BIDS), position);
        }
    }
    Ok(())
}

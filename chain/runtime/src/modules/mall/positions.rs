//! Payments in escrow, the shops' stakes, and bids for advertising.

use super::Mall;
use super::ads::AD_AUCTIONS;
use super::order::{MAX_INDEX_KEY_FIELD, OPEN_ORDERS, ORDERS_BY_BUYER, buyer_order_index_key};
use super::{Act, ORDERS, OrderState, SHOPS, Step};
use crate::framework::positions::PositionCollector;
use crate::members::MEMBERS;
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::settlement::is_deposit_sufficient;
use crate::wmall::{BIDS_ACCOUNT, ESCROW_ACCOUNT, STAKES_ACCOUNT, WMALL};

impl Positions for Mall {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::for_recorded_payments(ESCROW_ACCOUNT, "the escrow of orders"),
        ModuleAccount::for_recorded_payments(STAKES_ACCOUNT, "the shops' stakes"),
        ModuleAccount::for_recorded_payments(BIDS_ACCOUNT, "the bids for advertising"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };

        list_orders(listing, point)?;
        for merchant in listing.accounts() {
            list_shop_stake_and_orders(listing, merchant, point)?;
        }

        state
            .get(&WMALL, &())?
            .map_or(Ok(()), |wmall| list_bids(listing, wmall))
    }
}

/// Lists a shop's stake, and the open orders that it secures.
fn list_shop_stake_and_orders(
    listing: &mut PositionCollector<'_>,
    merchant: AccountId,
    point: AssetId,
) -> StateReadResult<()> {
    let state = listing.state;
    let Some((shop, member)) = state
        .get(&SHOPS, &merchant)?
        .zip(state.get(&MEMBERS, &merchant)?)
    else {
        return Ok(());
    };

    // An audit of all owners already counts each order's payment for its buyer, so list a shop's
    // orders only when one owner is queried.
    let open = match listing.owner() {
        Some(_) => listing.scan(&OPEN_ORDERS, key_range_of_group(member.id, 0))?,
        None => Vec::new(),
    };

    let can_unstake = listing.owner().is_some()
        && open.is_empty()
        && is_deposit_sufficient(&state, &member, listing.now_ms)?;
    let stake = OpenPosition::new(message!("Stake of the shop"), point, shop.stake)
        .with_closing_action(can_unstake.then(|| Act::Unstake.body()));
    listing.add(merchant, pot(MALL_MODULE, STAKES_ACCOUNT), stake);

    for (_, id) in open {
        let Some(order) = state.get(&ORDERS, &Position(id.into()))? else {
            continue;
        };

        let description = message!("Order {order} of {buyer}", order = id, buyer = order.buyer);
        let sale =
            OpenPosition::new(description, point, order.kept()).with_due_time(order.deadline_ms);
        if !listing.add_incoming_payment(sale) {
            break;
        }
    }
    Ok(())
}

fn list_orders(listing: &mut PositionCollector<'_>, point: AssetId) -> StateReadResult<()> {
    let ids = match listing.owner() {
        Some(buyer) => listing.scan(
            &ORDERS_BY_BUYER,
            buyer_order_index_key(&buyer, MAX_INDEX_KEY_FIELD).0
                ..=buyer_order_index_key(&buyer, 0).0,
        )?,
        None => listing.scan_all(&OPEN_ORDERS)?,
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
            OrderState::Accepted => listing.action_if_frozen(&order.buyer, cancel),
            _ => None,
        };
        let description = message!(
            "Order {order} at {merchant}",
            order = id,
            merchant = order.merchant
        );
        let position = OpenPosition::new(description, point, order.kept())
            .mark_as_outgoing()
            .with_closing_action(action)
            .with_due_time(order.deadline_ms);
        listing.add(order.buyer, pot(MALL_MODULE, ESCROW_ACCOUNT), position);
    }
    Ok(())
}

fn list_bids(listing: &mut PositionCollector<'_>, wmall: AssetId) -> StateReadResult<()> {
    for (_, auction) in listing.scan_all(&AD_AUCTIONS)? {
        let due_ms = if auction.is_decided {
            auction.until_ms
        } else {
            auction.from_ms
        };
        for bid in &auction.bids {
            let description = message!("Bid to advertise product {product}", product = bid.product);
            let position = OpenPosition::new(description, wmall, auction.escrowed_amount(bid))
                .with_due_time(due_ms);
            listing.add(bid.payer, pot(MALL_MODULE, BIDS_ACCOUNT), position);
        }
    }
    Ok(())
}

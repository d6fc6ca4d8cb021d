//! The latest changes of an account's orders. They are read from the orders' histories, so they need no state.

use std::collections::BTreeSet;

use super::order::{
    CLOSED_ORDERS, MAX_INDEX_KEY_FIELD, OPEN_ORDERS, ORDERS, ORDERS_BY_BUYER, OrderState,
    SHOP_ORDERS, buyer_order_index_key, closed_order_index_key,
};
use crate::modules::prelude::*;

/// An order has entered a state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OrderNotice {
    /// The order's number.
    pub order: u64,
    /// The state.
    pub state: OrderState,
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The reason or the tracking number, if any.
    pub note: String,
}

/// Returns up to one page of changes to an account's orders from `since_ms` on, newest first.
pub(super) fn order_notices_since(
    state: Reader<'_>,
    account: AccountId,
    shop: u32,
    since_ms: u64,
) -> StateReadResult<Vec<OrderNotice>> {
    let closed = read_page(
        state,
        &CLOSED_ORDERS,
        closed_order_index_key(shop, since_ms, 0).0
            ..=closed_order_index_key(shop, MAX_INDEX_KEY_FIELD, MAX_INDEX_KEY_FIELD).0,
        64 * MAX_ITEMS_PER_QUERY_PAGE,
    )?;
    let ids = [
        read_page(
            state,
            &ORDERS_BY_BUYER,
            buyer_order_index_key(&account, MAX_INDEX_KEY_FIELD).0
                ..=buyer_order_index_key(&account, 0).0,
            MAX_ITEMS_PER_QUERY_PAGE,
        )?,
        read_page(
            state,
            &SHOP_ORDERS,
            key_range_of_group(shop, 0),
            MAX_ITEMS_PER_QUERY_PAGE,
        )?,
        closed
            .into_iter()
            .rev()
            .take(MAX_ITEMS_PER_QUERY_PAGE)
            .collect(),
        read_page(
            state,
            &OPEN_ORDERS,
            key_range_of_group(shop, 0),
            16 * MAX_ITEMS_PER_QUERY_PAGE,
        )?,
    ];

    let mut all = Vec::new();
    for id in BTreeSet::from_iter(ids.concat()) {
        let order = state.get(&ORDERS, &Position(id.into()))?;
        let own = order.filter(|order| [order.buyer, order.merchant].contains(&account));
        let changes = own
            .into_iter()
            .flat_map(|order| order.history)
            .filter(|change| change.at_ms >= since_ms);
        all.extend(changes.map(|change| OrderNotice {
            order: id,
            state: change.state,
            at_ms: change.at_ms,
            note: change.note,
        }));
    }

    all.sort_by_key(|notice| notice.at_ms);
    Ok(all
        .into_iter()
        .rev()
        .take(MAX_ITEMS_PER_QUERY_PAGE)
        .collect())
}

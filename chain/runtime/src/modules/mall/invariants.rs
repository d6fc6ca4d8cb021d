//! Checks the mall's tables against each other.

use std::collections::BTreeMap;

use super::charges::{CHARGES, Charges};
use super::index;
use super::inventory::StockBin;
use super::order::{LINES, OPEN_ORDERS, ORDER_HANDLING, ORDERS, Order};
use super::state::{PRODUCT_VARIANTS, PRODUCTS, Stock};

use crate::modules::prelude::*;

/// Whether the refunds are within the order's total and, if the order is finished, the rest was
/// paid out exactly.
fn order_amounts_add_up(order: &Order) -> bool {
    let paid = order.payout.map_or(0, |payout| {
        sum_as_u128([payout.proceeds, payout.fee, payout.commission])
    });
    order.refunded <= order.total
        && (order.deadline_ms.is_some() || paid == u128::from(order.kept()))
}

pub(super) fn first_violation(state: Reader<'_>) -> Result<Option<String>, StateError> {
    let products = read_all_values(state, &PRODUCTS)?;
    let listed = products.iter().flat_map(|product| {
        product
            .skus
            .iter()
            .map(|sku| (product.merchant, sku.clone()))
    });
    let mut reserved = BTreeMap::from_iter(listed.map(|key| ((key, String::new()), 0u64)));

    let mut open = 0usize;
    let mut are_settled = true;
    for order in iter_values(state, &ORDERS, 0..=u128::MAX) {
        let order = &order?;
        open = open.saturating_add(order.deadline_ms.is_some().into());
        are_settled &= order_amounts_add_up(order);
        if !order.awaits_shipping() {
            continue;
        }

        let at = Position(order.id.into());
        let charges = state
            .get(&CHARGES, &at)?
            .unwrap_or_else(|| Charges::plain(order));
        let handling = state.get(&ORDER_HANDLING, &at)?.unwrap_or_default();
        if charges.total() != order.total {
            return Ok(Some(format!(
                "the charges of order {} differ from its total",
                order.id
            )));
        }

        for (index, line) in state
            .get(&LINES, &at)?
            .unwrap_or_default()
            .into_iter()
            .enumerate()
        {
            let kept = line.kept();
            let location = handling.location(index, &charges.location).into();
            let units = reserved
                .entry(((order.merchant, line.sku), location))
                .or_default();
            *units = units.saturating_add(kept.into());
        }
    }

    for ((key, location), ordered) in reserved {
        let bin = StockBin {
            variant: &key,
            location: &location,
        };
        let stock = state
            .get(&PRODUCT_VARIANTS, &key)?
            .map(|item| bin.get(&state, &item))
            .transpose()?;
        let Stock {
            received,
            available,
            reserved,
            sold,
        } = stock.unwrap_or_default();
        if sum_as_u128([available, reserved, sold]) != received.into() || reserved != ordered {
            return Ok(Some(format!("the stock of {:?} does not add up", key.1)));
        }
    }

    let checks = [
        (
            are_settled,
            "an order has paid out another amount than it received",
        ),
        (
            open == read_all_values(state, &OPEN_ORDERS)?.len(),
            "the index of open orders differs from the orders",
        ),
        (
            index::index_matches_products(state, &products)?,
            "the search index differs from the products",
        ),
    ];
    Ok(checks
        .into_iter()
        .find(|(holds, _)| !holds)
        .map(|(_, broken)| broken.into()))
}

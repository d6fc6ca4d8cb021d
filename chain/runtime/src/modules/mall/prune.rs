//! Removes finished orders from the state, from protocol 4 on. Their transactions stay in the blocks.

use super::action::Due;
use super::charges::CHARGES;
use super::order::{
    CLOSED_ORDERS, LINES, ORDER_HANDLING, ORDERS, ORDERS_BY_BUYER, SHOP_ORDERS,
    buyer_order_index_key, closed_order_index_key, shop_order_index_key,
};
use super::parameters::RETENTION;
use super::refund_tables::{COUPON_MINIMUMS, LATE_REFUNDS};
use super::trust;
use crate::members;
use crate::modules::prelude::*;

const MIGRATION_BATCH_SIZE: usize = 64;

pub(super) fn schedule_pruning(context: &mut Context<'_, '_>, order: u64) {
    if context.is_rule_active(Rule::OrderPruning) {
        context.schedule(
            Time(deadline_after(context, &RETENTION)),
            encode(&Due::Prune(order)),
        );
    }
}

/// Records the customers of one batch of orders from before protocol 4, schedules the pruning of
/// the finished orders, and schedules the next batch.
pub(super) fn migrate_legacy_orders_batch(context: &mut Context<'_, '_>, from: u64) -> Outcome {
    let page = context.scan(&ORDERS, from.into()..=u64::MAX.into(), MIGRATION_BATCH_SIZE);
    for (_, order) in &page {
        trust::ensure_order_recorded(
            context,
            members::require_member(context, &order.merchant)?.id,
            order,
        );
        if order.deadline_ms.is_none() {
            schedule_pruning(context, order.id);
        }
    }

    if let Some((_, last)) = page.last().filter(|_| page.len() == MIGRATION_BATCH_SIZE) {
        context.schedule(
            context.time,
            encode(&Due::Migrate(last.id.saturating_add(1))),
        );
    }
    Ok(())
}

pub(super) fn remove_order(context: &mut Context<'_, '_>, id: u64) -> Outcome {
    let at = Position(id.into());
    let Some(order) = context.get(&ORDERS, &at) else {
        return Ok(());
    };
    let shop = members::require_member(context, &order.merchant)?.id;

    context.delete(&ORDERS, &at);
    context.delete(&LINES, &at);
    context.delete(&CHARGES, &at);
    context.delete(&ORDER_HANDLING, &at);
    if context.is_rule_active(Rule::ShopRules) {
        context.delete(&LATE_REFUNDS, &at);
        context.delete(&COUPON_MINIMUMS, &at);
    }

    trust::record_pruned_order(context, shop, order.buyer)?;
    context.delete(&ORDERS_BY_BUYER, &buyer_order_index_key(&order.buyer, id));
    context.delete(&SHOP_ORDERS, &shop_order_index_key(shop, id));
    context.delete(
        &CLOSED_ORDERS,
        &closed_order_index_key(shop, order.history.last().map_or(0, |last| last.at_ms), id),
    );
    Ok(())
}

//! The order funnel: how many orders reach each state.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_runtime::mall::{Order, OrderState};

/// The number of orders that have ever been in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are the states")]
pub struct Funnel {
    pub placed: u64,
    pub accepted: u64,
    pub shipped: u64,
    pub closed: u64,
    pub cancelled: u64,
    pub rejected: u64,
    pub expired: u64,
    pub returned: u64,
    pub disputed: u64,
}

impl Funnel {
    fn counts(&mut self) -> [(OrderState, &mut u64); 9] {
        [
            (OrderState::Placed, &mut self.placed),
            (OrderState::Accepted, &mut self.accepted),
            (OrderState::Shipped, &mut self.shipped),
            (OrderState::Closed, &mut self.closed),
            (OrderState::Cancelled, &mut self.cancelled),
            (OrderState::Rejected, &mut self.rejected),
            (OrderState::Expired, &mut self.expired),
            (OrderState::Returned, &mut self.returned),
            (OrderState::Disputed, &mut self.disputed),
        ]
    }

    /// Counts an order.
    pub fn add(&mut self, order: &Order) {
        self.counts()
            .into_iter()
            .for_each(|(state, count)| *count += u64::from(order.entered_ms(state).is_some()));
    }

    /// Returns each state with its orders, and their percentage of all placed orders.
    pub fn rows(mut self) -> [(OrderState, u64, u64); 9] {
        let placed = self.placed.max(1);
        self.counts()
            .map(|(state, count)| (state, *count, 100 * *count / placed))
    }
}

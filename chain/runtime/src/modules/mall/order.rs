//! Orders as they are stored, and their indexes.

use wmall_ledger::{Citation, Citing};

use super::state::FileHash;
use crate::modules::prelude::*;

/// The orders, by number.
pub const ORDERS: Table<Position, Order> = Table::new(MALL_MODULE, "orders");
/// The lines of each order, by its number.
pub const LINES: Table<Position, Vec<Line>> = Table::new(MALL_MODULE, "lines");
pub(super) const LAST_ORDER_NUMBER: Table<(), u64> = Table::new(MALL_MODULE, "last-order");
/// The numbers of each buyer's orders; see [`buyer_order_index_key`].
pub(super) const ORDERS_BY_BUYER: Table<Position, u64> = Table::new(MALL_MODULE, "purchases");
/// The numbers of each shop's orders; see [`shop_order_index_key`].
pub(super) const SHOP_ORDERS: Table<Position, u64> = Table::new(MALL_MODULE, "shop-orders");
/// Like `SHOP_ORDERS`, but only the open orders.
pub(super) const OPEN_ORDERS: Table<Position, u64> = Table::new(MALL_MODULE, "open");
/// The numbers of the orders that wait for an arbiter, by number.
pub(super) const DISPUTED_ORDERS: Table<Position, u64> = Table::new(MALL_MODULE, "disputed");
/// The numbers of each shop's closed and returned orders; see [`closed_order_index_key`].
pub(super) const CLOSED_ORDERS: Table<Position, u64> = Table::new(MALL_MODULE, "sales");
/// The units of a limited variant that a buyer has ordered and kept, by merchant, SKU and buyer.
pub(super) const QUANTITY_BOUGHT: Table<(AccountId, String, AccountId), u32> =
    Table::new(MALL_MODULE, "bought");

/// The internal details of each order, by its number. An order with only default values has no
/// entry.
pub(super) const ORDER_HANDLING: Table<Position, OrderHandling> =
    Table::new(MALL_MODULE, "handling");

/// Details of an order that only the module needs.
#[derive(Default, PartialEq, Encode, Decode)]
pub(super) struct OrderHandling {
    /// The buyer's pseudonym, if the shop verifies buyers anonymously. Per-buyer limits then apply
    /// to this id instead of the buyer's account.
    pub(super) pseudonym: Option<AccountId>,
    /// The referrer's own referrer, with its share of the commission in basis points.
    pub(super) second_level: Option<(AccountId, u16)>,
    /// The indexes of the lines that are services, in ascending order.
    pub(super) services: Vec<u16>,
}

impl OrderHandling {
    /// Returns the location of a line's stock. A service always uses the main stock.
    pub(super) fn location<'a>(&self, line: usize, order_location: &'a str) -> &'a str {
        if self.services.binary_search(&(line as u16)).is_ok() {
            ""
        } else {
            order_location
        }
    }
}

/// The largest order number or time in an index key, which has 48 bits for each.
pub(super) const MAX_INDEX_KEY_FIELD: u64 = (1 << 48) - 1;

fn newest_first_sort_key(order: u64) -> u128 {
    MAX_INDEX_KEY_FIELD.saturating_sub(order).into()
}

pub(super) fn buyer_order_index_key(buyer: &AccountId, order: u64) -> Position {
    Position(u128::from_be_bytes(buyer.prefix()) >> 48 << 48 | newest_first_sort_key(order))
}

pub(super) fn shop_order_index_key(member: u32, order: u64) -> Position {
    position_in_group(member, newest_first_sort_key(order))
}

pub(super) fn closed_order_index_key(member: u32, at_ms: u64, order: u64) -> Position {
    position_in_group(
        member,
        u128::from(at_ms.min(MAX_INDEX_KEY_FIELD)) << 48
            | u128::from(order.min(MAX_INDEX_KEY_FIELD)),
    )
}

/// Where an order stands. The first six states are open, and have a deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MallOrderState")]
pub enum OrderState {
    /// The payment is in escrow, and the stock is reserved.
    Placed,
    /// The merchant has agreed to ship.
    Accepted,
    /// The goods are in transit.
    Shipped,
    /// The buyer has the goods, and can return them.
    Received,
    /// The buyer has announced a return.
    Returning,
    /// The order waits for an arbiter.
    Disputed,
    /// The merchant is paid for what was not refunded.
    Closed,
    /// Everything was returned and refunded.
    Returned,
    /// The merchant has declined the order, which is refunded.
    Rejected,
    /// The buyer has withdrawn the order, which is refunded.
    Cancelled,
    /// The merchant has missed a deadline, so the order is refunded.
    Expired,
}

/// One step in an order's history.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallOrderChange")]
pub struct Change {
    /// The state that the order entered.
    pub state: OrderState,
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The reason or the tracking number, if any.
    pub note: String,
}

/// Where the sealed address of an order is stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Delivery {
    /// The shop's bucket for addresses.
    pub bucket: String,
    /// The BLAKE3 hash of the sealed address. The object's name derives from this hash and the
    /// buyer.
    pub digest: FileHash,
}

impl Citation for Delivery {
    fn bucket(&self) -> &str {
        &self.bucket
    }

    fn digest(&self) -> [u8; 32] {
        self.digest.0
    }
}

impl Citing for Order {
    fn citation(&self) -> Option<(AccountId, &(dyn Citation + Sync))> {
        Some((self.buyer, self.delivery.as_ref()?))
    }
}

/// How the payment of a closed order was divided.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallPayout")]
pub struct Payout {
    /// The merchant's units of POINT.
    #[serde(with = "Decimal")]
    pub proceeds: u64,
    /// The platform's fee, in units of POINT.
    #[serde(with = "Decimal")]
    pub fee: u64,
    /// The referrer's commission, in units of POINT.
    #[serde(with = "Decimal")]
    pub commission: u64,
    /// The units of the merchant's points that the buyer earned.
    #[serde(with = "Decimal")]
    pub points: u64,
}

/// An order, without its lines. Amounts are in units of POINT.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallOrder")]
pub struct Order {
    /// Its number, from 1.
    pub id: u64,
    /// The buyer's account.
    pub buyer: AccountId,
    /// The merchant's account.
    pub merchant: AccountId,
    /// The current state.
    pub state: OrderState,
    /// The deadline of the current state. If nobody acts by then, the state's default outcome is
    /// applied. Null once the order is finished.
    pub deadline_ms: Option<u64>,
    /// What the buyer paid.
    #[serde(with = "Decimal")]
    pub total: u64,
    /// What the buyer got back.
    #[serde(with = "Decimal")]
    pub refunded: u64,
    /// The sealed address, if the order has one.
    pub delivery: Option<Delivery>,
    /// The account that earns the commission.
    pub referrer: Option<AccountId>,
    /// The platform's fee, in basis points.
    pub fee_bps: u16,
    /// The referrer's commission, in basis points.
    pub referral_bps: u16,
    /// The units of points that the buyer earns per whole POINT.
    #[serde(with = "Decimal")]
    pub earn: u64,
    /// Present once the order is closed or returned.
    pub payout: Option<Payout>,
    /// Its states, oldest first.
    pub history: Vec<Change>,
    /// The key of the scheduled action that fires at the deadline, by which it can be cancelled.
    #[serde(skip)]
    pub(super) timer: u128,
}

impl Order {
    /// Returns the part of the payment that was not refunded. It is in escrow while the order is open.
    pub fn kept(&self) -> u64 {
        self.total.saturating_sub(self.refunded)
    }

    /// Whether the goods are reserved, and not shipped yet.
    pub fn awaits_shipping(&self) -> bool {
        matches!(self.state, OrderState::Placed | OrderState::Accepted)
    }

    /// Describes what happens at the deadline.
    pub fn default_outcome(&self) -> &'static str {
        let follows_return = self
            .history
            .iter()
            .nth_back(1)
            .is_some_and(|before| before.state == OrderState::Returning);

        match self.state {
            OrderState::Placed | OrderState::Accepted => "the order expires, and is refunded",
            OrderState::Shipped => "the order counts as received",
            OrderState::Returning => "the return is refunded",
            OrderState::Disputed if follows_return => "the return is refunded",
            OrderState::Received | OrderState::Disputed => {
                "the order closes, and the merchant is paid"
            }
            _ => "nothing",
        }
    }

    /// Returns when the order first entered a state.
    pub fn entered_ms(&self, state: OrderState) -> Option<u64> {
        self.history
            .iter()
            .find(|change| change.state == state)
            .map(|change| change.at_ms)
    }

    /// Returns the end of a line's return period, once the order is received.
    pub fn return_by_ms(&self, line: &Line) -> Option<u64> {
        let latest = self
            .history
            .iter()
            .rfind(|change| change.state == OrderState::Received)?;
        Some(self.return_period_end_ms(line.return_days, latest.at_ms))
    }

    /// Returns when a return period of `days` ends, for an order that last entered the state
    /// `Received` at `since_ms`.
    ///
    /// Only time spent in that state counts, so a merchant cannot use up the period by delaying a
    /// refund.
    pub(super) fn return_period_end_ms(&self, days: u16, since_ms: u64) -> u64 {
        let pairs = self.history.iter().zip(self.history.iter().skip(1));
        let used_ms = pairs
            .filter(|(from, to)| from.state == OrderState::Received && to.at_ms <= since_ms)
            .fold(0u64, |sum, (from, to)| {
                sum.saturating_add(to.at_ms.saturating_sub(from.at_ms))
            });
        since_ms
            .saturating_add(u64::from(days).saturating_mul(DAY_MS))
            .saturating_sub(used_ms)
    }
}

/// All units of one variant in an order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallOrderLine")]
pub struct Line {
    /// The variant.
    pub sku: String,
    /// The id of its product.
    pub product: u32,
    /// The price of one unit, in units of POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The units ordered.
    pub quantity: u32,
    /// The quantity that the buyer is sending back, and that has not been refunded yet.
    pub returning: u32,
    /// The units that were returned and refunded.
    pub returned: u32,
    /// The product's return period when it was ordered.
    pub return_days: u16,
    /// The buyer's rating.
    pub stars: Option<u8>,
    /// The search term of the product's category.
    #[serde(skip)]
    pub(super) category: u64,
    /// Whether the units count towards a limit per buyer.
    #[serde(skip)]
    pub(super) is_limited: bool,
}

impl Line {
    /// Returns the units that were not returned.
    pub fn kept(&self) -> u32 {
        self.quantity.saturating_sub(self.returned)
    }

    /// Returns the price of this many units. It cannot overflow for units of the order.
    pub fn value(&self, units: u32) -> u64 {
        self.price.saturating_mul(units.into())
    }
}

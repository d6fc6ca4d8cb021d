//! A shop's customers, and the credit ratings of buyers and merchants. Needs protocol 4.

use super::charges::{CHARGES, Charges};
use super::error::Error;
use super::order::{Order, OrderState};
use crate::members::MEMBERS;
use crate::modules::prelude::*;
use crate::settlement::RECENT_SHORTFALLS;

const CUSTOMERS: Table<Position, CustomerRecord> = Table::new(MALL_MODULE, "customers");
/// The buyer accounts and pseudonyms that a shop has blocked from ordering, by the shop's member
/// id.
const BLOCKED_BUYERS: Table<(u32, AccountId), ()> = Table::new(MALL_MODULE, "blocked");
pub(super) const BUYER_TRACK_RECORDS: Table<AccountId, Conduct> =
    Table::new(MALL_MODULE, "buyer-conduct");
pub(super) const SHOP_TRACK_RECORDS: Table<AccountId, Conduct> =
    Table::new(MALL_MODULE, "shop-conduct");

/// Minimum units of POINT, after refunds, for an order to raise credit ratings.
const MIN_RATED_ORDER_AMOUNT: u64 = 10_000;
/// Maximum number of orders per buyer and shop that raise credit ratings.
const MAX_RATED_ORDERS_PER_CUSTOMER: u8 = 3;

/// The track record of a buyer or a shop, from which its credit rating is computed.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[non_exhaustive]
pub struct Conduct {
    /// Closed orders of at least 1 POINT, without a dispute. At most three count per buyer and shop.
    pub closed: u64,
    /// Rulings against the party.
    pub lost_disputes: u64,
    /// Orders that the shop accepted, and let expire.
    pub unshipped: u64,
}

/// A credit rating with all of its inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct CreditRating {
    /// From 0 to 99. A newcomer has 50.
    pub score: u64,
    /// The orders and disputes.
    pub conduct: Conduct,
    /// How many of a merchant's last twelve statements closed with the required deposit.
    pub covered_periods: u64,
    /// How many of a merchant's last twelve statements closed with a shortfall.
    pub short_periods: u64,
}

impl CreditRating {
    /// Computes a rating with the published formula.
    fn new(conduct: Conduct, shortfalls: &[bool]) -> Self {
        let short_periods = shortfalls.iter().filter(|is_short| **is_short).count() as u64;
        let covered_periods = (shortfalls.len() as u64).saturating_sub(short_periods);

        let good = conduct
            .closed
            .saturating_add(covered_periods)
            .saturating_add(5);
        let weighed = [
            (conduct.lost_disputes, 5),
            (short_periods, 5),
            (conduct.unshipped, 2),
        ];
        let bad = weighed
            .iter()
            .map(|(count, weight)| count.saturating_mul(*weight))
            .fold(5, u64::saturating_add);

        Self {
            score: mul_div_floor(100, good, good.saturating_add(bad)),
            conduct,
            covered_periods,
            short_periods,
        }
    }

    pub(super) fn of_buyer(state: Reader<'_>, buyer: &AccountId) -> StateReadResult<Self> {
        Ok(Self::new(
            state.get(&BUYER_TRACK_RECORDS, buyer)?.unwrap_or_default(),
            &[],
        ))
    }

    pub(crate) fn of_shop(state: &impl StateSource, merchant: &AccountId) -> StateReadResult<Self> {
        let id = state
            .entry(&MEMBERS, merchant)?
            .map_or(0, |member| member.id);
        let shortfalls = state.entry(&RECENT_SHORTFALLS, &id)?.unwrap_or_default();
        let conduct = state.entry(&SHOP_TRACK_RECORDS, merchant)?;
        Ok(Self::new(conduct.unwrap_or_default(), &shortfalls))
    }
}

/// Adds 1 to a count of a party's conduct.
pub(super) fn increment_conduct_counter(
    context: &mut Context<'_, '_>,
    table: &Table<AccountId, Conduct>,
    party: &AccountId,
    field: fn(&mut Conduct) -> &mut u64,
) {
    let mut conduct = context.get(table, party).unwrap_or_default();
    let count = field(&mut conduct);
    *count = count.saturating_add(1);
    context.put(table, party, &conduct);
}

#[derive(Encode, Decode)]
struct CustomerRecord {
    account: AccountId,
    /// The pseudonym under which the buyer placed its last order, or its account if it used none.
    person: AccountId,
    orders: u64,
    /// The orders that are not pruned.
    retained: u64,
    /// Number of orders that have raised credit ratings, up to `MAX_RATED_ORDERS_PER_CUSTOMER`.
    credited: u8,
    spent: u64,
    last_order: u64,
    last_ms: u64,
}

/// An account that has ordered from a shop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ShopCustomer {
    /// The buyer.
    pub account: AccountId,
    /// Number of orders placed.
    pub orders: u64,
    /// The total that the customer paid for finished orders, less refunds, in units of POINT.
    #[serde(with = "Decimal")]
    pub spent: u64,
    /// The number of its newest order.
    pub last_order: u64,
    /// When the newest order was placed, in milliseconds since the Unix epoch.
    pub last_ms: u64,
    /// The score of its credit rating, over all shops.
    pub score: u64,
    /// Whether the shop rejects its orders.
    pub is_blocked: bool,
}

fn customer_table_key(shop: u32, buyer: &AccountId) -> Position {
    position_in_group(shop, u128::from_be_bytes(buyer.prefix()))
}

fn is_blocked(
    state: &impl StateSource,
    shop: u32,
    buyer: AccountId,
    person: AccountId,
) -> StateReadResult<bool> {
    Ok(state
        .entry(&BLOCKED_BUYERS, &(shop, buyer))?
        .or(state.entry(&BLOCKED_BUYERS, &(shop, person))?)
        .is_some())
}

pub(super) fn check_not_blocked(
    context: &Context<'_, '_>,
    shop: u32,
    person: AccountId,
) -> Outcome {
    ensure(
        !is_blocked(context, shop, context.sender, person)?,
        Error::Blocked,
    )
}

/// Blocks or unblocks both a customer's account and the pseudonym of its last order.
pub(super) fn set_buyer_blocked(
    context: &mut Context<'_, '_>,
    shop: u32,
    buyer: AccountId,
    is_blocked: bool,
) -> Outcome {
    let customer = context
        .get(&CUSTOMERS, &customer_table_key(shop, &buyer))
        .ok_or(Error::NotCustomer)?;
    for key in [(shop, buyer), (shop, customer.person)] {
        if is_blocked {
            context.put(&BLOCKED_BUYERS, &key, &())
        } else {
            context.delete(&BLOCKED_BUYERS, &key)
        }
    }
    Ok(())
}

/// Records a new order with its charges.
pub(super) fn record_placed_order(
    context: &mut Context<'_, '_>,
    shop: u32,
    order: &Order,
    charges: &Charges,
    person: AccountId,
) {
    let account = order.buyer;
    let at = customer_table_key(shop, &account);
    let new = CustomerRecord {
        account,
        person,
        orders: 0,
        retained: 0,
        credited: 0,
        spent: 0,
        last_order: 0,
        last_ms: 0,
    };
    let mut customer = context.get(&CUSTOMERS, &at).unwrap_or(new);

    customer.orders = customer.orders.saturating_add(1);
    customer.retained = customer.retained.saturating_add(1);
    if order.id > customer.last_order {
        customer.person = person;
        customer.last_order = order.id;
        customer.last_ms = order
            .entered_ms(OrderState::Placed)
            .unwrap_or(context.time.0);
    }

    context.put(&CUSTOMERS, &at, &customer);
    context.put(&CHARGES, &Position(order.id.into()), charges);
}

pub(super) fn record_finished_order(context: &mut Context<'_, '_>, shop: u32, order: &Order) {
    let at = customer_table_key(shop, &order.buyer);
    let Some(mut customer) = context.get(&CUSTOMERS, &at) else {
        return;
    };

    let was = |state| order.entered_ms(state).is_some();
    customer.spent = customer.spent.saturating_add(order.kept());
    if order.kept() >= MIN_RATED_ORDER_AMOUNT
        && !was(OrderState::Disputed)
        && customer.credited < MAX_RATED_ORDERS_PER_CUSTOMER
    {
        customer.credited = customer.credited.saturating_add(1);
        increment_conduct_counter(context, &BUYER_TRACK_RECORDS, &order.buyer, |conduct| {
            &mut conduct.closed
        });
        increment_conduct_counter(context, &SHOP_TRACK_RECORDS, &order.merchant, |conduct| {
            &mut conduct.closed
        });
    }

    if was(OrderState::Accepted) && was(OrderState::Expired) {
        increment_conduct_counter(context, &SHOP_TRACK_RECORDS, &order.merchant, |conduct| {
            &mut conduct.unshipped
        });
    }

    context.put(&CUSTOMERS, &at, &customer);
}

/// Returns an order's charges. For an order from before protocol 4, the first call stores its
/// charges and records its customer.
pub(super) fn ensure_order_recorded(
    context: &mut Context<'_, '_>,
    shop: u32,
    order: &Order,
) -> Charges {
    context
        .get(&CHARGES, &Position(order.id.into()))
        .unwrap_or_else(|| {
            let charges = Charges::plain(order);
            record_placed_order(context, shop, order, &charges, order.buyer);
            if order.deadline_ms.is_none() {
                record_finished_order(context, shop, order);
            }
            charges
        })
}

/// Counts a pruned order. Removes the customer once all its orders are pruned, unless it is
/// blocked.
pub(super) fn record_pruned_order(
    context: &mut Context<'_, '_>,
    shop: u32,
    buyer: AccountId,
) -> Outcome {
    let at = customer_table_key(shop, &buyer);
    let Some(mut customer) = context.get(&CUSTOMERS, &at) else {
        return Ok(());
    };

    customer.retained = customer.retained.saturating_sub(1);
    match customer.retained > 0 || is_blocked(context, shop, buyer, customer.person)? {
        true => context.put(&CUSTOMERS, &at, &customer),
        false => context.delete(&CUSTOMERS, &at),
    }
    Ok(())
}

fn customer_view(
    state: Reader<'_>,
    shop: u32,
    customer: CustomerRecord,
) -> StateReadResult<ShopCustomer> {
    let CustomerRecord {
        account,
        person,
        orders,
        spent,
        last_order,
        last_ms,
        ..
    } = customer;
    let score = CreditRating::of_buyer(state, &account)?.score;
    let is_blocked = is_blocked(&state, shop, account, person)?;
    Ok(ShopCustomer {
        account,
        orders,
        spent,
        last_order,
        last_ms,
        score,
        is_blocked,
    })
}

pub(super) fn read_shop_customer(
    state: Reader<'_>,
    shop: u32,
    buyer: AccountId,
) -> StateReadResult<Option<ShopCustomer>> {
    let found = state
        .get(&CUSTOMERS, &customer_table_key(shop, &buyer))?
        .filter(|found| found.account == buyer);
    found
        .map(|found| customer_view(state, shop, found))
        .transpose()
}

pub(super) fn read_shop_customers_page(
    state: Reader<'_>,
    shop: u32,
    after: Option<AccountId>,
) -> StateReadResult<Vec<ShopCustomer>> {
    let all = read_group_page_after(
        state,
        &CUSTOMERS,
        shop,
        after.map(|buyer| customer_table_key(shop, &buyer)),
    )?;
    all.into_iter()
        .map(|found| customer_view(state, shop, found))
        .collect()
}

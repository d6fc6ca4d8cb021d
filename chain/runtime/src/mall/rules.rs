//! The mall's parameters, limits and result codes.

use wmall_ledger::ModuleParameter;

use crate::codes::Failure;
use crate::point::{DAY_MS, DAY_S, MAX_AMOUNT};
use crate::wmall::{ONE_WMALL, WMALL_SUPPLY, parameter};

/// Maximum number of lines in an order or a return. With the longest SKUs, they still fit in one transaction.
pub const MAX_LINES: usize = 1400;
/// Maximum length in bytes of a product code, a SKU, a category, a variant's name and an attribute's name.
pub const MAX_CODE: usize = 32;
/// Maximum length in bytes of a product's name and of an attribute's value.
pub const MAX_TITLE: usize = 128;
/// Maximum number of products in one action.
pub const MAX_LISTINGS: usize = 64;
/// Maximum number of variants of a product.
pub const MAX_VARIANTS: usize = 32;
/// Maximum number of attributes of a product.
pub const MAX_ATTRIBUTES: usize = 16;
/// Maximum number of images of a product.
pub const MAX_IMAGES: usize = 4;
/// The return period of a product whose merchant chooses none.
pub const DEFAULT_RETURN_DAYS: u16 = 7;
/// The longest return period.
pub const MAX_RETURN_DAYS: u16 = 365;
/// The fewest different buyers for which a market report shows a category.
pub const MIN_GROUP: u32 = 20;
/// Number of products or orders in the response to a query.
pub const PAGE_SIZE: usize = 24;

pub(super) const NO_SHOP: Failure = Failure(1700);
pub(super) const SHOP_CLOSED: Failure = Failure(1701);
pub(super) const NOT_FOR_SALE: Failure = Failure(1702);
pub(super) const OUT_OF_STOCK: Failure = Failure(1703);
pub(super) const BUYER_LIMIT: Failure = Failure(1704);
pub(super) const TERMS_CHANGED: Failure = Failure(1705);
pub(super) const NO_ORDER: Failure = Failure(1706);
pub(super) const NOT_PARTY: Failure = Failure(1707);
pub(super) const WRONG_STATE: Failure = Failure(1708);
pub(super) const NOT_RETURNABLE: Failure = Failure(1709);
pub(super) const RATED: Failure = Failure(1710);
pub(super) const OPEN_ORDERS: Failure = Failure(1711);
pub(super) const LOW_BID: Failure = Failure(1712);
pub(super) const NO_REPORT: Failure = Failure(1713);
pub(super) const SKU_TAKEN: Failure = Failure(1714);

pub(super) const ERRORS: &[(u16, &str)] = &[
    (NO_SHOP.0, "the merchant has not opened a shop (`wmall mall open`)"),
    (SHOP_CLOSED.0, "the shop is closed, or its stake is too low; the merchant can run `wmall mall open`"),
    (NOT_FOR_SALE.0, "the shop does not sell this product or variant"),
    (OUT_OF_STOCK.0, "too few units are in stock"),
    (BUYER_LIMIT.0, "the order exceeds a variant's limit per buyer"),
    (TERMS_CHANGED.0, "the price is higher, or the return period shorter, than the transaction allows"),
    (NO_ORDER.0, "there is no order with this number"),
    (NOT_PARTY.0, "the sender may not take this step for this order"),
    (WRONG_STATE.0, "the order's state does not allow this step, or its deadline has passed"),
    (NOT_RETURNABLE.0, "the order does not have these units, or their return period has ended"),
    (RATED.0, "this product of the order has been rated already"),
    (OPEN_ORDERS.0, "the shop still has open orders, so its stake cannot be withdrawn yet"),
    (LOW_BID.0, "the bid is too low"),
    (NO_REPORT.0, "no finished report with a large enough group ends at this time"),
    (SKU_TAKEN.0, "another product of the shop has this SKU; delist it first"),
];

const DEADLINES: (u64, u64) = (10, 90 * DAY_S);

pub(super) const STAKE: ModuleParameter =
    parameter("mall.stake", "A shop's stake, in units of POINT", 10_000_000, (0, MAX_AMOUNT));
pub(super) const FEE: ModuleParameter =
    parameter("mall.fee_bps", "The platform's fee on a closed order, in basis points", 200, (0, 2000));
pub(super) const ACCEPT: ModuleParameter =
    parameter("mall.accept_s", "Time to accept an order, in seconds", 3 * DAY_S, DEADLINES);
pub(super) const SHIP: ModuleParameter =
    parameter("mall.ship_s", "Time to ship an accepted order, in seconds", 7 * DAY_S, DEADLINES);
pub(super) const DELIVERY: ModuleParameter = parameter(
    "mall.delivery_s",
    "Time until a shipped order counts as received, in seconds",
    14 * DAY_S,
    DEADLINES,
);
pub(super) const REFUND: ModuleParameter =
    parameter("mall.refund_s", "Time to refund or dispute a return, in seconds", 14 * DAY_S, DEADLINES);
pub(super) const ARBITRATION: ModuleParameter =
    parameter("mall.arbitration_s", "Time to rule on a disputed order, in seconds", 14 * DAY_S, DEADLINES);
pub(super) const REPORT_PERIOD: ModuleParameter =
    parameter("mall.report_period_s", "Time that one market report covers, in seconds", 7 * DAY_S, DEADLINES);
pub(super) const REPORT_PRICE: ModuleParameter =
    parameter("mall.report_price", "Price of a market report, in units of POINT", 500_000, (0, MAX_AMOUNT));
pub(super) const AD_PERIOD: ModuleParameter = parameter(
    "mall.ad_period_s",
    "Time for which advertising is auctioned, in seconds",
    7 * DAY_S,
    DEADLINES,
);
pub(super) const AD_PLACES: ModuleParameter =
    parameter("mall.ad_places", "Number of banner slots, and of paid places per keyword", 3, (1, 8));
pub(super) const MIN_BID: ModuleParameter =
    parameter("mall.min_bid", "Lowest bid, in units of WMALL", ONE_WMALL, (10, WMALL_SUPPLY));
pub(super) const AD_INCOME: ModuleParameter = parameter(
    "mall.ad_income",
    "1 if winners pay their price as income, 0 if they stake it for the period",
    0,
    (0, 1),
);

pub(super) const PARAMETERS: &[ModuleParameter] = &[
    STAKE,
    FEE,
    ACCEPT,
    SHIP,
    DELIVERY,
    REFUND,
    ARBITRATION,
    REPORT_PERIOD,
    REPORT_PRICE,
    AD_PERIOD,
    AD_PLACES,
    MIN_BID,
    AD_INCOME,
];

/// Returns the end of the period that contains `now_ms`. Periods of a week start on Monday at 00:00 UTC.
pub(super) fn period_end(now_ms: u64, length_ms: u64) -> u64 {
    // The Unix epoch was a Thursday.
    let elapsed = now_ms.saturating_add(3 * DAY_MS).checked_rem(length_ms).unwrap_or(0);
    now_ms.saturating_add(length_ms).saturating_sub(elapsed)
}

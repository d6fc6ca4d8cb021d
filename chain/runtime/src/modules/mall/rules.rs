//! The mall's parameters and limits.

use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;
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

const DEADLINES: (u64, u64) = (10, 90 * DAY_S);

/// The stake that an open shop needs.
pub const STAKE: ModuleParameter =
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

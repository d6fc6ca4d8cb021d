//! The mall's fixed limits, and the boundaries of its periods.

use crate::modules::prelude::*;

/// Maximum number of lines in an order or a return. With the longest SKUs, they still fit in one transaction.
pub const MAX_LINES: usize = 1400;
/// Maximum length of a product code and a SKU in bytes, and of a category, a variant's name and an
/// attribute's name in characters.
pub const MAX_CODE: usize = 32;
/// Maximum length in characters of a product's name and of an attribute's value.
pub const MAX_TITLE: usize = 128;
/// Maximum number of products in one action.
pub const MAX_LISTINGS: usize = 64;
/// Maximum number of variants in one change of the stock or of sale prices.
pub const MAX_BATCH: usize = 256;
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
/// Minimum number of distinct buyers for a market report to show a category.
pub const MIN_GROUP: u32 = 20;
/// Number of products or orders in the response to a query.
pub const PAGE_SIZE: usize = 24;

/// Returns the end of the period that contains `now_ms`. Periods of a week start on Monday at 00:00 UTC.
pub(super) fn period_end(now_ms: u64, length_ms: u64) -> u64 {
    // The Unix epoch was a Thursday.
    let elapsed = now_ms
        .saturating_add(3 * DAY_MS)
        .checked_rem(length_ms)
        .unwrap_or(0);
    now_ms.saturating_add(length_ms).saturating_sub(elapsed)
}

//! Parses and shows amounts of WMALL, and prices.

use wmall_chain_runtime::exchange::PRICE_DECIMALS;
pub(crate) use wmall_chain_runtime::show_trimmed as trimmed;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;

pub(crate) fn parse_wmall(text: &str) -> Result<u64, String> {
    wmall_chain_api::parse_amount(text, WMALL_DECIMALS)
}

pub(super) fn parse_price(text: &str) -> Result<u64, String> {
    wmall_chain_api::parse_amount(text, PRICE_DECIMALS)
}

/// Formats base units of WMALL as a decimal amount.
pub(crate) fn format_wmall(units: u64) -> String {
    trimmed(units, WMALL_DECIMALS)
}

pub(super) fn format_price(units: u64) -> String {
    trimmed(units, PRICE_DECIMALS)
}

//! Parses and shows amounts of WMALL, and prices.

use wmall_chain_runtime::exchange::PRICE_DECIMALS;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;

use crate::cmd::chain::amount::show_amount;

pub(crate) fn parse_wmall(text: &str) -> Result<u64, String> {
    wmall_chain_api::parse_amount(text, WMALL_DECIMALS)
}

pub(super) fn parse_price(text: &str) -> Result<u64, String> {
    wmall_chain_api::parse_amount(text, PRICE_DECIMALS)
}

/// Formats units without the zeros at the end of their decimals.
pub(crate) fn trimmed(units: u64, decimals: u8) -> String {
    let text = show_amount(units, decimals);
    if decimals == 0 { text } else { text.trim_end_matches('0').trim_end_matches('.').into() }
}

pub(crate) fn wmall(units: u64) -> String {
    trimmed(units, WMALL_DECIMALS)
}

pub(super) fn price(units: u64) -> String {
    trimmed(units, PRICE_DECIMALS)
}

//! The currencies, their exchange rates, and the reports from which the rates follow.

use crate::modules::prelude::*;

/// The currency of which one POINT is one unit, once a decision has named it.
pub const POINT_CURRENCY: Table<(), Currency> = Table::new(CURRENCIES_MODULE, "point-currency");
/// The other currencies that members may use, by code.
pub const FOREIGN_CURRENCIES: Table<String, ForeignCurrency> =
    Table::new(CURRENCIES_MODULE, "foreign");
/// The keys of [`FOREIGN_CURRENCIES`] that are in use, in order of listing.
pub(super) const FOREIGN_CODES: Table<(), Vec<String>> = Table::new(CURRENCIES_MODULE, "codes");
/// The other keys of [`FOREIGN_CURRENCIES`], in order of retirement. Needs protocol 6.
pub(super) const RETIRED_CODES: Table<(), Vec<String>> = Table::new(CURRENCIES_MODULE, "retired");
/// The accounts that post exchange rates.
pub const REPORTERS: Table<(), Vec<AccountId>> = Table::new(CURRENCIES_MODULE, "reporters");
/// Each reporter's latest report on a currency, by code.
pub(super) const REPORTS: Table<String, Vec<Report>> = Table::new(CURRENCIES_MODULE, "reports");

/// Maximum number of foreign currencies.
pub const MAX_CURRENCIES: usize = 64;
/// The number of valid reports that a rate needs. The median of three withstands one liar.
pub const MIN_REPORTS: usize = 3;
/// Maximum number of reporters.
pub const MAX_REPORTERS: usize = 9;
/// Number of decimals of an exchange rate.
pub const RATE_DECIMALS: u8 = 12;
/// The lowest and highest exchange rate: 0.0000001 and 1,000,000 POINT for one unit of a currency.
pub const EXCHANGE_RATES: std::ops::RangeInclusive<u64> = 100_000..=1_000_000_000_000_000_000;

/// A currency, and how its amounts are shown. Like POINT, every currency is counted in units of 0.0001.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Currency {
    /// Its code in ISO 4217, such as `SGD`.
    pub code: String,
    /// What stands before an amount, such as `S$`.
    pub symbol: String,
    /// The decimals of its smallest coin, from 0 to 4.
    pub decimals: u8,
}

/// A currency other than that of POINT.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ForeignCurrency {
    /// The currency.
    pub currency: Currency,
    /// Its last exchange rate, which may be stale. Null until three reporters have posted one.
    pub rate: Option<CurrencyRate>,
}

/// The value of one unit of a currency, in 0.000000000001 POINT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct CurrencyRate {
    /// The median of the reports, as far as the daily bound allows.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// What a holder gets for the currency: the lowest of `price` and the newest reports, less the spread.
    #[serde(with = "Decimal")]
    pub bid: u64,
    /// What a holder pays for the currency: the highest of `price` and the newest reports, plus the spread.
    #[serde(with = "Decimal")]
    pub ask: u64,
    /// When the rate goes stale, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// Whether the median is beyond the daily bound. Such a rate is stale.
    pub is_bounded: bool,
    /// The UTC day of the last update, counted from the Unix epoch.
    pub day: u64,
    /// The price with which that day began.
    #[serde(with = "Decimal")]
    pub opening: u64,
}

/// One reporter's exchange rate for a currency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RateReport")]
#[non_exhaustive]
pub struct Report {
    /// The reporter.
    pub reporter: AccountId,
    /// The value of one unit of the currency, in 0.000000000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// When the reporter's source published the rate, in milliseconds since the Unix epoch.
    pub as_of_ms: u64,
}

/// An amount of a currency.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Money {
    /// The currency's code.
    pub currency: String,
    /// The amount, in units of 0.0001.
    #[serde(with = "Decimal")]
    pub units: u64,
}

//! The framework's prelude, and the permanent numbers by which modules address each other.

pub(crate) use crate::framework::prelude::*;

pub(crate) const ASSETS_MODULE: u16 = 1;
pub(crate) const RECORDS_MODULE: u16 = 2;
pub(crate) const KEYS_MODULE: u16 = 3;
pub(crate) const COUNCIL_MODULE: u16 = 4;
pub(crate) const DUTIES_MODULE: u16 = 5;
pub(crate) const ISSUERS_MODULE: u16 = 6;
pub(crate) const PAYMENTS_MODULE: u16 = 7;
pub(crate) const MEMBERS_MODULE: u16 = 8;
pub(crate) const POINTS_MODULE: u16 = 9;
pub(crate) const RESERVE_MODULE: u16 = 10;
pub(crate) const EXCHANGE_MODULE: u16 = 11;
pub(crate) const SETTLEMENT_MODULE: u16 = 12;
pub(crate) const EQUITY_MODULE: u16 = 13;
pub(crate) const REWARDS_MODULE: u16 = 14;
pub(crate) const MARKET_MODULE: u16 = 15;
pub(crate) const GOV_MODULE: u16 = 16;
pub(crate) const MALL_MODULE: u16 = 17;
pub(crate) const CHANNELS_MODULE: u16 = 18;
pub(crate) const PRIVATE_MODULE: u16 = 19;
pub(crate) const CREDENTIALS_MODULE: u16 = 20;
pub(crate) const SHIELDED_MODULE: u16 = 21;
pub(crate) const RECOVERY_MODULE: u16 = 22;
pub(crate) const BILLS_MODULE: u16 = 23;
pub(crate) const CONTRACTS_MODULE: u16 = 24;
pub(crate) const EVM_MODULE: u16 = 25;
pub(crate) const GROWTH_MODULE: u16 = 26;
pub(crate) const CURRENCIES_MODULE: u16 = 27;

//! Tests of points, the exchange, the reserve and settlement.

mod bills_and_vouchers;
mod counters;
mod cover;
mod currencies;
mod foreign_gateways;
mod model;
mod parameters;
mod roles;
mod rules;
mod staff_refunds;

//! Tests of WMALL, its market, its income and the association.

mod administration;
mod association;
mod auctions;
mod classes;
pub(super) mod committee;
pub(super) mod consumers;
mod governance;
mod income;
mod model;
mod parameters;
mod trading;

//! The three areas of the program: the store, the ledger and the business. The Cargo features `ledger` and
//! `business` select the last two.
//!
//! Each area's directory registers all that the area adds to the program, through [`Area`]. The commands themselves
//! are in `crate::cmd`.

mod area;
#[cfg(feature = "business")]
mod business;
#[cfg(feature = "ledger")]
mod ledger;
mod output_schemas;
mod store;

#[cfg(not(feature = "business"))]
pub(crate) use area::LeftOut as Business;
#[cfg(not(feature = "ledger"))]
pub(crate) use area::LeftOut as Ledger;
pub(crate) use area::{Area, CommandFuture, ProcessNeeds, boxed};
#[cfg(feature = "business")]
pub(crate) use business::Business;
#[cfg(feature = "ledger")]
pub(crate) use ledger::Ledger;
pub(crate) use output_schemas::OutputSchemas;
pub(crate) use store::Store;

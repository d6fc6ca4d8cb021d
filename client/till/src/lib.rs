//! Connects a merchant's own system to the ledger: imports till exports, and receives sales by webhook.
//!
//! Every sale has a reference that the ledger counts once, so both can repeat any step after a crash.

#![warn(missing_docs)]

mod amount;
mod connector;
mod error;
mod export;
mod formula;
mod queue;
mod repeats;
mod rows;
mod sale;
#[cfg(test)]
mod tests;
mod text;

pub use amount::{DecimalMark, Per};
pub use connector::{Connector, ConnectorOptions};
pub use error::TillError;
pub use export::{Export, Totals};
pub use formula::inert;
pub use rows::Columns;
pub use sale::{Till, member_number};

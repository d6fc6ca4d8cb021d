//! Connects a merchant's own system to the ledger: imports till exports and catalogues, receives sales by webhook,
//! and exports sales reports.
//!
//! Every sale has a reference that the ledger counts once, so the importer and the connector can repeat any step after a crash.

#![warn(missing_docs)]

mod amount;
mod catalogue;
mod connector;
mod error;
mod export;
mod formula;
mod notation;
mod queue;
mod repeats;
mod report;
mod rows;
mod sale;
#[cfg(test)]
mod tests;
mod text;

pub use amount::{DecimalMark, Per};
pub use catalogue::{
    Catalogue, CatalogueColumns, CatalogueTotals, MAX_DESCRIPTION_BYTES, MAX_IMAGE_BYTES, Updated, image_type,
};
pub use connector::{Connector, ConnectorOptions};
pub use error::TillError;
pub use export::{Export, Totals};
pub use formula::{inert, spreadsheet};
pub use report::{Day, Grouping, SalesReport, SalesRow};
pub use rows::Columns;
pub use sale::{Till, member_number};

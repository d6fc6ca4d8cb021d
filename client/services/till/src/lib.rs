//! Connects a merchant's own system to the ledger: imports till exports and catalogues, receives sales by webhook,
//! and exports sales reports.
//!
//! Every sale has a reference that the ledger counts once, so the importer and the connector can repeat any step after a crash.

#![warn(missing_docs)]

mod amount;
mod balances;
mod catalogue;
mod connector;
mod encoding;
mod error;
mod export;
mod findings;
mod formula;
mod http;
mod language;
mod notation;
mod notices;
mod planner;
mod profile;
mod queue;
mod rates;
mod receipts;
mod recording;
mod repeats;
mod report;
mod rows;
mod sale;
mod sale_cells;
mod terms;
#[cfg(test)]
mod tests;
mod text;
mod till;
mod webhook;
mod workbook;

pub use amount::{DecimalMark, Per};
pub use balances::{BalanceColumns, Balances, Comparison, Difference};
pub use catalogue::{
    Catalogue, CatalogueColumns, CatalogueTotals, MAX_DESCRIPTION_BYTES, MAX_IMAGE_BYTES, Updated,
    image_type, store_product_file,
};
pub use connector::{Connector, ConnectorOptions, Source};
pub use encoding::{Encoding, decode_text};
pub use error::{BadRow, BadRows, TillError};
pub use export::{Export, ExportOptions};
pub use findings::{Findings, Totals};
pub use formula::{inert, spreadsheet};
pub use language::with_translation;
pub use planner::{DeviceBatch, SalePlanner};
pub use profile::{Lines, Profile};
#[doc(hidden)]
pub use rates::{MAX_RATES_BYTES, ReferenceRates, iso_currency};
pub use report::{Day, Grouping, SalesReport, SalesRow};
pub use rows::{Columns, split_line_into_cells};
pub use sale::member_number;
pub use terms::{Moment, parse_discount};
pub use text::FileOptions;
pub use till::Till;

//! Data services: exports the ledger's events as tables, and computes a shop's insights.
//!
//! The computations are pure functions of orders and daily sums; `read` fetches those from a validator.
//! docs/business/guides/data.md defines the tables and the figures.

#![warn(missing_docs)]

mod alerts;
mod customers;
mod export;
mod forecast;
mod funnel;
mod read;
mod together;

pub use alerts::{Alert, AlertKind};
pub use customers::{
    Cohort, CustomerScore, Purchase, Segment, SegmentTotal, cohorts, scores, segments,
};
pub use export::{Destination, ExportError, ExportGap, Exported, GapKind, Scope, export};
pub use forecast::{DayForecast, RedemptionForecast};
pub use funnel::Funnel;
pub use read::{Insights, Recent};
pub use together::BoughtTogether;

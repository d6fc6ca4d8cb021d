//! The results of reading a file: totals, a preview, warnings and bad rows.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_ledger::json::Decimal;

use crate::error::BadRows;
use crate::language::tr;
use crate::sale::{Refund, Sale};

/// Number of rows that a preview shows.
pub(crate) const PREVIEW_ROWS: usize = 10;
const MAX_WARNINGS: usize = 20;

/// Counts and sums over the rows of a till export. Amounts of points are in whole points, not in
/// the ledger's base units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "TillTotals")]
pub struct Totals {
    /// Rows of data.
    pub rows: u64,
    /// Rows that are skipped because they have no member.
    pub without_member: u64,
    /// Rows that repeat an earlier row.
    pub duplicates: u64,
    /// Sales whose amount is less than one point.
    pub without_points: u64,
    /// Sales that award points.
    pub awards: u64,
    /// Refunds that reverse points.
    pub reversals: u64,
    /// Number of different members.
    pub members: u64,
    /// Sum of the awards.
    #[serde(with = "Decimal")]
    pub points_awarded: u64,
    /// Sum of the reversals.
    #[serde(with = "Decimal")]
    pub points_reversed: u64,
}

impl Totals {
    pub(crate) fn add_sale(&mut self, sale: &Sale<String>) {
        let awarded = sale.points.max(0).unsigned_abs();
        let reversed = match sale.refund {
            Some(Refund::Leaves(kept)) => awarded.saturating_sub(kept),
            _ => sale.points.min(0).unsigned_abs(),
        };

        self.without_points += u64::from(!sale.has_effect());
        self.awards += u64::from(awarded > 0);
        self.reversals += u64::from(reversed > 0);
        self.points_awarded += awarded;
        self.points_reversed += reversed;
    }
}

/// The importer's report on a file: its encoding, a preview, warnings and bad rows.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[schemars(rename = "ImportFindings")]
#[non_exhaustive]
pub struct Findings {
    /// The file's encoding. Null for a workbook.
    pub encoding: Option<&'static str>,
    /// The first ten sales or products, as they were understood.
    pub preview: Vec<String>,
    /// What the importer has assumed, and how to change that.
    pub warnings: Vec<String>,
    /// The rows that cannot be read or, after sending, that the ledger has rejected.
    pub bad_rows: BadRows,
}

impl Findings {
    /// Adds a warning, unless it is a duplicate. One line stands for all warnings beyond the limit.
    pub(crate) fn warn(&mut self, warning: String) {
        let warning = crate::language::translate(&warning).to_owned();
        if self.warnings.contains(&warning) {
            return;
        }

        match self.warnings.len() {
            ..MAX_WARNINGS => self.warnings.push(warning),
            MAX_WARNINGS => self.warnings.push(tr!("further warnings are not shown")),
            _ => {}
        }
    }
}

//! Checks a whole till export, and then sends it to the ledger in batches.

use std::io::Read;
use std::time::Duration;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_runtime::points::MAX_ENTRIES;
use wmall_client::{ChainError, RecordError, Recording};
use wmall_ledger::json::Decimal;

use crate::amount::{DecimalMark, Per};
use crate::error::{TillError, invalid};
use crate::notation::Notation;
use crate::repeats::{Groups, Spool, hash};
use crate::rows::{Columns, Rows, is_total};
use crate::sale::{Till, member_number, reference};

const MAX_ROWS: u64 = 10_000_000;
/// Attempts per batch while the chain is unreachable or slow.
const ATTEMPTS: u32 = 3;
const ROW_HINT: &str = "correct the row; docs/guides/till.md lists the accepted forms";

/// What an export contains. Points are whole points.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "TillTotals")]
pub struct Totals {
    /// Rows of data. Each counts in one of the next five fields.
    pub rows: u64,
    /// Rows that are skipped because they have no member.
    pub without_member: u64,
    /// Rows that repeat an earlier row.
    pub duplicates: u64,
    /// Rows whose amount is less than one point.
    pub without_points: u64,
    /// Rows that award points.
    pub awards: u64,
    /// Rows that reverse points.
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
    fn count(&mut self, points: i64) {
        match points {
            0 => self.without_points += 1,
            1.. => {
                (self.awards, self.points_awarded) =
                    (self.awards + 1, self.points_awarded + points.unsigned_abs())
            }
            _ => {
                (self.reversals, self.points_reversed) =
                    (self.reversals + 1, self.points_reversed + points.unsigned_abs())
            }
        }
    }
}

/// A row with a member. `amounts` has its value under each decimal mark.
#[derive(Encode, Decode)]
struct Sale {
    line: u64,
    reference: String,
    member: String,
    amounts: [i128; 2],
}

/// A till export in which every row is valid. Its rows are in a temporary file.
pub struct Export {
    sales: Spool<Sale>,
    mark: usize,
    per: Per,
    /// What the export contains.
    pub totals: Totals,
}

impl Export {
    /// Reads and checks a whole export, in bounded memory. Without `mark`, the amounts must reveal their decimal mark.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] with the line of a bad or ambiguous row.
    pub fn read(
        input: impl Read,
        columns: &Columns,
        mark: Option<DecimalMark>,
        per: Per,
    ) -> Result<Self, TillError> {
        let (mut rows, mut sales, mut totals) =
            (Rows::open(input, &columns.layout())?, Spool::new()?, Totals::default());
        let mut notation = Notation::new(mark, rows.separator, ROW_HINT);
        while let Some((line, [text, member, amount])) = rows.next()? {
            let bad_row = |why: String| invalid(line, why, ROW_HINT);
            totals.rows += 1;
            if totals.rows > MAX_ROWS {
                return Err(invalid(line, format!("the file has more than {MAX_ROWS} rows"), "split it"));
            }
            // The row of totals below a spreadsheet may also sum the member column.
            match if is_total(&text) { None } else { member_number(&member).map_err(bad_row)? } {
                None => totals.without_member += 1,
                Some(member) => {
                    let reference = reference(&text).map_err(bad_row)?.into();
                    sales.push(&Sale {
                        line,
                        reference,
                        member: member.into(),
                        amounts: notation.read(line, &amount)?,
                    })?;
                }
            }
        }
        let mut export = Self { sales, mark: notation.mark()?, per, totals };
        export.count()?;
        Ok(export)
    }

    fn points(&self, sale: &Sale) -> Result<i64, TillError> {
        self.per
            .points(sale.amounts[self.mark])
            .map_err(|why| invalid(sale.line, why, "check the row, --columns and --per"))
    }

    /// Completes the totals, and rejects a reference that stands for two different sales.
    fn count(&mut self) -> Result<(), TillError> {
        let (mut references, mut members) = (Groups::new()?, Groups::new()?);
        for sale in self.sales.read()? {
            let sale = sale?;
            let content = hash(format!("{} {}", sale.amounts[self.mark], sale.member).as_bytes()) as u64;
            references.push(&sale.reference, (sale.line, content, self.points(&sale)?))?;
            members.push(&sale.member, ())?;
        }
        let (totals, mut conflict) = (&mut self.totals, None);
        members.for_each(|_| totals.members += 1)?;
        references.for_each(|rows| {
            let (first, content, points) = rows[0].1;
            let other = rows.iter().find(|(_, row)| row.1 != content).map(|(_, row)| (row.0, first));
            conflict = conflict.into_iter().chain(other).min();
            totals.count(points);
            totals.duplicates += rows.len() as u64 - 1;
        })?;
        conflict.map_or(Ok(()), |(line, first)| {
            let why = format!("line {first} has the same reference with another member or amount");
            Err(invalid(line, why, "export one row per sale, and give each refund its own reference"))
        })
    }

    /// Records the export's sales in file order, and returns once all are final. `progress` gets the totals so far.
    ///
    /// # Errors
    ///
    /// [`TillError::Conflict`] or [`TillError::Ledger`]. Earlier batches stay recorded, and importing the same file
    /// again skips them.
    pub async fn send(&mut self, till: &Till, progress: impl Fn(Recording)) -> Result<Recording, TillError> {
        let (mut sales, mut all) = (self.sales.read()?, Recording::default());
        loop {
            let (mut lines, mut entries) = (Vec::new(), Vec::new());
            while entries.len() < MAX_ENTRIES
                && let Some(sale) = sales.next().transpose()?
            {
                let points = self.points(&sale)?;
                if points != 0 {
                    lines.push(sale.line);
                    entries.push(till.entry(sale.reference, till.secret.member(&sale.member), points));
                }
            }
            let Some(&line) = lines.first() else { return Ok(all) };
            let mut result = till.record(&entries).await;
            for _ in 1..ATTEMPTS {
                use ChainError::{NotProven, Refused, Timeout, Unreachable};
                if matches!(
                    result,
                    Err(RecordError::Chain(NotProven(_) | Refused(_) | Timeout { .. } | Unreachable(_)))
                ) {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    result = till.record(&entries).await;
                }
            }
            let batch = result.map_err(|source| match source {
                RecordError::Conflict(at) => {
                    TillError::Conflict { line: lines[at], reference: entries.swap_remove(at).reference }
                }
                source => TillError::Ledger { line, source },
            })?;
            (all.recorded, all.repeated) = (all.recorded + batch.recorded, all.repeated + batch.repeated);
            progress(all);
        }
    }
}

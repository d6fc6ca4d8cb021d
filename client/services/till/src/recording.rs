//! Sends a checked till export to the ledger in batches.

use wmall_chain_api::show_amount;
use wmall_chain_runtime::points::{ENTRY_CONFLICT, MAX_ENTRIES};
use wmall_chain_runtime::{explain, queries, result_code};
use wmall_client::{RecordError, Recording};

use crate::error::{BadRow, BadRows, TillError};
use crate::export::Export;
use crate::language::tr;
use crate::planner::SalePlanner;
use crate::till::{self, DAILY_LIMIT_CODE, Till, with_retries};

/// The import stops once this many sales of one batch exceed the daily limit.
const MAX_DAILY_LIMIT_REJECTIONS: usize = 100;

fn nothing_imported(source: impl Into<RecordError>) -> TillError {
    TillError::Ledger {
        line: 1,
        source: source.into(),
    }
}

impl Export {
    /// Returns the units of points that the sales which are not recorded yet would move.
    async fn new_units(&mut self, till: &Till) -> Result<u64, TillError> {
        let planner = SalePlanner::new(&till.chain, till.program);
        let mut pending = self.sales.read()?;
        let mut units = 0u64;

        loop {
            let batch = pending.by_ref().take(MAX_ENTRIES);
            let batch = batch.map(|placed| placed.map(|(.., sale)| till.hash_member(sale)));
            let batch = batch.collect::<Result<Vec<_>, _>>()?;
            if batch.is_empty() {
                return Ok(units);
            }

            for effect in planner
                .check_batch(&batch)
                .await
                .map_err(nothing_imported)?
            {
                units = units.saturating_add(effect.units);
            }
        }
    }

    /// Fails if the key is a manager's, and the file would use the part of its limit that its tills need.
    async fn check_share_of_tills(&mut self, till: &Till) -> Result<(), TillError> {
        let query = queries::LimitsLeft {
            merchant: till.program.merchant,
            account: till.key.account(),
            at_ms: wmall_runtime::clock::now_ms(),
        };
        let left = till.chain.run_query_if_supported(query).await;
        let left = left.map_err(nothing_imported)?.flatten();
        let Some(left) = left.filter(|left| left.spare_points < left.points) else {
            return Ok(());
        };

        let units = self.new_units(till).await?;
        if units <= left.spare_points {
            return Ok(());
        }

        let [needed, spare] =
            [units, left.spare_points].map(|units| show_amount(units, till.program.decimals));
        let reason = tr!(
            "the file moves {} points, but the daily limit leaves {} beside the tills' share; import a part, or use the merchant's key",
            needed,
            spare
        );
        Err(nothing_imported(RecordError::Rejected {
            code: DAILY_LIMIT_CODE,
            reason,
        }))
    }

    /// Like [`Self::record`], but fails at the end if the ledger has rejected a sale.
    ///
    /// # Errors
    ///
    /// As [`Self::record`], or [`TillError::Conflict`].
    pub async fn send(
        &mut self,
        till: &Till,
        progress: impl Fn(Recording),
    ) -> Result<Recording, TillError> {
        let (recording, rejected) = self.record(till, progress).await?;
        rejected.check().map(|()| recording)
    }

    /// Records the sales, and waits until all are final. Returns the totals and the rows that the
    /// ledger has rejected. `progress` is called with the running totals after each batch.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] if the file has a bad row. [`TillError::Ledger`] if the ledger stops
    /// accepting sales; importing the same file again skips the sales that are already recorded.
    pub async fn record(
        &mut self,
        till: &Till,
        progress: impl Fn(Recording),
    ) -> Result<(Recording, BadRows), TillError> {
        self.findings.bad_rows.check()?;
        self.check_share_of_tills(till).await?;

        let mut pending = self
            .sales
            .read()?
            .map(|placed| placed.map(|(line, _, sale)| (line, till.hash_member(sale))))
            .peekable();
        let mut recording = Recording::default();
        let mut rejected = BadRows::default();
        let mut ineffective_refunds = 0;

        loop {
            let mut lines = Vec::new();
            let mut sales = Vec::new();
            while let Some(next) = pending.next_if(|next| {
                next.as_ref()
                    .map_or(true, |(_, sale)| till::fits_in_batch(&sales, sale))
            }) {
                let (line, sale) = next?;
                lines.push(line);
                sales.push(sale);
            }
            let Some(&line) = lines.first() else {
                if ineffective_refunds > 1 {
                    let total = tr!("{} refunds have changed nothing", ineffective_refunds);
                    self.findings.warnings.push(total);
                }
                return Ok((recording, rejected));
            };

            let batch = with_retries(|| till.record_sales(&sales))
                .await
                .map_err(|source| TillError::Ledger { line, source })?;
            if batch
                .rejected
                .iter()
                .filter(|(_, code)| *code == DAILY_LIMIT_CODE)
                .count()
                >= MAX_DAILY_LIMIT_REJECTIONS
            {
                let source = RecordError::Rejected {
                    code: DAILY_LIMIT_CODE,
                    reason: explain(DAILY_LIMIT_CODE),
                };
                return Err(TillError::Ledger {
                    line: rejected
                        .rows
                        .first()
                        .map_or(lines[batch.rejected[0].0], |row| row.line),
                    source,
                });
            }

            ineffective_refunds += batch.unmatched.len() + batch.skipped.len();
            for index in batch.unmatched {
                self.findings.warn(tr!("line {}: the refund changes nothing, because its sale has no points on the ledger", lines[index]));
            }
            for index in batch.skipped {
                self.findings.warn(tr!(
                    "line {}: {}",
                    lines[index],
                    till::REFUND_SKIPPED_MESSAGE
                ));
            }

            for (index, code) in batch.rejected {
                let reference = sales[index].reference.clone();
                let hint = match code {
                    ENTRY_CONFLICT => {
                        "use the --per and --columns of the first import, or give the row a new reference"
                    }
                    till::REFUND_EXCEEDS_SALE_CODE => {
                        "check the amount, and the earlier refunds of this sale"
                    }
                    _ => result_code(code).hint,
                };
                rejected.push(BadRow {
                    line: lines[index],
                    reason: till::rejection_reason(&reference, code),
                    hint,
                    result: Some(code),
                    reference,
                });
            }

            till::add_entry_counts(&mut recording, batch.entries);
            progress(recording);
        }
    }
}

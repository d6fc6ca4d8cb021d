//! Joins the rows that share a reference into one sale and its refunds.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use wmall_chain_api::canonical_member;

use crate::amount::Per;
use crate::error::{TillError, invalid_line_error};
use crate::findings::Findings;
use crate::language::tr;
use crate::profile::Lines;
use crate::repeats::TempFileGroups;
use crate::sale::{ParsedSale, Refund, Sale, SaleStatus};

const LINES_HINT: &str = "add --lines sum if each row has the amount of one item, or --lines once if each repeats the receipt's total; a refund needs its own reference, or a column `type`";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct SaleRow {
    pub(crate) line: u64,
    /// A hash of the columns that are not read.
    pub(crate) ignored_hash: u64,
    pub(crate) statement: ParsedSale,
}

/// The first line number of a sale, its amount, and the sale itself.
pub(crate) type SaleAtLine = (u64, i128, Sale<String>);

/// Merges the rows of one sale, or of one refund, into a single row. `rows` must not be empty.
fn merge_rows(rows: &[&SaleRow], lines: Option<Lines>) -> Result<SaleRow, TillError> {
    let mut joined = rows[0].clone();
    let differs = |row: &SaleRow, what| {
        invalid_line_error(
            row.line,
            tr!(
                "line {} has the same reference {}",
                rows[0].line,
                crate::language::translate(what)
            ),
            LINES_HINT,
        )
    };

    if lines == Some(Lines::Sum) && rows.len() > 1 {
        let is_refund = joined.statement.is_refund();
        let mut counted = rows
            .iter()
            .map(|row| &row.statement)
            .filter(|statement| statement.status != SaleStatus::Void)
            .peekable();
        if counted.peek().is_some() {
            joined.statement.status = if is_refund {
                SaleStatus::Refund
            } else {
                SaleStatus::Paid
            };
        }

        (joined.statement.amount, joined.statement.refunded) =
            counted.fold((0, 0), |(amount, refunded), statement| {
                let returned = if statement.status == SaleStatus::Refunded {
                    statement.amount
                } else {
                    statement.refunded
                };
                (amount + statement.amount, refunded + returned.abs())
            });

        if rows
            .iter()
            .any(|row| row.statement.status == SaleStatus::PartlyRefunded)
        {
            joined.statement.status = joined.statement.status.max(SaleStatus::PartlyRefunded);
        }
    }

    for row in &rows[1..] {
        if let Some(member) = &row.statement.member
            && canonical_member(
                joined
                    .statement
                    .member
                    .get_or_insert_with(|| member.clone()),
            ) != canonical_member(member)
        {
            return Err(differs(row, "with another member"));
        }

        match lines {
            Some(Lines::Sum) => continue,
            _ if row.statement.amount != joined.statement.amount => {
                return Err(differs(row, "with another amount"));
            }
            None if row.ignored_hash != joined.ignored_hash => {
                return Err(differs(row, "and amount, but differs in another column"));
            }
            _ => {}
        }

        joined.statement.status = joined.statement.status.max(row.statement.status);
        joined.statement.refunded = joined
            .statement
            .refunded
            .abs()
            .max(row.statement.refunded.abs());
    }
    Ok(joined)
}

/// Returns the sale and the refunds in the rows of one reference, which are in file order.
pub(crate) fn sale_and_refunds_of_rows(
    rows: &[&SaleRow],
    lines: Option<Lines>,
    per: Per,
) -> Result<Vec<SaleAtLine>, TillError> {
    let (mut refunds, items): (Vec<&SaleRow>, Vec<&SaleRow>) =
        rows.iter().partition(|row| row.statement.is_refund());
    let mut joined = Vec::from_iter(
        (!items.is_empty())
            .then(|| merge_rows(&items, lines))
            .transpose()?,
    );
    if joined
        .first()
        .is_some_and(|sale| sale.statement.member.is_none())
    {
        return Ok(Vec::new());
    }

    if joined.first().is_some_and(|sale| {
        sale.statement.status >= SaleStatus::Refunded || sale.statement.refunded != 0
    }) {
        // The sale's own row already accounts for its refunds.
        refunds.clear();
    }

    let mut seen = BTreeSet::new();
    // The rows of a refund with its own reference form one receipt, and are merged. Rows that use
    // the sale's reference are separate refunds.
    let is_receipt = |row: &&SaleRow| {
        row.statement
            .sale
            .as_ref()
            .map_or(items.is_empty(), |sale| *sale != row.statement.reference)
    };
    if !refunds.is_empty() && (lines == Some(Lines::Sum) || refunds.iter().all(is_receipt)) {
        refunds.sort_by_key(|row| &row.statement.sale);
        for of_sale in refunds.chunk_by(|one, other| one.statement.sale == other.statement.sale) {
            joined.push(merge_rows(of_sale, lines)?);
        }
    } else {
        refunds.retain(|row| {
            seen.insert((&row.statement, lines.is_none().then_some(row.ignored_hash)))
        });
        joined.extend(refunds.into_iter().cloned());
    }

    // Give refunds of the same number of points the ordinals 1, 2 and so on, so that they are not
    // mistaken for repeats of one refund.
    let mut counts = BTreeMap::<i64, u32>::new();
    let place = |SaleRow {
                     line,
                     statement: says,
                     ..
                 }| {
        let amount = says.amount;
        let mut sale = says
            .into_sale(per)
            .map_err(|why| invalid_line_error(line, why, "check the row, --columns and --per"))?;
        if let Some(Refund::Of { ordinal, .. }) = &mut sale.refund {
            *ordinal = *counts
                .entry(sale.points)
                .and_modify(|count| *count += 1)
                .or_insert(1);
        }
        Ok((line, amount, sale))
    };
    joined.into_iter().map(place).collect()
}

/// Returns a refund for each point that a sale keeps only because its refunds are rounded down one
/// by one. With these, the sale keeps the same points as after a webhook with the refunded total.
pub(crate) fn rounding_refunds(sale_and_refunds: &[SaleAtLine], per: Per) -> Vec<SaleAtLine> {
    let [(_, amount, sale @ Sale { refund: None, .. }), refunds @ ..] = sale_and_refunds else {
        return Vec::new();
    };
    let Some((line, ..)) = refunds.last() else {
        return Vec::new();
    };

    let kept_amount = amount
        - refunds
            .iter()
            .map(|(_, amount, _)| amount.abs())
            .sum::<i128>();
    let kept_points = sale.points
        + refunds
            .iter()
            .map(|(.., refund)| refund.points)
            .sum::<i64>();
    let excess = kept_points - per.points(kept_amount.max(0)).unwrap_or(kept_points);

    let refund = |ordinal| Sale {
        reference: crate::planner::derived_reference(&sale.reference, "rounding"),
        member: sale.member.clone(),
        points: -1,
        refund: Some(Refund::Of {
            sale: Some(sale.reference.clone()),
            ordinal,
        }),
    };
    (1..=excess.max(0) as u32)
        .map(|ordinal| (*line, 0, refund(ordinal)))
        .collect()
}

/// Finds refunds that a file may report twice: once through the status of the sale's row, and again
/// as a negative row that does not name the sale. Each value is `(is_refund, line)`.
pub(crate) struct DuplicateRefundDetector(TempFileGroups<(bool, u64)>);

impl DuplicateRefundDetector {
    pub(crate) fn new() -> std::io::Result<Self> {
        TempFileGroups::new().map(Self)
    }

    /// Adds a candidate. Call this with the first result of [`sale_and_refunds_of_rows`] for each reference.
    pub(crate) fn push(&mut self, (line, amount, sale): &SaleAtLine) -> std::io::Result<()> {
        let Some(member) = &sale.member.as_deref().map(canonical_member) else {
            return Ok(());
        };

        let member_and_amount = || format!("{member}\n{}", amount.abs());
        match sale.refund {
            // A void cancels a whole sale, so match it by member and amount. A refund may be
            // partial, so the next arm matches by member alone.
            Some(Refund::Leaves(_)) if sale.points == 0 => {
                self.0.push(&member_and_amount(), (false, *line))
            }
            Some(Refund::Leaves(_)) => self.0.push(member, (false, *line)),
            None | Some(Refund::Of { sale: None, .. }) if sale.points < 0 => {
                [member, &member_and_amount()]
                    .iter()
                    .try_for_each(|key| self.0.push(key, (true, *line)))
            }
            _ => Ok(()),
        }
    }

    /// Reports each refund that may be a duplicate as a bad row.
    pub(crate) fn report_as_bad_rows(self, findings: &mut Findings) -> Result<(), TillError> {
        let hint = "name the column with the refunded sale, as in --columns sale=original; if every refund has a negative row, use --columns status=none,refunded=none";
        self.0.for_each(|rows| {
            let (false, sale) = rows[0].1 else {
                return Ok(());
            };

            for (_, (_, line)) in rows.iter().filter(|(_, (is_refund, _))| *is_refund) {
                let why = tr!(
                    "the refund names no sale, and may repeat the one that line {} states",
                    sale
                );
                findings
                    .bad_rows
                    .ok_or_record::<()>(Err(invalid_line_error(*line, why, hint)))?;
            }
            Ok(())
        })
    }
}

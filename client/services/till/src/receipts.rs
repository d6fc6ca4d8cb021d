//! Joins the rows that share a reference into one sale and its refunds.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};

use crate::amount::Per;
use crate::error::{TillError, invalid};
use crate::findings::Findings;
use crate::profile::Lines;
use crate::repeats::Groups;
use crate::sale::{Refund, Sale, Statement, Status};

const LINES_HINT: &str = "add --lines sum if each row has the amount of one item, or --lines once if each repeats the receipt's total; a refund needs its own reference, or a column `type`";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct Row {
    pub(crate) line: u64,
    /// A hash of the columns that are not read.
    pub(crate) rest: u64,
    pub(crate) says: Statement,
}

/// The first line number of a sale, its amount, and the sale itself.
pub(crate) type Placed = (u64, i128, Sale<String>);

/// Merges the rows of one sale, or of one refund, into a single row. `rows` must not be empty.
fn join(rows: &[&Row], lines: Option<Lines>) -> Result<Row, TillError> {
    let mut joined = rows[0].clone();
    let differs = |row: &Row, what| {
        invalid(
            row.line,
            format!("line {} has the same reference {what}", rows[0].line),
            LINES_HINT,
        )
    };

    if lines == Some(Lines::Sum) && rows.len() > 1 {
        let is_refund = joined.says.is_refund();
        let mut counted = rows
            .iter()
            .map(|row| &row.says)
            .filter(|says| says.status != Status::Void)
            .peekable();
        if counted.peek().is_some() {
            joined.says.status = if is_refund {
                Status::Refund
            } else {
                Status::Paid
            };
        }

        (joined.says.amount, joined.says.refunded) =
            counted.fold((0, 0), |(amount, refunded), says| {
                let returned = if says.status == Status::Refunded {
                    says.amount
                } else {
                    says.refunded
                };
                (amount + says.amount, refunded + returned.abs())
            });

        if rows
            .iter()
            .any(|row| row.says.status == Status::PartlyRefunded)
        {
            joined.says.status = joined.says.status.max(Status::PartlyRefunded);
        }
    }

    for row in &rows[1..] {
        if let Some(member) = &row.says.member
            && joined.says.member.get_or_insert_with(|| member.clone()) != member
        {
            return Err(differs(row, "with another member"));
        }

        match lines {
            Some(Lines::Sum) => continue,
            _ if row.says.amount != joined.says.amount => {
                return Err(differs(row, "with another amount"));
            }
            None if row.rest != joined.rest => {
                return Err(differs(row, "and amount, but differs in another column"));
            }
            _ => {}
        }

        joined.says.status = joined.says.status.max(row.says.status);
        joined.says.refunded = joined.says.refunded.abs().max(row.says.refunded.abs());
    }
    Ok(joined)
}

/// Returns the sale and the refunds in the rows of one reference, which are in file order.
pub(crate) fn sales(
    rows: &[&Row],
    lines: Option<Lines>,
    per: Per,
) -> Result<Vec<Placed>, TillError> {
    let (mut refunds, items): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| row.says.is_refund());
    let mut joined = Vec::from_iter(
        (!items.is_empty())
            .then(|| join(&items, lines))
            .transpose()?,
    );
    if joined
        .first()
        .is_some_and(|sale| sale.says.member.is_none())
    {
        return Ok(Vec::new());
    }

    if joined
        .first()
        .is_some_and(|sale| sale.says.status >= Status::Refunded || sale.says.refunded != 0)
    {
        // The sale's own row already accounts for its refunds.
        refunds.clear();
    }

    let mut seen = BTreeSet::new();
    // The rows of a refund with its own reference form one receipt, and are merged. Rows that use
    // the sale's reference are separate refunds.
    let is_receipt = |row: &&Row| {
        row.says
            .sale
            .as_ref()
            .map_or(items.is_empty(), |sale| *sale != row.says.reference)
    };
    if !refunds.is_empty() && (lines == Some(Lines::Sum) || refunds.iter().all(is_receipt)) {
        refunds.sort_by_key(|row| &row.says.sale);
        for of_sale in refunds.chunk_by(|one, other| one.says.sale == other.says.sale) {
            joined.push(join(of_sale, lines)?);
        }
    } else {
        refunds.retain(|row| seen.insert((&row.says, lines.is_none().then_some(row.rest))));
        joined.extend(refunds.into_iter().cloned());
    }

    // Number the refunds of equal points, so that they can be told apart.
    let mut counts = BTreeMap::<i64, u32>::new();
    let place = |Row { line, says, .. }| {
        let amount = says.amount;
        let mut sale = says
            .into_sale(per)
            .map_err(|why| invalid(line, why, "check the row, --columns and --per"))?;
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

/// Finds the refunds that a file may state twice: by a sale's status, and in a row that names no
/// sale. Each value is `(is_refund, line)`.
pub(crate) struct Overlaps(Groups<(bool, u64)>);

impl Overlaps {
    pub(crate) fn new() -> std::io::Result<Self> {
        Groups::new().map(Self)
    }

    /// Adds a candidate. Call this with the first result of [`sales`] for each reference.
    pub(crate) fn push(&mut self, (line, amount, sale): &Placed) -> std::io::Result<()> {
        let Some(member) = &sale.member else {
            return Ok(());
        };

        let whole = || format!("{member}\n{}", amount.abs());
        match sale.refund {
            // A sale is voided as a whole, but can be refunded in parts.
            Some(Refund::Leaves(_)) if sale.points == 0 => self.0.push(&whole(), (false, *line)),
            Some(Refund::Leaves(_)) => self.0.push(member, (false, *line)),
            None | Some(Refund::Of { sale: None, .. }) if sale.points < 0 => [member, &whole()]
                .iter()
                .try_for_each(|key| self.0.push(key, (true, *line))),
            _ => Ok(()),
        }
    }

    /// Reports each refund that may be a duplicate as a bad row.
    pub(crate) fn report(self, findings: &mut Findings) -> Result<(), TillError> {
        let hint = "name the column with the refunded sale, as in --columns sale=original; if every refund has a negative row, use --columns status=none,refunded=none";
        self.0.for_each(|rows| {
            let (false, sale) = rows[0].1 else {
                return Ok(());
            };

            for (_, (_, line)) in rows.iter().filter(|(_, (is_refund, _))| *is_refund) {
                let why = format!(
                    "the refund names no sale, and may repeat the one that line {sale} states"
                );
                findings
                    .bad_rows
                    .keep::<()>(Err(invalid(*line, why, hint)))?;
            }
            Ok(())
        })
    }
}

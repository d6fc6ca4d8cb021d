//! Reads and checks a whole till export.

use std::collections::BTreeSet;
use std::io::Read;

use crate::amount::{DecimalMark, Per, format_amount};
use crate::error::{TillError, invalid_line_error, quoted, quoted_excerpt};
use crate::findings::{Findings, PREVIEW_ROWS, Totals};
use crate::language::tr;
use crate::notation::AmountNotation;
use crate::profile::{FileFields, Lines, Profile};
use crate::receipts::{self, DuplicateRefundDetector, SaleAtLine, SaleRow};
use crate::repeats::{TempFileGroups, TempFileList};
use crate::rows::{
    COLUMN_ROLES, ColumnLayout, Columns, ROLE_COUNT, RowReader, UNUSED_COLUMN, is_totals_label,
    normalise_name,
};
use crate::sale::{ParsedSale, Refund, SaleStatus, is_flag_set, parse_id, parse_reference};
use crate::sale_cells::SaleCells;
use crate::text::FileOptions;
use crate::till;

/// Indexes into `COLUMN_ROLES`.
const STATUS_COLUMN: usize = 3;
const TYPE_COLUMN: usize = 4;
const SALE_COLUMN: usize = 6;
const DIRECTION_COLUMN: usize = 8;

const MAX_ROWS: u64 = 10_000_000;
const REFUND_WITHOUT_SALE_WARNING: &str = "some refunds have only the reference of a sale outside this file, so equal refunds of one sale in different files count once; export a period that includes their sales";
const REPEATED_REFUNDS_WARNING: &str = "repeated rows count once, including refunds; if these are separate refunds, add a column that tells them apart, such as their time, and import the file again";
const BAD_ROW_HINT: &str = "correct the row; docs/business/guides/till.md lists the accepted forms";
const COLUMNS_HINT: &str = "choose the till with --profile, or name the file's columns, such as --columns reference=invoice,member=customer,amount=total";

/// How to read an export.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ExportOptions {
    /// The kind of till.
    pub profile: Profile,
    /// The columns that differ from the profile's.
    pub columns: Columns,
    /// How to treat several rows with the same reference. If set, it overrides `lines` in the
    /// profile.
    pub lines: Option<Lines>,
    /// The format of the file.
    pub file: FileOptions,
    /// A lower limit on the rows. Internal and unstable.
    #[doc(hidden)]
    pub max_rows: Option<u64>,
}

impl ExportOptions {
    /// Removes `sale` and `refunded` from a profile's alternative names if `--columns` gives them a role.
    fn unclaimed_names(&self, names: &str) -> String {
        let given = self.columns.0.iter().flatten();
        let given = Vec::from_iter(given.map(|name| normalise_name(name)));
        let is_claimed = |name: &str| {
            name != names
                && ["sale", "refunded"].contains(&name)
                && given.iter().any(|given| given == name)
        };
        Vec::from_iter(names.split('|').filter(|name| !is_claimed(name))).join("|")
    }

    fn multi_row_receipt_mode(&self) -> Option<Lines> {
        self.lines.or(self.profile.file.as_ref()?.lines)
    }

    /// Opens the file, and finds its columns by the names in `columns` or else in the profile.
    fn open(&self, input: impl Read) -> Result<RowReader<ROLE_COUNT>, TillError> {
        let missing = || {
            invalid_line_error(
                1,
                "the profile has no section [file]",
                "add one; docs/business/guides/till.md has an example",
            )
        };
        let FileFields {
            reference,
            member,
            amount,
            status,
            kind,
            refunded,
            sale,
            refund_id,
            direction,
            cancelled,
            optional,
            summary,
            ..
        } = self.profile.file.clone().ok_or_else(missing)?;

        let profile_names = [
            Some(reference),
            Some(member),
            Some(amount),
            status,
            kind,
            refunded,
            sale,
            refund_id,
            direction,
            cancelled,
        ];
        let names = std::array::from_fn(|role| {
            let name = match (&self.columns.0[role], &profile_names[role]) {
                (Some(given), _) => Some(given.clone()),
                (None, listed) => listed.as_deref().map(|names| self.unclaimed_names(names)),
            };
            name.filter(|name| name != "none")
                .map_or(UNUSED_COLUMN.into(), |name| normalise_name(&name))
        });

        let layout = ColumnLayout {
            names,
            required: 3,
            essential: &[0, 2],
            free_text: None,
            hint: COLUMNS_HINT,
        };
        let mut rows = RowReader::open(input, &layout, &self.file)?;
        rows.summary_starts = summary;

        let is_needed = |role: usize| {
            self.columns.0[role].is_some()
                || !(self.profile.statuses.others_are_paid
                    || optional.iter().any(|name| name == COLUMN_ROLES[role]))
        };
        match layout.names.iter().enumerate().find(|(role, name)| {
            *name != UNUSED_COLUMN && is_needed(*role) && !rows.has_column(*role)
        }) {
            Some((_, name)) => Err(invalid_line_error(
                1,
                tr!("the header has no column {}", quoted_excerpt(name)),
                "name it in --columns, or leave it out, as in --columns status=none",
            )),
            None => Ok(rows),
        }
    }
}

/// A row that is read before the file's decimal mark is known. Its amount and its refunded amount
/// each have one value per possible mark.
type RowAwaitingDecimalMark = (SaleRow, [[i128; 2]; 2]);

/// A till export that has been read. Its sales are in a temporary file.
pub struct Export {
    /// The sales in file order, except that refunds of a specific sale come last. An export may
    /// list its newest row first, and a sale must be recorded before its refund.
    pub(crate) sales: TempFileList<SaleAtLine>,
    /// What the export contains.
    pub totals: Totals,
    /// The file's encoding, preview, warnings and bad rows.
    pub findings: Findings,
    /// The columns that are not read.
    pub ignored_columns: Vec<String>,
    /// Number of rows whose status is void or unpaid.
    pub not_paid: u64,
    /// The references of a bill's rows in which the shop is the buyer.
    own_purchases: BTreeSet<String>,
}

fn format_sale_preview((line, amount, sale): &SaleAtLine) -> String {
    let effect = match &sale.refund {
        Some(Refund::Leaves(_)) if sale.points == 0 => "void".into(),
        Some(Refund::Leaves(kept)) => {
            tr!("{} points, of which refunds leave {}", sale.points, kept)
        }
        Some(Refund::Of { sale: Some(of), .. }) => {
            tr!("{} points, refunding {}", sale.points, quoted(&of))
        }
        _ => tr!("{} points", sale.points),
    };
    let member = sale.member.as_deref().unwrap_or_default();
    tr!(
        "line {}: reference {}, member {}, amount {}: {}",
        line,
        quoted(&sale.reference),
        quoted(&member),
        format_amount(*amount),
        effect
    )
}

impl Export {
    /// Like [`Self::inspect`] with the default profile, but fails at the first bad row.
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
        let file = FileOptions {
            decimal: mark,
            ..FileOptions::default()
        };
        let export = Self::inspect(
            input,
            &ExportOptions {
                columns: columns.clone(),
                file,
                ..Default::default()
            },
            per,
        )?;
        export.findings.bad_rows.check().map(|()| export)
    }

    /// Reads a whole CSV or xlsx export, and lists its bad rows in `findings`.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] if the file as a whole cannot be read.
    pub fn inspect(input: impl Read, options: &ExportOptions, per: Per) -> Result<Self, TillError> {
        let mut rows = options.open(input)?;
        let findings = Findings {
            encoding: rows.encoding,
            ..Findings::default()
        };
        let mut this = Self {
            sales: TempFileList::new()?,
            totals: Totals::default(),
            findings,
            ignored_columns: rows.ignored_columns(),
            not_paid: 0,
            own_purchases: BTreeSet::new(),
        };

        let max_rows = options.max_rows.unwrap_or(MAX_ROWS);
        let mut notation = AmountNotation::new(options.file.decimal, BAD_ROW_HINT);
        let mut unresolved = TempFileList::<RowAwaitingDecimalMark>::new()?;
        while let Some(next) = rows.next().transpose() {
            this.totals.rows += 1;
            if this.totals.rows > max_rows {
                return Err(invalid_line_error(
                    max_rows,
                    tr!("the file has more than {} rows", max_rows),
                    "split it",
                ));
            }
            let row = next.and_then(|(line, fields)| {
                this.parse_row(line, fields, &rows, options, &mut notation)
            });
            if let Some(row) = this.findings.bad_rows.ok_or_record(row)?.flatten() {
                unresolved.push(&row)?;
            }
        }

        if let Some(mark) = this
            .findings
            .bad_rows
            .ok_or_record(notation.decimal_mark_index())?
        {
            this.join_rows_into_sales(unresolved, mark, options, per)?;
        }
        Ok(this)
    }

    /// Returns what each of a row's columns says about its status.
    fn parse_statuses(
        &mut self,
        line: u64,
        cells: &SaleCells,
        rows: &RowReader<ROLE_COUNT>,
        profile: &Profile,
    ) -> Result<Vec<SaleStatus>, TillError> {
        let may_earn = cells.is_incoming && matches!(profile.member(&cells.member), Ok(Some(_)));
        let ignores_other_types = profile
            .file
            .as_ref()
            .is_some_and(|file| file.ignores_other_types);
        let columns = [(STATUS_COLUMN, &cells.status), (TYPE_COLUMN, &cells.kind)];

        let mut statuses = Vec::new();
        for (column, text) in columns
            .into_iter()
            .filter(|(column, _)| rows.has_column(*column))
        {
            match profile.parse_sale_status(text) {
                Ok(Some(known)) => statuses.push(known),
                _ if !may_earn || column == TYPE_COLUMN && ignores_other_types => {}
                Ok(None) => {
                    statuses.push(profile.unlisted_status());
                    self.findings.warn(match profile.unlisted_status() {
                        SaleStatus::Paid => tr!(
                            "the status {} counts as paid; a --profile can change that",
                            quoted_excerpt(text)
                        ),
                        _ => tr!(
                            "rows with the status or type {} are not sales, and earn no points",
                            quoted_excerpt(text)
                        ),
                    });
                }
                Err(why) => {
                    let hint = "copy the profile with `wmall points connector profile`, and add the status";
                    return Err(invalid_line_error(line, why, hint));
                }
            }
        }

        if cells.is_cancelled {
            let status = statuses.iter().copied().max().unwrap_or(SaleStatus::Paid);
            statuses.push(status.after_cancellation());
        }
        Ok(statuses)
    }

    /// Parses one row. Returns `None` if the row cannot affect any points.
    fn parse_row(
        &mut self,
        line: u64,
        fields: [String; ROLE_COUNT],
        rows: &RowReader<ROLE_COUNT>,
        options: &ExportOptions,
        notation: &mut AmountNotation,
    ) -> Result<Option<RowAwaitingDecimalMark>, TillError> {
        let is_bill = options.profile.members_are_payers;
        let mut cells = SaleCells::new(fields, rows.has_column(DIRECTION_COLUMN), is_bill);
        let SaleCells {
            receipt,
            member,
            amount,
            ..
        } = &cells;
        let bad_row = |why: String| invalid_line_error(line, why, BAD_ROW_HINT);
        let (ignored_hash, has_total_label) = rows.summarise_ignored_columns();

        if options.multi_row_receipt_mode() == Some(Lines::Once) && amount.is_empty() {
            return Ok(None);
        }
        // Skip a spreadsheet's row of totals. It can look like a sale, because the spreadsheet may
        // have summed the member numbers too.
        if is_totals_label(receipt)
            || is_totals_label(member)
            || has_total_label && receipt.is_empty()
        {
            self.totals.without_member += 1;
            return Ok(None);
        }

        if has_total_label {
            self.findings.warn(tr!(
                "line {} counts as a sale, although a column calls it a total",
                line
            ));
        }

        let statuses = self.parse_statuses(line, &cells, rows, &options.profile)?;
        let status = statuses.iter().copied().max().unwrap_or(SaleStatus::Paid);
        if cells.is_spending && status != SaleStatus::Refund {
            self.own_purchases.insert(cells.receipt.clone());
        }

        if status == SaleStatus::Refund {
            if is_bill && !cells.is_incoming && cells.sale.is_empty() {
                self.findings.warn("a refund in this bill may be of the shop's own purchase; it takes points back only if its sale has earned some".into());
            }
            cells.arrange_refund(is_bill);
        } else if !cells.is_incoming && status != SaleStatus::Void && !cells.names_another_sale() {
            if statuses.contains(&SaleStatus::Refunded)
                || statuses.contains(&SaleStatus::PartlyRefunded)
            {
                self.findings.warn("an outgoing refund names no sale; it counts only if the file also has the row of its sale".into());
            }
            self.not_paid += 1;
            return Ok(None);
        }

        let SaleCells {
            receipt,
            member,
            amount,
            refunded,
            sale,
            ..
        } = &cells;
        if is_bill && (member.contains('*') || rows.has_column(DIRECTION_COLUMN)) {
            self.findings.warn("members are the payers as the bill shows them: equal names share their points, and masked names earn none".into());
        }
        let member = options.profile.member(member).map_err(bad_row)?;

        // The member may be named in another row of the receipt or, for a refund, in the refunded
        // sale.
        let may_inherit = options.multi_row_receipt_mode() == Some(Lines::Sum)
            || status == SaleStatus::Refund
            || !sale.is_empty();
        if member.is_none() && (!may_inherit || receipt.is_empty()) {
            if amount.starts_with('-') && !rows.has_column(SALE_COLUMN) {
                self.findings.warn("refunds without a member are skipped; if a column names their sale, add --columns sale=HEADER".into());
            }
            self.totals.without_member += 1;
            return Ok(None);
        }

        self.not_paid += u64::from(status >= SaleStatus::Unpaid);
        // Skip an unpaid row. Also skip a refund that was itself voided, since it does not change
        // the sale.
        if status == SaleStatus::Unpaid
            || status == SaleStatus::Void && statuses.contains(&SaleStatus::Refund)
        {
            return Ok(None);
        }

        if member.is_some_and(|member| member.contains(|c| ('０'..='ｚ').contains(&c))) {
            self.findings.warn(
                "members in full-width characters, such as １２, differ from those in ASCII".into(),
            );
        }

        let statement = ParsedSale {
            reference: parse_reference(receipt).map_err(bad_row)?.into(),
            member: member.map(Into::into),
            status,
            amount: 0,
            refunded: 0,
            sale: Some(parse_id("sale", sale).map_err(bad_row)?)
                .filter(|sale| !["", "-"].contains(sale))
                .map(Into::into),
        };
        let refunded = if refunded == "-" || !is_flag_set(refunded) {
            [0; 2]
        } else {
            notation.parse_with_both_marks(line, refunded)?
        };
        Ok(Some((
            SaleRow {
                line,
                ignored_hash,
                statement,
            },
            [notation.parse_with_both_marks(line, amount)?, refunded],
        )))
    }

    /// Combines the rows that share a reference into sales, and adds those sales to `totals`.
    fn join_rows_into_sales(
        &mut self,
        mut unresolved: TempFileList<RowAwaitingDecimalMark>,
        mark: usize,
        options: &ExportOptions,
        per: Per,
    ) -> Result<(), TillError> {
        let lines = options.multi_row_receipt_mode();
        let Self {
            sales,
            totals,
            findings,
            not_paid,
            own_purchases,
            ..
        } = self;

        let mut references = TempFileGroups::new()?;
        let mut members = TempFileGroups::new()?;
        let mut last_line = 0;
        for row in unresolved.read()? {
            let (mut row, amounts) = row?;
            let refunded_sale = row.statement.sale.as_ref();
            if refunded_sale.is_some_and(|sale| own_purchases.contains(sale)) {
                *not_paid += 1;
                continue;
            }

            [row.statement.amount, row.statement.refunded] = amounts.map(|both| both[mark]);
            last_line = row.line;
            row.statement.member.iter().try_for_each(|member| {
                members.push(&wmall_chain_api::canonical_member(member), ())
            })?;
            references.push(&row.statement.reference.clone(), row)?;
        }

        members.for_each(|_| {
            totals.members += 1;
            Ok(())
        })?;

        let mut ordered = TempFileGroups::new()?;
        let mut put_in_order = |placed: SaleAtLine| {
            let sorts_last = matches!(placed.2.refund, Some(Refund::Of { .. }));
            let rank = placed.0 + if sorts_last { last_line } else { 0 };
            ordered.push_numbered(rank, 2 * last_line, placed)
        };

        let rounds_totals = options.profile.rounds_refund_totals();
        let mut by_sale = rounds_totals.then(TempFileGroups::new).transpose()?;
        let mut has_repeated_refunds = false;
        let mut overlaps = DuplicateRefundDetector::new()?;
        references.for_each(|rows| {
            let rows = Vec::from_iter(rows.iter().map(|(_, row)| row));
            let found = receipts::sale_and_refunds_of_rows(&rows, lines, per);
            let Some(found) = findings.bad_rows.ok_or_record(found)? else {
                return Ok(());
            };

            let refund_rows = rows.iter().filter(|row| row.statement.is_refund());
            let refunds = found
                .iter()
                .filter(|(.., sale)| matches!(sale.refund, Some(Refund::Of { .. })));
            has_repeated_refunds |= (1..refund_rows.count()).contains(&refunds.count());

            match found.len() {
                0 => totals.without_member += rows.len() as u64,
                count if lines.is_none() => totals.duplicates += (rows.len() - count) as u64,
                _ => {}
            }

            if let Some(first @ (_, _, sale)) = found.first() {
                overlaps.push(first)?;
                if let Some(Refund::Of { sale: Some(of), .. }) = &sale.refund
                    && *of == sale.reference
                {
                    findings.warn(REFUND_WITHOUT_SALE_WARNING.into());
                }
            }

            for placed in found {
                if let Some(by_sale) = &mut by_sale {
                    let (.., sale) = &placed;
                    by_sale.push(
                        sale.sale_reference(),
                        (sale.refund.is_some(), placed.clone()),
                    )?;
                }
                put_in_order(placed)?;
            }
            Ok(())
        })?;
        overlaps.report_as_bad_rows(findings)?;

        if let Some(by_sale) = by_sale {
            by_sale.for_each(|group| {
                let group = Vec::from_iter(group.iter().map(|(_, (_, placed))| placed.clone()));
                let refunds = receipts::rounding_refunds(&group, per);
                Ok(refunds.into_iter().try_for_each(&mut put_in_order)?)
            })?;
        }

        ordered.for_each(|group| {
            for (_, placed) in group {
                totals.add_sale(&placed.2);
                findings.preview.extend(
                    (findings.preview.len() < PREVIEW_ROWS).then(|| format_sale_preview(placed)),
                );
                if placed.2.has_effect() {
                    sales.push(placed)?;
                }
            }
            Ok(())
        })?;

        // After an import, `--lines sum` would record the same refunds again, under other references.
        if totals.duplicates > 0 && has_repeated_refunds {
            findings.warn(REPEATED_REFUNDS_WARNING.into());
        } else if totals.duplicates > 0 {
            findings.warn(
                "repeated rows count once; if they are items of one receipt, add --lines sum"
                    .into(),
            );
        }
        Ok(())
    }

    /// Returns the sales in the batches that [`crate::SalePlanner`] takes, for a device that hashes their
    /// members itself. Internal and unstable.
    #[doc(hidden)]
    pub fn batches_as_json(&mut self) -> Result<serde_json::Value, TillError> {
        let mut batches = Vec::<Vec<_>>::new();
        for placed in self.sales.read()? {
            let (_, _, sale) = placed?;
            match batches.last_mut() {
                Some(batch) if till::fits_in_batch(batch, &sale) => batch.push(sale),
                _ => batches.push(vec![sale]),
            }
        }

        Ok(serde_json::json!(batches))
    }
}

//! Converts one sheet of an xlsx workbook to CSV, with one line per row.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};

use calamine::{DataRef, Reader, SheetVisible, Xlsx};

use crate::error::{TillError, invalid_line_error, quoted};
use crate::language::tr;

/// Maximum unpacked size of a workbook, because `calamine` keeps the workbook's strings in memory.
const MAX_UNPACKED_BYTES: u64 = 256 << 20;
const MAX_ROWS: u32 = 1 << 20;
const MAX_COLUMNS: usize = 16_384;
/// Stands for a line break within a cell.
pub(crate) const CELL_LINE_BREAK: &str = "\u{2028}";

/// Marks a cell that cannot be imported. The cell is written as its text, this marker, and the
/// reason.
pub(crate) const BAD_CELL_MARKER: char = '\u{1}';

fn unreadable_workbook_error(why: impl std::fmt::Display) -> TillError {
    invalid_line_error(
        1,
        tr!("this is not a readable xlsx workbook: {}", why),
        "save it again as xlsx or CSV",
    )
}

fn workbook_too_large_error() -> TillError {
    invalid_line_error(
        1,
        "the workbook unpacks to more than 256 MiB",
        "save it as CSV",
    )
}

/// Formats a number with the 15 significant digits that a spreadsheet keeps. Three decimals are
/// padded to four, so that the point is not mistaken for a thousands separator.
fn format_number(value: f64) -> String {
    if value.abs() >= 1e15 {
        return format!("{value:E}").replace('E', "E+");
    }

    let text = format!("{value:.14e}").parse().unwrap_or(value).to_string();
    if text
        .split_once('.')
        .is_some_and(|(_, fraction)| fraction.len() == 3)
    {
        text + "0"
    } else {
        text
    }
}

fn cell_text(cell: &DataRef<'_>, format: &str) -> String {
    match cell {
        // A format such as 000000 shows a member number with its leading zeros.
        DataRef::Float(value)
            if *value >= 0.0
                && value.fract() == 0.0
                && format.len() < 32
                && format.bytes().all(|byte| byte == b'0') =>
        {
            format!("{:0>1$}", format_number(*value), format.len())
        }
        DataRef::Float(value) => format_number(*value),
        DataRef::DateTime(date) => mark_bad_cell(date.as_f64(), "is a date"),
        other => calamine::Data::from(other.clone())
            .to_string()
            .replace("\r\n", "\n")
            .replace(['\r', '\n'], CELL_LINE_BREAK),
    }
}

/// Returns the positions of all formula cells if the sheet was saved without being calculated. If
/// any formula has a saved result, the sheet counts as calculated and the set is empty.
fn uncalculated_formulas(
    workbook: &mut Xlsx<BufReader<File>>,
    sheet: &str,
) -> Result<BTreeSet<(u32, u32)>, TillError> {
    let mut cells = workbook
        .worksheet_cells_reader(sheet)
        .map_err(unreadable_workbook_error)?;
    let mut found = BTreeSet::new();
    while let Some(cell) = cells
        .next_cell_with_formula_metadata()
        .map_err(unreadable_workbook_error)?
    {
        match (cell.formula, cell.value) {
            (Some(_), DataRef::Empty) => found.insert(cell.pos),
            (Some(_), _) => return Ok(BTreeSet::new()),
            (None, _) => continue,
        };
    }

    Ok(found)
}

fn check_unpacked_size(file: &File) -> Result<(), TillError> {
    let mut archive = zip::ZipArchive::new(file).map_err(unreadable_workbook_error)?;
    let mut left = MAX_UNPACKED_BYTES;
    for index in 0..archive.len() {
        let mut part = archive
            .by_index(index)
            .map_err(unreadable_workbook_error)?
            .take(left);
        left -= io::copy(&mut part, &mut io::sink()).map_err(unreadable_workbook_error)?;
    }
    if left == 0 {
        Err(workbook_too_large_error())
    } else {
        Ok(())
    }
}

/// Writes a sheet to a temporary CSV file. If `sheet` is `None`, exactly one visible sheet must
/// have cells.
pub(crate) fn to_csv(file: File, sheet: Option<&str>) -> Result<File, TillError> {
    check_unpacked_size(&file)?;

    let mut workbook = Xlsx::new(BufReader::new(file)).map_err(unreadable_workbook_error)?;
    let visible = workbook
        .sheets_metadata()
        .iter()
        .filter(|found| found.visible == SheetVisible::Visible);
    let mut names = Vec::from_iter(visible.map(|found| found.name.clone()));
    names.retain(|name| {
        workbook
            .worksheet_cells_reader(name)
            .is_ok_and(|mut cells| !matches!(cells.next_cell(), Ok(None)))
    });
    let Some(name) = names
        .iter()
        .find(|name| sheet.map_or(names.len() == 1, |sheet| sheet == *name))
    else {
        return Err(invalid_line_error(
            1,
            tr!("the workbook has data in the sheets {}", quoted(&names)),
            "choose one with --sheet",
        ));
    };

    let formulas = uncalculated_formulas(&mut workbook, name)?;
    let merged = workbook
        .merge_cells_by_sheet_name(name)
        .map_err(unreadable_workbook_error)?;
    let merged = BTreeSet::from_iter(
        merged
            .iter()
            .filter(|area| area.end.0 > area.start.0)
            .map(|area| area.start),
    );

    let mut cells = workbook
        .worksheet_cells_reader(name)
        .map_err(unreadable_workbook_error)?;
    let mut out = BufWriter::new(crate::repeats::temporary_file()?);
    let mut at = (0, 0);
    let mut written = 0;
    while let Some((cell, style)) = cells
        .next_cell_with_style_id()
        .map_err(unreadable_workbook_error)?
    {
        let (row, column) = cell.get_position();
        if (row, column) < at || row >= MAX_ROWS || column as usize >= MAX_COLUMNS {
            return Err(unreadable_workbook_error("its cells are out of order"));
        }

        let format = cells
            .styles()
            .get(style)
            .and_then(|style| style.number_format.as_ref());
        let value = match cell_text(
            cell.get_value(),
            format.map_or("", |format| &format.format_code),
        )
        .replace('"', "\"\"")
        {
            _ if formulas.contains(&(row, column)) => {
                mark_bad_cell("", "is a formula without a saved result")
            }
            value if value.is_empty() => continue,
            value if merged.contains(&(row, column)) => {
                mark_bad_cell(value, "is merged over several rows")
            }
            value => value,
        };

        let commas = ",".repeat((column - if row == at.0 { at.1 } else { 0 }) as usize);
        write!(
            out,
            "{}{commas}\"{value}\"",
            "\n".repeat((row - at.0) as usize)
        )?;
        at = (row, column);

        written += (commas.len() + value.len()) as u64;
        if written > MAX_UNPACKED_BYTES {
            return Err(workbook_too_large_error());
        }
    }

    Ok(out.into_inner().map_err(io::IntoInnerError::into_error)?)
}

fn mark_bad_cell(value: impl std::fmt::Display, flaw: &str) -> String {
    format!("{value}{BAD_CELL_MARKER}{flaw}")
}

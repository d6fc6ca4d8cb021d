//! Finds the separator and the header of an export, and reads its rows with their line numbers.

use std::io::{Cursor, Read, Take};
use std::str::FromStr;

use csv::{ByteRecord, Reader, ReaderBuilder};

use crate::error::{TillError, invalid_line_error, quoted, quoted_excerpt};
use crate::language::tr;
use crate::text::{self, FileOptions};
use crate::workbook::BAD_CELL_MARKER;

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The header must be among this many rows, and within `HEADER_SEARCH_BYTES`.
const HEADER_SEARCH_ROWS: usize = 51;
const HEADER_SEARCH_BYTES: u64 = 64 << 10;
const MAX_ROW_BYTES: u64 = 1 << 20;
/// A sentinel row that is appended to the input. If a quote is never closed, the sentinel becomes
/// part of the quoted field.
const END_SENTINEL: &[u8] = b"\n\x01end\x01\n";
/// The number of columns that a till's export can have.
pub(crate) const ROLE_COUNT: usize = 10;
pub(crate) const COLUMN_ROLES: [&str; ROLE_COUNT] = [
    "reference",
    "member",
    "amount",
    "status",
    "type",
    "refunded",
    "sale",
    "refund_id",
    "direction",
    "cancelled",
];
/// The placeholder name of a column that is not read. It matches no header, because spaces in
/// headers become underscores.
pub(crate) const UNUSED_COLUMN: &str = " ";
const ENCODING_HINT: &str =
    "save the file as UTF-8 or xlsx, or state its encoding with --encoding, such as gbk or utf-8";
const QUOTE_HINT: &str = "close the quote, and double any quote inside a field";

/// The columns that an importer reads.
pub(crate) struct ColumnLayout<const N: usize> {
    /// The header name of each column. `|` separates alternatives.
    pub(crate) names: [String; N],
    /// Number of leading `names` that the header must contain.
    pub(crate) required: usize,
    /// The columns that every row must be long enough to include.
    pub(crate) essential: &'static [usize],
    /// The index in `names` of a column that may hold multi-line text. It is exempt from the check
    /// for an unclosed quote that has swallowed the following rows.
    pub(crate) free_text: Option<usize>,
    /// What to try if the header is not found.
    pub(crate) hint: &'static str,
}

/// Parses a list of `role=header` pairs, such as `reference=invoice,amount=total`. A role that is
/// not listed uses its own name as the header name.
pub(crate) fn parse_column_names<const N: usize>(
    roles: [&str; N],
    text: &str,
) -> Result<[String; N], String> {
    let mut names = roles.map(String::from);
    for pair in text.split(',') {
        let found = pair.split_once('=').and_then(|(role, name)| {
            Some((
                roles
                    .iter()
                    .position(|known| *known == normalise_name(role))?,
                normalise_name(name),
            ))
            .filter(|(_, name)| !name.is_empty())
        });
        let (role, name) = found.ok_or_else(|| {
            tr!(
                "write ROLE=HEADER, where ROLE is one of {}",
                roles.join(", ")
            )
        })?;
        names[role] = name;
    }

    Ok(names)
}

/// Overrides of the profile's header names, for each column role such as `amount`. The header name
/// `none` means that the column is not read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Columns(pub(crate) [Option<String>; ROLE_COUNT]);

impl FromStr for Columns {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = parse_column_names(COLUMN_ROLES, text)?;
        let [first, second, third, ..] = &names;
        if first == second || first == third || second == third {
            return Err("each role needs its own column".into());
        }

        let given = Vec::from_iter(
            text.split(',')
                .filter_map(|pair| Some(normalise_name(pair.split_once('=')?.0))),
        );
        Ok(Self(std::array::from_fn(|role| {
            given
                .iter()
                .any(|given| given == COLUMN_ROLES[role])
                .then(|| names[role].clone())
        })))
    }
}

/// Whether a field labels the row of totals below a spreadsheet.
pub(crate) fn is_totals_label(text: &str) -> bool {
    const LABELS: &str = "total totals subtotal grandtotal sum summe gesamt gesamtsumme totale totaal razem итого 合计 总计 小计 总和 汇总 共计 本页合计 合計 總計 総計 小計 합계";
    // Return early for numbers and dates, which make up most fields. A label starts with a letter.
    if !text.trim_start().starts_with(char::is_alphabetic) {
        return false;
    }

    let label = text
        .split(['(', '（'])
        .next()
        .unwrap_or_default()
        .replace(|c: char| c.is_whitespace() || ":：".contains(c), "")
        .to_lowercase();
    LABELS.split(' ').any(|known| known == label)
}

/// Returns the index of the column named `names`, or else by one of its `|`-separated alternatives.
fn find_column(header: &[String], names: &str) -> Option<usize> {
    [names]
        .into_iter()
        .chain(names.split('|'))
        .find_map(|name| header.iter().position(|found| found == name))
}

/// Normalises a header name to lowercase words joined by underscores.
pub(crate) fn normalise_name(name: &str) -> String {
    let name = name.split(BAD_CELL_MARKER).next().unwrap_or_default();
    let words = name
        .split(|c: char| c.is_whitespace() || c == '_' || c == '-')
        .filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_").to_lowercase()
}

fn csv_reader<R: Read>(separator: u8, input: R) -> Reader<R> {
    ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .from_reader(input)
}

/// Returns a record's fields, without the empty ones at its end.
fn decode_fields(record: &ByteRecord) -> Vec<String> {
    let mut fields: Vec<String> = record.iter().map(text::decode_field).collect();
    while fields.pop_if(|last| last.is_empty()).is_some() {}
    fields
}

/// Splits one line of a file without a header, by the first separator that the line contains. Internal and unstable.
#[doc(hidden)]
pub fn split_line_into_cells(line: &str) -> Vec<String> {
    let separator = line.bytes().find(|byte| SEPARATORS.contains(byte));
    let mut records = csv_reader(separator.unwrap_or(b','), line.as_bytes()).into_byte_records();

    records
        .find_map(Result::ok)
        .as_ref()
        .map(decode_fields)
        .unwrap_or_default()
}

/// Returns the separator, the number of rows above the header, and the header.
fn find_header<const N: usize>(
    head: &[u8],
    layout: &ColumnLayout<N>,
) -> Result<(u8, usize, Vec<String>), TillError> {
    let candidates = SEPARATORS.into_iter().flat_map(|separator| {
        let rows = csv_reader(separator, head)
            .into_byte_records()
            .map_while(Result::ok)
            .take(HEADER_SEARCH_ROWS)
            .enumerate();
        rows.map(move |(above, record)| {
            (
                separator,
                above,
                Vec::from_iter(
                    decode_fields(&record)
                        .iter()
                        .map(|name| normalise_name(name)),
                ),
            )
        })
    });

    let absent = |header: &[String], count| {
        Vec::from_iter(
            layout
                .names
                .iter()
                .take(count)
                .filter(|name| find_column(header, name).is_none()),
        )
    };
    let missing = |header: &[String]| absent(header, layout.required);
    let best = candidates.min_by_key(|(_, above, header)| {
        (
            missing(header).len(),
            absent(header, N).len(),
            header.len() < 3,
            *above,
        )
    });
    let (separator, above, header) =
        best.ok_or_else(|| invalid_line_error(1, "the file is empty", "export it again"))?;

    if missing(&header).is_empty() {
        return Ok((separator, above, header));
    }

    let found = Vec::from_iter(header.iter().take(20).map(|name| quoted_excerpt(name))).join(", ");
    let why = tr!(
        "no header has the columns {}; the closest row has {}",
        quoted(&Vec::from_iter(
            missing(&header)
                .iter()
                .filter_map(|names| names.split('|').next())
        )),
        found
    );
    Err(invalid_line_error(1, why, layout.hint))
}

/// A file as CSV text, before its layout is chosen.
pub(crate) struct DecodedFile {
    head: Vec<u8>,
    rest: Box<dyn Read>,
    detected: Option<crate::encoding::DetectedEncoding>,
}

impl DecodedFile {
    pub(crate) fn read(input: impl Read, options: &FileOptions) -> Result<Self, TillError> {
        let (mut rest, detected) = text::decode_file(input, options)?;
        let mut head = Vec::new();
        rest.by_ref()
            .take(HEADER_SEARCH_BYTES)
            .read_to_end(&mut head)?;

        Ok(Self {
            head,
            rest,
            detected,
        })
    }

    /// Whether the file has the required columns of a layout.
    pub(crate) fn matches<const N: usize>(&self, layout: &ColumnLayout<N>) -> bool {
        find_header(&self.head, layout).is_ok()
    }
}

/// Reads the rows below the header.
pub(crate) struct RowReader<const N: usize> {
    reader: Reader<Take<Box<dyn Read>>>,
    record: ByteRecord,
    header: Vec<String>,
    /// For each column of the layout, its index in the header, if present.
    positions: [Option<usize>; N],
    /// The index of the column of free text.
    free_text: Option<usize>,
    /// The fewest fields that a row may have.
    min_width: usize,
    /// The line on which the last record started.
    line: u64,
    /// The number of fields of the header and of the first row of data, including empty ones.
    widths: (usize, Option<usize>),
    separator: u8,
    /// `None` for a workbook.
    pub(crate) encoding: Option<&'static str>,
    /// Why the detected encoding is uncertain. This becomes an error only when a column that is
    /// read contains non-ASCII text.
    encoding_uncertainty: Option<String>,
    /// Whether an error has made the remaining rows unreadable.
    has_ended: bool,
    /// The texts with which a summary can start. It lasts until the next row that is as wide as data.
    pub(crate) summary_starts: Vec<String>,
    is_in_summary: bool,
}

impl<const N: usize> RowReader<N> {
    pub(crate) fn open(
        input: impl Read,
        layout: &ColumnLayout<N>,
        options: &FileOptions,
    ) -> Result<Self, TillError> {
        Self::from_decoded(DecodedFile::read(input, options)?, layout)
    }

    pub(crate) fn from_decoded(
        DecodedFile {
            head,
            rest: input,
            detected,
        }: DecodedFile,
        layout: &ColumnLayout<N>,
    ) -> Result<Self, TillError> {
        let (separator, above, header) = find_header(&head, layout)?;

        let whole: Box<dyn Read> = Box::new(Cursor::new(head).chain(input).chain(END_SENTINEL));
        let positions = layout
            .names
            .each_ref()
            .map(|name| find_column(&header, name));
        // A non-ASCII column name that matches confirms the encoding, because a wrong encoding
        // would have garbled it.
        let is_confirmed = positions.iter().flatten().any(|at| !header[*at].is_ascii());
        let min_width = layout
            .essential
            .iter()
            .filter_map(|column| positions[*column])
            .max()
            .map_or(0, |last| last + 1);

        let mut rows = Self {
            reader: csv_reader(separator, whole.take(0)),
            record: ByteRecord::new(),
            header,
            positions,
            free_text: layout.free_text.and_then(|column| positions[column]),
            min_width,
            line: 0,
            widths: (0, None),
            separator,
            encoding: detected.as_ref().map(|found| found.encoding.name()),
            encoding_uncertainty: detected
                .filter(|found| found.is_mixed || !is_confirmed)
                .and_then(|found| found.uncertainty),
            has_ended: false,
            summary_starts: Vec::new(),
            is_in_summary: false,
        };

        for _ in 0..=above {
            rows.read_next_record()?;
        }
        rows.widths.0 = rows.record.len();

        if let Some(name) = positions
            .iter()
            .flatten()
            .map(|at| &rows.header[*at])
            .find(|name| rows.header.iter().filter(|found| found == name).count() > 1)
        {
            return Err(invalid_line_error(
                rows.line,
                tr!("two columns are named {}", quoted(&name)),
                "rename one of them",
            ));
        }

        Ok(rows)
    }

    /// Reads the next record. Returns false at the end of the input.
    fn read_next_record(&mut self) -> Result<bool, TillError> {
        self.reader.get_mut().set_limit(MAX_ROW_BYTES);
        self.reader
            .read_byte_record(&mut self.record)
            .map_err(std::io::Error::from)?;

        let bytes = self.record.as_slice();
        let is_cut_off = self.reader.get_ref().limit() == 0;
        let inner_newlines = bytes.iter().filter(|byte| **byte == b'\n').count() as u64;
        let is_quote_open = bytes.ends_with(END_SENTINEL);
        self.line = self
            .reader
            .position()
            .line()
            .saturating_sub(inner_newlines + u64::from(!is_quote_open && !is_cut_off));

        if is_quote_open || is_cut_off {
            self.has_ended = true;
            return Err(invalid_line_error(
                self.line,
                "a quote is not closed, or the row has more than 1 MiB",
                QUOTE_HINT,
            ));
        }

        Ok(!self.record.is_empty() && bytes != END_SENTINEL.trim_ascii())
    }

    /// Returns a hash of the last row's ignored columns, and whether one of them labels it as a row of totals.
    pub(crate) fn summarise_ignored_columns(&self) -> (u64, bool) {
        let ignored = self
            .record
            .iter()
            .enumerate()
            .filter(|(at, _)| !self.positions.contains(&Some(*at)));
        let ignored = Vec::from_iter(ignored.map(|(_, bytes)| text::decode_field(bytes)));
        (
            crate::repeats::hash_to_u128(ignored.join("\t").trim_end().as_bytes()) as u64,
            ignored.iter().any(|text| is_totals_label(text)),
        )
    }

    /// Whether the header has this column of the layout.
    pub(crate) fn has_column(&self, column: usize) -> bool {
        self.positions[column].is_some()
    }

    /// Returns the names of the file's columns that the importer does not read.
    pub(crate) fn ignored_columns(&self) -> Vec<String> {
        let is_ignored = |(at, name): &(usize, &String)| {
            !name.is_empty() && !self.positions.contains(&Some(*at))
        };
        self.header
            .iter()
            .enumerate()
            .filter(is_ignored)
            .map(|(_, name)| name.clone())
            .collect()
    }

    /// Returns the line number and the fields of the next data row. Absent columns give empty
    /// fields. Reading can continue after an invalid row.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, [String; N])>, TillError> {
        while !self.has_ended && self.read_next_record()? {
            let fields = decode_fields(&self.record);
            let line = self.line;
            let is_comment = self.record.len() == 1
                && fields
                    .first()
                    .is_some_and(|first| first.starts_with('#') || first.starts_with("```"));
            let is_header = self.positions.iter().flatten().all(|at| {
                fields
                    .get(*at)
                    .is_some_and(|name| normalise_name(name) == self.header[*at])
            });
            let starts_summary = fields.first().is_some_and(|first| {
                self.summary_starts
                    .iter()
                    .any(|start| first.trim_start_matches('`').starts_with(start))
            });
            self.is_in_summary =
                (self.is_in_summary || starts_summary) && fields.len() < self.min_width;
            if fields.is_empty() || is_comment || is_header || self.is_in_summary {
                continue;
            }

            let values = self.positions.map(|at| {
                at.and_then(|at| fields.get(at))
                    .cloned()
                    .unwrap_or_default()
            });
            // A workbook needs none of the encoding and quoting checks below.
            if self.encoding.is_none() {
                let mut flaws = self.positions.iter().flatten().filter_map(|at| {
                    Some((
                        &self.header[*at],
                        fields.get(*at)?.rsplit_once(BAD_CELL_MARKER)?.1,
                    ))
                });
                if let Some((column, flaw)) = flaws
                    .next()
                    .filter(|_| !fields.iter().any(|field| is_totals_label(field)))
                {
                    return Err(invalid_line_error(
                        line,
                        tr!(
                            "the cell in column {} {}",
                            quoted(&column),
                            crate::language::translate(flaw)
                        ),
                        "give each row its own text or number, and save the workbook in a spreadsheet",
                    ));
                }

                return Ok(Some((line, values)));
            }

            if let Some(doubt) = self
                .encoding_uncertainty
                .take_if(|_| values.iter().any(|value| !value.is_ascii()))
            {
                self.has_ended = true;
                return Err(invalid_line_error(
                    line,
                    tr!("the file's encoding is uncertain: {}", doubt),
                    ENCODING_HINT,
                ));
            }
            if let Some(value) = values.iter().find(|value| value.contains('\u{fffd}')) {
                let why = tr!(
                    "{} is not valid {}",
                    quoted_excerpt(value),
                    self.encoding.unwrap_or_default()
                );
                return Err(invalid_line_error(line, why, ENCODING_HINT));
            }

            // A stray quote joins rows into one field, up to the next quote.
            let is_row = |part: &str| {
                part.matches(char::from(self.separator)).count() + 1 >= self.header.len()
            };
            let mut checked = fields
                .iter()
                .enumerate()
                .filter(|(at, _)| Some(*at) != self.free_text);
            if checked.any(|(_, field)| field.lines().skip(1).any(is_row)) {
                return Err(invalid_line_error(
                    line,
                    "a quoted field seems to contain the next rows",
                    QUOTE_HINT,
                ));
            }

            // Some tills end every row with a separator. An extra separator in only some rows means
            // that a field was split.
            let width = self.record.len();
            let first = *self.widths.1.get_or_insert(self.record.len());
            let is_uneven = width != first && width.max(first) > self.widths.0;
            if is_uneven && width < first {
                let why = tr!(
                    "the row has {} fields, but the first row has {}",
                    width,
                    first
                );
                return Err(invalid_line_error(
                    line,
                    why,
                    "quote fields that contain the separator",
                ));
            }
            if is_uneven || fields.len() > self.header.len() || width < self.min_width {
                let why = tr!(
                    "the row has {} fields, but the header has {}",
                    width,
                    self.header.len()
                );
                return Err(invalid_line_error(
                    line,
                    why,
                    "quote fields that contain the separator, and remove rows that are not data",
                ));
            }

            return Ok(Some((line, values)));
        }
        Ok(None)
    }
}

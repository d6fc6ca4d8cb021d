//! Finds the separator and the header of an export, and reads its rows with their line numbers.

use std::io::{Cursor, Read, Take};
use std::str::FromStr;

use csv::{ByteRecord, Reader, ReaderBuilder};

use crate::error::{TillError, invalid, quoted};
use crate::text;

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The header must be among this many rows, and within `HEAD_BYTES`.
const HEAD_ROWS: usize = 51;
const HEAD_BYTES: u64 = 64 << 10;
const MAX_ROW_BYTES: u64 = 1 << 20;
/// A row that is appended to the input. It goes missing if a quote is still open.
const END: &[u8] = b"\n\x01end\x01\n";
const ROLES: [&str; 3] = ["reference", "member", "amount"];
const QUOTE_HINT: &str = "close the quote, and double any quote inside a field";

/// The columns that an importer reads.
pub(crate) struct Layout<const N: usize> {
    /// Their names in the header.
    pub(crate) names: [String; N],
    /// The first this many must be in the header.
    pub(crate) required: usize,
    /// The columns that no row may end before.
    pub(crate) essential: &'static [usize],
    /// A column of free text, whose lines may look like rows.
    pub(crate) prose: Option<usize>,
    /// What to try if the header is not found.
    pub(crate) hint: &'static str,
}

/// Parses a list such as `reference=invoice,amount=total`. Roles that it omits keep their own names.
pub(crate) fn renamed<const N: usize>(roles: [&str; N], text: &str) -> Result<[String; N], String> {
    let mut names = roles.map(String::from);
    for pair in text.split(',') {
        let found = pair.split_once('=').and_then(|(role, name)| {
            Some((roles.iter().position(|known| *known == folded(role))?, folded(name)))
                .filter(|(_, name)| !name.is_empty())
        });
        let (role, name) =
            found.ok_or_else(|| format!("write ROLE=HEADER, where ROLE is one of {}", roles.join(", ")))?;
        names[role] = name;
    }
    Ok(names)
}

/// The header names of the columns with the reference, the member and the amount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Columns([String; 3]);

impl Default for Columns {
    fn default() -> Self {
        Self(ROLES.map(String::from))
    }
}

impl FromStr for Columns {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = renamed(ROLES, text)?;
        let [first, second, third] = &names;
        if first == second || first == third || second == third {
            return Err("each role needs its own column".into());
        }
        Ok(Self(names))
    }
}

impl Columns {
    pub(crate) fn layout(&self) -> Layout<3> {
        let hint =
            "name the file's columns, such as --columns reference=invoice,member=customer,amount=total";
        Layout { names: self.0.clone(), required: 3, essential: &[0, 2], prose: None, hint }
    }
}

/// Whether a field labels the row of totals below a spreadsheet.
pub(crate) fn is_total(text: &str) -> bool {
    ["total", "totals", "subtotal", "grand total", "sum"]
        .contains(&text.trim().trim_end_matches(':').to_lowercase().as_str())
}

/// Makes header names comparable, whatever their case and the characters between their words.
fn folded(name: &str) -> String {
    let words =
        name.split(|c: char| c.is_whitespace() || c == '_' || c == '-').filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_").to_lowercase()
}

fn reader<R: Read>(separator: u8, input: R) -> Reader<R> {
    ReaderBuilder::new().has_headers(false).flexible(true).delimiter(separator).from_reader(input)
}

/// Returns a record's fields, without the empty ones at its end.
fn fields(record: &ByteRecord) -> Vec<String> {
    let mut fields: Vec<String> = record.iter().map(text::field).collect();
    while fields.pop_if(|last| last.is_empty()).is_some() {}
    fields
}

/// Returns the separator, the number of rows above the header, and the header.
fn find_header<const N: usize>(
    head: &[u8],
    layout: &Layout<N>,
) -> Result<(u8, usize, Vec<String>), TillError> {
    if head.starts_with(b"PK\x03\x04")
        || head.starts_with(b"\xd0\xcf\x11\xe0")
        || head.starts_with(b"\x1f\x8b")
    {
        return Err(invalid(1, "this is a workbook or a compressed file", "save or unpack it as CSV"));
    }
    let candidates = SEPARATORS.into_iter().flat_map(|separator| {
        let rows =
            reader(separator, head).into_byte_records().map_while(Result::ok).take(HEAD_ROWS).enumerate();
        rows.map(move |(above, record)| {
            (separator, above, Vec::from_iter(fields(&record).iter().map(|name| folded(name))))
        })
    });
    let absent = |header: &[String], count| {
        Vec::from_iter(layout.names.iter().take(count).filter(|name| !header.contains(name)))
    };
    let missing = |header: &[String]| absent(header, layout.required);
    let best = candidates.min_by_key(|(_, above, header)| {
        (missing(header).len(), absent(header, N).len(), header.len() < ROLES.len(), *above)
    });
    let (separator, above, header) =
        best.ok_or_else(|| invalid(1, "the file is empty", "export it again"))?;
    if missing(&header).is_empty() {
        return Ok((separator, above, header));
    }
    let found = Vec::from_iter(header.iter().take(20).map(|name| quoted(name))).join(", ");
    let why = format!("no header has the columns {:?}; the closest row has {found}", missing(&header));
    Err(invalid(1, why, layout.hint))
}

/// The rows below the header.
pub(crate) struct Rows<'a, const N: usize> {
    reader: Reader<Take<Box<dyn Read + 'a>>>,
    record: ByteRecord,
    header: Vec<String>,
    /// The index of each column of the layout that the header has.
    at: [Option<usize>; N],
    /// The index of the column of free text.
    prose: Option<usize>,
    /// The fewest fields that a row may have.
    min_width: usize,
    /// The line on which the last record started.
    line: u64,
    /// The number of fields of the header and of the first row of data, including empty ones.
    widths: (usize, Option<usize>),
    pub(crate) separator: u8,
}

impl<'a, const N: usize> Rows<'a, N> {
    pub(crate) fn open(input: impl Read + 'a, layout: &Layout<N>) -> Result<Self, TillError> {
        let (mut input, mut head) = (text::decoded(input)?, Vec::new());
        input.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
        let (separator, above, header) = find_header(&head, layout)?;
        let whole: Box<dyn Read + 'a> = Box::new(Cursor::new(head).chain(input).chain(END));
        let at = layout.names.each_ref().map(|name| header.iter().position(|found| found == name));
        let min_width =
            layout.essential.iter().filter_map(|column| at[*column]).max().map_or(0, |last| last + 1);
        let mut rows = Self {
            reader: reader(separator, whole.take(0)),
            record: ByteRecord::new(),
            header,
            at,
            prose: layout.prose.and_then(|column| at[column]),
            min_width,
            line: 0,
            widths: (0, None),
            separator,
        };
        for _ in 0..=above {
            rows.advance()?;
        }
        rows.widths.0 = rows.record.len();
        if let Some(name) =
            layout.names.iter().find(|name| rows.header.iter().filter(|found| found == name).count() > 1)
        {
            return Err(invalid(rows.line, format!("two columns are named {name:?}"), "rename one of them"));
        }
        Ok(rows)
    }

    /// Reads the next record. Returns false at the end of the input.
    fn advance(&mut self) -> Result<bool, TillError> {
        self.reader.get_mut().set_limit(MAX_ROW_BYTES);
        self.reader.read_byte_record(&mut self.record).map_err(std::io::Error::from)?;
        let (bytes, is_cut_off) = (self.record.as_slice(), self.reader.get_ref().limit() == 0);
        let (inner, is_open) =
            (bytes.iter().filter(|byte| **byte == b'\n').count() as u64, bytes.ends_with(END));
        self.line = self.reader.position().line().saturating_sub(inner + u64::from(!is_open && !is_cut_off));
        if is_open || is_cut_off {
            return Err(invalid(
                self.line,
                "a quote is not closed, or the row has more than 1 MiB",
                QUOTE_HINT,
            ));
        }
        Ok(!self.record.is_empty() && bytes != END.trim_ascii())
    }

    /// Whether the header has this column of the layout.
    pub(crate) fn has(&self, column: usize) -> bool {
        self.at[column].is_some()
    }

    /// Returns the header's names that the layout does not have.
    pub(crate) fn ignored(&self) -> Vec<String> {
        let is_ignored = |(at, name): &(usize, &String)| !name.is_empty() && !self.at.contains(&Some(*at));
        self.header.iter().enumerate().filter(is_ignored).map(|(_, name)| name.clone()).collect()
    }

    /// Returns the line of the next row of data, and its fields. Those of absent columns are empty.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, [String; N])>, TillError> {
        while self.advance()? {
            let (fields, line) = (fields(&self.record), self.line);
            let is_comment = self.record.len() == 1
                && fields.first().is_some_and(|first| first.starts_with('#') || first.starts_with("```"));
            let is_header = self
                .at
                .iter()
                .flatten()
                .all(|at| fields.get(*at).is_some_and(|name| folded(name) == self.header[*at]));
            if fields.is_empty() || is_comment || is_header {
                continue;
            }
            // A stray quote joins rows into one field, up to the next quote.
            let is_row =
                |part: &str| part.matches(char::from(self.separator)).count() + 1 >= self.header.len();
            let mut checked = fields.iter().enumerate().filter(|(at, _)| Some(*at) != self.prose);
            if checked.any(|(_, field)| field.lines().skip(1).any(is_row)) {
                return Err(invalid(line, "a quoted field seems to contain the next rows", QUOTE_HINT));
            }
            // Some tills end every row with a separator. In only some rows, it means that a field was split.
            let (width, first) = (self.record.len(), *self.widths.1.get_or_insert(self.record.len()));
            let is_uneven = width != first && width.max(first) > self.widths.0;
            if is_uneven && width < first {
                let why = format!("the row has {width} fields, but the first row has {first}");
                return Err(invalid(line, why, "quote fields that contain the separator"));
            }
            if is_uneven || fields.len() > self.header.len() || width < self.min_width {
                let why = format!("the row has {width} fields, but the header has {}", self.header.len());
                return Err(invalid(
                    line,
                    why,
                    "quote fields that contain the separator, and remove rows that are not data",
                ));
            }
            return Ok(Some((
                line,
                self.at.map(|at| at.and_then(|at| fields.get(at)).cloned().unwrap_or_default()),
            )));
        }
        Ok(None)
    }
}

//! Decodes an export's bytes into lines that end with a line feed.

use std::io::{self, Read, Seek};

use encoding_rs::{UTF_8, WINDOWS_1252};
use encoding_rs_io::DecodeReaderBytesBuilder;

use crate::amount::DecimalMark;
use crate::encoding::{DetectedEncoding, Encoding, detect_encoding};
use crate::error::{TillError, invalid_line_error};
use crate::workbook;

const MAX_FILE_BYTES: u64 = 8 << 30;
/// Number of leading bytes that are inspected first. A longer text file must have a line break
/// within them.
const INITIAL_SAMPLE_BYTES: u64 = 4 << 20;

/// Format options for a file whose decimal mark, encoding or sheet cannot be detected.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct FileOptions {
    /// The decimal mark of its amounts.
    pub decimal: Option<DecimalMark>,
    /// The encoding of a CSV file. A byte order mark takes precedence.
    pub encoding: Option<Encoding>,
    /// The sheet of a workbook.
    pub sheet: Option<String>,
}

/// Returns a file as CSV in UTF-8, with its encoding (`None` for a workbook). Detected Windows-1252
/// is decoded later, by [`decode_field`], because a concatenated file can mix it with UTF-8.
pub(crate) fn decode_file(
    mut input: impl Read,
    options: &FileOptions,
) -> Result<(Box<dyn Read>, Option<DetectedEncoding>), TillError> {
    let mut start = Vec::new();
    input
        .by_ref()
        .take(INITIAL_SAMPLE_BYTES)
        .read_to_end(&mut start)?;

    let is_workbook = start.starts_with(b"PK\x03\x04");
    if start.starts_with(b"\xd0\xcf\x11\xe0") || start.starts_with(b"\x1f\x8b") {
        return Err(invalid_line_error(
            1,
            "this is an xls workbook, or an encrypted or compressed file",
            "save it as xlsx or CSV",
        ));
    }
    if start.len() as u64 == INITIAL_SAMPLE_BYTES
        && !is_workbook
        && !start.iter().any(|byte| b"\r\n".contains(byte))
    {
        return Err(invalid_line_error(
            1,
            "the row has more than 1 MiB",
            "export the file as CSV",
        ));
    }

    let mut file = crate::repeats::temporary_file()?;
    if io::copy(&mut start.chain(input).take(MAX_FILE_BYTES), &mut file)? == MAX_FILE_BYTES {
        return Err(invalid_line_error(
            1,
            "the file has more than 8 GiB",
            "split it",
        ));
    }
    file.rewind()?;

    let detected = match options
        .encoding
        .filter(|_| encoding_rs::Encoding::for_bom(&start).is_none())
    {
        _ if is_workbook => {
            file = workbook::to_csv(file, options.sheet.as_deref())?;
            None
        }
        Some(Encoding(encoding)) => Some(DetectedEncoding {
            encoding,
            uncertainty: None,
            is_mixed: false,
        }),
        None => Some(detect_encoding(&file)?),
    };
    file.rewind()?;

    let encoding = detected.as_ref().map_or(UTF_8, |found| found.encoding);
    let encoding =
        Some(encoding).filter(|found| *found != WINDOWS_1252 || options.encoding.is_some());
    let source = DecodeReaderBytesBuilder::new()
        .encoding(encoding)
        .strip_bom(true)
        .build(file);
    Ok((
        Box::new(NewlineNormaliser {
            source,
            is_after_return: false,
        }),
        detected,
    ))
}

/// Decodes a field as UTF-8, or else as Windows-1252, and trims it.
pub(crate) fn decode_field(bytes: &[u8]) -> String {
    let text = std::str::from_utf8(bytes).map_or_else(
        |_| WINDOWS_1252.decode_without_bom_handling(bytes).0,
        Into::into,
    );
    let text = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}' || c == '\u{1a}');
    // The CSV reader keeps the quotes of a field that has a space before them.
    text.strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .unwrap_or(text)
        .replace(workbook::CELL_LINE_BREAK, "\n")
}

/// Replaces CRLF and CR with LF.
struct NewlineNormaliser<R> {
    source: R,
    is_after_return: bool,
}

impl<R: Read> Read for NewlineNormaliser<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.source.read(buffer)?;
            let mut kept = 0;
            for at in 0..read {
                let byte = buffer[at];
                if !(std::mem::replace(&mut self.is_after_return, byte == b'\r') && byte == b'\n') {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
            }

            if kept > 0 || read == 0 {
                return Ok(kept);
            }
        }
    }
}

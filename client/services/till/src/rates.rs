//! Reads exchange rates in the formats of the European Central Bank: XML, CSV, or a zip file with the CSV.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read};
use std::time::Duration;

use quick_xml::events::{BytesStart, Event};
use wmall_chain_runtime::currencies::{Currency, RATE_DECIMALS};

use crate::amount::parse_plain_number;
use crate::encoding::decode_text;
use crate::error::{TillError, invalid_line_error, quoted_excerpt};
use crate::http::{is_loopback, root_cause};
use crate::report::Day;
use crate::rows::split_line_into_cells;

/// Maximum size of a file of rates. The bank's whole history has about 8 MiB as XML.
pub const MAX_RATES_BYTES: u64 = 32 << 20;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The value of [`parse_plain_number`] for 1.
const ONE: u128 = 1_000_000_000;
const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const FORMAT_HINT: &str = "use eurofxref-daily.xml or eurofxref.csv of the European Central Bank, or a file of the same form";

/// Returns a currency of ISO 4217 with its usual symbol and its decimals. Internal and unstable.
#[doc(hidden)]
pub fn iso_currency(code: &str) -> Option<Currency> {
    let known = iso_currency::Currency::from_code(&code.trim().to_ascii_uppercase())?;

    // The ledger rejects a symbol with a dot, which could pass for a decimal point.
    let symbol =
        Some(known.symbol().symbol).filter(|symbol| !symbol.contains(['.', '¤', '/', ' ']));
    Some(Currency {
        code: known.code().into(),
        symbol: symbol.unwrap_or_else(|| known.code().into()),
        decimals: known.exponent()?.try_into().ok()?,
    })
}

/// The newest day of a file of rates. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReferenceRates {
    pub day: Day,
    /// What one euro costs in each currency, in billionths.
    per_euro: BTreeMap<String, u128>,
}

/// One rate as a file writes it.
struct Quotation {
    line: u64,
    day: Day,
    currency: String,
    rate: String,
}

impl ReferenceRates {
    pub fn read(bytes: &[u8]) -> Result<Self, TillError> {
        let text = if bytes.starts_with(b"PK\x03\x04") {
            decode_text(&unzip(bytes)?)?
        } else {
            decode_text(bytes)?
        };

        let mut newest = Vec::<Quotation>::new();
        let keep_newest = |found: Quotation| match newest.first().map(|first| first.day) {
            Some(day) if found.day < day => {}
            Some(day) if found.day == day => newest.push(found),
            _ => newest = vec![found],
        };
        if text.trim_start().starts_with('<') {
            read_xml(&text, keep_newest)?;
        } else {
            read_csv(&text, keep_newest)?;
        }

        Self::of_one_day(newest)
    }

    fn of_one_day(quotations: Vec<Quotation>) -> Result<Self, TillError> {
        let no_rates = || invalid_line_error(1, "the file has no rates", FORMAT_HINT);
        let day = quotations.first().ok_or_else(no_rates)?.day;

        let mut per_euro = BTreeMap::from([("EUR".into(), ONE)]);
        for found in quotations {
            let code = found.currency.trim().to_ascii_uppercase();
            let text = found.rate.trim();
            if text.is_empty() || text.eq_ignore_ascii_case("N/A") {
                continue;
            }

            let invalid = |problem: &str, hint| {
                let why = format!("the rate of {} {problem}", quoted_excerpt(&code));
                invalid_line_error(found.line, why, hint)
            };
            let not_a_number = format!(
                "is {}, which is not a plain number above 0",
                quoted_excerpt(text)
            );
            let rate =
                parse_rate(text).ok_or_else(|| invalid(&not_a_number, "write it like 1.4513"))?;
            if *per_euro.entry(code.clone()).or_insert(rate) != rate {
                let hint = "give each currency one rate, as the price of one euro";
                return Err(invalid("has two values", hint));
            }
        }

        Ok(Self { day, per_euro })
    }

    /// Whether the file has a rate for this currency.
    pub fn has(&self, code: &str) -> bool {
        self.per_euro.contains_key(code)
    }

    /// Returns the value of one unit of `code` in `base`, with the ledger's decimals.
    pub fn price(&self, code: &str, base: &str) -> Option<u64> {
        let scale = 10u128.pow(RATE_DECIMALS.into());
        let scaled = self.per_euro.get(base)?.checked_mul(scale)?;
        u64::try_from(scaled / self.per_euro.get(code)?).ok()
    }

    /// The start of the rates' day in UTC, in milliseconds since the Unix epoch.
    pub fn as_of_ms(&self) -> u64 {
        self.day.start_ms()
    }

    /// Downloads a file of rates. Plain HTTP is allowed only on loopback, because anyone on the path
    /// could change the rates.
    pub async fn download(url: &str) -> io::Result<Vec<u8>> {
        let url: reqwest::Url = url.parse().map_err(io::Error::other)?;
        let client = reqwest::Client::builder().timeout(DOWNLOAD_TIMEOUT);
        let client = match url.scheme() {
            "https" => client.https_only(true),
            _ if is_loopback(&url) => client
                .no_proxy()
                .tls_certs_only([])
                .redirect(reqwest::redirect::Policy::none()),
            _ => return Err(io::Error::other("the URL needs https, or http on loopback")),
        };

        let request = client.build().map_err(with_root_cause)?.get(url);
        let mut response = request.send().await.map_err(with_root_cause)?;
        if !response.status().is_success() {
            let why = format!("the server responded with {}", response.status());
            return Err(io::Error::other(why));
        }

        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(with_root_cause)? {
            bytes.extend(chunk);
            check_size(&bytes)?;
        }
        Ok(bytes)
    }
}

/// Accepts a decimal comma, unless it could be a thousands separator.
fn parse_rate(text: &str) -> Option<u128> {
    let text = match text.split_once(',') {
        Some((whole, fraction)) if fraction.len() != 3 => format!("{whole}.{fraction}"),
        _ => text.into(),
    };

    let rate = parse_plain_number(&text).filter(|rate| *rate > 0)?;
    rate.try_into().ok()
}

fn with_root_cause(error: reqwest::Error) -> io::Error {
    io::Error::other(root_cause(error))
}

fn check_size(bytes: &[u8]) -> io::Result<()> {
    if bytes.len() as u64 > MAX_RATES_BYTES {
        return Err(io::Error::other("the file has more than 32 MiB"));
    }
    Ok(())
}

fn unzip(bytes: &[u8]) -> Result<Vec<u8>, TillError> {
    let invalid = || invalid_line_error(1, "the zip file has no readable CSV file", FORMAT_HINT);
    let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).map_err(|_| invalid())?;

    let is_csv = |name: &str| name.to_ascii_lowercase().ends_with(".csv") && !name.contains("._");
    let index = archive
        .file_names()
        .position(|name| name.is_ok_and(|name| is_csv(&name)));
    let file = archive.by_index(index.ok_or_else(invalid)?);

    let mut content = Vec::new();
    file.map_err(|_| invalid())?
        .take(MAX_RATES_BYTES + 1)
        .read_to_end(&mut content)?;
    check_size(&content)?;
    Ok(content)
}

/// Parses `2026-01-31`, or `31 January 2026` as in the bank's daily CSV file.
fn parse_day(line: u64, text: &str) -> Result<Day, TillError> {
    let spelled = || {
        let [day, month, year] = Vec::from_iter(text.split_whitespace())[..] else {
            return None;
        };
        let month = month.get(..3)?.to_ascii_lowercase();
        let month = MONTHS.iter().position(|name| *name == month)? + 1;
        format!("{year}-{month:02}-{day:0>2}").parse().ok()
    };

    text.parse().ok().or_else(spelled).ok_or_else(|| {
        let why = format!("{} is not a day", quoted_excerpt(text));
        invalid_line_error(line, why, "write a day such as 2026-01-31")
    })
}

/// Reads a header of `Date` and currency codes, and one row for each day.
fn read_csv(text: &str, mut visit: impl FnMut(Quotation)) -> Result<(), TillError> {
    let mut rows = (1..)
        .zip(text.split("\r\n").flat_map(|part| part.split(['\r', '\n'])))
        .map(|(line, text)| (line, text, split_line_into_cells(text)))
        .filter(|(.., cells)| cells.iter().any(|cell| !cell.trim().is_empty()));

    let is_date = |cell: &String| cell.trim().eq_ignore_ascii_case("date");
    let (header, date_column) = rows
        .find_map(|(.., cells)| Some((cells.iter().position(is_date)?, cells)))
        .map(|(column, cells)| (cells, column))
        .ok_or_else(|| invalid_line_error(1, "no row has the column `Date`", FORMAT_HINT))?;

    for (line, text, cells) in rows {
        // A missing or extra cell would give the following currencies their neighbours' rates.
        let width = |row: &[String]| row.iter().rposition(|cell| !cell.trim().is_empty());
        let separators = text.matches([',', ';', '\t', '|']).count();
        if width(&cells) > width(&header) || Some(separators) < width(&header) {
            let why = "the row does not have as many cells as the header";
            return Err(invalid_line_error(
                line,
                why,
                "write rates like 1.4513, and N/A for none",
            ));
        }

        let day = parse_day(line, cells.get(date_column).map_or("", String::as_str))?;
        let columns = header.iter().zip(cells);
        for (currency, rate) in columns.filter(|(name, _)| iso_currency(name).is_some()) {
            visit(Quotation {
                line,
                day,
                currency: currency.clone(),
                rate,
            });
        }
    }
    Ok(())
}

/// Reads `<Cube time="…">` elements, each with a `<Cube currency="…" rate="…"/>` for every currency.
fn read_xml(text: &str, mut visit: impl FnMut(Quotation)) -> Result<(), TillError> {
    let mut reader = quick_xml::Reader::from_str(text);
    let mut line = 1;
    let mut counted = 0;
    let mut depth = 0usize;
    let mut day = None;

    loop {
        let event = reader.read_event();
        let end = text.len().min(reader.buffer_position() as usize);
        let passed = text.as_bytes().get(counted..end).unwrap_or_default();
        line += passed.iter().filter(|byte| **byte == b'\n').count() as u64;
        counted = end;

        let invalid = |why: &str| invalid_line_error(line, why, FORMAT_HINT);
        let element = match event.map_err(|why| invalid(&format!("invalid XML: {why}")))? {
            Event::Start(element) => {
                depth += 1;
                element
            }
            Event::Empty(element) => element,
            Event::End(_) => {
                depth = depth.saturating_sub(1);
                continue;
            }
            Event::Eof if depth > 0 => return Err(invalid("the file is truncated")),
            Event::Eof => return Ok(()),
            _ => continue,
        };

        if let Some(time) = attribute(&element, "time") {
            day = Some(parse_day(line, &time)?);
        }
        if let Some(currency) = attribute(&element, "currency") {
            visit(Quotation {
                line,
                day: day.ok_or_else(|| invalid("the rate has no day"))?,
                currency,
                rate: attribute(&element, "rate").ok_or_else(|| invalid("the rate is missing"))?,
            });
        }
    }
}

fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let found = element.try_get_attribute(name).ok()??;
    Some(found.value.into())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const XML: &str = "<?xml version=\"1.0\"?>\n<gesmes:Envelope xmlns:gesmes=\"urn:g\">\n<Cube>\n\
        <Cube time='2026-03-05'><Cube currency='CNY' rate='7'/></Cube>\n\
        <Cube time='2026-03-06'>\n<Cube currency='CNY' rate='7.80'/>\n<Cube currency='SGD' rate='1.5'/>\n</Cube>\n\
        </Cube>\n</gesmes:Envelope>\n";
    const DAILY_CSV: &str = "Date, CNY, SGD, \n6 March 2026, 7.8, 1.50, \n";

    fn zipped(text: &str) -> Vec<u8> {
        let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
        zip.start_file("eurofxref.csv", zip::write::SimpleFileOptions::default())
            .unwrap();
        zip.write_all(text.as_bytes()).unwrap();
        zip.finish().unwrap().into_inner()
    }

    #[test]
    fn every_format_gives_the_newest_cross_rates() {
        let rates = ReferenceRates::read(XML.as_bytes()).unwrap();
        assert_eq!(rates.day.to_string(), "2026-03-06");
        assert_eq!(rates.price("SGD", "CNY"), Some(5_200_000_000_000));
        assert_eq!(rates.price("EUR", "CNY"), Some(7_800_000_000_000));
        assert_eq!(rates.price("SGD", "EUR"), Some(666_666_666_666));
        assert_eq!(rates.price("USD", "CNY"), None);

        let utf_16 = "\u{feff}Date\tCNY\tSGD\r\n2026-03-06\t7.8\t1.5\r\n".encode_utf16();
        for same in [
            DAILY_CSV.into(),
            zipped(DAILY_CSV),
            "Date;CNY;SGD;USD\n2026-03-06;7,8;1,5000;\n".into(),
            Vec::from_iter(utf_16.flat_map(u16::to_le_bytes)),
            "Date,USD,CNY,SGD,\n2026-03-06,N/A,7.8,1.5,\n2026-03-05,1.1,7,1,\n".into(),
            "\u{feff}sep=;\r\"sgd\";\"DATE\";\"cny\";note\r\r1.5;2026-03-06;7.8;checked".into(),
        ] {
            assert_eq!(ReferenceRates::read(&same).unwrap(), rates);
        }
    }

    #[test]
    fn damaged_file_is_rejected_with_its_line() {
        for (text, expected) in [
            ("", "line 1: no row"),
            ("<html><body>Sign in</body></html>", "has no rates"),
            (&XML[..XML.len() - 30], "line 8"),
            (&XML.replace("1.5", "-1.5"), "line 7: the rate of \"SGD\""),
            (&XML.replace("'SGD'", "'EUR'"), "two values"),
            ("Date,CNY,SGD\n2026-03-06,7,8,1,5\n", "line 2: the row"),
            ("Date,CNY,SGD\n2026-03-06,7.8\n", "line 2: the row"),
            ("Date,CNY\n03/06/2026,7.8\n", "is not a day"),
            ("Date,CNY\n2026-03-06,0\n", "above 0"),
            ("Date;IDR\n2026-03-06;17,487\n", "\"17,487\""),
        ] {
            let error = ReferenceRates::read(text.as_bytes()).unwrap_err();
            assert!(error.to_string().contains(expected), "{text}: {error}");
        }
    }
}

//! Prints results on stdout, rendering the same value as a table for people or as JSON or YAML for programs.

use std::io::{self, Write};

use comfy_table::{Table, presets};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::capacity::CapacityReport;

use crate::exit::Failure;
use crate::format::Format;

impl Format {
    /// Prints a value in this format. Its schema must be in docs/schemas.json. `table` is called only for the
    /// table format.
    pub(crate) fn print<T: Serialize + JsonSchema>(
        self,
        value: &T,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        let failed = |e: &dyn std::error::Error| Failure::local("cannot format the output", e);
        let text = match self {
            Self::Table => table(value),
            Self::Json => serde_json::to_string_pretty(value).map_err(|e| failed(&e))?,
            Self::Jsonl => match serde_json::to_value(value).map_err(|e| failed(&e))? {
                serde_json::Value::Array(items) if items.is_empty() => return Ok(()),
                serde_json::Value::Array(items) => json_lines(&items).map_err(|e| failed(&e))?,
                value => value.to_string(),
            },
            Self::Yaml => serde_yaml_ng::to_string(value).map_err(|e| failed(&e))?,
        };

        line(text.trim_end())
    }
}

/// Serialises each item as one line of JSON.
fn json_lines<T: Serialize>(items: &[T]) -> serde_json::Result<String> {
    let lines: Result<Vec<String>, _> = items.iter().map(serde_json::to_string).collect();
    Ok(lines?.join("\n"))
}

/// Prints text to stdout verbatim. Fails if stdout is closed, which ends the command.
fn print_raw(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())
        .and_then(|()| out.flush())
        .map_err(|e| Failure::from_stdout_error(&e))
}

/// Prints a line to stdout. Fails if stdout is closed, which ends the command.
pub(crate) fn line(text: &str) -> Result<(), Failure> {
    writeln!(io::stdout().lock(), "{text}").map_err(|e| Failure::from_stdout_error(&e))
}

/// Formats rows as a borderless table with upper-case column headers.
pub(crate) fn format_table(
    columns: &[&str],
    rows: impl IntoIterator<Item = Vec<String>>,
) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_header(columns.iter().map(|c| c.to_uppercase()));
    for row in rows {
        table.add_row(row);
    }
    render_table_without_trailing_spaces(&table)
}

fn render_table_without_trailing_spaces(table: &Table) -> String {
    table
        .lines()
        .map(|l| l.trim_end().to_string())
        .collect::<Vec<_>>()
        .join("\n")
}

/// Prints a list of any length page by page. The pages form a single document, and only one page is in memory
/// at a time.
pub(crate) struct PagedListing {
    format: Format,
    columns: &'static [&'static str],
    /// Column widths so far, or `None` before the first page.
    widths: Option<Vec<usize>>,
    has_items: bool,
}

impl PagedListing {
    pub(crate) fn new(format: Format, columns: &'static [&'static str]) -> Self {
        Self {
            format,
            columns,
            widths: None,
            has_items: false,
        }
    }

    /// Prints a page.
    pub(crate) fn print_page<T: Serialize + JsonSchema>(
        &mut self,
        items: &[T],
        row: impl Fn(&T) -> Vec<String>,
    ) -> Result<(), Failure> {
        print_raw(&self.page_text(items, row)?)
    }

    /// Prints all pages of a list. `fetch` receives the last item of the previous page, and returns
    /// an empty page at the end.
    pub(crate) async fn print_all_by_cursor<T: Serialize + JsonSchema>(
        mut self,
        fetch: impl AsyncFn(Option<T>) -> Result<Vec<T>, Failure>,
        row: impl Fn(&T) -> Vec<String>,
    ) -> Result<(), Failure> {
        let mut page = fetch(None).await?;
        while !page.is_empty() {
            self.print_page(&page, &row)?;
            page = fetch(page.pop()).await?;
        }
        self.end()
    }

    /// Prints all pages of a list that is ordered by id. `fetch` returns the page that starts at
    /// the given id.
    pub(crate) async fn print_all_by_id<T: Serialize + JsonSchema, Id: TryFrom<u64>>(
        mut self,
        fetch: impl AsyncFn(Id) -> Result<Vec<T>, Failure>,
        id: impl Fn(&T) -> u64,
        row: impl Fn(&T) -> Vec<String>,
    ) -> Result<(), Failure> {
        let mut from = 0;
        loop {
            let Ok(first_id) = Id::try_from(from) else {
                return self.end();
            };

            let page = fetch(first_id).await?;
            self.print_page(&page, &row)?;
            match page.last().and_then(|last| id(last).checked_add(1)) {
                Some(next) if next > from => from = next,
                _ => return self.end(),
            }
        }
    }

    /// Finishes the listing, printing whatever must follow the last page.
    pub(crate) fn end(mut self) -> Result<(), Failure> {
        print_raw(&self.end_text())
    }

    fn page_text<T: Serialize>(
        &mut self,
        items: &[T],
        row: impl Fn(&T) -> Vec<String>,
    ) -> Result<String, Failure> {
        let failed = |e: &dyn std::error::Error| Failure::local("cannot format the output", e);
        if items.is_empty() {
            return Ok(String::new());
        }

        let first = !std::mem::replace(&mut self.has_items, true);
        Ok(match self.format {
            Format::Table => self.rows_text(items.iter().map(row)),
            Format::Json => {
                // Strip each page's brackets, so that the pages form one JSON array.
                let page = serde_json::to_string_pretty(items).map_err(|e| failed(&e))?;
                let inner = page
                    .strip_prefix('[')
                    .and_then(|p| p.strip_suffix("\n]"))
                    .unwrap_or(&page);
                format!("{}{inner}", if first { "[" } else { "," })
            }
            Format::Jsonl => json_lines(items).map_err(|e| failed(&e))? + "\n",
            Format::Yaml => serde_yaml_ng::to_string(items).map_err(|e| failed(&e))?,
        })
    }

    /// Formats a page of rows, with a header only on the first page. Each column is at least as wide as on
    /// earlier pages.
    fn rows_text(&mut self, rows: impl Iterator<Item = Vec<String>>) -> String {
        let mut table = Table::new();
        table.load_style(presets::NOTHING);
        if self.widths.is_none() {
            table.set_header(self.columns.iter().map(|c| c.to_uppercase()));
        }

        let widths = self.widths.take().unwrap_or_default();
        let padded = |(i, cell): (usize, String)| {
            let width = widths.get(i).copied().unwrap_or(0);
            format!("{cell:<width$}")
        };
        for row in rows {
            table.add_row(row.into_iter().enumerate().map(padded));
        }

        self.widths = Some(
            table
                .column_max_content_widths()
                .into_iter()
                .map(usize::from)
                .collect(),
        );
        render_table_without_trailing_spaces(&table) + "\n"
    }

    fn end_text(&mut self) -> String {
        match self.format {
            Format::Table if self.has_items => String::new(),
            Format::Jsonl => String::new(),
            Format::Table => self.rows_text(std::iter::empty()),
            Format::Json if self.has_items => "\n]\n".into(),
            Format::Json | Format::Yaml if !self.has_items => "[]\n".into(),
            Format::Json | Format::Yaml => String::new(),
        }
    }
}

/// Replaces control characters, including the bidirectional ones that reorder text, so that
/// untrusted text cannot control the terminal.
pub(crate) fn sanitize_for_terminal(text: &str) -> String {
    let is_bidi_control =
        |letter| matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(
        |letter: char| letter.is_control() || is_bidi_control(letter),
        "\u{fffd}",
    )
}

/// Formats a byte count with a binary unit, such as MiB.
pub(crate) fn format_bytes(n: u64) -> String {
    indicatif::BinaryBytes(n).to_string()
}

/// Formats milliseconds since the Unix epoch as an RFC 3339 time in UTC.
pub(crate) fn format_timestamp(ms: u64) -> String {
    let format = &time::format_description::well_known::Rfc3339;
    let seconds = i64::try_from(ms / 1000).unwrap_or(0);
    time::OffsetDateTime::from_unix_timestamp(seconds)
        .ok()
        .and_then(|t| t.format(format).ok())
        .unwrap_or_else(|| "-".into())
}

/// Formats a forecast date and the number of days until then.
pub(crate) fn format_forecast_date(at_ms: Option<u64>, now_ms: u64) -> String {
    let Some(at) = at_ms else {
        return "not within 100 years".into();
    };
    let date = format_timestamp(at);
    let days = at.saturating_sub(now_ms) / 86_400_000;
    format!(
        "{} (in {days} days)",
        date.split('T').next().unwrap_or(&date)
    )
}

/// Formats a ratio given in millionths, with two decimal places.
pub(crate) fn format_capacity_ratio(ppm: u64) -> String {
    if ppm >= CapacityReport::NO_ROOM_PPM {
        "too few nodes".into()
    } else {
        format!("{:.2}", ppm as f64 / 1e6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_table_row(item: &[&str; 2]) -> Vec<String> {
        item.iter().map(ToString::to_string).collect()
    }

    fn render_pages(format: Format, pages: &[&[[&str; 2]]]) -> String {
        let mut listing = PagedListing::new(format, &["one", "two"]);
        let pages: String = pages
            .iter()
            .map(|p| listing.page_text(p, to_table_row).unwrap())
            .collect();
        pages + &listing.end_text()
    }

    #[test]
    fn paged_output_equals_unpaged_output() {
        let all = [["a]", "b"], ["longer", "[c"], ["d", "e"]];
        let columns = format_table(&["one", "two"], all.iter().map(to_table_row)) + "\n";
        let json = serde_json::to_string_pretty(&all).unwrap() + "\n";
        let yaml = serde_yaml_ng::to_string(&all).unwrap();
        let lines = json_lines(&all).unwrap() + "\n";

        let formats = [Format::Table, Format::Json, Format::Jsonl, Format::Yaml];
        for (format, whole) in formats.into_iter().zip([columns, json, lines, yaml]) {
            assert_eq!(render_pages(format, &[&all]), whole);
            assert_eq!(render_pages(format, &[&all[..2], &[], &all[2..]]), whole);
        }

        let header = format_table(&["one", "two"], []) + "\n";
        for (format, empty) in [
            (Format::Table, header.as_str()),
            (Format::Json, "[]\n"),
            (Format::Yaml, "[]\n"),
        ] {
            assert_eq!(render_pages(format, &[]), empty);
        }
    }
}

//! Writes CSV files for spreadsheets, in which users' text never becomes a formula.

/// Starts a CSV file with the byte order mark and the line ends that spreadsheets expect.
pub fn spreadsheet() -> csv::Writer<Vec<u8>> {
    csv::WriterBuilder::new()
        .terminator(csv::Terminator::CRLF)
        .from_writer("\u{feff}".as_bytes().to_vec())
}

/// Escapes text so that a spreadsheet does not run it as a formula, even if the spreadsheet splits
/// cells at semicolons.
pub fn inert(text: &str) -> String {
    let is_formula = |part: &str| {
        part.trim_start_matches([' ', '"'])
            .starts_with(['=', '+', '-', '@', '\t', '\r'])
    };
    Vec::from_iter(
        text.split(';')
            .map(|part| format!("{}{part}", if is_formula(part) { "'" } else { "" })),
    )
    .join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_never_starts_a_formula() {
        for (text, cell) in [
            ("=1+1", "'=1+1"),
            (" @a", "' @a"),
            ("-2", "'-2"),
            ("a;+b", "a;'+b"),
            ("a-b; c", "a-b; c"),
        ] {
            assert_eq!(inert(text), cell);
        }
    }
}

//! Keeps users' text from becoming a formula in an exported CSV file.

/// Keeps a spreadsheet from running text as a formula, also if it splits cells at semicolons.
pub fn inert(text: &str) -> String {
    let is_formula =
        |part: &str| part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@', '\t', '\r']);
    Vec::from_iter(text.split(';').map(|part| format!("{}{part}", if is_formula(part) { "'" } else { "" })))
        .join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_never_starts_a_formula() {
        for (text, cell) in
            [("=1+1", "'=1+1"), (" @a", "' @a"), ("-2", "'-2"), ("a;+b", "a;'+b"), ("a-b; c", "a-b; c")]
        {
            assert_eq!(inert(text), cell);
        }
    }
}

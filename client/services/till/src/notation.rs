//! Finds the decimal mark and the currency that all amounts of a file share.

use crate::amount::{AmountText, DecimalMark};
use crate::error::{TillError, invalid_line_error, quoted_excerpt};
use crate::language::tr;

const DECIMAL_MARKS: [DecimalMark; 2] = [DecimalMark::Point, DecimalMark::Comma];

/// What the amounts so far reveal about the file's decimal mark and currency.
pub(crate) struct AmountNotation {
    /// For each of [`DECIMAL_MARKS`], whether all amounts so far are valid with that mark.
    fits: [bool; 2],
    /// The line and text of the first amount whose value depends on the mark.
    ambiguous: Option<(u64, String)>,
    currency: String,
    /// What to try if an amount is not a number.
    hint: &'static str,
}

impl AmountNotation {
    /// Starts reading a file's amounts. If `mark` is `None`, the decimal mark is inferred from
    /// them.
    pub(crate) fn new(mark: Option<DecimalMark>, hint: &'static str) -> Self {
        let fits = DECIMAL_MARKS.map(|known| mark.is_none_or(|mark| mark == known));
        Self {
            fits,
            ambiguous: None,
            currency: String::new(),
            hint,
        }
    }

    /// Parses an amount with each decimal mark in [`DECIMAL_MARKS`], point and comma, and returns both
    /// values. The caller picks one once the whole file has been read.
    pub(crate) fn parse_with_both_marks(
        &mut self,
        line: u64,
        text: &str,
    ) -> Result<[i128; 2], TillError> {
        self.parse_column(line, "amount", text)
    }

    /// Like [`Self::parse_with_both_marks`], with the role of the column for errors.
    pub(crate) fn parse_column(
        &mut self,
        line: u64,
        role: &str,
        text: &str,
    ) -> Result<[i128; 2], TillError> {
        let role = crate::language::translate(role);
        let to_half_width = |c| {
            if ('！'..='９').contains(&c) {
                char::from((c as u32 - 0xfee0) as u8)
            } else {
                c
            }
        };
        let folded = String::from_iter(text.chars().map(to_half_width));
        let written = AmountText::parse(&folded);
        let values = DECIMAL_MARKS.map(|mark| written.as_ref()?.value(mark));
        let Some(written) = written.filter(|_| values != [None; 2]) else {
            return Err(invalid_line_error(
                line,
                tr!("the {} {} is not a number", role, quoted_excerpt(text)),
                self.hint,
            ));
        };

        let fits = [0, 1].map(|mark| self.fits[mark] && values[mark].is_some());
        if fits == [false; 2] {
            let why = tr!(
                "the {} {} has another decimal mark than earlier rows or --decimal",
                role,
                quoted_excerpt(text)
            );
            return Err(invalid_line_error(
                line,
                why,
                "write all amounts with the same decimal mark",
            ));
        }
        self.fits = fits;

        if self.currency.is_empty() {
            self.currency = written.currency;
        } else if !written.currency.is_empty() && written.currency != self.currency {
            let why = tr!(
                "the {} {} is not in {}, as earlier rows are",
                role,
                quoted_excerpt(text),
                self.currency
            );
            return Err(invalid_line_error(
                line,
                why,
                "import each currency from its own file, at its own rate",
            ));
        }

        if values[0] != values[1] && self.ambiguous.is_none() {
            self.ambiguous = Some((line, quoted_excerpt(text)));
        }
        Ok(values.map(Option::unwrap_or_default))
    }

    /// Returns the index of the file's mark in [`DECIMAL_MARKS`].
    pub(crate) fn decimal_mark_index(self) -> Result<usize, TillError> {
        match (self.fits, self.ambiguous) {
            ([true, true], Some((line, text))) => {
                let why = tr!(
                    "the amount {} is ambiguous: its mark can separate decimals or thousands",
                    text
                );
                Err(invalid_line_error(
                    line,
                    why,
                    "state the decimal mark with --decimal point or --decimal comma",
                ))
            }
            ([is_point, _], _) => Ok(usize::from(!is_point)),
        }
    }
}

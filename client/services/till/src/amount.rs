//! Parses amounts of money as tills and spreadsheets write them, and converts them to points.

use std::str::FromStr;

use crate::language::tr;

/// Amounts are kept with this many decimals. Further digits cannot change the points, and are
/// dropped.
const AMOUNT_DECIMALS: usize = 9;
const MAX_INTEGER_DIGITS: usize = 18;
/// Maximum points for one sale. The limit catches a barcode in the amount column.
const MAX_POINTS_PER_SALE: i64 = 1_000_000_000;
const CURRENCY_SIGNS: &str = "$£€¥₹₩₽₺₴₪฿￥元円원圆圓₫₱₦＄￡";
/// Currencies that are written with letters. A list keeps `5k` and `5 kg` from passing as amounts.
const CURRENCY_WORDS: [&str; 16] = [
    "kr",
    "zł",
    "kč",
    "ft",
    "lei",
    "rp",
    "rm",
    "rs",
    "fr",
    "r",
    "rmb",
    "руб",
    "人民币",
    "港元",
    "¥元",
    "￥元",
];

/// The character between the whole part of a number and its fraction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    /// As in `1,234.50`.
    Point,
    /// As in `1.234,50`.
    Comma,
}

impl FromStr for DecimalMark {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        match text {
            "point" => Ok(Self::Point),
            "comma" => Ok(Self::Comma),
            _ => Err("write point or comma"),
        }
    }
}

/// An amount, split into its parts.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AmountText<'a> {
    is_negative: bool,
    /// The digits, with their separators.
    number: &'a str,
    pub(crate) currency: String,
}

impl<'a> AmountText<'a> {
    /// Splits an amount into its parts. Returns `None` if the digits are surrounded by anything but
    /// an optional sign and currency.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        // The full stop in `kr.` belongs to the currency.
        let is_abbreviation = |at: usize| {
            CURRENCY_WORDS.iter().any(|word| {
                text[..at]
                    .to_lowercase()
                    .trim_start_matches(|c: char| !c.is_alphabetic())
                    == *word
            })
        };
        let is_number = |&(at, c): &(usize, char)| {
            c.is_ascii_digit()
                || c == '.' && !(text[..at].ends_with(char::is_alphabetic) && is_abbreviation(at))
        };

        if text.len() > 128 {
            return None;
        }

        let start = text
            .char_indices()
            .find(|found| is_number(found) || found.1 == ',')?
            .0;
        let end = text.char_indices().rfind(is_number)?.0 + 1;
        let around: String = [&text[..start], text.get(end..)?]
            .concat()
            .split_whitespace()
            .collect();
        let (signs, currency): (String, String) = around
            .chars()
            .partition(|c| "+-\u{2212}\u{2013}()".contains(*c));

        let is_negative = match signs.as_str() {
            "" | "+" => false,
            // Ambiguous: in Switzerland, `25.-` means 25.00, not a negative amount.
            _ if text[..end].ends_with('.')
                && text[end..].starts_with(['-', '\u{2212}', '\u{2013}']) =>
            {
                return None;
            }
            "-" | "\u{2212}" | "\u{2013}" => true,
            "()" if text[..start].contains('(') && text[end..].contains(')') => true,
            _ => return None,
        };

        let is_code = currency.len() == 3 && currency.bytes().all(|byte| byte.is_ascii_uppercase());
        let currency = currency.trim_end_matches('.').to_string();
        let is_country = |letters: &str| {
            letters.len() <= 3 && letters.bytes().all(|byte| byte.is_ascii_uppercase())
        };
        let is_currency = is_code
            || currency
                .strip_suffix(['$', '¥', '£'])
                .is_some_and(is_country)
            || CURRENCY_WORDS.contains(&currency.to_lowercase().as_str())
            || currency.chars().count() <= 1 && CURRENCY_SIGNS.contains(&currency);
        let currency = if ["元", "￥", "¥元", "￥元"].contains(&currency.as_str()) {
            "¥".into()
        } else {
            currency
        };

        is_currency.then_some(Self {
            is_negative,
            number: text.get(start..end)?,
            currency,
        })
    }

    /// Returns the value with nine decimals, or `None` if it is not a number with this decimal mark.
    pub(crate) fn value(&self, mark: DecimalMark) -> Option<i128> {
        let (mark, group) = if mark == DecimalMark::Point {
            ('.', ',')
        } else {
            (',', '.')
        };
        let (number, exponent) = self
            .number
            .split_once(['e', 'E'])
            .unwrap_or((self.number, "0"));
        let (whole, fraction) = number.split_once(mark).unwrap_or((number, ""));

        let groups: Vec<&str> = whole
            .split(|c: char| c == group || c.is_whitespace() || "'\u{2019}".contains(c))
            .collect();
        // Indian numbers have groups of two digits before the last group.
        let is_grouped = match groups.as_slice() {
            [first, middle @ .., last] => {
                (1..=3).contains(&first.len())
                    && !first.starts_with('0')
                    && last.len() == 3
                    && middle.iter().all(|group| matches!(group.len(), 2 | 3))
            }
            _ => true,
        };

        let whole = groups.concat();
        let digits = format!("{whole}{fraction}");
        let is_digits = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        // Count the digits of the fixed-point result: the whole part, adjusted by the exponent,
        // plus `AMOUNT_DECIMALS`.
        let kept = (whole.len() + AMOUNT_DECIMALS)
            .saturating_add_signed(exponent.parse::<i8>().ok()?.into());
        if !is_grouped || !is_digits || kept > MAX_INTEGER_DIGITS + AMOUNT_DECIMALS {
            return None;
        }

        let value: i128 = format!("0{digits:0<kept$.kept$}").parse().ok()?;
        Some(if self.is_negative { -value } else { value })
    }
}

/// Parses a plain number with an optional sign and decimal point.
pub(crate) fn parse_plain_number(text: &str) -> Option<i128> {
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || b".-".contains(&byte));
    AmountText::parse(text)
        .filter(|_| is_plain)?
        .value(DecimalMark::Point)
}

/// Writes a value with a decimal point, and without trailing zeros.
pub(crate) fn format_amount(value: i128) -> String {
    let digits = format!("{:010}", value.unsigned_abs());
    let (whole, fraction) = digits.split_at(digits.len() - AMOUNT_DECIMALS);
    let sign = if value < 0 { "-" } else { "" };
    format!("{sign}{whole}.{fraction}")
        .trim_end_matches('0')
        .trim_end_matches('.')
        .into()
}

/// The amount of money that earns one point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Per(i128);

impl FromStr for Per {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_exact = text
            .split_once('.')
            .is_none_or(|(_, fraction)| fraction.len() <= AMOUNT_DECIMALS);
        let per = parse_plain_number(text.trim()).filter(|per| *per > 0 && is_exact);
        per.map(Self).ok_or_else(|| {
            "write a number above 0 with a decimal point and no separators, such as 1.00".into()
        })
    }
}

impl Per {
    /// Returns the whole points of an amount, negative for a refund.
    pub(crate) fn points(self, amount: i128) -> Result<i64, String> {
        let points = i64::try_from(amount / self.0)
            .ok()
            .filter(|points| (-MAX_POINTS_PER_SALE..=MAX_POINTS_PER_SALE).contains(points));
        points.ok_or_else(|| {
            tr!(
                "the amount would move more than {} points",
                MAX_POINTS_PER_SALE
            )
        })
    }
}

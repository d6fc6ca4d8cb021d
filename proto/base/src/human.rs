//! Parses and formats human-readable durations and sizes, such as `10m` and `64GiB`, for configuration files
//! and the command line.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Duration units, largest first: length in milliseconds, singular suffix and plural suffix.
const DURATION_UNITS: [(u64, &str, &str); 6] = [
    (31_557_600_000, "year", "years"),
    (2_630_016_000, "month", "months"),
    (86_400_000, "day", "days"),
    (3_600_000, "h", "h"),
    (60_000, "m", "m"),
    (1_000, "s", "s"),
];
/// Size units, largest first: power of two and suffix.
const SIZE_UNITS: [(u32, &str); 4] = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];

/// Prints a warning about a user-supplied value, once per process, because a configuration is
/// parsed several times. Uses stderr, because logging is not set up yet.
pub(crate) fn warn_once(text: String) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if PRINTED
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .insert(text.clone())
    {
        eprintln!("warning: {text}");
    }
}

/// Returns the number of bytes in `unit`, which must be in upper case.
fn unit_bytes(unit: &str) -> Option<u128> {
    if matches!(unit, "" | "B") {
        return Some(1);
    }

    let (prefix, rest) = unit.split_at_checked(1)?;
    let power = "KMGTP".find(prefix)? as u32 + 1;
    match rest {
        "" | "I" | "IB" => Some(1024u128.pow(power)),
        "B" => Some(1000u128.pow(power)),
        _ => None,
    }
}

/// Parses a size such as `4096`, `10 GB` or `1.5TiB`, in any letter case.
///
/// `G`, `Gi` and `GiB` are powers of 1024, and `GB` is a power of 1000. A fraction is rounded down to whole bytes.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let invalid = || format!("{text:?} is not a size; write it like 4096, 10GB or 1.5TiB");
    let too_large = || format!("{text} is too large");

    let trimmed = text.trim().trim_start_matches('+');
    let number = trimmed.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = unit_bytes(&trimmed[number.len()..].to_ascii_uppercase()).ok_or_else(invalid)?;
    let (whole, fraction) = number
        .trim_end()
        .split_once('.')
        .unwrap_or((number.trim_end(), ""));
    let digits = format!("{whole}{fraction}");

    // Reject a fraction of a byte: in some locales "1.500" means fifteen hundred.
    let is_ambiguous = unit == 1 && !fraction.is_empty();
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) || is_ambiguous {
        return Err(invalid());
    }

    let scaled = digits
        .parse::<u128>()
        .ok()
        .and_then(|digits| digits.checked_mul(unit));
    let divisor = 10u128
        .checked_pow(fraction.len() as u32)
        .ok_or_else(invalid)?;
    u64::try_from(scaled.ok_or_else(too_large)? / divisor).map_err(|_| too_large())
}

/// Formats a byte count in the largest unit that divides it exactly.
pub fn show_bytes(bytes: u64) -> String {
    let whole = |(shift, _): &&(u32, &str)| bytes > 0 && bytes.trailing_zeros() >= *shift;
    SIZE_UNITS.iter().find(whole).map_or_else(
        || bytes.to_string(),
        |(shift, unit)| format!("{}{unit}", bytes >> shift),
    )
}

/// Parses a duration such as `500ms`, `14D` or `1h 30min`.
///
/// Units may have any letter case, except that `m` is minutes and `M` is months. `M` prints a warning.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let mut normalized = String::new();
    let mut number = "";
    let mut months = None;
    let mut rest = text.trim();
    while let Some(first) = rest.chars().next() {
        let end = rest
            .find(|c: char| c.is_alphabetic() != first.is_alphabetic())
            .unwrap_or(rest.len());
        let (word, after) = rest.split_at(end);
        if word == "M" {
            months = Some(number.trim());
            normalized += word;
        } else {
            normalized += &word.to_lowercase();
        }
        number = word;
        rest = after;
    }

    let parsed = humantime::parse_duration(&normalized).map_err(|_| {
        format!("{text:?} is not a duration; write it with a unit, like 500ms, 10min or 14days")
    })?;
    if let Some(n) = months {
        warn_once(format!(
            "{n}M means {n} months; write {n}min for minutes, or {n}months to avoid this warning"
        ));
    }
    Ok(parsed)
}

/// Parses a duration into milliseconds. See [`parse_duration`].
pub fn parse_ms(text: &str) -> Result<u64, String> {
    u64::try_from(parse_duration(text)?.as_millis()).map_err(|_| format!("{text} is too long"))
}

/// Formats milliseconds in the largest unit that divides them exactly.
pub fn show_ms(ms: u64) -> String {
    let whole = |(unit, _, _): &&(u64, &str, &str)| ms > 0 && ms.is_multiple_of(*unit);
    match DURATION_UNITS.iter().find(whole) {
        Some((unit, one, _)) if ms == *unit => format!("1{one}"),
        Some((unit, _, many)) => format!("{}{many}", ms / unit),
        None => format!("{ms}ms"),
    }
}

/// For `#[serde(with)]`: milliseconds in memory, `"10m"` in a file.
pub mod duration {
    use serde::{Deserialize, Deserializer, Serializer};

    /// Serializes milliseconds as a duration string.
    pub fn serialize<S: Serializer>(ms: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&super::show_ms(*ms))
    }

    /// Deserializes a duration string into milliseconds.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        super::parse_ms(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

/// For `#[serde(with)]`: bytes in memory, `"64GiB"` in a file.
pub mod size {
    use serde::{Deserialize, Deserializer, Serializer};

    /// Serializes a byte count as a size string.
    pub fn serialize<S: Serializer>(bytes: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&super::show_bytes(*bytes))
    }

    /// The accepted forms of a size. An environment variable that contains only digits arrives as a number.
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a size such as \"64GiB\", or a number of bytes")]
    enum SizeInput {
        Bytes(u64),
        Text(String),
    }

    /// Deserializes a size string or a plain number into bytes.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        match SizeInput::deserialize(deserializer)? {
            SizeInput::Bytes(bytes) => Ok(bytes),
            SizeInput::Text(text) => super::parse_bytes(&text).map_err(serde::de::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_values_round_trip() {
        for (bytes, shown) in [
            (0, "0"),
            (1, "1"),
            (1 << 10, "1KiB"),
            (64 << 30, "64GiB"),
            (3 << 19, "1536KiB"),
        ] {
            assert_eq!(
                (show_bytes(bytes).as_str(), parse_bytes(shown)),
                (shown, Ok(bytes))
            );
        }

        for (ms, shown) in [
            (0, "0ms"),
            (1_500, "1500ms"),
            (3_000, "3s"),
            (600_000, "10m"),
            (86_400_000, "1day"),
            (180 * 86_400_000, "180days"),
        ] {
            assert_eq!((show_ms(ms).as_str(), parse_ms(shown)), (shown, Ok(ms)));
        }
    }

    #[test]
    fn units_accept_any_case_and_spacing() {
        for (text, bytes) in [
            ("10GB", 10_000_000_000),
            ("10 GB", 10_000_000_000),
            (" 10gb ", 10_000_000_000),
            ("10G", 10 << 30),
            ("100Gi", 100 << 30),
            ("1.5TiB", 3 << 39),
            ("0.5 kib", 512),
            ("1.1K", 1126),
            ("2PB", 2 * 10u64.pow(15)),
        ] {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }

        for text in [
            "1,5GB",
            "1.500",
            "1.2.3G",
            "GB",
            ".",
            "1e3",
            "10 G B",
            "10\u{e9}",
            &"9".repeat(50),
        ] {
            assert!(parse_bytes(text).is_err(), "{text}");
        }

        for (text, same) in [
            ("14D", "14days"),
            ("2 Weeks", "14days"),
            ("1H30Min", "90m"),
            ("10M", "10months"),
        ] {
            assert_eq!(show_ms(parse_ms(text).unwrap()), same);
        }
    }

    #[test]
    fn unit_aliases_parse_and_invalid_text_fails() {
        assert_eq!(
            (parse_bytes("64K"), parse_bytes("4MiB")),
            (Ok(65_536), Ok(4 << 20))
        );
        assert_eq!(
            (parse_ms("10min"), parse_ms("1h 30m")),
            (Ok(600_000), Ok(5_400_000))
        );

        for text in ["4X", "", "99999999999T", "-1"] {
            assert!(parse_bytes(text).is_err(), "{text}");
        }
        for text in ["600", "", "soon"] {
            assert!(parse_ms(text).is_err(), "{text}");
        }
    }
}

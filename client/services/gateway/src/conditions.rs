//! Conditional requests and ranges, by RFC 9110, sections 13 and 14.

use std::ops::Range;
use std::time::UNIX_EPOCH;

use http::HeaderMap;

pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok().map(str::trim)
}

/// The values against which HTTP conditions are evaluated, called validators in RFC 9110.
pub(crate) struct HttpValidators<'a> {
    pub(crate) etag: &'a str,
    pub(crate) modified_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ConditionOutcome {
    Proceed,
    NotModified,
    Failed,
}

fn parse_date_seconds(date: &str) -> Option<u64> {
    Some(
        httpdate::parse_http_date(date)
            .ok()?
            .duration_since(UNIX_EPOCH)
            .ok()?
            .as_secs(),
    )
}

impl HttpValidators<'_> {
    /// Returns whether a list of entity tags matches. S3 clients also send tags without quotes.
    pub(crate) fn matches(&self, list: &str, allow_weak: bool) -> bool {
        let strong = |tag| {
            if allow_weak {
                str::trim_start_matches(tag, "W/")
            } else {
                tag
            }
        };
        list == "*"
            || list
                .split(',')
                .any(|tag| strong(tag.trim()).trim_matches('"') == self.etag)
    }

    /// Evaluates the conditions whose header names start with `prefix`. An invalid date is ignored.
    pub(crate) fn evaluate(&self, headers: &HeaderMap, prefix: &str) -> ConditionOutcome {
        let get = |name: &str| header(headers, &format!("{prefix}{name}"));
        let modified = self.modified_ms / 1000;

        let fails = match get("if-match") {
            Some(list) => !self.matches(list, false),
            None => get("if-unmodified-since")
                .and_then(parse_date_seconds)
                .is_some_and(|since| modified > since),
        };
        let unchanged = match get("if-none-match") {
            Some(list) => self.matches(list, true),
            None => get("if-modified-since")
                .and_then(parse_date_seconds)
                .is_some_and(|since| modified <= since),
        };

        match (fails, unchanged) {
            (true, _) => ConditionOutcome::Failed,
            (false, true) => ConditionOutcome::NotModified,
            (false, false) => ConditionOutcome::Proceed,
        }
    }

    /// Returns the requested range, clamped to `size`, or `None` for the whole object. An empty range is
    /// unsatisfiable.
    pub(crate) fn range(&self, headers: &HeaderMap, size: u64) -> Option<Range<u64>> {
        let if_range_matches = |tag: &str| {
            parse_date_seconds(tag).map_or_else(
                || tag != "*" && self.matches(tag, false),
                |at| at == self.modified_ms / 1000,
            )
        };

        let asked = header(headers, "range")
            .filter(|_| header(headers, "if-range").is_none_or(if_range_matches))?;
        parse_range(asked).map(|(first, last)| match first {
            Some(first) => {
                first.min(size)..last.map_or(size, |last| last.saturating_add(1).min(size))
            }
            None => size.saturating_sub(last.unwrap_or(0))..size,
        })
    }
}

/// Parses a single range, of which one end may be missing.
pub(crate) fn parse_range(text: &str) -> Option<(Option<u64>, Option<u64>)> {
    let (first, last) = text.strip_prefix("bytes=")?.split_once('-')?;
    let number = |digits: &str| match digits {
        "" => Some(None),
        _ => digits
            .bytes()
            .all(|b| b.is_ascii_digit())
            .then(|| Some(digits.parse().unwrap_or(u64::MAX))),
    };

    match (number(first)?, number(last)?) {
        (None, None) => None,
        (Some(first), Some(last)) if first > last => None,
        ends => Some(ends),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_ETAG_AND_MODIFIED_TIME: HttpValidators<'_> = HttpValidators {
        etag: "a",
        modified_ms: 1500,
    };

    fn parse_test_headers(lines: &str) -> HeaderMap {
        let pair = |line: &str| {
            line.split_once(": ")
                .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
        };
        lines.split('|').filter_map(pair).collect()
    }

    #[test]
    fn entity_tags_take_precedence_over_dates() {
        for (lines, expected) in [
            (
                r#"if-match: "b", "a"|if-unmodified-since: Thu, 01 Jan 1970 00:00:00 GMT"#,
                ConditionOutcome::Proceed,
            ),
            (r#"if-match: W/"a""#, ConditionOutcome::Failed),
            (r#"if-none-match: W/"a""#, ConditionOutcome::NotModified),
            (
                "if-none-match: b|if-modified-since: Thu, 01 Jan 1970 00:00:01 GMT",
                ConditionOutcome::Proceed,
            ),
            (
                "if-modified-since: Thu, 01 Jan 1970 00:00:01 GMT",
                ConditionOutcome::NotModified,
            ),
            ("if-unmodified-since: yesterday", ConditionOutcome::Proceed),
        ] {
            assert_eq!(
                SAMPLE_ETAG_AND_MODIFIED_TIME.evaluate(&parse_test_headers(lines), ""),
                expected,
                "{lines}"
            );
        }
    }

    #[test]
    fn ranges_are_clamped_or_ignored() {
        for (asked, expected) in [
            ("2-99999999999999999999999", Some(2..10)),
            ("-30", Some(0..10)),
            ("10-", Some(10..10)),
            ("-0", Some(10..10)),
            ("0-1,3-4", None),
            ("5-2", None),
            ("1-2|if-range: \"b\"", None),
            ("1-2|if-range: \"a\"", Some(1..3)),
        ] {
            assert_eq!(
                SAMPLE_ETAG_AND_MODIFIED_TIME
                    .range(&parse_test_headers(&format!("range: bytes={asked}")), 10),
                expected,
                "{asked}"
            );
        }
    }
}

//! Decodes text in the encodings that editors and shells save.

/// Decodes UTF-8, or UTF-16 with a byte order mark, and drops the mark. Returns `None` for other bytes.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |units: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = units.as_chunks::<2>();
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        text.ok().filter(|_| rest.is_empty())
    };

    match bytes {
        [0xff, 0xfe, units @ ..] => utf16(units, u16::from_le_bytes),
        [0xfe, 0xff, units @ ..] => utf16(units, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    }
}

/// Removes a byte order mark and the white space around a value.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}

/// Like [`trim`], and also removes a `0x` prefix.
pub fn hex_digits(text: &str) -> &str {
    let text = trim(text);
    text.strip_prefix("0x")
        .or_else(|| text.strip_prefix("0X"))
        .unwrap_or(text)
}

/// Trims a text and each of its lines, and ends every line with a line feed.
pub fn trim_lines(text: &str) -> String {
    text.trim()
        .lines()
        .flat_map(|line| line.split('\r'))
        .flat_map(|line| [line.trim(), "\n"])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FileId, Incarnation};

    #[test]
    fn utf8_and_utf16_decode_to_same_text() {
        for bytes in [
            &b"k\xc3\xa9"[..],
            b"\xef\xbb\xbfk\xc3\xa9",
            b"\xff\xfek\0\xe9\0",
            b"\xfe\xff\0k\0\xe9",
        ] {
            assert_eq!(decode(bytes).as_deref(), Some("k\u{e9}"), "{bytes:?}");
        }

        assert_eq!((decode(b"\xff\xfek"), decode(b"k\xe9")), (None, None));
    }

    #[test]
    fn ids_accept_a_prefix_and_white_space() {
        let id = FileId([0xab; 32]);
        for text in [format!("0x{}", "AB".repeat(32)), format!(" {id}\r\n")] {
            assert_eq!(text.parse(), Ok(id), "{text}");
        }

        assert_eq!(
            format!("0X{}", "01".repeat(16)).parse(),
            Ok(Incarnation([1; 16]))
        );
        assert!(
            format!("0x0x{}", "ab".repeat(32))
                .parse::<FileId>()
                .is_err()
        );
    }
}

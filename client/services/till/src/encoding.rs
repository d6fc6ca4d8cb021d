//! Detects a file's character encoding, and reports when the file has too little text to be sure.

use std::io::{self, BufRead, BufReader, Read};
use std::str::FromStr;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{GBK, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::error::quoted;
use crate::error::quoted_excerpt;
use crate::language::tr;

/// The number of bytes of non-ASCII lines to sample.
const SAMPLE_BYTES: usize = 256 << 10;
/// A detected encoding is trusted if the sample has at least this many distinct non-ASCII byte
/// values.
const MIN_DISTINCT_BYTES_FOR_CERTAINTY: usize = 24;

/// A character encoding. It is parsed from a name such as `utf-8`, `gbk`, `big5` or `windows-1252`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Encoding(pub(crate) &'static encoding_rs::Encoding);

impl FromStr for Encoding {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, &'static str> {
        let name = if name.eq_ignore_ascii_case("cp936") {
            "gbk"
        } else {
            name
        };
        let found = encoding_rs::Encoding::for_label_no_replacement(name.as_bytes());
        found
            .map(Self)
            .ok_or("write a name such as utf-8, gbk, big5, shift_jis or windows-1252")
    }
}

pub(crate) struct DetectedEncoding {
    pub(crate) encoding: &'static encoding_rs::Encoding,
    /// If the encoding is uncertain, an explanation with sample text in the candidate encodings.
    pub(crate) uncertainty: Option<String>,
    /// Whether the file also has lines of Chinese in UTF-8.
    pub(crate) is_mixed: bool,
}

/// Returns whether the sample looks like Western European text, whose non-ASCII bytes are accented
/// letters within words or single symbols between words.
fn looks_western_european(sample: &[u8]) -> bool {
    let words =
        sample.split(|byte| byte.is_ascii() && !byte.is_ascii_alphabetic() || *byte == 0xa0);
    words.into_iter().all(|word| {
        word.len() < 2
            || word.iter().any(u8::is_ascii_lowercase)
                && word.split(u8::is_ascii).all(|run| run.len() < 3)
            || word.split(u8::is_ascii).all(|run| run.len() < 2)
    })
}

fn detect_legacy_encoding(sample: &[u8], has_utf_8: bool) -> DetectedEncoding {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(sample, true);
    let guess = detector.guess(None, Utf8Detection::Deny);
    let in_china = detector.guess(Some(b"cn"), Utf8Detection::Deny);
    let read =
        |encoding: &'static encoding_rs::Encoding| encoding.decode_without_bom_handling(sample).0;

    if looks_western_european(sample) && read(guess) == read(WINDOWS_1252) {
        return DetectedEncoding {
            encoding: WINDOWS_1252,
            uncertainty: None,
            is_mixed: false,
        };
    }

    let variety =
        std::collections::BTreeSet::from_iter(sample.iter().filter(|byte| !byte.is_ascii())).len();
    let encoding = if variety >= MIN_DISTINCT_BYTES_FOR_CERTAINTY {
        guess
    } else {
        in_china
    };
    let example = |encoding: &'static encoding_rs::Encoding| {
        let text = String::from_iter(
            read(encoding)
                .chars()
                .skip_while(char::is_ascii)
                .take_while(|c| !c.is_ascii())
                .take(8),
        );
        tr!("{} in {}", quoted(&text), encoding.name())
    };

    let other = [guess, WINDOWS_1252]
        .into_iter()
        .find(|other| *other != encoding)
        .unwrap_or(GBK);
    let doubt = match has_utf_8 {
        true => Some(tr!(
            "some lines are UTF-8, and others have {}",
            example(encoding)
        )),
        false => (variety < MIN_DISTINCT_BYTES_FOR_CERTAINTY)
            .then(|| tr!("it has {}, or {}", example(encoding), example(other))),
    };

    DetectedEncoding {
        encoding,
        uncertainty: doubt,
        is_mixed: has_utf_8,
    }
}

/// Describes the ambiguity if valid UTF-8 text could equally be a few words of GBK, such as 茅台.
fn describe_utf8_gbk_ambiguity(text: &str) -> Option<String> {
    let word = text
        .split(|c: char| c.is_ascii() && !c.is_ascii_alphabetic())
        .find(|word| word.len() >= 4 && !word.contains(|c: char| c.is_ascii()))?;
    let fits = text
        .bytes()
        .all(|byte| byte.is_ascii() || (0xa1..0xe0).contains(&byte));
    fits.then(|| {
        tr!(
            "it has {} in UTF-8, or {} in GBK",
            quoted_excerpt(word),
            quoted_excerpt(&GBK.decode(word.as_bytes()).0)
        )
    })
}

pub(crate) fn detect_encoding(input: impl Read) -> io::Result<DetectedEncoding> {
    let mut input = BufReader::new(input);
    let start = input.fill_buf()?;
    let marked = encoding_rs::Encoding::for_bom(start)
        .map(|(encoding, _)| encoding)
        .or(match start {
            [1..=255, 0, ..] => Some(UTF_16LE),
            [0, 1..=255, ..] => Some(UTF_16BE),
            _ => None,
        });

    let mut sample = Vec::new();
    let mut piece = Vec::new();
    let mut has_utf_8 = false;
    let mut valid = String::new();
    while marked.is_none()
        && sample.len() < SAMPLE_BYTES
        && input.by_ref().take(1 << 20).read_to_end(&mut piece)? > 0
    {
        let is_end = |byte: &u8| b"\r\n".contains(byte);
        let is_last = input.fill_buf()?.is_empty();
        let whole = piece
            .iter()
            .rposition(is_end)
            .filter(|_| !is_last)
            .map_or(piece.len(), |at| at + 1);

        for line in piece[..whole]
            .split_inclusive(is_end)
            .filter(|line| !line.is_ascii())
        {
            match std::str::from_utf8(line) {
                // Some GBK text is valid UTF-8 by chance, but it hardly ever decodes to two Chinese
                // characters.
                Ok(text) => {
                    has_utf_8 |= text
                        .matches(|c| ('一'..='龥').contains(&c))
                        .nth(1)
                        .is_some();
                    valid.extend((valid.len() < SAMPLE_BYTES).then_some(text));
                }
                Err(_) => sample.extend(line),
            }
        }
        piece.drain(..whole);
    }

    Ok(if sample.is_empty() {
        DetectedEncoding {
            encoding: marked.unwrap_or(UTF_8),
            uncertainty: describe_utf8_gbk_ambiguity(&valid),
            is_mixed: false,
        }
    } else {
        detect_legacy_encoding(&sample, has_utf_8)
    })
}

/// Decodes a text in UTF-8, in UTF-16, or in a legacy encoding such as GBK.
///
/// # Errors
///
/// `InvalidData` if the bytes are not text, or are too few to identify a legacy encoding.
pub fn decode_text(bytes: &[u8]) -> io::Result<String> {
    if let Some(text) = wmall_runtime::text::decode(bytes) {
        return Ok(text);
    }

    let invalid = |cause: &str| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            tr!("{}; save it as UTF-8", cause),
        )
    };
    let DetectedEncoding {
        encoding,
        uncertainty: doubt,
        ..
    } = detect_encoding(bytes)?;
    let (text, _, is_malformed) = encoding.decode(bytes);
    if is_malformed || text.contains(|c: char| c.is_control() && !c.is_whitespace()) {
        return Err(invalid("not a text file"));
    }

    match doubt {
        Some(doubt) => Err(invalid(&tr!("the encoding is uncertain: {}", doubt))),
        None => Ok(text.into()),
    }
}

//! Bounds the chunks of an `aws-chunked` body, each of which `s3s` buffers whole.
//!
//! A signed chunk has a size limit. An unsigned chunk is split as it arrives, because some SDKs
//! send a whole object as a single chunk.

use std::collections::VecDeque;

use bytes::Bytes;
use http::HeaderMap;
use s3s::{S3Result, s3_error};

use crate::conditions::header;

const MAX_SIGNED_CHUNK_BYTES: u64 = 16 << 20;
/// Maximum length of the line that precedes a chunk, in bytes.
const MAX_CHUNK_HEADER_BYTES: usize = 256;
/// Frames of a signed chunk below this size are merged, because `s3s` stores each frame separately.
const MIN_FRAME_BYTES: usize = 4 << 10;

pub(crate) fn is_chunked(headers: &HeaderMap) -> bool {
    header(headers, "x-amz-content-sha256").is_some_and(|value| value.starts_with("STREAMING-"))
}

fn is_signed(headers: &HeaderMap) -> bool {
    header(headers, "x-amz-content-sha256").is_some_and(|value| value.starts_with("STREAMING-AWS4"))
}

enum ParserState {
    /// In the line that precedes a chunk. Holds the bytes read so far.
    Header(Vec<u8>),
    /// In a chunk's data. Holds the number of bytes left.
    Data(u64),
    /// In the line break after a chunk. Holds the bytes still expected.
    End(&'static [u8]),
    Trailers,
}

/// Parses an `aws-chunked` body incrementally, and reframes it for `s3s`.
pub(crate) struct ChunkFramer {
    is_signed: bool,
    /// The value of `x-amz-decoded-content-length`, minus the sizes of the chunks seen so far.
    left: u64,
    state: ParserState,
    /// Small frames of a signed body that have not been passed on yet.
    gathered: Vec<u8>,
}

impl ChunkFramer {
    /// Returns the memory that `s3s` still needs for the current chunk.
    pub(crate) fn buffer_bytes(&self) -> u64 {
        match self.state {
            ParserState::Data(left) if self.is_signed => left,
            _ => 0,
        }
    }

    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let left = header(headers, "x-amz-decoded-content-length")
            .and_then(|length| length.parse().ok())
            .unwrap_or(0);
        is_chunked(headers).then(|| Self {
            is_signed: is_signed(headers),
            left,
            state: ParserState::Header(Vec::new()),
            gathered: Vec::new(),
        })
    }

    /// Consumes the next bytes of the body, and appends the frames for `s3s` to `out`.
    pub(crate) fn feed(&mut self, mut bytes: Bytes, out: &mut VecDeque<Bytes>) -> S3Result {
        let original = bytes.clone();
        let mut split = Vec::new();

        while !bytes.is_empty() {
            match &mut self.state {
                ParserState::Header(line) => {
                    line.push(bytes.split_to(1)[0]);
                    if line.ends_with(b"\n") || line.len() > MAX_CHUNK_HEADER_BYTES {
                        let line = std::mem::take(line);
                        self.state = self.parse_header(&line)?;
                        split.extend(
                            matches!(self.state, ParserState::Trailers)
                                .then(|| Bytes::from_static(b"0\r\n")),
                        );
                    }
                }
                ParserState::Data(0) => self.state = ParserState::End(b"\r\n"),
                ParserState::Data(left) => {
                    let data = bytes.split_to((*left).min(bytes.len() as u64) as usize);
                    *left -= data.len() as u64;
                    split.extend([
                        format!("{:x}\r\n", data.len()).into(),
                        data,
                        Bytes::from_static(b"\r\n"),
                    ]);
                }
                ParserState::End([]) => self.state = ParserState::Header(Vec::new()),
                ParserState::End(rest) => {
                    *rest = rest
                        .strip_prefix(&bytes.split_to(1)[..])
                        .ok_or_else(malformed)?
                }
                ParserState::Trailers => split.push(std::mem::take(&mut bytes)),
            }
        }

        if !self.is_signed {
            out.extend(split);
        } else if self.gathered.is_empty() && original.len() >= MIN_FRAME_BYTES {
            out.push_back(original);
        } else {
            self.gathered.extend_from_slice(&original);
            if self.gathered.len() >= MIN_FRAME_BYTES || !matches!(self.state, ParserState::Data(_))
            {
                out.push_back(std::mem::take(&mut self.gathered).into());
            }
        }

        Ok(())
    }

    /// Parses a chunk's header line, checks the chunk's size, and returns the next state.
    fn parse_header(&mut self, line: &[u8]) -> S3Result<ParserState> {
        let digits = str::from_utf8(line)
            .ok()
            .and_then(|line| line.strip_suffix("\r\n")?.split(';').next());
        // `s3s` reads only eight digits, so it would misread a longer size.
        let digits = digits.filter(|digits| {
            digits.bytes().all(|b| b.is_ascii_hexdigit()) && (digits.len() <= 8 || !self.is_signed)
        });
        let size = digits
            .and_then(|digits| u64::from_str_radix(digits, 16).ok())
            .ok_or_else(malformed)?;

        if self.is_signed && size > MAX_SIGNED_CHUNK_BYTES {
            return Err(s3_error!(
                EntityTooLarge,
                "a signed aws-chunked chunk exceeds 16 MiB; send smaller chunks"
            ));
        }

        let too_long = || {
            s3_error!(
                IncompleteBody,
                "an aws-chunked chunk exceeds x-amz-decoded-content-length"
            )
        };
        self.left = self.left.checked_sub(size).ok_or_else(too_long)?;

        Ok(if size == 0 {
            ParserState::Trailers
        } else {
            ParserState::Data(size)
        })
    }
}

fn malformed() -> s3s::S3Error {
    s3_error!(IncompleteBody, "the body is not valid aws-chunked")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reframe_body_in_steps(is_signed: bool, body: &str, step: usize) -> Result<String, String> {
        let mut framing = ChunkFramer {
            is_signed,
            left: 1 << 30,
            state: ParserState::Header(vec![]),
            gathered: vec![],
        };
        let mut out = VecDeque::new();

        for part in body.as_bytes().chunks(step) {
            framing
                .feed(Bytes::copy_from_slice(part), &mut out)
                .map_err(|error| error.code().as_str().to_string())?;
        }

        Ok(String::from_utf8(Vec::from(out).concat()).unwrap())
    }

    #[test]
    fn bad_chunk_is_rejected_at_any_frame_size() {
        let good = "9;chunk-signature=ffffffffff\r\nfffffffff\r\n";
        for step in 1..40 {
            let whole = format!("{good}{good}0\r\nffffffffff:1\r\n\r\n");
            assert_eq!(reframe_body_in_steps(true, &whole, step), Ok(whole));

            assert_eq!(
                reframe_body_in_steps(true, &format!("{good}1000001\r\n"), step),
                Err("EntityTooLarge".into())
            );
            assert_eq!(
                reframe_body_in_steps(true, "0000010000\r\n", step),
                Err("IncompleteBody".into())
            );
            for bad in ["40000001\r\n", "x\r\n", "1\r\nab", &"0".repeat(300)] {
                assert_eq!(
                    reframe_body_in_steps(false, bad, step),
                    Err("IncompleteBody".into()),
                    "{bad}"
                );
            }
        }
    }

    #[test]
    fn unsigned_chunk_is_forwarded_as_it_arrives() {
        assert_eq!(
            reframe_body_in_steps(false, "3fffffff\r\nabcdefgh", 14).unwrap(),
            "4\r\nabcd\r\n4\r\nefgh\r\n"
        );
        assert_eq!(
            reframe_body_in_steps(false, "2\r\nab\r\n0\r\nc:d\r\n\r\n", 1).unwrap(),
            "1\r\na\r\n1\r\nb\r\n0\r\nc:d\r\n\r\n"
        );
    }
}

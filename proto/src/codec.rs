//! The codec for wire and disk formats: bincode's native derive, with fixed-width integers and a size limit.
//!
//! Every message from the network or from disk is read with [`decode`], which rejects oversized lengths
//! before it allocates, and rejects trailing bytes. Bytes that are signed do not use this codec: their layout
//! is written by hand.

use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

/// Maximum size of an encoded message header, in bytes. Bulk data follows the header and does not count.
pub const MAX_MESSAGE: usize = 8 << 20;

/// Length prefix that announces a trace context. It is followed by the 24-byte context, then by the request's
/// frame. No real frame has this length.
pub const TRACED: [u8; 4] = [0xff; 4];
/// Marker that asks a metadata follower to forward the request to its leader. It is sent before the
/// request and before any trace context.
pub const FORWARD: [u8; 4] = [0xfe, 0xff, 0xff, 0xff];
/// Marker that tells the caller that data for its call is still being transferred. A server may
/// send it any number of times before the response.
pub const PROGRESS: [u8; 4] = [0xfd, 0xff, 0xff, 0xff];

/// Error from decoding a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The message exceeds the size limit.
    #[error("message over the size limit: {length} bytes, limit {limit}")]
    TooLarge {
        /// Actual or declared length in bytes.
        length: usize,
        /// Maximum length in bytes.
        limit: usize,
    },
    /// The bytes do not decode, or contain a length that exceeds the limit.
    #[error("malformed message: {0}")]
    Malformed(String),
    /// Bytes remain after the decoded value.
    #[error("malformed message: {extra} trailing bytes")]
    Trailing {
        /// Number of trailing bytes.
        extra: usize,
    },
}

type BincodeConfig = Configuration<LittleEndian, Fixint, Limit<MAX_MESSAGE>>;

fn decoder_config() -> BincodeConfig {
    bincode::config::standard()
        .with_fixed_int_encoding()
        .with_limit::<MAX_MESSAGE>()
}

/// Encodes a value. Encoding never fails for this crate's types.
pub fn encode<T: Encode>(value: &T) -> Vec<u8> {
    // The writer is a vector and none of our `Encode` implementations can fail, so there is no error to
    // report. Every decoder would reject the empty fallback.
    bincode::encode_to_vec(value, bincode::config::standard().with_fixed_int_encoding())
        .unwrap_or_default()
}

/// Decodes a value that fills `bytes` exactly.
///
/// # Errors
///
/// Fails if `bytes` is longer than [`MAX_MESSAGE`], is malformed, or continues after the value.
pub fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, CodecError> {
    if bytes.len() > MAX_MESSAGE {
        return Err(CodecError::TooLarge {
            length: bytes.len(),
            limit: MAX_MESSAGE,
        });
    }

    let (value, used) = bincode::decode_from_slice(bytes, decoder_config())
        .map_err(|e| CodecError::Malformed(describe_decode_error(e)))?;
    match bytes.len() - used {
        0 => Ok(value),
        extra => Err(CodecError::Trailing { extra }),
    }
}

/// Returns the length in a frame's prefix. Call this before allocating a buffer for the frame.
///
/// # Errors
///
/// Fails with [`CodecError::TooLarge`] if the length exceeds [`MAX_MESSAGE`].
pub fn check_frame_length(prefix: [u8; 4]) -> Result<usize, CodecError> {
    let length = u32::from_le_bytes(prefix) as usize;
    if length > MAX_MESSAGE {
        return Err(CodecError::TooLarge {
            length,
            limit: MAX_MESSAGE,
        });
    }
    Ok(length)
}

/// Encodes a value as a frame: its length as a little-endian u32, then its bytes.
pub fn encode_frame<T: Encode>(value: &T) -> Vec<u8> {
    let body = encode(value);
    let mut out = Vec::with_capacity(4 + body.len());
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(&body);
    out
}

/// Describes a decoding error in words. bincode's own `Display` prints its `Debug` form.
fn describe_decode_error(error: DecodeError) -> String {
    match error {
        DecodeError::UnexpectedEnd { .. } => "unexpected end of input".into(),
        DecodeError::LimitExceeded | DecodeError::OutsideUsizeRange(_) => {
            "a length exceeds the limit".into()
        }
        DecodeError::UnexpectedVariant { found, .. } => format!("unknown tag {found}"),
        DecodeError::Utf8 { .. } => "a string is not UTF-8".into(),
        DecodeError::Other(why) => why.into(),
        DecodeError::OtherString(why) => why,
        _ => "a value is invalid".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::{Request, Response};
    use proptest::prelude::*;

    #[test]
    fn oversized_lengths_are_rejected() {
        // Sixteen bytes that declare a vector of 2^60 entries.
        let mut bytes = (1u64 << 60).to_le_bytes().to_vec();
        bytes.extend_from_slice(&[0; 8]);
        assert!(matches!(
            decode::<Vec<u8>>(&bytes),
            Err(CodecError::Malformed(_))
        ));
        assert!(matches!(
            decode::<Vec<String>>(&bytes),
            Err(CodecError::Malformed(_))
        ));

        assert_eq!(
            check_frame_length(u32::MAX.to_le_bytes()),
            Err(CodecError::TooLarge {
                length: u32::MAX as usize,
                limit: MAX_MESSAGE
            })
        );
    }

    #[test]
    fn trailing_bytes_are_an_error() {
        let mut bytes = encode(&7u32);
        bytes.push(0);
        assert_eq!(
            decode::<u32>(&bytes),
            Err(CodecError::Trailing { extra: 1 })
        );
    }

    proptest! {
        #[test]
        fn any_bytes_decode_or_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..512)) {
            let _ = decode::<Request>(&bytes);
            let _ = decode::<Result<Response, crate::RpcError>>(&bytes);
        }
    }
}

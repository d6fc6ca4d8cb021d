//! Wire encoding of messages: bincode with fixed-width integers, as everywhere in this project. Bytes that
//! are *signed* do not use this module; they are laid out by hand.

use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

/// Maximum size of a message in bytes. The largest legitimate message is a `NewView` from
/// [`crate::MAX_VALIDATORS`] validators with a full window of 64-batch proposals: 27 MB at the default
/// checkpoint interval.
pub const MAX_MESSAGE: usize = 32 << 20;

/// Why bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes are invalid, or they exceed or claim to exceed the size limit.
    #[error("malformed message: {0}")]
    Malformed(String),
    /// A value was decoded, but this many bytes were left over.
    #[error("malformed message: {0} trailing bytes")]
    Trailing(usize),
}

fn bincode_config() -> Configuration<LittleEndian, Fixint, Limit<MAX_MESSAGE>> {
    bincode::config::standard()
        .with_fixed_int_encoding()
        .with_limit::<MAX_MESSAGE>()
}

/// Encodes a value.
pub(crate) fn encode<T: Encode>(value: &T) -> Vec<u8> {
    // Encoding cannot fail: the writer is a vector, and no type here returns an encoding error. If
    // it did fail, the result would be an empty vector, which every decoder rejects.
    bincode::encode_to_vec(value, bincode::config::standard().with_fixed_int_encoding())
        .unwrap_or_default()
}

/// Encodes a value with a leading version byte.
pub(crate) fn encode_versioned<T: Encode>(version: u8, value: &T) -> Vec<u8> {
    encode(&(version, value))
}

/// Decodes a value with a leading version byte. Rejects other versions and trailing bytes.
pub(crate) fn decode_versioned<T: Decode<()>>(version: u8, bytes: &[u8]) -> Result<T, CodecError> {
    match bytes.split_first() {
        Some((found, rest)) if *found == version => decode(rest),
        Some((found, _)) => Err(CodecError::Malformed(format!(
            "unsupported version {found}"
        ))),
        None => Err(CodecError::Malformed("the input is empty".into())),
    }
}

/// Decodes a value and rejects trailing bytes. A claimed length above [`MAX_MESSAGE`] fails without
/// allocating.
pub(crate) fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, CodecError> {
    let (value, used) = bincode::decode_from_slice(bytes, bincode_config())
        .map_err(|e| CodecError::Malformed(describe_decode_error(e)))?;
    match bytes.len() - used {
        0 => Ok(value),
        extra => Err(CodecError::Trailing(extra)),
    }
}

/// Describes a decoding error in words. bincode's own `Display` prints its `Debug` form.
pub fn describe_decode_error(error: DecodeError) -> String {
    match error {
        DecodeError::UnexpectedEnd { .. } => "the input is truncated".into(),
        DecodeError::LimitExceeded | DecodeError::OutsideUsizeRange(_) => {
            "a length exceeds the limit".into()
        }
        DecodeError::UnexpectedVariant { found, .. } => format!("tag {found} is unknown"),
        DecodeError::Utf8 { .. } => "a string is not UTF-8".into(),
        DecodeError::Other(why) => why.into(),
        DecodeError::OtherString(why) => why,
        _ => "a value is invalid".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Digest, Epoch, Nonce, Sequence};
    use crate::message::Message;
    use proptest::prelude::*;

    /// The encoding must not change: peers that run other versions have to read it.
    #[test]
    fn wire_layout_is_stable() {
        let request = Message::FetchPqc {
            from: Sequence(3),
            to: Sequence(258),
        };
        assert_eq!(
            request.encode(),
            [14, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0]
        );

        let batch = crate::Batch {
            origin: [1; 32],
            payload: vec![2; 9],
            signature: [3; 64],
        };
        assert_eq!(
            Message::encode_batch(&batch),
            Message::Batch(batch).encode()
        );

        let negotiate = Message::Negotiate {
            nonce: Nonce(1),
            epoch: Epoch(2),
            view: crate::View(3),
        };
        assert_eq!(
            negotiate.encode(),
            [
                10, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0
            ]
        );
    }

    #[test]
    fn bad_lengths_and_trailing_bytes_are_rejected() {
        let stored = Message::Stored(vec![Digest([7; 32])]).encode();
        assert_eq!(
            Message::decode(&stored),
            Ok(Message::Stored(vec![Digest([7; 32])]))
        );

        let mut long = stored.clone();
        long.push(0);
        assert_eq!(Message::decode(&long), Err(CodecError::Trailing(1)));

        let mut claims = stored;
        claims[4..12].copy_from_slice(&u64::MAX.to_le_bytes());
        assert!(matches!(
            Message::decode(&claims),
            Err(CodecError::Malformed(_))
        ));

        assert!(matches!(
            Message::decode(&[]),
            Err(CodecError::Malformed(_))
        ));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_round_trip_or_are_rejected(tag in 0u8..18, bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
            let bytes = [&[tag, 0, 0, 0][..], &bytes].concat();
            if let Ok(message) = Message::decode(&bytes) {
                prop_assert_eq!(message.encode(), bytes);
            }
        }
    }
}

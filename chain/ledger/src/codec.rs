//! The ledger's canonical encoding: bincode with fixed-width little-endian integers and 64-bit lengths. A
//! decoded value encodes back to the same bytes, so a hash of the bytes identifies the value.

use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use bincode::enc::EncoderImpl;
use bincode::enc::write::SizeWriter;
use bincode::error::DecodeError;
use bincode::{BorrowDecode, Decode, Encode};

/// Maximum number of bytes that decoding may allocate for a short input, so that a small message cannot
/// reserve much memory.
const SHORT_INPUT_ALLOCATION_LIMIT: usize = 1 << 20;
const LONG_INPUT_ALLOCATION_LIMIT: usize = 256 << 20;
/// Input size in bytes from which `LONG_INPUT_ALLOCATION_LIMIT` applies instead, as for a genesis or a proof of all of an
/// account's holdings.
const LONG_INPUT_THRESHOLD_BYTES: usize = 128 << 10;

/// The bytes are not the canonical encoding of the expected type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("malformed: {0}")]
pub struct Malformed(pub String);

fn bincode_config<const LIMIT: usize>() -> Configuration<LittleEndian, Fixint, Limit<LIMIT>> {
    bincode::config::standard()
        .with_fixed_int_encoding()
        .with_limit::<LIMIT>()
}

/// Encodes a value in the canonical form.
pub fn encode<T: Encode>(value: &T) -> Vec<u8> {
    // Encoding cannot fail: the writer is a vector, and no type here returns an encoding error. If
    // it did fail, the result would be an empty vector, which every decoder rejects.
    bincode::encode_to_vec(value, bincode::config::standard().with_fixed_int_encoding())
        .unwrap_or_default()
}

/// Returns the encoded size of a value in bytes, without encoding it. Internal and unstable.
#[doc(hidden)]
pub fn encoded_len<T: Encode>(value: &T) -> usize {
    let config = bincode::config::standard().with_fixed_int_encoding();
    let mut encoder = EncoderImpl::new(SizeWriter::default(), config);
    // Cannot fail, for the same reason as in `encode`.
    value
        .encode(&mut encoder)
        .map_or(0, |()| encoder.into_writer().bytes_written)
}

/// Decodes a value from the whole of `bytes`.
///
/// # Errors
///
/// Returns [`Malformed`] if the bytes are invalid or truncated, have trailing data, or claim a length above
/// the limit.
pub fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, Malformed> {
    reject_trailing_bytes(
        bytes,
        match bytes.len() < LONG_INPUT_THRESHOLD_BYTES {
            true => {
                bincode::decode_from_slice(bytes, bincode_config::<SHORT_INPUT_ALLOCATION_LIMIT>())
            }
            false => {
                bincode::decode_from_slice(bytes, bincode_config::<LONG_INPUT_ALLOCATION_LIMIT>())
            }
        },
    )
}

/// Like `decode`, but the value may borrow from `bytes`.
pub(crate) fn decode_borrowed<'a, T: BorrowDecode<'a, ()>>(
    bytes: &'a [u8],
) -> Result<T, Malformed> {
    reject_trailing_bytes(
        bytes,
        match bytes.len() < LONG_INPUT_THRESHOLD_BYTES {
            true => bincode::borrow_decode_from_slice(
                bytes,
                bincode_config::<SHORT_INPUT_ALLOCATION_LIMIT>(),
            ),
            false => bincode::borrow_decode_from_slice(
                bytes,
                bincode_config::<LONG_INPUT_ALLOCATION_LIMIT>(),
            ),
        },
    )
}

fn reject_trailing_bytes<T>(
    bytes: &[u8],
    decoded: Result<(T, usize), DecodeError>,
) -> Result<T, Malformed> {
    let (value, used) = decoded.map_err(|e| Malformed(wmall_rbft::describe_decode_error(e)))?;
    match bytes.len().checked_sub(used) {
        Some(0) => Ok(value),
        _ => Err(Malformed("trailing bytes after the value".into())),
    }
}

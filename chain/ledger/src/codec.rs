//! Values as bytes: bincode with fixed-width little-endian integers, lengths of 64 bits, and no other form.
//! A decoded value encodes to the bytes that it came from, so a hash of the bytes is a hash of the value.

use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use bincode::enc::EncoderImpl;
use bincode::enc::write::SizeWriter;
use bincode::error::DecodeError;
use bincode::{BorrowDecode, Decode, Encode};

/// The most bytes that one value may claim. A short one can't have much room set aside for it.
const LIMIT: usize = 1 << 20;
const LONG_LIMIT: usize = 256 << 20;
/// Bytes from which on a value is a long one: a genesis, or a proof of all that an account has.
const LONG: usize = 128 << 10;

/// The bytes are no value of that kind, in its one form.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("malformed: {0}")]
pub struct Malformed(pub String);

fn config<const LIMIT: usize>() -> Configuration<LittleEndian, Fixint, Limit<LIMIT>> {
    bincode::config::standard().with_fixed_int_encoding().with_limit::<LIMIT>()
}

/// The bytes of a value.
pub fn encode<T: Encode>(value: &T) -> Vec<u8> {
    // The writer is a vector and no value here refuses to be written. No bytes at all are refused by every
    // decoder.
    bincode::encode_to_vec(value, bincode::config::standard().with_fixed_int_encoding()).unwrap_or_default()
}

/// How many bytes a value has.
pub(crate) fn length<T: Encode>(value: &T) -> usize {
    let config = bincode::config::standard().with_fixed_int_encoding();
    let mut encoder = EncoderImpl::new(SizeWriter::default(), config);
    // As with [`encode`].
    value.encode(&mut encoder).map_or(0, |()| encoder.into_writer().bytes_written)
}

/// The value that these bytes are, all of them.
pub fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, Malformed> {
    all_of(
        bytes,
        match bytes.len() < LONG {
            true => bincode::decode_from_slice(bytes, config::<LIMIT>()),
            false => bincode::decode_from_slice(bytes, config::<LONG_LIMIT>()),
        },
    )
}

/// The value that these bytes are, with parts that stay in their place.
pub(crate) fn decode_in_place<'a, T: BorrowDecode<'a, ()>>(bytes: &'a [u8]) -> Result<T, Malformed> {
    all_of(
        bytes,
        match bytes.len() < LONG {
            true => bincode::borrow_decode_from_slice(bytes, config::<LIMIT>()),
            false => bincode::borrow_decode_from_slice(bytes, config::<LONG_LIMIT>()),
        },
    )
}

fn all_of<T>(bytes: &[u8], decoded: Result<(T, usize), DecodeError>) -> Result<T, Malformed> {
    let (value, used) = decoded.map_err(|e| Malformed(wmall_rbft::describe_decode_error(e)))?;
    match bytes.len().checked_sub(used) {
        Some(0) => Ok(value),
        _ => Err(Malformed("trailing bytes after the value".into())),
    }
}

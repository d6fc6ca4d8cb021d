//! The on-disk format. All integers are little-endian; see `proto/FORMAT.md` for the layout.
//!
//! Each record contains its own position, so leftovers of an earlier tail cannot be mistaken for a newer
//! record. The header checksum is seeded with a random per-segment nonce, so a client cannot forge a record
//! inside a payload either.
//!
//! Each record also contains the offset up to which its segment was durable when the record was written. This
//! distinguishes a torn tail from corruption. If a bad record is followed by a valid one whose durable offset
//! covers it, then acknowledged data is damaged, and the journal is never truncated there.

use crate::error::OpenError;
use crate::position::Position;

pub(crate) const RECORD_MAGIC: [u8; 4] = *b"WREC";
const SEGMENT_MAGIC: [u8; 8] = *b"WMALLSEG";
const VERSION: u8 = 2;

/// Size in bytes of the fixed part of a record header, which precedes `meta`.
pub(crate) const RECORD_FIXED_HEADER_BYTES: usize = 32;
/// Size in bytes of the segment header, which precedes the first record.
pub(crate) const SEGMENT_HEADER_BYTES: u64 = 64;
/// Size in bytes of the segment footer. The footer is a copy of the header, because no record can be verified
/// without the header's nonce.
pub(crate) const SEGMENT_FOOTER_BYTES: u64 = SEGMENT_HEADER_BYTES;
/// Alignment of records in bytes.
pub(crate) const RECORD_ALIGNMENT: u64 = 8;
/// Reserved record kind of the sync marker, which only states that the data before it is durable.
pub(crate) const KIND_SYNC_MARKER: u8 = 0xfe;
/// Reserved record kind of the seal, which closes a segment.
pub(crate) const KIND_SEAL: u8 = 0xff;
/// Bytes of each segment that are not available for records.
pub(crate) const SEGMENT_OVERHEAD: u64 = SEGMENT_HEADER_BYTES + SEAL_SIZE + SEGMENT_FOOTER_BYTES;
/// Size of a seal record in bytes.
pub(crate) const SEAL_SIZE: u64 = record_size(0, 0);

/// Maximum size of a record's `meta` in bytes.
pub const MAX_META: usize = 1024;
/// Maximum size of a record's payload in bytes.
pub const MAX_PAYLOAD: usize = 64 << 20;

/// Returns the on-disk size of a record in bytes, including padding.
pub(crate) const fn record_size(meta: usize, payload: usize) -> u64 {
    ((RECORD_FIXED_HEADER_BYTES + meta + 4 + payload + 4) as u64).next_multiple_of(RECORD_ALIGNMENT)
}

/// The CRC of a segment's nonce, which seeds the header checksums of the segment's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Salt(u32);

impl Salt {
    pub(crate) fn of(nonce: &[u8; 16]) -> Self {
        Self(crc32c::crc32c(nonce))
    }

    fn checksum(self, bytes: &[u8]) -> u32 {
        crc32c::crc32c_append(self.0, bytes)
    }
}

/// A record's header, decoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecordHeader {
    pub(crate) kind: u8,
    pub(crate) meta_length: usize,
    pub(crate) payload_length: usize,
    pub(crate) position: Position,
    /// Everything before this offset of the segment was durable when the record was written.
    pub(crate) durable_before: u64,
}

impl RecordHeader {
    pub(crate) fn size(&self) -> u64 {
        record_size(self.meta_length, self.payload_length)
    }

    /// Returns the offset of the payload within the record.
    pub(crate) fn payload_start(&self) -> u64 {
        (RECORD_FIXED_HEADER_BYTES + self.meta_length + 4) as u64
    }

    /// Encodes the header, `meta` and the checksum over both.
    pub(crate) fn encode(&self, meta: &[u8], salt: Salt) -> Vec<u8> {
        let mut out = Vec::with_capacity(RECORD_FIXED_HEADER_BYTES + meta.len() + 4);
        out.extend_from_slice(&RECORD_MAGIC);
        out.push(VERSION);
        out.push(self.kind);
        out.extend_from_slice(&(self.meta_length as u16).to_le_bytes());
        out.extend_from_slice(&(self.payload_length as u32).to_le_bytes());
        out.extend_from_slice(&(self.position.segment as u32).to_le_bytes());
        out.extend_from_slice(&self.position.offset.to_le_bytes());
        out.extend_from_slice(&self.durable_before.to_le_bytes());
        out.extend_from_slice(meta);

        let crc = salt.checksum(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes the fixed part of the header. The checksum also covers `meta`, so [`has_valid_header_checksum`] verifies it
    /// separately.
    pub(crate) fn decode(bytes: &[u8; RECORD_FIXED_HEADER_BYTES], segment: u64) -> Option<Self> {
        let u32_at =
            |i: usize| u32::from_le_bytes([bytes[i], bytes[i + 1], bytes[i + 2], bytes[i + 3]]);
        let u64_at = |i: usize| u64::from(u32_at(i)) | u64::from(u32_at(i + 4)) << 32;
        if bytes[..4] != RECORD_MAGIC || bytes[4] != VERSION || u32_at(12) != segment as u32 {
            return None;
        }

        let meta_length = usize::from(u16::from_le_bytes([bytes[6], bytes[7]]));
        let payload_length = u32_at(8) as usize;
        if meta_length > MAX_META || payload_length > MAX_PAYLOAD {
            return None;
        }

        let position = Position {
            segment,
            offset: u64_at(16),
        };
        Some(Self {
            kind: bytes[5],
            meta_length,
            payload_length,
            position,
            durable_before: u64_at(24),
        })
    }
}

/// Verifies the checksum over the fixed header and `meta`. `tail` is `meta` followed by the checksum.
pub(crate) fn has_valid_header_checksum(
    fixed: &[u8; RECORD_FIXED_HEADER_BYTES],
    tail: &[u8],
    salt: Salt,
) -> bool {
    let Some((meta, crc)) = tail.split_last_chunk::<4>() else {
        return false;
    };
    crc32c::crc32c_append(salt.checksum(fixed), meta) == u32::from_le_bytes(*crc)
}

/// Returns the file name of a segment.
pub(crate) fn segment_name(number: u64) -> String {
    format!("{number:010}.seg")
}

/// Parses the segment number from a file name. Returns `None` for other files.
pub(crate) fn parse_segment_name(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".seg")?;
    (digits.len() == 10 && digits.bytes().all(|b| b.is_ascii_digit()))
        .then(|| digits.parse().ok())?
}

/// Encodes a segment header: magic, version, journal identity, segment number and nonce.
pub(crate) fn encode_segment_header(
    identity: &[u8; 16],
    number: u64,
    nonce: &[u8; 16],
) -> [u8; SEGMENT_HEADER_BYTES as usize] {
    let mut out = [0u8; SEGMENT_HEADER_BYTES as usize];
    out[..8].copy_from_slice(&SEGMENT_MAGIC);
    out[8] = VERSION;
    out[16..32].copy_from_slice(identity);
    out[32..40].copy_from_slice(&number.to_le_bytes());
    out[40..56].copy_from_slice(nonce);
    let crc = crc32c::crc32c(&out[..60]);
    out[60..].copy_from_slice(&crc.to_le_bytes());
    out
}

/// Returns the format version from the first bytes of a segment, or `None` if they are not a segment header.
pub fn segment_version(start: &[u8]) -> Option<u8> {
    start.strip_prefix(&SEGMENT_MAGIC)?.first().copied()
}

/// Verifies a segment header against the expected identity and number, and returns its salt. Returns `None`
/// if the header is corrupt.
pub(crate) fn check_segment_header(
    bytes: &[u8; SEGMENT_HEADER_BYTES as usize],
    identity: &[u8; 16],
    number: u64,
) -> Result<Option<Salt>, OpenError> {
    let (body, crc) = bytes.split_at(60);
    if crc32c::crc32c(body).to_le_bytes() != crc || body[..8] != SEGMENT_MAGIC {
        return Ok(None);
    }

    if body[8] != VERSION {
        return Err(OpenError::Version {
            found: body[8],
            known: VERSION,
        });
    }
    if body[16..32] != *identity {
        return Err(OpenError::WrongIdentity { segment: number });
    }
    if body[32..40] != number.to_le_bytes() {
        let position = Position {
            segment: number,
            offset: 0,
        };
        return Err(OpenError::Corrupt {
            position,
            why: "the segment number in the header does not match the file name".into(),
        });
    }

    let mut nonce = [0; 16];
    nonce.copy_from_slice(&body[40..56]);
    Ok(Some(Salt::of(&nonce)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|b| format!("{b:02x}")).collect()
    }

    /// Checks the test vectors in `proto/FORMAT.md`.
    #[test]
    fn headers_match_documented_vectors() {
        let nonce: [u8; 16] = std::array::from_fn(|i| i as u8);
        let header = encode_segment_header(&[5; 16], 7, &nonce);
        assert_eq!(hex(&header), EXPECTED_SEGMENT_HEADER_HEX);
        let salt = Salt::of(&nonce);
        assert!(
            matches!(check_segment_header(&header, &[5; 16], 7), Ok(Some(found)) if found == salt)
        );

        let position = Position {
            segment: 7,
            offset: 64,
        };
        let record = RecordHeader {
            kind: 1,
            meta_length: 2,
            payload_length: 3,
            position,
            durable_before: 64,
        };
        let bytes = record.encode(b"me", salt);
        assert_eq!(hex(&bytes), EXPECTED_RECORD_HEADER_HEX);

        let fixed = bytes.first_chunk::<RECORD_FIXED_HEADER_BYTES>().unwrap();
        assert!(has_valid_header_checksum(
            fixed,
            &bytes[RECORD_FIXED_HEADER_BYTES..],
            salt
        ));
        assert!(
            !has_valid_header_checksum(
                fixed,
                &bytes[RECORD_FIXED_HEADER_BYTES..],
                Salt::of(&[0; 16])
            ),
            "of another segment"
        );
    }

    const EXPECTED_SEGMENT_HEADER_HEX: &str = "574d414c4c5345470200000000000000050505050505050505050505050505050700000000000000000102030405060708090a0b0c0d0e0f00000000e09c00bc";
    const EXPECTED_RECORD_HEADER_HEX: &str =
        "57524543020102000300000007000000400000000000000040000000000000006d657047017a";
}

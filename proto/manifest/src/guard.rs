//! Checksums that guard bytes against memory errors while they rest between two hashes. Internal and unstable.
//!
//! Take the checksum *before* the hash that vouches for the bytes, and confirm it *after* the bytes' last use. The
//! checks then overlap. `docs/design/storage.md` lists them all.

use std::ops::Range;

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use wmall_proto::{ErrorCode, RpcError};

/// Large buffers get one checksum for this many bytes, so that a short slice is cheap to confirm.
const BLOCK_BYTES: usize = 256 << 10;

/// Continues a CRC-32C. The checksum of no bytes is 0.
pub fn extend_checksum(checksum: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, (!checksum).into());
    digest.update(bytes);
    digest.finalize() as u32
}

/// Returns the CRC-32C of the concatenated parts.
pub fn checksum_of(parts: &[Bytes]) -> u32 {
    parts.iter().fold(0, |sum, part| extend_checksum(sum, part))
}

/// Fails unless a checksum is still what it was.
///
/// # Errors
///
/// As [`memory_error`].
pub fn confirm_checksum(before: u32, now: u32) -> Result<(), RpcError> {
    (before == now).then_some(()).ok_or_else(memory_error)
}

/// Confirms that `data_shards` hold `length` bytes with this checksum, followed by zeros.
///
/// # Errors
///
/// As [`memory_error`].
pub fn confirm_shards(data_shards: &[Bytes], length: usize, checksum: u32) -> Result<(), RpcError> {
    let mut left = length;
    let mut found = 0;
    for shard in data_shards {
        let (content, padding) = shard.split_at(left.min(shard.len()));
        if padding.iter().any(|byte| *byte != 0) {
            return Err(memory_error());
        }
        found = extend_checksum(found, content);
        left -= content.len();
    }
    confirm_checksum(checksum, found)
}

/// Returns the `Corrupt` error for bytes that have changed in this process.
pub fn memory_error() -> RpcError {
    RpcError::new(
        ErrorCode::Corrupt,
        "data changed in memory between two checks",
    )
    .hint("try again; if it happens again, test the memory of that machine")
}

/// A range of a buffer, with the checksum that the whole buffer had at an earlier time.
#[derive(Debug, Clone)]
pub struct GuardedBytes {
    buffer: Bytes,
    checksum: u32,
    range: Range<usize>,
}

impl GuardedBytes {
    /// Guards `bytes` from now on.
    pub fn new(bytes: Bytes) -> Self {
        let checksum = extend_checksum(0, &bytes);
        Self::with_checksum(bytes, checksum)
    }

    /// Guards `buffer` since `checksum` was taken of it, or of the bytes that it was copied from.
    pub fn with_checksum(buffer: Bytes, checksum: u32) -> Self {
        Self {
            range: 0..buffer.len(),
            buffer,
            checksum,
        }
    }

    /// Like [`Self::new`], in blocks.
    pub fn blocks_of(mut bytes: Bytes) -> Vec<Self> {
        let mut blocks = Vec::new();
        while !bytes.is_empty() {
            blocks.push(Self::new(bytes.split_to(bytes.len().min(BLOCK_BYTES))));
        }
        blocks
    }

    /// Returns the number of bytes.
    pub fn len(&self) -> usize {
        self.range.len()
    }

    /// Returns whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.range.is_empty()
    }

    /// Returns the bytes for a use that a hash or a later confirmation will check.
    pub fn unconfirmed(&self) -> Bytes {
        self.buffer.slice(self.range.clone())
    }

    /// Returns the bytes if they have not changed.
    ///
    /// # Errors
    ///
    /// As [`memory_error`].
    pub fn confirm(&self) -> Result<Bytes, RpcError> {
        confirm_checksum(self.checksum, extend_checksum(0, &self.buffer))?;
        Ok(self.unconfirmed())
    }

    /// Confirms that `data_shards` hold the whole buffer as it was, followed by zeros.
    ///
    /// # Errors
    ///
    /// As [`memory_error`].
    pub fn confirm_shards(&self, data_shards: &[Bytes]) -> Result<(), RpcError> {
        confirm_shards(data_shards, self.buffer.len(), self.checksum)
    }

    /// Returns the part of `range` that exists, without copying.
    pub fn slice(&self, range: Range<usize>) -> Self {
        let position = |offset: usize| self.range.start + offset.min(self.len());
        Self {
            range: position(range.start)..position(range.end),
            ..self.clone()
        }
    }

    /// Returns `range` of the concatenated parts, without copying.
    pub fn slice_all(parts: &[Self], mut range: Range<usize>) -> Vec<Self> {
        let slices = parts.iter().map(|part| {
            let slice = part.slice(range.clone());
            range = range.start.saturating_sub(part.len())..range.end.saturating_sub(part.len());
            slice
        });
        slices.filter(|slice| !slice.is_empty()).collect()
    }

    /// Copies the parts into one buffer, for a use that a hash will check.
    pub fn concat_unconfirmed(parts: &[Self]) -> Vec<u8> {
        Vec::from_iter(parts.iter().map(Self::unconfirmed)).concat()
    }

    /// Copies the parts into one buffer, and returns its blocks.
    ///
    /// # Errors
    ///
    /// As [`memory_error`].
    pub fn merge(parts: &[Self]) -> Result<Vec<Self>, RpcError> {
        let copy = Bytes::from(Self::concat_unconfirmed(parts));
        let blocks = Self::blocks_of(copy.clone());

        let mut rest = &copy[..];
        for part in parts {
            let copied;
            (copied, rest) = rest.split_at(part.len());
            if part.confirm()? != copied {
                return Err(memory_error());
            }
        }
        Ok(blocks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn checksum_is_crc_32c() {
        let parts = ["1234", "", "56789"].map(Bytes::from);
        assert_eq!(checksum_of(&parts), 0xe306_9283);
    }

    #[test]
    fn range_is_sliced_across_parts() {
        let parts = ["ab", "", "cde", "f"].map(|text| GuardedBytes::new(text.into()));
        for end in 0..=6 {
            for start in 0..=end {
                let merged = GuardedBytes::merge(&GuardedBytes::slice_all(&parts, start..end));
                let bytes = GuardedBytes::concat_unconfirmed(&merged.unwrap());
                assert_eq!(bytes, b"abcdef"[start..end]);
            }
        }
    }

    proptest! {
        #[test]
        fn any_flipped_bit_is_found(
            bytes in prop::collection::vec(any::<u8>(), 1..5000),
            at: prop::sample::Index,
            bit in 0..8u8,
        ) {
            let intact = GuardedBytes::new(bytes.clone().into());
            let mut padded = [&bytes[..], &[0; 3]].concat();
            prop_assert!(intact.confirm_shards(&[padded.clone().into()]).is_ok());
            *at.get_mut(&mut padded) ^= 1 << bit;
            prop_assert!(intact.confirm_shards(&[padded.into()]).is_err());

            let mut flipped = bytes;
            *at.get_mut(&mut flipped) ^= 1 << bit;
            let flipped = GuardedBytes::with_checksum(flipped.into(), intact.checksum);
            prop_assert!(flipped.slice(0..1).confirm().is_err());
            prop_assert!(GuardedBytes::merge(&[intact, flipped]).is_err());
        }
    }
}

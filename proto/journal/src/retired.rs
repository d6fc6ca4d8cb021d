//! The on-disk list of retired segments. Only segments in this list may be missing.
//!
//! The list is written under a temporary name, fsynced and renamed, and the directory is fsynced, all
//! *before* a segment is unlinked. On open, listed segments that still exist are unlinked, and any other gap
//! is damage.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;

use crate::disk::Disk;
use crate::error::OpenError;
use crate::io_fault::is_unreadable;

pub(crate) const FILE_NAME: &str = "retired";
const TEMPORARY_FILE_NAME: &str = "retired.new";
const MAGIC: [u8; 8] = *b"WMALLRET";
const VERSION: u8 = 1;
/// Size in bytes of the header: magic, version, padding, `first` and the entry count.
const HEADER_BYTES: usize = 32;

/// The set of segment numbers that are permanently deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RetiredList {
    /// The oldest segment that is kept. All lower numbers are retired.
    pub(crate) first: u64,
    /// Retired segments above `first`.
    numbers: BTreeSet<u64>,
}

impl RetiredList {
    pub(crate) fn contains(&self, number: u64) -> bool {
        number < self.first || self.numbers.contains(&number)
    }

    /// Returns the list that results from retiring `gone` while `kept` remains.
    pub(crate) fn after_retiring(
        before: Option<&Self>,
        gone: &[u64],
        kept: impl Iterator<Item = u64>,
    ) -> Self {
        let first = kept.min().unwrap_or(0);
        let old = before.into_iter().flat_map(|r| r.numbers.iter());
        let numbers = old.chain(gone).copied().filter(|&n| n > first).collect();
        Self { first, numbers }
    }

    /// Rebuilds the list from the existing segment `numbers` (ascending), treating every gap as retired.
    pub(crate) fn from_gaps(numbers: &[u64]) -> Self {
        let first = numbers.first().copied().unwrap_or(0);
        let last = numbers.last().copied().unwrap_or(0);
        let numbers = (first..last)
            .filter(|n| numbers.binary_search(n).is_err())
            .collect();
        Self { first, numbers }
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES + self.numbers.len() * 8 + 4);
        out.extend_from_slice(&MAGIC);
        out.push(VERSION);
        out.resize(16, 0);
        out.extend_from_slice(&self.first.to_le_bytes());
        out.extend_from_slice(&(self.numbers.len() as u64).to_le_bytes());
        self.numbers
            .iter()
            .for_each(|n| out.extend_from_slice(&n.to_le_bytes()));

        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    fn decode(bytes: &[u8]) -> Result<Self, &'static str> {
        let (body, crc) = bytes
            .split_last_chunk::<4>()
            .ok_or("the file is too short")?;
        if crc32c::crc32c(body).to_le_bytes() != *crc {
            return Err("checksum mismatch");
        }

        let words = body.get(16..).ok_or("the file is too short")?;
        if body[..8] != MAGIC || body[8] != VERSION {
            return Err("wrong magic number or unsupported version");
        }

        let mut words = words
            .as_chunks::<8>()
            .0
            .iter()
            .map(|w| w.iter().rev().fold(0, |n, &b| n << 8 | u64::from(b)));
        let (Some(first), Some(count)) = (words.next(), words.next()) else {
            return Err("the file is too short");
        };

        let numbers: BTreeSet<u64> = words.collect();
        if numbers.len() as u64 != count {
            return Err("the number of entries does not match the header");
        }
        Ok(Self { first, numbers })
    }

    pub(crate) fn load(disk: &dyn Disk) -> Result<Option<Self>, OpenError> {
        let file = match disk.open(FILE_NAME) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error.into()),
        };

        let bytes = match file.read_vec(0, file.size()? as usize) {
            Err(error) if is_unreadable(&error) => {
                return Err(OpenError::Retired(format!(
                    "the disk cannot read the file: {error}"
                )));
            }
            read => read?,
        };

        Self::decode(&bytes)
            .map(Some)
            .map_err(|why| OpenError::Retired(why.into()))
    }

    pub(crate) fn save(&self, disk: &dyn Disk) -> io::Result<()> {
        match disk.remove(TEMPORARY_FILE_NAME) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }

        let bytes = self.encode();
        let file = disk.create(TEMPORARY_FILE_NAME, bytes.len() as u64)?;
        file.write_at(&[Bytes::from(bytes)], 0)?;
        file.sync_all()?;

        disk.rename(TEMPORARY_FILE_NAME, FILE_NAME)?;
        disk.sync_dir()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_round_trips_and_detects_corruption() {
        let list = RetiredList::after_retiring(None, &[3, 5], [2, 4, 6].into_iter());
        assert!(list.contains(1) && !list.contains(2) && list.contains(3) && !list.contains(6));

        let later = RetiredList::after_retiring(Some(&list), &[2], [4, 6].into_iter());
        assert_eq!(
            (
                later.first,
                later.numbers.iter().copied().collect::<Vec<_>>()
            ),
            (4, vec![5])
        );

        let bytes = list.encode();
        assert_eq!(RetiredList::decode(&bytes), Ok(list));
        for i in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[i] ^= 1;
            assert!(RetiredList::decode(&changed).is_err(), "byte {i}");
            assert!(RetiredList::decode(&bytes[..i]).is_err(), "cut at {i}");
        }
    }
}

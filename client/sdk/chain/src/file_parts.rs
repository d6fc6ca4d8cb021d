//! Splits a local file into the parts that `ingest` sends, and detects changes to the file.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use wmall_chain_runtime::records::MAX_DATA;
use wmall_client_light::ChainError;

/// Payload bytes per part. The first 8 bytes of a record hold the part number and the part count.
pub(crate) const PART_BYTES: usize = MAX_DATA - 8;

/// A local file, split into parts.
pub(crate) struct FileParts {
    file: File,
    path: PathBuf,
    modified: Option<SystemTime>,
    /// The hash of each part at the time the file was opened, used to detect later changes.
    hashes: Vec<blake3::Hash>,
    /// BLAKE3 hash of the whole file, in hex.
    pub(crate) topic: String,
    pub(crate) bytes: u64,
    pub(crate) count: u32,
}

fn file_read_error(path: &Path, error: &std::io::Error) -> ChainError {
    ChainError::Access {
        path: path.display().to_string(),
        why: error.to_string(),
    }
}

impl FileParts {
    pub(crate) fn open(path: &Path) -> Result<Self, ChainError> {
        let failed = |error| file_read_error(path, &error);
        let file = File::open(path).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        let too_long = |_| ChainError::Refused(format!("{} is too large", path.display()));
        let count =
            u32::try_from(metadata.len().div_ceil(PART_BYTES as u64).max(1)).map_err(too_long)?;

        let mut hasher = blake3::Hasher::new();
        let mut hashes = Vec::new();
        let mut data = Vec::new();
        for _ in 0..count {
            data.clear();
            (&file)
                .take(PART_BYTES as u64)
                .read_to_end(&mut data)
                .map_err(failed)?;
            hasher.update(&data);
            hashes.push(blake3::hash(&data));
        }

        let topic = hasher.finalize().to_hex().to_string();
        let bytes = hasher.count();
        let this = Self {
            file,
            path: path.into(),
            modified: metadata.modified().ok(),
            hashes,
            topic,
            bytes,
            count,
        };
        this.check_unchanged()?;
        Ok(this)
    }

    /// Fails if the file's size or modification time differs from when it was opened.
    pub(crate) fn check_unchanged(&self) -> Result<(), ChainError> {
        let now = self
            .file
            .metadata()
            .map_err(|error| file_read_error(&self.path, &error))?;
        let is_same = now.len() == self.bytes && now.modified().ok() == self.modified;
        if is_same {
            Ok(())
        } else {
            Err(ChainError::changed(&self.path))
        }
    }

    /// Reads one part of the file, and prefixes it with the part number and the part count. Fails
    /// if its content has changed since the file was opened.
    pub(crate) fn read_part(&self, number: u32) -> Result<Vec<u8>, ChainError> {
        let at = u64::from(number) * PART_BYTES as u64;
        let mut data = [number.to_le_bytes(), self.count.to_le_bytes()].concat();
        data.resize(
            8 + self.bytes.saturating_sub(at).min(PART_BYTES as u64) as usize,
            0,
        );

        match self.file.read_exact_at(&mut data[8..], at) {
            Ok(()) if self.hashes.get(number as usize) == Some(&blake3::hash(&data[8..])) => {
                Ok(data)
            }
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => {
                Err(file_read_error(&self.path, &error))
            }
            _ => Err(ChainError::changed(&self.path)),
        }
    }

    /// Returns the part number if `data` is one of this file's parts.
    pub(crate) fn matching_part_number(&self, data: &[u8]) -> Result<Option<u32>, ChainError> {
        let number = data
            .first_chunk()
            .map(|bytes| u32::from_le_bytes(*bytes))
            .filter(|n| *n < self.count);
        Ok(match number {
            Some(number) if self.read_part(number)? == data => Some(number),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_changes_are_detected() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, vec![1; PART_BYTES + 10]).unwrap();
        let parts = FileParts::open(file.path()).unwrap();
        assert_eq!(
            parts.topic,
            blake3::hash(&vec![1; PART_BYTES + 10]).to_hex().as_str()
        );
        assert_eq!((parts.count, parts.read_part(1).unwrap().len()), (2, 18));

        file.as_file().write_all_at(&[2], 5).unwrap();
        assert!(parts.read_part(0).unwrap_err().is_changed());

        file.as_file().set_len(PART_BYTES as u64 + 11).unwrap();
        assert!(parts.read_part(1).is_ok() && parts.check_unchanged().unwrap_err().is_changed());

        file.as_file().set_len(PART_BYTES as u64).unwrap();
        assert!(parts.read_part(1).unwrap_err().is_changed());
    }
}

//! Keeps an export's rows in temporary files, and finds repeated keys among them without loading all rows.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek};
use std::marker::PhantomData;

use bincode::{Decode, Encode};

use crate::error::TillError;

/// Number of files over which the keys are spread. Only one is in memory at a time.
const PARTITION_COUNT: usize = 64;

pub(crate) fn temporary_file() -> io::Result<File> {
    tempfile::tempfile()
        .map_err(|error| io::Error::other(format!("cannot create a file in TMPDIR: {error}")))
}

/// A list in a temporary file, which is deleted even if the process is killed.
pub(crate) struct TempFileList<T>(BufWriter<File>, PhantomData<T>);

impl<T: Encode + Decode<()>> TempFileList<T> {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(BufWriter::new(temporary_file()?), PhantomData))
    }

    pub(crate) fn push(&mut self, item: &T) -> io::Result<()> {
        bincode::encode_into_std_write(item, &mut self.0, bincode::config::standard())
            .map(drop)
            .map_err(io::Error::other)
    }

    /// Reads the list from its start. Nothing may be pushed afterwards.
    pub(crate) fn read(&mut self) -> io::Result<impl Iterator<Item = io::Result<T>> + use<T>> {
        self.0.rewind()?;
        let mut file = BufReader::new(self.0.get_ref().try_clone()?);
        Ok(std::iter::from_fn(move || match file.fill_buf() {
            Ok([]) => None,
            Ok(_) => Some(
                bincode::decode_from_std_read(&mut file, bincode::config::standard())
                    .map_err(io::Error::other),
            ),
            Err(error) => Some(Err(error)),
        }))
    }
}

/// Values grouped by key, and partitioned over temporary files.
pub(crate) struct TempFileGroups<V>(Vec<TempFileList<(u128, V)>>);

impl<V: Encode + Decode<()> + Ord> TempFileGroups<V> {
    pub(crate) fn new() -> io::Result<Self> {
        (0..PARTITION_COUNT)
            .map(|_| TempFileList::new())
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub(crate) fn push(&mut self, key: &str, value: V) -> io::Result<()> {
        let hash = hash_to_u128(key.as_bytes());
        self.0[hash as usize % PARTITION_COUNT].push(&(hash, value))
    }

    /// Adds a value under the key `number`, which must not exceed `last`. Unlike hashed keys, these
    /// keys are visited in ascending order by [`Self::for_each`].
    pub(crate) fn push_numbered(&mut self, number: u64, last: u64, value: V) -> io::Result<()> {
        self.0[(number * PARTITION_COUNT as u64 / (last + 1)) as usize]
            .push(&(number.into(), value))
    }

    /// Calls `visit` with the values of each key, in ascending order.
    pub(crate) fn for_each(
        self,
        mut visit: impl FnMut(&[(u128, V)]) -> Result<(), TillError>,
    ) -> Result<(), TillError> {
        for mut part in self.0 {
            let mut all = part.read()?.collect::<Result<Vec<_>, _>>()?;
            all.sort_unstable();
            all.chunk_by(|one, other| one.0 == other.0)
                .try_for_each(&mut visit)?;
        }
        Ok(())
    }
}

pub(crate) fn hash_to_u128(bytes: &[u8]) -> u128 {
    u128::from_le_bytes(
        blake3::hash(bytes)
            .as_bytes()
            .first_chunk()
            .copied()
            .unwrap_or_default(),
    )
}

//! A local file of checksummed records. A damaged record ends the file, because the records only save work.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};

use bincode::{Decode, Encode};
use wmall_proto::codec;

const CHECKSUM_BYTES: usize = 8;

pub(super) fn read_records<T: Decode<()>>(file: File) -> impl Iterator<Item = T> {
    let mut reader = BufReader::new(file);
    std::iter::from_fn(move || {
        let mut prefix = [0; 4];
        reader.read_exact(&mut prefix).ok()?;
        let mut record = vec![0; CHECKSUM_BYTES + codec::check_frame_length(prefix).ok()?];
        reader.read_exact(&mut record).ok()?;

        let (checksum, encoded) = record.split_at(CHECKSUM_BYTES);
        let is_intact = blake3::hash(encoded).as_bytes().starts_with(checksum);
        codec::decode(encoded).ok().filter(|_| is_intact)
    })
}

pub(super) fn append_records<T: Encode>(
    file: &File,
    records: impl IntoIterator<Item = T>,
) -> io::Result<()> {
    let mut writer = BufWriter::new(file);
    for record in records {
        let encoded = codec::encode(&record);
        writer.write_all(&(encoded.len() as u32).to_le_bytes())?;
        writer.write_all(&blake3::hash(&encoded).as_bytes()[..CHECKSUM_BYTES])?;
        writer.write_all(&encoded)?;
    }
    writer.flush()
}

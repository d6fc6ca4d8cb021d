//! Generates realistic blockchain files for the demo, with compressible headers and incompressible
//! signatures. The same seed gives the same bytes on every machine.

use std::io::{self, Write};

/// Size of a block header, in bytes.
const HEADER_BYTES: usize = 80;

/// Writes about `size` bytes of consecutive blocks, each prefixed with a magic number and its length. Returns
/// the number of bytes written.
pub fn write_file(out: &mut impl Write, seed: u64, size: u64) -> io::Result<u64> {
    let mut written = 0;
    let mut number = 0u64;
    while written < size {
        let block = generate_block(seed, number, (size - written).min(1 << 20) as usize);
        out.write_all(&block)?;
        written += block.len() as u64;
        number += 1;
    }
    Ok(written)
}

/// Generates a block of about `room` bytes: magic number, length, header with a mock parent hash, then
/// transactions.
fn generate_block(seed: u64, number: u64, room: usize) -> Vec<u8> {
    let mut random = blake3::Hasher::new()
        .update(b"wmall.demo.block")
        .update(&seed.to_le_bytes())
        .update(&number.to_le_bytes())
        .finalize_xof();

    let mut body = Vec::with_capacity(room + 512);
    body.extend_from_slice(&1u32.to_le_bytes());
    body.extend_from_slice(blake3::hash(&number.to_le_bytes()).as_bytes());
    body.resize(HEADER_BYTES, 0);

    while body.len() + 8 < room {
        // A transaction mixes constant bytes (version, script prefix) with random ones (hash, signature).
        body.extend_from_slice(&[1, 0, 0, 0, 1]);
        let mut unique = [0u8; 180];
        random.fill(&mut unique);
        body.extend_from_slice(&unique);
        body.extend_from_slice(&[0x76, 0xa9, 0x14]);
    }

    let mut out = Vec::with_capacity(body.len() + 8);
    out.extend_from_slice(&[0xf9, 0xbe, 0xb4, 0xd9]);
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(&body);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_gives_same_bytes() {
        let make = |seed| {
            let mut out = Vec::new();
            write_file(&mut out, seed, 3_000_000).unwrap();
            out
        };
        assert_eq!(make(1), make(1));
        assert_ne!(make(1), make(2));
        assert!(make(1).len() >= 3_000_000);
    }
}

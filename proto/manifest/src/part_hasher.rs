//! Computes BLAKE3 efficiently over data that arrives in parts of any length, such as datagrams.
//!
//! BLAKE3 hashes up to 16 of its 1 KiB chunks in parallel if they are aligned to their combined length.
//! Unaligned ends are hashed one by one at a fifth of the speed, so buffering them is cheaper.

/// Number of bytes that BLAKE3 hashes in parallel.
const STRIDE: usize = 16 << 10;

/// Incremental BLAKE3 hasher that buffers unaligned input.
#[derive(Default)]
pub struct PartHasher {
    hasher: blake3::Hasher,
    /// Buffered bytes after the last full stride.
    ragged: Vec<u8>,
}

impl PartHasher {
    /// Adds the next part to the hash.
    pub fn update(&mut self, mut part: &[u8]) {
        if !self.ragged.is_empty() {
            let (head, rest) = part.split_at(part.len().min(STRIDE - self.ragged.len()));
            self.ragged.extend_from_slice(head);
            if self.ragged.len() < STRIDE {
                return;
            }
            self.hasher.update(&self.ragged);
            self.ragged.clear();
            part = rest;
        }

        let (whole, ragged) = part.split_at(part.len() / STRIDE * STRIDE);
        self.hasher.update(whole);
        self.ragged.extend_from_slice(ragged);
    }

    /// Returns the BLAKE3 digest of all parts.
    pub fn finish(mut self) -> [u8; 32] {
        self.hasher.update(&self.ragged).finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_whole_however_it_is_cut() {
        let whole: Vec<u8> = (0..200_003u32).map(|n| (n % 251) as u8).collect();
        for length in [
            1,
            1_400,
            STRIDE - 1,
            STRIDE,
            STRIDE + 1,
            64_970,
            whole.len(),
        ] {
            let mut hasher = PartHasher::default();
            whole.chunks(length).for_each(|part| hasher.update(part));
            assert_eq!(
                hasher.finish(),
                *blake3::hash(&whole).as_bytes(),
                "parts of {length}"
            );
        }
    }
}

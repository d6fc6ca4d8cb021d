//! Computes BLAKE3 efficiently over data that arrives in parts of any length, such as datagrams.
//!
//! BLAKE3 splits its input into 1 KiB chunks, and hashes 16 of them in parallel if they start at a
//! multiple of 16 KiB. It hashes unaligned chunks one by one, which is five times slower. Buffering
//! the input up to the next 16 KiB boundary is therefore cheaper.

/// Number of bytes that BLAKE3 hashes in parallel.
const STRIDE: usize = 16 << 10;

/// Incremental BLAKE3 hasher that buffers unaligned input.
#[derive(Default)]
pub struct PartHasher {
    hasher: blake3::Hasher,
    /// Input that has not been hashed yet, because it is shorter than `STRIDE`.
    buffered: Vec<u8>,
}

impl PartHasher {
    /// Adds the next part to the hash.
    pub fn update(&mut self, mut part: &[u8]) {
        if !self.buffered.is_empty() {
            let (head, rest) = part.split_at(part.len().min(STRIDE - self.buffered.len()));
            self.buffered.extend_from_slice(head);
            if self.buffered.len() < STRIDE {
                return;
            }
            self.hasher.update(&self.buffered);
            self.buffered.clear();
            part = rest;
        }

        let (whole, remainder) = part.split_at(part.len() / STRIDE * STRIDE);
        self.hasher.update(whole);
        self.buffered.extend_from_slice(remainder);
    }

    /// Returns the BLAKE3 digest of all parts.
    pub fn finish(mut self) -> [u8; 32] {
        self.hasher.update(&self.buffered).finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_is_independent_of_part_lengths() {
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

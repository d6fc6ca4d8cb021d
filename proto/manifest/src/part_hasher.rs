//! Computes BLAKE3 efficiently over data that arrives in parts of any length, such as datagrams.
//!
//! BLAKE3 splits its input into 1 KiB chunks, and hashes 16 of them in parallel if they start at a
//! multiple of 16 KiB. It hashes unaligned chunks one by one, which is five times slower. Buffering
//! the input up to the next 16 KiB boundary is therefore cheaper.

/// Number of bytes that BLAKE3 hashes in parallel.
const PARALLEL_HASH_BYTES: usize = 16 << 10;

/// Incremental BLAKE3 hasher that buffers unaligned input.
#[derive(Default)]
pub struct PartHasher {
    hasher: blake3::Hasher,
    /// Input that has not been hashed yet, because it is shorter than `PARALLEL_HASH_BYTES`.
    buffered: Vec<u8>,
}

impl PartHasher {
    /// Adds the next part to the hash.
    pub fn update(&mut self, mut part: &[u8]) {
        if !self.buffered.is_empty() {
            let (head, rest) =
                part.split_at(part.len().min(PARALLEL_HASH_BYTES - self.buffered.len()));
            self.buffered.extend_from_slice(head);
            if self.buffered.len() < PARALLEL_HASH_BYTES {
                return;
            }
            self.hasher.update(&self.buffered);
            self.buffered.clear();
            part = rest;
        }

        let (whole, remainder) =
            part.split_at(part.len() / PARALLEL_HASH_BYTES * PARALLEL_HASH_BYTES);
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
            PARALLEL_HASH_BYTES - 1,
            PARALLEL_HASH_BYTES,
            PARALLEL_HASH_BYTES + 1,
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

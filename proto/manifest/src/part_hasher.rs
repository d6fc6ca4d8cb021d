//! BLAKE3 of bytes that come in parts of any length, as datagrams bring them.
//!
//! BLAKE3 hashes up to 16 of its 1 KiB chunks side by side, if they begin at a multiple of their length
//! together. Ragged ends are hashed one by one, at a fifth of the speed. Copying them together costs less.

/// Bytes that are hashed side by side.
const STRIDE: usize = 16 << 10;

/// Hashes parts in their order.
#[derive(Default)]
pub struct PartHasher {
    hasher: blake3::Hasher,
    /// Bytes behind the last whole stride.
    ragged: Vec<u8>,
}

impl PartHasher {
    /// Takes the next part.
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

    /// The BLAKE3 of all parts.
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
        for length in [1, 1_400, STRIDE - 1, STRIDE, STRIDE + 1, 64_970, whole.len()] {
            let mut hasher = PartHasher::default();
            whole.chunks(length).for_each(|part| hasher.update(part));
            assert_eq!(hasher.finish(), *blake3::hash(&whole).as_bytes(), "parts of {length}");
        }
    }
}

//! A small seeded random number generator, so that runs are reproducible.

/// A SplitMix64 generator.
#[derive(Debug, Clone)]
pub struct Rng(u64);

impl Rng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x1234_5678_9abc_def0)
    }

    /// Returns a random `u64`.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a random number in `0..sides`, or 0 if `sides` is 0.
    pub fn random_below(&mut self, sides: u64) -> u64 {
        self.next_u64() % sides.max(1)
    }

    /// Returns true with probability 1 in `n`, and never if `n` is 0.
    pub fn one_in(&mut self, n: u64) -> bool {
        n > 0 && self.random_below(n) == 0
    }

    /// Returns a random element of `of`.
    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.random_below(of.len() as u64) as usize]
    }
}

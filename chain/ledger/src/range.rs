//! Ranges of state keys that correspond to nodes of the state tree.

use bincode::{Decode, Encode};

use crate::keys::Key;

/// The keys below one node of the state tree: those that share their first `depth` bits with `first`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct KeyRange {
    /// The lowest key of the range.
    pub first: Key,
    /// The length of the common prefix in bits, at most 256.
    pub depth: u16,
}

fn with_bit_set(key: &Key, at: usize) -> Key {
    let mut key = *key;
    if let Some(byte) = key.get_mut(at / 8) {
        *byte |= 128 >> (at % 8);
    }
    key
}

impl KeyRange {
    /// Returns the range of all keys that share their first `depth` bits with `key`.
    pub fn around(key: &Key, depth: u16) -> Self {
        let mut first = *key;
        for (at, byte) in first.iter_mut().enumerate() {
            let kept = usize::from(depth).saturating_sub(at.saturating_mul(8));
            *byte &= !255u8.checked_shr(kept as u32).unwrap_or(0);
        }
        Self { first, depth }
    }

    /// Whether `key` is in the range.
    pub fn contains(&self, key: &Key) -> bool {
        Self::around(key, self.depth).first == self.first
    }

    /// Returns the largest range that starts right after this one, or `None` after the last key.
    pub fn following(&self) -> Option<Self> {
        let at = (0..usize::from(self.depth).min(256))
            .rev()
            .find(|at| with_bit_set(&self.first, *at) != self.first)?;
        Some(Self::around(
            &with_bit_set(&self.first, at),
            (at as u16).saturating_add(1),
        ))
    }
}

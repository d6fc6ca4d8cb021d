//! Compares stored reference counts with recounted ones, in bounded memory.

use std::collections::BTreeMap;

use bincode::Encode;

/// Maximum number of keys that are counted individually. Beyond this, a mismatch is detected, but
/// its key is unknown.
const MAX_TRACKED_KEYS: usize = 100_000;

pub(super) struct CountComparison<K> {
    /// The expected and the actual count for each key. `None` once there are too many keys.
    named: Option<BTreeMap<K, [u64; 2]>>,
    /// The wrapping sum, over all keys, of the key's hash times its expected count minus its actual
    /// count. It is zero if all counts agree.
    fingerprint: u128,
}

impl<K> Default for CountComparison<K> {
    fn default() -> Self {
        Self {
            named: Some(BTreeMap::new()),
            fingerprint: 0,
        }
    }
}

impl<K: Ord + Encode> CountComparison<K> {
    pub(super) fn add_expected(&mut self, key: K, count: u64) {
        self.add(key, count, 0);
    }

    pub(super) fn add_observed(&mut self, key: K) {
        self.add(key, 0, 1);
    }

    fn add(&mut self, key: K, expected: u64, counted: u64) {
        let hash = blake3::hash(&wmall_proto::codec::encode(&key));
        let weight = u128::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]));
        let difference = u128::from(expected).wrapping_sub(counted.into());
        self.fingerprint = self
            .fingerprint
            .wrapping_add(weight.wrapping_mul(difference));

        self.named.take_if(|named| named.len() >= MAX_TRACKED_KEYS);
        if let Some(named) = &mut self.named {
            let sums = named.entry(key).or_default();
            *sums = [sums[0].saturating_add(expected), sums[1] + counted];
        }
    }

    /// Describes each mismatch. A message starts with `what`, followed by the key as formatted by
    /// `name`.
    pub(super) fn differences(&self, what: &str, name: impl Fn(&K) -> String) -> Vec<String> {
        let Some(named) = &self.named else {
            return Vec::from_iter(
                (self.fingerprint != 0).then(|| format!("{what}s: at least one count is wrong")),
            );
        };

        let differing = named
            .iter()
            .filter(|(_, [expected, counted])| expected != counted);
        differing
            .map(|(key, [expected, counted])| {
                format!(
                    "{what} {}: expected {expected}, but counted {counted}",
                    name(key)
                )
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misplaced_reference_is_found_at_any_size() {
        for keys in [10, MAX_TRACKED_KEYS + 10] {
            let mut tally = CountComparison::default();
            (0..keys).for_each(|key| tally.add_expected(key, 1));
            (0..keys).for_each(|key| tally.add_observed(key));
            assert!(tally.differences("key", usize::to_string).is_empty());

            tally.add_expected(3, 1);
            tally.add_observed(4);
            assert_eq!(
                tally.differences("key", usize::to_string).len(),
                if keys == 10 { 2 } else { 1 }
            );
        }
    }
}

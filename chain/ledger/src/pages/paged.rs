//! Reads values and builds proofs from a state stored in pages.

use std::ops::{Range, RangeInclusive};

use nomt_core::trie::Node;

use super::page::Page;
use super::{
    NIBBLE_BITS, PageId, Pages, corrupt_page, require_page, root_of_children, to_owned_leaf,
};
use crate::account::Holding;
use crate::codec::decode;
use crate::ids::{AccountId, AssetId};
use crate::keys::{self, Key};
use crate::state::{State, StateError};
use crate::trie::{
    ACCOUNT_PREFIX_BITS, AccountProof, KEY_BITS, KeyProof, descend_towards_key, is_bit_set,
};

/// Read access to a state stored in pages.
#[derive(Clone, Copy)]
pub struct PagedState<'a>(pub &'a dyn Pages);

impl State for PagedState<'_> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        let mut id = PageId::ROOT;
        let mut count = 0;
        loop {
            match Page::read(&self.load_page(&id, count)?).map_err(corrupt_page)? {
                Page::Inner(below) => {
                    let nibble = id.next_nibble(key);
                    count = below
                        .get(usize::from(nibble))
                        .map_or(0, |below| below.leaves);
                    id = id.child(nibble);
                }
                Page::Leaves(leaves, _) => {
                    return Ok(leaves
                        .iter()
                        .find(|leaf| leaf.0 == key)
                        .map(|(_, value)| value.to_vec()));
                }
            }
        }
    }

    fn entries(
        &self,
        keys: RangeInclusive<Key>,
        max: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        self.leaves_in_range(keys, max)
    }
}

impl PagedState<'_> {
    fn load_page(&self, id: &PageId, leaves: u64) -> Result<Vec<u8>, StateError> {
        require_page(self.0.page(id)?, leaves)
    }

    /// Proves all entries of an account, or that it has none.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if a page is unreadable, missing or corrupt.
    pub fn prove(&self, account: &AccountId) -> Result<AccountProof, StateError> {
        let (first, _) = keys::account_key_range(account);
        let own = self.leaves_with_prefix(&first, ACCOUNT_PREFIX_BITS)?.len() as u64;
        // Descend while the subtree still contains other accounts' keys.
        let (siblings, leaves) =
            self.collect_proof_path(&first, ACCOUNT_PREFIX_BITS, |count| count > own.max(1))?;
        Ok(AccountProof::new(siblings, leaves))
    }

    /// Proves a page of at most `max` entries of an account, starting at key `from` or at its first key.
    ///
    /// [`AccountProof::verify_page`] checks the proof and returns the start of the next page.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if a stored page is unreadable, missing or corrupt.
    pub fn prove_page(
        &self,
        account: &AccountId,
        from: Option<&Key>,
        max: usize,
    ) -> Result<AccountProof, StateError> {
        let (first, last) = keys::account_key_range(account);
        let size = self.leaves_in_range(first..=last, max)?.len().max(1) as u64;
        let (siblings, leaves) =
            self.collect_proof_path(from.unwrap_or(&first), KEY_BITS, |count| count > size)?;
        Ok(AccountProof::new(siblings, leaves))
    }

    /// Proves the value at a key, or that the key is absent.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if a page is unreadable, missing or corrupt.
    pub fn prove_key(&self, key: &Key) -> Result<KeyProof, StateError> {
        let (siblings, leaves) = self.collect_proof_path(key, KEY_BITS, |count| count > 1)?;
        Ok(KeyProof::new(siblings, leaves.into_iter().next()))
    }

    /// Walks down the state tree along a key's path, for at most `bits` levels. Stops early when
    /// `goes_on` returns false for the number of leaves in the current subtree. Returns the sibling
    /// hashes along the path, and the leaves of the subtree where it stopped.
    #[expect(
        clippy::type_complexity,
        reason = "the tuple holds the two parts of a proof"
    )]
    fn collect_proof_path(
        &self,
        towards: &Key,
        bits: usize,
        goes_on: impl Fn(u64) -> bool,
    ) -> Result<(Vec<Node>, Vec<(Key, Vec<u8>)>), StateError> {
        let mut id = PageId::ROOT;
        let mut count = 0;
        let mut siblings = Vec::new();
        loop {
            let children = match Page::read(&self.load_page(&id, count)?).map_err(corrupt_page)? {
                Page::Inner(below) => below,
                Page::Leaves(leaves, _) => {
                    let leaves: Vec<_> = leaves.into_iter().map(to_owned_leaf).collect();
                    let (more, left) =
                        descend_towards_key(&leaves, towards, id.depth_bits()..bits, |l| {
                            goes_on(l.len() as u64)
                        });
                    siblings.extend(more);
                    return Ok((siblings, left.to_vec()));
                }
            };

            let mut own = children.as_slice();
            for at in next_nibble_bit_range(&id) {
                count = own
                    .iter()
                    .fold(0u64, |sum, below| sum.saturating_add(below.leaves));
                if at >= bits || !goes_on(count) {
                    return Ok((siblings, self.leaves_with_prefix(towards, at)?));
                }

                let (zeros, ones) = own.split_at(own.len() / 2);
                let (next, other) = if is_bit_set(towards, at) {
                    (ones, zeros)
                } else {
                    (zeros, ones)
                };
                siblings.push(root_of_children(other));
                own = next;
            }

            count = own.first().map_or(0, |below| below.leaves);
            id = id.child(id.next_nibble(towards));
        }
    }

    /// Returns up to `most` holdings of an account in state-key order, starting after the holding of asset
    /// `after`.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if a page is unreadable, missing or corrupt, or a holding cannot be decoded.
    pub fn holdings(
        &self,
        account: &AccountId,
        after: Option<AssetId>,
        most: usize,
    ) -> Result<Vec<Holding>, StateError> {
        let after = after.map_or(keys::account(account), |asset| {
            keys::holding(account, asset)
        });
        // Read one extra entry, since the range includes `after` itself.
        let found = self.leaves_in_range(
            after..=keys::account_key_range(account).1,
            most.saturating_add(1),
        )?;

        let following = found
            .into_iter()
            .filter(|(key, _)| *key != after)
            .take(most);
        following
            .map(|(_, value)| decode(&value).map_err(|e| StateError(e.to_string())))
            .collect()
    }

    /// Returns the leaves whose keys share their first `bits` bits with `towards`.
    fn leaves_with_prefix(
        &self,
        towards: &Key,
        bits: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        self.leaves_in_range(prefix_range(towards, bits), usize::MAX)
    }

    /// Returns the first `most` leaves in a key range.
    fn leaves_in_range(
        &self,
        range: RangeInclusive<Key>,
        most: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        let mut all = Vec::new();
        self.collect_range(PageId::ROOT, 0, &range, most, &mut all)?;
        Ok(all)
    }

    /// Appends the subtree's leaves within `range` to `all`, until `all` has `most` entries.
    fn collect_range(
        &self,
        id: PageId,
        leaves: u64,
        range: &RangeInclusive<Key>,
        most: usize,
        all: &mut Vec<(Key, Vec<u8>)>,
    ) -> Result<(), StateError> {
        match Page::read(&self.load_page(&id, leaves)?).map_err(corrupt_page)? {
            Page::Leaves(leaves, _) => {
                let room = most.saturating_sub(all.len());
                all.extend(
                    leaves
                        .into_iter()
                        .filter(|(key, _)| range.contains(*key))
                        .take(room)
                        .map(to_owned_leaf),
                );
            }
            Page::Inner(below) => {
                for (nibble, below) in (0..)
                    .zip(below.iter())
                    .filter(|(_, below)| below.leaves > 0)
                {
                    let child = id.child(nibble);
                    let keys = prefix_range(&child.prefix, child.depth_bits());
                    if all.len() < most
                        && keys.start() <= range.end()
                        && range.start() <= keys.end()
                    {
                        self.collect_range(child, below.leaves, range, most, all)?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the range of keys that share their first `bits` bits with `key`.
fn prefix_range(key: &Key, bits: usize) -> RangeInclusive<Key> {
    let mut first = *key;
    let mut last = *key;
    for (at, (first, last)) in first.iter_mut().zip(&mut last).enumerate() {
        let free = 255u8
            .checked_shr(bits.saturating_sub(at.saturating_mul(8)) as u32)
            .unwrap_or(0);
        *first &= !free;
        *last |= free;
    }
    first..=last
}

/// Returns the bit positions of the nibble that follows a page's prefix.
fn next_nibble_bit_range(id: &PageId) -> Range<usize> {
    id.depth_bits()..id.depth_bits().saturating_add(NIBBLE_BITS)
}

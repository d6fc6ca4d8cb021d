//! The state root and proofs against it: a binary Merkle trie over 256-bit keys, with the rules and hashes of
//! nomt-core.
//!
//! This module is the reference definition, and computes the root from all leaves. Validators store inner
//! nodes and update them incrementally, and must arrive at the same root.

use std::ops::Range;

use bincode::{Decode, Encode};
use nomt_core::hasher::{BinaryHash, BinaryHasher, NodeHasher, ValueHasher};
use nomt_core::trie::{InternalData, Node};
use nomt_core::update::build_trie;
use wmall_rbft::Digest;

use crate::account::{Account, Holding};
use crate::codec::decode;
use crate::ids::{AccountId, AssetId};
use crate::keys::{self, Key};
use crate::range::KeyRange;

/// Length of a key in bits.
pub(crate) const KEY_BITS: usize = 256;
/// Length of the key prefix that identifies an account, in bits.
pub(crate) const ACCOUNT_PREFIX_BITS: usize = 128;

/// Produces the same hashes as nomt-core's `Blake3Hasher`, but passes a node's 64 bytes in one call, which
/// takes half the time.
pub(crate) type Hasher = BinaryHasher<Blake3>;

pub(crate) struct Blake3;

impl BinaryHash for Blake3 {
    fn hash(input: &[u8]) -> [u8; 32] {
        blake3::hash(input).into()
    }
}

fn key_and_value_hash((key, value): (&Key, &Vec<u8>)) -> (Key, [u8; 32]) {
    (*key, Hasher::hash_value(value))
}

/// Returns the state root over all keys and values, which must be sorted by key. The root of an empty state
/// is 32 zero bytes.
pub fn state_root<'a>(pairs: impl IntoIterator<Item = (&'a Key, &'a Vec<u8>)>) -> Digest {
    Digest(subtree_root(0, pairs))
}

/// Returns the root of the subtree over leaves whose keys share their first `depth` bits.
pub(crate) fn subtree_root<'a>(
    depth: usize,
    pairs: impl IntoIterator<Item = (&'a Key, &'a Vec<u8>)>,
) -> Node {
    build_trie::<Hasher>(depth, pairs.into_iter().map(key_and_value_hash), |_| ())
}

/// Returns bit `at` of a key, counting from the most significant bit of the first byte.
pub(crate) fn is_bit_set(key: &Key, at: usize) -> bool {
    let byte = key.get(at / 8).copied().unwrap_or(0);
    byte << (at % 8) & 128 != 0
}

/// Proves an account's entries against the state root, and that none was omitted or forged.
///
/// The proof holds all leaves under one tree node, and the siblings on the path from that node to
/// the root. In a proof of a whole account, that node is the highest one that has the account's
/// keys below it and no other account's.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AccountProof {
    /// Sibling nodes along the path, from the root down.
    beside: Vec<Node>,
    /// All leaves under the end of the path, sorted by key.
    leaves: Vec<(Key, Vec<u8>)>,
}

/// The verified contents of one page of an account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountPage {
    /// The account's keys and nonces. Only the first page has them, and only if the account has been used.
    pub account: Option<Account>,
    /// The holdings on this page, sorted by asset.
    pub holdings: Vec<Holding>,
    /// The key at which the next page starts, or `None` on the last page.
    pub next: Option<Key>,
}

/// Proves the value at one key, or that the key is absent. Its size does not grow with the number of assets
/// that the account holds.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyProof {
    /// Sibling nodes along the path, from the root down.
    beside: Vec<Node>,
    /// The only leaf under the end of the path, if there is one.
    leaf: Option<(Key, Vec<u8>)>,
}

/// The proof is not valid for this account or key under this state root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the proof is not valid for that account or key under that state root")]
pub struct BadProof;

/// Proves all entries of an account, or that it has none. `state` must be sorted by key.
pub fn prove(state: &[(Key, Vec<u8>)], account: &AccountId) -> AccountProof {
    let (first, last) = keys::account_key_range(account);
    let has_other_accounts =
        |leaves: &[(Key, Vec<u8>)]| leaves.iter().any(|(key, _)| !(first..=last).contains(key));
    let (beside, leaves) = descend_towards_key(state, &first, 0..ACCOUNT_PREFIX_BITS, |left| {
        left.len() > 1 && has_other_accounts(left)
    });
    AccountProof {
        beside,
        leaves: leaves.to_vec(),
    }
}

/// Proves the value at a key, or that the key is absent. `state` must be sorted by key.
pub fn prove_key(state: &[(Key, Vec<u8>)], key: &Key) -> KeyProof {
    let (beside, leaves) = descend_towards_key(state, key, 0..KEY_BITS, |left| left.len() > 1);
    KeyProof {
        beside,
        leaf: leaves.first().cloned(),
    }
}

/// Descends towards a key through the bit positions in `bits`, while `goes_on` accepts the remaining leaves.
/// Returns the siblings along the path, and the leaves of the subtree where it stopped.
pub(crate) fn descend_towards_key<'a>(
    state: &'a [(Key, Vec<u8>)],
    towards: &Key,
    bits: Range<usize>,
    goes_on: impl Fn(&[(Key, Vec<u8>)]) -> bool,
) -> (Vec<Node>, &'a [(Key, Vec<u8>)]) {
    let mut remaining = state;
    let mut siblings = Vec::new();
    for depth in bits {
        if !goes_on(remaining) {
            break;
        }

        let (zeros, ones) =
            remaining.split_at(remaining.partition_point(|(key, _)| !is_bit_set(key, depth)));
        let (own, other) = if is_bit_set(towards, depth) {
            (ones, zeros)
        } else {
            (zeros, ones)
        };
        siblings.push(subtree_root(
            depth.saturating_add(1),
            other.iter().map(|(key, value)| (key, value)),
        ));
        remaining = own;
    }
    (siblings, remaining)
}

/// Computes the root from the node at the end of the path to a key, and the siblings along that path.
fn root_from_proof_path(mut node: Node, towards: &Key, siblings: &[Node]) -> Node {
    for (at, sibling) in siblings.iter().enumerate().rev() {
        let (left, right) = if is_bit_set(towards, at) {
            (*sibling, node)
        } else {
            (node, *sibling)
        };
        node = Hasher::hash_internal(&InternalData { left, right });
    }
    node
}

impl KeyProof {
    pub(crate) fn new(beside: Vec<Node>, leaf: Option<(Key, Vec<u8>)>) -> Self {
        Self { beside, leaf }
    }

    /// Verifies the proof, and returns the value at `key`, or `None` if the key is proven absent.
    ///
    /// # Errors
    ///
    /// Returns [`BadProof`] if the proof is not for `key`, or does not lead to `root`.
    pub fn verify(&self, root: &Digest, key: &Key) -> Result<Option<&[u8]>, BadProof> {
        let depth = self.beside.len();
        let leaf = self.leaf.as_ref();
        let is_on_path = leaf.is_none_or(|(found, _)| {
            (0..depth).all(|at| is_bit_set(found, at) == is_bit_set(key, at))
        });
        let node = subtree_root(depth, leaf.map(|(key, value)| (key, value)));
        if depth > KEY_BITS
            || !is_on_path
            || root_from_proof_path(node, key, &self.beside) != root.0
        {
            return Err(BadProof);
        }

        Ok(leaf
            .filter(|(found, _)| found == key)
            .map(|(_, value)| value.as_slice()))
    }
}

impl AccountProof {
    pub(crate) fn new(beside: Vec<Node>, leaves: Vec<(Key, Vec<u8>)>) -> Self {
        Self { beside, leaves }
    }

    /// Verifies the proof. Returns the account, if it has ever been used, and all its holdings sorted by
    /// asset.
    ///
    /// # Errors
    ///
    /// Returns [`BadProof`] if the proof does not cover the whole account, does not lead to `root`, or has an
    /// entry that cannot be decoded.
    pub fn verify(
        &self,
        root: &Digest,
        id: &AccountId,
    ) -> Result<(Option<Account>, Vec<Holding>), BadProof> {
        if self.beside.len() > ACCOUNT_PREFIX_BITS {
            return Err(BadProof);
        }
        let AccountPage {
            account, holdings, ..
        } = self.verify_page(root, id, None)?;
        Ok((account, holdings))
    }

    /// Verifies one page of an account's entries, starting at key `from` or at the account's first key.
    ///
    /// # Errors
    ///
    /// Returns [`BadProof`] if `from` is outside the account, or if the proof does not cover `from`, does not
    /// lead to `root`, or has an entry that cannot be decoded.
    pub fn verify_page(
        &self,
        root: &Digest,
        id: &AccountId,
        from: Option<&Key>,
    ) -> Result<AccountPage, BadProof> {
        let (first, last) = keys::account_key_range(id);
        let from = *from.unwrap_or(&first);
        let depth = self.beside.len();
        if depth > KEY_BITS || !(first..=last).contains(&from) {
            return Err(BadProof);
        }

        let range = KeyRange::around(&from, depth as u16);
        let is_ascending = self
            .leaves
            .windows(2)
            .all(|pair| matches!(pair, [a, b] if a.0 < b.0));
        if !is_ascending || !self.leaves.iter().all(|(key, _)| range.contains(key)) {
            return Err(BadProof);
        }

        let node = subtree_root(depth, self.leaves.iter().map(|(key, value)| (key, value)));
        if root_from_proof_path(node, &from, &self.beside) != root.0 {
            return Err(BadProof);
        }

        let mut account = None;
        let mut holdings = Vec::new();
        for (key, value) in self
            .leaves
            .iter()
            .filter(|(key, _)| (from..=last).contains(key))
        {
            if *key == first {
                account = Some(decode(value).map_err(|_| BadProof)?);
            } else {
                holdings.push(decode::<Holding>(value).map_err(|_| BadProof)?);
            }
        }
        holdings.sort_by_key(|holding| holding.asset);

        let next = range
            .following()
            .map(|next| next.first)
            .filter(|next| *next <= last);
        Ok(AccountPage {
            account,
            holdings,
            next,
        })
    }

    /// Returns the balance of `asset` in a list of verified holdings, or 0 if it is not listed.
    pub fn balance(holdings: &[Holding], asset: AssetId) -> u64 {
        holdings
            .iter()
            .find(|holding| holding.asset == asset)
            .map_or(0, |holding| holding.balance)
    }
}

//! The state's root, and proofs against it: a binary trie over keys of 256 bits, by the rules and hashes of
//! nomt-core.
//!
//! Here is the definition: a root over all leaves at once. A validator keeps the inner nodes and changes only
//! some; what comes of that has to be the same.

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

/// Bits of a key, and those that name the account.
pub(crate) const KEY_BITS: usize = 256;
pub(crate) const ACCOUNT_BITS: usize = 128;

/// The hashes of nomt-core's `Blake3Hasher`. A node's 64 bytes are handed over at once, which takes half of
/// the time.
pub(crate) type Hasher = BinaryHasher<Blake3>;

pub(crate) struct Blake3;

impl BinaryHash for Blake3 {
    fn hash(input: &[u8]) -> [u8; 32] {
        blake3::hash(input).into()
    }
}

fn leaf_of((key, value): (&Key, &Vec<u8>)) -> (Key, [u8; 32]) {
    (*key, Hasher::hash_value(value))
}

/// The root over all keys and values of a state, which come in the order of their keys. That of none is 32
/// zero bytes.
pub fn state_root<'a>(pairs: impl IntoIterator<Item = (&'a Key, &'a Vec<u8>)>) -> Digest {
    Digest(subtree(0, pairs))
}

/// The node above these leaves, whose keys have so many bits in common.
pub(crate) fn subtree<'a>(depth: usize, pairs: impl IntoIterator<Item = (&'a Key, &'a Vec<u8>)>) -> Node {
    build_trie::<Hasher>(depth, pairs.into_iter().map(leaf_of), |_| ())
}

pub(crate) fn bit(key: &Key, at: usize) -> bool {
    let byte = key.get(at / 8).copied().unwrap_or(0);
    byte << (at % 8) & 128 != 0
}

/// Proves all entries of an account against the state's root: none is missing, and none is made up.
///
/// It has all leaves below one node of the tree, and the nodes beside the way from there to the root. That
/// node is above all keys of the account, and as far down as others are not.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AccountProof {
    /// Nodes beside the way, from the root down.
    beside: Vec<Node>,
    /// All leaves below its end, in the order of their keys.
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

/// Proof of the value at one key, or that there is none. Its length does not grow with the account's other
/// assets.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyProof {
    /// Nodes beside the way, from the root down.
    beside: Vec<Node>,
    /// The only leaf below its end, if there is one.
    leaf: Option<(Key, Vec<u8>)>,
}

/// The proof is not of this account or key under this root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the proof is not valid for that account or key under that state root")]
pub struct BadProof;

/// Proves all that an account has, or that it has nothing. The state comes in the order of its keys.
pub fn prove(state: &[(Key, Vec<u8>)], account: &AccountId) -> AccountProof {
    let (first, last) = keys::range_of(account);
    let foreign = |leaves: &[(Key, Vec<u8>)]| leaves.iter().any(|(key, _)| !(first..=last).contains(key));
    let (beside, leaves) = descend(state, &first, 0..ACCOUNT_BITS, |left| left.len() > 1 && foreign(left));
    AccountProof { beside, leaves: leaves.to_vec() }
}

/// Proves what stands at a key, or that nothing does. The state comes in the order of its keys.
pub fn prove_key(state: &[(Key, Vec<u8>)], key: &Key) -> KeyProof {
    let (beside, leaves) = descend(state, key, 0..KEY_BITS, |left| left.len() > 1);
    KeyProof { beside, leaf: leaves.first().cloned() }
}

/// Goes down towards a key, from one bit to another, as long as that is asked for. Returns the nodes beside
/// the way, and the leaves below its end.
pub(crate) fn descend<'a>(
    state: &'a [(Key, Vec<u8>)],
    towards: &Key,
    bits: Range<usize>,
    goes_on: impl Fn(&[(Key, Vec<u8>)]) -> bool,
) -> (Vec<Node>, &'a [(Key, Vec<u8>)]) {
    let (mut left, mut beside) = (state, Vec::new());
    for depth in bits {
        if !goes_on(left) {
            break;
        }
        let (zeros, ones) = left.split_at(left.partition_point(|(key, _)| !bit(key, depth)));
        let (own, other) = if bit(towards, depth) { (ones, zeros) } else { (zeros, ones) };
        beside.push(subtree(depth.saturating_add(1), other.iter().map(|(key, value)| (key, value))));
        left = own;
    }
    (beside, left)
}

/// The root above a node at the end of a way towards a key.
fn ascend(mut node: Node, towards: &Key, beside: &[Node]) -> Node {
    for (at, beside) in beside.iter().enumerate().rev() {
        let (left, right) = if bit(towards, at) { (*beside, node) } else { (node, *beside) };
        node = Hasher::hash_internal(&InternalData { left, right });
    }
    node
}

impl KeyProof {
    pub(crate) fn new(beside: Vec<Node>, leaf: Option<(Key, Vec<u8>)>) -> Self {
        Self { beside, leaf }
    }

    /// Checks the proof, and returns the value.
    pub fn verify(&self, root: &Digest, key: &Key) -> Result<Option<&[u8]>, BadProof> {
        let depth = self.beside.len();
        let leaf = self.leaf.as_ref();
        let in_place = leaf.is_none_or(|(found, _)| (0..depth).all(|at| bit(found, at) == bit(key, at)));
        let node = subtree(depth, leaf.map(|(key, value)| (key, value)));
        if depth > KEY_BITS || !in_place || ascend(node, key, &self.beside) != root.0 {
            return Err(BadProof);
        }
        Ok(leaf.filter(|(found, _)| found == key).map(|(_, value)| value.as_slice()))
    }
}

impl AccountProof {
    pub(crate) fn new(beside: Vec<Node>, leaves: Vec<(Key, Vec<u8>)>) -> Self {
        Self { beside, leaves }
    }

    /// Checks the proof. Returns the account, if it was ever used, and all that it holds, by asset.
    pub fn verify(&self, root: &Digest, id: &AccountId) -> Result<(Option<Account>, Vec<Holding>), BadProof> {
        if self.beside.len() > ACCOUNT_BITS {
            return Err(BadProof);
        }
        let AccountPage { account, holdings, .. } = self.verify_page(root, id, None)?;
        Ok((account, holdings))
    }

    /// Checks one page of an account's entries, starting at key `from` or at the account's first key.
    pub fn verify_page(
        &self,
        root: &Digest,
        id: &AccountId,
        from: Option<&Key>,
    ) -> Result<AccountPage, BadProof> {
        let (first, last) = keys::range_of(id);
        let (from, depth) = (*from.unwrap_or(&first), self.beside.len());
        if depth > KEY_BITS || !(first..=last).contains(&from) {
            return Err(BadProof);
        }
        let range = KeyRange::around(&from, depth as u16);
        let rising = self.leaves.windows(2).all(|pair| matches!(pair, [a, b] if a.0 < b.0));
        if !rising || !self.leaves.iter().all(|(key, _)| range.contains(key)) {
            return Err(BadProof);
        }
        let node = subtree(depth, self.leaves.iter().map(|(key, value)| (key, value)));
        if ascend(node, &from, &self.beside) != root.0 {
            return Err(BadProof);
        }
        let (mut account, mut holdings) = (None, Vec::new());
        for (key, value) in self.leaves.iter().filter(|(key, _)| (from..=last).contains(key)) {
            if *key == first {
                account = Some(decode(value).map_err(|_| BadProof)?);
            } else {
                holdings.push(decode::<Holding>(value).map_err(|_| BadProof)?);
            }
        }
        holdings.sort_by_key(|holding| holding.asset);
        let next = range.following().map(|next| next.first).filter(|next| *next <= last);
        Ok(AccountPage { account, holdings, next })
    }

    /// The balance of one asset, by a proof that was checked.
    pub fn balance(holdings: &[Holding], asset: AssetId) -> u64 {
        holdings.iter().find(|holding| holding.asset == asset).map_or(0, |holding| holding.balance)
    }
}

//! Page encoding. Pages are parsed without copying keys or values, because most reads need only one leaf.
//!
//! Integers are little-endian, and sizes are in bytes. A page starts with `kind 4`, followed by:
//! - 0, leaves: `count 8`, then for each leaf `key 32, length 8, value`
//! - 1, inner: for each next nibble `node 32, leaves 8`
//! - 2, leaves with shortcuts: as kind 0, then `count 8`, and for each shortcut
//!   `first 1, leaves 1, depth 1, node 32`

use nomt_core::trie::{Node, TERMINATOR};

use crate::codec::Malformed;
use crate::keys::Key;

/// Number of children of an inner page: one per nibble value.
pub(super) const CHILDREN_PER_INNER_PAGE: usize = 16;

const PAGE_KIND_LEAVES: u32 = 0;
const PAGE_KIND_INNER: u32 = 1;
const PAGE_KIND_LEAVES_WITH_CACHED_HASHES: u32 = 2;

/// The root of a subtree, and its number of leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ChildSummary {
    pub(super) node: Node,
    pub(super) leaves: u64,
}

impl ChildSummary {
    pub(super) const EMPTY: Self = Self {
        node: TERMINATOR,
        leaves: 0,
    };
}

/// A key and its value, borrowed from the page.
pub(super) type Leaf<'a> = (&'a Key, &'a [u8]);

/// The hash of a subtree, cached in a page so that an update need not recompute it. The subtree
/// holds either a quarter of the page's key range, or keys with a long common prefix, such as those
/// of one account. Without the cache, each bit of that prefix would cost a hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CachedSubtreeHash<'a> {
    /// Key of the first leaf under the node.
    pub(super) first: &'a Key,
    pub(super) leaves: usize,
    /// Depth of the node, in bits.
    pub(super) depth: usize,
    pub(super) node: Node,
}

/// A parsed page.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "a page is read and dropped right away, so boxing would only add an allocation"
)]
pub(super) enum Page<'a> {
    Leaves(Vec<Leaf<'a>>, Vec<CachedSubtreeHash<'a>>),
    Inner([ChildSummary; CHILDREN_PER_INNER_PAGE]),
}

/// A cursor over the unread bytes of a page.
struct PageReader<'a>(&'a [u8]);

fn truncated_page_error() -> Malformed {
    Malformed("a state page is truncated".into())
}

impl<'a> PageReader<'a> {
    fn read_array<const N: usize>(&mut self) -> Result<&'a [u8; N], Malformed> {
        let (array, rest) = self
            .0
            .split_first_chunk()
            .ok_or_else(truncated_page_error)?;
        self.0 = rest;
        Ok(array)
    }

    fn read_u64(&mut self) -> Result<u64, Malformed> {
        self.read_array().map(|bytes| u64::from_le_bytes(*bytes))
    }

    fn read_length_prefixed_bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(self.read_u64()?).map_err(|_| truncated_page_error())?;
        let (bytes, rest) = self
            .0
            .split_at_checked(length)
            .ok_or_else(truncated_page_error)?;
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads a count, then that many items.
    fn read_list<T>(
        &mut self,
        read_item: impl Fn(&mut Self) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        let count = self.read_u64()?;
        // Each item has at least 32 bytes, which bounds the allocation if the count is corrupt.
        let mut all = Vec::with_capacity((count as usize).min(self.0.len() / 32));
        for _ in 0..count {
            all.push(read_item(self)?);
        }
        Ok(all)
    }

    fn read_cached_hash(
        &mut self,
        leaves: &[Leaf<'a>],
    ) -> Result<CachedSubtreeHash<'a>, Malformed> {
        let [first, count, depth] = *self.read_array()?;
        let missing =
            || Malformed("a state page has a shortcut to a leaf that does not exist".into());
        let (first, _) = *leaves.get(usize::from(first)).ok_or_else(missing)?;
        Ok(CachedSubtreeHash {
            first,
            leaves: count.into(),
            depth: depth.into(),
            node: *self.read_array()?,
        })
    }
}

impl<'a> Page<'a> {
    /// Parses a page. Rejects trailing bytes.
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = PageReader(bytes);
        let page = match u32::from_le_bytes(*reader.read_array()?) {
            kind @ (PAGE_KIND_LEAVES | PAGE_KIND_LEAVES_WITH_CACHED_HASHES) => {
                let leaves =
                    reader.read_list(|r| Ok((r.read_array()?, r.read_length_prefixed_bytes()?)))?;
                let shortcuts = match kind {
                    PAGE_KIND_LEAVES_WITH_CACHED_HASHES => {
                        reader.read_list(|r| r.read_cached_hash(&leaves))?
                    }
                    _ => Vec::new(),
                };
                Self::Leaves(leaves, shortcuts)
            }
            PAGE_KIND_INNER => {
                let mut below = [ChildSummary::EMPTY; CHILDREN_PER_INNER_PAGE];
                for below in &mut below {
                    *below = ChildSummary {
                        node: *reader.read_array()?,
                        leaves: reader.read_u64()?,
                    };
                }
                Self::Inner(below)
            }
            kind => {
                return Err(Malformed(format!(
                    "a state page has the unknown kind {kind}"
                )));
            }
        };

        if reader.0.is_empty() {
            Ok(page)
        } else {
            Err(Malformed("a state page has trailing bytes".into()))
        }
    }
}

/// Encodes a leaf page. Each shortcut comes with the index of its first leaf.
pub(super) fn encode_leaf_page<'a>(
    leaves: impl ExactSizeIterator<Item = Leaf<'a>> + Clone,
    shortcuts: &[(u8, CachedSubtreeHash<'_>)],
) -> Vec<u8> {
    let values = leaves
        .clone()
        .fold(0usize, |sum, (_, value)| sum.saturating_add(value.len()));
    let overhead = leaves
        .len()
        .saturating_add(shortcuts.len())
        .saturating_mul(40)
        .saturating_add(20);
    let mut page = Vec::with_capacity(values.saturating_add(overhead));

    page.extend(
        if shortcuts.is_empty() {
            PAGE_KIND_LEAVES
        } else {
            PAGE_KIND_LEAVES_WITH_CACHED_HASHES
        }
        .to_le_bytes(),
    );
    page.extend((leaves.len() as u64).to_le_bytes());
    for (key, value) in leaves {
        page.extend_from_slice(key);
        page.extend((value.len() as u64).to_le_bytes());
        page.extend_from_slice(value);
    }

    if !shortcuts.is_empty() {
        page.extend((shortcuts.len() as u64).to_le_bytes());
    }
    for (first, shortcut) in shortcuts {
        page.extend([*first, shortcut.leaves as u8, shortcut.depth as u8]);
        page.extend_from_slice(&shortcut.node);
    }
    page
}

/// Whether these bytes are an inner page, which points to child pages and holds no leaves.
pub fn is_inner(page: &[u8]) -> bool {
    page.starts_with(&PAGE_KIND_INNER.to_le_bytes())
}

/// Encodes an inner page.
pub(super) fn encode_inner_page(children: &[ChildSummary; CHILDREN_PER_INNER_PAGE]) -> Vec<u8> {
    let mut page = Vec::with_capacity(644);
    page.extend(PAGE_KIND_INNER.to_le_bytes());
    for ChildSummary { node, leaves } in children {
        page.extend_from_slice(node);
        page.extend(leaves.to_le_bytes());
    }
    page
}

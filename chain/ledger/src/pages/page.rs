//! The bytes of a page, which are read where they are: most of them are looked at for one leaf alone.
//!
//! All numbers are little-endian. `kind 4`, then by the kind:
//! - 0, leaves: `count 8`, and for each `key 32, length 8, value`
//! - 1, inner: for each half byte that comes next `node 32, leaves 8`
//! - 2, leaves with shortcuts: as 0; then `count 8`, and for each `first 1, leaves 1, depth 1, node 32`

use nomt_core::trie::{Node, TERMINATOR};

use crate::codec::Malformed;
use crate::keys::Key;

/// Values of a half byte.
pub(super) const FAN: usize = 16;

const LEAVES: u32 = 0;
const INNER: u32 = 1;
const SHORTCUTS: u32 = 2;

/// A node, and the number of leaves below it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Below {
    pub(super) node: Node,
    pub(super) leaves: u64,
}

impl Below {
    pub(super) const NOTHING: Self = Self { node: TERMINATOR, leaves: 0 };
}

/// A leaf where it is.
pub(super) type Leaf<'a> = (&'a Key, &'a [u8]);

/// A node that a page remembers: above a quarter of its keys, or above keys that go on alike for long, such
/// as those of one account. Each bit that they have in common costs a hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Shortcut<'a> {
    /// The first of the leaves.
    pub(super) first: &'a Key,
    pub(super) leaves: usize,
    /// Bits of the keys above the node.
    pub(super) depth: usize,
    pub(super) node: Node,
}

/// A page.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "a page is read and dropped right away, so boxing would only add an allocation"
)]
pub(super) enum Page<'a> {
    Leaves(Vec<Leaf<'a>>, Vec<Shortcut<'a>>),
    Inner([Below; FAN]),
}

/// Bytes of which some are read.
struct Reader<'a>(&'a [u8]);

fn short() -> Malformed {
    Malformed("a state page is truncated".into())
}

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Result<&'a [u8; N], Malformed> {
        let (array, rest) = self.0.split_first_chunk().ok_or_else(short)?;
        self.0 = rest;
        Ok(array)
    }

    fn number(&mut self) -> Result<u64, Malformed> {
        self.array().map(|bytes| u64::from_le_bytes(*bytes))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(self.number()?).map_err(|_| short())?;
        let (bytes, rest) = self.0.split_at_checked(length).ok_or_else(short)?;
        self.0 = rest;
        Ok(bytes)
    }

    /// As many as a number says.
    fn each<T>(&mut self, one: impl Fn(&mut Self) -> Result<T, Malformed>) -> Result<Vec<T>, Malformed> {
        let count = self.number()?;
        // Each has a key or a node, so a damaged number takes no more memory than the page.
        let mut all = Vec::with_capacity((count as usize).min(self.0.len() / 32));
        for _ in 0..count {
            all.push(one(self)?);
        }
        Ok(all)
    }

    fn shortcut(&mut self, leaves: &[Leaf<'a>]) -> Result<Shortcut<'a>, Malformed> {
        let [first, count, depth] = *self.array()?;
        let missing = || Malformed("a state page has a shortcut to a leaf that does not exist".into());
        let (first, _) = *leaves.get(usize::from(first)).ok_or_else(missing)?;
        Ok(Shortcut { first, leaves: count.into(), depth: depth.into(), node: *self.array()? })
    }
}

impl<'a> Page<'a> {
    /// The page that these bytes are, all of them.
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader(bytes);
        let page = match u32::from_le_bytes(*reader.array()?) {
            kind @ (LEAVES | SHORTCUTS) => {
                let leaves = reader.each(|r| Ok((r.array()?, r.bytes()?)))?;
                let shortcuts = match kind {
                    SHORTCUTS => reader.each(|r| r.shortcut(&leaves))?,
                    _ => Vec::new(),
                };
                Self::Leaves(leaves, shortcuts)
            }
            INNER => {
                let mut below = [Below::NOTHING; FAN];
                for below in &mut below {
                    *below = Below { node: *reader.array()?, leaves: reader.number()? };
                }
                Self::Inner(below)
            }
            kind => return Err(Malformed(format!("a state page has the unknown kind {kind}"))),
        };
        if reader.0.is_empty() { Ok(page) } else { Err(Malformed("a state page has trailing bytes".into())) }
    }
}

/// The bytes of a page of leaves. Shortcuts come with the number of their first leaf.
pub(super) fn write_leaves<'a>(
    leaves: impl ExactSizeIterator<Item = Leaf<'a>> + Clone,
    shortcuts: &[(u8, Shortcut<'_>)],
) -> Vec<u8> {
    let values = leaves.clone().fold(0usize, |sum, (_, value)| sum.saturating_add(value.len()));
    let around = leaves.len().saturating_add(shortcuts.len()).saturating_mul(40).saturating_add(20);
    let mut page = Vec::with_capacity(values.saturating_add(around));
    page.extend(if shortcuts.is_empty() { LEAVES } else { SHORTCUTS }.to_le_bytes());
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

/// Whether these are the bytes of a page that leads to others, and has no leaves.
pub fn is_inner(page: &[u8]) -> bool {
    page.starts_with(&INNER.to_le_bytes())
}

/// The bytes of a page that leads to others.
pub(super) fn write_inner(below: &[Below; FAN]) -> Vec<u8> {
    let mut page = Vec::with_capacity(644);
    page.extend(INNER.to_le_bytes());
    for Below { node, leaves } in below {
        page.extend_from_slice(node);
        page.extend(leaves.to_le_bytes());
    }
    page
}

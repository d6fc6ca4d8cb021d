//! The secret with which a merchant hashes its customers' loyalty card numbers (member numbers), so
//! that the numbers do not appear on the chain.

use std::path::Path;

use wmall_chain_base::{FileError, KeyFile, read_secret, write_secret};
use wmall_chain_runtime::points::MemberId;

const FILE_HEADER: &str = "wmall member secret 1";

/// A secret key with which a merchant hashes its customers' loyalty member numbers, so that the
/// numbers do not appear on the chain. It cannot sign anything.
#[derive(Clone)]
pub struct MemberSecret([u8; 32]);

impl MemberSecret {
    /// Derives the secret from a merchant's key.
    pub fn of(key: &KeyFile) -> Self {
        // Card ids depend on the secret, so derive it from the original key: it must not change
        // when the key is rotated.
        let seed = key
            .lineage()
            .last()
            .map_or(key.seed(), |first| first.seed());
        Self(blake3::derive_key("wmall 2026 member secret v1", &seed))
    }

    /// Reads a file that [`Self::save`] wrote.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        read_secret(
            path,
            FILE_HEADER,
            "not a member secret; `wmall points secret` saves one",
        )
        .map(Self)
    }

    /// Writes the secret to a new file with mode 0600. Fails if the file exists.
    pub fn save(&self, path: &Path) -> Result<(), FileError> {
        write_secret(path, FILE_HEADER, self.0)
    }

    /// Returns the public value that identifies the secret on the chain.
    pub fn fingerprint(&self) -> [u8; 32] {
        blake3::derive_key("wmall 2026 member fingerprint v1", &self.0)
    }

    /// Returns the on-chain id of a member number: its keyed hash, after [`normalise_id`].
    pub fn member(&self, number: &str) -> MemberId {
        self.exact_member(normalise_id(number))
    }

    /// Returns the ids under which a normalised member number can have a card.
    #[doc(hidden)]
    pub fn member_ids(&self, number: &str) -> MemberIds {
        let typed = self.exact_member(number);
        let canonical = self.exact_member(&canonical_member(number));
        if typed == canonical {
            MemberIds::Canonical(typed)
        } else {
            MemberIds::Respelled { typed, canonical }
        }
    }

    /// Like [`Self::member`], but does not normalise `number`.
    pub fn exact_member(&self, number: &str) -> MemberId {
        MemberId(
            blake3::keyed_hash(&self.0, number.as_bytes())
                .as_bytes()
                .first_chunk()
                .copied()
                .unwrap_or_default(),
        )
    }
}

/// The ids under which a member number can have a card. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(untagged)]
pub enum MemberIds {
    /// The number is in its canonical spelling.
    Canonical(MemberId),
    /// Clients up to release 0.3.0 hash the number as it is typed, so that id may have a card.
    Respelled {
        typed: MemberId,
        canonical: MemberId,
    },
}

/// Returns the one spelling of a normalised member number: an email address in lower case, and a
/// number without thousands separators. Internal and unstable.
#[doc(hidden)]
pub fn canonical_member(number: &str) -> String {
    if number.contains('@') {
        return number.to_ascii_lowercase();
    }

    let whole = [".0", ".00", ",0", ",00"]
        .iter()
        .find_map(|zeros| number.strip_suffix(zeros))
        .unwrap_or(number);
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    let is_grouped_by = |separator: &char| {
        whole.split_once(*separator).is_some_and(|(first, rest)| {
            (1..=3).contains(&first.len())
                && is_digits(first)
                && !first.starts_with('0')
                && rest
                    .split(*separator)
                    .all(|group| group.len() == 3 && is_digits(group))
        })
    };

    match ",.' \u{a0}\u{202f}".chars().find(is_grouped_by) {
        Some(separator) => whole.replace(separator, ""),
        None => number.into(),
    }
}

/// Strips spreadsheet formatting from a member number or a reference: `1001.0`, `'1001` and
/// `="1001"` all become `1001`.
pub fn normalise_id(text: &str) -> &str {
    // Trim more than white space: text from a file may start with a byte order mark, and barcode
    // scanners add ASCII separator characters.
    let is_padding = |c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '\u{1c}'..='\u{1f}');
    let text = text.trim_matches(is_padding);

    let text = text
        .strip_prefix("=\"")
        .and_then(|rest| rest.strip_suffix('"'))
        .unwrap_or(text);
    let text = text
        .strip_prefix('\'')
        .unwrap_or(text)
        .trim_matches(is_padding);

    let is_whole = |(whole, zeros): &(&str, &str)| {
        !whole.is_empty()
            && whole.bytes().all(|byte| byte.is_ascii_digit())
            && ["0", "00"].contains(zeros)
    };
    text.split_once(['.', ','])
        .filter(is_whole)
        .map_or(text, |(whole, _)| whole)
}

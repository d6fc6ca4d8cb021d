//! Access tokens, which let remote programs call a validator's RPC API, and the file that stores their
//! hashes.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::str::FromStr;

use crate::encoded::Hex;
use crate::files::{FileError, io_error_at, malformed_file_error, read_text_file};
use crate::key_file::random_bytes;

use wmall_ledger::AccountId;

/// A secret access token. It is shown once, on creation; the validator stores only its hash.
#[derive(Clone, PartialEq, Eq)]
pub struct Token([u8; 32]);

/// What a token may see. docs/business/guides/explorer.md has the table of roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenRole {
    /// May see only public data: blocks, assets, exchange rates, and how well the points are
    /// backed.
    Visitor,
    /// Everything that a visitor sees, plus this account.
    Holder(AccountId),
    /// Everything that a holder sees, plus the merchants that have this account on their staff.
    Staff(AccountId),
    /// Everything on the ledger.
    Auditor,
    /// Everything on the ledger, plus the validator's settings, metrics and log.
    Operator,
}

impl TokenRole {
    /// Returns the token file's line for a token.
    ///
    /// The visitor, holder and staff roles are written before the hash. A release that knows no
    /// roles expects the hash in that position, so it rejects the token instead of letting it see
    /// everything.
    fn token_file_line(self, name: &str, hash: &str) -> String {
        match self {
            Self::Auditor => format!("{name} {hash}"),
            Self::Operator => format!("{name} {hash} operator"),
            restricted => format!("{name} {} {hash}", restricted.to_word()),
        }
    }

    pub(crate) fn to_word(self) -> String {
        match self {
            Self::Visitor => "visitor".into(),
            Self::Holder(account) => format!("holder:{}", account.address()),
            Self::Staff(account) => format!("staff:{}", account.address()),
            Self::Auditor => "auditor".into(),
            Self::Operator => "operator".into(),
        }
    }

    pub(crate) fn from_word(word: &str) -> Option<Self> {
        match (word, word.split_once(':')) {
            ("visitor", _) => Some(Self::Visitor),
            ("auditor", _) => Some(Self::Auditor),
            ("operator", _) => Some(Self::Operator),
            (_, Some(("holder", account))) => account.parse().ok().map(Self::Holder),
            (_, Some(("staff", account))) => account.parse().ok().map(Self::Staff),
            _ => None,
        }
    }

    /// Returns the name and role in a line of the token file, if the line is valid and has this token hash.
    pub fn in_line<'a>(line: &'a str, hash: &str) -> Option<(&'a str, Self)> {
        // Token hashes are not secret, so the comparison need not take constant time.
        match Vec::from_iter(line.split_whitespace())[..] {
            [name, found, "operator", ..] if found == hash => Some((name, Self::Operator)),
            [name, found, ..] if found == hash => Some((name, Self::Auditor)),
            [name, role, found, ..] if found == hash => {
                let is_restricted = |role: &Self| !matches!(role, Self::Auditor | Self::Operator);
                Some((name, Self::from_word(role).filter(is_restricted)?))
            }
            _ => None,
        }
    }
}

impl Token {
    /// Returns the token's hash in hexadecimal: BLAKE3 `derive_key` with the context `wmall 2026 token v1`.
    pub fn hash(&self) -> String {
        Hex(blake3::derive_key("wmall 2026 token v1", &self.0)).to_string()
    }

    /// Generates a token and appends its hash to the token file at `path`, creating the file if needed.
    /// `name` identifies the token's owner. An operator token can also read the validator's settings and log,
    /// and change settings.
    pub fn add_to(path: &Path, name: &str, is_operator: bool) -> Result<Self, FileError> {
        Self::add_with_role(
            path,
            name,
            if is_operator {
                TokenRole::Operator
            } else {
                TokenRole::Auditor
            },
        )
    }

    /// Like [`Self::add_to`], for any role.
    pub fn add_with_role(path: &Path, name: &str, role: TokenRole) -> Result<Self, FileError> {
        check_token_name(name).map_err(|why| malformed_file_error(path, why))?;
        let token = Self(random_bytes().map_err(io_error_at(path))?);

        let line = role.token_file_line(name, &token.hash());
        let has_name = |line: &str| line.split_whitespace().next() == Some(name);
        match append_to_token_file(path, &line, has_name)? {
            true => Ok(token),
            false => Err(malformed_file_error(
                path,
                format!("{name} already has a token; remove its line from this file first"),
            )),
        }
    }
}

/// Fails unless a token file can hold this name. Internal and unstable.
pub fn check_token_name(name: &str) -> Result<(), String> {
    match !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok(()),
        false => Err(format!(
            "invalid token name {name:?}: use one or more printable ASCII characters without spaces"
        )),
    }
}

/// Adds a line to a token file, which is created if needed. Returns false, and adds nothing, if `conflicts` accepts one
/// of the file's lines. Internal and unstable.
pub fn append_to_token_file(
    path: &Path,
    line: &str,
    conflicts: impl Fn(&str) -> bool,
) -> Result<bool, FileError> {
    wmall_base::key_material::protect(path).map_err(io_error_at(path))?;
    let mut file = File::options()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
        .map_err(io_error_at(path))?;

    // The lock serialises concurrent callers, so that none overwrites another's line.
    file.lock().map_err(io_error_at(path))?;
    let known = read_text_file(path)?;
    if known.lines().any(conflicts) {
        return Ok(false);
    }

    let start = if known.is_empty() || known.ends_with('\n') {
        ""
    } else {
        "\n"
    };
    let line = format!("{start}{line}\n");

    // Append instead of rewriting, so that a crash leaves the other tokens intact. The new line
    // must use the file's encoding, which a byte order mark indicates.
    let mut add = || {
        let bytes: Vec<u8> = match std::fs::read(path)?.as_slice() {
            [0xff, 0xfe, ..] => line.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            [0xfe, 0xff, ..] => line.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            _ => line.as_bytes().into(),
        };
        file.write_all(&bytes)?;
        file.sync_all()
    };
    add().map_err(io_error_at(path))?;
    Ok(true)
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Hex(self.0).fmt(f)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a token")
    }
}

impl FromStr for Token {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse()
            .map(|Hex(bytes)| Self(bytes))
            .map_err(|_| "invalid token: expected 64 hexadecimal digits".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_file_stores_only_hashes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        let one = Token::add_to(&path, "wallet", false).unwrap();
        let other = Token::add_to(&path, "pager", true).unwrap();

        let text = read_text_file(&path).unwrap();
        assert_eq!(
            text,
            format!("wallet {}\npager {} operator\n", one.hash(), other.hash())
        );
        assert!(!text.contains(&one.to_string()) && format!("{one:?}") == "a token");
        assert_eq!(one.to_string().parse(), Ok(one));

        for name in ["", "two words", "pager"] {
            assert!(Token::add_to(&path, name, false).is_err(), "{name:?}");
        }
    }

    #[test]
    fn token_is_appended_in_file_encoding() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        for before in [
            &b"a 1"[..],
            b"\xef\xbb\xbfa 1\r\n",
            b"\xff\xfea\0 \x001\0",
            b"\xfe\xff\0a\0 \x001",
        ] {
            std::fs::write(&path, before).unwrap();
            let line = format!("b {}", Token::add_to(&path, "b", false).unwrap().hash());
            assert_eq!(
                read_text_file(&path).unwrap().lines().collect::<Vec<_>>(),
                ["a 1", &line]
            );
            assert!(std::fs::read(&path).unwrap().starts_with(before));
        }
    }
}

//! Access tokens, which let remote programs call a validator's RPC API, and the file that stores their
//! hashes.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::str::FromStr;

use crate::encoded::Hex;
use crate::files::{FileError, at, malformed, read};
use crate::key_file::random_bytes;

/// A secret access token. It is shown once, on creation; the validator stores only its hash.
#[derive(Clone, PartialEq, Eq)]
pub struct Token([u8; 32]);

impl Token {
    /// Returns the token's hash in hexadecimal: BLAKE3 `derive_key` with the context `wmall 2026 token v1`.
    pub fn hash(&self) -> String {
        Hex(blake3::derive_key("wmall 2026 token v1", &self.0)).to_string()
    }

    /// Generates a token and appends its hash to the token file at `path`, creating the file if needed.
    /// `name` identifies the token's owner. An operator token can also read the validator's settings and log,
    /// and change settings.
    pub fn add_to(path: &Path, name: &str, is_operator: bool) -> Result<Self, FileError> {
        let is_good = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());

        if !is_good {
            return Err(malformed(
                path,
                format!(
                    "invalid token name {name:?}: use one or more printable ASCII characters without spaces"
                ),
            ));
        }
        let mut file = File::options().append(true).create(true).mode(0o600).open(path).map_err(at(path))?;
        // The lock serialises concurrent callers, so that none overwrites another's line.
        file.lock().map_err(at(path))?;
        let known = read(path)?;
        if known.lines().any(|line| line.split_whitespace().next() == Some(name)) {
            return Err(malformed(
                path,
                format!("{name} already has a token; remove its line from this file first"),
            ));
        }
        let token = Self(random_bytes().map_err(at(path))?);
        let right = if is_operator { " operator" } else { "" };
        // Usually this only appends. A file that an editor saved in another encoding is rewritten.
        let lines = known.lines().map(String::from).chain([format!("{name} {}{right}", token.hash())]);
        let text: String = lines.map(|line| line + "\n").collect();
        let mut add = || {
            match text.as_bytes().strip_prefix(std::fs::read(path)?.as_slice()) {
                Some(rest) => file.write_all(rest)?,
                None => std::fs::write(path, &text)?,
            }
            file.sync_all()
        };
        add().map_err(at(path))?;
        Ok(token)
    }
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
    fn a_file_has_the_hash_of_each_token_and_no_token() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("tokens");
        let (one, other) =
            (Token::add_to(&path, "wallet", false).unwrap(), Token::add_to(&path, "pager", true).unwrap());
        let text = read(&path).unwrap();
        assert_eq!(text, format!("wallet {}\npager {} operator\n", one.hash(), other.hash()));
        assert!(!text.contains(&one.to_string()) && format!("{one:?}") == "a token");
        assert_eq!(one.to_string().parse(), Ok(one));
        for name in ["", "two words", "pager"] {
            assert!(Token::add_to(&path, name, false).is_err(), "{name:?}");
        }
    }
}

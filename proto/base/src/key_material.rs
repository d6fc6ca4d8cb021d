//! Recognises files that hold keys, so that no command overwrites or removes one.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// Maximum size of a key file. Larger files are not inspected.
const MAX_KEY_FILE_BYTES: u64 = 128 << 10;
/// The start of the first line of each kind of key file.
const KEY_FILE_PREFIXES: [&str; 7] = [
    "wmall ed25519 secret key ",
    "wmall member secret 1",
    "wmall address secret 1",
    "wmall evm secret key 1",
    "wmall keyring 1",
    "wmall credential 1",
    "AGE-SECRET-KEY-1",
];

fn contains_key_material(bytes: &[u8]) -> bool {
    let text = crate::text::decode(bytes).unwrap_or_else(|| String::from_utf8_lossy(bytes).into());
    let mut lines = text
        .split(['\n', '\r'])
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    // A PEM key may follow its certificates.
    lines
        .clone()
        .any(|line| line.starts_with("-----BEGIN ") && line.ends_with("PRIVATE KEY-----"))
        || lines
            .next()
            .is_some_and(|first| KEY_FILE_PREFIXES.iter().any(|head| first.starts_with(head)))
}

/// Fails if `path` holds a key, a keyring, a keystore or a credential, or cannot be read to rule that out.
pub fn protect(path: &Path) -> io::Result<()> {
    if !path
        .metadata()
        .is_ok_and(|file| file.is_file() && (1..=MAX_KEY_FILE_BYTES).contains(&file.len()))
    {
        return Ok(());
    }

    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_KEY_FILE_BYTES)
        .read_to_end(&mut bytes)?;
    if contains_key_material(&bytes) {
        let reason = "it holds a key, which is never overwritten or removed; move the key, or choose another file";
        return Err(io::Error::new(ErrorKind::AlreadyExists, reason));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_recognised_in_any_text_encoding() {
        let pem = "-----BEGIN CERTIFICATE-----\nAA\n-----BEGIN EC PRIVATE KEY-----\n";
        for key in [
            "wmall member secret 1\n00\n",
            "# public key\nAGE-SECRET-KEY-1X\n",
            pem,
        ] {
            let edited = format!("\u{feff}\r\n  {}", key.replace('\n', "\r"));
            let utf16 = Vec::from_iter(edited.encode_utf16().flat_map(u16::to_le_bytes));
            assert!(
                [key.as_bytes(), edited.as_bytes(), &utf16]
                    .into_iter()
                    .all(contains_key_material),
                "{key}"
            );
        }

        assert!(contains_key_material(b"wmall keyring 1\n\xff\x00"));
        assert!(
            !contains_key_material(b"notes\nwmall credential fetch\n")
                && !contains_key_material(b"-----BEGIN CERTIFICATE-----\n")
        );
    }
}

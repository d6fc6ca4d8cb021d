//! The checksummed text forms of account ids and public keys: bech32m (BIP 350), each with its own prefix.

use std::str::FromStr;

use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Hrp};
use data_encoding::HEXLOWER_PERMISSIVE;
use wmall_rbft::PublicKey;

use crate::ids::AccountId;

const ACCOUNT_ADDRESS_PREFIX: Hrp = Hrp::parse_unchecked("wmall");
const PUBLIC_KEY_TEXT_PREFIX: Hrp = Hrp::parse_unchecked("wmallpk");

/// Why a text is not the account or the public key that was expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BadAddress {
    /// The text is not 64 hexadecimal digits, a bech32m address or a bech32m public key.
    #[error("{0:?} is not 64 hexadecimal digits, an address (wmall1…) or a public key (wmallpk1…)")]
    Malformed(String),
    /// The text has a known prefix, but a wrong checksum or length.
    #[error("{0:?} is mistyped: its checksum does not match; copy it again")]
    Mistyped(String),
    /// A public key was given as an account. Funds sent to it would be lost.
    #[error("this is a public key, not an account; the address of its account is {}", .0.address())]
    KeyAsAccount(AccountId),
    /// An address was given as a public key.
    #[error("this is an account's address, not a public key; `wmall chain key show` prints both")]
    AccountAsKey,
}

fn encode_bech32m(prefix: Hrp, bytes: &[u8; 32]) -> String {
    // Encoding fails only above 1,023 characters.
    bech32::encode::<Bech32m>(prefix, bytes).unwrap_or_default()
}

/// Decodes bech32m or hexadecimal text into its prefix and bytes. Hexadecimal text has no prefix.
fn parse_bech32m_or_hex(text: &str) -> Result<(Option<Hrp>, [u8; 32]), BadAddress> {
    let trimmed = text.trim();
    let lower = text.trim().to_ascii_lowercase();
    if !lower.starts_with(ACCOUNT_ADDRESS_PREFIX.as_str()) {
        let bytes =
            HEXLOWER_PERMISSIVE.decode(lower.strip_prefix("0x").unwrap_or(&lower).as_bytes());
        let bytes = bytes.ok().and_then(|bytes| bytes.try_into().ok());
        return bytes
            .map(|bytes| (None, bytes))
            .ok_or_else(|| BadAddress::Malformed(text.into()));
    }

    let checked = CheckedHrpstring::new::<Bech32m>(trimmed).ok();
    let found = checked.and_then(|checked| {
        Some((
            checked.hrp(),
            Vec::from_iter(checked.byte_iter()).try_into().ok()?,
        ))
    });

    // Accept only the canonical form: encode the decoded bytes again and compare with the input.
    // This also rejects text whose padding bits are not zero.
    let found = found.filter(|(prefix, bytes)| {
        [ACCOUNT_ADDRESS_PREFIX, PUBLIC_KEY_TEXT_PREFIX].contains(prefix)
            && encode_bech32m(*prefix, bytes) == lower
    });
    found
        .map(|(prefix, bytes)| (Some(prefix), bytes))
        .ok_or_else(|| BadAddress::Mistyped(text.into()))
}

impl AccountId {
    /// Returns the account's address, `wmall1…`.
    pub fn address(&self) -> String {
        encode_bech32m(ACCOUNT_ADDRESS_PREFIX, &self.0)
    }
}

/// Parses an address or 64 hexadecimal digits.
impl FromStr for AccountId {
    type Err = BadAddress;

    fn from_str(text: &str) -> Result<Self, BadAddress> {
        match parse_bech32m_or_hex(text)? {
            (Some(prefix), key) if prefix == PUBLIC_KEY_TEXT_PREFIX => {
                Err(BadAddress::KeyAsAccount(Self::of(&key)))
            }
            (_, id) => Ok(Self(id)),
        }
    }
}

/// Returns the checksummed form of a public key, `wmallpk1…`.
pub fn show_key(key: &PublicKey) -> String {
    encode_bech32m(PUBLIC_KEY_TEXT_PREFIX, key)
}

/// Parses a public key in its checksummed form or as 64 hexadecimal digits.
///
/// # Errors
///
/// Returns [`BadAddress`] if the text is mistyped, or is an account's address.
pub fn parse_key(text: &str) -> Result<PublicKey, BadAddress> {
    match parse_bech32m_or_hex(text)? {
        (Some(prefix), _) if prefix == ACCOUNT_ADDRESS_PREFIX => Err(BadAddress::AccountAsKey),
        (_, key) => Ok(key),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_form_parses_only_as_itself(bytes: [u8; 32], at in 0usize..64, typed in "[a-z0-9]") {
            let id = AccountId(bytes);
            let key = show_key(&bytes);
            for text in [id.address(), id.address().to_uppercase(), format!(" 0x{id}\n")] {
                prop_assert_eq!(text.parse(), Ok(id));
            }

            prop_assert_eq!(parse_key(&key), Ok(bytes));
            prop_assert_eq!(key.parse::<AccountId>(), Err(BadAddress::KeyAsAccount(AccountId::of(&bytes))));
            prop_assert_eq!(parse_key(&id.address()), Err(BadAddress::AccountAsKey));

            let mut mistyped = id.address();
            mistyped.replace_range(at..=at, &typed);
            prop_assert_eq!(mistyped.parse::<AccountId>().is_ok(), mistyped == id.address());
        }
    }
}

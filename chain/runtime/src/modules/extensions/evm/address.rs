//! Addresses on an EVM chain, with the checksum of EIP-55.

use std::fmt;

use sha3::{Digest, Keccak256};

use crate::modules::prelude::*;

/// Returns the Keccak-256 hash that EVM chains use.
pub fn keccak(bytes: &[u8]) -> [u8; 32] {
    Keccak256::digest(bytes).into()
}

/// An account or a contract on an EVM chain.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(into = "String", try_from = "String")]
pub struct EvmAddress(pub [u8; 20]);

/// Returns the reference of a withdrawal to an EVM address. `own` is the holder's own id for the
/// withdrawal.
pub fn withdrawal_reference(to: EvmAddress, own: &str) -> String {
    format!("{to} {own}")
}

/// Returns the address in a [`withdrawal_reference`].
pub fn payee_in(reference: &str) -> Option<EvmAddress> {
    reference.split_whitespace().next()?.parse().ok()
}

impl fmt::Display for EvmAddress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = self.0.map(|byte| format!("{byte:02x}")).concat();
        let capitals = keccak(digits.as_bytes())
            .into_iter()
            .flat_map(|byte| [byte & 0x80 != 0, byte & 8 != 0]);
        let cased = |(digit, is_capital): (char, bool)| {
            if is_capital {
                digit.to_ascii_uppercase()
            } else {
                digit
            }
        };

        write!(
            out,
            "0x{}",
            String::from_iter(digits.chars().zip(capitals).map(cased))
        )
    }
}

/// Verifies the checksum only for mixed case: an all-lowercase or all-uppercase address has none.
impl std::str::FromStr for EvmAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORMAT_ERROR: &str = "an EVM address is 0x and 40 hexadecimal digits";
        let digits = text
            .trim()
            .strip_prefix("0x")
            .or(text.trim().strip_prefix("0X"))
            .ok_or(FORMAT_ERROR)?;
        let lower = digits.to_ascii_lowercase();
        let address =
            Self(Hexadecimal::deserialize(serde_json::json!(lower)).map_err(|_| FORMAT_ERROR)?);

        if digits != lower
            && digits != digits.to_ascii_uppercase()
            && !address.to_string().ends_with(digits)
        {
            return Err("the EVM address is mistyped: its checksum does not match");
        }
        Ok(address)
    }
}

impl From<EvmAddress> for String {
    fn from(address: EvmAddress) -> Self {
        address.to_string()
    }
}

impl TryFrom<String> for EvmAddress {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<&EvmAddress> for Part {
    fn from(address: &EvmAddress) -> Self {
        Self::Text(address.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eip_55_checksum_is_written_and_checked() {
        let text = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
        for form in [
            text.into(),
            text.to_lowercase(),
            format!(" {}\n", text.to_uppercase()),
        ] {
            assert_eq!(form.parse::<EvmAddress>().unwrap().to_string(), text);
        }

        for wrong in [&text.replace('6', "7"), &text[2..], &text[..40]] {
            assert!(wrong.parse::<EvmAddress>().is_err());
        }
    }
}

//! The file that stands in for a key in a token. It names the token and the public key, and holds no secret
//! that can be read without the token.

use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER_PERMISSIVE;
use serde::{Deserialize, Serialize};
use wmall_chain_base::{
    FileError, Hex, TOKEN_KEY_HEADER, malformed_file_error, write_private_file,
};
use wmall_ledger::{AccountId, BadAddress};

/// Where a PKCS#11 token is.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenLocation {
    /// The shared library of the token's vendor.
    pub module: PathBuf,
    /// The token's label.
    pub label: String,
    /// Tells tokens with the same label apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
}

/// Bytes of any length, in hexadecimal.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct HexBytes(pub(crate) Vec<u8>);

impl TryFrom<String> for HexBytes {
    type Error = data_encoding::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).map(Self)
    }
}

impl From<HexBytes> for String {
    fn from(bytes: HexBytes) -> Self {
        HEXLOWER_PERMISSIVE.encode(&bytes.0)
    }
}

/// An account, written as its address.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct AccountAddress(pub(crate) AccountId);

impl TryFrom<String> for AccountAddress {
    type Error = BadAddress;

    fn try_from(text: String) -> Result<Self, BadAddress> {
        text.parse().map(Self)
    }
}

impl From<AccountAddress> for String {
    fn from(account: AccountAddress) -> Self {
        account.0.address()
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenFile {
    pub(crate) public_key: Hex,
    /// The `CKA_ID` of the private key.
    pub(crate) id: HexBytes,
    /// The account for which the key signs, if that is not the key's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<AccountAddress>,
    /// The secrets of the keys that this one replaced, encrypted with the token's secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) previous: Option<HexBytes>,
    pub(crate) token: TokenLocation,
}

impl TokenFile {
    /// Parses the text of a key file. Returns `None` if the file holds the key itself.
    pub(crate) fn parse(path: &Path, text: &str) -> Result<Option<Self>, FileError> {
        text.strip_prefix(TOKEN_KEY_HEADER)
            .map(|fields| {
                toml::from_str(fields).map_err(|why| malformed_file_error(path, why.message()))
            })
            .transpose()
    }

    pub(crate) fn save(&self, path: &Path) -> Result<(), FileError> {
        let fields = toml::to_string(self).map_err(|why| malformed_file_error(path, why))?;
        write_private_file(path, &format!("{TOKEN_KEY_HEADER}\n{fields}"))
    }
}

//! The file that stands in for a key in a token. It names the token and the public key, and holds no secret.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_chain_base::{
    FileError, Hex, TOKEN_KEY_HEADER, malformed_file_error, write_private_file,
};

/// Where a PKCS#11 token is.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenLocation {
    /// The shared library of the token's vendor.
    pub module: PathBuf,
    /// The token's label.
    pub label: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenFile {
    pub(crate) public_key: Hex,
    /// The `CKA_ID` of the private key.
    pub(crate) id: Hex,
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

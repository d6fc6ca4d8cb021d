//! Message prefixes that identify specific error conditions. No other code may inspect an error's
//! text.
//!
//! Released servers report these conditions in this way, and released error types have no room for another field or
//! variant. Each text is therefore a part of the protocol, and must not change. Give a new condition a code instead.

use std::fmt;

/// A prefix of an error message that identifies a condition. `Display` writes the prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark(&'static str);

#[allow(missing_docs)] // The texts document the constants.
impl Mark {
    pub const NO_BUCKET: Self = Self("there is no bucket");
    pub const NO_UPLOAD: Self = Self("there is no multipart upload");
    /// Start of the error that the first release's `wmall get` prints for a missing file.
    pub const NO_FILE_IN_FORMAT_1: Self = Self("error[not_found]: there is no file");
    pub const UNDECRYPTABLE: Self = Self("the file cannot be decrypted");
    pub const UNCONFIRMED: Self = Self("unconfirmed: ");
    pub const OTHER_CHAIN: Self = Self("the genesis belongs to another chain: ");
    pub const FORKED: Self = Self("the chain has forked: ");
    pub const CHANGED: Self = Self("the file changed while it was read");

    /// Returns true if the error message `message` starts with this prefix.
    pub fn is_on(self, message: &str) -> bool {
        message.starts_with(self.0)
    }

    /// Returns an error message with this prefix removed.
    pub fn strip(self, message: &str) -> &str {
        message.strip_prefix(self.0).unwrap_or(message)
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

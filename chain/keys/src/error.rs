//! The errors of creating a key and of signing.

/// Why a key cannot be created, or cannot sign.
#[derive(Debug, Clone, thiserror::Error)]
pub enum KeyError {
    #[error("the token's PIN is not set; WMALL_KEY_PASSPHRASE_FILE names the file that holds it")]
    NoPin,
    #[error(
        "the token rejects the PIN, which is not tried again, because that could lock the token"
    )]
    PinRejected,
    #[error(
        "the token is locked or has one attempt left, so the PIN is not tried; correct the PIN, and log in once with the vendor's tool"
    )]
    NoSpareAttempt,
    #[error("the token rejects the login: the PIN is wrong, or its library cannot reach it")]
    LoginFailed,
    #[error("the token does not respond")]
    Timeout,
    #[error("the token cannot be used: {0}")]
    Token(String),
    #[error("{0}")]
    File(String),
}

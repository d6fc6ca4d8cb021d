//! Recognises the keys that a node keeps beside its database.

use std::io::ErrorKind;
use std::path::Path;

use wmall_proto::ErrorCode;
use wmall_runtime::key_material::protect;

use crate::error::TransferError;

/// The files in which geth, reth and CometBFT keep keys.
const KEY_FILE_NAMES: [&str; 6] = [
    "discovery-secret",
    "jwt.hex",
    "jwtsecret",
    "node_key.json",
    "nodekey",
    "priv_validator_key.json",
];
/// It is no secret, but a validator that loses it may sign twice.
const LAST_SIGNATURE_FILE_NAME: &str = "priv_validator_state.json";

pub(super) fn is_named_like_key(path: &str) -> bool {
    let mut names = path.rsplit('/');
    let name = names.next().unwrap_or_default();
    KEY_FILE_NAMES.contains(&name) || names.next() == Some("keystore")
}

pub(super) fn contains_key(file: &Path) -> bool {
    protect(file).is_err_and(|error| error.kind() == ErrorKind::AlreadyExists)
}

/// Returns whether a file that no fetch has written must be neither replaced nor removed.
pub(super) fn is_irreplaceable(root: &Path, path: &str) -> bool {
    is_named_like_key(path)
        || path.rsplit('/').next() == Some(LAST_SIGNATURE_FILE_NAME)
        || protect(&root.join(path)).is_err()
}

pub(super) fn key_in_public_bucket(path: &str) -> TransferError {
    let reason = format!("{path:?} seems to be a secret key");
    TransferError::new(ErrorCode::Unsafe, reason)
        .with_hint("the bucket is public: leave the file out with --exclude, or add --allow-keys")
}

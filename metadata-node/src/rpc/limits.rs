//! Bounds of what one call may ask for.

use wmall_proto::{ErrorCode, RpcError};

/// Entries that one list in a request may have.
pub(super) const MAX_LIST: usize = 8192;

pub(crate) fn bounded(length: usize) -> Result<(), RpcError> {
    if length <= MAX_LIST {
        return Ok(());
    }
    let reason = format!("a list in the request has {length} entries, but the limit is {MAX_LIST}");
    Err(RpcError::new(ErrorCode::OutOfBounds, reason))
}

//! Size limits on requests.

use wmall_proto::{ErrorCode, RpcError};

/// Maximum number of entries in one list of a request.
pub(super) const MAX_LIST_LENGTH: usize = 8192;

pub(crate) fn check_list_length(length: usize) -> Result<(), RpcError> {
    if length <= MAX_LIST_LENGTH {
        return Ok(());
    }
    let reason =
        format!("a list in the request has {length} entries, but the limit is {MAX_LIST_LENGTH}");
    Err(RpcError::new(ErrorCode::OutOfBounds, reason))
}

//! The error codes of the JSON-RPC API.

/// Application error codes, used in addition to the standard JSON-RPC 2.0 codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum ApiCode {
    /// This validator does not have the requested block, checkpoint or transaction.
    NotFound = 1,
    /// The request exceeds a limit of the API, or has an invalid argument.
    OutOfBounds = 2,
    /// The transaction did not reach the requested stage in time. It may still do so.
    Timeout = 3,
    /// The validator cannot serve the request, for example because its state has diverged or it has no index.
    Unavailable = 4,
    /// The call requires an operator token, or the token's role may not see the result.
    Denied = 5,
    /// The validator holds the transaction, but has not executed it yet.
    Pending = 6,
}

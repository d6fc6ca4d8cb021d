//! Timeouts for calls to the store: a call is abandoned after a minute without progress.

use std::sync::Arc;
use std::time::Duration;

use wmall_client_store::{ClientError, Progress};
use wmall_transport::progress;

use super::error::ArchiveError;

/// How long a call may make no progress before it fails. The caller then retries.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Awaits a call that reports progress, and fails if it reports none for [`STALL_TIMEOUT`].
pub(super) async fn with_progress_timeout<T, F: Future<Output = Result<T, ClientError>>>(
    call: impl FnOnce(Progress) -> F,
) -> Result<T, ArchiveError> {
    let call = call(Arc::new(|_| progress::report()));
    Ok(progress::timeout(STALL_TIMEOUT, call)
        .await
        .map_err(|_| ArchiveError::Late(STALL_TIMEOUT))??)
}

/// Awaits a call that takes no progress callback, and fails if it transfers nothing for [`STALL_TIMEOUT`].
pub(super) async fn with_store_timeout<T>(
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ArchiveError> {
    with_progress_timeout(|_| call).await
}

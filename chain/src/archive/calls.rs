//! Timeouts for calls to the store: a call is abandoned after a minute without progress.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_client_store::{ClientError, Progress};

use super::error::ArchiveError;

/// How long a call may make no progress before it fails. The caller then retries.
const LIMIT: Duration = Duration::from_secs(60);

/// Awaits a call that reports progress, and fails if it reports none for [`LIMIT`].
pub(super) async fn with_progress_timeout<T, F: Future<Output = Result<T, ClientError>>>(
    call: impl FnOnce(Progress) -> F,
) -> Result<T, ArchiveError> {
    let moved = Arc::new(Mutex::new(Instant::now()));
    let last = moved.clone();
    let progress: Progress =
        Arc::new(move |_| *last.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now());
    let mut call = std::pin::pin!(call(progress));
    loop {
        let until = *moved.lock().unwrap_or_else(PoisonError::into_inner) + LIMIT;
        if until <= Instant::now() {
            return Err(ArchiveError::Late(LIMIT));
        }
        tokio::select! {
            done = &mut call => return Ok(done?),
            () = tokio::time::sleep_until(until.into()) => {}
        }
    }
}

/// Awaits a call that does not report progress, with a timeout of [`LIMIT`].
pub(super) async fn within<T>(call: impl Future<Output = Result<T, ClientError>>) -> Result<T, ArchiveError> {
    with_progress_timeout(|_| call).await
}

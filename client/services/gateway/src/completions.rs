//! Lets the completion of a multipart upload outlive its connection.
//!
//! A completion that rewrites its parts can take longer than the client waits. The completion then goes on, and a retry
//! waits for it instead of starting over.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use s3s::{S3Result, s3_error};
use tokio::sync::Mutex as AsyncMutex;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;
use wmall_proto::UploadId;

/// One lock for each upload that is being completed. Every entry belongs to an admitted request, which bounds the table.
#[derive(Default)]
pub(crate) struct Completions(Mutex<HashMap<UploadId, Weak<AsyncMutex<()>>>>);

impl Completions {
    fn lock_of(&self, upload: UploadId) -> Arc<AsyncMutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);

        let lock = locks
            .get(&upload)
            .and_then(Weak::upgrade)
            .unwrap_or_default();
        locks.insert(upload, Arc::downgrade(&lock));
        lock
    }

    /// Waits for earlier completions of `upload`, and then runs `complete` to its end. If this future is dropped
    /// meanwhile, the token that `complete` receives is cancelled.
    pub(crate) async fn run<T, F>(
        &self,
        upload: UploadId,
        on_wait: impl FnOnce(),
        complete: impl FnOnce(CancellationToken) -> F,
    ) -> S3Result<T>
    where
        T: Send + 'static,
        F: Future<Output = S3Result<T>> + Send + 'static,
    {
        let lock = self.lock_of(upload);
        let turn = match lock.clone().try_lock_owned() {
            Ok(turn) => turn,
            Err(_) => {
                on_wait();
                lock.lock_owned().await
            }
        };

        let disconnected = CancellationToken::new();
        let _cancels_on_drop = disconnected.clone().drop_guard();
        let completing = complete(disconnected);
        let holding_turn = async move {
            let _turn = turn;
            completing.await
        };

        let task = wmall_tasks::spawn(holding_turn.in_current_span());
        task.await
            .map_err(|error| s3_error!(error, InternalError))?
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn retry_waits_for_the_completion_of_a_lost_connection() {
        let completions = Completions::default();
        let [upload, other] = [1, 2].map(|ms| UploadId::new(ms, [0; 10]));
        let (finish, finished) = oneshot::channel::<()>();
        let (report, reported) = oneshot::channel();

        let first = completions.run(
            upload,
            || (),
            |disconnected| async move {
                finished.await.unwrap();
                report.send(disconnected.is_cancelled()).unwrap();
                Ok(())
            },
        );
        assert!(first.now_or_never().is_none());

        let mut retry = Box::pin(completions.run(upload, || (), |_| async { Ok(()) }));
        assert!((&mut retry).now_or_never().is_none());
        let unrelated = completions.run(other, || panic!("waits"), |_| async { Ok(()) });
        unrelated.await.unwrap();
        assert!((&mut retry).now_or_never().is_none());

        finish.send(()).unwrap();
        assert!(reported.await.unwrap());
        retry.await.unwrap();
    }
}

//! Shares the failure of a load with the requests that were waiting for it.
//!
//! A cache lets one request load a missing entry while the others wait. If that load fails, the cache starts the next
//! waiter's load. Without this module, the nth request for an unreadable chunk would wait for n timeouts.

use std::hash::Hash;
use std::time::Instant;

use quick_cache::sync::Cache;
use wmall_client_store::ClientError;
use wmall_proto::{ErrorCode, RpcError};

const MAX_REMEMBERED_FAILURES: usize = 1024;

/// The time and cause of the latest failed load of each key.
pub(crate) struct FailedLoads<K>(Cache<K, (Instant, RpcError)>);

impl<K: Eq + Hash + Clone> FailedLoads<K> {
    pub(crate) fn new() -> Self {
        Self(Cache::new(MAX_REMEMBERED_FAILURES))
    }

    /// Wraps `load`, so that it is skipped if another load of `key` fails between this call and the first poll. The
    /// result is then the error of that load.
    pub(crate) fn share<T>(
        &self,
        key: K,
        load: impl Future<Output = Result<T, ClientError>>,
    ) -> impl Future<Output = Result<T, ClientError>> {
        let queued_at = Instant::now();

        async move {
            if let Some((failed_at, error)) = self.0.get(&key)
                && failed_at > queued_at
            {
                return Err(error.into());
            }

            let result = load.await;
            if let Err(ClientError::Cluster(error)) = &result
                && affects_every_caller(error.code)
            {
                self.0.insert(key, (Instant::now(), error.clone()));
            }
            result
        }
    }
}

/// Returns whether an error describes the cluster, and not one caller's rights or rate limit.
fn affects_every_caller(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::Unavailable
            | ErrorCode::Timeout
            | ErrorCode::Unreachable
            | ErrorCode::NoQuorum
            | ErrorCode::NotLeader
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn fail(code: ErrorCode) -> Result<(), ClientError> {
        std::thread::sleep(std::time::Duration::from_millis(1));
        Err(RpcError::new(code, "failed").into())
    }

    #[tokio::test]
    async fn only_waiters_for_the_same_key_share_a_failure() {
        let failures = FailedLoads::new();
        let waiter = failures.share("a", async { Ok(()) });
        let other_key = failures.share("b", async { Ok(()) });

        let first = failures.share("a", fail(ErrorCode::Unavailable));
        first.await.unwrap_err();

        assert_eq!(waiter.await.unwrap_err().code(), ErrorCode::Unavailable);
        other_key.await.unwrap();
        failures.share("a", async { Ok(()) }).await.unwrap();
    }

    #[tokio::test]
    async fn denial_of_one_caller_is_not_shared() {
        let failures = FailedLoads::new();
        let waiter = failures.share("a", async { Ok(()) });

        let first = failures.share("a", fail(ErrorCode::Denied));
        first.await.unwrap_err();

        waiter.await.unwrap();
    }
}

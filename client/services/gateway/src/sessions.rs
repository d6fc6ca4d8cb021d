//! Caches access keys, each with a store client that has the key's rights. Requests with the same
//! key share that client, so it can batch their calls to the cluster.

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quick_cache::sync::Cache;
use s3s::{S3Result, s3_error};
use tokio::sync::{Mutex, Semaphore};
use wmall_client_store::Client;
use wmall_proto::ErrorCode;
use wmall_proto::access_key::{KeyGrant, KeyId};

use crate::error::{gateway_certificate_rejected_error, s3_error_from_client_error};

/// How long a cached key is used without a new lookup. The metadata nodes still check the key on
/// every request. A key that is in use is refreshed in the background.
const ACCESS_KEY_CACHE_TTL: Duration = Duration::from_secs(1);
const MAX_CACHED_KEYS: usize = 4096;
/// Maximum concurrent lookups, so that requests with invented keys cannot flood the metadata nodes.
const MAX_CONCURRENT_KEY_LOOKUPS: usize = 4;
/// Timeout for a lookup, including the wait for other lookups.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// A valid access key.
pub(crate) struct Session {
    pub(crate) id: KeyId,
    pub(crate) grant: KeyGrant,
    pub(crate) secret: String,
    pub(crate) client: Client,
}

/// The last successful lookup of a key, and when it started.
type LastAccessKeyLookup = Option<(Instant, Arc<Session>)>;

#[derive(Default)]
struct CachedKey {
    last: std::sync::Mutex<LastAccessKeyLookup>,
    looking_up: Mutex<()>,
}

impl CachedKey {
    fn lock_last_lookup(&self) -> MutexGuard<'_, LastAccessKeyLookup> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn session_if_younger_than(&self, age: Duration) -> Option<Arc<Session>> {
        self.lock_last_lookup()
            .as_ref()
            .filter(|(started, _)| started.elapsed() < age)
            .map(|(_, session)| session.clone())
    }
}

pub(crate) struct Sessions {
    store: Client,
    pub(crate) anonymous: Client,
    keys: Cache<KeyId, Arc<CachedKey>>,
    lookups: Arc<Semaphore>,
}

impl Sessions {
    pub(crate) fn new(store: Client) -> Self {
        Self {
            anonymous: store.acting_for(None),
            store,
            keys: Cache::new(MAX_CACHED_KEYS),
            lookups: Arc::new(Semaphore::new(MAX_CONCURRENT_KEY_LOOKUPS)),
        }
    }

    pub(crate) async fn get(&self, key: &str) -> S3Result<Arc<Session>> {
        let id = KeyId::of_name(key);
        let entry = self
            .keys
            .get_or_insert_with(&id, || Ok::<_, s3s::S3Error>(Arc::default()))?;

        let Some(session) = entry.session_if_younger_than(ACCESS_KEY_CACHE_TTL) else {
            return self.look_up(id, entry).await;
        };

        if entry
            .session_if_younger_than(ACCESS_KEY_CACHE_TTL / 2)
            .is_none()
            && entry.looking_up.try_lock().is_ok()
        {
            wmall_tasks::spawn(self.look_up(id, entry));
        }
        Ok(session)
    }

    fn look_up(
        &self,
        id: KeyId,
        entry: Arc<CachedKey>,
    ) -> impl Future<Output = S3Result<Arc<Session>>> + use<> {
        let store = self.store.clone();
        let lookups = self.lookups.clone();
        let outdated = entry
            .lock_last_lookup()
            .as_ref()
            .map(|(started, _)| *started);

        let looking_up = Box::pin(async move {
            let _one_at_a_time = entry.looking_up.lock().await;
            // Reuse the result of a concurrent lookup that finished during the wait.
            let is_renewed = entry
                .lock_last_lookup()
                .as_ref()
                .map(|(started, _)| *started)
                != outdated;
            if let Some(session) = entry
                .session_if_younger_than(2 * ACCESS_KEY_CACHE_TTL)
                .filter(|_| is_renewed)
            {
                return Ok(session);
            }

            let _permit = lookups.acquire().await;
            let started = Instant::now();
            let (grant, secret) =
                store
                    .look_up_secret(id)
                    .await
                    .map_err(|error| match error.code() {
                        ErrorCode::NotFound => invalid_key(),
                        ErrorCode::Denied => gateway_certificate_rejected_error(),
                        _ => s3_error_from_client_error(&error),
                    })?;

            let mut last = entry.lock_last_lookup();
            let client = last
                .take()
                .map_or_else(|| store.acting_for(Some(id)), |(_, old)| old.client.clone());
            Ok(last
                .insert((
                    started,
                    Arc::new(Session {
                        id,
                        grant,
                        secret,
                        client,
                    }),
                ))
                .1
                .clone())
        });

        async {
            let found = tokio::time::timeout(LOOKUP_TIMEOUT, looking_up).await;
            found.map_err(|_| {
                s3_error!(
                    SlowDown,
                    "the access key cannot be checked now; try again later"
                )
            })?
        }
    }
}

fn invalid_key() -> s3s::S3Error {
    s3_error!(
        InvalidAccessKeyId,
        "the access key is unknown, expired, revoked, or on hold after a restore; ask the operator"
    )
}

//! Caches access keys, each with a client that acts for it. Requests with the same key share that client's batches.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quick_cache::sync::Cache;
use s3s::{S3Result, s3_error};
use tokio::sync::{Mutex, Semaphore};
use wmall_client_store::Client;
use wmall_proto::ErrorCode;
use wmall_proto::access_key::{KeyGrant, KeyId};

use crate::error::{from_cluster, gateway_rejected};

/// How long a key is used without asking the metadata nodes. They check it on every request as well.
const KEY_TTL: Duration = Duration::from_secs(1);
const MAX_KEYS: usize = 4096;
/// Maximum concurrent lookups, so that requests with invented keys cannot flood the metadata nodes.
const MAX_LOOKUPS: usize = 4;
/// Timeout for a lookup, including the wait for others.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// A valid access key.
pub(crate) struct Session {
    pub(crate) id: KeyId,
    pub(crate) grant: KeyGrant,
    pub(crate) client: Client,
}

/// The last successful lookup of a key, and when it started.
type Entry = Mutex<Option<(Instant, Arc<Session>)>>;

pub(crate) struct Sessions {
    store: Client,
    pub(crate) anonymous: Client,
    keys: Cache<KeyId, Arc<Entry>>,
    lookups: Semaphore,
}

impl Sessions {
    pub(crate) fn new(store: Client) -> Self {
        Self {
            anonymous: store.acting_for(None),
            store,
            keys: Cache::new(MAX_KEYS),
            lookups: Semaphore::new(MAX_LOOKUPS),
        }
    }

    pub(crate) async fn get(&self, key: &str) -> S3Result<Arc<Session>> {
        let invalid = || {
            s3_error!(
                InvalidAccessKeyId,
                "the access key is unknown, expired, revoked, or on hold after a restore; ask the operator"
            )
        };
        let id: KeyId = key.parse().map_err(|_| invalid())?;
        let entry = self.keys.get_or_insert_with(&id, || Ok::<_, s3s::S3Error>(Arc::default()))?;
        let looking_up = async {
            let mut entry = entry.lock().await;
            if let Some((_, session)) = entry.as_ref().filter(|(at, _)| at.elapsed() < KEY_TTL) {
                return Ok(session.clone());
            }
            let (_permit, started) = (self.lookups.acquire().await, Instant::now());
            let grant = self.store.look_up_key(id).await.map_err(|error| match error.code() {
                ErrorCode::NotFound => invalid(),
                ErrorCode::Denied => gateway_rejected(),
                _ => from_cluster(&error),
            })?;
            let client =
                entry.take().map_or_else(|| self.store.acting_for(Some(id)), |(_, old)| old.client.clone());
            Ok(entry.insert((started, Arc::new(Session { id, grant, client }))).1.clone())
        };
        let found = tokio::time::timeout(LOOKUP_TIMEOUT, looking_up).await;
        found.map_err(|_| s3_error!(SlowDown, "the access key cannot be checked now; try again later"))?
    }
}

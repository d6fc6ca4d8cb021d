//! Caches each bucket's pool and keys briefly, and converts the sizes and attributes of sealed objects.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::attributes::Attributes;
use wmall_proto::file::ListEntry;
use wmall_proto::{BucketName, ErrorCode, PoolId, RpcError};

use crate::seal::{BindingSubject, SealKeys, content_size};

const MAX_CACHED_BUCKETS: usize = 4096;
/// Maximum age of a cache entry. This bounds how long a client keeps using a key after its
/// rotation.
const MAX_CACHE_ENTRY_AGE: Duration = Duration::from_secs(2);
/// Age at which a bucket that is in use is looked up again in the background.
const CACHE_ENTRY_REFRESH_AGE: Duration = Duration::from_secs(1);

/// Where and how a bucket stores its objects.
#[derive(Clone)]
pub(crate) struct BucketStorage {
    pub(crate) pool: PoolId,
    /// For a sealed bucket: its keys, or why this client cannot use them.
    pub(crate) sealed: Option<Result<SealKeys, RpcError>>,
}

impl BucketStorage {
    pub(crate) fn keys(&self) -> Result<Option<SealKeys>, RpcError> {
        self.sealed.clone().transpose()
    }

    /// Converts a stored size to the plaintext size if the bucket is sealed.
    pub(crate) fn convert_to_plaintext_size(&self, size: &mut u64) {
        if self.sealed.is_some() {
            *size = content_size(*size).unwrap_or(*size);
        }
    }

    pub(crate) fn convert_entry_size(&self, entry: &mut ListEntry) {
        if let ListEntry::Object(object) = entry {
            self.convert_to_plaintext_size(&mut object.record.size);
        }
    }

    /// Encrypts attributes if the bucket is sealed.
    pub(crate) fn encrypt_attributes(
        &self,
        attributes: Attributes,
    ) -> Result<Attributes, RpcError> {
        let Some(keys) = self.keys()? else {
            return Ok(attributes);
        };
        keys.seal_attributes(attributes, None)
    }

    /// Decrypts attributes if the bucket is sealed.
    pub(crate) fn decrypt_attributes(
        &self,
        attributes: Attributes,
        subject: Option<BindingSubject<'_>>,
    ) -> Result<Attributes, RpcError> {
        let Some(keys) = self.keys()? else {
            return Ok(attributes);
        };
        keys.open_attributes(attributes, subject)
    }

    pub(crate) fn decrypt_etag(&self, etag: String) -> Option<String> {
        Some(
            self.decrypt_attributes(
                Attributes {
                    etag,
                    headers: Vec::new(),
                },
                None,
            )
            .ok()?
            .etag,
        )
    }

    /// Returns whether a stored ETag was sealed with a key that this client lacks, as just after a rotation.
    pub(crate) fn lacks_key_to_decrypt_etag(&self, etag: &str) -> bool {
        let attributes = || Attributes {
            etag: etag.into(),
            headers: Vec::new(),
        };
        matches!(self.sealed, Some(Ok(_)))
            && self
                .decrypt_attributes(attributes(), None)
                .is_err_and(|error| error.code == ErrorCode::Denied)
    }
}

struct CacheEntry {
    storage: BucketStorage,
    /// When the lookup began.
    looked_up_at: Instant,
    is_refreshing: bool,
}

#[derive(Default)]
pub(crate) struct BucketCache(Mutex<HashMap<BucketName, CacheEntry>>);

impl BucketCache {
    fn entries(&self) -> MutexGuard<'_, HashMap<BucketName, CacheEntry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a bucket's cached pool and keys, unless they have expired. The flag tells the caller
    /// to refresh the entry, because it will expire soon and no refresh has been started.
    pub(crate) fn get(&self, name: &BucketName) -> Option<(BucketStorage, bool)> {
        let mut entries = self.entries();
        let entry = entries
            .get_mut(name)
            .filter(|entry| entry.looked_up_at.elapsed() < MAX_CACHE_ENTRY_AGE)?;
        let should_refresh = entry.looked_up_at.elapsed() >= CACHE_ENTRY_REFRESH_AGE
            && !std::mem::replace(&mut entry.is_refreshing, true);
        Some((entry.storage.clone(), should_refresh))
    }

    /// Returns whether the bucket was sealed at its last lookup, however old.
    pub(crate) fn was_sealed(&self, name: &BucketName) -> bool {
        self.entries()
            .get(name)
            .is_some_and(|entry| entry.storage.sealed.is_some())
    }

    /// Caches the result of a lookup that began at `since`, unless a later lookup is already
    /// cached.
    pub(crate) fn add(&self, name: &BucketName, place: BucketStorage, since: Instant) {
        let mut entries = self.entries();
        if entries.len() >= MAX_CACHED_BUCKETS {
            entries.clear();
        }

        if entries
            .get(name)
            .is_none_or(|known| known.looked_up_at <= since)
        {
            entries.insert(
                name.clone(),
                CacheEntry {
                    storage: place,
                    looked_up_at: since,
                    is_refreshing: false,
                },
            );
        }
    }

    pub(crate) fn forget(&self, name: &BucketName) {
        self.entries().remove(name);
    }
}

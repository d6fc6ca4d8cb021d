//! Caches responses by request ID, so that a retried request takes effect at most once.
//!
//! Responses are held in memory in order of request creation time, and stored in the database as one page per
//! Raft entry. Those for requests created before `Counters::answers_from_ms` are evicted. Such a request is
//! rejected without effect, because an earlier attempt may have succeeded.
//!
//! That cutoff advances with the cluster clock, and sooner when the cache nears [`MAX_CACHE_BYTES`]. It never
//! enters the last [`MIN_CACHE_AGE_MS`], so that one writer with large responses cannot cause other callers' first
//! attempts to expire. If the cache is still full, new requests are rejected as busy.

use std::collections::BTreeMap;
use std::sync::Arc;

use wmall_proto::clock::{ANSWERS_KEPT_MS, REQUEST_SKEW_MS};
use wmall_proto::release::{CACHE_HEADROOM_LEVEL, FIXED_ERROR_COST};
use wmall_proto::{ErrorCode, RequestId, RpcError};

use crate::clock::Clock;

/// Memory budget of the response cache, in bytes.
const MAX_CACHE_BYTES: usize = 64 << 20;
/// Reserves extra room in the response cache for operators: the cache's memory budget divided by
/// this number. An operator can therefore still revoke a user whose requests have filled the cache.
const OPERATOR_RESERVE_DIVISOR: usize = 8;
/// Eviction keeps the memory budget divided by this number free. It runs only between Raft entries, so without headroom
/// a full cache would admit one command of each entry and reject the others.
const HEADROOM_DIVISOR: usize = 8;
/// Requests younger than this many milliseconds never expire, however full the cache is. Covers network delay
/// and the lag of the caller's clock.
const MIN_CACHE_AGE_MS: u64 = 15_000;
/// Estimated memory overhead per cached response, in bytes: key, map nodes and allocation.
const OVERHEAD_BYTES_PER_RESPONSE: usize = 96;
/// The fixed cost of a cached error, in bytes. All members must agree on whether the cache is full,
/// so the cost cannot depend on a message's wording, which differs between releases.
const CACHED_ERROR_COST_BYTES: usize = 1024;

/// Stored form of the encoded responses of one Raft entry.
pub(crate) type StoredResponsePage = Vec<(RequestId, Vec<u8>)>;

struct CachedResponse {
    /// Raft index of the entry that produced the response.
    index: u64,
    answer: Arc<[u8]>,
}

impl CachedResponse {
    /// Returns the bytes charged to the budget for this response at feature level `level`.
    fn charged_bytes(&self, level: u32) -> usize {
        // The first byte is the variant of the encoded `Result`.
        let is_error = self.answer.first() == Some(&1);
        OVERHEAD_BYTES_PER_RESPONSE
            + if is_error && level >= FIXED_ERROR_COST {
                CACHED_ERROR_COST_BYTES
            } else {
                self.answer.len()
            }
    }
}

/// The response cache.
pub(crate) struct ResponseCache {
    by_request: BTreeMap<RequestId, CachedResponse>,
    /// Number of responses still cached, by Raft index.
    pages: BTreeMap<u64, usize>,
    /// Total bytes charged for the cached responses if errors count at their actual length, as they
    /// do below feature level [`FIXED_ERROR_COST`].
    legacy_bytes: usize,
    /// Total bytes charged for the cached responses if every error counts as `CACHED_ERROR_COST_BYTES`.
    bytes: usize,
    max_bytes: usize,
    min_age_ms: u64,
}

impl Default for ResponseCache {
    fn default() -> Self {
        Self {
            by_request: BTreeMap::new(),
            pages: BTreeMap::new(),
            legacy_bytes: 0,
            bytes: 0,
            max_bytes: MAX_CACHE_BYTES,
            min_age_ms: MIN_CACHE_AGE_MS,
        }
    }
}

impl ResponseCache {
    pub(crate) fn get(&self, request: &RequestId) -> Option<Arc<[u8]>> {
        self.by_request.get(request).map(|kept| kept.answer.clone())
    }

    /// Caches a response produced by the entry at `index`.
    pub(crate) fn insert(&mut self, index: u64, request: RequestId, answer: &[u8]) {
        let kept = CachedResponse {
            index,
            answer: answer.into(),
        };

        self.legacy_bytes += kept.charged_bytes(0);
        self.bytes += kept.charged_bytes(FIXED_ERROR_COST);
        *self.pages.entry(index).or_insert(0) += 1;
        if let Some(before) = self.by_request.insert(request, kept) {
            self.subtract_evicted_response(&before);
        }
    }

    /// Evicts the responses to requests created before `from_ms`. Returns the Raft indexes whose pages can be
    /// removed from the database.
    pub(crate) fn evict_before(&mut self, from_ms: u64) -> Vec<u64> {
        let first = RequestId::new(from_ms, [0; 10]);
        let mut emptied_pages = Vec::new();
        while let Some(oldest) = self
            .by_request
            .first_entry()
            .filter(|oldest| *oldest.key() < first)
        {
            let kept = oldest.remove();
            emptied_pages.extend(self.subtract_evicted_response(&kept));
        }
        emptied_pages
    }

    fn used_bytes(&self, level: u32) -> usize {
        if level >= FIXED_ERROR_COST {
            self.bytes
        } else {
            self.legacy_bytes
        }
    }

    /// Returns a `Busy` error if the cache is over its memory budget.
    pub(crate) fn check_within_budget(
        &self,
        is_operator: bool,
        level: u32,
    ) -> Result<(), RpcError> {
        let reserve = if is_operator {
            self.max_bytes / OPERATOR_RESERVE_DIVISOR
        } else {
            0
        };

        if self.used_bytes(level) <= self.max_bytes + reserve {
            return Ok(());
        }

        let reason = format!(
            "the cache of responses to recent requests is full ({} bytes)",
            self.used_bytes(level)
        );
        Err(RpcError::new(ErrorCode::Busy, reason).hint("try again in a few seconds"))
    }

    /// If the cache lacks headroom, returns the creation time before which responses should be evicted. Never
    /// evicts within the last `min_age_ms`.
    pub(crate) fn eviction_cutoff(&self, now_ms: u64, level: u32) -> Option<u64> {
        let spared_from_ms = now_ms.saturating_sub(self.min_age_ms);
        let headroom = match level >= CACHE_HEADROOM_LEVEL {
            true => self.max_bytes / HEADROOM_DIVISOR,
            false => 0,
        };
        let mut over = self
            .used_bytes(level)
            .checked_sub(self.max_bytes - headroom)
            .filter(|over| *over > 0)?;

        for (request, kept) in &self.by_request {
            over = over.saturating_sub(kept.charged_bytes(level));
            if over == 0 {
                return Some(spared_from_ms.min(request.born_ms() + 1));
            }
        }
        None
    }

    /// Subtracts an evicted response from the totals. If it was the last cached response of its
    /// Raft entry, returns that entry's index, so that the entry's stored `StoredResponsePage` can be
    /// removed.
    fn subtract_evicted_response(&mut self, kept: &CachedResponse) -> Option<u64> {
        self.legacy_bytes -= kept.charged_bytes(0);
        self.bytes -= kept.charged_bytes(FIXED_ERROR_COST);

        let left = self.pages.get_mut(&kept.index)?;
        *left -= 1;
        if *left > 0 {
            return None;
        }

        self.pages.remove(&kept.index);
        Some(kept.index)
    }

    #[cfg(test)]
    pub(crate) fn set_size_and_age_limits(&mut self, max_bytes: usize, min_age_ms: u64) {
        self.max_bytes = max_bytes;
        self.min_age_ms = min_age_ms;
    }

    #[cfg(test)]
    pub(crate) fn cached_request_ids(&self) -> Vec<RequestId> {
        self.by_request.keys().copied().collect()
    }
}

/// Returns the oldest request creation time for which responses are still cached at `now_ms`.
pub(crate) fn cache_cutoff_ms(now_ms: u64) -> u64 {
    now_ms.saturating_sub(ANSWERS_KEPT_MS)
}

/// Validates a request's creation time. Rejects a request so old that its response may have been evicted, or
/// so far in the future that its response would stay cached for too long.
pub(crate) fn check_request_age(
    request: &RequestId,
    from_ms: u64,
    clock: Clock,
) -> Result<(), RpcError> {
    let born_ms = request.born_ms();
    if born_ms < from_ms {
        let reason = format!(
            "the request was created {} ms ago, but responses are cached for only {} ms, so it is unknown \
             whether an earlier attempt took effect",
            clock.now_ms.saturating_sub(born_ms),
            clock.now_ms.saturating_sub(from_ms),
        );
        return Err(RpcError::new(ErrorCode::RequestExpired, reason).hint(
            "this attempt changed nothing; check whether an earlier one took effect, and if not, send \
                 a new request",
        ));
    }

    // In a new cluster or after a restore, the cluster clock has not been set yet.
    if !clock.may_jump && born_ms > clock.now_ms.saturating_add(REQUEST_SKEW_MS) {
        let reason = format!(
            "the request's timestamp is {} ms ahead of the cluster clock; the limit is {REQUEST_SKEW_MS} \
             ms",
            born_ms - clock.now_ms
        );
        return Err(RpcError::new(ErrorCode::Busy, reason).hint(
            "timestamp requests with the cluster clock, which is returned with the cluster map",
        ));
    }

    Ok(())
}

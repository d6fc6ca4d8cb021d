//! Tracks the transfers that do not advance: backfill that fails although the pieces exist, pieces that no disk can
//! supply, and callers whose TCP connections stall.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::damage::{MAX_STALLED_CALLERS, StallReport};
use wmall_proto::feed::{FeedItem, PoolChunk};
use wmall_proto::rpc::MetadataRequest;
use wmall_proto::{DiskId, ErrorCode, NodeName};
use wmall_transport::Members;

/// A disk that no longer tries to fetch anything stays stalled for this long, so that it gets no new slots at once.
const STALL_MEMORY: Duration = Duration::from_secs(3600);
/// Shorter stalls are not worth a report.
const MIN_REPORTED_STALL: Duration = Duration::from_secs(30);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const MAX_DAMAGED_CHUNKS: usize = 4096;
const MAX_TCP_NOTICE_LIFETIME: Duration = Duration::from_secs(2 * 3600);

/// A disk's fetches since the last one that ended well.
struct Attempts {
    since: Instant,
    last_ended: Instant,
    in_flight: usize,
}

#[derive(Default)]
struct State {
    disks: BTreeMap<DiskId, Attempts>,
    /// The chunks that backfill could not read for a fault of their pieces.
    damaged: BTreeSet<PoolChunk>,
    /// How often such a chunk was written again or deleted.
    resolved: u64,
    /// When each caller's notice expires.
    tcp_callers: BTreeMap<NodeName, Instant>,
}

#[derive(Default)]
pub(crate) struct Stalls(Mutex<State>);

/// Returns whether a fetch failed because of the pieces, and not because of this disk or the network.
pub(crate) fn is_damage(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotFound | ErrorCode::HashMismatch | ErrorCode::Corrupt
    )
}

/// Tells the leader about stalls for as long as there are any. The leader forgets a report that is not repeated.
pub(crate) async fn report_stalls(stalls: Arc<Stalls>, metadata: Arc<Members>) {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let report = stalls.report(Instant::now());
        if report != StallReport::default() {
            let _ = metadata
                .call(&MetadataRequest::ReportStalls(report).into())
                .await;
        }
    }
}

/// A fetch in flight. It counts as failed unless it is ended.
pub(crate) struct Fetch<'a> {
    stalls: &'a Stalls,
    disk: DiskId,
    is_stalled: bool,
}

impl Fetch<'_> {
    pub(crate) fn end(mut self, error: Option<ErrorCode>) {
        use ErrorCode::{DiskFull, StaleRow, Unavailable};

        // Another disk would fare no better with these errors, or the planner already handles them.
        self.is_stalled = error.is_some_and(|code| {
            !is_damage(code) && !matches!(code, Unavailable | StaleRow | DiskFull)
        });
    }
}

impl Drop for Fetch<'_> {
    fn drop(&mut self) {
        let mut state = self.stalls.lock();
        let Some(attempts) = state.disks.get_mut(&self.disk) else {
            return;
        };
        attempts.in_flight -= 1;
        attempts.last_ended = Instant::now();

        match (self.is_stalled, attempts.in_flight) {
            (true, _) => {}
            (false, 0) => _ = state.disks.remove(&self.disk),
            (false, _) => attempts.since = attempts.last_ended,
        }
    }
}

impl Stalls {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin_fetch(&self, disk: DiskId) -> Fetch<'_> {
        let now = Instant::now();
        let fresh = Attempts {
            since: now,
            last_ended: now,
            in_flight: 0,
        };
        let mut state = self.lock();
        let attempts = state.disks.entry(disk).or_insert(fresh);

        // A disk that had nothing to fetch for longer than backfill ever pauses was not stalled meanwhile.
        let idle = now.saturating_duration_since(attempts.last_ended);
        if attempts.in_flight == 0 && idle > 4 * MIN_REPORTED_STALL {
            attempts.since += idle;
        }
        attempts.in_flight += 1;

        Fetch {
            stalls: self,
            disk,
            is_stalled: true,
        }
    }

    /// Remembers a damaged chunk. Returns false if the chunk is known already, or if too many are.
    pub(crate) fn add_damaged_chunk(&self, chunk: PoolChunk) -> bool {
        let mut state = self.lock();
        state.damaged.len() < MAX_DAMAGED_CHUNKS && state.damaged.insert(chunk)
    }

    pub(crate) fn forget_damaged_chunk(&self, chunk: &PoolChunk) {
        self.lock().damaged.remove(chunk);
    }

    /// Notices the damaged chunks that were written again or deleted.
    pub(crate) fn apply_feed(&self, items: &[FeedItem]) {
        let mut state = self.lock();
        for chunk in items.iter().filter_map(FeedItem::chunk) {
            state.resolved += u64::from(state.damaged.remove(chunk));
        }
    }

    /// Returns a number that changes whenever backfill should retry its failed fetches at once.
    pub(crate) fn resolved_count(&self) -> u64 {
        self.lock().resolved
    }

    /// Records that `caller` avoids TCP for `avoided`. The notice outlasts that, so that the next one can follow it.
    pub(crate) fn record_stalled_tcp(&self, caller: &NodeName, avoided: Duration) {
        let expires = Instant::now() + avoided.saturating_mul(2).min(MAX_TCP_NOTICE_LIFETIME);
        let callers = &mut self.lock().tcp_callers;
        if callers.len() < MAX_STALLED_CALLERS || callers.contains_key(caller) {
            callers.insert(caller.clone(), expires);
        }
    }

    pub(crate) fn report(&self, now: Instant) -> StallReport {
        let mut state = self.lock();
        state.tcp_callers.retain(|_, expires| now < *expires);
        state
            .disks
            .retain(|_, one| one.in_flight > 0 || now < one.last_ended + STALL_MEMORY);

        let stall_ms = |(disk, attempts): (&DiskId, &Attempts)| {
            let until = if attempts.in_flight > 0 {
                now
            } else {
                attempts.last_ended
            };
            let stall = until.saturating_duration_since(attempts.since);
            (stall >= MIN_REPORTED_STALL).then_some((*disk, stall.as_millis() as u64))
        };
        StallReport {
            backfills: state.disks.iter().filter_map(stall_ms).collect(),
            tcp_callers: state.tcp_callers.keys().cloned().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_stalled_until_a_fetch_ends_well() {
        let stalls = Stalls::default();
        let is_stalled_in_a_minute = || {
            let report = stalls.report(Instant::now() + Duration::from_secs(60));
            !report.backfills.is_empty()
        };

        let hanging = stalls.begin_fetch(DiskId(1));
        assert!(is_stalled_in_a_minute());
        hanging.end(Some(ErrorCode::Timeout));
        assert!(
            !is_stalled_in_a_minute(),
            "an idle disk gains no stalled time"
        );

        stalls.lock().disks.get_mut(&DiskId(1)).unwrap().last_ended += MIN_REPORTED_STALL;
        assert!(is_stalled_in_a_minute());
        stalls
            .begin_fetch(DiskId(1))
            .end(Some(ErrorCode::HashMismatch));
        assert!(
            !is_stalled_in_a_minute(),
            "a lost chunk is not the disk's fault"
        );
    }
}

//! Caches the result of a scan of the metadata, whose cost grows with the cluster.
//!
//! A scan runs on its own thread, and is followed by a pause of twenty times its duration. The
//! caller that starts a scan waits briefly for it if the previous scan was quick, or if there is no
//! result yet. All other callers get the previous result.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_kv::StoreError;

/// The longest time that the caller who starts a scan waits for its result.
const MAX_WAIT_FOR_SCAN: Duration = Duration::from_millis(500);
/// A caller waits for a scan only if there is no previous result, or the previous scan took less
/// than this.
const QUICK_SCAN_THRESHOLD: Duration = Duration::from_millis(50);
/// The pause after a scan, as a multiple of the scan's duration.
const SCAN_PAUSE_FACTOR: u32 = 20;
/// A cached result is discarded when it is older than this plus twice the pause between scans.
const MAX_SCAN_RESULT_AGE: Duration = Duration::from_secs(600);

struct ScanResult<T> {
    value: T,
    at: Instant,
    took: Duration,
}

struct ScanState<T> {
    last: Option<ScanResult<T>>,
    is_running: bool,
}

pub(super) struct CachedScan<T>(Arc<(Mutex<ScanState<T>>, Condvar)>);

impl<T> Default for CachedScan<T> {
    fn default() -> Self {
        Self(Arc::new((
            Mutex::new(ScanState {
                last: None,
                is_running: false,
            }),
            Condvar::new(),
        )))
    }
}

impl<T: Clone + Send + 'static> CachedScan<T> {
    /// Returns the latest result, and starts `scan` if a new scan is due. Returns `None` until a
    /// scan has finished. May block for [`MAX_WAIT_FOR_SCAN`].
    pub(super) fn get(
        &self,
        scan: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
    ) -> Option<T> {
        let (progress, finished) = &*self.0;
        let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
        progress.last.take_if(|last| {
            last.at.elapsed() > MAX_SCAN_RESULT_AGE + last.took * 2 * SCAN_PAUSE_FACTOR
        });
        let is_due = progress
            .last
            .as_ref()
            .is_none_or(|last| last.at.elapsed() >= last.took * SCAN_PAUSE_FACTOR);

        if is_due && !progress.is_running {
            let shared = self.0.clone();
            let run = move || {
                let started = Instant::now();
                // The error can be ignored here, because an unreadable state database stops the
                // process.
                let last = scan().ok().map(|value| ScanResult {
                    value,
                    at: Instant::now(),
                    took: started.elapsed(),
                });
                *shared.0.lock().unwrap_or_else(PoisonError::into_inner) = ScanState {
                    last,
                    is_running: false,
                };
                shared.1.notify_all();
            };
            progress.is_running = std::thread::Builder::new()
                .name("scan".into())
                .spawn(run)
                .is_ok();

            if progress
                .last
                .as_ref()
                .is_none_or(|last| last.took < QUICK_SCAN_THRESHOLD)
            {
                let waited = finished.wait_timeout_while(progress, MAX_WAIT_FOR_SCAN, |progress| {
                    progress.is_running
                });
                progress = waited.unwrap_or_else(PoisonError::into_inner).0;
            }
        }

        progress.last.as_ref().map(|last| last.value.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_scan_runs_once_and_blocks_nobody() {
        let cache = CachedScan::default();
        let (finish, awaited) = std::sync::mpsc::channel();
        assert_eq!(cache.get(move || Ok(awaited.recv().unwrap())), None);
        assert_eq!(cache.get(|| Ok(2)), None);

        finish.send(1).unwrap();
        let first = std::iter::repeat_with(|| cache.get(|| Ok(2)))
            .flatten()
            .next();
        assert_eq!(first, Some(1));
    }
}

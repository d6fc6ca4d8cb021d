//! The status of this member's backups, as last observed by the backup task.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::status::BackupStatus;

/// Maximum length in bytes of a stored failure reason, which is sent with every response to the leader.
const MAX_REASON_BYTES: usize = 200;

/// Shared status of the backup task. Empty until the task starts, and always empty on a member without
/// `[backup]`.
#[derive(Default)]
pub(crate) struct BackupStatusTracker(Mutex<Option<KnownBackups>>);

struct KnownBackups {
    every_ms: u64,
    /// Cluster time at which the task started. `None` until the cluster clock has a reading.
    begun_ms: Option<u64>,
    /// Cluster time at which the newest backup was written. A backup counts only after its initial
    /// verification.
    newest_ms: Option<u64>,
    /// When a backup last passed verification.
    good_at: Option<Instant>,
    /// Why the last attempt to write a backup failed. `None` if it succeeded.
    write_failed: Option<String>,
    /// Why the last scan of the backup directory failed. `None` if it succeeded.
    scan_failed: Option<String>,
    /// Name of the last backup that failed verification, and the reason.
    damaged: Option<(String, String)>,
}

impl BackupStatusTracker {
    fn lock(&self) -> MutexGuard<'_, Option<KnownBackups>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the backup task has started with the given interval.
    pub(super) fn record_task_start(&self, every_ms: u64) {
        let begun_ms = None;
        let newest_ms = None;
        let good_at = None;
        let write_failed = None;
        let scan_failed = None;
        let damaged = None;
        *self.lock() = Some(KnownBackups {
            every_ms,
            begun_ms,
            newest_ms,
            good_at,
            write_failed,
            scan_failed,
            damaged,
        });
    }

    /// Records the result of a directory scan: the time of this member's newest backup, or an error.
    pub(super) fn record_scan(&self, newest: Result<Option<u64>, String>) {
        if let Some(known) = &mut *self.lock() {
            match newest {
                Ok(newest) => {
                    known.newest_ms = newest;
                    known.scan_failed = None;
                }
                Err(why) => known.scan_failed = Some(truncate_reason(why)),
            }
        }
    }

    /// Records the result of an attempt to write a backup: its timestamp, or an error.
    pub(super) fn record_write(&self, outcome: Result<u64, String>) {
        if let Some(known) = &mut *self.lock() {
            match outcome {
                Ok(at_ms) => {
                    known.newest_ms = Some(at_ms);
                    known.write_failed = None;
                    known.good_at = Some(Instant::now());
                }
                Err(why) => known.write_failed = Some(truncate_reason(why)),
            }
        }
    }

    /// Records the result of verifying `file`.
    pub(super) fn record_verification(&self, file: String, outcome: Result<(), String>) {
        if let Some(known) = &mut *self.lock() {
            if outcome.is_ok() {
                known.good_at = Some(Instant::now());
            }

            match outcome {
                Err(why) => known.damaged = Some((file, why)),
                Ok(())
                    if known
                        .damaged
                        .as_ref()
                        .is_some_and(|(damaged, _)| *damaged == file) =>
                {
                    known.damaged = None;
                }
                Ok(()) => {}
            }
        }
    }

    /// Clears the damage report if the damaged file no longer exists.
    pub(super) fn clear_damage_if_file_deleted(&self, exists: impl Fn(&str) -> bool) {
        if let Some(known) = &mut *self.lock() {
            known.damaged.take_if(|(file, _)| !exists(file));
        }
    }

    /// Returns the time since a backup last passed verification, or `None` if none has since the process
    /// started.
    pub(crate) fn since_last_verified(&self) -> Option<Duration> {
        self.lock().as_ref()?.good_at.map(|at| at.elapsed())
    }

    /// Returns the backup status at cluster time `now_ms`, or `None` if the backup task is not running.
    pub(crate) fn status(&self, now_ms: u64) -> Option<BackupStatus> {
        let mut known = self.lock();
        let known = known.as_mut()?;
        if now_ms > 0 {
            known.begun_ms.get_or_insert(now_ms);
        }

        let last_ms = known.newest_ms.or(known.begun_ms).unwrap_or(now_ms);
        let failed = known
            .write_failed
            .clone()
            .or_else(|| known.scan_failed.clone());
        let damaged = known
            .damaged
            .as_ref()
            .map(|(file, why)| truncate_reason(format!("{file}: {why}")));
        let age_ms = now_ms.saturating_sub(last_ms);

        Some(BackupStatus {
            every_ms: known.every_ms,
            age_ms,
            failed,
            damaged,
        })
    }
}

/// Returns whether a backup is due.
///
/// - After a failed attempt, it is due a tenth of the interval later.
/// - If a backup exists, even one from an earlier process, it is due one interval after that backup or after
///   the last attempt, whichever comes first.
/// - If there is no backup, it is due within a minute.
pub(super) fn is_backup_due(
    every_ms: u64,
    now_ms: u64,
    newest_ms: Option<u64>,
    (since_try_ms, last_failed): (u64, bool),
) -> bool {
    const FIRST_BACKUP_DELAY_MS: u64 = 60_000;
    match newest_ms {
        _ if last_failed => since_try_ms >= (every_ms / 10).max(1000).min(every_ms),
        Some(newest) => now_ms >= newest.saturating_add(every_ms) || since_try_ms >= every_ms,
        None => since_try_ms >= every_ms.min(FIRST_BACKUP_DELAY_MS),
    }
}

/// Truncates a failure reason to `MAX_REASON_BYTES` bytes, at a character boundary.
fn truncate_reason(mut why: String) -> String {
    why.truncate(
        (0..=MAX_REASON_BYTES)
            .rev()
            .find(|at| why.is_char_boundary(*at))
            .unwrap_or(0),
    );
    why
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expected_backup_status(age_ms: u64, failed: Option<&str>) -> Option<BackupStatus> {
        Some(BackupStatus {
            every_ms: 100,
            age_ms,
            failed: failed.map(Into::into),
            damaged: None,
        })
    }

    #[test]
    fn status_tracks_newest_backup_and_failures() {
        let watch = BackupStatusTracker::default();
        assert_eq!(watch.status(5), None, "no [backup]");

        watch.record_task_start(100);
        assert_eq!(
            watch.status(0),
            expected_backup_status(0, None),
            "the clock has yet to begin"
        );
        assert_eq!(watch.status(1000), expected_backup_status(0, None));
        assert_eq!(
            watch.status(1300),
            expected_backup_status(300, None),
            "there has been none since the start"
        );

        watch.record_scan(Ok(Some(900)));
        assert_eq!(watch.status(1300), expected_backup_status(400, None));

        watch.record_write(Err("full".into()));
        watch.record_scan(Ok(Some(900)));
        assert_eq!(
            watch.status(1300),
            expected_backup_status(400, Some("full")),
            "a look mends no write"
        );

        watch.record_write(Ok(1300));
        watch.record_scan(Err("gone".into()));
        assert_eq!(watch.status(1310), expected_backup_status(10, Some("gone")));

        watch.record_scan(Ok(None));
        assert_eq!(
            watch.status(1310),
            expected_backup_status(310, None),
            "and a file that was taken away is none"
        );

        let damaged = || watch.status(1310).unwrap().damaged;
        let before = watch
            .since_last_verified()
            .expect("the last one was read back when it was written");
        watch.record_verification("a.snap".into(), Err("its hash is another".into()));
        assert!(
            watch.since_last_verified() >= Some(before),
            "a damaged file is no good one"
        );

        watch.record_verification("b.snap".into(), Ok(()));
        assert_eq!(damaged().unwrap(), "a.snap: its hash is another");

        watch.clear_damage_if_file_deleted(|file| file == "b.snap");
        assert_eq!(damaged(), None);

        watch.record_write(Err("ä".repeat(MAX_REASON_BYTES)));
        assert_eq!(
            watch.status(1310).unwrap().failed.unwrap().len(),
            MAX_REASON_BYTES
        );
    }

    #[test]
    fn schedule_follows_newest_backup() {
        let hour = 3_600_000;
        let due =
            |now, newest, since_try, failed| is_backup_due(hour, now, newest, (since_try, failed));
        assert!(!due(hour, Some(1), 5000, false) && due(hour + 1, Some(1), 5000, false));
        assert!(
            due(1, Some(9 * hour), hour, false),
            "a file of the future stops nothing"
        );
        assert!(!due(9 * hour, None, 59_999, false) && due(9 * hour, None, 60_000, false));
        assert!(!due(9 * hour, Some(1), 359_999, true) && due(9 * hour, Some(1), 360_000, true));

        let due = |since_try, failed| is_backup_due(1000, 9000, None, (since_try, failed));
        assert!(due(1000, false) && !due(999, true) && due(1000, true));
    }
}

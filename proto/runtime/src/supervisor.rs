//! Sends readiness, watchdog and stopping notifications to systemd for units with `Type=notify`. Does nothing
//! elsewhere.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use sd_notify::NotifyState;

/// Minimum interval between watchdog notifications. The watchdog timeout is one minute (`deploy/systemd`).
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum delay before a service reports that it has started.
///
/// A service normally reports this once it has joined its cluster, so that a rolling restart can move on to
/// the next node. The wait is limited because the peers that it needs may be started after it.
pub const STARTS_WITHIN: Duration = Duration::from_secs(30);

static LAST_WATCHDOG_AT: Mutex<Option<Instant>> = Mutex::new(None);

fn notify_systemd(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "failed to notify systemd");
    }
}

/// Notifies systemd that the process is ready.
pub fn ready() {
    notify_systemd(NotifyState::Ready);
}

/// Notifies systemd that the process is shutting down.
pub fn stopping() {
    notify_systemd(NotifyState::Stopping);
}

/// Resets the systemd watchdog. A role's main loop calls this on each iteration, so that a hung process is
/// restarted.
pub fn alive() {
    // Poisoning is harmless: a panic cannot leave the timestamp inconsistent.
    let mut last_sent = LAST_WATCHDOG_AT
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    if last_sent.is_none_or(|at| at.elapsed() >= WATCHDOG_INTERVAL) {
        *last_sent = Some(Instant::now());
        notify_systemd(NotifyState::Watchdog);
    }
}

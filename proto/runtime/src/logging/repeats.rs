//! Rate-limits log lines per call site, so that one dead node cannot fill its peers' disks with logs.
//!
//! A call site may log a burst of [`MAX_BURST_LINES`] lines, then one per second. The number of suppressed lines is
//! reported before the next line that passes. Debug and trace lines are enabled on purpose, so they are never
//! suppressed.

use std::collections::HashMap;
use std::io::Write;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde_json::Value;
use tracing::callsite::Identifier;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::layer::{Context, Filter};

use super::json::JsonLines;

/// Maximum number of lines that one call site may log in a burst.
const MAX_BURST_LINES: u32 = 10;
/// Minimum interval between lines from one call site, once it has used up its burst.
const REFILL_INTERVAL: Duration = Duration::from_secs(1);

/// The token bucket of one call site.
#[derive(Debug)]
struct CallSiteTokenBucket {
    tokens: u32,
    /// The time up to which the bucket has been refilled with tokens. The next refill covers the
    /// time since then.
    refilled_at: Instant,
    suppressed: u64,
}

impl CallSiteTokenBucket {
    fn new(now: Instant) -> Self {
        Self {
            tokens: MAX_BURST_LINES,
            refilled_at: now,
            suppressed: 0,
        }
    }

    /// Decides whether a line may be logged at `now`. If so, returns the number of lines suppressed before
    /// it.
    fn admit_line(&mut self, now: Instant) -> Option<u64> {
        let refills =
            now.saturating_duration_since(self.refilled_at).as_secs() / REFILL_INTERVAL.as_secs();
        self.tokens = self
            .tokens
            .saturating_add(refills.min(u64::from(MAX_BURST_LINES)) as u32)
            .min(MAX_BURST_LINES);
        self.refilled_at = if self.tokens == MAX_BURST_LINES {
            now
        } else {
            self.refilled_at + REFILL_INTERVAL * refills as u32
        };

        if self.tokens == 0 {
            self.suppressed += 1;
            return None;
        }

        self.tokens -= 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

/// The rate-limiting filter. Keeps one entry for each call site that has logged.
pub(super) struct LogRateLimiter {
    /// The formatter for JSON log lines, or `None` if the log format is human-readable text.
    json: Option<JsonLines>,
    call_sites: Mutex<HashMap<Identifier, CallSiteTokenBucket>>,
}

impl LogRateLimiter {
    pub(super) fn new(json: Option<JsonLines>) -> Self {
        Self {
            json,
            call_sites: Mutex::default(),
        }
    }

    /// Reports the number of suppressed lines. Writes directly to stderr, because `tracing` drops an event
    /// that is emitted while another is being handled.
    fn report_suppressed(&self, count: u64, metadata: &Metadata<'_>) {
        let text = "log lines similar to the next one were suppressed";
        let line = match &self.json {
            None => {
                let mut time = String::new();
                let _ = SystemTime.format_time(&mut Writer::new(&mut time));
                format!(
                    "{time} {:>5} {}: {count} {text}",
                    metadata.level(),
                    metadata.target()
                )
            }
            Some(json) => {
                let values = [("message", Value::from(text)), ("count", count.into())];
                let code = "lines_of_the_kind_of_the_next_one_are_left_out";
                json.format_line(
                    metadata,
                    code,
                    None,
                    values
                        .into_iter()
                        .map(|(name, value)| (name.into(), value))
                        .collect(),
                )
            }
        };

        let _ = writeln!(std::io::stderr(), "{line}");
    }
}

impl<S> Filter<S> for LogRateLimiter {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        true
    }

    /// Declares that this filter passes every level, so that the configured log filter sets the
    /// maximum level. Without a hint, log records of other crates would be processed regardless of
    /// their level.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::TRACE)
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::INFO {
            return true;
        }

        let now = Instant::now();
        let mut call_sites = self
            .call_sites
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let admitted = call_sites
            .entry(metadata.callsite())
            .or_insert_with(|| CallSiteTokenBucket::new(now))
            .admit_line(now);
        drop(call_sites);

        if let Some(held_back) = admitted.filter(|held_back| *held_back > 0) {
            self.report_suppressed(held_back, metadata);
        }
        admitted.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_site_logs_a_burst_then_one_line_per_second() {
        let begun = Instant::now();
        let at = |ms| begun + Duration::from_millis(ms);
        let mut call_site = CallSiteTokenBucket::new(begun);
        let mut written = Vec::new();

        // Ten lines per second, for five seconds.
        for n in 0..50 {
            written.extend(
                call_site
                    .admit_line(at(n * 100))
                    .map(|held_back| (n, held_back)),
            );
        }
        let burst = (0..10).map(|n| (n, 0));
        let later = [(10, 0), (20, 9), (30, 9), (40, 9)];
        assert_eq!(written, burst.chain(later).collect::<Vec<_>>());

        // After an idle period the full burst is available again, and the suppressed lines are reported.
        assert_eq!(call_site.admit_line(at(60_000)), Some(9));
        assert_eq!(
            (0..20)
                .filter(|_| call_site.admit_line(at(60_001)).is_some())
                .count(),
            MAX_BURST_LINES as usize - 1
        );
    }
}

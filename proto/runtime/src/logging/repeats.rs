//! Rate-limits log lines per call site, so that one dead node cannot fill its peers' disks with logs.
//!
//! A call site may log a burst of [`BURST`] lines, then one per second. The number of suppressed lines is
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
const BURST: u32 = 10;
/// Minimum interval between lines from one call site, once it has used up its burst.
const PAUSE: Duration = Duration::from_secs(1);

/// The token bucket of one call site.
#[derive(Debug)]
struct CallSite {
    left: u32,
    /// Time up to which tokens have been credited.
    since: Instant,
    held_back: u64,
}

impl CallSite {
    fn new(now: Instant) -> Self {
        Self {
            left: BURST,
            since: now,
            held_back: 0,
        }
    }

    /// Decides whether a line may be logged at `now`. If so, returns the number of lines suppressed before
    /// it.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        let pauses = now.saturating_duration_since(self.since).as_secs() / PAUSE.as_secs();
        self.left = self
            .left
            .saturating_add(pauses.min(u64::from(BURST)) as u32)
            .min(BURST);
        self.since = if self.left == BURST {
            now
        } else {
            self.since + PAUSE * pauses as u32
        };

        if self.left == 0 {
            self.held_back += 1;
            return None;
        }

        self.left -= 1;
        Some(std::mem::take(&mut self.held_back))
    }
}

/// The rate-limiting filter. Keeps one entry for each call site that has logged.
pub(super) struct Repeats {
    /// `None` if the log format is human-readable text.
    json: Option<JsonLines>,
    places: Mutex<HashMap<Identifier, CallSite>>,
}

impl Repeats {
    pub(super) fn new(json: Option<JsonLines>) -> Self {
        Self {
            json,
            places: Mutex::default(),
        }
    }

    /// Reports the number of suppressed lines. Writes directly to stderr, because `tracing` drops an event
    /// that is emitted while another is being handled.
    fn say(&self, count: u64, of: &Metadata<'_>) {
        let text = "log lines similar to the next one were suppressed";
        let line = match &self.json {
            None => {
                let mut time = String::new();
                let _ = SystemTime.format_time(&mut Writer::new(&mut time));
                format!("{time} {:>5} {}: {count} {text}", of.level(), of.target())
            }
            Some(json) => {
                let values = [("message", Value::from(text)), ("count", count.into())];
                let code = "lines_of_the_kind_of_the_next_one_are_left_out";
                json.line(
                    (of, code),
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

impl<S> Filter<S> for Repeats {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        true
    }

    /// Without this hint, log records of other crates are processed regardless of their level.
    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::TRACE)
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        let of = event.metadata();
        if *of.level() > Level::INFO {
            return true;
        }

        let now = Instant::now();
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        let admitted = places
            .entry(of.callsite())
            .or_insert_with(|| CallSite::new(now))
            .admit(now);
        drop(places);

        if let Some(held_back) = admitted.filter(|held_back| *held_back > 0) {
            self.say(held_back, of);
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
        let mut place = CallSite::new(begun);
        let mut written = Vec::new();

        // Ten lines per second, for five seconds.
        for n in 0..50 {
            written.extend(place.admit(at(n * 100)).map(|held_back| (n, held_back)));
        }
        let burst = (0..10).map(|n| (n, 0));
        let later = [(10, 0), (20, 9), (30, 9), (40, 9)];
        assert_eq!(written, burst.chain(later).collect::<Vec<_>>());

        // After an idle period the full burst is available again, and the suppressed lines are reported.
        assert_eq!(place.admit(at(60_000)), Some(9));
        assert_eq!(
            (0..20)
                .filter(|_| place.admit(at(60_001)).is_some())
                .count(),
            BURST as usize - 1
        );
    }
}

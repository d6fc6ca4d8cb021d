//! Reports progress on stderr: a bar on a terminal, otherwise a line every 30 seconds, and nothing with
//! `--quiet`.

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use wmall_client_store::Progress;

/// Interval between progress lines when stderr is not a terminal.
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(30);

/// A progress display. Its bar is hidden when stderr is not a terminal.
pub(crate) struct ProgressDisplay(Arc<ProgressState>);

struct ProgressState {
    bar: ProgressBar,
    in_bytes: bool,
    quiet: bool,
    /// When the last progress line was printed. `None` if no lines are printed.
    last_line: Option<Mutex<Instant>>,
}

impl ProgressDisplay {
    /// Creates a progress display for `total` units, or for an unknown total if it is 0. With `in_bytes`, the
    /// units are formatted as bytes.
    pub(crate) fn new(label: &'static str, total: u64, in_bytes: bool, quiet: bool) -> Self {
        let is_terminal = std::io::stderr().is_terminal();
        let target = if quiet || !is_terminal {
            ProgressDrawTarget::hidden()
        } else {
            ProgressDrawTarget::stderr_with_hz(10)
        };
        let bar = ProgressBar::with_draw_target(None, target);
        let last_line = (!quiet && !is_terminal).then(|| Mutex::new(Instant::now()));

        let progress = Self(Arc::new(ProgressState {
            bar,
            in_bytes,
            quiet,
            last_line,
        }));
        progress.set_total(total);
        progress.set_message(label.into());
        progress
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.0.quiet
    }

    /// Sets the total number of units, or 0 if it is unknown.
    pub(crate) fn set_total(&self, total: u64) {
        let style = match (self.0.in_bytes, total > 0) {
            (true, true) => "{msg} {wide_bar} {bytes}/{total_bytes} {binary_bytes_per_sec} {eta}",
            (true, false) => "{msg} {spinner} {bytes} {binary_bytes_per_sec}",
            (false, _) => "{msg} {wide_bar} {pos}/{len} {eta}",
        };
        if let Ok(style) = ProgressStyle::with_template(style) {
            self.0.bar.set_style(style);
        }

        if total > 0 {
            self.0.bar.set_length(total);
        }
    }

    pub(crate) fn set_message(&self, message: String) {
        self.0.bar.set_message(message);
    }

    pub(crate) fn advance(&self, units: u64) {
        self.0.bar.inc(units);
        self.0.print_line_if_due();
    }

    /// Prints a line on stderr without disturbing the bar.
    pub(crate) fn print_note(&self, line: &str) {
        self.0.bar.suspend(|| eprintln!("{line}"));
    }

    /// Removes the bar from the terminal.
    pub(crate) fn clear(&self) {
        self.0.bar.finish_and_clear();
    }

    /// Returns a progress callback to pass to the SDK.
    pub(crate) fn callback(&self) -> Progress {
        let display = self.0.clone();
        Arc::new(move |done| {
            display.bar.set_position(done);
            display.print_line_if_due();
        })
    }
}

impl ProgressState {
    fn print_line_if_due(&self) {
        if let Some(Ok(mut last)) = self.last_line.as_ref().map(Mutex::lock)
            && last.elapsed() >= PROGRESS_LINE_INTERVAL
        {
            *last = Instant::now();
            let total = self.bar.length().map(|total| format!(" of {total}"));
            let total = total.unwrap_or_default();
            eprintln!("{}: {}{total}", self.bar.message(), self.bar.position());
        }
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        self.clear();
    }
}
